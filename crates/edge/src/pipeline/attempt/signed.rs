//! Sends the request of an attempt with the token of an identity.

use tidegate_cloud::Identity;
use tidegate_http::ResponseHead;

use super::Prepared;
use super::failure::not_inquired;
use crate::net::upstream::ResponseBody;
use crate::provider_client::Signed;
use crate::traffic::failure::AttemptFailure;
use crate::worker::Worker;

pub(super) async fn send(
    worker: &Worker,
    prepared: &Prepared,
    identity: &Identity,
) -> Result<(ResponseHead, ResponseBody), Box<AttemptFailure>> {
    let target = prepared.target();
    let signed = Signed { pool: &worker.pool, origin: &target.provider.origin, identity, now: &|| worker.shared.clock.unix_seconds() };
    signed.send(&prepared.outgoing, &|| prepared.on_sent()).await.map_err(|error| not_inquired(&error, target))
}

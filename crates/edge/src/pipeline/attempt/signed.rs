//! Sends a request with the token of a cloud identity.

use http::StatusCode;
use tidegate_cloud::{Identity, Token, Unsigned};
use tidegate_http::ResponseHead;

use super::Prepared;
use super::failure::{not_sent, without_token};
use crate::net::shortage::Shortage;
use crate::net::upstream::{Outgoing, ResponseBody};
use crate::traffic::failure::AttemptFailure;
use crate::worker::Worker;

type Sent = Result<(ResponseHead, ResponseBody), Box<AttemptFailure>>;

/// If the provider says that the token has expired, the request is sent once more with a new one.
pub(super) async fn send(worker: &Worker, prepared: &Prepared, identity: &Identity) -> Sent {
    let now = || worker.shared.clock.unix_seconds();
    // The identity has logged why.
    let token = identity.token(now()).await.map_err(|_| Shortage::now().map_or_else(without_token, Into::into))?;
    let response = send_with(worker, prepared, &token, now()).await?;
    if has_expired(&response.0)
        && let Some(token) = identity.replace(&token, now()).await
    {
        drop(response);
        return send_with(worker, prepared, &token, now()).await;
    }
    Ok(response)
}

async fn send_with(worker: &Worker, prepared: &Prepared, token: &Token, now: u64) -> Sent {
    let target = prepared.target();
    let Outgoing { method, uri, body, headers } = &prepared.outgoing;
    let origin = &target.provider.origin;
    let unsigned = Unsigned { method, host: origin.uri_authority.as_str(), path: uri.path(), headers, body: &body.segments() };
    let headers = [headers.clone(), token.authenticate(&unsigned, now).ok_or_else(without_token)?].concat();
    let signed = Outgoing { method: method.clone(), uri: uri.clone(), body: body.clone(), headers };
    worker.pool.send_reporting(origin, &signed, &|| prepared.on_sent()).await.map_err(|error| not_sent(&error, target))
}

fn has_expired(head: &ResponseHead) -> bool {
    head.status == StatusCode::UNAUTHORIZED || head.fields.get("x-amzn-errortype").is_some_and(|kind| kind.starts_with(b"ExpiredToken"))
}

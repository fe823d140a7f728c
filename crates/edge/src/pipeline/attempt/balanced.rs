//! Sends a request to one replica of an inference server.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tidegate_http::ResponseHead;
use tidegate_routing::{Abandoned, AttemptEnd, Timestamp};
use tidegate_runtime::tls::ClientCertificate;
use tidegate_wire::FailureKind;
use tokio::time::Instant;

use super::Prepared;
use super::failure::{failed, not_sent};
use crate::active_config::discovery::Server;
use crate::context::Placement;
use crate::net::deadline::before;
use crate::net::upstream::{ResponseBody, SendError};
use crate::traffic::failure::{AttemptFailure, seen};
use crate::worker::Worker;

/// The next replica gets the request within the same attempt if one cannot be reached, or if it is overdue and has failed its health check.
pub(super) async fn send(
    worker: &Worker,
    prepared: &Prepared,
    server: &Server,
) -> Result<(ResponseHead, ResponseBody), Box<AttemptFailure>> {
    let target = prepared.target();
    let replicas = &server.found.replicas;
    let on_sent = || prepared.on_sent();
    let mut left = replicas.all.load().len();
    if left == 0 {
        let sent = worker.pool.send_reporting(&target.provider.origin, &prepared.outgoing, &on_sent).await;
        return sent.map_err(|error| not_sent(&error, target));
    }
    loop {
        // A full server is not a failing one.
        let full = || failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "every replica is full"));
        let context = &prepared.context;
        let clock = &worker.shared.clock;
        context.live.place(prepared.attempt.number, Placement::Queued);
        let waiter = || (context.flow(), (context.request_bytes + RESPONSE_BYTES) as f64);
        let lease = replicas.lease(&server.config, &target.upstream_model, prepared.conversation, waiter, clock).await.ok_or_else(full)?;
        let health = Arc::clone(&lease.replica.health);
        let at = Timestamp(clock.micros());
        health.chosen(at);
        context.live.place(prepared.attempt.number, Placement::Replica { health, at });
        left -= 1;
        let replica = Arc::clone(&lease.replica);
        let mut sending = pin!(worker.pool.send_reporting(&replica.origin, &prepared.outgoing, &on_sent));
        let sent = loop {
            let sent = before(Instant::now() + RECHECK, &mut sending).await;
            if sent.is_some() || (left > 0 && context.state.snapshot.settings().early_failover && replicas.is_lost(&replica)) {
                break sent;
            }
        };
        let Some(sent) = sent else {
            worker.shared.metrics.abandoned(&target.provider.info.slug, Abandoned::Outage.label());
            continue;
        };
        match sent {
            Ok((head, mut body)) => {
                body.hold(lease);
                return Ok((head, body));
            }
            Err(SendError::Connect(error)) if left > 0 && error.shortage.is_none() && !ClientCertificate::is_rejection(&error) => {
                lease.replica.is_down.store(true, Relaxed)
            }
            Err(error) => return Err(not_sent(&error, target)),
        }
    }
}

/// As often as the health of replicas can change.
const RECHECK: Duration = Duration::from_secs(1);
/// A usual response keeps a slot as long as a prompt of this size does.
const RESPONSE_BYTES: usize = 16 << 10;

//! Waiting for an attempt that is overdue. Routing decides for how long.

use std::time::Duration;

use tidegate_routing::{Abandoned, AttemptEnd, AttemptPlan, Check};
use tidegate_wire::FailureKind;
use tokio::time::Instant;

use super::failure::failed;
use crate::net::deadline::before;
use crate::pipeline::generation::Generation;
use crate::traffic::failure::{AttemptFailure, seen};

/// Waits for `work` until it ends, or until routing abandons the attempt.
pub(crate) async fn wait<T, F>(generation: &mut Generation, attempt: &AttemptPlan, mut work: F) -> Result<T, Box<AttemptFailure>>
where
    F: Future<Output = Result<T, Box<AttemptFailure>>> + Unpin,
{
    loop {
        let wait = check(generation, attempt)?;
        if let Some(outcome) = before(Instant::now() + wait, &mut work).await {
            return outcome;
        }
    }
}

/// The time until the next check, or the failure with which the attempt ends.
pub(crate) fn check(generation: &mut Generation, attempt: &AttemptPlan) -> Result<Duration, Box<AttemptFailure>> {
    if generation.worker.draining.is_over() {
        return Err(failed(AttemptEnd::Cancelled, seen(FailureKind::Timeout, "the edge has stopped")));
    }
    let progress = generation.progress(attempt);
    match generation.check(attempt, progress) {
        Check::Wait(wait) | Check::Overdue(wait) => Ok(wait),
        Check::Abandon(_) if progress == tidegate_routing::Progress::Queued => {
            Err(failed(AttemptEnd::OverLimit, seen(FailureKind::RateLimited, "every replica is full")))
        }
        Check::Abandon(Abandoned::Unreachable) => {
            Err(failed(AttemptEnd::Connect, seen(FailureKind::Server, "the provider can no longer be reached")))
        }
        Check::Abandon(_) => {
            let waited = (generation.now() - attempt.started).as_secs_f64();
            Err(failed(AttemptEnd::FirstTokenTimeout, seen(FailureKind::Timeout, format!("no response within {waited:.1} s"))))
        }
    }
}

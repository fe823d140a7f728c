//! Embeds a list in batches, and halves a batch that the provider rejects for its size.
//!
//! No text is embedded twice. A list of `n` texts takes fewer than `2n` requests.

use std::collections::VecDeque;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use futures_util::TryFutureExt;
use futures_util::future::join_all;
use tidegate_routing::AttemptEnd;
use tidegate_wire::{Call, FailureKind};

use super::encode::{Adaptation, prepare_like};
use super::exchange::exchange;
use super::failure::failed;
use super::{AttemptInput, Found, Prepared, UpstreamResponse};
use crate::traffic::failure::{AttemptFailure, seen};
use crate::worker::Worker;

type Batch = (Arc<AttemptInput>, Prepared);

/// A stretch of the list.
enum Part {
    Waiting(Box<Batch>),
    Served(Found),
}

/// The request of `ask` for one batch of its list.
pub(super) fn with_batch(ask: &AttemptInput, call: Call) -> Arc<AttemptInput> {
    let policy = ask.policy.clone();
    let user = ask.user.clone();
    Arc::new(AttemptInput { permit: ask.permit, call, policy, user, anthropic_beta: None, without_reasoning: AtomicBool::new(false) })
}

/// Embeds the batches and joins their vectors in order. One failed batch fails them all.
pub(super) async fn embed(worker: &Worker, batches: Vec<Batch>, adaptation: Adaptation) -> Result<Found, Box<AttemptFailure>> {
    let mut is_split = batches.len() > 1;
    let mut parts: VecDeque<Part> = batches.into_iter().map(|batch| Part::Waiting(Box::new(batch))).collect();
    let mut joined: Option<Found> = None;
    while !parts.is_empty() {
        let group: Vec<Part> = parts.drain(..parts.len().min(PARALLEL_BATCHES)).collect();
        let outcomes = join_all(group.into_iter().map(|part| advance(worker, part, is_split, adaptation))).await;
        let mut failure = None;
        for outcome in outcomes.into_iter().rev() {
            match outcome {
                Ok(next) => {
                    is_split |= next.len() > 1;
                    for part in next.into_iter().rev() {
                        parts.push_front(part);
                    }
                }
                Err(failed) => failure = Some(failed),
            }
        }

        if let Some(mut failed) = failure {
            for part in parts {
                join(&mut joined, part);
            }
            failed.details.has_worked |= is_split;
            if let Some(Found { response: UpstreamResponse::Complete(served), .. }) = joined {
                failed.details.billed = Some(Box::new(served.0.facts().clone()));
            }
            return Err(failed);
        }
        while let Some(part) = parts.pop_front_if(|part| matches!(part, Part::Served(_))) {
            join(&mut joined, part);
        }
    }
    joined.ok_or_else(|| failed(AttemptEnd::Empty, seen(FailureKind::Empty, "the response was empty")))
}

/// Sends a part that waits. Returns what takes its place: its response, or its halves.
async fn advance(worker: &Worker, part: Part, is_split: bool, adaptation: Adaptation) -> Result<Vec<Part>, Box<AttemptFailure>> {
    let Part::Waiting(batch) = part else { return Ok(vec![part]) };
    let (ask, prepared) = &*batch;
    // A part that has come must not hold the room in the memory budget that the others wait for.
    let release = |mut found: Found| {
        if is_split && let UpstreamResponse::Complete(part) = &mut found.response {
            part.2 = None;
        }
        found
    };
    let failed = match exchange(worker, ask, prepared).map_ok(release).await {
        Ok(found) => return Ok(vec![Part::Served(found)]),
        Err(failed) => failed,
    };
    let half = match &ask.call {
        Call::Embeddings(call) if failed.failure.is_about_batch_size() => NonZeroUsize::new(call.count().div_ceil(2)),
        _ => None,
    };
    let Some(halves) = half.and_then(|half| ask.call.batches(half)) else { return Err(failed) };
    let wait = |call| {
        let ask = with_batch(ask, call);
        let prepared = prepare_like(prepared, &worker.shared, &ask, adaptation)?;
        Ok(Part::Waiting(Box::new((ask, prepared))))
    };
    halves.into_iter().map(wait).collect()
}

/// Appends the vectors of `part`, if it has any.
fn join(joined: &mut Option<Found>, part: Part) {
    let Part::Served(next) = part else { return };
    match (&mut *joined, &next.response) {
        (Some(Found { response: UpstreamResponse::Complete(all), at }), UpstreamResponse::Complete(batch)) => {
            all.0.append_batch(&batch.0);
            *at = next.at.max(*at);
        }
        _ => *joined = Some(next),
    }
}

/// Batches in flight at once. More would use up the provider's rate limit in a burst.
const PARALLEL_BATCHES: usize = 4;

//! Attempts that take several requests to the same endpoint. The plan counts them as one.
//!
//! - A list of texts that is longer than the provider accepts is embedded in batches.
//! - A request is sent again if the provider's error says what to change.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::TryFutureExt;
use futures_util::future::join_all;
use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::{Call, Dialect, Failure, FailureKind};

use super::encode::{Adaptation, output_limit, prepare};
use super::exchange::exchange;
use super::failure::failed;
use super::{AttemptInput, Exchange, Failed, Found, Prepared, UpstreamResponse, overdue, settle};
use crate::active_config::state::Target;
use crate::pipeline::generation::Generation;
use crate::traffic::failure::{AttemptFailure, seen};
use crate::worker::Worker;

/// Whether another request could succeed after this failure.
pub(super) fn may_help(failure: &Failure) -> bool {
    matches!(
        failure.kind,
        FailureKind::ForeignReasoning | FailureKind::ContextLength | FailureKind::InvalidRequest | FailureKind::ModelNotFound | FailureKind::NotFound
    )
}

/// Sends the request again for as long as the last failure, `failed` at first, tells how to adapt it.
pub(super) async fn after(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    (attempt, mut failed): Failed,
) -> Result<UpstreamResponse, Failed> {
    let context = Arc::clone(&generation.context);
    let target = context.state.target(attempt.endpoint);
    let endpoint = context.state.endpoint(attempt.endpoint);
    let mut adaptation = Adaptation::default();
    for _ in 0..MAX_RESENDS {
        let failure = &failed.failure;
        let limit = output_limit(&ask.call, endpoint, target.dialect_for(&ask.call), adaptation).unwrap_or(u32::MAX);
        if let Some(room) = ask.call.max_output().and_then(|asked| failure.output_room(asked.min(limit))) {
            adaptation.max_output = Some(room);
        } else if !adaptation.adds_version && lacks_version(target, failure) {
            adaptation.adds_version = true;
        } else if failure.kind != FailureKind::ForeignReasoning || ask.without_reasoning.swap(true, Ordering::Relaxed) {
            break;
        }
        match send(generation, ask, attempt, adaptation).await {
            Ok(found) => {
                target.provider.needs_version.fetch_or(adaptation.adds_version, Ordering::Relaxed);
                return settle(generation, ask, attempt, Ok(found));
            }
            Err(next) => failed = next,
        }
    }
    Err((attempt, failed))
}

/// Whether a 404 may mean that the base URL lacks the API's version. Some servers have no version, so the URL is tried as written first.
fn lacks_version(target: &Target, failure: &Failure) -> bool {
    let provider = &target.provider;
    let is_version = |segment: &str| segment.strip_prefix('v').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    failure.status == Some(404)
        && provider.info.dialect != Dialect::AnthropicMessages
        && !provider.origin.base_path.split('/').any(is_version)
        && !failure.message.to_ascii_lowercase().contains("model ")
}

async fn send(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    adaptation: Adaptation,
) -> Result<Found, Box<AttemptFailure>> {
    let exchange = start(generation, ask, attempt, adaptation).await?;
    overdue::wait(generation, &attempt, exchange).await
}

/// Prepares the request, in batches if it needs them. Nothing is sent before the result is polled.
pub(crate) async fn start(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    adaptation: Adaptation,
) -> Result<Exchange, Box<AttemptFailure>> {
    let size = generation.context.state.target(attempt.endpoint).quirks.max_embedding_batch;
    Ok(match size.and_then(|size| ask.call.batches(size)) {
        None => prepare(generation, ask, attempt, adaptation).await?.start(&generation.worker, ask),
        Some(calls) => {
            let batches = prepare_batches(generation, ask, calls, attempt, adaptation).await?;
            let worker = Arc::clone(&generation.worker);
            Exchange::new(Arc::clone(&generation.context), attempt, Box::pin(async move { embed(&worker, &batches).await }))
        }
    })
}

async fn prepare_batches(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    calls: Vec<Call>,
    attempt: AttemptPlan,
    adaptation: Adaptation,
) -> Result<Vec<(Arc<AttemptInput>, Prepared)>, Box<AttemptFailure>> {
    let mut batches = Vec::with_capacity(calls.len());
    for call in calls {
        let permit = ask.permit;
        let policy = ask.policy.clone();
        let user = ask.user.clone();
        let ask = Arc::new(AttemptInput { permit, call, policy, user, anthropic_beta: None, without_reasoning: AtomicBool::new(false) });
        let prepared = prepare(generation, &ask, attempt, adaptation).await?;
        batches.push((ask, prepared));
    }
    Ok(batches)
}

/// Embeds the batches and joins their vectors. One failed batch fails them all.
async fn embed(worker: &Worker, batches: &[(Arc<AttemptInput>, Prepared)]) -> Result<Found, Box<AttemptFailure>> {
    let mut joined: Option<Found> = None;
    for group in batches.chunks(PARALLEL_BATCHES) {
        // A part that has come must not hold the room in the memory budget that the others wait for.
        let release = |mut found: Found| {
            if let UpstreamResponse::Complete(part) = &mut found.response {
                part.2 = None;
            }
            found
        };
        let exchanges: Vec<_> = group.iter().map(|(ask, prepared)| exchange(worker, ask, prepared).map_ok(release)).collect();
        let mut failure = None;
        for response in join_all(exchanges).await {
            let next = match response {
                Ok(next) => next,
                Err(failed) => {
                    failure.get_or_insert(failed);
                    continue;
                }
            };
            match (&mut joined, &next.response) {
                (Some(Found { response: UpstreamResponse::Complete(all), at }), UpstreamResponse::Complete(batch)) => {
                    all.0.append_batch(&batch.0);
                    *at = next.at.max(*at);
                }
                _ => joined = Some(next),
            }
        }
        if let Some(mut failed) = failure {
            failed.details.has_worked |= batches.len() > 1;
            if let Some(Found { response: UpstreamResponse::Complete(served), .. }) = joined {
                failed.details.billed = Some(Box::new(served.0.facts().clone()));
            }
            return Err(failed);
        }
    }
    joined.ok_or_else(|| failed(AttemptEnd::Empty, seen(FailureKind::Empty, "the response was empty")))
}

/// Enough for a missing version and for a provider that reports only a lower bound of the prompt's length.
const MAX_RESENDS: usize = 4;
/// Batches in flight at once. More would use up the provider's rate limit in a burst.
const PARALLEL_BATCHES: usize = 4;

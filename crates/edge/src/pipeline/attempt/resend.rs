//! Attempts that take several requests to the same endpoint. The plan counts them as one.
//!
//! - A list of texts that is longer than the provider accepts is embedded in batches.
//! - A request is sent again if the provider's error says what to change.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidegate_routing::AttemptPlan;
use tidegate_wire::{Call, Dialect, Failure, FailureKind};

use super::embed::{embed, with_batch};
use super::encode::{Adaptation, output_limit, prepare};
use super::{AttemptInput, Exchange, Failed, Found, Prepared, UpstreamResponse, overdue, settle};
use crate::active_config::state::Target;
use crate::pipeline::generation::Generation;
use crate::traffic::failure::AttemptFailure;

/// Whether another request could succeed after this failure.
pub(super) fn may_help(failure: &Failure) -> bool {
    matches!(
        failure.kind,
        FailureKind::ForeignReasoning
            | FailureKind::ContextLength
            | FailureKind::InvalidRequest
            | FailureKind::ModelNotFound
            | FailureKind::NotFound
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
    let batches = if let Some(calls) = size.and_then(|size| ask.call.batches(size)) {
        prepare_batches(generation, ask, calls, attempt, adaptation).await?
    } else {
        let prepared = prepare(generation, ask, attempt, adaptation).await?;
        // Any list may have to be split after a rejection.
        if !matches!(&ask.call, Call::Embeddings(call) if call.count() > 1) {
            return Ok(prepared.start(&generation.worker, ask));
        }
        vec![(Arc::clone(ask), prepared)]
    };
    let worker = Arc::clone(&generation.worker);
    Ok(Exchange::new(Arc::clone(&generation.context), attempt, Box::pin(async move { embed(&worker, batches, adaptation).await })))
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
        let ask = with_batch(ask, call);
        let prepared = prepare(generation, &ask, attempt, adaptation).await?;
        batches.push((ask, prepared));
    }
    Ok(batches)
}

/// Enough for a missing version and for a provider that reports only a lower bound of the prompt's length.
const MAX_RESENDS: usize = 4;

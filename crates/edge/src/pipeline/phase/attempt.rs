//! Phase `attempt`: the failover loop. The plan decides where each attempt goes; [`crate::pipeline::attempt`] makes a single one.

use std::sync::Arc;

use tidegate_routing::{Next, Plan};
use tidegate_wire::Call;

use super::{Attempting, Begun, Granted, ModelRequest};
use crate::error::{EdgeError, FailedAttempts};
use crate::health::tool_calls::is_sampled;
use crate::pipeline::attempt::{self, AttemptInput, Committed, UpstreamResponse};
use crate::pipeline::generation::Generation;
use crate::pipeline::model_name::slugs;

/// Opens the request's generation and returns its attempts, which run when they are polled.
#[inline]
pub(crate) fn start(request: ModelRequest<'_>, granted: Granted, plan: Box<Plan>) -> Begun {
    let (streamed, body_bytes) = (request.call.stream(), request.call.as_sent().len());
    let (generation, input, headers) = request.open(granted, Some(plan));
    // Boxed once: this future is several times larger than the rest, and every connection would carry it from its first request on.
    Begun::Attempting(Attempting { attempts: Box::pin(attempts(generation, input)), streamed, body_bytes, headers })
}

/// Makes attempts until a provider responds or the plan is exhausted.
pub(crate) async fn attempts(mut generation: Box<Generation>, ask: Arc<AttemptInput>) -> Result<Committed, (Box<Generation>, EdgeError)> {
    let mut failures = FailedAttempts::new();
    loop {
        let plan = match if failures.is_final { None } else { generation.next() } {
            Some(Next::Attempt(plan)) => plan,
            exhausted => {
                let first = generation.decision().and_then(|decision| decision.models.first());
                failures.retires = first.and_then(|model| generation.context.state.model(*model).config.retires);
                let error = failures.exhausted(exhausted, requested(&generation), generation.now());
                return Err((generation, error));
            }
        };
        match attempt::run(&mut generation, &ask, plan, &mut failures).await {
            Ok(response) => {
                if ask.call.has_tools() && calls_are_sampled(&generation, &ask.call, &response) {
                    generation.sample(&ask.call);
                }
                return Ok(Committed { generation, response });
            }
            Err(failed) => {
                let (tried, failure) = (&failed.0, &failed.1.failure);
                let (shared, context) = (&generation.worker.shared, &generation.context);
                let target = context.state.target(tried.endpoint);
                shared.learned_quirks.learn_from(target, &ask.call, context.caller.salt, failure, shared.clock.unix_seconds());
                attempt::note(&mut generation, &mut failures, failed);
            }
        }
    }
}

/// Whether the tool calls of a response will be validated. For a stream, this was decided before its first event.
fn calls_are_sampled(generation: &Generation, call: &Call, response: &UpstreamResponse) -> bool {
    match response {
        UpstreamResponse::Stream(stream) => stream.sampled,
        UpstreamResponse::Complete(complete) => {
            complete.0.facts().tool_calls > 0 && generation.target().is_some_and(|target| is_sampled(call, target, generation.now()))
        }
    }
}

/// Every model that the caller accepts, in order.
fn requested(generation: &Generation) -> Vec<String> {
    let models = generation.decision().map_or(&[][..], |decision| &decision.models);
    slugs(&generation.context.state, models)
}

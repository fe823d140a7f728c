//! Waits for an attempt that is late, with a second one beside it if the plan wants that. The first to have content serves, and the other is stopped.
//!
//! A *hedge* comes early, for API keys that have opted in and pay for both. A *race* comes when an attempt is overdue, and the operator pays for the loser.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::{Api, Call, FailureKind, Task};
use tokio::time::Instant;

use crate::error::FailedAttempts;
use crate::net::deadline::before;
use crate::pipeline::attempt::unfinished::Exchange;
use crate::pipeline::attempt::{
    Adaptation, Failed, Found, UpstreamResponse, is_final, note, overdue, prepare, resend, reserve, settle, without_budget, without_room,
};
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::capacity::{Load, has_room};
use crate::pipeline::generation::Generation;
use crate::traffic::failure::{AttemptDetails, AttemptFailure};

type Running = (AttemptPlan, Exchange);

/// Returns the result of the attempt that serves, or of the last one to fail.
pub(crate) async fn wait(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    mut first: Running,
    hedge_after: Option<Duration>,
    failures: &mut FailedAttempts,
) -> Result<UpstreamResponse, Failed> {
    let mut hedge_at = hedge_after.map(|after| Instant::now() + after);
    let may_race = is_repeatable(&ask.call);
    loop {
        let next_check = Instant::now() + overdue::check(generation, &first.0).map_err(|failed| (first.0, failed))?;
        let second = match hedge_at.take_if(|at| *at <= Instant::now()) {
            Some(_) => hedge(generation, ask).await,
            None if may_race => race(generation, ask, &first.0).await,
            None => None,
        };
        let mut second = match second {
            Some(Ok(second)) => second,
            Some(Err(failed)) => {
                note(generation, failures, failed);
                continue;
            }
            None => match before(hedge_at.map_or(next_check, |at| at.min(next_check)), &mut first.1).await {
                Some(outcome) => return settle(generation, ask, first.0, outcome),
                None => continue,
            },
        };
        let (number, outcome) = either(generation, ask, &mut first, &mut second).await;
        let (ended, other) = if number == first.0.number { (first, second) } else { (second, first) };
        match outcome {
            Err(failed) if !is_final(generation.context.state.target(ended.0.endpoint), &failed) => {
                generation.make_current(number);
                note(generation, failures, (ended.0, failed));
                first = other;
            }
            outcome => {
                generation.make_current(other.0.number);
                generation.end_attempt(AttemptEnd::Cancelled, AttemptDetails::default());
                generation.context.live.serving(ended.0.endpoint, ended.0.credential);
                return settle(generation, ask, ended.0, outcome);
            }
        }
    }
}

/// Whether a second attempt leaves nothing behind at a provider. An image or a recording is billed in full also when it is cancelled.
fn is_repeatable(call: &Call) -> bool {
    let has_state = (call.api() != Api::Responses && call.setting("store") == Some("true"))
        || ["container", "cachedContent", "mcp_servers"].into_iter().any(|name| call.setting(name).is_some());
    matches!(call.api().task(), Task::Converse | Task::Embed | Task::Rerank | Task::Moderate) && !has_state
}

async fn hedge(generation: &mut Generation, ask: &Arc<AttemptInput>) -> Option<Result<Running, Failed>> {
    let second = generation.hedge()?;
    Some(if !has_room(generation, Load::of(&ask.call), &second) {
        Err((second, without_room()))
    } else if generation.has_attempt_limits() && !generation.reserve_hedge(second.number).await {
        Err((second, without_budget()))
    } else {
        start(generation, ask, second).await
    })
}

async fn race(generation: &mut Generation, ask: &Arc<AttemptInput>, first: &AttemptPlan) -> Option<Result<Running, Failed>> {
    let second = generation.propose_race(first)?;
    if !has_room(generation, Load::of(&ask.call), &second) {
        generation.plan()?.cancel_race(second.started);
        return None;
    }
    generation.take_up_race(first, second);
    Some(start(generation, ask, second).await)
}

async fn start(generation: &mut Generation, ask: &Arc<AttemptInput>, attempt: AttemptPlan) -> Result<Running, Failed> {
    reserve(generation).await.map_err(|failed| (attempt, failed))?;
    let exchange = resend::start(generation, ask, attempt, Adaptation::default()).await.map_err(|failed| (attempt, failed))?;
    Ok((attempt, exchange))
}

/// The number of the attempt that ends first, and its result.
async fn either(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    first: &mut Running,
    second: &mut Running,
) -> (u8, Result<Found, Box<AttemptFailure>>) {
    loop {
        let mut wait = Duration::MAX;
        for attempt in [first.0, second.0] {
            match overdue::check(generation, &attempt) {
                Ok(until_check) => wait = wait.min(until_check),
                Err(failed) => return (attempt.number, Err(failed)),
            }
        }
        // Both are polled by reference, so neither is dropped here.
        let outcome = tokio::select! {
            biased;
            outcome = &mut first.1 => return (first.0.number, outcome),
            outcome = &mut second.1 => outcome,
            () = tokio::time::sleep(wait) => continue,
        };
        // Another account cannot read the conversation's reasoning.
        let is_foreign = outcome.as_ref().is_err_and(|failed| failed.failure.kind == FailureKind::ForeignReasoning);
        if !is_foreign || ask.without_reasoning.swap(true, Ordering::Relaxed) {
            return (second.0.number, outcome);
        }
        match prepare(generation, ask, second.0, Adaptation::default()).await {
            Ok(prepared) => second.1 = prepared.start(&generation.worker, ask),
            Err(failed) => return (second.0.number, Err(failed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidegate_wire::{ClientApi, ReadLimits};

    use super::*;

    #[test]
    fn a_request_that_acts_or_stores_at_its_provider_is_never_repeated() {
        for (api, fields, expected) in [
            (Api::Messages, r#""temperature":1"#, true),
            (Api::Messages, r#""mcp_servers":[{"type":"url","url":"https://mcp.example","name":"a"}]"#, false),
            (Api::Messages, r#""container":"container_1""#, false),
            (Api::Chat, r#""store":false"#, true),
            (Api::Chat, r#""store":true"#, false),
        ] {
            let body = format!(r#"{{"model":"m","max_tokens":9,"messages":[{{"role":"user","content":"a"}}],{fields}}}"#);
            assert_eq!(is_repeatable(&api.read(body.into(), &ReadLimits::default()).unwrap()), expected, "{fields}");
        }
    }
}

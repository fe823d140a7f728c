//! Validates the tool calls in a sample of responses, after the client has received them.
//!
//! While a response is relayed, sampling it costs a copy of the request's tools and of the chunks of its calls; any other response costs only the
//! check of a flag. The judging happens in a task beside the workers, one response after the other; when it falls behind, responses are left out, not
//! kept.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_routing::{EndpointIndex, Timestamp};
use tidegate_runtime::Shutdown;
use tidegate_runtime::clock::Clock;
use tidegate_wire::{Call, Facts, FinishReason, OfferedTools, ToolCalls, ToolVerdict};
use tokio::sync::mpsc::{Receiver, Sender, channel};

use crate::active_config::state::Target;
use crate::context::RequestContext;

/// Whether the calls of a response to this request, which has tools, are to be judged. To be asked once per response.
pub(crate) fn is_sampled(call: &Call, target: &Target, now: Timestamp) -> bool {
    target.tool_sample.takes(now)
        && call.tools_bytes() <= MOST_TOOLS
        // Several choices have several sets of calls under the same numbers.
        && matches!(call.field("n"), None | Some("1"))
}

/// What a sampled response will be judged by.
pub(crate) struct Sampled {
    pub(crate) endpoint: EndpointIndex,
    /// The request's `tools`.
    pub(crate) tools: OfferedTools,
    /// See [`tidegate_routing::Plan::is_comparable`].
    pub(crate) is_comparable: bool,
}

/// The calls of a response that was given to its caller.
pub(crate) enum ResponseToolCalls {
    /// Somewhere in a whole response.
    Within(Bytes),
    Gathered(Box<ToolCalls>),
}

/// A response to be judged.
pub(crate) struct Case {
    pub(crate) context: Arc<RequestContext>,
    pub(crate) sampled: Sampled,
    pub(crate) made: ResponseToolCalls,
}

/// The queue of responses to be judged.
pub(crate) struct Judge(Sender<Case>);

impl Judge {
    /// The queue, and its receiving end for [`judge_all`].
    pub(crate) fn new() -> (Self, Receiver<Case>) {
        let (cases, judged) = channel(MOST_WAITING);
        (Self(cases), judged)
    }

    /// Hands a response over. A response that ended before its calls were complete says nothing about them, and one that finds no room is left out.
    pub(crate) fn submit(&self, facts: &Facts, case: Case) {
        let is_whole = matches!(facts.finish_reason, Some(FinishReason::ToolCalls | FinishReason::Stop));
        let is_short = !matches!(&case.made, ResponseToolCalls::Within(response) if response.len() > MAX_RESPONSE_BYTES);
        if is_whole && is_short && facts.tool_calls > 0 {
            let _ = self.0.try_send(case);
        }
    }
}

/// Judges what comes, until `stop`.
pub(crate) async fn judge_all(mut cases: Receiver<Case>, clock: Clock, stop: Shutdown) {
    loop {
        // Dropping a losing branch is safe: `recv` is cancel-safe, and a stop stays requested.
        let case = tokio::select! {
            biased;
            () = stop.requested() => return,
            case = cases.recv() => case,
        };
        let Some(case) = case else { return };
        judge(&case, Timestamp(clock.micros()));
    }
}

fn judge(case: &Case, now: Timestamp) {
    let Case { context, sampled, made } = case;
    let Some(tools) = sampled.tools.as_chat() else { return };
    let verdict = match made {
        ResponseToolCalls::Within(response) => ToolVerdict::of(&tools, &ToolCalls::of_response(context.arrived.api, response)),
        ResponseToolCalls::Gathered(calls) => ToolVerdict::of(&tools, calls),
    };
    let Some(verdict) = verdict else { return };
    context.state.target(sampled.endpoint).metrics.tool_calls(verdict);
    if sampled.is_comparable {
        context.state.health.observe_tools(sampled.endpoint, verdict == ToolVerdict::Valid, now);
    }
}

/// Bytes of `tools`. Agents with dozens of tools send 20 to 60 KB.
const MOST_TOOLS: u64 = 128 * 1024;
/// Bytes of a whole response.
const MAX_RESPONSE_BYTES: usize = 256 * 1024;
/// A few milliseconds of judging.
const MOST_WAITING: usize = 256;

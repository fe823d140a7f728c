//! Turns a sampled response into a [`Sample`], after its delivery and beside the workers.

use std::sync::Arc;

use tidegate_inspection::{Response, inspect, is_unanswered};
use tidegate_quality::{Check, Inspected, Sample, TurnKind};
use tidegate_routing::{AttemptPlan, Timestamp};
use tidegate_wire::{Facts, FinishReason, ToolVerdict};

use super::enrollment::Enrollment;
use super::recording::Recording;
use super::sampling::Sampling;
use crate::active_config::hash;
use crate::context::RequestContext;
use crate::shared::Shared;
use crate::traffic::quality::Turn;

/// A complete response.
pub(crate) struct Case {
    pub(crate) shared: Arc<Shared>,
    pub(crate) context: Arc<RequestContext>,
    pub(crate) recording: Arc<Recording>,
    pub(crate) facts: Facts,
    pub(crate) sampled: Sampled,
    pub(crate) enrollment: Option<Enrollment>,
}

/// What the generation knew of it.
pub(crate) struct Sampled {
    pub(crate) sampling: Sampling,
    pub(crate) attempt: AttemptPlan,
    /// See [`tidegate_routing::Plan::is_pinned_to`].
    pub(crate) is_pinned: bool,
    /// See [`tidegate_routing::Plan::is_comparable`].
    pub(crate) is_comparable: bool,
    /// See [`Response::has_format`].
    pub(crate) has_format: bool,
    /// The provider has reported no usage.
    pub(crate) is_estimated: bool,
    /// US dollars.
    pub(crate) cost: f64,
    pub(crate) sent: Timestamp,
    pub(crate) ended: Timestamp,
}

impl Case {
    pub(crate) fn inspect(mut self) {
        if self.sampled.is_estimated {
            self.facts.usage = None;
        }
        let Self { shared, context, recording, facts, sampled, enrollment } = &self;
        let state = &context.state;
        let call = &recording.input.call;
        let sampling = sampled.sampling;
        let target = state.target(sampled.attempt.endpoint);
        let endpoint = state.endpoint(sampled.attempt.endpoint);
        let tool_calls = self.tool_calls();
        if let Some(verdict) = tool_calls.filter(|_| sampling.counts_tool_calls) {
            target.metrics.tool_calls(verdict);
            if sampled.is_comparable {
                state.health.observe_tools(sampled.attempt.endpoint, verdict == ToolVerdict::Valid, sampled.ended);
            }
        }
        let Some(wanted) = sampling.wanted else { return };
        let (cache_hit, awaits_cache_hit) = if wanted.usage { self.cache_hit() } else { (None, false) };
        shared.health.quality.sampler.remember(sampling.keys, wanted, awaits_cache_hit, sampled.ended);

        let prompt_tokens = facts.usage.as_ref().map_or(0, |usage| u32::try_from(usage.prompt_tokens).unwrap_or(u32::MAX));
        let room = endpoint
            .max_output
            .unwrap_or(u32::MAX)
            .min(endpoint.context_length.saturating_sub(prompt_tokens.max(call.prompt_tokens_estimate())));
        let max_output = call.max_output().unwrap_or(LEAST_DEFAULT_OUTPUT).min(room);
        let body = (wanted.inspection && self.writes_only_text()).then(|| recording.body()).flatten();
        let inspection =
            body.as_ref().and_then(|body| inspect(call, &Response { body, facts, tool_calls, max_output, has_format: sampled.has_format }));
        let unanswered = || body.as_ref().is_some_and(|body| is_unanswered(call, body, facts)).then_some(false);
        if let Some(enrollment) = enrollment
            && let Some(is_valid) = inspection.map(|inspection| inspection.defect.is_none()).or_else(unanswered)
        {
            enrollment.tally(shared, state, |tally| tally.add_inspected(enrollment.assignment, is_valid));
        }
        // A copy would give its tenant a second vote.
        if context.is_internal || (inspection.is_none() && cache_hit.is_none()) {
            return;
        }
        inspection.iter().for_each(|inspection| shared.metrics.inspected(&target.provider.info.slug, &target.name, inspection.defect));
        let defect = inspection.and_then(|inspection| inspection.defect);
        if let Some(defect) = defect {
            shared.records.notes.add(&context.arrived.id, format!("the response was inspected, and has the defect `{}`", defect.as_str()));
        }
        let workspace = context.principal.account().workspace.clone();
        shared.health.quality.add_sample(Sample {
            endpoint: target.id,
            model: hash::of(&[target.model.as_bytes()]),
            is_workspace: workspace.is_some(),
            tenant: workspace.as_ref().unwrap_or(context.principal.counted_as()).to_string(),
            is_pinned: sampled.is_pinned,
            conversation: context.conversation as u32,
            kind: TurnKind::of(call),
            generation: defect.is_some().then(|| context.arrived.id.to_string()),
            response: inspection.map(|inspection| Inspected { check: Check::of(call), defect: inspection.defect, cost: sampled.cost }),
            cache_hit,
            input_ratio: inspection.and_then(|inspection| inspection.input_ratio),
            output_ratio: inspection.and_then(|inspection| inspection.output_ratio),
        });
    }

    /// A response that ended before its calls were complete says nothing about them.
    fn tool_calls(&self) -> Option<ToolVerdict> {
        let is_whole = matches!(self.facts.finish_reason, Some(FinishReason::ToolCalls | FinishReason::Stop));
        let tools = (is_whole && self.facts.tool_calls > 0).then(|| self.recording.input.call.tools())??;
        let verdict = self.recording.with_calls(|calls| ToolVerdict::of(&tools.as_chat()?, calls));
        // In the Responses API, an item of the input can add tools.
        let has_more = || memchr::memmem::find(self.recording.input.call.as_sent(), br#""additional_tools""#).is_some();
        verdict.filter(|verdict| *verdict != ToolVerdict::UnknownName || !(tools.has_other_kinds() || has_more()))
    }

    /// A response with only an image would look empty.
    fn writes_only_text(&self) -> bool {
        let state = &self.context.state;
        state.model(state.endpoint(self.sampled.attempt.endpoint).model()).config.output_modalities.iter().all(|output| output == "text")
    }

    /// Whether this turn hit the prompt cache if it should have, and whether the next one is to be checked instead.
    fn cache_hit(&self) -> (Option<bool>, bool) {
        let Self { shared, context, recording, facts, sampled, .. } = self;
        let endpoint = context.state.endpoint(sampled.attempt.endpoint);
        let call = &recording.input.call;
        let key = sampled.sampling.keys.cache;
        let is_cacheable = |tokens: u64| tokens >= CACHED_TOKENS && endpoint.price.rewards_stickiness();
        let Some(usage) = facts.usage.as_ref().filter(|usage| is_cacheable(usage.prompt_tokens)) else { return (None, false) };
        let prefix = call.conversation_hash() ^ call.tools_bytes();
        let turn = Turn { ended: sampled.ended, credential: sampled.attempt.credential, prefix, prompt_tokens: usage.prompt_tokens };
        let is_continued = |last: &Turn| {
            (last.credential, last.prefix) == (turn.credential, turn.prefix)
                && last.prompt_tokens <= turn.prompt_tokens
                && (last.ended..last.ended + endpoint.cache_lifetime).contains(&sampled.sent)
        };
        if let Some(last) = shared.health.quality.turns.remove(&key).filter(is_continued) {
            return (Some(usage.cached_tokens * 4 >= last.prompt_tokens), false);
        }
        // Where writing the cache has a price, it happens only on request.
        if usage.cached_tokens + usage.cache_write_tokens > 0
            || endpoint.price.cache_write.is_none_or(|price| price <= endpoint.price.prompt)
        {
            shared.health.quality.turns.insert(&key, turn);
            return (None, true);
        }
        (None, sampled.sampling.wanted.is_some_and(|wanted| wanted.inspection))
    }
}

/// Shorter prompts are not cached everywhere.
pub(crate) const CACHED_TOKENS: u64 = 2_048;
/// Without a limit from the client, the provider chooses one.
const LEAST_DEFAULT_OUTPUT: u32 = 1_024;

//! Decides what is wanted of a response besides delivering it. For a stream, that happens before its first event.

use tidegate_quality::{Check, mix};
use tidegate_routing::Timestamp;
use tidegate_wire::{Call, Task};

use crate::active_config::hash;
use crate::active_config::sample::Rate;
use crate::active_config::state::Target;
use crate::context::RequestContext;
use crate::health::sampler::Wanted;
use crate::shared::Shared;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sampling {
    /// Its tool calls count in `tidegate_edge_tool_answers_total`.
    pub(crate) counts_tool_calls: bool,
    pub(crate) wanted: Option<Wanted>,
    /// The sampler's key, if anything is wanted.
    pub(crate) key: u64,
}

impl Sampling {
    /// `affinity` is the request's key in the affinity table. `may_have_calls` is false for a whole response without tool calls.
    #[inline]
    pub(crate) fn of(
        shared: &Shared,
        (context, call): (&RequestContext, &Call),
        target: &Target,
        (affinity, may_have_calls): (Option<u64>, bool),
        now: Timestamp,
    ) -> Self {
        let counts_tool_calls = may_have_calls && call.has_tools() && target.tool_sample.takes(Rate::TOOL_CALLS, now) && is_readable(call);
        let (sampler, mut sampling) = (&shared.quality.sampler, Self { counts_tool_calls, ..Self::default() });
        if context.state.snapshot.settings().quality_checks && call.api().task() == Task::Converse && sampler.has_room(now) {
            // The affinity key is at hand, but many conversations may share a cache key or a user.
            let conversation = affinity.filter(|_| call.prompt_cache_key().is_none() && call.metadata_user_id().is_none());
            let conversation = conversation.unwrap_or_else(|| conversation_of(context.caller.salt, context.session_id.as_deref(), call));
            sampling.key = mix(conversation ^ target.id.wrapping_add(Check::of(call) as u64));
            sampling.wanted =
                sampler.choose(sampling.key, target.id, || context.caller.account().tenant, now).filter(|_| is_readable(call));
        }
        sampling
    }

    pub(crate) fn is_any(self) -> bool {
        self.counts_tool_calls || self.wanted.is_some()
    }
}

/// Identifies a conversation of one API key by its session, or else by its beginning. Every edge gets the same.
pub(crate) fn conversation_of(salt: u64, session: Option<&str>, call: &Call) -> u64 {
    mix(salt ^ session.map_or_else(|| call.conversation_hash(), |session| hash::of(&[session.as_bytes()])))
}

/// Several choices would be read as one, and large tools take long to parse.
pub(crate) fn is_readable(call: &Call) -> bool {
    call.tools_bytes() <= MAX_TOOLS_BYTES && matches!(call.field("n"), None | Some("1"))
}

/// Agents with dozens of tools send 20 to 60 KB.
const MAX_TOOLS_BYTES: u64 = 128 * 1024;

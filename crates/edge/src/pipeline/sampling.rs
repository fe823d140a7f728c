//! Decides what is wanted of a response besides delivering it. For a stream, that happens before its first event.

use tidegate_quality::{Check, mix};
use tidegate_routing::Timestamp;
use tidegate_wire::{Call, Task};

use crate::active_config::sample_rate::Rate;
use crate::active_config::state::Target;
use crate::context::RequestContext;
use crate::shared::Shared;
use crate::traffic::sampler::{Keys, Wanted};

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sampling {
    /// Its tool calls count in `tidegate_edge_tool_answers_total`.
    pub(crate) counts_tool_calls: bool,
    pub(crate) wanted: Option<Wanted>,
    pub(crate) keys: Keys,
}

impl Sampling {
    /// `may_have_calls` is false for a whole response without tool calls.
    #[inline]
    pub(crate) fn of(
        shared: &Shared,
        context: &RequestContext,
        call: &Call,
        target: &Target,
        may_have_calls: bool,
        now: Timestamp,
    ) -> Self {
        let counts_tool_calls = may_have_calls && call.has_tools() && target.tool_sample.takes(Rate::TOOL_CALLS, now) && is_readable(call);
        let sampler = &shared.health.quality.sampler;
        let mut sampling = Self { counts_tool_calls, ..Self::default() };
        if context.state.snapshot.settings().quality_checks && call.api().task() == Task::Converse && sampler.has_room(now) {
            let conversation = mix(context.conversation ^ (context.model.get() as u64) << 8 ^ Check::of(call) as u64);
            sampling.keys = Keys::of(conversation, call.turn().follows_result, call.turn().messages, target.id);
            sampling.wanted =
                sampler.choose(sampling.keys, target.id, || context.principal.account().tenant, now).filter(|_| is_readable(call));
        }
        sampling
    }

    pub(crate) fn is_any(self) -> bool {
        self.counts_tool_calls || self.wanted.is_some()
    }
}

/// Several choices would be read as one, and large tools take long to parse.
pub(crate) fn is_readable(call: &Call) -> bool {
    call.tools_bytes() <= MAX_TOOLS_BYTES && matches!(call.field("n"), None | Some("1"))
}

/// Agents with dozens of tools send 20 to 60 KB.
const MAX_TOOLS_BYTES: u64 = 128 * 1024;

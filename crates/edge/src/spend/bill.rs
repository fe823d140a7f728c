//! What an answer cost, and what its caller is charged: for answers that end, and for those that a crash may end at any moment.

use tidegate_ledger::{CallerCharge, Charge, Ending, Fee, Money, Usage, charge_for};
use tidegate_wire::{Facts, Task};

use crate::active_config::state::Target;

/// The money of one answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bill {
    pub(crate) usage: Usage,
    pub(crate) charge: Charge,
    /// What the caller is charged, and the part of it that is a fee.
    pub(crate) toll: CallerCharge,
    /// What the provider says that it charges, where it says so; else the list price.
    pub(crate) upstream: Money,
    pub(crate) estimated: bool,
    /// Served by the caller's own account at the provider.
    pub(crate) own_key: bool,
}

/// What was delivered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Delivered<'a> {
    pub(crate) task: Task,
    /// As the provider counted.
    pub(crate) reported: Option<Usage>,
    /// Bytes of text, reasoning and tool arguments.
    pub(crate) output_bytes: u64,
    pub(crate) content_seen: bool,
    /// Normalised reason to stop, if the provider gave one.
    pub(crate) finish_reason: Option<&'a str>,
    /// The cost that the provider reported.
    pub(crate) upstream_cost: Option<&'a str>,
    /// Our own estimate of the prompt.
    pub(crate) prompt_tokens: u32,
}

impl<'a> Delivered<'a> {
    pub(crate) fn of(facts: &'a Facts, task: Task, prompt_tokens: u32) -> Self {
        Self {
            task,
            reported: facts.usage,
            output_bytes: facts.output_bytes,
            content_seen: facts.content_seen,
            finish_reason: facts.finish_reason.map(|reason| reason.as_str()),
            upstream_cost: facts.upstream_cost.as_deref(),
            prompt_tokens,
        }
    }

    /// Tokens, and whether they are an estimate. If the provider reports no usage, the bytes that went over the wire are counted. If it reports
    /// usage only at the end and the answer broke off before, it has delivered at least those bytes.
    fn usage(&self) -> (Usage, bool) {
        let by_bytes = self.output_bytes.div_ceil(BYTES_PER_TOKEN);
        match self.reported {
            // A provider that charges by the search counts no tokens, but limits need them.
            Some(usage) if usage.search_units > 0 && usage.prompt_tokens == 0 => {
                (Usage { prompt_tokens: self.prompt_tokens.into(), ..usage }, true)
            }
            // No tokens for some text: the provider does not count them, so the next arm does.
            Some(usage) if usage.completion_tokens >= by_bytes || (self.finish_reason.is_some() && usage.completion_tokens > 0) => {
                (usage, false)
            }
            Some(usage) => (Usage { completion_tokens: by_bytes, ..usage }, true),
            None if self.content_seen => {
                let prompt_tokens = u64::from(self.prompt_tokens);
                (Usage { prompt_tokens, completion_tokens: by_bytes, ..Usage::default() }, true)
            }
            None => (Usage::default(), true),
        }
    }
}

impl Bill {
    /// Prices what was delivered. Without a `target` nothing was delivered, and nothing is charged.
    pub(crate) fn of(ending: Ending, delivered: &Delivered<'_>, target: Option<&Target>, own_key: bool, fee: Fee, utc_hhmm: u16) -> Self {
        let (usage, estimated) = delivered.usage();
        let charge = |target: &Target| match delivered.task {
            Task::Converse => charge_for(ending, delivered.finish_reason, &usage, &target.prices, utc_hhmm),
            // Vectors and scores are no tokens, and they come whole or not at all.
            Task::Embed | Task::Rerank if ending == Ending::Completed => target.prices.charge(&usage, utc_hhmm),
            Task::Embed | Task::Rerank => Charge::default(),
        };
        let charge = target.map(charge).unwrap_or_default();
        let upstream = delivered.upstream_cost.filter(|_| target.is_some()).and_then(|cost| Money::parse_usd(cost).ok());
        Self { usage, charge, toll: fee.on(&charge, own_key), upstream: upstream.unwrap_or(charge.total), estimated, own_key }
    }
}

/// Bytes of output per token where the provider does not count: English text at the usual tokenizers.
const BYTES_PER_TOKEN: u64 = 4;

#[cfg(test)]
mod tests {
    use super::*;

    fn delivered(reported: Option<Usage>, output_bytes: u64, finish_reason: Option<&str>) -> Delivered<'_> {
        let task = Task::Converse;
        Delivered { task, reported, output_bytes, content_seen: output_bytes > 0, finish_reason, upstream_cost: None, prompt_tokens: 7 }
    }

    #[test]
    fn a_broken_answer_counts_what_went_over_the_wire() {
        let begun = Usage { prompt_tokens: 50, completion_tokens: 1, ..Usage::default() };
        let (usage, estimated) = delivered(Some(begun), 41, None).usage();
        assert_eq!((usage.prompt_tokens, usage.completion_tokens, estimated), (50, 11, true), "only the beginning was reported");
        let whole = Usage { completion_tokens: 4, ..begun };
        assert_eq!(delivered(Some(whole), 41, Some("stop")).usage(), (whole, false), "a finished answer is as the provider counted");
        let uncounted = Usage { completion_tokens: 0, ..begun };
        assert_eq!(
            delivered(Some(uncounted), 41, Some("stop")).usage(),
            (Usage { completion_tokens: 11, ..begun }, true),
            "text is no nothing"
        );
        assert_eq!(delivered(Some(uncounted), 0, Some("stop")).usage(), (uncounted, false), "nothing is nothing");
        assert_eq!(delivered(None, 41, None).usage().0, Usage { prompt_tokens: 7, completion_tokens: 11, ..Usage::default() });
        assert_eq!(delivered(None, 0, None).usage(), (Usage::default(), true));
    }
}

//! Computes the cost of a response and the client's charge, both for finished responses and for those that a crash may interrupt.

pub(crate) mod media;

use tidegate_ledger::{
    Billable, Charge, ClientCharge, Ending, Invoice, Itemization, Metered, Money, PriceOptions, PriceTable, PriceTime, Rate, Usage,
};
use tidegate_routing::EndpointId;
use tidegate_wire::{Change, Extras, Facts, Task};

use self::media::MediaUsage;
use crate::active_config::state::Target;
use crate::context::{RequestContext, RoutePrice};
use crate::forecast::BYTES_PER_TOKEN;
use crate::spend::invoice::{Served, reported_cost};

/// The money of one response.
#[derive(Debug, Clone)]
pub(crate) struct Bill {
    /// With the tokens of additional model calls.
    pub(crate) usage: Usage,
    pub(crate) charge: Charge,
    pub(crate) itemization: Itemization,
    /// What the client is charged, and the part of it that is a fee.
    pub(crate) toll: ClientCharge,
    /// What the provider says that it charges, where it says so; else the list price.
    pub(crate) upstream: Money,
    pub(crate) estimated: bool,
    /// False if the response is free, because it has failed or has no result.
    pub(crate) is_priced: bool,
    /// Served by the client's own account at the provider.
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
    /// Reasoning tokens that were probably billed and not sent. Used only where the provider has not counted the output.
    pub(crate) hidden_reasoning: u64,
    pub(crate) content_seen: bool,
    /// Normalised reason to stop, if the provider gave one.
    pub(crate) finish_reason: Option<&'a str>,
    /// The cost that the provider reported.
    pub(crate) upstream_cost: Option<&'a str>,
    /// The service tier that the provider reported.
    pub(crate) service_tier: Option<&'a str>,
    pub(crate) extras: Option<&'a Extras>,
    /// The fields of the request that the provider did not get as they were.
    pub(crate) changes: &'a [Change],
    /// Our own estimate of the prompt, for a request without a forecast.
    pub(crate) prompt_tokens: u32,
}

impl<'a> Delivered<'a> {
    pub(crate) fn of(facts: &'a Facts, task: Task, prompt_tokens: u32, changes: &'a [Change]) -> Self {
        Self {
            task,
            reported: facts.usage,
            output_bytes: facts.output_bytes,
            hidden_reasoning: 0,
            content_seen: facts.content_seen,
            finish_reason: facts.finish_reason.map(|reason| reason.as_str()),
            upstream_cost: facts.upstream_cost.as_deref(),
            service_tier: facts.service_tier.as_deref(),
            extras: facts.extras.as_deref(),
            changes,
            prompt_tokens,
        }
    }

    /// Whether the provider did work that it bills even without output tokens.
    fn has_other_work(&self) -> bool {
        self.extras.is_some_and(|extras| {
            extras.is_billed_refusal || !extras.steps.is_empty() || extras.metered.iter().any(|metered| metered.quantity > 0)
        })
    }

    /// Tokens, and whether they are an estimate. If the provider reports no usage, the bytes that went over the wire are counted. If it reports
    /// usage only at the end and the response was cut off before, it has delivered at least those bytes.
    fn usage(&self, ending: Ending, likely_prompt: impl FnOnce() -> Usage) -> (Usage, bool) {
        let has_ended = ending == Ending::Completed || self.finish_reason.is_some();
        let is_counted = |usage: Usage| has_ended && usage.completion_tokens > 0;
        let by_bytes = self.output_bytes.div_ceil(BYTES_PER_TOKEN);
        let with_output = |usage: Usage| {
            let reasoning_tokens = usage.reasoning_tokens.max(self.hidden_reasoning);
            (Usage { completion_tokens: by_bytes + self.hidden_reasoning, reasoning_tokens, ..usage }, true)
        };
        match self.reported {
            // A provider that charges by the search counts no tokens, but limits need them.
            Some(usage) if usage.search_units > 0 && usage.prompt_tokens == 0 => {
                (Usage { prompt_tokens: self.prompt_tokens.into(), ..usage }, true)
            }
            // The text is that of a filter, and no model has run.
            Some(usage) if usage == Usage::default() && self.finish_reason == Some("content_filter") => (usage, false),
            // Some streams begin with zeros, and have their counts at the end.
            Some(usage) if usage.prompt_tokens == 0 && !is_counted(usage) && by_bytes > 0 && self.task == Task::Converse => {
                with_output(likely_prompt())
            }
            // No tokens for some text: the provider does not count them, so the next arm does.
            Some(usage) if usage.completion_tokens >= by_bytes || is_counted(usage) => (usage, !has_ended),
            Some(usage) => with_output(usage),
            None if self.content_seen => with_output(likely_prompt()),
            None => (Usage::default(), true),
        }
    }
}

impl Bill {
    /// Prices what was delivered. Without a `target` nothing was delivered, and nothing is charged.
    pub(crate) fn of(ending: Ending, delivered: &Delivered<'_>, target: Option<&Target>, own_key: bool, context: &RequestContext) -> Self {
        let asked = context.paid.as_deref();
        let media = asked.and_then(|asked| asked.media.as_ref()).zip(target).filter(|_| delivered.content_seen);
        let media = media.map(|(work, target)| MediaUsage::of(delivered, work, &target.prices));
        let likely_prompt = || {
            let forecast = target.map(|target| context.forecast.to_charge(EndpointId(target.id), context.live.is_cache_confirmed()));
            forecast
                .filter(|usage| usage.prompt_tokens > 0)
                .unwrap_or(Usage { prompt_tokens: delivered.prompt_tokens.into(), ..Usage::default() })
        };
        let (mut usage, mut estimated) =
            media.as_ref().map_or_else(|| delivered.usage(ending, likely_prompt), |media| (media.usage, media.estimated));
        let is_charged = match delivered.task {
            Task::Converse => {
                let warmed_cache = ending == Ending::Completed && asked.is_some_and(|asked| asked.warms_cache);
                let has_worked = usage.completion_tokens > 0 || warmed_cache || delivered.has_other_work();
                ending.is_charged(delivered.content_seen || (has_worked && delivered.finish_reason != Some("error")))
            }
            // Vectors and scores are no tokens, and they come whole or not at all.
            Task::Embed | Task::Rerank | Task::Tools => ending == Ending::Completed || ending.is_charged(delivered.content_seen),
            // A session itself has no content. A turn is billed as far as it has come.
            Task::Realtime => delivered.content_seen,
            // Providers bill these in full once they have begun.
            Task::Draw | Task::Speak | Task::Transcribe | Task::Moderate => ending != Ending::Failed && delivered.content_seen,
        };
        let reported = delivered.upstream_cost.filter(|_| is_charged && target.is_some()).and_then(reported_cost);
        let mut invoice = Invoice::default();
        if let Some(price) = context.route_price.filter(|_| is_charged) {
            invoice = per_call(price);
        } else if let Some(target) = target.filter(|_| is_charged) {
            let Delivered { service_tier, extras, changes, .. } = *delivered;
            let target = service_tier.map_or(target, |tier| context.state.target_of_tier(target, tier));
            let time = PriceTime::at(context.arrived.created_ms / 1000);
            let metered = media.as_ref().map(|media| &media.metered[..]);
            let served = Served { state: &context.state, target, usage: &usage, metered, asked, changes, service_tier, extras, time };
            invoice = served.invoice();
            if !invoice.itemization.unpriced.is_empty() && !(reported.is_some() && target.charges_reported_cost()) {
                let likely = served.likely_invoice(context);
                estimated |= likely.charge != invoice.charge;
                invoice.charge = likely.charge;
                invoice.itemization.items = likely.itemization.items;
            }
            if let Some(unpriced) = context.unpriced_at(target) {
                estimated |= unpriced.is_new_model();
                invoice.itemization.note_unpriced(format!("model={}", unpriced.name));
            }
            if let Some(percent) = target.provider.batch_price.filter(|_| context.hints.is_native_batch) {
                invoice.discount_batch(percent);
            }
            if let Some(reported) = reported.filter(|_| target.quirks.authoritative_cost) {
                invoice.compare(reported);
                if target.charges_reported_cost() {
                    invoice.adjust_to(reported);
                }
            }
        }
        delivered.extras.iter().flat_map(|extras| &extras.steps).for_each(|step| usage.add(&step.usage));
        let Invoice { charge, itemization } = invoice;
        let toll = context.principal.account().fee.on(&charge, own_key);
        Self { usage, charge, itemization, toll, upstream: reported.unwrap_or(charge.total), estimated, is_priced: is_charged, own_key }
    }
}

fn per_call(price: RoutePrice) -> Invoice {
    let (request, unpriced) = match price {
        RoutePrice::PerCall(rate) => (rate, None),
        RoutePrice::Unknown => (Rate::ZERO, Some(Metered { unit: "calls".into(), quantity: 1 })),
    };
    let call =
        Billable { usage: &Usage::default(), metered: unpriced.as_slice(), options: PriceOptions::default(), utc_hhmm: 0, source: None };
    let mut invoice = Invoice::default();
    invoice.add(&PriceTable { request, ..PriceTable::default() }, &call);
    invoice
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delivered(reported: Option<Usage>, output_bytes: u64, finish_reason: Option<&str>) -> Delivered<'_> {
        let task = Task::Converse;
        Delivered {
            task,
            reported,
            output_bytes,
            hidden_reasoning: 0,
            content_seen: output_bytes > 0,
            finish_reason,
            upstream_cost: None,
            service_tier: None,
            extras: None,
            changes: &[],
            prompt_tokens: 7,
        }
    }

    #[test]
    fn a_broken_response_counts_what_went_over_the_wire() {
        let prompt = || Usage { prompt_tokens: 7, ..Usage::default() };
        let begun = Usage { prompt_tokens: 50, completion_tokens: 1, ..Usage::default() };
        let (usage, estimated) = delivered(Some(begun), 41, None).usage(Ending::Cut, prompt);
        assert_eq!((usage.prompt_tokens, usage.completion_tokens, estimated), (50, 11, true), "only the beginning was reported");
        let whole = Usage { completion_tokens: 4, ..begun };
        assert_eq!(
            delivered(Some(whole), 41, Some("stop")).usage(Ending::Cut, prompt),
            (whole, false),
            "a finished answer is as the provider counted"
        );
        let uncounted = Usage { completion_tokens: 0, ..begun };
        assert_eq!(
            delivered(Some(uncounted), 41, Some("stop")).usage(Ending::Cut, prompt),
            (Usage { completion_tokens: 11, ..begun }, true),
            "text is no nothing"
        );
        assert_eq!(delivered(Some(uncounted), 0, Some("stop")).usage(Ending::Cut, prompt), (uncounted, false), "nothing is nothing");
        assert_eq!(
            delivered(None, 41, None).usage(Ending::Cut, prompt).0,
            Usage { prompt_tokens: 7, completion_tokens: 11, ..Usage::default() }
        );
        let zeros = |finish_reason| delivered(Some(Usage::default()), 41, finish_reason).usage(Ending::Cut, prompt);
        assert_eq!(zeros(None), (Usage { prompt_tokens: 7, completion_tokens: 11, ..Usage::default() }, true));
        assert_eq!(zeros(Some("content_filter")), (Usage::default(), false));
        assert_eq!(delivered(None, 0, None).usage(Ending::Cut, prompt), (Usage::default(), true));
        let thoughtful = |reported, finish_reason| {
            Delivered { hidden_reasoning: 600, ..delivered(reported, 41, finish_reason) }.usage(Ending::Cut, prompt).0
        };
        assert_eq!(thoughtful(None, None), Usage { completion_tokens: 611, reasoning_tokens: 600, ..prompt() });
        assert_eq!(thoughtful(Some(whole), Some("stop")), whole, "a count replaces the guess");
    }
}

//! Estimates what a request will use, before its response is there.
//!
//! Prompt tokens are counted from the bytes of the texts (about 3.5 bytes of English per token, a tenth on top), as the request reader does
//! anyway; a tokenizer per model would cost more than the error it avoids, because the reservation is corrected as soon as the response is
//! here. Output tokens are the smallest of the request's maximum, the p95 of this API key's responses, and 4,096.

use tidegate_ledger::{Billable, Fee, Invoice, Money, PriceOption, PriceOptions, PriceTime};
use tidegate_quota::Usage;
use tidegate_wire::{Call, IMAGE_TOOL_OUTPUT, MediaWork, PaidOptions, ServerTool, ToolCost};

use super::{Demand, request_id};
use crate::active_config::max_cost::Ceiling;
use crate::active_config::state::Target;
use crate::spend::bill::media::MediaUsage;
use crate::spend::invoice::requested;
use crate::spend::ledger::micro_dollars;

/// For how long a response to reserve.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OutputLength {
    /// What is usual for this key.
    Usual,
    /// The longest that is possible: near the end of a budget, so that it cannot be overspent.
    Longest,
}

/// A request's estimate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Estimate {
    ceiling: Ceiling,
    fee: Fee,
    prompt_tokens: u64,
    usual: u64,
    longest: u64,
    images: u64,
    /// How often the price per request is charged.
    searches: u64,
    /// What server tools, compaction, images and audio may add.
    extra: Money,
}

impl Estimate {
    /// The estimate of a request whose responses are usually `expected` tokens long.
    pub(crate) fn of(demand: &Demand<'_>, expected: Option<u32>) -> Self {
        let ceilings = demand.models.iter().map(|model| demand.state.model(*model).ceiling);
        let mut ceiling = ceilings.reduce(Ceiling::max).unwrap_or_default();
        let mut extra = Money::ZERO;
        if let Some(asked) = demand.call.paid_options() {
            for endpoint in demand.models.iter().flat_map(|model| demand.state.snapshot.endpoints_of(*model)) {
                let target = demand.state.target(*endpoint);
                let options = requested(Some(asked), target);
                let own = Ceiling::of(&target.prices, None, &options, asked.long_cache);
                ceiling = ceiling.max(own);
                let media = asked.media.as_ref().map_or(Money::ZERO, |work| media_cost(demand, work, target, options));
                extra = extra.max(media + extra_cost(demand, asked, target, &options, own));
            }
        }
        let mut allowed = demand.call.max_output();
        if let Call::Media(_) = demand.call {
            // `extra` has all of the cost. Limits on tokens learn the real counts when the request is settled.
            ceiling = Ceiling::default();
            allowed = Some(MEDIA_TOKENS);
        }
        let longest = allowed.unwrap_or(if ceiling.longest > 0 { ceiling.longest } else { LONGEST_UNKNOWN });
        let usual = allowed.unwrap_or(u32::MAX).min(expected.unwrap_or(MOST_USUAL)).min(MOST_USUAL).min(longest);
        Self {
            ceiling,
            fee: demand.account.fee,
            prompt_tokens: demand.prompt_tokens.into(),
            usual: usual.into(),
            longest: longest.into(),
            images: u64::from(demand.call.inputs().image),
            searches: demand.call.search_units_estimate().into(),
            extra,
        }
    }

    /// What to reserve.
    pub(crate) fn usage(&self, length: OutputLength) -> Usage {
        let output_tokens = match length {
            OutputLength::Usual => self.usual,
            OutputLength::Longest => self.longest,
        };
        let price = |rate: u64, units: u64| i128::from(rate) * i128::from(units);
        let cost = price(self.ceiling.prompt, self.prompt_tokens)
            + price(self.ceiling.completion, output_tokens)
            + price(self.ceiling.request, self.searches)
            + price(self.ceiling.image, self.images);
        Usage {
            requests: 1,
            input_tokens: self.prompt_tokens,
            output_tokens,
            micro_dollars: micro_dollars(self.fee.most(Money::from_picodollars(cost) + self.extra)),
        }
    }
}

/// The most that images or audio may cost at `target`.
fn media_cost(demand: &Demand<'_>, work: &MediaWork, target: &Target, mut options: PriceOptions<'_>) -> Money {
    let MediaUsage { usage, metered, .. } = MediaUsage::most(demand.call.api().task(), work, demand.prompt_tokens, &target.prices);
    let time = PriceTime::at(request_id(demand.id).timestamp_ms() / 1000);
    let mut invoice = Invoice::default();
    options.set(PriceOption::UtcDay, Some(time.utc_day));
    invoice.add(&target.prices, &Billable { usage: &usage, metered: &metered, options, utc_hhmm: time.utc_hhmm, source: None });
    invoice.charge.total
}

/// What the server tools and the compaction of a request may cost at `target`, whose ceiling is `own`.
fn extra_cost(demand: &Demand<'_>, asked: &PaidOptions, target: &Target, options: &PriceOptions<'_>, own: Ceiling) -> Money {
    let times = |rate: u64, units: u64| tidegate_ledger::Rate::from_picodollars(rate).times(units);
    let model_calls = |rates: Ceiling, calls: u64| {
        times(rates.prompt, calls * u64::from(demand.prompt_tokens)) + times(rates.completion, calls * u64::from(MOST_USUAL))
    };
    let of_unit = |unit, units| target.prices.highest_unit_rate(unit, options).unwrap_or_default().times(units);
    let of_tool = |tool: &ServerTool| {
        let uses = |usual: u64| tool.max_uses.unwrap_or(usual).min(MAX_USES);
        match tool.cost {
            ToolCost::Free | ToolCost::Unknown => Money::ZERO,
            ToolCost::PerUse(unit) => of_unit(unit, uses(USUAL_USES)),
            ToolCost::ImageModel => of_unit(IMAGE_TOOL_OUTPUT, uses(1) * IMAGE_TOKENS),
            ToolCost::Model => {
                let other = tool.model.as_deref().and_then(|model| demand.state.target_beside(target, model));
                model_calls(other.map_or(own, |other| Ceiling::of(&other.prices, None, options, false)), uses(1))
            }
        }
    };
    asked.tools.iter().map(of_tool).sum::<Money>() + model_calls(own, asked.compacts.into())
}

/// Uses that are reserved for a tool with a price per use and without `max_uses`, and the most that are reserved for any tool.
const USUAL_USES: u64 = 10;
const MAX_USES: u64 = 100;
/// Output tokens that are reserved for one generated image: more than a large one of high quality has.
const IMAGE_TOKENS: u64 = 8_000;

/// Output tokens that images and audio reserve from limits on tokens.
const MEDIA_TOKENS: u32 = 256;
/// Most response tokens that [`OutputLength::Usual`] reserves.
const MOST_USUAL: u32 = 4_096;
/// Longest response where neither request nor endpoint says: beyond what models give in one response without being asked to.
const LONGEST_UNKNOWN: u32 = 16_384;

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tidegate_ledger::{PriceOverride, PriceTable, Rate, UtcWindow};

    use super::*;

    proptest! {
        #[test]
        fn no_hour_and_no_size_costs_more_than_the_ceiling(
            rates in proptest::array::uniform8(0u64..100_000_000), prompt in 0u64..300_000, completion in 0u64..50_000,
            written in 0u64..1_000, hhmm in 0u16..2400,
        ) {
            let rate = |index: usize| Rate::from_picodollars(rates[index]);
            let prices = PriceTable {
                prompt: rate(0),
                completion: rate(1),
                cache_write: Some(rate(2)),
                reasoning: Some(rate(3)),
                request: rate(4),
                overrides: vec![
                    PriceOverride { min_prompt_tokens: Some(200_000), prompt: Some(rate(5)), ..PriceOverride::default() },
                    PriceOverride { hours: Some(UtcWindow { start: 1630, end: 30 }), completion: Some(rate(6)), request: Some(rate(7)), ..PriceOverride::default() },
                ],
                ..PriceTable::default()
            };
            let used = tidegate_ledger::Usage {
                prompt_tokens: prompt,
                cache_write_tokens: written.min(prompt),
                completion_tokens: completion,
                reasoning_tokens: completion / 3,
                ..tidegate_ledger::Usage::default()
            };
            let estimate = Estimate {
                ceiling: Ceiling::of(&prices, None, &tidegate_ledger::PriceOptions::default(), false),
                extra: Money::ZERO,
                fee: Fee { markup_ppm: 50_000, own_key_ppm: 0 },
                prompt_tokens: prompt,
                usual: completion,
                longest: completion,
                images: 0,
                searches: 1,
            };
            let charged = estimate.fee.on(&prices.charge(&used, hhmm), false).charged;
            prop_assert!(estimate.usage(OutputLength::Usual).micro_dollars >= micro_dollars(charged));
        }
    }
}

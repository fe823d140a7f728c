//! What a request reserves: its likely usage, and its worst case.

use memchr::memmem;
use tidegate_ledger::{Billable, Fee, Invoice, Metered, Money, PriceOption, PriceOptions, PriceTable, PriceTime};
use tidegate_quota::{Terms, Usage};
use tidegate_routing::ModelIndex;
use tidegate_wire::{Call, IMAGE_TOOL_OUTPUT, MediaWork, PaidOptions, ServerTool, Task, ToolCost};

use super::Demand;
use crate::active_config::max_cost::{Ceiling, Features};
use crate::active_config::state::Target;
use crate::active_config::state::likely_prices::CONTAINER_GIGABYTES;
use crate::spend::bill::media::MediaUsage;
use crate::spend::invoice::requested;
use crate::spend::ledger::micro_dollars;

/// A request's estimate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Estimate {
    pub(super) usage: Usage,
    pub(super) terms: Terms,
}

/// The most that a request costs, but for the length of its response.
struct UpperBound {
    ceiling: Ceiling,
    fee: Fee,
    prompt_tokens: u64,
    /// The longest response.
    output_tokens: u32,
    choices: u64,
    images: u64,
    /// How often the price per request is charged.
    searches: u64,
    /// What server tools, compaction, images and audio may add.
    extra: Money,
}

impl Estimate {
    pub(crate) fn of(demand: &Demand<'_>) -> Self {
        let is_prepaid = demand.account.credits.is_some();
        let bound = UpperBound::of(demand, is_prepaid, demand.forecast.most_tokens(demand.prompt_tokens));
        let output = |known: Option<f32>, unknown: u32| known.map_or(unknown, |tokens| tokens as u32).max(1).min(bound.output_tokens);
        let likely_output = output(demand.forecast.output.map(|output| output.tokens), LIKELY_UNKNOWN);
        let usual_output = output(demand.forecast.output.and_then(|output| output.usual), COUNTED_UNKNOWN).min(likely_output);
        let tokens = tidegate_ledger::Usage { completion_tokens: likely_output.into(), ..demand.forecast.to_reserve() };
        let worst_cost = bound.cost(bound.output_tokens);
        // Embeddings, images and audio have neither a cache nor an open end.
        let is_open = worst_cost > 0 && demand.call.api().task() == Task::Converse;
        let likely = if is_open { micro_dollars(bound.fee.most(likely_cost(demand, &tokens))).max(1) } else { worst_cost };
        // A budget serves a waiting client to its last cent. Batches and the gateway's own requests stay within it, also if they cost twice the guess.
        let takes_rest = is_open && !demand.max_wait.is_zero();
        let micro_dollars = if takes_rest { likely } else { likely.saturating_mul(2).min(worst_cost).max(likely) };
        let mut terms = Terms { least_likely: if takes_rest { micro_dollars } else { 0 }, ..Terms::default() };
        let least_prompt = demand.forecast.with_short_attachments().to_reserve();
        if is_open && (least_prompt.prompt_tokens < tokens.prompt_tokens || likely_output > usual_output.saturating_add(LIKELY_UNKNOWN)) {
            terms.least_likely = least_likely(demand, bound.fee, least_prompt, usual_output);
        }
        if is_prepaid && is_open {
            let least = UpperBound::of(demand, true, demand.forecast.least_tokens(demand.prompt_tokens));
            terms.least_cost = least.cost(bound.output_tokens.min(SHORTEST_USEFUL));
        }
        let usage = Usage {
            requests: 1,
            input_tokens: tokens.prompt_tokens,
            cached_tokens: tokens.cached_tokens,
            output_tokens: usual_output.into(),
            micro_dollars,
            padding: worst_cost.saturating_sub(micro_dollars),
        };
        Self { usage, terms }
    }

    /// The same, with postpaid budgets reserving `factor` times the likely cost, or the worst case if that is less.
    #[inline]
    pub(super) fn times(mut self, factor: f32) -> Self {
        let more = ((self.usage.micro_dollars as f32 * (factor - 1.0)) as u64).min(self.usage.padding);
        self.usage.micro_dollars += more;
        self.usage.padding -= more;
        self
    }

    /// The most that a request can cost, in micro-dollars.
    pub(super) fn highest_cost(demand: &Demand<'_>) -> u64 {
        let bound = UpperBound::of(demand, true, demand.forecast.most_tokens(demand.prompt_tokens));
        bound.cost(bound.output_tokens)
    }

    /// The longest output that so many micro-dollars pay for; `None` if they pay for all that the request may have.
    #[cold]
    pub(super) fn output_for(demand: &Demand<'_>, funds: u64) -> Option<u32> {
        let bound = UpperBound::of(demand, true, demand.forecast.most_tokens(demand.prompt_tokens));
        bound.output_for(funds).map(|tokens| tokens.max(SHORTEST_USEFUL)).filter(|tokens| *tokens < bound.output_tokens)
    }
}

/// See [`Terms::least_likely`].
#[cold]
fn least_likely(demand: &Demand<'_>, fee: Fee, prompt: tidegate_ledger::Usage, output_tokens: u32) -> u64 {
    micro_dollars(fee.most(likely_cost(demand, &tidegate_ledger::Usage { completion_tokens: output_tokens.into(), ..prompt }))).max(1)
}

/// At the endpoint that last served the client, or else at the one of the median price. Each paid server tool counts once.
fn likely_cost(demand: &Demand<'_>, usage: &tidegate_ledger::Usage) -> Money {
    let state = demand.state;
    let last = demand.forecast.endpoint.and_then(|id| state.endpoint_by_id(id.0)).map(|endpoint| state.target(endpoint));
    let median = |model: &ModelIndex| {
        let mut paid: Vec<_> =
            state.snapshot.endpoints_of(*model).iter().map(|one| state.target(*one)).filter(|one| !one.is_free()).collect();
        paid.sort_by_key(|target| (target.prices.prompt, target.prices.completion));
        paid.get(paid.len() / 2).copied()
    };
    let Some(target) = last.filter(|target| !target.is_free()).or_else(|| demand.models.iter().find_map(median)) else {
        return Money::ZERO;
    };
    let asked = demand.call.paid_options();
    let options = requested(asked, target);
    let prices = if asked.is_some() { state.likely_prices(target) } else { &target.prices };
    let of_unit = |unit, units| prices.highest_unit_rate(unit, &options).unwrap_or_default().times(units);
    let once = |tool: &ServerTool| match tool.cost {
        ToolCost::PerUse(unit) => of_unit(unit, 1) + of_unit(CONTAINER_GIGABYTES, tool.container_gigabytes),
        ToolCost::Free | ToolCost::Unknown | ToolCost::ImageModel | ToolCost::Model => Money::ZERO,
    };
    asked.iter().flat_map(|asked| &asked.tools).map(once).sum::<Money>() + cost_now(demand, prices, usage, &[], options)
}

fn cost_now(
    demand: &Demand<'_>,
    prices: &PriceTable,
    usage: &tidegate_ledger::Usage,
    metered: &[Metered],
    mut options: PriceOptions<'_>,
) -> Money {
    let time = PriceTime::at(demand.id.timestamp_ms() / 1000);
    let mut invoice = Invoice::default();
    options.set(PriceOption::UtcDay, Some(time.utc_day));
    invoice.add(prices, &Billable { usage, metered, options, utc_hhmm: time.utc_hhmm, source: None });
    invoice.charge.total
}

impl UpperBound {
    /// Without `reads_body`, the lifetime of the cache is the one that the key's reports have shown.
    fn of(demand: &Demand<'_>, reads_body: bool, prompt_tokens: u32) -> Self {
        let ceilings = demand.models.iter().map(|model| demand.state.model(*model).ceiling);
        let mut ceiling = ceilings.reduce(Ceiling::max).unwrap_or_default();
        let asked = demand.call.paid_options();
        let inputs = demand.call.inputs();
        let is_conversation = demand.call.api().task() == Task::Converse;
        let prompt_tokens = if is_conversation { prompt_tokens.min(ceiling.context.max(demand.prompt_tokens)) } else { prompt_tokens };
        let features = Features {
            prompt_tokens: if ceiling.long_prompt.is_some_and(|from| from <= prompt_tokens.into()) { prompt_tokens.into() } else { 0 },
            has_audio: inputs.audio || inputs.video,
            caches_1h: if reads_body { memmem::find(demand.call.as_sent(), br#""1h""#).is_some() } else { demand.forecast.caches_1h() },
            caches_12h: asked.is_some_and(|asked| asked.long_cache),
        };
        let mut extra = Money::ZERO;
        if asked.is_some() || features != Features::default() {
            for endpoint in demand.models.iter().flat_map(|model| demand.state.snapshot.endpoints_of(*model)) {
                let target = demand.state.target(*endpoint);
                let options = requested(asked, target);
                let own =
                    Ceiling::of(if asked.is_some() { demand.state.likely_prices(target) } else { &target.prices }, &options, features);
                ceiling = ceiling.max(own);
                let Some(asked) = asked else { continue };
                let media = asked.media.as_ref().map_or(Money::ZERO, |work| media_cost(demand, work, target, options));
                extra = extra.max(media + extra_cost(demand, asked, target, &options, own));
            }
        }
        let mut output_tokens = demand.max_output.map_or(ceiling.longest, |limit| limit.min(ceiling.longest));
        if let Call::Media(_) = demand.call {
            // `extra` has all of the cost. Limits on tokens learn the real counts when the request is settled.
            ceiling = Ceiling::default();
            output_tokens = MEDIA_TOKENS;
        }
        let choices = demand.call.field("n").filter(|_| is_conversation).and_then(|choices| choices.parse::<f64>().ok());
        Self {
            ceiling,
            fee: demand.account.fee,
            prompt_tokens: prompt_tokens.into(),
            output_tokens,
            choices: choices.map_or(1, |choices| (choices as u64).max(1)),
            images: u64::from(inputs.image),
            searches: demand.call.search_units_estimate().into(),
            extra,
        }
    }

    /// In micro-dollars.
    fn cost(&self, output_tokens: u32) -> u64 {
        let price = |rate: u64, units: u64| i128::from(rate) * i128::from(units);
        let cost = price(self.ceiling.prompt, self.prompt_tokens)
            + price(self.ceiling.completion, self.choices.saturating_mul(output_tokens.into()))
            + price(self.ceiling.request, self.searches)
            + price(self.ceiling.image, self.images);
        micro_dollars(self.fee.most(Money::from_picodollars(cost) + self.extra))
    }

    fn output_for(&self, funds: u64) -> Option<u32> {
        let fixed = self.cost(0);
        let longest = self.cost(self.output_tokens);
        let per_all = u128::from(longest.checked_sub(fixed).filter(|cost| *cost > 0 && funds < longest)?);
        let tokens = (u128::from(funds.saturating_sub(fixed)) * u128::from(self.output_tokens) / per_all) as u32;
        // Costs are rounded up.
        Some(tokens.saturating_sub((self.cost(tokens) > funds).into()).max(1))
    }
}

/// The most that images or audio may cost at `target`.
fn media_cost(demand: &Demand<'_>, work: &MediaWork, target: &Target, options: PriceOptions<'_>) -> Money {
    let MediaUsage { usage, metered, .. } = MediaUsage::most(demand.call.api().task(), work, demand.prompt_tokens, &target.prices);
    cost_now(demand, &target.prices, &usage, &metered, options)
}

/// What the server tools and the compaction of a request may cost at `target`, whose ceiling is `own`.
fn extra_cost(demand: &Demand<'_>, asked: &PaidOptions, target: &Target, options: &PriceOptions<'_>, own: Ceiling) -> Money {
    let times = |rate: u64, units: u64| tidegate_ledger::Rate::from_picodollars(rate).times(units);
    let model_calls = |rates: Ceiling, calls: u64| {
        times(rates.prompt, calls * u64::from(demand.prompt_tokens)) + times(rates.completion, calls * SIDE_CALL_TOKENS)
    };
    let of_unit = |unit, units| demand.state.likely_prices(target).highest_unit_rate(unit, options).unwrap_or_default().times(units);
    let of_tool = |tool: &ServerTool| {
        let uses = |usual: u64| tool.max_uses.unwrap_or(usual).min(MAX_USES);
        match tool.cost {
            ToolCost::Free | ToolCost::Unknown => Money::ZERO,
            ToolCost::PerUse(unit) => of_unit(unit, uses(USUAL_USES)) + of_unit(CONTAINER_GIGABYTES, tool.container_gigabytes),
            ToolCost::ImageModel => of_unit(IMAGE_TOOL_OUTPUT, uses(1) * IMAGE_TOKENS),
            ToolCost::Model => {
                let other = tool.model.as_deref().and_then(|model| demand.state.target_beside(target, model));
                model_calls(
                    other.map_or(own, |other| {
                        Ceiling::of(&other.prices, options, Features { prompt_tokens: demand.prompt_tokens.into(), ..Features::default() })
                    }),
                    uses(1),
                )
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
/// Output tokens that are reserved for a model call that a provider makes besides the request's own.
const SIDE_CALL_TOKENS: u64 = 4_096;
/// The likely output before a key's first response.
const LIKELY_UNKNOWN: u32 = 500;
/// What rates count before its second. They do not wait for running requests, so a high guess would reject.
const COUNTED_UNKNOWN: u32 = 100;
/// Credits lower no output limit below this.
const SHORTEST_USEFUL: u32 = 1_024;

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
                let estimate = UpperBound {
                    ceiling: Ceiling::of(&prices, &PriceOptions::default(), Features { prompt_tokens: prompt, ..Features::default() }),
    output_tokens: completion as u32, choices: 1,
                    extra: Money::ZERO,
                    fee: Fee { markup_ppm: 50_000, own_key_ppm: 0 },
                    prompt_tokens: prompt,
                    images: 0,
                    searches: 1,
                };
                let charged = estimate.fee.on(&prices.charge(&used, hhmm), false).charged;
                prop_assert!(estimate.cost(completion as u32) >= micro_dollars(charged));

                let funds = estimate.cost(completion as u32 / 2 + 1);
                let paid = estimate.output_for(funds).unwrap_or(completion as u32);
                prop_assert!(estimate.cost(paid) <= funds && u64::from(paid) + 1 >= completion / 2, "{paid} of {completion} tokens");
            }
        }
}

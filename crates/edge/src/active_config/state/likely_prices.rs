//! What an endpoint probably charges for what its prices lack. Pure.

use tidegate_ledger::{Metered, PriceOption, PriceOverride, PriceTable, Rate};
use tidegate_routing::Tier;
use tidegate_wire::{CODE_INTERPRETER, Task};

use super::{RoutingState, Target};

/// The unit of a container's session, for each gigabyte of its memory.
pub(crate) const CONTAINER_GIGABYTES: &str = "container_gigabytes";

impl RoutingState {
    /// The prices of `target`, completed by likely ones. A free endpoint stays free.
    pub(crate) fn likely_prices<'a>(&self, target: &'a Target) -> &'a PriceTable {
        target.likely_prices.get_or_init(|| {
            let mut prices = target.prices.clone();
            if !target.is_free() {
                add_vendors(&mut prices, target);
                if self.snapshot.model(&target.model).is_some_and(|model| self.model(model).task == Task::Realtime) {
                    add_voice(&mut prices);
                }
            }
            Box::new(prices)
        })
    }
}

fn add_vendors(prices: &mut PriceTable, target: &Target) {
    let Some(vendor) = target.provider.info.built_in() else { return };
    let likely = &vendor.likely_prices;
    for (option, percents) in [(PriceOption::ServiceTier, &likely.tier_percent), (PriceOption::Speed, &likely.speed_percent)] {
        for (value, percent) in percents {
            if target.tier == Tier::Default && !prices.has_option(option, value) {
                let when = vec![(option, value.as_str().into())];
                prices.overrides.push(PriceOverride { when, multiplier_ppm: Some(percent * PERCENT), ..PriceOverride::default() });
            }
        }
    }
    let per_unit = |usd: &str| Rate::per_unit_usd(usd).unwrap_or_default();
    for (units, suffix) in [(&likely.per_use, ""), (&likely.per_response, Metered::FLAT)] {
        for (unit, usd) in units {
            if prices.highest_unit_rate(unit, &Default::default()).is_none() {
                add_unit(prices, &format!("{unit}{suffix}"), per_unit(usd));
            }
        }
    }
    if let Some(usd) = &likely.container_gigabyte
        && prices.highest_unit_rate(CODE_INTERPRETER, &Default::default()).is_none()
    {
        add_unit(prices, CODE_INTERPRETER, Rate::ZERO);
        add_unit(prices, CONTAINER_GIGABYTES, per_unit(usd));
    }
    // Newer models have percentages of their own, which are not published.
    if let Some(explicit) = vendor.cache.iter().find_map(|cache| cache.explicit) {
        prices.cache_write.get_or_insert(prices.prompt.times_ppm(explicit.write_percent * PERCENT));
        add_unit(prices, Metered::EXPLICIT_CACHE_READ, prices.prompt.times_ppm(explicit.read_percent * PERCENT));
    }
}

fn add_voice(prices: &mut PriceTable) {
    prices.audio.get_or_insert(prices.prompt.times_ppm(AUDIO_INPUT_PERCENT * PERCENT));
    add_unit(prices, Metered::AUDIO_OUTPUT, prices.completion.times_ppm(AUDIO_OUTPUT_PERCENT * PERCENT));
}

fn add_unit(prices: &mut PriceTable, unit: &str, rate: Rate) {
    if !prices.has_unit(unit) {
        prices.units.push((unit.into(), rate));
    }
}

/// In parts per million.
const PERCENT: u32 = 10_000;
/// Of the price of text, as at `gpt-realtime`.
const AUDIO_INPUT_PERCENT: u32 = 800;
const AUDIO_OUTPUT_PERCENT: u32 = 400;

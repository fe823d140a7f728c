//! What an endpoint charges: base rates, conditional overrides and a discount.
//!
//! The rules are those of OpenRouter's price objects: an override applies if all its conditions hold; for each rate, the last override that
//! applies wins; the prompt must have more tokens than the threshold; time windows do not include their end, and may pass midnight.

use serde::{Deserialize, Serialize};

use crate::charge::Charge;
use crate::invoice::{Billable, Invoice};
use crate::money::{Money, Rate};
use crate::option::{PriceOption, PriceOptions, is_match};
use crate::usage::{Metered, Usage};

/// One whole in parts per million.
const WHOLE_PPM: u32 = 1_000_000;

/// The prices of one endpoint. Batches store them, so the names of the fields are a format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PriceTable {
    /// Per prompt token.
    pub prompt: Rate,
    /// Per completion token.
    pub completion: Rate,
    /// Per prompt token read from the provider's cache; the prompt rate when absent.
    pub cache_read: Option<Rate>,
    /// Per prompt token written to the provider's cache; the prompt rate when absent.
    pub cache_write: Option<Rate>,
    /// Per prompt token written to the cache for one hour; the `cache_write` rate when absent.
    pub cache_write_1h: Option<Rate>,
    /// Per reasoning token; the completion rate when absent.
    pub reasoning: Option<Rate>,
    /// Per request, whatever its size.
    pub request: Rate,
    /// Per image in the prompt.
    pub image: Rate,
    /// Per audio token in the prompt; the prompt rate when absent.
    pub audio: Option<Rate>,
    /// The rates of other units by name; see [`Metered`].
    pub units: Vec<(Box<str>, Rate)>,
    /// These are public list prices and not the operator's own, so a cost that an authoritative provider reports takes precedence.
    pub is_list_price: bool,
    /// Discount on every rate, in parts per million; more than 1 000 000 counts as 1 000 000 (free).
    pub discount_ppm: u32,
    /// Rates that apply under certain conditions; for each rate, the last one that applies wins.
    pub overrides: Vec<PriceOverride>,
}

/// Rates that replace those of the table while all conditions of the override hold.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PriceOverride {
    /// Holds for prompts of **more** than this many tokens, cached ones included.
    pub min_prompt_tokens: Option<u64>,
    /// Holds within this window of the UTC day.
    pub hours: Option<UtcWindow>,
    /// Holds if each of these options has this value. A final `*` matches any text.
    pub when: Vec<(PriceOption, Box<str>)>,
    /// Multiplies every token rate, in parts per million. The multipliers of all overrides that apply are combined.
    pub multiplier_ppm: Option<u32>,
    /// Replaces these of the `units`.
    pub units: Vec<(Box<str>, Rate)>,
    /// Replaces `prompt`.
    pub prompt: Option<Rate>,
    /// Replaces `completion`.
    pub completion: Option<Rate>,
    /// Replaces `cache_read`.
    pub cache_read: Option<Rate>,
    /// Replaces `cache_write`.
    pub cache_write: Option<Rate>,
    /// Replaces `cache_write_1h`.
    pub cache_write_1h: Option<Rate>,
    /// Replaces `reasoning`.
    pub reasoning: Option<Rate>,
    /// Replaces `request`.
    pub request: Option<Rate>,
    /// Replaces `image`.
    pub image: Option<Rate>,
    /// Replaces `audio`.
    pub audio: Option<Rate>,
    /// Replaces `discount_ppm`.
    pub discount_ppm: Option<u32>,
}

/// A part of the UTC day, from `start` up to but not including `end`, as HHMM integers, such as `0930`. For midnight use 0, not `2400`.
///
/// A window whose start is later than its end passes midnight. If both are equal, the window is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UtcWindow {
    /// First minute, HHMM.
    pub start: u16,
    /// First minute after the window, HHMM.
    pub end: u16,
}

/// The facts that decide which overrides apply.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conditions<'a> {
    pub(crate) prompt_tokens: u64,
    pub(crate) utc_hhmm: u16,
    pub(crate) options: &'a PriceOptions<'a>,
}

impl PriceTable {
    /// What `usage` costs when the request started at `utc_hhmm` (HHMM of the UTC day, 0 to 2359).
    pub fn charge(&self, usage: &Usage, utc_hhmm: u16) -> Charge {
        let mut invoice = Invoice::default();
        invoice.add(self, &Billable { usage, metered: &[], options: PriceOptions::default(), utc_hhmm, source: None });
        invoice.charge
    }

    /// The highest possible cost of a request with these token counts at any time of the day, with nothing cached and no images.
    pub fn estimate(&self, prompt: u64, completion: u64) -> Money {
        let usage = Usage { prompt_tokens: prompt, completion_tokens: completion, ..Usage::default() };
        // Rates change only where a window starts or ends, so it is enough to check these times.
        let changes = self.overrides.iter().filter_map(|entry| entry.hours).flat_map(|window| [window.start, window.end]);
        changes.chain([0]).map(|moment| self.charge(&usage, moment).total).max().unwrap_or_default()
    }

    /// The rates for a prompt of this size at this time, without options. The result has no overrides and no units.
    pub fn effective(&self, prompt_tokens: u64, utc_hhmm: u16) -> PriceTable {
        self.under(&Conditions { prompt_tokens, utc_hhmm, options: &PriceOptions::default() })
    }

    /// Whether tokens cost anything. Some endpoints for images and audio charge only for other units.
    pub fn charges_tokens(&self) -> bool {
        let of_units = self.units.iter().filter(|(unit, _)| Metered::counts_tokens(unit)).map(|(_, rate)| *rate);
        [self.prompt, self.completion].into_iter().chain(self.audio).chain(of_units).any(|rate| rate != Rate::ZERO)
    }

    /// Whether `unit` has a rate under any conditions.
    pub fn has_unit(&self, unit: &str) -> bool {
        self.units.iter().chain(self.overrides.iter().flat_map(|entry| &entry.units)).any(|(name, _)| **name == *unit)
    }

    /// What one image, 1,000 spoken characters or a minute of audio costs at the highest rate, for comparing endpoints.
    pub fn usual_media_fee(&self) -> Rate {
        let units = self.units.iter().chain(self.overrides.iter().flat_map(|entry| &entry.units));
        let fees = units.map(|(unit, rate)| {
            rate.picodollars().saturating_mul(match &**unit {
                Metered::OUTPUT_IMAGES => 1,
                Metered::INPUT_CHARACTERS => 1_000,
                Metered::INPUT_SECONDS => 60,
                _ => 0,
            })
        });
        Rate::from_picodollars(fees.max().unwrap_or(0))
    }

    /// Whether an override has a price for this value of `option`.
    pub fn has_option(&self, option: PriceOption, value: &str) -> bool {
        self.overrides.iter().flat_map(|entry| &entry.when).any(|(own, pattern)| *own == option && is_match(pattern, value))
    }

    /// The highest rate of `unit` with these options, at any time and for any prompt, before multipliers. A flat price counts as a rate.
    pub fn highest_unit_rate(&self, unit: &str, options: &PriceOptions<'_>) -> Option<Rate> {
        let of_overrides = self.overrides.iter().filter(|entry| entry.has_options(options)).flat_map(|entry| &entry.units);
        let is_unit = |name: &str| name.strip_suffix(Metered::FLAT).unwrap_or(name) == unit;
        self.units.iter().chain(of_overrides).filter(|(name, _)| is_unit(name)).map(|(_, rate)| *rate).max()
    }

    /// The rates under these conditions. The result has no overrides and no units.
    pub(crate) fn under(&self, conditions: &Conditions<'_>) -> PriceTable {
        let mut table = PriceTable { overrides: Vec::new(), units: Vec::new(), ..*self };
        let mut has_multiplier = false;
        for entry in self.applying(conditions) {
            entry.apply(&mut table);
            has_multiplier |= entry.multiplier_ppm.is_some();
        }
        if has_multiplier {
            let PriceTable { prompt, completion, cache_read, cache_write, cache_write_1h, reasoning, audio, .. } = &mut table;
            let optional = [cache_read, cache_write, cache_write_1h, reasoning, audio].into_iter().flatten();
            optional.chain([prompt, completion]).for_each(|rate| *rate = self.multiplied(*rate, conditions));
        }
        table
    }

    /// The rate of `unit` under these conditions.
    pub(crate) fn unit_rate(&self, unit: &str, conditions: &Conditions<'_>) -> Option<Rate> {
        let of_overrides = self.applying(conditions).flat_map(|entry| &entry.units);
        let (_, rate) = self.units.iter().chain(of_overrides).rfind(|(name, _)| **name == *unit)?;
        Some(if Metered::counts_tokens(unit) { self.multiplied(*rate, conditions) } else { *rate })
    }

    fn applying(&self, conditions: &Conditions<'_>) -> impl DoubleEndedIterator<Item = &PriceOverride> {
        self.overrides.iter().filter(move |entry| entry.applies(conditions))
    }

    fn multiplied(&self, rate: Rate, conditions: &Conditions<'_>) -> Rate {
        self.applying(conditions).filter_map(|entry| entry.multiplier_ppm).fold(rate, Rate::times_ppm)
    }

    /// `amount` after this table's discount, rounded to the nearest pico-dollar, halves away from zero.
    pub(crate) fn discounted(&self, amount: Money) -> Money {
        if self.discount_ppm == 0 {
            return amount;
        }
        let whole = i128::from(WHOLE_PPM);
        let kept = i128::from(WHOLE_PPM - self.discount_ppm.min(WHOLE_PPM));
        let picodollars = amount.picodollars();
        // Whole units and the rest are calculated separately, so that the product cannot overflow for any amount.
        let units = picodollars / whole;
        let rest = picodollars % whole;
        let rounded = (rest * kept + whole / 2 * picodollars.signum()) / whole;
        Money::from_picodollars(units.saturating_mul(kept).saturating_add(rounded))
    }
}

impl PriceOverride {
    /// Whether the conditions in `when` hold on some day.
    pub fn has_options(&self, options: &PriceOptions<'_>) -> bool {
        self.when.iter().all(|(option, pattern)| *option == PriceOption::UtcDay || options.matches(*option, pattern))
    }

    /// Whether all conditions hold. An override without conditions always applies.
    fn applies(&self, conditions: &Conditions<'_>) -> bool {
        self.when.iter().all(|(option, pattern)| conditions.options.matches(*option, pattern))
            && self.min_prompt_tokens.is_none_or(|minimum| conditions.prompt_tokens > minimum)
            && self.hours.is_none_or(|window| window.contains(conditions.utc_hhmm))
    }

    fn apply(&self, table: &mut PriceTable) {
        table.prompt = self.prompt.unwrap_or(table.prompt);
        table.completion = self.completion.unwrap_or(table.completion);
        table.cache_read = self.cache_read.or(table.cache_read);
        table.cache_write = self.cache_write.or(table.cache_write);
        table.cache_write_1h = self.cache_write_1h.or(table.cache_write_1h);
        table.reasoning = self.reasoning.or(table.reasoning);
        table.request = self.request.unwrap_or(table.request);
        table.image = self.image.unwrap_or(table.image);
        table.audio = self.audio.or(table.audio);
        table.discount_ppm = self.discount_ppm.unwrap_or(table.discount_ppm);
    }
}

impl UtcWindow {
    /// Whether the minute `utc_hhmm` is in the window.
    pub fn contains(self, utc_hhmm: u16) -> bool {
        if self.start <= self.end { (self.start..self.end).contains(&utc_hhmm) } else { utc_hhmm >= self.start || utc_hhmm < self.end }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn rate(usd_per_million: &str) -> Rate {
        Rate::per_million_usd(usd_per_million).unwrap()
    }

    #[test]
    fn windows_are_half_open_and_wrap_midnight() {
        let day = UtcWindow { start: 900, end: 1730 };
        assert!(day.contains(900) && day.contains(1729) && !day.contains(1730) && !day.contains(859));
        let night = UtcWindow { start: 1630, end: 30 };
        assert!(night.contains(1630) && night.contains(2359) && night.contains(0) && night.contains(29));
        assert!(!night.contains(30) && !night.contains(1629));
        let empty = UtcWindow { start: 1200, end: 1200 };
        assert!(!empty.contains(1200) && !empty.contains(0));
        let evening = UtcWindow { start: 2000, end: 0 };
        assert!(evening.contains(2359) && !evening.contains(0));
    }

    #[test]
    fn long_prompt_price_starts_above_the_threshold() {
        let table = PriceTable {
            prompt: rate("1.25"),
            overrides: vec![PriceOverride { min_prompt_tokens: Some(200_000), prompt: Some(rate("2.5")), ..PriceOverride::default() }],
            ..PriceTable::default()
        };
        assert_eq!(table.effective(200_000, 0).prompt, rate("1.25"));
        assert_eq!(table.effective(200_001, 0).prompt, rate("2.5"));
    }

    #[test]
    fn later_overrides_win_per_rate_and_need_all_conditions() {
        let night = Some(UtcWindow { start: 1630, end: 30 });
        let table = PriceTable {
            prompt: rate("4"),
            completion: rate("8"),
            overrides: vec![
                PriceOverride { hours: night, prompt: Some(rate("2")), completion: Some(rate("4")), ..Default::default() },
                PriceOverride { hours: night, min_prompt_tokens: Some(10), prompt: Some(rate("3")), ..Default::default() },
            ],
            ..PriceTable::default()
        };
        let price = |tokens, hhmm| {
            let table = table.effective(tokens, hhmm);
            (table.prompt, table.completion)
        };
        assert_eq!(price(11, 1200), (rate("4"), rate("8")));
        assert_eq!(price(10, 1700), (rate("2"), rate("4")));
        assert_eq!(price(11, 1700), (rate("3"), rate("4")));
    }

    #[test]
    fn estimate_is_the_dearest_moment_of_the_day() {
        let table = PriceTable {
            prompt: rate("1"),
            overrides: vec![PriceOverride {
                hours: Some(UtcWindow { start: 2200, end: 600 }),
                prompt: Some(rate("5")),
                ..Default::default()
            }],
            ..PriceTable::default()
        };
        assert_eq!(table.estimate(1_000_000, 0), Money::parse_usd("5").unwrap());
    }

    proptest! {
        #[test]
        fn discount_rounds_to_nearest(amount in any::<i64>(), discount_ppm in 0u32..1_200_000) {
            let table = PriceTable { discount_ppm, ..PriceTable::default() };
            let kept = i128::from(1_000_000 - discount_ppm.min(1_000_000));
            let exact_times_million = i128::from(amount) * kept;
            let discounted = table.discounted(Money::from_picodollars(i128::from(amount))).picodollars();
            let error = (discounted * 1_000_000 - exact_times_million).abs();
            prop_assert!(error <= 500_000, "off by {} millionths of a pico-dollar", error);
        }

        #[test]
        fn a_window_and_its_reverse_split_the_day(start in 0u16..2400, end in 0u16..2400, moment in 0u16..2400) {
            prop_assume!(start != end);
            let window = UtcWindow { start, end };
            let rest = UtcWindow { start: end, end: start };
            prop_assert!(window.contains(moment) != rest.contains(moment));
        }
    }
}

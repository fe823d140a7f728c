//! Prices: decimals to exact rates.

use tidegate_ledger::{Metered, Money, MoneyError, PriceOption, PriceOverride, PriceTable, Rate, UtcWindow};

use super::{Lowering, Place};
use crate::file::{PriceCondition, PriceOverride as RawOverride, Prices, UtcDay};
use crate::scalar::{Decimal, Named};

/// The amount that a price is for.
#[derive(Clone, Copy)]
pub(super) enum Unit {
    MillionTokens,
    One,
}

impl Lowering<'_> {
    pub(super) fn prices(&mut self, raw: &Prices, place: Place<'_>) -> PriceTable {
        let mut rate = |value: &Option<Decimal>, key, unit| self.rate(value.as_ref(), place.get(key), unit);
        let table = PriceTable {
            prompt: Rate::ZERO,
            completion: Rate::ZERO,
            cache_read: rate(&raw.cache_read, "cache_read", Unit::MillionTokens),
            cache_write: rate(&raw.cache_write, "cache_write", Unit::MillionTokens),
            cache_write_1h: rate(&raw.cache_write_1h, "cache_write_1h", Unit::MillionTokens),
            reasoning: rate(&raw.reasoning, "reasoning", Unit::MillionTokens),
            request: rate(&raw.request, "request", Unit::One).unwrap_or_default(),
            image: rate(&raw.image, "image", Unit::One).unwrap_or_default(),
            audio: rate(&raw.audio, "audio", Unit::MillionTokens),
            discount_ppm: self.discount(raw.discount.as_ref(), place.get("discount")).unwrap_or(0),
            units: self.units(&raw.units, place.get("units")),
            is_list_price: raw.list_price,
            overrides: Vec::new(),
        };
        let prompt = self.rate(Some(&raw.prompt), place.get("prompt"), Unit::MillionTokens).unwrap_or_default();
        let completion = self.rate(Some(&raw.completion), place.get("completion"), Unit::MillionTokens).unwrap_or_default();
        for (rate, key) in [(prompt, "prompt"), (completion, "completion")] {
            if rate != Rate::ZERO && rate < SUSPICIOUSLY_CHEAP {
                self.warning(
                    place.get(key),
                    format!("{} USD per million tokens is less than any provider asks", rate.usd_per_million()),
                    "prices are per million tokens; a price per token has to be multiplied by 1000000",
                );
            }
        }
        let overrides =
            (0..).zip(&raw.overrides).map(|(index, entry)| self.price_override(entry, place.get("overrides").item(index))).collect();
        PriceTable { prompt, completion, overrides, ..table }
    }

    fn price_override(&mut self, raw: &RawOverride, place: Place<'_>) -> PriceOverride {
        let hours = match (raw.utc_start, raw.utc_end) {
            (None, None) => None,
            (Some(start), Some(end)) => {
                let valid = [(start, "utc_start"), (end, "utc_end")].into_iter().all(|(hhmm, key)| self.is_minute(hhmm, place.get(key)));
                if valid && start == end {
                    self.error(
                        place.get("utc_end"),
                        "the window is empty: it ends when it starts",
                        "leave both keys out for the whole day",
                    );
                }
                Some(UtcWindow { start, end })
            }
            (Some(_), None) | (None, Some(_)) => {
                self.error(place, "half a time window", "give both `utc_start` and `utc_end`");
                None
            }
        };
        let PriceCondition { service_tier, speed, region, search_context_size, image_model, utc_day, image_size, image_quality } =
            &raw.when;
        let utc_day = utc_day.map(|day| match day {
            UtcDay::Weekday => "weekday",
            UtcDay::Weekend => "weekend",
        });
        let texts = [service_tier, speed, region, search_context_size, image_model].map(Option::as_deref);
        let values = PriceOption::ALL.into_iter().zip(texts.into_iter().chain([utc_day, image_size.as_deref(), image_quality.as_deref()]));
        let when: Vec<_> = values.filter_map(|(option, value)| Some((option, value?.into()))).collect();
        if when.is_empty() && hours.is_none() && raw.min_prompt_tokens.is_none() && raw.utc_start.is_none() && raw.utc_end.is_none() {
            self.warning(
                place,
                "an override without a condition always applies",
                "change the price itself, or add `min_prompt_tokens` or `when`",
            );
        }
        let mut rate = |value: &Option<Decimal>, key, unit| self.rate(value.as_ref(), place.get(key), unit);
        PriceOverride {
            min_prompt_tokens: raw.min_prompt_tokens,
            hours,
            prompt: rate(&raw.prompt, "prompt", Unit::MillionTokens),
            completion: rate(&raw.completion, "completion", Unit::MillionTokens),
            cache_read: rate(&raw.cache_read, "cache_read", Unit::MillionTokens),
            cache_write: rate(&raw.cache_write, "cache_write", Unit::MillionTokens),
            cache_write_1h: rate(&raw.cache_write_1h, "cache_write_1h", Unit::MillionTokens),
            reasoning: rate(&raw.reasoning, "reasoning", Unit::MillionTokens),
            request: rate(&raw.request, "request", Unit::One),
            image: rate(&raw.image, "image", Unit::One),
            audio: rate(&raw.audio, "audio", Unit::MillionTokens),
            discount_ppm: self.discount(raw.discount.as_ref(), place.get("discount")),
            when,
            multiplier_ppm: raw.multiplier.as_ref().and_then(|factor| self.multiplier(factor, place.get("multiplier"))),
            units: self.units(&raw.units, place.get("units")),
        }
    }

    fn units(&mut self, raw: &Named<Decimal>, place: Place<'_>) -> Vec<(Box<str>, Rate)> {
        let rate = |(name, price): &(String, Decimal)| {
            let unit = if Metered::counts_tokens(name) { Unit::MillionTokens } else { Unit::One };
            Some((name.as_str().into(), self.rate(Some(price), place.get(name), unit)?))
        };
        raw.0.iter().filter_map(rate).collect()
    }

    fn multiplier(&mut self, Decimal(text): &Decimal, place: Place<'_>) -> Option<u32> {
        let ppm = parts_per_million(text).filter(|ppm| (1..=100_000_000).contains(ppm));
        if ppm.is_none() {
            self.error(
                place,
                format!("multiplier `{text}` is out of range"),
                "write a number above 0, up to 100, with at most six decimals: `1.1` adds 10 %",
            );
        }
        ppm
    }

    pub(super) fn rate(&mut self, value: Option<&Decimal>, place: Place<'_>, unit: Unit) -> Option<Rate> {
        let Decimal(text) = value?;
        let result = match unit {
            Unit::MillionTokens => Rate::per_million_usd(text),
            Unit::One => Rate::per_unit_usd(text),
        };
        match result {
            Ok(rate) => Some(rate),
            Err(error) => {
                let per_token = Rate::per_unit_usd(text).ok().filter(|_| matches!(unit, Unit::MillionTokens));
                let help = match (error, per_token) {
                    (MoneyError::NotANumber | MoneyError::TooLong, _) => {
                        "write a decimal number of USD, such as `0.15`, without a currency sign".to_owned()
                    }
                    (MoneyError::Negative, _) => "use 0 for what is free, and `discount` for what is cheaper".to_owned(),
                    (MoneyError::TooPrecise, Some(rate)) => {
                        let per_million = rate.usd_per_million();
                        format!("prices are per million tokens: `{text}` per token is `{per_million}` here")
                    }
                    (MoneyError::TooPrecise, None) => "round it to what the provider bills".to_owned(),
                    (MoneyError::OutOfRange, _) => "token prices are per million tokens".to_owned(),
                };
                self.error(place, format!("price `{text}`: {error}"), help);
                None
            }
        }
    }

    fn discount(&mut self, value: Option<&Decimal>, place: Place<'_>) -> Option<u32> {
        let Decimal(text) = value?;
        let ppm = parts_per_million(text).filter(|ppm| *ppm <= 1_000_000);
        if ppm.is_none() {
            self.error(
                place,
                format!("discount `{text}` is not a share"),
                "write 0 to 1 with at most six decimals: `0.25` is a quarter off",
            );
        }
        ppm
    }

    fn is_minute(&mut self, hhmm: u16, place: Place<'_>) -> bool {
        let valid = hhmm / 100 < 24 && hhmm % 100 < 60;
        if !valid {
            self.error(place, format!("`{hhmm}` is not a time of day"), "write HHMM in UTC: `0` to `2359`");
        }
        valid
    }
}

/// A factor that is not negative and has at most six decimals.
fn parts_per_million(text: &str) -> Option<u32> {
    let scaled = Money::parse_usd(text).ok()?.picodollars();
    u32::try_from(scaled / 1_000_000).ok().filter(|_| scaled % 1_000_000 == 0)
}

/// A tenth of a cent per million tokens; the cheapest models of 2026 ask several cents.
const SUSPICIOUSLY_CHEAP: Rate = Rate::from_picodollars(1_000);

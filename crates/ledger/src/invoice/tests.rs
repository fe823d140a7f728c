use super::*;
use crate::{PriceOption, PriceOverride};

fn per_million(usd: &str) -> Rate {
    Rate::per_million_usd(usd).unwrap()
}

fn when(option: PriceOption, value: &str) -> PriceOverride {
    PriceOverride { when: vec![(option, value.into())], ..PriceOverride::default() }
}

fn prices() -> PriceTable {
    let units = [
        ("web_search", Rate::per_unit_usd("0.01").unwrap()),
        ("maps_flat", Rate::per_unit_usd("0.025").unwrap()),
        (Metered::CACHE_WRITE_12H, per_million("25")),
        (Metered::AUDIO_OUTPUT, per_million("64")),
    ];
    PriceTable {
        prompt: per_million("10"),
        completion: per_million("50"),
        cache_write: Some(per_million("12.5")),
        units: units.into_iter().map(|(unit, rate)| (unit.into(), rate)).collect(),
        overrides: vec![
            PriceOverride {
                prompt: Some(per_million("20")),
                completion: Some(per_million("100")),
                ..when(PriceOption::ServiceTier, "priority")
            },
            PriceOverride { multiplier_ppm: Some(2_000_000), ..when(PriceOption::Speed, "fast") },
            PriceOverride { multiplier_ppm: Some(1_100_000), ..when(PriceOption::Region, "us*") },
        ],
        ..PriceTable::default()
    }
}

const THOUSAND_EACH: Usage = Usage {
    prompt_tokens: 1_000,
    cached_tokens: 0,
    cache_write_tokens: 0,
    cache_write_1h_tokens: 0,
    completion_tokens: 1_000,
    reasoning_tokens: 0,
    image_count: 0,
    audio_tokens: 0,
    search_units: 0,
};

fn invoice(prices: &PriceTable, usage: Usage, metered: &[(&'static str, u64)], values: &[(PriceOption, &str)]) -> Invoice {
    let metered: Vec<Metered> = metered.iter().map(|&(unit, quantity)| Metered { unit: unit.into(), quantity }).collect();
    let mut options = PriceOptions::default();
    values.iter().for_each(|&(option, value)| options.set(option, Some(value)));
    let mut invoice = Invoice::default();
    invoice.add(prices, &Billable { usage: &usage, metered: &metered, options, utc_hhmm: 0, source: None });
    assert_eq!(invoice.itemization.items.iter().map(|item| item.amount).sum::<Money>(), invoice.charge.total);
    invoice
}

#[test]
fn options_select_rates_and_multipliers() {
    use PriceOption::{Region, ServiceTier, Speed};
    for (options, total) in [
        (&[][..], "0.06"),
        (&[(ServiceTier, "priority")], "0.12"),
        (&[(ServiceTier, "scale")], "0.06"),
        (&[(Speed, "fast")], "0.12"),
        (&[(Region, "us-east")], "0.066"),
        (&[(Speed, "fast"), (Region, "us")], "0.132"),
    ] {
        assert_eq!(invoice(&prices(), THOUSAND_EACH, &[], options).charge.total.to_string(), total, "{options:?}");
    }
}

#[test]
fn a_multiplier_applies_to_tokens_and_not_to_searches() {
    let invoice = invoice(&prices(), THOUSAND_EACH, &[("web_search", 5), (Metered::AUDIO_OUTPUT, 1_000)], &[(PriceOption::Speed, "fast")]);
    assert_eq!((invoice.charge.completion.to_string(), invoice.charge.request.to_string()), ("0.128".into(), "0.05".into()));
}

#[test]
fn tokens_with_their_own_rate_are_not_charged_twice() {
    let usage = Usage { prompt_tokens: 100_000, cache_write_tokens: 100_000, ..Usage::default() };
    assert_eq!(invoice(&prices(), usage, &[], &[]).charge.total.to_string(), "1.25");
    assert_eq!(invoice(&prices(), usage, &[(Metered::CACHE_WRITE_12H, 900_000)], &[]).charge.total.to_string(), "2.5");
}

#[test]
fn a_flat_price_is_charged_once() {
    assert_eq!(invoice(&prices(), THOUSAND_EACH, &[("maps", 3)], &[]).charge.request.to_string(), "0.025");
}

#[test]
fn a_unit_without_a_price_is_listed() {
    let invoice = invoice(&prices(), THOUSAND_EACH, &[("teleport", 2), ("unused", 0), (Metered::IMAGE_OUTPUT, 400)], &[]);
    assert_eq!(invoice.itemization.unpriced, [Metered::IMAGE_OUTPUT, "teleport"]);
    assert_eq!(invoice.charge.total.to_string(), "0.06");
    let last = invoice.itemization.items.last().unwrap();
    assert_eq!((&*last.unit, last.quantity, last.rate), ("teleport", 2, None));
}

#[test]
fn a_discount_is_a_line_item() {
    let invoice = invoice(&PriceTable { discount_ppm: 250_000, ..prices() }, THOUSAND_EACH, &[], &[]);
    assert_eq!(invoice.itemization.items.last().unwrap().amount.to_string(), "-0.015");
}

#[test]
fn a_reported_cost_replaces_the_total() {
    for (reported, mismatch) in [("0.5", true), ("0.07", false), ("0.01", true)] {
        let mut invoice = invoice(&prices(), THOUSAND_EACH, &[("teleport", 2)], &[]);
        let reported = Money::parse_usd(reported).unwrap();
        invoice.compare(reported);
        invoice.adjust_to(reported);
        let Invoice { charge, itemization } = invoice;
        assert_eq!(itemization.items.iter().map(|item| item.amount).sum::<Money>(), reported);
        assert_eq!((charge.total, charge.prompt + charge.completion + charge.request), (reported, reported));
        assert_eq!((itemization.cost_mismatch, itemization.unpriced.len()), (mismatch, 0));
    }
}

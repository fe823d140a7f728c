//! The charges of a month in FOCUS 1.2, the billing format of the FinOps Foundation.
//!
//! Each day, key, region, model, provider and set of tags has one row per line item. Fees, and charges without line items, have rows of their
//! own, so `BilledCost` adds up to the statement.

mod day;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use axum::response::Response;
use foldhash::HashMap;
use serde_json::Value;
use tidegate_admin::read::Spender;
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Facet, Facets, ItemName, Money, Period, Row, UnixMillis, UsageTotals, tags};
use tidegate_quota::LocalMonth;

use self::day::Day;
use super::Month;
use super::coverage::Coverage;
use crate::context::{Context, CsvFile};
use crate::csv::{self, NAMES_AT_ONCE};
use crate::data::Slice;
use crate::market::author_of;
use crate::pages::spenders;
use crate::ui::format;

/// What differs between the rows of one day and owner.
#[derive(Debug, Default, PartialEq)]
struct Charge {
    category: &'static str,
    description: String,
    /// At the configured prices.
    cost: Money,
    /// What a negotiation takes off that.
    discount: Money,
    billed: Money,
    /// Only for the category `Usage`.
    metered: Option<Metered>,
}

#[derive(Debug, PartialEq)]
struct Metered {
    /// Such as `prompt_tokens`.
    item: String,
    quantity: u64,
    /// Such as `Tokens`.
    unit: &'static str,
    /// The number of units that a price is for.
    block: u32,
    price: Money,
    contracted_price: Money,
}

pub(crate) async fn download(cx: &Context<'_>) -> Result<Response> {
    let cx = &cx.recorded();
    let month = Month::of(cx)?;
    let only_month = cx.query.get("day").is_none().then_some(month);
    let (name, days) = match cx.query.get("day") {
        None => (month.to_string(), Coverage::of(cx, month).await?.days(cx)),
        Some(text) => {
            let day = UnixMillis::parse_date(text).ok_or_else(|| AdminError::bad_request("`day` is not a date such as `2026-11-30`."))?;
            (text.to_owned(), Period::day_of(day.0).number()..Period::day_of(day.0).number() + 1)
        }
    };
    cx.note_deleted("Daily totals and line items", &Slice::days(&[Facet::Item]).day_by_day(), &days).await?;
    let head = [&HEAD[..], &["x_PersonId", "x_PersonName"]].concat();
    cx.stream_csv(&format!("focus-{name}"), &head, move |cx, file| Box::pin(write(cx, file, days, only_month))).await
}

/// Only one day is in memory at a time.
async fn write(cx: &Context<'_>, file: &mut CsvFile, days: Range<u32>, only_month: Option<Month>) -> Result<()> {
    for number in days {
        let day = Day::load(cx, number).await?;
        let mut periods: HashMap<Arc<str>, Option<Times>> = HashMap::default();
        let mut groups = day.groups();
        loop {
            let some: Vec<(Row, Vec<Row>)> = groups.by_ref().take(NAMES_AT_ONCE).collect();
            if some.is_empty() {
                break;
            }
            let keys: BTreeSet<String> = some.iter().map(|(row, _)| row.facets.key.to_string()).collect();
            let names = cx.data.key_names(keys).await?;
            for (Row { mut facets, totals, .. }, items) in some {
                let times = periods.entry(Arc::clone(&facets.month)).or_insert_with(|| {
                    let local = LocalMonth::of_usage(&facets.month, Month::containing(Period::Day(number).begins_ms()).0);
                    only_month.is_none_or(|month| month.0 == local.month).then(|| Times::of(number, local))
                });
                let Some(times) = times else { continue };
                let person = cx.data.spender(&facets.key);
                facets.key = spenders::shown_key(cx, &facets.key, person.as_ref()).into();
                let key_name = names.get(&*facets.key).map_or(&*facets.key, String::as_str);
                let Spender { id, name } = person.unwrap_or_default();
                for charge in charges(&totals, &items) {
                    file.write(csv::line(row(times, &facets, key_name, &charge).iter().chain([&id, &name]))).await;
                }
            }
        }
    }
    Ok(())
}

/// The start and the end of a billing period, and of its part of a day in UTC.
struct Times([String; 4]);

impl Times {
    fn of(day: u32, LocalMonth { month, zone }: LocalMonth) -> Self {
        let Range { start, end } = month.span_ms(zone);
        let [day_start, day_end] = [day, day + 1].map(|day| Period::Day(day).begins_ms().clamp(start, end));
        Self([start, end, day_start, day_end].map(|at_ms| format::utc(at_ms, "%Y-%m-%dT%H:%M:%SZ")))
    }
}

fn charges(totals: &UsageTotals, items: &[Row]) -> Vec<Charge> {
    let mut all: Vec<Charge> = items.iter().map(|row| of_item(&ItemName::parse(&row.facets.item), &row.totals)).collect();
    spread_discount(&mut all);
    let rest = totals.charged - totals.fee - all.iter().map(|charge| charge.billed).sum::<Money>();
    let own_key = totals.own_key_cost - items.iter().map(|row| row.totals.own_key_cost).sum::<Money>();
    for (description, cost, billed) in [("Usage without line items", rest + own_key, rest), ("Gateway fee", totals.fee, totals.fee)] {
        all.push(Charge { category: "Adjustment", description: description.to_owned(), cost, billed, ..Charge::default() });
    }
    all.retain(|charge| charge.metered.is_some() || [charge.cost, charge.billed] != [Money::ZERO; 2]);
    all
}

/// In FOCUS, a negotiated discount belongs on the rows that it lowers. What rounding leaves stays a row of its own.
fn spread_discount(all: &mut [Charge]) {
    let Some(at) = all.iter().position(|charge| charge.description == "discount") else { return };
    let listed: Money = all.iter().filter(|charge| charge.metered.is_some()).map(|charge| charge.cost).sum();
    let ppm = (-all[at].cost.picodollars() as f64 / listed.picodollars() as f64 * 1e6).round() as u32;
    let mut cost = Money::ZERO;
    let mut billed = Money::ZERO;
    for charge in all.iter_mut().filter(|charge| charge.metered.is_some()) {
        let of_billed = charge.billed.share_ppm(ppm);
        (charge.discount, charge.billed) = (charge.cost.share_ppm(ppm), charge.billed - of_billed);
        charge.metered.iter_mut().for_each(|one| one.contracted_price = one.price - one.price.share_ppm(ppm));
        cost += charge.discount;
        billed += of_billed;
    }
    all[at].cost += cost;
    all[at].billed += billed;
}

fn of_item(name: &ItemName<'_>, totals: &UsageTotals) -> Charge {
    let rate = name.rate.unwrap_or_default();
    let units = [("token", "Tokens"), ("character", "Characters"), ("second", "Seconds"), ("image", "Images"), ("request", "Requests")];
    let unit = units.into_iter().find(|(word, _)| name.unit.contains(word)).map_or("Units", |(_, unit)| unit);
    let block = if ["Tokens", "Characters"].contains(&unit) { 1_000_000 } else { 1 };
    // The format demands that price times quantity is the cost.
    let is_metered = totals.quantity > 0 && rate.times(totals.quantity) == totals.cost;
    let metered = is_metered.then(|| Metered {
        item: name.unit.to_string(),
        quantity: totals.quantity,
        unit,
        block,
        price: rate.times(block.into()),
        contracted_price: rate.times(block.into()),
    });
    let category = match &metered {
        Some(_) => "Usage",
        None if totals.cost < Money::ZERO => "Credit",
        None => "Adjustment",
    };
    // A provider bills the requests with a client's own credential itself.
    Charge {
        category,
        description: name.unit.replace('_', " "),
        cost: totals.cost,
        billed: totals.cost - totals.own_key_cost,
        metered,
        discount: Money::ZERO,
    }
}

const HEAD: [&str; 37] = [
    "BilledCost",
    "EffectiveCost",
    "ListCost",
    "ContractedCost",
    "BillingCurrency",
    "BillingAccountId",
    "BillingAccountName",
    "SubAccountId",
    "SubAccountName",
    "BillingPeriodStart",
    "BillingPeriodEnd",
    "ChargePeriodStart",
    "ChargePeriodEnd",
    "ChargeCategory",
    "ChargeClass",
    "ChargeFrequency",
    "ChargeDescription",
    "ConsumedQuantity",
    "ConsumedUnit",
    "PricingQuantity",
    "PricingUnit",
    "ListUnitPrice",
    "ContractedUnitPrice",
    "SkuId",
    "SkuPriceId",
    "InvoiceIssuerName",
    "ProviderName",
    "PublisherName",
    "ServiceCategory",
    "ServiceSubcategory",
    "ServiceName",
    "RegionId",
    "RegionName",
    "ResourceId",
    "ResourceName",
    "Tags",
    "x_OwnCredentialCost",
];

/// In the order of [`HEAD`]. An empty field is null.
fn row(times: &Times, facets: &Facets, key_name: &str, charge: &Charge) -> [String; 37] {
    let [month_start, month_end, day_start, day_end] = times.0.clone();
    let or_none = |name: &str| if name.is_empty() { "(none)" } else { name }.to_owned();
    let metered = |text: &dyn Fn(&Metered) -> String| charge.metered.as_ref().map(text).unwrap_or_default();
    let sku = |one: &Metered| format!("{}:{}:{}", facets.provider, facets.model, one.item);
    let tags: Value = tags::pairs(&facets.tags).collect();
    [
        charge.billed.to_string(),
        charge.billed.to_string(),
        charge.cost.to_string(),
        (charge.cost - charge.discount).to_string(),
        "USD".to_owned(),
        or_none(&facets.organisation),
        or_none(&facets.organisation),
        facets.workspace.to_string(),
        facets.workspace.to_string(),
        month_start,
        month_end,
        day_start,
        day_end,
        charge.category.to_owned(),
        String::new(),
        "Usage-Based".to_owned(),
        format!("{}: {}", or_none(&facets.model), charge.description),
        metered(&|one| one.quantity.to_string()),
        metered(&|one| one.unit.to_owned()),
        // An amount of money is an exact decimal with twelve places.
        metered(&|one| Money::from_picodollars(i128::from(one.quantity) * 1_000_000_000_000 / i128::from(one.block)).to_string()),
        metered(&|one| if one.block == 1 { one.unit.to_owned() } else { format!("{} {}", one.block, one.unit) }),
        metered(&|one| one.price.to_string()),
        metered(&|one| one.contracted_price.to_string()),
        metered(&sku),
        metered(&|one| format!("{}:{}", sku(one), one.price)),
        "Tidegate".to_owned(),
        or_none(&facets.provider),
        author_of(&facets.model).to_owned(),
        "AI and Machine Learning".to_owned(),
        "Generative AI".to_owned(),
        or_none(&facets.model),
        facets.region.to_string(),
        facets.region.to_string(),
        facets.key.to_string(),
        key_name.to_owned(),
        if facets.tags.is_empty() { String::new() } else { tags.to_string() },
        (charge.cost - charge.discount - charge.billed).to_string(),
    ]
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn usd(text: &str) -> Money {
        Money::parse_usd(text).unwrap()
    }

    fn item(name: &str, quantity: u64, cost: &str, own_key_cost: &str) -> Row {
        let totals = UsageTotals { quantity, cost: usd(cost), own_key_cost: usd(own_key_cost), ..UsageTotals::default() };
        Row { period: Period::Total, facets: Facets { item: name.into(), ..Facets::default() }, totals }
    }

    #[test]
    fn the_billed_costs_add_up_to_what_was_charged() {
        let items =
            [item("prompt_tokens@2000000", 1_500_000, "3", "1"), item("discount@", 0, "-0.75", "-0.25"), item("web_search@", 2, "0", "0")];
        let all = charges(&UsageTotals { charged: usd("5"), fee: usd("0.25"), own_key_cost: usd("3"), ..UsageTotals::default() }, &items);
        assert_eq!(all.iter().map(|charge| charge.cost - charge.discount - charge.billed).sum::<Money>(), usd("3"));
        assert_eq!(all[0].discount, usd("0.75"));
        let billed: Vec<_> = all.iter().map(|charge| (charge.category, charge.billed.to_string())).collect();
        let expected = [("Usage", "1.5"), ("Usage", "0"), ("Adjustment", "3.25"), ("Adjustment", "0.25")];
        assert_eq!(billed, expected.map(|(category, amount)| (category, amount.to_owned())));
    }

    #[test]
    fn a_row_has_the_quantity_and_the_price_of_its_line_item() {
        let facets = Facets { tags: "team=a;feature=b".into(), ..Facets::default() };
        let tokens = item("prompt_tokens@2000000", 1_500, "0.003", "0");
        let fields: BTreeMap<_, _> = HEAD
            .into_iter()
            .zip(row(
                &Times::of(20_058, LocalMonth::containing(20_058 * 86_400_000, tidegate_quota::TimeZone::UTC)),
                &facets,
                "",
                &charges(&UsageTotals::default(), &[tokens])[0],
            ))
            .collect();
        let names = ["ConsumedQuantity", "PricingQuantity", "PricingUnit", "ListUnitPrice", "ListCost", "BillingPeriodEnd", "Tags"];
        let expected = ["1500", "0.0015", "1000000 Tokens", "2", "0.003", "2025-01-01T00:00:00Z", r#"{"team":"a","feature":"b"}"#];
        assert_eq!(names.map(|name| &*fields[name]), expected);
    }
}

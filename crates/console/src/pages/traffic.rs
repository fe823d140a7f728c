//! The traffic of a time range, and its tiles on Overview and Provider health.

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{FIRST_TOKEN_BOUNDS_MS, Facet, Period, UsageTotals};

use super::breakdown::{self, sum};
use crate::catalog::Catalog;
use crate::context::Context;
use crate::data::{Group, Groups, Slice};
use crate::market::ratio;
use crate::params::Choice;
use crate::ui::{self, format};
use crate::uptime::Span;

/// The present hour and the 23 before it.
pub(super) struct Traffic {
    pub(super) starts_ms: Vec<u64>,
    /// By endpoint and model.
    pub(super) hours: Vec<Groups>,
    by_hour: Vec<UsageTotals>,
    pub(super) total: UsageTotals,
}

#[derive(Serialize)]
pub(super) struct Summary {
    requests: u64,
    /// The share of requests that did not fail, or only by their own fault, as in the SLO.
    availability: Option<f64>,
    saved_by_failover: u64,
    /// Interpolated within a bucket of the histogram.
    first_token_p95_ms: Option<f64>,
    charged_usd: String,
}

impl Traffic {
    pub(super) async fn load(cx: &Context<'_>) -> Result<Self> {
        let now = Period::hour_of(cx.now_ms).number();
        let ranges: Vec<_> = (now - 23..=now).map(|hour| hour..hour + 1).collect();
        let slice = Slice::hours(&[Facet::Endpoint, Facet::Model]).of_clients();
        let hours = cx.data.usage(&slice, &ranges).await?;
        Ok(Self {
            starts_ms: ranges.iter().map(|range| Period::Hour(range.start).begins_ms()).collect(),
            by_hour: hours.iter().map(|groups| sum(groups.iter())).collect(),
            total: sum(hours.iter().flat_map(|groups| groups.iter())),
            hours,
        })
    }

    pub(super) fn summary(&self) -> Summary {
        Summary {
            requests: self.total.requests,
            availability: self.total.availability(),
            saved_by_failover: self.total.saved_by_retry,
            first_token_p95_ms: first_token_p95(&self.total),
            charged_usd: self.total.charged.to_string(),
        }
    }

    /// The share of requests that each provider served, by its slug: in the hour before, and in this hour.
    pub(super) fn shares(&self, catalog: &Catalog) -> impl Fn(&str) -> [Option<f64>; 2] + use<> {
        let hours =
            [22, 23].map(|hour| (breakdown::window(&self.hours[hour], |group| provider_of(catalog, group)), self.by_hour[hour].requests));
        move |slug| hours.each_ref().map(|(served, all)| ratio(served.get(slug).map_or(0, |totals| totals.requests) as f64, *all as f64))
    }

    pub(super) fn tiles(&self) -> Markup {
        tiles("24 h", &self.by_hour)
    }
}

/// The tiles of another time range than the last 24 hours. Usage has no minutes, so the shortest is this hour with the one before.
pub(super) async fn tiles_of(cx: &Context<'_>, span: Choice<Span>) -> Result<Markup> {
    let hour = Period::hour_of(cx.now_ms).number();
    let days = (span.value.bar_ms() * span.value.bars as u64 / 86_400_000) as u32;
    let (slice, periods, label) = match days {
        0 => (Slice::hours(&[]), hour - 1..hour + 1, format!("since {}", format::utc(Period::Hour(hour - 1).begins_ms(), "%H:%M"))),
        _ => (Slice::days(&[]), cx.today() + 1 - days..cx.today() + 1, span.label.to_owned()),
    };
    let used = cx.data.usage(&slice.of_clients(), &periods.map(|period| period..period + 1).collect::<Vec<_>>()).await?;
    Ok(tiles(&label, &used.iter().map(|groups| sum(groups.iter())).collect::<Vec<_>>()))
}

fn tiles(range: &str, periods: &[UsageTotals]) -> Markup {
    let mut total = UsageTotals::default();
    periods.iter().for_each(|period| total += *period);
    let ratios = |value: fn(&UsageTotals) -> Option<f64>| periods.iter().map(value).collect::<Vec<_>>();
    // The last period is not over, so its counts would look like a drop.
    let counts = |value: fn(&UsageTotals) -> f64| periods[..periods.len() - 1].iter().map(|period| Some(value(period))).collect::<Vec<_>>();
    let requests = format!("of {} requests, as in the SLO", format::compact((total.requests + total.unavailable) as f64));
    html! {
        div.tiles {
            (ui::tile(&format!("Availability, {range}"), format::or_dash(total.availability(), format::uptime), &requests, &ratios(UsageTotals::availability)))
            (ui::tile("Completed by a retry", format::grouped(total.saved_by_retry), "after a failed or silent attempt", &counts(|period| period.saved_by_retry as f64)))
            (ui::tile("Time to first token, p95", format::or_dash(first_token_p95(&total), format::latency), "all streams", &ratios(first_token_p95)))
            (ui::tile(&format!("Spend, {range}"), ui::money(total.charged), "charged, with fees", &counts(|period| format::usd(period.charged))))
        }
    }
}

/// Usage names a provider by its display name and health by its slug, so they are joined by the endpoint.
pub(super) fn provider_of<'a>(catalog: &'a Catalog, group: &Group) -> Option<&'a str> {
    catalog.offer(&group.names[0]).map(|offer| offer.provider)
}

pub(super) fn shift(shares: [Option<f64>; 2]) -> String {
    let [before, now] = shares.map(|share| format::or_dash(share, format::percent));
    format!("{before} → {now}")
}

fn first_token_p95(totals: &UsageTotals) -> Option<f64> {
    quantile(0.95, &totals.first_token, &FIRST_TOKEN_BOUNDS_MS)
}

/// Interpolated within its bucket. `bounds` are the upper ones, and the last bucket has none.
pub(super) fn quantile(share: f64, buckets: &[u64], bounds: &[u64]) -> Option<f64> {
    let mut left = share * buckets.iter().sum::<u64>() as f64;
    for (bucket, count) in buckets.iter().map(|count| *count as f64).enumerate().filter(|(_, count)| *count > 0.0) {
        if left <= count {
            let low = bucket.checked_sub(1).and_then(|below| bounds.get(below)).map_or(0.0, |low| *low as f64);
            let high = bounds.get(bucket).map_or(low, |high| *high as f64);
            return Some(low + (high - low) * left / count);
        }
        left -= count;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_p95_is_interpolated_within_its_bucket() {
        let mut totals = UsageTotals::default();
        assert_eq!(first_token_p95(&totals), None);
        totals.first_token[0] = 90;
        totals.first_token[5] = 10;
        assert_eq!(first_token_p95(&totals), Some(875.0));
    }
}

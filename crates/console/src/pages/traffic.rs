//! The last 24 hours of traffic, and the providers that are down: the top of Overview and Provider health.

use std::collections::BTreeSet;

use maud::{Markup, html};
use serde::Serialize;
use tidegate_admin::Result;
use tidegate_ledger::{FIRST_TOKEN_BOUNDS_MS, Facet, Period, UsageTotals};
use tidegate_routing::ObservedState;

use super::breakdown::{self, sum};
use super::matrix::{self, Present};
use crate::access::Right;
use crate::catalog::{Catalog, Offer};
use crate::context::Context;
use crate::data::{Group, Groups, Slice, Uptime};
use crate::market::ratio;
use crate::ui::{self, format};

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
    /// The share of routed requests that got a whole response. Those whose client left do not count.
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
        let slice = Slice::hours(cx.scope.usage_filter(), &[Facet::Endpoint, Facet::Model]).without_probes();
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
            availability: availability(&self.total),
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
        // The present hour is not over, so its counts would look like a drop.
        let trend = |hours: usize, value: fn(&UsageTotals) -> Option<f64>| self.by_hour[..hours].iter().map(value).collect::<Vec<_>>();
        let (total, requests) = (&self.total, format!("of {} routed requests", format::compact(self.total.requests as f64)));
        html! {
            div.tiles {
                (ui::tile("Availability, 24 h", format::or_dash(availability(total), format::uptime), &requests, &trend(24, availability)))
                (ui::tile("Saved by failover", format::grouped(total.saved_by_retry), "completed after a failed attempt", &trend(23, |hour| Some(hour.saved_by_retry as f64))))
                (ui::tile("Time to first token, p95", format::or_dash(first_token_p95(total), format::latency), "all streams", &trend(24, first_token_p95)))
                (ui::tile("Spend, 24 h", ui::money(total.charged), "charged, with fees", &trend(23, |hour| Some(format::usd(hour.charged)))))
            }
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

fn availability(totals: &UsageTotals) -> Option<f64> {
    let judged = totals.requests.saturating_sub(totals.cancelled);
    ratio(judged.saturating_sub(totals.failed + totals.cut) as f64, judged as f64)
}

fn first_token_p95(totals: &UsageTotals) -> Option<f64> {
    let mut left = 0.95 * totals.first_token.iter().sum::<u64>() as f64;
    for (bucket, count) in totals.first_token.iter().map(|count| *count as f64).enumerate().filter(|(_, count)| *count > 0.0) {
        if left <= count {
            let low = bucket.checked_sub(1).map_or(0, |below| FIRST_TOKEN_BOUNDS_MS[below]);
            let high = FIRST_TOKEN_BOUNDS_MS.get(bucket).copied().unwrap_or(low);
            return Some(low as f64 + (high - low) as f64 * left / count);
        }
        left -= count;
    }
    None
}

/// A provider with endpoints that are down in one region.
#[derive(Serialize)]
pub(super) struct Outage {
    provider: String,
    name: String,
    region: String,
    endpoints: Vec<String>,
    /// Absent until the first minute is recorded.
    since_ms: Option<u64>,
    /// The providers whose endpoints for the same models are up or degraded there.
    served_by: Vec<String>,
    /// Models whose other endpoints are all down or drained there.
    pub(super) unserved_models: Vec<String>,
}

/// `history` must be in minutes.
pub(super) fn outages(catalog: &Catalog, regions: &[String], present: &Present<'_>, history: &Uptime, now_ms: u64) -> Vec<Outage> {
    let mut outages = Vec::new();
    for (slug, offers) in matrix::by_provider(catalog) {
        for region in regions {
            let down: Vec<_> = offers.iter().copied().filter(|offer| present.state(*offer, region) == ObservedState::Down).collect();
            let Some(first) = down.first() else { continue };
            let (mut served_by, mut unserved) = (BTreeSet::new(), BTreeSet::new());
            for model in down.iter().map(|offer| &*offer.endpoint.model) {
                let states = || catalog.offers_of(model).map(|other| (other.provider_name, present.state(other, region)));
                served_by.extend(states().filter(|(_, state)| state.is_uptime() == Some(true)).map(|(name, _)| name.to_owned()));
                let is_out = |(_, state)| matches!(state, ObservedState::Down | ObservedState::Drained);
                unserved.extend(states().all(is_out).then(|| model.to_owned()));
            }
            let ongoing = matrix::incidents(&down, std::slice::from_ref(region), present, history, now_ms).pop().filter(|row| row.ongoing);
            outages.push(Outage {
                provider: slug.to_owned(),
                name: first.provider_name.to_owned(),
                region: region.clone(),
                endpoints: down.iter().map(|offer| offer.endpoint.name.to_string()).collect(),
                since_ms: ongoing.map(|row| row.incident.outage.start_ms),
                served_by: served_by.into_iter().collect(),
                unserved_models: unserved.into_iter().collect(),
            });
        }
    }
    outages.sort_by_key(|outage| outage.unserved_models.is_empty());
    outages
}

pub(super) fn banners(cx: &Context<'_>, outages: &[Outage]) -> Markup {
    html! {
        @for outage in outages.iter().take(MOST_BANNERS) {
            div.notice.bad {
                (ui::state("bad", ""))
                p.text {
                    strong { (outage.name) " is down in " (outage.region) @if let Some(since) = outage.since_ms { " since " (format::utc(since, "%H:%M")) } ". " }
                    @if !outage.served_by.is_empty() { "Traffic goes to " (format::list(&outage.served_by, 3)) ". " }
                    @if !outage.unserved_models.is_empty() { "No other provider can serve " (format::list(&outage.unserved_models, 3)) "." }
                    small { (format::count(outage.endpoints.len(), "endpoint")) ": " (format::list(&outage.endpoints, 4)) }
                }
                @if cx.rights.has(Right::Details) {
                    a.button href=(cx.link("/requests").with("provider", &outage.name).with("region", &outage.region)) { "Show requests" }
                }
                @if cx.may(Right::Operate) { a.button href={ (cx.link_to("/health", &outage.provider).with("region", &outage.region)) "#override" } { "Drain…" } }
            }
        }
        @if outages.len() > MOST_BANNERS { p.notice.bad { (format::count(outages.len() - MOST_BANNERS, "more outage")) ": see the table below." } }
    }
}

/// A provider with endpoints that an operator has drained or disabled.
#[derive(Serialize)]
pub(super) struct Drain {
    provider: String,
    name: String,
    regions: Vec<String>,
    /// Models of which all endpoints are drained in one of these regions.
    pub(super) unserved_models: Vec<String>,
}

pub(super) fn drains(catalog: &Catalog, regions: &[String], present: &Present<'_>) -> Vec<Drain> {
    let of_provider = |(slug, offers): (&str, Vec<Offer<'_>>)| {
        let (mut drained_in, mut unserved) = (BTreeSet::new(), BTreeSet::new());
        for region in regions {
            for offer in offers.iter().filter(|offer| present.is_taken_out(**offer, region)) {
                drained_in.insert(region.clone());
                let is_last = catalog.offers_of(&offer.endpoint.model).all(|other| present.state(other, region) == ObservedState::Drained);
                unserved.extend(is_last.then(|| offer.endpoint.model.to_string()));
            }
        }
        (!drained_in.is_empty()).then(|| Drain {
            provider: slug.to_owned(),
            name: offers[0].provider_name.to_owned(),
            regions: drained_in.into_iter().collect(),
            unserved_models: unserved.into_iter().collect(),
        })
    };
    let mut drains: Vec<Drain> = matrix::by_provider(catalog).into_iter().filter_map(of_provider).collect();
    drains.sort_by_key(|drain| drain.unserved_models.is_empty());
    drains
}

pub(super) fn drain_notices(cx: &Context<'_>, drains: &[Drain]) -> Markup {
    html! {
        @for drain in drains.iter().take(MOST_BANNERS) {
            @let class = if drain.unserved_models.is_empty() { "off" } else { "warn" };
            div class={ "notice " (class) } {
                (ui::state(class, ""))
                p.text {
                    strong { "Endpoints of " (drain.name) " are drained in " (format::list(&drain.regions, 3)) ". " }
                    @if !drain.unserved_models.is_empty() { "No other provider can serve " (format::list(&drain.unserved_models, 3)) "." }
                }
                a.button href=(cx.link_to("/health", &drain.provider)) { "Show the provider" }
            }
        }
        @if drains.len() > MOST_BANNERS { p.notice.off { (format::count(drains.len() - MOST_BANNERS, "more drained provider")) ": see Provider health." } }
    }
}

const MOST_BANNERS: usize = 4;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn availability_leaves_out_clients_that_left() {
        let totals = UsageTotals { requests: 110, cancelled: 10, failed: 3, cut: 2, ..UsageTotals::default() };
        assert_eq!((availability(&totals), availability(&UsageTotals::default())), (Some(0.95), None));
    }

    #[test]
    fn the_p95_is_interpolated_within_its_bucket() {
        let mut totals = UsageTotals::default();
        assert_eq!(first_token_p95(&totals), None);
        (totals.first_token[0], totals.first_token[5]) = (90, 10);
        assert_eq!(first_token_p95(&totals), Some(875.0));
    }
}

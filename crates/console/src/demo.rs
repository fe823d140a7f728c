//! Synthetic history for the demo: 13 months of usage and prices, and 90 days of uptime.
//!
//! It is a pure function of names and dates, ends when the console starts, and is added to what pages read. It is never stored, so it is in no
//! bill, export, backup or API response. It is off as soon as any provider is not a simulated one.

pub mod controls;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::{ControlFlow, Range};

use tidegate_admin::Result;
use tidegate_admin::read::{Budget, Owner, RegionProgress, ReportedIncident, UptimeSlot, UsagePeriod, UsageQuery};
use tidegate_ledger::{FIRST_TOKEN_BOUNDS_MS, Facet, Facets, Filter, Money, Period, Row, UsageTotals};

use crate::catalog::{Catalog, Offer, PriceHistory, Prices};
use crate::market::Market;
use crate::source::{Resolution, Source};

/// A fictional application and its key.
#[derive(Debug)]
pub struct Tenant {
    /// The name of its key.
    pub key: &'static str,
    /// Its organisation.
    pub organisation: &'static str,
    /// Its workspace.
    pub workspace: &'static str,
    /// Its `X-Title`.
    pub app: &'static str,
    /// Its share of all use.
    share: f64,
    /// The share of its prompts that is cached.
    cached: f64,
}

/// The applications of the demo.
pub const TENANTS: [Tenant; 6] = [
    Tenant { key: "coding-agents", organisation: "acme", workspace: "engineering", app: "Coding agent", share: 0.34, cached: 0.7 },
    Tenant { key: "code-review", organisation: "acme", workspace: "engineering", app: "Code review", share: 0.09, cached: 0.4 },
    Tenant { key: "search-prod", organisation: "acme", workspace: "search", app: "Site search", share: 0.22, cached: 0.1 },
    Tenant { key: "support-bot", organisation: "acme", workspace: "support", app: "Help desk", share: 0.14, cached: 0.5 },
    Tenant { key: "claims-intake", organisation: "globex", workspace: "claims", app: "Claims intake", share: 0.13, cached: 0.2 },
    Tenant { key: "notebooks", organisation: "globex", workspace: "research", app: "Notebooks", share: 0.08, cached: 0.3 },
];

/// The slugs of the simulated providers.
pub const PROVIDERS: [&str; 5] = ["brightwater", "kelpforge", "saltmarsh", "gulfstream", "driftwood"];

/// The countries of the fictional authors.
pub const AUTHORS: [(&str, &str); 5] =
    [("tidal", "United States"), ("northsea", "Netherlands"), ("atoll", "United States"), ("fjord", "Norway"), ("monsoon", "Singapore")];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Demo {
    /// The fiction ends here, in Unix milliseconds.
    pub(crate) until_ms: u64,
}

impl Demo {
    pub(crate) fn fits(catalog: &Catalog) -> bool {
        catalog.snapshot.providers().iter().all(|provider| PROVIDERS.contains(&provider.slug()))
    }

    /// A number that changes with what the fictional usage is made of: endpoints, regions and the ids of keys.
    pub(crate) fn version(source: &dyn Source, regions: &[RegionProgress]) -> Result<u64> {
        let mut hasher = DefaultHasher::new();
        source.catalog()?.offers().for_each(|offer| offer.endpoint.name.hash(&mut hasher));
        tenants(source, regions).iter().for_each(|(_, owner)| (&owner.key, &owner.region).hash(&mut hasher));
        Ok(hasher.finish())
    }

    /// The fictional rows that a query would find.
    pub(crate) fn usage(&self, source: &dyn Source, regions: &[RegionProgress], query: &UsageQuery) -> Result<Vec<Row>> {
        let catalog = source.catalog()?;
        let filter = &query.filter;
        let mut rows = Vec::new();
        let unit_ms = if query.period == UsagePeriod::Hour { HOUR_MS } else { DAY_MS };
        let from_ms = (u64::from(filter.from) * unit_ms).max((self.today() - HISTORY_DAYS) * DAY_MS);
        let until_ms = (u64::from(filter.until) * unit_ms).min(self.until_ms);
        if from_ms >= until_ms || query.is_of_end_users() {
            return Ok(rows);
        }
        let offers: Vec<(Offer<'_>, f64)> =
            catalog.offers().map(|offer| (offer, share_of_model(&catalog, offer))).filter(|(_, share)| *share > 0.0).collect();
        for (tenant, owner) in tenants(source, regions) {
            if !filter.names().all(|(facet, wanted)| **owner.get(facet) == *wanted) {
                continue;
            }
            for (offer, share) in &offers {
                let mut totals = UsageTotals::default();
                let taste = 0.25 + 2.2 * noise(&[tenant.key, &offer.endpoint.model], 0).powi(2);
                for day in from_ms / DAY_MS..=(until_ms - 1) / DAY_MS {
                    let part =
                        part_of_day(until_ms.min((day + 1) * DAY_MS) - day * DAY_MS) - part_of_day(from_ms.saturating_sub(day * DAY_MS));
                    let tokens = self.tokens(&catalog, &offer.endpoint.model, day) * tenant.share * taste * share * part;
                    totals += self.totals(tenant, *offer, day, from_ms, tokens);
                }
                let model = offer.endpoint.model.clone();
                let endpoint = offer.endpoint.name.clone();
                let facets = Facets { model, endpoint, provider: offer.provider_name.into(), ..owner.clone() };
                rows.push(Row { period: Period::Total, facets, totals });
            }
        }
        Ok(rows)
    }

    /// Adds the fictional spend of a budget's current period.
    pub(crate) fn add_spend(&self, source: &dyn Source, regions: &[RegionProgress], budget: &mut Budget) -> Result<()> {
        let from = Period::day_of(budget.since_ms.unwrap_or_default()).number();
        let mut filter = Filter { region: Some(budget.region.clone()), from, until: self.today() as u32 + 1, ..Filter::default() };
        match budget.owner.clone() {
            Owner::Organisation(name) => filter.organisation = Some(name),
            Owner::Workspace(name) => filter.workspace = Some(name),
            Owner::Key(id) => filter.key = Some(id),
        }
        let query = UsageQuery {
            by: vec![Facet::Key],
            by_person: false,
            period: UsagePeriod::All,
            filter,
            scope: tidegate_admin::read::UsageScope::Region,
            paging: Default::default(),
        };
        budget.used_micro_usd += Row::sum(&self.usage(source, regions, &query)?).charged.micro_dollars_rounded_up().unsigned_abs();
        Ok(())
    }

    pub(crate) fn price_history(&self, catalog: &Catalog) -> PriceHistory {
        let mut history = PriceHistory::default();
        for offer in catalog.offers() {
            let released = catalog.models.get(&*offer.endpoint.model).map_or(0, |model| self.released(&model.slug));
            let mut days = self.price_cuts(offer).map(|(day, _)| day.max(released)).to_vec();
            days.push(released.max(self.today() - HISTORY_DAYS));
            days.sort();
            days.dedup();
            days.into_iter().for_each(|day| history.push(&offer.endpoint.name, day * DAY_MS, Some(self.prices(offer, day))));
        }
        history
    }

    /// Fills the slots before the end of the fiction for which nothing was recorded.
    pub(crate) fn add_uptime(&self, provider: &str, region: &str, resolution: Resolution, first: u64, slots: &mut [UptimeSlot]) {
        let step = resolution.millis();
        let mut known = (u64::MAX, 0..0);
        for (slot, start_ms) in slots.iter_mut().zip((first * step..self.until_ms).step_by(step as usize)) {
            let hour = start_ms / HOUR_MS;
            if known.0 != hour {
                known = (hour, outage(provider, region, hour));
            }
            let from = start_ms % HOUR_MS / 1_000;
            let down = known.1.end.min(from + step / 1_000).saturating_sub(known.1.start.max(from)) as u32;
            if slot.up + slot.down == 0 {
                *slot = UptimeSlot {
                    up: (step / 1_000) as u32 - down,
                    down,
                    failed: down / 8,
                    reason: (down > 0).then_some(tidegate_routing::StateReason::Errors),
                };
            }
        }
    }

    /// The outages of [`Self::add_uptime`] from a time on, without their endpoints.
    pub(crate) fn incidents(&self, provider: &str, region: &str, from_ms: u64) -> Vec<ReportedIncident> {
        let incident = |hour| {
            let seconds = Some(outage(provider, region, hour)).filter(|seconds| !seconds.is_empty())?;
            let [start_ms, end_ms] = [seconds.start, seconds.end].map(|second| hour * HOUR_MS + second * 1_000);
            let down_seconds = seconds.end - seconds.start;
            let reason = "errors".to_owned();
            Some(ReportedIncident {
                start_ms,
                end_ms,
                down_seconds,
                reason,
                failed_attempts: down_seconds / 8,
                ..ReportedIncident::default()
            })
        };
        (from_ms / HOUR_MS..=self.until_ms / HOUR_MS).filter_map(incident).filter(|one| one.end_ms <= self.until_ms).collect()
    }

    fn today(&self) -> u64 {
        self.until_ms / DAY_MS
    }

    /// About half of the models came out within the history.
    fn released(&self, model: &str) -> u64 {
        self.today() - 12 - (noise(&[model], 2) * 700.0) as u64
    }

    /// What all applications use of a model on a day: cheap and new models get more, and use grows sixfold in a year.
    fn tokens(&self, catalog: &Catalog, model: &str, day: u64) -> f64 {
        let Some(age) = day.checked_sub(self.released(model)).map(|age| age as f64) else { return 0.0 };
        let price = catalog.offers_of(model).map(|offer| offer.prices.blended()).fold(f64::INFINITY, f64::min);
        let adoption = (1.0 - (-age / 40.0).exp()) * (0.25 + (-age / 260.0).exp());
        let growth = 6_f64.powf((day as f64 - self.today() as f64) / 365.0);
        let weekday = if (day + 3) % 7 >= 5 { 0.45 } else { 1.0 };
        let wobble = (0.9 + 0.2 * noise(&[model], day / 5)) * (0.93 + 0.14 * noise(&[], day));
        2.6e8 * (0.3 + noise(&[model], 3)) * (price + 0.1).powf(-0.7) * adoption * growth * weekday * wobble
    }

    fn totals(&self, tenant: &Tenant, offer: Offer<'_>, day: u64, salt: u64, tokens: f64) -> UsageTotals {
        let is_chat = offer.prices.completion.picodollars() > 0;
        let requests = tokens / if is_chat { 5_200.0 } else { 900.0 };
        let prompt = tokens * if is_chat { 0.91 } else { 1.0 };
        let caching = if is_chat { tenant.cached * (1.0 - (self.today() - day) as f64 / 600.0) } else { 0.0 };
        let disruption = noise(&[offer.provider], salt).powi(8);
        let mut totals = UsageTotals {
            requests: requests.round() as u64,
            failed: (requests * 0.001 * disruption).round() as u64,
            saved_by_retry: (requests * (0.001 + 0.03 * disruption)).round() as u64,
            prompt_tokens: prompt as u64,
            completion_tokens: (tokens - prompt) as u64,
            cached_tokens: (prompt * caching) as u64,
            ..UsageTotals::default()
        };
        let prices = self.prices(offer, day);
        totals.cost = prices.cost(&totals);
        totals.cache_savings = prices.cost(&UsageTotals { cached_tokens: 0, ..totals }) - totals.cost;
        totals.fee = if tenant.organisation == "globex" { totals.cost.share_ppm(50_000) } else { Money::ZERO };
        totals.upstream = totals.cost;
        totals.charged = totals.cost + totals.fee;
        let median = 1.6 + 1.4 * noise(&[offer.provider], 4) + 2.0 * disruption;
        for (count, bucket) in totals.first_token.iter_mut().zip(0..=FIRST_TOKEN_BOUNDS_MS.len()) {
            *count = (requests * 0.3 * (-(bucket as f64 - median).powi(2) / 3.5).exp()) as u64;
        }
        totals
    }

    /// Two days on which an endpoint became cheaper, each with the price before in parts per million of the price after.
    fn price_cuts(&self, offer: Offer<'_>) -> [(u64, u32); 2] {
        [5, 6].map(|salt| {
            let cut = [1_000_000, 1_200_000, 1_250_000, 1_500_000][(noise(&[&offer.endpoint.name], salt + 2) * 4.0) as usize];
            (self.today() - 20 - (noise(&[&offer.endpoint.model], salt) * 360.0) as u64, cut)
        })
    }

    fn prices(&self, offer: Offer<'_>, day: u64) -> Prices {
        self.price_cuts(offer).into_iter().filter(|(cut, _)| day < *cut).fold(offer.prices, |prices, (_, ppm)| prices.times_ppm(ppm))
    }
}

/// The seconds of an hour in which a provider is down.
fn outage(provider: &str, region: &str, hour: u64) -> Range<u64> {
    let unreliability = 0.004 + 0.02 * noise(&[provider], 1).powi(2);
    let begin = noise(&[region], hour) * 1_800.0;
    let length = 20.0 + 1_500.0 * noise(&[provider], hour).powi(4);
    let length = if noise(&[provider, region], hour) < unreliability { length } else { 0.0 };
    begin as u64..(begin + length) as u64
}

/// Each tenant with its names in usage totals. It lives in one region, and has the id of a real key of its name if there is one.
fn tenants(source: &dyn Source, regions: &[RegionProgress]) -> Vec<(&'static Tenant, Facets)> {
    let mut ids = Vec::new();
    source.keys(None, &mut |key| {
        ids.push((key.name, key.id));
        if ids.len() < 1_000 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    let owner = |(tenant, region): (&'static Tenant, &RegionProgress)| {
        let key = ids.iter().find(|(name, _)| name == tenant.key).map_or(tenant.key, |(_, id)| id);
        let [key, organisation, workspace, app, region] =
            [key, tenant.organisation, tenant.workspace, tenant.app, &region.region].map(Into::into);
        (tenant, Facets { key, organisation, workspace, app, region, ..Facets::default() })
    };
    TENANTS.iter().zip(regions.iter().cycle()).map(owner).collect()
}

/// An endpoint's share of its model, by the inverse of its price.
fn share_of_model(catalog: &Catalog, offer: Offer<'_>) -> f64 {
    let weight = |offer: Offer<'_>| 1.0 / (offer.prices.blended() + 0.01);
    let use_of_market = match catalog.models.get(&*offer.endpoint.model).map(|model| model.market).unwrap_or_default() {
        Market::Chat => 1.0,
        Market::Embeddings | Market::Rerank => 0.3,
        Market::Unlisted => 0.0,
    };
    use_of_market * weight(offer) / catalog.offers_of(&offer.endpoint.model).map(weight).sum::<f64>()
}

/// The share of a day's use that has happened this long after midnight. The peak is at 14:00.
fn part_of_day(millis: u64) -> f64 {
    let wave = |time: f64| time + 0.55 / std::f64::consts::TAU * ((time - 14.0 / 24.0) * std::f64::consts::TAU).sin();
    wave(millis as f64 / DAY_MS as f64) - wave(0.0)
}

/// From 0 to below 1, and always the same for the same arguments.
fn noise(names: &[&str], number: u64) -> f64 {
    let bytes = names.iter().flat_map(|name| name.bytes().chain([0]));
    // FNV-1a, then the finalizer of SplitMix64.
    let hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    let mix = |hash: u64, shift: u32, factor: u64| (hash ^ hash >> shift).wrapping_mul(factor);
    let hash = mix(mix(hash ^ number.wrapping_mul(0x9e37_79b9_7f4a_7c15), 30, 0xbf58_476d_1ce4_e5b9), 27, 0x94d0_49bb_1331_11eb);
    ((hash ^ hash >> 31) >> 11) as f64 / (1_u64 << 53) as f64
}

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;
const HISTORY_DAYS: u64 = 396;

//! The health table of `GET /admin/v1/health`.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_admin::read::{ByWindow, CredentialRow, HealthRow, HealthTable, ProviderHealth, RejectionRow};
use tidegate_health::record::{newest_minute, provider_id, watched_id};
use tidegate_proto::{region_verdict, state_reason};
use tidegate_routing::{EndpointId, Log8, ObservedState, RegionVerdict, Timestamp};

use super::Fleet;
use super::configured::ConfiguredFleet;
use super::digest::state_at;
use crate::log::state::{Health, UptimeCounts};

impl Fleet {
    /// The table: every endpoint that is used, was used in the last 90 days, or is drained.
    pub fn table(&self, agreed: &Health, configured: &ConfiguredFleet, now: Timestamp) -> HealthTable {
        let mut rows = Vec::new();
        let now_ms = self.agreed.now_ms(now);
        let row = |id, region: &str| row(id, region, agreed, configured, now_ms);
        let mut shown: BTreeSet<(EndpointId, &str)> = BTreeSet::new();
        for (id, state) in &self.endpoints {
            let published = state.published();
            let mut row = row(*id, &self.region);
            shown.insert((*id, &self.region));
            row.state = state.status.state;
            row.reason = state.status.reason;
            row.outage_ms = state.status.down_since.map(|since| self.observed_at.saturating_sub(since) * 1_000);
            row.host_answers = state.host_answers;
            row.verdict = state.status.verdict();
            row.rule = if published.samples > 0 { "this region".into() } else { row.rule };
            row.success = (published.samples > 0).then(|| f64::from(published.success_permille) / 1_000.0);
            row.samples = published.samples;
            row.reporters = published.reporters;
            row.confidence = state.recent.confidence;
            row.rate_limited = f64::from(published.rate_limited_permille) / 1_000.0;
            let [first_token, speed] = state.half_hour();
            row.first_token_p50_ms = first_token.map(|(all, _)| all.p50);
            row.first_token_p95_ms = first_token.map(|(_, p95)| p95);
            row.tokens_per_second_p50 = speed.map(|(all, _)| all.p50);
            rows.push(row);
        }
        for (region, cell, at) in agreed.cells().filter(|(region, _, _)| *region != self.region) {
            let mut row = row(EndpointId(cell.endpoint), region);
            shown.insert((EndpointId(cell.endpoint), region));
            row.age_ms = now_ms.saturating_sub(at);
            row.state = state_at(cell, row.age_ms);
            row.reason = state_reason(cell.reason).filter(|_| row.state != ObservedState::Unknown);
            let value = |byte: u32| Log8(u8::try_from(byte).unwrap_or(0)).value();
            row.verdict = region_verdict(cell.verdict);
            row.rule = "agreed".into();
            row.success = (cell.samples > 0).then(|| f64::from(cell.success_permille) / 1_000.0);
            row.samples = cell.samples;
            row.reporters = cell.reporters;
            row.confidence = f64::from(cell.confidence) / 100.0;
            row.rate_limited = f64::from(cell.rate_limited_permille) / 1_000.0;
            row.first_token_p50_ms = value(cell.first_token_p50);
            row.first_token_p95_ms = value(cell.first_token_p95);
            row.tokens_per_second_p50 = value(cell.speed_p50);
            rows.push(row);
        }
        let drained = configured.iter().filter(|(_, endpoint)| endpoint.drained).map(|(id, _)| (id, self.region.as_str()));
        let remembered = agreed.with_history().filter(|(id, _)| configured.get(*id).is_some());
        for (id, region) in drained.chain(remembered) {
            if shown.insert((id, region)) {
                let is_drained = region == self.region && configured.get(id).is_some_and(|endpoint| endpoint.drained);
                let state = if is_drained { ObservedState::Drained } else { ObservedState::Unknown };
                rows.push(HealthRow { state, ..row(id, region) });
            }
        }
        for (reach, _) in self.reaches(agreed, now).filter(|(_, is_heard)| *is_heard) {
            rows.iter_mut().filter(|row| row.region == reach.region).for_each(|row| row.explain(&reach.diagnoses));
        }
        rows.sort_by(|a, b| (&a.provider, &a.endpoint, &a.region).cmp(&(&b.provider, &b.endpoint, &b.region)));
        HealthTable {
            providers: providers(&rows, agreed, now_ms),
            regions: self.region_rows(agreed, configured, now),
            region: self.region.clone(),
            active_edges: self.edges.active,
            suspect_edges: self.edges.suspects,
            concludes: self.concludes,
            leader_time_ms: agreed.leader_time_ms(),
            rows,
            credentials_out: self.credentials_out(),
            rejections: self.rejections(configured),
            quality: Default::default(),
        }
    }

    fn credentials_out(&self) -> Vec<CredentialRow> {
        let mut edges: BTreeMap<(&str, &str, &str), u32> = BTreeMap::new();
        for out in self.edges.known.values().flat_map(|edge| &edge.credentials_out) {
            *edges.entry((&out.provider, &out.credential, &out.reason)).or_default() += 1;
        }
        let row = |((provider, credential, reason), edges): ((&str, &str, &str), u32)| CredentialRow {
            provider: provider.to_owned(),
            credential: credential.to_owned(),
            reason: reason.to_owned(),
            edges,
        };
        edges.into_iter().map(row).collect()
    }

    fn rejections(&self, configured: &ConfiguredFleet) -> Vec<RejectionRow> {
        let mut edges: BTreeMap<(u64, &str, bool), u32> = BTreeMap::new();
        for rejection in self.edges.known.values().flat_map(|edge| &edge.rejections) {
            *edges.entry((rejection.endpoint, &rejection.field, rejection.left_out)).or_default() += 1;
        }
        let row = |((endpoint, field, left_out), edges): ((u64, &str, bool), u32)| {
            let (endpoint, provider) = named(EndpointId(endpoint), configured);
            RejectionRow { provider, endpoint, field: field.to_owned(), left_out, edges }
        };
        let mut rows: Vec<RejectionRow> = edges.into_iter().map(row).collect();
        rows.sort();
        rows
    }
}

/// Name and provider of an endpoint, or its id where it is no longer declared.
fn named(id: EndpointId, configured: &ConfiguredFleet) -> (String, Option<String>) {
    match configured.get(id) {
        Some(endpoint) => (endpoint.name.clone(), Some(endpoint.provider.clone())),
        None => (format!("{:016x}", id.0), None),
    }
}

fn row(id: EndpointId, region: &str, agreed: &Health, configured: &ConfiguredFleet, now_ms: u64) -> HealthRow {
    let (endpoint, provider) = named(id, configured);
    let counts = agreed.windows(id, provider.as_deref(), region, now_ms);
    let hours = hours(id, provider.as_deref(), region, agreed, now_ms);
    let [five, half, day, month] = counts.map(|counts| (counts.uptime(), counts.success(LEAST_ATTEMPTS)));
    HealthRow {
        endpoint,
        provider,
        region: region.to_owned(),
        state: ObservedState::Unknown,
        reason: None,
        cause: None,
        evidence: None,
        outage_ms: None,
        host_answers: None,
        verdict: RegionVerdict::Healthy,
        rule: "no evidence".into(),
        success: None,
        samples: 0,
        reporters: 0,
        confidence: 0.0,
        rate_limited: 0.0,
        first_token_p50_ms: None,
        first_token_p95_ms: None,
        tokens_per_second_p50: None,
        age_ms: 0,
        uptime_5m: five.0,
        uptime_30m: half.0,
        uptime_1d: day.0,
        uptime_30d: month.0,
        success_5m: five.1,
        success_30m: half.1,
        success_1d: day.1,
        success_30d: month.1,
        coverage: ByWindow::uptime_and_coverage(&counts, newest_minute(now_ms / 1_000)).1,
        hours,
    }
}

fn providers(rows: &[HealthRow], agreed: &Health, now_ms: u64) -> Vec<ProviderHealth> {
    let places: BTreeSet<(&str, &str)> = rows.iter().filter_map(|row| Some((row.provider.as_deref()?, &*row.region))).collect();
    let health = |(provider, region): (&str, &str)| {
        let id = provider_id(provider);
        let counts = agreed.windows(id, Some(provider), region, now_ms);
        let (uptime, coverage) = ByWindow::uptime_and_coverage(&counts, newest_minute(now_ms / 1_000));
        ProviderHealth {
            provider: provider.to_owned(),
            region: region.to_owned(),
            uptime,
            coverage,
            hours: hours(id, Some(provider), region, agreed, now_ms),
        }
    };
    places.into_iter().map(health).collect()
}

fn hours(id: EndpointId, provider: Option<&str>, region: &str, agreed: &Health, now_ms: u64) -> Vec<Option<f64>> {
    let first = (now_ms / 3_600_000).saturating_sub(23);
    let [known, watched] = [Some(id), provider.map(watched_id)].map(|id| id.map(|id| agreed.hours(id, region, first)).unwrap_or_default());
    let at = |all: &[(u64, UptimeCounts)], hour| all.iter().find(|(of, _)| *of == hour).map(|(_, counts)| *counts).unwrap_or_default();
    (first..=now_ms / 3_600_000).map(|hour| at(&known, hour).watched_for(at(&watched, hour)).uptime()).collect()
}

/// As in the reference: a ratio of fewer than about a hundred attempts says little.
const LEAST_ATTEMPTS: u64 = 100;

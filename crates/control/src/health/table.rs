//! The health table of `GET /admin/v1/health`.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_admin::read::{
    ByWindow, CredentialRow, HealthRow, HealthTable, ProviderHealth, RegionFault, RegionRow, RegionState, RejectionRow,
};
use tidegate_health::mesh::AgreedHealth;
use tidegate_health::record::{UptimeCounts, newest_minute, provider_id, watched_id};
use tidegate_health::region::{ConfiguredFleet, Fleet, state_at};
use tidegate_proto::v1::RegionReach;
use tidegate_proto::{region_verdict, state_reason};
use tidegate_routing::{EndpointId, Log8, ObservedState, RegionVerdict, Timestamp};

/// The table: every endpoint that is used, was used in the last 90 days, or is drained.
pub(super) fn table(fleet: &Fleet, agreed: &AgreedHealth, configured: &ConfiguredFleet, now: Timestamp) -> HealthTable {
    let mut rows = Vec::new();
    let now_ms = fleet.leader_now_ms(now);
    let row = |id, region: &str| row(id, region, agreed, configured, now_ms);
    let mut shown: BTreeSet<(EndpointId, &str)> = BTreeSet::new();
    for seen in fleet.seen() {
        let published = seen.published;
        let mut row = row(seen.id, fleet.region());
        shown.insert((seen.id, fleet.region()));
        row.state = seen.status.state;
        row.reason = seen.status.reason;
        row.outage_ms = seen.outage_ms;
        row.host_answers = seen.host_answers;
        row.verdict = seen.status.verdict();
        row.rule = if published.samples > 0 { "this region".into() } else { row.rule };
        row.success = (published.samples > 0).then(|| f64::from(published.success_permille) / 1_000.0);
        row.samples = published.samples;
        row.reporters = published.reporters;
        row.confidence = seen.confidence;
        row.rate_limited = f64::from(published.rate_limited_permille) / 1_000.0;
        row.first_token_p50_ms = seen.first_token.map(|(all, _)| all.p50);
        row.first_token_p95_ms = seen.first_token.map(|(_, p95)| p95);
        row.tokens_per_second_p50 = seen.speed.map(|(all, _)| all.p50);
        rows.push(row);
    }
    for (region, cell, at) in agreed.cells().filter(|(region, _, _)| *region != fleet.region()) {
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
    let drained = configured.iter().filter(|(_, endpoint)| endpoint.drained).map(|(id, _)| (id, fleet.region()));
    let remembered = agreed.with_history().filter(|(id, _)| configured.get(*id).is_some());
    for (id, region) in drained.chain(remembered) {
        if shown.insert((id, region)) {
            let is_drained = region == fleet.region() && configured.get(id).is_some_and(|endpoint| endpoint.drained);
            let state = if is_drained { ObservedState::Drained } else { ObservedState::Unknown };
            rows.push(HealthRow { state, ..row(id, region) });
        }
    }
    for (reach, _) in fleet.reaches(agreed, now).filter(|(_, is_heard)| *is_heard) {
        rows.iter_mut().filter(|row| row.region == reach.region).for_each(|row| row.explain(&reach.diagnoses));
    }
    rows.sort_by(|a, b| (&a.provider, &a.endpoint, &a.region).cmp(&(&b.provider, &b.endpoint, &b.region)));
    let (active_edges, suspect_edges) = fleet.edges();
    HealthTable {
        providers: providers(&rows, agreed, now_ms),
        regions: region_rows(fleet, agreed, configured, now),
        region: fleet.region().to_owned(),
        active_edges,
        suspect_edges,
        concludes: fleet.concludes(),
        leader_time_ms: agreed.leader_time_ms(),
        rows,
        credentials_out: credentials_out(fleet),
        rejections: rejections(fleet, configured),
        quality: Default::default(),
    }
}

fn region_rows(fleet: &Fleet, agreed: &AgreedHealth, configured: &ConfiguredFleet, now: Timestamp) -> Vec<RegionRow> {
    let row = |(reach, is_heard): (&RegionReach, bool)| RegionRow {
        region: reach.region.clone(),
        state: match reach {
            _ if configured.is_drained(&reach.region) => RegionState::Drained,
            RegionReach { has_edges: true, withdrawn: true, .. } if is_heard => RegionState::Withdrawn,
            RegionReach { has_edges: true, .. } if is_heard => RegionState::Serving,
            _ => RegionState::Silent,
        },
        fault: RegionFault::of(&reach.diagnoses).filter(|_| is_heard),
    };
    fleet.reaches(agreed, now).map(row).collect()
}

fn credentials_out(fleet: &Fleet) -> Vec<CredentialRow> {
    let mut edges: BTreeMap<(&str, &str, &str), u32> = BTreeMap::new();
    for out in fleet.credentials_out() {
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

fn rejections(fleet: &Fleet, configured: &ConfiguredFleet) -> Vec<RejectionRow> {
    let mut edges: BTreeMap<(u64, &str, bool), u32> = BTreeMap::new();
    for rejection in fleet.rejections() {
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

/// Name and provider of an endpoint, or its id where it is no longer declared.
fn named(id: EndpointId, configured: &ConfiguredFleet) -> (String, Option<String>) {
    match configured.get(id) {
        Some(endpoint) => (endpoint.name.clone(), Some(endpoint.provider.clone())),
        None => (format!("{:016x}", id.0), None),
    }
}

fn row(id: EndpointId, region: &str, agreed: &AgreedHealth, configured: &ConfiguredFleet, now_ms: u64) -> HealthRow {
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

fn providers(rows: &[HealthRow], agreed: &AgreedHealth, now_ms: u64) -> Vec<ProviderHealth> {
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

fn hours(id: EndpointId, provider: Option<&str>, region: &str, agreed: &AgreedHealth, now_ms: u64) -> Vec<Option<f64>> {
    let first = (now_ms / 3_600_000).saturating_sub(23);
    let [known, watched] = [Some(id), provider.map(watched_id)].map(|id| id.map(|id| agreed.hours(id, region, first)).unwrap_or_default());
    let at = |all: &[(u64, UptimeCounts)], hour| all.iter().find(|(of, _)| *of == hour).map(|(_, counts)| *counts).unwrap_or_default();
    (first..=now_ms / 3_600_000).map(|hour| at(&known, hour).watched_for(at(&watched, hour)).uptime()).collect()
}

/// As in the reference: a ratio of fewer than about a hundred attempts says little.
const LEAST_ATTEMPTS: u64 = 100;

#[cfg(test)]
mod tests {
    use tidegate_health::region::ConfiguredEndpoint;
    use tidegate_proto::v1::{FieldRejection, HealthReport, ReportCell};

    use super::*;

    const ACME: &str = "acme-model";

    fn shown(fleet: &Fleet, drained: bool) -> HealthTable {
        let endpoint = ConfiguredEndpoint { domain: 0, name: ACME.to_owned(), provider: "acme".to_owned(), drained };
        table(fleet, &AgreedHealth::default(), &ConfiguredFleet::from_iter([endpoint]), Timestamp(0))
    }

    #[test]
    fn an_unused_endpoint_has_a_row_only_if_it_is_drained() {
        let fleet = Fleet::new("eu", 1, 1);
        assert!(shown(&fleet, false).rows.is_empty());
        assert_eq!(shown(&fleet, true).rows[0].state, ObservedState::Drained);
    }

    #[test]
    fn an_endpoint_that_is_no_longer_declared_is_shown_by_its_id() {
        let mut fleet = Fleet::new("eu", 1, 1);
        let cells = vec![ReportCell { endpoint: 0xabc, ok: 1, ..ReportCell::default() }];
        fleet.take_report("edge-0", HealthReport { seq: 1, cells, ..HealthReport::default() }, 0, Timestamp(0));
        let row = &shown(&fleet, false).rows[0];
        assert_eq!((row.endpoint.as_str(), &*row.rule), ("0000000000000abc", "no evidence"));
    }

    #[test]
    fn rejected_fields_are_shown_with_how_many_edges_learnt_of_them() {
        let mut fleet = Fleet::new("eu", 1, 1);
        let report = |seq, endpoints: &[u64]| {
            let rejection = |&endpoint: &u64| FieldRejection { endpoint, field: "store".to_owned(), left_out: true };
            HealthReport { seq, rejections: endpoints.iter().map(rejection).collect(), ..HealthReport::default() }
        };
        let acme = EndpointId::of(ACME).0;
        fleet.take_report("edge-0", report(1, &[acme]), 0, Timestamp(0));
        fleet.take_report("edge-1", report(1, &[acme, 0xabc]), 0, Timestamp(0));
        let rows =
            |fleet: &Fleet| shown(fleet, false).rejections.into_iter().map(|row| (row.endpoint, row.field, row.edges)).collect::<Vec<_>>();
        let row = |endpoint: &str, edges| (endpoint.to_owned(), "store".to_owned(), edges);
        assert_eq!(rows(&fleet), [row("0000000000000abc", 1), row(ACME, 2)]);

        fleet.take_report("edge-1", report(2, &[]), 0, Timestamp(0));
        assert_eq!(rows(&fleet), [row(ACME, 1)], "forgotten with the edge's lesson");
    }
}

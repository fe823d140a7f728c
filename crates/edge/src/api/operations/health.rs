//! The health of endpoints as this edge sees it, in the shape in which a control node reports a region.

use tidegate_admin::read::{
    CredentialRow, Health, HealthRow, HealthTable, OverrideEntry, ProviderHealth, QualityTable, RegionFault, RegionRow, RejectionRow,
};
use tidegate_health::record::provider_id;
use tidegate_proto::Kind;
use tidegate_proto::v1::Override;
use tidegate_routing::{BreakerState, EndpointIndex, ObservedState, RegionVerdict, Timestamp};

use crate::active_config::state::RoutingState;
use crate::shared::Shared;

pub(super) fn health(shared: &Shared) -> Health {
    let state = shared.state.load_full();
    let now = Timestamp(shared.clock.micros());
    let endpoints = (0..).map(EndpointIndex::new).take(state.targets().len());
    let mut rows: Vec<HealthRow> = endpoints.map(|index| row(shared, &state, index, now)).collect();
    let diagnoses = shared.health.uptime.diagnoses();
    rows.iter_mut().for_each(|row| row.explain(&diagnoses));
    rows.sort_by(|a, b| (&a.provider, &a.endpoint).cmp(&(&b.provider, &b.endpoint)));
    let credentials_out = state.credentials_out(now).map(|out| CredentialRow {
        provider: out.provider.to_owned(),
        credential: out.credential.to_owned(),
        reason: out.reason.as_str().to_owned(),
        edges: 1,
    });
    let rejections =
        shared.health.learned_quirks.current(shared.clock.unix_seconds()).into_iter().map(|(endpoint, rejection)| RejectionRow {
            provider: rows.iter().find(|row| *row.endpoint == *endpoint).and_then(|row| row.provider.clone()),
            endpoint: endpoint.to_string(),
            field: rejection.field.to_owned(),
            left_out: rejection.left_out,
            edges: 1,
        });
    let providers = rows.chunk_by(|a, b| a.provider == b.provider).filter_map(|same| same[0].provider.clone()).map(|provider| {
        let (uptime, coverage) = shared.uptime_and_coverage(provider_id(&provider), &provider);
        ProviderHealth { provider, region: shared.region.to_string(), uptime, coverage, hours: Vec::new() }
    });
    let table = HealthTable {
        providers: providers.collect(),
        regions: vec![RegionRow { region: shared.region.to_string(), state: shared.region_state(), fault: RegionFault::of(&diagnoses) }],
        region: shared.region.to_string(),
        active_edges: 1,
        suspect_edges: 0,
        concludes: true,
        leader_time_ms: 0,
        credentials_out: credentials_out.collect(),
        rejections: rejections.collect(),
        quality: quality_table(shared, &state),
        rows,
    };
    Health { table, overrides: state.config.overrides.iter().map(override_entry).collect() }
}

/// The findings that this edge acts on, and its own samples. An edge of a mesh leaves the history of findings to its control nodes.
pub(in crate::api) fn quality_table(shared: &Shared, state: &RoutingState) -> QualityTable {
    let steering = shared.health.quality.steering();
    let own = shared.health.quality.own();
    let ended = own.findings().filter(|finding| finding.ended_ms.is_some() && shared.config.control.is_none());
    let names = |id| {
        let target = state.target(state.endpoint_by_id(id)?);
        Some((target.name.to_string(), target.provider.info.slug.to_string()))
    };
    QualityTable::of(steering.directives.findings.iter().chain(ended), own.valid_responses(), names)
}

fn row(shared: &Shared, state: &RoutingState, index: EndpointIndex, now: Timestamp) -> HealthRow {
    let target = state.target(index);
    let view = state.health.endpoint_view(index, now);
    let id = state.endpoint(index).id();
    let observed = shared.uptime().status(id);
    let (uptime, coverage) = shared.uptime_and_coverage(id, &target.provider.info.slug);
    let [success_5m, success_30m, success_1d, success_30d] = view.succeeded.map(|percent| percent.map(|percent| percent / 100.0));
    HealthRow {
        endpoint: target.name.to_string(),
        provider: Some(target.provider.info.slug.to_string()),
        region: shared.region.to_string(),
        state: observed.state,
        reason: observed.reason,
        cause: None,
        evidence: None,
        outage_ms: observed.down_since.map(|since| shared.clock.unix_millis().saturating_sub(since * 1_000)),
        host_answers: None,
        verdict: match view.breaker {
            BreakerState::Open { .. } => RegionVerdict::Ejected,
            BreakerState::HalfOpen => RegionVerdict::Probing,
            BreakerState::Closed if observed.state == ObservedState::Degraded => RegionVerdict::Degraded,
            BreakerState::Closed => RegionVerdict::Healthy,
        },
        rule: "this edge".into(),
        success: None,
        samples: 0,
        reporters: 0,
        confidence: 0.0,
        rate_limited: 0.0,
        first_token_p50_ms: view.latency_30m.map(|seconds| seconds.p50 * 1e3),
        // An edge keeps p90 and p99 instead.
        first_token_p95_ms: None,
        tokens_per_second_p50: view.throughput_30m.map(|speed| speed.p50),
        age_ms: 0,
        uptime_5m: uptime.last_5m,
        uptime_30m: uptime.last_30m,
        uptime_1d: uptime.last_1d,
        uptime_30d: uptime.last_30d,
        coverage,
        success_5m,
        success_30m,
        success_1d,
        success_30d,
        hours: Vec::new(),
    }
}

fn override_entry(value: &Override) -> OverrideEntry {
    let target = value.target.clone().unwrap_or_default();
    let at = if value.region.is_empty() { "" } else { "@" };
    let name = format!("{}/{}{at}{}", target.kind, target.name, value.region);
    OverrideEntry { kind: Kind::Override.as_str().to_owned(), name, revision: None, spec: value.into() }
}

//! Gauges that are computed at scrape time: the current health of each endpoint, and counts of what is open.
//!
//! All of them belong to this collector: a registry asks its collectors in any order, so a gauge of another collector could still show its value
//! from the scrape before.

mod series;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use tidegate_admin::read::{ProviderState, Unusable};
use tidegate_health::record::{PROVIDER_STATES, provider_id};
use tidegate_routing::{BreakerState, EndpointIndex, StateReason, Timestamp};

use crate::api::health_figures::{Figures, in_seconds};
use crate::shared::Shared;
use crate::worker::Workers;
use series::{Family, Kind, Series};

/// A collector that makes its series from the state in use.
pub(crate) struct ScrapedGauges {
    shared: Weak<Shared>,
    workers: Weak<Workers>,
    descriptions: Vec<Desc>,
}

impl ScrapedGauges {
    pub(crate) fn new(shared: &Arc<Shared>, workers: &Arc<Workers>) -> prometheus::Result<Self> {
        let descriptions = FAMILIES.iter().map(|family| family.description()).collect::<prometheus::Result<_>>()?;
        Ok(Self { shared: Arc::downgrade(shared), workers: Arc::downgrade(workers), descriptions })
    }
}

impl Collector for ScrapedGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Some(shared) = self.shared.upgrade() else { return Vec::new() };
        let mut all = of_endpoints(&shared);
        all.extend(of_providers(&shared));
        all.extend(of_the_edge(&shared, self.workers.upgrade().as_deref()));
        all.into_iter().filter_map(Series::shown).collect()
    }
}

/// What is open, rejected and old.
fn of_the_edge(shared: &Shared, workers: Option<&Workers>) -> [Series; 10] {
    let state = shared.state.load();
    let now = Timestamp(shared.clock.micros());
    let mut state_age = Series::of(&STATE_AGE);
    let ages = [
        ("keys", shared.access.contact.age(now.0)),
        ("snapshot", shared.link.routed.age(now.0)),
        ("health", shared.health.region.age(now)),
    ];
    for (kind, age) in ages {
        if let Some(age) = age {
            state_age.add([kind], age.as_secs_f64());
        }
    }
    let mut credentials_out = Series::of(&CREDENTIAL_OUT);
    for out in state.credentials_out(now) {
        credentials_out.add([out.credential, out.provider, out.reason.as_str()], 1.0);
    }
    let mut token_seconds = Series::of(&TOKEN_SECONDS);
    for (provider, identity) in &state.identities {
        let expires_at = identity.latest().map_or(0, |token| token.expires_at);
        if expires_at != u64::MAX {
            token_seconds.add([provider.as_str()], expires_at.saturating_sub(shared.clock.unix_seconds()) as f64);
        }
    }
    let today = shared.clock.unix_seconds() as f64;
    let [mut prices_age, mut retires_in] = [&PRICES_AGE, &RETIRES_IN].map(Series::of);
    for (provider, updated) in state.config.providers.iter().filter_map(|provider| Some((provider, provider.prices_updated?))) {
        prices_age.add([provider.info.slug.as_str()], today - updated as f64);
    }
    for (model, retires) in state.models().iter().filter_map(|model| Some((model, model.config.retires?))) {
        retires_in.add([model.slug.as_ref()], retires as f64 - today);
    }
    let [mut replicas, mut queued] = [&REPLICAS, &QUEUED].map(Series::of);
    for (slug, server) in
        state.servers.iter().filter_map(|(slug, provider)| Some((slug.as_str(), &provider.server.as_ref()?.found.replicas)))
    {
        let all = server.all.load();
        let down = all.iter().filter(|replica| replica.is_down.load(Ordering::Relaxed)).count();
        replicas.add([slug, "up"], (all.len() - down) as f64);
        replicas.add([slug, "down"], down as f64);
        queued.add([slug], f64::from(server.queued()));
    }
    let alone = |family, count: usize| {
        let mut series = Series::of(family);
        series.add([], count as f64);
        series
    };
    [
        state_age,
        credentials_out,
        token_seconds,
        prices_age,
        retires_in,
        replicas,
        queued,
        alone(&REQUESTS_ACTIVE, shared.load.in_flight.load(Ordering::Relaxed)),
        alone(&CONNECTIONS, shared.load.connections.open()),
        alone(&IDLE_UPSTREAMS, workers.map_or(0, Workers::idle_upstreams)),
    ]
}

fn of_endpoints(shared: &Shared) -> Vec<Series> {
    let state = shared.state.load();
    let now = Timestamp(shared.clock.micros());
    let region = shared.region.as_ref();
    let [mut breaker, mut in_flight, mut limit, mut blocked, mut learnt] =
        [&BREAKER, &IN_FLIGHT, &LIMIT, &BLOCKED, &LEARNT].map(Series::of);
    let [mut up, mut uptime, mut success, mut state_seconds, mut first_token, mut disagreement] =
        [&UP, &UPTIME, &SUCCESS, &STATE_SECONDS, &FIRST_TOKEN, &DISAGREEMENT].map(Series::of);
    let [mut present, mut coverage] = [&STATE, &COVERAGE].map(Series::of);
    let unusable = shared.unusable(&state);
    let learned_quirks = shared.health.learned_quirks.counts(shared.clock.unix_seconds());
    shared.uptime().update(state.routing(), |endpoint, taken| shared.count_probes(&state, endpoint, taken));
    let count = u32::try_from(state.snapshot.endpoints().len()).unwrap_or(u32::MAX);
    for index in (0..count).map(EndpointIndex::new) {
        let view = state.health.endpoint_view(index, now);
        let target = state.target(index);
        let provider = target.provider.info.slug.as_str();
        let endpoint = target.name.as_ref();
        let of_breaker = match view.breaker {
            BreakerState::Closed => 0.0,
            BreakerState::HalfOpen => 1.0,
            BreakerState::Open { .. } => 2.0,
        };
        breaker.add([endpoint, provider], of_breaker);
        in_flight.add([endpoint, provider], view.in_flight.into());
        limit.add([endpoint, provider], state.endpoint(index).max_concurrency.map_or(f64::INFINITY, f64::from));
        blocked.add([endpoint, provider], f64::from(u8::from(view.blocked_until.is_some_and(|until| until > now))));
        if let Some((_, count)) = learned_quirks.iter().find(|(id, _)| *id == target.id) {
            learnt.add([endpoint, provider], *count as f64);
        }
        let id = state.endpoint(index).id();
        let observed = shared.uptime().status(id);
        if let Some(gauge) = observed.state.gauge() {
            up.add([endpoint, provider, region], gauge);
        }
        let shown = ProviderState::of(observed.state, Unusable::state_of(&unusable, provider, endpoint, region));
        if shown.is_in_use() {
            present.add([endpoint, provider, StateReason::label(observed.reason), region, shown.label()], 1.0);
        }
        for (state, seconds) in shared.uptime().times(id).seconds() {
            state_seconds.add([endpoint, provider, region, state.label()], seconds);
        }
        if let Some((own, of_region)) = view.failure_ratio.zip(shared.health.region.failure_ratio(id, now)) {
            disagreement.add([endpoint], (own - of_region).abs());
        }
        let agreed = shared.health.region.summaries(id, provider).into_iter().find(|one| one.region == region);
        let (up_share, known_share) = shared.uptime_and_coverage(id, provider);
        let figures = Figures::agreed(agreed.as_slice(), state.snapshot.settings().uptime_min_requests).or_own(&view, up_share);
        let succeeded = figures.success.map(|percent| Some(percent? / 100.0)).into();
        for (series, shares) in [(&mut uptime, up_share), (&mut coverage, known_share), (&mut success, succeeded)] {
            shares.known().for_each(|(window, share)| series.add([endpoint, provider, region, window.label()], share));
        }
        let latency = agreed.and_then(|agreed| agreed.first_token?.whole).map(|all| in_seconds(&all)).or(view.latency_30m);
        if let Some(latency) = latency {
            for (quantile, seconds) in [("0.5", latency.p50), ("0.9", latency.p90), ("0.99", latency.p99)] {
                first_token.add([endpoint, provider, quantile, region], seconds);
            }
        }
    }
    vec![breaker, in_flight, limit, blocked, learnt, up, present, uptime, coverage, success, state_seconds, first_token, disagreement]
}

fn of_providers(shared: &Shared) -> [Series; 3] {
    let [mut uptime, mut coverage, mut time] = [&OVERALL_UPTIME, &OVERALL_COVERAGE, &OVERALL_SECONDS].map(Series::of);
    for provider in shared.state.load().snapshot.providers() {
        let id = provider_id(provider.slug());
        let slug = provider.slug();
        let region = &*shared.region;
        let (up_share, known_share) = shared.uptime_and_coverage(id, slug);
        for (series, shares) in [(&mut uptime, up_share), (&mut coverage, known_share)] {
            shares.known().for_each(|(window, share)| series.add([slug, region, window.label()], share));
        }
        for (state, seconds) in shared.uptime().times(id).seconds().filter(|(state, _)| PROVIDER_STATES.contains(state)) {
            time.add([slug, region, state.label()], seconds);
        }
    }
    [uptime, coverage, time]
}

const fn gauge(name: &'static str, labels: &'static [&'static str]) -> Family {
    Family { name, labels, kind: Kind::Gauge }
}

const ENDPOINT: &[&str] = &["endpoint", "provider"];

const BREAKER: Family = gauge("tidegate_edge_breaker_state", ENDPOINT);
const IN_FLIGHT: Family = gauge("tidegate_edge_endpoint_in_flight", ENDPOINT);
const LIMIT: Family = gauge("tidegate_edge_endpoint_limit", ENDPOINT);
const BLOCKED: Family = gauge("tidegate_edge_endpoint_blocked", ENDPOINT);
const LEARNT: Family = gauge("tidegate_edge_learnt_refusals", ENDPOINT);
const UP: Family = gauge("tidegate_provider_up", &["endpoint", "provider", "region"]);
const STATE: Family = gauge("tidegate_provider_state", &["endpoint", "provider", "reason", "region", "state"]);
const UPTIME: Family = gauge("tidegate_provider_uptime_ratio", &["endpoint", "provider", "region", "window"]);
const COVERAGE: Family = gauge("tidegate_provider_coverage_ratio", &["endpoint", "provider", "region", "window"]);
const OVERALL_UPTIME: Family = gauge("tidegate_provider_overall_uptime_ratio", &["provider", "region", "window"]);
const OVERALL_COVERAGE: Family = gauge("tidegate_provider_overall_coverage_ratio", &["provider", "region", "window"]);
const OVERALL_SECONDS: Family =
    Family { name: "tidegate_provider_overall_seconds_total", labels: &["provider", "region", "state"], kind: Kind::Counter };
const SUCCESS: Family = gauge("tidegate_provider_success_ratio", &["endpoint", "provider", "region", "window"]);
const STATE_SECONDS: Family =
    Family { name: "tidegate_provider_state_seconds_total", labels: &["endpoint", "provider", "region", "state"], kind: Kind::Counter };
const FIRST_TOKEN: Family = gauge("tidegate_provider_first_token_seconds", &["endpoint", "provider", "quantile", "region"]);
const DISAGREEMENT: Family = gauge("tidegate_verdict_disagreement", &["endpoint"]);
const STATE_AGE: Family = gauge("tidegate_state_age_seconds", &["kind"]);
const CREDENTIAL_OUT: Family = gauge("tidegate_edge_credential_out", &["credential", "provider", "reason"]);
const PRICES_AGE: Family = gauge("tidegate_edge_prices_age_seconds", &["provider"]);
const RETIRES_IN: Family = gauge("tidegate_edge_model_remaining_seconds", &["model"]);
const REPLICAS: Family = gauge("tidegate_edge_server_replicas", &["provider", "state"]);
const QUEUED: Family = gauge("tidegate_edge_server_queued_requests", &["provider"]);
const TOKEN_SECONDS: Family = gauge("tidegate_edge_token_remaining_seconds", &["provider"]);
const REQUESTS_ACTIVE: Family = gauge("tidegate_edge_requests_active", &[]);
const CONNECTIONS: Family = gauge("tidegate_edge_connections", &[]);
const IDLE_UPSTREAMS: Family = gauge("tidegate_edge_upstream_connections_idle", &[]);

const FAMILIES: [&Family; 26] = [
    &BREAKER,
    &IN_FLIGHT,
    &LIMIT,
    &BLOCKED,
    &LEARNT,
    &UP,
    &STATE,
    &UPTIME,
    &COVERAGE,
    &OVERALL_UPTIME,
    &OVERALL_COVERAGE,
    &OVERALL_SECONDS,
    &SUCCESS,
    &STATE_SECONDS,
    &FIRST_TOKEN,
    &DISAGREEMENT,
    &STATE_AGE,
    &CREDENTIAL_OUT,
    &TOKEN_SECONDS,
    &REPLICAS,
    &QUEUED,
    &PRICES_AGE,
    &RETIRES_IN,
    &REQUESTS_ACTIVE,
    &CONNECTIONS,
    &IDLE_UPSTREAMS,
];

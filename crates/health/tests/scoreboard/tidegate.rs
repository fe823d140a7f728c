//! Tidegate's edges, standalone or with their regions.
//!
//! The types of `routing` and `uptime` make every decision; this file only replaces sockets, timers and the log.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use tidegate_routing::{
    Affinity, AttemptEnd, AttemptOutcome, AttemptPlan, Check, CredentialSpec, Durations, EndpointIndex, EndpointSpec, FailureRate,
    FailureRates, Health, Intent, MeasuredBy, ModelIndex, ModelSpec, Needs, Next, ObservedState, Paces, Placement, Plan, Preferences,
    Price, Progress, ProviderIndex, ProviderSpec, RegionBreakers, RegionTimes, SelfTest, SelfVerdict, Settings, Sight, Sign, Snapshot,
    SnapshotSpec, Tally, Timestamp, domain_id,
};

use tidegate_health::record::Configured;

use super::clients::{AttemptId, Gateway, time};
use super::providers::{ALPHA, Fault, PROVIDERS, Providers, price, round_trip};
use super::record::Record;
use super::workload::{EDGES, EDGES_PER_REGION, FAULT, REGIONS, Request, Workload};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deployment {
    Mesh,
    Standalone,
}

pub(super) struct Tidegate {
    workload: Workload,
    snapshot: Snapshot,
    edges: Vec<Edge>,
    /// Empty for standalone edges.
    regions: Vec<Region>,
    /// Of each region, or of each standalone edge.
    records: Vec<Record>,
    /// What probes meet.
    providers: Providers,
    running: HashMap<usize, Running>,
}

struct Edge {
    name: String,
    health: Health,
    durations: Durations,
    failure_rates: FailureRates,
    /// The endpoint that last served each conversation here.
    conversations: HashMap<u64, EndpointIndex>,
    /// The end of each attempt of the last 30 s: when, at which provider, and whether it failed.
    recent: VecDeque<(Timestamp, usize, bool)>,
    self_test: SelfTest,
    verdict: SelfVerdict,
}

#[derive(Default)]
struct Region {
    breakers: RegionBreakers,
    /// Whether any was open when the edges last heard.
    had_open: bool,
    /// What it has put into the log as a vendor's outage: ids of endpoints and failure domains.
    outages: Vec<u64>,
    failure_rates: FailureRates,
    failing: Vec<FailureRate>,
    durations: Durations,
    paces: Paces,
    first_tokens: HashMap<EndpointIndex, Vec<Duration>>,
}

struct Running {
    request: Request,
    plan: Plan,
    attempts: Vec<AttemptPlan>,
}

impl Tidegate {
    pub(super) fn new(workload: Workload, fault: Fault, deployment: Deployment) -> Tidegate {
        let snapshot = snapshot(workload, Settings::default());
        let regions = if deployment == Deployment::Mesh { REGIONS } else { 0 };
        Tidegate {
            workload,
            edges: (0..EDGES).map(|number| Edge::new(number, &snapshot)).collect(),
            regions: (0..regions).map(|_| Region::default()).collect(),
            records: (0..if regions == 0 { EDGES } else { REGIONS }).map(|_| Record::default()).collect(),
            providers: Providers::new(workload, fault),
            snapshot,
            running: HashMap::new(),
        }
    }

    /// Decides the states, and tells the edges. A region hears of the others' outages a second later.
    fn record(&mut self, now: Timestamp) {
        let snapshot = &self.snapshot;
        let each = EDGES / self.records.len();
        let logged: Vec<Vec<u64>> = self.regions.iter_mut().map(|region| std::mem::take(&mut region.outages)).collect();
        for (number, (record, edges)) in self.records.iter_mut().zip(self.edges.chunks(each)).enumerate() {
            let scopes = |index| [snapshot.endpoint(index).id().0, edges[0].health.domain_of(index).expect("its domain")];
            let flags = |index| {
                let [endpoint, domain] = scopes(index);
                let mut elsewhere = logged.iter().enumerate().filter(|(other, _)| *other != number).flat_map(|(_, outages)| outages);
                let is_failing = match self.regions.get(number) {
                    Some(region) => {
                        region.failure_rates.is_degraded(domain, endpoint)
                            || scopes(index).iter().any(|scope| region.breakers.has_streak(*scope))
                    }
                    None => edges[0].health.is_failing(index, now),
                };
                Configured {
                    is_failing,
                    is_down_elsewhere: elsewhere.any(|scope| [endpoint, domain].contains(scope)),
                    ..Configured::default()
                }
            };
            let trusted = (number * each..).zip(edges).filter(|(_, edge)| !edge.verdict.suspect).map(|(at, edge)| (at, &edge.health));
            let all = || (0..).map(EndpointIndex::new).take(snapshot.endpoints().len());
            let was_down: Vec<_> = all().filter(|index| record.shown(*index).0 == ObservedState::Down).collect();
            record.update(&trusted.collect::<Vec<_>>(), snapshot, flags, &mut self.providers, now);

            for index in all() {
                let status = record.status(snapshot, index);
                edges.iter().for_each(|edge| edge.health.set_status(index, &status, now));
                let Some(region) = self.regions.get_mut(number) else { continue };
                let [endpoint, domain] = scopes(index);
                if status.state == ObservedState::Down {
                    region.outages.push(if region.breakers.has_streak(domain) { domain } else { endpoint });
                } else if was_down.contains(&index) {
                    scopes(index).into_iter().for_each(|scope| region.breakers.close(scope));
                }
            }
        }
    }
}

impl Edge {
    fn new(number: usize, snapshot: &Snapshot) -> Edge {
        Edge {
            name: format!("edge-{number}"),
            health: Health::new(snapshot, None),
            durations: Durations::default(),
            failure_rates: FailureRates::default(),
            conversations: HashMap::new(),
            recent: VecDeque::new(),
            self_test: SelfTest::default(),
            verdict: SelfVerdict { suspect: false, leave: false },
        }
    }

    /// Attempts and failures at a provider.
    fn counts(&self, provider: usize) -> (f64, f64) {
        let attempts = || self.recent.iter().filter(|(_, at, _)| *at == provider);
        (attempts().count() as f64, attempts().filter(|(_, _, is_failure)| *is_failure).count() as f64)
    }
}

impl Region {
    /// Each edge hears what the region knew 250 ms ago, and reports.
    fn exchange(&mut self, edges: &[Edge], snapshot: &Snapshot, now: Timestamp) {
        let active = edges.iter().filter(|edge| !edge.verdict.suspect).count();
        let open = self.breakers.open();
        if std::mem::replace(&mut self.had_open, !open.is_empty()) || self.had_open {
            edges.iter().for_each(|edge| edge.health.set_region_breakers(snapshot, open, active as u32, now));
        }
        for request in edges.iter().flat_map(|edge| edge.health.take_timed_out()) {
            edges.iter().for_each(|edge| edge.health.add_timed_out(request, now));
        }
        for edge in edges {
            for report in edge.health.take_breaker_reports(snapshot, now).iter().filter(|_| !edge.verdict.suspect) {
                self.breakers.merge(&edge.name, report, active, snapshot.settings(), now);
            }
        }
    }

    fn pool(&mut self, edges: &[Edge], guesses: &BTreeMap<u64, u8>, snapshot: &Snapshot, now: Timestamp) {
        for edge in edges {
            for (index, endpoint) in (0..).map(EndpointIndex::new).zip(snapshot.endpoints()) {
                let Some(new) = edge.health.take_increment(index).filter(|_| !edge.verdict.suspect) else { continue };
                let domain = domain_id(PROVIDERS[provider_of(index)], None);
                self.failure_rates.add(
                    domain,
                    endpoint.id().0,
                    &edge.name,
                    Tally { attempts: new.samples(), loss: new.loss, final_loss: new.final_loss },
                );
                let (ids, round_trip) = (edge.health.ids_of(snapshot, index), edge.health.round_trip(index));
                self.durations.add(ids, &edge.name, &new.timings, round_trip, snapshot.settings(), now);
            }
        }
        self.failing = self.failure_rates.notable(edges.len() as u32, now);
        self.paces = self.durations.paces(guesses, snapshot.settings(), now);
    }

    fn share_baselines(&mut self, edges: &[Edge]) {
        for (endpoint, waits) in &mut self.first_tokens {
            waits.sort();
            let first_token = Some([50, 95].map(|percent| waits[waits.len() * percent / 100].as_secs_f32()));
            edges
                .iter()
                .for_each(|edge| edge.health.set_region_times(*endpoint, RegionTimes { first_token, speed: None, by: MeasuredBy::Region }));
        }
    }
}

/// Each edge compares its failures with those of the region's edges that trust themselves.
fn test_edges(edges: &mut [Edge], now: Timestamp) {
    let trusted = || edges.iter().filter(|edge| !edge.verdict.suspect);
    let suspects = (edges.len() - trusted().count()) as u32;
    let of_region = |provider| {
        let counts: Vec<(f64, f64)> = trusted().map(|edge| edge.counts(provider)).filter(|(samples, _)| *samples > 0.0).collect();
        let region_failed = counts.iter().map(|(samples, failed)| failed / samples / counts.len() as f64).sum();
        Sight { region_failed, region_reporters: counts.len() as u32, ..Sight::default() }
    };
    let sights: Vec<Sight> = (0..PROVIDERS.len()).map(of_region).collect();
    for edge in edges {
        let with_own = |(provider, sight): (usize, &Sight)| {
            let (samples, failed) = edge.counts(provider);
            (ProviderIndex::new(provider as u32), Sight { samples, failed, ..*sight })
        };
        let sights: Vec<_> = sights.iter().enumerate().map(with_own).collect();
        edge.verdict = edge.self_test.step(sights, EDGES_PER_REGION as u32, suspects, now);
    }
}

impl Gateway for Tidegate {
    fn tick(&mut self, now: Timestamp) {
        if self.workload == Workload::FreshEdges && now == time(FAULT) {
            self.edges = (0..EDGES).map(|number| Edge::new(number, &self.snapshot)).collect();
        }
        let is_every = |seconds: u64| now.micros().is_multiple_of(seconds * 1_000_000);
        let logged = self.regions.iter().flat_map(|region| &region.paces).filter(|(_, pace)| pace.halvings > 0 && !pace.is_guess);
        let guesses = logged.map(|(id, pace)| (*id, pace.halvings)).collect();
        for (region, edges) in self.regions.iter_mut().zip(self.edges.chunks_mut(EDGES_PER_REGION)) {
            region.exchange(edges, &self.snapshot, now);
            if is_every(1) {
                region.pool(edges, &guesses, &self.snapshot, now);
                test_edges(edges, now);
            }
            if is_every(10) {
                region.share_baselines(edges);
            }
        }
        if is_every(1) {
            for (number, edge) in self.edges.iter_mut().enumerate() {
                let region = self.regions.get(number / EDGES_PER_REGION);
                edge.failure_rates.judge(&self.snapshot, &edge.health, region.map_or(&[], |region| &region.failing), now);
                edge.durations.judge(
                    &self.snapshot,
                    &edge.health,
                    region.map_or(&Paces::new(), |region| &region.paces),
                    region.is_some(),
                    now,
                );
                edge.recent.retain(|(at, _, _)| now.since(*at) < Duration::from_secs(30));
            }
            self.record(now);
        }
    }

    fn is_ready(&self, edge: usize, _now: Timestamp) -> bool {
        !self.edges[edge].verdict.leave
    }

    fn shown(&self, edge: usize, model: usize) -> (ObservedState, Timestamp) {
        self.records[edge * self.records.len() / EDGES].shown(EndpointIndex::new((model * PROVIDERS.len() + ALPHA) as u32))
    }

    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)> {
        let edge = &self.edges[request.edge];
        let running = self.running.entry(id).or_insert_with(|| {
            let placement = if self.regions.is_empty() { Placement::MemoryThenHash } else { Placement::Hash };
            let affinity =
                Affinity { key: request.conversation, endpoint: edge.conversations.get(&request.conversation).copied(), placement };
            let preferences = preferences(self.workload).into();
            let plan = Plan::new(&self.snapshot, Intent { affinity: Some(affinity), preferences, ..intent(request) });
            Running { request: *request, plan: plan.expect("every provider serves every model"), attempts: Vec::new() }
        });
        let Next::Attempt(attempt) = running.plan.next(&self.snapshot, &edge.health, now) else { return None };
        if running.attempts.is_empty() {
            let diverted_from = running.plan.decision().diverted_from(self.snapshot.settings());
            diverted_from.into_iter().for_each(|endpoint| edge.health.note(endpoint, Sign::Saved, now, None));
        }
        edge.health.set_round_trip(
            attempt.endpoint,
            Duration::from_secs_f64(round_trip(self.workload, provider_of(attempt.endpoint), request.edge)),
        );
        running.attempts.push(attempt);
        Some((provider_of(attempt.endpoint), attempt.check_after))
    }

    fn race(&mut self, (id, number): AttemptId, now: Timestamp) -> Option<(usize, Duration)> {
        let Running { request, plan, attempts } = self.running.get_mut(&id)?;
        let second = plan.race(&self.snapshot, &self.edges[request.edge].health, &attempts[number], true, now)?;
        attempts.push(second);
        Some((provider_of(second.endpoint), second.check_after))
    }

    fn heard(&mut self, (id, number): AttemptId, now: Timestamp) {
        let Some(Running { plan, attempts, .. }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        plan.heard(attempt, now);
    }

    fn first_token(&mut self, (id, number): AttemptId, now: Timestamp) {
        let Some(Running { request, plan, attempts }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        plan.first_token(&self.snapshot, &self.edges[request.edge].health, attempt, now - attempt.started, now);
        if let Some(region) = self.regions.get_mut(request.edge / EDGES_PER_REGION) {
            region.first_tokens.entry(attempt.endpoint).or_default().push(now - attempt.started);
        }
    }

    fn resumed(&mut self, (id, number): AttemptId, pause: Duration, now: Timestamp) {
        let Some(Running { request, plan, attempts }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        plan.resumed(&self.edges[request.edge].health, attempt, pause, now);
    }

    fn check(&mut self, (id, number): AttemptId, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        let Running { request, plan, attempts } = self.running.get_mut(&id)?;
        let attempt = &attempts[number];
        let progress =
            last_chunk.map_or(Progress::Waiting, |last_chunk| Progress::Streaming { last_chunk, idle_timeout: attempt.idle_timeout });
        match plan.check(&self.snapshot, &self.edges[request.edge].health, attempt, progress, now) {
            Check::Wait(wait) | Check::Overdue(wait) => Some(wait),
            Check::Abandon(_) => None,
        }
    }

    fn ended(&mut self, (id, number): AttemptId, outcome: &AttemptOutcome, now: Timestamp) {
        let Some(Running { request, plan, attempts }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        let edge = &mut self.edges[request.edge];
        plan.ended(&self.snapshot, &edge.health, attempt, outcome, now);
        if outcome.end != AttemptEnd::Cancelled {
            edge.recent.push_back((now, provider_of(attempt.endpoint), outcome.end != AttemptEnd::Success));
        }
        if outcome.end == AttemptEnd::Success {
            edge.conversations.insert(request.conversation, attempt.endpoint);
            self.running.remove(&id);
        } else {
            edge.conversations.remove(&request.conversation);
        }
    }
}

pub(super) fn preferences(workload: Workload) -> Preferences {
    let order = if workload == Workload::Standby { vec![PROVIDERS[ALPHA].into()] } else { Vec::new() };
    Preferences { order, ..Preferences::default() }
}

pub(super) fn intent(request: &Request) -> Intent {
    // Only the shortest timeout is sent as a header.
    let deadline = if request.timeout < 1.0 { request.timeout } else { 3_600.0 };
    Intent {
        needs: Needs {
            prompt_tokens: request.prompt_tokens,
            expected_output: 400,
            buffered: !request.is_streamed,
            effort: request.effort,
            ..Needs::default()
        },
        affinity: Some(Affinity { key: request.conversation, endpoint: None, placement: Placement::Hash }),
        tenant: request.tenant,
        fingerprint: request.conversation ^ u64::from(request.prompt_tokens),
        is_shortened: request.timeout < 1.0,
        ..Intent::new(ModelIndex::new(request.model as u32), time(request.at + deadline), request.seed)
    }
}

pub(super) fn snapshot(workload: Workload, settings: Settings) -> Snapshot {
    let provider = |slug: &str| ProviderSpec {
        slug: slug.into(),
        name: slug.into(),
        credentials: vec![CredentialSpec { name: "main".into(), weight: 1 }],
    };
    let endpoint = |model, at: usize| {
        let prompt = price(workload, at) * 1_000_000;
        EndpointSpec {
            price: Price { prompt, completion: 5 * prompt, cache_read: Some(prompt / 10), ..Price::default() },
            ..EndpointSpec::new(format!("{}/m{model}", PROVIDERS[at]), PROVIDERS[at], format!("acme/m{model}"))
        }
    };
    let endpoints = |model| (0..PROVIDERS.len()).map(move |at| endpoint(model, at));
    let spec = SnapshotSpec {
        providers: PROVIDERS.map(provider).into(),
        models: (0..workload.models()).map(|model| ModelSpec { slug: format!("acme/m{model}"), ..ModelSpec::default() }).collect(),
        endpoints: (0..workload.models()).flat_map(endpoints).collect(),
        settings,
        ..SnapshotSpec::default()
    };
    Snapshot::build(spec).expect("a valid snapshot")
}

pub(super) fn provider_of(endpoint: EndpointIndex) -> usize {
    endpoint.get() % PROVIDERS.len()
}

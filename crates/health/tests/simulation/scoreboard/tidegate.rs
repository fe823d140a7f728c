//! Tidegate's edges, standalone or with their regions: the calls of the pipeline into `routing`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_health::record::PROBE_TIMEOUT;
use tidegate_routing::{
    Affinity, AttemptEnd, AttemptOutcome, AttemptPlan, BreakerState, Check, CredentialSpec, EndpointIndex, EndpointSpec, Intent,
    LimitScope, ModelIndex, ModelSpec, Needs, Next, ObservedState, Placement, Plan, Preferences, Price, Progress, ProviderSpec, Settings,
    Sign, Snapshot, SnapshotSpec, Timestamp,
};

use super::clients::{AttemptId, Gateway, seconds, time};
use super::providers::{ALPHA, PROVIDERS, Providers, price, round_trip};
use super::workload::{EDGES, EDGES_PER_REGION, FAULT, REGIONS, Request, Workload};
use crate::mesh::{Edge, Mesh, Topology, Upstream};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deployment {
    Mesh,
    Standalone,
}

pub(super) struct Tidegate {
    workload: Workload,
    deployment: Deployment,
    snapshot: Arc<Snapshot>,
    mesh: Mesh,
    /// Of each edge: the endpoint that last served each conversation there.
    conversations: [HashMap<u64, EndpointIndex>; EDGES],
    /// What probes meet.
    providers: Providers,
    running: HashMap<usize, Running>,
    /// When an edge has last shown an endpoint as degraded or down, or has held it back.
    pub(super) last_unwell: Timestamp,
}

struct Running {
    request: Request,
    plan: Plan,
    attempts: Vec<AttemptPlan>,
}

impl Tidegate {
    pub(super) fn new(workload: Workload, providers: Providers, deployment: Deployment, seed: u64) -> Tidegate {
        let snapshot = Arc::new(snapshot(workload, Settings::default()));
        // The nodes of a region come to the same view, so one stands for all.
        let topology = Topology { regions: REGIONS, nodes: usize::from(deployment == Deployment::Mesh), edges: EDGES_PER_REGION };
        let mesh = Mesh::new(topology, Arc::clone(&snapshot), Timestamp(0), seed);
        Tidegate {
            workload,
            deployment,
            snapshot,
            mesh,
            conversations: Default::default(),
            providers,
            running: HashMap::new(),
            last_unwell: Timestamp(0),
        }
    }
}

impl Upstream for Providers {
    fn probe(&mut self, edge: usize, endpoint: EndpointIndex, now: Timestamp) -> Option<(AttemptEnd, Duration)> {
        let request = Request::probe(edge, endpoint.get() / PROVIDERS.len(), now.micros() ^ endpoint.get() as u64);
        let behavior = self.begin(&request, provider_of(endpoint), seconds(now));
        if seconds(now) >= FAULT {
            self.probe_dollars += behavior.dollars(behavior.ends_at.min(PROBE_TIMEOUT.as_secs_f64()));
        }
        Some((behavior.end, Duration::try_from_secs_f64(behavior.ends_at).ok()?))
    }
}

impl Gateway for Tidegate {
    fn catch_up(&mut self, now: Timestamp) {
        self.mesh.run_until(now, &mut self.providers);
    }

    fn tick(&mut self, now: Timestamp) {
        if self.workload == Workload::Drawn && self.mesh.edges.iter().any(|edge| is_unwell(edge, now)) {
            self.last_unwell = now;
        }
        if self.workload == Workload::FreshEdges && now == time(FAULT) {
            self.conversations = Default::default();
            for edge in 0..EDGES {
                self.mesh.restart_edge(edge);
            }
        }
    }

    fn probe_dollars(&self) -> f64 {
        self.providers.probe_dollars
    }

    fn is_ready(&self, edge: usize, _now: Timestamp) -> bool {
        !self.mesh.edges[edge].reporter.verdict().leave
    }

    fn shown(&self, edge: usize, model: usize) -> (ObservedState, Timestamp) {
        self.mesh.edges[edge].shown[model * PROVIDERS.len() + ALPHA]
    }

    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)> {
        let edge = &self.mesh.edges[request.edge];
        let running = self.running.entry(id).or_insert_with(|| {
            let placement = if self.deployment == Deployment::Standalone { Placement::MemoryThenHash } else { Placement::Hash };
            let affinity = Affinity {
                key: request.conversation,
                endpoint: self.conversations[request.edge].get(&request.conversation).copied(),
                placement,
            };
            let preferences = preferences(self.workload, request).into();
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

    fn pause(&mut self, id: usize, now: Timestamp) -> Option<Duration> {
        let Running { request, plan, .. } = self.running.get_mut(&id)?;
        plan.return_to_alive(&self.snapshot, &self.mesh.edges[request.edge].health, None, now)
    }

    fn race(&mut self, (id, number): AttemptId, now: Timestamp) -> Option<(usize, Duration)> {
        let Running { request, plan, attempts } = self.running.get_mut(&id)?;
        let second = plan.race(&self.snapshot, &self.mesh.edges[request.edge].health, &attempts[number], true, now)?;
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
        plan.first_token(&self.snapshot, &self.mesh.edges[request.edge].health, attempt, now - attempt.started, now);
    }

    fn resumed(&mut self, (id, number): AttemptId, pause: Duration, now: Timestamp) {
        let Some(Running { request, plan, attempts }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        plan.resumed(&self.mesh.edges[request.edge].health, attempt, pause, now);
    }

    fn check(&mut self, (id, number): AttemptId, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        let Running { request, plan, attempts } = self.running.get_mut(&id)?;
        let attempt = &attempts[number];
        let progress =
            last_chunk.map_or(Progress::Waiting, |last_chunk| Progress::Streaming { last_chunk, idle_timeout: attempt.idle_timeout });
        match plan.check(&self.snapshot, &self.mesh.edges[request.edge].health, attempt, progress, now) {
            Check::Wait(wait) | Check::Overdue(wait) => Some(wait),
            Check::Abandon(_) => None,
        }
    }

    fn ended(&mut self, (id, number): AttemptId, outcome: &AttemptOutcome, now: Timestamp) {
        let Some(Running { request, plan, attempts }) = self.running.get_mut(&id) else { return };
        let attempt = &attempts[number];
        plan.ended(&self.snapshot, &self.mesh.edges[request.edge].health, attempt, outcome, now);
        if outcome.end == AttemptEnd::Success {
            self.conversations[request.edge].insert(request.conversation, attempt.endpoint);
            self.running.remove(&id);
        } else {
            self.conversations[request.edge].remove(&request.conversation);
            self.mesh.hurry(request.edge);
        }
    }
}

fn is_unwell(edge: &Edge, now: Timestamp) -> bool {
    (0..).map(EndpointIndex::new).zip(&edge.shown).any(|(endpoint, (state, _))| {
        matches!(state, ObservedState::Degraded | ObservedState::Down) || edge.health.breaker(endpoint, now) != BreakerState::Closed
    })
}

pub(super) fn preferences(workload: Workload, request: &Request) -> Preferences {
    let order = if workload == Workload::Standby { vec![PROVIDERS[ALPHA].into()] } else { Vec::new() };
    let ignore = PROVIDERS.iter().skip(request.providers).map(|slug| (*slug).into()).collect();
    Preferences { order, ignore, ..Preferences::default() }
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
            is_cheap: request.is_embedding,
            scope: LimitScope { api: request.api, ..LimitScope::default() },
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

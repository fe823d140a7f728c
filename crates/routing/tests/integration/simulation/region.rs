//! Simulates edges and their region in virtual time.
//!
//! [`Plan`], [`Health`], [`SlowEndpoints`] and [`RegionOutages`] make every decision; this file only replaces sockets and timers. The
//! region's quorum on failure ratios is not simulated.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use tidegate_routing::{
    AttemptEnd, AttemptPlan, BreakerState, Check, CredentialSpec, EndpointIndex, EndpointSpec, Health, Intent, ModelIndex, ModelSpec,
    Needs, Next, Outcome, Plan, Price, Progress, ProviderSpec, RegionOutages, SlowEndpoints, Snapshot, SnapshotSpec, Timestamp,
};

use super::traffic::{ALPHA, Behavior, DEADLINE, END, FAULT, MENDED, MODELS, Request, Scenario};

/// What became of the requests of one run.
#[derive(Debug, Default)]
pub(super) struct Results {
    /// By request: whether it went to the faulty provider first. A later attempt follows an error, which Envoy's client would have got.
    pub(super) at_alpha: Vec<bool>,
    /// Attempts that were abandoned although their clients still waited.
    pub(super) aborted: usize,
    /// Seconds from the fault until an outage was confirmed or a breaker opened.
    pub(super) marked_down_after: Option<f64>,
    /// Seconds from the fault to the first suspicion.
    pub(super) detected_after: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Arrive,
    Report,
    JudgeSlowness,
    FirstToken,
    Resume,
    End,
    GiveUp,
    Check,
}

struct Running {
    plan: Plan,
    attempt: AttemptPlan,
    behavior: Behavior,
    is_streaming: bool,
}

struct Region<'a> {
    scenario: Scenario,
    requests: &'a [Request],
    snapshot: Snapshot,
    edges: Vec<(String, Health)>,
    /// By edge.
    slow: Vec<SlowEndpoints>,
    outages: RegionOutages,
    running: Vec<Option<Box<Running>>>,
    /// Time, event, request, and the number of the attempt that it belongs to.
    events: BinaryHeap<Reverse<(Timestamp, Event, usize, u8)>>,
    results: Results,
}

pub(super) fn run(scenario: Scenario, requests: &[Request], edges: usize) -> Results {
    let snapshot = snapshot();
    let mut region = Region {
        scenario,
        requests,
        edges: (0..edges).map(|edge| (format!("edge-{edge}"), Health::new(&snapshot, None))).collect(),
        snapshot,
        slow: (0..edges).map(|_| SlowEndpoints::default()).collect(),
        outages: RegionOutages::default(),
        running: requests.iter().map(|_| None).collect(),
        events: requests.iter().enumerate().map(|(id, request)| Reverse((time(request.at), Event::Arrive, id, 0))).collect(),
        results: Results { at_alpha: vec![false; requests.len()], ..Results::default() },
    };
    region.events.push(Reverse((time(FAULT), Event::JudgeSlowness, 0, 0)));
    // A single edge is standalone.
    if edges > 1 {
        region.events.push(Reverse((time(FAULT - 30.0), Event::Report, 0, 0)));
    }
    while let Some(Reverse((now, event, id, number))) = region.events.pop() {
        match event {
            Event::Arrive => region.arrive(id, now),
            Event::Report => region.report(now),
            Event::JudgeSlowness => region.judge_slowness(now),
            _ => {
                if let Some(running) = region.running[id].take_if(|running| running.attempt.number == number) {
                    region.advance(running, event, id, now);
                }
            }
        }
    }
    region.results
}

impl Region<'_> {
    fn arrive(&mut self, id: usize, now: Timestamp) {
        let request = self.requests[id];
        let intent = Intent {
            needs: Needs {
                prompt_tokens: request.prompt_tokens,
                expected_output: 400,
                max_output: Some(8_192),
                buffered: !request.is_streamed,
                ..Needs::default()
            },
            tenant: request.tenant,
            is_shortened: request.timeout < DEADLINE,
            ..Intent::new(ModelIndex::new(request.model as u32), time(request.at + request.timeout), request.seed)
        };
        let health = &self.edges[request.edge].1;
        for endpoint in self.snapshot.endpoints_of(intent.models[0]) {
            let outage = health.outage(*endpoint, now);
            if outage.is_some_and(|outage| outage.is_confirmed) || health.breaker(*endpoint, now) != BreakerState::Closed {
                self.results.marked_down_after.get_or_insert(request.at - FAULT);
            }
            if (outage.is_some() || health.is_slow(*endpoint)) && (FAULT..MENDED).contains(&request.at) {
                self.results.detected_after.get_or_insert(request.at - FAULT);
            }
        }
        let plan = Plan::new(&self.snapshot, intent).expect("both providers serve every model");
        self.attempt(plan, id, now);
    }

    fn attempt(&mut self, mut plan: Plan, id: usize, now: Timestamp) {
        let request = &self.requests[id];
        let Next::Attempt(attempt) = plan.next(&self.snapshot, &self.edges[request.edge].1, now) else { return };
        let (provider, started) = (provider_of(attempt.endpoint), seconds(now));
        self.results.at_alpha[id] |= provider == ALPHA && attempt.number == 1;
        let behavior = self.scenario.behavior(request, provider, started);
        let first_token = if request.is_streamed { behavior.first_token } else { f64::INFINITY };
        for (at, event) in [
            (started + first_token, Event::FirstToken),
            (if behavior.pause.1 > behavior.pause.0 { started + behavior.pause.1 } else { f64::INFINITY }, Event::Resume),
            (started + behavior.ends_at, Event::End),
            (request.at + request.gives_up.min(request.timeout), Event::GiveUp),
            (started + attempt.check_after.as_secs_f64(), Event::Check),
        ] {
            if at.is_finite() {
                self.events.push(Reverse((time(at).max(now), event, id, attempt.number)));
            }
        }
        self.running[id] = Some(Box::new(Running { plan, attempt, behavior, is_streaming: false }));
    }

    fn advance(&mut self, mut running: Box<Running>, event: Event, id: usize, now: Timestamp) {
        let (snapshot, request) = (&self.snapshot, &self.requests[id]);
        let (health, attempt, Behavior { pause, .. }) = (&self.edges[request.edge].1, running.attempt, running.behavior);
        let elapsed = now - attempt.started;
        let mut check_in =
            |wait: Duration| self.events.push(Reverse((now + wait.max(Duration::from_millis(1)), Event::Check, id, attempt.number)));
        let end = match event {
            Event::FirstToken => {
                running.is_streaming = true;
                running.plan.first_token(snapshot, health, &attempt, elapsed, now);
                check_in(Plan::MIN_OVERDUE_PAUSE);
                None
            }
            Event::Resume => {
                running.plan.resumed(health, &attempt, Duration::from_secs_f64(pause.1 - pause.0), now);
                None
            }
            Event::Check => {
                let last_chunk =
                    if (pause.0..pause.1).contains(&elapsed.as_secs_f64()) { time(seconds(attempt.started) + pause.0) } else { now };
                let progress = if running.is_streaming {
                    Progress::Streaming { last_chunk, idle_timeout: attempt.idle_timeout }
                } else {
                    Progress::Waiting
                };
                match running.plan.check(snapshot, health, &attempt, progress, now) {
                    Check::Wait(wait) | Check::Overdue(wait) => {
                        check_in(wait);
                        None
                    }
                    Check::Abandon(_) => {
                        self.results.aborted += usize::from(request.timeout >= DEADLINE && request.at >= FAULT - 30.0);
                        Some(if running.is_streaming { AttemptEnd::IdleTimeout } else { AttemptEnd::FirstTokenTimeout })
                    }
                }
            }
            Event::End => Some(running.behavior.end),
            Event::GiveUp | Event::Arrive | Event::Report | Event::JudgeSlowness => Some(AttemptEnd::Cancelled),
        };
        let Some(end) = end else {
            self.running[id] = Some(running);
            return;
        };
        let outcome = Outcome {
            first_token: running.is_streaming.then(|| Duration::from_secs_f64(running.behavior.first_token)),
            prompt_tokens: request.prompt_tokens,
            output_tokens: (end == AttemptEnd::Success).then_some(running.behavior.output_tokens),
            ..Outcome::new(end, elapsed)
        };
        running.plan.ended(snapshot, health, &attempt, &outcome, now);
        self.attempt(running.plan, id, now);
    }

    fn judge_slowness(&mut self, now: Timestamp) {
        self.slow.iter_mut().zip(&self.edges).for_each(|(slow, (_, health))| slow.judge(&self.snapshot, health, now));
        if now < time(END) {
            self.events.push(Reverse((now + Duration::from_secs(1), Event::JudgeSlowness, 0, 0)));
        }
    }

    /// Each edge hears what the region knew 250 ms ago, and reports.
    fn report(&mut self, now: Timestamp) {
        let count = self.edges.len();
        for (name, health) in &self.edges {
            health.set_outages(&self.snapshot, &self.outages.notices(name, count, now), now);
        }
        for (name, health) in &self.edges {
            for report in health.take_evidence(&self.snapshot, now) {
                self.outages.merge(name, &report, count, self.snapshot.settings(), now);
            }
        }
        if now < time(END) {
            self.events.push(Reverse((now + Duration::from_millis(250), Event::Report, 0, 0)));
        }
    }
}

/// Every model is at 2 providers, of which alpha takes a third of the price.
fn snapshot() -> Snapshot {
    let providers = [("alpha", 1_000_000), ("beta", 3_000_000)];
    let provider = |slug: &str| ProviderSpec {
        slug: slug.into(),
        name: slug.into(),
        credentials: vec![CredentialSpec { name: "main".into(), weight: 1 }],
    };
    let endpoints = |model| {
        providers.map(|(provider, price)| EndpointSpec {
            price: Price { prompt: price, completion: price, ..Price::default() },
            ..EndpointSpec::new(format!("{provider}/m{model}"), provider, format!("acme/m{model}"))
        })
    };
    let spec = SnapshotSpec {
        providers: providers.map(|(slug, _)| provider(slug)).into(),
        models: (0..MODELS).map(|model| ModelSpec { slug: format!("acme/m{model}"), ..ModelSpec::default() }).collect(),
        endpoints: (0..MODELS).flat_map(endpoints).collect(),
        ..SnapshotSpec::default()
    };
    Snapshot::build(spec).expect("a valid snapshot")
}

fn provider_of(endpoint: EndpointIndex) -> usize {
    endpoint.get() % 2
}

fn time(seconds: f64) -> Timestamp {
    Timestamp((seconds * 1e6) as u64)
}

fn seconds(time: Timestamp) -> f64 {
    time.micros() as f64 / 1e6
}

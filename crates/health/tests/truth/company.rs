//! A company's agents and its application send requests through the real routing of a region's edges, to scripted providers. Time is virtual.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use fastrand::Rng;
use tidegate_health::record::{Archive, Configured, History, PROBE_TIMEOUT, ProbeSchedule, Recorder, watched_count};
use tidegate_routing::{
    AttemptEnd, AttemptOutcome, AttemptPlan, Check, CredentialSpec, EndpointIndex, EndpointSpec, FailureRates, Health, Intent, ModelIndex,
    ModelSpec, Needs, Next, ObservedState, Plan, Probe, Progress, ProviderSpec, Snapshot, SnapshotSpec, Timestamp,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Errors,
    Hangs,
    Stalls,
    Rejections,
    /// Errors for clients, but not for probes.
    LargeRequests,
    /// Rejections for clients, but not for probes.
    LacksFeature,
    NoCredit,
    Throttled,
    /// Errors for 65% of the attempts.
    SomeErrors,
    /// Errors, and between the first and the last minute 429s.
    ErrorsAndThrottled,
}

#[derive(Clone, Debug)]
pub(crate) struct Scenario {
    pub(crate) seed: u64,
    /// Times the traffic of 9 agents, and of an application with a request every 2 seconds.
    pub(crate) scale: usize,
    pub(crate) edges: usize,
    pub(crate) providers: usize,
    /// That of the provider `a`, beside 2% of scattered errors. Times are seconds.
    pub(crate) fault: Fault,
    pub(crate) during: Range<f64>,
    pub(crate) only_model: Option<usize>,
    pub(crate) has_probes: bool,
    pub(crate) last_request: f64,
    pub(crate) end: u64,
}

pub(crate) struct Company {
    scenario: Scenario,
    pub(crate) snapshot: Snapshot,
    edges: Vec<(Health, FailureRates)>,
    rng: Rng,
    /// By the time of their next step.
    requests: BTreeMap<(Timestamp, u64), Box<Request>>,
    schedule: ProbeSchedule,
    pub(crate) recorder: Recorder,
    pub(crate) histories: BTreeMap<u64, History>,
    pub(crate) archive: Archive,
    /// By model: when the first attempt met the fault.
    pub(crate) met_at: [Option<f64>; MODELS],
    pub(crate) probes: [u32; MODELS],
    /// The longest time in which an endpoint was shown as down or degraded, and the present one.
    pub(crate) unwell: (u32, u32),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sender {
    Agent,
    Application,
    Probe,
}

struct Request {
    sender: Sender,
    edge: usize,
    plan: Plan,
    thought: f64,
    writing: f64,
    leaves_at: Timestamp,
    is_mistake: bool,
    attempt: Option<Attempt>,
}

struct Attempt {
    plan: AttemptPlan,
    first_token: Timestamp,
    end: (Timestamp, AttemptEnd),
    is_streaming: bool,
}

/// Of the agents, of the application, and one that nobody uses.
pub(crate) const MODELS: usize = 3;
/// A midnight, in Unix seconds.
pub(crate) const EPOCH: u64 = 20_000 * 86_400;
const NEVER: Timestamp = Timestamp(u64::MAX);

fn at(seconds: f64) -> Timestamp {
    Timestamp(EPOCH * 1_000_000) + Duration::from_secs_f64(seconds)
}

impl Company {
    pub(crate) fn run(scenario: &Scenario) -> Self {
        let mut company = Self::new(scenario.clone());
        for _ in 0..9 * scenario.scale {
            company.send(Sender::Agent, 0.0, 20.0);
        }
        for second in 0..scenario.end {
            for _ in 0..scenario.scale {
                if company.rng.bool() {
                    company.send(Sender::Application, second as f64, 1.0);
                }
            }
            company.record(second);
            while let Some(next) = company.requests.first_entry().filter(|next| next.key().0 < at(second as f64 + 1.0)) {
                let ((now, id), mut request) = next.remove_entry();
                match company.step(&mut request, now) {
                    Some(later) => drop(company.requests.insert((later, id), request)),
                    None if request.sender == Sender::Agent => company.send(Sender::Agent, now.since(at(0.0)).as_secs_f64(), 25.0),
                    None => {}
                }
            }
        }
        company
    }

    fn new(scenario: Scenario) -> Self {
        let slugs = &["a", "b"][..scenario.providers];
        let credentials = vec![CredentialSpec { name: "main".into(), weight: 1 }];
        let endpoints_of =
            |slug: &&'static str| [0, 1, 2].map(|model| EndpointSpec::new(format!("m{model}@{slug}"), *slug, format!("m{model}")));
        let spec = SnapshotSpec {
            providers: slugs
                .iter()
                .map(|&slug| ProviderSpec { slug: slug.into(), name: slug.into(), credentials: credentials.clone() })
                .collect(),
            models: (0..MODELS).map(|model| ModelSpec { slug: format!("m{model}"), ..ModelSpec::default() }).collect(),
            endpoints: slugs.iter().flat_map(endpoints_of).collect(),
            ..SnapshotSpec::default()
        };
        let snapshot = Snapshot::build(spec).unwrap();
        Self {
            edges: (0..scenario.edges).map(|_| (Health::new(&snapshot, None), FailureRates::default())).collect(),
            rng: Rng::with_seed(scenario.seed),
            snapshot,
            scenario,
            requests: BTreeMap::new(),
            schedule: ProbeSchedule::default(),
            recorder: Recorder::default(),
            histories: BTreeMap::new(),
            archive: Archive::default(),
            met_at: [None; MODELS],
            probes: [0; MODELS],
            unwell: (0, 0),
        }
    }

    fn send(&mut self, sender: Sender, from: f64, within: f64) {
        let rng = &mut self.rng;
        let start = from + within * rng.f64();
        let is_agent = sender == Sender::Agent;
        let needs = Needs { buffered: !is_agent && rng.f64() < 0.3, ..Needs::default() };
        let intent = Intent { needs, ..Intent::new(ModelIndex::new((!is_agent).into()), at(start + 3_600.0), rng.u64(..)) };
        let thought = match rng.u32(0..200) {
            0 if is_agent => 360.0,
            1..100 if is_agent => (2.0 / rng.f64()).min(90.0),
            _ => 0.0,
        };
        let is_escape = rng.f64() < 0.05;
        let client_timeout = if is_escape {
            15.0 * rng.f64()
        } else if is_agent {
            600.0
        } else {
            20.0
        };
        let request = Request {
            sender,
            edge: rng.usize(..self.edges.len()),
            plan: Plan::new(&self.snapshot, intent).unwrap(),
            thought,
            writing: 0.5 + 7.0 * rng.f64(),
            leaves_at: at(start + client_timeout),
            is_mistake: rng.f64() < 0.03,
            attempt: None,
        };
        if start < self.scenario.last_request {
            self.requests.insert((at(start), rng.u64(..)), Box::new(request));
        }
    }

    /// What the edges and a control node do once a second. A probe leaves a second later.
    fn record(&mut self, second: u64) {
        let snapshot = &self.snapshot;
        for (health, rates) in &mut self.edges {
            rates.judge(snapshot, health, &[], at(second as f64));
            for (index, endpoint) in (0..).map(EndpointIndex::new).zip(snapshot.endpoints()) {
                health.take_observations(index).iter().for_each(|all| self.recorder.add(endpoint.id(), all));
            }
        }
        let endpoints = || (0..).map(EndpointIndex::new).zip(snapshot.endpoints());
        let mut configured = endpoints().map(|(index, one)| Configured {
            id: one.id(),
            name: snapshot.models()[one.model().get()].slug(),
            provider: snapshot.provider(one.provider()).slug(),
            is_failing: self.edges.iter().any(|(health, _)| health.is_failing(index, at(second as f64))),
            ..Configured::default()
        });
        for (minute, counts) in self.recorder.update(&mut configured, EPOCH + second) {
            for count in counts {
                for count in watched_count(&count).iter().chain([&count]) {
                    self.histories.entry(count.endpoint).or_default().take(minute, count);
                }
                self.archive.take("eu", minute, &count);
            }
        }
        for (index, endpoint) in endpoints() {
            let status = self.recorder.status(endpoint.id());
            self.edges.iter().for_each(|(health, _)| health.set_status(index, &status, at(second as f64)));
        }
        let is_unwell =
            self.recorder.ids().any(|id| matches!(self.recorder.status(id).state, ObservedState::Down | ObservedState::Degraded));
        self.unwell = (self.unwell.0.max(self.unwell.1), if is_unwell { self.unwell.1 + 1 } else { 0 });
        let mut doubts = self.recorder.doubts();
        self.schedule.keep_due(&mut doubts, if self.scenario.has_probes { 64 } else { 0 }, EPOCH + second);
        for endpoint in doubts.iter().map(|doubt| self.edges[0].0.endpoint_known_as(doubt.endpoint).unwrap()) {
            let start = at(second as f64 + 1.0);
            let model = snapshot.endpoint(endpoint).model();
            let credential = snapshot.provider(snapshot.endpoint(endpoint).provider()).credentials().next().unwrap().0;
            let intent = Intent {
                probe: Some(Probe { endpoint, credential, is_canary: false }),
                is_unobserved: true,
                max_attempts: 1,
                ..Intent::new(model, start + PROBE_TIMEOUT, second)
            };
            let plan = Plan::new(snapshot, intent).unwrap();
            let probe = Request {
                sender: Sender::Probe,
                edge: 0,
                plan,
                thought: 0.0,
                writing: 0.1,
                leaves_at: start + PROBE_TIMEOUT,
                is_mistake: false,
                attempt: None,
            };
            self.requests.insert((start, self.rng.u64(..)), Box::new(probe));
            self.probes[model.get()] += 1;
        }
    }

    /// Returns the time of the request's next step.
    fn step(&mut self, request: &mut Request, now: Timestamp) -> Option<Timestamp> {
        let snapshot = &self.snapshot;
        let health = &self.edges[request.edge].0;
        let Some(attempt) = &mut request.attempt else {
            let Next::Attempt(plan) = request.plan.next(snapshot, health, now) else { return None };
            request.attempt = Some(self.script(request, plan));
            return Some(now);
        };
        let elapsed = now.since(attempt.plan.started);
        if now >= attempt.first_token && !std::mem::replace(&mut attempt.is_streaming, true) {
            request.plan.first_token(snapshot, health, &attempt.plan, elapsed, now);
        }
        let last_chunk = if attempt.end.0 == NEVER { attempt.first_token } else { now };
        let (progress, event, timeout) = match attempt.is_streaming {
            true => (Progress::Streaming { last_chunk, idle_timeout: attempt.plan.idle_timeout }, attempt.end.0, AttemptEnd::IdleTimeout),
            false => (Progress::Waiting, attempt.first_token.min(attempt.end.0), AttemptEnd::FirstTokenTimeout),
        };
        let end = match request.plan.check(snapshot, health, &attempt.plan, progress, now) {
            _ if now >= attempt.end.0 => attempt.end.1,
            _ if now >= request.leaves_at => AttemptEnd::Cancelled,
            Check::Abandon(_) => timeout,
            Check::Wait(wait) | Check::Overdue(wait) => {
                return Some((now + wait.max(Duration::from_secs(1))).min(event).min(request.leaves_at));
            }
        };
        request.plan.ended(snapshot, health, &attempt.plan, &AttemptOutcome::new(end, elapsed), now);
        request.attempt.take().filter(|attempt| !attempt.is_streaming).map(|_| now)
    }

    fn script(&mut self, request: &Request, plan: AttemptPlan) -> Attempt {
        let start = plan.started.since(at(0.0)).as_secs_f64();
        let Scenario { fault, during, only_model, .. } = &self.scenario;
        let is_hit = self.snapshot.endpoint(plan.endpoint).provider().get() == 0
            && during.contains(&start)
            && only_model.is_none_or(|model| model == plan.model.get())
            && !request.is_mistake
            && (*fault != Fault::SomeErrors || self.rng.f64() < 0.65)
            && !(request.sender == Sender::Probe && matches!(fault, Fault::LargeRequests | Fault::LacksFeature));
        // Somebody who leaves at once has met no silence.
        if is_hit && (*fault == Fault::Errors || request.leaves_at > at(start + 15.0)) {
            self.met_at[plan.model.get()].get_or_insert(start);
        }
        let output = start + 0.3 + self.rng.f64() + request.thought;
        let first_token = if request.plan.needs().buffered { NEVER } else { at(output) };
        let fails = |end| (NEVER, (at(start + 0.2), end));
        let (first_token, end) = match is_hit.then_some(fault) {
            Some(Fault::Throttled) => fails(AttemptEnd::RateLimited),
            Some(Fault::ErrorsAndThrottled) if (during.start + 60.0..during.end - 60.0).contains(&start) => fails(AttemptEnd::RateLimited),
            Some(Fault::Errors | Fault::LargeRequests | Fault::ErrorsAndThrottled | Fault::SomeErrors) => fails(AttemptEnd::Server(503)),
            Some(Fault::Rejections | Fault::LacksFeature) => fails(AttemptEnd::Rejected(400)),
            Some(Fault::NoCredit) => fails(AttemptEnd::CreditExhausted),
            Some(Fault::Hangs) => (NEVER, (NEVER, AttemptEnd::Cancelled)),
            Some(Fault::Stalls) => {
                (if first_token == NEVER { NEVER } else { at(output - request.thought) }, (NEVER, AttemptEnd::Cancelled))
            }
            None if request.is_mistake => fails(AttemptEnd::Rejected(400)),
            None if self.rng.f64() < 0.02 => fails(AttemptEnd::Server(500)),
            None => (first_token, (at(output + request.writing), AttemptEnd::Success)),
        };
        Attempt { plan, first_token, end, is_streaming: false }
    }
}

//! Three regions of two edges, a leader and one vendor account, in virtual time. Limiters and the allocator are the real ones.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use tidegate_capacity::{Allocator, Claim, Demand, Flow, Lease, Limiter, Limits, Pool, Priority, Ticket, Tokens};

/// Requests per second that the account allows, of average size.
pub(crate) const CAPACITY: f64 = 50.0;
const MEAN_INPUT: f64 = 2_000.0;
const MEAN_OUTPUT: f64 = 300.0;
const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// Counting begins after this many seconds.
pub(crate) const WARM_UP: u64 = 30;

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) flow: Flow,
    /// As a multiple of [`CAPACITY`].
    pub(crate) rate: f64,
    pub(crate) edges: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Failure {
    None,
    RegionCutOff,
    /// The leader is in that region, and the others elect one that knows nothing of it.
    LeaderCutOff,
    ControlPlaneGone,
}

#[derive(Clone)]
pub(crate) struct Scenario {
    pub(crate) clients: Vec<Client>,
    pub(crate) guarantees: BTreeMap<u64, f64>,
    pub(crate) has_pool: bool,
    pub(crate) has_headers: bool,
    /// The size of the vendor's bucket.
    pub(crate) vendor_seconds: f64,
    /// The part of the account that others use.
    pub(crate) outsiders: f64,
    /// It begins with the counting.
    pub(crate) failure: Failure,
    pub(crate) seconds: u64,
}

#[derive(Debug, Default, Clone)]
pub(crate) struct Tally {
    pub(crate) served: u32,
    pub(crate) rejected: u32,
    pub(crate) waits: Vec<Duration>,
    /// The part of the account that it has used.
    pub(crate) share: f64,
}

#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub(crate) clients: Vec<Tally>,
    pub(crate) accepted: u32,
    pub(crate) throttled: u32,
}

#[derive(Clone, Copy)]
struct Request {
    client: usize,
    edge: usize,
    arrived: Duration,
    tokens: Tokens,
    claim: Claim,
}

enum Event {
    Arrive(usize),
    Release(usize),
    Expire(Ticket, Request),
    Unblock(Request),
    Throttled(Request),
    Finish(Request),
    Report(usize),
    AtLeader(usize, Vec<Demand>),
    Leased(usize, Lease),
    Elect,
}

struct Edge {
    limiter: Limiter<Request>,
    blocked_until: Duration,
    is_releasing: bool,
}

struct World<'a> {
    scenario: &'a Scenario,
    rng: Rng,
    now: Duration,
    events: BTreeMap<(Duration, u64), Event>,
    edges: Vec<Edge>,
    allocator: Allocator,
    /// Seconds of the limit on tokens that the vendor's bucket has, and as of when.
    vendor: (f64, Duration),
    outcome: Outcome,
}

pub(crate) fn run(scenario: &Scenario, seed: u64) -> Outcome {
    let limits = Limits { tokens: Some((TOKENS_PER_SECOND * 60.0) as u64), output_weight: 5.0, ..Limits::default() };
    let pool =
        if scenario.has_pool { Pool { limits, guarantees: scenario.guarantees.clone(), ..Pool::default() } } else { Pool::default() };
    let edge = |_| Edge { limiter: Limiter::new(pool.clone(), Duration::ZERO), blocked_until: Duration::ZERO, is_releasing: false };
    let mut world = World {
        scenario,
        rng: Rng::with_seed(seed),
        now: Duration::ZERO,
        events: BTreeMap::new(),
        edges: (0..6).map(edge).collect(),
        allocator: Allocator::new(Duration::ZERO),
        vendor: (scenario.vendor_seconds, Duration::ZERO),
        outcome: Outcome { clients: vec![Tally::default(); scenario.clients.len()], ..Outcome::default() },
    };
    (0..scenario.clients.len()).for_each(|client| world.after(5.0, Event::Arrive(client)));
    (0..6).filter(|_| scenario.has_pool).for_each(|edge| world.after(edge as f64 / 6.0, Event::Report(edge)));
    if scenario.failure == Failure::LeaderCutOff {
        world.after(WARM_UP as f64 + 2.0, Event::Elect);
    }
    while let Some(((now, _), event)) = world.events.pop_first().filter(|((now, _), _)| now.as_secs() < WARM_UP + scenario.seconds) {
        world.now = now;
        world.handle(event);
    }
    world.outcome
}

const TOKENS_PER_SECOND: f64 = CAPACITY * (MEAN_INPUT + 5.0 * MEAN_OUTPUT);

impl World<'_> {
    fn after(&mut self, seconds: f64, event: Event) {
        self.events.insert((self.now + Duration::from_secs_f64(seconds), self.rng.u64(..)), event);
    }

    fn exponential(&mut self, mean: f64) -> f64 {
        -(1.0 - self.rng.f64()).ln() * mean
    }

    fn handle(&mut self, event: Event) {
        let now = self.now;
        match event {
            Event::Arrive(client) => self.arrive(client),
            Event::Release(edge) => {
                let (passed, next) = self.edges[edge].limiter.release(now);
                passed.into_iter().for_each(|(claim, request)| self.send(Request { claim, ..request }));
                self.edges[edge].is_releasing = next.is_some();
                next.into_iter().for_each(|next| self.after(next.as_secs_f64(), Event::Release(edge)));
            }
            Event::Expire(ticket, request) if self.edges[request.edge].limiter.leave(ticket) => self.reject(&request),
            Event::Expire(..) => {}
            Event::Unblock(request) if !self.scenario.has_pool => {
                self.edges[request.edge].limiter.pass(request.claim);
                self.send(request);
            }
            Event::Unblock(request) => self.admit(request),
            Event::Throttled(request) => {
                let edge = &mut self.edges[request.edge];
                edge.limiter.settle(&request.claim, None, now);
                edge.limiter.rejected(Duration::from_secs(1), now);
                edge.blocked_until = now + Duration::from_secs(1);
                self.admit(request);
            }
            Event::Finish(request) => self.edges[request.edge].limiter.settle(&request.claim, Some(request.tokens), now),
            Event::Report(edge) => {
                let demands = self.edges[edge].limiter.demands(now);
                self.after(0.1, Event::AtLeader(edge, demands));
                self.after(1.0, Event::Report(edge));
            }
            Event::AtLeader(edge, demands) if self.is_connected(edge) => {
                let lease = self.allocator.report(REGIONS[edge / 2], &edge.to_string(), demands, now);
                lease.into_iter().for_each(|lease| self.after(0.1, Event::Leased(edge, lease)));
            }
            Event::AtLeader(..) => {}
            Event::Leased(edge, lease) => self.edges[edge].limiter.take_lease(&lease, now),
            Event::Elect => self.allocator = Allocator::new(now),
        }
    }

    fn is_connected(&self, edge: usize) -> bool {
        match self.scenario.failure {
            _ if self.now.as_secs() < WARM_UP => true,
            Failure::None => true,
            Failure::RegionCutOff | Failure::LeaderCutOff => edge >= 2,
            Failure::ControlPlaneGone => false,
        }
    }

    fn arrive(&mut self, client: usize) {
        let Client { flow, rate, edges } = &self.scenario.clients[client];
        let (edge, pause) = (edges[self.rng.usize(..edges.len())], self.exponential(1.0 / (rate * CAPACITY)));
        self.after(pause, Event::Arrive(client));
        let tokens = Tokens { input: self.exponential(MEAN_INPUT) as u64, cached: 0, output: self.exponential(MEAN_OUTPUT) as u64 };
        // The edge's estimate of a prompt is too high.
        let claim = self.edges[edge].limiter.offer(*flow, (tokens.input as f64 * 1.3) as u32, None, self.now);
        self.admit(Request { client, edge, arrived: self.now, tokens, claim });
    }

    /// As an edge does that has no other endpoint.
    fn admit(&mut self, request: Request) {
        let (now, priority) = (self.now, self.scenario.clients[request.client].flow.priority);
        let most = Duration::from_secs(if self.scenario.has_pool { [2, 10, 60][priority as usize] } else { 1 });
        let (edge, max_wait) = (&mut self.edges[request.edge], most.saturating_sub(now - request.arrived));
        if edge.blocked_until > now {
            let (is_light, block) = (edge.limiter.blocked(&request.claim), edge.blocked_until - now);
            return match block <= max_wait + Duration::from_millis(100) && (is_light || self.scenario.has_pool) {
                true => self.after(block.as_secs_f64(), Event::Unblock(request)),
                false => self.reject(&request),
            };
        }
        if let Some(claim) = edge.limiter.try_pass(request.claim, now) {
            return self.send(Request { claim, ..request });
        }
        let Ok(ticket) = edge.limiter.enqueue(request.claim, 8_000, max_wait, request, now) else { return self.reject(&request) };
        if !std::mem::replace(&mut edge.is_releasing, true) {
            self.after(0.0, Event::Release(request.edge));
        }
        self.after(max_wait.as_secs_f64(), Event::Expire(ticket, request));
    }

    fn send(&mut self, request: Request) {
        let (now, &Scenario { vendor_seconds, outsiders, .. }) = (self.now, self.scenario);
        if self.edges[request.edge].blocked_until > now {
            self.edges[request.edge].limiter.settle(&request.claim, None, now);
            return self.admit(request);
        }
        let cost = (request.tokens.input as f64 + 5.0 * request.tokens.output as f64) / TOKENS_PER_SECOND;
        let level = (self.vendor.0 + (now - self.vendor.1).as_secs_f64() * (1.0 - outsiders)).min(vendor_seconds);
        self.vendor = (if level >= cost { level - cost } else { level }, now);
        if self.scenario.has_headers {
            let reset = Duration::from_secs_f64(vendor_seconds - self.vendor.0);
            self.edges[request.edge].limiter.headers(self.vendor.0 / vendor_seconds, Some(reset), now);
        }
        let is_counted = now.as_secs() >= WARM_UP;
        if level < cost {
            self.outcome.throttled += u32::from(is_counted);
            return self.after(0.05, Event::Throttled(request));
        }
        self.after(0.5 + request.tokens.output as f64 / 80.0, Event::Finish(request));
        if is_counted {
            let tally = &mut self.outcome.clients[request.client];
            (tally.served, tally.share) = (tally.served + 1, tally.share + cost / self.scenario.seconds as f64);
            tally.waits.push(now - request.arrived);
            self.outcome.accepted += 1;
        }
    }

    fn reject(&mut self, request: &Request) {
        self.outcome.clients[request.client].rejected += u32::from(self.now.as_secs() >= WARM_UP);
    }
}

impl Client {
    /// At all edges.
    pub(crate) fn of(workspace: u64, priority: Priority, rate: f64) -> Self {
        Self { flow: Flow { priority, workspace, user: 0 }, rate, edges: (0..6).collect() }
    }

    pub(crate) fn at(self, edges: &[usize]) -> Self {
        Self { edges: edges.to_vec(), ..self }
    }
}

impl Scenario {
    /// The vendor has a bucket of only 5 seconds, and sends no headers.
    pub(crate) fn of(clients: impl Into<Vec<Client>>) -> Self {
        Self {
            clients: clients.into(),
            guarantees: BTreeMap::new(),
            has_pool: true,
            has_headers: false,
            vendor_seconds: 5.0,
            outsiders: 0.0,
            failure: Failure::None,
            seconds: 180,
        }
    }
}

impl Outcome {
    pub(crate) fn used(&self) -> f64 {
        self.clients.iter().map(|tally| tally.share).sum()
    }

    pub(crate) fn share_of_429s(&self) -> f64 {
        f64::from(self.throttled) / f64::from(self.throttled + self.accepted)
    }
}

impl Tally {
    pub(crate) fn p99(&self) -> Duration {
        let mut waits = self.waits.clone();
        waits.sort();
        waits[waits.len() * 99 / 100]
    }

    pub(crate) fn success(&self) -> f64 {
        f64::from(self.served) / f64::from(self.served + self.rejected)
    }
}

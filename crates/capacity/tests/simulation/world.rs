//! Three regions of two edges, a leader and one vendor account, in virtual time. Limiters and the allocator are the real ones.

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use tidegate_capacity::{Allocator, Claim, Demand, Flow, Lease, Limiter, Pool, PoolLimits, Preset, Priority, Ticket, Tokens};

use crate::sizes::{Sizes, exponential};
use crate::vendor::{Account, OUTPUT_PER_SECOND_OF_A_RESPONSE, Vendor};

const REGIONS: [&str; 3] = ["eu", "us", "ap"];
/// Counting begins after this many seconds.
pub(crate) const WARM_UP: u64 = 30;

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) flow: Flow,
    /// As a multiple of what the account allows.
    pub(crate) rate: f64,
    pub(crate) sizes: Sizes,
    /// The second of its first request.
    pub(crate) begins: f64,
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
    pub(crate) vendor: Vendor,
    pub(crate) tokens_per_minute: u64,
    /// With one, there is no control plane.
    pub(crate) edges: usize,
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
    /// The part of the account that it has used, of the limits on tokens and on output.
    shares: [f64; 2],
}

#[derive(Debug, Default)]
pub(crate) struct SimulationResult {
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
    max_output: Option<u32>,
    claim: Claim,
}

enum Event {
    Arrive(usize),
    Release(usize),
    Expire(Ticket, Request),
    Unblock(Request),
    Retry(Request),
    Throttled(Request, Duration),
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
    account: Account,
    /// The mean seconds between two requests of each client.
    pauses: Vec<f64>,
    outcome: SimulationResult,
}

pub(crate) fn run(scenario: &Scenario, seed: u64) -> SimulationResult {
    let account = Account::new(scenario.vendor, scenario.tokens_per_minute as f64, scenario.outsiders);
    let edge = |_| {
        let mut limiter = Limiter::new(Pool::default(), Duration::ZERO);
        if scenario.has_pool {
            limiter.configure(domain_of(scenario, &account));
        }
        if scenario.edges == 1 {
            limiter.own_whole_pool();
        }
        Edge { limiter, blocked_until: Duration::ZERO, is_releasing: false }
    };
    let mut world = World {
        scenario,
        rng: Rng::with_seed(seed),
        now: Duration::ZERO,
        events: BTreeMap::new(),
        edges: (0..scenario.edges).map(edge).collect(),
        allocator: Allocator::new(Duration::ZERO),
        pauses: scenario.clients.iter().map(|client| mean_cost(&account, client.sizes) / client.rate).collect(),
        account,
        outcome: SimulationResult { clients: vec![Tally::default(); scenario.clients.len()], ..SimulationResult::default() },
    };
    scenario.clients.iter().enumerate().for_each(|(at, client)| world.after(client.begins, Event::Arrive(at)));
    (0..scenario.edges)
        .filter(|_| scenario.has_pool && scenario.edges > 1)
        .for_each(|edge| world.after(edge as f64 / 6.0, Event::Report(edge)));
    if scenario.failure == Failure::LeaderCutOff {
        world.after(WARM_UP as f64 + 2.0, Event::Elect);
    }
    while let Some(((now, _), event)) = world.events.pop_first().filter(|((now, _), _)| now.as_secs() < WARM_UP + scenario.seconds) {
        world.now = now;
        world.handle(event);
    }
    world.outcome
}

/// What an operator declares for the account.
fn domain_of(scenario: &Scenario, account: &Account) -> Pool {
    let tokens = Some(scenario.tokens_per_minute);
    let output_tokens = Some(account.output_per_minute() as u64);
    let pool = match scenario.vendor {
        Vendor::Provisioned(_) => Preset::OTHER.pool(PoolLimits { tokens, output_weight: 5.0, ..PoolLimits::default() }),
        Vendor::Anthropic => Preset::ANTHROPIC.pool(PoolLimits { input_tokens: tokens, output_tokens, ..PoolLimits::default() }),
        Vendor::Openai => Preset::OPENAI.pool(PoolLimits { tokens, ..PoolLimits::default() }),
        Vendor::Azure => Preset::AZURE.pool(PoolLimits { tokens, ..PoolLimits::default() }),
        Vendor::Bedrock => Preset::BEDROCK.pool(PoolLimits { tokens, output_weight: 5.0, ..PoolLimits::default() }),
    };
    Pool { guarantees: scenario.guarantees.clone(), ..pool }
}

/// In seconds of the limit that such requests use most.
fn mean_cost(account: &Account, sizes: Sizes) -> f64 {
    const DRAWS: u32 = 20_000;
    let mut rng = Rng::with_seed(0);
    let costs = (0..DRAWS).map(|_| sizes.draw(&mut rng)).map(|(tokens, max_output)| account.counted(tokens, max_output));
    let [tokens, output] = costs.fold([0.0; 2], |sum, cost| [sum[0] + cost[0], sum[1] + cost[1]]);
    tokens.max(output) / f64::from(DRAWS)
}

impl World<'_> {
    fn after(&mut self, seconds: f64, event: Event) {
        self.events.insert((self.now + Duration::from_secs_f64(seconds), self.rng.u64(..)), event);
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
            Event::Unblock(request) => self.admit(request),
            Event::Retry(request) => {
                let claim = self.edges[request.edge].limiter.pass(request.claim);
                self.send(Request { claim, ..request });
            }
            Event::Throttled(request, block) => {
                let edge = &mut self.edges[request.edge];
                edge.limiter.settle(&request.claim, None, now);
                edge.limiter.rejected(self.scenario.clients[request.client].flow, block, now);
                edge.blocked_until = now + block;
                if self.scenario.has_pool {
                    self.admit(request);
                } else if let Some(pause) = edge.limiter.retry_in(&request.claim, now - request.arrived, now) {
                    self.after(pause.as_secs_f64(), Event::Retry(request));
                } else {
                    self.reject(&request);
                }
            }
            Event::Finish(request) => {
                self.account.end(request.tokens, request.max_output, now);
                self.edges[request.edge].limiter.settle(&request.claim, Some(request.tokens), now);
            }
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
        let Client { flow, sizes, edges, .. } = &self.scenario.clients[client];
        let edge = edges[self.rng.usize(..edges.len())] % self.edges.len();
        let pause = exponential(&mut self.rng, self.pauses[client]);
        self.after(pause, Event::Arrive(client));
        let (tokens, max_output) = sizes.draw(&mut self.rng);
        // The edge's estimate of a prompt is too high.
        let claim = self.edges[edge].limiter.offer(*flow, (tokens.input as f64 * 1.3) as u32, max_output, self.now);
        self.admit(Request { client, edge, arrived: self.now, tokens, max_output, claim });
    }

    /// As an edge does that has no other endpoint.
    fn admit(&mut self, request: Request) {
        let now = self.now;
        let priority = self.scenario.clients[request.client].flow.priority;
        let most = Duration::from_secs(if self.scenario.has_pool { [2, 10, 60][priority as usize] } else { 1 });
        let edge = &mut self.edges[request.edge];
        let max_wait = most.saturating_sub(now - request.arrived);
        if edge.blocked_until > now && self.scenario.has_pool {
            let block = edge.blocked_until - now;
            return match block <= max_wait + Duration::from_millis(100) {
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
        let now = self.now;
        if self.edges[request.edge].blocked_until > now && self.scenario.has_pool {
            self.edges[request.edge].limiter.settle(&request.claim, None, now);
            return self.admit(request);
        }
        let is_taken = self.account.begin(request.tokens, request.max_output, now);
        if self.scenario.has_headers {
            let (remaining, reset) = self.account.headers();
            self.edges[request.edge].limiter.headers(remaining, Some(reset), now);
        }
        let is_counted = now.as_secs() >= WARM_UP;
        if !is_taken {
            self.outcome.throttled += u32::from(is_counted);
            return self.after(0.05, Event::Throttled(request, self.account.retry_after()));
        }
        self.after((request.tokens.output as f64 / OUTPUT_PER_SECOND_OF_A_RESPONSE).max(0.1), Event::Finish(request));
        if is_counted {
            let tally = &mut self.outcome.clients[request.client];
            let costs = self.account.counted(request.tokens, request.max_output);
            tally.shares.iter_mut().zip(costs).for_each(|(share, cost)| *share += cost / self.scenario.seconds as f64);
            tally.served += 1;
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
        Self { flow: Flow { priority, workspace, user: 0 }, rate, sizes: Sizes::Chat, begins: 5.0, edges: (0..6).collect() }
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
            vendor: Vendor::Provisioned(5.0),
            tokens_per_minute: 10_500_000,
            edges: 6,
            outsiders: 0.0,
            failure: Failure::None,
            seconds: 180,
        }
    }
}

impl SimulationResult {
    pub(crate) fn used(&self) -> f64 {
        let of_limit = |limit: usize| self.clients.iter().map(|tally| tally.shares[limit]).sum::<f64>();
        of_limit(0).max(of_limit(1))
    }

    pub(crate) fn share_of_429s(&self) -> f64 {
        f64::from(self.throttled) / f64::from(self.throttled + self.accepted)
    }
}

impl Tally {
    pub(crate) fn share(&self) -> f64 {
        self.shares[0].max(self.shares[1])
    }

    pub(crate) fn p99(&self) -> Duration {
        let mut waits = self.waits.clone();
        waits.sort();
        waits[waits.len() * 99 / 100]
    }

    pub(crate) fn success(&self) -> f64 {
        f64::from(self.served) / f64::from(self.served + self.rejected)
    }
}

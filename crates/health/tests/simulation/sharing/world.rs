//! Steady requests for one model, and faults at its endpoints. Attempts take no time here, and time moves in steps of 10 ms.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use tidegate_health::record::UptimeCounts;
use tidegate_routing::{
    AttemptEnd, AttemptOutcome, BreakerState, CredentialSpec, Decision, EndpointId, EndpointIndex, EndpointSpec, Intent, MeasuredBy,
    ModelSpec, Next, ObservedState, Plan, Preferences, Price, ProviderSpec, Settings, Sign, Snapshot, SnapshotSpec, Timestamp,
    UptimeWindow,
};

use crate::mesh::{Edge, Lie, Mesh, Node, Topology, Upstream};

const STEP_MS: u64 = 10;
pub(crate) const MODEL: &str = "author/model";

/// What a world looks like.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    /// These three are its [`Topology`].
    pub(crate) regions: usize,
    pub(crate) nodes: usize,
    pub(crate) edges: usize,
    pub(crate) endpoints: usize,
    /// Requests per second of each edge.
    pub(crate) rate: f64,
    /// Requests go to the first endpoint only.
    pub(crate) only_first: bool,
    /// Of the first endpoint. The others cost 1,000,000.
    pub(crate) first_price: u64,
}

impl Default for Shape {
    fn default() -> Shape {
        Shape { regions: 1, nodes: 1, edges: 40, endpoints: 2, rate: 2.0, only_first: false, first_price: 1_000_000 }
    }
}

/// Something that is broken for a while.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) from_ms: u64,
    pub(crate) until_ms: u64,
    /// Everywhere, or seen from one region only.
    pub(crate) region: Option<usize>,
    /// Edges (of every region) below this number; all without.
    pub(crate) edges: Option<usize>,
    /// One endpoint, or all.
    pub(crate) endpoint: Option<usize>,
    pub(crate) probability: f64,
    pub(crate) end: AttemptEnd,
    /// How much longer a response takes that comes all the same.
    pub(crate) slower: u32,
    /// It comes and goes with this period, milliseconds; there all the time without.
    pub(crate) period_ms: Option<u64>,
}

impl Fault {
    pub(crate) fn of(endpoint: usize, from_ms: u64, probability: f64) -> Fault {
        let end = AttemptEnd::Server(500);
        Fault {
            from_ms,
            until_ms: u64::MAX,
            region: None,
            edges: None,
            endpoint: Some(endpoint),
            probability,
            end,
            slower: 1,
            period_ms: None,
        }
    }

    fn hits(&self, region: usize, edge: usize, endpoint: usize, now_ms: u64) -> bool {
        (self.from_ms..self.until_ms).contains(&now_ms)
            && self.period_ms.is_none_or(|period| ((now_ms - self.from_ms) / period).is_multiple_of(2))
            && self.region.is_none_or(|only| only == region)
            && self.edges.is_none_or(|below| edge < below)
            && self.endpoint.is_none_or(|only| only == endpoint)
    }
}

/// The endpoints, with their faults.
pub(crate) struct Faults {
    pub(crate) all: Vec<Fault>,
    edges_per_region: usize,
    rng: Rng,
}

impl Faults {
    fn attempt(&mut self, edge: usize, endpoint: EndpointIndex, now: Timestamp) -> AttemptOutcome {
        let region = edge / self.edges_per_region;
        let now_ms = now.since(at(0)).as_millis() as u64;
        let mut end = AttemptEnd::Success;
        let mut slower = 1;
        for fault in self.all.iter().filter(|fault| fault.hits(region, edge % self.edges_per_region, endpoint.get(), now_ms)) {
            slower = slower.max(fault.slower);
            if self.rng.f64() < fault.probability {
                end = fault.end;
            }
        }
        let mut outcome = AttemptOutcome::new(end, Duration::from_millis(20));
        outcome.prompt_tokens = 100;
        if end == AttemptEnd::Success {
            outcome.first_token = Some(Duration::from_millis(400 + self.rng.u64(0..200)) * slower);
            outcome.elapsed = Duration::from_millis(1_500) * slower;
            outcome.output_tokens = Some(100);
        }
        outcome
    }
}

impl Upstream for Faults {
    fn probe(&mut self, edge: usize, endpoint: EndpointIndex, now: Timestamp) -> Option<(AttemptEnd, Duration)> {
        let outcome = self.attempt(edge, endpoint, now);
        (outcome.end != AttemptEnd::FirstTokenTimeout).then_some((outcome.end, outcome.first_token.unwrap_or(outcome.elapsed)))
    }
}

/// Its methods number edges and nodes within their region.
pub(crate) struct World {
    pub(crate) shape: Shape,
    pub(crate) mesh: Mesh,
    pub(crate) faults: Faults,
    pub(crate) now_ms: u64,
    /// Requests of the second, and those of them that have failed.
    pub(crate) clients: BTreeMap<u64, (u32, u32)>,
    /// First attempts of the second, by endpoint.
    pub(crate) firsts: BTreeMap<u64, Vec<u32>>,
    /// Second and further attempts of the second.
    pub(crate) retries: BTreeMap<u64, u32>,
    pub(crate) failed_attempts: u32,
    /// By edge.
    next_request_ms: Vec<f64>,
    rng: Rng,
}

pub(crate) fn at(now_ms: u64) -> Timestamp {
    Timestamp((1_000_000 + now_ms) * 1_000)
}

fn snapshot(&Shape { endpoints, first_price, .. }: &Shape) -> Snapshot {
    let slug = |number: usize| format!("provider-{number}");
    let account = || CredentialSpec { name: "main".into(), weight: 1 };
    let endpoint = |number: usize| {
        let mut spec = EndpointSpec::new(format!("endpoint-{number}"), slug(number), MODEL);
        spec.tag = slug(number).into();
        let price = if number == 0 { first_price } else { 1_000_000 };
        spec.price = Price { prompt: price, completion: price, ..Price::default() };
        spec
    };
    Snapshot::build(SnapshotSpec {
        revision: 1,
        providers: (0..endpoints)
            .map(|number| ProviderSpec { slug: slug(number), name: slug(number), credentials: vec![account()] })
            .collect(),
        models: vec![ModelSpec { slug: MODEL.into(), ..ModelSpec::default() }],
        endpoints: (0..endpoints).map(endpoint).collect(),
        settings: Settings::default(),
    })
    .expect("a plain snapshot builds")
}

impl World {
    pub(crate) fn new(shape: Shape, seed: u64) -> World {
        let mut rng = Rng::with_seed(seed);
        let Shape { regions, nodes, edges, rate, .. } = shape;
        World {
            mesh: Mesh::new(Topology { regions, nodes, edges }, Arc::new(snapshot(&shape)), at(0), seed),
            faults: Faults { all: Vec::new(), edges_per_region: edges, rng: rng.fork() },
            now_ms: 0,
            clients: BTreeMap::new(),
            firsts: BTreeMap::new(),
            retries: BTreeMap::new(),
            failed_attempts: 0,
            next_request_ms: (0..regions * edges).map(|_| exponential(&mut rng, rate)).collect(),
            shape,
            rng,
        }
    }

    /// So many edges, from the first of the first region on, begin to lie.
    pub(crate) fn lie(&mut self, edges: usize, lie: Lie) {
        for edge in self.mesh.edges.iter_mut().take(edges) {
            edge.lie = Some(lie);
        }
    }

    /// Every edge of every region claims that every endpoint flaps, and does nothing else.
    pub(crate) fn flap(&mut self) {
        self.next_request_ms.fill(f64::INFINITY);
        self.lie(usize::MAX, Lie::Flapping);
    }

    /// Nobody in a region sends anything.
    pub(crate) fn silence(&mut self, region: usize) {
        self.next_request_ms[region * self.shape.edges..][..self.shape.edges].fill(f64::INFINITY);
    }

    /// They begin again.
    pub(crate) fn resume(&mut self, region: usize) {
        self.next_request_ms[region * self.shape.edges..][..self.shape.edges].fill(self.now_ms as f64);
    }

    /// Runs until the moment, or until `done`. Whether it was done.
    pub(crate) fn run_until(&mut self, until_ms: u64, mut done: impl FnMut(&World) -> bool) -> bool {
        while self.now_ms < until_ms {
            self.step();
            if done(self) {
                return true;
            }
        }
        false
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        self.mesh.run_until(at(self.now_ms), &mut self.faults);
        for edge in 0..self.next_request_ms.len() {
            while self.next_request_ms[edge] <= self.now_ms as f64 {
                self.next_request_ms[edge] += exponential(&mut self.rng, self.shape.rate);
                if !self.mesh.edges[edge].reporter.verdict().leave {
                    self.request(edge);
                }
            }
        }
    }

    fn request(&mut self, edge: usize) {
        let now = at(self.now_ms);
        let snapshot = &self.mesh.snapshot;
        let health = &self.mesh.edges[edge].health;
        let mut intent = Intent::new(snapshot.model(MODEL).expect("the model"), now + Duration::from_secs(60), self.rng.u64(..));
        if self.shape.only_first {
            intent.preferences = Arc::new(Preferences { only: vec![vec!["provider-0".into()]], ..Preferences::default() });
            intent.max_attempts = 1;
        }
        let mut plan = Plan::new(snapshot, intent).expect("a route");
        let mut worked = false;
        while let Next::Attempt(attempt) = plan.next(snapshot, health, now) {
            let outcome = self.faults.attempt(edge, attempt.endpoint, now);
            worked = outcome.end == AttemptEnd::Success;
            self.failed_attempts += u32::from(!worked);
            // Attempts take no time here, so the plan cannot see the silence before a timeout.
            if outcome.end == AttemptEnd::FirstTokenTimeout {
                health.note(attempt.endpoint, Sign::Silent, now, None);
            }
            plan.ended(snapshot, health, &attempt, &outcome, now);
        }
        self.mesh.hurry(edge);

        self.look_at(plan.decision());
        let tally = self.clients.entry(self.now_ms / 1_000).or_default();
        tally.0 += 1;
        tally.1 += u32::from(!worked);
    }

    fn look_at(&mut self, decision: &Decision) {
        let second = self.now_ms / 1_000;
        let endpoints = self.shape.endpoints;
        for choice in &decision.attempts {
            let Some(chosen) = choice.chosen else { continue };
            if choice.number > 1 {
                *self.retries.entry(second).or_default() += 1;
                continue;
            }
            self.firsts.entry(second).or_insert_with(|| vec![0; endpoints])[chosen.endpoint.get()] += 1;
        }
    }

    pub(crate) fn edge(&self, region: usize, edge: usize) -> &Edge {
        &self.mesh.edges[region * self.shape.edges + edge]
    }

    pub(crate) fn node(&self, region: usize, node: usize) -> &Node {
        &self.mesh.nodes[region * self.shape.nodes + node]
    }

    /// Whether an edge holds requests back from an endpoint.
    pub(crate) fn is_open(&self, region: usize, edge: usize, endpoint: usize) -> bool {
        self.edge(region, edge).health.breaker(EndpointIndex::new(endpoint as u32), at(self.now_ms)) != BreakerState::Closed
    }

    /// How often the first edge of a region halves an endpoint's weight, and by whose measurement.
    pub(crate) fn pace(&self, region: usize, endpoint: usize) -> (u8, MeasuredBy) {
        let now = at(self.now_ms);
        let snapshot = &self.mesh.snapshot;
        let intent = Intent::new(snapshot.model(MODEL).expect("the model"), now + Duration::from_secs(60), 1);
        let mut plan = Plan::new(snapshot, intent).expect("a route");
        plan.next(snapshot, &self.edge(region, 0).health, now);
        let considered = plan.decision().considered[endpoint];
        (considered.halvings, considered.measured_by)
    }

    /// What processes call an endpoint.
    pub(crate) fn id(&self, endpoint: usize) -> EndpointId {
        self.mesh.snapshot.endpoints()[endpoint].id()
    }

    /// What an edge shows.
    pub(crate) fn is_down(&self, region: usize, edge: usize, endpoint: usize) -> bool {
        self.mesh.state(region * self.shape.edges + edge, EndpointIndex::new(endpoint as u32)) == ObservedState::Down
    }

    /// What a node says of the first endpoint in its own region.
    pub(crate) fn state(&self, region: usize, node: usize) -> ObservedState {
        self.node(region, node).fleet.observed(self.id(0))
    }

    /// Likewise, what counts for its uptime.
    pub(crate) fn counts(&self, region: usize, node: usize, window: UptimeWindow) -> UptimeCounts {
        let Node { fleet, agreed, .. } = self.node(region, node);
        agreed.windows(self.id(0), Some("provider-0"), fleet.region(), fleet.leader_now_ms(at(self.now_ms)))[window as usize]
    }
}

/// Milliseconds to the next of events at this rate per second.
fn exponential(rng: &mut Rng, rate: f64) -> f64 {
    -(1.0 - rng.f64()).ln() / rate * 1_000.0
}

//! Regions of edges, their control nodes and a leader, in virtual time: the real routing, fleet and batch code with delays for a network.
//!
//! Everything random comes from one seed. Time moves in steps of 10 ms; reports, views, digests and entries take the time the network
//! would. An edge here is routing's health and plans plus the reporting rule of a real edge, without sockets.

#![allow(dead_code, reason = "each user of this file uses a part of it")]

#[path = "world/edge.rs"]
mod edge;
#[path = "world/node.rs"]
mod node;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::Room;
use tidegate_proto::v1::{FleetExchange, HealthBatch, HealthReport, HealthView, RegionDigest};
use tidegate_routing::{
    AttemptEnd, AttemptOutcome, BreakerState, CredentialSpec, Decision, EndpointId, EndpointIndex, EndpointSpec, Intent, MeasuredBy,
    ModelSpec, Next, ObservedState, Plan, Preferences, Price, ProviderSpec, Settings, Sign, Snapshot, SnapshotSpec, Timestamp,
};

use crate::health::batch::HealthBatcher;
use crate::log::state::Health as Agreed;

pub(crate) use edge::{Edge, Lie};
pub(crate) use node::Node;

pub(crate) const STEP_MS: u64 = 10;
pub(crate) const MODEL: &str = "author/model";
pub(crate) const UNIX_MS: u64 = 1_800_000_000_000;
/// Between the regions eu, us and ap, and a fourth in South America.
const ROUND_TRIP_MS: [[u64; 4]; 4] = [[0, 80, 230, 200], [80, 0, 150, 120], [230, 150, 0, 270], [200, 120, 270, 0]];
/// Of each direction, so a round trip varies by ±4 ms. It is less than a step, so no message overtakes another.
const JITTER_MS: i64 = 2;
/// What a new connection costs before its first message.
const HANDSHAKE_ROUND_TRIPS: u64 = 4;

/// What a world looks like.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    /// At most 4, at the distances of [`ROUND_TRIP_MS`].
    pub(crate) regions: usize,
    /// Control nodes of each region; edges follow them in turn.
    pub(crate) nodes: usize,
    pub(crate) edges: usize,
    pub(crate) endpoints: usize,
    /// Requests per second of each edge.
    pub(crate) rate: f64,
    /// One way within a region, milliseconds.
    pub(crate) near_ms: u64,
    /// Requests go to the first endpoint only.
    pub(crate) only_first: bool,
    /// Whether edges hear views at all.
    pub(crate) shared: bool,
    /// Of the first endpoint. The others cost 1,000,000.
    pub(crate) first_price: u64,
}

impl Default for Shape {
    fn default() -> Shape {
        Shape {
            regions: 1,
            nodes: 1,
            edges: 40,
            endpoints: 2,
            rate: 2.0,
            near_ms: 2,
            only_first: false,
            shared: true,
            first_price: 1_000_000,
        }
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

pub(crate) struct Region {
    pub(crate) edges: Vec<Edge>,
    pub(crate) nodes: Vec<Node>,
}

enum Event {
    /// To a region's node, from an edge.
    Report(usize, usize, usize, HealthReport),
    /// From a region's node, to an edge.
    View(usize, usize, usize, HealthView),
    /// To a region's node, from another.
    Exchange(usize, usize, FleetExchange),
    Digest(RegionDigest),
    Committed(HealthBatch, u64),
    Applied(usize, HealthBatch, u64),
}

/// One entry of the log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) at_ms: u64,
    pub(crate) bytes: usize,
    pub(crate) cells: usize,
}

pub(crate) struct World {
    pub(crate) shape: Shape,
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) regions: Vec<Region>,
    pub(crate) faults: Vec<Fault>,
    pub(crate) now_ms: u64,
    pub(crate) entries: Vec<Entry>,
    pub(crate) clients: BTreeMap<u64, (u32, u32)>,
    /// First attempts of the second, by endpoint.
    pub(crate) firsts: BTreeMap<u64, Vec<u32>>,
    /// Second and further attempts of the second.
    pub(crate) retries: BTreeMap<u64, u32>,
    events: BTreeMap<(u64, u64), Event>,
    event_number: u64,
    pub(crate) batcher: HealthBatcher,
    pub(crate) log: Agreed,
    proposing: bool,
    proposed_ms: u64,
    /// The leader's region.
    leader: usize,
    rng: fastrand::Rng,
    /// Apart from `rng`, so that the traffic of a seed does not depend on the number of messages.
    jitter: fastrand::Rng,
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
        let mut rng = fastrand::Rng::with_seed(seed);
        let snapshot = Arc::new(snapshot(&shape));
        let regions = (0..shape.regions)
            .map(|region| Region {
                edges: (0..shape.edges).map(|edge| Edge::new(edge, &shape, &snapshot, &mut rng)).collect(),
                nodes: (0..shape.nodes).map(|node| Node::new(region, node, &shape, &mut rng)).collect(),
            })
            .collect();
        let mut jitter = fastrand::Rng::with_seed(!seed);
        // Only links to the leader carry messages. Of three or more regions, each leads in some seeds, so that every distance is used.
        let leader = if shape.regions > 2 { jitter.usize(..shape.regions) } else { 0 };
        World {
            shape,
            snapshot,
            regions,
            faults: Vec::new(),
            now_ms: 0,
            entries: Vec::new(),
            clients: BTreeMap::new(),
            firsts: BTreeMap::new(),
            retries: BTreeMap::new(),
            events: BTreeMap::new(),
            event_number: 0,
            batcher: HealthBatcher::default(),
            log: Agreed::default(),
            proposing: false,
            proposed_ms: 0,
            leader,
            rng,
            jitter,
        }
    }

    /// Whether an edge tried or heard anything in this step.
    pub(crate) fn moved(&self, region: usize, edge: usize) -> bool {
        self.regions[region].edges[edge].moved_ms == self.now_ms
    }

    /// Every edge of every region claims that every endpoint flaps, and does nothing else.
    pub(crate) fn flap(&mut self) {
        for region in 0..self.regions.len() {
            self.silence(region);
            self.regions[region].edges.iter_mut().for_each(|edge| edge.lie = Some(Lie::Flapping));
        }
    }

    /// Nobody in a region sends anything.
    pub(crate) fn silence(&mut self, region: usize) {
        self.regions[region].edges.iter_mut().for_each(|edge| edge.next_request_ms = f64::INFINITY);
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

    pub(crate) fn step(&mut self) {
        self.now_ms += STEP_MS;
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= self.now_ms) {
            let event = entry.remove();
            self.handle(event);
        }
        for region in 0..self.regions.len() {
            for edge in 0..self.shape.edges {
                if !self.is_idle(region, edge) {
                    self.requests(region, edge);
                    self.report(region, edge);
                }
            }
            for node in 0..self.shape.nodes {
                self.tick(region, node);
            }
        }
        self.propose();
    }

    fn post(&mut self, after_ms: u64, event: Event) {
        self.event_number += 1;
        self.events.insert((self.now_ms + after_ms, self.event_number), event);
    }

    /// One way between a region and the leader.
    fn way_to_leader_ms(&mut self, region: usize) -> u64 {
        if region == self.leader {
            return 0;
        }
        (ROUND_TRIP_MS[self.leader][region] / 2).saturating_add_signed(self.jitter.i64(-JITTER_MS..=JITTER_MS))
    }

    /// One way between an edge and its node, after the handshakes of a new connection.
    fn way_to_node_ms(&self, region: usize, edge: usize) -> u64 {
        self.regions[region].edges[edge].connected_ms.saturating_sub(self.now_ms) + self.shape.near_ms
    }

    /// When a connection within a region can be used that is opened now.
    fn connected_ms(&self) -> u64 {
        self.now_ms + HANDSHAKE_ROUND_TRIPS * 2 * self.shape.near_ms
    }

    fn is_idle(&self, region: usize, edge: usize) -> bool {
        let edge = &self.regions[region].edges[edge];
        edge.next_request_ms > self.now_ms as f64 && edge.next_report_ms > self.now_ms
    }

    fn requests(&mut self, region: usize, edge: usize) {
        while self.regions[region].edges[edge].next_request_ms <= self.now_ms as f64 {
            let wait = exponential(&mut self.rng, self.shape.rate);
            self.regions[region].edges[edge].next_request_ms += wait;
            if self.regions[region].edges[edge].left_ms.is_none() {
                self.request(region, edge);
            }
        }
    }

    fn request(&mut self, region: usize, edge: usize) {
        let snapshot = Arc::clone(&self.snapshot);
        let now = at(self.now_ms);
        let Some(model) = snapshot.model(MODEL) else { return };
        let mut intent = Intent::new(model, now + Duration::from_secs(60), self.rng.u64(..));
        if self.shape.only_first {
            intent.preferences = Arc::new(Preferences { only: vec![vec!["provider-0".into()]], ..Preferences::default() });
            intent.max_attempts = 1;
        }
        let Ok(mut plan) = Plan::new(&snapshot, intent) else { return };
        let mut worked = false;
        while let Next::Attempt(attempt) = plan.next(&snapshot, &self.regions[region].edges[edge].health, now) {
            let outcome = self.attempt(region, edge, attempt.endpoint.get());
            worked = outcome.end == AttemptEnd::Success;
            let sick = &mut self.regions[region].edges[edge];
            sick.seen.push((self.now_ms, attempt.endpoint.get(), worked));
            sick.moved_ms = self.now_ms;
            sick.bad += u32::from(!worked);
            // Attempts take no time here, so the plan cannot see the silence before a timeout.
            if outcome.end == AttemptEnd::FirstTokenTimeout {
                sick.health.note(attempt.endpoint, Sign::Silent, now, None);
            }
            plan.ended(&snapshot, &sick.health, &attempt, &outcome, now);
            sick.hurry(self.now_ms);
        }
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

    fn attempt(&mut self, region: usize, edge: usize, endpoint: usize) -> AttemptOutcome {
        let broken = self.faults.iter().filter(|fault| fault.hits(region, edge, endpoint, self.now_ms));
        let mut end = AttemptEnd::Success;
        let mut slower = 1;
        for fault in broken {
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

    fn propose(&mut self) {
        if self.proposing || self.batcher.wait(&self.log, at(self.now_ms)) != Some(Duration::ZERO) {
            return;
        }
        let Some(batch) = self.batcher.next(&self.log) else { return };
        self.proposed_ms = self.now_ms;
        let cells = batch.regions.iter().map(|region| region.cells.len()).sum();
        self.entries.push(Entry { at_ms: self.now_ms, bytes: prost::Message::encoded_len(&batch), cells });
        self.proposing = true;
        // A quorum responds after one round trip to the nearest region; the disk takes a few milliseconds.
        let nearest =
            (0..self.shape.regions).filter(|region| *region != self.leader).min_by_key(|region| ROUND_TRIP_MS[self.leader][*region]);
        let round_trip = match nearest {
            Some(region) => self.way_to_leader_ms(region) + self.way_to_leader_ms(region),
            None => 2 * self.shape.near_ms,
        };
        let commit = round_trip + 5;
        let leader_ms = UNIX_MS + self.now_ms;
        self.post(commit, Event::Committed(batch, leader_ms));
    }

    fn handle(&mut self, event: Event) {
        let now_ms = self.now_ms;
        let now = at(self.now_ms);
        match event {
            Event::Report(region, node, edge, report) => {
                let region = &mut self.regions[region];
                region.nodes[node].take_report(&region.edges[edge].name, report, now_ms);
            }
            Event::Exchange(region, node, exchange) => self.regions[region].nodes[node].take_exchange(&exchange, now_ms),
            Event::Digest(digest) => {
                self.batcher.take(digest);
            }
            Event::Committed(batch, leader_ms) => {
                self.proposing = false;
                self.batcher.record_proposal(at(self.proposed_ms), now, Room::Plenty);
                self.log.apply(batch.clone(), leader_ms);
                for region in 0..self.regions.len() {
                    let way = self.way_to_leader_ms(region);
                    self.post(way, Event::Applied(region, batch.clone(), leader_ms));
                }
            }
            Event::Applied(region, batch, leader_ms) => {
                for node in &mut self.regions[region].nodes {
                    node.agreed.apply(batch.clone(), leader_ms);
                }
            }
            Event::View(region, node, edge, view) => {
                if self.regions[region].edges[edge].follows == node {
                    self.hear(region, edge, &view);
                }
            }
        }
    }

    /// Whether an edge holds requests back from an endpoint.
    pub(crate) fn is_open(&self, region: usize, edge: usize, endpoint: usize) -> bool {
        self.regions[region].edges[edge].health.breaker(EndpointIndex::new(endpoint as u32), at(self.now_ms)) != BreakerState::Closed
    }

    /// How often the first edge of a region halves an endpoint's weight, and by whose measurement.
    pub(crate) fn pace(&self, region: usize, endpoint: usize) -> (u8, MeasuredBy) {
        let now = at(self.now_ms);
        let intent = Intent::new(self.snapshot.model(MODEL).expect("the model"), now + Duration::from_secs(60), 1);
        let mut plan = Plan::new(&self.snapshot, intent).expect("a route");
        plan.next(&self.snapshot, &self.regions[region].edges[0].health, now);
        let considered = plan.decision().considered[endpoint];
        (considered.halvings, considered.measured_by)
    }

    /// What processes call an endpoint.
    pub(crate) fn id(&self, endpoint: usize) -> EndpointId {
        self.snapshot.endpoint(EndpointIndex::new(endpoint as u32)).id()
    }

    /// What an edge was told.
    pub(crate) fn is_down(&self, region: usize, edge: usize, endpoint: usize) -> bool {
        self.regions[region].edges[edge].cells.get(&self.id(endpoint).0).is_some_and(|cell| cell.status().state == ObservedState::Down)
    }
}

/// Milliseconds to the next of events at this rate per second.
fn exponential(rng: &mut fastrand::Rng, rate: f64) -> f64 {
    -(1.0 - rng.f64()).ln() / rate * 1_000.0
}

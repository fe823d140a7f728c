//! Edges, their regions' control nodes and a leader. The crates `health` and `routing` make every decision.
//!
//! This module only stands in for sockets, timers and Raft: messages take the time that a network would, and an entry that of a quorum. Hosts are
//! not checked. Everything random comes from one seed.

mod edge;
mod lies;
mod node;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use tidegate_health::mesh::{AgreedHealth, Disk, HealthBatcher};
use tidegate_proto::v1::{FleetExchange, HealthBatch, HealthReport, HealthView, RegionDigest};
use tidegate_routing::{AttemptEnd, EndpointIndex, Snapshot, Timestamp};

pub(crate) use self::edge::Edge;
use self::edge::SentProbe;
pub(crate) use self::lies::Lie;
pub(crate) use self::node::Node;

/// The Unix time at which every run begins, a whole minute.
pub(crate) const UNIX_MS: u64 = 1_800_000_000_000;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Topology {
    /// At most 4, at the distances of [`ROUND_TRIP_MS`].
    pub(crate) regions: usize,
    /// Of each region. Edges follow them in turn, and are standalone without any.
    pub(crate) nodes: usize,
    /// Of each region.
    pub(crate) edges: usize,
}

/// The providers, as the edges' probes meet them.
pub(crate) trait Upstream {
    /// How a probe that is sent now ends, and after how long. `None` if it never does.
    fn probe(&mut self, edge: usize, endpoint: EndpointIndex, now: Timestamp) -> Option<(AttemptEnd, Duration)>;
}

/// Edges and nodes are numbered region by region.
pub(crate) struct Mesh {
    pub(crate) topology: Topology,
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) edges: Vec<Edge>,
    pub(crate) nodes: Vec<Node>,
    /// What the leader has applied.
    pub(crate) log: AgreedHealth,
    pub(crate) entries: Vec<Entry>,
    batcher: HealthBatcher,
    /// When the entry was proposed that waits for its quorum.
    proposed: Option<Timestamp>,
    leader_region: usize,
    began: Timestamp,
    now: Timestamp,
    /// By time, and then in the order of their posting.
    events: BTreeMap<(Timestamp, u64), Event>,
    posted: u64,
    rng: Rng,
}

/// One entry of the log.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Entry {
    pub(crate) at: Timestamp,
    pub(crate) bytes: usize,
    pub(crate) cells: usize,
}

enum Event {
    Renew { edge: usize },
    Canaries { edge: usize },
    ReportDue { edge: usize },
    ProbeEnded(Box<SentProbe>),
    Judge { node: usize },
    Report { edge: usize, node: usize, report: Box<HealthReport> },
    View { node: usize, edge: usize, view: Box<HealthView> },
    Exchange { node: usize, exchange: Box<FleetExchange> },
    Digest(Box<RegionDigest>),
    Propose,
    Committed { batch: Box<HealthBatch>, leader_ms: u64 },
    Applied { region: usize, batch: Box<HealthBatch>, leader_ms: u64 },
}

impl Mesh {
    pub(crate) fn new(topology: Topology, snapshot: Arc<Snapshot>, began: Timestamp, seed: u64) -> Mesh {
        let mut rng = Rng::with_seed(!seed);
        // Only links to the leader carry messages. Of three or more regions, each leads in some seeds, so that every distance is used.
        let leader_region = if topology.regions > 2 { rng.usize(..topology.regions) } else { 0 };
        let mut mesh = Mesh {
            topology,
            snapshot,
            edges: Vec::new(),
            nodes: Vec::new(),
            log: AgreedHealth::default(),
            entries: Vec::new(),
            batcher: HealthBatcher::default(),
            proposed: None,
            leader_region,
            began,
            now: began,
            events: BTreeMap::new(),
            posted: 0,
            rng,
        };
        for _ in 0..topology.regions * topology.nodes {
            mesh.add_node();
        }
        for _ in 0..topology.regions * topology.edges {
            mesh.add_edge();
        }
        mesh
    }

    /// Lets all happen that is due until then.
    pub(crate) fn run_until(&mut self, until: Timestamp, upstream: &mut dyn Upstream) {
        while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 <= until) {
            let ((at, _), event) = entry.remove_entry();
            self.now = at;
            self.handle(event, upstream);
        }
        self.now = until;
    }

    /// Gives the leader changes of its analysis of quality.
    pub(crate) fn take_quality(&mut self, records: Vec<tidegate_quality::Record>) {
        self.batcher.take_quality(records);
        self.propose();
    }

    pub(crate) fn unix_ms(&self) -> u64 {
        self.unix_micros() / 1_000
    }

    fn unix_micros(&self) -> u64 {
        UNIX_MS * 1_000 + self.now.since(self.began).as_micros() as u64
    }

    fn handle(&mut self, event: Event, upstream: &mut dyn Upstream) {
        match event {
            Event::Renew { edge } => self.renew(edge, upstream),
            Event::Canaries { edge } => self.send_canaries(edge, upstream),
            Event::ReportDue { edge } => self.report(edge),
            Event::ProbeEnded(probe) => self.end_probe(*probe),
            Event::Judge { node } => self.judge(node),
            Event::Report { edge, node, report } => self.take_report(node, edge, *report),
            Event::View { node, edge, view } => self.hear(edge, node, *view),
            Event::Exchange { node, exchange } => self.take_exchange(node, &exchange),
            Event::Digest(digest) => {
                self.batcher.take(*digest);
                self.propose();
            }
            Event::Propose => self.propose(),
            Event::Committed { batch, leader_ms } => self.commit(&batch, leader_ms),
            Event::Applied { region, batch, leader_ms } => {
                for node in self.nodes.iter_mut().filter(|node| node.region == region) {
                    node.agreed.apply(HealthBatch::clone(&batch), leader_ms);
                }
            }
        }
    }

    fn propose(&mut self) {
        if self.proposed.is_some() {
            return;
        }
        let Some(wait) = self.batcher.wait(&self.log, self.now) else { return };
        if !wait.is_zero() {
            return self.post(wait, Event::Propose);
        }
        let Some(batch) = self.batcher.next(&self.log) else { return };
        let cells = batch.regions.iter().map(|region| region.cells.len()).sum();
        self.entries.push(Entry { at: self.now, bytes: prost::Message::encoded_len(&batch), cells });
        self.proposed = Some(self.now);

        // A quorum responds after one round trip to the nearest region.
        let others = (0..self.topology.regions).filter(|region| *region != self.leader_region);
        let round_trip = match others.min_by_key(|region| ROUND_TRIP_MS[self.leader_region][*region]) {
            Some(region) => self.way_to_leader(region) + self.way_to_leader(region),
            None => 2 * WITHIN_REGION,
        };
        self.post(round_trip + DISK_WRITE, Event::Committed { batch: Box::new(batch), leader_ms: self.unix_ms() });
    }

    fn commit(&mut self, batch: &HealthBatch, leader_ms: u64) {
        let proposed = self.proposed.take().expect("only a proposal is committed");
        self.batcher.record_proposal(proposed, self.now, Disk::HasRoom);
        self.log.apply(batch.clone(), leader_ms);
        for region in 0..self.topology.regions {
            let way = self.way_to_leader(region);
            self.post(way, Event::Applied { region, batch: Box::new(batch.clone()), leader_ms });
        }
        self.propose();
    }

    fn post(&mut self, after: Duration, event: Event) {
        self.posted += 1;
        self.events.insert((self.now + after, self.posted), event);
    }

    /// Processes start at different times, so their timers are out of step.
    fn any_part_of(&mut self, period: Duration) -> Duration {
        period.mul_f64(self.rng.f64())
    }

    /// One way between a region and the leader.
    fn way_to_leader(&mut self, region: usize) -> Duration {
        if region == self.leader_region {
            return Duration::ZERO;
        }
        let jitter = self.rng.i64(-JITTER_MS..=JITTER_MS);
        Duration::from_millis((ROUND_TRIP_MS[self.leader_region][region] / 2).saturating_add_signed(jitter))
    }
}

fn region_name(region: usize) -> &'static str {
    ["region-0", "region-1", "region-2", "region-3"][region]
}

/// Between the regions eu, us and ap, and a fourth in South America.
const ROUND_TRIP_MS: [[u64; 4]; 4] = [[0, 80, 230, 200], [80, 0, 150, 120], [230, 150, 0, 270], [200, 120, 270, 0]];
/// Of each direction. It is less than a commit takes, so no entry overtakes another.
const JITTER_MS: i64 = 2;
/// One way.
const WITHIN_REGION: Duration = Duration::from_millis(2);
const DISK_WRITE: Duration = Duration::from_millis(5);

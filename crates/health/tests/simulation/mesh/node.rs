//! The timers of a control node, and its calls to edges, peers and the leader. It can stop and start.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use tidegate_health::mesh::AgreedHealth;
use tidegate_health::region::{ConfiguredEndpoint, ConfiguredFleet, Fleet, ViewCursor};
use tidegate_proto::v1::{FleetExchange, HealthReport};
use tidegate_routing::{Endpoint, Timestamp, domain_id};

use super::{Event, Lie, Mesh, WITHIN_REGION, region_name};

pub(crate) struct Node {
    pub(crate) fleet: Fleet,
    pub(crate) agreed: AgreedHealth,
    pub(crate) is_up: bool,
    pub(super) region: usize,
    /// By the number of the edge.
    pub(super) cursors: BTreeMap<usize, ViewCursor>,
    configured: ConfiguredFleet,
    digested: Timestamp,
    viewed: Timestamp,
}

impl Mesh {
    pub(super) fn add_node(&mut self) {
        let node = self.nodes.len();
        let configure = |endpoint: &Endpoint| ConfiguredEndpoint {
            name: endpoint.name.to_string(),
            provider: endpoint.provider.to_string(),
            domain: domain_id(&endpoint.provider, endpoint.region.as_deref()),
            drained: false,
        };
        self.nodes.push(Node {
            fleet: self.new_fleet(node),
            agreed: AgreedHealth::default(),
            is_up: true,
            region: node / self.topology.nodes,
            cursors: BTreeMap::new(),
            configured: self.snapshot.endpoints().iter().map(configure).collect(),
            digested: self.now,
            viewed: self.now,
        });
        let first = self.any_part_of(Fleet::JUDGE_EVERY);
        self.post(first, Event::Judge { node });
    }

    fn new_fleet(&self, node: usize) -> Fleet {
        Fleet::new(region_name(node / self.topology.nodes), node as u64 + 1, self.unix_ms())
    }

    /// Its edges follow another node of the region from now on.
    pub(crate) fn stop_node(&mut self, node: usize) {
        self.nodes[node].is_up = false;
        let Some(next) = self.peers_of(node).find(|peer| self.nodes[*peer].is_up) else { return };
        for edge in self.edges_beside(node) {
            if self.edges[edge].follows == Some(node) {
                self.connect(edge, next);
            }
        }
    }

    /// It knows nothing but what was agreed, and its share of the edges follows it.
    pub(crate) fn start_node(&mut self, node: usize) {
        self.nodes[node].fleet = self.new_fleet(node);
        self.nodes[node].is_up = true;
        for edge in self.edges_beside(node).skip(node % self.topology.nodes).step_by(self.topology.nodes) {
            self.connect(edge, node);
        }
    }

    pub(super) fn judge(&mut self, node: usize) {
        self.post(Fleet::JUDGE_EVERY, Event::Judge { node });
        let unix_ms = self.unix_ms();
        let now = self.now;
        let Node { fleet, agreed, configured, digested, viewed, region, is_up: true, .. } = &mut self.nodes[node] else { return };
        let are_views_due = fleet.judge(agreed, configured, unix_ms, now) || now.since(*viewed) >= VIEWS_EVERY;

        let digest = fleet.digest(agreed, unix_ms, now).filter(|digest| digest.urgent || now.since(*digested) >= Fleet::DIGEST_EVERY);
        if let Some(digest) = digest {
            *digested = now;
            let region = *region;
            let way = self.way_to_leader(region);
            self.post(way, Event::Digest(Box::new(digest.digest)));
        }
        self.exchange(node);
        if are_views_due {
            self.send_views(node);
        }
    }

    pub(super) fn take_report(&mut self, node: usize, edge: usize, report: HealthReport) {
        let unix_ms = self.unix_ms();
        let Node { fleet, is_up: true, .. } = &mut self.nodes[node] else { return };
        let has_timed_out = !report.timed_out.is_empty();
        fleet.take_report(&self.edges[edge].name, report, unix_ms, self.now);
        if fleet.take_urgent() {
            self.exchange(node);
        }
        if has_timed_out {
            self.send_views(node);
        }
    }

    pub(super) fn take_exchange(&mut self, node: usize, exchange: &FleetExchange) {
        if self.nodes[node].is_up {
            self.nodes[node].fleet.take_exchange(exchange, self.now);
        }
    }

    fn exchange(&mut self, node: usize) {
        let exchange = self.nodes[node].fleet.exchange();
        if exchange.reports.is_empty() && exchange.doubts.is_empty() {
            return;
        }
        for peer in self.peers_of(node) {
            self.post(WITHIN_REGION, Event::Exchange { node: peer, exchange: Box::new(exchange.clone()) });
        }
    }

    fn send_views(&mut self, node: usize) {
        self.nodes[node].viewed = self.now;
        for edge in self.edges_beside(node) {
            let follower = &self.edges[edge];
            if follower.follows != Some(node) || follower.lie == Some(Lie::Flapping) {
                continue;
            }
            let Node { fleet, cursors, .. } = &mut self.nodes[node];
            if let Some(view) = fleet.view_for(&follower.name, cursors.entry(edge).or_default(), self.now) {
                self.post(self.way_to_node(edge), Event::View { node, edge, view: Box::new(view) });
            }
        }
    }

    /// The other nodes of its region.
    fn peers_of(&self, node: usize) -> impl Iterator<Item = usize> + use<> {
        let first = self.nodes[node].region * self.topology.nodes;
        (first..first + self.topology.nodes).filter(move |peer| *peer != node)
    }

    /// The edges of its region.
    fn edges_beside(&self, node: usize) -> Range<usize> {
        let first = self.nodes[node].region * self.topology.edges;
        first..first + self.topology.edges
    }
}

/// Also without news.
const VIEWS_EVERY: Duration = Duration::from_secs(1);

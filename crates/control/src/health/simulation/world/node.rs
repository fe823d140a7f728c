//! A region's simulated control nodes. They decide states, send them to peers, edges and the leader, and can start and stop.

use tidegate_proto::v1::{FleetExchange, HealthReport};
use tidegate_routing::{ObservedState, domain_id};

use super::{Event, Region, STEP_MS, Shape, UNIX_MS, World, at};
use crate::health::{ConfiguredEndpoint, ConfiguredFleet, Fleet, HealthRow, ViewCursor};
use crate::log::state::Health as Agreed;

pub(crate) struct Node {
    pub(crate) fleet: Fleet,
    configured: ConfiguredFleet,
    name: (String, u64),
    cursors: Vec<ViewCursor>,
    pub(crate) agreed: Agreed,
    next_digest_ms: u64,
    phase_ms: u64,
    is_up: bool,
}

impl Node {
    pub(super) fn new(region: usize, number: usize, shape: &Shape, rng: &mut fastrand::Rng) -> Node {
        let name = (format!("region-{region}"), (region * shape.nodes + number) as u64 + 1);
        let endpoint = |number| ConfiguredEndpoint {
            domain: domain_id(&format!("provider-{number}"), None),
            name: format!("endpoint-{number}"),
            provider: format!("provider-{number}"),
            drained: false,
        };
        Node {
            fleet: Fleet::new(name.0.clone(), name.1, 1),
            configured: (0..shape.endpoints).map(endpoint).collect(),
            name,
            cursors: (0..shape.edges).map(|_| ViewCursor::default()).collect(),
            agreed: Agreed::default(),
            next_digest_ms: rng.u64(0..1_000),
            phase_ms: rng.u64(0..25) * STEP_MS,
            is_up: true,
        }
    }

    pub(super) fn take_report(&mut self, edge: &str, report: HealthReport, now_ms: u64) {
        if self.is_up {
            self.fleet.take_report(edge, report, UNIX_MS + now_ms, at(now_ms));
        }
    }

    pub(super) fn take_exchange(&mut self, exchange: &FleetExchange, now_ms: u64) {
        if self.is_up {
            self.fleet.take_exchange(exchange, at(now_ms));
        }
    }

    fn forget(&mut self, now_ms: u64) {
        self.fleet = Fleet::new(self.name.0.clone(), self.name.1, now_ms);
        self.cursors.iter_mut().for_each(|cursor| *cursor = ViewCursor::default());
    }
}

impl World {
    /// A node ends. Its edges follow the next one from now on.
    pub(crate) fn stop(&mut self, region: usize, node: usize) {
        let nodes = self.shape.nodes;
        let connected_ms = self.connected_ms();
        let region = &mut self.regions[region];
        region.nodes[node].is_up = false;
        let next = (1..nodes).map(|after| (node + after) % nodes).find(|next| region.nodes[*next].is_up);
        for (number, edge) in region.edges.iter_mut().enumerate().filter(|(_, edge)| edge.follows == node) {
            edge.follows = next.unwrap_or(node);
            edge.connected_ms = connected_ms;
            region.nodes[edge.follows].cursors[number] = ViewCursor::default();
        }
    }

    /// A node starts, knowing nothing but what was agreed, and its share of the edges follows it.
    pub(crate) fn start(&mut self, region: usize, node: usize) {
        let nodes = self.shape.nodes;
        let now_ms = self.now_ms;
        let connected_ms = self.connected_ms();
        let region = &mut self.regions[region];
        region.nodes[node].forget(now_ms);
        region.nodes[node].is_up = true;
        let own = region.edges.iter_mut().enumerate().filter(|(number, _)| number % nodes == node);
        for (_, edge) in own {
            edge.follows = node;
            edge.connected_ms = connected_ms;
        }
    }

    /// What each node of a region that is up says of an endpoint.
    pub(crate) fn is_down_at_nodes(&self, region: usize, endpoint: usize) -> Vec<bool> {
        let id = self.id(endpoint);
        self.regions[region].nodes.iter().filter(|node| node.is_up).map(|node| node.fleet.observed(id) == ObservedState::Down).collect()
    }

    /// What everybody is told of an endpoint by one node: the row of `tidegate health`.
    pub(crate) fn row(&self, region: usize, node: usize, endpoint: usize) -> HealthRow {
        let Node { fleet, agreed, configured, .. } = &self.regions[region].nodes[node];
        let table = fleet.table(agreed, configured, at(self.now_ms));
        let name = format!("endpoint-{endpoint}");
        let region = format!("region-{region}");
        table.rows.into_iter().find(|row| row.endpoint == name && row.region == region).expect("an endpoint that was used")
    }

    pub(super) fn tick(&mut self, number: usize, place: usize) {
        let now_ms = self.now_ms;
        let node = &mut self.regions[number].nodes[place];
        if !node.is_up {
            return;
        }
        let is_turn = now_ms % 250 == node.phase_ms % 250;
        if is_turn {
            node.fleet.observe(&node.configured, UNIX_MS + now_ms, at(now_ms));
            node.fleet.tick(&node.agreed, at(now_ms));
        }
        if node.fleet.take_urgent() || is_turn {
            self.exchange(number, place);
        }
        if !is_turn {
            return;
        }
        let node = &mut self.regions[number].nodes[place];
        let digest_is_due = now_ms >= node.next_digest_ms;
        if let Some(digested) = node.fleet.digest(&node.agreed, UNIX_MS + now_ms, at(now_ms))
            && (digested.urgent || digest_is_due)
        {
            node.next_digest_ms = now_ms + 1_000;
            let way = self.way_to_leader_ms(number);
            self.post(way, Event::Digest(digested.digest));
        }
        if !self.shape.shared {
            return;
        }
        let mut views = Vec::new();
        let Region { edges, nodes } = &mut self.regions[number];
        let Node { fleet, cursors, .. } = &mut nodes[place];
        for (edge, cursor) in cursors.iter_mut().enumerate().filter(|(edge, _)| edges[*edge].follows == place) {
            if let Some(view) = fleet.view_for(&edges[edge].name, cursor, at(now_ms)) {
                views.push((edge, view));
            }
        }
        for (edge, view) in views {
            self.post(self.way_to_node_ms(number, edge), Event::View(number, place, edge, view));
        }
    }

    /// Tells the region's other nodes.
    fn exchange(&mut self, region: usize, node: usize) {
        if self.shape.nodes == 1 {
            return;
        }
        let exchange = self.regions[region].nodes[node].fleet.exchange();
        let near = self.shape.near_ms;
        for other in (0..self.shape.nodes).filter(|other| *other != node) {
            self.post(near, Event::Exchange(region, other, exchange.clone()));
        }
    }
}

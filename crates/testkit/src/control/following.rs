//! Edges that follow a control node, which has committed a test topology.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tidegate_edge::Edge;
use tidegate_edge::config::{ControlEndpoint, ControlLinkConfig, EdgeConfig, MeshConfig};
use tidegate_edge::control_link::{ControlServices, nothing};
use tidegate_proto::Kind;
use tidegate_provider_sim::SimHandle;
use tidegate_runtime::clock::{Clock, Forward};
use tidegate_runtime::mesh::PlainDialer;

use super::{Body, ControlNode, compile, read_policy, until};
use crate::client::TestClient;
use crate::health::Shared;
use crate::topology::{KEY, Parts, Topology, metric_of};

/// A control node, the topology that it has agreed on, and edges to start.
pub struct Following {
    /// The node.
    pub node: ControlNode,
    base: Arc<MeshConfig>,
    sims: HashMap<String, SimHandle>,
    state: tempfile::TempDir,
    /// The edges' time.
    pub clock: Clock,
    /// Lets the edges' time pass.
    pub forward: Forward,
    /// Changeable before an edge is started.
    pub link: ControlLinkConfig,
    /// Changeable before an edge is started.
    pub edge_config: EdgeConfig,
}

/// An edge that follows.
pub struct FollowingEdge {
    /// The edge itself.
    pub edge: Edge,
    client: TestClient,
}

impl Topology {
    /// Starts the providers and a control node that has agreed on this topology and its first key (public id `test`).
    #[must_use]
    pub fn under_control(self) -> Following {
        let (clock, forward) = Clock::movable();
        self.following(ControlNode::new(), "test", clock, forward).declared()
    }

    /// Starts the same topology once per region, each with its own providers, and a control node for each. They share one log, which the
    /// first leads, and gather health. All time is one clock's.
    #[must_use]
    pub fn in_regions(regions: &[&str], topology: impl Fn() -> Topology) -> Vec<Following> {
        let (clock, forward) = Clock::movable();
        let mut all: Vec<Following> = Vec::new();
        for region in regions {
            let node = match all.first() {
                Some(first) => first.node.beside(region),
                None => ControlNode::leading(region, Shared::new(clock)),
            };
            let following = topology().following(node, region, clock, forward);
            all.push(if all.is_empty() { following.declared() } else { following });
        }
        all
    }

    fn following(self, node: ControlNode, region: &str, clock: Clock, forward: Forward) -> Following {
        let Parts { mut edge, mesh, sims, .. } = self.build();
        region.clone_into(&mut edge.region);
        let endpoint = ControlEndpoint { address: node.address(), region: None };
        let link = ControlLinkConfig { bake: Duration::ZERO, ..ControlLinkConfig::new("edge", vec![endpoint]) };
        Following {
            node,
            base: Arc::new(mesh),
            edge_config: edge,
            sims,
            state: tempfile::tempdir().expect("a directory"),
            clock,
            forward,
            link,
        }
    }
}

impl Following {
    /// Agrees on the topology and the first key.
    fn declared(self) -> Following {
        let mesh = &self.base;
        let names = mesh.providers.iter().map(|provider| (Kind::Provider, provider.info.slug.to_string()));
        let names = names.chain(mesh.models.iter().map(|model| (Kind::Model, model.slug.clone())));
        let names: Vec<_> = names.chain(mesh.endpoints.iter().map(|endpoint| (Kind::Endpoint, endpoint.name.clone()))).collect();
        self.node.put(&names.iter().map(|(kind, name)| (*kind, name.as_str(), Body::default())).collect::<Vec<_>>());
        self.node.create_key("test", KEY);
        self
    }

    /// Starts an edge that keeps its state under its name. It may not be ready yet.
    pub async fn edge(&self, name: &str) -> FollowingEdge {
        self.edge_in(name, self.state_dir(name)).await
    }

    /// Starts an edge that keeps its state in this directory.
    pub async fn edge_in(&self, name: &str, state_dir: PathBuf) -> FollowingEdge {
        let control = ControlLinkConfig { edge: name.to_owned(), state_dir: Some(state_dir), ..self.link.clone() };
        let config = EdgeConfig { control: Some(control), ..self.edge_config.clone() };
        let services = tidegate_edge::Services {
            clock: self.clock,
            control: Some(ControlServices {
                dial: Arc::new(PlainDialer::default()),
                compile: compile(Arc::clone(&self.base)),
                read_policy: Arc::new(read_policy),
            }),
            ..tidegate_edge::Services::default()
        };
        let edge = Box::pin(Edge::start(config, nothing(), services)).await.expect("the edge starts");
        let client = TestClient::new(edge.bound().listeners[0].1).with_key(KEY);
        FollowingEdge { edge, client }
    }

    /// Starts an edge and waits until it routes by what is agreed.
    pub async fn ready_edge(&self, name: &str) -> FollowingEdge {
        let edge = self.edge(name).await;
        self.node.until_applied(name, self.node.index()).await;
        edge.until_ready().await;
        edge
    }

    /// The region that its edges are in.
    #[must_use]
    pub fn edge_region(&self) -> String {
        self.edge_config.region.clone()
    }

    /// Where an edge of this name keeps its state.
    #[must_use]
    pub fn state_dir(&self, name: &str) -> PathBuf {
        self.state.path().join(name)
    }

    /// A simulated provider by slug.
    #[must_use]
    pub fn sim(&self, slug: &str) -> &SimHandle {
        self.sims.get(slug).expect("a provider of this topology")
    }
}

impl FollowingEdge {
    /// A client with the first key, to be changed.
    #[must_use]
    pub fn client(&self) -> TestClient {
        self.client.clone()
    }

    /// Number of the revision that it routes by.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.edge.revision()
    }

    /// Waits until the edge is ready.
    pub async fn until_ready(&self) {
        until(|| self.edge.readiness().ok()).await;
    }

    /// A metric's value, as [`crate::Mesh::metric`].
    #[must_use]
    pub fn metric(&self, name: &str, labels: &[(&str, &str)]) -> f64 {
        metric_of(&self.edge, name, labels)
    }
}

impl std::ops::Deref for FollowingEdge {
    type Target = TestClient;

    fn deref(&self) -> &TestClient {
        &self.client
    }
}

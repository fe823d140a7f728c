//! Following the control plane: one stream to any control node, and what is done with what comes.
//!
//! The control plane is never between a caller and an answer. Requests read what is in memory; this task, off their path, replaces it when
//! something newer has proven itself. While no control node can be reached everything goes on as it was, and a restarted edge begins with what it
//! kept ([`last_good`](self)). The parts: `nodes` says where to connect, [`Replica`] holds what was received, `trial` compiles it without
//! trusting it, `guard` keeps a configuration that killed the process from killing the next one.

mod follow;
mod guard;
mod last_good;
mod nodes;
mod replica;
mod stream;
mod trial;

use std::sync::Arc;

use tidegate_proto::{Problem, ResourceMap};
use tidegate_runtime::mesh::Dial;

pub use crate::active_config::auth::ReadPolicy;
use crate::config::{Defaults, MeshConfig, Policies};
pub(crate) use follow::{Attached, Link, Offload, RunQuery};
pub(super) use nodes::Nodes;
pub use replica::{Divergence, Replica, Taken};
pub use trial::{check_resources, compile_resources};

/// Turns the resources of a cluster into the configuration of an edge. Opens sealed credentials on the way; their seal also authenticates the
/// cluster's id. Keys are not among the resources.
pub type Compile = Arc<dyn Fn(&str, &ResourceMap) -> Result<MeshConfig, Vec<Problem>> + Send + Sync>;

/// What an edge needs to follow the control plane, besides its configuration.
#[derive(Clone)]
pub struct ControlServices {
    /// How connections to control nodes are made.
    pub dial: Arc<dyn Dial>,
    /// See [`Compile`].
    pub compile: Compile,
    /// Understands what a key may do.
    pub read_policy: ReadPolicy,
}

/// An empty configuration, with which an edge starts that follows the control plane and has not heard of it yet.
#[must_use]
pub fn nothing() -> MeshConfig {
    MeshConfig {
        revision: 0,
        providers: Vec::new(),
        models: Vec::new(),
        endpoints: Vec::new(),
        keys: Vec::new(),
        keys_pepper: None,
        policies: Policies::default(),
        issuers: Vec::new(),
        role_bindings: Vec::new(),
        organisations: Vec::new(),
        workspaces: Vec::new(),
        presets: Vec::new(),
        defaults: Defaults::default(),
        settings: tidegate_routing::Settings::default(),
        overrides: Vec::new(),
    }
}

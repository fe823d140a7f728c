//! The edge's link to the control plane: one stream to any control node.
//!
//! The control plane is never on the request path. Requests read the configuration in memory, and this task replaces it after a newer one
//! has been validated. While no control node is reachable, the edge keeps serving, and after a restart it loads its saved state
//! ([`last_good`](self)).
//!
//! `nodes` chooses a control node, and `search` a better one. [`Replica`] holds the received state. `validation` compiles and tests it. `crash_loop` prevents a configuration
//! that crashed the process from crashing the next one.

mod crash_loop;
mod follow;
mod last_good;
mod nodes;
mod replica;
mod search;
mod stream;
mod validation;

use std::sync::Arc;

use tidegate_proto::{Problem, ResourceMap};
use tidegate_runtime::mesh::Dial;

pub use crate::active_config::auth::ReadPolicy;
use crate::config::{Defaults, MeshConfig, Policies};
pub(crate) use follow::{Attached, Link, Offload, RunQuery};
pub use last_good::CRASH_LOOP_MARKER;
pub(super) use nodes::Nodes;
pub use replica::{Divergence, Replica, Taken};
pub use validation::{check_resources, compile_resources};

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
        faults: Vec::new(),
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
        unreachable: Vec::new(),
    }
}

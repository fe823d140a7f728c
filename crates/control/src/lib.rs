//! The control plane: agrees on configuration and health, and publishes them to edges.
//!
//! It is never on the request path. The replicated state is a pure function of the commands, consensus orders them, and thin shells do the
//! I/O. `node` assembles the other modules and serves them on its listeners, and `migrate` lifts the data of older releases.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod admin;
pub mod cluster;
pub mod health;
pub mod log;
pub mod migrate;
pub mod node;
pub mod requests;
pub mod sync;
pub mod usage;

pub use log::agreement::{Agreement, Alone};
pub use log::machine::Machine;
pub use log::proposer::{Proposer, SubmitError};
pub use log::published::Published;
pub use log::relay::Peers;
pub use log::state::State;
pub use node::{
    AutoJoin, BOOTSTRAP_DELAY, ControlConfig, EmbeddedConfig, EmbeddedNode, LEAVE_AFTER, Node, NodeBound, NodeError, NodeServices,
};
pub use sync::edges::{Confirmed, Edges, Gathered};

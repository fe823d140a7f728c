//! The control plane: agrees on configuration and health, and publishes them to edges.
//!
//! It is never on the request path. The replicated state is a pure function of the commands, consensus orders them, and thin shells do the
//! I/O.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod admin;
pub mod agreement;
pub mod api;
mod applied;
pub mod discovered;
mod edges;
pub mod fleet;
pub mod health_batch;
#[cfg(test)]
mod health_simulation;
pub mod leader;
mod machine;
pub mod node;
pub mod ownership;
mod packing;
mod proposer;
mod published;
pub mod publisher;
mod relay;
pub mod shares;
mod standing;
pub mod state;
mod transition;
pub mod upgrade;
pub mod usage;

pub use agreement::{Agreement, Alone};
pub use edges::{Confirmed, Edges, Gathered};
pub use machine::Machine;
pub use node::{
    AutoJoin, BOOTSTRAP_DELAY, ControlConfig, EmbeddedConfig, EmbeddedNode, LEAVE_AFTER, Node, NodeBound, NodeError, NodeServices,
};
pub use proposer::{Proposer, SubmitError};
pub use published::Published;
pub use relay::Peers;
pub use state::State;

//! The Raft log and what follows from it: how a command is proposed, and the state that the commands make.

pub mod agreement;
pub(crate) mod applied;
pub(crate) mod machine;
pub mod ownership;
mod packing;
mod priority;
pub(crate) mod proposer;
pub(crate) mod published;
pub(crate) mod relay;
pub mod state;

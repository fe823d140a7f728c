//! A control node's part in shared health: the timers and calls around the crate `health`, and what operators read of it.

mod configured;
mod gauges;
mod service;
mod table;

pub(crate) use configured::without_provider;
pub use service::{FleetConfig, FleetError, FleetPeers, FleetService, Leader, NodesOf, TellGuest};

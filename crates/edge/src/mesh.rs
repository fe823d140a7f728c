//! The edge's part in a mesh: the link to control nodes, shared health, global limits and usage reports.

pub mod control_link;
pub(crate) mod observing;
pub(crate) mod probing;
pub(crate) mod quality;
mod region;
pub(crate) mod restored;
pub(crate) mod shares;
pub(crate) mod spend_alerts;
pub(crate) mod usage;

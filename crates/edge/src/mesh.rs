//! The edge's part in a mesh: the link to control nodes, shared health, global limits and usage reports.

pub mod control_link;
pub(crate) mod observing;
pub(crate) mod probing;
pub(crate) mod quality;
pub(crate) mod quota_restore;
mod region;
pub(crate) mod shares;
pub(crate) mod token_holders;
pub(crate) mod usage;

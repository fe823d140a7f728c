//! What is known of providers: what failed and what it means for routing, what they refuse, what they have in their caches, and what the region says.

pub(crate) mod affinity;
pub(crate) mod failure;
pub(crate) mod learned_quirks;
pub(crate) mod observers;
pub(crate) mod region_health;
pub(crate) mod tool_calls;

//! The edges that follow control nodes: what each is sent next, and what is known of them.

pub mod discovered;
pub(crate) mod edges;
pub mod publisher;

//! The way of a health signal, from an attempt to the choices of other regions.
//!
//! It has no sockets, timers or clock: edges and control nodes call it with the time, and carry its messages.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod ages;
pub mod edge;
pub mod mesh;
pub mod record;
pub mod region;

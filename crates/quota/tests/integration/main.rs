//! Tests of the quota stores, the gate and global limits.
//!
//! They are one binary, because each further one is compiled and linked on its own.

mod chaos;
mod conformance;
mod failover;
mod gate;
mod managed;
mod reference;
mod servers;
mod shares;

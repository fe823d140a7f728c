//! Tests that run the `tidegate` binary.
//!
//! They are one binary, because each further one is compiled and linked on its own.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod certs;
mod check;
mod control;
mod dev;
mod dev_mesh;
mod docs;
mod edge;
mod kill;
mod mesh;
mod mesh_processes;
mod monitoring;
mod restarts;
mod serve;
mod tutorials;
mod upgrade;

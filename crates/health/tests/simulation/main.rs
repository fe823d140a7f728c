//! Runs `health` and `routing` in virtual time, from an attempt to the choices of other regions.
//!
//! `mesh` is the simulator. `scoreboard` sends workloads through it and scores what their clients experience, and `sharing` tests what edges and
//! control nodes come to believe.

#![expect(clippy::disallowed_methods, reason = "variables choose the runs")]

mod mesh;
mod scoreboard;
mod seeds;
mod sharing;

//! Upgrades from the released binaries, and rollbacks to them.
//!
//! `fixtures` opens data that they wrote and runs with every change. `released` runs the binaries themselves: `bash .ci/test upgrade`.
//! `usage` takes parts of the same mesh away.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a test fails by panicking, and reports what it tried")]

mod fixtures;
mod mesh;
mod released;
mod usage;

/// A released binary that a mesh may be upgraded from.
#[derive(Debug, Clone, Copy)]
struct Release {
    commit: &'static str,
    level: u64,
}

const FIRST: Release = Release { commit: "a0bec84", level: 1 };
const SECOND: Release = Release { commit: "c796a9f", level: 2 };

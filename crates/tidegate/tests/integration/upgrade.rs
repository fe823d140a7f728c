//! A mesh of processes whose parts are replaced or lost.
//!
//! `released` upgrades it from the previous release and rolls it back: `bash .ci/test upgrade`. `usage` takes parts of it away.
//! `from_serve` moves the data of `tidegate serve` into it. `soak` kills its processes for half an hour.
//! The suite `fixtures` opens the data of every release.

#![expect(clippy::unwrap_used, clippy::print_stdout, reason = "a test fails by panicking, and reports what it tried")]

mod from_serve;
mod mesh;
mod released;
mod soak;
mod usage;

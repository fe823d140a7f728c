//! Consensus: owns every openraft type, so that nothing else in the tree knows which Raft library there is.
//!
//! It agrees on an order of opaque entries and feeds them to an application; what the entries mean is the application's business. The caller of a
//! proposal learns that the entry was committed, that it was certainly not committed, or that the outcome is unknown ([`ProposeError`]). Reads can be
//! made linearizable on any node ([`Consensus::read_barrier`]).
//!
//! What is on disk and on the wire is protobuf of our own (`proto/tidegate/v1/raft.proto`), with a format number. Data on disk that is in doubt is
//! never used: any error of the disk, and any data that does not verify, stops the node ([`Consensus::failed`]).
//!
//! # Tests with random input
//!
//! `cargo test -p tidegate-consensus` runs as many seeds as a pull request needs. Environment variables change that:
//!
//! ```text
//! many     TIDEGATE_SEEDS=100 cargo nextest run --release --workspace --profile seeds: a hundred times the usual numbers, here and in
//!          the simulations of health and of edges that follow; TIDEGATE_FIRST_SEED begins with seeds that were not run before
//! some     TIDEGATE_SIM_SEEDS=n, and _HISTORY_, _SAME_, _REJOIN_, _PARTIAL_, _CRASH_, _DISK_ and _FLIP_ for the others
//! one      TIDEGATE_SEED=n cargo test -p tidegate-consensus NAME; a failure prints such a line
//!          (TIDEGATE_SIM_TRACE=1 and --nocapture say what happened to the simulated machines)
//! ```
//!
//! `cargo test -p tidegate-consensus known_bugs` makes known mistakes on purpose, and fails when one goes unnoticed.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod announcement;
mod application;
mod bootstrap;
#[cfg(test)]
mod cluster_tests;
mod config;
mod consensus;
mod departure;
mod error;
mod known_bugs;
mod log_store;
mod member;
mod membership;
mod message;
mod metrics;
mod network;
mod node;
mod placement;
mod reach;
mod region_links;
mod relocation;
mod removal;
mod reserved_file;
mod retiming;
#[cfg(test)]
mod seeds;
mod service;
#[cfg(test)]
mod sim;
mod snapshot;
mod space;
mod state_store;
mod stored;
mod survey;
mod survivor;
mod timing;
mod types;
mod votes;

pub use application::{Application, Frozen, RestoreError};
pub use bootstrap::{BackupContents, PeerMembership, PeerResponse};
pub use config::ConsensusConfig;
pub use consensus::{Committed, Consensus, DATA_FILES, LARGEST_PAYLOAD};
pub use error::{BackupError, ChangeError, InitError, ProposeError, ReadError, StartError};
pub use member::{Announcement, Instance, Member, MemberStatus, Role, Status, Uuid};
pub use node::PeerCheck;
pub use placement::PlacementRule;
pub use region_links::{LinkState, RegionLink};
pub use reserved_file::ReservedFile;
pub use service::{RaftService, Served};
pub use snapshot::snapshot_section;
pub use space::{Priority, Room};
pub use stored::{stored_commands, stored_sections};
pub use timing::{Profile, Timing};
pub use votes::Tolerance;

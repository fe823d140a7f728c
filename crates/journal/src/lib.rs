//! The ledger's write-ahead journal and its exports. A request writes one entry when it begins and one when it ends, so a crash loses
//! neither.
//!
//! ```text
//! entries > frames > segments on disk > files for a warehouse, objects in a bucket, the region's Redis, batches for control nodes
//!                                     > the edge's own totals and checkpoints, so that a restart replays only seconds of journal
//! ```
//!
//! The edge decides what is written and when. The calls block; the receivers have threads or tasks of their own.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

pub mod checkpoint;
pub mod disk;
pub mod entry;
pub mod files;
pub mod frame;
pub mod issuer_names;
pub mod metrics;
pub mod objects;
pub mod progress;
pub mod recover;
pub mod region;
pub mod segment;
pub mod tail;
pub mod totals;
pub mod usage;

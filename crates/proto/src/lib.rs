//! The network and disk formats: the generated protobuf code, and its conversions to domain types.
//!
//! Messages are versioned by adding fields, never by changing one. A format number stands wherever bytes outlive the process that wrote them,
//! and a stored field is written only from its [`FeatureLevel`] on.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod breaker;
mod cluster;
#[cfg(test)]
mod codegen;
mod duration;
mod feature_level;
pub mod header_secret;
mod health;
mod ledger;
mod overrides;
mod person;
mod pools;
mod problem;
mod resource;
mod shares;
mod uptime;
mod usage;

pub use feature_level::{FeatureLevel, MIGRATE_HELP, OLDEST_VERSION, is_too_old};
pub use health::{observed_state, region_verdict, state_beside, state_reason};
pub use ledger::{BorrowedRow, RecordError, RowList, add_totals, address_of, totals_in, write_totals};
pub use overrides::OVERRIDE_METRICS;
pub use problem::Problem;
pub use resource::{Digest, Kind, ResourceMap, UnknownKind};
pub use shares::{LimitRefError, limit_name, limit_ref};

/// Messages and services of `proto/tidegate/v1`.
#[allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic, reason = "generated")]
pub mod v1 {
    include!("generated/tidegate.v1.rs");
}

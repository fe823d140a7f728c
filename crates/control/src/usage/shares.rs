//! Global limits, which span regions. The Raft leader allocates them.
//!
//! Edges report to their control node, which forwards reports to the leader and returns its responses ([`ShareService`]). A report only
//! names its limit; the amount comes from the replicated state. Shares of rates are leases in the leader's memory. A new leader waits until
//! its predecessor's leases have expired, and meanwhile renews the shares that edges prove to hold. Only the parts of budgets and new regions go through the
//! log, batched every 250 ms ([`ShareTable`]).
//!
//! The same messages carry the demand for capacity pools, and their leases.
//!
//! The leader allocates all limits, instead of one region per API key, because every node knows the leader, its term says who may act, and
//! one election replaces it.

mod cells;
mod metrics;
mod pools;
mod service;
mod table;

pub use service::{ShareParts, ShareService};
pub use table::{Declared, ReadLimits, Received, ShareTable, SpentByRegion};

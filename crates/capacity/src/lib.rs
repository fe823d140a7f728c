//! Shares a vendor's rate limit among regions, priority classes, workspaces and users.
//!
//! An edge has one [`Limiter`] for each pool, and one for each account that throttles without a pool. It reports the demand for a pool to the
//! Raft leader, whose [`Allocator`] responds with a [`Lease`]. Requests beyond the lease wait in a [`FairQueue`].
//!
//! Rates are shares of the limit, 0 to 1. Costs are seconds of the whole limit. `now` is the time since any fixed moment. Nothing here does I/O or
//! asks for the time.

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod allocator;
mod amounts;
mod backoff;
mod buckets;
mod demand;
mod flow;
mod lease;
mod limiter;
mod preset;
mod queue;
mod throttle;

pub use allocator::Allocator;
pub use amounts::{MaxTokens, PoolLimits, Tokens};
pub use flow::{Flow, Priority};
pub use lease::{Demand, Grant, Lease};
pub use limiter::{Claim, Limiter, Pool, Status};
pub use preset::Preset;
pub use queue::{FairQueue, Ticket};

//! Quotas: says whether a key may spend, and records what it spent.
//!
//! Decisions are arithmetic over integers, the same in memory and in Redis: a [`Limit`] is compiled into a [`Bucket`], a request into a cost per
//! bucket (microseconds of a rate, micro-dollars of a budget, slots of a concurrency limit), and a [`QuotaStore`] checks every bucket before it
//! writes any. What was reserved is settled exactly once with what was used. Prices, requests and HTTP are not known here; an edge says how much a
//! request is expected to use, and later how much it did use.
//!
//! # The parts
//!
//! - [`LimitSet`]: the limits of one key, its workspace and its organisation, compiled once per configuration.
//! - [`Gate`]: what an edge asks. Slices for hot keys, remembered rejections, each edge's own counting while the store is away. Its
//!   [`GateWorker`] runs beside it.
//! - [`MemoryStore`]: exact on one node; its rates survive restarts by a file, its budgets by the ledger. [`RedisStore`]: shared by the edges
//!   of a region.
//! - [`Allocator`], [`BudgetAllocator`] and [`ShareReporter`]: regional shares of global rates, and parts of global budgets and credits. The
//!   control plane carries the messages.
//! - [`explain`]: how wrong each limit can become, in numbers and sentences.
//!
//! # What a Redis needs
//!
//! Redis 7 or Valkey 8 and later. `docs/guides/quotas.md` has its settings and the ACL, which the system tests run with.
//!
//! # Proof
//!
//! `cargo nextest run -p tidegate-quota` takes under a minute and needs `redis-server`. Longer runs, and what they show:
//!
//! ```text
//! TIDEGATE_QUOTA_HISTORIES=100000 cargo test -p tidegate-quota --test integration conformance::   three implementations decide alike
//! TIDEGATE_QUOTA_SIMULATIONS=5000 cargo test -p tidegate-quota --test integration shares::        shares never exceed the limit
//! TIDEGATE_QUOTA_CHAOS=200        cargo test -p tidegate-quota --test integration chaos::rounds  kills and pauses under load: nothing lost or doubled
//! cargo run --release -p tidegate-quota --example throughput                        how fast
//! ```

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod bucket;
mod clock;
mod decision;
mod denials;
mod edges;
mod explain;
mod gate;
mod gcra;
mod limit;
mod local;
mod memory;
mod metrics;
mod month;
mod pattern;
mod period;
mod redis;
mod set;
mod settlement;
mod share;
mod store;
mod store_request;
mod usage;
mod wallet;

pub use bucket::{Bucket, Cost, Meter};
pub use clock::{Clock, Micros, SystemClock, monotonic};
pub use decision::{Decision, Entry, Missing, Mode, Rejection, RejectionKind, Reservation};
pub use explain::{Bound, Topology, explain};
pub use gate::{Gate, GateError, GateOptions, GateWorker};
pub use limit::{Dimension, Funding, Limit, Scope, StoreDown, TokenKind, Window};
pub use memory::MemoryStore;
pub use month::{LocalMonth, Month};
pub use period::{Period, TimeZone};
pub use redis::{
    MOST_REDIS_ARGUMENTS, RedisAuth, RedisLink, RedisMemory, RedisOptions, RedisStore, RedisTls, RedisTlsFiles, RedisTopology,
};
pub use set::{CommonNames, ForModel, LimitError, LimitSet, Selection, Subject, User};
pub use settlement::{Settled, Settlement};
pub use share::{
    Allocator, Assign, BudgetAllocator, BudgetTerms, BudgetTotal, CellSpend, Division, GRANT_LEASE, GrantRow, Holder, KnownRegions,
    LeaderLink, LimitName, MOST_REPORTS, Member, Quiet, SHARE_LEASE, Share, ShareReport, ShareReporter, ShareView, Shared, Shares,
    SharingRegions, Taken, TotalsLog, TotalsPage,
};
pub use share::{Counters, Part, StoredPart};
pub use store::{Basis, Pending, QuotaStore, Refusal, Remaining, ReserveRequest, SliceRequest, Snapshot, SpentEntry, StoreError, Terms};
pub use usage::Usage;

//! Global limits, which count across regions: budgets, credits, and rates with `global: true`.
//!
//! One rule divides them all: a region holds what it uses, and an equal part of the spare. The Raft leader applies it, with an [`Allocator`] for each
//! rate or concurrency limit in use, and a [`BudgetAllocator`] for each budget. Each edge has a [`ShareReporter`], which reports use and applies the
//! leader's response. Decisions read the [`Share`].
//!
//! A *share* of a rate is leased to each edge. A *part* of a budget is kept in the store beside its counter, so it binds all edges at once and
//! outlives them. A postpaid budget needs parts only near its end, because every edge has a copy of the [`TotalsLog`].
//!
//! Both belong to a *cell*, a group of edges that count together. The edges of a region that share a Redis are one cell, named after
//! the region. An edge that counts in memory is its own cell.

mod allocator;
mod budget;
mod held;
mod holder;
mod link;
mod message;
mod name;
mod part;
mod regions;
mod registry;
mod reporter;
mod totals;

pub use self::allocator::{Allocator, Quiet, SHARE_LEASE};
pub use self::budget::{BudgetAllocator, BudgetTerms, Division, GRANT_LEASE, GrantRow};
pub(crate) use self::held::{Allowance, Waiting};
pub use self::held::{Share, ShareView};
pub use self::holder::{Holder, Taken};
pub use self::link::LeaderLink;
pub use self::message::{Assign, Member, ShareReport};
pub use self::name::LimitName;
pub use self::part::{Counters, Part, StoredPart};
pub use self::regions::{KnownRegions, SharingRegions};
pub use self::registry::Shares;
pub use self::reporter::{MOST_REPORTS, ShareReporter};
pub use self::totals::{BudgetTotal, CellSpend, TotalsLog, TotalsPage};

/// What is shared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shared {
    /// A rate or a number of slots: an expired share is free again.
    Rate,
    /// A budget of one period: amounts are totals since the period began, and what is spent does not come back.
    Budget,
}

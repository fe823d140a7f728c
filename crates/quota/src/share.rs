//! Global limits (`global: true`), which count across regions.
//!
//! Each region counts against a leased amount: its *share* of a rate, or its *grant* of a budget. The Raft leader allocates these:
//! [`Allocator`] divides rates, and [`BudgetAllocator`] divides budgets. Each edge has a [`ShareReporter`], which reports demand and spend
//! and applies the leader's response. Decisions read the [`Share`]. Everything except the share is pure. A postpaid budget needs grants
//! only near its end, because every edge has a copy of the [`TotalsLog`].
//!
//! A share belongs to a *cell*, a group of edges that count together. The edges of a region that share a Redis are one cell, named after
//! the region. An edge that counts in memory is its own cell.

mod allocator;
mod budget;
mod held;
mod holder;
mod name;
mod reporter;
mod totals;

pub use self::allocator::{Allocator, Assign, Member, Quiet, SHARE_LEASE, ShareReport};
pub use self::budget::{BudgetAllocator, GRANT_LEASE, GrantRow};
pub use self::held::{LeaderLink, Share, ShareView, Shares};
pub(crate) use self::held::{Shortfall, Waiting};
pub use self::holder::{Holder, Taken};
pub use self::name::LimitName;
pub use self::reporter::{Due, MOST_REPORTS, ShareReporter};
pub use self::totals::{BudgetTotal, CellSpend, TotalsLog, TotalsPage};

/// What is shared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shared {
    /// A rate or a number of slots: an expired share is free again.
    Rate,
    /// A budget of one period: amounts are totals since the period began, and what is spent does not come back.
    Budget,
}

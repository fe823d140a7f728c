//! What an edge and the leader tell each other about one global limit.

use std::sync::Arc;

use crate::clock::Micros;

/// What an edge tells about one limit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareReport {
    /// Echoed by the response: proves when the report was sent.
    pub id: u64,
    /// The sequence of the assignment in use. No decision uses an older one any more.
    pub holding: u64,
    /// What this assignment allows; 0 when its lease is over.
    pub amount: u64,
    /// Microseconds until its lease is over.
    pub left: Micros,
    /// Of a rate: units asked for per minute lately, rejected ones included. Of a budget: the largest request; 0 if it is not in use.
    pub demand: u64,
    /// What was spent in this cell since the period began, plus what running requests hold; read after `holding` was taken over (budgets).
    pub spent: u64,
    /// What waiting requests need beyond `spent` or `used`.
    pub wanted: u64,
    /// The part of `spent` that running requests hold.
    pub running: u64,
    /// The whole limit as the edge knows it, with what a person has been granted on top.
    pub whole: u64,
    /// The slots in use, or what is used of a rate's burst, scaled so that the whole burst is the limit.
    pub used: Option<u64>,
    /// `holding` is that of the cell's store, which binds all of its edges.
    pub is_stored: bool,
    /// What all other cells have spent of a postpaid budget, if the edge has just learned that from the ledger or has it from an earlier leader.
    pub spent_elsewhere: Option<u64>,
}

/// The leader's response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Assign {
    /// The report that it responds to.
    pub report: u64,
    /// Larger is newer.
    pub sequence: u64,
    /// What the cell may use: of a rate while the lease lasts, of a budget in all.
    pub amount: u64,
    /// How long the lease lasts, counted from when the report was sent.
    pub lease: Micros,
    /// What the cell could still get beyond `amount`.
    pub left: u64,
    /// What ended requests have cost of a budget in other cells.
    pub spent_elsewhere: u64,
    /// What cells that do not respond hold beyond that.
    pub unreachable: u64,
    /// No part of the budget is about to change.
    pub is_settled: bool,
    /// The leader is new, and cannot divide the rate yet.
    pub is_provisional: bool,
}

/// Who reports.
#[derive(Debug, Clone, Copy)]
pub struct Member<'a> {
    /// Where it counts: its region, or `region/edge` when it counts in its own memory.
    pub cell: &'a Arc<str>,
    /// The edge, unique for each process.
    pub edge: &'a Arc<str>,
}

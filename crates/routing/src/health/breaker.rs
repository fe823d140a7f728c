//! The circuit breaker: failed and overdue attempts in a row, which no later attempt contradicts.
//!
//! It is the quick half of the failure score. One rule serves an endpoint, a provider's failure domain, a replica and a region. An open breaker is
//! a guess: it moves new requests, and never ends an attempt.

mod domain;
mod region;
mod shared;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use domain::FailureDomains;
pub use domain::domain_id;
pub use region::{BreakerReport, RegionBreakers, quorum};
pub(crate) use shared::{Cause, Hold, SharedBreaker};

use crate::Timestamp;

/// What an endpoint gets from this edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BreakerState {
    /// Its share of the requests.
    Closed,
    /// The next request, as a trial.
    HalfOpen,
    /// Only what can go nowhere else.
    Open {
        /// When the next trial is due.
        until: Timestamp,
    },
}

/// Why a breaker is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Opening {
    /// When the first of the attempts began.
    pub since: Timestamp,
    /// Which part of a response fails.
    pub phase: Phase,
    /// Most of the attempts are overdue, and have not failed.
    pub is_silence: bool,
    /// The only tenant whose requests move, because the failures are its own and other tenants use the provider too.
    pub tenant: Option<u64>,
}

/// A part of a response. A success contradicts only failures of the same part: a provider that stalls every stream still sends first tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// Up to the first token, or all of a response that is not streamed.
    Start,
    /// After the first token.
    Stream,
}

/// What is wrong with an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// It could not connect, which no request can cause.
    Connect,
    /// The provider has failed it.
    Error,
    /// It has waited far longer than usual.
    Overdue,
}

/// One attempt that has failed or keeps its client waiting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Identifies the attempt, so that it counts once.
    pub attempt: u64,
    /// When it began.
    pub started: Timestamp,
    /// When it was noticed.
    pub at: Timestamp,
    /// What was noticed.
    pub kind: FailureKind,
    /// How far it had come.
    pub phase: Phase,
    /// Hash of its model, or of the model's author at an aggregator.
    pub group: u64,
    /// Hash of its workspace.
    pub tenant: u64,
}

/// What opens a breaker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Threshold {
    pub(crate) failures: u32,
    /// From so many groups and edges.
    pub(crate) groups: usize,
    pub(crate) edges: usize,
    /// Another tenant uses the provider too.
    pub(crate) is_shared: bool,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    failure: Failure,
    /// Hash of the edge that saw it; 0 on that edge itself.
    edge: u64,
    /// The region has been told.
    is_reported: bool,
}

#[derive(Debug, Default)]
struct Breaker {
    /// Oldest first.
    entries: Vec<Entry>,
    opening: Option<Opening>,
    /// The number of failures that has opened it.
    needed: usize,
}

impl Breaker {
    fn add(&mut self, failure: Failure, edge: u64, threshold: Threshold) {
        self.expire(failure.at);
        self.entries.retain(|entry| entry.failure.attempt != failure.attempt);
        self.entries.drain(..self.entries.len().saturating_sub(MAX_ENTRIES - 1));
        self.entries.push(Entry { failure, edge, is_reported: false });
        if let Some(found) = self.judge(failure.phase, threshold) {
            self.needed = threshold.failures as usize;
            self.opening = Some(found);
        }
    }

    fn judge(&self, phase: Phase, threshold: Threshold) -> Option<Opening> {
        let entries = || self.entries.iter().filter(|entry| entry.failure.phase == phase);
        let failures = || entries().map(|entry| &entry.failure);
        if self.count(phase) < threshold.failures as usize
            || !has_distinct(failures().map(|one| one.group), threshold.groups)
            || !has_distinct(entries().map(|entry| entry.edge), threshold.edges)
            || (threshold.edges > 1 && !is_confirmed(entries()))
        {
            return None;
        }

        // They are one tenant's if the rest is at most one failure. Then that tenant has one of the first two.
        let is_rest = |one: &&Failure, tenant| one.tenant != tenant || one.kind == FailureKind::Connect;
        let rest = |tenant| failures().filter(|one| is_rest(one, tenant)).count();
        let tenant = failures().take(2).map(|one| one.tenant).find(|tenant| rest(*tenant) <= 1);
        Some(Opening {
            since: failures().map(|one| one.started).min()?,
            phase,
            is_silence: failures().filter(|one| one.is_silence()).count() * 2 > failures().count(),
            tenant: tenant.filter(|tenant| threshold.is_shared || failures().any(|one| one.tenant != *tenant)),
        })
    }

    fn count(&self, phase: Phase) -> usize {
        self.entries.iter().filter(|entry| entry.failure.phase == phase).count()
    }

    /// A response contradicts the attempts that began before its own: older requests may finish while all new ones hang. Until the breaker
    /// opens, it also offsets one later error, because errors come back at once and successes take their time.
    fn responded(&mut self, phase: Phase, started: Timestamp) {
        self.entries.retain(|entry| entry.failure.phase != phase || entry.failure.started > started);
        let error = self.entries.iter().position(|entry| entry.failure.phase == phase && !entry.failure.is_silence());
        if let Some(at) = error.filter(|_| self.opening.is_none()) {
            self.entries.remove(at);
        }
        self.close_if_contradicted();
    }

    /// A stream delivers chunks, which contradicts stalls. The endpoint may still cut streams.
    fn flowing(&mut self, started: Timestamp) {
        let is_stall = |one: &Failure| one.phase == Phase::Stream && one.is_silence();
        self.entries.retain(|entry| !is_stall(&entry.failure) || entry.failure.started > started);
        self.close_if_contradicted();
    }

    /// Whether all its attempts still wait for their first token, and began before one that was `served`. Requests with long reasoning
    /// become overdue after the end of a burst. The next request would close the breaker, so it is not shown.
    fn is_contradicted_by(&self, served: Timestamp) -> bool {
        let is_earlier_wait = |one: &Failure| one.is_silence() && one.phase == Phase::Start && one.started < served;
        !self.entries.is_empty() && self.entries.iter().all(|entry| is_earlier_wait(&entry.failure))
    }

    fn close_if_contradicted(&mut self) {
        self.opening = self.opening.filter(|opening| self.count(opening.phase) * 2 >= self.needed);
    }

    /// An open breaker is kept for as long as its trials fail.
    fn expire(&mut self, now: Timestamp) {
        let is_old = |entry: &Entry| now.since(entry.failure.at) > MEMORY;
        if self.entries.last().is_some_and(is_old) {
            *self = Self::default();
        } else if self.opening.is_none() {
            self.entries.retain(|entry| !is_old(entry));
        }
    }
}

impl Failure {
    fn is_silence(&self) -> bool {
        self.kind == FailureKind::Overdue
    }
}

/// Whether there are a few errors or a silence without the edge that has the most. That one may be faulty, and any other has a stray error now and then.
fn is_confirmed<'a>(entries: impl Iterator<Item = &'a Entry>) -> bool {
    let mut of_edges = std::collections::BTreeMap::<u64, u32>::new();
    entries.for_each(|entry| *of_edges.entry(entry.edge).or_default() += if entry.failure.is_silence() { CONFIRMING_ERRORS } else { 1 });
    of_edges.values().sum::<u32>() - of_edges.values().max().unwrap_or(&0) >= CONFIRMING_ERRORS
}

/// Whether there are at least `wanted` different values.
fn has_distinct(values: impl Iterator<Item = u64>, wanted: usize) -> bool {
    let mut values: smallvec::SmallVec<u64, 16> = values.collect();
    values.sort_unstable();
    values.dedup();
    values.len() >= wanted
}

/// In a row, at other edges than the one that reports the most.
pub const CONFIRMING_ERRORS: u32 = 3;
/// Older failures say nothing about the present. Long enough for a region with one request a minute.
const MEMORY: Duration = Duration::from_secs(360);
/// Bounds the work per failure. It also bounds a region's quorum.
const MAX_ENTRIES: usize = 128;
/// A tenant counts as a user of a provider for this long after a response.
const TENANT_MEMORY: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests;

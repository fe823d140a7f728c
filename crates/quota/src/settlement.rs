//! A settlement: the actual usage that ends a reservation.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::bucket::{Cost, Meter, Rule};
use crate::clock::Micros;
use crate::decision::Reservation;
use crate::usage::Usage;

/// A reservation and what was used of it. May be sent any number of times: it counts once.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Settlement {
    /// What was held.
    pub reservation: Reservation,
    /// What was used, per entry of the reservation, in the store's unit.
    pub(crate) used: SmallVec<Cost, 4>,
}

impl Settlement {
    /// The settlement of a request that used `actual`.
    pub fn new(reservation: Reservation, actual: &Usage) -> Self {
        let used = reservation
            .entries
            .iter()
            .enumerate()
            .map(|(index, entry)| {
                let is_spared = reservation.spared >> index & 1 == 1;
                let used = if is_spared { 0 } else { actual.amount(&entry.bucket.limit) };
                match entry.bucket.rate_of(entry.amount, reservation.parts.into()) {
                    Some(rate) => rate.time(used),
                    None => Rule::countable(used),
                }
            })
            .collect();
        Self { reservation, used }
    }

    /// A settlement that gives everything back: for a request that was never sent.
    pub fn nothing(reservation: Reservation) -> Self {
        Self { used: reservation.entries.iter().map(|_| 0).collect(), reservation }
    }

    /// Adds another request that was taken from the same slice. After a crash a journal merges all requests with the same reservation id
    /// and settles the sum; a slice is settled as a whole. Does nothing and returns false when the ids differ.
    pub fn merge(&mut self, other: &Self) -> bool {
        if other.reservation.id != self.reservation.id || other.used.len() != self.used.len() {
            return false;
        }
        for (mine, theirs) in self.used.iter_mut().zip(&other.used) {
            *mine = mine.saturating_add(*theirs);
        }
        true
    }

    /// The same use, counted against the whole limits: the settlement that is sent to the store for a request that an edge had to count alone.
    pub(crate) fn whole(&self, actual: &Usage) -> Self {
        let mut reservation = self.reservation.clone();
        reservation.parts = 1;
        for entry in &mut reservation.entries {
            entry.held = 0;
        }
        Self::new(reservation, actual)
    }

    /// What still counts when the store hears of it `age` later. Rates have refilled meanwhile: otherwise a whole outage would be charged at its
    /// end. What the store holds for the request is not given back for that reason, or a slow store would lift every rate limit.
    pub(crate) fn delayed(&self, age: Micros) -> Cow<'_, Self> {
        self.refilled(age, |held| held)
    }

    /// As [`Settlement::delayed`], for a settlement that the store has probably counted, and may have lost together with its reservation.
    pub(crate) fn repeated(&self, age: Micros) -> Cow<'_, Self> {
        self.refilled(age, |_| 0)
    }

    fn refilled(&self, age: Micros, least: fn(Cost) -> Cost) -> Cow<'_, Self> {
        if age < LATE {
            return Cow::Borrowed(self);
        }
        let mut late = self.clone();
        for (entry, used) in late.reservation.entries.iter().zip(&mut late.used) {
            if entry.bucket.meter() == Meter::Rate {
                // The cost of a rate is the time in which it refills.
                *used = used.saturating_sub(age).max(least(entry.held).min(*used));
            }
        }
        Cow::Owned(late)
    }

    /// The largest spend in it, in micro-dollars: a large settlement waits for a replica.
    pub fn micro_dollars(&self) -> u64 {
        let spent = self.reservation.entries.iter().zip(&self.used).filter(|(entry, _)| entry.bucket.limit.dimension.is_spend());
        spent.map(|(_, used)| *used).max().unwrap_or(0)
    }
}

/// A younger settlement counts in full: one request of a high rate refills within the usual round trip.
const LATE: Micros = 1_000_000;

/// What a settlement did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Settled {
    /// The reservation was replaced by what was used.
    Applied,
    /// It was settled before: nothing changed.
    Repeated,
    /// The store had lost the reservation: what was used was added.
    Restored,
    /// The reservation had expired. Only budgets were corrected, which had counted its likely cost.
    Expired,
}

impl Settled {
    /// The word in labels.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::Repeated => "repeated",
            Self::Restored => "restored",
            Self::Expired => "expired",
        }
    }
}

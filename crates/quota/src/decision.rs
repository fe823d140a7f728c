//! The response to a request for quota.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use ulid::Ulid;

use crate::bucket::{Bucket, Cost, Meter};
use crate::clock::Micros;
use crate::limit::Scope;
use crate::period::Period;
use crate::set::Selection;

/// Whether a request may run.
#[derive(Debug)]
pub enum Decision {
    /// Yes; settle the reservation when it has ended.
    Allowed(Reservation),
    /// No.
    Rejected(Rejection),
}

/// How a decision was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// By the store.
    Exact,
    /// From a slice that was reserved before.
    Slice,
    /// By this edge alone, while the store is away.
    Local,
    /// Without counting, while the store is away and the key is declared `open`.
    Open,
}

impl Mode {
    /// The word in labels.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Exact => "exact",
            Self::Slice => "slice",
            Self::Local => "local",
            Self::Open => "open",
        }
    }
}

/// What is held for a request until it is settled. It can be written to a journal (serde) and settled after a restart.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reservation {
    /// The id of the request, or of the slice that the reservation was taken from.
    pub id: Ulid,
    /// When it ends at its likely cost if nobody has settled it.
    pub expires_at: Micros,
    /// How the decision was made.
    pub mode: Mode,
    /// How many counters shared each limit: 1, or the known edges in local mode.
    pub(crate) parts: u32,
    /// The key prefix of the organisation.
    pub(crate) slot: Arc<str>,
    /// The key's public id. With `selection`, it finds the slice that the reservation was taken from.
    pub(crate) key: Arc<str>,
    pub(crate) selection: Selection,
    /// One per limit that applies.
    pub entries: Vec<Entry>,
    /// One bit per entry, set for a shadow limit that would have rejected.
    #[serde(rename = "shadowed")]
    pub(crate) unenforced: u64,
    /// One bit per entry, set for a limit of a model that did not serve the request.
    #[serde(default)]
    pub(crate) spared: u64,
    /// See [`crate::Terms::is_standing`].
    #[serde(skip)]
    pub(crate) is_standing: bool,
    /// The store keeps it only for a lease at a time, so that it ends soon after its edge.
    #[serde(skip)]
    pub(crate) is_renewed: bool,
}

/// What is held of one limit.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    /// The limit.
    pub bucket: Arc<Bucket>,
    /// The period it is counted in.
    pub period: Option<Period>,
    /// The amount it was counted against: the declared one, this region's share of a rate, or what other regions have left of a budget.
    pub amount: u64,
    /// What is held, in the store's unit.
    pub held: Cost,
    /// What is left of the limit after this, in the limit's unit. Negative only for a shadow limit, or for a limit that was lowered below what is
    /// used.
    pub remaining: i64,
    /// Microseconds until the whole limit is there again; `None` for a total, or a concurrency limit.
    pub reset_after: Option<Micros>,
}

impl Entry {
    /// Whether use has reached `percent` of the whole. The whole of a rate is its burst, because `remaining` is what is left of the burst.
    fn reaches(&self, percent: u8, mode: Mode, parts: u32) -> bool {
        let whole = match self.bucket.meter() {
            Meter::Rate | Meter::Slots => {
                let rule = self.bucket.rule(self.amount, 0, parts.into());
                rule.amount(rule.capacity())
            }
            // An edge that decides alone does not know what was spent.
            Meter::Budget(_) if matches!(mode, Mode::Local | Mode::Open) => return false,
            Meter::Budget(_) => self.bucket.limit.amount,
        };
        let used = i128::from(whole) - i128::from(self.remaining);
        used * 100 >= i128::from(whole) * i128::from(percent)
    }
}

impl Reservation {
    /// Says which model served, and under which name. What is held of limits for other models and names is given back.
    pub fn served_by(&mut self, model: &str, name: &str) {
        let others = self.entries.iter().enumerate().filter(|(_, entry)| !entry.bucket.limit.counts_model(model, name));
        self.spared = others.fold(0, |bits, (index, _)| bits | 1 << index);
    }

    /// The shadow limits that would have rejected.
    pub fn unenforced(&self) -> impl Iterator<Item = &Arc<Bucket>> {
        self.entries.iter().enumerate().filter(|(index, _)| self.unenforced >> index & 1 == 1).map(|(_, entry)| &entry.bucket)
    }

    /// The limits whose soft threshold is reached.
    pub fn warnings(&self) -> impl Iterator<Item = &Entry> {
        let mode = self.mode;
        let parts = self.parts;
        self.entries.iter().filter(move |entry| entry.bucket.limit.warn_at.is_some_and(|percent| entry.reaches(percent, mode, parts)))
    }

    /// Whether the reservation holds exactly these limits of its key.
    pub fn is_of(&self, selection: Selection) -> bool {
        self.selection == selection
    }

    /// Whether it has to be renewed while it runs.
    pub fn is_leased(&self) -> bool {
        self.is_standing || self.is_renewed || self.holds_slots()
    }

    pub(crate) fn holds_slots(&self) -> bool {
        self.entries.iter().any(|entry| matches!(entry.bucket.meter(), Meter::Slots) && entry.held > 0)
    }
}

/// Why a request may not run, and when to try again.
#[derive(Debug, Clone)]
pub struct Rejection {
    /// What kind of rejection it is.
    pub kind: RejectionKind,
    /// The limit that rejected: the one that takes longest to recover when several did. Absent when the store is away and the key is `closed`.
    pub bucket: Option<Arc<Bucket>>,
    /// When to try again; `None` when waiting does not help.
    pub retry_after: Option<Duration>,
    /// What is left of the limit, in its unit.
    pub remaining: i64,
    /// What running requests hold of a budget here.
    pub running: u64,
    /// The part of that which is standing: it may last for hours.
    pub(crate) standing: u64,
    /// How much of a global budget is beyond this region's part.
    pub(crate) outside: u64,
    /// What the request needs at least, in the store's unit.
    pub needed: u64,
    /// A budget would have room for it without the reservations of running requests and the parts of other regions.
    pub is_by_running: bool,
    /// The store was not asked, because earlier requests wait for the same credits.
    pub(crate) is_queued: bool,
    /// The request alone is more than the whole limit: it will never pass.
    pub too_big: bool,
    /// How the decision was made.
    pub mode: Mode,
}

impl Rejection {
    /// A rejection by this limit, which says nothing else yet.
    pub(crate) fn by(bucket: &Arc<Bucket>, mode: Mode) -> Self {
        let kind = if bucket.limit.dimension.is_spend() { RejectionKind::Funds } else { RejectionKind::Rate };
        Self { bucket: Some(Arc::clone(bucket)), ..Self::of_kind(kind, mode) }
    }

    /// The counter of this budget does not know what was spent, and the request may not pass uncounted.
    pub fn spend_unknown(bucket: &Arc<Bucket>) -> Self {
        let kind = RejectionKind::Unavailable(Missing::Spend);
        Self { kind, retry_after: Some(Duration::from_secs(1)), ..Self::by(bucket, Mode::Exact) }
    }

    pub(crate) fn of_kind(kind: RejectionKind, mode: Mode) -> Self {
        Self {
            kind,
            bucket: None,
            retry_after: None,
            remaining: 0,
            running: 0,
            standing: 0,
            outside: 0,
            needed: 0,
            is_by_running: false,
            is_queued: false,
            too_big: false,
            mode,
        }
    }

    /// Whether the money is there, but reserved, so that the request is to be tried again soon.
    pub fn is_temporary(&self) -> bool {
        self.kind == RejectionKind::Funds && self.is_by_running
    }

    /// Whether a postpaid budget has money left, but no room at the moment.
    pub fn is_postpaid_turn(&self) -> bool {
        self.is_temporary() && self.bucket.as_ref().is_some_and(|bucket| bucket.limit.is_postpaid_budget())
    }

    /// The scope of the limit that rejected.
    pub fn scope(&self) -> Option<Scope> {
        self.bucket.as_ref().map(|bucket| bucket.limit.scope)
    }
}

/// What kind of rejection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RejectionKind {
    /// Too many requests, tokens or slots: 429.
    Rate,
    /// Not enough money: 402.
    Funds,
    /// The request cannot be counted, and the key's policy forbids to let it in uncounted: 503. Says nothing about the client.
    Unavailable(Missing),
}

/// What is missing to count a request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Missing {
    /// The quota store does not respond.
    #[default]
    Store,
    /// The store responds, but has yet to be told what the organization has spent.
    Spend,
    /// A global limit may have enough left, but the leader has not allocated it to this region.
    Share,
}

impl RejectionKind {
    /// The HTTP status for this kind.
    pub const fn status(self) -> u16 {
        match self {
            Self::Rate => 429,
            Self::Funds => 402,
            Self::Unavailable(_) => 503,
        }
    }

    /// The word in labels.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Rate => "rate",
            Self::Funds => "funds",
            Self::Unavailable(_) => "unavailable",
        }
    }
}

//! The interface between deciding and counting.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ulid::Ulid;

use crate::bucket::{Bucket, Cost};
use crate::clock::Micros;
use crate::decision::{Decision, Reservation};
use crate::limit::StoreDown;
use crate::period::Period;
use crate::set::{LimitSet, Selection};
use crate::settlement::{Settled, Settlement};
use crate::share::{Part, StoredPart};
use crate::usage::Usage;

/// A response that may have to wait for a network.
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, StoreError>> + Send + 'a>>;

/// Where use is counted. All methods may be called again after an error: nothing counts twice.
pub trait QuotaStore: Send + Sync + 'static {
    /// The decision without waiting, when this store can.
    fn reserve_now(&self, _request: &ReserveRequest<'_>) -> Option<Decision> {
        None
    }

    /// Settles without waiting, when this store can: its client may be back with the next request before any other task has run.
    fn settle_now(&self, _settlement: &Settlement) -> Option<Settled> {
        None
    }

    /// [`QuotaStore::return_slice`] without waiting. False if this store cannot.
    fn return_now(&self, _reservation: &Reservation, _keep: &[Cost]) -> bool {
        false
    }

    /// Checks every limit of the request, and holds its estimate if all pass. The same id again gives the same response.
    fn reserve<'a>(&'a self, request: &'a ReserveRequest<'a>) -> Pending<'a, Decision>;

    /// Replaces a reservation by what was used.
    fn settle<'a>(&'a self, settlement: &'a Settlement) -> Pending<'a, Settled>;

    /// Keeps the slots of a running request for another minute, and its reservation until its `expires_at`.
    fn renew<'a>(&'a self, reservation: &'a Reservation) -> Pending<'a, ()>;

    /// Buys many requests' worth at once; gives less than was asked for rather than nothing, down to one request.
    fn reserve_slice<'a>(&'a self, request: &'a SliceRequest<'a>) -> Pending<'a, Decision>;

    /// Gives back what a slice holds beyond `keep` (per entry). Does nothing for an entry that holds less.
    fn return_slice<'a>(&'a self, slice: &'a Reservation, keep: &'a [Cost]) -> Pending<'a, ()>;

    /// What is used and left of the selected limits.
    fn snapshot<'a>(&'a self, limits: &'a LimitSet, selection: Selection) -> Pending<'a, Snapshot>;

    /// Keeps `offer` as the cell's part of a shared budget of `limits`, unless it has a newer one. From then on it binds every reservation.
    /// The default offer only reads.
    fn keep_part<'a>(&'a self, limits: &'a LimitSet, bucket: &'a Bucket, period: Period, offer: Part) -> Pending<'a, StoredPart>;

    /// Maintains the store's connections. The gate's worker calls it twice a second. True, once, when a different server responds than
    /// before, which may have lost something.
    fn tend(&self) -> Pending<'_, bool> {
        Box::pin(std::future::ready(Ok(false)))
    }

    /// No settlement that was confirmed longer ago is sent again, even after a crash. So the store need not recognize those any more.
    fn finalize_settlements(&self, _older_than: Duration) {}

    /// The process ends: the last call.
    fn close(&self) -> Pending<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// The store's clock minus this process's, in microseconds, as of the last response.
    fn ahead(&self) -> i64 {
        0
    }

    /// Whether it has evicted keys since the last call.
    fn has_evicted(&self) -> Pending<'_, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Fails if one of several servers refuses writes. Success says nothing about the others.
    fn probe_shards(&self) -> Pending<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// The policy by which it may evict counters, as of the last [`QuotaStore::has_evicted`].
    fn eviction_policy(&self) -> Option<String> {
        None
    }

    /// How many processes use this store, this one included, as of the last [`QuotaStore::tend`]; `None` when only this process can use it.
    fn edges(&self) -> Option<u32> {
        None
    }

    /// After a loss: raises spend counters of an organisation to what the ledger knows, and lets its prepaid keys spend again. Never lowers.
    fn restore<'a>(&'a self, organisation: &'a str, spent: &'a [SpentEntry]) -> Pending<'a, ()>;
}

/// One request's demand.
#[derive(Debug, Clone, Copy)]
pub struct ReserveRequest<'a> {
    /// The request's id. The time in it must be the time of the request: see [`Settled::Restored`].
    pub id: Ulid,
    /// The key's limits.
    pub limits: &'a Arc<LimitSet>,
    /// Those that apply.
    pub selection: Selection,
    /// The estimate.
    pub estimate: Usage,
    /// How long the reservation stands when nobody settles it: the request's deadline and ten minutes.
    pub lifetime: Duration,
    /// How budgets treat it.
    pub terms: Terms,
}

/// What a request asks of budgets besides its estimate.
#[derive(Debug, Clone, Copy, Default)]
pub struct Terms {
    /// What postpaid budgets reserve for it.
    pub basis: Basis,
    /// Budgets per user reserve the likely cost all the same.
    pub spares_users: bool,
    /// If the whole balance of prepaid credits is less than its estimate but at least this, it reserves the balance. 0 never does.
    pub least_cost: u64,
    /// Its likely cost without the guesses that must not reject it. A postpaid budget of at least this amount serves it while anything is
    /// unspent, and reserves all of that. With 0, the estimate has to fit.
    pub least_likely: u64,
    /// How long it waits if only running requests or other regions' parts are in its way.
    pub max_wait: Duration,
    /// The longest that it waits for a store that is slow, restarts, or has to learn again what was spent.
    pub max_store_wait: Duration,
    /// It may outlive this process, so it never comes from a slice. A store that loses it gets it again.
    pub is_standing: bool,
}

/// The cost that postpaid budgets reserve.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Basis {
    /// The likely one.
    #[default]
    Likely,
    /// The likely one, if more is left. Such a request does not wait for a postpaid budget: its caller asks again.
    LikelyBeside {
        /// So many micro-dollars must be left beside it.
        margin: u64,
    },
    /// The same for the likely one with its padding.
    WorstCase {
        /// So many micro-dollars must be left beside it.
        margin: u64,
    },
}

impl ReserveRequest<'_> {
    /// Whether its postpaid budgets are to reject it while the store does not know what was spent. Credits always do.
    pub(crate) fn awaits_totals(&self) -> bool {
        !self.terms.max_store_wait.is_zero() && self.limits.on_store_down != StoreDown::Open && self.limits.budget(self.selection).is_some()
    }
}

/// An edge's demand for a hot key.
#[derive(Debug, Clone, Copy)]
pub struct SliceRequest<'a> {
    /// The slice's id.
    pub id: Ulid,
    /// The key's limits.
    pub limits: &'a Arc<LimitSet>,
    /// Those that apply.
    pub selection: Selection,
    /// What one request needs; if less is left, the slice is rejected.
    pub least: Usage,
    /// How much to buy if that much is there.
    pub want: Usage,
    /// How many concurrency slots to buy if they are there.
    pub slots: u32,
    /// At most what is left divided by this is taken. It is twice the number of live edges.
    pub divisor: u32,
    /// How long the slice stands when nobody settles it.
    pub lifetime: Duration,
    /// It is refused while the store does not know what was spent, also without credits.
    pub awaits_totals: bool,
}

/// What is used and left, at one moment.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// The store's time.
    pub at: Micros,
    /// One per limit.
    pub limits: Vec<Remaining>,
}

/// What is used and left of one limit.
#[derive(Debug, Clone)]
pub struct Remaining {
    /// The limit.
    pub bucket: Arc<Bucket>,
    /// Used (for a rate: of its burst), in the limit's unit.
    pub used: u64,
    /// The part of a budget's `used` that running requests hold.
    pub running: u64,
    /// Left, in the limit's unit. Negative when more was used than is allowed now.
    pub remaining: i64,
    /// A budget has rejected the last request, and still has no room for it.
    pub is_rejecting: bool,
    /// Microseconds until the whole limit is there again; `None` for a total or a concurrency limit.
    pub reset_after: Option<Micros>,
}

/// What the ledger knows of a budget's counter.
#[derive(Debug, Clone)]
pub struct SpentEntry {
    /// The limit.
    pub bucket: Arc<Bucket>,
    /// The period.
    pub period: Period,
    /// What was used in it: micro-dollars, or requests.
    pub used: u64,
}

/// Why a store gave no response. Never a verdict about the client.
#[derive(Debug, Clone, thiserror::Error)]
pub enum StoreError {
    /// No response in time.
    #[error("the quota store did not respond to `{operation}` within {millis} ms")]
    Timeout {
        /// What was asked.
        operation: &'static str,
        /// How long was waited.
        millis: u64,
    },
    /// The store responds with an error, such as when it is full.
    #[error("the quota store refused `{operation}`: {refusal}")]
    Refused {
        /// What was asked.
        operation: &'static str,
        /// What it said.
        refusal: Refusal,
    },
    /// The store cannot be reached.
    #[error("the quota store failed at `{operation}`: {detail}")]
    Unavailable {
        /// What was asked.
        operation: &'static str,
        /// What it said.
        detail: String,
    },
    /// The breaker is open: not asked.
    #[error("the quota store is skipped for {millis} ms: its circuit breaker opened after repeated timeouts")]
    Broken {
        /// How long it will not be asked.
        millis: u64,
    },
    /// The store does not know what an organisation has spent: it is new, or was wiped.
    #[error("the quota store does not know what organisation `{organisation}` has spent: restore its spend from the ledger")]
    SpendUnknown {
        /// The organisation.
        organisation: Arc<str>,
    },
    /// The store's response does not follow the protocol.
    #[error("the quota store's response to `{operation}` is not understood: {detail}")]
    Protocol {
        /// What was asked.
        operation: &'static str,
        /// What came back.
        detail: String,
    },
}

/// An error response of the store.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{code} {detail}")]
pub struct Refusal {
    /// Its first word, such as `OOM`, `NOREPLICAS` or `MISCONF`.
    pub code: String,
    /// The rest.
    pub detail: String,
}

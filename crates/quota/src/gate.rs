//! The edge's interface to quotas. It combines the store, slices, cached rejections and the fallback for an unreachable store.
//!
//! [`Gate::reserve_now`] never waits, and decides most requests of busy API keys. [`Gate::reserve`] asks the store, and
//! always decides. [`Gate::settle`] never waits: a [`GateWorker`] updates the store.

mod counters;
mod leases;
mod outage;
mod pending;
mod queue;
mod waiting;
mod worker;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use prometheus::Registry;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use self::leases::Leases;
use self::outage::Outage;
use self::pending::PendingSettlements;
use self::queue::Queue;
pub use self::worker::GateWorker;
use self::worker::{SliceOrder, Work};
use crate::bucket::{Cost, Meter};
use crate::clock::{Clock, Micros, monotonic};
use crate::decision::{Decision, Missing, Mode, Reservation};
use crate::denials::Denials;
use crate::edges::Edges;
use crate::local::{Local, unavailable};
use crate::metrics::Metrics;
use crate::set::{LimitSet, Selection};
use crate::settlement::Settlement;
use crate::store::{Basis, QuotaStore, Refusal, ReserveRequest, SliceRequest, Snapshot, StoreError};
use crate::store_request::{Ask, LEASE, micros};
use crate::usage::Usage;
use crate::wallet::{Duty, Owner, SPENDABLE, Taken, Wallets, slice_id};

/// The quotas of an edge.
pub struct Gate {
    store: Arc<dyn QuotaStore>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    wallets: Wallets,
    denials: Denials,
    queue: Queue,
    local: Local,
    leases: Leases,
    /// How many edges share the store, this one included.
    edges: Edges,
    slices: bool,
    work: mpsc::Sender<Work>,
    outage: parking_lot::Mutex<Outage>,
    /// Whether there is an outage, for calls that succeed.
    down: AtomicBool,
    ends_waits: AtomicBool,
    /// When the present outage began.
    down_since: parking_lot::Mutex<Option<Instant>>,
    /// When the store last began to respond again.
    back_since: parking_lot::Mutex<Option<Instant>>,
    /// A call of [`QuotaStore::tend`] is under way.
    tending: AtomicBool,
    /// How often [`QuotaStore::tend`] was called and the store responded.
    tended: watch::Sender<u64>,
    /// The store may not know what was spent.
    doubt: Notify,
    pending: Arc<PendingSettlements>,
    /// The store responds again: settlements in back-off are sent at once.
    back: Notify,
}

/// How a gate is set up.
#[derive(Debug, Clone, Copy)]
pub struct GateOptions {
    /// Reserve slices for hot keys. Pointless for a store in the same process, whose responses cost less than a slice.
    pub slices: bool,
    /// How many edges there are at least, whatever the store and the control plane know of.
    pub least_edges: u32,
}

impl Default for GateOptions {
    fn default() -> Self {
        Self { slices: true, least_edges: 1 }
    }
}

/// Why a gate cannot be made.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// Its metrics are already registered.
    #[error("register the quota metrics: make one gate per process")]
    Metrics(#[from] prometheus::Error),
}

/// The most settlements in the queue: at 10,000 per second a store may be away for six seconds before the journal has to reconcile.
const QUEUE: usize = 65_536;
/// After a failed call a key is decided locally for this long.
const LOCAL_FOR: Micros = 1_000_000;

impl Gate {
    /// A gate and the worker that has to run beside it.
    ///
    /// # Errors
    /// When the metrics are registered already.
    pub fn new(
        store: Arc<dyn QuotaStore>,
        clock: Arc<dyn Clock>,
        options: GateOptions,
        registry: &Registry,
    ) -> Result<(Arc<Self>, GateWorker), GateError> {
        let (work, queue) = mpsc::channel(QUEUE);
        let gate = Arc::new(Self {
            store,
            clock,
            metrics: Metrics::register(registry)?,
            wallets: Wallets::new(),
            denials: Denials::new(),
            queue: Queue::default(),
            local: Local::new(),
            leases: Leases::new(),
            edges: Edges::at_least(options.least_edges),
            slices: options.slices,
            work,
            outage: parking_lot::Mutex::default(),
            down: AtomicBool::new(false),
            ends_waits: AtomicBool::new(false),
            down_since: parking_lot::Mutex::default(),
            back_since: parking_lot::Mutex::default(),
            tending: AtomicBool::new(false),
            tended: watch::Sender::new(0),
            doubt: Notify::new(),
            pending: Arc::default(),
            back: Notify::new(),
        });
        Ok((gate.clone(), GateWorker::new(gate, queue)))
    }

    /// Waits until the store may not know what was spent: it said so, it responds again after it was away, or another server responds. Its
    /// spend counters must then be restored from the ledger. Only one task may wait here. Doubts that arise while no task waits are kept,
    /// as one.
    pub async fn spend_in_doubt(&self) {
        self.doubt.notified().await;
    }

    /// Waits until the store has confirmed every settlement that is pending now, for `timeout` at most; false when it has not.
    pub async fn all_settled(&self, timeout: Duration) -> bool {
        let settled = tokio::time::timeout(timeout, self.pending.confirmed()).await.is_ok();
        if !settled {
            tracing::debug!(settlements = self.pending.count(), "the store has not confirmed all settlements yet");
        }
        settled
    }

    /// As [`Gate::all_settled`], for use after the store may have lost something: also waits until the store has confirmed what this edge must report
    /// again. Only then may the ledger that includes these settlements be passed on, and counters be raised to it: a settlement that arrived later
    /// would count twice.
    pub async fn all_settled_after_loss(&self, timeout: Duration) -> bool {
        let settled = async {
            let mut tended = self.tended.subscribe();
            // Two more calls of `tend` must end, because the one under way may have begun before the loss. `wait_for` cannot fail: this gate owns the
            // sender.
            let enough = *tended.borrow() + 2;
            let _ = tended.wait_for(|looks| *looks >= enough).await;
            self.recover_reservations();
            self.pending.confirmed().await;
        };
        let settled = tokio::time::timeout(timeout, settled).await.is_ok();
        if !settled {
            tracing::debug!(settlements = self.pending.count(), "the store has not confirmed again in time");
        }
        settled
    }

    /// The time since the end of the store's last outage.
    pub fn back_for(&self) -> Option<Duration> {
        self.back_since.lock().map(|since| since.elapsed())
    }

    /// How many settlements the store has not confirmed yet.
    pub fn pending_settlements(&self) -> usize {
        self.pending.count()
    }

    /// Takes over how many edges the region has by the control plane, this one included. With the store's own count, it decides each edge's part in
    /// local mode and the size of slices.
    pub fn set_live_edges(&self, edges: u32) {
        self.edges.reported_by_control_plane(edges, monotonic());
    }

    /// How many edges are known to share the store. While the store is away, each decides about its part of a limit.
    pub fn live_edges(&self) -> u32 {
        self.edges.known()
    }

    /// How many edges are known to spend from the budgets of `limits`, in all regions.
    pub fn edges_spending(&self, limits: &LimitSet) -> u64 {
        let shares = limits.buckets(limits.select_all()).filter_map(|bucket| bucket.share());
        let regions = shares.map(|share| share.leader().regions()).max().unwrap_or(1);
        regions * u64::from(self.edges.known())
    }

    /// To be called when the store knows what this edge let in alone. The next time that the store is away, this edge may let in as much again.
    pub fn reset_local_spend(&self) {
        if self.is_store_up() && self.local.forget_spent() {
            tracing::info!("the quota store knows what this edge let in alone");
        }
    }

    /// The decision, if it can be made without waiting. Counts the request towards its region's demand for shared limits: call it once per request,
    /// and [`Gate::reserve`] when it returns `None`.
    pub fn reserve_now(&self, request: &ReserveRequest<'_>) -> Option<Decision> {
        if request.limits.has_shares {
            request.limits.note_demand(request.selection, &request.estimate);
        }
        match self.without_waiting(request)? {
            Decision::Rejected(rejection) if self.is_worth_waiting(request, &rejection) => None,
            decision => Some(self.decided(request, decision)),
        }
    }

    fn without_waiting(&self, request: &ReserveRequest<'_>) -> Option<Decision> {
        if request.selection.is_empty() {
            // Nothing is limited: nothing is counted.
            let now = self.now();
            return Some(Decision::Allowed(Ask::reserve(request, now, 1).blank(now)));
        }
        if let Some(rejection) = self.queue.holds_back(request) {
            return Some(Decision::Rejected(rejection));
        }
        if let Some(decision) = self.store.reserve_now(request) {
            return Some(decision);
        }
        if request.terms.is_standing {
            return None;
        }
        let now = self.now();
        let ask = Ask::reserve(request, now, 1);
        let owner = Owner::of(request);
        let decision = match self.wallets.peek(&owner, &ask, &request.estimate, now) {
            Some(Taken::Paid { reservation, refill }) => {
                if refill && self.work.try_send(Work::Refill(owner.clone(), Box::new(SliceOrder::of(request)))).is_err() {
                    self.wallets.reserved(&owner, None, 0, now);
                }
                Decision::Allowed(reservation)
            }
            Some(Taken::Local(missing)) => self.local.reserve(request, now, self.edges.known(), missing),
            None => Decision::Rejected(self.denials.find(&ask, now)?),
        };
        Some(decision)
    }

    /// The decision, after one round trip to the store, or after a short wait for running requests, a larger share or a restart of
    /// the store. Dropping the future before it is ready gives back what it may have taken.
    pub async fn reserve(&self, request: &ReserveRequest<'_>) -> Decision {
        let decision = match self.once(request).await {
            // Boxed, because few requests wait, and otherwise the future of every request would be as large as this one.
            Decision::Rejected(rejection) if self.is_worth_waiting(request, &rejection) => Box::pin(self.wait(request, rejection)).await,
            decision => decision,
        };
        self.decided(request, decision)
    }

    async fn once(&self, request: &ReserveRequest<'_>) -> Decision {
        if let Some(decision) = self.without_waiting(request) {
            return decision;
        }
        let now = self.now();
        let owner = Owner::of(request);
        if request.terms.is_standing {
            return self.ask_store(&owner, request, now).await;
        }
        self.wallets.note(&owner, &request.estimate, now);
        if self.slices && self.wallets.may_reserve(&owner, now) {
            self.reserve_and_take(&owner, request, now).await
        } else {
            self.ask_store(&owner, request, now).await
        }
    }

    /// Replaces a reservation by what was really used. Never waits.
    pub fn settle(&self, reservation: Reservation, actual: &Usage) {
        if reservation.entries.is_empty() {
            return;
        }
        // A request may outlast the reports that its beginning has caused.
        let shares = reservation.entries.iter().filter_map(|entry| entry.bucket.share().filter(|_| entry.period.is_some()));
        shares.for_each(|share| share.ask(1));
        let settlement = Settlement::new(reservation, actual);
        if settlement.reservation.mode != Mode::Slice {
            self.leases.forget(&settlement.reservation);
        }
        let work = match settlement.reservation.mode {
            Mode::Slice => match self.wallets.settle(&Owner::holding(&settlement.reservation), &settlement) {
                Ok(None) => return,
                Ok(Some(duty)) => self.work_of(duty),
                Err(()) => self.telling(settlement),
            },
            Mode::Local | Mode::Open => {
                self.local.settle(&settlement, self.now());
                self.telling(settlement.whole(actual))
            }
            Mode::Exact => match self.store.settle_now(&settlement) {
                Some(settled) => return self.metrics.settled(settled),
                None => self.telling(settlement),
            },
        };
        self.send(work);
    }

    /// Lets the reservation of a running request stand for `lifetime` from now on. Never waits.
    pub fn extend(&self, reservation: &mut Reservation, lifetime: Duration) {
        if reservation.entries.is_empty() {
            return;
        }
        let now = self.now();
        reservation.expires_at = reservation.expires_at.max(now.saturating_add(micros(lifetime)));
        if reservation.mode != Mode::Slice && reservation.is_leased() {
            self.leases.watch(reservation, now);
        }
        match reservation.mode {
            Mode::Local | Mode::Open => self.local.renew(reservation, now),
            Mode::Exact | Mode::Slice => drop(self.work.try_send(Work::Renew(reservation.clone()))),
        }
    }

    /// Frees the concurrency slots of a request whose client has left, while its cost is not known yet. Never waits.
    pub fn release_slots(&self, reservation: &mut Reservation) {
        if !reservation.holds_slots() {
            return;
        }
        self.leases.forget(reservation);
        let keep: Vec<Cost> =
            reservation.entries.iter().map(|entry| if entry.bucket.meter() == Meter::Slots { 0 } else { entry.held }).collect();
        match reservation.mode {
            Mode::Slice => self.wallets.give_back(reservation, &keep),
            Mode::Local | Mode::Open => self.local.give_back(reservation, &keep, self.now()),
            Mode::Exact if self.store.return_now(reservation, &keep) => {}
            Mode::Exact => drop(self.work.try_send(Work::Return(reservation.clone(), keep.clone()))),
        }
        reservation.entries.iter_mut().zip(keep).for_each(|(entry, keep)| entry.held = keep);
        if reservation.mode != Mode::Slice && reservation.is_leased() {
            self.leases.watch(reservation, self.now());
        }
    }

    /// Leaves a standing reservation in the store, for another process to settle.
    pub fn hand_over(&self, reservation: &Reservation) {
        self.leases.forget(reservation);
    }

    /// Gives a reservation back whole: the request was never sent.
    pub fn cancel(&self, reservation: Reservation) {
        self.settle(reservation, &Usage::default());
    }

    /// Settles what the journal of an earlier process contains. Merge the settlements of one reservation first ([`Settlement::merge`]).
    ///
    /// # Errors
    /// When the store does not respond; the settlement may be sent again.
    pub async fn settle_journalled(&self, settlement: &Settlement) -> Result<crate::Settled, StoreError> {
        let age = self.now().saturating_sub(settlement.reservation.id.timestamp_ms().saturating_mul(1_000));
        self.timed("settle", self.store.settle(&settlement.repeated(age))).await
    }

    /// What is used and left, as the store counts. All that slices hold counts as used.
    ///
    /// # Errors
    /// When the store does not respond.
    pub async fn snapshot(&self, limits: &LimitSet, selection: Selection) -> Result<Snapshot, StoreError> {
        self.timed("snapshot", self.store.snapshot(limits, selection)).await
    }

    /// Makes the next snapshot of these limits know what other regions have spent of their credits. An idle region is not told that.
    pub async fn refresh_credits(&self, limits: &LimitSet) {
        if let Some(bucket) = limits.credits(limits.select_all())
            && let Some(share) = bucket.share()
        {
            share.refresh(bucket.period_start(self.now())).await;
        }
    }

    /// The error with which the store refuses commands, while it does.
    pub fn store_refusal(&self) -> Option<Refusal> {
        self.outage.lock().refusal().cloned()
    }

    /// From now on, requests do not wait their turn for long: this edge stops, and their clients can try another.
    pub fn end_waits(&self) {
        self.ends_waits.store(true, Ordering::Relaxed);
    }

    /// See [`Gate::end_waits`].
    pub fn ends_waits(&self) -> bool {
        self.ends_waits.load(Ordering::Relaxed)
    }

    /// Whether the store responds and takes writes.
    pub fn is_store_up(&self) -> bool {
        !self.down.load(Ordering::Relaxed)
    }

    /// The store's time: periods, leases and slices are counted by it.
    pub(crate) fn now(&self) -> Micros {
        self.clock.now().saturating_add_signed(self.store.ahead())
    }

    /// The store, for restoring what a ledger knows.
    pub fn store(&self) -> &Arc<dyn QuotaStore> {
        &self.store
    }

    fn decided(&self, request: &ReserveRequest<'_>, mut decision: Decision) -> Decision {
        if let Decision::Rejected(rejection) = &mut decision {
            self.conclude(request, rejection);
            // Its caller asks again until it is served.
            if request.terms.basis != Basis::Likely && rejection.is_postpaid_turn() {
                return decision;
            }
        }
        self.metrics.decided(&decision);
        if let Decision::Allowed(reservation) = &decision
            && reservation.mode != Mode::Slice
            && reservation.is_leased()
        {
            self.leases.watch(reservation, self.now());
        }
        decision
    }

    async fn ask_store(&self, owner: &Owner, request: &ReserveRequest<'_>, now: Micros) -> Decision {
        let guard = Abandoned { gate: self, blank: || Ask::reserve(request, now, 1).blank(now), armed: true };
        let is_renewed = !request.terms.is_standing && request.limits.budget(request.selection).is_some();
        let leased = ReserveRequest { lifetime: first_lease(request.lifetime, is_renewed), ..*request };
        let response = self.timed("reserve", self.store.reserve(&leased)).await;
        guard.disarm();
        match response {
            Ok(mut decision) => {
                match &mut decision {
                    Decision::Allowed(reservation) => {
                        renew_beyond(reservation, request.lifetime - leased.lifetime);
                        self.wallets.observe(owner, reservation, now);
                    }
                    Decision::Rejected(_) => self.rejected(request, &decision, now),
                }
                decision
            }
            Err(error) => self.decide_alone(owner, request, &error),
        }
    }

    /// Remembers a rejection of the store for the next requests.
    fn rejected(&self, request: &ReserveRequest<'_>, decision: &Decision, now: Micros) {
        if let Decision::Rejected(rejection) = decision {
            self.local.rejected(rejection, now);
        }
        self.denials.remember(&Ask::reserve(request, now, 1), decision, now);
    }

    async fn reserve_and_take(&self, owner: &Owner, request: &ReserveRequest<'_>, now: Micros) -> Decision {
        let reserving = SliceReservationGuard { gate: self, owner, done: false };
        let response = self.reserve_slices(owner, &SliceOrder::of(request)).await;
        match response {
            Ok(Decision::Allowed(slice)) => {
                reserving.finish(Some(slice), request.lifetime);
                let now = self.now();
                match self.wallets.take(owner, &Ask::reserve(request, now, 1), now) {
                    Some(reservation) => Decision::Allowed(reservation),
                    // Other requests have used up the slice, a new budget period has begun, or this request must reserve its worst case.
                    None => {
                        self.wallets.reserved(owner, None, 0, now);
                        self.ask_store(owner, request, now).await
                    }
                }
            }
            Ok(decision) => {
                reserving.finish(None, request.lifetime);
                self.rejected(request, &decision, now);
                decision
            }
            Err(error) => {
                reserving.finish(None, request.lifetime);
                self.decide_alone(owner, request, &error)
            }
        }
    }

    async fn reserve_slices(&self, owner: &Owner, order: &SliceOrder) -> Result<Decision, StoreError> {
        let demand = self.wallets.demand(owner);
        let now = self.now();
        let request = SliceRequest {
            id: slice_id(now),
            limits: &order.limits,
            selection: order.selection,
            least: order.least,
            want: demand.want,
            slots: demand.slots,
            divisor: self.edges.known().saturating_mul(2),
            lifetime: order.lifetime.saturating_add(Duration::from_micros(SPENDABLE)),
            awaits_totals: order.awaits_totals,
        };
        let guard = Abandoned { gate: self, blank: || Ask::slice(&request, now).blank(now), armed: true };
        let leased = SliceRequest { lifetime: first_lease(request.lifetime, order.limits.budget(order.selection).is_some()), ..request };
        // Without a response the slice may have been reserved all the same; it is then given back, because it will never be spent.
        let mut decision = self.timed("buy_slice", self.store.reserve_slice(&leased)).await?;
        guard.disarm();
        if let Decision::Allowed(slice) = &mut decision {
            renew_beyond(slice, request.lifetime - leased.lifetime);
        }
        Ok(decision)
    }

    /// The store gave no response: this edge decides, and does not ask for this key again for a second.
    fn decide_alone(&self, owner: &Owner, request: &ReserveRequest<'_>, error: &StoreError) -> Decision {
        let now = self.now();
        let missing = if matches!(error, StoreError::SpendUnknown { .. }) { Missing::Spend } else { Missing::Store };
        if missing == Missing::Spend && request.limits.credits(request.selection).is_none() {
            // It asks again, at last without waiting for the totals.
            return Decision::Rejected(unavailable(request.limits.budget(request.selection).cloned(), missing));
        }
        self.wallets.failed(owner, now + LOCAL_FOR, missing);
        tracing::debug!(%error, "decided by this edge alone");
        let decision = self.local.reserve(request, now, self.edges.known(), missing);
        if matches!(decision, Decision::Rejected(_)) {
            // The store may have made the reservation although it did not respond.
            self.send(self.telling(Settlement::nothing(Ask::reserve(request, now, 1).blank(now))));
        }
        decision
    }

    fn send(&self, work: Work) {
        if self.work.try_send(work).is_err() {
            self.metrics.lost.inc();
        }
    }

    fn telling(&self, settlement: Settlement) -> Work {
        Work::Settle(settlement, Instant::now(), self.pending.begin())
    }

    fn work_of(&self, duty: Duty) -> Work {
        match duty {
            Duty::Settle(settlement) => self.telling(settlement),
            Duty::Return(slice, keep) => Work::Return(slice, keep),
            Duty::Renew(reservation) => Work::Renew(reservation),
        }
    }

    /// The store may have lost its reservations. Makes the standing ones again, closes all slices, and reports now what was spent from them.
    fn recover_reservations(&self) {
        let mut duties: Vec<Duty> = self.leases.standing().into_iter().map(Duty::Renew).collect();
        self.wallets.close_after_loss(self.now(), &mut duties);
        duties.into_iter().for_each(|duty| self.send(self.work_of(duty)));
    }

    async fn timed<T>(&self, operation: &'static str, call: crate::Pending<'_, T>) -> Result<T, StoreError> {
        let began = Instant::now();
        let response = call.await;
        self.metrics.called(operation, began.elapsed());
        match &response {
            Ok(_) if self.is_store_up() => {}
            Ok(_) => self.note_success(),
            // It responded; only this organisation's spend is unknown.
            Err(StoreError::SpendUnknown { organisation }) => {
                self.doubt.notify_one();
                tracing::debug!(%organisation, "budgets and credits wait until the spend is restored from the ledger");
            }
            Err(error) => self.note_failure(error),
        }
        response
    }

    fn note_success(&self) {
        let mut outage = self.outage.lock();
        if outage.succeeded(monotonic()) {
            self.down.store(false, Ordering::Relaxed);
            *self.down_since.lock() = None;
            *self.back_since.lock() = Some(Instant::now());
            self.metrics.store_state(true, None);
            self.back.notify_waiters();
            self.leases.renew_soon();
            self.doubt.notify_one();
            tracing::info!("the quota store works again");
        }
    }

    fn note_failure(&self, error: &StoreError) {
        let mut outage = self.outage.lock();
        if outage.failed(error, monotonic()) {
            self.down.store(true, Ordering::Relaxed);
            self.down_since.lock().get_or_insert_with(Instant::now);
            self.metrics.store_state(false, outage.refusal());
            let what = if outage.refusal().is_some() { "refuses writes" } else { "is not responding" };
            tracing::warn!(%error, "the quota store {what}: each edge enforces limits locally");
        }
    }
}

/// Money is reserved for one lease at a time. Otherwise an edge that is lost would hold it for as long as its requests could have run.
fn first_lease(lifetime: Duration, is_renewed: bool) -> Duration {
    if is_renewed { lifetime.min(Duration::from_micros(LEASE)) } else { lifetime }
}

/// Lets a reservation last for the `rest` of its lifetime after its first lease.
fn renew_beyond(reservation: &mut Reservation, rest: Duration) {
    reservation.expires_at = reservation.expires_at.saturating_add(micros(rest));
    reservation.is_renewed = !rest.is_zero();
}

/// Gives back what the store may have reserved for a client that left before the store responded.
struct Abandoned<'a, F: Fn() -> Reservation> {
    gate: &'a Gate,
    /// The reservation as the store would know it, but holding nothing.
    blank: F,
    armed: bool,
}

impl<F: Fn() -> Reservation> Abandoned<'_, F> {
    fn disarm(mut self) {
        self.armed = false;
    }
}

impl<F: Fn() -> Reservation> Drop for Abandoned<'_, F> {
    fn drop(&mut self) {
        if self.armed {
            self.gate.send(self.gate.telling(Settlement::nothing((self.blank)())));
        }
    }
}

/// Lets another request buy a slice when the request that is buying is dropped.
struct SliceReservationGuard<'a> {
    gate: &'a Gate,
    owner: &'a Owner,
    done: bool,
}

impl SliceReservationGuard<'_> {
    fn finish(mut self, slice: Option<Reservation>, lifetime: Duration) {
        self.done = true;
        self.gate.wallets.reserved(self.owner, slice, micros(lifetime), self.gate.now());
    }
}

impl Drop for SliceReservationGuard<'_> {
    fn drop(&mut self) {
        if !self.done {
            self.gate.wallets.reserved(self.owner, None, 0, self.gate.now());
        }
    }
}

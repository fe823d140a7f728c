//! The gate's background task: settles requests, reserves and returns slices, and renews leases.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior};

use super::Gate;
use super::pending::Pending;
use crate::bucket::Cost;
use crate::clock::monotonic;
use crate::decision::{Decision, Reservation};
use crate::set::{LimitSet, Selection};
use crate::settlement::Settlement;
use crate::store::{ReserveRequest, StoreError};
use crate::store_request::{LEASE, micros};
use crate::usage::Usage;
use crate::wallet::{Duty, Owner};

/// One thing to tell the store.
#[derive(Debug)]
pub(super) enum Work {
    /// With the time at which the request ended.
    Settle(Settlement, Instant, Pending),
    /// Give back what a slice holds beyond these costs.
    Return(Reservation, Vec<Cost>),
    /// Keep the reservation of a running request, or of a slice.
    Renew(Reservation),
    Refill(Owner, Box<SliceOrder>),
    /// Look after the store's connections.
    Tend,
}

/// A slice to be reserved.
#[derive(Debug)]
pub(super) struct SliceOrder {
    pub(super) limits: Arc<LimitSet>,
    pub(super) selection: Selection,
    pub(super) least: Usage,
    /// Of each request.
    pub(super) lifetime: Duration,
    pub(super) awaits_totals: bool,
}

impl SliceOrder {
    /// For requests like this one.
    pub(super) fn of(request: &ReserveRequest<'_>) -> Self {
        Self {
            limits: request.limits.clone(),
            selection: request.selection,
            least: request.estimate,
            lifetime: request.lifetime,
            awaits_totals: request.awaits_totals(),
        }
    }
}

/// Runs beside a gate: `tasks.spawn("quota", worker.run(shutdown))`.
pub struct GateWorker {
    gate: Arc<Gate>,
    queue: mpsc::Receiver<Work>,
}

/// Calls under way at once: enough to fill the store's connections, few enough not to flood a store that comes back.
const AT_ONCE: usize = 128;
/// How often slices and leases are looked at.
const TICK: Duration = Duration::from_millis(500);
/// First and longest pause before a settlement is sent again.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(2));
/// A settlement that the store has not confirmed after this time is left to the journal.
const GIVE_UP: Duration = Duration::from_secs(600);
/// How long the last calls may take when the process ends.
const LAST_CALLS: Duration = Duration::from_secs(5);

impl GateWorker {
    pub(super) fn new(gate: Arc<Gate>, queue: mpsc::Receiver<Work>) -> Self {
        Self { gate, queue }
    }

    /// Works until `stop` completes; then gives every slice back and sends what is still queued, for at most five seconds.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let mut stop = std::pin::pin!(stop);
        let gate = self.gate.clone();
        let mut running = FuturesUnordered::new();
        let mut tick = tokio::time::interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut duties = Vec::new();
        loop {
            // Each branch is cancel-safe: a message stays in the channel, and a call stays in the set.
            tokio::select! {
                biased;
                () = &mut stop => break,
                Some(()) = running.next(), if !running.is_empty() => {}
                _ = tick.tick() => {
                    gate.tend(&mut duties);
                    running.extend(duties.drain(..).map(|duty| gate.perform(gate.work_of(duty))));
                    if !gate.tending.swap(true, Ordering::Relaxed) {
                        running.push(gate.perform(Work::Tend));
                    }
                }
                work = self.queue.recv(), if running.len() < AT_ONCE => match work {
                    Some(work) => running.push(gate.perform(work)),
                    None => break,
                },
            }
        }
        gate.wallets.drain(&mut duties);
        running.extend(duties.drain(..).map(|duty| gate.perform(gate.work_of(duty))));
        self.queue.close();
        let rest = async {
            loop {
                // Cancel-safe, as above.
                tokio::select! {
                    Some(()) = running.next(), if !running.is_empty() => {}
                    work = self.queue.recv(), if running.len() < AT_ONCE => match work {
                        Some(work) => running.push(gate.perform(work)),
                        None => break,
                    },
                }
            }
            while running.next().await.is_some() {}
        };
        if tokio::time::timeout(LAST_CALLS, rest).await.is_err() {
            tracing::warn!("the quota store did not confirm all settlements before shutdown; they remain in the usage journal");
        }
        if let Err(error) = gate.store.close().await {
            tracing::warn!(%error, "the quota store was not closed cleanly");
        }
    }
}

impl Gate {
    fn tend(&self, duties: &mut Vec<Duty>) {
        let now = self.now();
        self.wallets.tend(now, duties);
        self.leases.due(now, |reservation| match reservation.mode {
            crate::Mode::Local | crate::Mode::Open => self.local.renew(reservation, now),
            crate::Mode::Exact | crate::Mode::Slice => duties.push(Duty::Renew(reservation.clone())),
        });
    }

    async fn perform(&self, work: Work) {
        match work {
            Work::Settle(settlement, ended, pending) => {
                self.settle_until_known(&settlement, ended).await;
                drop(pending);
            }
            Work::Return(slice, keep) => {
                // Not repeated: the next return, or the settlement of the slice, gives back what this call did not.
                if let Err(error) = self.timed("return_slice", self.store.return_slice(&slice, &keep)).await {
                    tracing::debug!(%error, "a slice was not given back yet");
                }
            }
            Work::Renew(mut reservation) => {
                if reservation.is_renewed {
                    reservation.expires_at = reservation.expires_at.min(self.now() + LEASE);
                }
                if let Err(error) = self.timed("renew", self.store.renew(&reservation)).await {
                    tracing::debug!(%error, "a reservation was not renewed yet");
                }
            }
            Work::Tend => {
                match self.timed("tend", self.store.tend()).await {
                    Ok(is_another) => {
                        if let Some(edges) = self.store.edges() {
                            self.edges.reported_by_store(edges, monotonic());
                        }
                        if is_another {
                            self.recover_reservations();
                            self.doubt.notify_one();
                        }
                        self.tended.send_modify(|looks| *looks += 1);
                        let (has_evicted, probed) = tokio::join!(self.store.has_evicted(), self.store.probe_shards());
                        if matches!(has_evicted, Ok(true)) {
                            self.doubt.notify_one();
                        }
                        if let Err(error) = probed {
                            self.note_failure(&error);
                        }
                    }
                    Err(error) => tracing::debug!(%error, "the quota store is away"),
                }
                self.tending.store(false, Ordering::Relaxed);
            }
            Work::Refill(owner, order) => {
                let slice = match self.reserve_slices(&owner, &order).await {
                    Ok(Decision::Allowed(slice)) => Some(slice),
                    Ok(Decision::Rejected(_)) => None,
                    Err(error) => {
                        tracing::debug!(%error, "no slice was bought");
                        None
                    }
                };
                self.wallets.reserved(&owner, slice, micros(order.lifetime), self.now());
            }
        }
    }

    /// Sends the settlement again until the store confirms it, for ten minutes at most.
    async fn settle_until_known(&self, settlement: &Settlement, ended: Instant) {
        let attempts = async {
            let mut pause = PAUSES.0;
            loop {
                let due = settlement.delayed(micros(ended.elapsed()));
                match self.timed("settle", self.store.settle(&due)).await {
                    Ok(settled) => return self.metrics.settled(settled),
                    Err(StoreError::Protocol { detail, .. }) => {
                        tracing::warn!(
                            detail,
                            "a settlement failed with a quota store protocol error and is not retried; it remains in the usage journal"
                        );
                        return self.metrics.lost.inc();
                    }
                    // Both branches only end the pause.
                    Err(_) => tokio::select! {
                        () = tokio::time::sleep(pause) => {}
                        () = self.back.notified() => {}
                    },
                }
                pause = (pause * 2).min(PAUSES.1);
            }
        };
        if tokio::time::timeout(GIVE_UP, attempts).await.is_err() {
            self.metrics.lost.inc();
        }
    }
}

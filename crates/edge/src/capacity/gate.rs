//! A [`Limiter`] that all workers of an edge share.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_capacity::{Claim, Limiter, Pool, Ticket, Tokens};
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;

pub(crate) struct Gate {
    state: Mutex<State>,
    epoch: Instant,
    /// A waiting request may pass sooner than was thought.
    changed: Notify,
}

struct State {
    limiter: Limiter<oneshot::Sender<Pass>>,
    /// A task runs [`Gate::release`].
    is_releasing: bool,
}

/// The right to send one request. Dropping it gives the estimate back, unless it was used.
pub(crate) struct Pass {
    gate: Arc<Gate>,
    /// `None` once the estimate is final.
    claim: Option<Claim>,
    used: Option<Tokens>,
}

/// A place in the queue. Dropping it leaves the queue.
pub(crate) struct Wait {
    gate: Arc<Gate>,
    ticket: Ticket,
    passed: oneshot::Receiver<Pass>,
    /// Nobody runs [`Gate::release`] yet.
    pub(crate) is_first: bool,
}

impl Gate {
    pub(crate) fn new(pool: Pool) -> Arc<Self> {
        let state = Mutex::new(State { limiter: Limiter::new(pool, Duration::ZERO), is_releasing: false });
        Arc::new(Self { state, epoch: Instant::now(), changed: Notify::new() })
    }

    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Limiter<oneshot::Sender<Pass>>, Duration) -> T) -> T {
        work(&mut self.state.lock().limiter, self.epoch.elapsed())
    }

    pub(crate) fn try_pass(self: &Arc<Self>, claim: Claim) -> Option<Pass> {
        self.with(|limiter, now| limiter.try_pass(claim, now)).map(|claim| self.pass_of(claim))
    }

    /// Whether or not there is room.
    pub(crate) fn pass(self: &Arc<Self>, claim: Claim) -> Pass {
        self.pass_of(self.with(|limiter, _| limiter.pass(claim)))
    }

    /// See [`Limiter::enqueue`].
    pub(crate) fn enqueue(self: &Arc<Self>, claim: Claim, bytes: usize, max_wait: Duration) -> Result<Wait, Duration> {
        let (waiter, passed) = oneshot::channel();
        let mut state = self.state.lock();
        let ticket = state.limiter.enqueue(claim, bytes, max_wait, waiter, self.epoch.elapsed())?;
        self.changed.notify_one();
        Ok(Wait { gate: Arc::clone(self), ticket, passed, is_first: !std::mem::replace(&mut state.is_releasing, true) })
    }

    /// Lets the waiting requests pass in their turn. Ends when none is left.
    pub(crate) async fn release(self: Arc<Self>) {
        loop {
            let (passed, next) = {
                let mut state = self.state.lock();
                let (passed, next) = state.limiter.release(self.epoch.elapsed());
                state.is_releasing = next.is_some();
                (passed, next)
            };
            // The pass of a client that has left is dropped, which takes the lock.
            passed.into_iter().for_each(|(claim, waiter)| drop(waiter.send(self.pass_of(claim))));
            let Some(next) = next else { return };
            let _ = tokio::time::timeout(next, self.changed.notified()).await;
        }
    }

    fn pass_of(self: &Arc<Self>, claim: Claim) -> Pass {
        Pass { gate: Arc::clone(self), claim: Some(claim), used: None }
    }
}

impl Wait {
    /// `None` if the time is up, or if it was displaced from a full queue.
    pub(crate) async fn at_most(mut self, max_wait: Duration) -> Option<Pass> {
        tokio::time::timeout(max_wait, &mut self.passed).await.ok()?.ok()
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        self.gate.with(|limiter, _| limiter.leave(self.ticket));
    }
}

impl Pass {
    pub(crate) fn gate(&self) -> &Arc<Gate> {
        &self.gate
    }

    /// The request was sent. Without what it has `used`, the estimate stands.
    pub(crate) fn settle(mut self, used: Option<Tokens>) {
        self.claim = used.and(self.claim);
        self.used = used;
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        if let Some(claim) = &self.claim {
            self.gate.with(|limiter, now| limiter.settle(claim, self.used, now));
            self.gate.changed.notify_one();
        }
    }
}

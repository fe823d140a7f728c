//! Tells routing how a running attempt is doing, and keeps the evidence about the replica that serves it.

use std::sync::Arc;
use std::time::Duration;

use tidegate_routing::{Abandoned, AttemptPlan, Check, Phase, Progress, ReplicaHealth, Timestamp};

use super::Generation;
use crate::context::Placement;
use crate::records::failures::Client;
use crate::records::waiting::Wait;
use crate::spend::quota::RENEWED_AFTER;

impl Generation {
    /// How far an attempt has come that has no first token yet.
    pub(crate) fn progress(&self, attempt: &AttemptPlan) -> Progress {
        if matches!(self.placement(attempt), Placement::Queued) { Progress::Queued } else { Progress::Waiting }
    }

    /// Asks routing what to do with an attempt that is still running.
    pub(crate) fn check(&mut self, attempt: &AttemptPlan, progress: Progress) -> Check {
        let now = self.now();
        self.renew_reservations(now);
        let replica = self.replica(attempt);
        let (Some(plan), state) = (&mut self.plan, &self.context.state) else { return Check::Abandon(Abandoned::Timeout) };
        if progress == Progress::Waiting
            && let Some(signs) = self.context.live.signs_of_life(attempt)
        {
            signs.into_iter().for_each(|at| plan.heard(attempt, at));
        }
        let mut check = plan.check(&state.snapshot, &state.health, attempt, progress, now);
        if let Some(replica) = replica {
            check = replica.review(plan.attempt_id(attempt), progress, check, now);
        }
        if let Check::Abandon(why) = check
            && progress != Progress::Queued
        {
            self.worker.shared.metrics.abandoned(&state.target(attempt.endpoint).provider.info.slug, why.label());
        }
        if self.listed.is_none()
            && let Some(since) = plan.long_wait(&state.health, attempt, progress, now)
        {
            self.list_as_waiting(attempt, progress, since);
        }
        check
    }

    /// Nobody waits for the gateway's own requests, or for a batch's line.
    #[cold]
    fn list_as_waiting(&mut self, attempt: &AttemptPlan, progress: Progress, silent_since: Timestamp) {
        if self.context.is_internal || self.deferred.is_some() {
            return;
        }
        let target = self.context.state.target(attempt.endpoint);
        let in_stream = matches!(progress, Progress::Streaming { .. });
        let wait = Wait {
            client: Client::of(&self.context.principal),
            model: Arc::clone(&target.model),
            provider: target.provider.name.to_string(),
            since: if in_stream { silent_since } else { self.times.received },
            in_stream,
        };
        self.listed = Some(Box::new(self.worker.shared.records.waits.add(&self.context.arrived.id, wait)));
    }

    /// Often enough that a renewal may fail.
    fn renew_reservations(&mut self, now: Timestamp) {
        if now.since(self.renewed) >= RENEWED_AFTER / 2 {
            self.renewed = now;
            let of_attempts =
                self.current.iter_mut().chain(self.other_attempt.as_deref_mut()).filter_map(|attempt| attempt.held.as_deref_mut());
            of_attempts.chain([&mut self.admission.held]).for_each(|held| held.renew());
        }
    }

    /// Asks routing what to do with the stream in progress.
    pub(crate) fn check_stream(&mut self, last_chunk: Timestamp, idle_timeout: Duration) -> Check {
        let Some(attempt) = self.current.as_ref().map(|current| current.plan) else { return Check::Wait(idle_timeout) };
        self.check(&attempt, Progress::Streaming { last_chunk, idle_timeout })
    }

    /// The stream in progress has continued after a pause.
    #[cold]
    pub(crate) fn resumed(&mut self, pause: Duration, now: Timestamp) {
        self.listed = None;
        if let (Some(plan), Some(current)) = (&mut self.plan, &self.current) {
            plan.resumed(&self.context.state.health, &current.plan, pause, now);
        }
    }

    /// The attempt in progress has responded. Does nothing unless a replica serves it.
    #[inline]
    pub(super) fn replica_responded(&mut self, phase: Phase, now: Timestamp) {
        if self.context.live.has_placement()
            && let Some(attempt) = self.current.as_ref().map(|current| current.plan)
            && let Some(replica) = self.replica(&attempt)
        {
            replica.responded(phase, now);
        }
    }

    /// Keeps the time that an attempt has spent in the edge's queue from counting against the endpoint.
    pub(super) fn exclude_queue(&mut self, attempt: &AttemptPlan, now: Timestamp) {
        let at = match self.placement(attempt) {
            Placement::None => return,
            Placement::Queued => now,
            Placement::Replica { at, .. } => at,
        };
        if let Some(plan) = &mut self.plan {
            plan.dispatched(attempt, at);
        }
    }

    /// The replica that serves an attempt. Also tells the plan when the attempt left the queue.
    fn replica(&mut self, attempt: &AttemptPlan) -> Option<Arc<ReplicaHealth>> {
        let Placement::Replica { health, at } = self.placement(attempt) else { return None };
        self.plan.as_mut()?.dispatched(attempt, at);
        Some(health)
    }

    fn placement(&self, attempt: &AttemptPlan) -> Placement {
        self.context.live.placement(attempt.number)
    }
}

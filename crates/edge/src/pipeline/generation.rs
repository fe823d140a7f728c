//! One accounted model call, from the first attempt to the last byte.
//!
//! A [`Generation`] is a guard: however the request ends, also when the client's connection simply vanishes and everything is dropped,
//! the attempt in progress is reported to health, the cost is computed, one line is logged and one record kept. Nothing here waits.

mod abandoned_billing;
mod after_delivery;
mod attempts;
mod capacity_passes;
mod review;
mod settle;
mod uncharged;
mod watch;

use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_proto::FeatureLevel;
use tidegate_quota::LocalMonth;
use tidegate_routing::{Decision, Plan, Timestamp};
use tidegate_wire::{Facts, Stamp, Task, prefetch};

use crate::active_config::state::Target;
use crate::context::RequestContext;
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::trace::RequestTrace;
use crate::records::content::Captured;
use crate::records::finished::AttemptNote;
use crate::records::times::Times;
use crate::records::waiting::Listed;
use crate::spend::ledger::{Opening, Ticket};
use crate::spend::quota::ReservationGuard;
use crate::traffic::failure::AttemptDetails;
use crate::worker::Worker;
pub(crate) use abandoned_billing::{LONGEST_READ, LONGEST_READ_IN_DRAIN};
pub(crate) use after_delivery::{Ended, Part};
use attempts::Current;
pub(crate) use review::{Completed, Review, Reviewer};
use settle::Unrecorded;
pub(crate) use uncharged::{Deferral, Setback, Uncharged};

/// The guard.
pub(crate) struct Generation {
    /// Only the worker's own thread changes this reference count; that of [`Worker::shared`] is changed by all workers.
    pub(crate) worker: Arc<Worker>,
    pub(crate) context: Arc<RequestContext>,
    admission: Admission,
    /// Finds the beginning of this request in the ledger.
    ticket: Ticket,
    /// `None` if no provider is called, and after the generation is settled. Boxed: it is large, and is moved twice.
    plan: Option<Box<Plan>>,
    current: Option<Current>,
    /// While the request is hedged or raced: of its two attempts, the one that is not `current`.
    other_attempt: Option<Box<Current>>,
    attempts: SmallVec<AttemptNote, 1>,
    times: Times,
    /// When its reservations were made or renewed.
    renewed: Timestamp,
    /// Bodies that were sent upstream, for clients that debug their requests; empty unless asked for.
    echoes: Vec<Bytes>,
    settled: bool,
    /// Its end, while that waits for a review.
    unrecorded: Option<Box<Unrecorded>>,
    /// What is reserved for the attempt that ended last alone; it is settled together with the request.
    held_by_last: Option<Box<ReservationGuard>>,
    observed: Option<Box<after_delivery::Observed>>,
    passes: Option<Box<capacity_passes::Passes>>,
    /// Set for a line of a batch, until it is charged.
    deferred: Option<Arc<Deferral>>,
    stops: Option<Box<abandoned_billing::Stops>>,
    /// Set while it waits beyond its time.
    listed: Option<Box<Listed>>,
}

/// What a request got when it was let in, and keeps until it is settled.
pub(crate) struct Admission {
    /// Identifies the conversation, whose prompt a provider may have in its cache.
    pub(crate) conversation: Option<u64>,
    /// The client named the conversation.
    pub(crate) session_named: bool,
    /// A class chose the model.
    pub(crate) is_of_class: bool,
    /// Set if the response goes to the cache or through guardrails.
    pub(crate) review: Option<Arc<Review>>,
    pub(crate) prompt_tokens: u32,
    /// When the client stops waiting.
    pub(crate) deadline: Timestamp,
    pub(crate) trace: RequestTrace,
    /// Its place among the requests in flight.
    #[expect(dead_code, reason = "the place is given back when this is dropped")]
    pub(crate) place: InFlight,
    /// What it holds of the client's limits.
    pub(crate) held: ReservationGuard,
    /// The request and its response, if the key opted in to have them stored.
    pub(crate) captured: Option<Box<Captured>>,
}

impl Admission {
    /// Of a request without a conversation, a review or an archive.
    pub(crate) fn plain(deadline: Timestamp, trace: RequestTrace, place: InFlight, held: ReservationGuard) -> Self {
        Self {
            conversation: None,
            session_named: false,
            is_of_class: false,
            review: None,
            prompt_tokens: 0,
            deadline,
            trace,
            place,
            held,
            captured: None,
        }
    }
}

impl Generation {
    pub(crate) fn begin(
        worker: Arc<Worker>,
        mut context: RequestContext,
        plan: Option<Box<Plan>>,
        times: Times,
        admission: Admission,
    ) -> Box<Self> {
        let shared = &worker.shared;
        context.has_level_8 = shared.config.control.is_none() || shared.link.cluster_level.get() >= Some(FeatureLevel::V8);
        if let Some(zone) = context.state.config.defaults.time_zone {
            context.month = LocalMonth::containing(context.arrived.created_ms, zone).to_string();
        }
        let context = Arc::new(context);
        let reservation = admission.held.to_remember().map(Box::new);
        let end_user_budgets = admission.held.end_user_budgets(&worker.shared.spend.ledger, None, context.arrived.created_ms).into();
        let opening = Opening { context: Arc::clone(&context), prompt_tokens: admission.prompt_tokens, reservation, end_user_budgets };
        let ticket = worker.shared.spend.ledger.begin(opening);
        Box::new(Self {
            worker,
            context,
            admission,
            ticket,
            plan,
            current: None,
            other_attempt: None,
            attempts: SmallVec::new(),
            renewed: times.received,
            times,
            echoes: Vec::new(),
            settled: false,
            unrecorded: None,
            held_by_last: None,
            observed: None,
            passes: None,
            deferred: None,
            stops: None,
            listed: None,
        })
    }

    /// When the client stops waiting.
    pub(crate) fn deadline(&self) -> Timestamp {
        self.admission.deadline
    }

    pub(crate) fn conversation(&self) -> Option<u64> {
        self.admission.conversation
    }

    pub(crate) fn trace(&self) -> &RequestTrace {
        &self.admission.trace
    }

    pub(crate) fn now(&self) -> Timestamp {
        Timestamp(self.worker.shared.clock.micros())
    }

    /// The endpoint of the attempt in progress, or of the last one.
    pub(crate) fn target(&self) -> Option<&Target> {
        let plan = self.current.as_ref().map(|current| &current.plan).or_else(|| self.attempts.last().map(|note| &note.plan))?;
        Some(self.context.state.target(plan.endpoint))
    }

    pub(crate) fn stamp(&self, target: &Target) -> Stamp {
        Stamp {
            generation_id: Arc::clone(&self.context.arrived.id),
            model: self.context.unpriced_at(target).and_then(|name| name.new_slug()).map_or_else(|| Arc::clone(&target.model), Arc::from),
            provider: Arc::clone(&target.provider.name),
            created: self.context.arrived.created_ms / 1000,
        }
    }

    pub(crate) fn attempts(&self) -> &[AttemptNote] {
        &self.attempts
    }

    /// The routing decisions so far; `None` when there is no plan.
    pub(crate) fn decision(&self) -> Option<&Decision> {
        self.plan.as_ref().map(|plan| plan.decision())
    }

    /// `None` when no provider is called.
    pub(crate) fn plan(&mut self) -> Option<&mut Plan> {
        self.plan.as_deref_mut()
    }

    /// Takes the reservation away, for other work to settle.
    pub(crate) fn take_reservation(&mut self) -> ReservationGuard {
        std::mem::replace(&mut self.admission.held, ReservationGuard::nothing(&self.worker.shared.spend.quotas))
    }

    /// Keeps the body of an attempt for the client.
    pub(crate) fn echo(&mut self, body: Bytes) {
        self.echoes.push(body);
    }

    /// The bodies that the client wanted to see, one per attempt.
    pub(crate) fn take_echoes(&mut self) -> Vec<Bytes> {
        std::mem::take(&mut self.echoes)
    }

    /// The first byte goes to the client: from here on there is no retry elsewhere. Returns the time of this.
    pub(crate) fn committed(&mut self) -> Timestamp {
        let now = self.now();
        self.times.committed = Some(now);
        now
    }

    /// Fetches what the end of an attempt needs.
    pub(crate) fn prefetch(&self) {
        prefetch(self);
        prefetch(&*self.context);
        if let Some(plan) = &self.plan {
            prefetch(&**plan);
        }
    }

    /// Fetches what each chunk of a stream needs of the context.
    pub(crate) fn prefetch_context(&self) {
        prefetch(&self.context.live);
        prefetch(&self.context.state);
    }

    /// Notes how much of the response went to the client.
    pub(crate) fn delivered(&mut self, facts: &Facts, bytes: &[u8]) {
        // After a crash, the next start charges what was delivered.
        if self.deferred.is_none() {
            self.context.live.delivered(facts);
        }
        if let Some(captured) = &mut self.admission.captured
            && self.context.arrived.api.task() != Task::Speak
        {
            captured.record_response(bytes);
        }
        if self.observed.is_some() && self.context.streamed {
            self.recording().into_iter().for_each(|recording| recording.add_events(bytes));
        }
    }

    pub(crate) fn times(&self) -> &Times {
        &self.times
    }
}

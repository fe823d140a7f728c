//! What a generation keeps for the work that follows its delivery: inspection, experiments, and traces with content. Most have none of it.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use tidegate_ledger::Ending;
use tidegate_quality::{TurnOutcome, Variant};
use tidegate_routing::{AttemptEnd, Intent, Timestamp};
use tidegate_runtime::telemetry::FinishedSpan;
use tidegate_wire::{Facts, FinishReason, ToolCalls};
use tokio::sync::oneshot;

use super::Generation;
use crate::active_config::auth::Account;
use crate::active_config::state::RoutingState;
use crate::context::RequestContext;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::enrollment::Enrollment;
use crate::pipeline::inspection::{Case, Sampled};
use crate::pipeline::recording::Recording;
use crate::pipeline::sampling::Sampling;
use crate::pipeline::trace;
use crate::records::finished::End;
use crate::spend::bill::Bill;
use crate::traffic::quality::SampledStream;
use crate::worker::Worker;

#[derive(Default)]
pub(super) struct Observed {
    recording: Option<Recording>,
    sampling: Sampling,
    _place: Option<SampledStream>,
    part: Option<Box<Part>>,
    /// Set if its span gets the request and the response: the account whose guardrails mask them.
    traced_for: Option<Arc<Account>>,
    /// Its client has left a stream that had fallen silent.
    has_stalled: bool,
}

/// A request's part in an experiment.
pub(crate) enum Part {
    Split(Enrollment),
    /// It would be copied at a higher share.
    Eligible(Enrollment),
    /// It is copied once it has ended.
    Original(Enrollment, StartCopy),
    /// The gateway's own: a copy, or without an enrollment the question to a judge.
    Copy {
        enrollment: Option<Enrollment>,
        on_behalf_of: Arc<Account>,
        ended: oneshot::Sender<Ended>,
    },
}

/// Gets an original that has ended, and whether its response is complete.
type StartCopy = fn(&Arc<Worker>, &Arc<RequestContext>, Enrollment, Ended, bool);

/// How a request of shadow traffic has ended.
pub(crate) struct Ended {
    pub(crate) outcome: TurnOutcome,
    pub(crate) recording: Option<Arc<Recording>>,
    /// It has reached its limit.
    pub(crate) is_cut: bool,
}

impl Part {
    pub(crate) fn is_recorded(&self) -> bool {
        !matches!(self, Self::Split(_) | Self::Eligible(_))
    }

    /// A limit of the client has changed where the request goes. That is no fault of a variant.
    pub(crate) fn skip(&self, worker: &Worker, state: &RoutingState) {
        if let Some(enrollment) = self.enrollment() {
            enrollment.tally(&worker.shared, state, |tally| tally.skipped += 1);
        }
    }

    /// What it means for routing. A candidate serves as it would if it were asked for, and is not passed over for its lower output limit.
    #[cold]
    pub(crate) fn shape(&self, intent: &mut Intent, state: &RoutingState) {
        match self {
            Self::Split(enrollment) if enrollment.assignment.variant == Variant::Candidate => intent.lowers_output = true,
            Self::Split(enrollment) => intent.last_resort = enrollment.experiment(state).tried_endpoints(enrollment.model, state),
            Self::Copy { .. } => intent.is_unobserved = true,
            Self::Eligible(_) | Self::Original(..) => {}
        }
    }

    /// `None` if its response is in no comparison.
    fn enrollment(&self) -> Option<&Enrollment> {
        match self {
            Self::Split(enrollment) | Self::Original(enrollment, _) => Some(enrollment),
            Self::Eligible(_) => None,
            Self::Copy { enrollment, .. } => enrollment.as_ref(),
        }
    }
}

impl Generation {
    /// For a request that is in an experiment or whose content is traced, before its first attempt.
    pub(crate) fn observe(&mut self, input: &Arc<AttemptInput>, part: Option<Box<Part>>, traced_for: Option<Arc<Account>>) {
        let recording = self.context.is_recorded.then(|| Recording::begin(&self.worker.shared, input, true)).flatten();
        self.observed = Some(Box::new(Observed { recording, part, traced_for, ..Observed::default() }));
    }

    /// Whether it is a copy of shadow traffic, or a question to its judge.
    #[inline]
    pub(super) fn is_copy(&self) -> bool {
        self.context.is_internal && self.plan.as_ref().is_some_and(|plan| plan.is_unobserved())
    }

    /// The client leaves a stream whose `last_chunk` came then.
    pub(crate) fn note_leaving(&mut self, last_chunk: Timestamp) {
        if self.observed.is_some() {
            let has_stalled = self.now().since(last_chunk) >= STALL;
            self.observed.iter_mut().for_each(|observed| observed.has_stalled = has_stalled);
        }
    }

    /// See [`Part::skip`].
    #[cold]
    pub(super) fn leave_experiment(&mut self) {
        if let Some(part) = self.observed.as_mut().and_then(|observed| observed.part.take_if(|part| !matches!(**part, Part::Copy { .. }))) {
            part.skip(&self.worker, &self.context.state);
        }
    }

    /// For a response that was sampled, before any of it is delivered.
    pub(crate) fn sample(&mut self, input: &Arc<AttemptInput>, sampling: Sampling) {
        let shared = &self.worker.shared;
        let is_new_stream = self.context.streamed && !self.context.is_recorded;
        let place = is_new_stream.then(|| shared.health.quality.sample_stream(shared.load.in_flight.load(Ordering::Relaxed)));
        if matches!(place, Some(None)) {
            return;
        }
        let observed = self.observed.get_or_insert_default();
        observed.sampling = sampling;
        observed._place = place.flatten();
        if observed.recording.is_none() {
            observed.recording = Recording::begin(shared, input, sampling.wanted.is_some_and(|wanted| wanted.inspection));
        }
    }

    #[inline]
    pub(super) fn recording(&mut self) -> Option<&mut Recording> {
        self.observed.as_mut()?.recording.as_mut()
    }

    /// The whole response is about to be sent.
    #[inline]
    pub(crate) fn keep_body(&mut self, body: &Bytes) {
        self.recording().into_iter().for_each(|recording| recording.set_body(body));
    }

    /// The stream is complete.
    #[inline]
    pub(crate) fn end_stream(&mut self, calls: Option<Box<ToolCalls>>) {
        if let Some(recording) = self.recording() {
            recording.end_stream(calls);
        }
    }

    /// Hands the generation to whoever waits for it. `span` is its own, which is exported here.
    #[cold]
    pub(super) fn conclude(&self, observed: Observed, end: End, facts: &Facts, bill: &Bill, span: Option<FinishedSpan>, now: Timestamp) {
        let Observed { recording, sampling, part, traced_for, has_stalled, .. } = observed;
        let shared = &self.worker.shared;
        let recording = recording.map(Arc::new);
        let enrollment = part.as_deref().and_then(Part::enrollment).cloned();
        let is_complete = end.ending == Ending::Completed;
        if let Some(span) = span {
            match recording.clone().zip(traced_for).zip(shared.health.quality.inspections.try_reserve().ok()) {
                Some(((recording, account), place)) => {
                    let shared = Arc::clone(shared);
                    let finish_reason = is_complete.then(|| facts.finish_reason.map_or("stop", |reason| reason.as_str()));
                    place.send(Box::new(move || trace::export_with_content(&shared, span, &account, &recording, finish_reason)));
                }
                None => shared.telemetry.record(span),
            }
        }
        let is_judge = self.context.is_internal && enrollment.is_none();
        if let Some(recording) = recording.clone().filter(|_| is_complete && sampling.is_any() && !is_judge)
            && let Some(sampled) = self.sampled(sampling, bill, now)
        {
            let case = Case {
                shared: Arc::clone(shared),
                context: Arc::clone(&self.context),
                recording,
                facts: facts.clone(),
                sampled,
                enrollment: enrollment.clone(),
            };
            // What finds no room is not inspected.
            let _ = shared.health.quality.inspections.try_send(Box::new(move || case.inspect()));
        }
        // A hit of the response cache says nothing about a model.
        let Some(part) = part.filter(|_| self.plan.is_some()) else { return };
        let state = &self.context.state;
        let mut outcome = self.outcome(enrollment.as_ref(), end, facts, bill, now);
        outcome.is_error |= has_stalled;
        let ended = Ended { outcome, recording, is_cut: facts.finish_reason == Some(FinishReason::Length) };
        if let Part::Eligible(enrollment) | Part::Original(enrollment, _) = &*part {
            enrollment.tally(shared, state, |tally| {
                tally.eligible += 1;
                tally.eligible_cost += ended.outcome.cost;
            });
        }
        let was_at_candidate = |enrollment: &Enrollment| {
            let tried = enrollment.experiment(state).tried_endpoints(enrollment.model, state);
            self.attempts.last().is_some_and(|last| tried.contains(&last.plan.endpoint))
        };
        match *part {
            Part::Split(enrollment) => enrollment.tally(shared, state, |tally| tally.add(enrollment.assignment, ended.outcome)),
            Part::Eligible(_) => {}
            Part::Original(enrollment, _) if was_at_candidate(&enrollment) => enrollment.tally(shared, state, |tally| tally.skipped += 1),
            Part::Original(..) if end.ending == Ending::Cancelled => {}
            Part::Original(enrollment, start_copy) => start_copy(&self.worker, &self.context, enrollment, ended, is_complete),
            // Dropping the sender says that nothing was served for want of room, which is no error of the candidate.
            Part::Copy { .. } if self.attempts.last().is_none_or(|last| had_no_room(last.end)) => {}
            // The receiver is gone if the edge stops.
            Part::Copy { ended: waiting, .. } => drop(waiting.send(ended)),
        }
    }

    fn sampled(&self, sampling: Sampling, bill: &Bill, ended: Timestamp) -> Option<Sampled> {
        let last = self.attempts.last()?;
        let plan = self.plan.as_ref()?;
        Some(Sampled {
            sampling,
            attempt: last.plan,
            is_pinned: plan.is_pinned_to(&self.context.state.snapshot, last.plan.endpoint),
            is_comparable: plan.is_comparable(),
            has_format: !last.changes.iter().flatten().any(|change| change.field.contains("format")),
            is_estimated: bill.estimated,
            cost: bill.charge.total.approximate_usd(),
            sent: last.sent,
            ended,
        })
    }

    fn outcome(&self, enrollment: Option<&Enrollment>, end: End, facts: &Facts, bill: &Bill, now: Timestamp) -> TurnOutcome {
        let state = &self.context.state;
        let served_at = self.attempts.last().map(|note| note.plan.endpoint);
        let is_fallback = enrollment.zip(served_at).is_some_and(|(enrollment, endpoint)| !enrollment.is_own(endpoint, state));
        let is_withheld = facts.has_refusal || matches!(facts.finish_reason, Some(FinishReason::ContentFilter | FinishReason::Error));
        // A client that leaves before anything has come has a reason.
        let has_failed =
            if end.ending == Ending::Cancelled { self.times.first_response_at.is_none() } else { end.ending != Ending::Completed };
        let since_sent = |at: Option<Timestamp>| -> Option<Duration> { Some(at? - self.times.sent?) };
        TurnOutcome {
            cost: bill.charge.total.approximate_usd(),
            is_error: has_failed || is_fallback || is_withheld,
            latency: since_sent((end.ending == Ending::Completed).then_some(now)),
            first_token: since_sent(self.times.first_response_at.filter(|_| self.context.streamed)),
        }
    }
}

fn had_no_room(end: AttemptEnd) -> bool {
    matches!(end, AttemptEnd::RateLimited | AttemptEnd::OverLimit)
}

/// Few people who stop a response happen to do so in a pause of this length.
const STALL: Duration = Duration::from_secs(2);

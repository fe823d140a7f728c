//! One span for each traced change that an edge gets, from its sending to the edge's acknowledgement.
//!
//! The control node records them, so an edge needs no collector, and the span has one clock.

use tidegate_proto::v1::{Ack, RolloutStage};
use tidegate_runtime::telemetry::{self, CHANGES};
use tracing::Span;

use crate::log::published::{MOST_TRACED, Published, TracedChange};
use crate::log::state::{Rollouts, State};
use crate::sync::publisher::Introduction;

/// Of one stream.
pub(super) struct ChangeSpans {
    /// The newest index that the edge was sent.
    sent: u64,
    /// What a rollout has not given to this edge yet.
    held_back: Vec<TracedChange>,
    open: Vec<OpenSpan>,
}

struct OpenSpan {
    /// The index with which the change was sent. In a staged rollout, it is above the revision.
    index: u64,
    is_compiled: bool,
    span: Span,
}

impl ChangeSpans {
    /// `resumes` is 0 for an edge that begins with a snapshot. It gets no spans for what is history.
    pub(super) fn new(resumes: u64, published: &Published, edge: &str) -> Self {
        let state = published.load();
        let sent = if resumes == 0 { state.applied() } else { resumes };
        let mut held_back = published.traced_after(0);
        held_back.retain(|change| change.revision <= sent && delivery(&state, change.revision, edge) == Delivery::Later);
        Self { sent, held_back, open: Vec::new() }
    }

    /// The edge was sent all that `state` has for it.
    pub(super) fn sent(&mut self, state: &State, published: &Published, edge: &Introduction) {
        let index = state.applied();
        let new = published.traced_after(self.sent).into_iter().filter(|change| change.revision <= index);
        for change in std::mem::take(&mut self.held_back).into_iter().chain(new) {
            match delivery(state, change.revision, &edge.edge) {
                Delivery::Now if self.open.len() < MOST_TRACED => {
                    self.open.push(OpenSpan { index, is_compiled: change.is_compiled, span: span_of(change, edge) })
                }
                Delivery::Later => self.held_back.push(change),
                Delivery::Now | Delivery::Never => {}
            }
        }
        self.sent = self.sent.max(index);
    }

    pub(super) fn acknowledged(&mut self, ack: Ack) {
        self.open.retain(|open| open.index > if open.is_compiled { ack.applied } else { ack.received });
    }

    pub(super) fn rejected(&mut self, index: u64) {
        self.open.extract_if(.., |open| open.is_compiled && open.index <= index).for_each(|open| telemetry::fail(&open.span, "rejected"));
    }
}

impl Drop for ChangeSpans {
    fn drop(&mut self) {
        self.open.iter().for_each(|open| telemetry::fail(&open.span, "disconnected"));
    }
}

#[derive(PartialEq)]
enum Delivery {
    Now,
    Later,
    Never,
}

fn delivery(state: &State, revision: u64, edge: &str) -> Delivery {
    let mut rollouts = state.rollouts().iter().skip_while(|rollout| rollout.revision != revision);
    // The changes of a superseded rollout go on in the next one.
    match rollouts.find(|rollout| rollout.stage() != RolloutStage::Superseded) {
        Some(rollout) if rollout.stage() == RolloutStage::Reverted => Delivery::Never,
        Some(rollout) if !Rollouts::reaches(rollout, edge) => Delivery::Later,
        Some(_) | None => Delivery::Now,
    }
}

fn span_of(change: TracedChange, edge: &Introduction) -> Span {
    let span = tracing::info_span!(
        target: CHANGES,
        "apply on edge",
        tidegate.edge = edge.edge,
        tidegate.edge.region = edge.region,
        tidegate.revision = change.revision.cast_signed(),
    );
    change.parent.adopt(&span);
    span
}

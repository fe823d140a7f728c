//! Tasks of the leader. They run on every node and act only where leadership is valid: a quorum has acknowledged this node lately. Each
//! effect is a proposal that names the term it was decided in, so a leader that has been replaced cannot act.

mod expiry;
mod rollout;
#[cfg(test)]
mod tests;

use std::time::Duration;

use tidegate_consensus::{Role, Status};
use tidegate_proto::v1::{Command, PutMember, RejectionCode, command};
use tidegate_runtime::{Clock, Tasks};

pub use rollout::{BAKE, EdgeView, Outcomes, Step, step};

use crate::log::proposer::{Proposer, SubmitError};
use crate::log::published::Published;
use crate::log::state::State;
use crate::sync::edges::Edges;

/// Time between two looks at what is to be done.
const TICK: Duration = Duration::from_secs(1);

/// What the tasks work with.
#[derive(Clone)]
pub struct LeaderParts {
    /// How effects get agreed on.
    pub proposer: Proposer,
    /// The agreed state.
    pub published: Published,
    /// Edges of all nodes.
    pub edges: Edges,
    /// This node's clock; stages and expiries are measured by the leader's.
    pub clock: Clock,
    /// How long a stage of a rollout lasts.
    pub bake: Duration,
}

/// Starts the tasks; they end with the stop of `tasks`.
pub fn start(parts: LeaderParts, tasks: &Tasks) {
    let shutdown = tasks.shutdown().clone();
    tasks.spawn("leader", async move {
        let mut expiries = expiry::Schedule::default();
        loop {
            // Cancel-safe: nothing is lost with a dropped sleep.
            tokio::select! {
                () = shutdown.requested() => return,
                () = parts.clock.tick(TICK) => {}
            }
            let status = parts.proposer.agreement().status();
            if !leads(&status) {
                continue;
            }
            let state = parts.published.load();
            let now_ms = parts.clock.unix_millis();
            expiries.follow(&state);
            if let Some(body) = expiries.due(&state, now_ms) {
                parts.act(&status, "expiry", "its time has passed", body).await;
            }
            parts.roll_out(&status, &state, now_ms).await;
        }
    });
}

/// Whether this node may act as the leader.
pub(crate) fn leads(status: &Status) -> bool {
    status.role == Role::Leader && status.hears_leader() && status.rejecting.is_none()
}

impl LeaderParts {
    async fn roll_out(&self, status: &Status, state: &State, now_ms: u64) {
        let Some(rollout) = state.rollouts().running() else { return };
        let gathered = self.edges.everywhere().await;
        let edges: Vec<EdgeView> = gathered.edges.iter().map(EdgeView::from).collect();
        if let Step::Do(body, reason) = step(rollout, &edges, now_ms, self.bake) {
            tracing::info!(rollout = rollout.revision, stage = rollout.stage().as_str_name(), %reason, "staged rollout");
            // Before the rollout itself: when this leader is lost between the two commands, the rollout is still there, and the next leader takes it
            // back.
            if matches!(body, command::Body::RevertRollout(_))
                && let Some(owners) = state.owners_before(rollout)
                && let Acted::NotYet = self.act(status, "rollout", &reason, command::Body::Change(owners)).await
            {
                return;
            }
            self.act(status, "rollout", &reason, body).await;
        }
    }

    async fn act(&self, status: &Status, task: &str, reason: &str, body: command::Body) -> Acted {
        let command = Command {
            actor: format!("system/{task}"),
            reason: reason.to_owned(),
            term: status.term,
            body: Some(body),
            ..Command::default()
        };
        // What fails now is tried again with the next tick.
        match self.proposer.submit(command).await {
            Ok(_) => Acted::Done,
            Err(error) => {
                tracing::debug!(%error, task, "a task of the leader did not get its way");
                match error {
                    SubmitError::Rejected(rejected) if rejected.code() != RejectionCode::Conflict => Acted::Rejected,
                    _ => Acted::NotYet,
                }
            }
        }
    }
}

/// What became of an effect.
enum Acted {
    Done,
    /// Rejected for good: trying again gives the same response.
    Rejected,
    NotYet,
}

/// Writes the addresses of this node to the state whenever they have changed. Runs on every node; ends with the stop of `tasks`.
pub fn introduce(proposer: Proposer, published: Published, member: tidegate_proto::v1::MemberMeta, tasks: &Tasks) {
    let shutdown = tasks.shutdown().clone();
    tasks.spawn("introduce", async move {
        loop {
            let status = proposer.agreement().status();
            let state = published.load();
            let mut member = tidegate_proto::v1::MemberMeta { node_id: status.node_id, ..member.clone() };
            if state.feature_level() < tidegate_proto::FeatureLevel::V8 {
                member.data_directory.clear();
            }
            let known = state.members_meta().get(&status.node_id) == Some(&member);
            drop(state);
            if status.node_id != 0 && status.leader.is_some() && !known {
                let command = Command {
                    actor: "system/introduce".to_owned(),
                    reason: "how to reach it".to_owned(),
                    body: Some(command::Body::PutMember(PutMember { member: Some(member) })),
                    ..Command::default()
                };
                if let Err(error) = proposer.submit(command).await {
                    tracing::debug!(%error, "this node could not introduce itself");
                }
            }
            // Cancel-safe: nothing is lost with a dropped sleep.
            tokio::select! {
                () = shutdown.requested() => return,
                () = tokio::time::sleep(if known { INTRODUCE_EVERY } else { INTRODUCE_AGAIN }) => {}
            }
        }
    });
}

/// Addresses change with restarts only.
const INTRODUCE_EVERY: Duration = Duration::from_secs(5);
/// Until it is known, so that the first backup names its data directory.
const INTRODUCE_AGAIN: Duration = Duration::from_millis(500);

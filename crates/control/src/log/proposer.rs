//! Proposes a command from any node, and waits until it is committed.
//!
//! The leader stamps the time. A node that does not lead passes the command on; while nobody leads, or the outcome is not known, it tries
//! again under the same request id, which makes that safe. Every command passes through here on its way to the log, so this is where it is held to
//! the cluster's feature level, and held back while a migration runs.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use thiserror::Error;
use tidegate_consensus::{LARGEST_PAYLOAD, Member, ProposeError, Role, Status};
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{Applied, Command, Committed, NotLeading, Outdated, Proposed, Rejected, Reply, command, proposed, reply};
use tidegate_runtime::telemetry::{self, CHANGES, TraceContext};
use tidegate_runtime::{BoxFuture, Clock};
use tokio::time::{Instant, timeout_at};
use tracing::Span;

use crate::log::agreement::Agreement;
use crate::log::packing::{self, TooLarge};
use crate::log::priority;
use crate::log::published::Published;
use crate::log::relay::Peers;

/// A command is tried again for at least this long, and for two elections if that is longer.
const TIMEOUT: Duration = Duration::from_secs(10);
/// A leader gets at least this long to respond to a relayed command, also if it has been replaced meanwhile.
const RELAY_GRACE: Duration = Duration::from_secs(5);
/// Longest time that this node waits to have applied what the leader has.
const CATCH_UP: Duration = Duration::from_secs(2);
/// Pause before a command is tried again while nothing changed.
const PAUSE: Duration = Duration::from_millis(100);

/// The way out when something needs a higher feature level.
pub(crate) const FINALIZE_HELP: &str =
    "upgrade every control node and edge, then run `tidegate control finalize` (docs/operate/upgrades.md)";

/// The actor of migrations and of automatic finalization.
pub(crate) const UPGRADE_ACTOR: &str = "system/upgrade";
const NOT_MIGRATED: &str = "the cluster's data is not migrated yet: see the log of the leader";

/// Why a command did not take effect, or may not have.
#[derive(Debug, Error)]
pub enum SubmitError {
    /// The state rejected it.
    #[error("{}", .0.message)]
    Rejected(Rejected),
    /// Nobody leads, or the leader cannot be reached; nothing was done.
    #[error("no control node leads: {0}")]
    NoLeader(String),
    /// It may have taken effect. Asking again under the same request id tells.
    #[error("the outcome is not known yet: {0}")]
    Unknown(String),
    /// This node takes no commands.
    #[error("this node takes no commands: {0}")]
    Stopped(String),
    /// This node is no member of its cluster any more.
    #[error(
        "this control node was removed from cluster `{0}`: ask another one. Stop its process, or let it in again with \
         `tidegate control join`"
    )]
    Removed(String),
    /// One entry of the log cannot hold it.
    #[error(
        "the change has {bytes} bytes when it is compressed, and one revision can have {most}; nothing was changed: declare it in \
         parts, each without `--prune`, as what a part does not name stays", most = LARGEST_PAYLOAD
    )]
    TooLarge {
        /// How many bytes the command has.
        bytes: usize,
    },
    /// The leader is older than this node and would have lost a part of it; nothing was done.
    #[error(
        "the leader, control node `{}` of version {}, does not know all that this command says, and nothing was done: upgrade it, or \
         `tidegate control transfer-leader` to a node of this version", .0.node, .0.build
    )]
    Outdated(Outdated),
    /// The cluster's feature level does not allow the command; nothing was done.
    #[error("this change needs feature level {needed}, and the cluster is at level {current}: {}", FINALIZE_HELP)]
    FeatureLevel {
        /// The level that the command needs.
        needed: FeatureLevel,
        /// The cluster's level.
        current: FeatureLevel,
    },
}

/// Clones share everything.
#[derive(Clone)]
pub struct Proposer {
    agreement: Agreement,
    published: Published,
    peers: Arc<Peers>,
    clock: Clock,
}

impl Proposer {
    /// A proposer for this node.
    pub fn new(agreement: Agreement, published: Published, peers: Arc<Peers>, clock: Clock) -> Proposer {
        Proposer { agreement, published, peers, clock }
    }

    /// What orders the commands.
    pub fn agreement(&self) -> &Agreement {
        &self.agreement
    }

    /// Gets a command agreed on. When it returns, this node has applied it, unless it lags behind for longer than two seconds.
    ///
    /// # Errors
    /// See [`SubmitError`]; a command without a request id that met `Unknown` must not be tried again.
    pub fn submit(&self, command: Command) -> BoxFuture<'_, Result<Applied, SubmitError>> {
        Box::pin(async move {
            if TraceContext::of_span(&Span::current()).is_none() {
                return self.commit(command).await;
            }
            let span = tracing::info_span!(target: CHANGES, "raft commit", tidegate.revision = tracing::field::Empty);
            let traceparent = TraceContext::of_span(&span).map(|context| context.to_string()).unwrap_or_default();
            let outcome = self.commit(Command { traceparent, ..command }).await;
            match &outcome {
                Ok(applied) => {
                    span.record("tidegate.revision", applied.revision.cast_signed());
                }
                Err(SubmitError::Rejected(_)) => telemetry::fail(&span, "rejected"),
                Err(SubmitError::Unknown(_)) => telemetry::fail(&span, "outcome_unknown"),
                Err(_) => telemetry::fail(&span, "not_committed"),
            }
            outcome
        })
    }

    async fn commit(&self, command: Command) -> Result<Applied, SubmitError> {
        let command = packing::pack(command).map_err(|TooLarge { bytes }| SubmitError::TooLarge { bytes })?;
        // Also before it is relayed, so that the client gets this error with its code.
        self.check_feature_level(&command)?;
        let deadline = Instant::now() + TIMEOUT.max(self.agreement.status().timing.leader_wait());
        let mut status = self.agreement.watch_status();
        let repeatable = !command.request_id.is_empty();
        let mut unknown = false;
        loop {
            // A status that changes while we ask is seen below.
            status.mark_unchanged();
            let last = match self.once(command.clone()).await {
                ProposalOutcome::Done(index, reply) => return self.finish(index, reply).await,
                // The earlier attempt may still take effect, as when it waits for room on the disk.
                ProposalOutcome::Stopped(why) if unknown => return Err(SubmitError::Unknown(why)),
                ProposalOutcome::Stopped(why) => return Err(SubmitError::Stopped(why)),
                ProposalOutcome::Removed(cluster) => return Err(SubmitError::Removed(cluster)),
                ProposalOutcome::Outdated(node) => return Err(SubmitError::Outdated(node)),
                ProposalOutcome::Unknown(why) if !repeatable => return Err(SubmitError::Unknown(why)),
                ProposalOutcome::Unknown(why) => {
                    unknown = true;
                    why
                }
                ProposalOutcome::NoLeader(why) => why,
            };
            if Instant::now() + PAUSE >= deadline {
                return Err(if unknown { SubmitError::Unknown(last) } else { SubmitError::NoLeader(last) });
            }
            // The pause also bounds how often a node that no longer leads is asked. A closed channel ends in `Stopped` above.
            tokio::time::sleep(PAUSE).await;
            if self.agreement.status().leader.is_none() {
                let _ = timeout_at(deadline, status.changed()).await;
            }
        }
    }

    async fn finish(&self, index: u64, reply: Reply) -> Result<Applied, SubmitError> {
        let mut status = self.agreement.watch_status();
        // Both waits are cancel-safe: they are for states that last. A node that stops applies nothing more, and must not keep its caller waiting.
        tokio::select! {
            waited = tokio::time::timeout(CATCH_UP, self.published.reached(index)) => if waited.is_err() {
                tracing::debug!(index, "this node has not applied what the leader has");
            },
            _ = status.wait_for(|status| matches!(status.role, Role::Removed | Role::Stopped)) => {}
        }
        match reply.outcome {
            Some(reply::Outcome::Applied(applied)) => Ok(applied),
            Some(reply::Outcome::Rejected(rejected)) => Err(SubmitError::Rejected(rejected)),
            None => Err(SubmitError::Unknown("the state machine's response is empty".to_owned())),
        }
    }

    async fn once(&self, command: Command) -> ProposalOutcome {
        let status = self.agreement.status();
        if status.role == Role::Removed {
            return ProposalOutcome::Removed(status.cluster_id);
        }
        if status.role == Role::Leader || status.leader == Some(status.node_id) {
            match self.here(command.clone()).await {
                Here::Done(committed) => return ProposalOutcome::Done(committed.index, committed.reply.unwrap_or_default()),
                Here::NotLeader(Some(leader)) => return self.there(&leader.instance.address, command).await,
                Here::NotLeader(None) => return ProposalOutcome::NoLeader("this node has just lost the lead".to_owned()),
                Here::NotMigrated => return ProposalOutcome::NoLeader(NOT_MIGRATED.to_owned()),
                Here::Unknown => {
                    let why = self.agreement.status().rejecting.unwrap_or_else(|| "the leader changed".to_owned());
                    return ProposalOutcome::Unknown(why);
                }
                Here::Rejected(why) | Here::Stopped(why) => return ProposalOutcome::Stopped(why),
            }
        }
        match status.leader_member() {
            Some(leader) => self.there(&leader.instance.address, command).await,
            None if status.cluster_id.is_empty() => {
                ProposalOutcome::Stopped("it belongs to no cluster yet: `tidegate control init` or `join`".to_owned())
            }
            None => ProposalOutcome::NoLeader("no leader is known; an election may be on its way".to_owned()),
        }
    }

    async fn there(&self, address: &str, command: Command) -> ProposalOutcome {
        // Dropping the call leaves its outcome unknown, which is what is reported then.
        let response = tokio::select! {
            response = self.peers.propose(address, command) => response,
            () = self.leader_is_lost() => Err(tonic::Status::deadline_exceeded("no response in time")),
        };
        let outcome = match response {
            Ok(proposed) => proposed.outcome,
            Err(status) if status.code() == tonic::Code::Unavailable => {
                return ProposalOutcome::NoLeader(format!("the leader at {address} cannot be reached: {}", status.message()));
            }
            Err(status) => return ProposalOutcome::Unknown(format!("the leader at {address} did not respond: {}", status.message())),
        };
        match outcome {
            Some(proposed::Outcome::Committed(committed)) => ProposalOutcome::Done(committed.index, committed.reply.unwrap_or_default()),
            Some(proposed::Outcome::NotLeading(_)) => ProposalOutcome::NoLeader(format!("{address} does not lead any more")),
            Some(proposed::Outcome::Rejected(why)) => ProposalOutcome::Stopped(why),
            Some(proposed::Outcome::Unknown(why)) => ProposalOutcome::Unknown(why),
            Some(proposed::Outcome::Outdated(node)) => ProposalOutcome::Outdated(node),
            None => ProposalOutcome::Unknown(format!("{address} returned something that this version does not know")),
        }
    }

    /// Completes when this node no longer hears the leader of the present term. Until then, a relayed command is on its way.
    async fn leader_is_lost(&self) {
        let term = self.agreement.status().term;
        tokio::time::sleep(RELAY_GRACE).await;
        let hears_it = |status: Status| status.term == term && status.hears_leader();
        while hears_it(self.agreement.status()) {
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Proposes on this node or not at all.
    ///
    /// # Errors
    /// As [`Proposer::submit`], but at once.
    pub async fn here_only(&self, command: Command) -> Result<(), SubmitError> {
        match self.here(command).await {
            Here::Done(Committed { reply: Some(Reply { outcome: Some(reply::Outcome::Rejected(rejected)) }), .. }) => {
                Err(SubmitError::Rejected(rejected))
            }
            Here::Done(_) => Ok(()),
            Here::NotLeader(_) => Err(SubmitError::NoLeader("this node does not lead".to_owned())),
            Here::NotMigrated => Err(SubmitError::NoLeader(NOT_MIGRATED.to_owned())),
            Here::Unknown => Err(SubmitError::Unknown("the leader changed".to_owned())),
            Here::Rejected(why) | Here::Stopped(why) => Err(SubmitError::Stopped(why)),
        }
    }

    /// Proposes on this node, for another node that believes this one to be the leader.
    pub(crate) async fn for_peer(&self, command: Command) -> Proposed {
        let outcome = match self.here(command).await {
            Here::Done(committed) => proposed::Outcome::Committed(committed),
            Here::NotLeader(leader) => {
                let leader_address = leader.map(|leader| leader.instance.address).unwrap_or_default();
                proposed::Outcome::NotLeading(NotLeading { leader_address })
            }
            // The other node asks again.
            Here::NotMigrated => proposed::Outcome::NotLeading(NotLeading::default()),
            Here::Unknown => proposed::Outcome::Unknown("the leader changed".to_owned()),
            Here::Rejected(why) | Here::Stopped(why) => proposed::Outcome::Rejected(why),
        };
        Proposed { outcome: Some(outcome) }
    }

    fn check_feature_level(&self, command: &Command) -> Result<(), SubmitError> {
        // A node that has just joined does not have the level yet.
        let current = self.published.load().feature_level().max(FeatureLevel::OLDEST);
        let needed = command.required_level();
        let raises_level = matches!(command.body, Some(command::Body::SetFeatureLevel(_)));
        if needed > current && !raises_level { Err(SubmitError::FeatureLevel { needed, current }) } else { Ok(()) }
    }

    async fn here(&self, mut command: Command) -> Here {
        if let Err(error) = self.check_feature_level(&command) {
            return Here::Rejected(error.to_string());
        }
        // A note changes nothing that a migration reads, and the one of a restore must not be lost.
        let may_precede_migration = command.actor == UPGRADE_ACTOR || matches!(command.body, Some(command::Body::Note(_)));
        if !self.published.load().is_migrated() && !may_precede_migration {
            return Here::NotMigrated;
        }
        command.leader_time_ms = self.clock.unix_millis();
        match self.agreement.propose_as(priority::of(&command), command.encode_to_vec().into()).await {
            Ok(committed) => match Reply::decode(committed.response) {
                Ok(reply) => Here::Done(Committed { index: committed.index, term: committed.term, reply: Some(reply) }),
                Err(_) => Here::Unknown,
            },
            Err(ProposeError::NotLeader { leader }) => Here::NotLeader(leader),
            Err(ProposeError::Unknown) => Here::Unknown,
            Err(ProposeError::Rejected(why)) => Here::Rejected(why),
            // Commands of people were packed before, and commands of the leader's own tasks are small.
            Err(error @ ProposeError::TooLarge { .. }) => Here::Rejected(error.to_string()),
            Err(ProposeError::Stopped(why)) => Here::Stopped(why),
        }
    }
}

enum Here {
    Done(Committed),
    NotLeader(Option<Member>),
    NotMigrated,
    Unknown,
    Rejected(String),
    Stopped(String),
}

enum ProposalOutcome {
    Done(u64, Reply),
    NoLeader(String),
    Unknown(String),
    Stopped(String),
    Removed(String),
    Outdated(Outdated),
}

//! One node's usage store at run time: group commits, acknowledgements, and whether its totals can be trusted.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use prometheus::Registry;
use thiserror::Error;
use tidegate_consensus::{MemberStatus, Room};
use tidegate_ledger::{Retention, RetentionClock};
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{UsageBatch, UsageErasure, UsageLogPosition, UsageRows};
use tidegate_runtime::{Clock, Shutdown};
use tokio::sync::{Notify, Semaphore, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::metrics::UsageMetrics;
use super::progress;
use super::store::{Store, Upkeep};
use crate::log::agreement::Agreement;
use crate::log::proposer::Proposer;
use crate::log::published::Published;
use crate::log::relay::Peers;
use tidegate_spec::process::control_node::UsageSettings;
use tidegate_spec::process::retention;

/// How much usage a control node keeps.
#[derive(Debug, Clone, Copy)]
pub struct UsageConfig {
    /// Above this size the oldest hours are deleted, then the oldest days.
    pub max_bytes: u64,
    /// How long hours and days are kept otherwise.
    pub retention: Retention,
    /// Rows that take this much memory are flushed before their time.
    pub buffer_bytes: u64,
}

impl Default for UsageConfig {
    fn default() -> Self {
        Self::from(&UsageSettings::default())
    }
}

impl From<&UsageSettings> for UsageConfig {
    fn from(settings: &UsageSettings) -> Self {
        let UsageSettings { max_bytes, buffer_bytes, keep_hours, keep_days, .. } = *settings;
        Self { max_bytes, retention: retention(keep_hours, keep_days), buffer_bytes }
    }
}

/// What the usage store works with.
pub struct UsageParts {
    /// Its limits.
    pub config: UsageConfig,
    /// Its folder, which is made once this node is in a cluster.
    pub directory: PathBuf,
    /// The region of this node.
    pub region: String,
    /// Says who the other nodes are.
    pub agreement: Agreement,
    /// Puts the claims of budget alerts into the log.
    pub proposer: Proposer,
    /// The agreed state.
    pub published: Published,
    /// Connections to the other nodes.
    pub peers: Arc<Peers>,
    /// The node's clock.
    pub clock: Clock,
}

/// Why usage cannot be read or stored.
#[derive(Debug, Clone, Error)]
pub enum UsageError {
    /// The node is new, or cut off from the others.
    #[error("this control node has not caught up with the usage totals of the others")]
    Behind,
    /// The batches are on this node alone.
    #[error("no second control node has stored the usage yet")]
    NotReplicated,
    /// The store takes nothing.
    #[error("the usage store is full: raise `usage.max_bytes`, or enlarge the volume")]
    Full,
    /// A report would have too many rows.
    #[error("{0}")]
    TooLarge(String),
    /// The disk failed.
    #[error("the usage store failed: {0}")]
    Storage(String),
}

/// The usage store of one node. Clones share everything.
#[derive(Clone)]
pub struct MeshUsage(pub(super) Arc<Inner>);

pub(super) struct Inner {
    pub(super) parts: UsageParts,
    pub(super) store: Store,
    pub(super) metrics: UsageMetrics,
    /// Batches that wait for the next commit. Each caller waits for its own, which bounds the list.
    waiting: Mutex<Vec<(Vec<UsageBatch>, Committed)>>,
    arrived: Notify,
    /// Changes with each commit.
    pub(super) commits: watch::Sender<()>,
    /// How much of this node's log each other node has on disk, by node id.
    copied: watch::Sender<HashMap<u64, UsageLogPosition>>,
    /// When this node last had everything of a node whose store is seeded.
    pub(super) caught_up: Mutex<Option<Instant>>,
    /// Reports and lookups take turns separately, so that a long report does not delay `GET /key`.
    pub(super) reports: Semaphore,
    pub(super) lookups: Semaphore,
    /// Without a bound, every edge that reports at once would get a thread, and each thread keeps memory.
    pub(super) validations: Semaphore,
    pub(super) stopping: Shutdown,
    /// What the last round of the upkeep has found.
    problem: Mutex<Option<UsageError>>,
}

type Committed = oneshot::Sender<Result<UsageLogPosition, UsageError>>;

impl MeshUsage {
    /// A store without its tasks; see [`MeshUsage::start`].
    ///
    /// # Errors
    /// A metric of these names exists in the registry.
    pub fn new(parts: UsageParts, registry: &Registry) -> prometheus::Result<Self> {
        Ok(Self(Arc::new(Inner {
            store: Store::new(parts.directory.clone(), parts.config.buffer_bytes),
            parts,
            metrics: UsageMetrics::register(registry)?,
            waiting: Mutex::default(),
            arrived: Notify::new(),
            commits: watch::Sender::new(()),
            copied: watch::Sender::default(),
            caught_up: Mutex::default(),
            reports: Semaphore::new(REPORTS_AT_ONCE),
            lookups: Semaphore::new(LOOKUPS_AT_ONCE),
            validations: Semaphore::new(VALIDATIONS_AT_ONCE),
            stopping: Shutdown::new(),
            problem: Mutex::default(),
        })))
    }

    /// The region of this node.
    pub(crate) fn region(&self) -> &str {
        &self.0.parts.region
    }

    /// Why this node stores no usage; `None` while it does.
    pub(crate) fn problem(&self) -> Option<UsageError> {
        self.0.problem.lock().clone()
    }

    /// Runs a report on a store that has had all of the cluster's usage. It may be behind now.
    pub(crate) async fn report<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> Result<T, UsageError> {
        let _turn = self.0.reports.acquire().await;
        self.require_seeded().await?;
        self.blocking(read).await
    }

    /// As [`MeshUsage::report`], for a few rows that requests wait for.
    pub(crate) async fn look_up<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> Result<T, UsageError> {
        let _turn = self.0.lookups.acquire().await;
        self.require_seeded().await?;
        self.blocking(read).await
    }

    /// Deletes the totals of end users, on all nodes.
    pub(crate) async fn erase(&self, erasures: Vec<UsageErasure>) -> Result<(), UsageError> {
        let source = Bytes::copy_from_slice(&fastrand::u128(..).to_be_bytes());
        let rows = UsageRows { erasures, ..UsageRows::default() }.pack()?;
        self.replicate(vec![UsageBatch { source, sequence: 1, rows, ..UsageBatch::default() }]).await
    }

    /// Stores batches, and waits until a second node has them too, if there is one.
    pub(super) async fn replicate(&self, batches: Vec<UsageBatch>) -> Result<(), UsageError> {
        let stored = self.commit(batches).await?;
        if self.is_alone() {
            return Ok(());
        }
        let mut copied = self.0.copied.subscribe();
        let has_it = |all: &HashMap<_, UsageLogPosition>| all.values().any(|at| at.epoch == stored.epoch && at.index >= stored.index);
        // Both branches only wait.
        tokio::select! {
            is_copied = async { matches!(timeout(REPLICATED_WITHIN, copied.wait_for(has_it)).await, Ok(Ok(_))) } => {
                if is_copied { Ok(()) } else { Err(UsageError::NotReplicated) }
            }
            () = self.0.stopping.requested() => Err(UsageError::NotReplicated),
        }
    }

    /// Stores batches on this node, and returns a position of its log that includes them.
    pub(super) async fn commit(&self, batches: Vec<UsageBatch>) -> Result<UsageLogPosition, UsageError> {
        self.require_state()?;
        let (committed, outcome) = oneshot::channel();
        self.0.waiting.lock().push((batches, committed));
        self.0.arrived.notify_one();
        // Both branches only wait. A commit that ends later does no harm, because the batches are sent again.
        tokio::select! {
            outcome = outcome => outcome.unwrap_or(Err(UsageError::NotReplicated)),
            () = self.0.stopping.requested() => Err(UsageError::NotReplicated),
        }
    }

    /// Another node has this node's log up to `position` on disk.
    pub(super) fn copied_by(&self, node_id: u64, position: UsageLogPosition) {
        self.0.copied.send_if_modified(|all| all.insert(node_id, position) != Some(position));
    }

    /// The other members of the cluster.
    pub(super) fn others(&self) -> Vec<MemberStatus> {
        let status = self.0.parts.agreement.status();
        status.members.into_iter().filter(|member| member.id != status.node_id).collect()
    }

    fn is_alone(&self) -> bool {
        let status = self.0.parts.agreement.status();
        matches!(status.members.as_slice(), [only] if only.id == status.node_id)
    }

    /// The store stays closed until this node is in a cluster, because a restore may still replace it.
    pub(super) fn require_state(&self) -> Result<(), UsageError> {
        if self.0.parts.published.load().applied() > 0 { Ok(()) } else { Err(UsageError::Behind) }
    }

    pub(super) async fn require_seeded(&self) -> Result<(), UsageError> {
        let is_alone = self.is_alone();
        let is_seeded = self.blocking(move |store| if is_alone { store.seed().map(|()| true) } else { Ok(store.head()?.seeded) }).await?;
        if is_seeded { Ok(()) } else { Err(UsageError::Behind) }
    }

    /// Budgets are restored from what a node tells an edge, so it must not be stale.
    pub(super) async fn require_current(&self) -> Result<(), UsageError> {
        self.require_seeded().await?;
        let is_current = self.is_alone() || self.0.caught_up.lock().is_some_and(|at| at.elapsed() < CURRENT_FOR);
        if is_current { Ok(()) } else { Err(UsageError::Behind) }
    }

    /// Works on the store, on a thread for blocking work.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Store) -> io::Result<T> + Send + 'static,
    ) -> Result<T, UsageError> {
        self.require_state()?;
        if self.0.parts.published.load().feature_level() >= FeatureLevel::V8 {
            self.0.store.finalize();
        }
        let inner = Arc::clone(&self.0);
        Ok(tidegate_runtime::spawn_blocking(move || work(&inner.store)).await.map_err(io::Error::other)??)
    }

    /// Commits what has arrived, in groups.
    pub(super) async fn write_until(self, stop: Shutdown) {
        loop {
            // Both branches only wait, and a notice that nobody took is kept.
            tokio::select! {
                () = stop.requested() => return self.0.stopping.request(),
                () = self.0.arrived.notified() => {}
            }
            let next_commit = Instant::now() + COMMIT_PAUSE;
            let (lists, clients): (Vec<_>, Vec<_>) = std::mem::take(&mut *self.0.waiting.lock()).into_iter().unzip();
            let now_ms = self.0.parts.clock.unix_millis();
            let max_bytes = self.0.parts.config.max_bytes;
            let has_room = self.0.parts.agreement.room() != Room::None;
            let insert = move |store: &Store| {
                // A full store takes only erasures, from its reserve. Another node copies one together with the batches before it.
                let is_full = !has_room || store.size()? > max_bytes;
                let is_taken = |list: &Vec<UsageBatch>| !is_full || list.iter().any(has_erasure);
                let taken: Vec<bool> = lists.iter().map(is_taken).collect();
                if !taken.contains(&true) {
                    return Ok((None, taken));
                }
                let batches = lists.into_iter().zip(&taken).filter(|(_, is_taken)| **is_taken).flat_map(|(list, _)| list).collect();
                Ok((Some(store.insert(batches, now_ms)?), taken))
            };
            let stored = self.blocking(insert).await;
            self.0.commits.send_replace(());
            for (at, client) in clients.into_iter().enumerate() {
                let outcome = match &stored {
                    Ok((Some(position), taken)) if taken[at] => Ok(*position),
                    Ok(_) => Err(UsageError::Full),
                    Err(error) => Err(error.clone()),
                };
                // A caller that has left sends its batches again.
                let _ = client.send(outcome);
            }
            sleep_until(next_commit).await;
        }
    }

    /// Writes totals, trims the log and deletes what has expired.
    pub(super) async fn maintain_until(self, stop: Shutdown) {
        let mut pause = Duration::ZERO;
        let mut failing = false;
        let mut retention_clock = None;
        loop {
            // Both branches only wait.
            tokio::select! {
                () = stop.requested() => return,
                () = sleep(pause) => {}
            }
            let copied = {
                let all = self.0.copied.borrow();
                self.others().iter().map(|member| all.get(&member.id).copied().unwrap_or_default()).collect()
            };
            let UsageConfig { max_bytes, retention, .. } = self.0.parts.config;
            let now_ms = self.0.parts.clock.unix_millis();
            let monotonic_ms = self.0.parts.clock.micros() / 1_000;
            let round = move |store: &Store| {
                let mut clock = match retention_clock {
                    Some(clock) => clock,
                    None => RetentionClock::new(store.totals()?.retained_ms(retention).map_or(now_ms, |at| at.min(now_ms)), monotonic_ms),
                };
                let upkeep = Upkeep { max_bytes, retention, now_ms: clock.now(now_ms, monotonic_ms), copied };
                Ok((store.maintain(&upkeep)?, store.size()?, store.edges()?, clock))
            };
            let done = self.blocking(round).await;
            pause = MAINTAIN_EVERY;
            let problem = match done {
                Ok((has_more, bytes, edges, clock)) => {
                    retention_clock = Some(clock);
                    self.0.metrics.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
                    let behind = edges.iter().filter(|edge| progress::is_behind(edge, now_ms)).count();
                    self.0.metrics.edges_behind.set(i64::try_from(behind).unwrap_or(i64::MAX));
                    pause = if has_more { COMMIT_PAUSE } else { pause };
                    (bytes > max_bytes && !has_more).then_some(UsageError::Full)
                }
                Err(UsageError::Behind) => None,
                Err(error) => Some(error),
            };
            if let (Some(error), false) = (&problem, failing) {
                tracing::error!(%error, directory = %self.0.parts.directory.display(), "this node cannot store usage data; edges keep \
                    it until it can be stored");
            }
            failing = problem.is_some();
            *self.0.problem.lock() = problem;
        }
    }
}

fn has_erasure(batch: &UsageBatch) -> bool {
    UsageRows::unpack(&batch.rows).is_ok_and(|rows| !rows.erasures.is_empty())
}

impl From<io::Error> for UsageError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::InvalidInput { Self::TooLarge(error.to_string()) } else { Self::Storage(error.to_string()) }
    }
}

const REPORTS_AT_ONCE: usize = 2;
const VALIDATIONS_AT_ONCE: usize = 2;
const LOOKUPS_AT_ONCE: usize = 4;
/// At most 10 flushes of the disk per second, however many edges report.
const COMMIT_PAUSE: Duration = Duration::from_millis(100);
/// Many round trips between any two regions.
const REPLICATED_WITHIN: Duration = Duration::from_secs(3);
/// An idle node hears from each other node every 2 s.
const CURRENT_FOR: Duration = Duration::from_secs(10);
/// A start reads this much of the log again.
const MAINTAIN_EVERY: Duration = Duration::from_secs(30);

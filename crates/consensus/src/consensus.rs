//! [`Consensus`], the handle through which the application uses a node.

mod background;
mod running;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tidegate_runtime::file_errors::is_full;
use tidegate_runtime::mesh::Dial;
use tidegate_runtime::tasks::Tasks;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::application::Application;
use crate::config::ConsensusConfig;
use crate::error::{BackupError, ChangeError, ProposeError, ReadError, StartError};
use crate::log_store::LogStore;
use crate::member::{Announcement, Instance, Role, Status};
use crate::metrics::Metrics;
use crate::node::{Life, Node, PeerCheck, Running, Start, flush_time, instance_uuid, log_file, tail_limits};
use crate::region_links::{RegionLink, region_links};
use crate::service::{RaftService, Served};
use crate::space::{Ballast, FullDisk, Priority, Room, Space};
use crate::state_store::{Directory, Offload, SnapshotStore, StateStore};

/// A committed and applied proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// Its index in the log: the revision it made.
    pub index: u64,
    /// The term of the leader that proposed it.
    pub term: u64,
    /// The application's response.
    pub response: Bytes,
}

/// A node of the cluster, or one that waits to be. Clones are the same node; cheap.
///
/// Its work is done on a runtime of its own. Dropping the last clone stops the node as a crash would; [`Self::shutdown`] stops it in order.
#[derive(Clone)]
pub struct Consensus {
    pub(crate) node: Arc<Node>,
    own: Arc<Own>,
}

/// What ends with the last handle.
struct Own {
    /// `None` once it was shut down.
    runtime: Mutex<Option<Runtime>>,
    writer: Mutex<Option<JoinHandle<()>>>,
    tasks: Tasks,
    full_disk: Arc<FullDisk>,
}

impl Drop for Own {
    fn drop(&mut self) {
        self.full_disk.forbid_waiting();
        self.tasks.shutdown().request();
        if let Some(runtime) = self.runtime.lock().take() {
            // May be called on a thread of another runtime, which must not block.
            runtime.shutdown_background();
        }
    }
}

impl Consensus {
    /// Opens the data directory and, when the node belongs to a cluster, starts to take part. Blocks while it reads the directory.
    ///
    /// # Errors
    /// When the settings cannot work, or what is on disk cannot be trusted.
    pub fn start(
        config: ConsensusConfig,
        application: Box<dyn Application>,
        dial: Arc<dyn Dial>,
        registry: &prometheus::Registry,
    ) -> Result<Self, StartError> {
        config.timing.check().map_err(StartError::Config)?;
        let metrics = Metrics::register(registry)?;
        let directory = config.directory.clone();
        let config = &config;
        let storage = |what| move |error: io::Error| StartError::storage(what, &config.directory, &error);
        std::fs::create_dir_all(&directory).map_err(storage("the data directory"))?;
        let full_disk = Arc::new(FullDisk::new(Ballast::new(&directory, config.ballast)));
        // Before anything is written: the first failed write to the log would end the process.
        let room = room_to_start(config, &full_disk.ballast).map_err(storage("the data directory"))?;
        let Opened { instance, log, writer } = open(config, &full_disk, &metrics).map_err(|(what, error)| storage(what)(error))?;
        let cluster_id = log.identity().map_or_else(String::new, |own| own.cluster_id);
        let snapshots = Directory::open(&directory.join("snapshots")).map(|directory| SnapshotStore::new(Box::new(directory)));
        let counted = metrics.clone();
        let state = snapshots.and_then(|snapshots| {
            StateStore::open(application, snapshots, cluster_id, Offload::Threads, Box::new(move |what| counted.applied(what)))
        });
        let state = match state {
            Ok(state) => state,
            Err(error) => {
                drop(log);
                // The file must be closed when another version is started next.
                let _ = writer.join();
                return Err(storage("the snapshots")(error));
            }
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(WORKERS)
            .thread_name("raft")
            .enable_all()
            .build()
            .map_err(StartError::Runtime)?;
        let handle = runtime.handle().clone();
        let tasks = Tasks::new();
        let node = Node::new(config.clone(), instance, log, Arc::clone(&full_disk), state, dial, metrics, tasks.clone(), handle.clone());
        let node = Arc::new(node);
        node.room.send_replace(room);
        let own = Own { runtime: Mutex::new(Some(runtime)), writer: Mutex::new(Some(writer)), tasks, full_disk };
        let this = Self { node, own: Arc::new(own) };
        if let Some(own) = this.node.log.identity() {
            let node = Arc::clone(&this.node);
            on(&handle, &this.own.tasks, async move { node.take_part(own, Start::AsFollower).await.map(drop) })?;
        }
        this.watch_over();
        this.node.publish_status();
        Ok(this)
    }

    /// Proposes a command and waits until this node has applied it. Without a quorum that may take for ever: a caller that stops waiting
    /// does not know the outcome, as with [`ProposeError::Unknown`].
    ///
    /// # Errors
    /// See [`ProposeError`]: only `Unknown` leaves the outcome open.
    pub async fn propose(&self, payload: Bytes) -> Result<Committed, ProposeError> {
        self.propose_as(Priority::Normal, payload).await
    }

    /// Like [`Self::propose`], with a priority.
    ///
    /// # Errors
    /// See [`ProposeError`]: only `Unknown` leaves the outcome open.
    pub async fn propose_as(&self, priority: Priority, payload: Bytes) -> Result<Committed, ProposeError> {
        let running = self.node.running().filter(|running| !running.is_removed());
        let running = running.ok_or_else(|| ProposeError::Stopped(self.node.why_not()))?;
        if self.node.full_disk.is_waiting() {
            return Err(ProposeError::Rejected("the disk of the leader is full, and its reserve is used up: free some space".to_owned()));
        }
        if priority == Priority::Normal && *self.node.room.borrow() == Room::None {
            let help = "free some space; until then, access can only be taken away";
            return Err(ProposeError::Rejected(format!("the disk of the leader is nearly full: {help}")));
        }
        if payload.len() > LARGEST_PAYLOAD {
            return Err(ProposeError::TooLarge { bytes: payload.len(), most: LARGEST_PAYLOAD });
        }
        // A proposal that is dropped goes on in openraft, and is committed when there is room.
        tokio::select! {
            biased;
            outcome = running.propose(payload) => outcome,
            () = self.node.full_disk.waits() => Err(ProposeError::Unknown),
        }
    }

    /// From now on, a write that finds the disk full and the reserve used up waits for room, instead of stopping the node. Only for a node that is
    /// alone: a member that stops lets the others take over, but one that waits would look healthy and fall behind.
    pub fn wait_when_disk_is_full(&self) {
        self.node.full_disk.allow_waiting();
    }

    /// Makes the reads that follow linearizable: when it returns, the application of this node has applied at least the index returned,
    /// and with it all that was committed when the call was made. Works on any node.
    ///
    /// # Errors
    /// When no leader could be confirmed, or this node lags behind.
    pub async fn read_barrier(&self) -> Result<u64, ReadError> {
        let running = self.node.running().ok_or_else(|| ReadError::Stopped(self.node.why_not()))?;
        let mut status = self.node.status.subscribe();
        // All branches are cancel-safe: one only reads, the others wait for a state that lasts. The second one is needed because the leader still
        // responds to a node that has stopped or was removed, which would then wait for entries that it no longer applies.
        tokio::select! {
            reached = self.reach(&running) => reached,
            _ = status.wait_for(|status| matches!(status.role, Role::Removed | Role::Stopped)) => Err(ReadError::Stopped(self.node.why_not())),
            // openraft may wait with the log. Such a node is alone, and has applied all that it has confirmed.
            () = self.node.full_disk.waits() => Ok(*self.node.state.applied().borrow()),
        }
    }

    async fn reach(&self, running: &Running) -> Result<u64, ReadError> {
        let timeout = running.links.timing().leader_wait();
        let deadline = Instant::now() + timeout;
        let index = loop {
            // The node's parts are replaced when its timing changes.
            let running = self.node.running().ok_or_else(|| ReadError::Stopped(self.node.why_not()))?;
            match running.read_index_anywhere().await {
                Ok(index) => break index,
                Err(error @ ReadError::Stopped(_)) if !running.is_replaced.load(Ordering::Relaxed) => return Err(error),
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => tokio::time::sleep(self.node.config.timing.retry_pause()).await,
            }
        };
        // A large entry or a snapshot may be on its way, so the wait goes on while this node hears its leader.
        let mut applied = self.node.state.applied();
        let deadline = Instant::now() + CATCH_UP;
        loop {
            match tokio::time::timeout(timeout, applied.wait_for(|applied| *applied >= index)).await {
                Ok(Ok(_)) => return Ok(index),
                Ok(Err(_)) => return Err(ReadError::Stopped(self.node.why_not())),
                Err(_) if self.status().hears_leader() && Instant::now() < deadline => {}
                Err(_) => return Err(ReadError::Behind { applied: *self.node.state.applied().borrow(), wanted: index }),
            }
        }
    }

    /// The index that the application has applied.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.node.state.applied()
    }

    /// See [`Announcement`].
    pub fn announcement(&self) -> Announcement {
        self.node.announcement.lock().clone()
    }

    /// The present status of this node.
    pub fn status(&self) -> Status {
        self.node.look()
    }

    /// The status of this node, and every change of it.
    pub fn watch_status(&self) -> watch::Receiver<Status> {
        self.node.status.subscribe()
    }

    /// How much room the disk has. What is not essential should not be proposed when it is low.
    pub fn room(&self) -> watch::Receiver<Room> {
        self.node.room.subscribe()
    }

    /// Whether this node leads and a quorum has confirmed that within the longest election timeout. A leader acts on the outside world only while
    /// this is true, and tags what it does with the term.
    pub fn leads(&self) -> bool {
        let status = self.node.look();
        status.role == Role::Leader && status.hears_leader()
    }

    /// Completes when the node has stopped by itself, with the reason: its disk cannot be trusted any more, or the core has failed. The
    /// process should end with an error, and be started anew.
    pub async fn failed(&self) -> String {
        let mut status = self.node.status.subscribe();
        let failed = status.wait_for(|status| status.fatal.is_some()).await.ok().and_then(|status| status.fatal.clone());
        match failed {
            Some(reason) => reason,
            None => std::future::pending().await,
        }
    }

    /// What this node says of itself when it joins.
    pub fn instance(&self) -> Instance {
        self.node.instance.clone()
    }

    /// Takes an instance in as a learner and returns its node id; the same instance always gets the same. On the leader only.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn join(&self, instance: Instance) -> Result<u64, ChangeError> {
        self.member()?.join(instance).await
    }

    /// Makes a learner a voter, once it has caught up, until its next start. On the leader only.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn promote(&self, id: u64) -> Result<(), ChangeError> {
        self.member()?.promote_by_command(id, None, CATCH_UP).await
    }

    /// Removes a member. A leader that is to remove itself hands over first and returns `NotLeader` with its successor; ask that one again.
    /// The caller has to stop the process of the member.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn remove(&self, id: u64) -> Result<(), ChangeError> {
        self.member()?.remove(id).await
    }

    /// Makes the learner `new` a voter and takes the voter `old` out, in one change.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn replace(&self, old: u64, new: u64) -> Result<(), ChangeError> {
        self.member()?.promote_by_command(new, Some(old), CATCH_UP).await
    }

    /// Hands leadership to a voter, or to the one that is best placed. Returns who leads then.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<u64, ChangeError> {
        self.member()?.transfer_leader(to).await
    }

    /// Writes a snapshot now, and returns the index it covers.
    ///
    /// # Errors
    /// When the node has stopped, or the snapshot is not written in time.
    pub async fn snapshot_now(&self) -> Result<u64, ChangeError> {
        let running = self.member()?;
        let wanted = *self.node.state.applied().borrow();
        let mut watch = running.raft.metrics();
        let written = async {
            loop {
                let snapshot = watch.borrow_watched().snapshot.map_or(0, |id| id.index);
                if snapshot >= wanted {
                    return Ok(snapshot);
                }
                // Asked for again, as openraft ignores the wish while it writes an earlier one.
                running.raft.trigger().snapshot().await.map_err(|error| ChangeError::Stopped(error.to_string()))?;
                if let Ok(Err(_)) = tokio::time::timeout(ASK_AGAIN, watch.changed()).await {
                    return Err(ChangeError::Stopped(self.node.why_not()));
                }
            }
        };
        let late = |_| ChangeError::Unfinished(format!("no snapshot within {} s", SNAPSHOT.as_secs()));
        tokio::time::timeout(SNAPSHOT, written).await.map_err(late)?
    }

    /// The agreed state at a linearizable point, as a snapshot file.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn backup(&self) -> Result<Bytes, BackupError> {
        self.read_barrier().await?;
        let state = self.node.state.clone();
        let export = async move {
            let snapshot = state.export().await?;
            tidegate_runtime::spawn_blocking(move || snapshot.encode().map_err(io::Error::from)).await.map_err(io::Error::other)?
        };
        export.await.map_err(|error| BackupError::Stopped(error.to_string()))
    }

    /// The state and the round trip of the link between each two regions.
    pub fn region_links(&self) -> Vec<RegionLink> {
        let Status { node_id, members, .. } = self.status();
        let regions = members.into_iter().map(|member| (member.id, member.region)).collect();
        region_links(&self.node.survey.reach.lock(), node_id, &regions, self.node.survey.now())
    }

    /// The other regions with a node that responds, but has not reached this one directly since its start. In the first seconds, all of them.
    pub fn regions_without_way_here(&self) -> Vec<String> {
        let Status { node_id, members, .. } = self.status();
        let survey = &self.node.survey;
        let reach = survey.reach.lock();
        let elsewhere = members.into_iter().filter(|member| member.id != node_id && member.region != self.node.instance.region);
        let lacking = elsewhere.filter(|member| reach.lacks_way_back(member.id, node_id, survey.now()));
        lacking.map(|member| member.region).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Dials the Raft listeners of other nodes, through a third member where the link is cut.
    pub fn dialer(&self) -> Arc<dyn Dial> {
        Arc::clone(&self.node.routes) as Arc<dyn Dial>
    }

    /// The service to mount on the Raft listener.
    pub fn service(&self) -> RaftService {
        Served::service(Arc::clone(&self.node))
    }

    /// Sets the check that the other side of a join must pass, on the node that joins and on the one that is asked. Only the first call counts.
    pub fn check_joins_with(&self, check: PeerCheck) {
        let _ = self.node.peer_check.set(check);
    }

    /// Rejects the calls of these members with the given reason, and no longer those of others.
    pub fn reject_members(&self, reasons: BTreeMap<u64, String>) {
        if let Some(running) = self.node.running() {
            *running.rejected.lock() = reasons;
        }
    }

    /// Serves the other nodes on the runtime of consensus, until the node stops or the listener is closed.
    #[cfg(test)]
    pub(crate) fn serve(&self, accept: Arc<dyn tidegate_runtime::mesh::Accept>) {
        let service = self.service();
        let shutdown = self.own.tasks.shutdown().clone();
        self.own.tasks.spawn_on(&self.node.handle, "raft-listener", async move {
            let stop = async move { shutdown.requested().await };
            let timing = Duration::from_secs(5);
            let server = tonic::transport::Server::builder()
                .accept_http1(true)
                .http2_keepalive_interval(Some(timing))
                .http2_keepalive_timeout(Some(timing * 2))
                .serve_with_incoming_shutdown(service, tidegate_runtime::mesh::incoming(accept), stop);
            if let Err(error) = server.await {
                tracing::error!(%error, "cannot serve the other control nodes");
            }
        });
    }

    /// The runtime that consensus works on.
    pub fn handle(&self) -> Handle {
        self.node.handle.clone()
    }

    /// Hands leadership over when this node leads, stops taking part, and closes the files.
    pub async fn shutdown(&self) {
        let mut life = self.node.life.lock().await;
        if *life == Life::Over {
            return;
        }
        *life = Life::Over;
        if let Some(running) = self.node.running()
            && running.raft.is_leader()
            && running.membership().voter_ids().count() > 1
        {
            match running.transfer_leader(None).await {
                Ok(successor) => tracing::info!(successor, "leadership was handed over"),
                Err(error) => tracing::warn!(%error, "cannot transfer leadership before shutdown; the other voters must elect a leader"),
            }
        }
        self.stop("the node was shut down").await;
    }

    /// Stops without handing anything over.
    pub(crate) async fn stop(&self, why: &str) {
        self.node.full_disk.forbid_waiting();
        if let Some(running) = self.node.forget_running(why) {
            // Tasks that wait for a change of the status need not wait any longer.
            self.node.publish_status();
            // The core may have failed already; then there is nothing to wait for.
            let _ = running.raft.shutdown().await;
        }
        if let Err(unfinished) = self.own.tasks.close(CLOSE).await {
            tracing::warn!(%unfinished, "some Raft tasks did not stop within the shutdown timeout");
        }
        self.node.publish_status();
        let runtime = self.own.runtime.lock().take();
        if let Some(runtime) = runtime {
            // Ending the runtime blocks until its threads have ended, so another thread does it.
            let (done, ended) = tokio::sync::oneshot::channel();
            std::thread::spawn(move || {
                runtime.shutdown_timeout(CLOSE);
                let _ = done.send(());
            });
            let _ = ended.await;
        }
        self.close_log().await;
    }

    /// Waits for the writer to have written everything. Handles of the log that others still hold are of no use afterwards.
    async fn close_log(&self) {
        self.node.log.close().await;
        if let Some(writer) = self.own.writer.lock().take() {
            // It has been told to end and has nothing left to do but that.
            let _ = writer.join();
        }
    }

    fn member(&self) -> Result<Arc<Running>, ChangeError> {
        self.node.running().ok_or_else(|| ChangeError::Stopped(self.node.why_not()))
    }
}

/// The parts that come from the directory.
struct Opened {
    instance: Instance,
    log: LogStore<crate::types::Tokio>,
    writer: JoinHandle<()>,
}

/// How much room there is to start with. Gives the ballast back when there is nearly none.
fn room_to_start(config: &ConsensusConfig, ballast: &Ballast) -> io::Result<Room> {
    // A disk that cannot be asked now is asked again later, and the log says so.
    let Ok(space) = Space::of(&config.directory) else { return Ok(Room::Plenty) };
    let room = space.judge(Room::Plenty, config.ballast, ballast.held());
    if room == Room::None && ballast.release()? {
        tracing::warn!(directory = %config.directory.display(), "the disk is nearly full, so the ballast file was \
            released; free up disk space");
    }
    Ok(room)
}

fn open(config: &ConsensusConfig, full_disk: &Arc<FullDisk>, metrics: &Metrics) -> Result<Opened, (&'static str, io::Error)> {
    let directory = &config.directory;
    let uuid = instance_uuid(directory).map_err(|error| ("the instance's number", error))?;
    match flush_time(directory) {
        Ok(flush) => config.timing.check_disk(flush).map_err(|text| ("the disk", io::Error::other(text)))?,
        // The log has its reserve.
        Err(error) if is_full(&error) => {}
        Err(error) => return Err(("a file to time the disk with", error)),
    }
    let flushed = metrics.clone();
    let (log, writer) = log_file(directory, config.ballast / RESERVE_SHARE)
        .map(|file| file.relying_on(Arc::clone(full_disk)))
        .and_then(|file| LogStore::open(file, tail_limits(), Box::new(move |time| flushed.flushed(time))))
        .map_err(|error| ("the log", error))?;
    let instance = Instance {
        uuid,
        name: config.name.clone(),
        address: config.address.clone(),
        region: config.region.clone(),
        wants_vote: config.voter != Some(false),
        auto_vote: config.voter.is_none(),
    };
    Ok(Opened { instance, log, writer })
}

/// Runs a future on the runtime of consensus and waits for it, from any thread that may block.
fn on<T: Send + 'static>(
    handle: &Handle,
    tasks: &Tasks,
    work: impl Future<Output = Result<T, StartError>> + Send + 'static,
) -> Result<T, StartError> {
    let (done, outcome) = std::sync::mpsc::sync_channel(1);
    tasks.spawn_on(handle, "raft-start", async move {
        // This cannot fail, because the receiver waits below.
        let _ = done.send(work.await);
    });
    outcome.recv().map_err(|_| StartError::Core("the start has panicked".to_owned()))?
}

/// A quarter of the default ballast holds thousands of revocations.
const RESERVE_SHARE: u64 = 4;
/// Two threads, so that the core is not delayed while a message is decoded.
const WORKERS: usize = 2;
/// Most bytes of one proposal: half of what goes into one message, so that an entry always fits.
pub const LARGEST_PAYLOAD: usize = 2 << 20;
/// What makes a data directory that of a member. Without these, it is that of a new node.
pub const DATA_FILES: [&str; 3] = ["instance", "log.redb", "snapshots"];
const CATCH_UP: Duration = Duration::from_secs(60);
const SNAPSHOT: Duration = Duration::from_secs(60);
const ASK_AGAIN: Duration = Duration::from_millis(200);
const CLOSE: Duration = Duration::from_secs(5);

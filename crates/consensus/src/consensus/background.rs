//! The background tasks of a node: status, membership, pings, leader placement and disk space.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;

use super::Consensus;
use crate::announcement;
use crate::departure;
use crate::node::Node;
use crate::relocation;
use crate::removal;
use crate::retiming;
use crate::space::{Room, Space};
use crate::survey;

impl Consensus {
    /// Starts the tasks that go with a node.
    pub(super) fn watch_over(&self) {
        let tasks = &self.own.tasks;
        let handle = &self.node.handle;
        // These tasks hold the node weakly, so that it ends when its last handle is dropped.
        let node = Arc::downgrade(&self.node);
        let shutdown = tasks.shutdown().clone();
        let tick = self.node.config.timing.heartbeat;
        let retry_pause = self.node.config.timing.retry_pause();
        tasks.spawn_on(handle, "raft-status", async move {
            while let Some(node) = node.upgrade() {
                let metrics = node.running().map(|running| {
                    let mut metrics = running.raft.metrics();
                    // Seen before the look, so that a change during it is not missed, and an old one does not end the wait.
                    drop(metrics.borrow_and_update());
                    metrics
                });
                node.publish_status();
                drop(node);
                let changed = async {
                    match metrics {
                        Some(mut metrics) => {
                            let _ = metrics.changed().await;
                        }
                        None => tokio::time::sleep(retry_pause).await,
                    }
                };
                // All branches are cancel-safe.
                tokio::select! {
                    () = shutdown.requested() => return,
                    () = changed => tokio::time::sleep(STATUS).await,
                    () = tokio::time::sleep(tick) => {}
                }
            }
        });
        let node = Arc::downgrade(&self.node);
        let shutdown = tasks.shutdown().clone();
        tasks.spawn_on(handle, "raft-members", async move {
            loop {
                // A change that is dropped half-way goes on in openraft, and is looked at again by the next leader.
                tokio::select! {
                    () = shutdown.requested() => return,
                    () = tokio::time::sleep(tick * 4) => {}
                }
                let Some(running) = node.upgrade().map(|node| node.running()) else {
                    return;
                };
                if let Some(running) = running {
                    tokio::select! {
                        () = shutdown.requested() => return,
                        () = running.reconcile() => {}
                    }
                }
            }
        });
        tasks.spawn_on(handle, "raft-survey", survey::run(Arc::downgrade(&self.node), tasks.shutdown().clone()));
        if self.node.config.timing_between_regions.is_some() {
            tasks.spawn_on(handle, "raft-timing", retiming::watch(Arc::downgrade(&self.node), tasks.shutdown().clone()));
        }
        if let Some(rule) = self.node.config.placement {
            let shutdown = tasks.shutdown().clone();
            tasks.spawn_on(handle, "raft-placement", relocation::watch(Arc::downgrade(&self.node), rule, shutdown));
        }
        if let Some(after) = self.node.config.leave_after {
            tasks.spawn_on(handle, "raft-departure", departure::watch(Arc::downgrade(&self.node), after, tasks.shutdown().clone()));
        }
        tasks.spawn_on(handle, "raft-announcement", announcement::run(Arc::downgrade(&self.node), tick * 2, tasks.shutdown().clone()));
        tasks.spawn_on(handle, "raft-removal", removal::watch(Arc::downgrade(&self.node), tick * 8, tasks.shutdown().clone()));
        let node = Arc::downgrade(&self.node);
        let shutdown = tasks.shutdown().clone();
        tasks.spawn_on(handle, "raft-disk", async move {
            let mut shortened = false;
            loop {
                let Some(node) = node.upgrade() else {
                    return;
                };
                look_at_the_disk(&node, &mut shortened).await;
                drop(node);
                tokio::select! {
                    () = shutdown.requested() => return,
                    () = tokio::time::sleep(DISK) => {}
                }
            }
        });
    }
}

/// Says how much room there is, and makes some when there is none: once, which `shortened` remembers.
async fn look_at_the_disk(node: &Node, shortened: &mut bool) {
    let ballast = &node.full_disk.ballast;
    let space = match Space::of(&node.config.directory) {
        Ok(space) => space,
        Err(error) => {
            tracing::warn!(%error, "cannot read how full the disk is");
            return;
        }
    };
    let before = *node.room.borrow();
    // A quota can end the room of a disk that has free space.
    let room = if node.full_disk.is_waiting() { Room::None } else { space.judge(before, node.config.ballast, ballast.held()) };
    if room != before {
        let free = space.free;
        match room {
            Room::Plenty => tracing::info!(?room, free, "the Raft disk has enough free space again"),
            Room::Low => tracing::warn!(?room, free, "less than 5% of the Raft disk is free; free some space, or enlarge the volume"),
            Room::None => tracing::warn!(?room, free, "the Raft disk is full; until you free some space, access can only be taken away"),
        }
        node.room.send_replace(room);
        node.publish_status();
    }
    *shortened &= room == Room::None;
    match room {
        Room::None if !std::mem::replace(shortened, true) => {
            if let Err(error) = ballast.release() {
                tracing::error!(%error, "the disk is nearly full, and the ballast file cannot be released; free up disk space");
            }
            // A snapshot lets the log shrink.
            if let Some(running) = node.running() {
                let applied = *node.state.applied().borrow();
                let _ = running.raft.trigger().snapshot().await;
                let _ = running.raft.trigger().purge_log(applied).await;
            }
        }
        Room::Plenty => {
            if let Err(error) = ballast.load(space) {
                tracing::warn!(%error, "cannot allocate the ballast file; this node has no reserve if the disk fills up");
            }
        }
        Room::None | Room::Low => {}
    }
    // The other voters may have room, so a leader that rejects every proposal hands leadership over.
    if room == Room::None
        && let Some(running) = node.running()
        && running.raft.is_leader()
        && running.membership().voter_ids().count() > 1
    {
        match running.transfer_leader(None).await {
            Ok(successor) => tracing::warn!(successor, "leadership was handed over, as the disk is nearly full"),
            Err(error) => tracing::warn!(%error, "the disk is nearly full, and leadership cannot be handed over"),
        }
    }
}

/// Pause between two looks at how full the disk is.
const DISK: Duration = Duration::from_secs(5);
/// Changes within this time are published together.
const STATUS: Duration = Duration::from_millis(5);

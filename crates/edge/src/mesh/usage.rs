//! Sends this edge's usage to control nodes, over a connection of its own, so that revocations never wait behind it.

mod backfill;
mod import;
mod left_behind;

use std::sync::Arc;
use std::time::Duration;

use tidegate_journal::progress::Destination;
use tidegate_proto::v1::{UsageBatch, UsageUpload};
use tidegate_runtime::Shutdown;
use tidegate_runtime::mesh::{ChannelOptions, Dial, Expect, Role, channel};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::Status;

pub(crate) use backfill::resend_after_restore;
pub(crate) use import::watch_import;
pub use import::{RedisImport, import_from_redis};
pub(crate) use left_behind::send_left_behind;

use super::control_link::Nodes;
use crate::config::ControlEndpoint;
use crate::shared::Shared;
use crate::spend::mesh_totals::MeshTotals;

/// Sends batches until the stop is requested, and then until the last one is acknowledged or left in Redis. The caller bounds that time.
pub(crate) async fn report(shared: Arc<Shared>, endpoints: Vec<ControlEndpoint>, dial: Arc<dyn Dial>, stop: Shutdown) {
    let Some(totals) = &shared.spend.mesh_totals else { return };
    let nodes = Nodes::new(endpoints, &shared.region, fastrand::u64(..));
    let mut sender = Sender { shared: &shared, totals, nodes, dial, failing_since: None, is_logged: false };
    sender.connect();
    // Dropping an upload is safe: its batches are sent again.
    tokio::select! {
        () = sender.run() => {}
        () = stop.requested() => {}
    }
    while !totals.unsent().next().is_empty() {
        // A batch without usage only says that this edge has stopped, which is not worth waiting for.
        let is_saved = totals.unsent().is_saved();
        let region = shared.spend.totals.region();
        let longest = if is_saved || region.is_some() { LAST_WORD } else { UPLOAD_TIMEOUT };
        if matches!(timeout(longest, sender.send()).await, Ok(Ok(()))) {
            continue;
        }
        // This edge's disk may end with it.
        let batches = totals.unsent().all();
        if let Some(region) = region
            && matches!(timeout(LAST_WORD, region.leave(&batches)).await, Ok(Ok(())))
        {
            totals.unsent().hand_over(batches.len());
        } else if is_saved {
            return;
        } else {
            sender.connect();
            sleep(STOPPING_PAUSE).await;
        }
    }
}

/// Says in this edge's batches whether Redis has yet to count some of its usage, until the stop is requested. Counters that are raised to the totals
/// meanwhile would count that usage twice.
pub(crate) async fn watch_settlements(shared: Arc<Shared>, stop: Shutdown) {
    let (Some(totals), gate) = (&shared.spend.mesh_totals, shared.spend.quotas.gate()) else { return };
    let mut is_unsettled = false;
    while timeout_at(shared.clock.next_tick(LOOK_EVERY), stop.requested()).await.is_err() {
        is_unsettled = !gate.is_store_up() || (is_unsettled && !gate.all_settled(LOOK_EVERY).await);
        totals.unsent().set_unsettled(is_unsettled);
    }
}

struct Sender<'a> {
    shared: &'a Shared,
    totals: &'a MeshTotals,
    nodes: Nodes,
    dial: Arc<dyn Dial>,
    failing_since: Option<Instant>,
    is_logged: bool,
}

impl Sender<'_> {
    async fn run(&mut self) {
        let unsent = self.totals.unsent();
        let mut cluster = self.totals.cluster();
        loop {
            if unsent.next().is_empty() {
                // All branches only wait, and a notice that nobody took is kept.
                tokio::select! {
                    () = unsent.changed() => {}
                    _ = cluster.changed() => {}
                    () = self.totals.failed.notified() => {
                        self.connect();
                        sleep(LOOK_EVERY).await;
                    }
                }
            } else if let Err(status) = self.send().await {
                self.failed(&status);
                let pause = self.nodes.failed().min(LONGEST_PAUSE);
                self.connect();
                // The first contact with the cluster ends the pause.
                let _ = timeout(pause, cluster.changed()).await;
            }
        }
    }

    /// Moves on to the next control node.
    fn connect(&mut self) {
        if let Some(followed) = self.shared.link.followed.lock().clone() {
            self.nodes.try_learned(followed);
        }
        if let Some(ControlEndpoint { address, region }) = self.nodes.next() {
            self.totals.connect(channel(
                Arc::clone(&self.dial),
                address,
                Expect { role: Role::Control, region },
                ChannelOptions::default(),
            ));
        }
    }

    async fn send(&mut self) -> Result<(), Status> {
        let batches = self.totals.unsent().next();
        let count = batches.len();
        upload(self.totals, batches).await?;
        // Not on another thread: a stop could drop this future and send the same batches, and they would be taken off the queue twice.
        self.totals.unsent().acknowledge(count);
        self.nodes.served();
        self.failing_since = None;
        self.shared.spend.ledger.fails(Destination::Control, false);
        if std::mem::take(&mut self.is_logged) {
            tracing::info!("usage reaches the control plane again");
        }
        Ok(())
    }

    /// The restart of one control node is no problem to report.
    fn failed(&mut self, status: &Status) {
        if self.failing_since.get_or_insert_with(Instant::now).elapsed() >= FAILING_AFTER && !std::mem::replace(&mut self.is_logged, true) {
            tracing::warn!(error = status.message(), "cannot send usage to the control plane; it stays queued on this edge");
            self.shared.spend.ledger.fails(Destination::Control, true);
        }
    }
}

/// Returns once the batches are acknowledged.
async fn upload(totals: &MeshTotals, batches: Vec<UsageBatch>) -> Result<(), Status> {
    let (mut client, cluster_id) = totals.client()?;
    let sent = timeout(UPLOAD_TIMEOUT, client.report(UsageUpload { cluster_id, batches })).await;
    sent.map_err(|_| Status::deadline_exceeded("the control node did not respond in time"))?.map(drop)
}

/// A control node waits 3 s for a second one.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);
const LAST_WORD: Duration = Duration::from_secs(1);
const STOPPING_PAUSE: Duration = Duration::from_millis(100);
/// Budgets are restored without the usage of an edge that takes 10 s longer than the others to report again.
const LONGEST_PAUSE: Duration = Duration::from_secs(3);
const FAILING_AFTER: Duration = Duration::from_secs(5);
const LOOK_EVERY: Duration = Duration::from_millis(250);

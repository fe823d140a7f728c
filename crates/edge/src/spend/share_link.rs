//! Carries the messages about shared limits to the control link and back.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_proto::v1::{Assign, ShareReports};
use tidegate_quota::Shares;
use tokio::sync::Notify;

/// Holds messages between the task of shared limits and the control link.
#[derive(Default)]
pub(crate) struct ShareLink {
    /// The next message to be sent. A newer one replaces it if it was not sent yet; its reports are then made again.
    outgoing: Mutex<Option<ShareReports>>,
    ready: Notify,
    incoming: Mutex<Vec<Assign>>,
    /// The control node takes reports.
    linked: AtomicBool,
    leaving: AtomicBool,
}

impl ShareLink {
    /// The next message; waits while there is none. Dropping the wait loses nothing.
    pub(crate) async fn outgoing(&self) -> ShareReports {
        loop {
            if let Some(reports) = self.outgoing.lock().take() {
                return reports;
            }
            self.ready.notified().await;
        }
    }

    /// The leader has responded.
    pub(crate) fn heard(&self, shares: &Shares, assign: Assign) {
        let mut incoming = self.incoming.lock();
        if incoming.len() < MAX_RESPONSES {
            incoming.push(assign);
        }
        drop(incoming);
        shares.leader().need();
    }

    /// Notes whether this edge follows a control node that takes reports.
    pub(crate) fn link(&self, shares: &Shares, linked: bool) {
        self.linked.store(linked, Ordering::Relaxed);
        shares.leader().need();
    }

    /// Leaves a message to be sent.
    pub(crate) fn send(&self, reports: ShareReports) {
        *self.outgoing.lock() = Some(reports);
        self.ready.notify_one();
    }

    /// The leader's responses since this was last asked.
    pub(crate) fn responses(&self) -> Vec<Assign> {
        std::mem::take(&mut self.incoming.lock())
    }

    /// Reports once more, and then tells the leader that this edge's parts are free.
    pub(crate) async fn leave(&self) {
        tokio::time::sleep(LAST_REPORTS).await;
        self.leaving.store(true, Ordering::Relaxed);
        tokio::time::sleep(LAST_MESSAGE).await;
    }

    pub(crate) fn is_leaving(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    /// Whether a control node takes reports.
    pub(crate) fn is_linked(&self) -> bool {
        self.linked.load(Ordering::Relaxed)
    }
}

/// A budget is reported every second, and a message goes out every 250 ms.
const LAST_REPORTS: Duration = Duration::from_millis(1_300);
const LAST_MESSAGE: Duration = Duration::from_millis(600);
/// Most responses that are kept until they are read; each is for a message of the last seconds.
const MAX_RESPONSES: usize = 64;

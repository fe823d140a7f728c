//! What this edge has told receivers, kept beside its journal. A restart then repeats no alert, and resolves those that were open.
//!
//! It has no names of people, because an erasure does not reach it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidegate_durable::Readers;
use tidegate_runtime::Shutdown;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::notification::Notification;

pub(super) struct Memory {
    file: Option<PathBuf>,
    kept: Mutex<Kept>,
    changed: Notify,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Kept {
    /// Names this edge in claims. It outlasts a restart, so that an alert which was claimed and not delivered is still this edge's to send.
    pub(super) claimant: String,
    /// The digests of what was delivered, each with the Unix millisecond from which it cannot be raised again.
    pub(super) delivered: BTreeMap<String, u64>,
    /// By the key of their incident.
    pub(super) budgets: BTreeMap<String, OpenBudget>,
    pub(super) outages: OpenOutages,
    /// Notifications about outages that are on their way, oldest first, each with its receiver.
    pub(super) outbox: Vec<(String, Notification)>,
}

/// The alert of a budget that is open at a pager.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct OpenBudget {
    pub(super) receiver: String,
    /// The end of its period.
    pub(super) until_ms: u64,
    /// Absent for the budget of one user.
    pub(super) counter: Option<Counter>,
}

/// Where a budget is set, and what it was.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Counter {
    pub(super) organisation: Option<String>,
    pub(super) workspace: Option<String>,
    pub(super) key: Option<String>,
    pub(super) name: String,
    pub(super) amount: u64,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OpenOutages {
    /// The unavailable models, each with the key of its incident if this edge has announced it.
    pub(super) models: BTreeMap<String, Option<String>>,
    /// The providers that are down, by slug.
    pub(super) providers: BTreeMap<String, RegionalOutage>,
    /// The region cannot reach providers.
    pub(super) fault: Option<RegionalOutage>,
    /// The message of each problem of this process.
    pub(super) problems: BTreeMap<String, String>,
}

/// An outage that all edges of a region see.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RegionalOutage {
    /// This edge has won the claim.
    pub(super) is_ours: bool,
    /// The receivers that this edge has told.
    pub(super) told: BTreeSet<String>,
    /// Those that were down.
    pub(super) models: BTreeSet<String>,
    /// Since when it looks over, in Unix milliseconds.
    pub(super) over_since_ms: Option<u64>,
}

impl Memory {
    /// Without a directory, or with a file that cannot be read, it begins empty.
    pub(super) fn load(directory: Option<&Path>) -> Self {
        let file = directory.map(|directory| directory.join(NAME));
        let mut kept = match file.as_deref().map(read) {
            Some(Ok(kept)) => kept,
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot read which alerts were sent; some may be sent again");
                Kept::default()
            }
            Some(Err(_)) | None => Kept::default(),
        };
        if kept.claimant.is_empty() {
            kept.claimant = format!("{:032x}", fastrand::u128(..));
        }
        // What other edges have announced may have ended meanwhile, and begun again.
        kept.outages = OpenOutages { problems: std::mem::take(&mut kept.outages.problems), ..kept.outages.announced() };
        Self { file, kept: Mutex::new(kept), changed: Notify::new() }
    }

    pub(super) fn read<T>(&self, read: impl FnOnce(&Kept) -> T) -> T {
        read(&self.kept.lock())
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut Kept)) {
        change(&mut self.kept.lock());
        self.changed.notify_one();
    }

    /// Saves it after each change until the stop is requested, and then what is still unsaved.
    pub(super) async fn keep(self: Arc<Self>, stop: Shutdown) {
        let Some(file) = &self.file else { return };
        loop {
            // A notification is stored until it is taken, so dropping the wait loses none.
            tokio::select! {
                biased;
                () = self.changed.notified() => {}
                () = stop.requested() => return,
            }
            let bytes = self.read(|kept| serde_json::to_vec(kept).unwrap_or_default());
            let file = file.clone();
            let write = move || tidegate_durable::replace(&file, &bytes, Readers::Everybody);
            if let Err(error) = tidegate_runtime::spawn_blocking(write).await.map_err(io::Error::other).flatten() {
                // The journal reports a disk that fails.
                tracing::debug!(%error, "the sent alerts were not saved");
            }
            let _ = timeout(SAVE_EVERY, stop.requested()).await;
        }
    }
}

impl OpenOutages {
    /// The outages that this edge has announced, without the problems of its process.
    pub(super) fn announced(&self) -> Self {
        let mut own = Self { problems: BTreeMap::new(), ..self.clone() };
        own.models.retain(|_, incident| incident.is_some());
        own.providers.retain(|_, outage| outage.is_ours);
        own.fault.take_if(|outage| !outage.is_ours);
        own
    }
}

impl Kept {
    pub(super) fn note_delivered(&mut self, digest: String, until_ms: u64) {
        if self.delivered.len() < MOST_DELIVERED {
            self.delivered.insert(digest, until_ms);
        }
    }
}

fn read(file: &Path) -> io::Result<Kept> {
    tidegate_json::from_slice(&std::fs::read(file)?).map_err(io::Error::other)
}

const NAME: &str = "alerts.json";
const SAVE_EVERY: Duration = Duration::from_secs(1);
/// About 5 MB.
const MOST_DELIVERED: usize = 100_000;

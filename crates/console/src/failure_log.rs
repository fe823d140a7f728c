//! The detours of the last week, on this node's disk. Edges have them only in memory.
//!
//! Each console asks the edges for itself, so nothing of this is replicated, and a node has nothing from while it was down. The files are a
//! cache: one that cannot be read is skipped.

mod detours;
mod files;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::{Detour, FailureQuery};

use self::detours::Detours;
use self::files::Files;
use crate::app::App;

pub(crate) struct FailureLog {
    files: Files,
    detours: Mutex<Detours>,
}

impl FailureLog {
    /// The directory is created with the first detour.
    pub(crate) fn open(directory: PathBuf) -> Self {
        let files = Files::new(directory);
        files.remove_requests();
        Self { detours: Mutex::new(Detours::load(&files)), files }
    }

    pub(crate) fn add_detours(&self, detours: &[Detour], now_ms: u64) -> io::Result<()> {
        // Held while writing, so that an older text never replaces a newer one.
        let mut known = self.detours.lock();
        known.add(detours, now_ms).into_iter().try_for_each(|(hour, text)| self.files.replace(files::DETOURS, hour, &text))
    }

    /// The stored detours together with the `recent` ones, oldest first.
    pub(crate) fn detours(&self, since_ms: u64, recent: &[Detour]) -> Vec<Detour> {
        self.detours.lock().since(since_ms, recent)
    }
}

/// Asks the edges for what is new. It never returns.
pub(crate) async fn follow(app: &App, log: &Arc<FailureLog>) {
    let mut has_warned = false;
    let mut pause = FIRST_ROUND;
    loop {
        tokio::time::sleep(pause).await;
        pause = ROUND;
        let stored = catch_up(app, log).await;
        if let (Err(error), false) = (&stored, has_warned) {
            tracing::warn!(%error, "cannot store the detours of requests");
        }
        has_warned = stored.is_err();
    }
}

/// Stores what has happened since the last round.
pub(crate) async fn catch_up(app: &App, log: &Arc<FailureLog>) -> io::Result<()> {
    let detours = app.source.failures(FailureQuery::default()).await.unwrap_or_default().detours;
    let log = Arc::clone(log);
    let now_ms = app.clock.unix_millis();
    let write = move || {
        let result = log.add_detours(&detours, now_ms);
        log.files.trim(now_ms);
        result
    };
    tidegate_runtime::spawn_blocking(write).await?
}

const FIRST_ROUND: Duration = Duration::from_secs(3);
const ROUND: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::files::HOUR_MS;
    use super::*;

    const NOW_MS: u64 = 500_000 * HOUR_MS;

    #[test]
    fn the_failed_requests_that_an_older_version_has_cached_are_deleted() {
        let directory = tempfile::tempdir().unwrap();
        let [requests, detours] = ["requests-500000.jsonl", "detours-500000.jsonl"].map(|name| directory.path().join(name));
        std::fs::write(&requests, "{}").unwrap();
        std::fs::write(&detours, "{}").unwrap();
        FailureLog::open(directory.path().to_owned());
        assert!(!requests.exists() && detours.exists());
    }

    #[test]
    fn a_minute_keeps_its_counts_when_an_edge_has_forgotten_them() {
        let directory = tempfile::tempdir().unwrap();
        let minute = |lost| Detour { start_ms: NOW_MS, provider: "a".into(), region: "eu".into(), lost, ..Detour::default() };
        FailureLog::open(directory.path().to_owned()).add_detours(&[minute(7)], NOW_MS).unwrap();
        let log = FailureLog::open(directory.path().to_owned());
        assert_eq!([log.detours(0, &[minute(2)]), log.detours(0, &[minute(9)])], [[minute(7)], [minute(9)]]);
    }
}

//! Failed requests and detours of the last week, on this node's disk. Edges have them only in memory.
//!
//! Each console asks the edges for itself, so nothing of this is replicated, and a node has nothing from while it was down. The files are a
//! cache: one that cannot be read is skipped. Edges leave a provider's message out, unless the request's content is stored.

mod detours;
mod files;
mod requests;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::read::{Detour, Explanation, FailedQuery, FailureQuery, RequestList, RequestQuery};

use self::detours::Detours;
use self::files::Files;
use self::requests::Writer;
use crate::app::App;

pub(crate) struct FailureLog {
    files: Files,
    writer: Mutex<Writer>,
    detours: Mutex<Detours>,
}

impl FailureLog {
    /// The directory is created with the first failure.
    pub(crate) fn open(directory: PathBuf) -> Self {
        let files = Files::new(directory);
        Self { detours: Mutex::new(Detours::load(&files)), writer: Mutex::default(), files }
    }

    /// Stores those that are new, as far as the limits allow.
    pub(crate) fn add_requests(&self, failed: &[Explanation]) -> io::Result<()> {
        self.writer.lock().add(&self.files, failed)
    }

    pub(crate) fn add_detours(&self, detours: &[Detour], now_ms: u64) -> io::Result<()> {
        // Held while writing, so that an older text never replaces a newer one.
        let mut known = self.detours.lock();
        known.add(detours, now_ms).into_iter().try_for_each(|(hour, text)| self.files.replace(files::DETOURS, hour, &text))
    }

    /// One page, as an edge would give it.
    pub(crate) async fn requests(self: &Arc<Self>, query: RequestQuery) -> RequestList {
        let log = Arc::clone(self);
        tidegate_runtime::spawn_blocking(move || requests::list(&log.files, &query)).await.unwrap_or_default()
    }

    pub(crate) fn request(&self, id: &str) -> Option<Explanation> {
        requests::get(&self.files, id)
    }

    /// The stored detours together with the `recent` ones, oldest first.
    pub(crate) fn detours(&self, since_ms: u64, recent: &[Detour]) -> Vec<Detour> {
        self.detours.lock().since(since_ms, recent)
    }
}

/// Asks the edges for what is new. It never returns.
pub(crate) async fn follow(app: &App, log: &Arc<FailureLog>) {
    // What the edges have from before this process is stored too.
    let mut asked_ms = app.clock.unix_millis().saturating_sub(files::HOUR_MS);
    let mut has_warned = false;
    for round in (0..ROUNDS_PER_MINUTE).cycle() {
        tokio::time::sleep(ROUND).await;
        let since_ms = std::mem::replace(&mut asked_ms, app.clock.unix_millis());
        match store(app, log, asked_ms.saturating_sub(since_ms), round == 0).await {
            Err(error) if !std::mem::replace(&mut has_warned, true) => tracing::warn!(%error, "cannot store failed requests"),
            Err(_) => {}
            Ok(()) => has_warned = false,
        }
    }
}

/// Stores what has happened since the last round.
pub(crate) async fn catch_up(app: &App, log: &Arc<FailureLog>) -> io::Result<()> {
    store(app, log, ROUND.as_millis() as u64, true).await
}

async fn store(app: &App, log: &Arc<FailureLog>, within_ms: u64, with_detours: bool) -> io::Result<()> {
    let failed = app.source.failed_requests(FailedQuery { within_ms: within_ms + OVERLAP_MS, limit: requests::MOST_PER_MINUTE }).await;
    let detours = match with_detours {
        true => app.source.failures(FailureQuery::default()).await.unwrap_or_default().detours,
        false if failed.is_empty() => return Ok(()),
        false => Vec::new(),
    };
    let log = Arc::clone(log);
    let now_ms = app.clock.unix_millis();
    let write = move || {
        let result = log.add_requests(&failed).and(log.add_detours(&detours, now_ms));
        log.files.trim(now_ms);
        result
    };
    tidegate_runtime::spawn_blocking(write).await?
}

const ROUND: Duration = Duration::from_secs(3);
const ROUNDS_PER_MINUTE: u32 = 20;
/// An edge that misses one round is asked for the same time again.
const OVERLAP_MS: u64 = 4_000;

#[cfg(test)]
mod tests {
    use tidegate_admin::read::{FailureCause, RequestSummary};

    use super::files::HOUR_MS;
    use super::*;

    const NOW_MS: u64 = 500_000 * HOUR_MS;

    fn failed(created_ms: u64, number: u128, cause: Option<FailureCause>) -> Explanation {
        let id = format!("gen-{}", ulid::Ulid::from_parts(created_ms, number));
        Explanation { request: RequestSummary { id, created_ms, cause, ..RequestSummary::default() }, ..Explanation::default() }
    }

    fn all_ids(log: &FailureLog) -> Vec<String> {
        let mut ids = Vec::new();
        let mut query = RequestQuery { limit: Some(70), ..RequestQuery::default() };
        loop {
            let page = requests::list(&log.files, &query);
            ids.extend(page.requests.into_iter().map(|request| request.id));
            let Some(cursor) = page.next_cursor else { return ids };
            query.cursor = Some(cursor);
        }
    }

    #[test]
    fn a_request_is_stored_once_over_restarts_and_for_a_week() {
        let directory = tempfile::tempdir().unwrap();
        let open = || FailureLog::open(directory.path().join("failures"));
        let all: Vec<_> = (0..200).map(|age| failed(NOW_MS - age * HOUR_MS, 0, None)).collect();
        open().add_requests(&all[..150]).unwrap();
        let log = open();
        log.add_requests(&all).unwrap();
        assert_eq!(all_ids(&log), all.iter().map(|one| one.request.id.clone()).collect::<Vec<_>>());
        log.files.trim(NOW_MS);
        assert_eq!([168, 169].map(|age| log.request(&all[age].request.id).is_some()), [true, false]);
    }

    #[test]
    fn the_errors_of_clients_leave_room_for_an_outage_and_each_of_its_minutes_has_examples() {
        let directory = tempfile::tempdir().unwrap();
        let log = FailureLog::open(directory.path().to_owned());
        let flood = |at_ms, cause| (0..1_000).map(|number| failed(at_ms, number, cause)).collect::<Vec<_>>();
        log.add_requests(&flood(NOW_MS, None)).unwrap();
        (0..60).for_each(|minute| log.add_requests(&flood(NOW_MS + 1 + minute * 60_000, Some(FailureCause::Timeout))).unwrap());
        let ids = all_ids(&log);
        assert_eq!((ids.len(), RequestSummary::arrival_ms(&ids[0])), (250 + 1_000 + 55 * 10, Some(NOW_MS + 1 + 59 * 60_000)));
    }

    #[test]
    fn a_line_that_a_crash_has_cut_costs_no_other() {
        let directory = tempfile::tempdir().unwrap();
        let log = FailureLog::open(directory.path().to_owned());
        log.files.append(files::REQUESTS, 500_000, "\n{\"request\":{\"id\"").unwrap();
        log.add_requests(&[failed(NOW_MS, 1, None)]).unwrap();
        assert_eq!(all_ids(&log).len(), 1);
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

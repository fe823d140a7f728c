//! The task that sends this edge's requests to the list.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_history::requests::{Now, Requests};
use tidegate_proto::v1::{OmittedRequests, RequestUpload};
use tidegate_runtime::Shutdown;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use super::client;
use super::reader::Reader;
use crate::records::list::List;
use crate::shared::Shared;

struct Sender<'a> {
    shared: &'a Shared,
    /// Locked by one blocking call at a time, which may outlive the future that has started it.
    reader: Arc<Mutex<Reader>>,
    maintain_at: Instant,
    failing_since: Option<Instant>,
    is_logged: bool,
}

/// Runs until the stop is requested, and then sends what is left for at most a second.
pub(crate) async fn run(shared: Arc<Shared>, stop: Shutdown) {
    let feed = shared.spend.ledger.feed();
    let opening = Arc::clone(&shared);
    let Ok(reader) = tidegate_runtime::spawn_blocking(move || open(&opening)).await else { return };
    let reader = Arc::new(Mutex::new(reader));
    let mut sender = Sender { shared: &shared, reader, maintain_at: Instant::now(), failing_since: None, is_logged: false };
    let rounds = async {
        loop {
            let flush = feed.written();
            let sent = sender.catch_up().await;
            feed.set_tried(flush, sent.is_ok());
            let pause = sender.note(sent);
            sender.maintain().await;
            // Both branches only wait, and a notice that nobody took is kept.
            tokio::select! {
                () = feed.due.notified() => {}
                () = sleep(pause) => {}
            }
        }
    };
    // Dropping a round is safe: the reader keeps its upload until that is acknowledged.
    tokio::select! {
        () = rounds => {}
        () = stop.requested() => {}
    }
    // What is not sent now stays in the journal for the next start.
    let _ = timeout(LAST_ROUND, sender.catch_up()).await;
    sender.save_position().await;
}

fn open(shared: &Shared) -> Reader {
    let ledger = &shared.spend.ledger;
    let feed = Arc::clone(ledger.feed());
    let Some(directory) = &shared.config.ledger.directory else { return Reader::in_memory(feed) };
    let file = match &shared.records.list {
        List::Own { requests, .. } => {
            let file = directory.join("requests-stored.position");
            if !requests.exists() {
                // The list is rebuilt from the journal. If the file stays, it only lacks older requests.
                let _ = std::fs::remove_file(&file);
            }
            file
        }
        List::Mesh { .. } => {
            remove_own_list(directory);
            directory.join("requests-sent.position")
        }
    };
    Reader::of_journal(feed, directory.clone(), file, ledger.progress())
}

/// An edge that has joined a mesh would never expire or erase the requests of its standalone time.
fn remove_own_list(directory: &Path) {
    if let Err(error) = Requests::remove(directory) {
        tracing::warn!(%error, directory = %directory.display(), "cannot delete `requests.db`, which this edge no longer uses");
    }
}

impl Sender<'_> {
    /// Sends everything that is written.
    async fn catch_up(&mut self) -> Result<(), Status> {
        loop {
            let (upload, has_more) = self.with_reader(Reader::read).await?;
            let is_empty = upload.requests.is_empty() && upload.omitted.is_empty();
            let omitted = if is_empty { Vec::new() } else { self.send(upload).await? };
            self.reader.lock().acknowledge(&omitted);
            if !has_more {
                return Ok(());
            }
            self.maintain().await;
        }
    }

    async fn send(&self, upload: RequestUpload) -> Result<Vec<OmittedRequests>, Status> {
        match &self.shared.records.list {
            List::Own { requests, .. } => {
                let requests = Arc::clone(requests);
                let now = self.now();
                blocking(move || requests.add(upload, now)).await
            }
            List::Mesh { edge } => {
                let (mut client, cluster_id) = client(self.shared)?;
                let added = timeout(UPLOAD_TIMEOUT, client.add(RequestUpload { cluster_id, edge: edge.clone(), ..upload })).await;
                Ok(added.map_err(|_| Status::deadline_exceeded("the control node did not respond in time"))??.into_inner().omitted)
            }
        }
    }

    /// Logs a lasting failure once, and returns the time until the next round.
    fn note(&mut self, sent: Result<(), Status>) -> Duration {
        match sent {
            Ok(()) => {
                if self.is_logged {
                    tracing::info!("requests reach the list of requests again");
                }
                self.failing_since = None;
                self.is_logged = false;
            }
            // A control node that is not upgraded yet.
            Err(status) if status.code() == Code::Unimplemented => return UNIMPLEMENTED_PAUSE,
            Err(status) => {
                let since = *self.failing_since.get_or_insert_with(Instant::now);
                if !self.is_logged && since.elapsed() >= FAILING_AFTER {
                    tracing::warn!(error = status.message(), "cannot add to the list of requests; they wait on this edge");
                    self.is_logged = true;
                }
            }
        }
        ROUND
    }

    async fn maintain(&mut self) {
        if Instant::now() < self.maintain_at {
            return;
        }
        self.maintain_at = Instant::now() + MAINTAIN_EVERY;
        self.save_position().await;
        if let List::Own { requests, .. } = &self.shared.records.list {
            let requests = Arc::clone(requests);
            let now = self.now();
            match blocking(move || requests.expire(now)).await {
                Ok(true) => self.maintain_at = Instant::now(),
                Ok(false) => {}
                Err(status) => tracing::warn!(error = status.message(), "cannot delete old requests from the list"),
            }
        }
    }

    async fn save_position(&self) {
        if let Err(status) = self.with_reader(Reader::save_position).await {
            tracing::debug!(error = status.message(), "the next start sends some requests to the list again");
        }
    }

    async fn with_reader<T: Send + 'static>(&self, work: fn(&mut Reader) -> io::Result<T>) -> Result<T, Status> {
        let reader = Arc::clone(&self.reader);
        blocking(move || work(&mut reader.lock())).await
    }

    fn now(&self) -> Now {
        Now { unix_ms: self.shared.clock.unix_millis(), monotonic_ms: self.shared.clock.micros() / 1_000 }
    }
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> io::Result<T> + Send + 'static) -> Result<T, Status> {
    let done = tidegate_runtime::spawn_blocking(work).await.map_err(io::Error::other).flatten();
    done.map_err(|error| Status::unavailable(error.to_string()))
}

/// A commit writes a page of each index, however few requests it has.
const ROUND: Duration = Duration::from_secs(2);
const LAST_ROUND: Duration = Duration::from_secs(1);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);
const UNIMPLEMENTED_PAUSE: Duration = Duration::from_secs(30);
/// Longer than the restart of a control node.
const FAILING_AFTER: Duration = Duration::from_secs(30);
const MAINTAIN_EVERY: Duration = Duration::from_secs(30);

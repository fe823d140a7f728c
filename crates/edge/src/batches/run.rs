//! One edge's run of a batch: validates it, sends the lines without a result, and makes the files of results.
//!
//! Two futures work together. One reads and sends lines, and the other writes their results to the log and decides when to stop.

mod vendor_jobs;

use std::collections::HashSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{Stream, StreamExt, TryStreamExt};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

use super::Place;
use super::input::{self, Checker, Problem, Request};
use super::line::{self, Tried};
use super::log::{self, Log};
use super::memory::LineSizes;
use super::output::{self, LineResult};
use super::record::{Batch, Format, Progress, Stop};
use crate::files::{File, Files, Line, Promised, Result, Space, StoreError, Writer, if_readable};
use crate::net::memory::{Room, Urgency};
use crate::worker::Worker;

/// Runs a batch until it ends, another edge takes it, or this one drains.
pub(super) async fn run(worker: &Arc<Worker>, files: &Arc<Files>, place: &Place) -> Result<()> {
    let Some(batch) = if_readable(files.get_json::<Batch>(&place.name).await)? else { return Ok(()) };
    match files.get_json::<Batch>(&batch.name()).await {
        Ok(Some(stored)) if stored.progress.ended_at.is_none() => {}
        Ok(_) => return clean_up(files, &batch).await,
        // The open record has all that the damaged one had.
        Err(StoreError::Undecryptable(_)) => files.put_json(&batch.name(), &batch).await?,
        Err(error) => return Err(error),
    }
    let Some(log) = Log::take_over(files, batch, worker.shared.config.files.takeover_after).await? else { return Ok(()) };
    let batch = log.batch.clone();
    let (updates, received) = mpsc::channel(worker.shared.config.files.concurrency);
    let (written, progress) = watch::channel(batch.progress.clone());
    let copy = files.promise();
    copy.add(files.list(&batch.work_folder()).await?.iter().map(|entry| entry.bytes).sum());
    let run = Run { worker, files, place, batch: &batch, updates, progress, sizes: LineSizes::default(), copy };
    // Whichever ends first ends the run. What is dropped was neither stored nor charged.
    let ended = tokio::select! {
        lost = write(worker, files, log, received, written) => return lost,
        ended = Box::pin(run.work()) => ended?,
    };
    let Some(ended) = ended else { return Ok(()) };
    files.put_json(&ended.name(), &ended).await?;
    worker.shared.metrics.policy("batch", "", ended.status());
    clean_up(files, &ended).await
}

async fn clean_up(files: &Files, batch: &Batch) -> Result<()> {
    files.delete(&batch.work_folder()).await?;
    if batch.input_file.is_none() {
        files.delete(&batch.input.folder).await?;
    }
    files.delete(&batch.open_name()).await
}

enum Update {
    Valid(u32),
    Invalid(Vec<Problem>),
    Jobs(u32),
    Results(Vec<LineResult>),
    Stop(Stop),
    Finalizing,
}

/// With the channel that tells its sender when it is stored.
type Sent = (Update, oneshot::Sender<()>);

/// Appends updates to the log, and sends heartbeats in between. Ends only when the batch is lost.
async fn write(
    worker: &Worker,
    files: &Files,
    mut log: Log<'_>,
    mut updates: mpsc::Receiver<Sent>,
    written: watch::Sender<Progress>,
) -> Result<()> {
    let shared = &worker.shared;
    let mut looked = None::<Instant>;
    let heartbeat = shared.config.files.takeover_after / 4;
    let enough = shared.config.files.concurrency.div_ceil(2);
    loop {
        let mut stop = None;
        let mut results = Vec::new();
        let mut senders = Vec::new();
        let mut bytes = 0;
        if looked.is_none_or(|at| at.elapsed() >= LOOK_EVERY) && log.batch.progress.finalizing_at.is_none() {
            stop = reason_to_stop(worker, files, &log.batch).await;
            looked = Some(Instant::now());
        }
        let progress = &mut log.batch.progress;
        let mut until = Instant::now() + LOOK_EVERY.min(heartbeat);
        stop = stop.filter(|_| progress.stop.is_none());
        while stop.is_none() && results.len() < enough && bytes < ENTRY_BYTES {
            let Ok(Some((update, sender))) = tokio::time::timeout_at(until, updates.recv()).await else { break };
            let now = shared.clock.unix_seconds();
            until = until.min(Instant::now() + GATHER);
            senders.push(sender);
            match update {
                Update::Valid(total) => (progress.total, progress.began_at) = (Some(total), Some(now)),
                Update::Invalid(problems) => (progress.problems, stop) = (problems, Some(Stop::Invalid)),
                Update::Results(more) => {
                    bytes += more.iter().map(|one| one.text.len()).sum::<usize>();
                    results.extend(more);
                }
                Update::Jobs(count) => progress.jobs = Some(count),
                Update::Stop(reason) => stop = Some(reason),
                Update::Finalizing => progress.finalizing_at = progress.finalizing_at.or(Some(now)),
            }
        }
        progress.stop = progress.stop.or(stop.map(|stop| (stop, shared.clock.unix_seconds())));
        let is_owner = match stop.is_none() && senders.is_empty() {
            true if log.age() < heartbeat => continue,
            // The next entry shows whether the batch was lost while the store was away.
            true => log.heartbeat().await.unwrap_or(true),
            false => log.append(results).await?,
        };
        if !is_owner {
            return Err(StoreError::Failed("another edge has taken it over".to_owned()));
        }
        written.send_replace(log.batch.progress.clone());
        senders.into_iter().for_each(|sender| _ = sender.send(()));
    }
}

async fn reason_to_stop(worker: &Worker, files: &Files, batch: &Batch) -> Option<Stop> {
    if let Err(stop) = line::principal(&worker.shared, batch) {
        return Some(stop);
    }
    if worker.shared.clock.unix_seconds() >= batch.expires_at {
        return Some(Stop::Expired);
    }
    batch.cancelled_at(files).await.ok().flatten().map(|_| Stop::Cancelled)
}

struct Run<'a> {
    worker: &'a Arc<Worker>,
    files: &'a Arc<Files>,
    place: &'a Place,
    sizes: LineSizes,
    /// The space for copying its results from the log into their files.
    copy: Promised<'a>,
    /// As it was when this run began.
    batch: &'a Batch,
    updates: mpsc::Sender<Sent>,
    /// As of the last entry.
    progress: watch::Receiver<Progress>,
}

/// A line without a result: the range for [`Progress::mark_done`], and its request.
type Pending = ((u64, u64), Request);

impl Run<'_> {
    /// The batch as it has ended. `None` if this edge drains before that.
    async fn work(&self) -> Result<Option<Batch>> {
        // The writer's first look would come after the first lines.
        if self.batch.progress.finalizing_at.is_none()
            && let Some(stop) = reason_to_stop(self.worker, self.files, self.batch).await
        {
            self.update(Update::Stop(stop)).await;
        }
        match self.run_lines().await {
            Ok(false) => return Ok(None),
            Ok(true) => {}
            Err(error) if error.is_loss() => self.update(Update::Stop(Stop::InputLost)).await,
            Err(error) => return Err(error),
        }
        self.update(Update::Finalizing).await;
        let progress = self.progress.borrow().clone();
        self.finalize(Batch { progress, ..self.batch.clone() }).await.map(Some)
    }

    /// Whether all have a result.
    async fn run_lines(&self) -> Result<bool> {
        if self.batch.progress.total.is_none() && self.stop().is_none() {
            self.update(self.validate().await?).await;
        }
        if self.progress.borrow().total.is_none() {
            return Ok(true);
        }
        let mut jobs = Box::pin(self.jobs()).await?;
        if !jobs.is_empty() {
            self.advance(&mut jobs).await?;
            self.send_lines(&jobs.iter().flat_map(|job| job.lines.iter().copied()).collect()).await?;
        }
        while !jobs.is_empty() && !self.worker.draining.is_announced() {
            self.place.set_waiting(true);
            self.pause().await;
            self.advance(&mut jobs).await?;
        }
        self.place.set_waiting(false);
        if !jobs.is_empty() {
            jobs.into_iter().for_each(vendor_jobs::Job::hand_over);
            return Ok(false);
        }
        self.send_lines(&HashSet::new()).await?;
        // Its client has seen it as `cancelling`.
        if self.stop().is_none() && self.batch.cancelled_at(self.files).await?.is_some() {
            self.update(Update::Stop(Stop::Cancelled)).await;
        }
        let Some(stop) = self.stop() else { return Ok(!self.worker.draining.is_announced()) };
        self.fence().await;
        let skipped = self.pending().map_ok(|(lines, request)| output::of_skipped(self.batch, lines, &request.custom_id, stop));
        let mut skipped = pin!(skipped.try_chunks(SKIPPED_AT_ONCE));
        while let Some(results) = skipped.try_next().await.map_err(|failed| failed.1)? {
            self.update(Update::Results(results)).await;
        }
        Ok(true)
    }

    /// Sends the lines without a result, except those with these numbers, until the batch stops or the edge drains.
    async fn send_lines(&self, others: &HashSet<u64>) -> Result<()> {
        let pending = self.pending().take_while(|_| std::future::ready(self.stop().is_none() && !self.worker.draining.is_announced()));
        let own = pending.try_filter(|((_, end), _)| std::future::ready(!others.contains(&(end - 1))));
        let admitted = own.and_then(|line| async move {
            while self.files.space() < Space::ForBatches && self.stop().is_none() && !self.worker.draining.is_announced() {
                self.wait(LOOK_EVERY).await;
            }
            let stopped = pin!(self.stopped());
            let room = tokio::select! {
                room = self.room(self.sizes.needed(&self.batch.endpoint, &line.1.body)) => Some(room),
                _ = self.worker.draining.or(stopped) => None,
            };
            Ok((room, line))
        });
        let running = admitted.try_for_each_concurrent(self.worker.shared.config.files.concurrency, |(room, line)| async move {
            self.run_line(line).await;
            drop(room);
            Ok(())
        });
        Box::pin(running).await
    }

    async fn room(&self, bytes: usize) -> Room {
        self.worker.shared.room(self.batch.workspace.as_deref(), Urgency::Background).resized_for_guess(bytes).await
    }

    async fn validate(&self) -> Result<Update> {
        let mut checker = Checker::new(self.batch.format, &self.batch.endpoint);
        let mut problems = Vec::new();
        let mut lines = pin!(self.lines());
        while let Some(Line { number, text }) = lines.try_next().await? {
            problems.extend(checker.check(text.as_ref()).err().map(|problem| Problem { line: Some(number), ..problem }));
            if problems.len() == MOST_PROBLEMS || problems.last().is_some_and(|problem| problem.code == input::TOO_MANY) {
                break;
            }
        }
        if problems.is_empty() && checker.count() == 0 {
            problems.push(Problem::new("empty_file", None, "The input file has no requests."));
        }
        Ok(if problems.is_empty() { Update::Valid(checker.count()) } else { Update::Invalid(problems) })
    }

    /// Ends without a result if the batch stops, or the edge drains.
    async fn run_line(&self, (lines, request): Pending) {
        let mut outages = 0;
        let mut was_wasted = false;
        while self.stop().is_none() && !self.worker.draining.is_announced() {
            let pause = match line::send(self.worker, self.batch, request.body.clone(), self.progress.clone()).await {
                Tried::Unavailable(_) if outages < MOST_OUTAGES => {
                    outages += 1;
                    LEAST_PAUSE * (1 << outages)
                }
                Tried::Wasted(_) if !std::mem::replace(&mut was_wasted, true) => LEAST_PAUSE,
                Tried::Final(response) | Tried::Unavailable(response) | Tried::Wasted(response) => {
                    self.sizes.learn(response.body.len());
                    // A large body has room in the memory budget. Until the result is stored, that keeps further responses unread.
                    let _room = response.body.clone();
                    return self.update(Update::Results(vec![output::of_response(self.batch, lines, &request.custom_id, response)])).await;
                }
                Tried::Wait(wait) => wait.max(LEAST_PAUSE),
                Tried::Stop(_) if self.stop().is_some() => return,
                Tried::Stop(stop) => return self.update(Update::Stop(stop)).await,
            };
            self.wait(pause.min(LONGEST_PAUSE).mul_f64(1.0 + fastrand::f64() / 2.0)).await;
        }
    }

    /// Ends early if the batch stops, or the edge drains.
    async fn wait(&self, time: Duration) {
        self.worker.draining.or(pin!(tokio::time::timeout(time, self.stopped()))).await;
    }

    /// Copies the results from the log into their files.
    async fn finalize(&self, mut batch: Batch) -> Result<Batch> {
        let owner = &self.batch.owner;
        let now = self.worker.shared.clock.unix_seconds();
        // An edge that repeats this writes the same files.
        let ids = [1, 2].map(|number| ulid::Ulid(batch.id.parse::<ulid::Ulid>().unwrap_or_default().0 ^ number).to_string());
        let expires_at = now + batch.results_for;
        self.files.delete_after(expires_at, &ids.iter().flat_map(|id| [owner.file(id), owner.data(id)]).collect::<Vec<_>>()).await?;
        let mut writers = ids.each_ref().map(|id| Writer::new(self.files, owner.data(id)));
        let mut entries = Box::pin(log::results(self.files, &batch));
        let mut has_lost_results = false;
        while let Some(results) = entries.next().await {
            if results.as_ref().is_err_and(StoreError::is_loss) {
                has_lost_results = true;
                continue;
            }
            for (writer, results) in writers.iter_mut().zip(&results?) {
                writer.write(results).await?;
            }
        }
        drop(entries);
        if has_lost_results {
            // The log is also gone if another edge has ended the batch.
            self.fence().await;
            batch.progress.stop = Some((Stop::InputLost, now));
        }
        let mut made = Vec::new();
        for ((writer, id), kind) in writers.into_iter().zip(ids).zip(["output", "error"]) {
            let content = writer.finish().await?;
            let filename = format!("{}_{kind}.jsonl", batch.public_id());
            let file = (content.bytes > 0).then(|| File {
                id,
                filename,
                purpose: "batch_output".to_owned(),
                created_at: now,
                expires_at,
                content,
            });
            if let Some(file) = file.as_ref().filter(|_| batch.format == Format::Openai) {
                self.files.put_json(&owner.file(&file.id), file).await?;
            }
            made.push(file);
        }
        batch.progress.errors = made.pop().flatten();
        batch.progress.output = made.pop().flatten();
        batch.progress.ended_at = Some(now);
        Ok(batch)
    }

    fn lines(&self) -> impl Stream<Item = Result<Line>> + Send + use<> {
        self.batch.input.lines(self.files, self.worker.shared.config.limits.body_bytes)
    }

    /// Input that is lost stops the batch like any other cause, so that what vendors have got is still collected and charged.
    fn pending(&self) -> impl Stream<Item = Result<Pending>> + Send {
        let done = self.progress.borrow().clone();
        let mut first = 1;
        let readable = self.lines().filter_map(move |line| async move {
            if line.as_ref().is_err_and(StoreError::is_loss) {
                self.update(Update::Stop(Stop::InputLost)).await;
                return None;
            }
            Some(line)
        });
        readable.try_filter_map(move |Line { number, text }| {
            let lines = (std::mem::replace(&mut first, number + 1), number + 1);
            // An edge with a lower limit on bodies than the one that validated it cannot read the line.
            let read = || input::read(self.batch.format, &self.batch.endpoint, text.as_ref()?).ok();
            let request =
                (!done.is_done(number)).then(|| read().ok_or_else(|| StoreError::Failed(format!("line {number} cannot be read here"))));
            std::future::ready(request.transpose().map(|request| Some((lines, request?))))
        })
    }

    /// Returns once all earlier updates are stored, and only if this edge still has the batch.
    async fn fence(&self) {
        self.update(Update::Results(Vec::new())).await;
    }

    /// Returns once the update is stored.
    async fn update(&self, update: Update) {
        if let Update::Results(results) = &update {
            self.copy.add(results.iter().map(|result| result.text.len() as u64).sum());
        }
        let (sender, stored) = oneshot::channel();
        // Without the writer, the run is about to be dropped.
        if self.updates.send((update, sender)).await.is_err() || stored.await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    fn stop(&self) -> Option<Stop> {
        self.progress.borrow().stop.map(|(stop, _)| stop)
    }

    async fn stopped(&self) {
        drop(self.progress.clone().wait_for(|progress| progress.stop.is_some()).await);
    }
}

/// How often the key, the time and the request to cancel are looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// A result waits this long for others to share its entry.
const GATHER: Duration = Duration::from_millis(100);
const ENTRY_BYTES: usize = 2 << 20;
const SKIPPED_AT_ONCE: usize = 2_000;
const MOST_PROBLEMS: usize = 100;
/// With their pauses, these outlast an outage of five minutes.
const MOST_OUTAGES: u32 = 9;
const LEAST_PAUSE: Duration = Duration::from_millis(500);
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

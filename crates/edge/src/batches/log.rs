//! The log of a running batch. Each entry has the progress so far, and the results that are new.
//!
//! Entries are numbered, and the store creates each only once. So writing the next entry is how an edge takes a batch over, and how the one
//! before learns that it has lost it. A line is charged after its entry is written, and so by one edge only.

use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use tokio::time::Instant;

use super::output::{Kind, LineResult};
use super::record::{Batch, Format, Progress};
use crate::files::{Files, Result, StoreError, parse};

pub(super) struct Log<'a> {
    files: &'a Files,
    /// With the progress of the last entry, and the changes for the next.
    pub(super) batch: Batch,
    /// When the last entry or heartbeat began.
    written: Instant,
    /// After this time, another edge may have taken the batch.
    takeover_after: Duration,
}

impl<'a> Log<'a> {
    /// Continues after the last entry. `None` if another edge was first.
    pub(super) async fn take_over(files: &'a Files, mut batch: Batch, takeover_after: Duration) -> Result<Option<Self>> {
        // The open record is written after an entry, so it can be behind.
        while let Some(entry) = files.get(&entry_name(&batch, batch.progress.entry + 1)).await? {
            batch.progress = progress_of(&entry)?;
        }
        batch.progress.writer = fastrand::u64(..);
        let mut log = Self { files, batch, written: Instant::now(), takeover_after };
        if !log.append(Vec::new()).await? {
            return Ok(None);
        }
        // Without this, two edges could run and charge the same lines.
        if files.create(&entry_name(&log.batch, log.batch.progress.entry), entry(&log.batch, &[])).await? {
            return Err(StoreError::Failed("the store ignores `If-None-Match`, which batches need".to_owned()));
        }
        Ok(Some(log))
    }

    pub(super) fn age(&self) -> Duration {
        self.written.elapsed()
    }

    /// Shows that this edge is alive, without an entry. False if another edge has taken the batch.
    pub(super) async fn heartbeat(&mut self) -> Result<bool> {
        let began = Instant::now();
        if self.has_ended_elsewhere().await? || self.files.get(&entry_name(&self.batch, self.batch.progress.entry + 1)).await?.is_some() {
            return Ok(false);
        }
        self.files.put_json(&self.batch.open_name(), &self.batch).await?;
        self.written = began;
        Ok(true)
    }

    /// After a long silence, another edge may have ended the batch and deleted its log.
    async fn has_ended_elsewhere(&self) -> Result<bool> {
        let is_silent = self.age() > self.takeover_after / 2;
        Ok(is_silent && self.files.get_json::<Batch>(&self.batch.name()).await?.is_none_or(|batch| batch.progress.ended_at.is_some()))
    }

    /// Stores results and the progress, and then charges them. False if another edge has taken the batch.
    pub(super) async fn append(&mut self, results: Vec<LineResult>) -> Result<bool> {
        results.iter().for_each(|result| count(&mut self.batch.progress, result));
        self.batch.progress.entry += 1;
        let entry = entry(&self.batch, &results);
        let given_up = Instant::now() + STORE_OUTAGE;
        loop {
            let began = Instant::now();
            match self.write(entry.clone()).await {
                Ok(false) => return Ok(false),
                Ok(true) => break self.written = began,
                Err(error) if began > given_up => return Err(error),
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
        results.into_iter().filter_map(|result| result.uncharged).for_each(|uncharged| uncharged.charge());
        if let Err(error) = self.files.put_json(&self.batch.open_name(), &self.batch).await {
            tracing::debug!(%error, "the progress of a batch is not shown yet");
        }
        Ok(true)
    }

    async fn write(&self, entry: Bytes) -> Result<bool> {
        let Progress { entry: number, writer, .. } = &self.batch.progress;
        let files = self.files;
        if self.has_ended_elsewhere().await? {
            return Ok(false);
        }
        let name = entry_name(&self.batch, *number);
        if files.create(&name, entry).await? {
            return Ok(true);
        }
        // An earlier try may have succeeded without a response.
        let found = files.get(&name).await?.ok_or_else(|| StoreError::Failed("an entry is being written".to_owned()))?;
        Ok(progress_of(&found)?.writer == *writer)
    }
}

/// The results in each entry: those of the output file, and those of the error file.
pub(super) fn results<'a>(files: &'a Files, batch: &'a Batch) -> impl Stream<Item = Result<[Vec<u8>; 2]>> + Send + 'a {
    let read = futures_util::stream::iter(1..=batch.progress.entry).map(move |number| async move {
        let entry = files.get(&entry_name(batch, number)).await?.ok_or(StoreError::Missing)?;
        let mut both = [Vec::new(), Vec::new()];
        for (mark, line) in entry.split_inclusive(|byte| *byte == b'\n').skip(1).filter_map(<[u8]>::split_first) {
            both[usize::from(*mark == ERROR)].extend_from_slice(line);
        }
        Ok(both)
    });
    read.buffered(2)
}

/// The progress on the first line, and then each result after a mark.
fn entry(batch: &Batch, results: &[LineResult]) -> Bytes {
    let mut entry = serde_json::to_vec(&batch.progress).unwrap_or_default();
    entry.push(b'\n');
    for result in results {
        entry.push(if result.kind == Kind::Succeeded || batch.format == Format::Anthropic { OUTPUT } else { ERROR });
        entry.extend_from_slice(&result.text);
        entry.push(b'\n');
    }
    entry.into()
}

fn count(progress: &mut Progress, result: &LineResult) {
    progress.mark_done(result.lines);
    *match result.kind {
        Kind::Succeeded => &mut progress.succeeded,
        Kind::Failed => &mut progress.failed,
        Kind::Skipped => &mut progress.skipped,
    } += 1;
    let Some(uncharged) = &result.uncharged else { return };
    let (charged, usage) = uncharged.amount();
    progress.native += u32::from(uncharged.is_native());
    progress.charged = (progress.charged() + charged).picodollars().to_string();
    progress.input_tokens += usage.prompt_tokens;
    progress.cached_tokens += usage.cached_tokens;
    progress.output_tokens += usage.completion_tokens;
    progress.reasoning_tokens += usage.reasoning_tokens;
}

fn progress_of(entry: &[u8]) -> Result<Progress> {
    parse(entry.split(|byte| *byte == b'\n').next().unwrap_or_default())
}

fn entry_name(batch: &Batch, number: u64) -> String {
    format!("{}{number}", batch.work_folder())
}

const OUTPUT: u8 = b'+';
const ERROR: u8 = b'-';
/// Results wait this long for a store that is away, because running them again would cost money.
const STORE_OUTAGE: Duration = Duration::from_secs(300);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

//! Turns journal entries into uploads for the list. Its calls block.

use std::io::{self, Cursor};
use std::path::PathBuf;
use std::sync::Arc;

use prost::Message;
use prost::bytes::Bytes;
use tidegate_durable::Readers;
use tidegate_history::requests::{Class, Sampler, shorten};
use tidegate_journal::frame::{self, Frame};
use tidegate_journal::progress::Progress;
use tidegate_journal::segment::Position;
use tidegate_journal::tail::Tail;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{GenerationRecord, JournalEntry, JournalPosition, OmittedRequests, RequestUpload};

use crate::spend::ledger::Feed;

pub(super) struct Reader {
    feed: Arc<Feed>,
    journal: Option<Journal>,
    /// Without a journal: the entries that were taken from the feed.
    frames: Cursor<Vec<u8>>,
    sampler: Sampler,
    /// Read, and not yet acknowledged.
    upload: RequestUpload,
    upload_bytes: usize,
}

struct Journal {
    tail: Tail,
    /// Has the position before which the list has everything. After a crash, it gets some requests again and ignores them.
    file: PathBuf,
    acknowledged: Position,
    saved: Position,
}

/// The fields of a `JournalEntry` that decide its class. On a busy edge most records are omitted, so they are not decoded whole.
#[derive(Message)]
struct EntryHead {
    #[prost(message, optional, tag = "3")]
    ended: Option<RecordHead>,
    #[prost(message, optional, tag = "5")]
    rejected: Option<()>,
}

#[derive(Message)]
struct RecordHead {
    #[prost(uint64, tag = "5")]
    created_ms: u64,
    #[prost(bytes = "bytes", tag = "12")]
    ending: Bytes,
    #[prost(bytes = "bytes", tag = "33")]
    key: Bytes,
    #[prost(message, repeated, tag = "38")]
    attempts: Vec<()>,
}

impl Reader {
    pub(super) fn in_memory(feed: Arc<Feed>) -> Self {
        Self {
            feed,
            journal: None,
            frames: Cursor::default(),
            sampler: Sampler::default(),
            upload: RequestUpload::default(),
            upload_bytes: 0,
        }
    }

    /// Continues from the position in `file`. Without one, it reads all that the journal still has.
    pub(super) fn of_journal(feed: Arc<Feed>, directory: PathBuf, file: PathBuf, progress: Arc<Progress>) -> Self {
        let stored = std::fs::read(&file).ok().and_then(|bytes| JournalPosition::decode(&*bytes).ok()).unwrap_or_default();
        let mut from = Position { segment: stored.segment, offset: stored.offset };
        if from > progress.written() {
            from = Position::default();
        }
        let journal = Journal { tail: Tail::passive(directory, from, progress), file, acknowledged: from, saved: from };
        Self { journal: Some(journal), ..Self::in_memory(feed) }
    }

    /// What to send next, and whether more is written already. It has the same requests until they are acknowledged.
    pub(super) fn read(&mut self) -> io::Result<(RequestUpload, bool)> {
        let mut has_more = true;
        for _ in 0..ENTRIES_AT_ONCE {
            if self.upload_bytes >= UPLOAD_BYTES {
                break;
            }
            let Some(payload) = self.next_payload()? else {
                has_more = false;
                break;
            };
            if let Some(mut record) = self.admit(payload.into()) {
                shorten(&mut record);
                self.upload_bytes += record.encoded_len();
                self.upload.requests.push(record);
            }
        }
        if self.upload.omitted.is_empty() {
            self.upload.omitted = self.sampler.take_omitted();
            self.upload.omitted.extend(self.feed.rejections.lock().take_omitted());
        }
        Ok((self.upload.clone(), has_more))
    }

    /// The list has what was read, except for `omitted`.
    pub(super) fn acknowledge(&mut self, omitted: &[OmittedRequests]) {
        self.upload = RequestUpload::default();
        self.upload_bytes = 0;
        self.sampler.exhaust(omitted);
        self.feed.rejections.lock().exhaust(omitted);
        if let Some(journal) = &mut self.journal {
            journal.acknowledged = journal.tail.position();
        }
    }

    pub(super) fn save_position(&mut self) -> io::Result<()> {
        if let Some(journal) = &mut self.journal
            && journal.saved != journal.acknowledged
        {
            let Position { segment, offset } = journal.acknowledged;
            tidegate_durable::replace(&journal.file, &JournalPosition { segment, offset }.encode_to_vec(), Readers::Everybody)?;
            journal.saved = journal.acknowledged;
        }
        Ok(())
    }

    fn next_payload(&mut self) -> io::Result<Option<Vec<u8>>> {
        if let Some(journal) = &mut self.journal {
            return journal.tail.next_payload();
        }
        if self.frames.position() >= self.frames.get_ref().len() as u64 {
            self.frames = Cursor::new(self.feed.take_frames());
        }
        Ok(match frame::read(&mut self.frames)? {
            Frame::Whole { payload, .. } => Some(payload),
            Frame::End | Frame::Torn => None,
        })
    }

    /// The record in an entry, if it is to be listed.
    fn admit(&mut self, payload: Bytes) -> Option<GenerationRecord> {
        let head = EntryHead::decode(payload.clone()).ok()?;
        let is_listed = match head.ended {
            Some(record) => self.sampler.admit(Class::new(&record.key, &record.ending, record.attempts.len()), record.created_ms),
            None => head.rejected.is_some(),
        };
        if !is_listed {
            return None;
        }
        match JournalEntry::decode(payload).ok()?.entry? {
            Entry::Ended(record) | Entry::Rejected(record) => Some(record),
            Entry::Begun(_) | Entry::Delivered(_) | Entry::Holding(_) => None,
        }
    }
}

/// Usage shares the connection, and waits at most for this much.
const UPLOAD_BYTES: usize = 256 << 10;
/// Read in a fraction of a second, so that a shutdown does not wait for a backlog.
const ENTRIES_AT_ONCE: usize = 20_000;

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{AttemptRecord, Begun};

    use super::*;

    fn push(feed: &Feed, entries: impl IntoIterator<Item = Entry>) {
        let mut frames = Vec::new();
        for entry in entries {
            frame::append(&mut frames, &JournalEntry { entry: Some(entry) });
        }
        feed.push_frames(&frames, 0, 0);
    }

    fn record(id: &str, ending: &str, attempts: usize) -> GenerationRecord {
        let attempts = vec![AttemptRecord { number: 1, ..AttemptRecord::default() }; attempts];
        GenerationRecord { id: id.into(), key: "ann".into(), created_ms: 60_000, ending: ending.into(), attempts, ..Default::default() }
    }

    #[test]
    fn beyond_the_budget_of_served_requests_failures_and_rejections_are_still_sent() {
        let feed = Arc::new(Feed::default());
        let mut reader = Reader::in_memory(Arc::clone(&feed));
        reader.acknowledge(&[OmittedRequests { minute: 1, class: Class::Served as u32, count: 1 }]);
        push(&feed, (0..50).map(|_| Entry::Ended(record("served", "completed", 1))));
        push(&feed, [Entry::Ended(record("retried", "completed", 2)), Entry::Ended(record("failed", "failed", 1))]);
        push(&feed, [Entry::Begun(Begun::default()), Entry::Rejected(record("rejected", "rejected", 0))]);

        let (upload, has_more) = reader.read().unwrap();
        assert!(!has_more);
        assert_eq!(upload.requests[20..].iter().map(|record| &*record.id).collect::<Vec<_>>(), ["retried", "failed", "rejected"]);
        assert_eq!(upload.omitted, [OmittedRequests { minute: 1, class: Class::Served as u32, count: 30 }]);
        assert_eq!(reader.read().unwrap().0, upload, "it is sent again until it is acknowledged");
        reader.acknowledge(&[]);
        assert_eq!(reader.read().unwrap().0, RequestUpload::default());
    }
}

//! What the list of requests needs of the ledger.

use std::sync::Arc;

use tidegate_history::requests::Class;
use tidegate_journal::progress::Progress;
use tidegate_proto::v1::journal_entry::Entry;
use tidegate_proto::v1::{GenerationRecord, JournalEntry};

use super::{Feed, Ledger};

impl Ledger {
    /// Writes the record of a rejected request, unless too many arrive.
    pub(crate) fn reject(&self, class: Class, arrival_ms: u64, record: impl FnOnce() -> GenerationRecord) {
        let rejections = &self.batches.feed.rejections;
        let is_listed = rejections.lock().admit(class, arrival_ms);
        if is_listed && !self.batches.append(&JournalEntry { entry: Some(Entry::Rejected(record())) }) {
            rejections.lock().omit(class, arrival_ms, 1);
        }
    }

    /// Makes the writer pass on what has ended so far. Returns the number of that flush.
    pub(crate) fn flush_to_list(&self) -> u64 {
        let flush = self.batches.feed.ask();
        self.batches.wake_if(true);
        flush
    }

    pub(crate) fn feed(&self) -> &Arc<Feed> {
        &self.batches.feed
    }

    pub(crate) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }
}

//! What the ledger's writer and the list's sender share.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tidegate_history::requests::{Class, Sampler};
use tokio::sync::{Notify, watch};

/// A flush has a number, and goes through three steps: asked for, written by the ledger, and sent to the list.
#[derive(Default)]
pub(crate) struct Feed {
    /// Rejections are sampled before they are written, because the journal does not need them.
    pub(crate) rejections: Mutex<Sampler>,
    /// The entries of an edge without a journal.
    frames: Mutex<Vec<u8>>,
    asked: AtomicU64,
    written: AtomicU64,
    /// The last flush that the sender has tried, and whether that worked.
    tried: watch::Sender<(u64, bool)>,
    /// Wakes the sender before its time.
    pub(crate) due: Notify,
}

impl Feed {
    /// Takes the frames of so many records, or counts them as omitted if too many wait.
    pub(crate) fn push_frames(&self, frames: &[u8], records: usize, now_ms: u64) {
        let mut waiting = self.frames.lock();
        if waiting.len() >= MOST_BYTES {
            self.rejections.lock().omit(Class::Served, now_ms, records as u64);
            return;
        }
        if waiting.len() < DUE_BYTES && waiting.len() + frames.len() >= DUE_BYTES {
            self.due.notify_one();
        }
        waiting.extend_from_slice(frames);
    }

    pub(crate) fn take_frames(&self) -> Vec<u8> {
        std::mem::take(&mut self.frames.lock())
    }

    /// Begins a flush, and returns its number.
    pub(crate) fn ask(&self) -> u64 {
        self.asked.fetch_add(1, Ordering::SeqCst) + 1
    }

    pub(crate) fn asked(&self) -> u64 {
        self.asked.load(Ordering::SeqCst)
    }

    /// The ledger has written what had ended before this flush.
    pub(crate) fn set_written(&self, flush: u64) {
        if self.written.swap(flush, Ordering::SeqCst) != flush {
            self.due.notify_one();
        }
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::SeqCst)
    }

    pub(crate) fn set_tried(&self, flush: u64, is_sent: bool) {
        self.tried.send_replace((flush, is_sent));
    }

    /// Waits for the end of a flush, and returns whether the list has its requests.
    pub(crate) async fn sent(&self, flush: u64) -> bool {
        self.tried.subscribe().wait_for(|(tried, _)| *tried >= flush).await.is_ok_and(|tried| tried.1)
    }
}

/// About 15,000 requests.
const MOST_BYTES: usize = 8 << 20;
const DUE_BYTES: usize = 256 << 10;

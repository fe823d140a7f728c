//! Bounds the memory of all uploads together.
//!
//! An upload reserves its size before its first byte is read, and keeps that while any attempt may still send it. An upload without room waits
//! unread, so TCP slows its client down.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The memory for uploads, in units of [`UNIT`] bytes.
#[derive(Debug)]
pub(crate) struct UploadMemory {
    free: Arc<Semaphore>,
    total: u32,
}

/// Reserved memory. Dropping it gives the memory back.
pub(crate) struct UploadRoom(OwnedSemaphorePermit);

impl UploadMemory {
    pub(super) fn new(bytes: usize) -> Self {
        let total = units(bytes).max(1);
        Self { free: Arc::new(Semaphore::new(total as usize)), total }
    }

    /// Waits for room, in the order of arrival; `None` if that takes too long. An upload larger than all of the memory runs alone.
    pub(crate) async fn reserve(&self, bytes: usize) -> Option<UploadRoom> {
        let turn = Arc::clone(&self.free).acquire_many_owned(units(bytes).min(self.total));
        tokio::time::timeout(LONGEST_WAIT, turn).await.ok()?.ok().map(UploadRoom)
    }
}

impl UploadRoom {
    /// Keeps room for `needed` bytes until the last slice of `body` is dropped.
    pub(crate) fn keep_for(mut self, body: Bytes, needed: usize) -> Bytes {
        drop(self.0.split(self.0.num_permits().saturating_sub(units(needed) as usize)));
        Bytes::from_owner(Held { body, _room: self })
    }
}

struct Held {
    body: Bytes,
    _room: UploadRoom,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

fn units(bytes: usize) -> u32 {
    u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX)
}

const UNIT: usize = 1024;
/// Below the minute after which proxies commonly give up on a client that cannot send.
const LONGEST_WAIT: Duration = Duration::from_secs(45);

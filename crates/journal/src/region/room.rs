//! Keeps records from taking the memory that limits and totals need. The oldest go first.

use redis::cmd;
use tidegate_quota::StoreError;

use super::{RegionLedger, parsed};

impl RegionLedger {
    /// Fails only if the server is silent. One that refuses a command of this may well take records.
    pub(super) async fn make_room(&self) -> Result<(), StoreError> {
        match self.delete_oldest().await {
            Err(error @ (StoreError::Refused { .. } | StoreError::Protocol { .. })) => {
                self.cannot_make_room.call_once(|| tracing::warn!(%error, "cannot make room in Redis, so records stay until they expire"));
                Ok(())
            }
            deleted => deleted,
        }
    }

    /// Deletes records until a third of the server's memory is free, or [`ROUNDS`] have passed.
    async fn delete_oldest(&self) -> Result<(), StoreError> {
        let mut oldest = cmd("EVAL");
        oldest.arg(include_str!("room.lua")).arg(2).arg(self.ids_key()).arg(self.stream_key()).arg(AT_ONCE);
        for _ in 0..ROUNDS {
            let memory = self.link.memory(&self.ids_key()).await?;
            if memory.used.is_none_or(|used| used <= memory.limit.unwrap_or(ASSUMED_MEMORY) / 3 * 2) {
                break;
            }
            let Some(ids) = parsed::<Option<Vec<String>>>("room", self.link.run("room", &oldest).await?)? else { break };
            self.is_short.call_once(|| {
                tracing::warn!(
                    "two thirds of Redis's memory are used, so records for look-ups are deleted early: raise `maxmemory` to keep them"
                );
            });
            // Not in the script, which must know its keys beforehand. Records that stay because this fails still expire.
            if !ids.is_empty() {
                let keys: Vec<String> = ids.iter().map(|id| format!("{}:record:{id}", self.prefix)).collect();
                self.link.run("room", cmd("UNLINK").arg(keys)).await?;
            }
        }
        Ok(())
    }

    /// The key of the stream that lists the records for look-ups, oldest first.
    pub(super) fn ids_key(&self) -> String {
        format!("{}:record-ids", self.prefix)
    }

    /// The key of the stream of records for consumers.
    pub(super) fn stream_key(&self) -> String {
        format!("{}:records", self.prefix)
    }
}

/// Of a server without `maxmemory`. It is the memory limit of the chart's own Redis.
const ASSUMED_MEMORY: u64 = 256 << 20;
/// Twice a batch of the export, and well under a millisecond of the server's time.
const AT_ONCE: usize = 240;
const ROUNDS: usize = 100;

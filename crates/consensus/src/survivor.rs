//! The state of a cluster without a quorum, as far as its reachable members have it.

use std::io;

use bytes::Bytes;
use futures_util::future::join_all;
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage as _;
use prost::Message as _;
use tidegate_proto::v1::{RaftTail, RaftTailRequest};
use tidegate_runtime::BoxFuture;

use crate::application::Application;
use crate::bootstrap::with_timeout;
use crate::consensus::Consensus;
use crate::error::BackupError;
use crate::member::Instance;
use crate::message::Message as _;
use crate::node::{Node, Running};
use crate::state_store::Machine;
use crate::types::{Entry, Tokio};

impl Consensus {
    /// A snapshot file with every entry of the newest reachable log, applied to the empty application `scratch`. That includes entries which this
    /// node does not know to be committed, because the lost leader may have confirmed them to a client.
    ///
    /// # Errors
    /// If this node is too far behind another one.
    pub fn backup_without_quorum(&self, scratch: Box<dyn Application>) -> BoxFuture<'_, Result<Bytes, BackupError>> {
        Box::pin(async move {
            let stopped = |error: io::Error| BackupError::Stopped(error.to_string());
            let running = self.node.running().ok_or_else(|| BackupError::Stopped(self.node.why_not()))?;
            let snapshot = self.node.state.export().await.map_err(stopped)?;
            let entries = self.node.newest_entries(&running, snapshot.last_log_id.map_or(0, |last| last.index)).await?;
            let finish = move || {
                let cluster_id = snapshot.cluster_id.clone();
                let mut machine = Machine::new(scratch);
                machine.restore(snapshot).map_err(io::Error::other)?;
                entries.into_iter().try_for_each(|entry| machine.apply(entry).map(drop)).map_err(io::Error::other)?;
                Ok(machine.freeze(cluster_id).into_snapshot().encode()?)
            };
            tidegate_runtime::spawn_blocking(finish).await.map_err(io::Error::other).flatten().map_err(stopped)
        })
    }
}

impl Node {
    /// As much of the log after an index as fits one message.
    pub(crate) async fn tail(&self, after: u64) -> io::Result<RaftTail> {
        let mut log = self.log.clone();
        let state = log.get_log_state().await?;
        let mut tail = RaftTail { last_log_id: state.last_log_id.map(|id| id.to_proto()), entries: Vec::new() };
        if state.last_purged_log_id.is_none_or(|purged| purged.index <= after) {
            let mut reader = log.get_log_reader().await;
            let mut bytes = 0;
            for index in after + 1..=state.last_log_id.map_or(0, |last| last.index) {
                let mut read = RaftLogReader::<Tokio>::try_get_log_entries(&mut reader, index..=index).await?;
                let Some(entry) = read.pop().filter(|_| bytes < TAIL_BYTES) else { break };
                let entry = entry.to_proto();
                bytes += entry.encoded_len();
                tail.entries.push(entry);
            }
        }
        Ok(tail)
    }

    async fn tail_of(&self, running: &Running, (id, member): (&u64, &Instance), after: u64) -> Option<RaftTail> {
        if *id == running.own.sender {
            return self.tail(after).await.ok();
        }
        with_timeout(self.peer(&member.address).tail(RaftTailRequest { hello: Some(running.links.hello(*id)), after })).await.ok()
    }

    async fn newest_entries(&self, running: &Running, applied: u64) -> Result<Vec<Entry>, BackupError> {
        let membership = running.membership();
        let ends = join_all(membership.nodes().map(|member| async move {
            let last = self.tail_of(running, member, applied).await?.last_log_id?;
            Some(((last.term, last.leader), last.index, member))
        }));
        let mut entries = Vec::new();
        let Some((_, last, member)) = ends.await.into_iter().flatten().max() else { return Ok(entries) };
        while applied + (entries.len() as u64) < last {
            let more = self.tail_of(running, member, applied + entries.len() as u64).await.unwrap_or_default().entries;
            if more.is_empty() {
                return Err(BackupError::Behind(member.1.name.clone()));
            }
            for entry in more {
                entries.push(Entry::from_proto(entry).map_err(|error| BackupError::Damaged(error.to_string()))?);
            }
        }
        Ok(entries)
    }
}

/// With one more entry of the largest size, it still fits a message.
const TAIL_BYTES: usize = 1 << 20;

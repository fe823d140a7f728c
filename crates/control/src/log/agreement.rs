//! The log that orders commands: Raft, or an in-memory log of one node.

mod in_memory;

use bytes::Bytes;
use tidegate_consensus::{Committed, Consensus, Priority, ProposeError, ReadError, Room, Status};
use tidegate_runtime::BoxFuture;
use tokio::sync::watch;

pub use in_memory::Alone;

/// Puts commands in order. Clones share one order.
#[derive(Clone)]
pub enum Agreement {
    /// A node of a cluster.
    Raft(Consensus),
    /// One node without a disk and without others: for trying things out and for tests. It forgets everything when it ends.
    Alone(Alone),
}

impl Agreement {
    /// Proposes an entry and waits until this node has applied it.
    ///
    /// # Errors
    /// See [`ProposeError`]: only `Unknown` leaves the outcome open.
    pub fn propose(&self, payload: Bytes) -> BoxFuture<'_, Result<Committed, ProposeError>> {
        self.propose_as(Priority::Normal, payload)
    }

    pub(super) fn propose_as(&self, priority: Priority, payload: Bytes) -> BoxFuture<'_, Result<Committed, ProposeError>> {
        Box::pin(async move {
            match self {
                Agreement::Raft(consensus) => consensus.propose_as(priority, payload).await,
                #[cfg(test)]
                Agreement::Alone(alone) if alone.lose_next_response(false) => {
                    alone.propose(payload);
                    Err(ProposeError::Unknown)
                }
                Agreement::Alone(alone) => Ok(alone.propose(payload)),
            }
        })
    }

    /// Makes the reads that follow linearizable. Returns an index that this node has applied.
    ///
    /// # Errors
    /// When no leader could be confirmed, or this node lags behind.
    pub fn read_barrier(&self) -> BoxFuture<'_, Result<u64, ReadError>> {
        Box::pin(async move {
            match self {
                Agreement::Raft(consensus) => consensus.read_barrier().await,
                Agreement::Alone(alone) => Ok(alone.status().applied),
            }
        })
    }

    /// The status of this node.
    pub fn status(&self) -> Status {
        match self {
            Agreement::Raft(consensus) => consensus.status(),
            Agreement::Alone(alone) => alone.status(),
        }
    }

    /// The status of this node, and every change of it.
    pub fn watch_status(&self) -> watch::Receiver<Status> {
        match self {
            Agreement::Raft(consensus) => consensus.watch_status(),
            Agreement::Alone(alone) => alone.watch_status(),
        }
    }

    /// How much room the log has.
    pub fn room(&self) -> Room {
        match self {
            Agreement::Raft(consensus) => *consensus.room().borrow(),
            Agreement::Alone(_) => Room::Plenty,
        }
    }

    /// The node of a cluster, where there is one.
    pub fn consensus(&self) -> Option<&Consensus> {
        match self {
            Agreement::Raft(consensus) => Some(consensus),
            Agreement::Alone(_) => None,
        }
    }
}

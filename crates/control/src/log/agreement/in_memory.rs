//! An in-memory log of one node, which commits every entry immediately.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidegate_consensus::{Committed, MemberStatus, Role, Status, Timing, Uuid};
use tokio::sync::watch;

use crate::log::machine::Machine;

/// A log of one node in memory.
#[derive(Clone)]
pub struct Alone {
    inner: Arc<Inner>,
}

struct Inner {
    machine: Mutex<Machine>,
    status: watch::Sender<Status>,
    #[cfg(test)]
    loses_response: Mutex<bool>,
}

/// The only term there is.
const TERM: u64 = 1;
/// The only node there is.
const NODE: u64 = 1;

impl Alone {
    /// A cluster of this name with nothing in it.
    pub fn new(cluster_id: &str, mut machine: Machine) -> Alone {
        machine.start_at_newest_level();
        let member = MemberStatus {
            id: NODE,
            name: "alone".to_owned(),
            address: String::new(),
            region: "local".to_owned(),
            uuid: Uuid::default(),
            voter: true,
            wants_vote: true,
            auto_vote: false,
            matched: Some(0),
            lag: Some(0),
        };
        let status = Status {
            cluster_id: cluster_id.to_owned(),
            node_id: NODE,
            role: Role::Leader,
            term: TERM,
            leader: Some(NODE),
            millis_since_quorum_ack: Some(0),
            millis_since_leader: Some(0),
            members: vec![member],
            timing: Timing::LOCAL,
            ..Status::default()
        };
        let inner = Inner {
            machine: Mutex::new(machine),
            status: watch::Sender::new(status),
            #[cfg(test)]
            loses_response: Mutex::default(),
        };
        Alone { inner: Arc::new(inner) }
    }

    /// Sets whether the next proposal is applied with an unknown outcome, as during a change of leader. Returns the setting before.
    #[cfg(test)]
    pub(crate) fn lose_next_response(&self, loses: bool) -> bool {
        std::mem::replace(&mut self.inner.loses_response.lock(), loses)
    }

    /// Agrees on an entry at once.
    pub fn propose(&self, payload: Bytes) -> Committed {
        let mut machine = self.inner.machine.lock();
        let index = self.inner.status.borrow().applied + 1;
        let response = machine.apply(index, TERM, payload);
        self.inner.status.send_modify(|status| {
            status.last_log = index;
            status.committed = index;
            status.applied = index;
        });
        Committed { index, term: TERM, response }
    }

    pub(super) fn status(&self) -> Status {
        self.inner.status.borrow().clone()
    }

    pub(super) fn watch_status(&self) -> watch::Receiver<Status> {
        self.inner.status.subscribe()
    }
}

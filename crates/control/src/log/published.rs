//! Publishes the newest state to its readers: sync, health and the admin API.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_runtime::telemetry::TraceContext;
use tokio::sync::watch;

use crate::log::state::State;

/// Where the state is put after each entry. Readers take a reference count and never wait for the task that applies entries.
#[derive(Debug, Clone)]
pub struct Published {
    sender: Arc<watch::Sender<Arc<State>>>,
    /// Oldest first.
    traced: Arc<Mutex<VecDeque<TracedChange>>>,
}

/// A revision whose admin request is traced.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TracedChange {
    pub(crate) revision: u64,
    pub(crate) parent: TraceContext,
    /// Edges compile it, and may reject it. Changes of API keys and people are in force when they arrive.
    pub(crate) is_compiled: bool,
}

impl Published {
    /// Begins with a state.
    pub fn new(state: State) -> Published {
        Published { sender: Arc::new(watch::Sender::new(Arc::new(state))), traced: Arc::default() }
    }

    /// The newest state.
    pub fn load(&self) -> Arc<State> {
        self.sender.borrow().clone()
    }

    /// Wakes at each newer state; those in between may be missed.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.sender.subscribe()
    }

    /// Waits until the state has at least this index.
    pub async fn reached(&self, index: u64) -> Arc<State> {
        let mut states = self.watch();
        match states.wait_for(|state| state.applied() >= index).await {
            Ok(state) => state.clone(),
            // The sender lives as long as `self`.
            Err(_closed) => self.load(),
        }
    }

    /// Call it before the state with this change is published.
    pub(crate) fn trace(&self, change: TracedChange) {
        let mut traced = self.traced.lock();
        if traced.len() == MOST_TRACED {
            traced.pop_front();
        }
        traced.push_back(change);
    }

    /// Newest first.
    pub(crate) fn traced_after(&self, revision: u64) -> Vec<TracedChange> {
        self.traced.lock().iter().rev().take_while(|change| change.revision > revision).copied().collect()
    }

    /// Publishes a newer state.
    pub fn publish(&self, state: &State) {
        self.sender.send_replace(Arc::new(state.clone()));
    }
}

/// An edge that is further behind gets no spans for the older changes.
pub(crate) const MOST_TRACED: usize = 256;

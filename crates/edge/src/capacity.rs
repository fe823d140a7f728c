//! The vendor limits that attempts must pass: declared pools, and the limits that are learned from the 429s of other accounts.
//!
//! [`tidegate_capacity`] decides. This module gives it the time, and wakes the requests that wait.

mod gate;

use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_capacity::Pool;
use tidegate_routing::CredentialIndex;

pub(crate) use gate::{Gate, Pass};

use crate::config::PoolConfig;

/// A pool of one configuration. Its gate outlasts a reload.
pub(crate) struct ActivePool {
    pub(crate) name: Arc<str>,
    pub(crate) config: PoolConfig,
    pub(crate) gate: Arc<Gate>,
}

/// The limit of one account at one endpoint.
#[derive(Clone)]
pub(crate) struct Limit {
    pub(crate) gate: Arc<Gate>,
    /// `None` if the limit is learned.
    pub(crate) pool: Option<Arc<ActivePool>>,
}

/// The limits at one endpoint, by account.
#[derive(Default)]
pub(crate) struct LearnedLimits(Mutex<Vec<(CredentialIndex, Limit)>>);

impl LearnedLimits {
    /// An account stays in the first pool that it is added to.
    pub(crate) fn add(&self, credential: CredentialIndex, pool: &Arc<ActivePool>) {
        self.0.lock().push((credential, Limit { gate: Arc::clone(&pool.gate), pool: Some(Arc::clone(pool)) }));
    }

    /// Forgets a learned limit whose last 429 is long ago.
    pub(crate) fn of(&self, credential: CredentialIndex) -> Option<Limit> {
        let mut all = self.0.lock();
        let at = all.iter().position(|(own, _)| *own == credential)?;
        if all[at].1.pool.is_none() && all[at].1.gate.with(|limiter, now| limiter.is_idle(now)) {
            all.remove(at);
            return None;
        }
        Some(all[at].1.clone())
    }

    /// The account has responded with 429, and asks for a pause of `block`.
    pub(crate) fn rejected(&self, credential: CredentialIndex, flow: tidegate_capacity::Flow, block: std::time::Duration) {
        let mut all = self.0.lock();
        let at = all.iter().position(|(own, _)| *own == credential).unwrap_or_else(|| {
            all.push((credential, Limit { gate: Gate::new(Pool::default()), pool: None }));
            all.len() - 1
        });
        all[at].1.gate.with(|limiter, now| limiter.rejected(flow, block, now));
    }
}

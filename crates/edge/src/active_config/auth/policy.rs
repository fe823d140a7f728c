//! The policy of an API key. Keys with the same policy text share one compiled policy.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use bytes::Bytes;

use super::{Membership, Restrictions};
use crate::config::KeyPolicy;

/// A key's policy.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) own: KeyPolicy,
    /// The last argument and result of [`Policy::narrow`], so that the keys of one owner share the result.
    narrowed: ArcSwapOption<[Arc<Restrictions>; 2]>,
    /// What it was made from; empty for a key of a file.
    pub(crate) source: Bytes,
}

impl Policy {
    pub(crate) fn new(own: KeyPolicy, source: Bytes) -> Arc<Self> {
        Arc::new(Self { own, narrowed: ArcSwapOption::empty(), source })
    }

    /// What is left of `above` under this policy.
    pub(super) fn narrow(&self, above: &Arc<Restrictions>) -> Arc<Restrictions> {
        if let Some(last) = self.narrowed.load().as_ref().filter(|last| Arc::ptr_eq(&last[0], above)) {
            return Arc::clone(&last[1]);
        }
        let narrowed = above.with_policy(&self.own);
        self.narrowed.store(Some(Arc::new([Arc::clone(above), Arc::clone(&narrowed)])));
        narrowed
    }
}

/// Turns a key's policy text into a policy; says what is wrong otherwise.
pub type ReadPolicy = Arc<dyn Fn(&[u8]) -> Result<KeyPolicy, String> + Send + Sync>;

/// The policies in use. Belongs to the writer of the key table.
pub(crate) struct Policies {
    read: ReadPolicy,
    by_source: HashMap<Bytes, Arc<Policy>>,
    memberships: HashSet<Arc<Membership>>,
}

impl Policies {
    pub(crate) fn new(read: ReadPolicy) -> Self {
        Self { read, by_source: HashMap::new(), memberships: HashSet::new() }
    }

    /// The policy of this text.
    pub(crate) fn get(&mut self, source: &Bytes) -> Result<Arc<Policy>, String> {
        if let Some(known) = self.by_source.get(source) {
            return Ok(Arc::clone(known));
        }
        if self.by_source.len() >= SWEEP_ABOVE && self.by_source.len().is_power_of_two() {
            self.by_source.retain(|_, policy| Arc::strong_count(policy) > 1);
        }
        let own = if source.is_empty() { KeyPolicy::default() } else { (self.read)(source)? };
        // Copied, because a slice would keep the whole message in memory.
        let source = Bytes::copy_from_slice(source);
        let policy = Policy::new(own, source.clone());
        self.by_source.insert(source, Arc::clone(&policy));
        Ok(policy)
    }

    /// Whom a key belongs to; the same for all keys of one owner. Empty means nobody.
    pub(crate) fn membership(&mut self, organisation: &str, workspace: &str) -> Arc<Membership> {
        let named = |name: &str| (!name.is_empty()).then(|| name.into());
        let membership = Membership { organisation: named(organisation), workspace: named(workspace) };
        if let Some(known) = self.memberships.get(&membership) {
            return Arc::clone(known);
        }
        if self.memberships.len() >= SWEEP_ABOVE && self.memberships.len().is_power_of_two() {
            self.memberships.retain(|membership| Arc::strong_count(membership) > 1);
        }
        let membership = Arc::new(membership);
        self.memberships.insert(Arc::clone(&membership));
        membership
    }
}

/// From this many policies on, unused ones are dropped each time their number has doubled.
const SWEEP_ABOVE: usize = 1024;

//! Counts the streams that are silent at a provider right now. That moves traffic long before any of them is known to have failed.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Health;
use crate::{EndpointIndex, Timestamp};

/// A stream that lacks its head, or has paused. It counts until it goes on, also after its client has left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence {
    pub(crate) attempt: u64,
    pub(crate) tenant: u64,
    pub(crate) since: Timestamp,
    pub(crate) lacks_head: bool,
}

/// Which requests avoid an endpoint because of its silent streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AvoidedBy {
    #[default]
    None,
    Uncached,
    All,
}

/// The silent streams of one failure domain.
#[derive(Debug, Default)]
pub(super) struct Silences {
    /// By endpoint: all, and the lasting ones.
    counts: BTreeMap<u64, [u32; 2]>,
    first_tenant: Option<u64>,
    has_several_tenants: bool,
}

impl Silences {
    /// Counts an endpoint's, and drops the old ones.
    pub(super) fn add(&mut self, endpoint: u64, silences: &mut Vec<Silence>, now: Timestamp) {
        silences.retain(|one| now.since(one.since) < MEMORY);
        for one in silences {
            let [all, lasting] = self.counts.entry(endpoint).or_default();
            *all += 1;
            *lasting += u32::from(now.since(one.since) >= LASTING);
            self.has_several_tenants |= *self.first_tenant.get_or_insert(one.tenant) != one.tenant;
        }
    }

    /// `attempts` are those of the failure domain in about a minute. A cache is given up only for lasting silences that are not one tenant's among several.
    pub(super) fn avoided_by(&self, endpoint: u64, attempts: f64, is_shared: impl Fn(u64) -> bool) -> AvoidedBy {
        let usual = USUAL_SHARE * attempts;
        // One broken model says nothing about the provider's others.
        let is_affected = self.counts.len() > 1 || self.counts.contains_key(&endpoint);
        let count = |kind: usize| f64::from(self.counts.values().map(|counts| counts[kind]).sum::<u32>());
        let is_unusual = |kind| is_affected && count(kind) > usual + 3.0 * usual.sqrt() + 1.0;
        match (is_unusual(0), is_unusual(1)) {
            (_, true) if self.has_several_tenants || !self.first_tenant.is_some_and(is_shared) => AvoidedBy::All,
            (true, _) => AvoidedBy::Uncached,
            (false, _) => AvoidedBy::None,
        }
    }
}

impl Health {
    /// Whether unusually many streams are silent, and one of the endpoint's has not even begun. A pause may be work.
    pub(crate) fn lacks_heads(&self, endpoint: EndpointIndex) -> bool {
        self.cell(endpoint).is_some_and(|cell| {
            cell.with(|state| {
                state.avoided_by != AvoidedBy::None && state.measured.iter().flat_map(|all| &all.silences).any(|one| one.lacks_head)
            })
        })
    }

    /// Counts a silence, or takes it back.
    #[cold]
    pub(crate) fn set_silent(&self, endpoint: EndpointIndex, silence: Silence, is_silent: bool) {
        let Some(cell) = self.cell(endpoint) else { return };
        cell.with(|state| {
            let silences = &mut state.measured.get_or_insert_default().silences;
            silences.retain(|one| one.attempt != silence.attempt);
            silences.extend((is_silent && silences.len() < MOST_COUNTED).then_some(silence));
        });
    }
}

/// Healthy streams pause too, as when a model writes a long tool argument.
const USUAL_SHARE: f64 = 0.02;
/// Longer than the time between two of Anthropic's pings.
const LASTING: Duration = Duration::from_secs(20);
/// Traffic returns then, although a stalled stream is kept for longer.
const MEMORY: Duration = Duration::from_secs(120);
/// Where more are usual, the failure rate is quick enough.
const MOST_COUNTED: usize = 256;

//! What routing exchanges with the sender of canaries: attempts ask for one, and its verdict holds requests back and starts races.
//!
//! A *canary* is a probe of a few tokens beside an attempt that waits. `tidegate_health::edge::Canaries` decides when one is sent.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::{Health, ProbeRoute};
use crate::{AttemptEnd, EndpointId, EndpointIndex, Timestamp};

/// What has happened since the sender last looked.
#[derive(Debug, Default)]
pub struct CanaryInbox {
    /// The endpoints at which attempts wait.
    pub wanted: BTreeMap<EndpointId, CanaryWanted>,
    /// The canaries and other probes that have ended.
    pub results: Vec<ProbeResult>,
}

/// Attempts wait at an endpoint, and nothing shows that it still works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CanaryWanted {
    /// A canary that was sent after this moment says enough.
    pub after: Timestamp,
    /// That of one of the attempts.
    pub route: ProbeRoute,
    /// Whether one of them has waited longer than such requests usually do.
    pub is_unusual: bool,
}

/// How a canary or another probe has ended.
#[derive(Clone, Copy, Debug)]
pub struct ProbeResult {
    /// Where it went.
    pub endpoint: EndpointId,
    /// The seed of its intent, by which its sender knows it.
    pub id: u64,
    /// When it was sent.
    pub sent: Timestamp,
    /// How long it ran.
    pub took: Duration,
    /// How it ended.
    pub end: AttemptEnd,
    /// What the provider has written, if it said so.
    pub output_tokens: Option<u32>,
}

/// An endpoint's place among those that fail together.
#[derive(Clone, Copy, Debug)]
pub struct DomainMember {
    /// The id of its failure domain.
    pub domain: u64,
    /// Its model, or the model's author at an aggregator.
    pub group: u64,
    /// How many groups must fail for the whole domain to count as failed.
    pub groups: usize,
}

/// Whether a silence has lasted for several canaries. A shorter one is what a provider shows that loses a part of its requests.
pub fn was_hang(since: Timestamp, now: Timestamp) -> bool {
    now.since(since) >= Duration::from_secs(8)
}

impl Health {
    /// The tokens of a canary's prompt, with those that providers add.
    pub const CANARY_PROMPT_TOKENS: u32 = 10;
    /// The most output tokens of a canary. The Responses API takes no lower limit.
    pub const CANARY_OUTPUT_TOKENS: u32 = 16;

    /// Call it at least once a second.
    pub fn take_canary_inbox(&self) -> CanaryInbox {
        std::mem::take(&mut self.canaries.lock())
    }

    /// The pico-dollars that clients' attempts have cost at an endpoint since the last call, without their cached tokens.
    pub fn take_spend(&self, endpoint: EndpointIndex) -> f64 {
        self.cell(endpoint).and_then(|cell| cell.with(|state| Some(std::mem::take(&mut state.measured.as_mut()?.spend)))).unwrap_or(0.0)
    }

    /// When the newest attempt or probe began that was served whole at an endpoint or a failure domain, by its id.
    pub fn completed_at(&self, scope: u64) -> Timestamp {
        self.breaker_of(scope).map_or_else(Timestamp::default, super::SharedBreaker::completed_at)
    }

    /// Holds new requests back from an endpoint or a failure domain, by its id, while its canaries are silent. `since` is when the first was sent.
    pub fn set_silent(&self, scope: u64, since: Option<Timestamp>, now: Timestamp) {
        if let Some(breaker) = self.breaker_of(scope) {
            breaker.set_silent(since, now);
        }
    }

    /// A [hang](was_hang) of an endpoint or a failure domain is over. What it has cost no longer counts against the provider, so that traffic returns.
    pub fn end_hang(&self, scope: u64, now: Timestamp) {
        if let Some(breaker) = self.breaker_of(scope) {
            breaker.recover(now);
        }
        let endpoint = self.endpoint_known_as(EndpointId(scope));
        for (index, cell) in (0..).map(EndpointIndex::new).zip(&self.endpoints) {
            if endpoint == Some(index) || self.domain_of(index) == Some(scope) {
                cell.with(|state| state.has_recovered = true);
            }
        }
    }

    /// The attempts at an endpoint that began `up_to` a moment and still wait may be lost. Weaker evidence, which moves no dear request, says so
    /// of those up to `doubted`.
    pub fn suspect_attempts(&self, endpoint: EndpointIndex, up_to: Timestamp, doubted: Timestamp) {
        if let Some(cell) = self.cell(endpoint) {
            cell.breaker.suspect(up_to, doubted);
        }
    }

    /// Stores whether a fault of the whole region keeps this edge from connecting to an endpoint's host.
    pub fn set_unreachable(&self, endpoint: EndpointIndex, is_unreachable: bool) {
        if let Some(cell) = self.cell(endpoint) {
            cell.breaker.is_unreachable.store(is_unreachable, Relaxed);
        }
    }

    pub(crate) fn is_unreachable(&self, endpoint: EndpointIndex) -> bool {
        self.cell(endpoint).is_some_and(|cell| cell.breaker.is_unreachable.load(Relaxed))
    }

    /// `None` for an index of another snapshot.
    pub fn domain_member(&self, endpoint: EndpointIndex) -> Option<DomainMember> {
        let (domain, group) = self.domains.of(endpoint)?;
        Some(DomainMember { domain: domain.id, group, groups: domain.groups })
    }

    pub(crate) fn want_canary(&self, endpoint: EndpointId, wanted: CanaryWanted) {
        let mut inbox = self.canaries.lock();
        let known = inbox.wanted.entry(endpoint).or_insert(wanted);
        // The budget may have room only for unusual waits, so theirs goes first.
        *known = std::cmp::max_by_key(*known, wanted, |wanted| (wanted.is_unusual, wanted.after));
    }

    pub(crate) fn probe_ended(&self, result: ProbeResult) {
        self.canaries.lock().results.push(result);
    }

    fn breaker_of(&self, scope: u64) -> Option<&super::SharedBreaker> {
        match self.endpoint_known_as(EndpointId(scope)) {
            Some(endpoint) => Some(&self.cell(endpoint)?.breaker),
            None => self.domains.all.iter().find(|domain| domain.id == scope).map(|domain| &*domain.breaker),
        }
    }
}

//! Passes on what canaries have found: among the region's edges, and to and from other regions. Each edge decides what it believes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_proto::v1::{HealthReport, ServedCanary, SilentScope};
use tidegate_routing::{EndpointId, Timestamp, was_hang};

use super::{EDGE_SILENT, Fleet};
use crate::ages::{ago, millis};

#[derive(Debug, Default)]
pub(super) struct Silences {
    /// The endpoints and failure domains that are silent for an edge of this region, and since when.
    here: BTreeMap<u64, Timestamp>,
    /// Those of other regions.
    elsewhere: BTreeMap<u64, Timestamp>,
    /// When each endpoint's newest served canary was sent, and how long it took.
    served: BTreeMap<EndpointId, (Timestamp, u32)>,
    /// It rises when edges should hear something.
    pub(super) version: u64,
}

impl Silences {
    pub(super) fn silent(&self, now: Timestamp) -> Vec<SilentScope> {
        let mut all = self.elsewhere.clone();
        all.extend(&self.here);
        all.into_iter().map(|(scope, since)| SilentScope { scope, age_ms: millis(now.since(since)) }).collect()
    }

    pub(super) fn served(&self, now: Timestamp) -> Vec<ServedCanary> {
        let served = self.served.iter();
        served.map(|(id, (sent, took_ms))| ServedCanary { endpoint: id.0, age_ms: millis(now.since(*sent)), took_ms: *took_ms }).collect()
    }

    /// What other regions are told of an endpoint: its failure domain if that is silent, or its own id.
    pub(super) fn scope_of(&self, endpoint: EndpointId, domain: Option<u64>) -> Option<u64> {
        self.here.contains_key(&endpoint.0).then(|| domain.filter(|domain| self.here.contains_key(domain)).unwrap_or(endpoint.0))
    }
}

impl Fleet {
    /// Takes in a new report of an edge that trusts itself.
    pub(super) fn take_served_canaries(&mut self, report: &HealthReport, now: Timestamp) {
        for canary in report.served_canaries.iter().filter(|canary| self.domains.contains_key(&EndpointId(canary.endpoint))) {
            let newest = self.silences.served.entry(EndpointId(canary.endpoint)).or_default();
            *newest = (*newest).max((ago(canary.age_ms, now), canary.took_ms));
            self.silences.version += 1;
        }
    }

    /// Call it after [`Fleet::hear`].
    pub(super) fn judge_silences(&mut self, now: Timestamp) {
        let mut here = BTreeMap::<u64, Timestamp>::new();
        for edge in self.edges.known.values().filter(|edge| !edge.suspect && now.since(edge.seen) <= EDGE_SILENT) {
            let mut domains = BTreeSet::new();
            for (scope, since) in &edge.silent {
                let Some(domain) = self.domains.get(&EndpointId(*scope)) else { continue };
                let state = self.endpoints.entry(EndpointId(*scope)).or_default();
                state.seen = now;
                // If another edge was served since, the fault is this edge's.
                if state.served <= self.observed_at.saturating_sub(now.since(*since).as_secs()) {
                    here.entry(*scope).or_insert(*since);
                    domains.insert(*domain);
                }
            }
            here.extend(edge.silent.iter().filter(|(scope, _)| domains.contains(scope)).copied());
        }

        for (scope, since) in self.silences.here.iter().filter(|(scope, _)| !here.contains_key(scope)) {
            if was_hang(*since, now) {
                self.failure_rates.forget(*scope);
                self.breakers.close(*scope);
            }
        }

        // The log has no time for a silence. Its first canary was sent at least so long before.
        let since = |scope: &u64| self.silences.elsewhere.get(scope).copied().unwrap_or(ago(SILENT_AFTER_MS, now));
        let elsewhere: BTreeMap<_, _> = self.outages.silent_elsewhere.iter().map(|scope| (*scope, since(scope))).collect();
        if !here.keys().eq(self.silences.here.keys()) || elsewhere != self.silences.elsewhere {
            self.silences.version += 1;
        }
        self.silences.here = here;
        self.silences.elsewhere = elsewhere;
        self.silences.served.retain(|_, (sent, took_ms)| now.since(*sent) < Duration::from_millis((*took_ms).into()) + PASSED_ON_FOR);
    }
}

const SILENT_AFTER_MS: u32 = 5_000;
/// Every edge gets several views in this time.
const PASSED_ON_FOR: Duration = Duration::from_secs(3);

//! The part of [`Health`] that reads and exchanges outages and baselines.

use std::collections::HashMap;
use std::time::Duration;

use super::Health;
use super::baseline::{Baseline, WaitKind};
use super::outage::{Access, EvidenceReport, Outage, OutageNotice, OutageReason, Scope};
use crate::{EndpointIndex, Snapshot, Timestamp};

/// Where the evidence about one endpoint goes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Scopes<'a> {
    pub(crate) endpoint: &'a Scope,
    pub(crate) domain: &'a Scope,
    pub(crate) group: u64,
    /// How many groups of the failure domain must fail together.
    pub(crate) groups: usize,
}

impl<'a> Scopes<'a> {
    pub(crate) fn both(&self) -> [&'a Scope; 2] {
        [self.endpoint, self.domain]
    }

    /// The endpoint's outage and the failure domain's together.
    pub(crate) fn outage(&self, now: Timestamp) -> Option<Outage> {
        self.both().into_iter().filter_map(|scope| scope.outage(self.group, now)).reduce(Outage::with)
    }

    pub(crate) fn access(&self, tenant: u64, now: Timestamp) -> Access {
        self.endpoint.access(self.group, tenant, now).max(self.domain.access(self.group, tenant, now))
    }
}

impl Health {
    /// The outage of an endpoint or of its provider, as this edge and its region know it.
    pub fn outage(&self, endpoint: EndpointIndex, now: Timestamp) -> Option<Outage> {
        self.scopes(endpoint)?.outage(now)
    }

    /// Since when no new attempt has got a response, if the endpoint is suspected of not responding.
    pub fn silent_since(&self, endpoint: EndpointIndex, now: Timestamp) -> Option<Timestamp> {
        let scopes = self.scopes(endpoint)?;
        let outage = scopes.outage(now).filter(|outage| outage.reason == OutageReason::NotResponding)?;
        Some(scopes.endpoint.oldest_overdue(now).map_or(outage.since, |started| started.min(outage.since)))
    }

    /// The id of an endpoint's failure domain.
    pub fn domain_of(&self, endpoint: EndpointIndex) -> Option<u64> {
        Some(self.domains.of(endpoint)?.0.id)
    }

    /// The evidence since the last call, for the region.
    pub fn take_evidence(&self, snapshot: &Snapshot, now: Timestamp) -> Vec<EvidenceReport> {
        let cells = snapshot.endpoints().iter().zip(&self.endpoints);
        let endpoints = cells.filter_map(|(endpoint, cell)| cell.outages.take_report(endpoint.hash, 1, now));
        endpoints.chain(self.domains.all.iter().filter_map(|domain| domain.scope.take_report(domain.id, domain.groups, now))).collect()
    }

    /// Stores all outages that the region knows of.
    pub fn set_outages(&self, snapshot: &Snapshot, notices: &[OutageNotice], now: Timestamp) {
        let notices: HashMap<u64, OutageNotice> = notices.iter().map(|notice| (notice.scope, *notice)).collect();
        let endpoints = snapshot.endpoints().iter().zip(&self.endpoints).map(|(endpoint, cell)| (endpoint.hash, &cell.outages));
        for (id, scope) in endpoints.chain(self.domains.all.iter().map(|domain| (domain.id, &*domain.scope))) {
            scope.set_notice(notices.get(&id).copied(), now);
        }
    }

    /// Stores the region's 95th percentile of an endpoint's time to first token. It applies until this edge has its own.
    pub fn set_region_first_token(&self, endpoint: EndpointIndex, p95: Duration) {
        if let Some(cell) = self.cell(endpoint) {
            cell.with(|state| state.baselines.get_or_insert_default().region_first_token = Some(p95.as_secs_f32()));
        }
    }

    #[inline]
    pub(crate) fn scopes(&self, endpoint: EndpointIndex) -> Option<Scopes<'_>> {
        let (domain, group) = self.domains.of(endpoint)?;
        Some(Scopes { endpoint: &self.cell(endpoint)?.outages, domain: &domain.scope, group, groups: domain.groups })
    }

    /// The usual wait at an endpoint.
    pub(crate) fn baseline(&self, endpoint: EndpointIndex, kind: WaitKind) -> Option<Baseline> {
        self.cell(endpoint)?.with(|state| state.baselines.as_ref()?.of(kind))
    }
}

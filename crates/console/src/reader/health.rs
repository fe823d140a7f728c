//! The health of providers, which everybody may see, without what it says of other teams: their names, their requests, and how many they send.

use std::sync::Arc;

use serde::Serialize;
use tidegate_admin::Result;
use tidegate_admin::read::{Detour, FailureList, Health, ReportedIncident, UptimeQuery, UptimeReport};
use tidegate_quality::{Estimate, ValidResponses};

use super::Reader;
use crate::access::{Right, Scope};
use crate::catalog::{Catalog, Offer};
use crate::data::Uptime;
use crate::uptime::Span;

/// Of the sampled responses of the last day.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct Valid {
    /// 0 for a viewer who may not know it.
    pub(crate) samples: u64,
    pub(crate) share: Estimate,
    pub(crate) cost_per_valid_usd: Option<f64>,
}

impl Reader<'_> {
    /// Whether the scope has the counts of the whole gateway's requests. Elsewhere they are 0.
    pub(crate) fn has_all_counts(&self) -> bool {
        self.scope.is_mesh()
    }

    /// The samples of quality are in [`Self::valid`].
    pub(crate) fn health(&self) -> Result<Arc<Health>> {
        let whole = self.data.health()?;
        if self.has_all_counts() && self.rights.has(Right::ReadMesh) {
            return Ok(whole);
        }
        let catalog = self.catalog()?;
        Ok(Arc::clone(self.health.get_or_init(|| Arc::new(self.restricted(Health::clone(&whole), &catalog)))))
    }

    /// Makes the next page show a change that was just made.
    pub(crate) fn forget_health(&self) {
        self.data.forget_health();
    }

    /// `None` without a sample.
    pub(crate) fn valid(&self, offers: &[Offer<'_>]) -> Option<Valid> {
        let health = self.data.health().ok()?;
        let counts = offers.iter().filter_map(|offer| health.table.quality.valid(offer.provider, &offer.endpoint.name));
        let counts = counts.reduce(ValidResponses::plus)?;
        let samples = if self.has_all_counts() { counts.samples } else { 0 };
        Some(Valid { samples, share: counts.share(), cost_per_valid_usd: counts.cost_per_valid() })
    }

    pub(crate) fn uptime(&self, span: Span, catalog: &Catalog, regions: &[String], now_ms: u64) -> Result<Arc<Uptime>> {
        let whole = self.data.uptime(span, catalog, regions, now_ms)?;
        Ok(Arc::new(whole.with_incidents(|incident| self.restrict(incident))))
    }

    pub(crate) fn uptime_report(&self, query: &UptimeQuery) -> Result<UptimeReport> {
        let catalog = self.catalog()?;
        let mut report = self.data.source.uptime_report(query)?;
        report.rows.retain(|row| catalog.shows(&row.provider));
        let of_network = report.network_incidents.iter_mut().map(|one| &mut one.incident);
        for incident in report.rows.iter_mut().flat_map(|row| &mut row.incidents).chain(of_network) {
            self.restrict(incident);
        }
        for row in report.rows.iter_mut().filter(|_| !self.has_all_counts()) {
            (row.attempts, row.account_faults, row.gateway_faults) = (0, 0, 0);
            row.error_intervals.clear();
        }
        Ok(report)
    }

    /// What the clients of the scope got lately.
    pub(crate) async fn failures(&self) -> Result<Arc<FailureList>> {
        self.data.failures(self.scope.failure_query()).await
    }

    /// Oldest first.
    pub(crate) fn detours(&self, since_ms: u64, recent: &FailureList) -> Vec<Detour> {
        match &self.app.failure_log {
            _ if !self.has_all_counts() => Vec::new(),
            Some(log) => log.detours(since_ms - since_ms % 60_000, &recent.detours),
            None => recent.detours.clone(),
        }
    }

    /// A finding that affects a single tenant is shown only to it and to roles of the admin API.
    fn restricted(&self, mut health: Health, catalog: &Catalog) -> Health {
        let quality = &mut health.table.quality;
        quality.endpoints.clear();
        quality.findings.retain(|row| row.tenant.is_none() || self.rights.has(Right::ReadMesh) || row.tenant == self.scope.workspace);
        quality.findings.retain(|row| catalog.shows(&row.provider));
        for finding in &mut quality.findings {
            finding.examples.retain(|example| {
                let workspace = example.workspace.as_deref();
                let team = Scope::of(workspace.and_then(|workspace| catalog.organisation_of(workspace)), workspace);
                self.rights.has(Right::AllDetails) && self.scope.contains(&team)
            });
        }
        health.table.rows.retain(|row| row.provider.as_deref().is_none_or(|provider| catalog.shows(provider)));
        for fault in health.table.regions.iter_mut().filter_map(|row| row.fault.as_mut()) {
            fault.providers.retain(|provider| catalog.shows(provider));
        }
        if !self.has_all_counts() {
            for row in &mut health.table.rows {
                row.samples = 0;
            }
        }
        health
    }

    /// The vendor's request IDs may be those of any team.
    fn restrict(&self, incident: &mut ReportedIncident) {
        incident.teams.retain(|team| {
            let (organisation, workspace) =
                team.split_once('/').map_or((&**team, None), |(organisation, workspace)| (organisation, Some(workspace)));
            self.scope.contains(&Scope::of(Some(organisation), workspace))
        });
        if let Ok(catalog) = self.catalog() {
            incident.providers.retain(|provider| catalog.shows(provider));
        }
        if !self.has_all_counts() || !self.rights.has(Right::AllDetails) {
            incident.request_ids.clear();
        }
        if !self.has_all_counts() {
            (incident.failed_attempts, incident.saved, incident.lost) = (0, 0, 0);
        }
    }
}

//! The data that `tidegate top` reads at each refresh.

use std::collections::BTreeMap;

use tidegate_admin::read::{FailureList, Health, HealthRow, ProviderState, Unusable, UsageReport, UsageRow};
use tidegate_ledger::{Facet, Money, Period};
use tidegate_runtime::Clock;

use crate::admin_client::AdminClient;

#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) at_ms: u64,
    pub(super) health: Vec<HealthRow>,
    pub(super) unusable: Vec<Unusable>,
    /// The totals of today and yesterday by endpoint. Rates are the differences between samples.
    pub(super) usage: BTreeMap<String, Counts>,
    /// Why there is no usage, or which regions it lacks.
    pub(super) warning: Option<String>,
}

/// Requests, failed requests, requests saved by failover, tokens and US dollars.
pub(super) type Counts = [f64; 5];

impl Sample {
    pub(super) fn load(client: &AdminClient) -> anyhow::Result<Self> {
        let at_ms = Clock::start().unix_millis();
        let mut sample = Sample { at_ms, health: client.get::<Health>("/health")?.body.table.rows, ..Sample::default() };
        sample.unusable = client.get::<FailureList>("/failures")?.body.unusable;
        sample.add_unusable_rows();
        match client.get::<UsageReport>(&format!("/usage?by=endpoint&period=all&from={}", Period::day_of(at_ms).number() - 1)) {
            Ok(report) => {
                sample.warning = crate::commands::usage::behind(&report).next();
                sample.usage = report.rows.iter().map(counts).collect();
            }
            Err(error) => sample.warning = Some(format!("no traffic figures: {error:#}")),
        }
        Ok(sample)
    }

    pub(super) fn state_of(&self, row: &HealthRow) -> ProviderState {
        let provider = row.provider.as_deref().unwrap_or_default();
        ProviderState::of(row.state, Unusable::state_of(&self.unusable, provider, &row.endpoint, &row.region))
    }

    /// A provider that has never served a request has no health.
    fn add_unusable_rows(&mut self) {
        for Unusable { provider, region, endpoint, .. } in &self.unusable {
            let is_same = |row: &HealthRow| {
                row.provider.as_ref() == Some(provider)
                    && row.region == *region
                    && endpoint.as_ref().is_none_or(|name| row.endpoint == *name)
            };
            if !self.health.iter().any(is_same) {
                let endpoint = endpoint.clone().unwrap_or_default();
                let provider = Some(provider.clone());
                let region = region.clone();
                self.health.push(HealthRow { endpoint, provider, region, ..HealthRow::default() });
            }
        }
    }
}

fn counts(row: &UsageRow) -> (String, Counts) {
    let all = &row.totals;
    let dollars = Money::parse_usd(&all.charged_usd).unwrap_or_default().picodollars() as f64 / 1e12;
    let [requests, failed, saved, tokens] =
        [all.requests, all.failed + all.cut, all.saved_by_retry, all.prompt_tokens + all.completion_tokens].map(|count| count as f64);
    (row.facet(Facet::Endpoint.as_str()).to_owned(), [requests, failed, saved, tokens, dollars])
}

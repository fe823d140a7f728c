//! The data that `tidegate top` reads at each refresh.

use std::collections::BTreeMap;

use serde::Deserialize;
use tidegate_admin::read::{ProviderState, Unusable};
use tidegate_ledger::{Money, Period};
use tidegate_routing::ObservedState;
use tidegate_runtime::Clock;

use crate::admin_client::AdminClient;

#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) at_ms: u64,
    pub(super) health: Vec<HealthRow>,
    /// Empty before 0.3.0.
    pub(super) unusable: Vec<Unusable>,
    /// The totals of today and yesterday by endpoint. Rates are the differences between samples.
    pub(super) usage: BTreeMap<String, Counts>,
    /// Why there is no usage, or which regions it lacks.
    pub(super) warning: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct HealthRow {
    pub(super) endpoint: String,
    pub(super) provider: Option<String>,
    pub(super) region: String,
    pub(super) state: ObservedState,
    pub(super) first_token_p50_ms: Option<f64>,
    pub(super) uptime_1d: Option<f64>,
}

/// Requests, failed requests, requests saved by failover, tokens and US dollars.
pub(super) type Counts = [f64; 5];

#[derive(Deserialize)]
struct UsageRow {
    endpoint: String,
    requests: f64,
    failed: f64,
    cut: f64,
    saved_by_retry: f64,
    prompt_tokens: f64,
    completion_tokens: f64,
    charged_usd: String,
}

impl Sample {
    pub(super) fn load(client: &AdminClient) -> anyhow::Result<Self> {
        let at_ms = Clock::start().unix_millis();
        let mut sample = Sample { at_ms, health: serde_json::from_value(client.get("/health")?["rows"].take())?, ..Sample::default() };
        sample.unusable =
            client.get("/failures").ok().and_then(|mut list| serde_json::from_value(list["unusable"].take()).ok()).unwrap_or_default();
        sample.add_unusable_rows();
        match client.get(&format!("/usage?by=endpoint&period=all&from={}", Period::day_of(at_ms).number() - 1)) {
            Ok(mut report) => {
                sample.warning = crate::commands::usage::behind(&report).next();
                sample.usage = serde_json::from_value::<Vec<UsageRow>>(report["rows"].take())?.into_iter().map(counts).collect();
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
                self.health.push(HealthRow {
                    endpoint,
                    provider,
                    region,
                    state: ObservedState::Unknown,
                    first_token_p50_ms: None,
                    uptime_1d: None,
                });
            }
        }
    }
}

fn counts(row: UsageRow) -> (String, Counts) {
    let dollars = Money::parse_usd(&row.charged_usd).unwrap_or_default().picodollars() as f64 / 1e12;
    (row.endpoint, [row.requests, row.failed + row.cut, row.saved_by_retry, row.prompt_tokens + row.completion_tokens, dollars])
}

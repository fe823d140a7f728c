//! `GET /admin/v1/health`.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_health::record::{UptimeCounts, evidence_of};
use tidegate_proto::v1::Diagnosis;
use tidegate_routing::{ObservedState, OutageCause, RegionVerdict, StateReason, UptimeWindow};

use super::{RegionRow, Unusable};
use crate::api::{or_default, readable_items};
use crate::overrides::OverrideView;

/// The health of endpoints, and the overrides in force.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Health {
    /// What was observed.
    #[serde(flatten)]
    pub table: HealthTable,
    /// What operators have drained, pinned or disabled.
    pub overrides: Vec<OverrideEntry>,
}

/// An override, as `GET /overrides` lists it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct OverrideEntry {
    /// Always `override`.
    pub kind: String,
    /// Such as `provider/groq` or `provider/groq@eu`.
    pub name: String,
    /// The revision that last changed it. Null on an edge.
    pub revision: Option<u64>,
    /// What it does.
    pub spec: OverrideView,
}

/// What one process knows about health: a control node for all regions, an edge for itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct HealthTable {
    /// The region of the process.
    pub region: String,
    /// Edges of the region that reported recently and consider themselves healthy.
    pub active_edges: u32,
    /// Edges of the region that consider themselves unhealthy.
    pub suspect_edges: u32,
    /// Whether the node has run long enough to decide states. Until then it shows only the outages that its region has agreed on.
    pub concludes: bool,
    /// The newest leader's time in the log, in Unix milliseconds; 0 on an edge.
    pub leader_time_ms: u64,
    /// By endpoint, then region.
    #[serde(deserialize_with = "readable_items")]
    pub rows: Vec<HealthRow>,
    /// The uptime of each provider, in which unused models have no weight. By provider, then region.
    pub providers: Vec<ProviderHealth>,
    /// Each region that has edges.
    #[serde(deserialize_with = "readable_items")]
    pub regions: Vec<RegionRow>,
    /// Credentials that providers reject in this region.
    pub credentials_out: Vec<CredentialRow>,
    /// Request fields that endpoints reject in this region, although they are configured as supported.
    #[serde(rename = "refusals")]
    pub rejections: Vec<RejectionRow>,
    /// Whether responses are usable.
    pub quality: super::QualityTable,
}

/// A field of requests that an endpoint rejects.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "RefusalRow")]
pub struct RejectionRow {
    /// Its provider.
    pub provider: Option<String>,
    /// Name, or the id in hexadecimal of one that is no longer declared.
    pub endpoint: String,
    /// Name of the field.
    pub field: String,
    /// True if the field is dropped. Otherwise requests that have it are routed elsewhere.
    pub left_out: bool,
    /// The number of edges that saw the rejection.
    pub edges: u32,
}

/// A credential that its provider rejects.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CredentialRow {
    /// Slug of the provider.
    pub provider: String,
    /// Name of the credential.
    pub credential: String,
    /// credit_exhausted, unauthorized, account_disabled, key_leaked or wrong_region.
    pub reason: String,
    /// Edges that were rejected.
    pub edges: u32,
}

/// One endpoint seen from one region.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct HealthRow {
    /// Name, or the id in hexadecimal of one that is no longer declared.
    pub endpoint: String,
    /// Its provider.
    pub provider: Option<String>,
    /// The region that sees it so.
    pub region: String,
    /// up, degraded, down, drained or unknown.
    #[schemars(with = "String")]
    #[serde(deserialize_with = "or_default")]
    pub state: ObservedState,
    /// errors, not_responding or slow; null if nothing is wrong.
    #[schemars(with = "Option<String>")]
    #[serde(deserialize_with = "or_default")]
    pub reason: Option<StateReason>,
    /// Whose fault its outage is: provider, our_network or unknown; null without one. Our network leaves its `state` unknown.
    #[schemars(with = "Option<String>")]
    #[serde(deserialize_with = "or_default")]
    pub cause: Option<OutageCause>,
    /// A sentence that says why.
    pub evidence: Option<String>,
    /// Milliseconds since the first attempt met the outage; null without one, and for other regions.
    pub outage_ms: Option<u64>,
    /// Whether the provider's host responded when an edge listed its models, because no client used the endpoint. That says nothing of
    /// the endpoint itself; absent once a request has ended.
    pub host_answers: Option<bool>,
    /// The state in other words: `ejected` is down, and `healthy` neither down nor degraded. An edge shows its breaker, with `probing` for half-open.
    #[schemars(with = "String")]
    pub verdict: RegionVerdict,
    /// Whose figures these are: `this region`, or `no evidence`; `agreed` for another region's; `this edge` on an edge, which has no ten-second samples.
    pub rule: Cow<'static, str>,
    /// Share of successes in ten seconds, 0 to 1; absent without samples.
    pub success: Option<f64>,
    /// Samples behind it.
    pub samples: u32,
    /// Edges behind it.
    pub reporters: u32,
    /// 0 to 1.
    pub confidence: f64,
    /// Share of 429s, 0 to 1.
    pub rate_limited: f64,
    /// Milliseconds to the first token.
    pub first_token_p50_ms: Option<f64>,
    /// The same, 95th percentile.
    pub first_token_p95_ms: Option<f64>,
    /// Output tokens per second.
    pub tokens_per_second_p50: Option<f64>,
    /// Milliseconds since it was agreed; 0 for the own region's, which is now.
    pub age_ms: u64,
    /// 1 − downtime ÷ time watched, over five minutes; absent when nothing is known.
    pub uptime_5m: Option<f64>,
    /// Over half an hour.
    pub uptime_30m: Option<f64>,
    /// Over a day.
    pub uptime_1d: Option<f64>,
    /// Over 30 days.
    pub uptime_30d: Option<f64>,
    /// The share of each window for which its uptime is known.
    pub coverage: ByWindow,
    /// Share of successes over five minutes; absent without enough attempts.
    pub success_5m: Option<f64>,
    /// Over half an hour.
    pub success_30m: Option<f64>,
    /// Over a day.
    pub success_1d: Option<f64>,
    /// Over 30 days.
    pub success_30d: Option<f64>,
    /// Uptime of the last 24 hours, oldest first; null for an hour without data. Empty on an edge.
    pub hours: Vec<Option<f64>>,
}

impl HealthRow {
    /// Whether there is nothing to look into. The oldest control nodes send only a verdict.
    pub fn is_well(&self) -> bool {
        let is_unused = self.state == ObservedState::Unknown && self.verdict == RegionVerdict::Healthy;
        (self.state == ObservedState::Up || is_unused) && self.reason.is_none()
    }

    /// Says whose fault its outage is, if it has one. `diagnoses` are those of its region.
    pub fn explain(&mut self, diagnoses: &[Diagnosis]) {
        let diagnosis = diagnoses.iter().find(|one| Some(&one.provider) == self.provider.as_ref());
        let is_hidden = self.verdict == RegionVerdict::Ejected && diagnosis.is_some_and(|one| one.regional);
        if is_hidden || self.state == ObservedState::Down || (self.state == ObservedState::Drained && self.reason.is_some()) {
            self.cause = Some(diagnosis.map(|one| one.cause().into()).unwrap_or_default());
            self.evidence = Some(evidence_of(diagnosis.map_or("", |one| &one.evidence), self.reason));
        }
    }

    /// The worst of what keeps requests from it.
    pub fn unusable<'a>(&self, all: &'a [Unusable]) -> Option<&'a Unusable> {
        let here = all.iter().filter(|one| Some(&one.provider) == self.provider.as_ref() && one.region == self.region);
        here.filter(|one| one.endpoint.as_ref().is_none_or(|name| *name == self.endpoint)).min_by_key(|one| one.state)
    }

    /// Uptime and share of successes over a window.
    #[must_use]
    pub fn over(&self, window: UptimeWindow) -> (Option<f64>, Option<f64>) {
        match window {
            UptimeWindow::FiveMinutes => (self.uptime_5m, self.success_5m),
            UptimeWindow::HalfHour => (self.uptime_30m, self.success_30m),
            UptimeWindow::Day => (self.uptime_1d, self.success_1d),
            UptimeWindow::Month => (self.uptime_30d, self.success_30d),
        }
    }
}

/// One provider seen from one region.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ProviderHealth {
    /// Its slug.
    pub provider: String,
    /// The region that sees it so.
    pub region: String,
    /// 1 − downtime ÷ time watched.
    pub uptime: ByWindow,
    /// Time known divided by all time.
    pub coverage: ByWindow,
    /// Uptime of the last 24 hours, oldest first; null for an hour without data. Empty on an edge.
    pub hours: Vec<Option<f64>>,
}

/// A share from 0 to 1 for each window; null where nothing is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ByWindow {
    /// Five minutes.
    pub last_5m: Option<f64>,
    /// Half an hour.
    pub last_30m: Option<f64>,
    /// A day.
    pub last_1d: Option<f64>,
    /// 30 days.
    pub last_30d: Option<f64>,
}

impl ByWindow {
    /// The uptime and the coverage of the windows that end in this minute.
    #[must_use]
    pub fn uptime_and_coverage(counts: &[UptimeCounts; UptimeWindow::ALL.len()], minute: u64) -> (Self, Self) {
        let coverage = UptimeWindow::ALL.map(|window| Some(counts[window as usize].coverage(window, minute)).filter(|share| *share > 0.0));
        (counts.map(|counts| counts.uptime()).into(), coverage.into())
    }

    /// The windows that have a value.
    pub fn known(self) -> impl Iterator<Item = (UptimeWindow, f64)> {
        let shares = [self.last_5m, self.last_30m, self.last_1d, self.last_30d];
        UptimeWindow::ALL.into_iter().zip(shares).filter_map(|(window, share)| Some((window, share?)))
    }
}

impl From<[Option<f64>; UptimeWindow::ALL.len()]> for ByWindow {
    fn from([last_5m, last_30m, last_1d, last_30d]: [Option<f64>; UptimeWindow::ALL.len()]) -> Self {
        Self { last_5m, last_30m, last_1d, last_30d }
    }
}

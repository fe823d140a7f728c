//! The rows of the uptime report.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::state_reason;
use tidegate_proto::v1::{ErrorInterval, Incident, UptimeCount};
use tidegate_routing::{Histogram, OutageCause, StateReason};

use crate::record::history::UptimeCounts;
use crate::record::incident::MORE_TEAMS;

/// One provider in one region, over the days of a report.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportedProvider {
    /// Its slug.
    pub provider: String,
    /// The region that has seen it so.
    pub region: String,
    /// 1 − seconds down ÷ seconds watched. Null if nothing is known.
    pub uptime: Option<f64>,
    /// Whether that reaches the target. Null with too little evidence.
    pub meets_target: Option<bool>,
    /// Time up or down, divided by all time so far.
    pub coverage: f64,
    /// Seconds up.
    pub up_seconds: u64,
    /// Seconds down. While other models are served, an outage counts with its share of the requests.
    pub down_seconds: u64,
    /// Further seconds in which it could not be reached for an unknown cause. They can keep it from meeting the target, but not make it miss.
    #[serde(default)]
    pub unexplained_seconds: u64,
    /// Seconds in which it was configured and watched, with or without requests.
    #[serde(default)]
    pub watched_seconds: u64,
    /// Clients' attempts that the provider has served or failed.
    pub attempts: u64,
    /// Those that it has failed, 0 to 1.
    pub failed_share: Option<f64>,
    /// The mean of that share over all intervals of 5 minutes, in which one without attempts has none. Null for days before 0.6.0.
    pub interval_error_rate: Option<f64>,
    /// The intervals in which more than 5% of the attempts failed, and at least 2. Oldest first.
    #[serde(default)]
    pub error_intervals: Vec<ReportedInterval>,
    /// Further attempts, for which it has limited or rejected the account.
    pub account_faults: u64,
    /// Further attempts, which the gateway had no room to send, or which failed in an outage that was not the provider's.
    pub gateway_faults: u64,
    /// The median time to the first token of streams.
    pub first_token_p50_ms: Option<f64>,
    /// Its 95th percentile.
    pub first_token_p95_ms: Option<f64>,
    /// Those that overlap with the days, oldest first.
    pub incidents: Vec<ReportedIncident>,
}

/// A time in which endpoints of a provider were down. Outages less than 2 minutes apart are one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportedIncident {
    /// Unix milliseconds.
    pub start_ms: u64,
    /// So far, if it goes on.
    pub end_ms: u64,
    /// Seconds in which any of the endpoints was down.
    pub down_seconds: u64,
    /// `errors` or `not_responding`.
    pub reason: String,
    /// `provider`, `our_network` or `unknown`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub cause: OutageCause,
    /// A sentence that says why.
    #[serde(default)]
    pub evidence: String,
    /// The providers that could not be reached, unless the incident is a provider's own.
    #[serde(default)]
    pub providers: Vec<String>,
    /// The first 10 of its endpoints.
    pub endpoints: Vec<String>,
    /// Requests that went or would have gone there in its minutes, and were served elsewhere.
    pub saved: u64,
    /// Such requests that have failed.
    pub lost: u64,
    /// Clients' attempts that have failed there. This and the following are empty for incidents before 0.6.0.
    #[serde(default)]
    pub failed_attempts: u64,
    /// The first 5 kinds of them, such as `503 overloaded`.
    #[serde(default)]
    pub responses: Vec<String>,
    /// The vendor's IDs of the first 5.
    #[serde(default)]
    pub request_ids: Vec<String>,
    /// The teams whose requests were saved or lost, as `ORGANIZATION` or `ORGANIZATION/WORKSPACE`.
    #[serde(default)]
    pub teams: Vec<String>,
    /// Whether it hit more teams than could be stored: above about 350 in one minute, or 5,000 in all.
    #[serde(default)]
    pub has_more_teams: bool,
}

/// 5 minutes of a provider's attempts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportedInterval {
    /// Unix milliseconds.
    pub start_ms: u64,
    /// Those that it has served or failed.
    pub attempts: u64,
    /// Those that it has failed.
    pub failed: u64,
}

impl ReportedInterval {
    /// Its length.
    pub const MILLIS: u64 = 300_000;

    /// 0 to 1.
    pub fn error_rate(&self) -> f64 {
        ratio(self.failed, self.attempts).unwrap_or(0.0)
    }
}

impl ReportedProvider {
    /// The figures of a `sum` of days, of which so many seconds have `elapsed`. `target` is 0 to 1.
    pub(crate) fn of(sum: &UptimeCount, elapsed: u64, target: f64) -> Self {
        let details = sum.provider.clone().unwrap_or_default();
        let counts = UptimeCounts::from(sum);
        let known = counts.up + counts.down;
        let attempts = details.served + details.failed;
        let is_met = counts.uptime().map(|uptime| uptime + 1e-12 >= target);
        let is_covered = known as f64 >= LEAST_COVERAGE * counts.whole() as f64;
        let at_worst = UptimeCounts { down: counts.down + details.unexplained_seconds, ..counts };
        let is_surely_met = is_covered && at_worst.uptime().is_some_and(|uptime| uptime + 1e-12 >= target);
        let first_token = Histogram::decode(&details.first_token).unwrap_or_default();
        Self {
            uptime: counts.uptime(),
            meets_target: is_met.filter(|is_met| (attempts >= LEAST_ATTEMPTS || known >= LEAST_SECONDS) && (is_surely_met || !is_met)),
            coverage: ratio(known, elapsed.max(known)).unwrap_or(0.0),
            up_seconds: counts.up,
            down_seconds: counts.down,
            unexplained_seconds: details.unexplained_seconds,
            watched_seconds: counts.whole(),
            attempts,
            failed_share: ratio(details.failed, attempts),
            interval_error_rate: ratio(details.error_rates, details.intervals * 1_000_000),
            account_faults: details.account_faults,
            gateway_faults: details.gateway_faults,
            first_token_p50_ms: first_token.quantile(0.5).map(f64::round),
            first_token_p95_ms: first_token.quantile(0.95).map(f64::round),
            ..Self::default()
        }
    }

    /// Its notable intervals, with those that follow each other joined: their end in Unix milliseconds, and their sum.
    pub fn error_periods(&self) -> impl Iterator<Item = (u64, ReportedInterval)> {
        self.error_intervals.chunk_by(|one, next| one.start_ms + ReportedInterval::MILLIS == next.start_ms).map(|run| {
            let (attempts, failed) = run.iter().fold((0, 0), |sum, one| (sum.0 + one.attempts, sum.1 + one.failed));
            (
                run[0].start_ms + run.len() as u64 * ReportedInterval::MILLIS,
                ReportedInterval { start_ms: run[0].start_ms, attempts, failed },
            )
        })
    }

    /// The requests that were saved and lost in all its incidents.
    pub fn saved_and_lost(&self) -> (u64, u64) {
        self.incidents.iter().fold((0, 0), |(saved, lost), one| (saved + one.saved, lost + one.lost))
    }
}

impl From<&Incident> for ReportedIncident {
    fn from(incident: &Incident) -> Self {
        Self {
            start_ms: incident.start * 1_000,
            end_ms: incident.end * 1_000,
            down_seconds: incident.down_seconds,
            reason: StateReason::label(state_reason(incident.reason)).to_owned(),
            cause: incident.cause().into(),
            evidence: evidence_of(&incident.evidence, state_reason(incident.reason)),
            providers: incident.providers.clone(),
            endpoints: incident.endpoints.clone(),
            saved: incident.saved,
            lost: incident.lost,
            failed_attempts: incident.failed,
            responses: incident.responses.clone(),
            request_ids: incident.request_ids.clone(),
            teams: incident.teams.iter().filter(|team| *team != MORE_TEAMS).cloned().collect(),
            has_more_teams: incident.teams.iter().any(|team| team == MORE_TEAMS),
        }
    }
}

impl From<&ErrorInterval> for ReportedInterval {
    fn from(&ErrorInterval { start, attempts, failed }: &ErrorInterval) -> Self {
        Self { start_ms: start * 1_000, attempts, failed }
    }
}

/// The evidence of an outage. There is none `of_checks` if they have reached the provider's host.
pub fn evidence_of(of_checks: &str, reason: Option<StateReason>) -> String {
    match (of_checks, reason) {
        ("", Some(StateReason::NotResponding)) => "Its requests get no response, and no check has found a fault in our network.",
        ("", _) => "Its requests fail, and no check has found a fault in our network.",
        _ => of_checks,
    }
    .to_owned()
}

fn ratio(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}

/// A provider needs so many attempts, or so many seconds with evidence, before it meets or misses a target.
const LEAST_ATTEMPTS: u64 = 20;
const LEAST_SECONDS: u64 = 600;
/// It meets one only if at least this share of the time watched has evidence.
const LEAST_COVERAGE: f64 = 0.05;

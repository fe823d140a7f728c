//! `GET /admin/v1/uptime`: the report of a calendar month, or of any days.

use chrono::{Datelike, Days, NaiveDate};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_health::record::{Archive, ReportedIncident, ReportedInterval, ReportedProvider};
use tidegate_ledger::UnixMillis;

use crate::{AdminError, Result};

/// Which report is wanted. Without a parameter, that of the present month. Days are those of UTC.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct UptimeQuery {
    /// A calendar month, such as `2026-11`.
    pub month: Option<String>,
    /// Or else the first day, such as `2026-11-15`. By default the first of the last day's month.
    pub from: Option<String>,
    /// The last day. By default today.
    pub to: Option<String>,
    /// The uptime to compare with, in percent. By default 99.9.
    pub target: Option<f64>,
    /// Only the provider with this slug.
    pub provider: Option<String>,
    /// Only this region.
    pub region: Option<String>,
}

/// The uptime and the incidents of each provider in each region.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct UptimeReport {
    /// The first day.
    pub from: String,
    /// The last day.
    pub to: String,
    /// Whether that day is over, and recorded.
    pub complete: bool,
    /// In percent.
    pub target: f64,
    /// By provider, then region. A provider that was not used there is left out.
    pub rows: Vec<ReportedProvider>,
    /// The outages that are no provider's downtime, by region.
    #[serde(default)]
    pub network_incidents: Vec<NetworkIncident>,
}

/// An outage that a region's own network has caused, or whose cause is unknown.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct NetworkIncident {
    /// Where.
    pub region: String,
    /// One for all providers that it has hit.
    #[serde(flatten)]
    pub incident: ReportedIncident,
}

impl UptimeQuery {
    /// # Errors
    /// A parameter that is malformed, or that matches nothing.
    pub fn report(&self, archive: &Archive, now_ms: u64) -> Result<UptimeReport> {
        let now = now_ms / 1_000;
        let today = UnixMillis(now_ms).date();
        let (from, to) = self.days(today)?;
        let target = self.target.unwrap_or(DEFAULT_TARGET);
        if !(target > 1.0 && target <= 100.0) {
            return Err(AdminError::bad_request("`target` is in percent, above 1 and up to 100: write it as in 99.9"));
        }
        let days = number_of(from)..number_of(to) + 1;
        let complete = days.end * 1_440 <= tidegate_health::record::newest_minute(now);
        let (own, mut rows): (Vec<_>, _) = archive.report(days, target / 100.0, now).into_iter().partition(|row| row.provider.is_empty());
        keep_only(&mut rows, "provider", self.provider.as_deref(), |row| &row.provider)?;
        keep_only(&mut rows, "region", self.region.as_deref(), |row| &row.region)?;
        let mut network_incidents = Vec::new();
        for ReportedProvider { region, mut incidents, .. } in own {
            incidents.retain(|one| rows.iter().any(|row| row.region == region && one.providers.contains(&row.provider)));
            network_incidents.extend(incidents.into_iter().map(|incident| NetworkIncident { region: region.clone(), incident }));
        }
        Ok(UptimeReport { from: from.to_string(), to: to.to_string(), complete, target, rows, network_incidents })
    }

    fn days(&self, today: NaiveDate) -> Result<(NaiveDate, NaiveDate)> {
        let day = |name: &str, text: &str| {
            UnixMillis::parse_date(text)
                .map(UnixMillis::date)
                .ok_or_else(|| AdminError::bad_request(format!("`{name}` must be a day such as 2026-11-15, not `{text}`")))
        };
        let (from, to) = match (&self.month, &self.from, &self.to) {
            (None, None, None) => (first_of_month(today), last_of_month(today)),
            (Some(month), None, None) => {
                let first = day("month", &format!("{month}-01"))
                    .map_err(|_| AdminError::bad_request(format!("`month` must be a month such as 2026-11, not `{month}`")))?;
                (first, last_of_month(first))
            }
            (Some(_), ..) => return Err(AdminError::bad_request("give either `month`, or `from` and `to`")),
            (None, from, to) => {
                let to = to.as_ref().map_or(Ok(today), |to| day("to", to))?;
                (from.as_ref().map_or(Ok(first_of_month(to)), |from| day("from", from))?, to)
            }
        };
        if from > to.min(today) {
            return Err(AdminError::bad_request(format!("the first day, {from}, must not be after the last day or after today")));
        }
        if number_of(from) + Archive::DAYS < number_of(today) {
            return Err(AdminError::bad_request(format!("uptime is kept for 13 months: choose a first day after {from}")));
        }
        Ok((from, to))
    }
}

impl UptimeReport {
    /// Why the incidents may add up to more than the providers' downtime. Empty unless one began before the first day or ended after the last.
    pub fn note_on_incidents(&self) -> &'static str {
        let day = |unix_ms| UnixMillis(unix_ms).date().to_string();
        let is_within =
            |incident: &ReportedIncident| day(incident.start_ms) >= self.from && day(incident.end_ms.saturating_sub(1)) <= self.to;
        if self.incidents().iter().all(|(.., incident)| is_within(incident)) {
            return "";
        }
        "An incident that reaches beyond these days is listed whole, with its saved and lost requests. Uptime counts only the part within them."
    }

    /// The header of [`UptimeReport::csv_rows`].
    pub const COLUMNS: [&str; 29] = [
        "kind",
        "provider",
        "region",
        "from",
        "to",
        "minutes_down",
        "saved_requests",
        "lost_requests",
        "reason",
        "endpoints",
        "uptime_percent",
        "target_percent",
        "meets_target",
        "coverage_percent",
        "attempts",
        "failed_percent",
        "account_faults",
        "gateway_faults",
        "first_token_p50_ms",
        "first_token_p95_ms",
        "incidents",
        "minutes_watched",
        "interval_error_percent",
        "responses",
        "request_ids",
        "teams",
        "cause",
        "evidence",
        "minutes_unexplained",
    ];

    /// All incidents, oldest first, each with its provider and region. Those of the network have an empty provider.
    #[must_use]
    pub fn incidents(&self) -> Vec<(&str, &str, &ReportedIncident)> {
        let of_providers =
            self.rows.iter().flat_map(|row| row.incidents.iter().map(move |incident| (&*row.provider, &*row.region, incident)));
        let mut all: Vec<_> = of_providers.chain(self.network_incidents.iter().map(|one| ("", &*one.region, &one.incident))).collect();
        all.sort_by_key(|(.., incident)| incident.start_ms);
        all
    }

    /// A row of the kind `total` for each provider and region, then one of the kind `incident` or `network_incident` for each incident, and one of the kind `interval` for each
    /// 5 minutes with a notable error rate.
    #[must_use]
    pub fn csv_rows(&self) -> Vec<[String; 29]> {
        let minutes = |seconds: u64| format!("{:.2}", seconds as f64 / 60.0);
        // Rounded down, so that a missed target never reads as met.
        let percent = |share: Option<f64>| share.map(|share| format!("{:.4}", (share * 1e6 + 1e-6).floor() / 1e4)).unwrap_or_default();
        let millis = |time: Option<f64>| time.map(|time| time.to_string()).unwrap_or_default();
        let totals = self.rows.iter().map(|row| {
            let (saved, lost) = row.saved_and_lost();
            Self::COLUMNS.map(|column| match column {
                "kind" => "total".to_owned(),
                "provider" => row.provider.clone(),
                "region" => row.region.clone(),
                "from" => self.from.clone(),
                "to" => self.to.clone(),
                "minutes_down" => minutes(row.down_seconds),
                "saved_requests" => saved.to_string(),
                "lost_requests" => lost.to_string(),
                "uptime_percent" => percent(row.uptime),
                "target_percent" => self.target.to_string(),
                "meets_target" => row.meets_target.map(|meets| meets.to_string()).unwrap_or_default(),
                "coverage_percent" => percent(Some(row.coverage)),
                "attempts" => row.attempts.to_string(),
                "failed_percent" => percent(row.failed_share),
                "account_faults" => row.account_faults.to_string(),
                "gateway_faults" => row.gateway_faults.to_string(),
                "first_token_p50_ms" => millis(row.first_token_p50_ms),
                "first_token_p95_ms" => millis(row.first_token_p95_ms),
                "incidents" => row.incidents.len().to_string(),
                "minutes_watched" => minutes(row.watched_seconds),
                "interval_error_percent" => percent(row.interval_error_rate),
                "minutes_unexplained" => minutes(row.unexplained_seconds),
                _ => String::new(),
            })
        });
        let incidents = self.incidents().into_iter().map(|(provider, region, one)| {
            Self::COLUMNS.map(|column| match column {
                "kind" => if provider.is_empty() { "network_incident" } else { "incident" }.to_owned(),
                "provider" => provider.to_owned(),
                "region" => region.to_owned(),
                "cause" => one.cause.label().to_owned(),
                "evidence" => one.evidence.clone(),
                "from" => UnixMillis(one.start_ms).to_string(),
                "to" => UnixMillis(one.end_ms).to_string(),
                "minutes_down" => minutes(one.down_seconds),
                "saved_requests" => one.saved.to_string(),
                "lost_requests" => one.lost.to_string(),
                "reason" => one.reason.clone(),
                "endpoints" => one.endpoints.join(" "),
                "responses" => one.responses.join(", "),
                "request_ids" => one.request_ids.join(" "),
                "teams" => one.teams.join(" ") + if one.has_more_teams { " ..." } else { "" },
                _ => String::new(),
            })
        });
        let intervals = self.rows.iter().flat_map(|row| row.error_intervals.iter().map(move |one| (row, one))).map(|(row, one)| {
            Self::COLUMNS.map(|column| match column {
                "kind" => "interval".to_owned(),
                "provider" => row.provider.clone(),
                "region" => row.region.clone(),
                "from" => UnixMillis(one.start_ms).to_string(),
                "to" => UnixMillis(one.start_ms + ReportedInterval::MILLIS).to_string(),
                "attempts" => one.attempts.to_string(),
                "failed_percent" => percent(Some(one.error_rate())),
                _ => String::new(),
            })
        });
        totals.chain(incidents).chain(intervals).collect()
    }
}

/// A typing error must not read as a month without incidents.
fn keep_only(rows: &mut Vec<ReportedProvider>, what: &str, wanted: Option<&str>, of: fn(&ReportedProvider) -> &String) -> Result<()> {
    let Some(wanted) = wanted else { return Ok(()) };
    let mut names: Vec<String> = rows.iter().map(of).cloned().collect();
    rows.retain(|row| of(row) == wanted);
    if rows.is_empty() {
        names.sort();
        names.dedup();
        let advice = if names.is_empty() { "choose other days".to_owned() } else { format!("choose one of {}", names.join(", ")) };
        return Err(AdminError::not_found(format!("these days have no uptime of the {what} `{wanted}`: {advice}")));
    }
    Ok(())
}

fn number_of(day: NaiveDate) -> u64 {
    u64::try_from((day - NaiveDate::default()).num_days()).unwrap_or(0)
}

fn first_of_month(day: NaiveDate) -> NaiveDate {
    day - Days::new(day.day0().into())
}

fn last_of_month(day: NaiveDate) -> NaiveDate {
    day + Days::new((u32::from(day.num_days_in_month()) - day.day()).into())
}

const DEFAULT_TARGET: f64 = 99.9;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_report_has_a_month_or_any_days_and_says_what_is_wrong() {
        // 2027-01-15.
        let now_ms = 1_800_000_000_000;
        for (query, expected) in [
            (json!({}), "2027-01-01 2027-01-31 false"),
            (json!({ "month": "2025-12" }), "2025-12-01 2025-12-31 true"),
            (json!({ "from": "2026-12-24" }), "2026-12-24 2027-01-15 false"),
            (json!({ "to": "2026-02-10" }), "2026-02-01 2026-02-10 true"),
            (json!({ "month": "2025-10" }), "13 months"),
            (json!({ "month": "2027-02" }), "after today"),
            (json!({ "month": "2026-13" }), "such as 2026-11,"),
            (json!({ "from": "2026-12-24T10:00" }), "such as 2026-11-15"),
            (json!({ "month": "2026-12", "to": "2026-12-24" }), "either"),
            (json!({ "target": 0.999 }), "in percent"),
            (json!({ "region": "ue" }), "the region `ue`"),
        ] {
            let report = UptimeQuery::deserialize(&query).unwrap().report(&Archive::default(), now_ms);
            let got = report.map_or_else(|error| error.message, |report| format!("{} {} {}", report.from, report.to, report.complete));
            assert!(got.contains(expected), "{query}: {got}");
        }
    }
}

//! 13 months of each provider in each region, by day, and the report that is made of them.

use std::ops::Range;

use imbl::OrdMap;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_proto::state_reason;
use tidegate_proto::v1::{ArchivedPeriod, Incident, ProviderArchive, UptimeCount};
use tidegate_routing::{Histogram, StateReason};

/// By provider and region. A clone shares its contents.
#[derive(Clone, Debug, Default)]
pub struct Archive(OrdMap<(String, String), Kept>);

#[derive(Clone, Debug, Default)]
struct Kept {
    /// Those that another node may still correct.
    minutes: OrdMap<u64, UptimeCount>,
    /// The sums of all earlier minutes.
    days: OrdMap<u64, UptimeCount>,
    /// By their start.
    incidents: OrdMap<u64, Incident>,
}

/// One provider in one region, over the days of a report.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportedProvider {
    /// Its slug.
    pub provider: String,
    /// The region that has seen it so.
    pub region: String,
    /// Time up divided by time up or down, 0 to 1. Null if nothing is known.
    pub uptime: Option<f64>,
    /// Whether that reaches the target.
    pub meets_target: Option<bool>,
    /// Time up or down, divided by all time so far.
    pub coverage: f64,
    /// Seconds up.
    pub up_seconds: u64,
    /// Seconds down. While other models are served, an outage counts with its share of the requests.
    pub down_seconds: u64,
    /// Clients' attempts that the provider has served or failed.
    pub attempts: u64,
    /// Those that it has failed, 0 to 1.
    pub failed_share: Option<f64>,
    /// Further attempts, for which it has limited or rejected the account.
    pub account_faults: u64,
    /// Further attempts, which the gateway had no room to send.
    pub gateway_faults: u64,
    /// The median time to the first token of streams.
    pub first_token_p50_ms: Option<f64>,
    /// Its 95th percentile.
    pub first_token_p95_ms: Option<f64>,
    /// Those that overlap with the days, oldest first.
    pub incidents: Vec<ReportedIncident>,
}

/// A time in which endpoints of a provider were down. Outages less than 2 minutes apart are one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportedIncident {
    /// Unix milliseconds.
    pub start_ms: u64,
    /// So far, if it goes on.
    pub end_ms: u64,
    /// Seconds in which any of the endpoints was down.
    pub down_seconds: u64,
    /// `errors` or `not_responding`.
    pub reason: String,
    /// The first 10 of them.
    pub endpoints: Vec<String>,
    /// Requests that failover has saved meanwhile.
    pub saved: u64,
    /// Requests that have failed meanwhile.
    pub lost: u64,
}

impl ReportedProvider {
    /// The requests that were saved and lost in all its incidents.
    pub fn saved_and_lost(&self) -> (u64, u64) {
        self.incidents.iter().fold((0, 0), |(saved, lost), one| (saved + one.saved, lost + one.lost))
    }
}

impl Archive {
    /// Days that are kept: the present month, and 13 whole ones.
    pub const DAYS: u64 = 428;

    /// Takes in a provider's minute, and ignores an endpoint's. Of several accounts of one minute, the most complete one counts.
    pub fn take(&mut self, region: &str, minute: u64, count: &UptimeCount) {
        let Some(details) = &count.provider else { return };
        let minutes = &mut self.0.entry((details.slug.clone(), region.to_owned())).or_default().minutes;
        if minutes.get(&minute).is_none_or(|known| known.completeness() < count.completeness()) {
            minutes.insert(minute, owned(count.clone()));
        }
    }

    /// Adds the minutes before this one to their days, and drops old days. Those minutes must not be taken again.
    pub fn compact(&mut self, minute: u64) {
        let first_day = (minute / 1_440).saturating_sub(Self::DAYS);
        for (key, mut kept) in std::mem::take(&mut self.0) {
            kept.compact(minute);
            while let Some(day) = kept.days.keys().next().copied().filter(|day| *day < first_day) {
                kept.days.remove(&day);
            }
            let is_surplus = |kept: &Kept, oldest: &Incident| kept.incidents.len() > MOST_INCIDENTS || oldest.end < first_day * DAY;
            while let Some(start) = kept.incidents.values().next().filter(|oldest| is_surplus(&kept, oldest)).map(|oldest| oldest.start) {
                kept.incidents.remove(&start);
            }
            if !kept.days.is_empty() || !kept.minutes.is_empty() {
                self.0.insert(key, kept);
            }
        }
    }

    /// Every provider and region of which these days (Unix time / 86400) have anything. `target` is 0 to 1.
    pub fn report(&self, days: Range<u64>, target: f64, now: u64) -> Vec<ReportedProvider> {
        let time = days.start * DAY..days.end * DAY;
        let elapsed = time.end.min(crate::newest_minute(now) * 60).saturating_sub(time.start);
        let row = |((provider, region), kept): (&(String, String), &Kept)| {
            let mut kept = kept.clone();
            kept.compact(u64::MAX);
            let mut sum = UptimeCount::default();
            kept.days.range(days.clone()).for_each(|(_, day)| add(&mut sum, day));
            let details = sum.provider?;
            let known = sum.up_seconds + sum.down_seconds;
            let uptime = ratio(sum.up_seconds, known);
            let first_token = Histogram::decode(&details.first_token).unwrap_or_default();
            let incidents = kept.incidents.values().filter(|incident| incident.start < time.end && incident.end > time.start);
            Some(ReportedProvider {
                provider: provider.clone(),
                region: region.clone(),
                uptime,
                meets_target: uptime.map(|uptime| uptime + 1e-12 >= target),
                coverage: ratio(known, elapsed.max(known)).unwrap_or(0.0),
                up_seconds: sum.up_seconds,
                down_seconds: sum.down_seconds,
                attempts: details.served + details.failed,
                failed_share: ratio(details.failed, details.served + details.failed),
                account_faults: details.account_faults,
                gateway_faults: details.gateway_faults,
                first_token_p50_ms: first_token.quantile(0.5).map(f64::round),
                first_token_p95_ms: first_token.quantile(0.95).map(f64::round),
                incidents: incidents.map(reported).collect(),
            })
        };
        self.0.iter().filter_map(row).collect()
    }

    /// For a snapshot.
    pub fn to_proto(&self) -> Vec<ProviderArchive> {
        let periods = |all: &OrdMap<u64, UptimeCount>| {
            all.iter().map(|(number, count)| ArchivedPeriod { number: *number, count: Some(count.clone()) }).collect()
        };
        let archive = |((slug, region), kept): (&(String, String), &Kept)| ProviderArchive {
            region: region.clone(),
            slug: slug.clone(),
            minutes: periods(&kept.minutes),
            days: periods(&kept.days),
            incidents: kept.incidents.values().cloned().collect(),
        };
        self.0.iter().map(archive).collect()
    }

    /// From a snapshot.
    pub fn from_proto(archives: Vec<ProviderArchive>) -> Self {
        let periods = |all: Vec<ArchivedPeriod>| all.into_iter().map(|one| (one.number, owned(one.count.unwrap_or_default()))).collect();
        let kept = |ProviderArchive { region, slug, minutes, days, incidents }| {
            let incidents = incidents.into_iter().map(|incident| (incident.start, incident)).collect();
            ((slug, region), Kept { minutes: periods(minutes), days: periods(days), incidents })
        };
        Self(archives.into_iter().map(kept).collect())
    }
}

impl Kept {
    fn compact(&mut self, before: u64) {
        while let Some(minute) = self.minutes.keys().next().copied().filter(|minute| *minute < before) {
            let count = self.minutes.remove(&minute).unwrap_or_default();
            add(self.days.entry(minute / 1_440).or_default(), &count);
            let Some(new) = count.provider.and_then(|details| details.incident) else { continue };
            let last = self.incidents.get_max().filter(|(_, last)| new.start < last.end + INCIDENT_GAP).map(|(start, _)| *start);
            let begun = Incident { start: new.start, reason: new.reason, ..Incident::default() };
            let whole = self.incidents.entry(last.unwrap_or(new.start)).or_insert(begun);
            whole.end = new.end;
            whole.down_seconds += new.down_seconds;
            whole.saved += new.saved;
            whole.lost += new.lost;
            add_names(whole, &new.endpoints);
        }
    }
}

pub(crate) fn add_names<'a>(incident: &mut Incident, names: impl IntoIterator<Item = &'a String>) {
    for name in names {
        if incident.endpoints.len() < MOST_NAMES && !incident.endpoints.contains(name) {
            incident.endpoints.push(name.clone());
        }
    }
}

fn add(sum: &mut UptimeCount, more: &UptimeCount) {
    sum.up_seconds += more.up_seconds;
    sum.down_seconds += more.down_seconds;
    let Some(more) = &more.provider else { return };
    let sum = sum.provider.get_or_insert_default();
    sum.served += more.served;
    sum.failed += more.failed;
    sum.account_faults += more.account_faults;
    sum.gateway_faults += more.gateway_faults;
    let [mut all, new] = [&sum.first_token, &more.first_token].map(|bytes| Histogram::decode(bytes).unwrap_or_default());
    all.merge(&new);
    sum.first_token = all.encode().into();
}

/// Its bytes share the buffer of a whole log entry or snapshot.
fn owned(mut count: UptimeCount) -> UptimeCount {
    count.provider.iter_mut().for_each(|details| details.first_token = details.first_token.to_vec().into());
    count
}

fn reported(incident: &Incident) -> ReportedIncident {
    ReportedIncident {
        start_ms: incident.start * 1_000,
        end_ms: incident.end * 1_000,
        down_seconds: incident.down_seconds,
        reason: StateReason::label(state_reason(incident.reason)).to_owned(),
        endpoints: incident.endpoints.clone(),
        saved: incident.saved,
        lost: incident.lost,
    }
}

fn ratio(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}

const DAY: u64 = 86_400;
const INCIDENT_GAP: u64 = 120;
const MOST_NAMES: usize = 10;
/// For each provider and region; the oldest are dropped.
const MOST_INCIDENTS: usize = 2_000;

//! 13 months of each provider in each region, by day, and the report that is made of them.

use std::ops::Range;

use imbl::OrdMap;
use tidegate_proto::v1::{ArchivedPeriod, ErrorInterval, Incident, ProviderArchive, UptimeCount};
use tidegate_routing::Histogram;

use crate::record::history::UptimeCounts;
use crate::record::incident;
use crate::record::report::ReportedProvider;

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
    error_intervals: OrdMap<u64, ErrorInterval>,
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
            let is_surplus = |kept: &Kept, start: u64| kept.error_intervals.len() > MOST_INTERVALS || start < first_day * DAY;
            while let Some(start) = kept.error_intervals.keys().next().copied().filter(|start| is_surplus(&kept, *start)) {
                kept.error_intervals.remove(&start);
            }
            if !kept.days.is_empty() || !kept.minutes.is_empty() {
                self.0.insert(key, kept);
            }
        }
    }

    /// Every provider and region of which these days (Unix time / 86400) have anything. `target` is 0 to 1. A row without a provider has the
    /// incidents of its region that are no provider's fault.
    pub fn report(&self, days: Range<u64>, target: f64, now: u64) -> Vec<ReportedProvider> {
        let time = days.start * DAY..days.end * DAY;
        let elapsed = time.end.min(crate::record::newest_minute(now) * 60).saturating_sub(time.start);
        let row = |((provider, region), kept): (&(String, String), &Kept)| {
            let mut kept = kept.clone();
            kept.compact(u64::MAX);
            let mut sum = UptimeCount::default();
            kept.days
                .range(days.clone())
                .for_each(|(_, day)| add(&mut sum, &UptimeCount { watched_seconds: UptimeCounts::from(day).whole(), ..day.clone() }));
            let incidents = kept.incidents.values().filter(|incident| incident.start < time.end && incident.end > time.start);
            let row = ReportedProvider {
                provider: provider.clone(),
                region: region.clone(),
                incidents: incidents.map(Into::into).collect(),
                error_intervals: kept.error_intervals.range(time.clone()).map(|(_, interval)| interval.into()).collect(),
                ..ReportedProvider::of(&sum, elapsed, target)
            };
            (row.uptime.is_some() || row.attempts + row.account_faults + row.gateway_faults > 0 || !row.incidents.is_empty()).then_some(row)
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
            error_intervals: kept.error_intervals.values().copied().collect(),
        };
        self.0.iter().map(archive).collect()
    }

    /// From a snapshot.
    pub fn from_proto(archives: Vec<ProviderArchive>) -> Self {
        let periods = |all: Vec<ArchivedPeriod>| all.into_iter().map(|one| (one.number, owned(one.count.unwrap_or_default()))).collect();
        let kept = |ProviderArchive { region, slug, minutes, days, incidents, error_intervals }| {
            let incidents = incidents.into_iter().map(|incident| (incident.start, incident)).collect();
            let error_intervals = error_intervals.into_iter().map(|interval| (interval.start, interval)).collect();
            ((slug, region), Kept { minutes: periods(minutes), days: periods(days), incidents, error_intervals })
        };
        Self(archives.into_iter().map(kept).collect())
    }
}

impl Kept {
    /// Takes only whole intervals.
    fn compact(&mut self, before: u64) {
        let interval_of = |minute: &u64| minute / INTERVAL_MINUTES;
        while let Some(interval) = self.minutes.keys().next().map(interval_of).filter(|interval| *interval < interval_of(&before)) {
            let first = interval * INTERVAL_MINUTES;
            let mut sum = UptimeCount::default();
            for minute in first..first + INTERVAL_MINUTES {
                let Some(count) = self.minutes.remove(&minute) else { continue };
                add(&mut sum, &count);
                count.provider.and_then(|details| details.incident).into_iter().for_each(|new| self.add_incident(new));
            }
            // Minutes that were stored before 0.6.0 have no watched time, and form no interval.
            if let Some(details) = sum.provider.as_mut().filter(|_| sum.watched_seconds > 0) {
                let (start, attempts, failed) = (first * 60, details.served + details.failed, details.failed);
                (details.intervals, details.error_rates) = (1, failed.saturating_mul(1_000_000) / attempts.max(1));
                if failed > 1 && details.error_rates > NOTABLE_RATE {
                    self.error_intervals.insert(start, ErrorInterval { start, attempts, failed });
                }
            }
            add(self.days.entry(first / 1_440).or_default(), &sum);
        }
    }

    fn add_incident(&mut self, new: Incident) {
        // The cause of one outage may become known only in a later minute.
        let continues = |last: &Incident| new.start <= last.end || (new.cause == last.cause && new.start < last.end + INCIDENT_GAP);
        let last = self.incidents.get_max().filter(|(_, last)| continues(last)).map(|(start, _)| *start);
        let begun = Incident { start: new.start, reason: new.reason, ..Incident::default() };
        incident::extend(self.incidents.entry(last.unwrap_or(new.start)).or_insert(begun), &new, incident::TEAM_BYTES);
    }
}

fn add(sum: &mut UptimeCount, more: &UptimeCount) {
    sum.up_seconds += more.up_seconds;
    sum.down_seconds += more.down_seconds;
    sum.watched_seconds += more.watched_seconds;
    let Some(more) = &more.provider else { return };
    let sum = sum.provider.get_or_insert_default();
    sum.served += more.served;
    sum.failed += more.failed;
    sum.unexplained_seconds += more.unexplained_seconds;
    sum.intervals += more.intervals;
    sum.error_rates += more.error_rates;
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

const DAY: u64 = 86_400;
const INCIDENT_GAP: u64 = 120;
/// For each provider and region; the oldest are dropped.
const MOST_INCIDENTS: usize = 2_000;
const MOST_INTERVALS: usize = 2_000;
const INTERVAL_MINUTES: u64 = 5;
/// Millionths. Vertex AI's contract counts downtime above it.
const NOTABLE_RATE: u64 = 50_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_with_a_pause_between_them_are_one_incident_only_if_they_have_one_cause() {
        for (start, cause, incidents) in [(60, 2, 1), (100, 1, 1), (100, 2, 2), (200, 1, 2)] {
            let mut kept = Kept::default();
            kept.add_incident(Incident { start: 0, end: 60, cause: 1, ..Incident::default() });
            kept.add_incident(Incident { start, end: start + 10, cause, ..Incident::default() });
            assert_eq!(kept.incidents.len(), incidents, "{start} {cause}");
        }
    }
}

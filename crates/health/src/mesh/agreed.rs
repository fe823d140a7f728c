//! The replicated health of endpoints: the newest cell per endpoint and region, 90 days of success counts and uptime, and the providers' archive.
//!
//! Bounded: one cell per endpoint and region, four bytes per minute and hour of history, and caps on both numbers. Time is the leader's, as
//! stamped on the entry; nothing here asks a clock.

use std::sync::Arc;

use crate::record::UptimeCounts;
use crate::record::{Archive, History, UptimeSlot, newest_minute, watched_count, watched_id};
use imbl::OrdMap;
use tidegate_proto::v1::{AgreedCell, AgreedReach, HealthBatch, HealthCell, HealthSection, QualityRecord, RegionReach, UptimeApplied};
use tidegate_routing::{EndpointId, UptimeWindow};

/// Newest cell per region and endpoint, and the history.
#[derive(Debug, Clone, Default)]
pub struct AgreedHealth {
    cells: OrdMap<Key, Agreed>,
    history: OrdMap<Key, Arc<History>>,
    archive: Archive,
    /// By region, with the leader's time.
    reaches: OrdMap<String, (RegionReach, u64)>,
    /// Newest share applied per node, so that one sent twice counts once.
    applied: OrdMap<u64, u64>,
    /// The stored form of the leader's `tidegate_quality::Analysis`.
    quality: OrdMap<Arc<str>, bytes::Bytes>,
    /// The newest stamp.
    leader_time_ms: u64,
}

/// Endpoint first, so that its regions are neighbours.
type Key = (u64, Arc<str>);

/// A cell and when it was agreed.
#[derive(Debug, Clone, PartialEq)]
struct Agreed {
    cell: HealthCell,
    leader_time_ms: u64,
}

impl AgreedHealth {
    /// Everything agreed about endpoints, by endpoint and region: region, cell, and the leader's time of it.
    pub fn cells(&self) -> impl Iterator<Item = (&str, &HealthCell, u64)> {
        self.cells.iter().map(|((_, region), agreed)| (region.as_ref(), &agreed.cell, agreed.leader_time_ms))
    }

    /// What each region last said it reaches, and the leader's time of that.
    pub fn reaches(&self) -> impl Iterator<Item = (&RegionReach, u64)> {
        self.reaches.values().map(|(reach, at_ms)| (reach, *at_ms))
    }

    /// What each region said about an endpoint.
    pub fn of(&self, endpoint: EndpointId) -> impl Iterator<Item = (&str, &HealthCell, u64)> {
        let from = (endpoint.0, Arc::from(""));
        let range = self.cells.range(from..).take_while(move |((id, _), _)| *id == endpoint.0);
        range.map(|((_, region), agreed)| (region.as_ref(), &agreed.cell, agreed.leader_time_ms))
    }

    /// What a region said about an endpoint, and when.
    pub fn cell(&self, endpoint: EndpointId, region: &str) -> Option<(&HealthCell, u64)> {
        self.cells.get(&(endpoint.0, Arc::from(region))).map(|agreed| (&agreed.cell, agreed.leader_time_ms))
    }

    /// What counts for uptime of an endpoint as seen from a region, up to a moment (Unix milliseconds).
    pub fn uptime(&self, endpoint: EndpointId, region: &str, window: UptimeWindow, now_ms: u64) -> UptimeCounts {
        let history = self.history.get(&(endpoint.0, Arc::from(region)));
        history.map_or_else(UptimeCounts::default, |history| history.sum(window, now_ms / MINUTE_MS))
    }

    /// The same for every window, each ending with the last minute that is complete. With a `provider`, they have the time for which that was watched.
    pub fn windows(&self, id: EndpointId, provider: Option<&str>, region: &str, now_ms: u64) -> [UptimeCounts; UptimeWindow::ALL.len()] {
        let sum = |id, window| self.uptime(id, region, window, newest_minute(now_ms / 1_000) * MINUTE_MS);
        UptimeWindow::ALL.map(|window| sum(id, window).watched_for(provider.map(|slug| sum(watched_id(slug), window)).unwrap_or_default()))
    }

    /// What reports are made of.
    pub fn archive(&self) -> &Archive {
        &self.archive
    }

    /// Hours of a day or more, oldest first: number of the hour (Unix time / 3600) and its counts.
    pub fn hours(&self, endpoint: EndpointId, region: &str, from_hour: u64) -> Vec<(u64, UptimeCounts)> {
        self.history.get(&(endpoint.0, Arc::from(region))).map_or_else(Vec::new, |history| history.hours(from_hour))
    }

    /// Fills `slots` with the minutes from `first` (Unix time / 60) on. Minutes are kept for a day.
    pub fn copy_minutes(&self, endpoint: EndpointId, region: &str, first: u64, slots: &mut [UptimeSlot]) {
        self.history.get(&(endpoint.0, Arc::from(region))).cloned().unwrap_or_default().copy_minutes(first, slots);
    }

    /// Fills `slots` with the hours from `first` (Unix time / 3600) on.
    pub fn copy_hours(&self, endpoint: EndpointId, region: &str, first: u64, slots: &mut [UptimeSlot]) {
        self.history.get(&(endpoint.0, Arc::from(region))).cloned().unwrap_or_default().copy_hours(first, slots);
    }

    /// Endpoints and regions that have a history.
    pub fn with_history(&self) -> impl Iterator<Item = (EndpointId, &str)> {
        self.history.keys().map(|(endpoint, region)| (EndpointId(*endpoint), region.as_ref()))
    }

    /// The records of quality and experiments, by key.
    pub fn quality(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.quality.iter().map(|(key, value)| (&**key, &**value))
    }

    /// True only if both have the same records of quality. It does not look at them.
    pub fn has_quality_of(&self, other: &AgreedHealth) -> bool {
        self.quality.ptr_eq(&other.quality)
    }

    /// The newest share of a node that is in the history.
    pub fn share_applied(&self, node_id: u64) -> u64 {
        self.applied.get(&node_id).copied().unwrap_or(0)
    }

    /// The newest leader's time that was applied, Unix milliseconds.
    pub fn leader_time_ms(&self) -> u64 {
        self.leader_time_ms
    }

    /// Takes an agreed batch in.
    pub fn apply(&mut self, batch: HealthBatch, leader_time_ms: u64) {
        let hour_before = self.leader_time_ms / HOUR_MS;
        self.leader_time_ms = self.leader_time_ms.max(leader_time_ms);
        for region in batch.regions {
            let name: Arc<str> = region.region.into();
            for cell in region.cells {
                let key = (cell.endpoint, Arc::clone(&name));
                if self.cells.len() < MOST_CELLS || self.cells.contains_key(&key) {
                    self.cells.insert(key, Agreed { cell, leader_time_ms });
                }
            }
        }
        self.reaches.extend(batch.reaches.into_iter().map(|reach| (reach.region.clone(), (reach, leader_time_ms))));
        for QualityRecord { key, value } in batch.quality {
            if value.is_empty() {
                self.quality.remove(&*key);
            } else if self.quality.len() < MOST_CELLS || self.quality.contains_key(&*key) {
                // A copy, because the value shares the buffer of its whole entry.
                self.quality.insert(key.into(), bytes::Bytes::copy_from_slice(&value));
            }
        }
        for share in batch.shares {
            if share.seq <= self.share_applied(share.node_id) || self.share_is_from_another_time(share.minute) {
                continue;
            }
            self.applied.insert(share.node_id, share.seq);
            let name: Arc<str> = share.region.into();
            for count in share.counts.into_iter().flat_map(|count| [watched_count(&count), Some(count)]).flatten() {
                let key = (count.endpoint, Arc::clone(&name));
                if self.history.len() < MOST_CELLS || self.history.contains_key(&key) {
                    Arc::make_mut(self.history.entry(key).or_default()).take(share.minute, &count);
                    self.archive.take(&name, share.minute, &count);
                }
            }
        }
        if self.leader_time_ms / HOUR_MS != hour_before {
            self.forget();
        }
    }

    /// Whether a share is from the future or hours old. A node whose clock is wrong must not add counts to the future or displace present ones. A
    /// share that is hours old comes from a node that was cut off.
    fn share_is_from_another_time(&self, minute: u64) -> bool {
        let now = self.leader_time_ms / MINUTE_MS;
        minute > now + 2 || minute + OLDEST_SHARE_MINUTES < now
    }

    /// Once an hour, forgets cells and reaches that are a day old, and histories that have become empty.
    fn forget(&mut self) {
        let now = self.leader_time_ms;
        let minute = self.leader_time_ms / MINUTE_MS;
        self.archive.compact(minute.saturating_sub(OLDEST_SHARE_MINUTES));
        let old = self.cells.iter().filter(|(_, agreed)| agreed.leader_time_ms + DAY_MS <= now);
        for key in old.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.cells.remove(&key);
        }
        self.reaches = std::mem::take(&mut self.reaches).into_iter().filter(|(_, (_, at_ms))| at_ms + DAY_MS > now).collect();
        let keys: Vec<Key> = self.history.keys().cloned().collect();
        for key in keys {
            let Some(history) = self.history.get_mut(&key) else { continue };
            if Arc::make_mut(history).forget(minute) {
                self.history.remove(&key);
            }
        }
    }

    /// The section of a snapshot.
    pub fn to_section(&self) -> HealthSection {
        let cells = self.cells.iter().map(|((_, region), agreed)| AgreedCell {
            region: region.to_string(),
            cell: Some(agreed.cell),
            leader_time_ms: agreed.leader_time_ms,
        });
        HealthSection {
            format: FORMAT,
            cells: cells.collect(),
            archives: self.archive.to_proto(),
            reaches: self.reaches().map(|(reach, leader_time_ms)| AgreedReach { reach: Some(reach.clone()), leader_time_ms }).collect(),
            history: self.history.iter().map(|((endpoint, region), history)| history.to_proto(*endpoint, region)).collect(),
            applied: self.applied.iter().map(|(node_id, seq)| UptimeApplied { node_id: *node_id, seq: *seq }).collect(),
            leader_time_ms: self.leader_time_ms,
            quality: self.quality.iter().map(|(key, value)| QualityRecord { key: key.to_string(), value: value.clone() }).collect(),
        }
    }

    /// Reads the section back; nothing when a newer build wrote it, or it is damaged.
    pub fn from_section(section: HealthSection) -> Option<AgreedHealth> {
        if section.format > FORMAT {
            return None;
        }
        let mut health = AgreedHealth { leader_time_ms: section.leader_time_ms, ..AgreedHealth::default() };
        for agreed in section.cells {
            let cell = agreed.cell?;
            health.cells.insert((cell.endpoint, agreed.region.into()), Agreed { cell, leader_time_ms: agreed.leader_time_ms });
        }
        for history in section.history {
            let key = (history.endpoint, history.region.as_str().into());
            health.history.insert(key, Arc::new(History::from_proto(&history)?));
        }
        for AgreedReach { reach, leader_time_ms } in section.reaches {
            health.reaches.extend(reach.map(|reach| (reach.region.clone(), (reach, leader_time_ms))));
        }
        health.archive = Archive::from_proto(section.archives);
        health.applied = section.applied.into_iter().map(|applied| (applied.node_id, applied.seq)).collect();
        health.quality = section.quality.into_iter().map(|record| (record.key, bytes::Bytes::copy_from_slice(&record.value))).collect();
        Some(health)
    }
}

/// Number of the section's format.
const FORMAT: u32 = 1;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
/// Endpoints times regions: 2,000 × 8 is what the design sizes for.
const MOST_CELLS: usize = 100_000;
/// Minutes after which a share is too late to be told.
const OLDEST_SHARE_MINUTES: u64 = 120;

#[cfg(test)]
mod tests;

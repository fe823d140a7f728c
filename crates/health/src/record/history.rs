//! The success counts and uptime of one endpoint or provider in one region: by minute for a day, and by hour for 90 days.
//!
//! Two bytes each for attempts and two for time, in chunks that exist only when there was something to tell: an hour of minutes, a day of
//! hours. Full, that is 14.7 KB, so 2,000 endpoints in 8 regions take 235 MB after 90 days of traffic everywhere. Chunks are shared between
//! clones of the state.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use tidegate_proto::state_reason;
use tidegate_proto::v1::{DownReasons, UptimeChunk, UptimeCount, UptimeHistory};
use tidegate_routing::{StateReason, UptimeWindow};

use crate::record::minifloat::{decode, encode};

/// One endpoint in one region.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct History {
    /// By number of the hour.
    minutes: BTreeMap<u64, Arc<[Slot; 60]>>,
    /// By number of the day.
    hours: BTreeMap<u64, Arc<[Slot; 24]>>,
    /// Seconds of minutes, by number of the hour.
    minute_seconds: BTreeMap<u64, Arc<[Slot; 60]>>,
    /// Seconds of hours, by number of the day.
    hour_seconds: BTreeMap<u64, Arc<[Slot; 24]>>,
    /// By number of the hour; only hours with downtime or slowness have an entry.
    down_reasons: Arc<BTreeMap<u64, DownReasons>>,
}

/// Successes and failures, or seconds up and down, each in one byte.
type Slot = [u8; 2];

/// Attempts that worked and that failed by the endpoint's fault, and the time that it was up and down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UptimeCounts {
    /// Worked.
    pub ok: u64,
    /// Failed.
    pub failed: u64,
    /// Seconds in which it responded.
    pub up: u64,
    /// Seconds in which a request had no fair chance.
    pub down: u64,
    /// Seconds in which its provider was configured and watched. Releases before 0.6.0 recorded none.
    pub watched: u64,
}

/// One minute or hour of an endpoint's history in one region.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UptimeSlot {
    /// Seconds in which it was up or degraded.
    pub up: u32,
    /// Seconds in which it was down.
    pub down: u32,
    /// Attempts that failed by its fault.
    pub failed: u32,
    /// Why it was down, if that was recorded. Without downtime, whether it was slow.
    pub reason: Option<StateReason>,
}

impl UptimeCounts {
    /// Share of successes, 0 to 1; `None` below `least` attempts.
    #[must_use]
    pub fn success(&self, least: u64) -> Option<f64> {
        let total = self.ok + self.failed;
        (total >= least.max(1)).then(|| self.ok as f64 / total as f64)
    }

    /// 1 − downtime ÷ the time watched, as contracts define it; `None` without any evidence.
    #[must_use]
    pub fn uptime(&self) -> Option<f64> {
        (self.up + self.down > 0).then(|| 1.0 - self.down as f64 / self.whole() as f64)
    }

    /// The seconds that its uptime is a share of.
    #[must_use]
    pub fn whole(&self) -> u64 {
        self.watched.max(self.up + self.down)
    }

    /// With the counts that a history has under [`watched_id`](crate::record::watched_id).
    #[must_use]
    pub fn watched_for(self, watched: UptimeCounts) -> Self {
        Self { watched: watched.up, ..self }
    }

    /// Time known divided by the length of the window that [`History::sum`] has for this minute, 0 to 1.
    #[must_use]
    pub fn coverage(&self, window: UptimeWindow, minute: u64) -> f64 {
        let minutes = match length_of(window) {
            (minutes, 0) => minutes,
            (_, hours) => (hours - 1) * 60 + minute % 60,
        };
        ((self.up + self.down) as f64 / (minutes * 60) as f64).min(1.0)
    }

    fn add(&mut self, slot: Slot) {
        self.ok += decode(slot[0]);
        self.failed += decode(slot[1]);
    }

    fn add_time(&mut self, [up, down]: [u64; 2]) {
        self.up += up;
        self.down += down;
    }

    fn slot(self) -> Slot {
        [encode(self.ok), encode(self.failed)]
    }
}

impl From<&UptimeCount> for UptimeCounts {
    fn from(count: &UptimeCount) -> Self {
        Self { ok: count.ok, failed: count.failed, up: count.up_seconds, down: count.down_seconds, watched: count.watched_seconds }
    }
}

impl History {
    /// Takes in what one node says of a minute (Unix time / 60), and brings the hour it belongs to up to date.
    pub fn take(&mut self, minute: u64, reported: &UptimeCount) {
        if (reported.ok, reported.failed) != (0, 0) {
            self.add(minute, reported.ok, reported.failed);
        }
        if (reported.up_seconds, reported.down_seconds) != (0, 0) {
            self.time(minute, reported.up_seconds, reported.down_seconds);
        }
        if let Some(reason) = state_reason(reported.down_reason) {
            let hour = minute / 60;
            let bit = 1 << (minute % 60);
            let reasons = Arc::make_mut(&mut self.down_reasons).entry(hour).or_insert(DownReasons { hour, ..DownReasons::default() });
            match reason {
                StateReason::Errors => reasons.errors |= bit,
                StateReason::NotResponding => reasons.not_responding |= bit,
                StateReason::Slow => reasons.slow |= bit,
            }
        }
    }

    /// All nodes of a region observe the same endpoint, but a node that started within the minute has seen less of it. So the node that has seen most
    /// of the minute counts, and of two that have seen equally much, the worse result. The order in which they report does not matter.
    fn time(&mut self, minute: u64, up: u64, down: u64) {
        let hour = minute / 60;
        let at = (minute % 60) as usize;
        let seconds = Arc::make_mut(self.minute_seconds.entry(hour).or_insert_with(|| Arc::new([[0; 2]; 60])));
        let down = down.min(60) as u8;
        let reported = [up.min(60 - u64::from(down)) as u8, down];
        let rank = |[up, down]: Slot| (up + down, down);
        if rank(reported) <= rank(seconds[at]) {
            return;
        }
        seconds[at] = reported;
        let sum = |of: usize| encode(seconds.iter().map(|slot| u64::from(slot[of])).sum());
        let whole = [sum(0), sum(1)];
        let hours = Arc::make_mut(self.hour_seconds.entry(hour / 24).or_insert_with(|| Arc::new([[0; 2]; 24])));
        hours[(hour % 24) as usize] = whole;
    }

    fn add(&mut self, minute: u64, ok: u64, failed: u64) {
        let hour = minute / 60;
        let at = (minute % 60) as usize;
        let minutes = Arc::make_mut(self.minutes.entry(hour).or_insert_with(|| Arc::new([[0; 2]; 60])));
        let mut counts = UptimeCounts { ok, failed, ..UptimeCounts::default() };
        counts.add(minutes[at]);
        minutes[at] = counts.slot();
        // The hour is summed from its minutes again. Added to a large sum in one byte, a small number would be lost.
        let mut whole = UptimeCounts::default();
        minutes.iter().for_each(|slot| whole.add(*slot));
        let hours = Arc::make_mut(self.hours.entry(hour / 24).or_insert_with(|| Arc::new([[0; 2]; 24])));
        hours[(hour % 24) as usize] = whole.slot();
    }

    /// Drops what is older than a day of minutes and 90 days of hours. Whether nothing is left.
    pub fn forget(&mut self, minute: u64) -> bool {
        let hour = minute / 60;
        self.minutes = self.minutes.split_off(&hour.saturating_sub(MINUTE_HOURS - 1));
        self.hours = self.hours.split_off(&(hour / 24).saturating_sub(HOUR_DAYS - 1));
        self.minute_seconds = self.minute_seconds.split_off(&hour.saturating_sub(MINUTE_HOURS - 1));
        self.hour_seconds = self.hour_seconds.split_off(&(hour / 24).saturating_sub(HOUR_DAYS - 1));
        let first_hour = (hour / 24).saturating_sub(HOUR_DAYS - 1) * 24;
        if self.down_reasons.range(..first_hour).next().is_some() {
            Arc::make_mut(&mut self.down_reasons).retain(|hour, _| *hour >= first_hour);
        }
        self.hours.is_empty() && self.hour_seconds.is_empty()
    }

    /// Everything of a window: the present minute or hour and those before it. A minute is told when it is over, so the shorter windows hold
    /// the last five and thirty whole minutes.
    pub fn sum(&self, window: UptimeWindow, minute: u64) -> UptimeCounts {
        let mut sum = UptimeCounts::default();
        let (minutes, hours) = length_of(window);
        if hours == 0 {
            let window = minute.saturating_sub(minutes)..=minute;
            within(&self.minutes, &window).for_each(|slot| sum.add(slot));
            within(&self.minute_seconds, &window).for_each(|seconds| sum.add_time(seconds.map(u64::from)));
        } else {
            let hour = minute / 60;
            let window = hour.saturating_sub(hours - 1)..=hour;
            within(&self.hours, &window).for_each(|slot| sum.add(slot));
            // Minutes are exact, and hours are rounded.
            let first_exact = hour.saturating_sub(23);
            within(&self.minute_seconds, &(first_exact * 60..=minute)).for_each(|seconds| sum.add_time(seconds.map(u64::from)));
            if *window.start() < first_exact {
                within(&self.hour_seconds, &(*window.start()..=first_exact - 1)).for_each(|seconds| sum.add_time(seconds.map(decode)));
            }
        }
        sum
    }

    /// Every hour of which something is known, from one on.
    pub fn hours(&self, from: u64) -> Vec<(u64, UptimeCounts)> {
        let days = self.hours.keys().chain(self.hour_seconds.keys()).copied().filter(|day| *day >= from / 24);
        let days: BTreeSet<u64> = days.collect();
        let hours = days.into_iter().flat_map(|day| day * 24..(day + 1) * 24).filter(|hour| *hour >= from);
        hours.map(|hour| (hour, self.hour(hour))).filter(|(_, counts)| *counts != UptimeCounts::default()).collect()
    }

    /// Fills `slots` with the minutes from `first` on.
    pub fn copy_minutes(&self, first: u64, slots: &mut [UptimeSlot]) {
        copy(&self.minute_seconds, &self.minutes, u64::from, first, slots);
        for (hour, reasons) in self.down_reasons.range(first / 60..) {
            for minute in (hour * 60).max(first)..(hour + 1) * 60 {
                let Some(slot) = slots.get_mut((minute - first) as usize) else { return };
                slot.reason = reason_of(slot, reasons, 1 << (minute % 60));
            }
        }
    }

    /// Fills `slots` with the hours from `first` on.
    pub fn copy_hours(&self, first: u64, slots: &mut [UptimeSlot]) {
        copy(&self.hour_seconds, &self.hours, decode, first, slots);
        for (hour, minutes) in self.minute_seconds.range(first..first + slots.len() as u64) {
            let slot = &mut slots[(hour - first) as usize];
            [slot.up, slot.down] = [0, 1].map(|of| minutes.iter().map(|seconds| u32::from(seconds[of])).sum());
        }
        for (hour, reasons) in self.down_reasons.range(first..) {
            let Some(slot) = slots.get_mut((hour - first) as usize) else { return };
            slot.reason = reason_of(slot, reasons, u64::MAX);
        }
    }

    fn hour(&self, hour: u64) -> UptimeCounts {
        let day = hour / 24;
        let at = (hour % 24) as usize;
        let [ok, failed] = self.hours.get(&day).map_or([0; 2], |hours| hours[at]);
        let [up, down] = self.hour_seconds.get(&day).map_or([0; 2], |seconds| seconds[at]);
        UptimeCounts { ok: decode(ok), failed: decode(failed), up: decode(up), down: decode(down), watched: 0 }
    }

    /// For a snapshot.
    pub fn to_proto(&self, endpoint: u64, region: &str) -> UptimeHistory {
        fn chunk<const N: usize>((number, slots): (&u64, &Arc<[Slot; N]>)) -> UptimeChunk {
            UptimeChunk { number: *number, counts: Bytes::copy_from_slice(slots.as_flattened()) }
        }
        UptimeHistory {
            endpoint,
            region: region.to_owned(),
            minutes: self.minutes.iter().map(chunk).collect(),
            hours: self.hours.iter().map(chunk).collect(),
            minute_seconds: self.minute_seconds.iter().map(chunk).collect(),
            hour_seconds: self.hour_seconds.iter().map(chunk).collect(),
            down_reasons: self.down_reasons.values().copied().collect(),
        }
    }

    /// `None` if it is damaged.
    pub fn from_proto(proto: &UptimeHistory) -> Option<History> {
        fn chunk<const N: usize>(chunk: &UptimeChunk) -> Option<(u64, Arc<[Slot; N]>)> {
            let (slots, rest) = chunk.counts.as_chunks::<2>();
            let slots: [Slot; N] = slots.try_into().ok()?;
            rest.is_empty().then(|| (chunk.number, Arc::new(slots)))
        }
        Some(History {
            minutes: proto.minutes.iter().map(chunk).collect::<Option<_>>()?,
            hours: proto.hours.iter().map(chunk).collect::<Option<_>>()?,
            minute_seconds: proto.minute_seconds.iter().map(chunk).collect::<Option<_>>()?,
            hour_seconds: proto.hour_seconds.iter().map(chunk).collect::<Option<_>>()?,
            down_reasons: Arc::new(proto.down_reasons.iter().map(|reasons| (reasons.hour, *reasons)).collect()),
        })
    }
}

/// Minutes, or else hours.
fn length_of(window: UptimeWindow) -> (u64, u64) {
    match window {
        UptimeWindow::FiveMinutes => (5, 0),
        UptimeWindow::HalfHour => (30, 0),
        UptimeWindow::Day => (0, 24),
        UptimeWindow::Month => (0, 30 * 24),
    }
}

/// The reason of most of a slot's downtime, or else its slowness. `minutes` has a bit for each minute of the hour that the slot covers.
fn reason_of(slot: &UptimeSlot, reasons: &DownReasons, minutes: u64) -> Option<StateReason> {
    match [reasons.errors, reasons.not_responding].map(|bits| (bits & minutes).count_ones()) {
        _ if slot.down == 0 => (reasons.slow & minutes != 0).then_some(StateReason::Slow),
        [0, 0] => None,
        [errors, silent] if errors > silent => Some(StateReason::Errors),
        [_, _] => Some(StateReason::NotResponding),
    }
}

fn copy<const N: usize>(
    seconds: &BTreeMap<u64, Arc<[Slot; N]>>,
    attempts: &BTreeMap<u64, Arc<[Slot; N]>>,
    decode_seconds: impl Fn(u8) -> u64,
    first: u64,
    slots: &mut [UptimeSlot],
) {
    slots.fill(UptimeSlot::default());
    let mut merge = |chunks: &BTreeMap<u64, Arc<[Slot; N]>>, is_time: bool| {
        for (number, chunk) in chunks.range(first / N as u64..) {
            let start = number * N as u64;
            let from = first.saturating_sub(start) as usize;
            let to = start.saturating_sub(first) as usize;
            // Decoded counts are below 2^19.
            for (stored, slot) in chunk[from..].iter().zip(slots.iter_mut().skip(to)) {
                match is_time {
                    true => (slot.up, slot.down) = (decode_seconds(stored[0]) as u32, decode_seconds(stored[1]) as u32),
                    false => slot.failed = decode(stored[1]) as u32,
                }
            }
        }
    };
    merge(seconds, true);
    merge(attempts, false);
}

/// The slots whose numbers are in the window, oldest first.
fn within<const N: usize>(chunks: &BTreeMap<u64, Arc<[Slot; N]>>, window: &RangeInclusive<u64>) -> impl Iterator<Item = Slot> {
    let first = *window.start();
    let last = *window.end();
    let length = N as u64;
    let slots = chunks.range(first / length..=last / length).flat_map(move |(number, slots)| (number * length..).zip(slots.iter()));
    slots.filter(move |(number, _)| (first..=last).contains(number)).map(|(_, slot)| *slot)
}

/// Hours whose minutes are kept, the present one included.
const MINUTE_HOURS: u64 = 25;
/// Days whose hours are kept, today included.
const HOUR_DAYS: u64 = 91;

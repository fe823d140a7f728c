//! Uptime bars and slowdowns, from the minutes or hours of each endpoint. Pure.
//!
//! Uptime is a share of the time watched, not of requests.

use std::ops::{AddAssign, Range};

use tidegate_admin::read::{ReportedIncident, UptimeSlot};
use tidegate_health::record::UptimeCounts;
use tidegate_routing::StateReason;

use crate::source::Resolution;

/// A stretch of time that ends now, cut into bars.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Span {
    pub(crate) resolution: Resolution,
    pub(crate) slots_per_bar: usize,
    pub(crate) bars: usize,
}

impl Span {
    pub(crate) const HOUR: Span = Span { resolution: Resolution::Minute, slots_per_bar: 1, bars: 60 };
    pub(crate) const DAY: Span = Span { resolution: Resolution::Minute, slots_per_bar: 30, bars: 48 };
    pub(crate) const WEEK: Span = Span { resolution: Resolution::Hour, slots_per_bar: 3, bars: 56 };
    pub(crate) const MONTH: Span = Span { resolution: Resolution::Hour, slots_per_bar: 12, bars: 60 };
    pub(crate) const QUARTER: Span = Span { resolution: Resolution::Hour, slots_per_bar: 24, bars: 90 };

    pub(crate) fn bar_ms(self) -> u64 {
        self.slots_per_bar as u64 * self.resolution.millis()
    }

    /// The start of the first bar. The last bar contains `now_ms`.
    pub(crate) fn start_ms(self, now_ms: u64) -> u64 {
        (now_ms / self.bar_ms() + 1).saturating_sub(self.bars as u64) * self.bar_ms()
    }
}

/// Seconds up and down, and those watched if they are more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Bar {
    pub(crate) up: u64,
    pub(crate) down: u64,
    pub(crate) watched: u64,
}

impl Bar {
    pub(crate) fn known(self) -> u64 {
        self.up + self.down
    }

    pub(crate) fn uptime(self) -> Option<f64> {
        UptimeCounts { up: self.up, down: self.down, watched: self.watched, ..UptimeCounts::default() }.uptime()
    }
}

impl AddAssign for Bar {
    fn add_assign(&mut self, other: Bar) {
        self.watched = self.watched.max(self.known()) + other.watched.max(other.known());
        self.up += other.up;
        self.down += other.down;
    }
}

/// For each bar, that of the first series which knows most of it. Releases up to 0.4.0 recorded only endpoints, and so these stand in for their provider.
pub(crate) fn best_known<'a>(span: Span, all: impl IntoIterator<Item = &'a Series>) -> Vec<Bar> {
    let mut bars = vec![Bar::default(); span.bars];
    for series in all {
        // Old hours are rounded by up to 3%.
        let better =
            bars.iter_mut().zip(&series.bars).filter(|(best, bar)| best.known() == 0 || bar.known() > best.known() + best.known() / 16);
        better.for_each(|(best, bar)| *best = *bar);
    }
    bars
}

pub(crate) fn overall(bars: &[Bar]) -> Option<f64> {
    let mut sum = Bar::default();
    bars.iter().for_each(|bar| sum += *bar);
    sum.uptime()
}

/// The history of one endpoint in one region.
#[derive(Debug, Default)]
pub(crate) struct Series {
    pub(crate) bars: Box<[Bar]>,
    /// Runs of minutes or hours with slowness and no downtime, in Unix milliseconds. Oldest first.
    pub(crate) slowdowns: Vec<Range<u64>>,
}

impl Series {
    /// `slots` begin at `start_ms`.
    pub(crate) fn of(span: Span, start_ms: u64, slots: &[UptimeSlot]) -> Series {
        let bar = |chunk: &[UptimeSlot]| {
            let (up, down) = chunk.iter().fold((0, 0), |(up, down), slot| (up + slot.up, down + slot.down));
            Bar { up: up.into(), down: down.into(), watched: 0 }
        };
        let step = span.resolution.millis();
        let mut slowdowns = Vec::<Range<u64>>::new();
        for (_, at) in slots.iter().zip((start_ms..).step_by(step as usize)).filter(|(slot, _)| slot.reason == Some(StateReason::Slow)) {
            match slowdowns.last_mut().filter(|last| last.end == at) {
                Some(last) => last.end += step,
                None => slowdowns.push(at..at + step),
            }
        }
        slowdowns.drain(..slowdowns.len().saturating_sub(MOST_SLOWDOWNS));
        Series { bars: slots.chunks(span.slots_per_bar).map(bar).collect(), slowdowns }
    }

    /// With the series that has the time for which its provider was watched.
    pub(crate) fn watched_for(mut self, watched: &Series) -> Series {
        self.bars.iter_mut().zip(&watched.bars).for_each(|(bar, watched)| bar.watched = watched.up);
        self
    }
}

/// Joins the slowdowns of a provider's endpoints in one region that overlap or touch. Oldest first.
pub(crate) fn slowdowns<'a>(endpoints: impl Iterator<Item = (&'a str, &'a Series)>) -> Vec<ReportedIncident> {
    let mut all: Vec<_> = endpoints.flat_map(|(name, series)| series.slowdowns.iter().map(move |time| (name, time))).collect();
    all.sort_by_key(|(name, time)| (time.start, *name));
    let mut joined = Vec::<ReportedIncident>::new();
    for (name, time) in all {
        if joined.last().is_none_or(|last| last.end_ms < time.start) {
            let reason = StateReason::label(Some(StateReason::Slow)).to_owned();
            joined.push(ReportedIncident { start_ms: time.start, reason, ..ReportedIncident::default() });
        }
        let Some(last) = joined.last_mut() else { continue };
        last.end_ms = last.end_ms.max(time.end);
        last.endpoints.extend((!last.endpoints.iter().any(|known| known == name)).then(|| name.to_owned()));
    }
    joined
}

/// Per endpoint and region; the newest are kept.
const MOST_SLOWDOWNS: usize = 50;

#[cfg(test)]
mod tests {
    use super::*;

    const SPAN: Span = Span { resolution: Resolution::Minute, slots_per_bar: 2, bars: 3 };

    fn series(down: [u32; 6]) -> Series {
        Series::of(
            SPAN,
            0,
            &down.map(|down| UptimeSlot { up: 60 - down, down, failed: down / 10, reason: Some(StateReason::NotResponding) }),
        )
    }

    #[test]
    fn the_last_bar_contains_the_present_and_unknown_time_is_not_downtime() {
        assert_eq!(Span::QUARTER.start_ms(100 * 86_400_000 + 5), 11 * 86_400_000);
        let flaky = series([0, 0, 30, 0, 0, 0]);
        let unknown = Series::of(SPAN, 0, &[UptimeSlot::default(); 6]);
        assert_eq!(overall(&unknown.bars), None);
        let bars: Vec<_> = best_known(SPAN, [&unknown, &flaky, &series([9; 6])]).into_iter().map(Bar::uptime).collect();
        assert_eq!(bars, [Some(1.0), Some(0.75), Some(1.0)]);
        let rare = Series::of(SPAN, 0, &[0, 0, 90, 0, 0, 0].map(|down| UptimeSlot { down, ..UptimeSlot::default() }));
        assert_eq!(overall(&best_known(SPAN, [&rare.watched_for(&series([0; 6]))])), Some(0.75));
    }

    #[test]
    fn slowdowns_that_touch_are_one() {
        let slow = |minutes: [u8; 6]| {
            Series::of(SPAN, 0, &minutes.map(|is| UptimeSlot { reason: (is == 1).then_some(StateReason::Slow), ..UptimeSlot::default() }))
        };
        let (a, b) = (slow([0, 1, 1, 0, 0, 1]), slow([0, 0, 1, 1, 0, 0]));
        let found = slowdowns([("a", &a), ("b", &b), ("c", &series([9; 6]))].into_iter());
        let found: Vec<_> = found.iter().map(|one| (one.start_ms / 60_000..one.end_ms / 60_000, one.endpoints.join(" "))).collect();
        assert_eq!(found, [(1..4, "a b".to_owned()), (5..6, "a".to_owned())]);
    }
}

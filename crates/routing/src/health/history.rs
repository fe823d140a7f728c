//! An endpoint's statistics for the last minutes, hours and days. The public lists and the caller's percentile bounds read them.
//!
//! Its size is bounded, and it is allocated only when an endpoint sees its first request: about 6 KiB then. Windows move in whole slots, so "five
//! minutes" means the last four to five.

use std::time::Duration;

use super::latest::Latest;
use super::observed::{ResponseCounts, UptimeWindow};
use super::ring::{Reset, Ring};
use super::sketch::{Percentiles, Sketch, Sum};
use crate::{Settings, Timestamp};

#[derive(Debug, Default)]
pub(crate) struct History {
    latest_first_token: Latest,
    latest_speed: Latest,
    short: Ring<Minute, 5>,
    long: Ring<Measured, 6>,
    day: Ring<Tally, 24>,
    month: Ring<Tally, 30>,
    /// All attempts since the beginning; wraps around.
    total: ResponseCounts,
    /// Responses whose tool calls were judged; those with valid calls count as successes. The length of a slot is a setting.
    tools: Ring<Tally, TOOL_SLOTS>,
}

/// Successes and the endpoint's own failures.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    ok: u32,
    failed: u32,
}

#[derive(Debug, Default)]
struct Minute {
    tally: Tally,
    speed: Sketch,
}

#[derive(Debug, Default)]
struct Measured {
    tally: Tally,
    first_token: Sketch,
    speed: Sketch,
}

impl History {
    /// Counts an attempt that says something about the endpoint.
    pub(crate) fn count(&mut self, ok: bool, now: Timestamp) {
        let add = |tally: &mut Tally| {
            let count = if ok { &mut tally.ok } else { &mut tally.failed };
            *count = count.saturating_add(1);
        };
        add(&mut self.short.at(SHORT_SLOT, now).tally);
        add(&mut self.long.at(LONG_SLOT, now).tally);
        add(self.day.at(DAY_SLOT, now));
        add(self.month.at(MONTH_SLOT, now));
        let total = if ok { &mut self.total.ok } else { &mut self.total.failed };
        *total = total.wrapping_add(1);
    }

    /// All attempts that were counted. The counts wrap around.
    pub(crate) fn total(&self) -> ResponseCounts {
        self.total
    }

    /// Adds a time to first token, in seconds.
    pub(crate) fn first_token(&mut self, seconds: f64, now: Timestamp) {
        self.latest_first_token.record(seconds, now);
        self.long.at(LONG_SLOT, now).first_token.record(seconds);
    }

    /// Adds a speed, in output tokens per second from the start of the attempt to its last token.
    pub(crate) fn speed(&mut self, tokens_per_second: f64, now: Timestamp) {
        self.latest_speed.record(tokens_per_second, now);
        self.short.at(SHORT_SLOT, now).speed.record(tokens_per_second);
        self.long.at(LONG_SLOT, now).speed.record(tokens_per_second);
    }

    /// Attempts that succeeded and that failed by the endpoint's fault.
    pub(crate) fn tally(&self, window: UptimeWindow, now: Timestamp) -> (u32, u32) {
        let sum = |(ok, failed): (u32, u32), tally: &Tally| (ok.saturating_add(tally.ok), failed.saturating_add(tally.failed));
        match window {
            UptimeWindow::FiveMinutes => self.short.live(SHORT_SLOT, now).map(|slot| &slot.tally).fold((0, 0), sum),
            UptimeWindow::HalfHour => self.long.live(LONG_SLOT, now).map(|slot| &slot.tally).fold((0, 0), sum),
            UptimeWindow::Day => self.day.live(DAY_SLOT, now).fold((0, 0), sum),
            UptimeWindow::Month => self.month.live(MONTH_SLOT, now).fold((0, 0), sum),
        }
    }

    /// Percent of attempts that succeeded; `None` below `least` attempts.
    pub(crate) fn success(&self, window: UptimeWindow, least: u32, now: Timestamp) -> Option<f64> {
        let (ok, failed) = self.tally(window, now);
        let total = u64::from(ok) + u64::from(failed);
        (total >= u64::from(least.max(1))).then(|| f64::from(ok) / total as f64 * 100.0)
    }

    /// Counts a response whose tool calls were judged.
    pub(crate) fn tools(&mut self, valid: bool, settings: &Settings, now: Timestamp) {
        let tally = self.tools.at(tool_slot(settings), now);
        let count = if valid { &mut tally.ok } else { &mut tally.failed };
        *count = count.saturating_add(1);
    }

    /// Share of the judged responses whose tool calls were all valid; `None` while too few were judged.
    pub(crate) fn valid_tools(&self, settings: &Settings, now: Timestamp) -> Option<f64> {
        let live = self.tools.live(tool_slot(settings), now);
        let (valid, wrong) = live.fold((0_u64, 0_u64), |(ok, failed), tally| (ok + u64::from(tally.ok), failed + u64::from(tally.failed)));
        let judged = valid + wrong;
        (judged >= u64::from(settings.exacto_tool_requests.max(1))).then(|| valid as f64 / judged as f64)
    }

    /// The latest times to first token, seconds.
    pub(crate) fn latest_first_token(&self, now: Timestamp) -> Option<Percentiles> {
        self.latest_first_token.percentiles(now)
    }

    /// The latest speeds, tokens per second.
    pub(crate) fn latest_speed(&self, now: Timestamp) -> Option<Percentiles> {
        self.latest_speed.percentiles(now)
    }

    /// Whether the endpoint was measured, but not lately.
    pub(crate) fn is_stale(&self, now: Timestamp) -> bool {
        self.latest_first_token.newest().max(self.latest_speed.newest()).is_some_and(|newest| now.since(newest) >= STALE_AFTER)
    }

    /// Speeds of the last five minutes, tokens per second.
    pub(crate) fn recent_speed(&self, now: Timestamp) -> Option<Percentiles> {
        sum(self.short.live(SHORT_SLOT, now).map(|slot| &slot.speed)).percentiles()
    }

    /// Times to first token of the last half hour, seconds.
    pub(crate) fn long_first_token(&self, now: Timestamp) -> Option<Percentiles> {
        sum(self.long.live(LONG_SLOT, now).map(|slot| &slot.first_token)).percentiles()
    }

    /// Speeds of the last half hour, tokens per second.
    pub(crate) fn long_speed(&self, now: Timestamp) -> Option<Percentiles> {
        sum(self.long.live(LONG_SLOT, now).map(|slot| &slot.speed)).percentiles()
    }
}

impl Reset for Tally {
    fn reset(&mut self) {
        *self = Tally::default();
    }
}

impl Reset for Minute {
    fn reset(&mut self) {
        self.tally.reset();
        self.speed.clear();
    }
}

impl Reset for Measured {
    fn reset(&mut self) {
        self.tally.reset();
        self.first_token.clear();
        self.speed.clear();
    }
}

fn sum<'a>(sketches: impl Iterator<Item = &'a Sketch>) -> Sum {
    let mut sum = Sum::default();
    sketches.for_each(|sketch| sum.add(sketch));
    sum
}

fn tool_slot(settings: &Settings) -> u64 {
    u64::try_from(settings.exacto_tool_window.as_micros() / TOOL_SLOTS as u128).unwrap_or(u64::MAX).max(1)
}

/// Short enough that a sort follows a recovery within 30 s, with one slow response in between.
const STALE_AFTER: Duration = Duration::from_secs(8);
/// In the usual window of two hours, each slot is a quarter of an hour.
const TOOL_SLOTS: usize = 8;
const MINUTE: u64 = 60_000_000;
const SHORT_SLOT: u64 = MINUTE;
const LONG_SLOT: u64 = 5 * MINUTE;
const DAY_SLOT: u64 = 60 * MINUTE;
const MONTH_SLOT: u64 = 24 * DAY_SLOT;

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(minute: u64) -> Timestamp {
        Timestamp(minute * MINUTE)
    }

    #[test]
    fn success_is_unknown_below_the_least_count() {
        let mut history = History::default();
        for _ in 0..98 {
            history.count(true, minute(0));
        }
        history.count(false, minute(0));
        assert_eq!(history.success(UptimeWindow::FiveMinutes, 100, minute(0)), None);
        history.count(false, minute(0));
        assert_eq!(history.success(UptimeWindow::FiveMinutes, 100, minute(0)), Some(98.0));
    }

    #[test]
    fn each_window_forgets_at_its_own_pace() {
        let mut history = History::default();
        history.count(true, minute(0));
        for (now, five, half, day) in [(4, 1, 1, 1), (5, 0, 1, 1), (29, 0, 1, 1), (30, 0, 0, 1), (24 * 60, 0, 0, 0)] {
            let seen = |span| history.tally(span, minute(now)).0;
            assert_eq!(
                (seen(UptimeWindow::FiveMinutes), seen(UptimeWindow::HalfHour), seen(UptimeWindow::Day)),
                (five, half, day),
                "minute {now}"
            );
        }
    }

    #[test]
    fn tool_calls_are_rated_once_enough_were_judged_within_the_window() {
        let settings = Settings { exacto_tool_requests: 4, ..Settings::default() };
        let mut history = History::default();
        for valid in [true, true, false] {
            history.tools(valid, &settings, minute(0));
        }
        assert_eq!(history.valid_tools(&settings, minute(0)), None);
        history.tools(true, &settings, minute(100));
        assert_eq!(history.valid_tools(&settings, minute(119)), Some(0.75));
        assert_eq!(history.valid_tools(&settings, minute(120)), None, "three of them are two hours old");
        let shorter = Settings { exacto_tool_window: Duration::from_secs(60), ..settings };
        assert_eq!(history.valid_tools(&shorter, minute(101)), None, "slots of another length are not taken for ours");
    }

    #[test]
    fn percentiles_cover_the_whole_window() {
        let mut history = History::default();
        for at in 0..4 {
            history.first_token(0.5, minute(at));
        }
        history.first_token(8.0, minute(4));
        let recent = history.long_first_token(minute(4)).unwrap();
        assert!((0.45..0.55).contains(&recent.p50) && recent.p99 > 7.0, "{recent:?}");
        assert_eq!(history.long_first_token(minute(60)), None);
        assert_eq!(history.recent_speed(minute(4)), None);
    }
}

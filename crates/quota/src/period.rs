//! Calendar periods: days, weeks from Monday, months; at a fixed offset from UTC.

use std::fmt;

use chrono::{Datelike, NaiveDate};
use serde::{Deserialize, Serialize};

use crate::clock::Micros;
use crate::limit::Window;

/// A span of time in which a budget is counted: `start <= now < end`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Period {
    /// The first microsecond. 0 for a budget that never starts anew.
    pub start: Micros,
    /// The first microsecond after it. [`Period::NEVER`] for a budget that never starts anew.
    pub end: Micros,
    /// The window, for the name.
    pub window: Window,
    /// Minutes east of UTC, for the name.
    pub utc_offset_minutes: i16,
}

const DAY: i64 = 86_400 * 1_000_000;

impl Period {
    /// The end of a period without end: the largest integer that a double holds exactly.
    pub const NEVER: Micros = (1 << 53) - 1;

    /// The period that contains `now`.
    pub fn containing(now: Micros, window: Window, utc_offset_minutes: i16) -> Self {
        let offset = i64::from(utc_offset_minutes) * 60 * 1_000_000;
        let day = (i64::try_from(now).unwrap_or(i64::MAX - DAY).saturating_add(offset)).div_euclid(DAY);
        let (first, last) = match window {
            Window::Total => return Self { start: 0, end: Self::NEVER, window, utc_offset_minutes },
            Window::Day => (day, day + 1),
            // Day 0 was a Thursday: Monday was three days before.
            Window::Week => {
                let monday = (day + 3).div_euclid(7) * 7 - 3;
                (monday, monday + 7)
            }
            Window::Month => {
                let date = date_of(day);
                let first = day - i64::from(date.day0());
                (first, first + i64::from(date.num_days_in_month()))
            }
        };
        let at = |day: i64| Micros::try_from(day * DAY - offset).unwrap_or(0);
        Self { start: at(first), end: at(last), window, utc_offset_minutes }
    }

    /// Whether `now` is inside.
    pub const fn contains(&self, now: Micros) -> bool {
        self.start <= now && now < self.end
    }
}

/// The suffix of the storage key: `d:2026-11-23`, `w:2026-11-23` (its Monday), `m:2026-11`, or `t`.
impl fmt::Display for Period {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let local = i64::try_from(self.start).unwrap_or(0) + i64::from(self.utc_offset_minutes) * 60 * 1_000_000;
        let date = date_of(local.div_euclid(DAY));
        match self.window {
            Window::Day => write!(out, "d:{date}"),
            Window::Week => write!(out, "w:{date}"),
            Window::Month => write!(out, "m:{:04}-{:02}", date.year(), date.month()),
            Window::Total => out.write_str("t"),
        }
    }
}

/// The date of a day counted from 1970-01-01. Saturates at the last date that `chrono` can represent.
fn date_of(day: i64) -> NaiveDate {
    i32::try_from(day).ok().and_then(NaiveDate::from_epoch_days).unwrap_or(NaiveDate::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Micros = 3_600_000_000;
    /// 2026-11-28 00:00 UTC, a Saturday.
    const SATURDAY: Micros = 1_795_824_000_000_000;

    #[test]
    fn periods_have_the_calendars_bounds_and_names() {
        let now = SATURDAY + 16 * HOUR;
        for (window, name, start, end) in [
            (Window::Day, "d:2026-11-28", SATURDAY, SATURDAY + 24 * HOUR),
            (Window::Week, "w:2026-11-23", SATURDAY - 5 * 24 * HOUR, SATURDAY + 2 * 24 * HOUR),
            (Window::Month, "m:2026-11", SATURDAY - 27 * 24 * HOUR, SATURDAY + 3 * 24 * HOUR),
            (Window::Total, "t", 0, Period::NEVER),
        ] {
            let period = Period::containing(now, window, 0);
            assert_eq!((period.to_string().as_str(), period.start, period.end), (name, start, end));
        }
    }

    #[test]
    fn the_offset_moves_midnight() {
        let period = Period::containing(SATURDAY + 23 * HOUR, Window::Day, 120);
        assert_eq!((period.to_string().as_str(), period.start), ("d:2026-11-29", SATURDAY + 22 * HOUR));
        let period = Period::containing(SATURDAY + HOUR, Window::Month, -720);
        assert_eq!(period.to_string(), "m:2026-11");
    }

    #[test]
    fn every_moment_is_in_the_period_that_contains_it_and_periods_touch() {
        let mut random = fastrand::Rng::with_seed(7);
        for _ in 0..20_000 {
            let now = random.u64(0..4_000_000_000_000_000);
            let offset = random.i16(-720..=840);
            for window in [Window::Day, Window::Week, Window::Month] {
                let period = Period::containing(now, window, offset);
                assert!(period.contains(now), "{now} {window:?} {offset}");
                assert_eq!(Period::containing(period.end, window, offset).start, period.end);
                assert_eq!(Period::containing(period.end - 1, window, offset), period);
            }
        }
    }
}

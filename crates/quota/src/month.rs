//! The months of statements. They begin when a monthly budget in the same time zone does.

use std::fmt;
use std::ops::Range;

use chrono::{Datelike, Months, NaiveDate};

use crate::limit::Window;
use crate::period::{Period, TimeZone};

/// A month of the calendar, displayed as `2026-11`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month(NaiveDate);

/// A month in a time zone. Usage has it as text, such as `2026-11 Europe/Berlin`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalMonth {
    /// Of the calendar.
    pub month: Month,
    /// Where its days begin.
    pub zone: TimeZone,
}

impl Month {
    /// The month that a zone has at a time.
    pub fn containing(unix_ms: u64, zone: TimeZone) -> Self {
        let time = i64::try_from(unix_ms).ok().and_then(chrono::DateTime::from_timestamp_millis).unwrap_or_default();
        Self(time.with_timezone(&zone).date_naive().with_day(1).unwrap_or_default())
    }

    /// Parses a month written exactly as `2026-11`, in the years 1970 to 9999.
    pub fn parse(text: &str) -> Option<Self> {
        let month = Self(format!("{text}-01").parse().ok()?);
        ((1970..=9999).contains(&month.0.year()) && month.to_string() == text).then_some(month)
    }

    /// Its first day.
    pub fn first_day(self) -> NaiveDate {
        self.0
    }

    /// The previous month.
    #[must_use]
    pub fn before(self) -> Self {
        Self(self.0 - Months::new(1))
    }

    /// The next month.
    #[must_use]
    pub fn after(self) -> Self {
        Self(self.0 + Months::new(1))
    }

    /// Its days in UTC, counted from 1970.
    pub fn days(self) -> Range<u32> {
        let number = |month: Self| u32::try_from(month.0.to_epoch_days()).unwrap_or(0);
        number(self)..number(self.after())
    }

    /// Its milliseconds of Unix time in a zone.
    pub fn span_ms(self, zone: TimeZone) -> Range<u64> {
        let middle_us = u64::from(self.days().start + 15) * DAY_US;
        let period = Period::in_zone(middle_us, Window::Month, zone);
        period.start / 1_000..period.end / 1_000
    }
}

impl LocalMonth {
    /// The month that a zone has at a time.
    pub fn containing(unix_ms: u64, zone: TimeZone) -> Self {
        Self { month: Month::containing(unix_ms, zone), zone }
    }

    /// The month of usage that has this text, and is stored under `in_utc`. Usage without a text has that month.
    pub fn of_usage(text: &str, in_utc: Month) -> Self {
        let parsed = text.split_once(' ').and_then(|(month, zone)| Some(Self { month: Month::parse(month)?, zone: zone.parse().ok()? }));
        parsed.unwrap_or(Self { month: in_utc, zone: TimeZone::UTC })
    }
}

impl fmt::Display for Month {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:04}-{:02}", self.0.year(), self.0.month())
    }
}

impl fmt::Display for LocalMonth {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {}", self.month, self.zone.name())
    }
}

const DAY_US: u64 = 86_400 * 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_the_calendar() {
        let march = Month::parse("2028-03").unwrap();
        assert_eq!(march.days().len(), 31);
        assert_eq!(march.before().days().len(), 29);
        assert_eq!(march.before().before().before().to_string(), "2027-12");
        assert_eq!(["2028-3", "2028-13", "1969-12", "2028-03-01"].map(Month::parse), [None; 4]);
    }

    #[test]
    fn a_month_has_the_moments_of_a_monthly_budget_in_its_zone() {
        for zone in ["UTC", "Europe/Berlin", "Asia/Kolkata", "America/Los_Angeles", "Pacific/Kiritimati"] {
            let zone: TimeZone = zone.parse().unwrap();
            for month in ["2027-03", "2027-10", "2027-12"].map(|text| Month::parse(text).unwrap()) {
                let span = month.span_ms(zone);
                assert_eq!(Month::containing(span.start - 1, zone), month.before(), "{zone}");
                assert_eq!(Month::containing(span.start, zone), month, "{zone}");
                assert_eq!(Month::containing(span.end - 1, zone), month, "{zone}");
                assert_eq!(Month::containing(span.end, zone), month.after(), "{zone}");

                let local = LocalMonth::containing(span.start, zone);
                assert_eq!(LocalMonth::of_usage(&local.to_string(), month.before()), local);
            }
        }
    }
}

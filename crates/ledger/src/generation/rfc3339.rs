//! Unix milliseconds as RFC 3339 text.

use std::fmt;

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Timelike};
use serde::{Serialize, Serializer};

/// Milliseconds of Unix time, displayed and serialized as `2026-11-23T05:03:38.250Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnixMillis(pub u64);

impl UnixMillis {
    /// Parses a UTC time such as `2026-11-23T05:03:38Z`, with or without fractional seconds, in the years 1970 to 9999.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        // Unlike `parse_from_rfc3339`, this accepts fields without a leading zero.
        let time: DateTime<FixedOffset> = text.parse().ok()?;
        Self::from_utc(time.naive_utc()).filter(|_| time.offset().local_minus_utc() == 0)
    }

    /// Parses a date written exactly as `2026-11-23`, in the years 1970 to 9999. Returns the start of that UTC day.
    #[must_use]
    pub fn parse_date(text: &str) -> Option<Self> {
        let date: NaiveDate = text.parse().ok()?;
        Self::from_utc(date.and_time(NaiveTime::MIN)).filter(|_| date.to_string() == text)
    }

    /// The UTC date, displayed as `2026-11-23`.
    #[must_use]
    pub fn date(self) -> NaiveDate {
        self.to_utc().date()
    }

    fn from_utc(time: NaiveDateTime) -> Option<Self> {
        u64::try_from(time.and_utc().timestamp_millis()).ok().filter(|_| time.year() <= 9999).map(Self)
    }

    /// Saturates at the last time that `chrono` can represent, in the year 262,142.
    fn to_utc(self) -> NaiveDateTime {
        i64::try_from(self.0).ok().and_then(DateTime::from_timestamp_millis).map_or(NaiveDateTime::MAX, |time| time.naive_utc())
    }
}

/// Runs for every record. `chrono`'s own RFC 3339 formatter allocates, so the fields are written here.
impl fmt::Display for UnixMillis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.to_utc();
        let year = time.year();
        let month = time.month();
        let day = time.day();
        let hour = time.hour();
        let minute = time.minute();
        let second = time.second();
        let millis = time.nanosecond() / 1_000_000;
        write!(f, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{millis:03}Z")
    }
}

impl Serialize for UnixMillis {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_known_moments() {
        for (millis, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (1_709_251_199_999, "2024-02-29T23:59:59.999Z"),
            (1_795_410_218_250, "2026-11-23T05:03:38.250Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (253_402_300_800_000, "10000-01-01T00:00:00.000Z"),
            (u64::MAX, "262142-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(UnixMillis(millis).to_string(), text);
        }
    }

    #[test]
    fn reads_what_it_writes_and_what_others_write() {
        for days in (0..146_097).step_by(97) {
            let moment = UnixMillis(days * 86_400_000 + days);
            assert_eq!(UnixMillis::parse(&moment.to_string()), Some(moment));
        }
        for (text, millis) in [
            ("2026-11-23T05:03:38Z", 1_795_410_218_000),
            ("2026-11-23 05:03:38.25+00:00", 1_795_410_218_250),
            ("2026-11-23t05:03:38.123456789z", 1_795_410_218_123),
            ("2026-11-23T5:3:38Z", 1_795_410_218_000),
            ("2016-12-31T23:59:60Z", 1_483_228_800_000),
        ] {
            assert_eq!(UnixMillis::parse(text), Some(UnixMillis(millis)), "{text}");
        }
    }

    #[test]
    fn rejects_what_is_no_moment() {
        for text in [
            "",
            "2026-11-23",
            "2026-11-23T05:03:38",
            "2026-11-23T05:03:38+02:00",
            "2026-02-29T00:00:00Z",
            "2026-13-01T00:00:00Z",
            "2026-01-01T24:00:00Z",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00.5xZ",
            "1969-12-31T23:59:59Z",
            "-026-01-01T00:00:00Z",
            "2026-01-01T00:00:00.éZ",
        ] {
            assert_eq!(UnixMillis::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_date_must_exist_and_be_written_in_full() {
        for (text, millis) in [("1970-01-01", 0), ("2000-02-29", 951_782_400_000), ("2026-11-30", 1_795_996_800_000)] {
            assert_eq!(UnixMillis::parse_date(text), Some(UnixMillis(millis)), "{text}");
            assert_eq!(UnixMillis(millis + 86_399_999).date().to_string(), text);
        }
        for text in ["", "2026-11", "2026-11-31", "2026-02-29", "2026-13-01", "2026-11-1", " 2026-11-01", "28.11.2026", "1969-12-31"] {
            assert_eq!(UnixMillis::parse_date(text), None, "{text}");
        }
    }
}

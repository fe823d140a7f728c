//! Dates and times in configuration files.

use chrono::DateTime;
use tidegate_ledger::UnixMillis;

/// Parses `2027-01-31` (the start of that UTC day) or an RFC 3339 time such as `2027-01-31T18:00:00+01:00`.
pub fn unix_seconds(text: &str) -> Option<u64> {
    let millis = match UnixMillis::parse_date(text) {
        Some(start) => start.0,
        None => u64::try_from(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis()).ok()?,
    };
    Some(millis / 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_dates_and_moments() {
        for (text, seconds) in [
            ("1970-01-01", 0),
            ("2000-02-29", 951_782_400),
            ("2027-01-31T00:00:00Z", 1_801_353_600),
            ("2027-01-31T01:00:00+01:00", 1_801_353_600),
            ("2027-01-30 18:30:00.250-05:30", 1_801_353_600),
        ] {
            assert_eq!(unix_seconds(text), Some(seconds), "{text}");
        }
    }

    #[test]
    fn refuses_what_is_no_moment() {
        for text in ["", "2027", "2027-02-29", "2027-13-01", "2027-01-31T00:00:00", "2027-01-31T24:00:00Z", "1969-12-31", "31.1.2027"] {
            assert_eq!(unix_seconds(text), None, "{text}");
        }
    }
}

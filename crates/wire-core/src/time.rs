//! Parses the formats in which vendors give a retry delay or a reset time.

use std::time::Duration;

use chrono::{DateTime, NaiveDateTime};

/// Longest wait that is believed; anything longer is a daily quota or a wrong clock.
const LONGEST: Duration = Duration::from_secs(24 * 3600);

/// Plain numbers from this value on are points in time (Unix seconds), lower ones are durations: nobody asks us to wait for thirty years.
const FIRST_EPOCH: f64 = 1e9;

/// Reads seconds, Unix seconds or milliseconds, a Go duration (`1m3.5s`), an RFC 3339 time or an HTTP date, and returns the wait from `unix_now`
/// on. A time in the past gives no wait; `None` if the text cannot be read.
pub(crate) fn parse_wait(text: &str, unix_now: u64) -> Option<Duration> {
    let text = text.trim();
    if let Ok(number) = text.parse::<f64>() {
        return match number {
            _ if !number.is_finite() || number < 0.0 => None,
            _ if number >= FIRST_EPOCH * 1000.0 => seconds(number / 1000.0 - unix_now as f64),
            _ if number >= FIRST_EPOCH => seconds(number - unix_now as f64),
            _ => seconds(number),
        };
    }
    if let Some(wait) = go_duration(text) {
        return Some(wait.min(LONGEST));
    }
    let moment = rfc3339(text).or_else(|| http_date(text))?;
    seconds(moment - unix_now as f64)
}

/// Seconds as a wait; a negative number gives none.
pub fn seconds(number: f64) -> Option<Duration> {
    number.is_finite().then(|| Duration::from_secs_f64(number.clamp(0.0, LONGEST.as_secs_f64())))
}

/// `1h2m3.5s`, `20ms`: at least one number with a unit, nothing else.
fn go_duration(text: &str) -> Option<Duration> {
    let mut rest = text;
    let mut total = 0.0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let number: f64 = rest[..digits].parse().ok()?;
        let (factor, tail) =
            [("ms", 1e-3), ("us", 1e-6), ("µs", 1e-6), ("ns", 1e-9), ("d", 86_400.0), ("h", 3600.0), ("m", 60.0), ("s", 1.0)]
                .into_iter()
                .find_map(|(unit, factor)| Some((factor, rest[digits..].strip_prefix(unit)?)))?;
        total += number * factor;
        rest = tail;
    }
    if text.is_empty() { None } else { seconds(total) }
}

/// `2026-10-21T07:28:00.5Z` or with an offset, as Unix seconds.
fn rfc3339(text: &str) -> Option<f64> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    Some(time.timestamp() as f64 + f64::from(time.timestamp_subsec_nanos()) / 1e9)
}

/// `Wed, 21 Oct 2026 07:28:00 GMT`, as Unix seconds. The weekday is not checked. No vendor sends the two older formats that HTTP allows.
fn http_date(text: &str) -> Option<f64> {
    let (_weekday, rest) = text.split_once(", ")?;
    Some(NaiveDateTime::parse_from_str(rest, "%d %b %Y %H:%M:%S GMT").ok()?.and_utc().timestamp() as f64)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// 2026-10-21T07:28:00Z
    const NOW: u64 = 1_792_567_680;

    #[test]
    fn all_forms_say_the_same() {
        for text in [
            "90",
            "90.0",
            "1m30s",
            "90s",
            "90000ms",
            "2026-10-21T07:29:30Z",
            "2026-10-21T09:29:30.000+02:00",
            "2026-10-21T05:29:30-02:00",
            "Wed, 21 Oct 2026 07:29:30 GMT",
            "1792567770",
            "1792567770000",
            " 90 ",
        ] {
            assert_eq!(parse_wait(text, NOW), Some(Duration::from_secs(90)), "{text}");
        }
        assert_eq!(parse_wait("6m0s", NOW), Some(Duration::from_secs(360)));
        assert_eq!(parse_wait("20ms", NOW), Some(Duration::from_millis(20)));
        assert_eq!(parse_wait("34.074824224s", NOW).map(|wait| wait.as_millis()), Some(34_074));
    }

    #[test]
    fn the_past_is_no_wait_and_the_far_future_is_bounded() {
        assert_eq!(parse_wait("2026-10-21T07:00:00Z", NOW), Some(Duration::ZERO));
        assert_eq!(parse_wait("999999999", NOW), Some(LONGEST));
        assert_eq!(parse_wait("2999-01-01T00:00:00Z", NOW), Some(LONGEST));
    }

    #[test]
    fn nonsense_is_nothing() {
        for text in [
            "",
            "soon",
            "-5",
            "NaN",
            "inf",
            "5x",
            "1m x",
            "2026-13-01T00:00:00Z",
            "2026-11-31T00:00:00Z",
            "Tue, 31 Nov 2026 00:00:00 GMT",
            "2026-10-21",
            "2026-10-21T07:29:30+24:00",
            "2026-10-21T07:29:30+01:60",
            "2026-10-21T07:29:30+00:999999999999999999",
            "Wed, 21 Foo 2026 07:29:30 GMT",
        ] {
            assert_eq!(parse_wait(text, NOW), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn nothing_panics(text in "\\PC{0,40}") {
            let _ = parse_wait(&text, NOW);
        }

        #[test]
        fn nothing_that_looks_like_a_time_panics(
            rfc3339 in "[0-9]{4}-[0-9]{1,20}-[0-9]{1,20}T[0-9:.]{0,20}(Z|[+-][0-9]{1,20}:[0-9]{1,20})",
            http in "Wed, [0-9]{1,20} Oct [0-9]{1,20} [0-9:.]{0,20} GMT",
            go in "([0-9.]{1,30}(ms|us|ns|d|h|m|s)){1,4}",
        ) {
            for text in [rfc3339, http, go] {
                let _ = parse_wait(&text, NOW);
            }
        }
    }
}

//! Durations as people write them: `500ms`, `30s`, `5m`, `1h` or `7d`.

use std::time::Duration;

pub(crate) fn parse(text: &str) -> Option<Duration> {
    let digits = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(digits);
    let number: u64 = number.parse().ok()?;
    let seconds = |each: u64| number.checked_mul(each).map(Duration::from_secs);
    let span = match unit.trim_start() {
        "ms" => Some(Duration::from_millis(number)),
        "s" => seconds(1),
        "m" => seconds(60),
        "h" => seconds(3_600),
        "d" => seconds(86_400),
        _ => None,
    }?;
    // A century: later arithmetic on instants cannot overflow.
    (span <= Duration::from_secs(3_155_760_000)).then_some(span)
}

/// In the largest unit that needs no fraction.
pub(crate) fn format(duration: Duration) -> String {
    let millis = duration.as_millis();
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000)];
    match units.into_iter().find(|(_, each)| millis >= *each && millis.is_multiple_of(*each)) {
        Some((unit, each)) => format!("{}{unit}", millis / each),
        None if millis == 0 => "0s".to_owned(),
        None => format!("{millis}ms"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_need_a_unit() {
        for (text, millis) in [("500ms", 500), ("30s", 30_000), ("5m", 300_000), ("1h", 3_600_000), ("0s", 0), ("2 s", 2_000)] {
            assert_eq!(parse(text).unwrap(), Duration::from_millis(millis), "{text}");
        }
        for text in ["30", "", "s", "1.5s", "-1s", "30 parsecs", "99999999999999999999s", "99999999999d"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}

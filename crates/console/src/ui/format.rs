//! Numbers and times as people read them. JSON and CSV have the exact values.

use chrono::DateTime;
pub(crate) use tidegate_admin::words::list;
use tidegate_ledger::{Money, Rate};

use crate::market::Growth;

/// Stands for a value that is undefined.
pub const DASH: &str = "–";

/// The text of a value, or a dash.
pub fn or_dash<T>(value: Option<T>, text: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| DASH.to_owned(), text)
}

/// `1,284`.
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

/// `812`, `12.3 K`, `38.2 B`.
pub fn compact(number: f64) -> String {
    let Some((size, unit)) = [(1e12, "T"), (1e9, "B"), (1e6, "M"), (1e3, "K")].into_iter().find(|(size, _)| number >= size * 0.9995) else {
        return format!("{number:.0}");
    };
    format!("{:.*} {unit}", usize::from(number / size < 99.95), number / size)
}

/// `812 B`, `12.3 MiB`.
pub fn bytes(count: u64) -> String {
    match [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(bits, _)| count >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", count as f64 / (1_u64 << bits) as f64),
        None => format!("{count} B"),
    }
}

/// `128K`, `1M`: a context length.
pub(crate) fn context(tokens: u32) -> String {
    match tokens {
        0..1_000 => tokens.to_string(),
        1_000..1_000_000 => format!("{}K", tokens / 1_000),
        _ => format!("{}M", f64::from(tokens / 100_000) / 10.0),
    }
}

/// `$41,200.40`, `$3.10`, `$0.0012`, `<$0.0001`: amounts below ten cents get two significant digits.
pub fn dollars(amount: f64) -> String {
    let sign = if amount < 0.0 { "−" } else { "" };
    let size = amount.abs();
    match size {
        0.0 => "$0".to_owned(),
        0.1.. => {
            let cents = (size * 100.0).round() as u64;
            format!("{sign}${}.{:02}", grouped(cents / 100), cents % 100)
        }
        ..0.0001 => format!("{sign}<$0.0001"),
        _ => format!("{sign}${size:.*}", (1.0 - size.log10().floor()) as usize),
    }
}

/// Like [`dollars`], with two significant digits however small it is: for the prices of one request, and for axes.
pub(crate) fn precise_dollars(amount: f64) -> String {
    if amount > 0.0 && amount < 0.0001 { format!("${amount:.*}", (1.0 - amount.log10().floor()) as usize) } else { dollars(amount) }
}

/// See [`dollars`].
pub fn money(amount: Money) -> String {
    dollars(usd(amount))
}

pub(crate) fn usd(amount: Money) -> f64 {
    amount.picodollars() as f64 / 1e12
}

/// US dollars per million tokens, exact, with at least two decimals.
pub(crate) fn rate(rate: Rate) -> String {
    let text = rate.usd_per_million();
    let (whole, decimals) = text.split_once('.').unwrap_or((&text, ""));
    format!("{whole}.{decimals:0<2}")
}

/// A share from 0 to 1.
pub fn percent(share: f64) -> String {
    format!("{:.*}%", usize::from(share > 0.0 && share < 0.0995), share * 100.0)
}

/// Rounded down, so that only no downtime at all is 100%.
pub fn uptime(share: f64) -> String {
    if share >= 1.0 { "100%".to_owned() } else { format!("{:.2}%", (share * 1e4 + 1e-9).floor().min(9_999.0) / 100.0) }
}

/// `+64%`, `−11%`.
pub(crate) fn change(ratio: f64) -> String {
    let percent = (ratio * 100.0).round();
    format!(
        "{}{}%",
        if percent < 0.0 {
            "−"
        } else if percent > 0.0 {
            "+"
        } else {
            ""
        },
        grouped(percent.abs() as u64)
    )
}

/// `+64%` or `new`.
pub fn growth(growth: Growth) -> String {
    match growth {
        Growth::Change(ratio) => change(ratio),
        Growth::New => "new".to_owned(),
    }
}

/// `410 ms`, `1.2 s`.
pub fn latency(millis: f64) -> String {
    if millis < 999.5 { format!("{millis:.0} ms") } else { format!("{:.1} s", millis / 1e3) }
}

/// `45 s`, `7 min`, `2 h 5 min`, `12 days`, rounded to the nearest.
pub(crate) fn duration(seconds: u64) -> String {
    let minutes = seconds.saturating_add(30) / 60;
    match minutes {
        _ if seconds < 60 => format!("{seconds} s"),
        0..60 => format!("{minutes} min"),
        60..2_880 => format!("{} h {} min", minutes / 60, minutes % 60),
        _ => format!("{} days", (minutes + 720) / 1_440),
    }
}

/// `1 edge`, `2 edges`.
pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number as u64), if number == 1 { "" } else { "s" })
}

/// An actor of the audit log, without the subject and issuer that follow a person's name.
pub(crate) fn actor(actor: &str) -> &str {
    if actor == "anyone" {
        return "(no admin token)";
    }
    actor.rsplit_once(" <").filter(|_| actor.ends_with('>')).map_or(actor, |(name, _)| name)
}

pub(crate) fn utc(unix_ms: u64, pattern: &str) -> String {
    DateTime::from_timestamp_millis(i64::try_from(unix_ms).unwrap_or(i64::MAX)).unwrap_or_default().format(pattern).to_string()
}

/// `2026-12-26`.
pub fn date(unix_ms: u64) -> String {
    utc(unix_ms, "%Y-%m-%d")
}

/// `Dec 26, 14:02`.
pub(crate) fn time(unix_ms: u64) -> String {
    utc(unix_ms, "%b %-d, %H:%M")
}

/// `14:02:31`.
pub fn clock(unix_ms: u64) -> String {
    utc(unix_ms, "%H:%M:%S")
}

/// The time that a list of requests covers, and what it lacks of that time.
pub fn coverage(list: &tidegate_admin::read::RequestList) -> String {
    let mut text = "Requests are kept for up to 7 days.".to_owned();
    if let Some(oldest_ms) = list.oldest_ms {
        text += &format!(" The oldest is from {}.", time(oldest_ms));
    }
    if let Some(whole_since_ms) = list.whole_since_ms {
        text += &format!(" Some from before {} were deleted for lack of space.", time(whole_since_ms));
    }
    if list.sampled {
        let count = if list.omitted > 0 { format!("About {}", grouped(list.omitted)) } else { "Some".to_owned() };
        text += &format!(" {count} are not listed, because more than 500 arrived in a second. Failures are preferred.");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_rounded_to_the_nearest() {
        let table = [
            (59, "59 s"),
            (89, "1 min"),
            (119, "2 min"),
            (3_590, "1 h 0 min"),
            (7_529, "2 h 5 min"),
            (172_790, "2 days"),
            (250_000, "3 days"),
        ];
        for (seconds, text) in table {
            assert_eq!(duration(seconds), text);
        }
    }

    #[test]
    fn numbers_are_rounded_without_misleading() {
        assert_eq!(
            [0.0, 999.0, 999.7, 12_340.0, 999_960.0, 38.2e9, 2.5e14].map(compact),
            ["0", "999", "1.0 K", "12.3 K", "1.0 M", "38.2 B", "250 T"]
        );
        assert_eq!(
            [0.0, 0.000_000_4, 0.000_123, 0.042, 3.1, 999.999, -41_200.4].map(dollars),
            ["$0", "<$0.0001", "$0.00012", "$0.042", "$3.10", "$1,000.00", "−$41,200.40"]
        );
        assert_eq!([1.0, 0.999_999_9, 0.995, 0.0].map(uptime), ["100%", "99.99%", "99.50%", "0.00%"]);
        assert_eq!(["2", "0.075"].map(|text| rate(Rate::per_million_usd(text).unwrap())), ["2.00", "0.075"]);
        assert_eq!([8_192, 128_000, 1_048_576].map(context), ["8K", "128K", "1M"]);
        assert_eq!([list(&["a"], 2), list(&["a", "b"], 2), list(&["a", "b", "c", "d"], 2)], ["a", "a and b", "a, b and 2 more"]);
    }
}

//! The flags by which every report takes its days.

use std::ops::Range;

use anyhow::{Context, bail};
use chrono::{Months, NaiveDate};
use clap::Args;
use tidegate_ledger::UnixMillis;
use tidegate_spec::value::unix_seconds;

/// Days are in UTC.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Days {
    /// A calendar month in UTC, such as 2026-11.
    #[arg(long, conflicts_with_all = ["since", "until"])]
    pub(crate) month: Option<String>,
    /// First day, such as 2026-11-15.
    #[arg(long, alias = "from", value_name = "DAY")]
    pub(crate) since: Option<String>,
    /// Last day. A timestamp such as 2026-11-16T00:00:00Z is the end instead.
    #[arg(long, alias = "to", value_name = "DAY")]
    pub(crate) until: Option<String>,
}

impl Days {
    pub(crate) fn is_given(&self) -> bool {
        self.month.is_some() || self.since.is_some() || self.until.is_some()
    }

    /// The first day and the day after the last, as far as they are given. Numbered from 1970.
    pub(crate) fn bounds(&self) -> anyhow::Result<(Option<u64>, Option<u64>)> {
        if let Some(month) = &self.month {
            let first = UnixMillis::parse_date(&format!("{month}-01")).map(UnixMillis::date);
            let first = first.with_context(|| format!("`{month}` is not a month, such as 2026-11"))?;
            return Ok((Some(number_of(first)), Some(number_of(first + Months::new(1)))));
        }
        let first = self.since.as_deref().map(day).transpose()?;
        let end = self.until.as_deref().map(end).transpose()?;
        if end.is_some_and(|end| end <= first.unwrap_or(0)) {
            bail!("the last day is before the first one");
        }
        Ok((first, end))
    }

    /// With only `--until`, there are as many days as `default` has.
    pub(crate) fn range(&self, default: Range<u64>) -> anyhow::Result<Range<u64>> {
        let (since, end) = self.bounds()?;
        // A default that ends yesterday must not exclude `--since` today.
        let end = end.unwrap_or(if since == Some(default.end) { default.end + 1 } else { default.end });
        let start = since.unwrap_or(end.saturating_sub(default.end - default.start));
        if start >= end {
            bail!("the last day is before the first one");
        }
        Ok(start..end)
    }
}

fn day(text: &str) -> anyhow::Result<u64> {
    let midnight = unix_seconds(text).filter(|seconds| seconds % DAY == 0);
    midnight.map(|seconds| seconds / DAY).with_context(|| format!("`{text}` is not a day, such as 2026-11-28"))
}

/// The first day that is left out. A date stands for all of its day, and a timestamp for its moment.
fn end(text: &str) -> anyhow::Result<u64> {
    let is_date = UnixMillis::parse_date(text).is_some();
    Ok(day(text)? + u64::from(is_date))
}

fn number_of(date: NaiveDate) -> u64 {
    (date - NaiveDate::default()).num_days().unsigned_abs()
}

const DAY: u64 = 86_400;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_or_days_become_a_range() {
        let range = |[month, since, until]: [&str; 3]| {
            let [month, since, until] = [month, since, until].map(|text| (!text.is_empty()).then(|| text.to_owned()));
            Days { month, since, until }.range(50..57).ok()
        };
        assert_eq!(range(["", "", ""]), Some(50..57));
        assert_eq!(range(["1970-02", "", ""]), Some(31..59));
        assert_eq!(range(["", "1970-01-11", ""]), Some(10..57));
        assert_eq!(range(["", "1970-02-27", ""]), Some(57..58));
        assert_eq!(range(["", "", "1970-01-20"]), Some(13..20));
        assert_eq!(range(["1970-01", "", ""]), range(["", "1970-01-01T00:00:00Z", "1970-02-01T00:00:00Z"]));
        assert_eq!(range(["", "1970-01-20", "1970-01-20T00:00:00Z"]), None);
        assert_eq!([["1970-13", "", ""], ["", "soon", ""], ["", "1970-01-03", "1970-01-02"]].map(range), [None, None, None]);
        assert!(Days { month: None, since: Some("1970-01-03".to_owned()), until: Some("1970-01-02".to_owned()) }.bounds().is_err());
    }
}

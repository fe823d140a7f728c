//! A calendar month in UTC.

use std::fmt;
use std::ops::Range;

use chrono::{Datelike, Months, NaiveDate, NaiveTime};
use maud::{Markup, html};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::{Period, UnixMillis};

use crate::context::Context;
use crate::data::{Groups, Slice};

/// Its first day. It is displayed as `2026-11`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::pages) struct Month(NaiveDate);

impl Month {
    pub(in crate::pages) fn containing(unix_ms: u64) -> Self {
        Self(UnixMillis(unix_ms).date().with_day(1).unwrap_or_default())
    }

    /// That of the parameter `month`, or the present one.
    pub(in crate::pages) fn of(cx: &Context<'_>) -> Result<Self> {
        let Some(text) = cx.query.get("month") else { return Ok(Self::containing(cx.now_ms)) };
        let start = UnixMillis::parse_date(&format!("{text}-01")).filter(|start| start.0 <= cx.now_ms);
        start
            .map(|start| Self::containing(start.0))
            .ok_or_else(|| AdminError::bad_request("`month` is not a month such as `2026-11` that has begun."))
    }

    pub(in crate::pages) fn before(self) -> Self {
        Self(self.0 - Months::new(1))
    }

    pub(in crate::pages) fn days(self) -> Range<u32> {
        let day = |date: NaiveDate| {
            Period::day_of(u64::try_from(date.and_time(NaiveTime::MIN).and_utc().timestamp_millis()).unwrap_or(0)).number()
        };
        day(self.0)..day(self.0 + Months::new(1))
    }

    /// `November 2026`.
    pub(in crate::pages) fn label(self) -> String {
        self.0.format("%B %Y").to_string()
    }

    /// A field that chooses among the months from a year before it on, so that each choice of the oldest reaches a year further back.
    pub(in crate::pages) fn select(self, cx: &Context<'_>) -> Markup {
        let oldest = self.0 - Months::new(12);
        let months = std::iter::successors(Some(Self::containing(cx.now_ms)), |month| Some(month.before()));
        let months = months.take_while(|month| month.0 >= oldest);
        html! { select.set name="month" aria-label="Month" data-submits { @for one in months { option value=(one) selected[one == self] { (one.label()) } } } }
    }

    /// Its days up to and including today. They are read as one range, which has stored sums that are kept for ever.
    pub(in crate::pages) fn days_so_far(self, cx: &Context<'_>) -> Range<u32> {
        let Range { start, end } = self.days();
        start..end.min(cx.today() + 1)
    }

    pub(in crate::pages) async fn usage(self, cx: &Context<'_>, slice: &Slice) -> Result<Groups> {
        Ok(cx.data.usage(slice, &[self.days_so_far(cx)]).await?.pop().unwrap_or_default())
    }
}

impl fmt::Display for Month {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.format("%Y-%m").fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_the_calendar() {
        let march = Month::containing(UnixMillis::parse_date("2028-03-31").unwrap().0);
        assert_eq!([march, march.before()].map(|month| month.days().len()), [31, 29]);
        assert_eq!((march.before().days().end, march.before().before().before().to_string()), (march.days().start, "2027-12".to_owned()));
    }
}

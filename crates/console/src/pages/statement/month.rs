//! The month that a page shows.

use std::fmt;
use std::ops::Range;

use maud::{Markup, html};
use tidegate_admin::{AdminError, Result};
use tidegate_quota::TimeZone;

use crate::context::Context;
use crate::data::{Groups, Slice};

/// It is displayed as `2026-11`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::pages) struct Month(pub(super) tidegate_quota::Month);

impl Month {
    /// In UTC.
    pub(in crate::pages) fn containing(unix_ms: u64) -> Self {
        Self(tidegate_quota::Month::containing(unix_ms, TimeZone::UTC))
    }

    /// That of the parameter `month`, or the present one.
    pub(in crate::pages) fn of(cx: &Context<'_>) -> Result<Self> {
        Self::chosen(cx, cx.query.get("month"))
    }

    pub(super) fn chosen(cx: &Context<'_>, text: Option<&str>) -> Result<Self> {
        let present = Self::present(cx);
        let Some(text) = text else { return Ok(present) };
        let month = tidegate_quota::Month::parse(text).filter(|month| *month <= present.0);
        month.map(Self).ok_or_else(|| AdminError::bad_request("`month` is not a month such as `2026-11` that has begun."))
    }

    /// In the installation's time zone.
    fn present(cx: &Context<'_>) -> Self {
        Self(tidegate_quota::Month::containing(cx.now_ms, time_zone(cx).unwrap_or(TimeZone::UTC)))
    }

    pub(in crate::pages) fn is_over(self, cx: &Context<'_>) -> bool {
        self.0 < Self::present(cx).0
    }

    pub(in crate::pages) fn before(self) -> Self {
        Self(self.0.before())
    }

    pub(super) fn after(self) -> Self {
        Self(self.0.after())
    }

    /// In UTC.
    pub(in crate::pages) fn days(self) -> Range<u32> {
        self.0.days()
    }

    /// `November 2026`.
    pub(in crate::pages) fn label(self) -> String {
        self.0.first_day().format("%B %Y").to_string()
    }

    /// A field that chooses among the months from a year before it on, so that each choice of the oldest reaches a year further back.
    pub(in crate::pages) fn select(self, cx: &Context<'_>) -> Markup {
        let oldest = (0..12).fold(self, |month, _| month.before());
        let months = std::iter::successors(Some(Self::present(cx)), |month| Some(month.before()));
        let months = months.take_while(|month| month.0 >= oldest.0);
        html! { select.set name="month" aria-label="Month" data-submits { @for one in months { option value=(one) selected[one == self] { (one.label()) } } } }
    }

    /// Its days in UTC up to and including today. They are read as one range, which has stored sums that are kept for ever.
    pub(in crate::pages) fn days_so_far(self, cx: &Context<'_>) -> Range<u32> {
        let Range { start, end } = self.days();
        start..end.min(cx.today() + 1).max(start)
    }

    /// Of its days in UTC.
    pub(in crate::pages) async fn usage(self, cx: &Context<'_>, slice: &Slice) -> Result<Groups> {
        let days = self.days_so_far(cx);
        if days.is_empty() {
            return Ok(Groups::default());
        }
        Ok(cx.data.usage(slice, &[days]).await?.pop().unwrap_or_default())
    }
}

/// `defaults.time_zone`.
pub(super) fn time_zone(cx: &Context<'_>) -> Option<TimeZone> {
    cx.catalog().ok()?.policies.time_zone
}

impl fmt::Display for Month {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

//! Where the usage of a statement's month is stored.
//!
//! Totals are kept by the days and months of UTC, and name their local month if the installation had a time zone. So a month may have rows in
//! both of its neighbors, and a month that is closed stays as it is when the zone changes.

use std::ops::Range;

use tidegate_admin::Result;
use tidegate_ledger::{Facet, Row};
use tidegate_quota::{LocalMonth, TimeZone};

use super::Month;
use crate::context::Context;
use crate::data::{Groups, Slice};

pub(super) struct Coverage {
    month: Month,
    /// Days that have its rows, each with the month of UTC that they are in.
    parts: Vec<(Month, Range<u32>)>,
    /// Whether any row of those days names a local month.
    is_local: bool,
    /// The time zones that its usage has, UTC first. There are several if the zone was changed during the month.
    pub(super) zones: Vec<TimeZone>,
}

impl Coverage {
    pub(super) async fn of(cx: &Context<'_>, month: Month) -> Result<Self> {
        let by_month = Slice::days(&[Facet::Month]);
        let mut coverage = Self { month, parts: vec![(month, month.days_so_far(cx))], is_local: false, zones: Vec::new() };
        coverage.note(&month.usage(cx, &by_month).await?, month);

        let Range { start, end } = month.days();
        for (neighbor, nearest_day) in [(month.before(), start.saturating_sub(1)), (month.after(), end)] {
            let groups = neighbor.usage(cx, &by_month).await?;
            let requests = coverage.requests(&groups, neighbor);
            if requests == 0 {
                continue;
            }
            coverage.note(&groups, neighbor);
            // One day is read faster, but only months are kept for ever.
            let day = nearest_day..nearest_day + 1;
            let of_day = cx.data.usage(&by_month, std::slice::from_ref(&day)).await?.pop().unwrap_or_default();
            let is_kept = coverage.requests(&of_day, neighbor) >= requests;
            coverage.parts.push((neighbor, if is_kept { day } else { neighbor.days_so_far(cx) }));
        }
        coverage.zones.sort_by_key(|zone| (*zone != TimeZone::UTC, zone.name()));
        coverage.zones.dedup();
        Ok(coverage)
    }

    /// The days of UTC that may have usage of the month.
    pub(super) fn days(&self, cx: &Context<'_>) -> Range<u32> {
        let has = |neighbor: Month| u32::from(self.parts.iter().any(|(in_utc, _)| *in_utc == neighbor));
        let Range { start, end } = self.month.days_so_far(cx);
        start - has(self.month.before())..end + has(self.month.after())
    }

    /// Visits the rows of the month.
    pub(super) async fn scan(&self, cx: &Context<'_>, facets: &[Facet], visit: &mut (dyn FnMut(&Row) + Send)) -> Result<()> {
        let local: &[Facet] = if self.is_local { &[Facet::Month] } else { &[] };
        let slice = Slice::days(&[facets, local].concat());
        for (in_utc, days) in &self.parts {
            let mut own = |row: &Row| {
                if self.zone_of(&row.facets.month, *in_utc).is_some() {
                    visit(row);
                }
            };
            cx.data.scan(&slice, days, &mut own).await?;
        }
        Ok(())
    }

    fn note(&mut self, groups: &Groups, in_utc: Month) {
        for group in groups.iter().filter(|group| group.totals.requests > 0) {
            self.is_local |= !group.names[0].is_empty();
            self.zones.extend(self.zone_of(&group.names[0], in_utc));
        }
    }

    fn requests(&self, groups: &Groups, in_utc: Month) -> u64 {
        groups.iter().filter(|group| self.zone_of(&group.names[0], in_utc).is_some()).map(|group| group.totals.requests).sum()
    }

    /// `None` for usage of another month.
    fn zone_of(&self, text: &str, in_utc: Month) -> Option<TimeZone> {
        let local = LocalMonth::of_usage(text, in_utc.0);
        (local.month == self.month.0).then_some(local.zone)
    }
}

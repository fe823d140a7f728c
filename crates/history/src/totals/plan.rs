//! Questions, and the tables that answer them: whole months from monthly totals, and each part from the smallest table that has its names.

use std::ops::Range;

use tidegate_ledger::{Facet, Filter, Period};
use tidegate_proto::v1::{RollupPeriod, UsageQuestion, UsageStoreHead};

use super::Reader;
use super::schema::{Grain, Kind, TABLES, Table, first_day_of, month_of};
use crate::database::Result;

/// Which totals are wanted.
#[derive(Debug, Clone)]
pub struct Question {
    /// It gives `filter.from` and `filter.until` their unit.
    pub series: Series,
    /// A name that the series lacks matches no row.
    pub filter: Filter,
    /// A name that the series lacks stays empty.
    pub by: Vec<Facet>,
    /// Each hour or day has rows of its own. Otherwise they are added up, and whole months count even where their days have expired.
    pub by_period: bool,
}

/// A set of rows of totals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Series {
    /// Hours, with all names of a request.
    Hours,
    /// Days, with all names of a request.
    Days,
    /// Since the beginning, by owner and region.
    Lifetime,
    /// Days, by owner, region and end user.
    Users,
    /// Days, by owner, region, model, provider, tags and line item.
    Items,
}

pub(super) struct Plan<'a> {
    pub(super) question: &'a Question,
    /// Those of the question that its series has.
    pub(super) by: Vec<Facet>,
    /// Together they have each wanted period once.
    pub(super) parts: Vec<(&'static Table, Range<u32>)>,
    /// The wanted hours or days.
    pub(super) periods: Range<u32>,
    /// The wanted hours or days that no part has, because they have expired.
    expired: Vec<Range<u32>>,
}

impl Series {
    pub(super) const ALL: [Self; 5] = [Self::Hours, Self::Days, Self::Lifetime, Self::Users, Self::Items];

    /// The period with this number.
    pub fn period(self, number: u32) -> Period {
        match self {
            Self::Hours => Period::Hour(number),
            Self::Days | Self::Users | Self::Items => Period::Day(number),
            Self::Lifetime => Period::Total,
        }
    }

    /// The number of the oldest period that has not expired.
    pub fn first(self, head: &UsageStoreHead) -> u32 {
        match self {
            Self::Hours => head.first_hour,
            Self::Days | Self::Users | Self::Items => head.first_day,
            Self::Lifetime => 0,
        }
    }

    /// The names that its rows have.
    pub fn facets(self) -> &'static [Facet] {
        Table::whole(self.kind(), self.grain()).facets
    }

    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Hours | Self::Days | Self::Lifetime => Kind::Requests,
            Self::Users => Kind::Users,
            Self::Items => Kind::Items,
        }
    }

    pub(super) fn grain(self) -> Grain {
        match self {
            Self::Hours => Grain::Hour,
            Self::Days | Self::Users | Self::Items => Grain::Day,
            Self::Lifetime => Grain::Lifetime,
        }
    }
}

impl From<&UsageQuestion> for Question {
    fn from(asked: &UsageQuestion) -> Self {
        let series = match asked.period() {
            RollupPeriod::Hour => Series::Hours,
            RollupPeriod::Day if asked.user.is_some() => Series::Users,
            RollupPeriod::Day => Series::Days,
            RollupPeriod::Total => Series::Lifetime,
        };
        let by = asked.by.iter().filter_map(|name| Facet::parse(name)).collect();
        Self { series, filter: asked.filter(), by, by_period: !asked.is_summed }
    }
}

impl<'a> Plan<'a> {
    pub(super) fn of(question: &'a Question, reader: &Reader<'_>, now_ms: u64) -> Result<Self> {
        let Question { series, filter, by_period, .. } = question;
        let by: Vec<Facet> = series.facets().iter().copied().filter(|facet| question.by.contains(facet)).collect();
        let periods = wanted_periods(question, now_ms);
        let mut plan = Self { question, by, parts: Vec::new(), periods: periods.clone(), expired: Vec::new() };
        let needed: Vec<Facet> = filter.names().map(|(facet, _)| facet).chain(plan.by.iter().copied()).collect();
        let smallest = |grain| {
            let has_names = |table: &Table| needed.iter().all(|facet| table.facets.contains(facet));
            TABLES.iter().find(|table| table.kind == series.kind() && table.grain == grain && has_names(table))
        };
        let Some(table) = smallest(series.grain()) else { return Ok(plan) };

        let mut rest = vec![periods.clone()];
        if series.grain() == Grain::Day
            && !by_period
            && !periods.is_empty()
            && let Some(monthly) = smallest(Grain::Month)
        {
            let months = whole_months(&periods, table, reader)?;
            if !months.is_empty() {
                rest = vec![periods.start..first_day_of(months.start), first_day_of(months.end)..periods.end];
                plan.parts.push((monthly, months));
            }
        }
        let first = series.first(&reader.head);
        for Range { start, end } in rest {
            plan.parts.push((table, start.max(first)..end));
            plan.expired.push(start..end.min(first));
        }
        plan.parts.retain(|(_, periods)| !periods.is_empty());
        plan.expired.retain(|periods| !periods.is_empty());
        Ok(plan)
    }

    /// See [`Totals::deleted_before`](super::Totals::deleted_before). Monthly totals tell whether an expired time had any usage.
    pub(super) fn deleted_before(&self, reader: &Reader<'_>) -> Result<Option<Period>> {
        let series = self.question.series;
        let day_of = |number| series.period(number).day().number();
        let monthly = Table::whole(if series == Series::Users { Kind::Users } else { Kind::Requests }, Grain::Month);
        for periods in &self.expired {
            let months = month_of(day_of(periods.start))..month_of(day_of(periods.end - 1)) + 1;
            if monthly.first_within(reader.connection, &months)?.is_some() {
                return Ok(Some(series.period(series.first(&reader.head))));
            }
        }
        let first_day = reader.head.first_day_of_months;
        Ok((series != Series::Lifetime && day_of(self.periods.start) < first_day).then_some(Period::Day(first_day)))
    }
}

fn wanted_periods(question: &Question, now_ms: u64) -> Range<u32> {
    // One more than now, for edges whose clocks are ahead.
    let end = match question.series.period(0) {
        Period::Hour(_) => Period::hour_of(now_ms).number().saturating_add(2),
        Period::Day(_) => Period::day_of(now_ms).number().saturating_add(2),
        Period::Total => return 0..1,
    };
    let Filter { from, until, .. } = question.filter;
    from..if until == 0 { end } else { until.min(end) }
}

/// The months whose usage is all within `days`. That includes the last month if `daily` has no row of its later days, as for this month.
fn whole_months(days: &Range<u32>, daily: &Table, reader: &Reader<'_>) -> Result<Range<u32>> {
    let first = month_of(days.start);
    let start = if first_day_of(first) == days.start { first } else { first + 1 };
    let last = month_of(days.end - 1);
    if last < start {
        return Ok(0..0);
    }
    let later = days.end..first_day_of(last + 1);
    let is_whole = later.is_empty() || (later.start >= reader.head.first_day && daily.first_within(reader.connection, &later)?.is_none());
    Ok(start..last + u32::from(is_whole))
}

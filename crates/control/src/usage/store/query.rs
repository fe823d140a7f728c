//! Queries usage totals: finds the key ranges that a query needs, and adds up their rows.

use std::collections::BTreeSet;
use std::io;
use std::ops::RangeInclusive;

use foldhash::HashMap;
use memchr::memchr_iter;
use tidegate_ledger::{Facet, Facets, Filter, Period, Row, UsageTotals};

use super::layout::{self, END, Series, Snapshot, Table};
use super::view::View;

/// Which totals are wanted.
#[derive(Debug, Clone)]
pub(crate) struct Question {
    pub(crate) series: Series,
    pub(crate) filter: Filter,
    pub(crate) by: Vec<Facet>,
    /// Each hour or day has rows of its own; otherwise they are added up.
    pub(crate) by_period: bool,
}

/// A question that has what was in memory, and still needs what is on disk.
pub(super) struct Scan<'a> {
    question: &'a Question,
    ranges: Vec<RangeInclusive<Vec<u8>>>,
    /// For each name in a row's key, as far as any matters: the value that it must have, and whether rows are grouped by it.
    names: Vec<(Option<&'a str>, bool)>,
    /// The position of each group in `sums`, by the key of a row in which the names outside of `by` are empty.
    groups: HashMap<Vec<u8>, usize>,
    sums: Vec<UsageTotals>,
    /// The key of the group that was added to last. A year has a million rows, so none of them allocates.
    group: Vec<u8>,
}

impl Question {
    pub(super) fn begin(&self, view: &View, now_ms: u64) -> io::Result<Scan<'_>> {
        let series = self.series;
        let filter = &self.filter;
        let facets = self.series.facets();
        let wanted = |facet: &Facet| self.filter.names().find(|(own, _)| own == facet).map(|(_, name)| name);
        let mut names: Vec<_> = facets.iter().map(|facet| (wanted(facet), self.by.contains(facet))).collect();
        names.truncate(names.iter().rposition(|name| *name != (None, false)).map_or(0, |last| last + 1));
        let mut scan = Scan { question: self, ranges: Vec::new(), names, groups: HashMap::default(), sums: Vec::new(), group: Vec::new() };
        let periods = self.periods(view, now_ms);
        if periods.is_empty() || !filter.names().all(|(facet, _)| facets.contains(&facet)) {
            return Ok(scan);
        }
        let first = *periods.start();
        let last = *periods.end();
        let organisations = match (&filter.organisation, &filter.key) {
            (Some(organisation), _) => BTreeSet::from([organisation.clone()]),
            (None, Some(key)) => organisations_of(key, view)?,
            (None, None) => {
                scan.ranges.push(series.prefix(first, [])..=layout::under(series.prefix(last, [])).into_inner().1);
                return scan.add_unflushed(view, &[], &periods).map(|()| scan);
            }
        };
        let periods = first.max(last.saturating_sub(MOST_PERIODS))..=last;
        for organisation in &organisations {
            let owner: Vec<&str> = [organisation.as_str()].into_iter().chain(filter.key.as_deref()).collect();
            scan.ranges.extend(periods.clone().map(|number| layout::under(series.prefix(number, owner.iter().copied()))));
            scan.add_unflushed(view, &owner, &periods)?;
        }
        Ok(scan)
    }

    /// The wanted hours or days that can have rows.
    fn periods(&self, view: &View, now_ms: u64) -> RangeInclusive<u32> {
        let series = self.series;
        let filter = &self.filter;
        // One more than now, for edges whose clocks are ahead.
        let newest = match series.period(0) {
            Period::Hour(_) => Period::hour_of(now_ms).number() + 1,
            Period::Day(_) => Period::day_of(now_ms).number() + 1,
            Period::Total => return 0..=0,
        };
        filter.from.max(series.first(&view.head))..=filter.until.checked_sub(1).map_or(newest, |last| last.min(newest))
    }
}

/// A key has rows under every organisation that it has belonged to.
fn organisations_of(key: &str, view: &View) -> io::Result<BTreeSet<String>> {
    let range = layout::under(Series::Keys.prefix(0, [key]));
    let organisation = |key: &[u8]| Series::Keys.parse(key).1.nth(1).map(|(_, name)| name.to_owned());
    let mut all: BTreeSet<String> = view.unflushed.of_key(key).filter_map(organisation).collect();
    view.table.scan(&range, &mut |key, _| {
        all.extend(organisation(key));
        Ok(true)
    })?;
    Ok(all)
}

impl Scan<'_> {
    /// The rows, in no particular order. An error of the kind `InvalidInput` says that there are too many.
    pub(super) fn finish(mut self, table: &Snapshot) -> io::Result<Vec<Row>> {
        for range in std::mem::take(&mut self.ranges) {
            table.scan(&range, &mut |key, value| {
                if let Some(group) = self.group_of(key) {
                    layout::add_totals(value, group)?;
                }
                Ok(self.groups.len() <= MOST_ROWS)
            })?;
        }
        if self.groups.len() > MOST_ROWS {
            let message = format!("the report has more than {MOST_ROWS} rows: add a filter, or ask for less time or fewer names");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let Question { series, by_period, .. } = *self.question;
        let row = |(key, at): (&Vec<u8>, &usize)| {
            let (number, names) = series.parse(key);
            let mut facets = Facets::default();
            names.filter(|(_, name)| !name.is_empty()).for_each(|(facet, name)| *facets.get_mut(facet) = name.into());
            Row { period: if by_period { series.period(number) } else { Period::Total }, facets, totals: self.sums[*at] }
        };
        Ok(self.groups.iter().map(row).collect())
    }

    fn add_unflushed(&mut self, view: &View, owner: &[&str], periods: &RangeInclusive<u32>) -> io::Result<()> {
        view.unflushed.visit(&[self.question.series], owner, &mut |key, totals| {
            if periods.contains(&Series::of(key)?.1) && self.groups.len() <= MOST_ROWS {
                self.group_of(key).into_iter().for_each(|group| *group += *totals);
            }
            Ok(())
        })
    }

    /// `None` if the filter leaves the row out.
    fn group_of(&mut self, key: &[u8]) -> Option<&mut UsageTotals> {
        let (head, names) = key.split_first_chunk::<5>()?;
        self.group.clear();
        self.group.extend_from_slice(if self.question.by_period { head } else { &[0; 5] });
        let mut start = 0;
        for ((wanted, is_grouped), end) in self.names.iter().zip(memchr_iter(END, names).chain([names.len()])) {
            let name = &names[start..end];
            start = end + 1;
            if wanted.is_some_and(|wanted| wanted.as_bytes() != name) {
                return None;
            }
            if *is_grouped {
                self.group.extend_from_slice(name);
            }
            self.group.push(END);
        }
        let at = self.groups.get(&self.group).copied().unwrap_or_else(|| {
            self.groups.insert(self.group.clone(), self.sums.len());
            self.sums.push(UsageTotals::default());
            self.sums.len() - 1
        });
        self.sums.get_mut(at)
    }
}

/// About 200 MB while the response is made.
const MOST_ROWS: usize = 100_000;
/// Bounds the work for a store that has not expired anything yet: 2 years of hours.
const MOST_PERIODS: u32 = 17_520;

//! Queries usage totals: finds the key ranges that a query needs, and adds up their rows.

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::ops::RangeInclusive;

use tidegate_ledger::{Facet, Facets, Filter, Period, Row, UsageTotals};
use tidegate_proto::v1::RollupRow;

use super::layout::{self, Series, Snapshot, Table};
use super::write::OpenStore;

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
    /// By the key of a row in which the names outside of `by` are empty.
    groups: HashMap<Vec<u8>, UsageTotals>,
}

impl Question {
    pub(super) fn begin(&self, open: &OpenStore, table: &Snapshot, now_ms: u64) -> io::Result<Scan<'_>> {
        let ranges = self.ranges(open, table, now_ms)?;
        let mut scan = Scan { question: self, ranges: Vec::new(), groups: HashMap::new() };
        for range in &ranges {
            open.unflushed.range(range.clone()).for_each(|(key, totals)| scan.add(key, *totals));
        }
        Ok(Scan { ranges, ..scan })
    }

    fn ranges(&self, open: &OpenStore, table: &Snapshot, now_ms: u64) -> io::Result<Vec<RangeInclusive<Vec<u8>>>> {
        let (series, filter) = (self.series, &self.filter);
        // One more than now, for edges whose clocks are ahead.
        let newest = match series.period(0) {
            Period::Hour(_) => Period::hour_of(now_ms).number() + 1,
            Period::Day(_) => Period::day_of(now_ms).number() + 1,
            Period::Total => 0,
        };
        let (mut first, last) = match newest {
            0 => (0, 0),
            _ => (filter.from.max(series.first(&open.head)), filter.until.checked_sub(1).map_or(newest, |last| last.min(newest))),
        };
        let organisations = match (&filter.organisation, &filter.key) {
            _ if first > last => return Ok(Vec::new()),
            (Some(organisation), _) => BTreeSet::from([organisation.clone()]),
            (None, Some(key)) => organisations_of(key, open, table)?,
            (None, None) => return Ok(vec![series.prefix(first, [])..=layout::under(series.prefix(last, [])).into_inner().1]),
        };
        first = first.max(last.saturating_sub(MOST_PERIODS));
        let range = |number, organisation: &String| {
            layout::under(series.prefix(number, [organisation.as_str()].into_iter().chain(filter.key.as_deref())))
        };
        Ok((first..=last).flat_map(|number| organisations.iter().map(move |organisation| range(number, organisation))).collect())
    }
}

/// A key has rows under every organisation that it has belonged to.
fn organisations_of(key: &str, open: &OpenStore, table: &Snapshot) -> io::Result<BTreeSet<String>> {
    let range = layout::under(Series::Keys.prefix(0, [key]));
    let organisation = |key: &[u8]| Series::Keys.parse(key).1.nth(1).map(|(_, name)| name.to_owned());
    let mut all: BTreeSet<String> = open.unflushed.range(range.clone()).filter_map(|(key, _)| organisation(key)).collect();
    table.scan(&range, &mut |key, _| {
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
                self.add(key, (&layout::decode::<RollupRow>(value)?).into());
                Ok(self.groups.len() <= MOST_ROWS)
            })?;
        }
        if self.groups.len() > MOST_ROWS {
            let message = format!("the report has more than {MOST_ROWS} rows: add a filter, or ask for less time or fewer names");
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let Question { series, by_period, .. } = *self.question;
        let row = |(key, totals): (&Vec<u8>, &UsageTotals)| {
            let ((number, names), mut facets) = (series.parse(key), Facets::default());
            names.filter(|(_, name)| !name.is_empty()).for_each(|(facet, name)| *facets.get_mut(facet) = name.into());
            Row { period: if by_period { series.period(number) } else { Period::Total }, facets, totals: *totals }
        };
        Ok(self.groups.iter().map(row).collect())
    }

    fn add(&mut self, key: &[u8], totals: UsageTotals) {
        let Question { series, filter, by, by_period } = self.question;
        let (number, names) = series.parse(key);
        if filter.names().all(|wanted| names.clone().any(|name| name == wanted)) {
            let names = names.map(|(facet, name)| if by.contains(&facet) { name } else { "" });
            *self.groups.entry(series.prefix(if *by_period { number } else { 0 }, names)).or_default() += totals;
        }
    }
}

/// About 200 MB while the response is made.
const MOST_ROWS: usize = 100_000;
/// Bounds the work for a store that has not expired anything yet: 2 years of hours.
const MOST_PERIODS: u32 = 17_520;

//! Reads the rows of a plan from memory and from the database, and adds them up.
//!
//! SQLite finds the rows. They are added up here, because its `GROUP BY` would sort them first.

use std::io;
use std::ops::Range;

use foldhash::HashMap;
use rusqlite::{Connection, params_from_iter};
use tidegate_ledger::{Facet, Facets, Period, Row, UsageTotals};
use tidegate_proto::add_totals;

use super::names::{self, Ids, Names};
use super::plan::Plan;
use super::schema::{Grain, OWNER, Table};
use super::unflushed::{Subject, Unflushed};
use super::{Reader, damaged};
use crate::database::Result;

/// A question that has what was in memory, and still needs what is in the database.
pub struct Scan<'a> {
    plan: Plan<'a>,
    unflushed: HashMap<(Period, Facets), UsageTotals>,
}

/// Gets the period of a row, the numbers of the wanted names, and its encoded counts.
type VisitRow<'a> = &'a mut dyn FnMut(u32, &Ids, &[u8]) -> Result<()>;

/// Rows that are being added up. They are apart from their keys, so that the table which is searched stays small.
#[derive(Default)]
struct Groups {
    positions: HashMap<(u32, Ids), usize>,
    sums: Vec<UsageTotals>,
}

impl<'a> Scan<'a> {
    pub(super) fn begin<'u>(plan: Plan<'a>, all: impl Iterator<Item = &'u Unflushed>) -> io::Result<Self> {
        let filter = &plan.question.filter;
        let mut groups: HashMap<(Period, [&str; Facet::COUNT]), UsageTotals> = HashMap::default();
        for unflushed in all {
            for (owner, rows) in unflushed.owners(filter.key.as_deref()) {
                let mut names = [""; Facet::COUNT];
                if !plan.select(OWNER.into_iter().zip(owner), &mut names) {
                    continue;
                }
                for (subject, counts) in rows {
                    let subject = unflushed.subject(*subject);
                    let Some(period) = plan.period_of(&subject) else { continue };
                    if plan.needs_only_owner() || plan.select(subject.names(), &mut names) {
                        add(counts, groups.entry((period, names)).or_default())?;
                    }
                }
            }
        }

        let owned = |((period, names), totals): ((Period, [&str; Facet::COUNT]), UsageTotals)| {
            let mut facets = Facets::default();
            for facet in &plan.by {
                *facets.get_mut(*facet) = names[*facet as usize].into();
            }
            ((period, facets), totals)
        };
        let unflushed = groups.into_iter().map(owned).collect();
        Ok(Self { plan, unflushed })
    }

    /// One row for each group, in no particular order.
    pub fn rows(self, reader: &Reader<'_>) -> io::Result<Vec<Row>> {
        let mut all = Vec::new();
        self.visit(reader, usize::MAX, &mut |rows| {
            if all.is_empty() {
                all = rows;
            } else {
                all.extend(rows);
            }
            Ok(())
        })?;
        Ok(all)
    }

    /// Visits the rows in chunks of at most `most`. Where there are more groups than that, a group may come in several chunks.
    pub fn visit(mut self, reader: &Reader<'_>, most: usize, visit: &mut dyn FnMut(Vec<Row>) -> io::Result<()>) -> io::Result<()> {
        let question = self.plan.question;
        let visit = &mut |mut rows: Vec<Row>| {
            if question.series == super::Series::Users && question.filter.user.is_none() {
                rows.retain(|row| !tidegate_ledger::BudgetMark::is_name(&row.facets.user));
            }
            visit(rows)
        };
        let by = &self.plan.by;
        let mut names = Names::default();
        let mut groups = Groups::default();
        let mut emit = |groups: &mut Groups| -> Result<()> {
            let mut rows = Vec::with_capacity(groups.sums.len());
            for ((number, ids), at) in groups.positions.drain() {
                let mut facets = Facets::default();
                for facet in by {
                    facets.get_mut(*facet).clone_from(names.get(reader.connection, ids[*facet as usize])?);
                }
                let key = (if question.by_period { question.series.period(number) } else { Period::Total }, facets);
                let mut totals = groups.sums[at];
                if !self.unflushed.is_empty()
                    && let Some(more) = self.unflushed.remove(&key)
                {
                    totals += more;
                }
                rows.push(Row { period: key.0, facets: key.1, totals });
            }
            groups.sums.clear();
            Ok(visit(rows)?)
        };

        if let Some(conditions) = self.plan.conditions(reader.connection)? {
            for (table, periods) in &self.plan.parts {
                reader.visit_rows(table, periods, &conditions, by, &mut |period, ids, counts| {
                    let next = groups.sums.len();
                    let at = *groups.positions.entry((if question.by_period { period } else { 0 }, *ids)).or_insert(next);
                    if at == next {
                        groups.sums.push(UsageTotals::default());
                    }
                    add(counts, &mut groups.sums[at])?;
                    if groups.sums.len() >= most { emit(&mut groups) } else { Ok(()) }
                })?;
            }
            emit(&mut groups)?;
        }

        let mut rest = self.unflushed.into_iter().map(|((period, facets), totals)| Row { period, facets, totals }).peekable();
        while rest.peek().is_some() {
            visit(rest.by_ref().take(most).collect())?;
        }
        Ok(())
    }
}

/// The numbers that a row's names must have. A question has one of these for each owner that it may be about.
type Condition = Vec<(Facet, u32)>;

impl Plan<'_> {
    /// The period under which an unflushed row is shown; `None` if it is not wanted.
    fn period_of(&self, subject: &Subject<'_>) -> Option<Period> {
        let series = self.question.series;
        let period_in = |grain| subject.feed.period_in(series.kind(), grain, subject.number);
        let is_in_part = self.parts.iter().any(|(table, periods)| period_in(table.grain).is_some_and(|number| periods.contains(&number)));
        // The last month may have later days in memory.
        let number = period_in(series.grain()).filter(|number| is_in_part && self.periods.contains(number))?;
        Some(if self.question.by_period { series.period(number) } else { Period::Total })
    }

    fn needs_only_owner(&self) -> bool {
        let filter = &self.question.filter;
        filter.region.is_none() && filter.user.is_none() && self.by.iter().all(|facet| OWNER.contains(facet))
    }

    /// Copies the names that rows are grouped by. False if the filter leaves the row out.
    fn select<'n>(&self, names: impl Iterator<Item = (Facet, &'n str)>, selected: &mut [&'n str; Facet::COUNT]) -> bool {
        for (facet, name) in names {
            if self.question.filter.name(facet).is_some_and(|wanted| wanted != name) {
                return false;
            }
            if self.by.contains(&facet) {
                selected[facet as usize] = name;
            }
        }
        true
    }

    /// The filter as numbers. A key or a workspace gets the owners above it, because those come first in the tables. `None` if no row matches.
    fn conditions(&self, connection: &Connection) -> Result<Option<Vec<Condition>>> {
        let mut condition = Condition::new();
        for (facet, name) in self.question.filter.names() {
            let Some(id) = names::find(connection, facet, name)? else { return Ok(None) };
            condition.push((facet, id));
        }
        let id_of = |wanted| condition.iter().find(|(facet, _)| *facet == wanted).map(|(_, id)| *id);
        let (sql, id) = match (id_of(Facet::Key), id_of(Facet::Workspace)) {
            (Some(key), _) => ("SELECT organisation, workspace FROM owners WHERE key = ?", key),
            (None, Some(workspace)) => ("SELECT DISTINCT organisation, workspace FROM owners WHERE workspace = ?", workspace),
            (None, None) => return Ok(Some(vec![condition])),
        };

        let mut all = Vec::new();
        let mut statement = connection.prepare_cached(sql)?;
        let mut owners = statement.query([id])?;
        while let Some(row) = owners.next()? {
            let above = [(Facet::Organisation, row.get(0)?), (Facet::Workspace, row.get(1)?)];
            if above.iter().all(|(facet, id)| id_of(*facet).is_none_or(|wanted| wanted == *id)) {
                all.push(condition.iter().copied().chain(above.into_iter().filter(|(facet, _)| id_of(*facet).is_none())).collect());
            }
        }
        Ok(Some(all))
    }
}

impl Reader<'_> {
    /// Visits the rows of a series that are in the database, without those in memory.
    pub fn visit_stored(&self, series: super::Series, visit: &mut dyn FnMut(Row) -> io::Result<()>) -> io::Result<()> {
        let table = Table::whole(series.kind(), series.grain());
        let mut names = Names::default();
        Ok(self.visit_table(table, table.facets, &mut |number, ids, counts| {
            let mut row = Row { period: series.period(number), facets: Facets::default(), totals: UsageTotals::default() };
            for facet in table.facets {
                row.facets.get_mut(*facet).clone_from(names.get(self.connection, ids[*facet as usize])?);
            }
            add(counts, &mut row.totals)?;
            Ok(visit(row)?)
        })?)
    }

    /// Visits every row of a table that has not expired.
    pub(super) fn visit_table(&self, table: &Table, by: &[Facet], visit: VisitRow<'_>) -> Result<()> {
        let first = match table.grain {
            Grain::Hour => self.head.first_hour,
            Grain::Day => self.head.first_day,
            Grain::Month | Grain::Lifetime => 0,
        };
        self.visit_rows(table, &(first..u32::MAX), &[Condition::new()], by, visit)
    }

    /// Reads period by period, so that a condition on the first names of the table is one search in each.
    fn visit_rows(&self, table: &Table, periods: &Range<u32>, conditions: &[Condition], by: &[Facet], visit: VisitRow<'_>) -> Result<()> {
        let Some(facets) = conditions.first() else { return Ok(()) };
        let columns: String = by.iter().flat_map(|facet| [", ", facet.as_str()]).collect();
        let filter: String = facets.iter().flat_map(|(facet, _)| [" AND ", facet.as_str(), " = ?"]).collect();
        let mut statement =
            self.connection.prepare_cached(&format!("SELECT totals{columns} FROM {} WHERE period = ?{filter}", table.name))?;

        let mut ids = Ids::default();
        let mut rest = periods.clone();
        while !rest.is_empty() {
            let period = if rest.len() == 1 { Some(rest.start) } else { table.first_within(self.connection, &rest)? };
            let Some(period) = period else { break };
            for condition in conditions {
                let mut rows = statement.query(params_from_iter([period].into_iter().chain(condition.iter().map(|(_, id)| *id))))?;
                while let Some(row) = rows.next()? {
                    for (at, facet) in (1..).zip(by) {
                        ids[*facet as usize] = row.get(at)?;
                    }
                    visit(period, &ids, row.get_ref(0)?.as_blob().map_err(damaged)?)?;
                }
            }
            rest.start = period + 1;
        }
        Ok(())
    }
}

fn add(counts: &[u8], sum: &mut UsageTotals) -> io::Result<()> {
    add_totals(counts, sum).ok_or_else(|| damaged("a row cannot be read"))
}

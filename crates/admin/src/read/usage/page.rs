//! Makes one page of a usage report from stored rows, which may come in any order and in any number. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Map;
use tidegate_ledger::{FIRST_TOKEN_BOUNDS_MS, Facet, Facets, Period, Row, UsageTotals};

use super::{Spender, UsagePeriod, UsageQuery, UsageReport, UsageRow, UsageScope, start_of};

/// Which rows of a report are wanted. The default is all of them.
#[derive(Debug, Clone, Default)]
pub struct UsagePaging {
    limit: Option<usize>,
    /// The period and the names of the last row of the previous page.
    after: Option<(u32, Vec<String>)>,
}

/// The first groups after the cursor, by period and then by names. It keeps one more than the page takes, which shows that there is another page.
pub struct UsagePage<'a> {
    query: &'a UsageQuery,
    by: Vec<Facet>,
    size: usize,
    after: Option<(u32, Facets)>,
    groups: BTreeMap<(u32, Facets), (UsageTotals, Option<Spender>)>,
}

impl UsagePaging {
    pub(super) fn parse(limit: &str, cursor: &str) -> Result<Self, String> {
        let mut paging = Self::default();
        if !limit.is_empty() {
            let limit = limit.parse().ok().filter(|limit| (1..=LARGEST_PAGE).contains(limit));
            paging.limit = Some(limit.ok_or_else(|| format!("`limit` is a number from 1 to {LARGEST_PAGE}"))?);
        }
        if !cursor.is_empty() {
            let json = data_encoding::BASE64URL_NOPAD.decode(cursor.as_bytes()).unwrap_or_default();
            paging.after = Some(serde_json::from_slice(&json).map_err(|_| "`cursor` is not the `next_cursor` of a usage report")?);
        }
        Ok(paging)
    }

    /// Whether the report was asked for in pages.
    pub fn is_paged(&self) -> bool {
        self.limit.is_some()
    }

    /// The first hour or day that the page can have rows of.
    pub fn first_period(&self) -> u32 {
        self.after.as_ref().map_or(0, |(period, _)| *period)
    }
}

impl<'a> UsagePage<'a> {
    /// `most` is the size of a page that has no `limit`.
    pub fn new(query: &'a UsageQuery, most: usize) -> Self {
        let by = query.with_keys().by;
        let after = query.paging.after.as_ref().map(|(period, names)| {
            let mut facets = Facets::default();
            for (facet, name) in by.iter().zip(names) {
                *facets.get_mut(*facet) = name.as_str().into();
            }
            (*period, facets)
        });
        Self { query, by, size: query.paging.limit.unwrap_or(most), after, groups: BTreeMap::new() }
    }

    /// `person_of` gives the person of a personal key or a token.
    pub fn add(&mut self, rows: Vec<Row>, person_of: impl Fn(&str) -> Option<Spender>) {
        let is_by_key = self.query.by.contains(&Facet::Key);
        for Row { period, facets, totals } in rows {
            let mut facets = facets.only(&self.by);
            let person = if facets.key.is_empty() { None } else { person_of(&facets.key) };
            // A row's key gives way to its person where keys are not asked for, and where it would tell an erased name.
            match &person {
                Some(person) if !is_by_key || (person.is_erased() && Spender::of_token(&facets.key).is_some()) => {
                    facets.key = person.id.as_str().into();
                }
                None if !is_by_key => facets.key = Default::default(),
                Some(_) | None => {}
            }

            let group = (if self.query.period == UsagePeriod::All { 0 } else { period.number() }, facets);
            let is_beyond = self.has_more() && self.groups.last_key_value().is_some_and(|(last, _)| group > *last);
            if is_beyond || self.after.as_ref().is_some_and(|after| group <= *after) {
                continue;
            }
            self.groups.entry(group).or_insert((UsageTotals::default(), person)).0 += totals;
            if self.groups.len() > self.size.saturating_add(1) {
                self.groups.pop_last();
            }
        }
    }

    /// Whether there are more rows than the page takes.
    pub fn has_more(&self) -> bool {
        self.groups.len() > self.size
    }

    /// The ids of the keys whose names the report needs.
    pub fn keys(&self) -> BTreeSet<String> {
        if self.query.by.contains(&Facet::Key) {
            self.groups.keys().map(|(_, facets)| facets.key.to_string()).collect()
        } else {
            BTreeSet::new()
        }
    }

    /// `scope` says whose rows they are.
    pub fn into_report(mut self, region: &str, scope: UsageScope, key_names: &BTreeMap<String, String>) -> UsageReport {
        let mut next_cursor = None;
        if self.has_more() {
            self.groups.pop_last();
            next_cursor = self.groups.last_key_value().map(|((period, facets), _)| {
                let names: Vec<&str> = self.by.iter().map(|facet| &**facets.get(*facet)).collect();
                data_encoding::BASE64URL_NOPAD.encode(serde_json::json!([period, names]).to_string().as_bytes())
            });
        }

        let mut total = UsageTotals::default();
        let mut rows = Vec::new();
        for ((number, facets), (totals, person)) in self.groups {
            total += totals;
            if (UsageTotals { unavailable: 0, ..totals }) == UsageTotals::default() {
                continue;
            }
            let mut group = Map::new();
            for facet in &self.query.by {
                let value = facets.get(*facet).as_ref();
                let shown = if *facet == Facet::Tags { value.replace(';', ",").trim_start_matches(',').into() } else { value.into() };
                group.insert(facet.as_str().to_owned(), shown);
                if *facet == Facet::Key {
                    group.insert("key_name".to_owned(), key_names.get(value).map_or(value, String::as_str).into());
                }
            }
            if self.query.by_person {
                let Spender { id, name } = person.unwrap_or_default();
                group.extend([("person".to_owned(), id.into()), ("person_name".to_owned(), name.into())]);
            }
            let period = match self.query.period {
                UsagePeriod::Hour => Some(Period::Hour(number)),
                UsagePeriod::Day => Some(Period::Day(number)),
                UsagePeriod::All => None,
            };
            rows.push(UsageRow { period: period.map(start_of), group, totals: (&totals).into() });
        }
        UsageReport {
            region: region.to_owned(),
            scope,
            rows,
            total: (&total).into(),
            next_cursor,
            first_token_bounds_ms: FIRST_TOKEN_BOUNDS_MS.to_vec(),
            ..UsageReport::default()
        }
    }
}

/// About 30 MB while the response is made.
const LARGEST_PAGE: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pages_of_a_report_have_each_of_its_rows_once_and_whole() {
        let row = |number: u32| {
            let facets =
                Facets { key: format!("k{}", number * 7 % 11).into(), model: format!("m{}", number % 3).into(), ..Facets::default() };
            Row { period: Period::Day(number * 5 % 4), facets, totals: UsageTotals { requests: number.into(), ..UsageTotals::default() } }
        };
        let person_of = |key: &str| (key < "k5").then(|| Spender { id: (key < "k3").to_string(), name: "somebody".to_owned() });
        let report = |parameters: &str| {
            let query: UsageQuery = serde_urlencoded::from_str(parameters).unwrap();
            let mut page = UsagePage::new(&query, usize::MAX);
            for chunk in 0..10 {
                page.add((chunk * 30 + 1..=chunk * 30 + 30).map(row).collect(), person_of);
            }
            page.into_report("", UsageScope::Mesh, &BTreeMap::new())
        };
        for question in ["by=key,model", "by=model,person", "by=person&period=all"] {
            let whole = report(question);
            assert_eq!((whole.total.requests, &whole.next_cursor), (300 * 301 / 2, &None));
            for limit in [1, 2, 7, whole.rows.len()] {
                let mut rows = Vec::new();
                let mut cursor = Some(String::new());
                while let Some(after) = cursor {
                    let page = report(&format!("{question}&limit={limit}&cursor={after}"));
                    assert!((1..=limit).contains(&page.rows.len()));
                    rows.extend(page.rows);
                    cursor = page.next_cursor;
                }
                assert_eq!(serde_json::json!(rows), serde_json::json!(whole.rows), "{question}, {limit}");
            }
        }
    }

    #[test]
    fn a_wrong_limit_or_cursor_is_rejected() {
        for (limit, cursor) in [("0", ""), ("10001", ""), ("x", ""), ("", "x"), ("", "e30")] {
            assert!(UsagePaging::parse(limit, cursor).is_err(), "{limit} {cursor}");
        }
    }
}

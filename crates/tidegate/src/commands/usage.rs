//! `tidegate usage`: the totals of the mesh, of regions, or of single edges.

use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::process::ExitCode;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, bail};
use clap::ValueEnum;
use serde_json::{Map, Value};
use tidegate_admin::read::{RegionProgress, UsageReport, UsageScope};
use tidegate_config::visible;
use tidegate_ledger::Money;

use super::operations;
use crate::admin_client::{AdminClient, LOCAL_EDGE, encode, parse};
use crate::blocking_client::is_connect_error;
use crate::cli::{UsageArgs, UsageFacet, UsagePeriod};
use crate::output::Output;

pub(super) fn run(args: &UsageArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).context("the clock stands before 1970")?.as_secs();
    let path = path(args, now)?;
    let rows = match args.url.as_slice() {
        [] if args.edge => of_edges(&[operations::local(&args.plane.local)?], &path, args, output)?,
        [] => of_mesh(&path, args, output).or_else(|error| {
            let Ok(rows) = of_edges(&[LOCAL_EDGE.to_owned()], &path, args, output) else { return Err(error) };
            // A standalone edge has no control node, and that needs no remark.
            if !args.plane.is_default() || !is_connect_error(&error) {
                output.note(format!("warning: {error:#}\nThese are the totals that the edge at {LOCAL_EDGE} has, not those of the mesh."));
            }
            Ok(rows)
        })?,
        urls => of_edges(urls, &path, args, output)?,
    };
    if args.plane.json {
        output.line(serde_json::to_string_pretty(&rows.json(args))?);
    } else if args.csv {
        output.text(rows.csv(args));
    } else {
        output.text(rows.table(args));
    }
    Ok(ExitCode::SUCCESS)
}

fn of_mesh(path: &str, args: &UsageArgs, output: &mut Output) -> anyhow::Result<Rows> {
    let client = AdminClient::new(&args.plane)?;
    let mut rows = Rows { has_key_names: true, ..Rows::default() };
    let mut cursor = String::new();
    loop {
        let report = client.get::<UsageReport>(&format!("{path}&limit={PAGE}&cursor={cursor}"))?;
        rows.add(&report, args).context("read the response of the control node")?;
        if cursor.is_empty() {
            for warning in behind(&report).chain(deleted(&report)) {
                output.note(warning);
            }
        }
        let Some(next) = &report.next_cursor else { return Ok(rows) };
        cursor = encode(next).to_string();
    }
}

fn deleted(report: &UsageReport) -> Option<String> {
    let before = visible(report.deleted_before.as_deref()?);
    Some(format!("warning: hourly and daily usage before {before} was deleted. Whole months are kept: use `--month` with `--period all`"))
}

/// A warning for each region that is behind.
pub(super) fn behind(report: &UsageReport) -> impl Iterator<Item = String> {
    report.regions.iter().flatten().filter(|region| region.behind).map(
        |RegionProgress { region, complete_until, edges_behind, importing, .. }| {
            let name = visible(region);
            if *importing {
                return format!(
                    "warning: region {name} is incomplete: usage from before the upgrade is only in its Redis; run `tidegate import redis`"
                );
            }
            let since = complete_until.as_ref().map(|time| format!(" since {time}")).unwrap_or_default();
            format!("warning: region {name} is behind: usage{since} may be missing from {}", visible(&edges_behind.join(", ")))
        },
    )
}

fn of_edges(urls: &[String], path: &str, args: &UsageArgs, output: &mut Output) -> anyhow::Result<Rows> {
    let mut rows = Rows::default();
    let mut regions = HashSet::new();
    for url in urls {
        let (status, text) = operations::report(&args.plane.local, args.plane.token.as_ref(), url, path)?;
        if status != http::StatusCode::OK {
            bail!("the edge at {url} returned {status}: {text}");
        }
        let report = parse::<UsageReport>(text.as_bytes()).context(url.clone())?;
        // Where a region has a ledger, all its edges give the same usage totals: only the first response counts.
        if region_of(&report).is_none_or(|region| regions.insert(region)) {
            rows.add(&report, args).with_context(|| format!("read the response of {url}"))?;
            if let Some(warning) = deleted(&report) {
                output.note(warning);
            }
        }
    }
    Ok(rows)
}

/// The region whose usage totals these are; `None` for those of a single edge.
fn region_of(report: &UsageReport) -> Option<String> {
    (report.scope == UsageScope::Region).then(|| report.region.clone())
}

/// Path and query, which are the same for the admin API and the operations port.
fn path(args: &UsageArgs, now: u64) -> anyhow::Result<String> {
    let today = now / DAY;
    let usual = if args.period == UsagePeriod::Hour { 1 } else { 30 };
    let Range { start: from, end: until } = args.days.range(today.saturating_sub(usual)..today + 1)?;
    let factor = if args.period == UsagePeriod::Hour { 24 } else { 1 };
    let names: Vec<String> = args.by.iter().map(|facet| name(*facet)).collect();
    let mut path = format!("/usage?by={}&period={}&from={}&until={}", names.join(","), name(args.period), from * factor, until * factor);
    for (parameter, value) in [("key", &args.key), ("organisation", &args.organisation), ("workspace", &args.workspace)] {
        if let Some(value) = value {
            path.push_str(&format!("&{parameter}={}", encode(value)));
        }
    }
    if args.edge {
        path.push_str("&scope=edge");
    }
    Ok(path)
}

/// The word for a value on the command line. The operations port uses the same words.
fn name(value: impl ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// Rows of all edges. Rows with the same period and names are added up.
#[derive(Default)]
struct Rows {
    totals: BTreeMap<Vec<String>, Totals>,
    /// A newer server's fields of each row. A sum of several rows has none, because they may not add up.
    unknown: BTreeMap<Vec<String>, Map<String, Value>>,
    /// The column `key` is followed by `key_name`.
    has_key_names: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Totals {
    counts: [u64; COUNTS.len()],
    amounts: [Money; AMOUNTS.len()],
}

impl Rows {
    fn add(&mut self, report: &UsageReport, args: &UsageArgs) -> anyhow::Result<()> {
        let names = self.names(args);
        let known = serde_json::json!(report.total);
        for row in &report.rows {
            let key = [row.period.as_deref().unwrap_or_default()].into_iter().chain(names.iter().map(|name| row.facet(name)));
            let all = &row.totals;
            let counts = [all.requests, all.failed, all.cancelled, all.cut, all.prompt_tokens, all.completion_tokens];
            let amounts = [Money::parse_usd(&all.cost_usd)?, Money::parse_usd(&all.fee_usd)?, Money::parse_usd(&all.charged_usd)?];
            let key: Vec<String> = key.map(str::to_owned).collect();
            let mut unknown = row.group.clone();
            unknown.retain(|name, _| known.get(name).is_none() && !names.contains(name));
            self.unknown.entry(key.clone()).and_modify(Map::clear).or_insert(unknown);
            self.totals.entry(key).or_default().add(&Totals { counts, amounts });
        }
        Ok(())
    }

    /// The columns that rows are grouped by, besides the period.
    fn names(&self, args: &UsageArgs) -> Vec<String> {
        let has_name = |facet: UsageFacet| facet == UsageFacet::Person || (facet == UsageFacet::Key && self.has_key_names);
        args.by
            .iter()
            .flat_map(|facet| [Some(name(*facet)), has_name(*facet).then(|| format!("{}_name", name(*facet)))])
            .flatten()
            .collect()
    }

    /// Names of the columns.
    fn head(&self, args: &UsageArgs) -> Vec<String> {
        let period = (args.period != UsagePeriod::All).then(|| "period".to_owned());
        period.into_iter().chain(self.names(args)).chain(COUNTS.into_iter().chain(AMOUNTS).map(str::to_owned)).collect()
    }

    /// The rows as texts. The last row is the sum, and its names are empty.
    fn texts(&self, args: &UsageArgs) -> Vec<Vec<String>> {
        let cells = |key: &[String], counted: &Totals| -> Vec<String> {
            let skipped = usize::from(args.period == UsagePeriod::All);
            let shown = key.iter().skip(skipped).map(|text| match args.period {
                UsagePeriod::Day => text.strip_suffix("T00:00:00.000Z").unwrap_or(text).to_owned(),
                UsagePeriod::Hour | UsagePeriod::All => text.replace(":00:00.000Z", "h"),
            });
            shown.chain(counted.counts.iter().map(u64::to_string)).chain(counted.amounts.iter().map(Money::to_string)).collect()
        };
        self.totals.iter().map(|(key, counted)| cells(key, counted)).collect()
    }

    fn json(&self, args: &UsageArgs) -> Value {
        let head = self.head(args);
        let names = head.len() - COUNTS.len() - AMOUNTS.len();
        let object = |(row, unknown): (Vec<String>, &Map<String, Value>)| -> Value {
            let value = |(at, text): (usize, String)| match text.parse::<u64>() {
                Ok(number) if (names..names + COUNTS.len()).contains(&at) => number.into(),
                _ => Value::String(text),
            };
            head.iter().cloned().zip(row.into_iter().enumerate().map(value)).chain(unknown.clone()).collect::<Map<_, _>>().into()
        };
        self.texts(args).into_iter().zip(self.unknown.values()).map(object).collect()
    }

    fn csv(&self, args: &UsageArgs) -> String {
        std::iter::once(self.head(args)).chain(self.texts(args)).map(tidegate_console::csv::line).collect()
    }

    fn table(&self, args: &UsageArgs) -> String {
        if self.totals.is_empty() {
            return "Nothing was used in this time.\n".to_owned();
        }
        let mut total = Totals::default();
        for counted in self.totals.values() {
            total.add(counted);
        }
        let head = self.head(args);
        let names = head.len() - COUNTS.len() - AMOUNTS.len();
        let mut rows: Vec<Vec<String>> =
            std::iter::once(head.iter().map(|name| name.replace('_', " ")).collect()).chain(self.texts(args)).collect();
        rows.iter_mut().flatten().for_each(|cell| *cell = visible(cell).into_owned());
        let mut last = vec![String::new(); names];
        if let Some(first) = last.first_mut() {
            "total".clone_into(first);
        }
        last.extend(total.counts.iter().map(u64::to_string).chain(total.amounts.iter().map(Money::to_string)));
        rows.push(last);
        let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default();
        let widths: Vec<usize> = (0..head.len()).map(width).collect();
        let line = |row: &Vec<String>| {
            let cell = |(at, text): (usize, &String)| {
                // Names to the left, numbers to the right.
                let width = widths[at];
                if at < names { format!("{text:<width$}") } else { format!("{text:>width$}") }
            };
            row.iter().enumerate().map(cell).collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
        };
        rows.iter().map(line).collect()
    }
}

impl Totals {
    fn add(&mut self, other: &Self) {
        for (sum, more) in self.counts.iter_mut().zip(other.counts) {
            *sum = sum.saturating_add(more);
        }
        for (sum, more) in self.amounts.iter_mut().zip(other.amounts) {
            *sum += more;
        }
    }
}

const COUNTS: [&str; 6] = ["requests", "failed", "cancelled", "cut", "prompt_tokens", "completion_tokens"];
const AMOUNTS: [&str; 3] = ["cost_usd", "fee_usd", "charged_usd"];
const PAGE: usize = 10_000;
/// Seconds.
const DAY: u64 = 86_400;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin_client::ControlPlane;
    use crate::cli::Days;

    fn args(by: Vec<UsageFacet>) -> UsageArgs {
        UsageArgs {
            by,
            period: UsagePeriod::Day,
            days: Days { since: Some("2026-11-01".to_owned()), until: Some("2026-11-02".to_owned()), month: None },
            key: Some("a b&c".to_owned()),
            organisation: None,
            workspace: None,
            csv: false,
            edge: false,
            url: Vec::new(),
            plane: ControlPlane::at(String::new(), None, None),
        }
    }

    fn usage_response(app: &str, charged: &str) -> UsageReport {
        let report = serde_json::json!({ "rows": [{
            "period": "2026-11-01T00:00:00.000Z", "app": app, "requests": 2, "failed": 0, "cancelled": 0, "cut": 1,
            "prompt_tokens": 10, "completion_tokens": 20, "cost_usd": "0.1", "fee_usd": "0", "charged_usd": charged, "new": 7,
        }] });
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn a_region_that_is_behind_is_named_with_its_edges() {
        let report = serde_json::json!({ "regions": [
            { "region": "eu", "behind": false, "complete_until": "2026-11-01T10:00:00.000Z", "edges_behind": [] },
            { "region": "us", "behind": true, "complete_until": "2026-11-01T09:00:00.000Z", "edges_behind": ["a", "b"] },
        ] });
        let warning = "warning: region us is behind: usage since 2026-11-01T09:00:00.000Z may be missing from a, b";
        assert_eq!(behind(&serde_json::from_value(report).unwrap()).collect::<Vec<_>>(), [warning]);
    }

    #[test]
    fn the_question_names_days_and_keeps_odd_characters() {
        let asked = path(&args(vec![UsageFacet::Key, UsageFacet::Model]), 0).unwrap();
        assert_eq!(asked, "/usage?by=key,model&period=day&from=20758&until=20760&key=a%20b%26c");
        let backwards = UsageArgs { days: Days { since: Some("2026-11-03".to_owned()), ..args(Vec::new()).days }, ..args(Vec::new()) };
        assert!(path(&backwards, 0).is_err());
    }

    #[test]
    fn a_region_is_known_by_its_name_and_an_edge_is_not_one() {
        let region_of = |text: &str| region_of(&parse(text.as_bytes()).unwrap().body);
        assert_eq!(region_of(r#"{ "region": "eu", "scope": "region", "rows": [] }"#).as_deref(), Some("eu"));
        assert_eq!(region_of(r#"{ "region": "eu", "scope": "edge", "rows": [] }"#), None);
        assert!(path(&UsageArgs { edge: true, ..args(Vec::new()) }, 0).unwrap().ends_with("&scope=edge"));
    }

    #[test]
    fn edges_are_added_up_exactly() {
        let args = args(vec![UsageFacet::App]);
        let mut rows = Rows::default();
        rows.add(&usage_response("=1+1,", "0.000000000001"), &args).unwrap();
        rows.add(&usage_response("=1+1,", "12345678.000000000002"), &args).unwrap();
        rows.add(&usage_response("z\u{1b}[31m\nö", "1"), &args).unwrap();
        let csv = rows.csv(&args);
        let lines: Vec<&str> = csv.lines().collect();
        assert_eq!(lines[0], "period,app,requests,failed,cancelled,cut,prompt_tokens,completion_tokens,cost_usd,fee_usd,charged_usd");
        assert_eq!(lines[1], "2026-11-01,\"'=1+1,\",4,0,0,2,20,40,0.2,0,12345678.000000000003");
        assert!(lines[2].starts_with("2026-11-01,z\\u{1b}[31m\\nö,2,"), "{csv}");
        assert_eq!(lines.len(), 3);
        assert!(rows.table(&args).ends_with("12345679.000000000003\n"), "{}", rows.table(&args));
        assert_eq!(rows.json(&args)[0]["requests"], 4);
        assert_eq!(rows.json(&args)[1]["charged_usd"], "1");
        assert_eq!([0, 1].map(|at| rows.json(&args)[at]["new"].as_u64()), [None, Some(7)]);
    }
}

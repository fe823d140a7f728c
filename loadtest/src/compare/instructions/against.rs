//! `instructions --against`: counts two builds of Tidegate case by case, and fails if the newer one costs more than a limit allows.
//!
//! Background work such as timers and log flushes only ever adds to a count. So a case that exceeds the limit is counted again, and the lowest
//! count of each build is judged.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result, bail};

use super::{Counter, What, calls, native_ratios};
use crate::compare::cases::{Case, send};
use crate::compare::fleet::{Contender, Kind, LaunchContext, Size, Valgrind};
use crate::compare::measure::AGENT;
use crate::load::Plan;
use crate::{console, interrupt};

/// What is compared.
pub(super) struct Comparison<'a> {
    pub(super) counter: &'a Counter,
    pub(super) kind: Kind,
    /// The earlier binary. The newer one is that of the launch context.
    pub(super) baseline: &'a Path,
    pub(super) cases: &'a [Case],
    /// Allowed growth, in percent.
    pub(super) limit: f64,
}

impl<'a> Comparison<'a> {
    /// Prints one table per kind of count, and the verdict. Returns an error if a case exceeds the limit.
    pub(super) fn run(&self, counts: &[What], mut launch: LaunchContext<'a>, valgrind: Valgrind<'a>) -> Result<()> {
        let mut rows = Vec::new();
        if counts.contains(&What::User) {
            console::progress("starting both binaries under valgrind");
            launch.valgrind = Some(valgrind);
            let table = self.table("thousand instructions", &mut launch, |one, case| self.instructions(one, case))?;
            let counts = |of: fn(&Row) -> f64| table.iter().map(|row| (row.case, of(row))).collect::<Vec<_>>();
            let ratios = [native_ratios(BASELINE, &counts(|row| row.before)), native_ratios(NEW, &counts(|row| row.after))];
            ratios.into_iter().flatten().for_each(console::result);
            rows.extend(table);
        }
        if counts.contains(&What::Calls) {
            launch.valgrind = None;
            rows.extend(self.table("system calls", &mut launch, |one, case| self.calls(one, case))?);
        }
        console::result(verdict(&rows, self.limit)?);
        Ok(())
    }

    /// Starts both binaries, and counts and prints every case.
    fn table(
        &self,
        unit: &'static str,
        launch: &mut LaunchContext<'a>,
        count: impl Fn(&Contender, &Case) -> Result<f64>,
    ) -> Result<Vec<Row>> {
        let new = launch.start_as(self.kind, NEW, Size::USUAL)?;
        let binary = launch.tidegate.replace(self.baseline);
        let baseline = launch.start_as(self.kind, BASELINE, Size::USUAL)?;
        launch.tidegate = binary;
        console::result(format!("{unit} per request\n{:<24}{BASELINE:>12}{NEW:>12}{:>11}", "case", "change"));
        let mut rows = Vec::new();
        for case in self.cases {
            let count = |one: &Contender| count(one, case).with_context(|| format!("count case `{}` of {}", case.name, one.name));
            let row = Row::lowest(case.name, unit, self.limit, || interrupt::check().and_then(|()| Ok((count(&baseline)?, count(&new)?))))?;
            console::result(format!("{row}  {}", if row.exceeds(self.limit) { "OVER THE LIMIT" } else { "ok" }));
            rows.push(row);
        }
        Ok(rows)
    }

    fn instructions(&self, one: &Contender, case: &Case) -> Result<f64> {
        let plan = case.plan(one, &self.counter.tls).context("Tidegate serves every case")?;
        let profile = one.folder.join(format!("{}.callgrind", case.name));
        Ok(self.counter.instructions(one, &plan, case.requests, &profile)?.instructions / 1e3)
    }

    fn calls(&self, one: &Contender, case: &Case) -> Result<f64> {
        let plan = case.plan(one, &self.counter.tls).context("Tidegate serves every case")?;
        let pid = one.pid.context("the contender has no process")?;
        // Requests that run side by side share reads and writes by chance. Only paced streams take too long to be sent one by one.
        let plan = if plan.scenario == AGENT { plan } else { Plan { connections: 1, ..plan } };
        // Opens the connections to the upstream, which are not to be counted.
        send(&plan, case.requests.max(plan.connections as u64))?;
        let trace = one.folder.join(format!("{}.strace", case.name));
        // How many reads a long body or a stream takes varies, also for the baseline, so each count is the lowest of several.
        (0..ROUNDS)
            .try_fold(f64::INFINITY, |lowest, _| Ok(calls::working(pid, &trace, case.requests, |count| send(&plan, count))?.min(lowest)))
    }
}

/// One count of one case, per request.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Row {
    case: &'static str,
    unit: &'static str,
    before: f64,
    after: f64,
}

impl Row {
    /// Counts both builds until the case is within the limit, at most [`ROUNDS`] times, and keeps the lowest count of each.
    fn lowest(case: &'static str, unit: &'static str, limit: f64, mut count: impl FnMut() -> Result<(f64, f64)>) -> Result<Self> {
        let mut row = Self { case, unit, before: f64::INFINITY, after: f64::INFINITY };
        for _ in 0..ROUNDS {
            let (before, after) = count()?;
            row.before = row.before.min(before);
            row.after = row.after.min(after);
            if !row.exceeds(limit) {
                break;
            }
        }
        Ok(row)
    }

    /// Growth in percent.
    fn change(&self) -> f64 {
        (self.after - self.before) * 100.0 / self.before
    }

    fn exceeds(&self, limit: f64) -> bool {
        self.change() > limit
    }
}

impl fmt::Display for Row {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:<24}{:>12.2}{:>12.2}{:>+9.2} %", self.case, self.before, self.after, self.change())
    }
}

/// The closing line if every row is within the limit; otherwise an error that names the others.
fn verdict(rows: &[Row], limit: f64) -> Result<String> {
    let over = rows.iter().filter(|row| row.exceeds(limit));
    let over: Vec<_> =
        over.map(|row| format!("{} ({}, {:+.2} %)", row.case, row.unit.trim_start_matches("thousand "), row.change())).collect();
    if !over.is_empty() {
        bail!("verdict: failed. Over the limit of {limit} %: {}", over.join(", "));
    }
    Ok(format!("verdict: passed. No count grew by more than {limit} %"))
}

/// Parses `--limit`.
pub(super) fn percent(text: &str) -> Result<f64, String> {
    text.parse().ok().filter(|percent| (0.0..=1_000.0).contains(percent)).ok_or_else(|| "a number from 0 to 1000".to_owned())
}

const BASELINE: &str = "baseline";
const NEW: &str = "tidegate";
/// Most times that a case is counted.
const ROUNDS: usize = 3;

#[cfg(test)]
mod tests {
    use super::*;

    /// The row for these rounds of counts, and how many of them were taken.
    fn counted(rounds: &[(f64, f64)]) -> (Row, usize) {
        let mut left = rounds.iter();
        let row = Row::lowest("json", "thousand instructions", 3.0, || left.next().copied().context("too many rounds")).unwrap();
        (row, rounds.len() - left.len())
    }

    #[test]
    fn growth_up_to_the_limit_passes_and_more_fails() {
        let rows = [80.0, 103.0].map(|after| counted(&[(100.0, after)]).0);
        assert_eq!(verdict(&rows, 3.0).unwrap(), "verdict: passed. No count grew by more than 3 %");
        assert_eq!(verdict(&rows, 1.0).unwrap_err().to_string(), "verdict: failed. Over the limit of 1 %: json (instructions, +3.00 %)");
    }

    #[test]
    fn a_disturbed_count_is_repeated_and_a_regression_stays() {
        let (row, taken) = counted(&[(100.0, 109.0), (104.0, 101.0), (0.0, 0.0)]);
        assert_eq!((row.before, row.after, taken), (100.0, 101.0, 2));
        // A disturbed baseline in a later round does not hide the regression.
        let (row, taken) = counted(&[(100.0, 105.0), (110.0, 105.0), (110.0, 106.0), (0.0, 0.0)]);
        assert!(row.exceeds(3.0) && taken == ROUNDS, "{row}");
    }

    #[test]
    fn a_limit_is_a_plain_number() {
        assert_eq!(percent("0.5"), Ok(0.5));
        assert!(["-1", "NaN", "inf", "3%", ""].iter().all(|text| percent(text).is_err()));
    }
}

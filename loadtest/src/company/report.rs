//! The figures of a run, their verdicts, and the table that has the worst first.

use std::time::Duration;

use super::meter::Cost;
use crate::console;

pub(super) struct Report {
    /// See `--only`.
    only: Vec<String>,
    rows: Vec<Row>,
    untimed: Vec<String>,
}

#[derive(Debug, Default)]
pub(super) struct Row {
    pub(super) name: String,
    pub(super) cost: Cost,
    /// Bytes per second, where that is the figure.
    pub(super) written: u64,
    pub(super) limits: Vec<Limit>,
    pub(super) failure: Option<String>,
    pub(super) note: String,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Limit {
    Cpu(Duration),
    Memory(u64),
    WrittenPerSecond(u64),
}

/// Worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Failed,
    Over,
    Within,
}

impl Report {
    pub(super) fn new(only: Vec<String>) -> Self {
        Self { only, rows: Vec::new(), untimed: Vec::new() }
    }

    pub(super) fn wants(&self, name: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|text| name.contains(text))
    }

    pub(super) fn add(&mut self, row: Row) {
        if self.wants(&row.name) {
            console::progress(row.line());
            self.rows.push(row);
        }
    }

    pub(super) fn add_untimed(&mut self, name: &str, reason: &str) {
        if self.wants(name) {
            self.untimed.push(format!("not timed: {name}: {reason}"));
        }
    }

    /// An operation without a limit of CPU time is ranked as if it had `usual_cpu`.
    pub(super) fn table(mut self, usual_cpu: Duration) -> Vec<String> {
        self.rows.sort_by(|a, b| a.verdict().cmp(&b.verdict()).then(b.rank(usual_cpu).total_cmp(&a.rank(usual_cpu))));
        let count = |verdict| self.rows.iter().filter(|row| row.verdict() == verdict).count();
        let summary = format!(
            "{} operations: {} failed, {} over their limit; {} more are not timed",
            self.rows.len(),
            count(Verdict::Failed),
            count(Verdict::Over),
            self.untimed.len()
        );
        let mut lines = vec![format!("{:<7} {:>9} {:>9} {:>7}  {:<17} operation", "verdict", "CPU, ms", "wall, ms", "MiB", "limit")];
        lines.extend(self.rows.iter().map(Row::line));
        lines.extend(self.untimed);
        lines.push(summary);
        lines
    }
}

impl Row {
    pub(super) fn new(name: &str, cost: Cost, limits: &[Limit]) -> Self {
        Self { name: name.to_owned(), cost, limits: limits.to_vec(), ..Self::default() }
    }

    fn verdict(&self) -> Verdict {
        if self.failure.is_some() {
            return Verdict::Failed;
        }
        if self.limits.iter().any(|limit| self.share_of(*limit) > 1.0) { Verdict::Over } else { Verdict::Within }
    }

    fn share_of(&self, limit: Limit) -> f64 {
        match limit {
            Limit::Cpu(cpu) => self.cost.cpu.div_duration_f64(cpu),
            Limit::Memory(bytes) => self.cost.memory as f64 / bytes as f64,
            Limit::WrittenPerSecond(bytes) => self.written as f64 / bytes as f64,
        }
    }

    fn rank(&self, usual_cpu: Duration) -> f64 {
        let has_cpu_limit = self.limits.iter().any(|limit| matches!(limit, Limit::Cpu(_)));
        let least = if has_cpu_limit { 0.0 } else { self.share_of(Limit::Cpu(usual_cpu)) };
        self.limits.iter().map(|limit| self.share_of(*limit)).fold(least, f64::max)
    }

    fn line(&self) -> String {
        let verdict = match self.verdict() {
            Verdict::Failed => "FAILED",
            Verdict::Over => "OVER",
            Verdict::Within if self.limits.is_empty() => "-",
            Verdict::Within => "ok",
        };
        let limit = |limit: &Limit| match *limit {
            Limit::Cpu(cpu) => format!("{:.0} ms", milliseconds(cpu)),
            Limit::Memory(bytes) => format!("{} MiB", bytes >> 20),
            Limit::WrittenPerSecond(bytes) => format!("{} MB/s", bytes as f64 / 1e6),
        };
        let limits = self.limits.iter().map(limit).collect::<Vec<_>>().join(", ");
        let cpu = milliseconds(self.cost.cpu);
        let wall = milliseconds(self.cost.wall);
        let mut line = format!("{verdict:<7} {cpu:>9.1} {wall:>9.0} {:>7}  {limits:<17} {}", self.cost.memory >> 20, self.name);

        let remark = self.failure.as_ref().unwrap_or(&self.note).split_whitespace().collect::<Vec<_>>().join(" ");
        if !remark.is_empty() {
            line += &format!("  ({remark:.LONGEST_REMARK$})");
        }
        line
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

const LONGEST_REMARK: usize = 300;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_come_first_and_then_what_is_furthest_over_its_limit() {
        let page = Duration::from_millis(200);
        let row = |name, cpu, memory, limits: &[Limit]| {
            Row::new(name, Cost { cpu: Duration::from_millis(cpu), wall: Duration::ZERO, memory }, limits)
        };
        let mut report = Report::new(Vec::new());
        report.add(row("at-limit", 200, 0, &[Limit::Cpu(page)]));
        report.add(row("slow-command", 900, 0, &[]));
        report.add(row("slow-page", 400, 0, &[Limit::Cpu(page)]));
        report.add(row("large-file", 1, 300, &[Limit::Memory(100)]));
        report.add(Row { failure: Some("400".to_owned()), ..row("broken", 1, 0, &[]) });

        let table = report.table(page);
        let expected = [("FAILED", "broken"), ("OVER", "large-file"), ("OVER", "slow-page"), ("-", "slow-command"), ("ok", "at-limit")];
        for (line, (verdict, name)) in table[1..].iter().zip(expected) {
            assert!(line.starts_with(verdict) && line.contains(name), "{table:#?}");
        }
        assert_eq!(table[6], "5 operations: 1 failed, 2 over their limit; 0 more are not timed");
    }
}

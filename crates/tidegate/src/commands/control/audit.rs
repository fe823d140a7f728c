//! `tidegate control audit`: shows the audit log (who did what and why), and verifies each line.

use std::process::ExitCode;

use serde_json::json;
use tidegate_admin::api::{AuditLine, AuditLog, Received};
use tidegate_control::admin::audit_entry;
use tidegate_control::log::state::verify_audit;
use tidegate_proto::v1::AuditEntry;

use crate::admin_client::{AdminClient, ControlPlane};
use crate::cli::Days;
use crate::output::{Output, table};

/// Lines per request; the most that one response has.
const PAGE: usize = 1_000;
const HASH_DIGITS: usize = 64;
const DAY_MS: u64 = 86_400_000;

pub(super) fn run(limit: usize, back_to: Option<&str>, days: &Days, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let mut days = days.clone();
    let hash_as_since = days.since.take_if(|text| text.len() == HASH_DIGITS);
    let (first, end) = days.bounds()?;
    let AuditLog { entries: newest_first, archived } = read(&AdminClient::new(plane)?)?;
    let problem = check(&newest_first, archived, back_to.or(hash_as_since.as_deref())).err();
    let is_wanted = |day: u64| first.is_none_or(|first| day >= first) && end.is_none_or(|end| day < end);
    let shown: Vec<_> = newest_first.iter().filter(|line| is_wanted(line.time_ms / DAY_MS)).take(limit).collect();
    let newest = newest_first.first().map(|line| &line.hash);
    if plane.json {
        output.line(json!({
            "verified": problem.is_none(),
            "problem": problem,
            "lines": newest_first.len(),
            "archived": archived,
            "newest": newest,
            "entries": shown,
        }));
    } else {
        let rows = shown.iter().map(|line| {
            vec![line.index.to_string(), line.actor.clone(), line.action.clone(), line.change_count().to_string(), line.reason.clone()]
        });
        output.text(table(&["INDEX", "ACTOR", "ACTION", "CHANGES", "REASON"], rows));
        match &problem {
            Some(problem) => output.note(problem),
            None => output.note(format_args!(
                "the hash chain is intact: {} lines, {archived} older ones in the nodes' archives; newest {}",
                newest_first.len(),
                newest.map_or("none", String::as_str),
            )),
        }
    }
    Ok(if problem.is_some() { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

/// The part of the audit log that the cluster still keeps.
fn read(client: &AdminClient) -> anyhow::Result<AuditLog> {
    let mut entries: Vec<Received<AuditLine>> = Vec::new();
    loop {
        let before = entries.last().map(|line| format!("&before={}", line.index)).unwrap_or_default();
        let AuditLog { entries: page, archived } = client.get(&format!("/audit?limit={PAGE}{before}"))?.body;
        // A node that ignores `before` sends the same lines again: the loop must end then, too.
        let is_last = page.len() < PAGE || page.last().map(|line| line.index) == entries.last().map(|line| line.index);
        entries.extend(page);
        if is_last {
            return Ok(AuditLog { entries, archived });
        }
    }
}

/// Checks that every line fits its hash and follows the line before it, and that the log goes back to the hash `since`.
fn check(newest_first: &[Received<AuditLine>], archived: u64, since: Option<&str>) -> Result<(), String> {
    let read = |line: &Received<AuditLine>| audit_entry(line).ok_or_else(|| format!("this is no line of an audit log: {line}"));
    let entries: Vec<AuditEntry> = newest_first.iter().rev().map(read).collect::<Result<_, _>>()?;
    let anchor = match entries.first() {
        // Lines that only the archives have are not checked.
        Some(oldest) if archived > 0 => oldest.previous.clone(),
        _ => Default::default(),
    };
    verify_audit(&anchor, &entries).map_err(|broken| format!("the audit log was tampered with: {broken}"))?;
    match since {
        Some(since) if !newest_first.iter().any(|line| line.hash == since || line.previous == since) => {
            Err(format!("the audit log does not go back to {since}: it was cut, or that line is in the archives only"))
        }
        Some(_) | None => Ok(()),
    }
}

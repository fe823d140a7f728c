//! `tidegate status`: shows whether edges are serving and their dependencies are reachable.

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Context;
use tidegate_admin::api::{EdgeStatus, Received, RejectedField};

use serde_json::json;
use tidegate_admin::read::UNNAMED_REGION;

use super::operations;
use crate::admin_client::{LocalGateway, parse};
use crate::cli::StatusArgs;
use crate::output::{Output, moment};

/// Success when every edge responds and nothing is wrong with any.
pub(super) fn run(args: &StatusArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let urls = if args.url.is_empty() { vec![operations::local(&args.local)?] } else { args.url.clone() };
    if args.ready {
        return readiness(&args.local, &urls, output);
    }
    let began = Instant::now();
    let (found, is_good) = loop {
        let found = ask_all(args, &urls);
        let is_good = found.iter().all(|(_, status)| status.as_ref().is_ok_and(|edge| problems(edge).is_empty()));
        if is_good || began.elapsed().as_secs() >= args.timeout {
            break (found, is_good);
        }
        std::thread::sleep(Duration::from_secs(1));
    };
    let mut all = Vec::new();
    for (url, status) in found {
        let (status, lines) = match status {
            Ok(edge) => (edge.json, lines(&edge.body)),
            Err(error) => (json!({ "error": format!("{error:#}") }), vec![format!("  no response: {error:#}")]),
        };
        if args.json {
            all.push(json!({ "url": url, "status": status }));
        } else {
            output.line(url);
            lines.iter().for_each(|line| output.line(line));
        }
    }
    if args.json {
        output.line(serde_json::to_string_pretty(&all)?);
    }
    Ok(if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Success when every edge accepts traffic.
fn readiness(local: &LocalGateway, urls: &[String], output: &mut Output) -> anyhow::Result<ExitCode> {
    let mut code = ExitCode::SUCCESS;
    for url in urls {
        let (status, text) = operations::get(local, url, "/readyz")?;
        output.line(format_args!("{url}: {}", text.trim()));
        if !status.is_success() {
            code = ExitCode::FAILURE;
        }
    }
    Ok(code)
}

/// The status of each edge, by its URL.
fn ask_all(args: &StatusArgs, urls: &[String]) -> Vec<(String, anyhow::Result<Received<EdgeStatus>>)> {
    let mut found = Vec::new();
    for url in urls {
        match args.replicas.map_or_else(|| Ok(vec![url.clone()]), |least| replicas(url, least)) {
            Ok(urls) => found.extend(urls.iter().map(|url| (url.clone(), ask(args, url)))),
            Err(error) => found.push((url.clone(), Err(error))),
        }
    }
    found
}

/// A URL for each address of the host in `url`.
fn replicas(url: &str, least: usize) -> anyhow::Result<Vec<String>> {
    let uri = url.parse::<http::Uri>().ok();
    let authority = uri.as_ref().and_then(http::Uri::authority).with_context(|| format!("`{url}` is not a URL"))?.as_str();
    let mut addresses: BTreeSet<SocketAddr> = authority.to_socket_addrs().with_context(|| format!("resolve {authority}"))?.collect();
    // A dual-stack name has each replica twice.
    if addresses.iter().any(SocketAddr::is_ipv4) {
        addresses.retain(SocketAddr::is_ipv4);
    }
    anyhow::ensure!(addresses.len() >= least, "only {} of {least} edges have an address; are the others ready?", addresses.len());
    Ok(addresses.iter().map(|address| format!("http://{address}")).collect())
}

fn ask(args: &StatusArgs, url: &str) -> anyhow::Result<Received<EdgeStatus>> {
    let (status, text) = operations::get_with_token(&args.local, args.token.as_ref(), url, "/status")?;
    anyhow::ensure!(status.is_success(), "it returned {status}: is this the operations port of an edge?");
    let edge = parse::<EdgeStatus>(text.as_bytes())?;
    anyhow::ensure!(!edge.counters.store.is_empty(), "this is not the operations port of an edge");
    Ok(edge)
}

fn lines(edge: &EdgeStatus) -> Vec<String> {
    let problems = problems(edge);
    let state = if problems.is_empty() { "healthy" } else { "unhealthy" };
    let mut lines = vec![format!(
        "  {state}: {}version {}, revision {}, {} in flight, limits counted in {}",
        if edge.region == UNNAMED_REGION { String::new() } else { format!("region {}, ", edge.region) },
        edge.version,
        edge.revision,
        if edge.requests == 1 { "1 request".to_owned() } else { format!("{} requests", edge.requests) },
        match (edge.counters.store.as_str(), edge.counters.edges) {
            ("redis", 0 | 1) => "Redis".to_owned(),
            ("redis", edges) => format!("Redis by {edges} edges"),
            _ => "its own memory".to_owned(),
        }
    )];
    lines.extend(problems.into_iter().map(|problem| format!("  - {problem}")));
    lines.extend(edge.failing.iter().filter(|one| one.unavailable_models.is_empty()).map(|one| format!("  {}", one.message)));
    if edge.counters.store != "redis" && edge.counters.edges > 1 {
        let edges = edge.counters.edges;
        lines.push(format!(
            "  {edges} edges of this region count in memory: each allows the full limits that are not global, unless they share a `quota.redis`"
        ));
    }
    lines.extend(edge.rejections.iter().map(|rejection| {
        let RejectedField { endpoint, field, left_out, seconds_left } = rejection;
        let what = avoided(*left_out);
        format!("  {endpoint} rejects `{field}`: {what} for another {} h (docs/reference/models.md)", seconds_left.div_ceil(3600))
    }));
    lines.extend(edge.overrides.iter().map(|forced| format!("  {}", super::overrides::sentence(forced))));
    let reminder = edge.control_plane.as_ref().and_then(|plane| plane.feature_level.reminder());
    lines.extend(reminder.map(|reminder| format!("  {reminder}")));
    lines.extend(edge.notes.iter().map(|note| format!("  {note}")));
    lines.extend(edge.counters.eviction_policy.iter().map(|policy| {
        format!(
            "  Redis may evict counters ({policy}): set `maxmemory-policy noeviction`, or give it enough memory (docs/guides/quotas.md)"
        )
    }));
    if edge.ledger.only_in_redis.as_deref() == Some("history") {
        lines.push("  keep Redis: it has the only copy of some usage. Run `tidegate import redis --config EDGE_FILE` once".to_owned());
    }
    if !edge.ledger.journal {
        lines.push("  no journal: usage is lost when this edge exits (`ledger.directory`)".to_owned());
    }
    lines
}

/// What is wrong, and what it means.
fn problems(edge: &EdgeStatus) -> Vec<String> {
    let mut problems: Vec<String> = edge.unready.iter().map(|reason| format!("takes no traffic: {reason}")).collect();
    problems.extend(edge.failing.iter().filter(|one| !one.unavailable_models.is_empty()).map(|one| one.message.clone()));
    problems.extend(edge.problems.iter().cloned());
    if let Some(reason) = &edge.file.rejected {
        let since = since(edge.file.rejected_since);
        problems.push(format!("its configuration file is rejected{since}, and the previous one stays in use: {reason}"));
    }
    if !edge.file.restart.is_empty() {
        problems.push(format!("changes of {} in its configuration file need a restart", edge.file.restart.join(", ")));
    }
    if !edge.counters.answers {
        let waiting = edge.counters.settlements_waiting;
        let part = match edge.counters.edges {
            0 | 1 => String::new(),
            edges => format!(", with a part of each limit for each of {edges} edges"),
        };
        let what =
            edge.counters.refusal.as_ref().map_or_else(|| "is not responding".to_owned(), |error| format!("refuses writes ({error})"));
        problems.push(format!("the quota store {what}: each key's `on_store_down` says what it may do{part}; {waiting} settlements wait"));
    }
    problems.extend(edge.ledger.failing.iter().map(|receiver| {
        let what = match receiver.as_str() {
            "journal" => "the journal cannot be written: records wait in memory, and keys with a budget or credits get 503",
            "region" => "records do not reach the region's ledger: they wait in the journal",
            "control" => "usage does not reach the control plane: it waits on this edge, and is lost with it",
            "files" => "records cannot be exported to files: they wait in the journal",
            "objects" => "records do not reach the object store: they wait on the disk",
            other => return format!("records do not reach `{other}`"),
        };
        what.to_owned()
    }));
    problems.extend(
        edge.files_failing_since
            .map(|_| "the file store does not respond, takes no writes or is full: uploads fail, and batches wait".to_owned()),
    );
    problems.extend(edge.credentials_out.iter().map(|out| {
        let what = rejection(&out.reason);
        let again = match out.again_in_seconds {
            0 => "the next request tries it again".to_owned(),
            seconds => format!("tried again in {seconds} s, or with the next change of the configuration"),
        };
        match &out.exchange_error {
            Some(error) => format!("there is no token for {}: {error}; {again}", out.provider),
            None => format!("{} rejects the credential `{}`: {what}; {again}", out.provider, out.credential),
        }
    }));
    if let Some(plane) = &edge.control_plane {
        let lost = since(plane.lost_since);
        match plane.confirmed_seconds_ago {
            None => problems.push(format!("the control plane was never heard{lost}")),
            Some(age) if age > QUIET => {
                problems.push(format!("the control plane was last heard {age} s ago: the last configuration stays in use"));
            }
            Some(_) => {}
        }
        if plane.rejected_since.is_some() {
            let since = since(plane.rejected_since);
            problems.push(format!(
                "it rejects the control plane's configuration{since}, and keeps the previous one: `tidegate edges` says why"
            ));
        }
    }
    problems
}

fn since(unix_seconds: Option<u64>) -> String {
    unix_seconds.map(|since| format!(" since {}", moment(since))).unwrap_or_default()
}

/// Why a provider rejects a credential, in words.
pub(super) fn rejection(reason: &str) -> &str {
    match reason {
        "credit_exhausted" => "no credit is left, or its spending limit is reached",
        "unauthorized" => "it is wrong, expired or revoked",
        "account_disabled" => "the account is closed or suspended",
        "key_leaked" => "it was leaked and is revoked",
        "wrong_region" => "the provider does not serve this region",
        other => other,
    }
}

/// What is done about a field that an endpoint rejects.
pub(super) fn avoided(left_out: bool) -> &'static str {
    if left_out { "it is left out" } else { "such requests go elsewhere" }
}

/// Seconds of silence after which the control plane counts as away: edges hear from it every few seconds.
const QUIET: u64 = 15;

#[cfg(test)]
mod tests {
    use serde::Deserialize;
    use serde_json::Value;

    use super::*;

    fn read(status: &Value) -> EdgeStatus {
        EdgeStatus::deserialize(status).unwrap()
    }

    #[test]
    fn what_is_wrong_is_said_with_what_it_means() {
        let edge = |answers: bool, failing: &[&str], age: Value| {
            let response = json!({
                "version": "0.1.0", "region": "eu", "revision": 7, "unready": [], "requests": 1,
                "counters": { "store": "redis", "answers": answers, "settlements_waiting": 12 },
                "ledger": { "journal": true, "failing": failing }, "control_plane": age,
            });
            super::lines(&read(&response))
        };
        let well = "  healthy: region eu, version 0.1.0, revision 7, 1 request in flight, limits counted in Redis";
        assert_eq!(edge(true, &[], Value::Null), [well]);
        assert_eq!(edge(true, &[], json!({ "confirmed_seconds_ago": 3 })), [well]);
        let mut rejected = json!({
            "version": "0.1.0", "region": "eu", "revision": 7, "unready": [], "requests": 0,
            "counters": { "store": "memory", "answers": true, "settlements_waiting": 0 }, "ledger": { "journal": true, "failing": [] },
        });
        assert!(super::problems(&read(&rejected)).is_empty());
        rejected["credentials_out"] = json!([{ "provider": "acme", "credential": "old", "reason": "key_leaked", "again_in_seconds": 90 }]);
        let lines = super::lines(&read(&rejected));
        assert!(lines[1].contains("acme rejects the credential `old`: it was leaked") && lines[1].contains("90 s"), "{lines:?}");
        rejected["credentials_out"][0]["exchange_error"] = "it responds with 503".into();
        assert!(super::problems(&read(&rejected))[0].starts_with("there is no token for acme: it responds with 503;"));
        rejected["files_failing_since"] = 1.into();
        assert!(super::problems(&read(&rejected))[0].contains("file store"));
        rejected["counters"] = json!({ "store": "redis", "answers": false, "refusal": "NOREPLICAS Not enough good replicas" });
        assert!(super::problems(&read(&rejected))[0].starts_with("the quota store refuses writes (NOREPLICAS Not enough good replicas):"));
        let mut differs = json!({
            "version": "0.1.0", "region": "eu", "revision": 7, "unready": [], "requests": 1,
            "file": { "refused": "tidegate.yaml:3:1: unknown key `regoin`", "restart": ["listeners", "quota"] },
            "counters": { "store": "memory", "answers": true, "settlements_waiting": 0 },
            "ledger": { "journal": true, "failing": [] }, "control_plane": null,
        });
        let lines = super::lines(&read(&differs));
        assert!(
            lines[1].ends_with("stays in use: tidegate.yaml:3:1: unknown key `regoin`") && lines[2].contains("changes of listeners, quota"),
            "{lines:?}"
        );
        differs["file"] = json!({ "refused": null, "restart": [] });
        assert_eq!(super::problems(&read(&differs)), [""; 0]);
        let ill = edge(false, &["region"], json!({ "confirmed_seconds_ago": 90 }));
        let learnt = json!({
            "version": "0.1.0", "region": "eu", "revision": 7, "unready": [], "requests": 0,
            "counters": { "store": "redis", "answers": true, "settlements_waiting": 0 }, "ledger": { "journal": true, "failing": [] },
            "refusals": [{ "endpoint": "a/b@groq", "field": "store", "left_out": true, "seconds_left": 80_000 }],
        });
        let lines = super::lines(&read(&learnt));
        assert_eq!(lines[1], "  a/b@groq rejects `store`: it is left out for another 23 h (docs/reference/models.md)");
        assert_eq!(ill.len(), 4, "{ill:?}");
        assert!(ill[0].starts_with("  unhealthy:") && ill[1].contains("12 settlements wait") && ill[3].contains("90 s ago"), "{ill:?}");
    }
}

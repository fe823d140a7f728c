//! `tidegate requests`: searches the list of single requests.

use std::net::IpAddr;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use clap::builder::PossibleValuesParser;
use tidegate_admin::read::{RequestList, RequestOutcome, RequestSort, RequestSummary};
use tidegate_console::format;
use tidegate_ledger::UnixMillis;
use tidegate_spec::value::unix_seconds;

use crate::admin_client::{AdminClient, ControlPlane, encode};
use crate::output::{Output, or_dash, table};

/// `tidegate requests`.
#[derive(Debug, Args)]
#[command(after_help = "\
Lists served, failed and rejected requests of up to 7 days, newest first. `tidegate explain` shows one of them.

Examples:
  tidegate requests --key OfU1XEBqcG
  tidegate requests --person ann@example.org --outcome rejected
  tidegate requests --since 2026-11-15T14:00 --sort duration")]
pub(crate) struct RequestsArgs {
    /// Only requests of the API key with this id.
    #[arg(long, value_name = "ID")]
    key: Option<String>,
    /// Only requests of this person's personal keys and tokens, by e-mail address or id.
    #[arg(long)]
    person: Option<String>,
    /// Only requests of this end user.
    #[arg(long)]
    user: Option<String>,
    /// Only this organisation.
    #[arg(long, alias = "organization")]
    organisation: Option<String>,
    /// Only this workspace.
    #[arg(long, visible_alias = "team")]
    workspace: Option<String>,
    /// Only requests for this model.
    #[arg(long)]
    model: Option<String>,
    /// Only requests with an attempt at the provider with this display name.
    #[arg(long)]
    provider: Option<String>,
    /// Only requests to edges of this region.
    #[arg(long)]
    region: Option<String>,
    /// Only requests that ended like this.
    #[arg(long, value_parser = PossibleValuesParser::new(RequestOutcome::ALL.map(RequestOutcome::as_str)))]
    outcome: Option<String>,
    /// Only requests from this IP address.
    #[arg(long, value_name = "ADDRESS")]
    client_address: Option<IpAddr>,
    /// Only requests that took at least so many milliseconds.
    #[arg(long, value_name = "MS")]
    min_duration_ms: Option<u64>,
    /// First day or minute in UTC, such as 2026-11-15 or 2026-11-15T14:05.
    #[arg(long, alias = "from", value_name = "TIME")]
    since: Option<String>,
    /// Last day or minute. A timestamp such as 2026-11-16T00:00:00Z is the end instead.
    #[arg(long, alias = "to", value_name = "TIME")]
    until: Option<String>,
    /// Also list the gateway's own probes.
    #[arg(long)]
    probes: bool,
    /// What to sort by, the largest first.
    #[arg(long, default_value = "time", value_parser = PossibleValuesParser::new(RequestSort::ALL.map(|(_, name)| name)))]
    sort: String,
    /// List the smallest first.
    #[arg(long)]
    ascending: bool,
    /// Number of requests, at most 1000.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    limit: u64,
    /// Continue a list, with the cursor that it has printed.
    #[arg(long)]
    cursor: Option<String>,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(args: &RequestsArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let path = path(args)?;
    let list = AdminClient::for_reads(&args.plane)?.get::<RequestList>(&path)?;
    if args.plane.json {
        output.line(&list);
        return Ok(ExitCode::SUCCESS);
    }

    let list = list.body;
    if list.requests.is_empty() {
        output.note("No request matches.");
    } else {
        let head = ["request", "time", "outcome", "model", "provider", "key", "team", "client", "took", "charged"];
        output.line(table(&head, list.requests.iter().map(row)));
    }
    output.note(format::coverage(&list));
    if !list.missing.is_empty() {
        output.note(format!("warning: no response from {}, so some requests may be missing", list.missing.join(", ")));
    }
    if let Some(cursor) = &list.next_cursor {
        output.note(format!("For more, add `--cursor {}`.", tidegate_config::visible(cursor)));
    }
    Ok(ExitCode::SUCCESS)
}

fn path(args: &RequestsArgs) -> anyhow::Result<String> {
    let since_ms = args.since.as_deref().map(period).transpose()?.map(|(start, _)| start);
    let until_ms = args.until.as_deref().map(period).transpose()?.map(|(start, length)| start + length);
    let parameters = [
        ("key", args.key.clone()),
        ("person", args.person.clone()),
        ("user", args.user.clone()),
        ("organisation", args.organisation.clone()),
        ("workspace", args.workspace.clone()),
        ("model", args.model.clone()),
        ("provider", args.provider.clone()),
        ("region", args.region.clone()),
        ("outcome", args.outcome.clone()),
        ("client_address", args.client_address.map(|address| address.to_string())),
        ("min_duration_ms", args.min_duration_ms.map(|millis| millis.to_string())),
        ("since_ms", since_ms.map(|millis| millis.to_string())),
        ("until_ms", until_ms.map(|millis| millis.to_string())),
        ("cursor", args.cursor.clone()),
    ];
    let order = if args.ascending { "asc" } else { "desc" };
    let mut path = format!("/requests?sort={}&order={order}&limit={}&probes={}", args.sort, args.limit, args.probes);
    for (name, value) in parameters {
        if let Some(value) = value {
            path.push_str(&format!("&{name}={}", encode(&value)));
        }
    }
    Ok(path)
}

/// The start and the length of a day, a minute or a moment, in milliseconds.
fn period(text: &str) -> anyhow::Result<(u64, u64)> {
    let day = UnixMillis::parse_date(text).map(|start| (start.0, 86_400_000));
    let found = day.or_else(|| UnixMillis::parse(&format!("{text}:00Z")).map(|start| (start.0, 60_000)));
    let found = found.or_else(|| unix_seconds(text).map(|seconds| (seconds * 1_000, 0)));
    found.with_context(|| format!("`{text}` is not a time such as 2026-11-15 or 2026-11-15T14:05"))
}

fn row(request: &RequestSummary) -> Vec<String> {
    let text = |text: &str| or_dash((!text.is_empty()).then_some(text));
    vec![
        request.id.clone(),
        format!("{} {}", format::date(request.created_ms), format::clock(request.created_ms)),
        match &request.error_type {
            Some(error_type) if *error_type != request.ending => format!("{}: {error_type}", request.ending),
            Some(_) | None => request.ending.clone(),
        },
        text(&request.model),
        text(&request.providers.join(", ")),
        text(&request.key),
        or_dash(request.workspace.as_ref()),
        or_dash(request.client_address),
        or_dash(request.duration_ms.map(|millis| format::latency(millis as f64))),
        format::dollars(request.charged_usd.parse().unwrap_or_default()),
    ]
}

//! `tidegate whoami`: what the gateway knows of the caller. It needs no role.

use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use http::Method;
use serde::Deserialize;
use tidegate_admin::words::list;
use tidegate_config::visible;
use tidegate_console::format;
use tidegate_ledger::UnixMillis;
use tidegate_runtime::http_client::ClientLimits;

use super::api_client::{ApiArgs, ApiClient};
use crate::output::{Output, moment, or_dash, table};

/// `tidegate whoami`.
#[derive(Debug, Args)]
#[command(after_help = "\
Uses the API key in TIDEGATE_KEY, or else the token of `tidegate login`.

Example:
  tidegate whoami --url https://llm.example.org/v1")]
pub(crate) struct WhoamiArgs {
    #[command(flatten)]
    api: ApiArgs,
    /// Print the raw JSON response.
    #[arg(long)]
    json: bool,
}

#[derive(Deserialize)]
struct Response {
    data: Key,
}

/// `GET /key`. Amounts are US dollars.
#[derive(Deserialize)]
struct Key {
    name: String,
    organization_id: Option<String>,
    workspace_id: Option<String>,
    expires_at: Option<String>,
    usage_daily: f64,
    usage_monthly: f64,
    allowed_models: Vec<String>,
    tidegate: Details,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Details {
    person: Option<String>,
    budget_contact: Option<String>,
    restricts_models: bool,
    limits: Option<Vec<LimitUse>>,
    last_rejection: Option<Rejection>,
    /// Absent at a gateway that does not look for it.
    last_rejection_unknown: Option<bool>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct LimitUse {
    scope: String,
    dimension: String,
    model: Option<String>,
    provider: Option<String>,
    limit: f64,
    used: f64,
    remaining: f64,
    resets_at: Option<String>,
    shadow: bool,
    of_person: bool,
    per_user: bool,
    prepaid: bool,
}

#[derive(Deserialize)]
struct Rejection {
    id: String,
    created_at: String,
    model: String,
    status: Option<u16>,
    message: String,
}

pub(super) fn run(args: &WhoamiArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = ApiClient::new(&args.api, LIMITS, output)?;
    let response = client.send::<Response>(Method::GET, "/key?last_rejection=true", Bytes::new())?;
    if args.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }

    let key = response.body.data;
    for (label, value) in facts(&key, &client.url) {
        output.line(format_args!("{label:<16}{}", visible(&value)));
    }
    match key.tidegate.limits.as_deref() {
        None => output.line("\nThe limits cannot be read at the moment."),
        Some([]) => output.line("\nNo limit applies."),
        Some(limits) => {
            // A shadow limit rejects nobody.
            let rows = limits.iter().filter(|limit| !limit.shadow).map(|limit| row(limit, &key));
            output.line(format_args!("\n{}", table(&["limit", "of", "amount", "used", "left", "resets"], rows)));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn facts(key: &Key, url: &str) -> Vec<(&'static str, String)> {
    let details = &key.tidegate;
    let mut facts = vec![("Gateway", url.to_owned())];
    facts.extend(details.person.clone().map(|person| ("Person", person)));
    if !is_token(key) {
        let expiry = key.expires_at.as_deref().map(|at| format!(", expires {}", time(at))).unwrap_or_default();
        facts.push(("API key", format!("{}{expiry}", key.name)));
    }
    let team: Vec<&str> = [&key.organization_id, &key.workspace_id].into_iter().flatten().map(String::as_str).collect();
    facts.push(("Team", if team.is_empty() { "none".to_owned() } else { team.join(" / ") }));
    let with = if is_token(key) { "sign-in tokens" } else { "this key" };
    let [today, month] = [key.usage_daily, key.usage_monthly].map(format::dollars);
    facts.push(("Spend", format!("{today} today and {month} this month (UTC), with {with}")));
    let models = match (details.restricts_models, key.allowed_models.is_empty()) {
        (false, _) => "all".to_owned(),
        (true, true) => "none".to_owned(),
        (true, false) => list(&key.allowed_models, MOST_MODELS),
    };
    facts.push(("Models", models));
    facts.extend(details.budget_contact.clone().map(|contact| ("Contact", contact)));
    match (&details.last_rejection, details.last_rejection_unknown) {
        (Some(Rejection { id, created_at, model, status, message }), _) => {
            let model = if model.is_empty() { String::new() } else { format!(" for {model}") };
            facts.push(("Last rejection", format!("{}, status {}{model} ({id})", time(created_at), or_dash(*status))));
            facts.push(("", message.clone()));
        }
        (None, Some(false)) => facts.push(("Last rejection", "none".to_owned())),
        (None, Some(true) | None) => facts.push(("Last rejection", "unknown: the gateway cannot search its requests".to_owned())),
    }
    facts
}

fn row(limit: &LimitUse, key: &Key) -> Vec<String> {
    let mut name = if limit.prepaid { "credits".to_owned() } else { limit.dimension.replace("spend_", "budget, ").replace('_', " ") };
    for (word, only) in [("for", &limit.model), ("at", &limit.provider)] {
        name.extend(only.as_ref().map(|only| format!(" {word} {only}")));
    }
    let is_own = limit.per_user || limit.of_person || (limit.scope == "key" && is_token(key));
    let owner = match limit.scope.as_str() {
        _ if is_own && key.tidegate.person.is_some() => "you",
        _ if is_own => "this key",
        "workspace" => "the workspace",
        "organisation" => "the organization",
        _ => "this key",
    };
    let amount = |value: f64| if limit.dimension.starts_with("spend") { format::dollars(value) } else { format::grouped(value as u64) };
    vec![
        name,
        owner.to_owned(),
        amount(limit.limit),
        amount(limit.used),
        amount(limit.remaining),
        or_dash(limit.resets_at.as_deref().map(time)),
    ]
}

fn is_token(key: &Key) -> bool {
    key.tidegate.person.is_some() && key.name.starts_with(tidegate_identity::PersonId::USAGE_PREFIX)
}

/// To the nearest second, because the time of a reset is that of the response plus a duration.
fn time(text: &str) -> String {
    UnixMillis::parse(text).map_or_else(|| text.to_owned(), |at| moment((at.0 + 500) / 1_000))
}

const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(30), max_response_bytes: 16 << 20 };
/// `--json` has all.
const MOST_MODELS: usize = 50;

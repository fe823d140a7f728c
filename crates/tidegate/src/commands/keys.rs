//! `tidegate keys …`: manages the API keys that the control plane stores.

mod import;

use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand, ValueHint};
use http::Method;
use serde_json::{Value, json};
use tidegate_runtime::text_file;

use crate::admin_client::{AdminClient, ControlPlane, Reason, encode};
use crate::key::KeyEnvName;
use crate::needs::Needs;
use crate::output::{Output, moment, table};

/// `tidegate keys …`. For keys of a file see `tidegate key`.
#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Create an API key. It is printed once, to standard output.
    Create(CreateArgs),
    /// Create the keys that `tidegate import` wrote into a file. Keys that exist are not changed.
    Import {
        /// Configuration file. Apply it first, so that the keys' organizations and workspaces exist.
        #[arg(value_name = "FILE", value_hint = ValueHint::FilePath)]
        file: std::path::PathBuf,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// List keys.
    List {
        /// Only keys of this workspace.
        #[arg(long)]
        workspace: Option<String>,
        /// Maximum number of keys to list.
        #[arg(long, default_value_t = 1_000)]
        limit: u32,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show a key.
    Show {
        /// Key ID: the 10 characters after `tg_live_`.
        id: String,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Rotate a key's secret. The old secret stays valid during an overlap period.
    Rotate {
        /// Key ID.
        id: String,
        /// Hours that the old secret stays valid; 0 invalidates it immediately.
        #[arg(long, default_value_t = 24)]
        overlap_hours: u64,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Revoke a key permanently.
    Revoke {
        /// Key ID.
        id: String,
        /// Wait until every live edge has confirmed, or list those that have not.
        #[arg(long)]
        wait: bool,
        /// Also abort the key's in-flight responses.
        #[arg(long)]
        kill_streams: bool,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Disable a key without deleting it.
    Disable {
        /// Key ID.
        id: String,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Enable a disabled key.
    Enable {
        /// Key ID.
        id: String,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
}

/// `tidegate keys create`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tidegate keys create --name search
  tidegate keys create --name search --workspace dev --organisation acme --policy policy.json
  tidegate keys create --name deploy --management")]
pub(crate) struct CreateArgs {
    /// Name in logs and bills.
    #[arg(long)]
    name: String,
    /// Organization that owns the key, from `organisations`.
    #[arg(long, alias = "organization")]
    organisation: Option<String>,
    /// Workspace of the key, from `workspaces`.
    #[arg(long)]
    workspace: Option<String>,
    /// Environment of the key, shown in its prefix.
    #[arg(long, value_enum, default_value = "live")]
    env: KeyEnvName,
    /// Create a management key, which manages keys and cannot call models.
    #[arg(long)]
    management: bool,
    /// Create a personal key of this person, who must have signed in to the console. See `tidegate people list`.
    #[arg(long, conflicts_with = "management")]
    person: Option<String>,
    /// Days until it expires.
    #[arg(long, value_name = "DAYS")]
    expires_in_days: Option<u64>,
    /// JSON file with the key's policy: `allowed_models`, `limits`, `preferences`, `mode`, `hedge`, `raw_errors`, `deny_premium_tiers`,
    /// `deny_paid_tools`, `on_store_down`, `store_content`, `grace`.
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    policy: Option<std::path::PathBuf>,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn run(command: &KeysCommand, output: &mut Output) -> anyhow::Result<ExitCode> {
    match command {
        KeysCommand::Create(args) => create(args, output),
        KeysCommand::Import { file, reason, plane } => import::run(file, reason, plane, output),
        KeysCommand::List { workspace, limit, plane } => list(workspace.as_deref(), *limit, plane, output),
        KeysCommand::Show { id, plane } => {
            let response = AdminClient::new(plane)?.get(&path(id, ""))?;
            output.line(serde_json::to_string_pretty(&response)?);
            Ok(ExitCode::SUCCESS)
        }
        KeysCommand::Rotate { id, overlap_hours, reason, plane } => {
            let body = json!({ "overlap_seconds": overlap_hours.saturating_mul(3_600), "reason": reason.or("tidegate keys rotate") });
            let response = post(plane, &path(id, "/rotate"), &body)?;
            let until = response["previous_until"].as_u64().filter(|until| *until > 0);
            let ends = until.map_or_else(|| "ended at once".to_owned(), |until| format!("holds until {}", moment(until)));
            shown_once(&response, plane, output, &format!("The old secret {ends}."))
        }
        KeysCommand::Revoke { id, wait, kill_streams, reason, plane } => {
            let body = json!({ "kill_streams": kill_streams, "reason": reason.or("tidegate keys revoke") });
            let response = post(plane, &path(id, if *wait { "/revoke?wait=all" } else { "/revoke" }), &body)?;
            Ok(report_revocation(&format!("key {id} is revoked"), &response, plane, output))
        }
        KeysCommand::Disable { id, reason, plane } => switch(id, "disable", reason, plane, output),
        KeysCommand::Enable { id, reason, plane } => switch(id, "enable", reason, plane, output),
    }
}

fn create(args: &CreateArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let policy: Option<Value> = match &args.policy {
        Some(path) => {
            let text = text_file::read(path).with_context(|| format!("read {}", path.display()))?;
            Some(serde_json::from_str(&text).with_context(|| format!("{} is not JSON", path.display()))?)
        }
        None => None,
    };
    let now = tidegate_runtime::Clock::start().unix_seconds();
    let mut body = json!({
        "name": args.name,
        "organisation": args.organisation.clone().unwrap_or_default(),
        "workspace": args.workspace.clone().unwrap_or_default(),
        "env": tidegate_runtime::api_key::KeyEnv::from(args.env).as_str(),
        "role": if args.management { "management" } else { "inference" },
        "expires_at": args.expires_in_days.map(|days| now.saturating_add(days.saturating_mul(86_400))),
        "policy": policy,
        "reason": args.reason.or(format!("tidegate keys create --name {}", args.name)),
    });
    // Control nodes before 0.3.0 reject the field.
    if let Some(person) = &args.person {
        body["person"] = person.as_str().into();
    }
    let response = post(&args.plane, "/keys", &body)?;
    Needs::of_policy(&body["policy"]).warn(&AdminClient::new(&args.plane)?, output);
    warn(&response, output);
    let id = response["id"].as_str().unwrap_or_default();
    shown_once(&response, &args.plane, output, &format!("Its id is {id}."))
}

fn warn(response: &Value, output: &mut Output) {
    for warning in response["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        output.note(format!("warning: {}", tidegate_config::visible(warning)));
    }
}

/// The key goes to standard output, everything else to standard error, so that it can be piped into a secret store.
fn shown_once(response: &Value, plane: &ControlPlane, output: &mut Output, note: &str) -> anyhow::Result<ExitCode> {
    if plane.json {
        output.line(response);
        return Ok(ExitCode::SUCCESS);
    }
    output.note("This is the only time the key is shown:");
    output.line(response["key"].as_str().context("the response contains no key")?);
    output.note(note);
    Ok(ExitCode::SUCCESS)
}

fn list(workspace: Option<&str>, limit: u32, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let narrowed = workspace.map(|workspace| format!("&workspace={}", encode(workspace))).unwrap_or_default();
    let response = AdminClient::new(plane)?.get(&format!("/keys?limit={limit}{narrowed}"))?;
    if plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    let rows = response["keys"].as_array().into_iter().flatten().map(|key| {
        let text = |field: &str| key[field].as_str().unwrap_or("-").to_owned();
        let state = match key["disabled"].as_bool() {
            Some(true) => "disabled",
            _ => "enabled",
        };
        let secrets = key["secrets"].as_array().map_or(0, Vec::len);
        let expires = key["expires_at"].as_u64().map_or_else(|| "never".to_owned(), moment);
        vec![
            text("id"),
            text("name"),
            text("organisation"),
            text("workspace"),
            text("role"),
            state.to_owned(),
            secrets.to_string(),
            expires,
        ]
    });
    output.text(table(&["ID", "NAME", "ORGANISATION", "WORKSPACE", "ROLE", "STATE", "SECRETS", "EXPIRES"], rows));
    if response["more"] == true {
        output.note(format_args!("more than {limit} keys: raise `--limit`"));
    }
    Ok(ExitCode::SUCCESS)
}

/// Prints what was `done`, and the edges that have not confirmed it. Those make it a failure.
pub(super) fn report_revocation(done: &str, response: &Value, plane: &ControlPlane, output: &mut Output) -> ExitCode {
    let empty = |key: &str| response[key].as_array().is_none_or(Vec::is_empty);
    let all = empty("missing") && empty("lost") && empty("unreachable_nodes") && empty("unconfirmed_regions");
    if plane.json {
        output.line(response);
    } else if !response["confirmed"].is_null() {
        output.line(format_args!("{done} (revision {}), {} edges have confirmed", response["revision"], response["confirmed"]));
        for edge in response["missing"].as_array().into_iter().flatten() {
            let text = |key: &str| edge[key].as_str().unwrap_or("-");
            output.note(format_args!("edge {} in {} has not", text("edge"), text("region")));
        }
        for edge in response["lost"].as_array().into_iter().flatten() {
            let text = |key: &str| edge[key].as_str().unwrap_or("-");
            let seconds = edge["silent_ms"].as_u64().unwrap_or_default() / 1_000;
            output.note(format_args!(
                "edge {} in {} has not: it is cut off since {seconds} s, and accepts the key until it is back or the key's grace ends",
                text("edge"),
                text("region")
            ));
        }
        for node in response["unreachable_nodes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            output.note(format_args!("control node {node} did not report its edges"));
        }
        for region in response["unconfirmed_regions"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            output.note(format_args!(
                "no edge of region {region} has confirmed. If it is gone, run `tidegate control remove-region {region}`"
            ));
        }
    } else {
        output.line(format_args!("{done} (revision {})", response["revision"]));
    }
    if all { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn switch(id: &str, what: &str, reason: &Reason, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let response = post(plane, &path(id, &format!("/{what}")), &json!({ "reason": reason.or(format!("tidegate keys {what}")) }))?;
    if plane.json {
        output.line(&response);
    } else {
        output.line(format_args!("key {id} is {what}d (revision {})", response["revision"]));
    }
    Ok(ExitCode::SUCCESS)
}

fn path(id: &str, below: &str) -> String {
    format!("/keys/{}{below}", encode(id))
}

fn post(plane: &ControlPlane, path: &str, body: &Value) -> anyhow::Result<Value> {
    AdminClient::new(plane)?.send_json(Method::POST, path, body)
}

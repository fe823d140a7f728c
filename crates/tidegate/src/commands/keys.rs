//! `tidegate keys …`: manages the API keys that the control plane stores.

mod edit;
mod import;

use std::process::ExitCode;

use anyhow::Context;
use clap::{Args, Subcommand, ValueHint};
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tidegate_admin::api::requests::{Env, NewKey, OnlyReason, Revoke, Role, Rotate};
use tidegate_admin::api::{Confirmation, IssuedKey, KeyBlocked, KeyList, KeySpec, KeyView, Received, RotatedKey, Unconfirmed, Written};
use tidegate_admin::words;
use tidegate_ledger::UnixMillis;
use tidegate_runtime::client_address::AddressRange;
use tidegate_runtime::{api_key, text_file};

use crate::admin_client::{AdminClient, ControlPlane, Reason, encode, if_found};
use crate::key::KeyEnvName;
use crate::needs::Needs;
use crate::output::{Output, moment, or_dash, table};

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
        #[arg(long, visible_alias = "team")]
        workspace: Option<String>,
        /// Maximum number of keys to list.
        #[arg(long, default_value_t = 1_000)]
        limit: u32,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Show a key.
    Show {
        /// Key name, or ID: the 10 characters after `tg_live_`.
        #[arg(value_parser = without_secret)]
        id: String,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Change the name, the expiry or the allowed addresses of a key.
    Edit(edit::EditArgs),
    /// Rotate a key's secret. The old secret stays valid during an overlap period.
    Rotate {
        /// Key ID or name.
        #[arg(value_parser = without_secret)]
        id: String,
        /// Hours that the old secret stays valid; 0 invalidates it immediately.
        #[arg(long, default_value_t = 24)]
        overlap_hours: u64,
        #[command(flatten)]
        expiry: edit::Expiry,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Revoke a key permanently.
    Revoke {
        /// Key ID or name.
        #[arg(value_parser = without_secret)]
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
        /// Key ID or name.
        #[arg(value_parser = without_secret)]
        id: String,
        #[command(flatten)]
        reason: Reason,
        #[command(flatten)]
        plane: ControlPlane,
    },
    /// Enable a disabled key.
    Enable {
        /// Key ID or name.
        #[arg(value_parser = without_secret)]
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
  tidegate keys create --name deploy --management --organisation acme")]
pub(crate) struct CreateArgs {
    /// Name in logs and bills.
    #[arg(long)]
    name: String,
    /// Organization that owns the key, or `none`. Default: that of the workspace, or else the only one.
    #[arg(long, alias = "organization")]
    organisation: Option<String>,
    /// Workspace of the key, from `workspaces`.
    #[arg(long, visible_alias = "team")]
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
    /// Days until it expires. Default: never, or after `defaults.max_key_lifetime`.
    #[arg(long, value_name = "DAYS")]
    expires_in_days: Option<u64>,
    /// IP addresses or CIDR ranges from which it may be used, separated by commas.
    #[arg(long, value_name = "RANGES", value_delimiter = ',')]
    allowed_addresses: Vec<AddressRange>,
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
        KeysCommand::Edit(args) => edit::run(args, output),
        KeysCommand::Import { file, reason, plane } => import::run(file, reason, plane, output),
        KeysCommand::List { workspace, limit, plane } => list(workspace.as_deref(), *limit, plane, output),
        KeysCommand::Show { id, plane } => {
            let response = with_last_use::<KeyView>(plane, &path(plane, id, "?")?)?;
            output.line(serde_json::to_string_pretty(&response)?);
            Ok(ExitCode::SUCCESS)
        }
        KeysCommand::Rotate { id, overlap_hours, expiry, reason, plane } => {
            let overlap_seconds = Some(overlap_hours.saturating_mul(3_600));
            let body = Rotate { overlap_seconds, expires_at: expiry.at(), reason: reason.or("tidegate keys rotate"), ..Rotate::default() };
            let response = post::<RotatedKey>(plane, &path(plane, id, "/rotate")?, &body)?;
            let until = Some(response.previous_until).filter(|until| *until > 0);
            let ends = until.map_or_else(|| "ended at once".to_owned(), |until| format!("holds until {}", moment(until)));
            shown_once(&response.issued, &response.json, plane, output, &format!("The old secret {ends}."))
        }
        KeysCommand::Revoke { id, wait, kill_streams, reason, plane } => {
            let body = Revoke { kill_streams: *kill_streams, reason: reason.or("tidegate keys revoke") };
            let response = post::<KeyBlocked>(plane, &path(plane, id, if *wait { "/revoke?wait=all" } else { "/revoke" })?, &body)?;
            Ok(report_revocation(&format!("key {id} is revoked"), &response, &response.json, plane, output))
        }
        KeysCommand::Disable { id, reason, plane } => switch(id, "disable", reason, plane, output),
        KeysCommand::Enable { id, reason, plane } => switch(id, "enable", reason, plane, output),
    }
}

fn create(args: &CreateArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let mut policy: Option<Value> = match &args.policy {
        Some(path) => {
            let text = text_file::read(path).with_context(|| format!("read {}", path.display()))?;
            let policy: Value = serde_json::from_str(&text).with_context(|| format!("{} is not JSON", path.display()))?;
            anyhow::ensure!(
                !policy.is_null(),
                "{} is `null`, so it restricts nothing: write a policy, or leave out --policy",
                path.display()
            );
            Some(policy)
        }
        None => None,
    };
    if !args.allowed_addresses.is_empty() {
        set_addresses(policy.get_or_insert_default(), &args.allowed_addresses)?;
    }
    let now = tidegate_runtime::Clock::start().unix_seconds();
    let body = NewKey {
        name: args.name.clone(),
        organisation: args.organisation.clone().unwrap_or_default(),
        workspace: args.workspace.clone().unwrap_or_default(),
        env: if args.env == KeyEnvName::Test { Env::Test } else { Env::Live },
        role: if args.management { Role::Management } else { Role::Inference },
        person: args.person.clone(),
        expires_at: args.expires_in_days.map(|days| now.saturating_add(days.saturating_mul(86_400))),
        policy: policy.clone(),
        reason: args.reason.or(format!("tidegate keys create --name {}", args.name)),
        ..NewKey::default()
    };
    let response = post::<IssuedKey>(&args.plane, "/keys", &body)?;
    Needs::of_policy(&policy.unwrap_or_default()).warn(&AdminClient::new(&args.plane)?, output);

    shown_once(&response, &response.json, &args.plane, output, &format!("Its id is {}.", response.id))
}

fn set_addresses(policy: &mut Value, ranges: &[AddressRange]) -> anyhow::Result<()> {
    let is_mapping = |value: &Value| value.is_null() || value.is_object();
    anyhow::ensure!(is_mapping(policy) && is_mapping(&policy["rules"]), "the policy and its `rules` must be JSON objects");
    policy["rules"]["allowed_addresses"] = json!(ranges);
    Ok(())
}

/// The key goes to standard output, everything else to standard error, so that it can be piped into a secret store.
fn shown_once(issued: &IssuedKey, response: &Value, plane: &ControlPlane, output: &mut Output, note: &str) -> anyhow::Result<ExitCode> {
    if plane.json {
        output.line(response);
        return Ok(ExitCode::SUCCESS);
    }
    output.note("This is the only time the key is shown:");
    output.line(issued.key.as_ref().context("the response contains no key")?);
    output.note(note);
    if let Some(at) = issued.expires_at {
        let is_past = at <= tidegate_runtime::Clock::start().unix_seconds();
        let tense = if is_past { "has expired" } else { "expires" };
        output.note(format_args!(
            "The key {tense} at {}. `tidegate keys edit {} --expires-in-days N` changes that.",
            moment(at),
            issued.id
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn list(workspace: Option<&str>, limit: u32, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let narrowed = workspace.map(|workspace| format!("&workspace={}", encode(workspace))).unwrap_or_default();
    let response = with_last_use::<KeyList>(plane, &format!("/keys?limit={limit}{narrowed}&"))?;
    if plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    let rows = response.keys.iter().map(|view| {
        let KeySpec { id, name, organisation, workspace, role, disabled, secrets, expires_at, .. } = view.key.clone();
        let state = if disabled { "disabled" } else { "enabled" };
        let expires = expires_at.map_or_else(|| "never".to_owned(), moment);
        let used = view.last_used.map(|used| if used.exact { moment(used.at) } else { UnixMillis(used.at * 1_000).date().to_string() });
        vec![id, name, or_dash(organisation), or_dash(workspace), role, state.to_owned(), secrets.len().to_string(), expires, or_dash(used)]
    });
    output.text(table(&["ID", "NAME", "ORGANISATION", "WORKSPACE", "ROLE", "STATE", "SECRETS", "EXPIRES", "LAST USED"], rows));
    if response.more {
        output.note(format_args!("more than {limit} keys: raise `--limit`"));
    }
    Ok(ExitCode::SUCCESS)
}

/// `path` ends with `?` or `&`. Keys are listed also while the usage totals cannot be read.
fn with_last_use<T: DeserializeOwned>(plane: &ControlPlane, path: &str) -> anyhow::Result<Received<T>> {
    let at_once = AdminClient::new(&ControlPlane { timeout: 0, ..plane.clone() });
    at_once
        .and_then(|client| client.get(&format!("{path}last_used=true")))
        .or_else(|_| AdminClient::new(plane)?.get(path.trim_end_matches(['?', '&'])))
}

/// Prints what was `done`, and the edges that have not confirmed it. Those make it a failure.
pub(super) fn report_revocation(done: &str, blocked: &KeyBlocked, response: &Value, plane: &ControlPlane, output: &mut Output) -> ExitCode {
    let revision = blocked.written.revision;
    if plane.json {
        output.line(response);
    } else if let Some(Confirmation { confirmed, missing, lost, unreachable_nodes, unconfirmed_regions }) = &blocked.confirmation {
        output.line(format_args!("{done} (revision {revision}), {confirmed} edges have confirmed"));
        for Unconfirmed { edge, region, .. } in missing {
            output.note(format_args!("edge {edge} in {region} has not"));
        }
        for Unconfirmed { edge, region, silent_ms, .. } in lost {
            output.note(format_args!(
                "edge {edge} in {region} has not: it is cut off since {} s, and accepts the key until it is back or the key's grace ends",
                silent_ms / 1_000
            ));
        }
        for node in unreachable_nodes {
            output.note(format_args!("control node {node} did not report its edges"));
        }
        for region in unconfirmed_regions {
            output.note(format_args!(
                "no edge of region {region} has confirmed. If it is gone, run `tidegate control remove-region {region}`"
            ));
        }
    } else {
        output.line(format_args!("{done} (revision {revision})"));
    }
    if blocked.confirmation.as_ref().is_none_or(Confirmation::is_complete) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn switch(id: &str, what: &str, reason: &Reason, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    let response =
        post::<Written>(plane, &path(plane, id, &format!("/{what}"))?, &OnlyReason { reason: reason.or(format!("tidegate keys {what}")) })?;
    if plane.json {
        output.line(&response);
    } else {
        output.line(format_args!("key {id} is {what}d (revision {})", response.revision));
    }
    Ok(ExitCode::SUCCESS)
}

/// A whole API key stands for its ID, so that its secret reaches no message or log.
fn without_secret(text: &str) -> Result<String, &'static str> {
    if text.is_empty() {
        return Err("give the ID or the name of an API key");
    }
    Ok(api_key::public_id(text).unwrap_or(text).to_owned())
}

/// An ID wins over a name. What is neither goes to the control node, which knows whether it was revoked.
fn path(plane: &ControlPlane, id_or_name: &str, below: &str) -> anyhow::Result<String> {
    let client = AdminClient::new(plane)?;
    let mut named = Vec::new();
    let mut after = if_found(client.get::<KeyView>(&format!("/keys/{}", encode(id_or_name))))?.is_none().then(String::new);
    while let Some(last) = after {
        let KeyList { keys, more, .. } = client.get(&format!("/keys?limit=10000&after={}", encode(&last)))?.body;
        after = keys.last().filter(|_| more).map(|view| view.key.id.clone());
        named.extend(keys.into_iter().filter(|view| view.key.name == id_or_name).map(|view| view.key.id));
    }
    anyhow::ensure!(named.len() < 2, "{} keys have the name `{id_or_name}`: use one of the IDs {}", named.len(), words::list(&named, 10));
    Ok(format!("/keys/{}{below}", encode(named.first().map_or(id_or_name, String::as_str))))
}

fn post<T: DeserializeOwned>(plane: &ControlPlane, path: &str, body: &(impl Serialize + Default)) -> anyhow::Result<Received<T>> {
    AdminClient::new(plane)?.send_json(Method::POST, path, body)
}

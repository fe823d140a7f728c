//! `tidegate apply` and related commands, which show and change the current configuration and its history.

pub(super) mod ownership;
pub(super) mod rejections;
mod shipped;
mod values;

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::{Args, ValueHint};
use http::Method;
use secrecy::ExposeSecret;
use serde_json::{Value, json};
use tidegate_config::Environment;
use tidegate_config::resources::{self, ResourceFile};
use tidegate_config::{server, visible};
use tidegate_proto::FeatureLevel;
use tidegate_runtime::Clock;

use super::{BAD_CONFIG, show_problems};
use crate::admin_client::{AdminClient, ControlPlane, Reason, Rejected, encode, problem_line};
use crate::needs::Needs;
use crate::output::{Output, moment, table};

/// `tidegate apply`.
#[derive(Debug, Args)]
#[command(after_help = "\
Shows the plan first. Resources that are not in the file are kept unless `--prune` is given. All changes are applied atomically, as one
revision. Changes that can disrupt traffic roll out in stages: one canary edge per region, then 10% of edges, then all. `--immediate`
skips the stages.

A file manages the fields that it sets. What was made in the console or through the API stays, also with `--prune`. If the file has
another value for such a field, nothing is applied unless `--force-conflicts` is given.

Secrets that the file references (`env:`, `file:`) are read locally. The control node encrypts them before replication.

Examples:
  tidegate apply -f mesh.yaml
  tidegate apply -f mesh.yaml --dry-run
  tidegate apply -f mesh.yaml --prune --yes --reason 'retire the old models'")]
pub(crate) struct ApplyArgs {
    /// Configuration file to apply.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Show the plan without applying it.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Delete resources that are not in the file. Those of other managers, and teams that have API keys, are kept unless `--delete` names them.
    #[arg(long)]
    prune: bool,
    /// Delete a resource, such as `workspace/search`. Repeatable. Its keys are rejected from then on.
    #[arg(long, value_name = "KIND/NAME")]
    delete: Vec<String>,
    /// Apply to all edges immediately, without a staged rollout.
    #[arg(long)]
    immediate: bool,
    /// Apply only if this is still the current revision.
    #[arg(long, value_name = "REVISION")]
    expect: Option<u64>,
    /// Take over the fields that the console, the API or another manager has set to other values.
    #[arg(long)]
    force_conflicts: bool,
    #[command(flatten)]
    manager: Manager,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

/// `tidegate diff`.
#[derive(Debug, Args)]
#[command(after_help = "\
Exit codes: 0 no differences, 1 differences, 2 invalid file.

Example:
  tidegate diff -f mesh.yaml")]
pub(crate) struct DiffArgs {
    /// Configuration file to compare.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath)]
    file: PathBuf,
    /// Also report resources that are not in the file.
    #[arg(long)]
    prune: bool,
    #[command(flatten)]
    manager: Manager,
    #[command(flatten)]
    plane: ControlPlane,
}

/// In whose name a file is applied.
#[derive(Debug, Args)]
struct Manager {
    /// Name of the file's field manager. Files with different managers do not overwrite or prune each other's resources. Default: `file`.
    #[arg(long = "manager", value_name = "NAME")]
    name: Option<String>,
}

impl Manager {
    /// Names the manager in a request. Returns the query that names the file. Older nodes reject fields that they do not know.
    fn add_to(&self, body: &mut Value, file: &Path) -> String {
        if let Some(name) = &self.name {
            body["manager"] = name.as_str().into();
        }
        format!("?source={}", encode(&file.strip_prefix(".").unwrap_or(file).to_string_lossy()))
    }
}

/// `tidegate history`.
#[derive(Debug, Args)]
#[command(after_help = "\
The newest 1,000 revisions are kept (or 64 MiB of them, whichever is less).

Examples:
  tidegate history
  tidegate history endpoint acme/one@groq
  tidegate history --revision 812")]
pub(crate) struct HistoryArgs {
    /// Resource kind.
    #[arg(value_name = "KIND", requires = "name")]
    kind: Option<String>,
    /// Resource name.
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Show the changes of one revision.
    #[arg(long, value_name = "REVISION", conflicts_with = "kind")]
    revision: Option<u64>,
    /// Maximum number of entries.
    #[arg(long, default_value_t = 20)]
    limit: u32,
    #[command(flatten)]
    plane: ControlPlane,
}

/// `tidegate rollback`.
#[derive(Debug, Args)]
#[command(after_help = "\
Applies an earlier configuration as a new revision. Keys, credentials and overrides do not change. The rollback reaches all edges
immediately, because that configuration has served before. `--staged` uses a staged rollout instead.

Example:
  tidegate rollback --to 811 --reason 'the new prices were wrong'")]
pub(crate) struct RollbackArgs {
    /// Revision to return to.
    #[arg(long, value_name = "REVISION")]
    to: u64,
    /// Show the plan without applying it.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
    /// Use a staged rollout.
    #[arg(long)]
    staged: bool,
    #[command(flatten)]
    reason: Reason,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn apply(args: &ApplyArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let Some(mut declared) = read(&args.file, output) else { return Ok(ExitCode::from(BAD_CONFIG)) };
    let client = AdminClient::new(&args.plane)?;
    let mut body = change_request(&mut declared, &client, output)?;
    body["prune"] = args.prune.into();
    body["removes"] = args.delete.iter().map(|id| removed(id)).collect::<anyhow::Result<Vec<Value>>>()?.into();
    body["immediate"] = args.immediate.into();
    body["reason"] = args.reason.or(format!("tidegate apply -f {}", args.file.display())).into();
    if let Some(expect) = args.expect {
        body["expected_revision"] = expect.into();
    }
    if args.force_conflicts {
        body["force_conflicts"] = true.into();
    }
    let query = args.manager.add_to(&mut body, &args.file);
    let Some(plan) = plan(&declared, &client, &query, &body, output)? else { return Ok(ExitCode::from(BAD_CONFIG)) };
    if !args.plane.json {
        show(&plan, LONGEST, output);
    }
    Needs::of_file(&declared).warn(&client, output);
    replaced_secrets(&plan).for_each(|warning| output.note(format_args!("warning: {warning}")));
    let is_rejected = ownership::has_conflicts(&plan) && !args.force_conflicts;
    if args.dry_run || is_rejected || (nothing(&plan) && !ownership::changes(&plan)) {
        if args.plane.json {
            output.line(&plan);
        }
        rejections::warn(&plan, output);
        return if is_rejected { Err(ownership::rejection(&plan, "`--force-conflicts`")) } else { Ok(ExitCode::SUCCESS) };
    }
    // A change of managers alone does not affect any request.
    if !args.yes && !nothing(&plan) && !confirmed(output)? {
        output.note("nothing was changed");
        return Ok(ExitCode::FAILURE);
    }
    // Only the plan that was shown is applied: on another revision the plan would be different.
    body["expected_revision"] = plan["base_revision"].clone();
    let done = client.send_json(Method::POST, &format!("/apply{query}"), &body)?;
    finish(&done, &client, &args.plane, output)
}

pub(super) fn diff(args: &DiffArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let Some(mut declared) = read(&args.file, output) else { return Ok(ExitCode::from(BAD_CONFIG)) };
    let client = AdminClient::new(&args.plane)?;
    let mut body = change_request(&mut declared, &client, output)?;
    body["prune"] = args.prune.into();
    let query = args.manager.add_to(&mut body, &args.file);
    let Some(plan) = plan(&declared, &client, &query, &body, output)? else { return Ok(ExitCode::from(BAD_CONFIG)) };
    if args.plane.json {
        output.line(&plan);
    } else {
        show(&plan, usize::MAX, output);
        show_bodies(&plan, output);
    }
    Ok(if nothing(&plan) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A warning for each secret of the file that is not used.
pub(super) fn replaced_secrets(plan: &Value) -> impl Iterator<Item = String> {
    plan["replaced_secrets"].as_array().into_iter().flatten().map(|secret| {
        let [provider, credential] = ["provider", "credential"].map(|field| secret[field].as_str().unwrap_or_default());
        format!("the secret {provider}/{credential} was replaced in the console or by command, and stays so until the file has a new one")
    })
}

pub(super) fn history(args: &HistoryArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    if let Some(revision) = args.revision {
        let response = client.get(&format!("/revisions/{revision}"))?;
        if args.plane.json {
            output.line(&response);
        } else {
            output.line(headline(&response));
            show(&response, usize::MAX, output);
            show_bodies(&response, output);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let path = match (&args.kind, &args.name) {
        (Some(kind), Some(name)) => format!("/history?kind={}&name={}&limit={}", encode(kind), encode(name), args.limit),
        _ => format!("/history?limit={}", args.limit),
    };
    let response = client.get(&path)?;
    if args.plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    for revision in response["revisions"].as_array().into_iter().flatten() {
        output.line(headline(revision));
        if let Some(spec) = revision.get("spec") {
            output.line(format_args!("  {spec}"));
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn rollback(args: &RollbackArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    let reason = args.reason.or(format!("tidegate rollback --to {}", args.to));
    let mut body = json!({ "to": args.to, "staged": args.staged, "dry_run": true, "reason": reason });
    let plan = client.send_json(Method::POST, "/rollback", &body)?;
    if !args.plane.json {
        show(&plan, LONGEST, output);
    }
    if args.dry_run || (nothing(&plan) && !ownership::changes(&plan)) {
        if args.plane.json {
            output.line(&plan);
        }
        rejections::warn(&plan, output);
        return Ok(ExitCode::SUCCESS);
    }
    if !args.yes && !confirmed(output)? {
        output.note("nothing was changed");
        return Ok(ExitCode::FAILURE);
    }
    body["dry_run"] = false.into();
    body["expected_revision"] = plan["base_revision"].clone();
    let done = client.send_json(Method::POST, "/rollback", &body)?;
    finish(&done, &client, &args.plane, output)
}

fn read(path: &Path, output: &mut Output) -> Option<ResourceFile> {
    let load = if server::is_for_server(path) { server::resources } else { resources::load };
    let (declared, report) = load(path, &Environment::of_process(), tidegate_edge::check);
    // A secret that is missing here may be in the control plane already. If it is not, the control node says so.
    show_problems(&report, output);
    declared
}

/// `None` if the file refers to names that the control plane does not have either. They have been shown.
fn plan(declared: &ResourceFile, client: &AdminClient, query: &str, body: &Value, output: &mut Output) -> anyhow::Result<Option<Value>> {
    client.send_json(Method::POST, &format!("/plan{query}"), body).map(Some).or_else(|error| {
        let mut problems = error.downcast_ref::<Rejected>().map(|rejected| rejected.problems.clone()).unwrap_or_default();
        let report = declared.locate(&mut problems, |problem| problem["message"].as_str().unwrap_or_default());
        if !report.has_errors() {
            return Err(error);
        }
        show_problems(&report, output);
        ensure!(problems.is_empty(), "{}", problems.iter().map(problem_line).collect::<Vec<_>>().join("\n"));
        Ok(None)
    })
}

/// The body of `/plan` and `/apply` for a file.
pub(super) fn change_request(declared: &mut ResourceFile, client: &AdminClient, output: &mut Output) -> anyhow::Result<Value> {
    let stores_managers = shipped::fit_to_cluster(declared, client, output)? >= Some(FeatureLevel::V4);
    let upserts: Vec<Value> = declared
        .resources
        .iter()
        .map(|resource| {
            let spec: Value = serde_json::from_slice(&resource.body).unwrap_or_default();
            let mut upsert = json!({ "kind": resource.kind.as_str(), "name": resource.name, "spec": spec });
            if resource.shipped && stores_managers {
                upsert["from_catalog"] = true.into();
            }
            upsert
        })
        .collect();
    let secrets: Vec<Value> = declared
        .secrets
        .iter()
        .map(|secret| {
            let text = secret.secret.as_ref().map(ExposeSecret::expose_secret);
            json!({ "provider": secret.provider, "credential": secret.credential, "secret": text, "reference": secret.reference })
        })
        .collect();
    Ok(json!({ "upserts": upserts, "secrets": secrets }))
}

fn removed(id: &str) -> anyhow::Result<Value> {
    match id.split_once('/') {
        Some((kind, name)) if !name.is_empty() => Ok(json!({ "kind": kind, "name": name })),
        _ => bail!("`--delete {id}`: write a kind and a name, such as `workspace/search`"),
    }
}

/// Whether a plan changes nothing.
pub(super) fn nothing(plan: &Value) -> bool {
    let empty = |key: &str| plan[key].as_array().is_none_or(Vec::is_empty);
    empty("changes") && empty("secrets")
}

/// Shows what is created, changed and deleted; of each changed value, the old and the new one.
pub(super) fn show(plan: &Value, longest: usize, output: &mut Output) {
    for owner in plan["kept"].as_array().into_iter().flatten() {
        let text = |key: &str| owner[key].as_str().unwrap_or_default();
        let kind = text("kind");
        let name = visible(text("name"));
        let keys = &owner["keys"];
        output.line(format_args!("= {kind} {name} stays, as keys belong to it: {keys}"));
    }
    ownership::show(plan, output);
    if nothing(plan) {
        output.line("nothing to change");
        return;
    }
    let mut counts = [0usize; 3];
    let mut jumps = Vec::new();
    for change in plan["changes"].as_array().into_iter().flatten() {
        let text = |key: &str| change[key].as_str().unwrap_or_default();
        let (sign, position) = match text("action") {
            "create" => ("+", 0),
            "delete" => ("-", 2),
            _ => ("~", 1),
        };
        counts[position] += 1;
        let name = visible(text("name"));
        output.line(format_args!("{sign} {} {name}", text("kind")));
        let mut orphaned = plan["orphaned"].as_array().into_iter().flatten();
        if let Some(owner) = orphaned.find(|owner| owner["kind"] == change["kind"] && owner["name"] == change["name"]) {
            output.line(format_args!("    its keys, which will be rejected: {}", owner["keys"]));
        }
        if position == 1 {
            for changed in values::between(&change["before"], &change["after"]) {
                output.line(format_args!("    {}", changed.line(longest)));
                jumps.extend(changed.jump().map(|jump| format!("{name}: {}: {jump}", changed.line(longest))));
            }
        }
    }
    for secret in plan["secrets"].as_array().into_iter().flatten() {
        let text = |key: &str| secret[key].as_str().unwrap_or_default();
        output.line(format_args!("* secret {}/{}", text("provider"), text("credential")));
    }
    let secrets = plan["secrets"].as_array().map_or(0, Vec::len);
    let [create, update, delete] = counts;
    output.line(format_args!("{create} to create, {update} to change, {delete} to delete, {secrets} secrets to seal"));
    // Stored secrets are listed above.
    for needed in plan["needs"].as_array().into_iter().flatten().filter(|needed| needed["kind"] != "credential") {
        let text = |key: &str| visible(needed[key].as_str().unwrap_or_default());
        output.line(format_args!("needs the role {} for {} {}: {}", text("role"), text("kind"), text("name"), text("reason")));
    }
    if let Some(reason) = plan["not_staged"].as_str() {
        output.line(format_args!("all edges get this at once: {}", visible(reason)));
    }
    for jump in jumps {
        output.bad("warning", jump);
    }
}

/// Shows the whole body of each resource that is created or deleted.
fn show_bodies(plan: &Value, output: &mut Output) {
    for change in plan["changes"].as_array().into_iter().flatten() {
        let text = |key: &str| change[key].as_str().unwrap_or_default();
        if !change["before"].is_null() && !change["after"].is_null() {
            continue;
        }
        output.line(format_args!("\n{} {}", text("kind"), visible(text("name"))));
        let lines = |key: &str| -> Vec<String> {
            let pretty = |value| serde_json::to_string_pretty(value).unwrap_or_default();
            Some(&change[key])
                .filter(|value| !value.is_null())
                .map(|value| pretty(value).lines().map(str::to_owned).collect())
                .unwrap_or_default()
        };
        lines("before").iter().for_each(|line| output.line(format_args!("- {line}")));
        lines("after").iter().for_each(|line| output.line(format_args!("+ {line}")));
    }
}

/// Characters of a value that are shown in the plan before the user confirms it; `tidegate diff` shows all.
pub(super) const LONGEST: usize = 200;

fn headline(revision: &Value) -> String {
    let text = |key: &str| revision[key].as_str().unwrap_or_default();
    let time = moment(revision["time_ms"].as_u64().unwrap_or_default() / 1000);
    let changes = revision["changes"].as_array().map_or(0, Vec::len);
    let plural = if changes == 1 { "" } else { "s" };
    format!("{}  {time}  {}  {changes} change{plural}  {}", revision["revision"], text("actor"), text("reason"))
}

fn finish(done: &Value, client: &AdminClient, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    if plane.json {
        output.line(done);
    } else {
        output.line(format_args!("revision {}", done["revision"]));
    }
    rejections::check(done, client, output).map(|()| ExitCode::SUCCESS)
}

/// Asks, on a terminal only.
pub(super) fn confirmed(output: &mut Output) -> anyhow::Result<bool> {
    if !std::io::stdin().is_terminal() {
        bail!("cannot ask for confirmation without a terminal: give `--yes`, or `--dry-run` to see the plan only");
    }
    output.note_text("Do this? [y/N] ");
    let _ = std::io::stderr().flush();
    let mut response = String::new();
    std::io::stdin().read_line(&mut response)?;
    Ok(matches!(response.trim(), "y" | "Y" | "yes"))
}

/// `tidegate edges`.
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  tidegate edges
  tidegate edges --wait 300")]
pub(crate) struct EdgesArgs {
    /// Wait up to this long for a running rollout to finish, and for every connected edge to use the newest configuration. Exits with 1 otherwise.
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u64>,
    /// With `--wait`: also exit with 1 if the rollout of this revision was reverted.
    #[arg(long, value_name = "REVISION", requires = "wait")]
    revision: Option<u64>,
    #[command(flatten)]
    plane: ControlPlane,
}

pub(super) fn edges(args: &EdgesArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    if let Some(seconds) = args.wait {
        super::edges_wait::wait(&client, args.revision, std::time::Duration::from_secs(seconds), output)?;
    }
    let response = client.get("/edges")?;
    if args.plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    let applied = response["applied"].as_u64().unwrap_or_default();
    let rows = response["edges"].as_array().into_iter().flatten().map(|edge| {
        let text = |key: &str| edge[key].as_str().unwrap_or("-").to_owned();
        let behind = applied.saturating_sub(edge["applied"].as_u64().unwrap_or_default());
        let rejected = match &edge["refused"] {
            Value::Null => "-".to_owned(),
            rejected => {
                let since = rejected["since_ms"].as_u64().map(|since| format!(" since {}", moment(since / 1_000))).unwrap_or_default();
                format!("{}{since}: {}", rejected["index"], rejected["reason"].as_str().unwrap_or_default())
            }
        };
        vec![text("name"), text("region"), text("build"), edge["applied"].to_string(), behind.to_string(), rejected]
    });
    output.text(table(&["EDGE", "REGION", "BUILD", "APPLIED", "BEHIND", "REFUSES"], rows));
    for edge in response["lost"].as_array().into_iter().flatten() {
        let name = edge["name"].as_str().unwrap_or("-");
        let seconds = edge["silent_ms"].as_u64().unwrap_or_default() / 1_000;
        let since = moment(Clock::start().unix_seconds().saturating_sub(seconds));
        output.note(format_args!("edge {name} follows no node since {since} ({seconds} s) and did not say that it stops"));
    }
    super::overrides::sentences(&response).for_each(|forced| output.note(forced));
    for node in response["unreachable_nodes"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        output.note(format_args!("control node {node} did not respond: its edges are not listed"));
    }
    Ok(ExitCode::SUCCESS)
}

//! `tidegate apply` and related commands, which show and change the current configuration and its history.

mod chart;
pub(super) mod ownership;
pub(super) mod rejections;
mod request;
mod values;

use std::io::{IsTerminal, Write};
use std::path::{Component, Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::{Args, ValueHint};
use http::Method;
use tidegate_admin::api::requests::RollbackRequest;
use tidegate_admin::api::{
    ChangeAction, ChangeResponse, ChangeView, CredentialName, Edge, EdgeList, IdView, NeededRole, PlanView, Received, Rejection,
    RevisionDetails, RevisionHead, RevisionList, UsedOwner,
};
use tidegate_config::Environment;
use tidegate_config::resources::{self, ResourceFile};
use tidegate_config::{server, visible};
use tidegate_proto::Kind;
use tidegate_runtime::Clock;

use self::ownership::resource;
pub(super) use self::request::ChangeRequest;
use super::{BAD_CONFIG, show_problems};
use crate::admin_client::{AdminClient, ControlPlane, Reason, Rejected, encode};
use crate::needs::Needs;
use crate::output::{Output, moment, or_dash, table};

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
    /// Delete the resources that this file has applied and no longer has. Those of other files and managers, and teams that have API keys, are kept unless `--delete` names them.
    #[arg(long)]
    prune: bool,
    /// Delete a resource, such as `workspace/search`. Repeatable. Its API keys are revoked for good.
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

For the values of the Helm chart, it shows what `helm upgrade` would do to `mesh` and `keys`, with the settings of `declare`.

Examples:
  tidegate diff -f mesh.yaml
  tidegate diff -f one-region.yaml -f mesh.yaml")]
pub(crate) struct DiffArgs {
    /// Configuration file to compare, or a file of the Helm chart's values. Repeat it for values, as with Helm.
    #[arg(long, short, value_name = "FILE", value_hint = ValueHint::FilePath, required = true)]
    file: Vec<PathBuf>,
    /// Also report the resources that `apply --prune` would delete.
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
    /// Name of the file's field manager. Files with different managers do not overwrite each other's fields. Default: `file`.
    #[arg(long = "manager", value_name = "NAME")]
    name: Option<String>,
    /// Name under which the file's resources are recorded, for a file whose path changes. `--prune` leaves those of other sources. Default: the absolute path.
    #[arg(long, value_name = "NAME")]
    source: Option<String>,
}

impl Manager {
    fn add_to(&self, request: ChangeRequest, file: &Path) -> anyhow::Result<ChangeRequest> {
        let is_stream = ["/dev/stdin", "/dev/fd", "/proc"].iter().any(|streams| file.starts_with(streams));
        if request.prune && is_stream && self.source.is_none() && self.name.is_none() {
            bail!(
                "`--prune` deletes what the same file has applied, and any file may come through {}: add `--source NAME`",
                file.display()
            );
        }
        let source = match &self.source {
            Some(source) => source.clone(),
            None => source_of(file)?,
        };
        Ok(ChangeRequest { manager: self.name.clone(), source, ..request })
    }
}

/// The absolute path. Symbolic links stay, because one often points to the current version, as in a mounted `ConfigMap`.
pub(super) fn source_of(file: &Path) -> anyhow::Result<String> {
    let absolute = std::path::absolute(file).with_context(|| format!("find the absolute path of {}", file.display()))?;
    let mut path = PathBuf::new();
    for component in absolute.components() {
        if component == Component::ParentDir {
            // Behind a link, `..` is the parent of its target.
            path = path.join(component).canonicalize().with_context(|| format!("find the absolute path of {}", file.display()))?;
        } else {
            path.push(component);
        }
    }
    Ok(path.to_string_lossy().into_owned())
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
    let request = ChangeRequest {
        prune: args.prune,
        removes: args.delete.iter().map(|id| removed(id)).collect::<anyhow::Result<_>>()?,
        immediate: args.immediate,
        reason: args.reason.or(format!("tidegate apply -f {}", args.file.display())),
        expected_revision: args.expect,
        force_conflicts: args.force_conflicts,
        ..ChangeRequest::of(&mut declared)
    };
    let request = args.manager.add_to(request, &args.file)?;
    let Some(plan) = plan(&declared, &client, &request, output)? else { return Ok(ExitCode::from(BAD_CONFIG)) };
    if !args.plane.json {
        show(&plan, LONGEST, output);
    }
    Needs::of_file(&declared).warn(&client, output);
    replaced_secrets(&plan).for_each(|warning| output.note(format_args!("warning: {warning}")));
    let is_rejected = !plan.conflicts.is_empty() && !args.force_conflicts;
    if args.dry_run || is_rejected || plan.is_empty() {
        if args.plane.json {
            output.line(&plan);
        }
        rejections::warn(&plan.rejecting_edges, output);
        return if is_rejected { Err(ownership::rejection(&plan, "`--force-conflicts`")) } else { Ok(ExitCode::SUCCESS) };
    }
    // A change of managers alone does not affect any request.
    if !args.yes && !plan.keeps_content() && !confirmed(output)? {
        output.note("nothing was changed");
        return Ok(ExitCode::FAILURE);
    }
    // Only the plan that was shown is applied: on another revision the plan would be different.
    let done = ChangeRequest { expected_revision: Some(plan.plan.base_revision), ..request }.apply(&client)?;
    finish(&done, &client, &args.plane, output)
}

pub(super) fn diff(args: &DiffArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    if tidegate_config::chart::are_values(&args.file) {
        return chart::diff(args, output);
    }
    let Some(mut declared) = read(&args.file[0], output) else { return Ok(ExitCode::from(BAD_CONFIG)) };
    let client = AdminClient::new(&args.plane)?;
    let request = args.manager.add_to(ChangeRequest { prune: args.prune, ..ChangeRequest::of(&mut declared) }, &args.file[0])?;
    let Some(plan) = plan(&declared, &client, &request, output)? else { return Ok(ExitCode::from(BAD_CONFIG)) };
    if args.plane.json {
        output.line(&plan);
    } else {
        show(&plan, usize::MAX, output);
        show_bodies(&plan, output);
    }
    Ok(if plan.keeps_content() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A warning for each secret of the file that is not used.
pub(super) fn replaced_secrets(plan: &ChangeResponse) -> impl Iterator<Item = String> {
    plan.replaced_secrets.iter().map(|CredentialName { provider, credential }| {
        format!("the secret {provider}/{credential} was replaced in the console or by command, and stays so until the file has a new one")
    })
}

pub(super) fn history(args: &HistoryArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    if let Some(revision) = args.revision {
        let response = client.get::<RevisionDetails>(&format!("/revisions/{revision}"))?;
        if args.plane.json {
            output.line(&response);
        } else {
            let RevisionDetails { head, changes } = response.body;
            output.line(headline(&head, changes.len()));
            let plan = ChangeResponse { plan: PlanView { changes, ..PlanView::default() }, ..ChangeResponse::default() };
            show(&plan, usize::MAX, output);
            show_bodies(&plan, output);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let path = match (&args.kind, &args.name) {
        (Some(kind), Some(name)) => format!("/history?kind={}&name={}&limit={}", encode(api_kind(kind)), encode(name), args.limit),
        _ => format!("/history?limit={}", args.limit),
    };
    let response = client.get::<RevisionList>(&path)?;
    if args.plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    for revision in &response.revisions {
        output.line(headline(&revision.head, revision.changes.len()));
        if let Some(spec) = &revision.spec {
            output.line(format_args!("  {spec}"));
        }
    }
    Ok(ExitCode::SUCCESS)
}

pub(super) fn rollback(args: &RollbackArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let client = AdminClient::new(&args.plane)?;
    let reason = args.reason.or(format!("tidegate rollback --to {}", args.to));
    let send = |planned_on: Option<u64>| {
        let dry_run = planned_on.is_none();
        let body = RollbackRequest {
            to: args.to,
            only: None,
            staged: args.staged,
            dry_run,
            expected_revision: planned_on,
            reason: reason.clone(),
        };
        client.send_json::<ChangeResponse>(Method::POST, "/rollback", &body)
    };
    let plan = send(None)?;
    if !args.plane.json {
        show(&plan, LONGEST, output);
    }
    if args.dry_run || plan.is_empty() {
        if args.plane.json {
            output.line(&plan);
        }
        rejections::warn(&plan.rejecting_edges, output);
        return Ok(ExitCode::SUCCESS);
    }
    if !args.yes && !confirmed(output)? {
        output.note("nothing was changed");
        return Ok(ExitCode::FAILURE);
    }
    let done = send(Some(plan.plan.base_revision))?;
    finish(&done, &client, &args.plane, output)
}

fn read(path: &Path, output: &mut Output) -> Option<ResourceFile> {
    let load = if server::is_for_server(path) { server::resources } else { resources::load };
    let (declared, mut report) = load(path, &Environment::of_process(), tidegate_edge::check);
    report.deny_faults(tidegate_spec::Scope::Part);
    // A secret that is missing here may be in the control plane already. If it is not, the control node says so.
    show_problems(&report, output);
    if report.has_errors() { None } else { declared }
}

/// `None` if the file refers to names that the control plane does not have either. They have been shown.
fn plan(
    declared: &ResourceFile,
    client: &AdminClient,
    request: &ChangeRequest,
    output: &mut Output,
) -> anyhow::Result<Option<Received<ChangeResponse>>> {
    request.plan(client).map(Some).or_else(|error| {
        let mut problems = error.downcast_ref::<Rejected>().map(|rejected| rejected.problems.clone()).unwrap_or_default();
        let report = declared.locate(&mut problems, |problem| (&problem.message, &problem.help));
        if !report.has_errors() {
            return Err(error);
        }
        show_problems(&report, output);
        ensure!(problems.is_empty(), "{}", problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"));
        Ok(None)
    })
}

/// The console calls a workspace a team.
fn api_kind(typed: &str) -> &str {
    if typed == "team" { Kind::Workspace.as_str() } else { typed }
}

fn removed(id: &str) -> anyhow::Result<IdView> {
    match id.split_once('/') {
        Some((kind, name)) if !name.is_empty() => Ok(IdView { kind: api_kind(kind).to_owned(), name: name.to_owned() }),
        _ => bail!("`--delete {id}`: write a kind and a name, such as `workspace/search`"),
    }
}

/// Shows what is created, changed and deleted; of each changed value, the old and the new one.
pub(super) fn show(response: &ChangeResponse, longest: usize, output: &mut Output) {
    let plan = &response.plan;
    for UsedOwner { id, keys } in &plan.kept {
        output.line(format_args!("= {} stays, as keys belong to it: {keys}", resource(id)));
    }
    ownership::show(response, output);
    if response.keeps_content() {
        output.line("nothing to change");
        return;
    }
    let mut jumps = Vec::new();
    for ChangeView { action, id, before, after } in &plan.changes {
        let sign = match action {
            ChangeAction::Create => '+',
            ChangeAction::Update => '~',
            ChangeAction::Delete => '-',
        };
        output.line(format_args!("{sign} {}", resource(id)));
        if let Some(owner) = response.orphaned.iter().find(|owner| owner.id == *id) {
            let effect = if response.revokes_orphaned { "revoked for good" } else { "rejected" };
            output.line(format_args!("    its keys, which will be {effect}: {}", owner.keys));
        }
        if *action == ChangeAction::Update {
            for changed in values::between(before, after) {
                output.line(format_args!("    {}", changed.line(longest)));
                jumps.extend(changed.jump().map(|jump| format!("{}: {}: {jump}", visible(&id.name), changed.line(longest))));
            }
        }
    }
    for CredentialName { provider, credential } in &response.secrets {
        output.line(format_args!("* secret {provider}/{credential}"));
    }
    let [create, update, delete] =
        [ChangeAction::Create, ChangeAction::Update, ChangeAction::Delete].map(|action| plan.ids(action).count());
    output.line(format_args!("{create} to create, {update} to change, {delete} to delete, {} secrets to seal", response.secrets.len()));
    // Stored secrets are listed above.
    for NeededRole { role, id, reason } in plan.needs.iter().filter(|needed| !needed.id.is(Kind::Credential)) {
        output.line(format_args!("needs the role {role} for {}: {}", resource(id), visible(reason)));
    }
    if let Some(reason) = &response.not_staged {
        output.line(format_args!("all edges get this at once: {}", visible(reason)));
    }
    for jump in jumps {
        output.bad("warning", jump);
    }
}

/// Shows the whole body of each resource that is created or deleted.
fn show_bodies(response: &ChangeResponse, output: &mut Output) {
    for ChangeView { id, before, after, .. } in
        response.plan.changes.iter().filter(|change| change.before.is_null() || change.after.is_null())
    {
        output.line(format_args!("\n{}", resource(id)));
        for (sign, body) in [('-', before), ('+', after)].into_iter().filter(|(_, body)| !body.is_null()) {
            format!("{body:#}").lines().for_each(|line| output.line(format_args!("{sign} {line}")));
        }
    }
}

/// Characters of a value that are shown in the plan before the user confirms it; `tidegate diff` shows all.
pub(super) const LONGEST: usize = 200;

fn headline(RevisionHead { revision, time_ms, actor, reason }: &RevisionHead, changes: usize) -> String {
    let plural = if changes == 1 { "" } else { "s" };
    format!("{revision}  {}  {actor}  {changes} change{plural}  {reason}", moment(time_ms / 1_000))
}

fn finish(done: &Received<ChangeResponse>, client: &AdminClient, plane: &ControlPlane, output: &mut Output) -> anyhow::Result<ExitCode> {
    if plane.json {
        output.line(done);
    } else {
        output.line(format_args!("revision {}", done.revision()));
    }
    rejections::check(done.revision(), &done.rejecting_edges, client, output).map(|()| ExitCode::SUCCESS)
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
        super::edges_wait::wait(&client, args.revision, std::time::Duration::from_secs(seconds), &mut |what| {
            output.note(format_args!("waiting: {what}"))
        })?;
    }
    let response = client.get::<EdgeList>("/edges")?;
    if args.plane.json {
        output.line(&response);
        return Ok(ExitCode::SUCCESS);
    }
    let rows = response.edges.iter().cloned().map(|Edge { name, region, build, applied, rejected, .. }| {
        let rejected = rejected.map(|Rejection { index, since_ms, reason, .. }| {
            let since = since_ms.map(|since| format!(" since {}", moment(since / 1_000))).unwrap_or_default();
            format!("{index}{since}: {reason}")
        });
        vec![name, region, build, applied.to_string(), response.applied.saturating_sub(applied).to_string(), or_dash(rejected)]
    });
    output.text(table(&["EDGE", "REGION", "BUILD", "APPLIED", "BEHIND", "REFUSES"], rows));
    for Edge { name, silent_ms, .. } in &response.lost {
        let seconds = silent_ms / 1_000;
        let since = moment(Clock::start().unix_seconds().saturating_sub(seconds));
        output.note(format_args!(
            "edge {name} has been disconnected without notice since {since} ({seconds} s): it has crashed or is cut off"
        ));
    }
    super::overrides::sentences(&response.overrides).for_each(|forced| output.note(forced));
    for node in &response.unreachable_nodes {
        output.note(format_args!("control node {node} did not respond: its edges are not listed"));
    }
    Ok(ExitCode::SUCCESS)
}

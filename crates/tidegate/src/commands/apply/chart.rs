//! `tidegate diff` for the values of the Helm chart: what the release's reconciler would do to `mesh` and `keys`. A viewer can run it.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{anyhow, bail, ensure};
use serde_json::json;
use tidegate_admin::api::{ChangeResponse, KeyView, Received, ResourceList, ResourceView};
use tidegate_config::chart::{self, ChartValues};
use tidegate_config::resources::ResourceFile;
use tidegate_config::{Environment, Report, visible};
use tidegate_proto::v1::{Resource, ResourceId};
use tidegate_spec::fault::EdgeFacts;
use tidegate_spec::replicated::{CompileOptions, compile_resources};
use tidegate_spec::{SECRET_PLACEHOLDER, Scope};

use super::{ChangeRequest, DiffArgs, ownership, values};
use crate::admin_client::AdminClient;
use crate::commands::kubernetes::keys;
use crate::commands::kubernetes::keys::plan::{KeyAction, KeyChange, KeyPlan};
use crate::commands::{BAD_CONFIG, show_problems};
use crate::output::Output;

pub(super) fn diff(args: &DiffArgs, output: &mut Output) -> anyhow::Result<ExitCode> {
    let invalid = Ok(ExitCode::from(BAD_CONFIG));
    let (mut values, own) = match chart::read(&args.file) {
        Ok(read) => read,
        Err(report) => {
            show_problems(&report, output);
            return invalid;
        }
    };
    values.declare.prune |= args.prune;
    let (declared, mut report) = if values.has_mesh() {
        values.resources(&Environment::of_process(), tidegate_edge::check)
    } else {
        (None, Report { sources: own.sources, ..Report::default() })
    };
    report.deny_faults(Scope::Part);
    chart::add_prefix_of_mesh(&mut report);
    report.problems.extend(own.problems);
    report.tidy();
    show_problems(&report, output);
    if report.has_errors() {
        return invalid;
    }
    ensure!(values.has_mesh() || !values.keys.is_empty(), "these values have neither `mesh` nor `keys`: add the file that has them");

    let client = AdminClient::new(&args.plane)?;
    let stored = client.get::<ResourceList>("/resources?configuration=true")?.body.resources;
    let source = match &args.manager.source {
        Some(source) => source.clone(),
        None => release(&stored, &client)?,
    };
    let mut plan = Received::from(ChangeResponse::default());
    if let Some(mut declared) = declared {
        leave_secrets_out(&mut declared, &client)?;
        let request = ChangeRequest {
            // The demo's resources are not in these files.
            prune: values.declare.prune && !values.is_demo,
            manager: args.manager.name.clone().or_else(|| Some(values.declare.manager.clone()).filter(|name| !name.is_empty())),
            source: source.clone(),
            ..ChangeRequest::of(&mut declared)
        };
        let Some(planned) = super::plan(&declared, &client, &request, output)? else { return invalid };
        plan = planned;
    }
    let keys = match KeyPlan::of(&values, &source, &client) {
        Ok(keys) => keys,
        Err(error) => {
            output.bad("error", format_args!("{error:#}"));
            return invalid;
        }
    };
    let report = check_keys(&values, &keys.changes, stored, &plan)?;
    show_problems(&report, output);
    if report.has_errors() {
        return invalid;
    }

    if args.plane.json {
        plan.json["keys"] = json!(keys.changes);
        output.line(&plan);
    } else {
        show(&plan, &keys.changes, output);
    }
    if !keys.is_complete {
        output.note("warning: removed and rotated keys are not shown until the upgrade is finalized");
    }
    if !plan.conflicts.is_empty() && !values.declare.force_conflicts {
        output.bad("error", format_args!("{:#}", ownership::rejection(&plan, "`declare.forceConflicts: true`")));
        return invalid;
    }
    Ok(if plan.keeps_content() && keys.changes.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The release takes secrets from its Secrets, not from this environment. Stored ones count as unchanged, and the others as given.
fn leave_secrets_out(declared: &mut ResourceFile, client: &AdminClient) -> anyhow::Result<()> {
    let stored = client.get::<ResourceList>("/resources?kind=credential")?.body.resources;
    let stored: BTreeSet<String> = stored.into_iter().map(|credential| credential.id.name).collect();
    for entry in &mut declared.secrets {
        let is_stored = stored.contains(&format!("{}/{}", entry.provider, entry.credential));
        entry.secret = (!is_stored).then(|| SECRET_PLACEHOLDER.into());
    }
    Ok(())
}

/// The source of the one release that declares the mesh. Its name is not in the values.
fn release(stored: &[ResourceView], client: &AdminClient) -> anyhow::Result<String> {
    let of_resources = stored.iter().flat_map(ResourceView::managers).filter_map(|manager| manager.source.clone());
    let mut sources: BTreeSet<String> = of_resources.filter(|source| chart::is_source(source)).collect();
    if sources.is_empty() {
        let is_of_release = |view: &KeyView| view.key.declaration.as_ref().is_some_and(|declaration| chart::is_source(&declaration.source));
        sources.extend(keys::list(client, &is_of_release)?.into_iter().filter_map(|view| Some(view.key.declaration?.source)));
    }
    if sources.len() > 1 {
        bail!("several releases have declared resources: name this one with `--source`, as one of {sources:?}");
    }
    Ok(sources.pop_first().unwrap_or_else(|| chart::source("tidegate")))
}

/// Checks the keys that change against the configuration as it will be, with what other managers have made.
fn check_keys(values: &ChartValues, changes: &[KeyChange], stored: Vec<ResourceView>, plan: &ChangeResponse) -> anyhow::Result<Report> {
    let mut specs: BTreeMap<_, _> = stored.into_iter().map(|resource| ((resource.id.kind, resource.id.name), resource.spec)).collect();
    specs.extend(plan.plan.changes.iter().map(|change| ((change.id.kind.clone(), change.id.name.clone()), change.after.clone())));
    let mut resources = Vec::new();
    for ((kind, name), spec) in specs.into_iter().filter(|(_, spec)| !spec.is_null()) {
        resources.push(Resource { id: Some(ResourceId { kind, name }), body: spec.to_string().into(), revision: 1 });
    }
    let options = CompileOptions { revision: 1, region: None, open: None, pepper: None, edge: None };
    let mesh = compile_resources(resources.iter(), options, |_| Ok(())).map_err(|problems| {
        let first = problems.first().map(ToString::to_string).unwrap_or_default();
        anyhow!("cannot read the stored configuration ({first}): use the server's version of `tidegate`")
    })?;

    let names: Vec<&str> = changes.iter().map(|change| change.name.as_str()).collect();
    let created: BTreeSet<&str> = changes.iter().filter(|change| change.action == KeyAction::Create).map(|change| &*change.name).collect();
    let findings = tidegate_edge::auth::find_faults(&mesh, &EdgeFacts::default());
    Ok(values.check_references(&names, &|name| created.contains(name), &mesh, &findings))
}

fn show(plan: &ChangeResponse, keys: &[KeyChange], output: &mut Output) {
    for KeyChange { name, action, before, after } in keys {
        let name = visible(name);
        match action {
            KeyAction::Create => output.line(format_args!("+ key {name}")),
            KeyAction::Update => output.line(format_args!("~ key {name}")),
            KeyAction::Disable => output.line(format_args!("- key {name}, which is disabled")),
            KeyAction::Revoke => output.line(format_args!("- key {name}, which is revoked for good")),
        }
        if matches!(action, KeyAction::Create | KeyAction::Update) {
            let nothing = json!({});
            for changed in values::between(if before.is_null() { &nothing } else { before }, after) {
                output.line(format_args!("    {}", changed.line(usize::MAX)));
            }
        }
    }
    // It would say that there is nothing to change.
    if plan.keeps_content() && !keys.is_empty() {
        ownership::show(plan, output);
        return;
    }
    super::show(plan, usize::MAX, output);
    super::show_bodies(plan, output);
}

//! Applies a configuration file unless it was applied before.
//!
//! A Secret records what was applied last. So a restarted reconciler does not undo a rollback or an operator's change.

use std::collections::BTreeSet;

use anyhow::bail;
use serde_json::Value;
use tidegate_admin::api::{ChangeAction, ChangeResponse};
use tidegate_admin::words::list;
use tidegate_config::{Environment, chart, resources};

use super::ReconcileArgs;
use crate::admin_client::AdminClient;
use crate::commands::apply::ChangeRequest;
use crate::commands::kubernetes::api::{ApiServer, Content};
use crate::commands::kubernetes::lineage::Lineage;
use crate::commands::{apply, show_problems};
use crate::needs::Needs;
use crate::output::Output;

/// A configuration file, and how it is applied.
pub(super) struct Source<'a> {
    pub(super) environment: &'a Environment,
    pub(super) args: &'a ReconcileArgs,
    /// Applies it although it was applied before.
    pub(super) is_repeated: bool,
}

pub(super) struct MeshOutcome {
    /// It was not applied before.
    pub(super) is_new: bool,
    pub(super) warning: Option<String>,
}

impl Source<'_> {
    pub(super) fn apply(&self, server: &ApiServer, control: &AdminClient, output: &mut Output) -> anyhow::Result<MeshOutcome> {
        let record_name = format!("{}-applied", self.args.cluster.name);
        let record = server.secret(&record_name)?;
        let Some(path) = &self.args.file else {
            // Empty values are more often a forgotten file than the wish to delete everything.
            let warning =
                record.map(|_| format!("`mesh` is empty, but its resources stay. If that is meant, delete the Secret `{record_name}`"));
            return match warning {
                Some(warning) if self.args.prune => bail!(warning),
                warning => Ok(MeshOutcome { is_new: false, warning }),
            };
        };
        let (file, report) = resources::load(path, self.environment, tidegate_edge::check);
        let Some(mut file) = file else { bail!("the configuration is invalid\n{}", report.render(false).trim_end()) };
        let mut request = ChangeRequest {
            prune: self.args.prune,
            reason: self.args.reason()?.or("tidegate kubernetes reconcile"),
            force_conflicts: self.args.force_conflicts,
            manager: self.args.manager.clone(),
            source: chart::source(&self.args.cluster.name),
            ..ChangeRequest::of(&mut file)
        };
        let plan = request.plan(control)?;
        show_problems(&report, output);
        let warning = if self.args.prune { None } else { leftovers(control, request.clone(), &plan) };

        let cluster = Lineage::of(control)?;
        let upserts = request.content();
        let digest_for = |id: &str| blake3::hash(format!("{} {} {upserts}", Value::from(id), self.args.prune).as_bytes()).to_string();
        let known_revision = record.as_ref().and_then(|record| applied_at(&record.content, &digest_for, &cluster, plan.revision()));
        let save = |revision: String| {
            let Lineage { cluster_id: id, cluster_uid: uid, .. } = cluster.clone();
            let fields = [("digest", digest_for(&id)), ("revision", revision), ("cluster", id), ("uid", uid)];
            let content = Content::from(fields.map(|(name, value)| (name.to_owned(), value)));
            if record.as_ref().is_none_or(|record| record.content != content) {
                server.put(&record_name, record.as_ref(), &content)?;
            }
            anyhow::Ok(())
        };
        // Resources that were applied before 0.3.0 have no field manager. The same values take ownership of them.
        let only_takes_ownership = plan.keeps_content() && !plan.is_empty();
        if let Some(revision) = known_revision
            && !self.is_repeated
            && !plan.rotates_a_secret()
            && !only_takes_ownership
        {
            if !plan.keeps_content() {
                output.line("this configuration was applied before; changes that were made since then stay");
            }
            save(revision.to_string())?;
            return Ok(MeshOutcome { is_new: false, warning });
        }
        apply::show(&plan, apply::LONGEST, output);
        if !plan.conflicts.is_empty() && !self.args.force_conflicts {
            return Err(apply::ownership::rejection(&plan, "`declare.forceConflicts: true`"));
        }
        // Not a failure: the upgrade that runs this may also replace the edges, and so remove the cause.
        apply::rejections::warn(&plan.rejecting_edges, output);
        Needs::of_file(&file).warn(control, output);
        // The reason is that of the values, which have not changed.
        if known_revision.is_some() && plan.rotates_a_secret() {
            request.reason = format!("a Secret has changed; {}", request.reason);
        }
        let mut revision = plan.revision();
        if !plan.is_empty() {
            revision = request.apply(control)?.revision();
            output.line(format_args!("revision {revision}"));
        }
        save(revision.to_string())?;
        Ok(MeshOutcome { is_new: true, warning })
    }
}

/// Names what only a prune would delete. A prune that would be rejected is no reason to fail.
fn leftovers(control: &AdminClient, request: ChangeRequest, plan: &ChangeResponse) -> Option<String> {
    let deleted = |response: &ChangeResponse| -> BTreeSet<String> {
        response.plan.ids(ChangeAction::Delete).map(|id| format!("{} `{}`", id.kind, id.name)).collect()
    };
    let pruning = ChangeRequest { prune: true, ..request }.plan(control).ok()?;
    let left: Vec<String> = deleted(&pruning).difference(&deleted(plan)).cloned().collect();
    (!left.is_empty()).then(|| format!("not in `mesh`, but still in use without `declare.prune`: {}", list(&left, MOST_NAMES)))
}

const MOST_NAMES: usize = 10;

/// The recorded revision, if it is of this configuration and the cluster has it. Records before 0.5.0 name no cluster.
fn applied_at(record: &Content, digest_for: &dyn Fn(&str) -> String, cluster: &Lineage, current: u64) -> Option<u64> {
    let field = |name, present: &String| record.get(name).unwrap_or(present).clone();
    let recorded = Lineage {
        cluster_id: field("cluster", &cluster.cluster_id),
        cluster_uid: field("uid", &cluster.cluster_uid),
        ..Lineage::default()
    };
    let revision = record.get("revision")?.parse().ok().filter(|revision| *revision <= current)?;
    (*record.get("digest")? == digest_for(&recorded.cluster_id) && cluster.has(revision, &recorded)).then_some(revision)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidegate_admin::api::Received;

    use super::*;

    #[test]
    fn the_secrets_of_a_provider_that_was_rolled_back_are_no_rotation() {
        let rotates_a_secret = |plan: &Value| Received::<ChangeResponse>::read(plan.clone()).unwrap().rotates_a_secret();
        let secrets = json!([{ "provider": "acme", "credential": "KEY" }]);
        assert!(rotates_a_secret(&json!({ "changes": [], "secrets": secrets })));
        let created = json!([{ "action": "create", "kind": "provider", "name": "acme" }]);
        assert!(!rotates_a_secret(&json!({ "changes": created, "secrets": secrets })));
    }

    #[test]
    fn a_record_counts_only_for_its_configuration_and_cluster() {
        let record = Content::from([("digest".to_owned(), "a".to_owned()), ("revision".to_owned(), "7".to_owned())]);
        let at = |digest: &str, base: u64| applied_at(&record, &|_| digest.to_owned(), &Lineage::default(), base);
        assert_eq!([at("a", 9), at("b", 9), at("a", 0)], [Some(7), None, None]);
    }
}

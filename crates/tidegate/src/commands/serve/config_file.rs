//! Applies the resources of `--config`, at the start and whenever the file or one of its secrets changes.

use std::collections::BTreeMap;

use anyhow::{Context, bail};
use serde_json::Value;
use tidegate_admin::api::{IdView, NotPruned, UsedOwner};
use tidegate_config::Environment;
use tidegate_config::resources::ResourceFile;
use tidegate_config::server::{self, Layers};
use tidegate_control::log::ownership::SERVE;

use crate::admin_client::{AdminClient, ControlPlane};
use crate::commands::apply::{self, ChangeRequest, ownership};
use crate::commands::{edge, show_problems};
use crate::output::Output;
use crate::watch::Watch;

pub(super) struct ConfigFile {
    pub(super) watch: Watch,
    layers: Layers,
    environment: Environment,
    /// The settings that the process runs with.
    sections: BTreeMap<&'static str, Value>,
    /// Read, and not applied yet.
    resources: Option<ResourceFile>,
}

impl ConfigFile {
    /// Reads the resources. `None` if there are errors, which have been shown.
    pub(super) fn load(
        mut watch: Watch,
        layers: Layers,
        sections: BTreeMap<&'static str, Value>,
        environment: Environment,
        output: &mut Output,
    ) -> Option<Self> {
        let (resources, report) = server::resources(watch.config(), &environment, tidegate_edge::check);
        show_problems(&report, output);
        watch.follow(&report.files);
        Some(Self { watch, layers, environment, sections, resources: Some(resources?) })
    }

    /// Reads the file again. Returns the sections whose changes need a restart.
    pub(super) fn reload(&mut self) -> anyhow::Result<Vec<&'static str>> {
        let (settings, of_settings) = server::settings(Some(self.watch.config()), &self.layers, &self.environment);
        let (resources, of_resources) = server::resources(self.watch.config(), &self.environment, tidegate_edge::check);
        // Also the files of a rejected configuration: a secret that is missing now may appear.
        self.watch.follow(&of_resources.files);
        edge::log_problems(&of_settings);
        edge::log_problems(&of_resources);
        let (Some(settings), Some(resources)) = (settings, resources) else {
            bail!("{}", of_settings.first_error().or_else(|| of_resources.first_error()).unwrap_or_default());
        };
        self.resources = Some(resources);
        let added = settings.sections.keys().filter(|name| !self.sections.contains_key(*name));
        let changed = self.sections.keys().filter(|name| self.sections.get(*name) != settings.sections.get(*name));
        Ok(changed.chain(added).copied().collect())
    }

    /// Applies what was read last, and deletes what the file no longer declares. Returns whether anything changed.
    pub(super) async fn apply(&mut self, plane: &ControlPlane, force_conflicts: bool) -> anyhow::Result<bool> {
        let Some(mut resources) = self.resources.take() else { return Ok(false) };
        let plane = plane.clone();
        let path = self.watch.config().display().to_string();
        let source = apply::source_of(self.watch.config())?;
        let applying = tidegate_runtime::spawn_blocking(move || {
            let client = AdminClient::new(&plane)?;
            let request = ChangeRequest {
                reason: format!("tidegate serve --config {path}"),
                manager: Some(SERVE.to_owned()),
                prune: true,
                force_conflicts,
                source,
                ..ChangeRequest::of(&mut resources)
            };
            let plan = request.plan(&client)?;
            if !plan.conflicts.is_empty() && !force_conflicts {
                return Err(ownership::rejection(&plan, "`tidegate serve --force-conflicts`"));
            }
            apply::replaced_secrets(&plan).for_each(|warning| tracing::warn!("{warning}"));
            for UsedOwner { id: IdView { kind, name }, .. } in &plan.plan.kept {
                tracing::warn!(kind, name, "no longer in the file, but not deleted, because API keys belong to it");
            }
            for NotPruned { id: IdView { kind, name }, reason } in &plan.not_pruned {
                tracing::warn!(kind, name, reason, "not in the file, but not deleted");
            }
            // A file that changes nothing leaves no entry in the audit log.
            if plan.is_empty() {
                return Ok(false);
            }
            let done = request.apply(&client)?;
            tracing::info!(path, revision = done.revision(), changes = done.plan.changes.len(), secrets = done.secrets.len(), "applied");
            anyhow::Ok(true)
        });
        applying.await?.with_context(|| format!("apply {}", self.watch.config().display()))
    }
}

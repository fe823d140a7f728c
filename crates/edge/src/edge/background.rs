//! Starts the tasks that run beside requests. Each ends with the edge.

use std::sync::Arc;
use std::time::Duration;

use tidegate_runtime::Tasks;
use tidegate_runtime::ops::Readiness;

use super::uptime_file;
use crate::alerts::{self, unusual_spend};
use crate::api::operations::EdgeSource;
use crate::config::ControlLinkConfig;
use crate::mesh::control_link::{Attached, ControlServices, Link, Offload};
use crate::mesh::{observing, probing, quality, quota_restore, shares, usage};
use crate::providers::issuer_keys::FirstFetch;
use crate::providers::{renewal, servers};
use crate::shared::Shared;
use crate::spend::ledger;
use crate::worker::Workers;

/// What the tasks work with.
pub(super) struct Background<'a> {
    pub(super) shared: &'a Arc<Shared>,
    pub(super) workers: &'a Arc<Workers>,
    pub(super) readiness: &'a Readiness,
    pub(super) tasks: &'a Tasks,
}

impl Background<'_> {
    /// Follows the control plane, and reports usage to it from a task of `passing_on`.
    pub(super) fn follow(&self, link: ControlLinkConfig, services: ControlServices, passing_on: &Tasks) {
        let Self { shared, workers, readiness, tasks } = *self;
        let shares = Arc::clone(shared.state.load().owners.shares());
        let place = Attached {
            shared: Arc::clone(shared),
            workers: Arc::clone(workers),
            ready: readiness.condition("configuration"),
            sound: readiness.condition("health"),
            first_fetch: Some(FirstFetch::new(readiness, tasks)),
            run_query: EdgeSource::new(shared, readiness).for_control_nodes(),
        };
        // Ends with the edge, after the journal's end was acknowledged.
        let endpoints = link.endpoints.clone();
        let dial = Arc::clone(&services.dial);
        passing_on.spawn("usage", usage::report(Arc::clone(shared), endpoints, dial, passing_on.shutdown().clone()));
        renewal::until_shutdown(tasks, "usage-import", usage::watch_import(Arc::clone(shared)));
        renewal::until_shutdown(tasks, "usage-left-behind", usage::send_left_behind(Arc::clone(shared)));
        tasks.spawn("usage-resend", usage::resend_after_restore(Arc::clone(shared), tasks.shutdown().clone()));
        tasks.spawn("usage-settlements", usage::watch_settlements(Arc::clone(shared), tasks.shutdown().clone()));
        // Started before the first request, which then finds what was kept over a restart.
        let link = Link::start(place, link, services, Offload::Thread);
        tasks.spawn("control-link", link.run(tasks.shutdown().clone()));
        tasks.spawn("shares", shares::run(Arc::clone(shared), shares, tasks.shutdown().clone()));
    }

    /// With `ledger.required`, the edge is ready only while it can write its journal.
    pub(super) fn require_ledger(&self) {
        let Self { shared, readiness, tasks, .. } = *self;
        if shared.config.ledger.required {
            let written = readiness.condition("ledger");
            let directory = shared.config.ledger.directory.clone().unwrap_or_default();
            tasks.spawn("ledger-required", ledger::require(Arc::clone(&shared.spend.ledger), directory, written, tasks.shutdown().clone()));
        }
    }

    /// Starts token renewal, alerts and model discovery. Waits briefly for the first discovery.
    pub(super) async fn contact_providers(&self) {
        let Self { shared, readiness, tasks, .. } = *self;
        if shared.config.control.is_none() {
            FirstFetch::new(readiness, tasks).start(shared, &shared.state.load());
        }
        tasks.spawn("tokens", renewal::run(Arc::clone(shared), tasks.clone()));
        if shared.config.control.is_some() {
            renewal::until_shutdown(tasks, "token-holders", crate::mesh::token_holders::report(Arc::clone(shared)));
        }
        alerts::start(Arc::clone(shared), tasks);
        tasks.spawn("spend-alerts", unusual_spend::run(Arc::clone(shared), tasks.shutdown().clone()));
        let (first_discovery, discovered) = tokio::sync::oneshot::channel();
        tasks.spawn("servers", servers::run(Arc::clone(shared), tasks.clone(), first_discovery));
        if !shared.state.load().servers.is_empty() {
            // A server that is away does not hold up the start.
            let _ = tokio::time::timeout(DISCOVERED_AT_START, discovered).await;
        }
    }

    /// Inspects responses, and analyzes their quality and the experiments.
    pub(super) fn watch_quality(&self, inspections: tokio::sync::mpsc::Receiver<crate::traffic::quality::Inspection>) {
        let Self { shared, tasks, .. } = *self;
        quality::restore(shared);
        tasks.spawn("inspections", quality::inspect(inspections, tasks.shutdown().clone()));
        tasks.spawn("quality", quality::analyze(Arc::clone(shared), tasks.shutdown().clone()));
    }

    /// Takes over batches that no edge runs, and deletes what has expired.
    pub(super) fn run_batches(&self) {
        let Self { shared, workers, tasks, .. } = *self;
        if let Some(files) = &shared.files {
            tasks.spawn("batches", crate::batches::schedule(Arc::clone(files), Arc::clone(workers), tasks.shutdown().clone()));
            tasks.spawn("file-expiry", Arc::clone(files).expire(shared.clock, tasks.shutdown().clone()));
        }
    }

    /// Watches the health of endpoints, and keeps the counters of budgets at what was spent.
    pub(super) fn watch(&self) {
        let Self { shared, workers, tasks, .. } = *self;
        if shared.config.control.is_none()
            && let Some(directory) = &shared.config.ledger.directory
        {
            shared.health.uptime.resume(uptime_file::load(directory));
            tasks.spawn("uptime-file", uptime_file::keep(Arc::clone(shared), directory.clone(), tasks.shutdown().clone()));
        }
        tasks.spawn("observers", observing::run(Arc::clone(shared), tasks.shutdown().clone()));
        tasks.spawn("host-checks", probing::reach::run(Arc::clone(shared), tasks.shutdown().clone()));
        tasks.spawn("probes", probing::run(Arc::clone(shared), Arc::clone(workers), tasks.shutdown().clone()));
        tasks.spawn("spent", quota_restore::keep_restored(Arc::clone(shared), tasks.shutdown().clone()));
    }
}

const DISCOVERED_AT_START: Duration = Duration::from_secs(3);

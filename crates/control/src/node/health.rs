//! Runs a control node's part of shared health. It starts once the node has an ID in its cluster, and receives the edges' reports.

use std::sync::{Arc, OnceLock};

use prometheus::Registry;
use tidegate_health::region::Taken;
use tidegate_proto::v1::{Command, HealthBatch, ReportCell, command};
use tidegate_runtime::mesh::Dial;
use tidegate_runtime::{Clock, Tasks};

use super::views;
use crate::health::{FleetConfig, FleetPeers, FleetService, Leader};
use crate::log::agreement::Agreement;
use crate::log::proposer::Proposer;
use crate::log::published::Published;
use crate::sync::discovered::Discovered;
use crate::sync::publisher::Followers;

/// What the node's part in health is made from, once the node has an id.
pub(super) struct FleetParts {
    pub(super) region: String,
    pub(super) proposer: Proposer,
    pub(super) published: Published,
    pub(super) discovered: Discovered,
    pub(super) dial: Arc<dyn Dial>,
    pub(super) registry: Registry,
    pub(super) clock: Clock,
}

impl FleetParts {
    /// Ends when health is gathered, or with the stop of `tasks`.
    pub(super) async fn start_when_placed(self, fleet: Arc<OnceLock<FleetService>>, followers: Followers, tasks: Tasks) {
        let mut status = self.proposer.agreement().watch_status();
        // Both branches are cancel-safe: they wait for states that last.
        let placed = tokio::select! {
            () = tasks.shutdown().requested() => return,
            placed = status.wait_for(|status| status.node_id != 0) => placed.map(|status| status.node_id),
        };
        let Ok(node_id) = placed else { return };
        let proposing = self.proposer.clone();
        let near = self.proposer.agreement().clone();
        let leading = self.proposer.agreement().clone();
        let log = self.proposer.agreement().clone();
        let guests = followers.clone();
        let peers = FleetPeers {
            published: self.published.clone(),
            discovered: self.discovered,
            nodes_of: Arc::new(move |region| {
                let status = near.status();
                let others = status.members.into_iter().filter(|member| member.id != status.node_id && member.region == region);
                others.map(|member| member.address).collect()
            }),
            tell_guest: Arc::new(move |edge, view| guests.offer_health(edge, view)),
            leader: Arc::new(move || leader_of(&leading)),
            propose: Arc::new(move |batch| {
                let proposer = proposing.clone();
                Box::pin(async move { propose_health(&proposer, batch).await })
            }),
            room: Arc::new(move || log.room()),
            dial: self.dial,
        };
        let config = FleetConfig { region: self.region, node_id };
        match FleetService::new(config, peers, self.clock, &self.registry) {
            Ok(service) => {
                service.start(&tasks);
                tasks.spawn("health-views", views::run(service.clone(), followers, tasks.shutdown().clone()));
                // This cannot fail, because it is set only here.
                let _ = fleet.set(service);
            }
            Err(error) => tracing::error!(%error, "cannot start the health aggregation service; this node does not collect health reports"),
        }
    }
}

async fn propose_health(proposer: &Proposer, batch: HealthBatch) -> Result<(), String> {
    let status = proposer.agreement().status();
    let command = Command {
        actor: "system/health".to_owned(),
        term: status.term,
        body: Some(command::Body::HealthBatch(batch)),
        ..Command::default()
    };
    // Proposed on this node only: when it no longer leads, its batch must not reach the new leader.
    proposer.here_only(command).await.map_err(|error| error.to_string())
}

fn leader_of(agreement: &Agreement) -> Leader {
    let status = agreement.status();
    match status.leader_member() {
        Some(leader) if leader.id == status.node_id => Leader::Here,
        Some(leader) => Leader::At(leader.instance.address),
        None => Leader::Unknown,
    }
}

/// What the sync service does with reports: the fleet merges them, and the attempts in them are counted for each follower.
pub fn take_report(fleet: Arc<OnceLock<FleetService>>, followers: Followers, clock: Clock) -> crate::node::sync_service::TakeReport {
    Arc::new(move |introduction, report| {
        let failed = |cell: &ReportCell| {
            let all = [cell.connect, cell.first_token_timeout, cell.server_error, cell.overloaded, cell.cut, cell.malformed];
            all.into_iter().map(u64::from).sum::<u64>()
        };
        let failures: u64 = report.cells.iter().map(failed).sum();
        let good: u64 = report.cells.iter().map(|cell| u64::from(cell.ok)).sum();
        // A report that is sent again is not counted twice: the fleet knows which ones are new.
        let new = fleet.get().is_none_or(|fleet| fleet.report(&introduction.region, &introduction.edge, report) == Taken::New);
        if new {
            followers.count(introduction, good + failures, failures, clock.unix_millis());
        }
    })
}

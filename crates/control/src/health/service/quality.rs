//! Carries the edges' reports of quality to the leader, whose analysis goes into the health entries of the log. Every node reads it from there.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidegate_admin::read::{ExperimentList, QualityTable};
use tidegate_health::mesh::AgreedHealth;
use tidegate_health::region::ConfiguredFleet;
use tidegate_proto::Kind;
use tidegate_proto::v1::QualityReport;
use tidegate_quality::{Analysis, Directives, Experiment, Record, Report};
use tidegate_routing::EndpointId;

use super::clients::Clients;
use super::{FleetService, Inner, Leader};
use crate::log::state::State;

/// What a node holds between two steps.
#[derive(Default)]
pub(super) struct Quality {
    /// Not yet with the leader's analysis.
    pending: Report,
    /// While this node leads.
    analysis: Option<Analysis>,
    /// As of this revision.
    experiments: (u64, Arc<[Experiment]>),
    /// For edges, with the health that they were read from.
    directives: (AgreedHealth, Bytes),
}

impl FleetService {
    /// What edges are to act on, as JSON. `None` without a leader: edges then judge by themselves.
    pub fn directives(&self) -> Option<Bytes> {
        Some(self.inner.quality.lock().directives.1.clone())
            .filter(|json| !json.is_empty() && (self.inner.peers.leader)() != Leader::Unknown)
    }

    /// Before a stop: passes on the reports that wait, or writes what the analysis holds back. It may wait for the log without end.
    pub async fn flush_quality(&self) {
        let inner = &self.inner;
        inner.share_quality(&mut Clients::default()).await;
        let mut awaited = {
            let mut quality = inner.quality.lock();
            let Some(analysis) = &mut quality.analysis else { return };
            inner.batcher.lock().take_quality(analysis.changes([], u64::MAX));
            // Earlier changes may not have reached the log either.
            let mut records = analysis.records();
            records.retain(|record| !Record::is_of_endpoints(&record.key));
            drop_stored(&mut records, inner.peers.published.load().health());
            inner.batcher.lock().take_quality(records.clone());
            records
        };
        while (inner.peers.leader)() == Leader::Here && !awaited.is_empty() {
            inner.signals.digested.notify_one();
            tokio::time::sleep(FLUSH_POLL).await;
            drop_stored(&mut awaited, inner.peers.published.load().health());
        }
    }

    /// The reports of all experiments, as of the log. With `only`, they have just the requests of these workspaces.
    #[must_use]
    pub fn experiments(&self, only: Option<&BTreeSet<String>>) -> ExperimentList {
        let state = self.inner.peers.published.load();
        let now_ms = self.inner.clock.unix_millis();
        let analysis = Analysis::restore(state.health().quality().filter(|(key, _)| Record::is_in_reports(key)), now_ms);
        let configured = self.inner.quality.lock().experiments(&state);
        ExperimentList { scope: "mesh".to_owned(), experiments: analysis.reports(&configured, only, now_ms) }
    }
}

impl Quality {
    /// This node no longer leads.
    pub(super) fn forget_analysis(&mut self) {
        self.analysis = None;
    }

    fn experiments(&mut self, state: &State) -> Arc<[Experiment]> {
        if self.experiments.0 != state.revision() {
            let all = state.newest().of_kind(Kind::Experiment);
            let all = all.filter_map(|(id, resource)| tidegate_spec::replicated::experiment(id.name(), &resource.body));
            self.experiments = (state.revision(), all.collect());
        }
        Arc::clone(&self.experiments.1)
    }

    /// Returns whether they have changed.
    fn read_directives(&mut self, health: &AgreedHealth) -> bool {
        if health.has_quality_of(&self.directives.0) && !self.directives.1.is_empty() {
            return false;
        }
        let directives = Directives::read(health.quality());
        let json = Bytes::from(serde_json::to_vec(&directives).unwrap_or_default());
        std::mem::replace(&mut self.directives, (health.clone(), json)).1 != self.directives.1
    }
}

impl Inner {
    /// Takes the report of an edge, or those of another node's edges.
    pub(super) fn take_quality(&self, json: &[u8]) {
        match serde_json::from_slice(json) {
            Ok(report) => self.quality.lock().pending.merge(report),
            Err(error) => tracing::debug!(%error, "a report of quality cannot be read"),
        }
    }

    /// One step of this node: it analyzes what has come if it leads, and otherwise passes that on.
    pub(super) async fn share_quality(&self, clients: &mut Clients) {
        let state = self.peers.published.load();
        let has_changed = self.quality.lock().read_directives(state.health());
        self.announce(has_changed);
        let address = match (self.peers.leader)() {
            Leader::Here => return self.analyze(&state),
            Leader::At(address) => address,
            Leader::Unknown => return self.quality.lock().forget_analysis(),
        };
        let mut report = {
            let mut quality = self.quality.lock();
            quality.forget_analysis();
            std::mem::take(&mut quality.pending)
        };
        if report.is_empty() {
            return;
        }
        let json = serde_json::to_vec(&report).unwrap_or_default().into();
        match clients.get(&address, &self.peers.dial).quality(QualityReport { json }).await {
            Ok(response) if response.get_ref().accepted => {}
            // It may have arrived, and would then count twice.
            Err(status) if status.code() != tonic::Code::Unavailable => tracing::debug!(%address, %status, "send reports of quality"),
            Ok(_) | Err(_) => {
                let pending = &mut self.quality.lock().pending;
                report.merge(std::mem::take(pending));
                *pending = report;
            }
        }
    }

    fn analyze(&self, state: &State) {
        let mut quality = self.quality.lock();
        let now_ms = self.clock.unix_millis();
        let experiments = quality.experiments(state);
        let report = std::mem::take(&mut quality.pending);
        let analysis = quality.analysis.get_or_insert_with(|| Analysis::restore(state.health().quality(), now_ms));
        let version = analysis.version();
        analysis.take(&report, &experiments, now_ms);
        if !analysis.tick(&experiments, now_ms) && analysis.version() == version {
            return;
        }
        let changes = analysis.changes(state.health().quality().map(|(key, _)| key), now_ms);
        if !changes.is_empty() {
            self.batcher.lock().take_quality(changes);
            self.signals.digested.notify_one();
        }
    }
}

fn drop_stored(records: &mut Vec<Record>, health: &AgreedHealth) {
    let stored: HashMap<_, _> = health.quality().collect();
    records.retain(|record| stored.get(&*record.key) != Some(&&*record.value));
}

pub(super) fn table(health: &AgreedHealth, configured: &ConfiguredFleet) -> QualityTable {
    let analysis = Analysis::restore(health.quality().filter(|(key, _)| Record::is_of_endpoints(key)), 0);
    let names = |id| configured.get(EndpointId(id)).map(|endpoint| (endpoint.name.clone(), endpoint.provider.clone()));
    QualityTable::of(analysis.findings(), analysis.valid_responses(), names)
}

const FLUSH_POLL: Duration = Duration::from_millis(20);

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use prost::Message;
    use tidegate_consensus::Room;
    use tidegate_proto::v1::{Command, command};
    use tidegate_runtime::mesh::PlainDialer;
    use tidegate_runtime::{Clock, Tasks};

    use super::*;
    use crate::health::{FleetConfig, FleetPeers};
    use crate::log::machine::Machine;

    fn leader() -> FleetService {
        let mut machine = Machine::new();
        machine.start_at_newest_level();
        let published = machine.published().clone();
        let machine = Mutex::new(machine);
        let peers = FleetPeers {
            published: published.clone(),
            discovered: Default::default(),
            nodes_of: Arc::new(|_| Vec::new()),
            tell_guest: Arc::new(|_, _| {}),
            leader: Arc::new(|| Leader::Here),
            propose: Arc::new(move |batch| {
                let command = Command { body: Some(command::Body::HealthBatch(batch)), ..Command::default() };
                machine.lock().apply(published.load().applied() + 1, 1, command.encode_to_vec().into());
                Box::pin(std::future::ready(Ok(())))
            }),
            room: Arc::new(|| Room::Plenty),
            dial: Arc::new(PlainDialer::default()),
        };
        FleetService::new(FleetConfig { region: "eu".to_owned(), node_id: 1 }, peers, Clock::start(), &prometheus::Registry::new()).unwrap()
    }

    #[tokio::test]
    async fn a_stop_waits_for_records_that_are_on_their_way_to_the_log() {
        let service = leader();
        let record = ("spent/0000000000000001", &b"5"[..]);
        let analysis = Analysis::restore([record], 0);
        service.inner.batcher.lock().take_quality(analysis.records());
        service.inner.quality.lock().analysis = Some(analysis);
        let tasks = Tasks::new();
        service.start(&tasks);
        service.flush_quality().await;
        assert_eq!(service.inner.peers.published.load().health().quality().collect::<Vec<_>>(), [record]);
    }
}

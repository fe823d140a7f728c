//! `GET /status`, for `tidegate status`: whether an edge serves, and whether its counters and records arrive.
//!
//! It works when nothing else does: it calls no other process. It is a probe, so it names API keys and their owners only to a client with a role.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use tidegate_admin::api::{
    BlockedCredential, ControlPlaneStatus, EdgeStatus, Failing, FileStatus, LedgerStatus, QuotaStoreStatus, RejectedField,
};
use tidegate_admin::read::{FailureQuery, fault_sentence, in_region};
use tidegate_admin::{Client, FeatureLevelView, Json, OverrideView, Permission, Result, State};
use tidegate_journal::progress::Destination;
use tidegate_journal::usage::Import;
use tidegate_routing::{ObservedState, OutageCause, Timestamp};
use tidegate_spec::MeshConfig;
use tidegate_spec::fault::FaultEffect;
use tidegate_spec::residency::Resident;

use super::EdgeSource;
use crate::active_config::state::RoutingState;
use crate::shared::Shared;

pub(super) async fn status(State(EdgeSource { shared, readiness }): State<EdgeSource>, client: Result<Client>) -> Json<EdgeStatus> {
    let may_read = client.is_ok_and(|client| client.principal.may(Permission::Read).is_ok());
    let gate = shared.spend.quotas.gate();
    let state = shared.state.load();
    let file = shared.file.load();
    let problems = &shared.problems;
    let credentials_out = state.credentials_out(Timestamp(shared.clock.micros())).map(|out| BlockedCredential {
        provider: out.provider.to_owned(),
        credential: out.credential.to_owned(),
        reason: out.reason.as_str().to_owned(),
        exchange_error: if may_read { state.providers.get(out.provider).and_then(|known| known.identity.as_ref()?.error()) } else { None },
        again_in_seconds: out.again_in.as_secs(),
    });
    let now = shared.clock.unix_seconds();
    let rejections = shared.health.learned_quirks.current(now).into_iter().map(|(endpoint, rejection)| RejectedField {
        endpoint: endpoint.to_string(),
        field: rejection.field.to_owned(),
        left_out: rejection.left_out,
        seconds_left: rejection.until - now,
    });
    let recent = shared.recent_failures(&FailureQuery::default());
    let failing = shared.failing(&recent).into_iter();
    let failing =
        failing.map(|one| Failing { message: format!("{} {}", one.sentence, one.extent()), unavailable_models: one.unavailable_models });
    let fault = shared.health.uptime.fault().map(|fault| format!("{} {}", fault_sentence(&fault, &shared.region), fault.evidence));
    let faults = shared.faults();
    let described = |effects: &'static [FaultEffect], what: &'static str| {
        let found = faults.iter().filter(move |fault| effects.contains(&fault.effect));
        let most = if may_read { MOST_FAULTS } else { 1 };
        found.take(most).map(move |fault| if may_read { format!("{what}: {}", fault.problem) } else { format!("{what}: {NEEDS_TOKEN}") })
    };
    let rejected_keys = described(&[FaultEffect::RejectsKeys], "API keys get 403");
    let without_effect = described(
        &[FaultEffect::Conflicts, FaultEffect::LacksOwner, FaultEffect::RestrictsNothing, FaultEffect::LacksProvider],
        "a restriction has a fault",
    );
    let residency = if may_read { residency_notes(&shared, &state.config) } else { Vec::new() };
    Json(EdgeStatus {
        failing: failing.collect(),
        problems: fault
            .into_iter()
            .chain(problems.reported().into_values())
            .chain(rejected_keys)
            .chain(shared.config.ledger.default_problem.clone())
            .collect(),
        notes: [
            Vec::from_iter(recent.waiting.sentence()),
            down_providers(&shared, &state),
            problems.new_models(&state),
            residency,
            without_effect.collect(),
        ]
        .concat(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        region: shared.region.to_string(),
        revision: state.snapshot.revision(),
        unready: readiness.missing(),
        file: FileStatus {
            rejected: file.rejected.as_ref().map(|reason| if may_read { reason.clone() } else { NEEDS_TOKEN.to_owned() }),
            rejected_since: problems.file.get(),
            restart: file.restart.iter().map(ToString::to_string).collect(),
        },
        requests: shared.load.in_flight.load(Ordering::Relaxed),
        counters: QuotaStoreStatus {
            store: if shared.config.quota.is_shared() { "redis" } else { "memory" }.to_owned(),
            answers: gate.is_store_up(),
            refusal: gate.store_refusal().map(|refusal| refusal.to_string()),
            eviction_policy: gate.store().eviction_policy(),
            edges: gate.live_edges(),
            settlements_waiting: gate.pending_settlements(),
        },
        ledger: LedgerStatus {
            journal: shared.config.ledger.directory.is_some(),
            failing: shared.spend.ledger.failing().into_iter().map(Destination::as_str).map(str::to_owned).collect(),
            only_in_redis: only_in_redis(&shared).map(str::to_owned),
        },
        files_failing_since: problems.files.get(),
        credentials_out: credentials_out.collect(),
        rejections: rejections.collect(),
        control_plane: shared.config.control.is_some().then(|| ControlPlaneStatus {
            confirmed_seconds_ago: shared.link.routed.age(shared.clock.micros()).map(|age| age.as_secs()),
            lost_since: problems.control_lost.get(),
            rejected_since: problems.revision.get(),
            feature_level: FeatureLevelView::new(shared.link.cluster_level.get()),
        }),
        overrides: state.config.overrides.iter().map(OverrideView::from).collect(),
    })
}

/// They are no fault of the edge, but they are what the console says.
fn down_providers(shared: &Shared, state: &RoutingState) -> Vec<String> {
    let mut names = BTreeSet::new();
    for (endpoint, target) in state.snapshot.endpoints().iter().zip(state.targets()) {
        let status = shared.uptime().status(endpoint.id());
        if status.state == ObservedState::Down && status.cause == OutageCause::Provider {
            names.insert(&target.provider.name);
        }
    }
    names.into_iter().map(|name| format!("{name} is down{}: `tidegate health` has its endpoints", in_region(&shared.region))).collect()
}

/// Names each service and trace receiver that gets prompts which must stay in a region, and that declares none.
fn residency_notes(shared: &Shared, config: &MeshConfig) -> Vec<String> {
    let mut of_services = BTreeMap::new();
    let mut of_receiver = None;
    for Resident { name, data_regions, checks, traces_content } in config.residents() {
        let prompts = || format!("prompts of the {name}, which must stay in `{}`", data_regions.join("` and `"));
        for (_, check) in checks.into_iter().filter(|(_, check)| check.service_region.is_none()) {
            let service = &check.service;
            let note = || format!("The guardrail service `{service}` gets {}. Declare its `service_region`.", prompts());
            of_services.entry(service).or_insert_with(note);
        }
        if traces_content && shared.telemetry.is_on() && shared.telemetry.receiver_region().is_none() && of_receiver.is_none() {
            of_receiver = Some(format!("The trace receiver gets {}. Declare `telemetry.receiver_region`.", prompts()));
        }
    }
    of_services.into_values().chain(of_receiver).collect()
}

fn only_in_redis(shared: &Shared) -> Option<&'static str> {
    match shared.spend.mesh_totals.as_ref()?.unsent().import() {
        Import::Unknown => None,
        Import::Due => Some("history"),
        Import::Done => Some("nothing"),
    }
}

/// Of each kind, so that the status stays readable.
const MOST_FAULTS: usize = 20;
const NEEDS_TOKEN: &str = "the details need one of the edge's `admin.tokens`; `tidegate check` finds them in its file or in an export";

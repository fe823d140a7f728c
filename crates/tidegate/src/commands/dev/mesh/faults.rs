//! Begins and ends the faults that the console's map offers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::Permission::Public;
use tidegate_admin::operations::OpsResult;
use tidegate_admin::{AdminError, Json, Query, Routes, State};
use tidegate_console::demo::controls::{DemoFault, DemoState, FaultChange, FaultKind, PATH};
use tidegate_provider_sim::{Fault, FaultRule};
use tokio::sync::watch;

use super::clients::{LIMITED_KEY, Tally};
use super::files::Plan;
use super::processes::Processes;
use super::timeline::Timeline;
use crate::commands::dev::fleet::Simulated;

/// The faults that last. The network and the clients follow them.
#[derive(Debug, Default)]
pub(super) struct ActiveFaults(BTreeSet<DemoFault>);

impl ActiveFaults {
    pub(super) fn has(&self, kind: FaultKind, target: &str) -> bool {
        self.0.iter().any(|fault| fault.kind == kind && fault.target == target)
    }

    /// For sorting a process of a region: one that runs and is not cut off comes first.
    pub(super) fn rank(&self, process: &str, region: &str) -> (bool, bool) {
        (self.has(FaultKind::Stop, process), self.has(FaultKind::Cut, region))
    }
}

pub(super) struct Faults {
    pub(super) plan: Arc<Plan>,
    pub(super) active: watch::Sender<ActiveFaults>,
    pub(super) providers: Vec<Simulated>,
    pub(super) processes: Arc<Mutex<Processes>>,
    pub(super) tally: Arc<Tally>,
    pub(super) timeline: Timeline,
}

impl Faults {
    pub(super) fn routes(self: &Arc<Self>) -> Routes {
        Routes::new()
            .get(PATH, state, Public.to("getDemo", "the faults of the demo, and what its clients got"))
            .post(PATH, change, Public.to("changeDemoFault", "begin or end a fault"))
            .with_state(Arc::clone(self))
    }

    /// Lets the map start a process again that has ended by itself.
    pub(super) fn note_exit(&self, process: &str) {
        let fault = DemoFault { kind: FaultKind::Stop, target: process.to_owned() };
        if self.all().contains(&fault) {
            self.active.send_if_modified(|active| active.0.insert(fault));
        }
    }

    fn all(&self) -> Vec<DemoFault> {
        let plan = &self.plan;
        let fault = |kind, target: &str| DemoFault { kind, target: target.to_owned() };
        // The first is the default, and has the most traffic.
        let mut all: Vec<DemoFault> = self.providers.iter().map(|provider| fault(FaultKind::Hang, provider.vendor.slug)).collect();
        all.sort_by_key(|fault| fault.target != BUSIEST_PROVIDER);
        all.extend(plan.regions().into_iter().rev().flat_map(|region| [fault(FaultKind::Egress, region), fault(FaultKind::Cut, region)]));
        all.extend(plan.nodes().map(|(node, _)| fault(FaultKind::Stop, &Plan::node_name(node))));
        all.extend(plan.edges().iter().map(|edge| fault(FaultKind::Stop, &edge.name)));
        all.extend(plan.redis.iter().flat_map(|_| plan.regions()).map(|region| fault(FaultKind::Stop, &format!("redis-{region}"))));
        all.extend([fault(FaultKind::Quota, LIMITED_KEY)]);
        all
    }

    fn state(&self) -> DemoState {
        // `/sims` can end a hang too.
        let has_ended =
            |fault: &DemoFault| fault.kind == FaultKind::Hang && self.provider(&fault.target).is_some_and(|one| !one.handle.is_down());
        self.active.send_if_modified(|active| active.0.extract_if(.., has_ended).count() > 0);
        let active = self.active.borrow();
        let running: Vec<String> =
            self.plan.nodes().map(|(node, _)| Plan::node_name(node)).filter(|name| !active.has(FaultKind::Stop, name)).collect();
        // The last control node serves the page that repairs the others.
        let is_possible = |fault: &DemoFault| !active.0.contains(fault) && running != [fault.target.as_str()];
        let (seconds, clients) = self.tally.counts();
        DemoState {
            possible: self.all().into_iter().filter(is_possible).collect(),
            active: active.0.iter().cloned().collect(),
            seconds,
            clients,
            store: self.plan.store_sentence().to_owned(),
        }
    }

    fn provider(&self, slug: &str) -> Option<&Simulated> {
        self.providers.iter().find(|provider| provider.vendor.slug == slug)
    }

    fn change(&self, FaultChange { kind, target, end }: FaultChange) -> Result<(), AdminError> {
        let fault = DemoFault { kind, target };
        let mut processes = self.processes.lock();
        let DemoState { possible, active, .. } = self.state();
        if !self.all().contains(&fault) {
            return Err(AdminError::not_found(format!("The demo has no such `target`: `{:.100}`.", fault.target)));
        }
        if active.contains(&fault) != end {
            return Ok(());
        }
        if !end && !possible.contains(&fault) {
            return Err(AdminError::bad_request("This is the last control node, and it serves the console. Repair another one first."));
        }
        match (kind, self.provider(&fault.target)) {
            (FaultKind::Hang, Some(provider)) => provider.handle.set_faults(Vec::from_iter((!end).then(|| FaultRule::always(Fault::Hang)))),
            (FaultKind::Stop, _) if end => {
                self.plan.forget_crash(&fault.target);
                processes.start_again(&fault.target).map_err(|error| AdminError::unavailable("start_failed", format!("{error:#}")))?;
            }
            (FaultKind::Stop, _) => processes.kill_after(&fault.target, LAST_RESPONSE),
            _ => {}
        }
        if active.is_empty() {
            self.tally.reset();
        }
        self.timeline.tell(&format!("{}{}", if end { "repaired: " } else { "" }, fault.description()));
        self.active.send_if_modified(|active| if end { active.0.remove(&fault) } else { active.0.insert(fault) });
        Ok(())
    }
}

async fn state(State(faults): State<Arc<Faults>>) -> Json<DemoState> {
    Json(faults.state())
}

async fn change(State(faults): State<Arc<Faults>>, Query(change): Query<FaultChange>) -> OpsResult<DemoState> {
    faults.change(change)?;
    Ok(Json(faults.state()))
}

const BUSIEST_PROVIDER: &str = "kelpforge";
/// The node that is stopped may be the one whose console has asked for that.
const LAST_RESPONSE: Duration = Duration::from_millis(500);

//! A gateway that knows the faults. It has Tidegate's price weights, learns nothing, and abandons nothing.

use std::collections::HashMap;
use std::time::Duration;

use tidegate_routing::{AttemptOutcome, Health, Intent, Next, Plan, Preferences, Settings, Snapshot, Timestamp};

use super::clients::{AttemptId, Gateway, seconds};
use super::providers::{Fault, PROVIDERS};
use super::tidegate::{intent, preferences, provider_of, snapshot};
use super::workload::{Request, SDK_TIMEOUT, Workload};

pub(super) struct Oracle {
    workload: Workload,
    fault: Fault,
    snapshot: Snapshot,
    /// It is never told how an attempt has ended, so prices alone decide.
    health: Health,
    tried: HashMap<usize, Vec<usize>>,
}

impl Oracle {
    pub(super) fn new(workload: Workload, fault: Fault) -> Oracle {
        let snapshot = snapshot(workload, Settings { exploration_share: 0.0, ..Settings::default() });
        Oracle { workload, fault, health: Health::new(&snapshot, None), snapshot, tried: HashMap::new() }
    }
}

impl Gateway for Oracle {
    fn is_ready(&self, edge: usize, now: Timestamp) -> bool {
        !(0..PROVIDERS.len()).all(|provider| self.fault.affects(self.workload, provider, edge, seconds(now)))
    }

    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)> {
        let tried = self.tried.entry(id).or_default();
        let avoided = (0..PROVIDERS.len())
            .filter(|provider| tried.contains(provider) || self.fault.affects(self.workload, *provider, request.edge, seconds(now)));
        let preferences =
            Preferences { ignore: avoided.map(|provider| PROVIDERS[provider].into()).collect(), ..preferences(self.workload, request) };
        let mut plan = Plan::new(&self.snapshot, Intent { preferences: preferences.into(), ..intent(request) }).ok()?;
        let Next::Attempt(attempt) = plan.next(&self.snapshot, &self.health, now) else { return None };
        tried.push(provider_of(attempt.endpoint));
        Some((provider_of(attempt.endpoint), NEVER))
    }

    fn check(&mut self, _id: AttemptId, _last_chunk: Option<Timestamp>, _now: Timestamp) -> Option<Duration> {
        Some(NEVER)
    }

    fn ended(&mut self, _id: AttemptId, _outcome: &AttemptOutcome, _now: Timestamp) {}
}

const NEVER: Duration = Duration::from_secs(2 * SDK_TIMEOUT as u64);

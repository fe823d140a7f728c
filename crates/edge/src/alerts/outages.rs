//! Tells the webhooks of `defaults.outage_alerts` when a model becomes unavailable, the region cannot reach providers or the process has a problem,
//! and when that is over.
//!
//! Each edge judges by its own requests. The first that finds an outage claims it for as long as it lasts, and also sends the recovery.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_admin::read::{FailureQuery, ModelOutcomes, fault_sentence, in_region};
use tidegate_admin::words::list;
use tidegate_health::edge::SAME_FAULT;
use tidegate_routing::OutageCause;
use tidegate_runtime::Tasks;
use tokio::sync::mpsc;

use super::webhooks::{Sender, envelope};
use crate::providers::renewal::until_shutdown;

/// Starts the task, which runs until `tasks` shut down.
pub(super) fn start(sender: Arc<Sender>, tasks: &Tasks) {
    let mut announcer = Announcer {
        sender,
        tasks: tasks.clone(),
        queues: HashMap::new(),
        outages: Outages::default(),
        problems: BTreeMap::new(),
        claimed_period: 0,
        suspected: Vec::new(),
        fault: None,
    };
    until_shutdown(tasks, "outage-alerts", async move {
        loop {
            tokio::time::sleep(EVERY).await;
            if !announcer.sender.shared.state.load().config.defaults.outage_alerts.is_empty() {
                announcer.announce_fault().await;
                announcer.announce_models().await;
                announcer.announce_problems();
            }
        }
    });
}

struct Announcer {
    sender: Arc<Sender>,
    tasks: Tasks,
    /// The ID and body of each event, by webhook. Each has one task, so that no recovery overtakes its outage.
    queues: HashMap<String, mpsc::Sender<(String, String)>>,
    outages: Outages,
    /// Those that were announced.
    problems: BTreeMap<&'static str, String>,
    /// In which the claims of ongoing outages were renewed.
    claimed_period: u64,
    /// The models that were unavailable at the last look. By the next one, checks have shown whether the network is at fault.
    suspected: Vec<String>,
    /// While the region has a fault: since when in Unix milliseconds, and once that is settled, whether this edge has announced it.
    fault: Option<(u64, Option<bool>)>,
}

/// The models that are unavailable, each with whether this edge has announced it.
#[derive(Default)]
struct Outages(BTreeMap<String, bool>);

impl Outages {
    fn begun(&self, now: &[ModelOutcomes]) -> Vec<String> {
        now.iter().filter(|one| one.is_unavailable() && !self.0.contains_key(&one.model)).map(|one| one.model.clone()).collect()
    }

    /// Forgets the outages that are over, and returns those that this edge has announced. A model that nobody asks for has not recovered.
    fn end(&mut self, now: &[ModelOutcomes]) -> Vec<String> {
        let serving = now.iter().filter(|one| one.served > RECOVERED_FACTOR * (one.failed + one.waiting));
        let with_server = |model: &str| [model.to_owned(), format!("{}/*", model.split('/').next().unwrap_or_default())];
        serving.flat_map(|one| with_server(&one.model)).filter(|model| self.0.remove(model) == Some(true)).collect()
    }
}

impl Announcer {
    /// Whether this edge is the one of its region that announces `subject`. The winner also takes the next period, so that no edge that is late wins that.
    async fn claim(&self, subject: &str) -> bool {
        let shared = &self.sender.shared;
        let now = shared.clock.unix_millis() / CLAIM_MS;
        for period in [now, now + 1] {
            let id = blake3::hash(format!("outage {subject} {} {period}", shared.region).as_bytes()).to_hex();
            // If nobody can decide, two messages are better than none.
            match self.sender.claim(&id[..32], (period + 2) * CLAIM_MS).await {
                Ok(true) => {}
                result => return result.unwrap_or(true),
            }
        }
        true
    }

    /// One event stands for all models that the fault makes unavailable.
    async fn announce_fault(&mut self) {
        let shared = Arc::clone(&self.sender.shared);
        let region = &*shared.region;
        let now_ms = shared.clock.unix_millis();
        let Some(fault) = shared.uptime().fault_within(if self.fault.is_some() { SAME_FAULT } else { 1 }) else {
            if self.fault.take().is_some_and(|(_, is_ours)| is_ours == Some(true)) {
                self.send(
                    "providers.recovered",
                    &format!("Providers can be reached again{}.", in_region(region)),
                    &json!({ "region": region }),
                );
            }
            return;
        };
        let (since_ms, is_ours) = *self.fault.get_or_insert((now_ms, None));
        if is_ours == Some(false) || (is_ours.is_none() && fault.cause == OutageCause::Unknown && now_ms < since_ms + WITNESS_MS) {
            return;
        }
        let has_claim = self.claim("providers").await;
        if is_ours.is_none() && has_claim {
            let data = json!({ "region": region, "cause": fault.cause, "providers": fault.providers });
            self.send("providers.unreachable", &format!("{} {}", fault_sentence(&fault, region), fault.evidence), &data);
        }
        self.fault = Some((since_ms, is_ours.or(Some(has_claim))));
    }

    async fn announce_models(&mut self) {
        let shared = Arc::clone(&self.sender.shared);
        let region = &*shared.region;
        let recent = shared.recent_failures(&FailureQuery::default());
        let mut begun = Vec::new();
        let period = shared.clock.unix_millis() / CLAIM_MS;
        if std::mem::replace(&mut self.claimed_period, period) != period {
            for ongoing in recent.models.iter().filter(|one| one.failed + one.waiting > 0 && self.outages.0.get(&one.model) == Some(&true))
            {
                self.claim(&ongoing.model).await;
            }
        }
        let suspected = std::mem::replace(&mut self.suspected, self.outages.begun(&recent.models));
        let fault = shared.uptime().fault_within(OUTCOMES_LAST);
        let state = shared.state.load_full();
        let is_explained = |model: &String| {
            let mut endpoints = state.targets().iter().filter(|target| *target.model == **model);
            fault.as_ref().is_some_and(|fault| endpoints.any(|target| fault.providers.contains(&target.provider.info.slug)))
        };
        for model in suspected.into_iter().filter(|model| self.suspected.contains(model) && !is_explained(model)) {
            let is_ours = self.claim(&model).await;
            begun.extend(is_ours.then(|| model.clone()));
            self.outages.0.insert(model, is_ours);
        }
        if !begun.is_empty() {
            let mut of_begun = recent.clone();
            of_begun.failures.retain(|one| begun.contains(&one.kind.model));
            of_begun.models.retain(|one| begun.contains(&one.model));
            let failing = shared.failing(&of_begun);
            let causes: BTreeSet<_> = failing.iter().map(|one| one.cause).collect();
            let why: String = failing.iter().map(|one| format!(" {}", one.sentence)).collect();
            let text = format!("Unavailable{}: {}.{why}", in_region(region), list(&begun, MOST_NAMES));
            self.send("model.unavailable", &text, &json!({ "region": region, "models": begun, "causes": causes }));
        }
        let ended = self.outages.end(&recent.models);
        if !ended.is_empty() {
            let text = format!("Available again{}: {}.", in_region(region), list(&ended, MOST_NAMES));
            self.send("model.recovered", &text, &json!({ "region": region, "models": ended }));
        }
    }

    fn announce_problems(&mut self) {
        let now = self.sender.shared.problems.reported();
        let before = std::mem::replace(&mut self.problems, now.clone());
        for (kind, message) in now.iter().filter(|(kind, _)| !before.contains_key(*kind)) {
            self.send("server.problem", message, &json!({ "problem": kind }));
        }
        for (kind, message) in before.iter().filter(|(kind, _)| !now.contains_key(*kind)) {
            self.send("server.recovered", &format!("Resolved: {message}"), &json!({ "problem": kind }));
        }
    }

    fn send(&mut self, kind: &str, text: &str, data: &Value) {
        let shared = &self.sender.shared;
        let id = format!("evt_{:032x}", fastrand::u128(..));
        let body = envelope(kind, &id, text, data, shared.clock.unix_millis());
        for webhook in &shared.state.load().config.defaults.outage_alerts {
            let queue = self.queues.entry(webhook.clone()).or_insert_with(|| {
                let (queue, mut events) = mpsc::channel::<(String, String)>(QUEUED);
                let sender = Arc::clone(&self.sender);
                let webhook = webhook.clone();
                until_shutdown(&self.tasks, "outage-alert", async move {
                    while let Some((id, body)) = events.recv().await {
                        sender.deliver(&webhook, &id, &body, None).await;
                    }
                });
                queue
            });
            if queue.try_send((id.clone(), body.clone())).is_err() {
                shared.metrics.policy("alert", webhook, "failed");
            }
        }
    }
}

const EVERY: Duration = Duration::from_secs(5);
/// Another region has had the time to explain a fault by then.
const WITNESS_MS: u64 = 20_000;
/// Seconds for which a failure counts in the outcomes of its model.
const OUTCOMES_LAST: u64 = 120;
/// The length of a period that is claimed.
const CLAIM_MS: u64 = 120_000;
/// More than just a majority, so that a model of which half the requests fail does not flap.
const RECOVERED_FACTOR: u64 = 3;
const QUEUED: usize = 64;
const MOST_NAMES: usize = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_ends_when_requests_are_served_and_not_when_they_stop() {
        let now = |model: &str, served, failed| [ModelOutcomes { model: model.to_owned(), served, failed, ..ModelOutcomes::default() }];
        let mut outages = Outages([("a/m".to_owned(), true), ("b/m".to_owned(), false), ("gpu/*".to_owned(), true)].into());
        assert!(outages.begun(&now("a/m", 0, 9)).is_empty());
        assert_eq!(outages.begun(&now("c/m", 0, 9)), ["c/m"]);
        assert!(outages.end(&[]).is_empty() && outages.end(&now("a/m", 10, 9)).is_empty());
        assert_eq!(outages.end(&now("a/m", 1, 0)), ["a/m"]);
        assert!(outages.end(&now("b/m", 1, 0)).is_empty(), "another edge has announced it");
        assert_eq!(outages.end(&now("gpu/qwen", 1, 0)), ["gpu/*"]);
        assert!(outages.0.is_empty());
    }
}

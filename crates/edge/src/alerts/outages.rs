//! Tells the receivers of `defaults.outage_alerts` when a provider is down, a model is unavailable, the region cannot reach providers or the
//! process has a problem, and when that is over.
//!
//! The first edge that finds an outage claims it for as long as it lasts, and also sends the recovery. Each edge judges models by its own
//! requests. Providers are judged by the region's record, so another edge sends their recovery if the first is gone.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tidegate_admin::read::{FailureQuery, ModelOutcomes, ProviderState, fault_sentence, in_region};
use tidegate_admin::words::list;
use tidegate_health::edge::SAME_FAULT;
use tidegate_routing::{OutageCause, StateReason};
use tidegate_runtime::Tasks;
use tidegate_spec::resource::AlertEvent;
use tokio::sync::mpsc;

use super::down_providers::{Condition, Seen};
use super::handover::{Handover, Unresolved};
use super::memory::{OpenOutages, RegionalOutage};
use super::notification::{Kind, Notification, digest};
use super::sender::Sender;
use crate::active_config::state::RoutingState;
use crate::providers::renewal::until_shutdown;

/// Starts the task, which runs until `tasks` shut down.
pub(super) fn start(sender: Arc<Sender>, tasks: &Tasks) {
    let (open, unsent) = sender.memory.read(|kept| (kept.outages.clone(), kept.outbox.clone()));
    let mut announcer = Announcer {
        tasks: tasks.clone(),
        queues: HashMap::new(),
        started_ms: sender.shared.clock.unix_millis(),
        inherited_problems: open.problems.keys().cloned().collect(),
        open,
        claimed_period: 0,
        suspected: Vec::new(),
        down_since_ms: HashMap::new(),
        fault_since_ms: None,
        sender,
    };
    until_shutdown(tasks, "outage-alerts", async move {
        let mut unsent = unsent;
        let handover = Handover::of(&announcer.sender.shared);
        loop {
            tokio::time::sleep(EVERY).await;
            if !announcer.sender.shared.state.load().config.defaults.outage_alerts.is_empty() {
                for (receiver, notification) in std::mem::take(&mut unsent) {
                    announcer.enqueue(&receiver, notification);
                }
                announcer.look().await;
            }
            if let Some(handover) = &handover {
                announcer.hand_over(handover).await;
            }
        }
    });
}

struct Announcer {
    sender: Arc<Sender>,
    tasks: Tasks,
    /// By receiver. Each has one task, so that no recovery overtakes its outage.
    queues: HashMap<String, mpsc::Sender<Notification>>,
    started_ms: u64,
    open: OpenOutages,
    /// Those of an earlier process that this one has not found yet.
    inherited_problems: BTreeSet<String>,
    /// In which the claims of ongoing outages were renewed.
    claimed_period: u64,
    /// The models that were unavailable at the last look. By the next one, checks have shown whether the network is at fault.
    suspected: Vec<String>,
    /// By slug, the providers that were down at the last look.
    down_since_ms: HashMap<String, u64>,
    fault_since_ms: Option<u64>,
}

impl OpenOutages {
    fn begun(&self, now: &[ModelOutcomes]) -> Vec<String> {
        now.iter().filter(|one| one.is_unavailable() && !self.models.contains_key(&one.model)).map(|one| one.model.clone()).collect()
    }

    /// Forgets the outages of models that are over. A model that nobody asks for has not recovered.
    ///
    /// Returns the models that this edge has announced, and the incidents that have no other model left.
    fn end(&mut self, now: &[ModelOutcomes]) -> (Vec<String>, Vec<String>) {
        let serving = now.iter().filter(|one| one.served > RECOVERED_FACTOR * (one.failed + one.waiting));
        let ended = serving.flat_map(|one| with_server(&one.model)).filter_map(|model| Some((self.models.remove(&model)??, model)));
        let (mut incidents, models): (BTreeSet<String>, Vec<String>) = ended.unzip();
        for ongoing in self.models.values().flatten() {
            incidents.remove(ongoing);
        }
        (models, incidents.into_iter().collect())
    }
}

impl Announcer {
    async fn look(&mut self) {
        let period = self.now_ms() / CLAIM_MS;
        let renews = period != self.claimed_period;
        self.claimed_period = period;

        self.announce_fault(renews).await;
        self.announce_models(renews).await;
        self.announce_providers(renews).await;
        self.announce_problems();
        if self.sender.memory.read(|kept| kept.outages != self.open) {
            self.sender.memory.change(|kept| kept.outages = self.open.clone());
        }
    }

    /// Also takes over from an edge that is gone.
    async fn hand_over(&mut self, handover: &Handover) {
        if self.sender.shared.state.load().services.is_empty() {
            return;
        }
        let Unresolved { budgets, outages, outbox } = match handover.exchange(&self.sender.memory).await {
            Ok(Some(unresolved)) => unresolved,
            Ok(None) => return,
            // The quota store reports a Redis that fails.
            Err(error) => return tracing::debug!(error, "open alerts were not shared"),
        };
        self.open.models.extend(outages.models);
        self.open.providers.extend(outages.providers);
        self.open.fault = outages.fault.or(self.open.fault.take());
        self.sender.memory.change(|kept| {
            kept.budgets.extend(budgets);
            kept.outages = self.open.clone();
        });
        for (receiver, notification) in outbox {
            self.send(vec![receiver], &notification);
        }
    }

    /// One event stands for all models that the fault makes unavailable.
    async fn announce_fault(&mut self, renews: bool) {
        let shared = Arc::clone(&self.sender.shared);
        let region = &*shared.region;
        let now_ms = self.now_ms();
        let is_known = self.fault_since_ms.is_some() || self.open.fault.is_some();
        let Some(fault) = shared.uptime().fault_within(if is_known { SAME_FAULT } else { 1 }) else {
            let is_inherited = self.fault_since_ms.is_none() && self.is_starting();
            if !is_inherited && let Some(outage) = self.open.fault.take() {
                let text = format!("Providers can be reached again{}.", in_region(region));
                let kind = Kind::Recovery(AlertEvent::ProvidersUnreachable);
                self.open.fault = self.recover(outage, FAULT, self.regional(kind, FAULT, text, json!({ "region": region })), 0).await;
            }
            self.fault_since_ms.take_if(|_| self.open.fault.is_none());
            return;
        };
        let since_ms = *self.fault_since_ms.get_or_insert(now_ms);
        if self.open.fault.is_none() && fault.cause == OutageCause::Unknown && now_ms < since_ms + WITNESS_MS {
            return;
        }
        let known = self.open.fault.take();
        let mut outage = self.claimed(known, FAULT, renews).await;
        let text = format!("{} {}", fault_sentence(&fault, region), fault.evidence);
        let data = json!({ "region": region, "cause": fault.cause, "providers": fault.providers });
        self.tell(&mut outage, self.receivers(), &self.regional(Kind::Alert(AlertEvent::ProvidersUnreachable), FAULT, text, data));
        self.open.fault = Some(outage);
    }

    async fn announce_models(&mut self, renews: bool) {
        let shared = Arc::clone(&self.sender.shared);
        let region = &*shared.region;
        let recent = shared.recent_failures(&FailureQuery::default());
        if renews {
            let is_ours = |model: &String| self.open.models.get(model).is_some_and(Option::is_some);
            for ongoing in recent.models.iter().filter(|one| one.failed + one.waiting > 0 && is_ours(&one.model)) {
                self.claim(&ongoing.model).await;
            }
        }
        let suspected = std::mem::replace(&mut self.suspected, self.open.begun(&recent.models));
        let fault = shared.uptime().fault_within(OUTCOMES_LAST);
        let state = shared.state.load_full();
        let is_explained = |model: &String| {
            let mut endpoints = state.targets().iter().filter(|target| *target.model == **model);
            fault.as_ref().is_some_and(|fault| endpoints.any(|target| fault.providers.contains(&target.provider.info.slug)))
        };
        let mut begun = Vec::new();
        for model in suspected.into_iter().filter(|model| self.suspected.contains(model) && !is_explained(model)) {
            if self.claim(&model).await {
                begun.push(model);
            } else {
                self.open.models.insert(model, None);
            }
        }
        if !begun.is_empty() {
            let mut of_begun = recent.clone();
            of_begun.failures.retain(|one| begun.contains(&one.kind.model));
            of_begun.models.retain(|one| begun.contains(&one.model));
            let failing = shared.failing(&of_begun);
            let causes: BTreeSet<_> = failing.iter().map(|one| one.cause).collect();
            let why: String = failing.iter().map(|one| format!(" {}", one.sentence)).collect();
            let text = format!("Unavailable{}: {}.{why}", in_region(region), list(&begun, MOST_NAMES));
            let data = json!({ "region": region, "models": begun, "causes": causes });
            let alert = Notification::new(Kind::Alert(AlertEvent::ModelUnavailable), text, data, self.now_ms());
            self.open.models.extend(begun.into_iter().map(|model| (model, Some(alert.id.clone()))));
            self.send(self.receivers(), &alert);
        }
        let (ended, incidents) = self.open.end(&recent.models);
        if !ended.is_empty() {
            let text = format!("Available again{}: {}.", in_region(region), list(&ended, MOST_NAMES));
            let data = json!({ "region": region, "models": ended });
            let recovery = Notification::new(Kind::Recovery(AlertEvent::ModelUnavailable), text, data, self.now_ms());
            self.send(self.receivers(), &Notification { incidents, ..recovery });
        }
    }

    async fn announce_providers(&mut self, renews: bool) {
        let shared = Arc::clone(&self.sender.shared);
        let state = shared.state.load_full();
        let now_ms = self.now_ms();
        let mut by_provider: BTreeMap<&str, Vec<Seen<'_>>> = BTreeMap::new();
        let blocked = shared.unusable(&state).into_iter().filter(|unusable| unusable.state == ProviderState::Blocked);
        let blocked: BTreeSet<String> = blocked.map(|unusable| unusable.provider).collect();
        for (endpoint, target) in state.snapshot.endpoints().iter().zip(state.targets()) {
            let is_blocked = blocked.contains(&target.provider.info.slug);
            let seen = Seen { model: &target.model, status: shared.uptime().status(endpoint.id()), is_blocked };
            by_provider.entry(&target.provider.info.slug).or_default().push(seen);
        }
        let down: BTreeSet<&str> = by_provider.iter().filter(|(_, all)| all.iter().any(Seen::is_down)).map(|(slug, _)| *slug).collect();
        self.down_since_ms.retain(|slug, _| down.contains(slug.as_str()));
        let mut due: BTreeSet<String> = self.open.providers.keys().cloned().collect();
        for slug in down {
            if now_ms >= *self.down_since_ms.entry(slug.to_owned()).or_insert(now_ms) + DOWN_FOR_MS {
                due.insert(slug.to_owned());
            }
        }

        for slug in due {
            let subject = format!("provider {slug}");
            let known = self.open.providers.remove(&slug);
            let endpoints = by_provider.get(slug.as_str()).map(Vec::as_slice).unwrap_or_default();
            let outage = match (Condition::of(endpoints, known.as_ref().map_or(&BTreeSet::new(), |outage| &outage.models)), known) {
                (Condition::Down(models), known) => {
                    let mut outage = self.claimed(known, &subject, renews).await;
                    let (text, data) = describe_down(&slug, &models, &by_provider, &shared.region);
                    let alert = self.regional(Kind::Alert(AlertEvent::ProviderDown), &subject, text, data);
                    self.tell(&mut outage, self.not_told_otherwise(&state, &models), &alert);
                    outage.models.extend(models);
                    Some(outage)
                }
                // Models that an own server lists are missing until they are discovered again.
                (Condition::Removed, known) if self.is_starting() => known,
                (Condition::Unknown, known) | (_, known @ None) => known,
                (ended @ (Condition::Recovered | Condition::Removed), Some(outage)) => {
                    let news = if ended == Condition::Recovered { "works again" } else { "no longer has the models that were down" };
                    let text = format!("The provider `{slug}` {news}{}.", in_region(&shared.region));
                    let data = json!({ "region": &*shared.region, "provider": slug, "models": outage.models });
                    let recovery = self.regional(Kind::Recovery(AlertEvent::ProviderDown), &subject, text, data);
                    self.recover(outage, &subject, recovery, UP_FOR_MS).await
                }
            };
            self.open.providers.extend(outage.map(|outage| (slug, outage)));
        }
    }

    /// One cause is one alert: a receiver that hears that all these models are unavailable is not also told that their provider is down.
    fn not_told_otherwise(&self, state: &RoutingState, models: &BTreeSet<String>) -> Vec<String> {
        let is_unavailable =
            |model: &String| with_server(model).iter().any(|name| self.open.models.contains_key(name) || self.suspected.contains(name));
        let mut receivers = self.receivers();
        if models.iter().all(is_unavailable) {
            receivers.retain(|receiver| {
                let filter = state.services.get(receiver).and_then(|service| service.config.provider.filter.as_ref());
                filter.is_some_and(|filter| !filter.accepts(AlertEvent::ModelUnavailable, None, None))
            });
        }
        receivers
    }

    fn announce_problems(&mut self) {
        let now = self.sender.shared.problems.reported();
        let claimant = self.sender.memory.read(|kept| kept.claimant.clone());
        let now_ms = self.now_ms();
        let of_problem = |kind, problem: &str, text| Notification {
            incidents: vec![digest(&format!("problem {problem} {claimant}"))],
            ..Notification::new(kind, text, json!({ "problem": problem }), now_ms)
        };
        for (problem, message) in &now {
            self.inherited_problems.remove(*problem);
            if self.open.problems.insert((*problem).to_owned(), message.clone()).is_none() {
                self.send(self.receivers(), &of_problem(Kind::Alert(AlertEvent::ServerProblem), problem, message.clone()));
            }
        }
        if !self.is_starting() {
            self.inherited_problems.clear();
        }
        let is_over = |problem: &String, _: &mut String| !now.contains_key(problem.as_str()) && !self.inherited_problems.contains(problem);
        let ended: Vec<_> = self.open.problems.extract_if(.., is_over).collect();
        for (problem, message) in ended {
            self.send(self.receivers(), &of_problem(Kind::Recovery(AlertEvent::ServerProblem), &problem, format!("Resolved: {message}")));
        }
    }

    /// An ongoing outage, which is claimed if it is new.
    async fn claimed(&self, known: Option<RegionalOutage>, subject: &str, renews: bool) -> RegionalOutage {
        let Some(outage) = known else { return RegionalOutage { is_ours: self.claim(subject).await, ..RegionalOutage::default() } };
        // Every edge renews, so that one which starts later does not announce it again when the first is gone.
        if renews {
            self.claim(subject).await;
        }
        RegionalOutage { over_since_ms: None, ..outage }
    }

    /// Sends the alert of an outage to those of `receivers` that have not had it, if that is this edge's job.
    fn tell(&mut self, outage: &mut RegionalOutage, mut receivers: Vec<String>, alert: &Notification) {
        if outage.is_ours {
            receivers.retain(|receiver| outage.told.insert(receiver.clone()));
            self.send(receivers, alert);
        }
    }

    /// Sends the recovery once an outage has been over for `hold_ms`, and returns the outage until then.
    async fn recover(&mut self, mut outage: RegionalOutage, subject: &str, recovery: Notification, hold_ms: u64) -> Option<RegionalOutage> {
        let now_ms = self.now_ms();
        let wait_ms = if outage.is_ours { hold_ms } else { hold_ms + TAKEOVER_MS };
        if now_ms < *outage.over_since_ms.get_or_insert(now_ms) + wait_ms {
            return Some(outage);
        }
        if self.claim(&format!("recovered {subject}")).await {
            let receivers = if outage.is_ours { outage.told.into_iter().collect() } else { self.receivers() };
            self.send(receivers, &recovery);
        }
        None
    }

    /// Whether this edge is the one of its region that announces `subject`. The winner also takes the next period, so that no edge that is late wins that.
    async fn claim(&self, subject: &str) -> bool {
        let now = self.now_ms() / CLAIM_MS;
        for period in [now, now + 1] {
            let id = digest(&format!("outage {subject} {} {period}", self.sender.shared.region));
            // If nobody can decide, two messages are better than none.
            match self.sender.claim(&id, (period + 2) * CLAIM_MS).await {
                Ok(true) => {}
                result => return result.unwrap_or(true),
            }
        }
        true
    }

    /// A notification whose incident has the same key on every edge of the region.
    fn regional(&self, kind: Kind, subject: &str, text: String, data: Value) -> Notification {
        let incidents = vec![digest(&format!("{subject} {}", self.sender.shared.region))];
        Notification { incidents, ..Notification::new(kind, text, data, self.now_ms()) }
    }

    fn send(&mut self, receivers: Vec<String>, notification: &Notification) {
        for receiver in receivers {
            self.sender.memory.change(|kept| kept.outbox.push((receiver.clone(), notification.clone())));
            self.enqueue(&receiver, notification.clone());
        }
    }

    /// Takes a notification that is in the outbox.
    fn enqueue(&mut self, receiver: &str, notification: Notification) {
        let queue = self.queues.entry(receiver.to_owned()).or_insert_with(|| {
            let (queue, mut notifications) = mpsc::channel::<Notification>(QUEUED);
            let sender = Arc::clone(&self.sender);
            let receiver = receiver.to_owned();
            until_shutdown(&self.tasks, "outage-alert", async move {
                while let Some(notification) = notifications.recv().await {
                    sender.deliver(&receiver, &notification, None).await;
                    leave_outbox(&sender, &receiver, &notification);
                }
            });
            queue
        });
        if let Err(full) = queue.try_send(notification) {
            leave_outbox(&self.sender, receiver, &full.into_inner());
            self.sender.shared.metrics.policy("alert", receiver, "failed");
        }
    }

    fn receivers(&self) -> Vec<String> {
        self.sender.shared.state.load().config.defaults.outage_alerts.clone()
    }

    /// Whether what an earlier process has announced may still be found again.
    fn is_starting(&self) -> bool {
        self.now_ms() < self.started_ms + FOUND_AGAIN_WITHIN_MS
    }

    fn now_ms(&self) -> u64 {
        self.sender.shared.clock.unix_millis()
    }
}

fn leave_outbox(sender: &Sender, receiver: &str, notification: &Notification) {
    sender.memory.change(|kept| kept.outbox.retain(|(to, queued)| to != receiver || queued.id != notification.id));
}

/// The text and the data of `provider.down`.
fn describe_down(slug: &str, models: &BTreeSet<String>, by_provider: &BTreeMap<&str, Vec<Seen<'_>>>, region: &str) -> (String, Value) {
    let usable: BTreeSet<&str> = by_provider.values().flatten().filter(|seen| seen.is_usable()).map(|seen| seen.model).collect();
    let stranded: Vec<&String> = models.iter().filter(|model| !usable.contains(model.as_str())).collect();
    let reason = by_provider
        .get(slug)
        .into_iter()
        .flatten()
        .find(|seen| seen.is_down())
        .map_or("errors", |seen| if seen.is_blocked { "credential_rejected" } else { StateReason::label(seen.status.reason) });
    let effect = if stranded.is_empty() {
        "Requests fail over to other endpoints.".to_owned()
    } else {
        format!("No other endpoint is left for {}.", list(&stranded, MOST_NAMES))
    };
    let names = list(&Vec::from_iter(models), MOST_NAMES);
    let text = format!("The provider `{slug}` is down{} for {names}: {}. {effect}", in_region(region), reason.replace('_', " "));
    (text, json!({ "region": region, "provider": slug, "models": models, "reason": reason, "without_failover": stranded }))
}

/// A model, and the name that stands for all models of an own server.
fn with_server(model: &str) -> [String; 2] {
    [model.to_owned(), format!("{}/*", model.split('/').next().unwrap_or_default())]
}

/// The subject of the region's fault.
const FAULT: &str = "providers";
const EVERY: Duration = Duration::from_secs(5);
/// Another region has had the time to explain a fault by then.
const WITNESS_MS: u64 = 20_000;
/// Two probes have failed by then, so a few errors in a row tell nobody.
const DOWN_FOR_MS: u64 = 30_000;
/// A provider that fails again within this time has not recovered.
const UP_FOR_MS: u64 = 15_000;
/// The edge that has announced an outage has this long to send its recovery.
const TAKEOVER_MS: u64 = 30_000;
const FOUND_AGAIN_WITHIN_MS: u64 = 60_000;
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

    fn outcomes(model: &str, served: u64, failed: u64) -> [ModelOutcomes; 1] {
        [ModelOutcomes { model: model.to_owned(), served, failed, ..ModelOutcomes::default() }]
    }

    fn open(models: &[(&str, Option<&str>)]) -> OpenOutages {
        let models = models.iter().map(|(model, incident)| ((*model).to_owned(), incident.map(str::to_owned)));
        OpenOutages { models: models.collect(), ..OpenOutages::default() }
    }

    #[test]
    fn an_outage_ends_when_requests_are_served_and_not_when_they_stop() {
        let mut outages = open(&[("a/m", Some("1")), ("b/m", None), ("gpu/*", Some("2"))]);
        assert!(outages.begun(&outcomes("a/m", 0, 9)).is_empty());
        assert_eq!(outages.begun(&outcomes("c/m", 0, 9)), ["c/m"]);
        assert!(outages.end(&[]).0.is_empty() && outages.end(&outcomes("a/m", 10, 9)).0.is_empty());
        assert_eq!(outages.end(&outcomes("a/m", 1, 0)).0, ["a/m"]);
        assert!(outages.end(&outcomes("b/m", 1, 0)).0.is_empty(), "another edge has announced it");
        assert_eq!(outages.end(&outcomes("gpu/qwen", 1, 0)).0, ["gpu/*"]);
        assert!(outages.models.is_empty());
    }

    #[test]
    fn an_incident_is_resolved_with_its_last_model() {
        let mut outages = open(&[("a/m", Some("1")), ("b/m", Some("1"))]);
        assert!(outages.end(&outcomes("a/m", 1, 0)).1.is_empty());
        assert_eq!(outages.end(&outcomes("b/m", 1, 0)).1, ["1"]);
    }
}

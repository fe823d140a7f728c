//! Delivers a notification to one receiver, once.
//!
//! Every edge that sees an event claims it, and one wins: by the control plane's log, else by the region's Redis.

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tidegate_proto::v1::AlertClaim;
use tidegate_quota::RedisLink;
use tidegate_runtime::Tasks;

use super::mail::{self, Undelivered};
use super::memory::Memory;
use super::notification::{Kind, Notification, digest};
use super::post::Post;
use crate::active_config::services::Service;
use crate::active_config::state::RoutingState;
use crate::config::{ServiceKind, StoreConfig};
use crate::net::upstream::ConnectionPool;
use crate::shared::Shared;

pub(super) struct Sender {
    pub(super) shared: Arc<Shared>,
    pub(super) memory: Arc<Memory>,
    pool: Arc<ConnectionPool>,
}

pub(super) enum Delivery {
    Sent,
    /// It is not for this receiver, or not for this edge to send.
    Skipped,
    Failed,
}

impl Sender {
    pub(super) fn new(shared: Arc<Shared>, tasks: &Tasks) -> Self {
        let memory = Arc::new(Memory::load(shared.config.ledger.directory.as_deref()));
        Self { shared, memory, pool: ConnectionPool::new(tasks.clone()) }
    }

    /// Sends a notification, with retries. With `claim_until_ms`, only the edge that wins the claim does.
    pub(super) async fn deliver(&self, receiver: &str, notification: &Notification, claim_until_ms: Option<u64>) -> Delivery {
        let mut pending = self.shared.state.load().services.get(receiver).map(|service| targets(service, notification)).unwrap_or_default();
        let digest_of = |target: &str| digest(&format!("{} {receiver} {target}", notification.id));
        self.memory.read(|kept| pending.retain(|target| !kept.delivered.contains_key(&digest_of(target))));
        if pending.is_empty() {
            return Delivery::Skipped;
        }

        let remembered_until_ms = claim_until_ms.unwrap_or(notification.created_ms + REMEMBERED_MS).min(self.longest_claim_ms());
        let mut unclaimed_until_ms = claim_until_ms;
        let mut problem = String::new();
        for pause in PAUSES {
            tokio::time::sleep(Duration::from_secs(pause)).await;
            if let Some(until_ms) = unclaimed_until_ms {
                match self.claim(&notification.id, until_ms).await {
                    Ok(true) => unclaimed_until_ms = None,
                    Ok(false) => {
                        self.shared.metrics.policy("alert", receiver, "sent_elsewhere");
                        return Delivery::Skipped;
                    }
                    Err(latest) => {
                        problem = latest;
                        continue;
                    }
                }
            }
            let state = self.shared.state.load_full();
            for target in std::mem::take(&mut pending) {
                match send(&self.shared, &self.pool, &state, receiver, notification, &target).await {
                    Ok(()) => {
                        self.memory.change(|kept| kept.note_delivered(digest_of(&target), remembered_until_ms));
                        self.shared.metrics.policy("alert", receiver, "sent");
                    }
                    Err(Undelivered { reason, is_final: true }) => self.note_failure(receiver, &reason),
                    Err(Undelivered { reason, is_final: false }) => {
                        problem = reason;
                        pending.push(target);
                    }
                }
            }
            if pending.is_empty() {
                return Delivery::Sent;
            }
        }
        self.note_failure(receiver, &problem);
        Delivery::Failed
    }

    /// Resolves one incident, whatever the filter is by now. False if that has to be tried again.
    pub(super) async fn resolve(&self, receiver: &str, recovery: &Notification, incident: &str) -> bool {
        let state = self.shared.state.load_full();
        match state.services.get(receiver).map(|service| service.config.kind) {
            Some(ServiceKind::Pagerduty) => send(&self.shared, &self.pool, &state, receiver, recovery, incident).await.is_ok(),
            Some(_) => true,
            None => false,
        }
    }

    /// Whether this edge is the one to send the event.
    pub(super) async fn claim(&self, id: &str, expires_ms: u64) -> Result<bool, String> {
        let expires_ms = expires_ms.min(self.longest_claim_ms());
        let claimant = self.memory.read(|kept| kept.claimant.clone());
        if let Some(totals) = &self.shared.spend.mesh_totals {
            let (mut client, cluster_id) = totals.client().map_err(|status| status.message().to_owned())?;
            let claim = client.claim(AlertClaim { cluster_id, alert: id.to_owned(), claimant, expires_ms });
            let response = tokio::time::timeout(TIMEOUT, claim).await.map_err(|_| "the control plane did not respond")?;
            return Ok(response.map_err(|status| status.message().to_owned())?.get_ref().is_granted);
        }
        let StoreConfig::Redis(options) = &self.shared.config.quota.store else { return Ok(true) };
        let mut set = redis::cmd("SET");
        set.arg(format!("q:{{alerts}}:{id}")).arg(&claimant).arg(&["NX", "GET", "PXAT"]).arg(expires_ms);
        let link = RedisLink::new((**options).clone(), TIMEOUT).map_err(|error| error.to_string())?;
        Ok(match link.run("claim", &set).await.map_err(|error| error.to_string())? {
            redis::Value::BulkString(first) => first == claimant.as_bytes(),
            _ => true,
        })
    }

    fn longest_claim_ms(&self) -> u64 {
        self.shared.clock.unix_millis() + LONGEST_CLAIM_MS
    }

    fn note_failure(&self, receiver: &str, problem: &str) {
        tracing::warn!(receiver, problem, "an alert was not delivered");
        self.shared.metrics.policy("alert", receiver, "failed");
    }
}

/// Sends an event of the type `test`, once. A mail server that has no fixed recipients sends it to the sender.
pub(crate) async fn send_test(shared: &Shared, state: &RoutingState, receiver: &str) -> Result<(), String> {
    let service = state.services.get(receiver).ok_or(NO_RECEIVER)?;
    let text = "This is a test of Tidegate's alerts.".to_owned();
    let notification = Notification::new(Kind::Test, text, json!({}), shared.clock.unix_millis());
    let mut targets = targets(service, &notification);
    if targets.is_empty() {
        targets.extend(service.config.provider.email.as_ref().map(|email| email.from.clone()));
    }
    let pool = ConnectionPool::new(Tasks::new());
    for target in targets {
        send(shared, &pool, state, receiver, &notification, &target).await.map_err(|undelivered| undelivered.reason)?;
    }
    Ok(())
}

/// One for each message that the receiver is sent: a recipient, the key of an incident, or an empty text.
fn targets(service: &Service, notification: &Notification) -> Vec<String> {
    let provider = &service.config.provider;
    if provider.filter.as_ref().is_some_and(|filter| !notification.passes(filter)) {
        return Vec::new();
    }
    match &provider.email {
        Some(email) => mail::recipients(email, &notification.about),
        None if service.config.kind == ServiceKind::Pagerduty => notification.incidents.clone(),
        None => vec![String::new()],
    }
}

async fn send(
    shared: &Shared,
    pool: &Arc<ConnectionPool>,
    state: &RoutingState,
    receiver: &str,
    notification: &Notification,
    target: &str,
) -> Result<(), Undelivered> {
    let service = state.services.get(receiver).ok_or_else(|| NO_RECEIVER.to_owned())?;
    let now = shared.clock.unix_seconds();
    let post = Post { pool, service, now };
    match service.config.kind {
        ServiceKind::Webhook => Ok(post.to_webhook(notification).await?),
        ServiceKind::Teams => Ok(post.to_teams(notification).await?),
        ServiceKind::Pagerduty => Ok(post.to_pagerduty(notification, target, &shared.region).await?),
        ServiceKind::Email => mail::send(service, notification, target, now).await,
        ServiceKind::Guardrail | ServiceKind::Presidio | ServiceKind::Mcp | ServiceKind::PassThrough => Err(NO_RECEIVER.to_owned().into()),
    }
}

const NO_RECEIVER: &str = "there is no such receiver of alerts";
/// Seconds before each attempt.
const PAUSES: [u64; 6] = [0, 1, 5, 30, 120, 600];
const TIMEOUT: Duration = Duration::from_secs(10);
/// For the delivery of an outage, which only a restart could repeat.
const REMEMBERED_MS: u64 = 86_400_000;
/// A lifetime budget that stays spent alerts again after a year.
const LONGEST_CLAIM_MS: u64 = 366 * 86_400_000;

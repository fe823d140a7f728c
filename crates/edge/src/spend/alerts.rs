//! Alerts on their way to the task that sends them.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_quota::{Bucket, LimitSet, Period, Scope};
use tidegate_runtime::cache::{Cache, Eviction};
use tokio::sync::mpsc;

use super::unusual_spend::{Spenders, UnusualSpend};
use crate::active_config::auth::Principal;

/// The queue.
pub(crate) struct Alerts {
    queue: mpsc::Sender<Alert>,
    receiver: Mutex<Option<mpsc::Receiver<Alert>>>,
    /// The names of those that this edge has queued.
    raised: Cache<String, ()>,
    /// Whose spend to compare with their usual one.
    pub(crate) spenders: Spenders,
    /// The IDs of API keys that were used in the week before their expiry.
    pub(crate) expiring: Mutex<HashSet<Arc<str>>>,
}

/// One event for one webhook.
pub(crate) struct Alert {
    /// The same on every edge of a region. It has the amount, so raising a budget allows another alert.
    pub(crate) name: String,
    pub(crate) webhook: String,
    /// When it cannot be raised any more, in Unix milliseconds.
    pub(crate) expires_ms: u64,
    pub(crate) event: Event,
}

pub(crate) enum Event {
    Budget(BudgetEvent),
    Spend(Arc<UnusualSpend>),
    Expiry(Arc<Principal>),
}

pub(crate) struct BudgetEvent {
    pub(crate) level: Level,
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) owner: Arc<str>,
    pub(crate) user: Option<String>,
    pub(crate) period: Period,
    /// Micro-dollars.
    pub(crate) remaining: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    /// The budget's `warn_at` is reached.
    Warning,
    /// The budget has rejected a request.
    Exhausted,
}

impl Default for Alerts {
    fn default() -> Self {
        let (queue, receiver) = mpsc::channel(QUEUED);
        let raised = Cache::new(Eviction { time_to_idle: Some(MONTH), ..Eviction::above(REMEMBERED) });
        Self { queue, receiver: Mutex::new(Some(receiver)), raised, spenders: Spenders::default(), expiring: Mutex::default() }
    }
}

impl Alerts {
    /// Queues an alert for the webhooks of the limit's owner and of the levels above it.
    #[cold]
    pub(crate) fn raise(&self, level: Level, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        let limit = &bucket.limit;
        let account = principal.account();
        let subject = limits.subject();
        let (Some(rules), Some(window)) = (&account.rules, limit.dimension.window().filter(|_| limit.dimension.is_spend())) else { return };
        let period = limit.period(now_us, window);
        for (_, webhook) in rules.alerts.iter().filter(|(scope, _)| scope.is_none_or(|scope| scope >= limit.scope)) {
            let name = format!("{} {} {} {} {webhook}", bucket.key, limit.amount, period.start, level.as_str());
            if !self.raised.insert_new(&name, ()) {
                continue;
            }
            let spender = limits.person().unwrap_or(&principal.name);
            let owner = match limit.scope {
                Scope::Key if limit.of_person => Arc::clone(spender),
                Scope::Key => Arc::clone(&principal.name),
                Scope::Workspace => subject.workspace.clone().unwrap_or_default(),
                Scope::Organisation => Arc::clone(&subject.organisation),
            };
            let user = limit.per_user.then(|| limits.user().unwrap_or(spender).to_owned());
            let event = Event::Budget(BudgetEvent { level, bucket: Arc::clone(bucket), owner, user, period, remaining });
            self.send(Alert { name, webhook: webhook.clone(), expires_ms: period.end / 1_000, event });
        }
    }

    /// Queues a spend alert, unless this edge has done so already.
    pub(crate) fn raise_spend<'a>(&self, spend: UnusualSpend, webhooks: impl Iterator<Item = &'a String>) {
        let spend = Arc::new(spend);
        for webhook in webhooks {
            let name = format!("{} {webhook}", spend.name());
            if self.raised.insert_new(&name, ()) {
                self.send(Alert {
                    name,
                    webhook: webhook.clone(),
                    expires_ms: spend.expires_ms(),
                    event: Event::Spend(Arc::clone(&spend)),
                });
            }
        }
    }

    /// A request of this client has ended. `now` is in Unix seconds.
    #[inline]
    pub(crate) fn note_use(&self, principal: &Principal, now: u64) {
        if principal.expires_soon(now) {
            self.expiring.lock().insert(Arc::clone(&principal.public_id));
        }
    }

    /// Queues an alert about the expiry of a key, unless this edge has done so already.
    pub(crate) fn raise_expiry(&self, key: &Arc<Principal>, webhook: &str) {
        let name = format!("expiry {} {} {webhook}", key.public_id, key.expires_at);
        if self.raised.insert_new(&name, ()) {
            self.send(Alert {
                name,
                webhook: webhook.to_owned(),
                expires_ms: key.expires_at * 1_000,
                event: Event::Expiry(Arc::clone(key)),
            });
        }
    }

    fn send(&self, alert: Alert) {
        if let Err(full) = self.queue.try_send(alert) {
            self.forget(&full.into_inner());
        }
    }

    /// Lets a later request raise it again.
    pub(crate) fn forget(&self, alert: &Alert) {
        self.raised.remove(&alert.name);
    }

    /// For the one task that sends them.
    pub(crate) fn take_receiver(&self) -> Option<mpsc::Receiver<Alert>> {
        self.receiver.lock().take()
    }
}

impl Level {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Warning => "budget.warning",
            Self::Exhausted => "budget.exhausted",
        }
    }
}

const QUEUED: usize = 1_024;
const REMEMBERED: u64 = 100_000;
const MONTH: Duration = Duration::from_secs(32 * 86_400);

//! Alerts on their way to the task that sends them.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_quota::{Bucket, Limit, LimitSet, Period, Scope};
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

/// One event for one receiver.
pub(crate) struct Alert {
    /// The same on every edge of a region. It has the amount, so raising a budget allows another alert.
    pub(crate) name: String,
    pub(crate) receiver: String,
    /// When it cannot be raised any more, in Unix milliseconds.
    pub(crate) expires_ms: u64,
    /// Whose request has raised it.
    pub(crate) principal: Arc<Principal>,
    pub(crate) event: Event,
}

pub(crate) enum Event {
    Budget(BudgetEvent),
    Spend(Arc<UnusualSpend>),
    Expiry,
}

pub(crate) struct BudgetEvent {
    pub(crate) level: Level,
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) owner: Arc<str>,
    /// For a budget per user: the end user, or else the ID of the person or the name of the key.
    pub(crate) user: Option<String>,
    /// The client has chosen that name.
    pub(crate) is_end_user: bool,
    pub(crate) period: Period,
    /// Micro-dollars.
    pub(crate) remaining: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Level {
    /// This percentage of the budget's `warn_at` is reached.
    Warning(u8),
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
    /// Queues the warning of the highest threshold that a budget has reached.
    #[cold]
    pub(crate) fn warn(&self, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        if let Some(percent) = highest_reached(&bucket.limit, remaining) {
            self.raise(Level::Warning(percent), bucket, remaining, limits, principal, now_us);
        }
    }

    /// Queues an alert for the receivers of the limit's owner and of the levels above it.
    #[cold]
    pub(crate) fn raise(&self, level: Level, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        let limit = &bucket.limit;
        let account = principal.account();
        let subject = limits.subject();
        let (Some(rules), Some(window)) = (&account.rules, limit.dimension.window().filter(|_| limit.dimension.is_spend())) else { return };
        let period = limit.period(now_us, window);
        for (_, receiver) in rules.alerts.iter().filter(|(scope, _)| scope.is_none_or(|scope| scope >= limit.scope)) {
            let name_of = |level: Level| format!("{} {} {} {level} {receiver}", bucket.key, limit.amount, period.start);
            let name = name_of(level);
            if !self.raised.insert_new(&name, ()) {
                continue;
            }
            // Use falls when a request costs less than it has reserved, and a threshold that was skipped is no news then.
            if let Level::Warning(reached) = level {
                for lower in limit.thresholds().filter(|percent| *percent < reached) {
                    self.raised.insert(&name_of(Level::Warning(lower)), ());
                }
            }

            let spender = limits.person().unwrap_or(&principal.name);
            let owner = match limit.scope {
                Scope::Key if limit.of_person => Arc::clone(spender),
                Scope::Key => Arc::clone(&principal.name),
                Scope::Workspace => subject.workspace.clone().unwrap_or_default(),
                Scope::Organisation => Arc::clone(&subject.organisation),
            };
            let user = limit.per_user.then(|| limits.user().unwrap_or(spender).to_owned());
            let is_end_user = limit.per_user && limits.user().is_some();
            let event = Event::Budget(BudgetEvent { level, bucket: Arc::clone(bucket), owner, user, is_end_user, period, remaining });
            let principal = Arc::new(principal.detached());
            self.send(Alert { name, receiver: receiver.clone(), expires_ms: period.end / 1_000, principal, event });
        }
    }

    /// Queues a spend alert, unless this edge has done so already.
    pub(crate) fn raise_spend<'a>(&self, spend: UnusualSpend, principal: &Arc<Principal>, receivers: impl Iterator<Item = &'a String>) {
        let spend = Arc::new(spend);
        for receiver in receivers {
            let name = format!("{} {receiver}", spend.name());
            if self.raised.insert_new(&name, ()) {
                self.send(Alert {
                    name,
                    receiver: receiver.clone(),
                    expires_ms: spend.expires_ms(),
                    principal: Arc::clone(principal),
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
    pub(crate) fn raise_expiry(&self, key: &Arc<Principal>, receiver: &str) {
        let name = format!("expiry {} {} {receiver}", key.public_id, key.expires_at);
        if self.raised.insert_new(&name, ()) {
            self.send(Alert {
                name,
                receiver: receiver.to_owned(),
                expires_ms: key.expires_at * 1_000,
                principal: Arc::clone(key),
                event: Event::Expiry,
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

/// As part of an alert's name.
impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Warning(percent) => write!(f, "budget.warning {percent}"),
            Self::Exhausted => f.write_str("budget.exhausted"),
        }
    }
}

fn highest_reached(limit: &Limit, remaining: i64) -> Option<u8> {
    let amount = i128::from(limit.amount);
    let used = amount - i128::from(remaining);
    limit.thresholds().rfind(|percent| used * 100 >= amount * i128::from(*percent))
}

const QUEUED: usize = 1_024;
const REMEMBERED: u64 = 100_000;
const MONTH: Duration = Duration::from_secs(32 * 86_400);

//! Alerts on their way to the task that sends them.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_quota::{Bucket, Limit, LimitSet, Period, Scope};
use tidegate_runtime::cache::{Cache, Eviction};
use tokio::sync::mpsc;

use super::unusual_spend::{Spenders, UnusualSpend};
use crate::active_config::auth::{Account, Principal};

/// The queue.
pub(crate) struct Alerts {
    queue: mpsc::Sender<Alert>,
    receiver: Mutex<Option<mpsc::Receiver<Alert>>>,
    /// The names of those that this edge has queued.
    raised: Cache<String, ()>,
    /// By the name of their counter.
    pub(crate) near_thresholds: Mutex<HashMap<Arc<str>, NearThreshold>>,
    /// Whose spend to compare with their usual one.
    pub(crate) spenders: Spenders,
    /// The IDs of API keys that were used in the week before their expiry.
    pub(crate) expiring: Mutex<HashSet<Arc<str>>>,
}

/// A budget that reaches a threshold if its running requests cost what they have reserved.
pub(crate) struct NearThreshold {
    pub(crate) bucket: Arc<Bucket>,
    pub(crate) limits: LimitSet,
    pub(crate) principal: Principal,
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
        Self {
            queue,
            receiver: Mutex::new(Some(receiver)),
            raised,
            near_thresholds: Mutex::default(),
            spenders: Spenders::default(),
            expiring: Mutex::default(),
        }
    }
}

impl Alerts {
    /// Has a budget watched if what is left of it after all reservations is beyond a threshold that is still to be announced.
    #[cold]
    pub(crate) fn watch(&self, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        if !self.is_news(bucket, remaining, principal, now_us) {
            return;
        }
        let mut watched = self.near_thresholds.lock();
        if watched.len() < QUEUED && !watched.contains_key(&bucket.key) {
            let budget = NearThreshold { bucket: Arc::clone(bucket), limits: limits.clone(), principal: principal.detached() };
            watched.insert(Arc::clone(&bucket.key), budget);
        }
    }

    /// Whether a receiver has yet to hear of the highest threshold that a budget reaches with so much `remaining`.
    pub(crate) fn is_news(&self, bucket: &Bucket, remaining: i64, principal: &Principal, now_us: u64) -> bool {
        let limit = &bucket.limit;
        let account = principal.account();
        let (Some(period), Some(percent)) = (period_of(limit, now_us), highest_reached(limit, remaining)) else { return false };
        receivers(&account, limit).any(|receiver| self.raised.get(&name_of(bucket, period, Level::Warning(percent), receiver)).is_none())
    }

    /// Queues the warning of the highest threshold that a budget has reached.
    pub(crate) fn warn(&self, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        if let Some(percent) = highest_reached(&bucket.limit, remaining) {
            self.raise(Level::Warning(percent), bucket, remaining, limits, principal, now_us);
        }
    }

    /// Queues an alert for each receiver that has not had it.
    #[cold]
    pub(crate) fn raise(&self, level: Level, bucket: &Arc<Bucket>, remaining: i64, limits: &LimitSet, principal: &Principal, now_us: u64) {
        let limit = &bucket.limit;
        let account = principal.account();
        let subject = limits.subject();
        let Some(period) = period_of(limit, now_us) else { return };
        for receiver in receivers(&account, limit) {
            let name = name_of(bucket, period, level, receiver);
            if !self.raised.insert_new(&name, ()) {
                continue;
            }
            // Use falls with a refund, and a threshold that was skipped is no news then.
            if let Level::Warning(reached) = level {
                for lower in limit.thresholds().filter(|percent| *percent < reached) {
                    self.raised.insert(&name_of(bucket, period, Level::Warning(lower), receiver), ());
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

/// `None` unless the limit is a budget.
fn period_of(limit: &Limit, now_us: u64) -> Option<Period> {
    if limit.dimension.is_spend() { Some(limit.period(now_us, limit.dimension.window()?)) } else { None }
}

/// Those of the limit's owner and of the levels above it.
fn receivers<'a>(account: &'a Account, limit: &'a Limit) -> impl Iterator<Item = &'a String> {
    let all = account.rules.iter().flat_map(|rules| &rules.alerts);
    all.filter(|(scope, _)| scope.is_none_or(|scope| scope >= limit.scope)).map(|(_, receiver)| receiver)
}

fn name_of(bucket: &Bucket, period: Period, level: Level, receiver: &str) -> String {
    format!("{} {} {} {level} {receiver}", bucket.key, bucket.limit.amount, period.start)
}

fn highest_reached(limit: &Limit, remaining: i64) -> Option<u8> {
    let amount = i128::from(limit.amount);
    let used = amount - i128::from(remaining);
    limit.thresholds().rfind(|percent| used * 100 >= amount * i128::from(*percent))
}

const QUEUED: usize = 1_024;
const REMEMBERED: u64 = 100_000;
const MONTH: Duration = Duration::from_secs(32 * 86_400);

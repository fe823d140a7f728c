//! Rejections that need not be final: running requests or other regions hold what is left, the rest is less than the estimate, or the
//! store is slow, restarts or lacks the totals.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use ulid::Ulid;

use super::Gate;
use super::queue::Place;
use crate::bucket::{Bucket, Meter};
use crate::decision::{Decision, Missing, Mode, Rejection, RejectionKind};
use crate::limit::StoreDown;
use crate::share::{Share, Waiting};
use crate::store::{Basis, ReserveRequest};

/// What to do about a rejection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Reject,
    /// Ask again until the request has waited this long.
    Wait(Duration),
    /// The same, outside the queue: this edge cannot read the counters.
    WaitForStore(Duration),
    /// Ask again for so many micro-dollars.
    Lower(u64),
    /// The same for postpaid budgets alone.
    LowerLikely(u64),
}

/// What a budget has for a request if running requests cost nothing.
struct Funds {
    /// In all regions.
    unspent: u64,
    /// Without the parts of regions that do not respond; `None` while the leader has yet to say.
    reachable: Option<u64>,
    /// The request cannot do with less.
    least: u64,
}

impl Gate {
    #[cold]
    pub(super) fn is_worth_waiting(&self, request: &ReserveRequest<'_>, rejection: &Rejection) -> bool {
        self.next(request, rejection) != Next::Reject || lacks_totals(request, rejection)
    }

    /// Whether no request runs on the budget that has rejected one, in any region.
    pub fn is_at_rest(&self, rejection: &Rejection) -> bool {
        let Some(bucket) = rejection.bucket.as_ref().filter(|_| rejection.mode != Mode::Local && rejection.running == 0) else {
            return false;
        };
        bucket.share().is_none_or(|share| share.running_elsewhere(&bucket.limit, bucket.period_start(self.now())) == 0)
    }

    fn next(&self, request: &ReserveRequest<'_>, rejection: &Rejection) -> Next {
        if rejection.mode == Mode::Local {
            return self.next_without_store(request, rejection);
        }
        let Some(bucket) = &rejection.bucket else { return Next::Reject };
        // A limit that names a fallback wants the request served by that.
        let max_wait = if bucket.limit.fallback.is_some() || self.ends_waits() {
            request.terms.max_wait.min(BRIEF_WAIT)
        } else {
            request.terms.max_wait
        };
        if rejection.is_queued {
            return Next::Wait(max_wait);
        }
        let Meter::Budget(_) = bucket.meter() else {
            let may_grow = !rejection.too_big && bucket.share().is_some_and(|share| share.may_grow());
            return if may_grow { Next::Wait(SHARE_TIMEOUT) } else { Next::Reject };
        };
        let Funds { unspent, reachable, least } = self.funds(bucket, request, rejection);
        let most = reachable.unwrap_or(unspent);
        let is_postpaid = bucket.limit.is_postpaid_budget();
        // Standing reservations may outlast any client.
        let soon = most.saturating_sub(rejection.standing);
        if takes_turns(bucket, request) {
            Next::Reject
        } else if is_postpaid && takes_rest(bucket, request) && (1..request.estimate.micro_dollars).contains(&soon) {
            Next::LowerLikely(soon)
        } else if least > most || !(rejection.is_by_running || bucket.limit.is_prepaid()) {
            Next::Reject
        } else if bucket.limit.is_prepaid() && rejection.needed > most {
            Next::Lower(most)
        } else if rejection.remaining >= rejection.needed.cast_signed() {
            Next::Wait(max_wait.max(SHARE_TIMEOUT))
        } else if rejection.is_temporary() && rejection.needed <= soon && !max_wait.is_zero() {
            Next::Wait(max_wait)
        } else {
            Next::Reject
        }
    }

    /// Credits have no local fallback, so they wait through a restart of the store. Other limits wait through a slow moment.
    fn next_without_store(&self, request: &ReserveRequest<'_>, rejection: &Rejection) -> Next {
        let is_prepaid = rejection.bucket.as_ref().is_some_and(|bucket| bucket.limit.is_prepaid());
        let (longest, ends_within) = if is_prepaid {
            (request.terms.max_store_wait, RESTART_WITHIN)
        } else {
            (request.terms.max_store_wait.min(BRIEF_WAIT), BRIEF_WAIT)
        };
        let may_end = self.down_since.lock().is_none_or(|since| since.elapsed() < ends_within);
        let is_unavailable = matches!(rejection.kind, RejectionKind::Unavailable(_));
        if is_unavailable && may_end && !longest.is_zero() { Next::WaitForStore(longest) } else { Next::Reject }
    }

    fn funds(&self, bucket: &Bucket, request: &ReserveRequest<'_>, rejection: &Rejection) -> Funds {
        let unspent = rejection.running.saturating_add_signed(rejection.remaining);
        let unreachable = bucket.share().map_or(Some(0), |share| {
            share.unreachable(&bucket.limit, request.limits.on_store_down, bucket.period_start(self.now()), rejection.outside)
        });
        let least = match request.terms.least_cost {
            least @ 1.. if bucket.limit.is_prepaid() => least.min(rejection.needed),
            _ => rejection.needed,
        };
        Funds { unspent, reachable: unreachable.map(|unreachable| unspent.saturating_sub(unreachable)), least }
    }

    /// Asks again until the request is allowed, or until waiting is of no more use.
    pub(super) async fn wait(&self, request: &ReserveRequest<'_>, mut rejection: Rejection) -> Decision {
        let began = Instant::now();
        let mut request = *request;
        let mut pause = FIRST_PAUSE / 2;
        // They tell the leader how much is needed.
        let mut wanted = Vec::<Waiting>::new();
        let mut place: Option<Place<'_>> = None;
        loop {
            match (self.next(&request, &rejection), &rejection.bucket) {
                (Next::Lower(cost), _) => request.estimate = request.estimate.at_most(cost),
                (Next::LowerLikely(cost), _) => request.estimate = request.estimate.likely_at_most(cost),
                (Next::Wait(longest), Some(bucket)) if began.elapsed() < longest => {
                    if bucket.limit.is_prepaid() && place.is_none() {
                        place = Some(self.queue.join(bucket, &request));
                    }
                    if let Some(share) = bucket.share() {
                        self.want(&mut wanted, share, bucket.as_share(rejection.needed));
                    }
                    let first = place.as_ref().filter(|_| !rejection.is_queued);
                    pause = (2 * pause).min(first.map_or(LONGEST_PAUSE, |place| place.longest_pause(self.now(), LONGEST_PAUSE)));
                    self.pause(bucket.share(), rejection.is_queued, (began + longest).min(Instant::now() + pause)).await;
                }
                (Next::WaitForStore(longest), _) if began.elapsed() < longest => {
                    // This edge has told the store that the request holds nothing. Under the same id, the store would not count it.
                    request.id = Ulid::from_parts(request.id.timestamp_ms(), fastrand::u128(..));
                    // Requests behind it would wait for running ones, and get 429 in an outage.
                    place = None;
                    sleep_until((began + longest).min(Instant::now() + LONGEST_PAUSE)).await;
                }
                // The totals have not come. The counters still bound what is spent from now on.
                _ if lacks_totals(&request, &rejection) => request.terms.max_store_wait = Duration::ZERO,
                (Next::Wait(_) | Next::WaitForStore(_) | Next::Reject, _) => return Decision::Rejected(rejection),
            }
            match self.once(&request).await {
                Decision::Rejected(again) => rejection = again,
                allowed @ Decision::Allowed(_) => return allowed,
            }
        }
    }

    fn want(&self, wanted: &mut Vec<Waiting>, share: &Arc<Share>, units: u64) {
        self.metrics.waited.inc_by(wanted.is_empty().into());
        wanted.retain(|waiting| !waiting.is_for(share) || waiting.units() == units);
        if !wanted.iter().any(|waiting| waiting.is_for(share)) {
            wanted.push(Waiting::new(Arc::clone(share), units));
        }
    }

    async fn pause(&self, share: Option<&Arc<Share>>, is_queued: bool, until: Instant) {
        let changed = async {
            match share {
                _ if is_queued => self.queue.moved.notified().await,
                Some(share) => share.leader().changed.notified().await,
                None => pending().await,
            }
        };
        // Both branches only wait. A notice that came before is made up for by the timer.
        tokio::select! {
            () = changed => {}
            () = sleep_until(until) => {}
        }
    }

    /// Completes a final rejection. No client is told that it is out of funds while the budget may have enough.
    #[cold]
    pub(super) fn conclude(&self, request: &ReserveRequest<'_>, rejection: &mut Rejection) {
        let Some(bucket) = rejection.bucket.clone() else { return };
        let is_budget = matches!(bucket.meter(), Meter::Budget(_));
        if let Some(share) = bucket.share().filter(|_| !is_budget && !rejection.too_big) {
            share.reject(bucket.as_share(rejection.needed));
            if request.limits.on_store_down == StoreDown::Closed && share.is_undivided() {
                lacks_share(rejection);
            }
        }
        if takes_turns(&bucket, request) {
            // Only a try on the likely cost can show that the budget is spent.
            rejection.kind = RejectionKind::Funds;
            rejection.too_big = false;
            rejection.is_by_running = true;
            rejection.retry_after = Some(RUNNING_WAIT);
            return;
        }
        if !is_budget || rejection.mode == Mode::Local {
            return;
        }
        if !rejection.is_queued {
            let Funds { unspent, reachable, least } = self.funds(&bucket, request, rejection);
            rejection.too_big &= least > bucket.limit.amount;
            let is_by_part = rejection.remaining >= rejection.needed.cast_signed();
            if least <= unspent && reachable.map_or(is_by_part, |reachable| least > reachable) {
                return lacks_share(rejection);
            }
            rejection.is_by_running &= is_by_part || rejection.kind == RejectionKind::Funds;
        }
        if rejection.is_by_running {
            rejection.retry_after = Some(RUNNING_WAIT);
        }
    }
}

/// Whether the request needs more of this budget than its likely cost, so that its caller does the waiting.
fn takes_turns(bucket: &Bucket, request: &ReserveRequest<'_>) -> bool {
    let is_spared = bucket.limit.per_user && request.terms.spares_users;
    request.terms.basis != Basis::Likely && bucket.limit.is_postpaid_budget() && !is_spared
}

/// Whether the request may reserve all that is left of a postpaid budget, if that is less than its estimate.
fn takes_rest(bucket: &Bucket, request: &ReserveRequest<'_>) -> bool {
    (1..=bucket.limit.amount).contains(&request.terms.least_likely)
}

/// Whether the request may go on without the totals that it has waited for.
fn lacks_totals(request: &ReserveRequest<'_>, rejection: &Rejection) -> bool {
    rejection.kind == RejectionKind::Unavailable(Missing::Spend)
        && request.awaits_totals()
        && request.limits.on_store_down == StoreDown::Local
        && request.limits.credits(request.selection).is_none()
}

fn lacks_share(rejection: &mut Rejection) {
    rejection.kind = RejectionKind::Unavailable(Missing::Share);
    rejection.retry_after = Some(LEADER_WAIT);
}

/// A store that has been down for longer is not restarting, so clients get their error at once.
const RESTART_WITHIN: Duration = Duration::from_secs(15);
/// For what has an alternative: a fallback model, or `on_store_down`.
const BRIEF_WAIT: Duration = Duration::from_secs(5);
/// How long a request waits for a larger share: long enough for another region to report and to confirm a smaller one.
const SHARE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a client is told to wait while the leader has not responded, and for running requests.
const LEADER_WAIT: Duration = Duration::from_secs(2);
const RUNNING_WAIT: Duration = Duration::from_secs(5);
/// A client's last request may be settled a moment after it has its response.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

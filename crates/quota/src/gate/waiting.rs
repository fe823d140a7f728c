//! Rejections that need not be final: running requests or other regions hold what is left, credits suffice for a shorter output, or the
//! store that has the credits is restarting.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use ulid::Ulid;

use super::Gate;
use super::queue::Place;
use crate::bucket::{Bucket, Meter};
use crate::decision::{Decision, Missing, Mode, Rejection, RejectionKind};
use crate::limit::{Dimension, StoreDown};
use crate::share::{Share, Waiting};
use crate::store::ReserveRequest;

/// What to do about a rejection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Next {
    Reject,
    /// Ask again until the request has waited this long.
    Wait(Duration),
    /// The same, outside the queue: this edge cannot reach the credits.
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
        self.next(request, rejection) != Next::Reject
    }

    fn next(&self, request: &ReserveRequest<'_>, rejection: &Rejection) -> Next {
        let Some(bucket) = &rejection.bucket else { return Next::Reject };
        let max_wait = request.terms.max_wait;
        if rejection.mode == Mode::Local {
            // Other limits have a local fallback. Credits have none, so they wait for a store that may only be restarting.
            let may_be_restart = self.down_since.lock().is_none_or(|since| since.elapsed() < RESTART_WITHIN);
            let longest = request.terms.max_store_wait;
            let waits = bucket.limit.is_prepaid() && may_be_restart && !longest.is_zero();
            return if waits { Next::WaitForStore(longest) } else { Next::Reject };
        }
        if rejection.is_queued {
            return Next::Wait(max_wait);
        }
        let Meter::Budget(_) = bucket.meter() else {
            let may_grow = !rejection.too_big && bucket.share().is_some_and(|share| share.may_grow());
            return if may_grow { Next::Wait(SHARE_TIMEOUT) } else { Next::Reject };
        };
        let Funds { unspent, reachable, least } = self.funds(bucket, request, rejection);
        let most = reachable.unwrap_or(unspent);
        let is_postpaid = matches!(bucket.limit.dimension, Dimension::Spend(_)) && !bucket.limit.is_prepaid();
        if is_postpaid && (1..=most).contains(&request.terms.least_likely) && request.estimate.micro_dollars > most {
            Next::LowerLikely(most)
        } else if least > most || !(rejection.is_by_running || bucket.limit.is_prepaid()) {
            Next::Reject
        } else if bucket.limit.is_prepaid() && rejection.needed > most {
            Next::Lower(most)
        } else if rejection.remaining >= rejection.needed.cast_signed() {
            Next::Wait(max_wait.max(SHARE_TIMEOUT))
        } else if rejection.is_temporary() && !max_wait.is_zero() {
            Next::Wait(max_wait)
        } else {
            Next::Reject
        }
    }

    fn funds(&self, bucket: &Bucket, request: &ReserveRequest<'_>, rejection: &Rejection) -> Funds {
        let unspent = rejection.running.saturating_add_signed(rejection.remaining);
        let unreachable = bucket.share().map_or(Some(0), |share| share.unreachable(bucket.period_start(self.now()), rejection.outside));
        let lowest = Some(request.terms.least_cost).filter(|least| *least > 0 && bucket.limit.is_prepaid());
        // A postpaid budget asks for the worst case only while little is left.
        let least = lowest.unwrap_or(if rejection.is_by_running { request.estimate.amount(&bucket.limit) } else { rejection.needed });
        Funds { unspent, reachable: unreachable.map(|unreachable| unspent.saturating_sub(unreachable)), least: least.min(rejection.needed) }
    }

    /// Asks again until the request is allowed, or until waiting is of no more use.
    pub(super) async fn wait(&self, request: &ReserveRequest<'_>, mut rejection: Rejection) -> Decision {
        let began = Instant::now();
        let mut request = *request;
        let mut pause = FIRST_PAUSE / 2;
        // They tell the leader how much is needed.
        let mut wanted = Vec::<Waiting>::new();
        let mut place: Option<Place<'_>> = None;
        let decision = loop {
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
                (Next::Wait(_) | Next::WaitForStore(_) | Next::Reject, _) => break Decision::Rejected(rejection),
            }
            match self.once(&request).await {
                Decision::Rejected(again) => rejection = again,
                allowed @ Decision::Allowed(_) => break allowed,
            }
        };
        if let Some(place) = place {
            place.leave(matches!(&decision, Decision::Rejected(rejection) if rejection.is_temporary()));
        }
        decision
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
            let ahead = u32::try_from(self.queue.len(&bucket)).unwrap_or(u32::MAX);
            let waited = if bucket.limit.is_prepaid() { self.queue.age(request, self.now()) } else { Duration::ZERO };
            rejection.retry_after = Some(RUNNING_WAIT.saturating_mul(ahead.max(1)).max(waited).min(LONGEST_RETRY));
        }
    }
}

fn lacks_share(rejection: &mut Rejection) {
    rejection.kind = RejectionKind::Unavailable(Missing::Share);
    rejection.retry_after = Some(LEADER_WAIT);
}

/// A store that has been down for longer is not restarting, so clients get their error at once.
const RESTART_WITHIN: Duration = Duration::from_secs(15);
/// How long a request waits for a larger share: long enough for another region to report and to confirm a smaller one.
const SHARE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a client is told to wait while the leader has not responded, and for each request that is to run before it.
const LEADER_WAIT: Duration = Duration::from_secs(2);
const RUNNING_WAIT: Duration = Duration::from_secs(5);
/// SDKs ignore a `Retry-After` of over a minute.
const LONGEST_RETRY: Duration = Duration::from_secs(55);
/// A client's last request may be settled a moment after it has its response.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(250);

//! When one limit is reported, and what its reports say. Pure, except that it reads and writes the share.

use std::sync::Arc;

use super::Reading;
use crate::clock::Micros;
use crate::gcra::{MINUTE, scaled};
use crate::period::Period;
use crate::share::Share;
use crate::share::held::Response;
use crate::share::holder::{Holder, Taken};
use crate::share::message::{Assign, ShareReport};
use crate::share::part::{Part, StoredPart};

/// A limit that is being reported.
#[derive(Debug)]
pub(super) struct Schedule {
    pub(super) share: Arc<Share>,
    /// Of a budget.
    pub(super) period: Option<Period>,
    pub(super) reported: Option<Micros>,
    /// When a report last found that a request had asked.
    asked: Option<Micros>,
    /// The last report has said that the limit is idle, and no further one is needed.
    is_done: bool,
    was_idle: bool,
    /// Of a rate.
    holder: Holder,
    /// A smaller share was taken over, and the leader has not been told yet that it is confirmed.
    is_confirming: bool,
    /// Of a budget: what the store had at the last report, and the part to give it with the next.
    stored: StoredPart,
    offer: Option<Part>,
}

impl Schedule {
    pub(super) fn new(share: Arc<Share>, period: Option<Period>) -> Self {
        Self {
            share,
            period,
            reported: None,
            asked: None,
            is_done: false,
            was_idle: false,
            holder: Holder::new(),
            is_confirming: false,
            stored: StoredPart::default(),
            offer: None,
        }
    }

    pub(super) fn is_in_use(&self, now: Micros) -> bool {
        let has_no_part = self.period.is_some() && self.stored.part.total == 0 && self.stored.spend.running == 0;
        self.share.was_asked() || self.asked.is_some_and(|at| now < at + if has_no_part { IDLE_WITHOUT_PART } else { IDLE })
    }

    pub(super) fn rests(&self, now: Micros) -> bool {
        self.is_done && self.offer.is_none() && !self.is_in_use(now)
    }

    pub(super) fn is_due(&self, now: Micros) -> bool {
        let Some(reported) = self.reported.filter(|_| self.offer.is_none()) else { return true };
        let confirms = self.is_confirming && now >= self.holder.confirms_at();
        let is_urgent = confirms || self.share.has_waiting() || self.share.is_report_requested();
        let usual = if self.period.is_some() { BUDGET_EVERY } else { RATE_EVERY };
        now >= reported + if is_urgent { URGENT_EVERY } else { usual }
    }

    /// The report without what the store says, and the part that the store is to be offered first.
    pub(super) fn begin_report(&mut self, id: u64, now: Micros) -> (ShareReport, Part) {
        let asked = self.share.take_asked();
        if asked.units > 0 || asked.wanted > 0 {
            self.asked = Some(now);
        }
        let since = self.reported.replace(now).map_or(RATE_EVERY, |reported| now.saturating_sub(reported));
        let report = if let Some(period) = self.period {
            // The leader remembers the largest request for a while. Any demand says that the budget is in use.
            let demand = asked.largest.max(self.is_in_use(now).into());
            ShareReport { id, demand, spent_elsewhere: self.share.take_to_tell(period.start), ..ShareReport::default() }
        } else {
            self.is_confirming &= now < self.holder.confirms_at();
            ShareReport { demand: scaled(asked.units, MINUTE, since), ..self.holder.report(id, now) }
        };
        self.was_idle = !self.is_in_use(now);
        self.is_done = false;
        (ShareReport { wanted: asked.wanted, whole: self.share.whole(), ..report }, self.offer.take().unwrap_or_default())
    }

    pub(super) fn finish_report(&mut self, report: ShareReport, reading: Option<Reading>) -> Option<ShareReport> {
        match reading {
            None => {
                self.is_done = self.was_idle;
                None
            }
            Some(Reading::Used(used)) => {
                self.is_done = self.was_idle && used == 0;
                Some(ShareReport { used: Some(used), ..report })
            }
            Some(Reading::Budget(stored)) => {
                self.stored = stored;
                let StoredPart { part, spend } = stored;
                Some(ShareReport {
                    holding: part.sequence,
                    amount: part.total,
                    spent: spend.counted,
                    running: spend.running,
                    is_stored: true,
                    ..report
                })
            }
        }
    }

    pub(super) fn take(&mut self, assign: &Assign, now: Micros) {
        let response = Response { at: Some(now), left: assign.left, is_provisional: assign.is_provisional, ..Response::default() };
        let Some(period) = self.period else {
            self.is_confirming |= self.holder.take(assign, now) == Taken::Less;
            let (amount, until) = self.holder.lease();
            return self.share.set_response(Response { amount, until, ..response });
        };
        let whole = self.share.whole();
        let Assign { spent_elsewhere, is_settled, .. } = *assign;
        let basis = if is_settled { self.share.leader().basis(whole) } else { 0 };
        let part = Part { sequence: assign.sequence, total: assign.amount, basis };
        self.offer = Some(part).filter(|part| part.sequence >= self.stored.part.sequence.max(1) && *part != self.stored.part);
        self.is_done = self.was_idle && is_settled;
        self.share.set_response(Response {
            period_start: period.start,
            amount: assign.amount,
            until: now.saturating_add(assign.lease),
            spent_elsewhere,
            unreachable: assign.unreachable,
            ..response
        });
    }
}

/// Several reports fit into a lease.
const RATE_EVERY: Micros = 2_000_000;
/// Once a second, by the edge's tick. A full second would just miss that tick, and take a message of its own beside the heartbeat.
const BUDGET_EVERY: Micros = 900_000;
/// A request that waits is reported at once, but a limit is reported no more often than this.
const URGENT_EVERY: Micros = 200_000;
/// A limit that no request has asked for during this time is not in use.
const IDLE: Micros = 60_000_000;
/// The same for a budget that has nothing to return. Each person has one, and each report is a call to the store.
const IDLE_WITHOUT_PART: Micros = 3_000_000;

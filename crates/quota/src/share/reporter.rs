//! The edge's side of global limits: schedules reports, and applies the responses.
//!
//! Pure, except that it writes the shares. A limit is reported while it is used: every three seconds a rate, every second a budget that has something
//! granted ahead, at once when a request waits or a smaller share has to be confirmed. A limit that nobody uses is not reported, and its share goes
//! to the regions that use it.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use crate::clock::Micros;
use crate::period::Period;
use crate::share::allocator::{Assign, ShareReport};
use crate::share::holder::{Holder, Taken};
use crate::share::name::LimitName;
use crate::share::totals::TotalsPage;
use crate::share::{Share, Shared, Shares};

/// The reporter of an edge.
#[derive(Debug)]
pub struct ShareReporter {
    shares: Arc<Shares>,
    held: HashMap<String, Held>,
    /// The id of the next report.
    next_report: u64,
    /// Which limit each report was about, for as long as its response can be used.
    asked: BTreeMap<u64, String>,
    swept: Micros,
}

#[derive(Debug)]
struct Held {
    share: Arc<Share>,
    period: Option<Period>,
    holder: Holder,
    reported: Option<Micros>,
    /// The total of what requests had asked for at the last report, and when a request last asked.
    asked: u64,
    asked_at: Micros,
    /// What was spent when last reported.
    spent: u64,
    /// A smaller share was taken over, and home has not been told yet that it is confirmed.
    confirming: bool,
}

/// A report that is to be made now.
#[derive(Debug)]
pub struct Due {
    /// The limit, with its period.
    pub name: LimitName,
    /// Its share. For a budget, ask the store what was used of [`Share::alone`] before the report is sent.
    pub share: Arc<Share>,
    /// The report, still without what was spent.
    pub report: ShareReport,
}

/// The most reports in one message, which is then a few dozen KiB.
pub const MOST_REPORTS: usize = 500;
/// The most reports that can wait for a response: those of four seconds.
const ASKED: usize = 16 * MOST_REPORTS;
/// Time between two reports of a rate: five fit into a lease.
const RATE_EVERY: Micros = 3_000_000;
/// Time between two reports of a budget in use: what was granted ahead lasts longer than this, and what other cells wait for is given back soon.
const BUDGET_EVERY: Micros = 1_000_000;
/// A request that waits is reported at once, but a limit is reported no more often than this.
const URGENT_EVERY: Micros = 200_000;
/// How often limits that no key has any more are removed.
const SWEEP_EVERY: Micros = 60_000_000;
/// A limit that no request has asked for during this time is not in use.
const IDLE: Micros = 60_000_000;

impl ShareReporter {
    /// A reporter for these shares. `first_report` must be different after each start of the process: use a random number.
    pub fn new(shares: Arc<Shares>, first_report: u64) -> Self {
        Self { shares, held: HashMap::new(), next_report: first_report >> 1, asked: BTreeMap::new(), swept: 0 }
    }

    /// What is to be reported at `now` (by [`crate::monotonic`]), at most [`MOST_REPORTS`]; `wall` is the store's time, which decides the period of
    /// each budget.
    pub fn due(&mut self, now: Micros, wall: Micros) -> Vec<Due> {
        if now >= self.swept.saturating_add(SWEEP_EVERY) {
            self.swept = now;
            self.shares.sweep();
            self.shares.leader().totals.write().sweep(wall / 1_000);
        }
        for share in self.shares.leader().take_woken() {
            self.open(share, wall);
        }
        let over: Vec<String> = self.held.iter().filter(|(_, held)| held.is_over(wall)).map(|(name, _)| name.clone()).collect();
        for name in over {
            // A budget that is in use stays in use in its next period, so that a grant is there before the first request.
            if let Some(held) = self.held.remove(&name)
                && (!held.rests(now) || !held.share.sleep(held.asked))
            {
                self.open(held.share, wall);
            }
        }
        let mut due: Vec<(Option<Micros>, String)> = Vec::new();
        self.held.retain(|name, held| {
            if held.is_due(now) {
                due.push((held.reported, name.clone()));
            }
            // From now on the next request that asks wakes the share.
            !held.rests(now) || !held.share.sleep(held.asked)
        });
        if due.len() > MOST_REPORTS {
            // The limits whose last report is oldest go first; the others are due at the next call.
            due.sort();
            due.truncate(MOST_REPORTS);
        }
        let mut reports = Vec::with_capacity(due.len());
        for (_, name) in due {
            let Some(held) = self.held.get_mut(&name) else { continue };
            // All limits share one sequence of report ids, because a response names only its report.
            let due = held.due(self.next_report, now);
            self.asked.insert(self.next_report, name);
            self.next_report = self.next_report.wrapping_add(1);
            reports.push(due);
        }
        while self.asked.len() > ASKED {
            self.asked.pop_first();
        }
        reports
    }

    fn open(&mut self, share: Arc<Share>, wall: Micros) {
        let period = share.period_at(wall);
        let name = share.name().in_period(period).to_string();
        self.held.entry(name).or_insert_with(|| Held::new(share, period, Holder::new()));
    }

    /// Completes a report with what was spent.
    pub fn spent(&mut self, due: &mut Due, spent: u64) {
        due.report.spent = spent;
        if let Some(held) = self.held.get_mut(&due.name.to_string()) {
            held.spent = spent;
        }
    }

    /// Takes over what all cells have spent.
    pub fn take_totals(&self, page: TotalsPage) {
        let leader = self.shares.leader();
        let has_news = !page.totals.is_empty();
        let is_new_leader = leader.totals.write().take(page);
        if is_new_leader {
            // It knows only what was agreed on.
            self.shares.all().iter().filter(|share| share.has_spent()).for_each(|share| share.ask(1));
        }
        if has_news {
            leader.changed.notify_waiters();
        }
    }

    /// Takes over a response; `wall` as in [`ShareReporter::due`].
    pub fn take(&mut self, assign: &Assign, now: Micros, wall: Micros) {
        let Some(held) = self.asked.remove(&assign.report).and_then(|name| self.held.get_mut(&name)) else { return };
        let taken = held.holder.take(assign, now);
        held.confirming |= taken == Taken::Less;
        let period_left = held.period.map(|period| period.end.saturating_sub(wall));
        // Nothing can be spent from a budget whose period is over.
        if held.period.is_none_or(|period| period.contains(wall)) {
            let start = held.period.map_or(0, |period| period.start);
            held.share.describe(start, held.holder.sequence(), assign.left, now);
            held.holder.publish(&held.share, now, period_left);
        }
        self.shares.leader().heard(now);
        self.shares.leader().changed.notify_waiters();
    }
}

impl Held {
    fn new(share: Arc<Share>, period: Option<Period>, holder: Holder) -> Self {
        // For a rate, the request that woke the share is part of the first demand.
        let asked = if period.is_some() { share.asked() } else { 0 };
        Self { share, period, holder, reported: None, asked, asked_at: 0, spent: 0, confirming: false }
    }

    fn is_over(&self, wall: Micros) -> bool {
        self.period.is_some_and(|period| !period.contains(wall))
    }

    fn is_due(&mut self, now: Micros) -> bool {
        let asked = self.share.asked() != self.asked || self.share.wanted() > 0;
        if asked || self.reported.is_none() {
            self.asked_at = now;
        }
        let Some(reported) = self.reported else { return true };
        let since = now.saturating_sub(reported);
        let confirms = self.confirming && now >= self.holder.confirms_at();
        let waits = self.share.wanted() > 0;
        if (confirms || waits) && since >= URGENT_EVERY {
            return true;
        }
        match self.share.kind() {
            Shared::Rate => self.is_in_use(now) && since >= RATE_EVERY,
            Shared::Budget => !self.rests(now) && since >= BUDGET_EVERY,
        }
    }

    fn is_in_use(&self, now: Micros) -> bool {
        now < self.asked_at.saturating_add(IDLE)
    }

    /// Whether no more reports are needed: no request asks for the limit, and what was granted ahead is given back.
    fn rests(&self, now: Micros) -> bool {
        let gives_back = self.share.kind() == Shared::Budget && self.holder.value(now) > self.spent;
        self.reported.is_some() && !self.is_in_use(now) && !gives_back && !self.confirming
    }

    fn due(&mut self, id: u64, now: Micros) -> Due {
        let report = self.holder.report(id, now);
        if now >= self.holder.confirms_at() {
            self.confirming = false;
        }
        let asked = self.share.asked();
        let since = self.reported.map_or(RATE_EVERY, |reported| now.saturating_sub(reported)).max(1);
        let per_minute = u128::from(asked.saturating_sub(self.asked)) * 60_000_000 / u128::from(since);
        let demand = u64::try_from(per_minute).unwrap_or(u64::MAX);
        // A budget is in use for a while after the last request.
        let in_use = self.share.kind() == Shared::Budget && self.is_in_use(now);
        let demand = demand.max(u64::from(in_use));
        self.asked = asked;
        self.reported = Some(now);
        let report = ShareReport { demand, wanted: self.share.wanted(), spent: self.spent, whole: self.share.whole(), ..report };
        Due { name: self.share.name().in_period(self.period), share: Arc::clone(&self.share), report }
    }
}

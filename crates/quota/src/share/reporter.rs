//! The edge's side of global limits: schedules reports, reads the store for them, and applies the responses.
//!
//! A limit is reported while it is used, at once when a request waits or a change has to be confirmed, and when the leader asks. An idle limit costs
//! no messages.

mod schedule;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;

use self::schedule::Schedule;
use super::message::{Assign, ShareReport};
use super::name::LimitName;
use super::totals::TotalsPage;
use super::{Share, Shares};
use crate::clock::{Micros, monotonic};
use crate::period::Period;
use crate::share::part::{Counters, Part, StoredPart};

/// The reporter of an edge.
#[derive(Debug)]
pub struct ShareReporter {
    shares: Arc<Shares>,
    /// The edges of the region share the store.
    is_of_region: bool,
    awake: HashMap<String, Schedule>,
    /// The id of the next report.
    next_report: u64,
    /// Which limit each report was about, for as long as its response can be used.
    asked: BTreeMap<u64, String>,
    swept: Micros,
}

/// What the store says of a limit.
#[derive(Debug, Clone, Copy)]
enum Reading {
    /// See [`ShareReport::used`].
    Used(u64),
    Budget(StoredPart),
}

/// The most reports in one message, which is then a few dozen KiB.
pub const MOST_REPORTS: usize = 500;
/// The most reports that can wait for a response: those of four seconds.
const ASKED: usize = 16 * MOST_REPORTS;
/// How often limits that no key has any more are removed.
const SWEEP_EVERY: Micros = 60_000_000;
/// Calls to the store that are under way at once.
const READ_AT_ONCE: usize = 32;

impl ShareReporter {
    /// A reporter for these shares. `first_report` must be different after each start of the process: use a random number.
    pub fn new(shares: Arc<Shares>, is_of_region: bool, first_report: u64) -> Self {
        Self { shares, is_of_region, awake: HashMap::new(), next_report: first_report >> 1, asked: BTreeMap::new(), swept: 0 }
    }

    /// What is to be reported now, at most [`MOST_REPORTS`]. Puts the parts that have arrived into the store. A budget whose store does not
    /// respond is left out.
    pub async fn reports(&mut self, counters: &impl Counters) -> Vec<(LimitName, ShareReport)> {
        self.sweep(counters.time());
        if !self.shares.leader().is_sharing() {
            return Vec::new();
        }
        self.review(counters).await;
        let now = monotonic();
        let mut reports = Vec::new();
        let mut questions = Vec::new();
        for name in self.due(now, counters.time()) {
            let Some(schedule) = self.awake.get_mut(&name) else { continue };
            // All limits share one sequence of report ids, because a response names only its report.
            let (report, offer) = schedule.begin_report(self.next_report, now);
            self.next_report = self.next_report.wrapping_add(1);
            questions.push((Arc::clone(&schedule.share), schedule.period, offer));
            reports.push((name, report));
        }
        let has_offers = questions.iter().any(|(.., offer)| offer.sequence > 0);
        let readings = read_all(counters, &questions).await;
        if has_offers {
            self.shares.leader().changed.notify_waiters();
        }
        let complete = reports.into_iter().zip(readings).filter_map(|((name, report), reading)| {
            let schedule = self.awake.get_mut(&name)?;
            let report = schedule.finish_report(report, reading)?;
            self.asked.insert(report.id, name);
            Some((schedule.share.name().in_period(schedule.period), report))
        });
        let complete = complete.collect();
        while self.asked.len() > ASKED {
            self.asked.pop_first();
        }
        complete
    }

    fn sweep(&mut self, wall: Micros) {
        if monotonic() >= self.swept.saturating_add(SWEEP_EVERY) {
            self.swept = monotonic();
            self.shares.sweep();
            self.shares.leader().totals.write().sweep(wall / 1_000);
        }
    }

    /// Wakes some of the budgets that are to be reviewed, if the leader lacks something of them. One that cannot be read is reviewed again when its
    /// counter is restored.
    async fn review(&self, counters: &impl Counters) {
        let leader = self.shares.leader();
        if leader.is_silent(monotonic()) || leader.totals.read().cells() == 0 {
            return;
        }
        let some = {
            let mut all = leader.to_review.lock();
            let kept = all.len().saturating_sub(MOST_REPORTS);
            all.split_off(kept)
        };
        let questions = some.iter().filter_map(Weak::upgrade).map(|share| {
            share.begin_review();
            let period = share.period_at(counters.time());
            (share, period, Part::default())
        });
        let questions: Vec<_> = questions.collect();
        for ((share, period, _), reading) in questions.iter().zip(read_all(counters, &questions).await) {
            if let (Some(bucket), Some(period), Some(Reading::Budget(stored))) = (share.alone().buckets.first(), *period, reading)
                && share.is_unreported(&bucket.limit, period, stored, self.is_of_region)
            {
                share.request_report();
            }
        }
    }

    /// The names of the limits to report. `wall` is the store's time, which decides the period of each budget.
    fn due(&mut self, now: Micros, wall: Micros) -> Vec<String> {
        let mut woken = std::mem::take(&mut *self.shares.leader().woken.lock());
        for (_, schedule) in self.awake.extract_if(|_, schedule| schedule.period.is_some_and(|period| !period.contains(wall))) {
            // A budget that is in use stays in use in its next period, so that a part is there before the first request.
            if schedule.is_in_use(now) {
                schedule.share.ask(1);
            }
            woken.extend((!schedule.share.sleep()).then_some(schedule.share));
        }
        for share in woken {
            // A key that has moved to another organization has two counters of one name.
            if !share.was_asked() && self.shares.is_superseded(&share) {
                share.dismiss();
                continue;
            }
            let period = share.period_at(wall);
            let schedule =
                self.awake.entry(share.name().in_period(period).to_string()).or_insert_with(|| Schedule::new(Arc::clone(&share), period));
            if !Arc::ptr_eq(&schedule.share, &share) {
                std::mem::replace(schedule, Schedule::new(share, period)).share.dismiss();
            }
        }
        self.awake.retain(|_, schedule| !schedule.rests(now) || !schedule.share.sleep());
        let due = self.awake.iter().filter(|(_, schedule)| schedule.is_due(now));
        let mut due: Vec<(bool, Option<Micros>, String)> =
            due.map(|(name, schedule)| (!schedule.share.has_waiting(), schedule.reported, name.clone())).collect();
        if due.len() > MOST_REPORTS {
            // Those with waiting requests go first, then those whose last report is oldest. The others are due at the next call.
            due.sort();
            due.truncate(MOST_REPORTS);
        }
        due.into_iter().map(|(.., name)| name).collect()
    }

    /// Takes over what all cells have spent.
    pub fn take_totals(&self, page: TotalsPage) {
        let leader = self.shares.leader();
        let has_news = !page.totals.is_empty();
        if leader.totals.read().is_of_new_leader(&page) {
            for share in self.shares.all() {
                share.remind_leader();
            }
        }
        leader.take_totals(page);
        if has_news {
            leader.changed.notify_waiters();
        }
    }

    /// Takes over a response.
    pub fn take(&mut self, assign: &Assign, now: Micros) {
        if let Some(schedule) = self.asked.remove(&assign.report).and_then(|name| self.awake.get_mut(&name)) {
            schedule.take(assign, now);
            self.shares.leader().changed.notify_waiters();
        }
    }

    /// The leader does not know the limit of this report: not yet, or not any more.
    pub fn take_unknown(&mut self, report: u64, now: Micros) {
        self.take(&Assign { report, is_settled: true, is_provisional: true, ..Assign::default() }, now);
    }
}

/// Asks the store about each limit, and offers it a part. The results are in the same order.
async fn read_all(counters: &impl Counters, questions: &[(Arc<Share>, Option<Period>, Part)]) -> Vec<Option<Reading>> {
    let mut readings = Vec::with_capacity(questions.len());
    for some in questions.chunks(READ_AT_ONCE) {
        let mut reading = FuturesUnordered::new();
        for (share, period, offer) in some {
            let index = readings.len();
            readings.push(None);
            reading.push(async move { (index, read(counters, share, *period, *offer).await) });
        }
        while let Some((index, result)) = reading.next().await {
            readings[index] = result;
        }
    }
    readings
}

async fn read(counters: &impl Counters, share: &Share, period: Option<Period>, offer: Part) -> Option<Reading> {
    let alone = share.alone();
    let bucket = alone.buckets.first()?;
    match period {
        Some(period) => counters.keep_part(&alone, bucket, period, offer).await.map(Reading::Budget),
        None => Some(Reading::Used(bucket.as_share(counters.used(&alone, bucket).await))),
    }
}

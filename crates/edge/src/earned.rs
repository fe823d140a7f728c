//! How many requests of one client may run on their likely cost.
//!
//! That cost is a guess from earlier responses, and a burst can prove it wrong many times over before the first one ends. So a client earns it: a few
//! requests always run on it, and more do once others have ended near their estimates. The others reserve their worst case, or wait here.

mod clients;
mod rounds;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidegate_quota::Usage;
use tokio::sync::{MutexGuard, Notify};

pub(crate) use self::clients::Clients;
use self::rounds::Rounds;

/// The running and waiting requests of a client that has a postpaid budget.
#[derive(Debug, Default)]
pub(crate) struct Earned {
    window: Mutex<Window>,
    /// Held by the first waiting request. It is fair, so the others wait in order, and cost the quota store nothing.
    line: tokio::sync::Mutex<()>,
    ended: Notify,
}

/// Pure.
#[derive(Debug, Default)]
struct Window {
    running: u32,
    /// Those of them that have reserved their likely cost.
    on_estimate: u32,
    rounds: Rounds,
    waiting: u32,
    /// The micro-dollars that those on their likely cost have reserved.
    reserved: u64,
    /// Those that have ended since `ended_since`, and in the [`SETTLED_WITHIN`] before that.
    ended: [Ended; 2],
    ended_since: Option<Instant>,
    /// All places were taken, and the estimates have not proven right since.
    is_burst: bool,
    /// The micro-dollars by which requests of that burst have exceeded their estimates, and until when their like may run at other edges.
    overrun: Option<(u64, Instant)>,
}

/// Sums of requests that have run on their likely cost, in micro-dollars.
#[derive(Debug, Clone, Copy, Default)]
struct Ended {
    reserved: u64,
    cost: u64,
}

/// A running request. Dropping it ends the request without earning anything.
pub(crate) struct Running {
    of: Arc<Earned>,
    is_on_estimate: bool,
    round: u32,
    began: Instant,
    /// It reserves its likely cost times this.
    pub(crate) factor: f32,
    /// In micro-dollars.
    likely_cost: u64,
    /// Once it is known.
    cost: Option<u64>,
}

/// A waiting request.
pub(crate) struct Waiting<'a>(&'a Arc<Earned>);

impl Earned {
    /// Starts a request on its likely cost, if there is room, no other one waits for that, and no burst has just proven it wrong.
    #[inline]
    pub(crate) fn on_estimate(self: &Arc<Self>) -> Option<Running> {
        let mut window = self.window.lock();
        if window.waiting > 0 || !window.has_room() {
            return None;
        }
        if window.is_burst {
            // A late request of a burst must not take the place of one that has just cost far more than its estimate.
            let Ended { reserved, cost } = window.lately(Instant::now());
            if cost / 2 > reserved {
                return None;
            }
            window.is_burst = false;
        }
        Some(self.begin(&mut window, true))
    }

    /// Starts a request that reserves its worst case. Also returns how many run with it, and what they hide from the budgets.
    pub(crate) fn on_worst_case(self: &Arc<Self>) -> (Running, u32, u64) {
        let mut window = self.window.lock();
        (self.begin(&mut window, false), window.running, window.uncounted(Instant::now()))
    }

    pub(crate) fn wait(self: &Arc<Self>) -> Waiting<'_> {
        self.window.lock().waiting += 1;
        Waiting(self)
    }

    fn begin(self: &Arc<Self>, window: &mut Window, is_on_estimate: bool) -> Running {
        let factor = window.factor();
        window.running += 1;
        if is_on_estimate {
            window.on_estimate += 1;
            window.is_burst |= !window.has_room();
        }
        let round = window.rounds.begin(window.running);
        Running { of: Arc::clone(self), is_on_estimate, round, began: Instant::now(), factor, likely_cost: 0, cost: None }
    }
}

impl<'a> Waiting<'a> {
    /// Waits until this request is the first in the line, which it stays while it has the guard.
    pub(crate) async fn first(&self) -> MutexGuard<'a, ()> {
        self.0.line.lock().await
    }

    /// If the first in the line may start on its likely cost: the micro-dollars that its burst has probably cost at so many `edges`, and that no
    /// budget counts yet.
    pub(crate) fn uncounted_if_room(&self, edges: u64) -> Option<u64> {
        let mut window = self.0.window.lock();
        window.has_room().then(|| window.uncounted_at(edges, Instant::now()))
    }

    /// No request of the burst runs at any edge.
    pub(crate) fn others_have_ended(&self) {
        self.0.window.lock().overrun = None;
    }

    /// Starts the first in the line on its likely cost.
    pub(crate) fn on_estimate(&self) -> Running {
        self.0.begin(&mut self.0.window.lock(), true)
    }

    /// The [`Running::factor`] that it would get.
    pub(crate) fn factor(&self) -> f32 {
        self.0.window.lock().factor()
    }

    /// Waits until a running request has ended, perhaps before this call.
    pub(crate) async fn one_ended(&self) {
        self.0.ended.notified().await;
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.window.lock().waiting -= 1;
    }
}

impl Running {
    /// Notes what it has reserved, in micro-dollars.
    pub(crate) fn reserved(&mut self, likely_cost: u64) {
        self.likely_cost = likely_cost;
        if self.is_on_estimate {
            self.of.window.lock().reserved += likely_cost;
        }
    }

    /// Ends it. A request without output, as in a provider's outage, says nothing of the estimate.
    pub(crate) fn end(mut self, used: &Usage) {
        if used.output_tokens > 0 {
            self.cost = Some(used.micro_dollars);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut window = self.of.window.lock();
        window.running -= 1;
        if self.is_on_estimate {
            window.on_estimate -= 1;
            window.reserved -= self.likely_cost;
            if let Some(cost) = self.cost.filter(|_| window.is_burst) {
                let (ended, now) = (Ended { reserved: self.likely_cost, cost }, Instant::now());
                window.note_ended(ended, now);
                window.note_overrun(ended, now - self.began, now);
            }
        }
        window.rounds.end(self.round, self.likely_cost, self.cost);
        if window.running == 0 && window.waiting == 0 {
            // A quiet client has earned nothing for its next burst.
            window.rounds = Rounds::default();
        } else if window.waiting > 0 && (self.is_on_estimate || self.cost.is_some()) {
            self.of.ended.notify_one();
        }
    }
}

impl Window {
    fn has_room(&self) -> bool {
        self.on_estimate < ALWAYS + self.rounds.earned
    }

    fn factor(&self) -> f32 {
        if self.on_estimate < ALWAYS { 1.0 } else { self.rounds.overrun.max(1.0) }
    }

    /// Running requests may be like the dearest one of late, and the cost of ended ones takes a moment to reach the counters.
    fn uncounted(&mut self, now: Instant) -> u64 {
        let Ended { reserved, cost } = self.lately(now);
        let of_running = self.rounds.highest_cost().saturating_mul(self.on_estimate.into()).saturating_sub(self.reserved);
        of_running.saturating_add(cost.saturating_sub(reserved))
    }

    /// An edge learns of a wrong estimate only when one of its own requests ends. Until then, the others leave room for it.
    fn uncounted_at(&mut self, edges: u64, now: Instant) -> u64 {
        let of_others = if edges > 1 { self.overrun_at(now).0 } else { 0 };
        edges.saturating_mul(self.uncounted(now).max(of_others))
    }

    fn overrun_at(&self, now: Instant) -> (u64, Instant) {
        self.overrun.filter(|(_, until)| now < *until).unwrap_or((0, now))
    }

    /// Requests at other edges may take twice as long as this one.
    fn note_overrun(&mut self, one: Ended, took: Duration, now: Instant) {
        if one.cost / 2 > one.reserved {
            let (sum, until) = self.overrun_at(now);
            let more = one.cost - one.reserved;
            let most = sum.max(more.saturating_mul(ALWAYS.into()));
            self.overrun = Some((sum.saturating_add(more).min(most), until.max(now + took + SETTLED_WITHIN)));
        }
    }

    fn lately(&mut self, now: Instant) -> Ended {
        self.note_ended(Ended::default(), now);
        self.ended[0].and(self.ended[1])
    }

    fn note_ended(&mut self, one: Ended, now: Instant) {
        let age = now.duration_since(*self.ended_since.get_or_insert(now));
        if age >= SETTLED_WITHIN {
            self.ended = [Ended::default(), if age < 2 * SETTLED_WITHIN { self.ended[0] } else { Ended::default() }];
            self.ended_since = Some(now);
        }
        self.ended[0] = self.ended[0].and(one);
    }
}

impl Ended {
    fn and(self, other: Self) -> Self {
        Self { reserved: self.reserved.saturating_add(other.reserved), cost: self.cost.saturating_add(other.cost) }
    }
}

/// An agent, its six subagents, and a call beside them.
pub(crate) const ALWAYS: u32 = 8;
/// By then, Redis and other regions know what a request has cost.
const SETTLED_WITHIN: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    /// As many as may start on a likely cost of 100.
    fn fill(earned: &Arc<Earned>) -> Vec<Running> {
        let waiting = earned.wait();
        let mut all: Vec<Running> = std::iter::from_fn(|| waiting.uncounted_if_room(1).map(|_| waiting.on_estimate())).collect();
        for running in &mut all {
            running.reserved(100);
        }
        all
    }

    fn cost(micro_dollars: u64) -> Usage {
        Usage { micro_dollars, output_tokens: 1, ..Usage::default() }
    }

    /// How many run in the end, if the oldest ends 100 times, and a long line takes every free place.
    fn running_after(used: impl Fn(u64) -> Usage) -> usize {
        let earned = Arc::<Earned>::default();
        let mut running = fill(&earned);
        for number in 0..100 {
            running.remove(0).end(&used(number));
            running.extend(fill(&earned));
        }
        running.len()
    }

    #[test]
    fn only_responses_near_their_estimate_let_more_run() {
        assert!(running_after(|_| cost(100)) > 24, "each round lets more");
        assert!(running_after(|number| cost(if number % 10 == 0 { 550 } else { 50 })) > 16, "the mean is right");
        assert_eq!(running_after(|_| cost(1_000)), 8, "the estimate is wrong");
        assert_eq!(running_after(|_| Usage::default()), 8, "errors prove nothing");
    }

    #[test]
    fn short_responses_earn_nothing_while_a_long_one_runs_and_then_it_sets_what_is_reserved() {
        let earned = Arc::<Earned>::default();
        let mut running = fill(&earned);
        let long = running.remove(0);
        for _ in 0..50 {
            running.remove(0).end(&cost(50));
            running.extend(fill(&earned));
        }
        assert_eq!(running.len(), 7);

        long.end(&cost(450));
        let factors: Vec<f32> = fill(&earned).iter().map(|running| running.factor).collect();
        assert!(factors.len() > 1 && factors[0] <= 1.0 && factors[1] > 2.5, "{factors:?}");
    }

    #[test]
    fn what_wrong_estimates_hide_is_uncounted_until_it_is_settled() {
        for (used, at_once, later) in [(1_000, 8 * 900, 7 * 900), (100, 0, 0)] {
            let earned = Arc::<Earned>::default();
            let mut running = fill(&earned);
            running.remove(0).end(&cost(used));
            let mut window = earned.window.lock();
            assert_eq!(window.uncounted(Instant::now()), at_once);
            assert_eq!(window.uncounted(Instant::now() + 2 * SETTLED_WITHIN), later);
        }
    }

    #[test]
    fn a_few_short_responses_do_not_hide_a_long_one_and_many_do() {
        for (short, highest) in [(10, 900..=1_000), (1_000, 100..=100)] {
            let mut rounds = Rounds::default();
            for cost in std::iter::once(1_000).chain(std::iter::repeat_n(100, short)) {
                let round = rounds.begin(1);
                rounds.end(round, 100, Some(cost));
            }
            assert!(highest.contains(&rounds.highest_cost()), "{short}: {}", rounds.highest_cost());
        }
    }

    #[test]
    fn room_is_left_for_other_edges_while_their_part_of_a_burst_may_run() {
        let now = Instant::now();
        for (cost, edges, seconds, uncounted) in [(1_000, 3, 60, 3 * 8 * 900), (1_000, 3, 64, 0), (1_000, 1, 10, 0), (200, 3, 10, 0)] {
            let mut window = Window::default();
            for _ in 0..20 {
                window.note_overrun(Ended { reserved: 100, cost }, Duration::from_secs(60), now);
            }
            assert_eq!(window.uncounted_at(edges, now + Duration::from_secs(seconds)), uncounted, "{cost}, {edges}, {seconds}");
        }
    }

    #[test]
    fn only_a_burst_that_has_cost_too_much_makes_the_next_request_take_its_turn() {
        for (at_once, used, starts) in [(8, 1_000, false), (8, 150, true), (7, 1_000, true)] {
            let earned = Arc::<Earned>::default();
            let mut running: Vec<Running> = (0..at_once).filter_map(|_| earned.on_estimate()).collect();
            running[0].reserved(100);
            running.remove(0).end(&cost(used));
            assert_eq!(earned.on_estimate().is_some(), starts, "{at_once}, {used}");
        }
    }

    #[test]
    fn a_client_that_has_chatted_has_earned_nothing_for_a_burst() {
        let earned = Arc::<Earned>::default();
        for _ in 0..100 {
            for running in fill(&earned) {
                running.end(&cost(100));
            }
        }
        assert_eq!(fill(&earned).len(), 8);
    }

    #[test]
    fn a_new_request_does_not_pass_one_that_waits() {
        let earned = Arc::<Earned>::default();
        let waiting = earned.wait();
        assert!(earned.on_estimate().is_none());
        assert_eq!(waiting.uncounted_if_room(1), Some(0));
        drop(waiting);
        assert!(earned.on_estimate().is_some());
    }
}

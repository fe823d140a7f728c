//! How many requests of one client may run on their likely cost.
//!
//! That cost is a guess from earlier responses, and a burst can prove it wrong many times over before the first one ends. So a client earns it: a few
//! requests always run on it, and each one that ends near its estimate lets one more. The others reserve their worst case, or wait here.

use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_quota::Usage;
use tokio::sync::{MutexGuard, Notify};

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
    /// So many may do that beyond [`ALWAYS`]. Never more than run, so that a quiet client has earned nothing for its next burst.
    earned: f32,
    waiting: u32,
}

/// A running request. Dropping it ends the request without earning anything.
pub(crate) struct Running {
    of: Arc<Earned>,
    is_on_estimate: bool,
    /// In micro-dollars.
    pub(crate) likely_cost: u64,
    /// Its cost over its likely cost, once that is known.
    overrun: Option<f32>,
}

/// A waiting request.
pub(crate) struct Waiting<'a>(&'a Arc<Earned>);

impl Earned {
    /// Starts a request on its likely cost, if there is room and no other one waits for that.
    #[inline]
    pub(crate) fn on_estimate(self: &Arc<Self>) -> Option<Running> {
        let mut window = self.window.lock();
        (window.waiting == 0 && window.begin_on_estimate()).then(|| self.running(true))
    }

    /// Starts a request that has reserved its worst case.
    pub(crate) fn on_worst_case(self: &Arc<Self>) -> Running {
        self.window.lock().running += 1;
        self.running(false)
    }

    pub(crate) fn wait(self: &Arc<Self>) -> Waiting<'_> {
        self.window.lock().waiting += 1;
        Waiting(self)
    }

    fn running(self: &Arc<Self>, is_on_estimate: bool) -> Running {
        Running { of: Arc::clone(self), is_on_estimate, likely_cost: 0, overrun: None }
    }
}

impl<'a> Waiting<'a> {
    /// Waits until this request is the first in the line, which it stays while it has the guard.
    pub(crate) async fn first(&self) -> MutexGuard<'a, ()> {
        self.0.line.lock().await
    }

    /// As [`Earned::on_estimate`], for the first in the line.
    pub(crate) fn on_estimate(&self) -> Option<Running> {
        let has_begun = self.0.window.lock().begin_on_estimate();
        has_begun.then(|| self.0.running(true))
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
    /// Ends it. A request without output, as in a provider's outage, says nothing of the estimate.
    pub(crate) fn end(mut self, used: &Usage) {
        if used.output_tokens > 0 {
            self.overrun = Some(used.micro_dollars as f32 / self.likely_cost.max(1) as f32);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut window = self.of.window.lock();
        window.running -= 1;
        window.on_estimate -= u32::from(self.is_on_estimate);
        window.learn(self.overrun);
        if window.waiting > 0 {
            self.of.ended.notify_one();
        }
    }
}

impl Window {
    fn begin_on_estimate(&mut self) -> bool {
        let has_room = self.on_estimate < ALWAYS + self.earned as u32;
        if has_room {
            self.on_estimate += 1;
            self.running += 1;
        }
        has_room
    }

    /// A request within its estimate earns one more, and one of 3 times the cost takes one away. So right estimates earn, however much single
    /// requests vary.
    fn learn(&mut self, overrun: Option<f32>) {
        let gain = overrun.map_or(0.0, |overrun| (2.0 - overrun).min(1.0));
        self.earned = (self.earned + gain).clamp(0.0, self.running as f32);
    }
}

/// An agent, its six subagents, and a call beside them.
pub(crate) const ALWAYS: u32 = 8;

#[cfg(test)]
mod tests {
    use super::*;

    /// As many as may start on a likely cost of 100.
    fn fill(earned: &Arc<Earned>) -> Vec<Running> {
        let mut all: Vec<Running> = std::iter::from_fn(|| earned.on_estimate()).collect();
        for running in &mut all {
            running.likely_cost = 100;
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
        assert_eq!(running_after(|_| cost(100)), 108, "each lets one more");
        assert!(running_after(|number| cost(if number % 10 == 0 { 550 } else { 50 })) > 50, "the mean is right");
        assert_eq!(running_after(|_| cost(1_000)), 8, "the estimate is wrong");
        assert_eq!(running_after(|_| Usage::default()), 8, "errors prove nothing");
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
        assert!(waiting.on_estimate().is_some());
        drop(waiting);
        assert!(earned.on_estimate().is_some());
    }
}

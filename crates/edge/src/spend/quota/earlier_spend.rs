//! Holds back requests with a budget until counters in memory know what was spent before the edge's start. Redis knows that by itself.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tidegate_quota::{LimitSet, Rejection, Selection, StoreDown};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

/// The default knows it.
#[derive(Default)]
pub(crate) struct EarlierSpend {
    /// What every request reads of `phase`.
    is_missing: AtomicBool,
    phase: watch::Sender<Phase>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    /// The edge's own totals are being read.
    Reading,
    /// Control nodes are asked. Requests wait for them until this time.
    Asking(Instant, Fallback),
    #[default]
    Known,
}

/// What holds while control nodes do not respond.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fallback {
    OwnTotals,
    OnStoreDown,
}

impl EarlierSpend {
    pub(crate) fn begin_reading(&self) {
        self.set(Phase::Reading);
    }

    /// The edge's own totals are read, and may not have everything.
    pub(crate) fn begin_asking(&self, fallback: Fallback) {
        if *self.phase.borrow() == Phase::Reading {
            self.set(Phase::Asking(Instant::now() + CONTROL_TIMEOUT, fallback));
        }
    }

    /// A large company takes many questions, so requests go on waiting while control nodes respond.
    pub(crate) fn note_response(&self) {
        self.phase.send_if_modified(|phase| {
            if let Phase::Asking(until, _) = phase {
                *until = Instant::now() + CONTROL_TIMEOUT;
            }
            false
        });
    }

    pub(crate) fn set_known(&self) {
        self.set(Phase::Known);
    }

    #[inline]
    pub(crate) fn is_known(&self) -> bool {
        !self.is_missing.load(Ordering::Acquire)
    }

    /// Whether requests wait for control nodes at the moment.
    pub(crate) fn is_awaited(&self) -> bool {
        matches!(*self.phase.borrow(), Phase::Asking(until, _) if Instant::now() < until)
    }

    /// Waits for it, if the request has a budget. Where it stays unknown, `on_store_down` decides. Prepaid credits are never given twice.
    pub(super) async fn wait(&self, limits: &LimitSet, selection: Selection) -> Result<(), Box<Rejection>> {
        let budgets = || limits.buckets(selection).filter(|bucket| bucket.limit.dimension.is_spend() && !bucket.limit.shadow);
        if budgets().next().is_none() {
            return Ok(());
        }
        let mut phases = self.phase.subscribe();
        let _ = timeout(READ_TIMEOUT, async { phases.wait_for(|phase| *phase != Phase::Reading).await.is_ok() }).await;
        let mut phase = *phases.borrow();
        while let Phase::Asking(until, _) = phase
            && Instant::now() < until
        {
            let _ = timeout_at(until, async { phases.wait_for(|phase| *phase == Phase::Known).await.is_ok() }).await;
            phase = *phases.borrow();
        }
        if self.is_known() || matches!(phase, Phase::Asking(_, Fallback::OwnTotals)) {
            return Ok(());
        }
        let closed = budgets().find(|bucket| limits.on_store_down() == StoreDown::Closed || bucket.limit.is_prepaid());
        closed.map_or(Ok(()), |bucket| Err(Box::new(Rejection::spend_unknown(bucket))))
    }

    fn set(&self, phase: Phase) {
        self.is_missing.store(phase != Phase::Known, Ordering::Release);
        self.phase.send_replace(phase);
    }
}

/// Several times what a million budgets take.
const READ_TIMEOUT: Duration = Duration::from_secs(60);
/// From the first question to control nodes, or their last response. Later requests do not wait.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use tidegate_quota::{Dimension, Limit, Scope, Subject, User, Window};

    use super::*;

    fn limits(dimension: Dimension, on_store_down: StoreDown) -> LimitSet {
        let subject = Subject { organisation: "o".into(), workspace: None, key: "k".into() };
        LimitSet::compile_for(subject, User::Key, &[Limit::new(Scope::Key, dimension, 5)], on_store_down).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_budget_waits_for_earlier_spend_and_without_it_goes_by_on_store_down() {
        // When it becomes known, whether the request is admitted, and how long it waits.
        for (dimension, on_store_down, fallback, known_after, expected) in [
            (Dimension::RequestsPerMinute, StoreDown::Closed, Fallback::OnStoreDown, 99, (true, 0)),
            (Dimension::Spend(Window::Month), StoreDown::Closed, Fallback::OnStoreDown, 2, (true, 2)),
            (Dimension::Spend(Window::Month), StoreDown::Closed, Fallback::OnStoreDown, 99, (false, 6)),
            (Dimension::Spend(Window::Month), StoreDown::Local, Fallback::OnStoreDown, 99, (true, 6)),
            (Dimension::Spend(Window::Month), StoreDown::Closed, Fallback::OwnTotals, 99, (true, 6)),
        ] {
            let limits = limits(dimension, on_store_down);
            let spend = EarlierSpend::default();
            spend.begin_reading();
            let start = Instant::now();
            let restoring = async {
                tokio::time::sleep(Duration::from_secs(1)).await;
                spend.begin_asking(fallback);
                tokio::time::sleep(Duration::from_secs(known_after - 1)).await;
                spend.set_known();
            };
            let request = async { (spend.wait(&limits, limits.select_all()).await.is_ok(), start.elapsed().as_secs()) };
            assert_eq!(tokio::join!(request, restoring).0, expected, "{dimension:?} {on_store_down:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_budget_waits_for_as_long_as_control_nodes_respond() {
        let limits = limits(Dimension::Spend(Window::Month), StoreDown::Local);
        let spend = EarlierSpend::default();
        spend.begin_reading();
        spend.begin_asking(Fallback::OnStoreDown);
        let start = Instant::now();
        let responding = async {
            for _ in 0..3 {
                tokio::time::sleep(Duration::from_secs(4)).await;
                spend.note_response();
            }
        };
        let request = async { (spend.wait(&limits, limits.select_all()).await.is_ok(), start.elapsed().as_secs()) };
        assert_eq!(tokio::join!(request, responding).0, (true, 17));
    }
}

//! The process-wide drain signal, which each connection checks whenever it is polled.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Poll, Waker};
use std::time::Duration;

use tidegate_runtime::Shutdown;
use tokio::time::Instant;

/// The request. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct Draining {
    /// Wakes the tasks that wait. Checking it takes a lock for which all connections of all workers would contend.
    wake: Shutdown,
    stage: Arc<AtomicU8>,
    ends: Arc<OnceLock<Instant>>,
}

const ANNOUNCED: u8 = 1;
const BEGUN: u8 = 2;

impl Draining {
    /// Says that the request will come. Responses end their connections from now on, so that clients move before idle connections are closed.
    pub fn announce(&self) {
        self.stage.fetch_max(ANNOUNCED, Ordering::Release);
    }

    /// Whether the request was announced or made.
    pub fn is_announced(&self) -> bool {
        self.stage.load(Ordering::Acquire) >= ANNOUNCED
    }

    /// Makes the request; it cannot be taken back. Running requests get `limit` to finish.
    pub fn begin(&self, limit: Duration) {
        self.ends.get_or_init(|| Instant::now() + limit);
        self.stage.store(BEGUN, Ordering::Release);
        self.wake.request();
    }

    /// Whether it was made.
    pub fn has_begun(&self) -> bool {
        self.stage.load(Ordering::Acquire) == BEGUN
    }

    /// The time that running requests still have; `None` before the drain has begun.
    pub fn time_left(&self) -> Option<Duration> {
        self.ends.get().map(|ends| ends.saturating_duration_since(Instant::now()))
    }

    /// Whether running requests have no time left.
    pub fn is_over(&self) -> bool {
        self.time_left().is_some_and(|left| left.is_zero())
    }

    /// Runs `work` to its end, or until the request is made: then `None`, and the work is where it was.
    pub async fn or<F: Future + Unpin>(&self, mut work: F) -> Option<F::Output> {
        let mut begun = pin!(self.wake.requested());
        // The waker that the request will wake. It is registered again only when another waker polls this, which never happens within one task.
        let mut registered: Option<Waker> = None;
        poll_fn(|context| {
            if let Poll::Ready(done) = Pin::new(&mut work).poll(context) {
                return Poll::Ready(Some(done));
            }
            let same = registered.as_ref().is_some_and(|waker| waker.will_wake(context.waker()));
            if same && !self.has_begun() {
                return Poll::Pending;
            }
            registered = Some(context.waker().clone());
            begun.as_mut().poll(context).map(|()| None)
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test]
    #[expect(clippy::disallowed_methods, reason = "ends with the runtime of the test")]
    async fn work_ends_by_itself_or_when_asked() {
        let draining = Draining::default();
        assert_eq!(draining.or(ready(7)).await, Some(7));
        let asked = draining.clone();
        let waiting = tokio::spawn(async move {
            // Woken many times for other reasons before the request comes.
            let mut turns = 0;
            let work = poll_fn(|context| {
                turns += 1;
                if turns < 100 {
                    context.waker().wake_by_ref();
                }
                Poll::<()>::Pending
            });
            asked.or(work).await
        });
        tokio::task::yield_now().await;
        assert!(!draining.has_begun());
        draining.begin(Duration::ZERO);
        let ended = tokio::time::timeout(Duration::from_secs(10), waiting).await.expect("the request wakes whoever waits");
        assert_eq!(ended.unwrap(), None);
        assert_eq!(draining.or(pending::<()>()).await, None);
        assert_eq!(draining.or(ready(7)).await, Some(7), "what is done is done");
    }
}

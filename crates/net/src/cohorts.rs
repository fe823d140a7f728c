//! Cohort scheduling: requests that are ready at the same time pass each stage together.
//!
//! A request passes through ten times as much code as a core's first cache holds. Served from end to end, each request would find that cache full
//! of the code with which the one before it ended. So a request steps back between two stages, and the others that are ready pass through the
//! same code while it is still in the cache (Larus and Parkes, "Using Cohort Scheduling to Enhance Server Performance", 2002). With 64
//! connections a request takes a tenth less CPU; alone on its thread it goes on at once.
//!
//! It also goes on at once on a thread that relays more chunks of streams than it serves stages. What is ready there is mostly chunks, which need
//! other code, and the request would wait for all of them at each of its stages.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::Poll;

thread_local! {
    /// How many more chunks than stages this thread has served, up to 255, so that old chunks soon do not count.
    static CHUNKS_AHEAD: Cell<u8> = const { Cell::new(0) };
}

/// Notes that this thread relays a chunk of a stream.
pub fn note_chunk() {
    CHUNKS_AHEAD.set(CHUNKS_AHEAD.get().saturating_add(1));
}

/// Lets every other task that is ready on this thread go first, once, unless these are mostly chunks.
///
/// Unlike [`tokio::task::yield_now`] it does not make the runtime check the sockets in between, which is a system call.
pub async fn next_stage() {
    if let Some(ahead) = CHUNKS_AHEAD.get().checked_sub(1) {
        return CHUNKS_AHEAD.set(ahead);
    }
    let mut stepped_back = false;
    poll_fn(|context| {
        if stepped_back {
            return Poll::Ready(());
        }
        stepped_back = true;
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// [`next_stage`] for a request whose body of so many bytes is still to be sent. A large one goes on at once: the bodies of the others would push it
/// out of the cache, which costs more than fetching the code again.
pub async fn next_stage_with(body: usize) {
    if body < LARGE_BODY {
        next_stage().await;
    }
}

/// Eight of these fill the second cache of a core.
const LARGE_BODY: usize = 64 * 1024;

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tidegate_runtime::Tasks;

    use super::*;

    /// The order in which requests with bodies of these sizes pass through three stages.
    async fn order(requests: &[(&'static str, usize)]) -> String {
        let passed = Arc::new(Mutex::new(Vec::new()));
        let tasks = Tasks::new();
        for &(request, body) in requests {
            let passed = Arc::clone(&passed);
            tasks.spawn("request", async move {
                for stage in 1..=3 {
                    passed.lock().unwrap().push(format!("{request}{stage}"));
                    next_stage_with(body).await;
                }
            });
        }
        tasks.wait().await;
        passed.lock().unwrap().join(" ")
    }

    #[tokio::test]
    async fn requests_pass_through_each_stage_together_and_a_large_one_goes_ahead() {
        let requests = [("a", 0), ("b", LARGE_BODY - 1), ("L", LARGE_BODY), ("c", 0)];
        assert_eq!(order(&requests).await, "a1 b1 L1 L2 L3 c1 a2 b2 c2 a3 b3 c3");
    }

    #[tokio::test]
    async fn among_chunks_a_request_goes_on_at_once_until_stages_are_the_most_again() {
        (0..6).for_each(|_| note_chunk());
        assert_eq!(order(&[("a", 0), ("b", 0)]).await, "a1 a2 a3 b1 b2 b3");
        assert_eq!(order(&[("a", 0), ("b", 0)]).await, "a1 b1 a2 b2 a3 b3");
    }
}

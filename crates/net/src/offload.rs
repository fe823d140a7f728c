//! Long computations of one request run on another thread, so that its worker goes on serving the others.
//!
//! The request waits as it does for a provider. So its connection notices a client that leaves, over HTTP/1.1 and HTTP/2, and drops it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use tokio::sync::Semaphore;

/// Runs `work` on a blocking thread. Dropping the future sets the flag that `work` gets; work that has not begun never does.
///
/// A caller runs short work itself: the change of thread costs more than it does. `bytes` is the size of the input.
pub async fn offload<T: Send + 'static>(bytes: usize, work: impl FnOnce(Arc<AtomicBool>) -> T + Send + 'static) -> T {
    /// One thread for each core: more would only take time from the workers, and hold more memory. Large inputs have a queue of their own, so that
    /// an ordinary prompt never waits for them.
    static QUEUES: LazyLock<[Semaphore; 2]> =
        LazyLock::new(|| std::array::from_fn(|_| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from))));
    let permit = QUEUES[usize::from(bytes >= LARGE_DOCUMENT)].acquire().await;
    let waiting = Waiting(Arc::default());
    let is_abandoned = Arc::clone(&waiting.0);
    let running = tidegate_runtime::spawn_blocking(move || {
        let _permit = permit;
        work(is_abandoned)
    });
    match running.await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(result) => result,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops this task next.
        Err(Err(_)) => std::future::pending().await,
    }
}

/// Runs one pass over a document of this size: at once, or through [`offload`] if the document is large.
pub async fn offload_if_large<T: Send + 'static>(bytes: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
    if bytes < LARGE_DOCUMENT { work() } else { Box::pin(offload(bytes, |_| work())).await }
}

/// From this many bytes on, a document of small values takes milliseconds to parse or translate.
pub const LARGE_DOCUMENT: usize = 2 << 20;

struct Waiting(Arc<AtomicBool>);

impl Drop for Waiting {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn the_worker_goes_on_and_abandoned_work_is_told_to_stop() {
        let (begin, has_begun) = oneshot::channel();
        let (stop, has_stopped) = oneshot::channel();
        let work = offload(0, move |is_abandoned| {
            begin.send(()).unwrap();
            let was_told = (0..10_000).any(|_| {
                std::thread::park_timeout(std::time::Duration::from_millis(1));
                is_abandoned.load(Ordering::Relaxed)
            });
            stop.send(was_told).unwrap();
        });
        // Dropping the work is what is tested.
        tokio::select! {
            biased;
            () = work => panic!("the work ran on the worker"),
            _ = has_begun => {}
        }
        assert!(has_stopped.await.unwrap());
    }
}

//! Prefetches a request's state into the CPU cache when its wait for a provider ends.
//!
//! While a request waits, others push its state out of the core's cache. Asked for at once, the parts come together, while the kernel reads the
//! socket; see [`tidegate_wire::prefetch`].

use std::future::poll_fn;
use std::pin::Pin;

/// Runs `work`, and calls `fetch` each time before it goes on.
pub(super) fn prefetching<F: Future + Unpin>(mut work: F, fetch: impl Fn(&F)) -> impl Future<Output = F::Output> {
    poll_fn(move |context| {
        fetch(&work);
        Pin::new(&mut work).poll(context)
    })
}

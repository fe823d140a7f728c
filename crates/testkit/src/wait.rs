//! Waits for a condition, never for a time. Each function panics after [`TIMEOUT`].

use std::fmt::Display;
use std::time::{Duration, Instant};

/// Far above what any step takes, so that only a hang reaches it.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Waits until `holds`.
pub async fn until(what: impl Display, mut holds: impl AsyncFnMut() -> bool) {
    let start = tokio::time::Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "waited in vain for {what}");
        tokio::time::sleep(pause(start.elapsed())).await;
    }
}

/// Calls `look` until it finds something.
pub async fn found<T>(mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let start = tokio::time::Instant::now();
    loop {
        if let Some(found) = look().await {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "nothing was found in time");
        tokio::time::sleep(pause(start.elapsed())).await;
    }
}

/// The same for tests without a runtime.
pub mod blocking {
    use super::{Display, Duration, Instant, TIMEOUT, pause};

    /// Waits until `holds`, and returns how long that took.
    #[track_caller]
    pub fn until(what: impl Display, holds: impl FnMut() -> bool) -> Duration {
        until_within(what, TIMEOUT, holds)
    }

    /// For what takes longer than [`TIMEOUT`] by design.
    #[track_caller]
    pub fn until_within(what: impl Display, timeout: Duration, mut holds: impl FnMut() -> bool) -> Duration {
        let start = Instant::now();
        while !holds() {
            assert!(start.elapsed() < timeout, "waited in vain for {what}");
            std::thread::sleep(pause(start.elapsed()));
        }
        start.elapsed()
    }

    /// Calls `look` until it finds something.
    #[track_caller]
    pub fn found<T>(mut look: impl FnMut() -> Option<T>) -> T {
        let mut found = None;
        until("something to be found", || {
            found = look();
            found.is_some()
        });
        found.expect("the loop has ended")
    }
}

/// Short waits end promptly, and long ones leave the CPU to what they wait for.
fn pause(waited: Duration) -> Duration {
    (waited / 50).clamp(Duration::from_millis(1), Duration::from_millis(20))
}

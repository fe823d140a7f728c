//! Switches that reintroduce known Raft bugs, to prove that the tests detect them.
//!
//! Outside of tests, every switch is the constant `false` and is compiled out.

/// A mistake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    /// Tells openraft that entries are flushed before they are.
    AcknowledgeBeforeFlush,
    /// Applies entries again that were applied before a restart or within a batch.
    DoubleApply,
    /// Installs a snapshot whose digest does not match.
    SnapshotWithoutDigest,
    /// Counts a follower for the quorum that has not responded.
    #[cfg_attr(not(test), expect(dead_code, reason = "lives in the transport of the simulator"))]
    WrongQuorum,
}

/// Whether the mistake is to be made on this thread.
#[cfg(not(test))]
pub(crate) const fn on(_bug: Bug) -> bool {
    false
}

/// Whether the mistake is to be made on this thread.
#[cfg(test)]
pub(crate) fn on(bug: Bug) -> bool {
    MADE.with(|made| made.get() == Some(bug))
}

#[cfg(test)]
thread_local! {
    static MADE: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
}

/// Makes the mistake on this thread while the guard lives.
#[cfg(test)]
pub(crate) fn make(bug: Bug) -> impl Drop {
    struct Unmake;
    impl Drop for Unmake {
        fn drop(&mut self) {
            MADE.with(|made| made.set(None));
        }
    }
    MADE.with(|made| made.set(Some(bug)));
    Unmake
}

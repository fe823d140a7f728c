//! A small set whose entries expire.

use std::time::{Duration, Instant};

#[derive(Default)]
pub(crate) struct Recent<T>(Vec<(T, Instant)>);

impl<T: Clone + PartialEq> Recent<T> {
    pub(crate) fn note(&mut self, value: T, now: Instant) {
        self.0.retain(|(known, _)| *known != value);
        self.0.truncate(CAPACITY - 1);
        self.0.insert(0, (value, now));
    }

    pub(crate) fn at(&self, now: Instant) -> Vec<T> {
        self.0.iter().filter(|(_, seen)| now.duration_since(*seen) < LIFETIME).map(|(value, _)| value.clone()).collect()
    }
}

const CAPACITY: usize = 64;
/// An edge that is rejected tries each node of its region within this time.
const LIFETIME: Duration = Duration::from_secs(120);

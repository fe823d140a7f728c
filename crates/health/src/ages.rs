//! Moments travel between processes as ages, because their clocks differ.

use std::time::Duration;

use tidegate_routing::Timestamp;

pub(crate) fn millis(span: Duration) -> u32 {
    u32::try_from(span.as_millis()).unwrap_or(u32::MAX)
}

pub(crate) fn ago(age_ms: u32, now: Timestamp) -> Timestamp {
    Timestamp(now.micros().saturating_sub(u64::from(age_ms) * 1_000))
}

//! Counts of successful and failed responses.

/// Successful responses, and failures by the endpoint's fault. Results that say nothing about the endpoint (a 429, a client's mistake) are
/// in neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ResponseCounts {
    pub(crate) ok: u32,
    pub(crate) failed: u32,
}

impl ResponseCounts {
    /// What was added since an earlier state of the same counts, which wrap around.
    pub(crate) fn since(&self, earlier: ResponseCounts) -> ResponseCounts {
        ResponseCounts { ok: self.ok.wrapping_sub(earlier.ok), failed: self.failed.wrapping_sub(earlier.failed) }
    }

    pub(crate) fn one(ok: bool) -> ResponseCounts {
        ResponseCounts { ok: u32::from(ok), failed: u32::from(!ok) }
    }

    pub(crate) fn add(&mut self, other: ResponseCounts) {
        self.ok = self.ok.saturating_add(other.ok);
        self.failed = self.failed.saturating_add(other.failed);
    }

    /// Share of successes, 0 to 1; `None` below `least` responses.
    pub(crate) fn ok_share(&self, least: u32) -> Option<f64> {
        (self.all() >= least.max(1)).then(|| f64::from(self.ok) / f64::from(self.all()))
    }

    pub(crate) fn all(&self) -> u32 {
        self.ok.saturating_add(self.failed)
    }
}

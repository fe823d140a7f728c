//! Requests that are alike: those of one tenant, model, check and kind of turn. Only they are compared with each other.

use super::cusum::{Counts, Test};
use crate::interval::Estimate;

#[derive(Debug, Default)]
pub(super) struct Stratum {
    pub(super) tracks: Vec<Track>,
    pub(super) last_ms: u64,
}

/// The samples at one endpoint.
#[derive(Debug, Default)]
pub(super) struct Track {
    pub(super) endpoint: u64,
    /// Without the samples that `test` holds, so that a fault does not raise its own baseline.
    history: Counts,
    pub(super) test: Test,
    /// Of the logarithm of reported tokens per estimated token, with the number of samples.
    median: (f64, u32),
}

impl Stratum {
    pub(super) fn track(&mut self, endpoint: u64) -> &mut Track {
        let at = self.tracks.iter().position(|track| track.endpoint == endpoint).unwrap_or_else(|| {
            self.tracks.push(Track { endpoint, ..Track::default() });
            self.tracks.len() - 1
        });
        &mut self.tracks[at]
    }

    /// The samples of all endpoints.
    pub(super) fn all(&self) -> Counts {
        self.tracks.iter().fold(Counts::default(), |sum, track| sum.plus(track.all()))
    }

    /// The samples of the other endpoints that pass `is_sound`.
    pub(super) fn peers(&self, endpoint: u64, is_sound: impl Fn(u64) -> bool) -> Counts {
        let others = self.tracks.iter().filter(|track| track.endpoint != endpoint && is_sound(track.endpoint));
        others.fold(Counts::default(), |sum, track| sum.plus(track.all()))
    }

    /// Whether a count of tokens is well above what the endpoint with the lowest counts usually reports. `None` while that is unknown.
    pub(super) fn is_inflated(&self, ratio: f64) -> Option<bool> {
        let known = self.tracks.iter().filter(|track| track.median.1 >= MEDIAN_SAMPLES);
        Some(ratio.ln() > known.map(|track| track.median.0).reduce(f64::min)? + INFLATION.ln())
    }

    /// The workload has changed, so what was evidence becomes the history.
    pub(super) fn rebase(&mut self) {
        for track in &mut self.tracks {
            track.history = std::mem::take(&mut track.test).own();
        }
    }
}

impl Track {
    pub(super) fn all(&self) -> Counts {
        self.history.plus(self.test.own())
    }

    /// The highest plausible failure rate of a sound endpoint. Without samples it is 1, against which there is no evidence.
    pub(super) fn baseline(&self, peers: Counts) -> f64 {
        let upper = |counts: Counts| Estimate::of_share(counts.rate(), counts.all, CAUTION).high;
        // The first finds an endpoint that was always worse than its peers.
        upper(peers).min(upper(peers.plus(self.history))).max(LEAST_BASELINE)
    }

    pub(super) fn remember(&mut self, counts: Counts) {
        self.history = self.history.plus(counts).faded(MEMORY);
    }

    /// The first samples are averaged. Later ones move the median by a small step.
    pub(super) fn learn_ratio(&mut self, ratio: f64) {
        let median = self.median.0;
        let count = self.median.1.saturating_add(1);
        let step = (ratio.ln() - median) / f64::from(count);
        self.median = (median + if count <= MEDIAN_SAMPLES { step } else { MEDIAN_STEP.copysign(step) }, count);
    }
}

/// Standard errors by which a baseline lies above the rate that was seen.
const CAUTION: f64 = 1.5;
/// Below this, a few failures more are not worth moving traffic.
const LEAST_BASELINE: f64 = 0.005;
/// Samples of one track that a baseline rests on.
const MEMORY: f64 = 2_000.0;
/// Chat templates and tokenizer versions differ by less.
const INFLATION: f64 = 1.2;
const MEDIAN_SAMPLES: u32 = 10;
const MEDIAN_STEP: f64 = 0.002;

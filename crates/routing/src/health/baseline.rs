//! How long a healthy endpoint usually keeps a request waiting, by kind and size of request.
//!
//! Timeouts, hedging and overdue attempts read the percentiles, which need only the request. Slowness reads [`Lateness`], which also needs the
//! length of the response, and which a slow period must not move.

use super::lateness::Lateness;
use super::tail::{CLASS_RATIO, CLASSES, Tail, prompt_class};
use crate::Needs;

/// What a request waits for. Times are compared only within one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitKind(u8);

impl WaitKind {
    /// The next chunk of a stream. The sample of a stream is its longest pause.
    pub(crate) const PAUSE: WaitKind = WaitKind(KINDS as u8 - 1);

    /// The first token of a stream, or all of a response that is not streamed.
    pub(crate) fn of(needs: &Needs) -> WaitKind {
        let prompt = prompt_class(needs.prompt_tokens) as u8;
        let output = match needs.max_output {
            _ if !needs.buffered => 0,
            Some(0..=256) => 1,
            Some(257..=2_048) => 2,
            Some(_) | None => 3,
        };
        WaitKind(output * CLASSES as u8 + prompt)
    }

    /// The first token of a stream whose prompt is of this class.
    pub(crate) fn first_token(class: usize) -> WaitKind {
        WaitKind(class as u8)
    }

    /// The prompt class, if this is the wait for a first token.
    pub(crate) fn first_token_class(self) -> Option<usize> {
        Some(usize::from(self.0)).filter(|class| *class < CLASSES)
    }
}

/// How long one attempt has waited.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wait {
    pub(crate) kind: WaitKind,
    pub(crate) seconds: f64,
}

/// The usual wait of one kind.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Baseline {
    /// Median, seconds.
    pub(crate) p50: f64,
    /// 95th percentile, seconds.
    pub(crate) p95: f64,
    /// It was measured at the provider's other models, which may be much faster.
    pub(crate) is_inherited: bool,
}

/// How a wait compares with its baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// Within the median, or too short to matter.
    Quick,
    Usual,
    /// Beyond the 95th percentile.
    Long,
}

impl Baseline {
    #[inline]
    pub(crate) fn pace(&self, seconds: f64) -> Pace {
        if seconds < NOTICEABLE_WAIT || seconds <= self.p50 * PRECISION {
            Pace::Quick
        } else if seconds <= self.p95 * PRECISION {
            Pace::Usual
        } else {
            Pace::Long
        }
    }
}

/// The distributions of one endpoint, or of one pool. Each is allocated with its first sample.
#[derive(Debug, Default)]
pub(crate) struct Baselines {
    tails: [Option<Box<Tail>>; KINDS],
    pub(super) lateness: Lateness,
    /// The region's 95th percentile of the time to first token in seconds, over all prompt sizes.
    pub(crate) region_first_token: Option<f32>,
}

impl Baselines {
    /// Adds a sample. Returns whether the pool should get it too: a busy endpoint passes on only a few, so that workers rarely meet at the pool.
    pub(crate) fn record(&mut self, Wait { kind, seconds }: Wait) -> bool {
        let tail = self.tails[usize::from(kind.0)].get_or_insert_default();
        tail.record(seconds);
        tail.is_sample_shared()
    }

    /// The percentiles, once there are enough samples.
    pub(crate) fn usual(&self, kind: WaitKind) -> Option<&Tail> {
        self.tails[usize::from(kind.0)].as_deref().filter(|tail| tail.is_known())
    }

    /// The longest wait so far, which is all that a few samples can tell.
    pub(crate) fn longest(&self, kind: WaitKind) -> f64 {
        self.tails[usize::from(kind.0)].as_ref().map_or(0.0, |tail| tail.longest())
    }

    /// What the region's edges measured.
    pub(crate) fn of_region(&self, kind: WaitKind) -> Option<f64> {
        Some(f64::from(self.region_first_token?) * CLASS_RATIO[kind.first_token_class()?])
    }
}

/// Streams and 3 sizes of whole responses, each by prompt class, and pauses.
const KINDS: usize = 4 * CLASSES + 1;
/// Seconds. Shorter waits vary with the network, and say nothing about one that lasts until its timeout.
const NOTICEABLE_WAIT: f64 = 0.5;
/// A percentile may be too low by this factor. Without it, a wait that never varies could always be beyond its p95.
const PRECISION: f64 = 1.1;

//! How long a healthy endpoint usually keeps a request waiting, by what the request says: its size, its output limit and its reasoning effort.

use super::MeasuredBy;
use super::tail::{CLASS_RATIO, CLASSES, Tail, prompt_class};
use crate::Needs;

/// What a request waits for. Times are compared only within one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitKind(u8);

impl WaitKind {
    /// The next chunk of a stream. The sample of a stream is its longest pause.
    pub(crate) const PAUSE: WaitKind = WaitKind(0);

    /// The first token of a stream, or all of a response that is not streamed.
    pub(crate) fn of(needs: &Needs) -> WaitKind {
        let prompt = prompt_class(needs.prompt_tokens) as u8;
        let output = match needs.max_output {
            _ if !needs.buffered => 0,
            Some(0..=256) => 1,
            Some(257..=2_048) => 2,
            Some(_) | None => 3,
        };
        WaitKind(1 + (needs.effort as u8 * OUTPUTS + output) * CLASSES as u8 + prompt)
    }

    /// The first token of a stream without a reasoning effort, whose prompt is of this class.
    pub(crate) fn first_token(class: usize) -> WaitKind {
        WaitKind(1 + class as u8)
    }

    /// The prompt class, if this is the wait of [`WaitKind::first_token`].
    pub(crate) fn first_token_class(self) -> Option<usize> {
        usize::from(self.0).checked_sub(1).filter(|class| *class < CLASSES)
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
    /// 95th percentile, seconds.
    pub(crate) p95: f64,
}

/// The distributions of one endpoint. Other models may be much quicker, so nothing is borrowed from them.
#[derive(Debug, Default)]
pub(crate) struct Baselines {
    /// By [`WaitKind`]. Each is allocated with its first sample.
    tails: Vec<Option<Box<Tail>>>,
    pub(crate) region: RegionTimes,
}

/// What other edges have measured, over all prompt sizes. It applies until this edge has samples of its own.
#[derive(Clone, Copy, Debug, Default)]
pub struct RegionTimes {
    /// The median and the 95th percentile of the time to first token, in seconds.
    pub first_token: Option<[f32; 2]>,
    /// The median of output tokens per second.
    pub speed: Option<f32>,
    /// Whose they are.
    pub by: MeasuredBy,
}

impl Baselines {
    /// Adds a sample, and returns whether the percentiles are known.
    pub(crate) fn record(&mut self, Wait { kind, seconds }: Wait) -> bool {
        let at = usize::from(kind.0);
        if at >= self.tails.len() {
            self.tails.resize_with(at + 1, || None);
        }
        let tail = self.tails[at].get_or_insert_default();
        tail.record(seconds);
        tail.is_known()
    }

    /// The percentiles, once there are enough samples.
    pub(crate) fn usual(&self, kind: WaitKind) -> Option<&Tail> {
        self.tail(kind).filter(|tail| tail.is_known())
    }

    /// The percentiles of this edge, or else the region's, or else what a few samples can tell.
    pub(crate) fn of(&self, kind: WaitKind) -> Option<Baseline> {
        let own = self.tail(kind);
        if let Some(tail) = own.filter(|tail| tail.is_known()) {
            return Some(Baseline { p95: tail.p95 });
        }
        let longest = own.map_or(0.0, Tail::longest);
        let of_region = kind.first_token_class().zip(self.region.first_token).map(|(class, [_, p95])| f64::from(p95) * CLASS_RATIO[class]);
        let p95 = of_region.or_else(|| own.filter(|tail| tail.samples >= FEW_SAMPLES).map(|_| longest * FEW_SAMPLES_MARGIN))?;
        Some(Baseline { p95: p95.max(longest) })
    }

    fn tail(&self, kind: WaitKind) -> Option<&Tail> {
        self.tails.get(usize::from(kind.0))?.as_deref()
    }
}

/// Streams, and 3 sizes of whole responses.
const OUTPUTS: u8 = 4;
const FEW_SAMPLES: u32 = 3;
/// The longest of a few samples is usually below the 95th percentile.
const FEW_SAMPLES_MARGIN: f64 = 1.5;

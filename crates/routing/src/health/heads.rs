//! When the response heads of an endpoint's streams come. Unlike a first token, a head that precedes the model's thinking is never late for a good reason.

/// Seconds are counted beyond the time that an uncached prompt may take.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Heads {
    /// The longest recent wait for a head that no thinking has delayed.
    longest: f32,
    /// The same for long prompts, as a multiple of what they may take.
    slowest_reading: f32,
    samples: u8,
    /// One bit for each kind of request whose heads have come well before the first token.
    early: u16,
}

impl Heads {
    /// Learns from a stream. `head` and `first_token` are seconds from its start, and `prefill` is what its prompt may take.
    pub(crate) fn learn(&mut self, kind: u8, thinks: bool, head: f32, first_token: f32, prefill: f32) {
        if first_token - head > head.max(LEAST_LEAD) {
            self.early |= 1 << kind;
        } else if thinks && head - prefill > LONG_WAIT {
            self.early &= !(1 << kind);
        }
        if self.is_early(kind) || !thinks {
            self.longest = (self.longest * KEPT).max(head - prefill);
            let reading = if prefill > LONG_PROMPT { head / prefill } else { 0.0 };
            self.slowest_reading = (self.slowest_reading * KEPT).max(reading);
            self.samples = self.samples.saturating_add(1);
        }
    }

    /// The seconds after which a head is overdue, at `least` so many beyond its prompt's. `None` if little is known, or if thinking may delay it.
    pub(crate) fn overdue_after(&self, kind: u8, thinks: bool, prefill: f32, least: f32) -> Option<f32> {
        // Some models think without being asked to.
        let may_think = thinks || self.longest > LONG_WAIT;
        let after = (2.0 * self.longest).max(least) + prefill * (1.25 * self.slowest_reading).clamp(1.0, 3.0);
        (self.samples >= LEAST_SAMPLES && (self.is_early(kind) || !may_think)).then_some(after)
    }

    fn is_early(&self, kind: u8) -> bool {
        self.early & 1 << kind != 0
    }
}

/// Seconds, as are the next two.
const LONG_PROMPT: f32 = 2.0;
const LEAST_LEAD: f32 = 1.0;
const LONG_WAIT: f32 = 4.0;
const LEAST_SAMPLES: u8 = 4;
/// The longest wait halves in 70 streams.
const KEPT: f32 = 0.99;

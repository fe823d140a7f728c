//! Measures whether an endpoint's latest successful responses took far longer than its own baseline.
//!
//! This is the only per-request work for [slowness](super::slowness): a few multiplications per sample. A larger request than usual may
//! take proportionally longer, and a smaller one as long as usual, so a change of sizes never looks like a delay.

use std::time::Duration;

use crate::{AttemptOutcome, Settings, Timestamp};

/// One baseline for each [`Phase`].
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lateness([Usual; Phase::ALL.len()]);

/// What a sample has timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    FirstToken,
    /// A stream after its first token.
    Output,
    /// A response that is not streamed.
    Whole,
}

/// How much longer than usual a phase takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Delay {
    pub(super) phase: Phase,
    pub(super) seconds: f32,
}

/// The newest sample of a phase.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) began: Timestamp,
    pub(super) ended: Timestamp,
    /// Late samples in a row, up to this one; 0 if it was on time.
    pub(super) streak: u32,
    /// Of the late samples.
    pub(super) delay: Delay,
}

/// What one phase usually takes, and how the latest samples compare.
#[derive(Clone, Copy, Debug, Default)]
struct Usual {
    /// Mean time and mean size of the samples that were on time.
    seconds: f32,
    size: f32,
    samples: u8,
    /// One bit per sample, set if it was late. The newest is the lowest.
    late: u8,
    /// Seconds by which the late samples were late.
    delay: f32,
    last_seconds: f32,
    last: Timestamp,
    /// The latest start of a sample that was on time.
    punctual: Timestamp,
}

impl Phase {
    pub(super) const ALL: [Phase; 3] = [Phase::FirstToken, Phase::Output, Phase::Whole];
}

impl Lateness {
    /// Adds the time to a stream's first token.
    pub(super) fn first_token(&mut self, seconds: f64, prompt_tokens: u32, settings: &Settings, now: Timestamp) {
        self.0[Phase::FirstToken as usize].add(seconds as f32, prompt_tokens as f32 + FIXED_PROMPT_TOKENS, settings, now);
    }

    /// Adds a complete response, which took `seconds` after its first token.
    pub(super) fn response(&mut self, outcome: &AttemptOutcome, seconds: f64, settings: &Settings, now: Timestamp) {
        let output = outcome.output_tokens.unwrap_or(0) as f32 + FIXED_OUTPUT_TOKENS;
        let (phase, size) = match outcome.first_token {
            // Without its length, a long stream cannot be told from a slow one.
            Some(_) if outcome.output_tokens.is_none() => return,
            Some(_) => (Phase::Output, output),
            None => (Phase::Whole, output + outcome.prompt_tokens as f32 * PROMPT_TOKEN_COST),
        };
        self.0[phase as usize].add(seconds.max(0.0) as f32, size, settings, now);
    }

    /// Whether any of the latest samples was late.
    pub(super) fn has_late(&self) -> bool {
        self.0.iter().any(|usual| usual.late != 0)
    }

    /// The longest delay of a phase in which 4 of the last 5 samples were late.
    pub(super) fn delay(&self, now: Timestamp) -> Option<Delay> {
        let is_late = |phase: &Phase| (self.0[*phase as usize].late & LAST_FIVE).count_ones() >= LEAST_LATE;
        let late = Phase::ALL.into_iter().filter(is_late).filter_map(|phase| self.newest(phase, now));
        late.map(|sample| sample.delay).max_by(|a, b| a.seconds.total_cmp(&b.seconds))
    }

    /// The newest sample of a phase, while it says something about the present.
    pub(super) fn newest(&self, phase: Phase, now: Timestamp) -> Option<Sample> {
        let baseline = &self.0[phase as usize];
        (baseline.samples > LEAST_SAMPLES && now.since(baseline.last) < LIFETIME).then(|| Sample {
            began: Timestamp(baseline.last.micros().saturating_sub((baseline.last_seconds * 1e6) as u64)),
            ended: baseline.last,
            streak: baseline.late.trailing_ones(),
            delay: Delay { phase, seconds: baseline.delay },
        })
    }

    /// Seconds that a phase usually takes.
    pub(super) fn usual(&self, phase: Phase) -> Option<f32> {
        let baseline = &self.0[phase as usize];
        (baseline.samples >= LEAST_SAMPLES).then_some(baseline.seconds)
    }
}

impl Usual {
    fn add(&mut self, seconds: f32, size: f32, settings: &Settings, now: Timestamp) {
        let expected = if size > self.size { self.seconds * size / self.size } else { self.seconds };
        let is_late = seconds > expected * settings.slow_factor as f32
            && self.samples >= LEAST_SAMPLES
            && seconds - expected >= settings.slow_margin.as_secs_f32();
        let began = Timestamp(now.micros().saturating_sub((seconds * 1e6) as u64));
        if !is_late {
            self.punctual = self.punctual.max(began);
        } else if began < self.punctual {
            // A later request was on time, so the cause is this request. Otherwise one tenant's long requests would move everyone's traffic.
            return;
        }
        let weight = if is_late {
            self.delay = if self.late & 1 == 0 { seconds - expected } else { f32::midpoint(self.delay, seconds - expected) };
            // A lasting change becomes the baseline, at a pace that does not depend on the traffic.
            now.since(self.last).min(LIFETIME).as_secs_f32() / ADAPTATION_SECONDS
        } else {
            1.0 / (f32::from(self.samples) + 1.0)
        };
        self.seconds += (seconds - self.seconds) * weight;
        self.size += (size - self.size) * weight;
        self.samples = (self.samples + 1).min(MEMORY);
        self.late = self.late << 1 | u8::from(is_late);
        self.last = now;
        self.last_seconds = seconds;
    }
}

/// The part of a response's time that does not depend on its size, in tokens.
const FIXED_PROMPT_TOKENS: f32 = 1_000.0;
const FIXED_OUTPUT_TOKENS: f32 = 20.0;
/// A model reads about 100 tokens in the time in which it writes one.
const PROMPT_TOKEN_COST: f32 = 0.01;
const LAST_FIVE: u8 = 0b1_1111;
const LEAST_LATE: u32 = 4;
/// Few, so that a quiet endpoint has a baseline too.
const LEAST_SAMPLES: u8 = 3;
/// Samples that the means cover.
const MEMORY: u8 = 250;
/// An endpoint without traffic must get another chance.
const LIFETIME: Duration = Duration::from_secs(45);
/// An endpoint that stays 10 times slower counts as usual after about 17 minutes.
const ADAPTATION_SECONDS: f32 = 3_600.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_requests_are_no_delay_while_later_ones_are_on_time() {
        for (has_other_traffic, is_delayed) in [(true, false), (false, true)] {
            let mut lateness = Lateness::default();
            let settings = Settings::default();
            let mut add = |seconds, second: u64| lateness.first_token(seconds, 100, &settings, Timestamp(second * 1_000_000));
            (1..=if has_other_traffic { 60 } else { 30 }).for_each(|second| add(0.5, second));
            (61..=65).for_each(|second| add(25.0, second));
            assert_eq!(lateness.delay(Timestamp(65_000_000)).is_some(), is_delayed);
        }
    }
}

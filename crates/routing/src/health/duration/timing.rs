//! The time of one part of a successful attempt, with what is needed to compare like with like.

use smallvec::SmallVec;

use crate::AttemptOutcome;
use crate::id::mix;

/// What is timed. Only equal parts are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A stream up to its first token.
    FirstToken,
    /// The rest of it.
    Output,
    /// A response that is not streamed.
    Whole,
    /// One that has spent most of its time on the prompt.
    Brief,
}

/// One sample.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Timing {
    /// What has taken so long.
    pub part: Part,
    /// How long.
    pub seconds: f32,
    /// From the start of the part to the end of its attempt.
    pub age: f32,
    /// The work, in tokens.
    pub size: f32,
    /// Equal for requests of about the same size and effort that could have gone to the same endpoints. 0 if the client has chosen the endpoint.
    pub class: u32,
    /// A hash of its conversation; 0 without one.
    pub conversation: u32,
}

impl Part {
    /// In the order of their numbers.
    pub const ALL: [Part; 4] = [Part::FirstToken, Part::Output, Part::Whole, Part::Brief];
}

impl Timing {
    /// More samples of one endpoint in one report add nothing.
    pub const MOST_AT_ONCE: usize = 8;

    /// `kind` tells apart the requests that are not to be compared, whatever their size.
    pub(crate) fn all_of(outcome: &AttemptOutcome, kind: Option<u64>, conversation: u64) -> SmallVec<Timing, 2> {
        let elapsed = outcome.elapsed.as_secs_f32();
        let timing = |part, seconds, age, size: f32| {
            let class = kind.map_or(0, |kind| mix(kind ^ u64::from((size as u32).ilog2())) as u32 | 1);
            Timing { part, seconds, age, size, class, conversation: conversation as u32 }
        };
        let prompt = outcome.prompt_tokens as f32 + FIXED_PROMPT_TOKENS;
        let output = outcome.output_tokens.unwrap_or(0) as f32;
        let Some(first_token) = outcome.first_token.map(|time| time.as_secs_f32()) else {
            let reading = prompt * PROMPT_TOKEN_COST;
            return [timing(if reading > output { Part::Brief } else { Part::Whole }, elapsed, elapsed, reading + output)]
                .into_iter()
                .collect();
        };
        let writing = (elapsed - first_token).max(0.0);
        // Without its length, a long stream cannot be told from a slow one.
        let rest = outcome.output_tokens.map(|_| timing(Part::Output, writing, writing, output + FIXED_OUTPUT_TOKENS));
        [timing(Part::FirstToken, first_token, elapsed, prompt)].into_iter().chain(rest).collect()
    }
}

/// The part of a response's time that does not depend on its size, in tokens.
const FIXED_PROMPT_TOKENS: f32 = 2_000.0;
const FIXED_OUTPUT_TOKENS: f32 = 20.0;
/// A model reads about 100 tokens in the time in which it writes one.
const PROMPT_TOKEN_COST: f32 = 0.01;

//! What an edge reports of one response. It has no text of the request or the response.

use serde::{Deserialize, Serialize};
use tidegate_wire_core::{RequestFacts, ResponseFormat};

/// One response.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// Id of the endpoint.
    pub endpoint: u64,
    /// Hash of the model. Its endpoints are compared with each other.
    pub model: u64,
    /// The workspace, or the API key if it has none.
    pub tenant: String,
    /// Whether `tenant` is a workspace.
    pub is_workspace: bool,
    /// The request could not have gone to another endpoint, so it is compared only with earlier ones of its kind.
    pub is_pinned: bool,
    /// Salted hash of the conversation, whose turns may reach several edges.
    pub conversation: u32,
    /// Responses are compared only with those of the same kind of turn.
    #[serde(default)]
    pub kind: TurnKind,
    /// The ID of the generation, if its response has a defect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub generation: Option<String>,
    /// Absent if the response was not inspected.
    pub response: Option<Inspected>,
    /// Whether the prompt cache was hit, if it should have been.
    pub cache_hit: Option<bool>,
    /// Reported input tokens per estimated token.
    pub input_ratio: Option<f32>,
    /// The same for output tokens.
    pub output_ratio: Option<f32>,
}

/// A fault of only some turns would be diluted by the others.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TurnKind {
    /// How many of the bounds of 512, 1,024 and so on to 131,072 tokens its prompt reaches.
    pub length: u8,
    /// It follows the result of a tool.
    pub follows_result: bool,
}

impl TurnKind {
    /// The kind of a request.
    #[must_use]
    pub fn of(call: &RequestFacts) -> Self {
        let length = (0..LENGTHS).filter(|doubled| call.prompt_tokens_estimate() >= LEAST_LENGTH << doubled).count() as u8;
        Self { length, follows_result: call.turn().follows_result }
    }

    /// Whether a finding about this kind moves a turn of the `other`. A first turn moves too, because its tool's result will follow.
    /// So does the next shorter kind, in which the fault may begin.
    #[must_use]
    pub fn covers(self, other: Self) -> bool {
        self.length <= other.length.saturating_add(1)
    }

    /// 0 for the default.
    #[must_use]
    pub fn number(self) -> u64 {
        u64::from(self.length) << 1 | u64::from(self.follows_result)
    }

    /// The same with a prompt of half the length.
    pub(crate) fn shorter(self) -> Option<Self> {
        Some(Self { length: self.length.checked_sub(1)?, ..self })
    }

    /// The kinds before it, whose findings move all of its turns.
    pub(crate) fn wider(self) -> impl Iterator<Item = Self> {
        let all = (0..=self.length.min(LENGTHS)).flat_map(|length| [false, true].map(|follows_result| Self { length, follows_result }));
        all.filter(move |other| *other < self)
    }

    pub(crate) fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Such as ` after tool results`. Empty for the default.
    pub(crate) fn describe(self) -> String {
        let least = self.length.min(LENGTHS).checked_sub(1).map(|doubled| LEAST_LENGTH << doubled);
        let length = least.map(|least| format!(" to prompts from {least} tokens")).unwrap_or_default();
        format!("{length}{}", if self.follows_result { " after tool results" } else { "" })
    }
}

const LEAST_LENGTH: u32 = 512;
const LENGTHS: u8 = 9;

/// The result of an inspection.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Inspected {
    /// The kind of request.
    pub check: Check,
    /// `None` for a valid response.
    pub defect: Option<Defect>,
    /// US dollars.
    pub cost: f64,
}

/// What is tested separately at each endpoint. The first three are the validity of responses, by kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Check {
    /// Requests with tools.
    Tools,
    /// Other requests that ask for JSON.
    Schema,
    /// All other requests.
    Text,
    /// Hits of the prompt cache.
    Cache,
    /// Reported input tokens.
    InputTokens,
    /// Reported output tokens.
    OutputTokens,
}

/// Why a response is unusable.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Defect {
    /// A tool call cannot be carried out, or a required one is missing.
    InvalidToolCall,
    /// The text is not the JSON that was asked for.
    SchemaViolation,
    /// There is neither text nor a tool call.
    Empty,
    /// It ends with an error, or far below its limit.
    Truncated,
    /// Its end repeats itself.
    Loop,
    /// It has replacement characters, or tokens of the chat template.
    Garbled,
}

impl Check {
    /// The kind of a request.
    #[must_use]
    pub fn of(call: &RequestFacts) -> Self {
        match call.response_format() {
            _ if call.has_tools() => Self::Tools,
            Some(ResponseFormat::JsonObject | ResponseFormat::JsonSchema) => Self::Schema,
            Some(ResponseFormat::Text | ResponseFormat::Other) | None => Self::Text,
        }
    }

    /// The label in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Tools => "tools",
            Self::Schema => "schema",
            Self::Text => "text",
            Self::Cache => "cache",
            Self::InputTokens => "input_tokens",
            Self::OutputTokens => "output_tokens",
        }
    }

    pub(crate) fn is_of_responses(self) -> bool {
        matches!(self, Self::Tools | Self::Schema | Self::Text)
    }
}

impl Defect {
    pub(crate) const ALL: [Self; 6] =
        [Self::InvalidToolCall, Self::SchemaViolation, Self::Empty, Self::Truncated, Self::Loop, Self::Garbled];

    /// The label in metrics.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::InvalidToolCall => "invalid_tool_call",
            Self::SchemaViolation => "schema_violation",
            Self::Empty => "empty",
            Self::Truncated => "truncated",
            Self::Loop => "loop",
            Self::Garbled => "garbled",
        }
    }
}

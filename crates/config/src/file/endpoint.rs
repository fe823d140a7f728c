//! Models, and which provider serves them for how much.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::scalar::{Decimal, Named, Span};

/// A model that clients can name.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Model {
    /// Display name in model lists. Default: the slug.
    pub(crate) name: Option<String>,
    /// Other slugs that mean this model, such as `~author/family-latest`.
    pub(crate) aliases: Vec<String>,
    /// Slugs of the models to try when this one fails, as if the request had them in `models`. For chat models only.
    pub(crate) fallbacks: Vec<String>,
    /// Description in model lists.
    pub(crate) description: String,
    /// Release date, such as `2026-11-23`, or an RFC 3339 timestamp.
    pub(crate) created: Option<String>,
    /// Day on which its providers stop serving it. From then on it is not listed, and a 404 from them names this date.
    pub(crate) retires: Option<String>,
    /// The author permits training on the output.
    pub(crate) distillable: bool,
    /// Output modalities. An `embeddings`, `rerank`, `speech`, `transcription` or `moderation` model serves nothing else; an `image`
    /// model serves `/v1/images`. Default: text.
    pub(crate) output_modalities: Option<Vec<OutputModality>>,
    /// Tokenizer family, informational.
    pub(crate) tokenizer: Option<String>,
    /// Retires the model: requests get 404, with this slug named as the successor.
    pub(crate) successor: Option<String>,
}

/// One provider's deployment of one model.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Endpoint {
    /// Slug of a provider.
    pub(crate) provider: String,
    /// Slug of a model.
    pub(crate) model: String,
    /// What the provider calls the model. Default: the model's slug after the author.
    pub(crate) upstream_model: Option<String>,
    /// How clients address exactly this endpoint, `provider` or `provider/variant`. Default: the provider's slug.
    pub(crate) tag: Option<String>,
    /// Unique name in metrics, logs and health; keep it when other things change. Default: `model@tag`.
    pub(crate) name: Option<String>,
    /// Prices of the endpoint.
    pub(crate) prices: Prices,
    /// Maximum tokens of prompt and response together.
    pub(crate) context_length: u32,
    /// Maximum prompt tokens, as shown in model lists. Default: `context_length`.
    pub(crate) max_input: Option<u32>,
    /// Maximum response tokens. If unset, only the context length limits them.
    pub(crate) max_output: Option<u32>,
    /// Number format of the weights, as the provider states it.
    #[serde(default)]
    pub(crate) quantization: QuantizationName,
    /// Region of the endpoint, such as `eu` or `us-east-1`.
    pub(crate) region: Option<String>,
    /// What the provider does with prompts. What is not stated is assumed to happen.
    #[serde(default)]
    pub(crate) data_policy: DataPolicy,
    /// Supported request parameters, by their OpenAI names. Default: all.
    pub(crate) parameters: Option<Vec<String>>,
    /// Input modalities. Default: text.
    pub(crate) inputs: Option<Vec<Modality>>,
    /// Service tier. Endpoints outside `default` are used only when asked for.
    #[serde(default)]
    pub(crate) tier: TierName,
    /// Drains the endpoint: it gets no new requests, and in-flight requests finish.
    #[serde(default)]
    pub(crate) drained: bool,
    /// Capacity that you have already paid for. It is used before the model's other endpoints, which get what it rejects.
    #[serde(default)]
    pub(crate) provisioned: bool,
    /// Maximum concurrent requests per edge. Default: adaptive.
    pub(crate) max_concurrency: Option<u32>,
    /// How long the provider's prompt cache lives after its last use. Default: `5m`.
    pub(crate) cache_lifetime: Option<Span>,
    /// The provider caches prompts without being asked.
    #[serde(default)]
    pub(crate) implicit_caching: bool,
    /// Initial performance estimates, used before there are measurements.
    #[serde(default)]
    pub(crate) prior: Prior,
}

/// What a provider does with prompts.
#[derive(Debug, Clone, Deserialize, JsonSchema, serde::Serialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct DataPolicy {
    /// The provider trains models on prompts.
    pub(crate) trains: bool,
    /// The provider retains prompts after the response. `zdr` requests require `false`.
    pub(crate) retains: bool,
}

impl Default for DataPolicy {
    fn default() -> Self {
        Self { trains: true, retains: true }
    }
}

/// Initial performance estimates, used before there are measurements.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Prior {
    /// Time to first token.
    pub(crate) first_token: Option<Span>,
    /// Output speed, tokens per second.
    pub(crate) tokens_per_second: Option<f32>,
}

/// Prices in USD, read exactly. Token prices are per **million** tokens, `request` and `image` per single request and image.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Prices {
    /// Price per million prompt tokens.
    pub(crate) prompt: Decimal,
    /// Price per million completion tokens.
    pub(crate) completion: Decimal,
    /// Price per million prompt tokens read from the provider's cache. Default: `prompt`.
    pub(crate) cache_read: Option<Decimal>,
    /// Price per million prompt tokens written to the provider's cache (5 minutes). Default: `prompt`.
    pub(crate) cache_write: Option<Decimal>,
    /// Price per million prompt tokens written for one hour. Default: `cache_write`.
    pub(crate) cache_write_1h: Option<Decimal>,
    /// Price per million reasoning tokens. Default: `completion`.
    pub(crate) reasoning: Option<Decimal>,
    /// Price per request. Default: 0.
    pub(crate) request: Option<Decimal>,
    /// Price per image in the prompt. Default: 0.
    pub(crate) image: Option<Decimal>,
    /// Price per million audio tokens in the prompt. Default: `prompt`.
    pub(crate) audio: Option<Decimal>,
    /// Prices of other units by name, such as `web_search` or `audio_output_tokens`. Names that end in `_tokens` are per million, others per use.
    #[serde(default)]
    pub(crate) units: Named<Decimal>,
    /// These are public list prices. If the provider has the quirk `authoritative_cost`, the cost that it reports is charged instead.
    #[serde(default)]
    pub(crate) list_price: bool,
    /// Share taken off every price, 0 to 1: `0.25` leaves three quarters.
    pub(crate) discount: Option<Decimal>,
    /// Prices that hold under conditions. All conditions of an entry must hold; later entries win per price.
    #[serde(default)]
    pub(crate) overrides: Vec<PriceOverride>,
}

/// Prices that hold while all conditions do.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct PriceOverride {
    /// Condition: the prompt has **more** than this many tokens.
    pub(crate) min_prompt_tokens: Option<u64>,
    /// Condition: the request starts at or after this time of the UTC day, HHMM (`1630`). Needs `utc_end`; may wrap midnight.
    pub(crate) utc_start: Option<u16>,
    /// Condition: the request starts before this time of the UTC day, HHMM. Needs `utc_start`.
    pub(crate) utc_end: Option<u16>,
    /// Condition: the request is served with these options.
    pub(crate) when: PriceCondition,
    /// Multiplies every token price, such as `1.1` for a regional surcharge.
    pub(crate) multiplier: Option<Decimal>,
    /// Replaces the listed entries of `units`.
    pub(crate) units: Named<Decimal>,
    /// Replaces `prompt`.
    pub(crate) prompt: Option<Decimal>,
    /// Replaces `completion`.
    pub(crate) completion: Option<Decimal>,
    /// Replaces `cache_read`.
    pub(crate) cache_read: Option<Decimal>,
    /// Replaces `cache_write`.
    pub(crate) cache_write: Option<Decimal>,
    /// Replaces `cache_write_1h`.
    pub(crate) cache_write_1h: Option<Decimal>,
    /// Replaces `reasoning`.
    pub(crate) reasoning: Option<Decimal>,
    /// Replaces `request`.
    pub(crate) request: Option<Decimal>,
    /// Replaces `image`.
    pub(crate) image: Option<Decimal>,
    /// Replaces `audio`.
    pub(crate) audio: Option<Decimal>,
    /// Replaces `discount`.
    pub(crate) discount: Option<Decimal>,
}

/// Options that a price depends on. A final `*` in a value matches any text.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct PriceCondition {
    /// The service tier that the response reports, such as `priority` or `flex`.
    pub(crate) service_tier: Option<String>,
    /// Anthropic's `speed`, such as `fast`.
    pub(crate) speed: Option<String>,
    /// Anthropic's `inference_geo`, or the first label of a regional OpenAI host, such as `eu`.
    pub(crate) region: Option<String>,
    /// The `search_context_size` of a web search.
    pub(crate) search_context_size: Option<String>,
    /// The model that the `image_generation` tool names.
    pub(crate) image_model: Option<String>,
    /// The kind of day on which the request starts.
    pub(crate) utc_day: Option<UtcDay>,
    /// The `size` of a request for images, such as `1024x1536`.
    pub(crate) image_size: Option<String>,
    /// The `quality` of a request for images, such as `high`.
    pub(crate) image_quality: Option<String>,
}

/// A part of the week in UTC.
#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum UtcDay {
    /// Monday to Friday.
    Weekday,
    /// Saturday and Sunday.
    Weekend,
}

/// Number format of the weights.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum QuantizationName {
    Int4,
    Int8,
    Fp4,
    Mxfp4,
    Nvfp4,
    Fp6,
    Fp8,
    Mxfp8,
    Fp16,
    Bf16,
    Fp32,
    #[default]
    Unknown,
}

/// Service tier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TierName {
    /// The standard tier.
    #[default]
    Default,
    /// Cheaper and slower.
    Flex,
    /// More expensive and faster.
    Priority,
}

/// A kind of input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Modality {
    Text,
    Image,
    File,
    Audio,
    Video,
}

/// A kind of output.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, serde::Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum OutputModality {
    Text,
    Image,
    File,
    Audio,
    Video,
    /// Vectors of texts, by `POST /v1/embeddings`.
    Embeddings,
    /// Texts ranked by a question, by `POST /v1/rerank`.
    Rerank,
    /// Spoken text, by `POST /v1/audio/speech`.
    Speech,
    /// The text of a recording, by `POST /v1/audio/transcriptions` and `/translations`.
    Transcription,
    /// Scores for harmful content, by `POST /v1/moderations`.
    Moderation,
    /// The model stands for an MCP server.
    Tools,
}

impl OutputModality {
    /// The name in the API.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            OutputModality::Text => "text",
            OutputModality::Image => "image",
            OutputModality::File => "file",
            OutputModality::Audio => "audio",
            OutputModality::Video => "video",
            OutputModality::Embeddings => "embeddings",
            OutputModality::Rerank => "rerank",
            OutputModality::Speech => "speech",
            OutputModality::Transcription => "transcription",
            OutputModality::Moderation => "moderation",
            OutputModality::Tools => "tools",
        }
    }
}

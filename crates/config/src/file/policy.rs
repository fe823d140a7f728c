//! Guardrails, classes of models, and the rules that switch features on.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::scalar::{Named, Span};

/// Features that apply to all requests of this level. Lists add up over `defaults`, organization, workspace and key. A switch is off if any
/// level turns it off.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Rules {
    /// Names of the guardrails that apply.
    pub(crate) guardrails: Vec<String>,
    /// Slugs of the webhooks that get the budget alerts of this level and those below it.
    pub(crate) alerts: Vec<String>,
    /// When the response cache is used. Default: `on_request`.
    pub(crate) cache: Option<CacheName>,
    /// Limits with `per_user` count the request's `user` field. Use it only for keys of your own applications. Default: `false`.
    pub(crate) trust_user: Option<bool>,
    /// Maximum distinct values of a trusted `user` per key, edge and day. Default: 10000.
    pub(crate) max_users: Option<u32>,
    /// Name of the class that `openrouter/auto` means.
    pub(crate) default_class: Option<String>,
    /// Store the responses of the Responses API, for `previous_response_id` and item references. Default: `false`.
    pub(crate) store_responses: Option<bool>,
    /// MCP tools that may be listed and called, as patterns of `SERVER/TOOL` with `*`. A tool must be in the list of every level that has
    /// one. Default: all, or none for a key with `allowed_models`.
    pub(crate) mcp_tools: Option<Vec<String>>,
}

/// When the response cache is used.
#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CacheName {
    /// Never.
    Never,
    /// For requests with `X-OpenRouter-Cache: true`.
    OnRequest,
    /// For requests without `X-OpenRouter-Cache: false`.
    Always,
}

/// A check of the texts in requests and responses.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Guardrail {
    /// What happens to a finding.
    pub(crate) action: ActionName,
    /// Built-in detectors.
    #[serde(default)]
    pub(crate) detect: Vec<DetectorName>,
    /// Your own regular expressions, by name, in the syntax of Rust's `regex` crate.
    #[serde(default)]
    pub(crate) patterns: Named<String>,
    /// Which side is checked. Default: `both`.
    pub(crate) scan: Option<ScanName>,
    /// Slug of a provider with `service: guardrail` or `service: presidio`, which is asked too.
    pub(crate) service: Option<String>,
    /// What happens when the service fails or times out. Required with `service`.
    pub(crate) on_error: Option<OnErrorName>,
    /// Timeout for the service's check of one request or response. Default: `2s`.
    pub(crate) timeout: Option<Span>,
    /// For Presidio: the entity types to look for, such as `PERSON`. Default: all.
    #[serde(default)]
    pub(crate) entities: Vec<String>,
    /// For Presidio: the language of the texts. Default: `en`.
    pub(crate) language: Option<String>,
    /// For Presidio: the lowest score of a finding, from 0 to 1. Default: 0.5.
    pub(crate) min_score: Option<f64>,
    /// For `service: guardrail`: sent as `additional_provider_specific_params`.
    #[serde(default)]
    pub(crate) parameters: Named<String>,
}

/// What happens to a finding.
#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ActionName {
    /// Reject the request or response.
    Block,
    /// Replace the value by a placeholder. The response gets the request's values back.
    Mask,
    /// Only count it.
    Report,
}

/// A built-in detector.
#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum DetectorName {
    /// API keys and tokens of a known format, random values that are assigned to a name such as `secret`, and passwords in URLs.
    ApiKey,
    /// Private keys in PEM, OpenSSH, PGP, PuTTY or age format.
    PrivateKey,
    /// Payment card numbers.
    CardNumber,
    /// IBANs.
    Iban,
    /// E-mail addresses.
    Email,
    /// Phone numbers in international or North American notation.
    Phone,
}

/// Which side a guardrail checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScanName {
    /// Requests only. Placeholders are still restored in responses.
    Requests,
    /// Responses only.
    Responses,
    /// Requests and responses.
    Both,
}

/// What happens when a guardrail's service fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OnErrorName {
    /// The text passes unchecked.
    FailOpen,
    /// The client gets 503.
    FailClosed,
}

/// Interchangeable models. A request for `auto/NAME` gets the cheapest healthy one that can serve it.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Class {
    /// Slugs of its models.
    pub(crate) models: Vec<String>,
}

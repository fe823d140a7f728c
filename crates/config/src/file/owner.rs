//! Who pays: organisations, workspaces, and the limits that they and their keys have.

use schemars::JsonSchema;
use serde::Deserialize;

use super::Preferences;
use super::policy::Rules;
use crate::scalar::Decimal;

/// An organization, which owns and pays for keys.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Organisation {
    /// Fee added to the cost of responses. Default: none.
    pub(crate) fee: Fee,
    /// Total credits ever purchased, in US dollars. Spend counts against it, with no overdraft. Raise it to top up. If unset, the organization is not
    /// prepaid.
    pub(crate) credits: Option<Decimal>,
    /// Models that its keys and people may use: slugs, or patterns with `*`. Workspaces and keys can only narrow the list. Default: all.
    pub(crate) allowed_models: Vec<String>,
    /// Provider preferences of all its requests, such as `data_region` and `zdr`. Lower levels can only tighten them.
    pub(crate) preferences: Preferences,
    /// Limits shared by all keys of the organization.
    pub(crate) limits: Vec<Limit>,
    /// Guardrails, alerts and other features for all keys of the organization.
    pub(crate) rules: Rules,
}

/// Fee added to the cost of responses.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Fee {
    /// Percentage of the cost, for responses served with the gateway's own credentials. Default: 0.
    pub(crate) markup_percent: Option<Decimal>,
    /// Percentage of the list price, for responses served with `own_key` (BYOK) credentials, which the provider bills directly. Default: 0.
    pub(crate) own_key_percent: Option<Decimal>,
}

/// A workspace of an organization.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Workspace {
    /// Name of the workspace's organization.
    pub(crate) organisation: String,
    /// Models that its keys and people may use, within those of the organization: slugs, or patterns with `*`. Default: all.
    #[serde(default)]
    pub(crate) allowed_models: Vec<String>,
    /// Provider preferences of all its requests, such as `data_region` and `zdr`. Lower levels can only tighten them.
    #[serde(default)]
    pub(crate) preferences: Preferences,
    /// Limits shared by all keys of the workspace.
    #[serde(default)]
    pub(crate) limits: Vec<Limit>,
    /// Guardrails, alerts and other features for all keys of the workspace.
    #[serde(default)]
    pub(crate) rules: Rules,
}

/// A rate limit or budget. Set exactly one amount.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Limit {
    /// Requests that may begin per minute.
    pub(crate) requests_per_minute: Option<u64>,
    /// Tokens of prompts and responses together per minute.
    pub(crate) tokens_per_minute: Option<u64>,
    /// Tokens of prompts per minute.
    pub(crate) input_tokens_per_minute: Option<u64>,
    /// Tokens of responses per minute.
    pub(crate) output_tokens_per_minute: Option<u64>,
    /// Requests that may run at the same time.
    pub(crate) concurrent_requests: Option<u64>,
    /// US dollars from midnight to midnight.
    pub(crate) spend_per_day: Option<Decimal>,
    /// US dollars from Monday to Monday.
    pub(crate) spend_per_week: Option<Decimal>,
    /// US dollars per calendar month.
    pub(crate) spend_per_month: Option<Decimal>,
    /// Lifetime budget in US dollars.
    pub(crate) spend_total: Option<Decimal>,
    /// Requests to models that cost nothing, from midnight to midnight.
    pub(crate) free_requests_per_day: Option<u64>,
    /// Counts only requests for this model. Default: all.
    pub(crate) model: Option<String>,
    /// Counts only requests that this provider serves. When the limit is reached, they go to another provider. Default: all providers.
    pub(crate) provider: Option<String>,
    /// Counts requests for these models together, in place of `model`. `*` stands for any text: `[anthropic/*-opus-*, openai/gpt-5*]`.
    pub(crate) models: Vec<String>,
    /// Counts requests that these providers serve together, in place of `provider`. `*` stands for any text.
    pub(crate) providers: Vec<String>,
    /// The model to use when this limit has no room for the requested one. Requires `model` or `models`.
    pub(crate) fallback: Option<String>,
    /// Each user gets the full amount. A user is the holder of a JWT, the `user` of a request under `rules.trust_user`, or else the key.
    pub(crate) per_user: bool,
    /// Burst size, for per-minute rates only. Default: 10 s worth of requests, 60 s worth of tokens.
    pub(crate) burst: Option<u64>,
    /// Count and report, but never reject.
    pub(crate) shadow: bool,
    /// Usage percentage from which warnings appear in logs and metrics. A budget then sends an alert.
    pub(crate) warn_at: Option<u8>,
    /// Share the limit across all regions of `defaults.quota_regions`. Requires a control plane. Otherwise each region gets the full amount.
    pub(crate) global: bool,
    /// Start of the day for budgets, in minutes east of UTC. Default: 0.
    pub(crate) utc_offset_minutes: Option<i16>,
}

/// Behavior while the quota store is unavailable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum StoreDownName {
    /// Each edge enforces its share of the limit locally.
    #[default]
    Local,
    /// Fail open: allow all requests and account for them later.
    Open,
    /// Fail closed: reject requests with 503.
    Closed,
}

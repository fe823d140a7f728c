//! Callers' keys.

use schemars::JsonSchema;
use serde::Deserialize;

use super::policy::Rules;
use super::{Limit, ModeName, Preferences, StoreDownName};
use crate::scalar::Span;

/// An API key, identified by its digest.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Key {
    /// `blake3:` and 64 hex digits, as printed by `tidegate key new`. A key imported from LiteLLM has `sha256:` instead.
    pub(crate) digest: String,
    /// Rejects the key without deleting it.
    #[serde(default)]
    pub(crate) disabled: bool,
    /// When the key stops working, as in RFC 3339: `2027-01-31T00:00:00Z`, or `2027-01-31` for the start of that UTC day.
    pub(crate) expires_at: Option<String>,
    /// Models this key may use, within those of its workspace and organization: slugs, or patterns with `*`. Default: all.
    #[serde(default)]
    pub(crate) allowed_models: Vec<String>,
    /// Preferences that apply to every request of this key; requests can only tighten them.
    #[serde(default)]
    pub(crate) preferences: Preferences,
    /// Routing mode, unless the request sets one. Default: `defaults.mode`.
    pub(crate) mode: Option<ModeName>,
    /// Hedge requests: call a second provider when a stream's first token is slow. Limited to 1 request in 50, and never used for prompts above 8k
    /// tokens or for reasoning. Both providers bill.
    #[serde(default)]
    pub(crate) hedge: bool,
    /// Show the provider's own error text to this client.
    #[serde(default)]
    pub(crate) raw_errors: bool,
    /// Reject requests for a service tier or speed above the standard price, such as `priority` or `fast`. `flex` stays allowed.
    #[serde(default)]
    pub(crate) deny_premium_tiers: bool,
    /// Reject requests with tools that the provider runs and bills, such as web search, and with server tools that Tidegate does not know.
    #[serde(default)]
    pub(crate) deny_paid_tools: bool,
    /// Name of the organisation that pays. Default: the workspace's, or none.
    pub(crate) organisation: Option<String>,
    /// Name of the workspace.
    pub(crate) workspace: Option<String>,
    /// Limits of this key alone; those of its workspace and organisation also apply.
    #[serde(default)]
    pub(crate) limits: Vec<Limit>,
    /// Behavior while the quota store is unavailable.
    #[serde(default)]
    pub(crate) on_store_down: StoreDownName,
    /// Store this key's prompts and responses in `ledger.content`.
    #[serde(default)]
    pub(crate) store_content: bool,
    /// Guardrails, alerts and other features for this key.
    #[serde(default)]
    pub(crate) rules: Rules,
}

/// What a key of the control plane may do: a key without what identifies it.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct KeyPolicy {
    /// Models this key may use, within those of its workspace and organization: slugs, or patterns with `*`. Default: all.
    pub(crate) allowed_models: Vec<String>,
    /// Preferences that apply to every request of this key; requests can only tighten them.
    pub(crate) preferences: Preferences,
    /// How to choose among endpoints unless the request says otherwise. Default: the default of all keys.
    pub(crate) mode: Option<ModeName>,
    /// Ask a second provider when the first token of a stream takes long; both bill.
    pub(crate) hedge: bool,
    /// Show the provider's own error text to this client.
    pub(crate) raw_errors: bool,
    /// Reject requests for a service tier or speed above the standard price, such as `priority` or `fast`. `flex` stays allowed.
    pub(crate) deny_premium_tiers: bool,
    /// Reject requests with tools that the provider runs and bills, such as web search, and with server tools that Tidegate does not know.
    pub(crate) deny_paid_tools: bool,
    /// Limits of this key alone; those of its workspace and organisation also apply.
    pub(crate) limits: Vec<Limit>,
    /// Behavior while the quota store is unavailable.
    pub(crate) on_store_down: StoreDownName,
    /// Prompts and responses of this key are stored where the edge's `ledger.content` says.
    pub(crate) store_content: bool,
    /// How long an edge accepts the key without contact to the control plane. Default: the edge's `control.key_grace`.
    pub(crate) grace: Option<Span>,
    /// Guardrails, alerts and other features for this key.
    pub(crate) rules: Rules,
}

//! The rules that switch features on for the mesh, an organization, a workspace or a key.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::document::Place;
use crate::validator::{Names, Validator};

/// Features that apply to all requests of this level. Lists add up over `defaults`, organization, workspace and key. A switch is off if any
/// level turns it off.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Rules {
    /// Names of the guardrails that apply.
    pub guardrails: Vec<String>,
    /// Slugs of the webhooks that get the budget alerts of this level and those below it.
    pub alerts: Vec<String>,
    /// When the response cache is used. Default: `on_request`.
    pub cache: Option<CacheMode>,
    /// Limits with `per_user` count the request's `user` field. Use it only for keys of your own applications. Default: `false`.
    pub trust_user: Option<bool>,
    /// Maximum distinct values of a trusted `user` per key, edge and day. Default: 10000.
    pub max_users: Option<u32>,
    /// Name of the class that `openrouter/auto` means.
    pub default_class: Option<String>,
    /// Store the responses of the Responses API, for `previous_response_id` and item references. Default: `false`.
    pub store_responses: Option<bool>,
    /// MCP tools that may be listed and called, as patterns of `SERVER/TOOL` with `*`. A tool must be in the list of every level that has
    /// one. Default: all, or none for a key with `allowed_models`.
    pub mcp_tools: Option<Vec<String>>,
}

/// When the response cache is used.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CacheMode {
    /// Never.
    #[serde(rename = "never")]
    Off,
    /// For requests with `X-OpenRouter-Cache: true`.
    #[default]
    OnRequest,
    /// For requests without `X-OpenRouter-Cache: false`.
    Always,
}

impl Validator<'_> {
    /// Without `names`, references are not looked up.
    pub(crate) fn rules(&mut self, raw: &Rules, names: Option<&Names>, place: Place<'_>) {
        if let Some(names) = names {
            for (index, name) in raw.guardrails.iter().enumerate() {
                self.reference(name, &names.guardrails, ("guardrail", "guardrails"), place.get("guardrails").item(index));
            }
            for (index, name) in raw.alerts.iter().enumerate() {
                self.reference(
                    name,
                    &names.webhooks,
                    ("provider with `service: webhook` named", "providers"),
                    place.get("alerts").item(index),
                );
            }
            if let Some(name) = &raw.default_class {
                self.reference(name, &names.classes, ("class", "classes"), place.get("default_class"));
            }
        }
        for (index, pattern) in raw.mcp_tools.iter().flatten().enumerate().filter(|(_, pattern)| !pattern.contains('/') && *pattern != "*")
        {
            self.error(place.get("mcp_tools").item(index), format!("`{pattern}` matches no tool"), "write `SERVER/TOOL`, or `SERVER/*`");
        }
    }
}

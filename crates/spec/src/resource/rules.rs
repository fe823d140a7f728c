//! The rules that switch features on for the mesh, an organization, a workspace or a key.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_capacity::Priority;
use tidegate_ledger::tags;
use tidegate_runtime::client_address::AddressRange;

use super::limit::Dollars;
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::As;

/// Features that apply to all requests of this level. Lists add up over `defaults`, organization, workspace and key. A switch is off if any
/// level turns it off.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Rules {
    /// Names of the guardrails that apply.
    pub guardrails: Vec<String>,
    /// Slugs of the receivers that get the budget alerts and spend alerts of this level and those below it.
    pub alerts: Vec<String>,
    /// The least US dollars that a key or person must spend in an hour for a spend alert. The level nearest to the key decides. Default: 10.
    #[serde(with = "As::<Option<Dollars>>")]
    pub spend_alert_minimum: Option<u64>,
    /// A spend alert needs this many times the usual spend of that hour of the day. 0 sends none. Default: 3.
    pub spend_alert_factor: Option<u32>,
    /// Whom to ask about a spent budget, such as an e-mail address. Its error names them, and alerts by e-mail go to them. The level of the budget decides, or else the nearest above it.
    pub budget_contact: Option<String>,
    /// Cost tags of every request, such as `{cost_center: 4711}`. At most 8. Of two values for a name, the level nearest to the key wins.
    pub tags: BTreeMap<String, String>,
    /// Names of the cost tags that a request may set in the header `x-tidegate-tags`. At most 8.
    pub request_tags: Vec<String>,
    /// When the response cache is used. Default: `on_request`.
    pub cache: Option<CacheMode>,
    /// Limits with `per_user` count the request's end user: its `user`, `safety_identifier` or `metadata.user_id`.
    /// Use it only for keys of your own applications. Default: `false`.
    pub trust_user: Option<bool>,
    /// The request header that names the end user, such as `x-openwebui-user-email`. The body then names nobody.
    pub user_header: Option<String>,
    /// Maximum distinct values of a trusted `user` per key, edge and day. Default: 10000.
    pub max_users: Option<u32>,
    /// Name of the class that `openrouter/auto` means.
    pub default_class: Option<String>,
    /// Which requests are served first when a provider has no capacity for all. The lowest of organization, workspace and key applies, or else
    /// that of `defaults`. Default: `standard`.
    pub priority: Option<Priority>,
    /// Store the responses of the Responses API, for `previous_response_id`, item references and `background`. Default: `false`.
    pub store_responses: Option<bool>,
    /// Put prompts and responses into the traces that `telemetry` exports: masked, cut, and never under zero data retention. Default: `false`.
    pub trace_content: Option<bool>,
    /// MCP tools that may be listed and called, as patterns of `SERVER/TOOL` with `*`. A tool must be in the list of every level that has
    /// one. If no level has one, none is allowed.
    pub mcp_tools: Option<Vec<String>>,
    /// IP addresses or CIDR ranges from which keys and tokens may be used. The client must be in the list of every level that has one. Behind a proxy,
    /// set `trusted_proxies`. Default: all.
    pub allowed_addresses: Option<Vec<AddressRange>>,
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
                self.reference(name, &names.guardrails, "guardrail", "guardrails", place.get("guardrails").item(index));
            }
            self.webhooks(&raw.alerts, names, place.get("alerts"));
            if let Some(name) = &raw.default_class {
                self.reference(name, &names.classes, "class", "classes", place.get("default_class"));
            }
        }
        self.tags(raw, place);
        if raw.budget_contact.as_ref().is_some_and(|text| text.is_empty() || text.len() > 200 || text.contains(char::is_control)) {
            self.error(place.get("budget_contact"), "not a contact", "write one line of 1 to 200 bytes");
        }
        if let Some(name) = raw.user_header.as_deref().map(str::to_ascii_lowercase) {
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
                self.error(place.get("user_header"), "not the name of a header", "write a name such as `x-openwebui-user-email`");
            } else if ["authorization", "api-key", "cookie", "-jwt", "websocket-protocol"].iter().any(|secret| name.ends_with(secret)) {
                self.error(
                    place.get("user_header"),
                    "this header has a secret, which usage records would show",
                    "name one that has an ID or an address",
                );
            }
        }
        if let Some(ranges) = raw.allowed_addresses.as_ref().filter(|ranges| ranges.len() > MOST_RANGES) {
            self.error(
                place.get("allowed_addresses"),
                format!("{} ranges", ranges.len()),
                format!("merge them into at most {MOST_RANGES}"),
            );
        }
        if raw.spend_alert_minimum == Some(0) {
            self.error(place.get("spend_alert_minimum"), "every new key would send an alert", "use more than 0");
        }
        for (index, pattern) in raw.mcp_tools.iter().flatten().enumerate().filter(|(_, pattern)| !pattern.contains('/') && *pattern != "*")
        {
            self.error(place.get("mcp_tools").item(index), format!("`{pattern}` matches no tool"), "write `SERVER/TOOL`, or `SERVER/*`");
        }
    }

    pub(super) fn webhooks(&mut self, slugs: &[String], names: &Names, place: Place<'_>) {
        for (index, slug) in slugs.iter().enumerate() {
            self.reference(slug, &names.webhooks, "receiver of alerts named", "providers", place.item(index));
        }
    }

    fn tags(&mut self, raw: &Rules, place: Place<'_>) {
        for (field, count) in [("tags", raw.tags.len()), ("request_tags", raw.request_tags.len())] {
            if count > tags::MOST {
                self.error(place.get(field), format!("{count} tags"), format!("use at most {} on one level", tags::MOST));
            }
        }
        for (name, value) in &raw.tags {
            if !tags::is_name(name) {
                self.error_of_key(place.get("tags"), name, format!("`{name}` cannot be the name of a tag"), tags::NAME_RULE);
            } else if !tags::is_value(value) {
                self.error(place.get("tags").get(name), format!("`{value}` cannot be the value of a tag"), tags::VALUE_RULE);
            }
        }
        for (index, name) in raw.request_tags.iter().enumerate() {
            let place = place.get("request_tags").item(index);
            if !tags::is_name(name) {
                self.error(place, format!("`{name}` cannot be the name of a tag"), tags::NAME_RULE);
            } else if raw.tags.contains_key(name) {
                self.error(place, format!("`{name}` is also in `tags`, which requests cannot override"), "keep it in one of the two");
            }
        }
    }
}

/// Each request is compared with them one by one.
const MOST_RANGES: usize = 1_000;

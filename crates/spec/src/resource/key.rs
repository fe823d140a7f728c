//! API keys, and the policy that says what one may do.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_quota::{Limit, Scope, StoreDown};
use tidegate_routing::{Mode, Preferences};

use super::limit::WrittenLimits;
use super::preferences::WrittenPreferences;
use super::rules::Rules;
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Date, Digest, Named};

/// Declares the fields of a policy once, for both structs that have them. `#[serde(flatten)]` would lose the positions of errors.
macro_rules! policy {
    ($($(#[$attribute:meta])* pub $field:ident: $kind:ty,)*) => {
        /// An API key, identified by its digest.
        #[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        #[schemars(rename = "Key")]
        pub struct KeyConfig {
            /// `blake3:` and 64 hex digits, as printed by `tidegate key new`. A key imported from LiteLLM has `sha256:` instead.
            #[serde(with = "As::<Digest>")]
            pub digest: [u8; 32],
            /// Rejects the key without deleting it.
            #[serde(default)]
            pub disabled: bool,
            /// When the key stops working, as in RFC 3339: `2027-01-31T00:00:00Z`, or `2027-01-31` for the start of that UTC day.
            #[serde(default, with = "As::<Option<Date>>")]
            pub expires_at: Option<u64>,
            /// Name of the organisation that pays, or `none`. Needed if there are organizations and the key has no workspace.
            pub organisation: Option<String>,
            /// Name of the workspace.
            pub workspace: Option<String>,
            $($(#[$attribute])* pub $field: $kind,)*

            /// Name in logs and records.
            #[serde(skip)]
            pub name: String,
        }

        /// What an API key of the control plane, or the holder of a token, may do.
        #[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct KeyPolicy {
            $($(#[$attribute])* pub $field: $kind,)*
            /// How long an edge accepts the key without contact to the control plane. Default: the edge's `control.key_grace`.
            pub grace: Option<Duration>,
        }

        impl KeyPolicy {
            /// The policy of a key of a file.
            #[must_use]
            pub fn of(key: &KeyConfig) -> Self {
                Self { $($field: Clone::clone(&key.$field),)* grace: None }
            }
        }
    };
}

policy! {
    /// Models this key may use, within those of its workspace and organization: slugs, or patterns with `*`. Default: all.
    #[serde(default)]
    pub allowed_models: Vec<String>,
    /// Preferences that apply to every request of this key; requests can only tighten them.
    #[serde(default, with = "As::<WrittenPreferences>")]
    pub preferences: Preferences,
    /// Routing mode, unless the request sets one. Default: `defaults.mode`.
    #[serde(default)]
    pub mode: Option<Mode>,
    /// Hedge requests: call a second provider when a stream's first token is slow. Limited to 1 request in 50, and never used for prompts above 8k
    /// tokens or for reasoning. Both providers bill.
    #[serde(default)]
    pub hedge: bool,
    /// Show the provider's own error text to this client.
    #[serde(default)]
    pub raw_errors: bool,
    /// Reject requests for a service tier or speed above the standard price, such as `priority` or `fast`. `flex` stays allowed.
    #[serde(default)]
    pub deny_premium_tiers: bool,
    /// Reject requests with tools that the provider runs and bills, such as web search, and with server tools that Tidegate does not know.
    #[serde(default)]
    pub deny_paid_tools: bool,
    /// Limits of this key alone; those of its workspace and organisation also apply.
    #[serde(default, with = "As::<WrittenLimits>")]
    pub limits: Vec<Limit>,
    /// Behavior while the quota store is unavailable.
    #[serde(default)]
    pub on_store_down: StoreDown,
    /// Store this key's prompts and responses in `ledger.content`.
    #[serde(default)]
    pub store_content: bool,
    /// Guardrails, alerts and other features for this key.
    #[serde(default)]
    pub rules: Rules,
}

/// What a key names in place of an organization, to have none.
pub const NO_ORGANISATION: &str = "none";

impl KeyConfig {
    /// A key that may do everything, without limits.
    #[must_use]
    pub fn new(name: impl Into<String>, digest: [u8; 32]) -> Self {
        Self { name: name.into(), digest, ..Self::default() }
    }
}

impl Validator<'_> {
    pub(crate) fn keys(
        &mut self,
        keys: &Named<KeyConfig>,
        organisations: &Named<super::OrganisationConfig>,
        names: &Names,
        section: Place<'_>,
    ) -> Vec<KeyConfig> {
        let mut configs = Vec::with_capacity(keys.0.len());
        // Files hold up to a hundred thousand keys: comparing each with all before it would take minutes.
        let mut owners: HashMap<[u8; 32], &str> = HashMap::with_capacity(keys.0.len());
        for (name, key) in &keys.0 {
            self.record_name(name, "a key", section);
            let place = section.get(name);
            let KeyPolicy { limits, .. } = self.key_policy(KeyPolicy::of(key), Some(names), place);
            match owners.entry(key.digest) {
                Entry::Occupied(twin) => {
                    let message = format!("the same key as `{}`", twin.get());
                    self.error(place.get("digest"), message, "make a key of its own with `tidegate key new`");
                }
                Entry::Vacant(free) => {
                    free.insert(name);
                }
            }
            let allowed_models = key.allowed_models.iter().map(|model| names.name_or_slug(model).to_owned()).collect();
            if key.organisation.is_none() && key.workspace.is_none() && !organisations.0.is_empty() {
                let message = "the key has no organization, so no organization's limits and rules bind it";
                self.fault(place, message, format!("give it an `organisation`, or `organisation: {NO_ORGANISATION}`"));
            }
            let is_named = |owner: &String| owner != NO_ORGANISATION || organisations.0.iter().any(|(name, _)| name == owner);
            let organisation = key.organisation.clone().filter(is_named);
            configs.push(KeyConfig { name: name.clone(), organisation, allowed_models, limits, ..key.clone() });
        }
        configs
    }

    /// Without `names`, references are not looked up.
    pub(crate) fn key_policy(&mut self, policy: KeyPolicy, names: Option<&Names>, place: Place<'_>) -> KeyPolicy {
        if let Some(names) = names {
            self.allowed_models(&policy.allowed_models, names, place.get("allowed_models"));
        }
        self.preferences(place);
        self.rules(&policy.rules, names, place.get("rules"));
        KeyPolicy { limits: self.limits(&policy.limits, Scope::Key, names, place), ..policy }
    }
}

//! Callers' keys.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use tidegate_edge::config::{KeyConfig, KeyPolicy};
use tidegate_quota::Scope;
use tidegate_runtime::api_key::{parse_digest, parse_imported_digest};

use super::time::unix_seconds;
use super::{Lowering, Names, Place};
use crate::file::{self, Key, ModeName};
use crate::scalar::Named;

impl Lowering<'_> {
    pub(super) fn keys(&mut self, keys: &Named<Key>, names: &Names, place: Place<'_>) -> Vec<KeyConfig> {
        let mut configs: Vec<KeyConfig> = Vec::with_capacity(keys.0.len());
        // Files hold up to a hundred thousand keys: comparing each with all before it would take minutes.
        let mut owners: HashMap<[u8; 32], &str> = HashMap::with_capacity(keys.0.len());
        for (name, raw) in &keys.0 {
            if name.is_empty() || name.chars().any(char::is_control) || name.len() > 100 {
                let help = "use 1 to 100 printable characters; it appears in logs and records";
                self.error_of_key(place, name, "not a name for a key", help);
            }
            let place = place.get(name);
            if let Some(config) = self.key(name, raw, names, place) {
                match owners.entry(config.digest) {
                    Entry::Occupied(twin) => {
                        let message = format!("the same key as `{}`", twin.get());
                        self.error(place.get("digest"), message, "make a key of its own with `tidegate key new`");
                    }
                    Entry::Vacant(place) => {
                        place.insert(name);
                    }
                }
                configs.push(config);
            }
        }
        configs
    }

    fn key(&mut self, name: &str, raw: &Key, names: &Names, place: Place<'_>) -> Option<KeyConfig> {
        let mut expires_at = None;
        if let Some(text) = &raw.expires_at {
            expires_at = unix_seconds(text);
            if expires_at.is_none() {
                self.error(place.get("expires_at"), format!("`{text}` is not a moment"), "write `2027-01-31` or `2027-01-31T18:00:00Z`");
            }
        }
        self.allowed_models(&raw.allowed_models, names, place.get("allowed_models"));
        let preferences = self.preferences(&raw.preferences, place.get("preferences"));
        let limits = self.owner_limits(&raw.limits, Scope::Key, Some(names), place.get("limits"));
        let rules = self.rules(&raw.rules, Some(names), place.get("rules"));
        let digest = parse_digest(&raw.digest).or_else(|| parse_imported_digest(&raw.digest));
        if digest.is_none() {
            self.error(
                place.get("digest"),
                "not the digest of a key",
                "write `blake3:` and 64 hex digits, as printed by `tidegate key new`; never the key itself",
            );
        }
        Some(KeyConfig {
            name: name.to_owned(),
            digest: digest?,
            disabled: raw.disabled,
            expires_at,
            allowed_models: raw.allowed_models.iter().map(|slug| names.models.get(slug).unwrap_or(slug).clone()).collect(),
            preferences,
            mode: raw.mode.map(ModeName::lower),
            hedge: raw.hedge,
            raw_errors: raw.raw_errors,
            deny_premium_tiers: raw.deny_premium_tiers,
            deny_paid_tools: raw.deny_paid_tools,
            organisation: raw.organisation.clone(),
            workspace: raw.workspace.clone(),
            limits,
            on_store_down: raw.on_store_down.lower(),
            store_content: raw.store_content,
            rules,
        })
    }

    /// Without `names`, references are not looked up: a key of the control plane may be there before its models are.
    pub(super) fn key_policy(&mut self, raw: &file::KeyPolicy, names: Option<&Names>, place: Place<'_>) -> KeyPolicy {
        if let Some(names) = names {
            self.allowed_models(&raw.allowed_models, names, place.get("allowed_models"));
        }
        KeyPolicy {
            allowed_models: raw.allowed_models.clone(),
            preferences: self.preferences(&raw.preferences, place.get("preferences")),
            mode: raw.mode.map(ModeName::lower),
            hedge: raw.hedge,
            raw_errors: raw.raw_errors,
            deny_premium_tiers: raw.deny_premium_tiers,
            deny_paid_tools: raw.deny_paid_tools,
            limits: self.owner_limits(&raw.limits, Scope::Key, names, place.get("limits")),
            on_store_down: raw.on_store_down.lower(),
            store_content: raw.store_content,
            grace: raw.grace.map(|span| span.0),
            rules: self.rules(&raw.rules, names, place.get("rules")),
        }
    }
}

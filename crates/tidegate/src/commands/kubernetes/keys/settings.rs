//! The settings of a declared API key, and how a changed declaration is merged into a key that operators may have edited. Pure.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidegate_admin::api::KeySpec as StoredKey;
use tidegate_spec::resource::NO_ORGANISATION;

use crate::commands::kubernetes::rotation::Rotation;

/// A key as it is declared.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct KeySpec {
    #[serde(alias = "organization")]
    pub(super) organisation: Option<String>,
    pub(super) workspace: Option<String>,
    pub(super) policy: Option<Map<String, Value>>,
    rotation: Option<Value>,
    #[serde(rename = "overlapSeconds")]
    overlap_seconds: Option<u64>,
}

impl KeySpec {
    /// Null is a key without settings. It is also Helm's way to remove an entry, so it must not free a key from those that it has.
    pub(super) fn or_empty(declared: Option<Self>, applied: &Settings) -> anyhow::Result<Self> {
        // The control plane may have chosen the organization.
        let has_settings = applied.0.iter().any(|(field, value)| field != "organisation" && !value.is_null());
        anyhow::ensure!(
            declared.is_some() || !has_settings,
            "it is null, which would remove its workspace and policy: delete the entry from the file that has it, or write `{{}}`"
        );
        Ok(declared.unwrap_or_default())
    }

    pub(super) fn rotation(&self) -> Rotation {
        Rotation::new(self.rotation.as_ref(), self.overlap_seconds)
    }
}

/// By field: `organisation`, `workspace` and `policy.NAME`. Null is the same as absent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Settings(pub(super) Map<String, Value>);

impl From<KeySpec> for Settings {
    fn from(spec: KeySpec) -> Self {
        let owners = [("organisation", spec.organisation), ("workspace", spec.workspace)].into_iter();
        let owners = owners.filter_map(|(field, name)| Some((field.to_owned(), name.filter(|name| !name.is_empty())?.into())));
        Self(owners.chain(spec.policy.into_iter().flatten().map(|(field, value)| (format!("{POLICY}{field}"), value))).collect())
    }
}

impl Settings {
    /// What the control plane has, in the terms of `declared`.
    pub(super) fn of_stored(stored: &StoredKey, declared: &Self) -> Self {
        let has_no_organisation = declared.get("organisation") == NO_ORGANISATION;
        Self::from(KeySpec {
            organisation: stored.organisation.clone().or_else(|| has_no_organisation.then(|| NO_ORGANISATION.to_owned())),
            workspace: stored.workspace.clone(),
            policy: stored.policy.as_object().cloned(),
            ..KeySpec::default()
        })
    }

    /// The organization, the workspace and the policy, as requests to the admin API have them.
    pub(super) fn parts(&self) -> (String, String, Option<Value>) {
        let set = self.0.iter().filter(|(_, value)| !value.is_null());
        let policy: Value = set.filter_map(|(field, value)| Some((field.strip_prefix(POLICY)?, value.clone()))).collect();
        let [organisation, workspace] = ["organisation", "workspace"].map(|field| self.get(field).as_str().unwrap_or_default().to_owned());
        (organisation, workspace, Some(policy))
    }

    /// The control plane chooses the organization of a key that names no owner, and that choice stays.
    pub(super) fn or_organisation(mut self, stored: Option<&str>) -> Self {
        if let Some(stored) = stored
            && self.get("organisation").is_null()
            && self.get("workspace").is_null()
        {
            self.0.insert("organisation".to_owned(), stored.into());
        }
        self
    }

    /// With null for the fields that only `earlier` has. A restore can bring them back, so they are remembered.
    pub(super) fn after(mut self, earlier: &Self) -> Self {
        for field in earlier.0.keys() {
            self.0.entry(field).or_insert(Value::Null);
        }
        self
    }

    /// Takes the fields of `declared` that have changed since `applied`; without that, all of them.
    pub(super) fn merged(&self, declared: &Self, applied: Option<&Self>) -> Self {
        let changed = declared.0.iter().filter(|(field, value)| applied.is_none_or(|applied| applied.get(field) != *value));
        Self(self.0.iter().chain(changed).map(|(field, value)| (field.clone(), value.clone())).collect())
    }

    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> Vec<&'a str> {
        let fields = self.0.keys().chain(other.0.keys().filter(|field| !self.0.contains_key(*field)));
        fields.map(String::as_str).filter(|field| self.get(field) != other.get(field)).collect()
    }

    fn get(&self, field: &str) -> &Value {
        self.0.get(field).unwrap_or(&Value::Null)
    }
}

const POLICY: &str = "policy.";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn changed_and_removed_fields_are_applied_and_an_operators_edits_stay() {
        let of = |policy| Settings::from(serde_json::from_value::<KeySpec>(json!({ "policy": policy })).unwrap());
        let applied = of(json!({ "changed": 1, "removed": 1, "edited": 1 }));
        let stored = of(json!({ "changed": 1, "removed": 1, "edited": 9, "added": 9 }));
        let declared = of(json!({ "changed": 2, "edited": 1 })).after(&applied);
        let merged = stored.merged(&declared, Some(&applied));
        assert_eq!(merged.parts().2.unwrap(), json!({ "changed": 2, "edited": 9, "added": 9 }));
        assert_eq!(merged.differences(&declared).len(), 2);
        assert_eq!(stored.merged(&declared, None).parts().2.unwrap(), json!({ "changed": 2, "edited": 1, "added": 9 }));
    }
}

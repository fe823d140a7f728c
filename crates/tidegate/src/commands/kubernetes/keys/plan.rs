//! What the reconciler would do to the control plane's keys for some values, for `tidegate diff`. It needs no access to Kubernetes.

use std::collections::BTreeMap;

use anyhow::Context;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tidegate_admin::api::{KeySpec as StoredKey, KeyView};
use tidegate_config::chart::{self, ChartValues};

use super::settings::{KeySpec, Settings};
use crate::admin_client::AdminClient;

/// What happens to one key of `keys`, or of an `ApiKey`.
#[derive(Debug, Serialize)]
pub(crate) struct KeyChange {
    pub(crate) name: String,
    pub(crate) action: KeyAction,
    /// By field: `organisation`, `workspace`, `policy.NAME`, `rotation` and `disabled`.
    pub(crate) before: Value,
    pub(crate) after: Value,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum KeyAction {
    Create,
    Update,
    Disable,
    Revoke,
}

pub(crate) struct KeyPlan {
    pub(crate) changes: Vec<KeyChange>,
    /// False below feature level 8, where keys are matched by name alone, and removals and rotations cannot be seen.
    pub(crate) is_complete: bool,
}

impl KeyPlan {
    /// `source` is the release, as the declarations of its keys name it.
    pub(crate) fn of(values: &ChartValues, source: &str, control: &AdminClient) -> anyhow::Result<Self> {
        let is_complete = super::stores_declarations(control)?;
        let is_own = |KeyView { key, .. }: &KeyView| match &key.declaration {
            Some(declaration) => declaration.source == source,
            None => !is_complete && key.person.is_none() && values.keys.contains_key(&key.name),
        };
        let mut found = super::list(control, &is_own)?;
        // A key whose Secret was lost has a successor of the same name.
        found.sort_by_key(|view| view.key.created_at);
        let mut stored: BTreeMap<String, StoredKey> = found.into_iter().map(|view| (view.key.name.clone(), view.key)).collect();

        let mut changes = Vec::new();
        for (name, spec) in &values.keys {
            let key = stored.remove(name);
            let applied = key.as_ref().and_then(|key| key.declaration.as_ref()).map(|declaration| Settings(declaration.settings.clone()));
            let spec = KeySpec::or_empty(Option::deserialize(spec)?, &applied.unwrap_or_default());
            changes.extend(change(name, spec.with_context(|| format!("the key `{name}`"))?, key.as_ref(), values.declare.force_conflicts));
        }
        for (name, key) in stored {
            if values.declare.prune || !key.disabled {
                let action = if values.declare.prune { KeyAction::Revoke } else { KeyAction::Disable };
                let before = Value::Object(Settings::of_stored(&key, &Settings::default()).0);
                changes.push(KeyChange { name, action, before, after: Value::Null });
            }
        }
        changes.extend(of_bindings(values, source, control)?);
        Ok(Self { changes, is_complete })
    }
}

/// What the bindings of `teamKeys` do to the keys of `ApiKey` resources, which are named `NAMESPACE/NAME`.
fn of_bindings(values: &ChartValues, source: &str, control: &AdminClient) -> anyhow::Result<Vec<KeyChange>> {
    let (Some(bindings), Some(region)) = (values.bindings(), values.region()) else { return Ok(Vec::new()) };
    let source = chart::source_of_team_keys(region, chart::fullname_of(source));
    let mut changes = Vec::new();
    for KeyView { key, .. } in super::list(control, &|view| view.key.declaration.as_ref().is_some_and(|own| own.source == source))? {
        let is_suspended = key.declaration.is_some_and(|declaration| declaration.suspended);
        let before = json!({ "workspace": key.workspace, "disabled": is_suspended });
        let (action, after) = match bindings.get(key.name.split('/').next().unwrap_or_default()) {
            Some(workspace) => (KeyAction::Update, json!({ "workspace": workspace, "disabled": false })),
            None if key.disabled => continue,
            None => (KeyAction::Disable, Value::Null),
        };
        if before != after {
            changes.push(KeyChange { name: key.name, action, before, after });
        }
    }
    Ok(changes)
}

/// As `ManagedKey::update` decides it: an operator's edit stays, unless its field has changed in the values too.
fn change(name: &str, spec: KeySpec, stored: Option<&StoredKey>, force: bool) -> Option<KeyChange> {
    let rotation = spec.rotation().name;
    let declared = Settings::from(spec);
    let name = name.to_owned();
    let Some(stored) = stored else {
        return Some(KeyChange { name, action: KeyAction::Create, before: Value::Null, after: Value::Object(declared.0) });
    };

    let applied = stored.declaration.as_ref().map(|declaration| Settings(declaration.settings.clone()));
    let declared = declared.after(applied.as_ref().unwrap_or(&Settings::default())).or_organisation(stored.organisation.as_deref());
    let present = Settings::of_stored(stored, &declared);
    let wanted = if force || applied.is_none() { declared } else { present.merged(&declared, applied.as_ref()) };
    let mut before = without_nulls(present);
    let mut after = without_nulls(wanted);
    if let Some(declaration) = &stored.declaration {
        if declaration.rotation != rotation {
            before.insert("rotation".to_owned(), declaration.rotation.as_str().into());
            after.insert("rotation".to_owned(), rotation.into());
        }
        if declaration.suspended {
            before.insert("disabled".to_owned(), true.into());
            after.insert("disabled".to_owned(), false.into());
        }
    }
    (before != after).then(|| KeyChange { name, action: KeyAction::Update, before: before.into(), after: after.into() })
}

fn without_nulls(Settings(mut fields): Settings) -> Map<String, Value> {
    fields.retain(|_, value| !value.is_null());
    fields
}

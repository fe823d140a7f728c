//! What the audit log keeps of an edit of an API key. Keys are in no revision, so nothing else has their earlier settings.
//!
//! The text is part of the audit log's hash chain, so all nodes of a feature level must produce the same bytes.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use serde_json::Value;
use tidegate_proto::v1::{Key, Resource};

/// The settings that differ, before and after, as JSON objects. `None` if no setting does.
pub(super) fn of_edit(before: &Resource, after: &Resource) -> Option<(String, String)> {
    let mut old = settings(before)?;
    let mut new = settings(after)?;
    let unchanged: BTreeSet<String> =
        old.iter().filter(|(name, value)| new.get(*name) == Some(value)).map(|(name, _)| name.clone()).collect();
    old.retain(|name, _| !unchanged.contains(name));
    new.retain(|name, _| !unchanged.contains(name));
    (old != new).then(|| (text(old), text(new)))
}

/// Secrets, the person and the creator are deliberately absent: the audit log is never erased.
fn settings(resource: &Resource) -> Option<BTreeMap<String, Value>> {
    let key = Key::decode(resource.body.clone()).ok()?;
    let mut settings: BTreeMap<String, Value> = serde_json::from_slice(&key.policy).unwrap_or_default();
    settings.insert("name".into(), key.name.into());
    settings.insert("organisation".into(), key.organisation.into());
    settings.insert("workspace".into(), key.workspace.into());
    settings.insert("disabled".into(), key.disabled.into());
    if key.expires_at != 0 {
        settings.insert("expires_at".into(), key.expires_at.into());
    }
    Some(settings)
}

fn text(settings: BTreeMap<String, Value>) -> String {
    let bounded = |value: Value| if value.to_string().len() > LONGEST_VALUE { TOO_LONG.into() } else { value };
    settings.into_iter().map(|(name, value)| (name, bounded(value))).collect::<Value>().to_string()
}

/// In bytes. The audit log is in every node's memory and in each snapshot.
const LONGEST_VALUE: usize = 2_048;
const TOO_LONG: &str = "(too long for the audit log)";

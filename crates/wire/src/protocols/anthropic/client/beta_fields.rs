//! Removes the fields of beta flags that a cloud does not have: it rejects a field without its flag as it rejects the flag.
//!
//! Only fields that leave the meaning of a request as it is are here. For the others, such as `mcp_servers`, the cloud's error counts.

use smallvec::SmallVec;
use tidegate_json::{
    Edits,
    scan::{Checked, Kind, ScanError},
};

use crate::{
    model::{
        call::{Body, JsonField, remove},
        change::Change,
        cloud::CloudApi,
        target::Target,
    },
    protocols::anthropic::provider::cloud,
};

/// Top-level fields, each with its flag.
const TOP_LEVEL: [(&str, &str); 4] = [
    ("speed", "fast-mode-2026-02-01"),
    ("diagnostics", "cache-diagnosis-2026-04-07"),
    ("fallback_credit_token", "fallback-credit-2026-07-01"),
    ("user_profile_id", "user-profiles-2026-09-04"),
];

/// Nested fields: the name that is reported, the flag, and the paths of the objects that can have the field. A list stands for its objects.
const NESTED: [(&str, &str, &[&str]); 4] = [
    (
        "cache_control.scope",
        CACHE_SCOPE,
        &[
            "cache_control",
            "system.cache_control",
            "tools.cache_control",
            "messages.content.cache_control",
            "messages.content.content.cache_control",
        ],
    ),
    ("tools.input_examples", "tool-examples-2025-10-29", &["tools"]),
    ("output_config.task_budget", "task-budgets-2026-03-13", &["output_config"]),
    ("messages.clear_at", "mid-conversation-system-clear-at-2026-08-21", &["messages"]),
];

const CACHE_SCOPE: &str = "prompt-caching-scope-2026-01-05";
const CONTEXT: &str = "context_management";
const LEFT_OUT: &str = "left out, because this cloud does not have its beta flag";

/// Whether `target` lacks any flag.
pub(super) fn applies_to(target: &Target<'_>) -> bool {
    target.quirks.cloud_api != CloudApi::None || target.provider.inherits.as_deref() == Some("azure-foundry")
}

/// Adds the edits, and marks the top-level `fields` that are to be `removed`.
pub(super) fn drop(
    body: &Body,
    fields: &[JsonField],
    target: &Target<'_>,
    removed: &mut [bool],
    edits: &mut Edits,
) -> Result<Vec<Change>, ScanError> {
    let api = target.quirks.cloud_api;
    // Microsoft Foundry has all other flags.
    let lacks = |flag: &str| if api == CloudApi::None { flag == CACHE_SCOPE } else { !cloud::accepted(api).any(|known| known == flag) };
    let mut dropped = Vec::new();
    for (field, is_removed) in fields.iter().zip(&mut *removed).filter(|(_, is_removed)| !**is_removed) {
        if let Some((name, _)) = TOP_LEVEL.iter().find(|(name, flag)| field.key.is(body, name) && lacks(flag)) {
            dropped.push(*name);
            *is_removed = true;
        }
    }
    if api == CloudApi::BedrockInvoke && drop_thinking_edits(body, fields, removed, edits) {
        dropped.push("context_management.edits");
    }
    for (reported, _, paths) in NESTED.into_iter().filter(|(_, flag, _)| lacks(flag)) {
        let name = reported.rsplit('.').next().unwrap_or_default();
        // Most requests have none of them, and are not traversed.
        if memchr::memmem::find(body, format!("\"{name}\"").as_bytes()).is_some() {
            let mut is_found = false;
            for path in paths {
                is_found |= remove_below(body, fields, path, name, edits)?;
            }
            dropped.extend(is_found.then_some(reported));
        }
    }
    Ok(dropped.into_iter().map(|field| Change { field, instead: LEFT_OUT }).collect())
}

/// Removes the edit of `context_management` that clears thinking, and returns whether there was one. Claude Code always sends it. InvokeModel
/// rejects it, and so does every host if the model does not think.
pub(super) fn drop_thinking_edits(body: &Body, fields: &[JsonField], removed: &mut [bool], edits: &mut Edits) -> bool {
    let Some((field, is_removed)) = fields.iter().zip(removed).find(|(field, is_removed)| !**is_removed && field.key.is(body, CONTEXT))
    else {
        return false;
    };
    let Some(rest) = without_thinking_edits(field.value.text(body)) else { return false };
    *is_removed = rest.is_empty();
    if !rest.is_empty() {
        edits.replace(field.value, format!("{{\"edits\":[{rest}]}}"));
    }
    true
}

/// The other edits with commas between them, if there is one that clears thinking.
fn without_thinking_edits(context: &str) -> Option<String> {
    let clears_thinking = |edit: &Checked<'_>| edit.pick(["type"])[0].text().is_some_and(|kind| kind.starts_with("clear_thinking"));
    let edits = || Checked::alone(context).pick(["edits"])[0].items();
    edits()
        .any(|edit| clears_thinking(&edit))
        .then(|| edits().filter(|edit| !clears_thinking(edit)).map(Checked::get).collect::<Vec<_>>().join(","))
}

/// Removes `name` from the objects at `path` below the object with these `fields`. Returns whether any had it.
fn remove_below(body: &Body, fields: &[JsonField], path: &str, name: &str, edits: &mut Edits) -> Result<bool, ScanError> {
    if path.is_empty() {
        let removed: SmallVec<bool, 8> = fields.iter().map(|field| field.key.is(body, name)).collect();
        remove(fields, &removed, edits);
        return Ok(removed.contains(&true));
    }
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    let mut is_found = false;
    for field in fields.iter().filter(|field| field.key.is(body, first)) {
        let objects = match field.kind {
            Kind::Array => body.objects(field.value.start)?,
            Kind::Object => SmallVec::from([field.value.start]),
            _ => continue,
        };
        for object in objects {
            is_found |= remove_below(body, &body.fields(object)?, rest, name, edits)?;
        }
    }
    Ok(is_found)
}

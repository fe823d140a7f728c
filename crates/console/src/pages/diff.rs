//! The changes of a revision or a plan, setting by setting.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use serde_json::Value;
use tidegate_admin::api::{ChangeView, IdView};

use crate::ui::{self, format};

pub(super) fn cards(changes: &[ChangeView]) -> Markup {
    html! { @for change in changes { (card(change)) } }
}

/// The same in a few lines, for the cell of a table.
pub(super) fn lines(before: &Value, after: &Value) -> Markup {
    let shown = |value: Option<String>| value.filter(|text| !text.is_empty()).unwrap_or_else(|| format::DASH.to_owned());
    html! { @for Difference { path, before, after } in differences(before, after) { small { (path) ": " (shown(before)) " → " (shown(after)) } } }
}

/// One setting. A side that lacks it is `None`.
struct Difference {
    path: String,
    before: Option<String>,
    after: Option<String>,
}

fn differences(before: &Value, after: &Value) -> Vec<Difference> {
    let [before, after] = [before, after].map(|spec| {
        let mut settings = BTreeMap::new();
        flatten(String::new(), spec, &mut settings);
        settings
    });
    let paths: BTreeSet<&String> = before.keys().chain(after.keys()).filter(|path| before.get(*path) != after.get(*path)).collect();
    let difference = |path: &String| Difference { path: path.clone(), before: before.get(path).cloned(), after: after.get(path).cloned() };
    paths.into_iter().map(difference).collect()
}

fn card(ChangeView { action, id: IdView { kind, name }, before, after }: &ChangeView) -> Markup {
    let paths = differences(before, after);
    let rows = html! {
        (ui::head(&["Setting", "Before", "After"]))
        tbody.dense {
            @for Difference { path, before, after } in paths.iter().take(MOST_SETTINGS) {
                tr { td { (path) } td { @if let Some(value) = before { del { (value) } } } td { @if let Some(value) = after { ins { (value) } } } }
            }
        }
    };
    html! {
        section.card.diff {
            h2 { span.tag { (action.as_str()) } " " (kind) " " (name) }
            @if !paths.is_empty() { (ui::table(&format!("Changes of {kind} {name}"), rows)) }
            @if paths.len() > MOST_SETTINGS { p.note { (format::count(paths.len() - MOST_SETTINGS, "more setting")) " are in the JSON." } }
        }
    }
}

/// The depth is bounded by the JSON parser.
pub(super) fn flatten(path: String, value: &Value, settings: &mut BTreeMap<String, String>) {
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields
                .iter()
                .for_each(|(name, value)| flatten(if path.is_empty() { name.clone() } else { format!("{path}.{name}") }, value, settings));
        }
        Value::Array(items) if !items.is_empty() => {
            items.iter().enumerate().for_each(|(at, item)| flatten(format!("{path}[{at}]"), item, settings))
        }
        Value::String(text) => drop(settings.insert(path, text.clone())),
        other => drop(settings.insert(path, other.to_string())),
    }
}

const MOST_SETTINGS: usize = 100;

//! The fields of a form that edit the common limits of a key or team, and leave all others as they are.

use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Money;

use super::managers::Managers;
use crate::params::Params;
use crate::ui::{self, format};

/// The setting, its label in a form, and its unit in a summary.
const EDITED: [(&str, &str, &str); 3] = [
    ("spend_per_day", "Budget per day, USD", "a day"),
    ("spend_per_month", "Budget per month, USD", "a month"),
    ("requests_per_minute", "Requests per minute", "requests/min"),
];

/// `policy` is that of a key.
pub(super) fn fields(policy: &Value) -> Markup {
    managed_fields(policy, Managers::default())
}

/// `spec` is an organisation or a workspace. A limit that a file manages is read-only.
pub(super) fn managed_fields(spec: &Value, managers: Managers<'_>) -> Markup {
    let limits = spec["limits"].as_array().map_or(&[][..], Vec::as_slice);
    html! {
        @for (name, label, _) in EDITED {
            @let value = limits.iter().find(|limit| is_edited(limit, name)).map(|limit| text(&limit[name]));
            @let file = value.as_ref().and_then(|_| managers.file_of(&format!("limits[{name}]")));
            (ui::field(label, html! {
                input name=(name) value=[value] readonly[file.is_some()] inputmode="decimal" placeholder="No limit";
                @if let Some(file) = file { span.note { "Set by " code { (file) } } }
            }))
        }
    }
}

/// Writes the form's values into `spec`. An empty field removes its limit. The admin API validates the result.
pub(super) fn apply(spec: &mut Value, form: &Params) -> Result<()> {
    let mut limits = spec["limits"].as_array().cloned().unwrap_or_default();
    for (name, label, _) in EDITED {
        let invalid =
            |text| AdminError::bad_request(format!("{label}: `{text}` is not a number. Write digits, with a point for decimals."));
        let value = match form.get(name) {
            None => None,
            Some(text) if name.starts_with("spend_") => Some(json!(Money::parse_usd(text).map_err(|_| invalid(text))?.to_string())),
            Some(text) => Some(json!(text.parse::<u64>().map_err(|_| invalid(text))?)),
        };
        match (limits.iter().position(|limit| is_edited(limit, name)), value) {
            (Some(at), Some(value)) if !is_same_amount(&limits[at][name], &value) => limits[at][name] = value,
            (Some(at), None) => drop(limits.remove(at)),
            (None, Some(value)) => limits.push(json!({ name: value })),
            (Some(_), Some(_)) | (None, None) => {}
        }
    }
    if let Some(spec) = spec.as_object_mut() {
        if limits.is_empty() {
            spec.remove("limits")
        } else {
            spec.insert("limits".to_owned(), limits.into())
        };
    }
    Ok(())
}

/// The form's values as hidden fields, for the step that confirms them.
pub(super) fn hidden(form: &Params) -> Markup {
    html! { @for (name, _, _) in EDITED { input type="hidden" name=(name) value=[form.get(name)]; } }
}

/// Such as `$50.00 a day, 600 requests/min and 1 more`.
pub(super) fn summary(limits: &Value) -> String {
    let words = |limit: &Value| {
        let (name, amount) = limit
            .as_object()?
            .iter()
            .find(|(name, _)| name.contains("_per_") || ["spend_total", "concurrent_requests"].contains(&name.as_str()))?;
        let unit = EDITED
            .iter()
            .find(|(edited, ..)| edited == name)
            .map_or_else(|| name.trim_start_matches("spend_").replace('_', " "), |(.., unit)| (*unit).to_owned());
        let amount = if name.starts_with("spend_") { format::money(Money::parse_usd(&text(amount)).ok()?) } else { text(amount) };
        let names = |field: &str| limit[field].as_array().map_or_else(|| vec![&limit[field]], |list| list.iter().collect());
        let only: Vec<&str> = ["model", "models", "provider", "providers"].into_iter().flat_map(names).filter_map(Value::as_str).collect();
        let only = if only.is_empty() { String::new() } else { format!(" for {}", format::list(&only, 2)) };
        let each = if limit["per_user"] == true { " per user" } else { "" };
        Some(format!("{amount} {unit}{only}{each}"))
    };
    let all: Vec<String> = limits.as_array().into_iter().flatten().filter_map(words).collect();
    if all.is_empty() { format::DASH.to_owned() } else { format::list(&all, 2) }
}

/// The limits of `spec` that no field shows.
pub(super) fn others(spec: &Value) -> Vec<&Value> {
    spec["limits"].as_array().into_iter().flatten().filter(|limit| !EDITED.iter().any(|(name, ..)| is_edited(limit, name))).collect()
}

/// Only an enforced limit for all models, providers and users is the one that a field shows.
fn is_edited(limit: &Value, name: &str) -> bool {
    let is_set = |key: &str| limit[key] == true || limit[key].is_string() || limit[key].as_array().is_some_and(|list| !list.is_empty());
    !limit[name].is_null() && !["model", "models", "provider", "providers", "per_user", "shadow"].into_iter().any(is_set)
}

/// `4.50` is `4.5`.
fn is_same_amount(a: &Value, b: &Value) -> bool {
    text(a) == text(b) || Money::parse_usd(&text(a)).ok().is_some_and(|a| Money::parse_usd(&text(b)).ok() == Some(a))
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_changes_its_own_limits_and_keeps_every_other_setting() {
        let others = [json!({ "spend_per_day": 1, "model": "a/b" }), json!({ "spend_per_day": 2, "shadow": true })];
        let limits = [&others[..], &[json!({ "spend_per_day": 3, "global": true }), json!({ "requests_per_minute": 9 })]].concat();
        let mut policy = json!({ "hedge": true, "limits": limits });
        apply(&mut policy, &Params::parse(b"spend_per_day=4.50&spend_per_month=100&requests_per_minute=")).unwrap();
        let limits = [&others[..], &[json!({ "spend_per_day": "4.5", "global": true }), json!({ "spend_per_month": "100" })]].concat();
        assert_eq!(policy, json!({ "hedge": true, "limits": limits }));
        assert_eq!(summary(&policy["limits"]), "$1.00 a day for a/b, $2.00 a day and 2 more");
        assert_eq!(
            summary(&json!([{ "spend_per_day": 1, "models": ["a/*", "b/c"], "per_user": true }])),
            "$1.00 a day for a/* and b/c per user"
        );
    }

    #[test]
    fn an_amount_that_is_no_number_is_rejected() {
        for form in ["spend_per_day=1,5", "spend_per_month=$5", "requests_per_minute=1.5"] {
            assert!(apply(&mut json!({}), &Params::parse(form.as_bytes())).unwrap_err().message.contains("is not a number"), "{form}");
        }
    }
}

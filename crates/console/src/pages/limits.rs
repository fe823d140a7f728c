//! The fields of a form that edit the common limits of a key or team, and leave all others as they are.

use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Money;

use crate::params::Params;
use crate::ui::{self, format};

/// The setting, its label in a form, and its unit in a summary.
const EDITED: [(&str, &str, &str); 3] = [
    ("spend_per_day", "Budget per day, USD", "a day"),
    ("spend_per_month", "Budget per month, USD", "a month"),
    ("requests_per_minute", "Requests per minute", "requests/min"),
];

/// `spec` is a key's policy, an organisation or a workspace.
pub(super) fn fields(spec: &Value) -> Markup {
    let limits = spec["limits"].as_array().map_or(&[][..], Vec::as_slice);
    html! {
        @for (name, label, _) in EDITED {
            @let value = limits.iter().find(|limit| is_edited(limit, name)).map(|limit| text(&limit[name]));
            (ui::field(label, html! { input name=(name) value=[value] inputmode="decimal" placeholder="No limit"; }))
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
            (Some(at), Some(value)) if text(&limits[at][name]) != text(&value) => limits[at][name] = value,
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
        let only = limit["model"].as_str().or(limit["provider"].as_str()).map(|only| format!(" for {only}")).unwrap_or_default();
        Some(format!("{amount} {unit}{only}"))
    };
    let all: Vec<String> = limits.as_array().into_iter().flatten().filter_map(words).collect();
    if all.is_empty() { format::DASH.to_owned() } else { format::list(&all, 2) }
}

/// Only an enforced limit for all models and providers is the one that a field shows.
fn is_edited(limit: &Value, name: &str) -> bool {
    !limit[name].is_null() && limit["model"].is_null() && limit["provider"].is_null() && limit["shadow"] != true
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
    }

    #[test]
    fn an_amount_that_is_no_number_is_rejected() {
        for form in ["spend_per_day=1,5", "spend_per_month=$5", "requests_per_minute=1.5"] {
            assert!(apply(&mut json!({}), &Params::parse(form.as_bytes())).unwrap_err().message.contains("is not a number"), "{form}");
        }
    }
}

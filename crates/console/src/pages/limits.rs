//! The fields of a form that edit the limits of a key or team. Each says whom and what it counts.

use maud::{Markup, html};
use serde_json::{Value, json};
use tidegate_admin::api::PolicyOutline;
use tidegate_admin::field_names::limit_name;
use tidegate_admin::{AdminError, Result};
use tidegate_ledger::Money;

use super::fields::{plain as text, remove_at};
use super::managers::Managers;
use crate::params::{Choice, Params, choice};
use crate::ui::{self, format};

/// The setting, its label in a form, and its unit in a summary.
const EDITED: [(&str, &str, &str); 3] = [
    ("spend_per_day", "Budget per day, USD", "a day"),
    ("spend_per_month", "Budget per month, USD", "a month"),
    ("requests_per_minute", "Requests per minute", "requests/min"),
];

/// Every setting that is an amount, with its unit in a form.
const AMOUNTS: [Choice<()>; 10] = [
    choice("spend_per_day", "USD a day", ()),
    choice("spend_per_week", "USD a week", ()),
    choice("spend_per_month", "USD a month", ()),
    choice("spend_total", "USD in total", ()),
    choice("requests_per_minute", "requests a minute", ()),
    choice("tokens_per_minute", "tokens a minute", ()),
    choice("input_tokens_per_minute", "input tokens a minute", ()),
    choice("output_tokens_per_minute", "output tokens a minute", ()),
    choice("concurrent_requests", "concurrent requests", ()),
    choice("free_requests_per_day", "free requests a day", ()),
];
const SHARES: [Choice<bool>; 2] = [choice("shared", "Shared by all", false), choice("user", "Each user has it", true)];

/// The fields of the three common limits, for a new key.
pub(super) fn common_fields(sent: &Params) -> Markup {
    shared_fields(&[], Managers::default(), sent)
}

/// One field for each limit of a key's policy or of a team, and those that add one. A limit that a file manages is read-only. What was
/// `sent` wins over `spec`.
pub(super) fn fields(spec: &Value, managers: Managers<'_>, sent: &Params) -> Markup {
    let limits = &PolicyOutline::of(spec).limits;
    html! {
        p.whole.note { "Shared by all users, for all models:" }
        (shared_fields(limits, managers, sent))
        @for (at, limit, amount) in others(limits) {
            @let file = managers.file_of(&format!("limits[{}]", limit_name(limit)));
            label.wide {
                span { (amount.label) (scope(limit, usize::MAX)) }
                input name={ "limit." (at) } value=(sent.typed(&format!("limit.{at}")).map_or_else(|| text(&limit[amount.name]), str::to_owned)) readonly[file.is_some()] inputmode="decimal";
                span.note { @if let Some(file) = file { "Set by " code { (file) } } @else { "Clear it to remove this limit." } }
            }
        }
        details.whole open[["new.amount", "new.models", "new.warn_at"].iter().any(|name| sent.get(name).is_some())] {
            summary { "Add a limit per user, per model or of another kind" }
            div.change {
                (ui::field("Amount", html! { input name="new.amount" value=[sent.get("new.amount")] inputmode="decimal"; }))
                (ui::field("Unit", html! { select name="new.unit" { @for amount in AMOUNTS { option value=(amount.name) selected[sent.get("new.unit") == Some(amount.name)] { (amount.label) } } } }))
                (ui::field("For whom", html! { select name="new.share" { @for share in SHARES { option value=(share.name) selected[sent.get("new.share") == Some(share.name)] { (share.label) } } } }))
                (ui::field("Models, separated by commas", html! { input name="new.models" value=[sent.get("new.models")] placeholder="All models"; }))
                (ui::field("Warn from, percent", html! { input name="new.warn_at" value=[sent.get("new.warn_at")] placeholder="50, 80"; }))
            }
        }
    }
}

fn shared_fields(limits: &[Value], managers: Managers<'_>, sent: &Params) -> Markup {
    html! {
        @for (name, label, _) in EDITED {
            @let value = limits.iter().find(|limit| is_edited(limit, name)).map(|limit| text(&limit[name]));
            @let file = value.as_ref().and_then(|_| managers.file_of(&format!("limits[{name}]")));
            (ui::field(label, html! {
                input name=(name) value=[sent.typed(name).or(value.as_deref())] readonly[file.is_some()] inputmode="decimal" placeholder="No limit";
                @if let Some(file) = file { span.note { "Set by " code { (file) } } }
            }))
        }
    }
}

/// Writes the form's values into `spec`. An empty field removes its limit, and one that the form lacks changes nothing. The admin API validates
/// the result.
pub(super) fn apply(spec: &mut Value, form: &Params) -> Result<()> {
    let before = &PolicyOutline::of(spec).limits;
    let mut limits = before.to_vec();
    let common = EDITED.map(|(name, label, _)| (name.to_owned(), label, name, before.iter().position(|limit| is_edited(limit, name))));
    let others = others(before).map(|(at, _, amount)| (format!("limit.{at}"), amount.label, amount.name, Some(at)));
    for (field, label, name, at) in common.into_iter().chain(others).filter(|(field, ..)| form.has(field)) {
        match (at, form.get(&field).map(|text| amount(name, label, text)).transpose()?) {
            (Some(at), Some(value)) if !is_same_amount(&limits[at][name], &value) => limits[at][name] = value,
            (Some(at), None) => limits[at] = Value::Null,
            (None, Some(value)) => limits.push(json!({ name: value })),
            (Some(_), Some(_)) | (None, None) => {}
        }
    }
    limits.extend(added(form)?);
    limits.retain(|limit| !limit.is_null());
    if limits.is_empty() {
        remove_at(spec, &["limits"]);
    } else {
        spec["limits"] = limits.into();
    }
    Ok(())
}

/// The value of `warn_at` for percentages that are separated by commas.
pub(super) fn thresholds(text: Option<&str>) -> Result<Option<Value>> {
    let Some(text) = text else { return Ok(None) };
    let percent = |word: &str| word.trim().parse::<u8>().ok().filter(|percent| *percent <= 100);
    match text.split(',').map(percent).collect::<Option<Vec<u8>>>().as_deref() {
        Some([only]) => Ok(Some(json!(only))),
        Some(all) => Ok(Some(json!(all))),
        None => Err(AdminError::bad_request("\"Warn from\" is a percentage, or several such as `50, 80`. Write at most 100.")),
    }
}

fn added(form: &Params) -> Result<Option<Value>> {
    let is_per_user = form.choice("new.share", &SHARES)?.is_some_and(|share| share.value);
    let models: Vec<&str> = form.get("new.models").unwrap_or_default().split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    let scope = [("per_user", is_per_user.then_some(json!(true))), ("models", (!models.is_empty()).then(|| json!(models)))];
    let options = scope.into_iter().chain([("warn_at", thresholds(form.get("new.warn_at"))?)]);
    let options: Vec<(&str, Value)> = options.filter_map(|(name, value)| Some((name, value?))).collect();
    let unit = form.choice("new.unit", &AMOUNTS)?.unwrap_or(AMOUNTS[0]);
    match form.get("new.amount") {
        Some(text) => Ok(Some([(unit.name, amount(unit.name, "Amount", text)?)].into_iter().chain(options).collect())),
        None if options.is_empty() => Ok(None),
        None => Err(AdminError::bad_request("The new limit has no amount. Fill it in.")),
    }
}

fn amount(name: &str, label: &str, text: &str) -> Result<Value> {
    let value = if name.starts_with("spend_") {
        Money::parse_usd(text).ok().map(|usd| json!(usd.to_string()))
    } else {
        text.parse::<u64>().ok().map(Value::from)
    };
    value.ok_or_else(|| {
        AdminError::bad_request(format!("{label}: `{text}` is not a number. Write digits, with a point for decimals and no commas."))
    })
}

/// The most that a person can be granted on top of this budget.
pub(super) fn max_grant(limit: &Value) -> Option<String> {
    limit.get("max_grant").filter(|most| !most.is_null()).map(text)
}

/// Such as ` for a/b per user`. Empty for a limit that counts everything.
fn scope(limit: &Value, most_names: usize) -> String {
    let names = |field: &str| limit[field].as_array().map_or_else(|| vec![&limit[field]], |list| list.iter().collect());
    let only: Vec<&str> = ["model", "models", "provider", "providers"].into_iter().flat_map(names).filter_map(Value::as_str).collect();
    let only = if only.is_empty() { String::new() } else { format!(" for {}", format::list(&only, most_names)) };
    let flags = [("per_user", " per user"), ("shadow", " (not enforced)")].into_iter().filter(|(flag, _)| limit[flag] == true);
    flags.fold(only, |text, (_, words)| text + words)
}

/// Such as `$50.00 a day, 600 requests/min and 1 more`.
pub(super) fn summary(limits: &[Value]) -> String {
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
        Some(format!("{amount} {unit}{}", scope(limit, 2)))
    };
    let all: Vec<String> = limits.iter().filter_map(words).collect();
    if all.is_empty() { format::DASH.to_owned() } else { format::list(&all, 2) }
}

/// The limits that none of the common fields shows, with their positions and units.
fn others(limits: &[Value]) -> impl Iterator<Item = (usize, &Value, Choice<()>)> {
    let common = EDITED.map(|(name, ..)| limits.iter().position(|limit| is_edited(limit, name)));
    let others = limits.iter().enumerate().filter(move |(at, _)| !common.contains(&Some(*at)));
    others.filter_map(|(at, limit)| Some((at, limit, AMOUNTS.into_iter().find(|amount| !limit[amount.name].is_null())?)))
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
        assert_eq!(summary(&limits), "$1.00 a day for a/b, $2.00 a day (not enforced) and 2 more");
        assert_eq!(
            summary(&[json!({ "spend_per_day": 1, "models": ["a/*", "b/c"], "per_user": true })]),
            "$1.00 a day for a/* and b/c per user"
        );
    }

    #[test]
    fn each_limit_has_a_field_of_its_own_that_names_its_scope() {
        let mut team = json!({ "limits": [{ "spend_per_day": 1, "per_user": true }, { "spend_per_week": 2, "models": ["a/b"] }] });
        let form = fields(&team, Managers::default(), &Params::default()).into_string();
        assert!(
            form.contains("USD a day per user") && form.contains("USD a week for a/b") && !form.contains(r#"name="spend_per_day" value"#)
        );
        apply(&mut team, &Params::parse(b"spend_per_day=9&limit.0=3&limit.1=&new.amount=4&new.unit=spend_total&new.share=user")).unwrap();
        let expected =
            json!([{ "spend_per_day": "3", "per_user": true }, { "spend_per_day": "9" }, { "spend_total": "4", "per_user": true }]);
        assert_eq!(team["limits"], expected);
    }

    #[test]
    fn an_amount_that_is_no_number_is_rejected() {
        for form in ["spend_per_day=1,5", "spend_per_month=$5", "requests_per_minute=1.5"] {
            assert!(apply(&mut json!({}), &Params::parse(form.as_bytes())).unwrap_err().message.contains("is not a number"), "{form}");
        }
    }
}

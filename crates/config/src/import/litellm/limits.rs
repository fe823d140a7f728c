//! The rate limits and budgets in a row of LiteLLM's database.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::models::Models;
use super::{is_unset, without_empty};

/// Amounts by the name of the limit and the slug of its model. Money is in micro-dollars.
#[derive(Debug, Clone, Default)]
pub(super) struct ImportedLimits(BTreeMap<(&'static str, Option<String>), Amount>);

#[derive(Debug, Clone)]
struct Amount {
    limit: u64,
    /// What was spent in the present period, and the day on which that ends.
    spent: Option<(u64, String)>,
}

impl ImportedLimits {
    /// Adds the limits of a key, team, user or budget. `owner` is the row that has what was spent. The error names a limit that has no
    /// counterpart.
    pub(super) fn add_all(&mut self, row: &Value, owner: &Value, models: &Models) -> Result<(), String> {
        self.add_row(row, None, spend(owner), owner["budget_reset_at"].as_str().or(row["budget_reset_at"].as_str()))?;
        let windows = embedded(&row["budget_limits"]);
        if !windows.is_array() && !is_unset(&windows) {
            return Err("`budget_limits` is not a list".to_owned());
        }
        for window in windows.as_array().into_iter().flatten() {
            self.add_row(window, None, 0.0, None)?;
        }
        for (slug, budget) in by_model(&embedded(&row["model_max_budget"]), models)? {
            let mut budget = if budget.is_object() { budget.clone() } else { json!({ "max_budget": budget }) };
            for (theirs, usual) in [("budget_limit", "max_budget"), ("time_period", "budget_duration")] {
                if !budget[theirs].is_null() {
                    budget[usual] = budget[theirs].take();
                }
            }
            let by_name = embedded(&owner["model_spend"]);
            let of_model = by_name.as_object().into_iter().flatten().filter(|(name, _)| slug_of(name, models) == Some(slug));
            self.add_row(&budget, Some(slug), of_model.filter_map(|(_, spent)| spent.as_f64()).sum(), None)?;
        }
        let metadata = embedded(&row["metadata"]);
        for (theirs, ours) in MODEL_RATES {
            let column = embedded(&row[theirs]);
            for (slug, amount) in [by_model(&metadata[theirs], models)?, by_model(&column, models)?].concat() {
                self.set(ours, Some(slug), number(amount, theirs)? as u64);
            }
        }
        Ok(())
    }

    /// Adds the limits that are plain fields of `row`. So much is `spent` in a period that `resets` at this time.
    pub(super) fn add_row(&mut self, row: &Value, model: Option<&str>, spent: f64, resets: Option<&str>) -> Result<(), String> {
        for (theirs, ours) in RATES.into_iter().filter(|(theirs, _)| !row[theirs].is_null()) {
            self.set(ours, model, number(&row[theirs], theirs)? as u64);
        }
        if row["max_budget"].is_null() {
            return Ok(());
        }
        let amount = number(&row["max_budget"], "max_budget")?;
        let duration =
            row["budget_duration"].as_str().map_or_else(|| row["budget_duration"].to_string(), |text| text.trim().to_lowercase());
        let (name, amount) = match &*duration {
            // Tidegate counts from 0, so only the rest of a lifetime budget is granted.
            // A model's spent budget leaves a micro-dollar, because a limit of 0 would disable the key for all models.
            "null" | "" if model.is_some() && amount > 0.0 => ("spend_total", (amount - spent).max(1e-6)),
            "null" | "" => ("spend_total", (amount - spent).max(0.0)),
            "1d" | "24h" | "daily" => ("spend_per_day", amount),
            "7d" | "1w" | "weekly" => ("spend_per_week", amount),
            "30d" | "1mo" | "monthly" => ("spend_per_month", amount),
            other => return Err(format!("a budget per `{other}` is not one per day, week or month")),
        };
        let [limit, spent] = [amount, spent].map(|dollars| (dollars * 1e6).round() as u64);
        let spent = match resets.and_then(|time| time.get(..10)) {
            Some(day) if spent > 0 && name != "spend_total" => Some((spent, day.to_owned())),
            _ => None,
        };
        self.keep_lower(name, model, Amount { limit, spent });
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether no request would be admitted.
    pub(super) fn admits_nothing(&self) -> bool {
        self.0.values().any(|amount| amount.limit == 0)
    }

    /// The items of `limits`. An amount of 0 is no valid limit; see [`ImportedLimits::admits_nothing`].
    pub(super) fn entries(&self, models: &Models) -> Vec<Value> {
        let dollars =
            |micro: u64| format!("{}.{:06}", micro / 1_000_000, micro % 1_000_000).trim_end_matches('0').trim_end_matches('.').to_owned();
        let entries = self.0.iter().filter(|(_, amount)| amount.limit > 0).map(|((name, model), Amount { limit, spent })| {
            let limit = if name.starts_with("spend") { json!(dollars(*limit)) } else { json!(limit) };
            let (spent, until) = spent.as_ref().map(|(spent, until)| (dollars(*spent), until)).unzip();
            // The slug binds under all names, and the names keep the limit when one is moved.
            let covered: BTreeSet<&str> = model.iter().flat_map(|slug| models.all_names_of(slug)).collect();
            let (model, group) = if covered.len() > 1 { (None, Some(covered)) } else { (model.as_ref(), None) };
            without_empty(json!({ *name: limit, "model": model, "models": group, "already_spent": spent, "already_spent_until": until }))
        });
        entries.collect()
    }

    fn set(&mut self, name: &'static str, model: Option<&str>, limit: u64) {
        self.keep_lower(name, model, Amount { limit, spent: None });
    }

    /// Of two limits of one kind, the lower holds.
    fn keep_lower(&mut self, name: &'static str, model: Option<&str>, amount: Amount) {
        let key = (name, model.map(str::to_owned));
        if self.0.get(&key).is_none_or(|known| amount.limit < known.limit) {
            self.0.insert(key, amount);
        }
    }
}

/// LiteLLM stores some JSON columns as a JSON text inside the column.
pub(super) fn embedded(value: &Value) -> Value {
    value.as_str().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_else(|| value.clone())
}

/// The values of an object whose keys name models, by slug.
fn by_model<'v, 'm>(values: &'v Value, models: &'m Models) -> Result<Vec<(&'m str, &'v Value)>, String> {
    if !values.is_object() && !is_unset(values) {
        return Err("its limits per model are not an object".to_owned());
    }
    let each = values.as_object().into_iter().flatten().map(|(name, value)| {
        Ok((slug_of(name, models).ok_or_else(|| format!("it has a limit for `{name}`, which is not an imported model"))?, value))
    });
    each.collect()
}

/// LiteLLM also accepts a model's name with its provider in front.
fn slug_of<'m>(name: &str, models: &'m Models) -> Option<&'m str> {
    models.slug(name).or_else(|| models.slug(name.split_once('/')?.1))
}

/// Whether a row has spent something, and has a budget whose spend in the present period is unknown.
pub(super) fn has_uncarried_spend(row: &Value) -> bool {
    let of_models = embedded(&row["model_max_budget"]);
    let has_period = |budget: &Value| !budget["budget_duration"].is_null() || !budget["time_period"].is_null();
    let is_unknown = has_period(row) && row["budget_reset_at"].is_null()
        || !is_unset(&embedded(&row["budget_limits"]))
        || of_models.as_object().is_some_and(|budgets| budgets.values().any(has_period));
    is_unknown && (spend(row) > 0.0 || !is_unset(&embedded(&row["model_spend"])))
}

fn spend(row: &Value) -> f64 {
    row["spend"].as_f64().or_else(|| row["spend"].as_str()?.parse().ok()).unwrap_or(0.0)
}

fn number(value: &Value, name: &str) -> Result<f64, String> {
    let number = value.as_f64().or_else(|| value.as_str()?.parse().ok());
    number.filter(|number| (0.0..=1e12).contains(number)).ok_or_else(|| format!("`{name}` is not a number from 0 to 10^12"))
}

const RATES: [(&str, &str); 3] =
    [("rpm_limit", "requests_per_minute"), ("tpm_limit", "tokens_per_minute"), ("max_parallel_requests", "concurrent_requests")];
const MODEL_RATES: [(&str, &str); 4] = [
    ("model_rpm_limit", "requests_per_minute"),
    ("model_tpm_limit", "tokens_per_minute"),
    ("model_itpm_limit", "input_tokens_per_minute"),
    ("model_otpm_limit", "output_tokens_per_minute"),
];

//! LiteLLM's `config.yaml`, and the export of its keys that `docs/start/migration.md` describes.
//!
//! Every part is validated before it joins the result, so a part that cannot be used costs one finding and not the whole import.

mod catalog;
mod endpoint;
mod guardrails;
mod hints;
mod keys;
mod limits;
mod models;
mod providers;
mod settings;

use std::cell::RefCell;
use std::collections::HashMap;

use serde_json::{Map, Value, json};

use super::source::Source;
use super::{ImportOutcome, Imported, Text};
use crate::{Check, Environment, Secrets};
use tidegate_spec::document::Node;
use tidegate_spec::document::Severity;
use tidegate_spec::document::emit;

/// What an import reads.
pub struct Input<'a> {
    /// `config.yaml`.
    pub config: &'a Text,
    /// Reads a file that its `include` names.
    pub include: &'a dyn Fn(&str) -> Result<Text, String>,
    /// The export of the database, as JSON lines.
    pub keys: Option<&'a Text>,
    /// LiteLLM's price list, for the models that the catalog lacks.
    pub prices: Option<&'a Text>,
    /// LiteLLM's environment, for addresses and regions. Secrets stay references.
    pub environment: &'a Environment,
    /// SHA-256 as hex digits, for the master key.
    pub sha256: fn(&str) -> String,
    /// The edge's check of the result.
    pub check: Check,
}

/// Converts the input. An error says why it cannot be read at all, and where.
pub fn convert(input: &Input<'_>) -> Result<Imported, String> {
    let source = Source::read(input.config, input.include)?;
    let root = &source.root;
    if root.get("model_list").is_none_or(|list| list.items().is_empty()) {
        return Err(format!(
            "{} has no list of models under `model_list`: is it LiteLLM's config.yaml? Models that are stored in its database must be added there",
            input.config.name
        ));
    }
    let read = |list: &Text| {
        serde_json::from_str(&list.text)
            .map_err(|error| format!("{} is not LiteLLM's model_prices_and_context_window.json: {error}", list.name))
    };
    let price_list = input.prices.map(read).transpose()?.unwrap_or_default();
    let cx = Context { source: &source, price_list, environment: input.environment, literals: RefCell::default() };
    let mut providers = providers::Providers::default();
    let mut models = models::Models::read(&cx, &mut providers);
    let guardrails = guardrails::Guardrails::read(&cx, &mut providers);
    let mut defaults = settings::defaults(&cx, &mut models);
    if !guardrails.always.is_empty() {
        defaults["rules"]["guardrails"] = json!(guardrails.always);
    }
    let mut keys = keys::Keys::new(&models, &guardrails, settings::global_limits(&cx), settings::user_budget_covers_teams(&cx));
    keys.add_master(&cx, input.sha256);
    if let Some(export) = input.keys {
        keys.add_export(&source, export)?;
    }
    if keys.keys.is_empty() {
        source.note(
            root,
            ImportOutcome::Todo,
            "there are no keys, and Tidegate requires one: import them with `--keys`, or run `tidegate key new`",
        );
    }
    let routing = settings::routing(&cx);
    settings::drop_rest(&cx);

    let disabled = keys.keys.values().filter(|key| key["disabled"] == true).count();
    let entries = models.entries();
    let endpoints = models.endpoints();
    let summary = format!("models: {}, endpoints: {}, keys: {} ({disabled} disabled)", entries.len(), endpoints.len(), keys.keys.len());
    let document = without_empty(json!({
        "providers": providers.entries,
        "models": entries,
        "endpoints": endpoints,
        "guardrails": guardrails.entries,
        "defaults": defaults,
        "routing": routing,
        "organisations": keys.organisations,
        "workspaces": keys.workspaces,
        "keys": keys.keys,
    }));
    let findings = source.findings();
    let comments: String = findings.iter().map(|finding| format!("# {finding}\n")).collect();
    if endpoints.is_empty() {
        return Err(format!("no model could be imported:\n{}", comments.replace("# ", "").trim_end()));
    }
    let yaml = format!("# Written by `tidegate import litellm`.\n{comments}\n{}", emit::yaml(&document));
    validate(&yaml, input.check).map_err(|problem| format!("the result is not a valid configuration: {problem}"))?;
    Ok(Imported { yaml, findings, summary })
}

/// The input, with LiteLLM's `os.environ/NAME` notation.
struct Context<'a> {
    source: &'a Source,
    /// Entries by the name of their model.
    price_list: Map<String, Value>,
    environment: &'a Environment,
    /// The number of the variable that stands for each literal secret.
    literals: RefCell<HashMap<String, usize>>,
}

impl<'a> Context<'a> {
    /// A setting in the first of these top-level sections that has it.
    fn setting(&self, sections: &[&str], key: &str) -> Option<&'a Node> {
        let root = &self.source.root;
        self.source.take(sections.iter().filter_map(|section| root.get(section)).find(|section| has(section, key))?, key)
    }

    /// LiteLLM sets the file's `environment_variables` over those of its process.
    fn variable(&self, name: &str) -> Option<&'a str> {
        let in_file = self.source.root.get("environment_variables").and_then(|variables| variables.get(name)?.text());
        match in_file {
            Some(text) => text.strip_prefix(REFERENCE).map_or(Some(text), |other| self.environment.get(other)),
            None => self.environment.get(name),
        }
        .filter(|value| !value.is_empty())
    }

    /// A value that is no secret. Tidegate has references for secrets only, so a variable is read now.
    fn text(&self, node: &'a Node) -> Result<&'a str, String> {
        let text = node.text().ok_or_else(|| format!("`{}` is {}, and should be one value", self.name_of(node), node.kind()))?.trim();
        let Some(name) = text.strip_prefix(REFERENCE) else { return Ok(text) };
        self.variable(name).ok_or_else(|| format!("`{}` needs the variable {name}: set it and import again", self.name_of(node)))
    }

    /// A number that is not negative.
    fn number(&self, node: &'a Node) -> Result<f64, String> {
        let number = self.text(node)?.trim().replace('_', "").parse::<f64>().ok().filter(|number| number.is_finite() && *number >= 0.0);
        number.ok_or_else(|| format!("`{}` is not a number of 0 or more", self.name_of(node)))
    }

    /// A boolean of YAML 1.1, which LiteLLM reads.
    fn flag(&self, node: &'a Node) -> Result<bool, String> {
        match &*self.text(node)?.trim().to_ascii_lowercase() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(format!("`{}` is neither `true` nor `false`", self.name_of(node))),
        }
    }

    /// The reference to a secret. A literal secret gets a variable, which the operator has to set.
    fn secret(&self, node: &'a Node) -> Result<String, String> {
        let text = node.text().ok_or_else(|| format!("`{}` is {}, and should be a text", self.name_of(node), node.kind()))?.trim();
        if let Some(name) = text.strip_prefix(REFERENCE) {
            return Ok(format!("env:{name}"));
        }
        if ["", "none", "empty"].contains(&&*text.to_ascii_lowercase()) {
            return Ok("none".to_owned());
        }
        let mut literals = self.literals.borrow_mut();
        let next = literals.len() + 1;
        let variable = format!("IMPORTED_SECRET_{}", literals.entry(text.to_owned()).or_insert(next));
        self.source.note(
            node,
            ImportOutcome::Todo,
            format!("`{}` is a literal secret and was not copied: set {variable} to it", self.name_of(node)),
        );
        Ok(format!("env:{variable}"))
    }

    /// What `read` makes of a setting. One that it cannot read is reported.
    fn or_note<T>(&self, node: Option<&'a Node>, read: impl FnOnce(&Self, &'a Node) -> Result<T, String>) -> Option<T> {
        let node = node?;
        read(self, node).map_err(|problem| self.source.note(node, ImportOutcome::Todo, problem)).ok()
    }

    fn name_of(&self, node: &Node) -> String {
        self.source.root.path_of(node).rsplit('.').next().unwrap_or_default().to_owned()
    }
}

/// The first error that `tidegate check` finds in a configuration.
fn validate(document: &str, check: Check) -> Result<(), String> {
    let (_, report) = crate::parse("", document, &Environment::default(), Secrets::Optional, check);
    let error = report.problems.into_iter().find(|problem| problem.severity == Severity::Error);
    error.map_or(Ok(()), |problem| Err(format!("{}: {}", problem.path, problem.message)))
}

fn has(node: &Node, key: &str) -> bool {
    node.get(key).is_some_and(|value| !value.is_null())
}

/// Removes the fields of an object that say nothing.
fn without_empty(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !is_unset(value));
    }
    object
}

fn is_unset(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(true) | Value::Number(_) => false,
    }
}

/// A slug like `name` that is not a key of `taken`.
fn free_slug(name: &str, taken: &Map<String, Value>) -> String {
    let letter = |letter: char| if letter.is_ascii_alphanumeric() || "._".contains(letter) { letter.to_ascii_lowercase() } else { '-' };
    numbered(&name.chars().take(56).map(letter).collect::<String>(), |slug| taken.contains_key(slug))
}

/// `name`, or else the first of `name-2`, `name-3`, … that is not taken.
fn numbered(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let mut candidates = std::iter::once(name.to_owned()).chain((2..usize::MAX).map(|number| format!("{name}-{number}")));
    candidates.find(|candidate| !is_taken(candidate)).unwrap_or_default()
}

const REFERENCE: &str = "os.environ/";
/// The sections that configure LiteLLM's router. The first wins.
const ROUTER: &[&str] = &["router_settings", "litellm_settings"];

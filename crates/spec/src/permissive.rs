//! Settings that look like a restriction and are none: an empty list that allows everything, and a pattern with a control character.
//!
//! They are found in the tree, because the typed file cannot tell an empty value from an absent one. They are [faults](crate::fault).

use tidegate_proto::Kind;

use crate::document::{Node, Problem, Report, Value};
use crate::resource::section_of;

/// Adds a fault for each such setting of a file. `whole` is the tree before unreadable values were taken out.
pub(crate) fn warn(tree: &Node, whole: Option<&Node>, report: &mut Report) {
    let mut search = Search { root: whole.unwrap_or(tree), found: Vec::new() };
    for section in tree.entries() {
        match Kind::ALL.into_iter().find(|kind| section_of(*kind) == &*section.key) {
            Some(Kind::Defaults) => search.resource(Kind::Defaults, &section.node),
            Some(kind) => section.node.entries().iter().for_each(|entry| search.resource(kind, &entry.node)),
            None if matches!(&*section.key, "admin" | "listeners" | "console") => search.process(&section.key, &section.node),
            None => {}
        }
    }
    report.problems.extend(search.found.into_iter().map(Problem::fault));
}

/// What the admin API rejects in the body of a resource, or in the policy of a key.
pub(crate) fn in_resource(kind: Kind, body: &[u8]) -> Vec<tidegate_proto::Problem> {
    let tree = str::from_utf8(body).ok().filter(|_| restricts(kind)).and_then(|text| Node::read(text, 0, &mut Vec::new()));
    let Some(mut tree) = tree else { return Vec::new() };
    tree.number_all();
    let mut search = Search { root: &tree, found: Vec::new() };
    search.resource(kind, &tree);
    search
        .found
        .into_iter()
        .map(|Problem { path, message, help, .. }| tidegate_proto::Problem { resource: None, path, message, help })
        .collect()
}

struct Search<'a> {
    root: &'a Node,
    found: Vec<Problem>,
}

impl Search<'_> {
    fn resource(&mut self, kind: Kind, node: &Node) {
        match kind {
            Kind::Guardrail => {
                self.nulls(node, |key| matches!(key, "detect" | "patterns" | "service"));
                for entry in node.get("patterns").map(Node::entries).unwrap_or_default() {
                    self.regex(&entry.node);
                }
            }
            // The rest of a preset is for the model.
            Kind::Preset => node.get("provider").into_iter().for_each(|preferences| self.policy(preferences)),
            Kind::Provider => self.nulls(node, |key| matches!(key, "organisation" | "service_region")),
            Kind::Pool => self.nulls(node, |key| key.ends_with("_per_minute") || matches!(key, "credentials" | "endpoints" | "models")),
            Kind::RoleBinding => {
                self.nulls(node, |key| matches!(key, "organisation" | "workspace"));
                self.policy(node);
            }
            _ if restricts(kind) => self.policy(node),
            _ => {}
        }
    }

    /// Settings have the same name on every level, so they are found by name. The depth is bounded by the YAML reader.
    fn policy(&mut self, node: &Node) {
        node.items().iter().for_each(|item| self.policy(item));
        for entry in node.entries() {
            let key = &*entry.key;
            let value = &entry.node;
            if let Some((_, empty, effect)) = ALLOW_LISTS.iter().find(|(name, ..)| *name == key)
                && (value.is_null() || (*empty == Empty::AllowsAll && is_empty(value)))
            {
                let problem = Problem::at(self.root, value, format!("`{key}` is empty, so {effect}"));
                self.found.push(problem.help(format!("list what is allowed, or remove `{key}` to allow everything")));
            } else if value.is_null() && OTHER_RESTRICTIONS.contains(&key) {
                self.null(key, value);
            } else if key == "max_price" {
                self.nulls(value, |_| true);
            } else if key == "mappings" {
                for mapping in value.items() {
                    self.nulls(mapping, |name| name == "workspace");
                }
            } else if key == "limits" {
                for limit in value.items() {
                    self.nulls(limit, |_| true);
                }
            }
            for mapping in value.items().iter().filter(|item| key == "mappings" && item.is_null()) {
                let problem = Problem::at(self.root, mapping, "the mapping is empty, so every token matches");
                self.found.push(problem.help("give it `claims`, remove its `-`, or write `{}` to admit every token"));
            }
            match key {
                _ if PATTERNS.contains(&key) => self.patterns(value),
                // Its keys are the user's own names.
                "jurisdictions" => {}
                _ => self.policy(value),
            }
        }
    }

    /// Reports the fields of a mapping that have no value, if they are restrictions.
    fn nulls(&mut self, node: &Node, is_restriction: fn(&str) -> bool) {
        for entry in node.entries() {
            if entry.node.is_null() && is_restriction(&entry.key) {
                self.null(&entry.key, &entry.node);
            }
        }
    }

    fn null(&mut self, key: &str, value: &Node) {
        let problem = Problem::at(self.root, value, format!("`{key}` has no value, so it restricts nothing"));
        self.found.push(problem.help("give it a value, or remove it"));
    }

    /// The sections of a process's own file that say who may connect.
    fn process(&mut self, section: &str, node: &Node) {
        let mut report = |value: Option<&Node>, message: &str| {
            let empty = value.filter(|value| value.is_null() || is_empty(value));
            self.found.extend(empty.map(|value| Problem::at(self.root, value, message).help("give it a value, or remove it")));
        };
        match section {
            "admin" => {
                report(node.get("certificates"), "`certificates` is empty, so every `admin` certificate has all roles");
                report(node.get("tokens").filter(|tokens| tokens.is_null()), "`tokens` is empty, so no token is required");
            }
            "listeners" => {
                for listener in node.items() {
                    report(listener.get("tls").and_then(|tls| tls.get("client_ca")), "`client_ca` is empty, so no certificate is required");
                }
            }
            _ => self.policy(node),
        }
    }

    /// No name has a control character, so such a pattern matches nothing.
    fn patterns(&mut self, node: &Node) {
        node.items().iter().chain(node.entries().iter().map(|entry| &entry.node)).for_each(|inner| self.patterns(inner));
        if let Some(control) = node.text().and_then(|text| text.chars().find(|c| c.is_control())) {
            self.control_character(node, control, "remove it");
        }
    }

    /// `"\t"` and `"\n"` mean the same to YAML and to a regular expression, but `"\b"` does not.
    fn regex(&mut self, node: &Node) {
        let text = node.text().unwrap_or_default();
        if let Some(control) = text.chars().find(|c| c.is_control() && !matches!(c, '\t' | '\n' | '\r')) {
            self.control_character(node, control, "in double quotes, `\\b` is a backspace: use single quotes, or `\\\\b` in JSON");
        } else if text.ends_with('\n') && !text.contains("(?x") {
            self.control_character(
                node,
                '\n',
                "`|` and `>` keep the last line break: write `|-`, or `\\n` in single quotes if it is meant",
            );
        }
    }

    fn control_character(&mut self, node: &Node, control: char, help: &str) {
        let message = format!("the pattern has the control character U+{:04X}, so it misses what it is meant to match", u32::from(control));
        self.found.push(Problem::at(self.root, node, message).help(help));
    }
}

fn restricts(kind: Kind) -> bool {
    match kind {
        Kind::Defaults
        | Kind::Preset
        | Kind::Guardrail
        | Kind::Issuer
        | Kind::Organisation
        | Kind::Workspace
        | Kind::RoleBinding
        | Kind::Provider
        | Kind::Pool
        | Kind::Key => true,
        Kind::Routing
        | Kind::Credential
        | Kind::Model
        | Kind::Endpoint
        | Kind::Class
        | Kind::Name
        | Kind::ExchangeRate
        | Kind::Experiment
        | Kind::Person
        | Kind::Override
        | Kind::TopUps
        | Kind::DirectoryEntry
        | Kind::FinalRecord => false,
    }
}

fn is_empty(node: &Node) -> bool {
    match &node.value {
        Value::Scalar { .. } => false,
        Value::Sequence(items) => items.is_empty(),
        Value::Mapping(entries) => entries.is_empty(),
    }
}

/// What `[]` or `{}` means.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Empty {
    AllowsAll,
    AllowsNothing,
}

/// Lists of what is allowed, and what follows when one has no value.
const ALLOW_LISTS: [(&str, Empty, &str); 6] = [
    ("allowed_addresses", Empty::AllowsNothing, "it allows every address"),
    ("allowed_models", Empty::AllowsAll, "it allows every model"),
    ("claims", Empty::AllowsAll, "every token matches"),
    ("mcp_tools", Empty::AllowsNothing, "it restricts no tool"),
    ("only", Empty::AllowsNothing, "it allows every provider"),
    ("quantizations", Empty::AllowsAll, "it allows every number format"),
];
/// So is every field of a limit and of `max_price`.
const OTHER_RESTRICTIONS: [&str; 29] = [
    "allow_fallbacks",
    "cache",
    "credits",
    "data_collection",
    "data_region",
    "deny_paid_tools",
    "deny_premium_tiers",
    "disabled",
    "disabled_subjects",
    "enforce_distillable_text",
    "expires_at",
    "grace",
    "guardrails",
    "ignore",
    "limits",
    "max_key_lifetime",
    "max_price",
    "max_users",
    "on_store_down",
    "order",
    "policy",
    "preferences",
    "priority",
    "require_parameters",
    "rules",
    "store_responses",
    "trace_content",
    "trust_user",
    "zdr",
];
/// Settings whose values are names or patterns of names.
const PATTERNS: [&str; 11] =
    ["allowed_models", "claims", "groups", "ignore", "mcp_tools", "model", "models", "only", "provider", "providers", "subjects"];

#[cfg(test)]
mod tests;

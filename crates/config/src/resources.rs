//! Converts a configuration file into resources of the replicated state.
//!
//! Each entry of a section becomes a resource whose body is the entry as canonical JSON: keys sorted (except in presets, where the order is
//! part of what a model reads), numbers as they were written, references to secrets replaced by `sealed`. So a set difference over bodies
//! is the difference between the file and the replicated state.

use std::collections::BTreeMap;
use std::path::Path;

use bytes::Bytes;
use secrecy::SecretString;
use serde_json::Value as Json;
use tidegate_proto::{Kind, header_secret};
use tidegate_runtime::text_file;
use tidegate_spec::catalog::{Supplied, endpoint_name};
use tidegate_spec::document::json::{as_written, canonical, sorted};
use tidegate_spec::document::{self, Node, Problem, SPELLINGS, read_file};
use tidegate_spec::resource::provider::credential::{default_name, well_known};
use tidegate_spec::resource::section_of;
use tidegate_spec::value::SecretRef;
use tidegate_spec::{Check, Environment, File, Report, Scope, Secrets};
use tidegate_wire_core::{AuthScheme, ProviderCatalog};

/// What a file declares.
#[derive(Debug, Default)]
pub struct ResourceFile {
    /// In the order of kinds, then of the file.
    pub resources: Vec<ResourceEntry>,
    /// Secrets that the file refers to.
    pub secrets: Vec<SecretEntry>,
    /// The day of the catalog's prices, by the slug of each provider that has endpoints from it.
    catalog_dates: BTreeMap<String, String>,
    /// The references to what the file does not declare. The control plane decides about them.
    unknown_names: Report,
}

/// One entry of a section.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceEntry {
    pub kind: Kind,
    pub name: String,
    /// Canonical JSON.
    pub body: Bytes,
    /// It comes from the shipped catalog, not from the file.
    pub shipped: bool,
}

/// A secret of a provider's credential.
#[derive(Debug)]
pub struct SecretEntry {
    pub provider: String,
    pub credential: String,
    /// The reference in the file, which says where to find it.
    pub reference: String,
    /// `None` when it is not there: fine as long as the control plane has it already.
    pub secret: Option<SecretString>,
}

/// Reads and checks a file of declarations.
pub fn load(path: &Path, environment: &Environment, check: Check) -> (Option<ResourceFile>, Report) {
    match read_file(path) {
        Ok(text) => declared(&path.display().to_string(), text, environment, check),
        Err(report) => (None, *report),
    }
}

/// Checks a text by the rules that hold for every file, and takes it apart.
pub(crate) fn declared(name: &str, text: impl Into<String>, environment: &Environment, check: Check) -> (Option<ResourceFile>, Report) {
    match document::read(name, text.into(), environment) {
        Ok(reading) => of_reading(reading, environment, check),
        Err(report) => (None, report),
    }
}

/// Whether a section of a file becomes resources.
pub(crate) fn is_declarable(section: &str) -> bool {
    let section = SPELLINGS.iter().find(|spelling| spelling.accepted == section).map_or(section, |spelling| spelling.stored);
    section == "catalog" || Kind::ALL.into_iter().any(|kind| kind != Kind::Key && section_of(kind) == section)
}

/// The same for a text that has been read.
pub(crate) fn of_reading(reading: document::Reading<File>, environment: &Environment, check: Check) -> (Option<ResourceFile>, Report) {
    let tree = reading.tree.clone();
    let supplied = Supplied::of(&reading);
    let (_, mut report) = tidegate_spec::validate(reading, environment, Secrets::Optional, Scope::Part, check);
    for entry in tree.entries() {
        if !is_declarable(&entry.key) && !matches!(&*entry.key, "catalog_file" | "keys") {
            let problem =
                Problem::at(&tree, &entry.node, format!("`{}` is not part of the agreed state and is left out", entry.key)).warning();
            report.problems.push(problem.help("it belongs into the file of each process"));
        }
        if &*entry.key == "keys" {
            let problem = Problem::at(&tree, &entry.node, "keys of a file are not part of the agreed state and are left out").warning();
            report.problems.push(problem.help("make keys of the control plane with `tidegate keys create` or `tidegate keys import`"));
        }
    }
    report.tidy();
    let problems = report.problems.extract_if(.., |problem| problem.is_unknown_name).collect();
    if report.has_errors() {
        return (None, report);
    }
    let mut declared = ResourceFile { unknown_names: Report { problems, ..Report::default() }, ..ResourceFile::default() };
    if declared.unknown_names.has_errors() {
        declared.unknown_names.sources.clone_from(&report.sources);
    }
    for kind in Kind::ALL {
        let Some(section) = tree.get(section_of(kind)) else { continue };
        match kind {
            Kind::Defaults | Kind::Routing if !section.entries().is_empty() => declared.push(kind, "mesh", canonical(section)),
            Kind::Provider => {
                for entry in section.entries() {
                    declared.provider(&entry.key, &entry.node, environment);
                }
            }
            Kind::Endpoint => section.items().iter().for_each(|item| declared.endpoint(canonical(item))),
            Kind::Preset => section.entries().iter().for_each(|entry| declared.push(kind, &entry.key, as_written(&entry.node))),
            Kind::Model
            | Kind::Class
            | Kind::Name
            | Kind::ExchangeRate
            | Kind::Experiment
            | Kind::Pool
            | Kind::Guardrail
            | Kind::Issuer
            | Kind::Organisation
            | Kind::Workspace
            | Kind::RoleBinding => {
                section.entries().iter().for_each(|entry| declared.push(kind, &entry.key, canonical(&entry.node)));
            }
            Kind::Defaults
            | Kind::Routing
            | Kind::Credential
            | Kind::Person
            | Kind::Key
            | Kind::Override
            | Kind::TopUps
            | Kind::DirectoryEntry
            | Kind::FinalRecord => {}
        }
    }
    declared.add_supplied(supplied);
    declared.resources.sort_by_key(|resource| resource.kind);
    (Some(declared), report)
}

impl ResourceFile {
    /// The places in the file of the unknown names among the `problems` that a control node found. Those are taken from the list.
    /// `text` gives the message and the help of a problem. That help wins, because the control node knows more names than the file.
    pub fn locate<P>(&self, problems: &mut Vec<P>, text: impl Fn(&P) -> (&str, &[String])) -> Report {
        let mut report = self.unknown_names.clone();
        report.problems.retain_mut(|located| {
            let Some((_, help)) = problems.iter().map(&text).find(|(message, _)| *message == located.message) else { return false };
            if !help.is_empty() {
                located.help = help.to_vec();
            }
            true
        });
        problems.retain(|problem| !report.problems.iter().any(|located| text(problem).0 == located.message));
        report
    }

    fn push(&mut self, kind: Kind, name: &str, body: Json) {
        self.resources.push(ResourceEntry { kind, name: name.to_owned(), body: body.to_string().into(), shipped: false });
    }

    fn provider(&mut self, slug: &str, node: &Node, environment: &Environment) {
        let mut body = canonical(node);
        let mut credentials = Vec::new();
        for item in node.get("credentials").map(Node::items).unwrap_or_default() {
            let reference = item.text().or_else(|| item.get("secret")?.text()).and_then(reference_of);
            let Some(reference) = reference else { continue };
            let name = item.get("name").and_then(Node::text).map_or_else(|| default_name(&reference), str::to_owned);
            let mut credential = if item.text().is_some() { serde_json::json!({}) } else { canonical(item) };
            credential["name"] = name.as_str().into();
            credential["secret"] = self.secret(slug, &name, &reference, environment).into();
            credentials.push(sorted(credential));
        }
        if credentials.is_empty()
            && let Some(credential) = self.customary(slug, node, environment)
        {
            credentials.push(credential);
        }
        if body.is_null() {
            body = Json::Object(serde_json::Map::new());
        }
        if !credentials.is_empty() {
            body["credentials"] = Json::Array(credentials);
        }
        for header in node.get("headers").map(Node::entries).unwrap_or_default() {
            let short = header.node.text().filter(|text| header_secret::is_reference(text));
            if let Some(reference) = short.or_else(|| header.node.get("secret")?.text()).and_then(reference_of) {
                let secret = self.secret(slug, &header_secret::name(&header.key), &reference, environment);
                body["headers"][&*header.key] = serde_json::json!({ "secret": secret });
            }
        }
        self.push(Kind::Provider, slug, sorted(body));
    }

    /// The credential of a shipped provider for which the file names none: it is taken from the usual environment variable.
    fn customary(&mut self, slug: &str, node: &Node, environment: &Environment) -> Option<Json> {
        let parent = node.get("inherits").and_then(Node::text).unwrap_or(slug);
        let info = ProviderCatalog::shipped().get(parent)?;
        if matches!(info.auth, AuthScheme::None)
            || node.get("identity").is_some()
            || (node.get("server").is_some() && well_known(info, environment).is_none())
        {
            return None;
        }
        let variable = well_known(info, environment).map(|(name, _)| name).or_else(|| info.key_env.first().cloned())?;
        let secret = self.secret(slug, &variable, &SecretRef::Env(variable.clone()), environment);
        Some(sorted(serde_json::json!({ "name": variable, "secret": secret })))
    }

    /// Notes a secret and returns the text that stands in its place.
    fn secret(&mut self, provider: &str, credential: &str, reference: &SecretRef, environment: &Environment) -> String {
        let text = match reference {
            SecretRef::None => return reference.to_string(),
            SecretRef::Sealed => None,
            SecretRef::Env(name) => environment.get(name).map(|text| text_file::without_mark(text).to_owned()),
            SecretRef::File(path) => text_file::read(path).ok(),
        };
        let secret = text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()).map(SecretString::from);
        self.secrets.push(SecretEntry {
            provider: provider.to_owned(),
            credential: credential.to_owned(),
            reference: reference.to_string(),
            secret,
        });
        SecretRef::Sealed.to_string()
    }

    fn endpoint(&mut self, body: Json) {
        self.push(Kind::Endpoint, &endpoint_name(&body), body);
    }

    fn add_supplied(&mut self, Supplied { entries, priced, day }: Supplied) {
        let entry = |(kind, name, spec): (Kind, String, Json)| ResourceEntry { kind, name, body: spec.to_string().into(), shipped: true };
        self.resources.extend(entries.into_iter().map(entry));
        self.catalog_dates = priced.into_iter().map(|provider| (provider, day.clone())).collect();
    }

    /// Gives each provider with endpoints from the catalog its `prices_updated`.
    pub fn date_prices(&mut self) {
        for provider in self.resources.iter_mut().filter(|resource| resource.kind == Kind::Provider) {
            let (Some(day), Ok(mut body)) = (self.catalog_dates.get(&provider.name), serde_json::from_slice::<Json>(&provider.body)) else {
                continue;
            };
            if body["prices_updated"].is_null() {
                body["prices_updated"] = day.as_str().into();
                provider.body = sorted(body).to_string().into();
            }
        }
    }
}

fn reference_of(text: &str) -> Option<SecretRef> {
    serde::Deserialize::deserialize(serde::de::value::StrDeserializer::<serde::de::value::Error>::new(text)).ok()
}

#[cfg(test)]
mod tests;

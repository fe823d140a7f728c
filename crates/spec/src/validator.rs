//! The state of one validation: the report, the names that exist, and access to secrets.
//!
//! Each type adds its rules to [`Validator`] in its own file. No rule stops at the first problem. A value that cannot be used is reported and left
//! out, and what refers to it is not reported again.

mod files;
mod secrets;

use std::collections::{HashMap, HashSet};

pub(crate) use files::Files;
pub use secrets::SECRET_PLACEHOLDER;
pub(crate) use secrets::{is_placeholder, placeholder};
use tidegate_routing::DataPolicy;

use crate::document::{Environment, Node, Place, Problem, Report, Source, read_structure, suggest};

/// How seriously missing secrets and files are taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Secrets {
    /// A missing one is an error: the edge is about to use it.
    Required,
    /// A missing one is a warning: the file is checked somewhere else than where it will run.
    Optional,
}

/// How a sealed secret of a provider's credential is opened, or why it cannot be.
pub type OpenSealed<'a> = &'a dyn Fn(&str, &str) -> Result<secrecy::SecretString, String>;

/// Where sealed secrets are.
#[derive(Clone, Copy)]
pub(crate) enum Sealed<'a> {
    /// There are none: the configuration is a file of its own, not the control plane.
    Nowhere,
    /// In the control plane, but this process does not open them.
    Unopened,
    /// In the control plane, by provider and credential.
    Open(OpenSealed<'a>),
}

pub(crate) struct Validator<'a> {
    pub(crate) environment: &'a Environment,
    pub(crate) secrets: Secrets,
    pub(crate) sealed: Sealed<'a>,
    pub(crate) files: Files<'a>,
    pub(crate) skips_undecryptable: bool,
    pub(crate) allows_any_certificate: bool,
    /// Credentials that an edge goes without.
    pub(crate) disabled: Vec<Disabled>,
    pub(crate) report: Report,
    /// The file with the values that could not be read.
    pub(crate) whole: Place<'a>,
    /// Slugs that exist but could not be used, by section.
    pub(crate) dangling: HashMap<&'static str, Vec<String>>,
    /// The file is one of several: what it lacks, such as keys, may be declared elsewhere.
    pub(crate) is_part: bool,
}

/// A replicated credential that an edge cannot use. The rest of the revision is used.
pub(crate) struct Disabled {
    pub(crate) provider: String,
    pub(crate) credential: String,
    pub(crate) reason: String,
}

/// What other parts may refer to.
#[derive(Default)]
pub(crate) struct Names {
    pub(crate) providers: HashSet<String>,
    /// Their slugs and display names, in lower case.
    pub(crate) provider_names: HashSet<String>,
    /// Slugs, aliases and names of models; the value is the slug.
    pub(crate) models: HashMap<String, String>,
    /// See [`ModelConfig::given_names`](crate::resource::ModelConfig::given_names).
    pub(crate) given: HashSet<String>,
    /// The slugs of the providers that discover models.
    pub(crate) servers: Vec<String>,
    /// The slugs that those give to models in `server.models`.
    pub(crate) discovered: Vec<String>,
    /// What endpoints inherit, by the slug of their provider.
    pub(crate) data_policies: HashMap<String, DataPolicy>,
    /// By provider, the built-in vendor that it is or inherits from.
    pub(crate) vendors: HashMap<String, &'static str>,
    pub(crate) guardrails: Vec<String>,
    pub(crate) classes: Vec<String>,
    pub(crate) webhooks: Vec<String>,
}

impl Names {
    /// Whether a model with this slug can appear by discovery.
    pub(crate) fn may_discover(&self, model: &str) -> bool {
        model.split_once('/').is_some_and(|(author, _)| self.servers.iter().any(|server| server == author))
            || self.discovered.iter().any(|slug| slug == model)
    }

    /// Whether an entry of a restriction is a slug or a pattern as it is written, whether or not it matches anything.
    pub(crate) fn is_literal(&self, entry: &str) -> bool {
        match self.models.get(entry) {
            Some(slug) => slug == entry,
            None => can_only_be_declared(entry) || (entry.contains('*') && !entry.contains(':')),
        }
    }

    /// The slug of the model that a slug or alias means. An unknown name stays as it is.
    pub(crate) fn slug<'a>(&'a self, name: &'a str) -> &'a str {
        self.models.get(name).map_or(name, String::as_str)
    }

    /// The same, but a name stays, because it may move.
    pub(crate) fn name_or_slug<'a>(&'a self, name: &'a str) -> &'a str {
        if self.given.contains(name) { name } else { self.slug(name) }
    }
}

impl<'a> Validator<'a> {
    pub(crate) fn new(environment: &'a Environment, secrets: Secrets, sealed: Sealed<'a>, report: Report, whole: Place<'a>) -> Self {
        let files = match sealed {
            Sealed::Nowhere => Files::Any,
            Sealed::Unopened | Sealed::Open(_) => Files::Unread,
        };
        Self {
            environment,
            secrets,
            sealed,
            files,
            skips_undecryptable: false,
            allows_any_certificate: false,
            disabled: Vec::new(),
            report,
            whole,
            dangling: HashMap::new(),
            is_part: false,
        }
    }

    /// Reports a slug that is no model, and that no server can discover.
    pub(crate) fn known_model(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if !names.models.contains_key(slug) && !names.may_discover(slug) {
            self.unknown_model(slug, names, place);
        }
    }

    pub(crate) fn known_model_or_class(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if !slug.strip_prefix("auto/").is_some_and(|name| names.classes.iter().any(|class| class == name)) {
            self.known_model(slug, names, place);
        }
    }

    pub(crate) fn unknown_model(&mut self, slug: &str, names: &Names, place: Place<'_>) {
        if self.is_dangling("models", slug) {
            return;
        }
        let known: Vec<&str> = names.models.keys().map(String::as_str).collect();
        let help = suggest::nearest(slug, known).map_or("declare it under `models`".to_owned(), |near| format!("did you mean `{near}`?"));
        self.unknown_name(place, format!("no model `{slug}`"), help);
        self.dangling.entry("models").or_default().push(slug.to_owned());
    }

    /// Reports a slug in a restriction that is not declared. Patterns, variants, versions and short names are resolved by the code of edges, which finds their faults.
    pub(crate) fn restricted_model(&mut self, entry: &str, names: &Names, place: Place<'_>) {
        if can_only_be_declared(entry) {
            self.known_model_or_class(entry, names, place);
        }
    }

    pub(crate) fn allowed_models(&mut self, entries: &[String], names: &Names, place: Place<'_>) {
        for (index, entry) in entries.iter().enumerate() {
            self.restricted_model(entry, names, place.item(index));
        }
    }

    pub(crate) fn known_provider(&mut self, name: &str, names: &Names, place: Place<'_>) {
        if !names.providers.contains(name) && !self.is_dangling("providers", name) {
            let near = suggest::nearest(name, names.providers.iter().map(String::as_str));
            let help = near.map_or("declare it under `providers`".to_owned(), |near| format!("did you mean `{near}`?"));
            self.unknown_name(place, format!("no provider `{name}`"), help);
        }
    }

    /// The slugs or names of models that must exist.
    pub(crate) fn model_slugs(&mut self, raw: &[String], names: &Names, place: Place<'_>) -> Vec<String> {
        raw.iter().enumerate().for_each(|(index, slug)| self.known_model(slug, names, place.item(index)));
        raw.iter().map(|slug| names.name_or_slug(slug).to_owned()).collect()
    }

    pub(crate) fn slug_of(&mut self, name: &str, what: &str, section: Place<'_>) {
        if !is_slug(name) {
            self.error_of_key(section, name, format!("`{name}` cannot be the name of {what}"), SLUG_HELP);
        }
    }

    /// Reports a name that is not among the `known` ones, unless its entry in `section` has an error of its own.
    pub(crate) fn reference(&mut self, name: &str, known: &[String], what: &str, section: &'static str, place: Place<'_>) {
        let is_reported = self.report.has_errors() && self.is_dangling(section, name);
        if !known.iter().any(|known| known == name) && !is_reported {
            let near = suggest::nearest(name, known.iter().map(String::as_str));
            let help = near.map_or(format!("declare it under `{section}`"), |near| format!("did you mean `{near}`?"));
            self.unknown_name(place, format!("no {what} `{name}`"), help);
        }
    }

    /// Reports an address that is not a name or a number with a port.
    pub(crate) fn host_and_port(&mut self, address: &str, place: Place<'_>, example: &'static str) {
        let good = address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        if !good || address.contains(['/', ' ']) {
            self.error(place, format!("`{address}` is not a host and a port"), example);
        }
    }

    /// The entry stands in the file but could not be used, which has been reported.
    pub(crate) fn is_dangling(&self, section: &'static str, slug: &str) -> bool {
        self.whole.has(section) && self.whole.get(section).has(slug)
            || self.dangling.get(section).is_some_and(|slugs| slugs.iter().any(|known| known == slug))
    }

    pub(crate) fn error(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        self.report.problems.push(place.problem(message).help(help));
    }

    /// Reports a reference to something that the file does not declare.
    pub(crate) fn unknown_name(&mut self, place: Place<'_>, message: String, help: String) {
        self.report.problems.push(Problem { is_unknown_name: true, ..place.problem(message).help(help) });
    }

    /// Reports a problem at the name of an entry, not at its value.
    pub(crate) fn error_of_key(&mut self, section: Place<'_>, key: &str, message: impl Into<String>, help: impl Into<String>) {
        let mut problem = section.get(key).problem(message).help(help);
        if let Some(span) = section.key_span(key) {
            problem.span = span;
        }
        self.report.problems.push(problem);
    }

    pub(crate) fn warning(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        self.report.problems.push(place.problem(message).help(help).warning());
    }

    /// Reports a restriction that restricts nothing.
    pub(crate) fn fault(&mut self, place: Place<'_>, message: impl Into<String>, help: impl Into<String>) {
        self.report.problems.push(place.problem(message).help(help).fault());
    }
}

/// Reads the body of one resource and validates it without the others. `None` if it cannot be read.
pub(crate) fn validate_body<R, T>(body: &[u8], validate: impl for<'a> FnOnce(&mut Validator<'a>, &R, Place<'a>) -> T) -> Option<T>
where
    R: serde::de::DeserializeOwned,
{
    let text = str::from_utf8(body).ok()?;
    let mut report = Report::default();
    report.sources.push(Source { name: "resource".to_owned(), text: text.to_owned() });
    let mut tree = Node::read(text, 0, &mut report.problems)?;
    let raw: R = read_structure(&mut tree, &mut None, &mut report)?;
    let environment = Environment::default();
    let mut validator = Validator::new(&environment, Secrets::Optional, Sealed::Unopened, report, Place::of(&tree));
    Some(validate(&mut validator, &raw, Place::of(&tree)))
}

/// Whether a name in a restriction must be a declared slug, alias or class: it has an author, and is no pattern, variant or version.
fn can_only_be_declared(name: &str) -> bool {
    let may_be_version = name.contains("-20") || name.ends_with("-latest");
    name.contains('/') && !name.contains(['*', ':']) && !may_be_version
}

/// Lower-case letters, digits and `-._`, as in provider and preset slugs.
pub(crate) fn is_slug(slug: &str) -> bool {
    !slug.is_empty()
        && slug.len() <= 64
        && slug.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || matches!(byte, b'-' | b'.' | b'_'))
}

/// Whether a text is `author/name`, without characters that have a meaning of their own in the API. `:free` and the like are part of a slug.
pub(crate) fn is_model_slug(slug: &str) -> bool {
    let Some((author, name)) = slug.split_once('/') else { return false };
    let plain = |part: &str| !part.is_empty() && !part.contains(['@', ' ', '"', '\n']);
    plain(author) && plain(name) && !author.contains(':')
}

pub(crate) const SLUG_HELP: &str = "use lower-case letters, digits, `-`, `.` and `_`, at most 64 of them";
pub(crate) const SAME_SECRET_HELP: &str = "set `storage.secret: env:NAME` to the same random text on all edges";

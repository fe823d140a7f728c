//! A vendor's names for the versions of a model: dated snapshots, moving names and new models.

use std::cmp::Reverse;

use tidegate_routing::ModelIndex;
use tidegate_spec::catalog::{author_of, is_repriced, moving_name};

use super::{KnownNames, bare, split_date};

/// An endpoint that may serve such a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Host {
    pub(super) model: ModelIndex,
    pub(super) upstream_model: Box<str>,
    pub(super) context_length: u32,
    /// Its provider is the model's author, and takes the author's own names.
    pub(super) is_author: bool,
    /// Its provider has the shipped catalog's models.
    pub(super) uses_catalog: bool,
    /// Its model is for conversations, and not retired.
    pub(super) converses: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NameKind {
    /// `claude-haiku-4-5-20251001`. Each version of Claude has one snapshot, so any endpoint serves it.
    OnlySnapshot,
    /// `gpt-4o-2024-08-06`.
    Snapshot,
    /// `mistral-small-latest`, which stands for the model.
    Moving,
    /// A moving name whose model is unknown. The model is only the most similar one.
    Unpriced,
    /// A later version that the catalog lacks. The model is its relative, whose traits and prices are a guess for it.
    NewModel,
}

impl NameKind {
    /// Whether the model is only similar to the one that the name means.
    pub(crate) fn is_guess(self) -> bool {
        matches!(self, Self::Unpriced | Self::NewModel)
    }
}

impl KnownNames {
    /// The model of which `written` names a version, the name without its author, and what kind of name it is.
    pub(crate) fn version<'a>(&self, written: &'a str) -> Option<(ModelIndex, &'a str, NameKind)> {
        let (author, name) = written.split_once('/').map_or((None, written), |(author, name)| (Some(author), name));
        if name.len() > MAX_NAME || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) || is_repriced(name) {
            return None;
        }
        let known = match split_date(name) {
            Some((stem, date)) => {
                self.bare_model(stem).zip(Some(if date.contains('-') { NameKind::Snapshot } else { NameKind::OnlySnapshot }))
            }
            None => self.moving(name),
        };
        let (model, kind) = known.or_else(|| Some((self.relative_of(name).filter(|_| !self.has_bare(name))?, NameKind::NewModel)))?;
        let slug = self.slug(model);
        let is_served = kind == NameKind::OnlySnapshot
            || self.hosts_of(model).any(|host| serves_version(slug, name, kind, &host.upstream_model, host.is_author));
        let has_author = author.is_none_or(|author| slug.split('/').next() == Some(author));
        (has_author && is_served).then_some((model, name, kind))
    }

    fn moving(&self, name: &str) -> Option<(ModelIndex, NameKind)> {
        let stem = name.strip_suffix("-latest")?;
        if let Some(model) = moving_name(name).and_then(|slug| self.exact.get(slug).copied()).or_else(|| self.bare_model(stem)) {
            return Some((model, NameKind::Moving));
        }
        let author = author_of(stem)?;
        let mut candidates = Vec::new();
        for host in self.hosts.iter().filter(|host| host.is_author && host.converses) {
            let slug = self.slug(host.model);
            if slug.split('/').next() != Some(author) {
                continue;
            }
            let name = bare(slug);
            let shared_words = stem.split('-').filter(|own| name.split('-').any(|word| word == *own)).count();
            let is_other = |word: &&str| word.contains(char::is_alphabetic) && stem.split('-').all(|own| own != *word);
            let other_words = if shared_words == 0 { 0 } else { name.split('-').filter(is_other).count() };
            candidates.push(((shared_words, Reverse(other_words), host.context_length), host.model));
        }
        // Of equally similar models, the one with the longest context rejects the fewest requests.
        candidates.into_iter().max_by_key(|(rank, _)| *rank).map(|(_, model)| (model, NameKind::Unpriced))
    }

    fn hosts_of(&self, model: ModelIndex) -> impl Iterator<Item = &Host> {
        let first = self.hosts.partition_point(|host| host.model.get() < model.get());
        self.hosts[first..].iter().take_while(move |host| host.model == model)
    }
}

/// Whether an endpoint that calls the model `upstream_model` may serve its version `name`.
pub(crate) fn serves_version(slug: &str, name: &str, kind: NameKind, upstream_model: &str, is_author: bool) -> bool {
    kind == NameKind::OnlySnapshot
        || bare(upstream_model) == bare(name)
        || (is_author && name_at_author(slug, name, kind, upstream_model).is_some())
}

/// What the model's author gets for its version `name`, at an endpoint that calls the model `upstream_model`.
pub(crate) fn name_at_author(slug: &str, name: &str, kind: NameKind, upstream_model: &str) -> Option<String> {
    if kind == NameKind::NewModel {
        return Some(name.replace('.', if slug.starts_with("anthropic/") { "-" } else { "." }));
    }
    let Some((stem, date)) = split_date(name) else { return Some(name.to_owned()) };
    // The operator may have put another model behind this one's name.
    let own_stem = split_date(upstream_model).map_or(upstream_model, |(stem, _)| stem);
    (bare(own_stem) == bare(stem)).then(|| format!("{own_stem}-{date}"))
}

/// Whether a provider's name for a model is that of one version.
pub(super) fn is_version(upstream_model: &str) -> bool {
    let name = bare(upstream_model);
    split_date(&name).is_some() || name.ends_with("-latest")
}

const MAX_NAME: usize = 128;

//! The names by which clients may ask for a model besides its slug and aliases: without its author, as a dated snapshot, or as a moving name.

use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_routing::ModelIndex;
use tidegate_spec::catalog::{author_of, is_repriced, moving_name};
use tidegate_wire::Task;

use super::{RoutingState, Target};
use crate::active_config::known_names::{bare, split_date};

/// A vendor's name for one version of a model. The model's lists, limits and prices apply, and the vendor gets the name.
#[derive(Debug, Clone)]
pub(crate) struct VendorName {
    /// The slug of the model.
    pub(crate) model: Box<str>,
    /// Without an author.
    pub(crate) name: Box<str>,
    pub(crate) kind: NameKind,
    /// `Some` if the request names the model itself as the fallback of a new one.
    pub(crate) has_fallen_back: Option<Arc<AtomicBool>>,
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

impl VendorName {
    /// Whether the request means this name when it goes to `target`.
    pub(crate) fn applies_to(&self, target: &Target) -> bool {
        *self.model == *target.model && !self.has_fallen_back.as_ref().is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    pub(crate) fn is_new_model(&self) -> bool {
        self.kind == NameKind::NewModel
    }

    /// Whether the model's prices are only a guess for it.
    pub(crate) fn is_unpriced(&self) -> bool {
        matches!(self.kind, NameKind::Unpriced | NameKind::NewModel)
    }

    /// The name for `target`; `None` if it is no endpoint of the model's author for this name.
    pub(crate) fn at(&self, target: &Target) -> Option<String> {
        if *target.model != *self.model || !is_at_author(target) {
            return None;
        }
        if self.is_new_model() {
            return Some(self.name.replace('.', if self.model.starts_with("anthropic/") { "-" } else { "." }));
        }
        let Some((stem, date)) = split_date(&self.name) else { return Some(self.name.to_string()) };
        // The operator may have put another model behind this one's name.
        let own_stem = split_date(&target.upstream_model).map_or(&*target.upstream_model, |(stem, _)| stem);
        (bare(own_stem) == bare(stem)).then(|| format!("{own_stem}-{date}"))
    }

    /// Whether `target`, an endpoint of the model, may serve the name.
    pub(crate) fn is_served_by(&self, target: &Target) -> bool {
        self.kind == NameKind::OnlySnapshot || bare(&target.upstream_model) == bare(&self.name) || self.at(target).is_some()
    }
}

impl RoutingState {
    /// The model that a client names: by slug or alias, or as its author's own SDKs do, without the author.
    pub(crate) fn named(&self, name: &str) -> Option<ModelIndex> {
        self.owners.known.model(name)
    }

    /// Like [`RoutingState::resolve`], without the guess for a new model.
    pub(crate) fn listed(&self, name: &str) -> Option<ModelIndex> {
        let resolved = || self.resolve(name).filter(|(_, version)| !version.as_ref().is_some_and(VendorName::is_new_model));
        self.named(name).or_else(|| Some(resolved()?.0))
    }

    fn exactly_named(&self, name: &str) -> Option<ModelIndex> {
        self.snapshot.model(name).or_else(|| self.owners.known.bare_model(name))
    }

    /// Like [`RoutingState::named`], for a request that can pass a vendor's own name on.
    #[inline]
    pub(crate) fn resolve(&self, name: &str) -> Option<(ModelIndex, Option<VendorName>)> {
        self.exactly_named(name).map(|model| (model, None)).or_else(|| self.resolve_version(name))
    }

    fn resolve_version(&self, written: &str) -> Option<(ModelIndex, Option<VendorName>)> {
        let (author, name) = written.split_once('/').map_or((None, written), |(author, name)| (Some(author), name));
        if name.len() > MAX_NAME || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) || is_repriced(name) {
            return None;
        }
        let known = match split_date(name) {
            Some((stem, date)) => {
                self.owners.known.bare_model(stem).zip(Some(if date.contains('-') { NameKind::Snapshot } else { NameKind::OnlySnapshot }))
            }
            None => self.moving(name),
        };
        let is_taken = || self.owners.known.has_bare(name);
        let (model, kind) = known.or_else(|| Some((self.relative_of(name).filter(|_| !is_taken())?, NameKind::NewModel)))?;
        let slug = &self.model(model).slug;
        let version = VendorName { model: (**slug).into(), name: name.into(), kind, has_fallen_back: None };
        let is_served = self.snapshot.endpoints_of(model).iter().any(|endpoint| version.is_served_by(self.target(*endpoint)));
        let has_author = author.is_none_or(|author| slug.split('/').next() == Some(author));
        (has_author && (is_served || kind == NameKind::OnlySnapshot)).then_some((model, Some(version)))
    }

    fn moving(&self, name: &str) -> Option<(ModelIndex, NameKind)> {
        let stem = name.strip_suffix("-latest")?;
        if let Some(model) = moving_name(name).and_then(|slug| self.snapshot.model(slug)).or_else(|| self.owners.known.bare_model(stem)) {
            return Some((model, NameKind::Moving));
        }
        let author = author_of(stem)?;
        let mut candidates = Vec::new();
        for (model, facts) in (0..).map(ModelIndex::new).zip(self.models()) {
            if facts.slug.split('/').next() != Some(author) || !facts.serves(Task::Converse) {
                continue;
            }
            let name = bare(&facts.slug);
            let shared_words = stem.split('-').filter(|own| name.split('-').any(|word| word == *own)).count();
            let is_other = |word: &&str| word.contains(char::is_alphabetic) && stem.split('-').all(|own| own != *word);
            let other_words = if shared_words == 0 { 0 } else { name.split('-').filter(is_other).count() };
            let at_author = self.snapshot.endpoints_of(model).iter().filter(|endpoint| is_at_author(self.target(**endpoint)));
            candidates
                .extend(at_author.map(|endpoint| ((shared_words, Reverse(other_words), self.endpoint(*endpoint).context_length), model)));
        }
        // Of equally similar models, the one with the longest context rejects the fewest requests.
        candidates.into_iter().max_by_key(|(rank, _)| *rank).map(|(_, model)| (model, NameKind::Unpriced))
    }
}

pub(super) fn is_at_author(target: &Target) -> bool {
    target.provider.info.has_own_name_for(&target.model)
}

const MAX_NAME: usize = 128;

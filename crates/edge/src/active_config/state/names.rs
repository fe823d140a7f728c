//! The names by which clients may ask for a model besides its slug and aliases: without its author, as a dated snapshot, or as a moving name.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tidegate_routing::ModelIndex;

use super::{RoutingState, Target};
use crate::active_config::known_names::{NameKind, name_at_author, serves_version, slug_beside};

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
        self.kind.is_guess()
    }

    /// The name for `target`; `None` if it is no endpoint of the model's author for this name.
    pub(crate) fn at(&self, target: &Target) -> Option<String> {
        if *target.model != *self.model || !is_at_author(target) {
            return None;
        }
        name_at_author(&self.model, &self.name, self.kind, &target.upstream_model)
    }

    /// Whether `target`, an endpoint of the model, may serve the name.
    pub(crate) fn is_served_by(&self, target: &Target) -> bool {
        serves_version(&self.model, &self.name, self.kind, &target.upstream_model, *target.model == *self.model && is_at_author(target))
    }

    /// The slug that the catalog would give a new model.
    pub(crate) fn new_slug(&self) -> Option<String> {
        self.is_new_model().then(|| slug_beside(&self.model, &self.name))?
    }
}

impl RoutingState {
    /// The model that a client names: by slug or alias, or as its author's own SDKs do, without the author.
    pub(crate) fn named(&self, name: &str) -> Option<ModelIndex> {
        self.owners.known.model(name)
    }

    /// `written`, if it is a name that the operator has given to a model.
    #[inline]
    pub(crate) fn given_name(&self, written: &str) -> Option<Arc<str>> {
        self.owners.known.given(written).cloned()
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
        let (model, name, kind) = self.owners.known.version(written)?;
        Some((model, Some(VendorName { model: (*self.model(model).slug).into(), name: name.into(), kind, has_fallen_back: None })))
    }
}

fn is_at_author(target: &Target) -> bool {
    target.provider.info.has_own_name_for(&target.model)
}

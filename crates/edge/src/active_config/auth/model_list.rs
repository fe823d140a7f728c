//! Matches models against `allowed_models`.

use std::sync::Arc;

use tidegate_pattern::matches_pattern;
use tidegate_routing::{ModelIndex, Snapshot};

/// Slugs, aliases, classes (`auto/NAME`) and patterns with `*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ModelList(Arc<[String]>);

impl ModelList {
    pub(crate) fn new(entries: &[String]) -> Self {
        Self(entries.into())
    }

    /// Its entries, with a slug for each name of a model.
    pub(crate) fn entries(&self) -> &[String] {
        &self.0
    }

    /// Patterns match slugs only: an alias may look like the name of another author's model.
    pub(crate) fn contains(&self, snapshot: &Snapshot, model: ModelIndex) -> bool {
        let slug = snapshot.models()[model.get()].slug();
        self.0.iter().any(|entry| if entry.contains('*') { matches_pattern(entry, slug) } else { snapshot.model(entry) == Some(model) })
    }

    /// `class` is `auto/NAME`. A pattern such as `*-mini` is meant for models, so only one that begins with `auto/` matches a class.
    pub(crate) fn contains_class(&self, class: &str) -> bool {
        self.0.iter().any(|entry| entry.starts_with("auto/") && matches_pattern(entry, class))
    }
}

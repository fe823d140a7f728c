//! Matches models against `allowed_models`.

use std::sync::Arc;

use tidegate_pattern::matches_pattern;
use tidegate_routing::{ModelIndex, Snapshot};

/// Slugs, names, classes (`auto/NAME`) and patterns with `*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ModelList(Arc<[String]>);

impl ModelList {
    pub(crate) fn new(entries: &[String]) -> Self {
        Self(entries.into())
    }

    /// Its entries, with a slug for each other spelling of a model.
    pub(crate) fn entries(&self) -> &[String] {
        &self.0
    }

    /// Whether it has the model, or the `name` under which that is asked for. Patterns match slugs only: a name may look like the slug of
    /// another author's model.
    pub(crate) fn contains(&self, snapshot: &Snapshot, model: ModelIndex, name: &str) -> bool {
        let slug = snapshot.models()[model.get()].slug();
        self.0.iter().any(|entry| {
            if entry.contains('*') { matches_pattern(entry, slug) } else { entry == slug || (entry == name && !name.is_empty()) }
        })
    }

    /// `class` is `auto/NAME`. A pattern such as `*-mini` is meant for models, so only one that begins with `auto/` matches a class.
    pub(crate) fn contains_class(&self, class: &str) -> bool {
        self.0.iter().any(|entry| entry.starts_with("auto/") && matches_pattern(entry, class))
    }
}

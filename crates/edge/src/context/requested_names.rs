//! The names under which a request has asked for its models. Limits count it under these, and its record has them.

use std::sync::Arc;

use tidegate_routing::ModelIndex;

/// Empty for a request that names its models directly.
#[derive(Debug, Clone, Default)]
pub(crate) struct RequestedNames(Vec<(ModelIndex, Arc<str>)>);

impl RequestedNames {
    /// Empty if the request has asked for the model itself.
    #[inline]
    pub(crate) fn of(&self, model: ModelIndex) -> &str {
        self.get(model).map_or("", |name| name)
    }

    #[inline]
    pub(crate) fn get(&self, model: ModelIndex) -> Option<&Arc<str>> {
        self.0.iter().find(|(named, _)| *named == model).map(|(_, name)| name)
    }

    #[inline]
    pub(crate) fn set(&mut self, model: ModelIndex, name: Option<Arc<str>>) {
        self.0.retain(|(named, _)| *named != model);
        self.0.extend(name.map(|name| (model, name)));
    }

    /// The gateway has chosen `model` to stand in for `asked`, so it serves under the same name.
    pub(crate) fn pass_on(&mut self, asked: ModelIndex, model: ModelIndex) {
        if let Some(name) = self.get(asked).cloned() {
            self.set(model, Some(name));
        }
    }
}

//! Which API keys a management key may manage.

use std::collections::HashMap;

use tidegate_proto::v1::{Key, KeyRole};

use crate::log::state::organisation_of;

/// Which keys a management key reaches.
pub(super) struct Reach {
    pub(super) organisation: String,
    pub(super) workspace: String,
    /// Organisations of the workspaces.
    pub(super) owners: HashMap<String, String>,
}

impl Reach {
    pub(super) fn covers(&self, key: &Key) -> bool {
        let all = |wanted: &str| wanted.is_empty();
        key.role() == KeyRole::Inference
            && (all(&self.organisation) || organisation_of(&self.owners, key) == self.organisation)
            && (all(&self.workspace) || key.workspace == self.workspace)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_management_key_reaches_inference_keys_of_its_owner() {
        let owners: HashMap<_, _> = [("search".to_owned(), "acme".to_owned())].into();
        let key =
            |organisation: &str, workspace: &str| Key { organisation: organisation.into(), workspace: workspace.into(), ..Key::default() };
        let reach = |organisation: &str, workspace: &str| Reach {
            organisation: organisation.into(),
            workspace: workspace.into(),
            owners: owners.clone(),
        };
        for (covers, reach, key) in [
            (true, reach("", ""), key("other", "")),
            (true, reach("acme", ""), key("acme", "")),
            (true, reach("acme", ""), key("", "search")),
            (false, reach("acme", ""), key("other", "")),
            (false, reach("acme", ""), key("", "")),
            (true, reach("acme", "search"), key("acme", "search")),
            (false, reach("acme", "search"), key("acme", "")),
        ] {
            assert_eq!(reach.covers(&key), covers, "{key:?}");
            assert!(!reach.covers(&Key { role: KeyRole::Management.into(), ..key }), "never one of its kind");
        }
    }
}

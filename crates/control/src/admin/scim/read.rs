//! Shows the stored users and groups as SCIM resources.

use std::sync::Arc;

use serde_json::{Value, json};
use tidegate_ledger::UnixMillis;
use tidegate_scim::{Attributes, Error, Filter, Query, ResourceType, Selection, list_response};

use crate::log::state::{Directory, State, attributes_of};

/// One directory at one moment.
pub(super) struct Reader {
    pub(super) state: Arc<State>,
    pub(super) directory: Directory,
    pub(super) base_url: String,
}

impl Reader {
    pub(super) fn resource(&self, resource_type: ResourceType, id: &str, query: &Query) -> Option<Value> {
        self.render(resource_type, id, &query.selection(resource_type))
    }

    /// With several types, a filter that fits only some of them matches nothing of the others.
    pub(super) fn list(&self, resource_types: &[ResourceType], query: &Query) -> Result<Value, Error> {
        let mut filters = Vec::new();
        let mut errors = Vec::new();
        for &resource_type in resource_types {
            match query.filter.as_deref().map(|text| Filter::parse(resource_type, text)).transpose() {
                Ok(filter) => filters.push((resource_type, filter)),
                Err(error) => errors.push(error),
            }
        }
        if filters.is_empty() && !errors.is_empty() {
            return Err(errors.remove(0));
        }

        let mut found = Vec::new();
        for (resource_type, filter) in &filters {
            for id in self.directory.candidates(*resource_type, filter.as_ref().and_then(Filter::lookup)) {
                if filter.as_ref().is_none_or(|filter| self.matches(*resource_type, id, filter)) {
                    found.push((*resource_type, id));
                }
            }
        }

        let mut page = Vec::new();
        let mut memberships = 0;
        for &(resource_type, id) in found.iter().skip(query.start_index - 1).take(query.count) {
            let Some(resource) = self.resource(resource_type, id, query) else { continue };
            memberships += ["members", "groups"].iter().filter_map(|name| resource[name].as_array()).map(Vec::len).sum::<usize>();
            page.push(resource);
            if memberships >= PAGE_MEMBERSHIPS {
                break;
            }
        }
        Ok(list_response(found.len(), query.start_index, page))
    }

    pub(super) fn is_large_group(&self, id: &str) -> bool {
        self.directory.members(id).nth(SMALL_GROUP).is_some()
    }

    pub(super) fn location(&self, resource_type: ResourceType, id: &str) -> String {
        format!("{}/{}/{id}", self.base_url, resource_type.endpoint())
    }

    fn matches(&self, resource_type: ResourceType, id: &str, filter: &Filter) -> bool {
        self.attributes(resource_type, id)
            .is_some_and(|attributes| filter.matches(&attributes, &|user| self.directory.has_member(id, user)))
    }

    fn render(&self, resource_type: ResourceType, id: &str, selection: &Selection) -> Option<Value> {
        let mut attributes = self.attributes(resource_type, id)?;
        if selection.has_members() {
            let members = self.directory.members(id).map(|user| json!({ "value": user, "$ref": self.location(ResourceType::User, user) }));
            attributes.insert("members".to_owned(), members.collect());
        }
        Some(selection.render(attributes))
    }

    /// All but the members of a group.
    fn attributes(&self, resource_type: ResourceType, id: &str) -> Option<Attributes> {
        let (mut attributes, created_ms, modified_ms) = match resource_type {
            ResourceType::User => {
                let user = self.directory.user(id)?;
                let mut attributes = attributes_of(&user.attributes);
                if !user.hides_active {
                    attributes.insert("active".to_owned(), self.state.is_active_in_directory(user).into());
                }
                let groups = user.groups.iter().filter_map(|group| self.directory.group(group));
                let groups = groups.map(|group| json!({ "value": group.id, "display": group.names.first() }));
                attributes.insert("groups".to_owned(), groups.collect());
                (attributes, user.created_ms, user.modified_ms)
            }
            ResourceType::Group => {
                let group = self.directory.group(id)?;
                (attributes_of(&group.attributes), group.created_ms, group.modified_ms)
            }
        };
        let meta = json!({
            "resourceType": resource_type.name(),
            "created": UnixMillis(created_ms).to_string(),
            "lastModified": UnixMillis(modified_ms).to_string(),
            "location": self.location(resource_type, id),
        });
        attributes.insert("id".to_owned(), id.into());
        attributes.insert("meta".to_owned(), meta);
        Some(attributes)
    }
}

/// A page ends with the resource that brings its members and groups to this number.
const PAGE_MEMBERSHIPS: usize = 50_000;
/// Most members of a group that the response to a PATCH shows.
const SMALL_GROUP: usize = 100;

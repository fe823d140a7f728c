//! The resources that a configuration has without spelling them out. `tidegate apply` and the admin API both take them from here.

use std::collections::{BTreeSet, HashSet};

use serde_json::{Value, json};
use tidegate_proto::Kind;

use super::{Selection, model_of, read_changes};
use crate::document::json::{canonical, sorted};
use crate::document::{self, Environment, Node, Reading};
use crate::file::File;
use crate::resource::section_of;

/// The catalog's models and endpoints for the providers of a configuration, and the endpoints of its MCP servers.
#[derive(Debug, Default)]
pub struct Supplied {
    /// Kind, name and canonical JSON. None has the name of an entry of the configuration.
    pub entries: Vec<(Kind, String, Value)>,
    /// The providers that get endpoints from the catalog.
    pub priced: BTreeSet<String>,
    /// The day of their prices.
    pub day: String,
}

impl Supplied {
    /// For a file. Validation reports a `catalog_file` that cannot be read.
    pub fn of(Reading { file, tree, .. }: &Reading<File>) -> Self {
        let mut supplied = Supplied::default();
        supplied.add_service_endpoints(tree);
        if file.catalog.is_some() {
            let changes = file.catalog_file.as_deref().and_then(|path| read_changes(path).ok()?);
            let providers: Vec<&str> = file.providers.0.iter().map(|(slug, _)| slug.as_str()).collect();
            let own = tree.get("endpoints").map(Node::items).unwrap_or_default();
            supplied.add_selection(Selection::of(file, own, &providers, changes.as_ref(), false), tree);
        }
        supplied
    }

    /// For a file with `catalog: shipped` and these providers, models and endpoints. Other kinds make no difference.
    pub fn of_resources<'r>(resources: impl IntoIterator<Item = (Kind, &'r str, Value)>) -> Self {
        let mut file = json!({ "catalog": "shipped" });
        let mut endpoints = Vec::new();
        for (kind, name, spec) in resources {
            if kind == Kind::Endpoint {
                endpoints.push(spec);
            } else if matches!(kind, Kind::Provider | Kind::Model) {
                file[section_of(kind)][name] = spec;
            }
        }
        file[section_of(Kind::Endpoint)] = endpoints.into();
        document::read("resources", file.to_string(), &Environment::default()).map(|reading| Self::of(&reading)).unwrap_or_default()
    }

    /// Control nodes keep the health of stored endpoints only, so each MCP server and pass-through provider gets the one that validation would give it.
    fn add_service_endpoints(&mut self, tree: &Node) {
        let is = |node: &Node, key: &str, text: &str| node.get(key).and_then(Node::text) == Some(text);
        let own = tree.get("endpoints").map(Node::items).unwrap_or_default();
        let providers = tree.get("providers").map(Node::entries).unwrap_or_default();
        for entry in providers {
            let name = &*entry.key;
            let Some(author) = ["mcp", "pass-through"].into_iter().find(|service| is(&entry.node, "service", service)) else { continue };
            if !own.iter().any(|endpoint| is(endpoint, "provider", name)) {
                let prices = json!({ "completion": 0, "prompt": 0 });
                self.add_endpoint(json!({ "context_length": 1, "model": format!("{author}/{name}"), "prices": prices, "provider": name }));
            }
        }
    }

    fn add_selection(&mut self, Selection { models, mut endpoints, updated, .. }: Selection, tree: &Node) {
        let own = tree.get("endpoints").map(Node::items).unwrap_or_default();
        let own: HashSet<String> = own.iter().map(|endpoint| endpoint_name(&canonical(endpoint))).collect();
        let served: HashSet<&str> = endpoints.iter().map(model_of).collect();
        let is_wanted = |slug: &str| served.contains(slug) && tree.get("models").and_then(|own| own.get(slug)).is_none();
        self.entries.extend(models.into_iter().filter(|(slug, _)| is_wanted(slug)).map(|(slug, model)| (Kind::Model, slug, sorted(model))));
        endpoints.retain(|endpoint| !own.contains(&endpoint_name(endpoint)));
        self.priced = endpoints.iter().filter_map(|endpoint| endpoint["provider"].as_str().map(str::to_owned)).collect();
        self.day = updated;
        endpoints.into_iter().for_each(|endpoint| self.add_endpoint(endpoint));
    }

    fn add_endpoint(&mut self, spec: Value) {
        self.entries.push((Kind::Endpoint, endpoint_name(&spec), sorted(spec)));
    }
}

/// The name under which an endpoint is stored.
pub fn endpoint_name(spec: &Value) -> String {
    // A plain scalar such as `7` is a number here, and a name in the file.
    let text = |key: &str| {
        spec.get(key).filter(|value| !value.is_null()).map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    };
    text("name").unwrap_or_else(|| {
        format!("{}@{}", text("model").unwrap_or_default(), text("tag").or_else(|| text("provider")).unwrap_or_default())
    })
}

//! The OpenAPI document of the client API. Its paths are those of the route table, whose rows each name an [`Operation`], so a route cannot be
//! missing from it.

pub(crate) mod account;
pub(crate) mod batches;
pub(crate) mod catalog;
pub(crate) mod gemini;
pub(crate) mod generation;
mod operation;
pub(crate) mod sdks;
pub(crate) mod service;

use std::sync::LazyLock;

use serde_json::{Map, Value, json};

use crate::api::handler::{Served, all_served, derived_schemas};
pub(crate) use operation::Operation;

/// [`document`] as JSON. It is made when it is first asked for: that takes milliseconds and 3 MB, and most edges are never asked.
pub(crate) fn text() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| document().to_string());
    &TEXT
}

/// The whole document, OpenAPI 3.1.
#[must_use]
pub fn document() -> Value {
    let parameters = parameters();
    let mut paths = Map::new();
    for Served { method, path, suffix, operation } in all_served() {
        let described = operation.describe(&path, suffix, &parameters);
        paths.entry(path).or_insert_with(|| json!({}))[method.as_str().to_ascii_lowercase()] = described;
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Tidegate",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "One API and one key in front of many models and providers.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "components": {
            "securitySchemes": {
                "bearer": { "type": "http", "scheme": "bearer" },
                "header": { "type": "apiKey", "in": "header", "name": "x-api-key" },
                "googlesHeader": { "type": "apiKey", "in": "header", "name": "x-goog-api-key" },
            },
            "schemas": schemas(),
        },
    })
}

/// Schemas of requests and responses. Those that no type of a handler describes are in `schemas.json`: the vendors' APIs, whose bodies are relayed
/// without being read into types, and what the control plane and the ledger write.
///
/// There, requests are described by what is checked here, no more: unknown fields go on to the provider. Responses name the members that clients can
/// rely on and allow others, because providers add their own.
fn schemas() -> Map<String, Value> {
    let mut all = written_schemas();
    all.extend(derived_schemas());
    all.sort_keys();
    all
}

fn written_schemas() -> Map<String, Value> {
    tidegate_json::from_str(include_str!("openapi/schemas.json")).expect("a part of this program, read by its tests")
}

/// What can come in paths, queries and headers, each name with one meaning.
fn parameters() -> Vec<Value> {
    tidegate_json::from_str(include_str!("openapi/parameters.json")).expect("a part of this program, read by its tests")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_route_is_described_with_all_its_parameters() {
        let document = document();
        for (method, path) in crate::routes() {
            assert!(document["paths"][&path][method.as_str().to_ascii_lowercase()]["summary"].is_string(), "{method} {path}");
        }
        for Served { method, path, operation, .. } in all_served() {
            let described = document["paths"][&path][method.as_str().to_ascii_lowercase()]["parameters"].as_array().expect("a list");
            let names: Vec<&str> = described.iter().filter_map(|parameter| parameter["name"].as_str()).collect();
            assert_eq!(names, operation.parameters_at(&path).collect::<Vec<_>>(), "{method} {path}");
        }
    }

    #[test]
    fn every_reference_resolves() {
        let document = document();
        let text = document.to_string();
        for reference in text.split("\"#/components/schemas/").skip(1) {
            let name = reference.split('"').next().expect("a closing quote");
            assert!(document["components"]["schemas"][name].is_object(), "{name}");
        }
    }

    #[test]
    fn no_schema_is_both_written_and_derived() {
        let written = written_schemas();
        let twice: Vec<_> = derived_schemas().into_iter().map(|(name, _)| name).filter(|name| written.contains_key(name)).collect();
        assert!(twice.is_empty(), "{twice:?}");
    }

    /// A validator checks `enum` and `type` apart, so both must allow `null`.
    #[test]
    fn a_nullable_enumeration_lists_null() {
        let document = document();
        let mut unvisited = vec![&document];
        while let Some(value) = unvisited.pop() {
            if let (Some(types), Some(values)) = (value["type"].as_array(), value["enum"].as_array()) {
                assert_eq!(types.contains(&json!("null")), values.contains(&Value::Null), "{value}");
            }
            unvisited.extend(value.as_array().into_iter().flatten());
            unvisited.extend(value.as_object().into_iter().flat_map(Map::values));
        }
    }

    #[test]
    fn operation_ids_are_unique() {
        let document = document();
        let mut ids = std::collections::HashSet::new();
        for path in document["paths"].as_object().expect("paths").values() {
            for operation in path.as_object().expect("operations").values() {
                assert!(ids.insert(operation["operationId"].to_string()));
            }
        }
    }
}

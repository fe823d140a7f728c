//! The documents with which the server describes itself (RFC 7644, section 4). `base` is the URL that their paths are appended to.

use serde_json::{Value, json};

use crate::query::LARGEST_PAGE;
use crate::schema::{Attribute, DataType, ResourceType};

/// `/ServiceProviderConfig`.
pub fn service_provider_config(base: &str) -> Value {
    json!({
        "schemas": [format!("{CORE}:ServiceProviderConfig")],
        "patch": { "supported": true },
        "bulk": { "supported": false, "maxOperations": 0, "maxPayloadSize": 0 },
        "filter": { "supported": true, "maxResults": LARGEST_PAGE },
        "changePassword": { "supported": false },
        "sort": { "supported": false },
        "etag": { "supported": false },
        "authenticationSchemes": [{
            "type": "oauthbearertoken",
            "name": "Bearer token",
            "description": "The token whose digest is `scim.token_digest` of an issuer.",
        }],
        "meta": { "resourceType": "ServiceProviderConfig", "location": format!("{base}/ServiceProviderConfig") },
    })
}

/// The resources of `/ResourceTypes`.
pub fn resource_types(base: &str) -> Vec<Value> {
    let describe = |resource_type: ResourceType| {
        let name = resource_type.name();
        let mut described = json!({
            "schemas": [format!("{CORE}:ResourceType")],
            "id": name,
            "name": name,
            "endpoint": format!("/{}", resource_type.endpoint()),
            "schema": resource_type.core().urn,
            "meta": { "resourceType": "ResourceType", "location": format!("{base}/ResourceTypes/{name}") },
        });
        if let Some(extension) = resource_type.extension() {
            described["schemaExtensions"] = json!([{ "schema": extension.urn, "required": false }]);
        }
        described
    };
    ResourceType::ALL.map(describe).into()
}

/// The resources of `/Schemas`.
pub fn schemas(base: &str) -> Vec<Value> {
    let schemas = ResourceType::ALL.into_iter().flat_map(ResourceType::schemas);
    let described = schemas.map(|schema| {
        json!({
            "schemas": [format!("{CORE}:Schema")],
            "id": schema.urn,
            "name": schema.name,
            "attributes": schema.attributes.iter().map(describe_attribute).collect::<Value>(),
            "meta": { "resourceType": "Schema", "location": format!("{base}/Schemas/{}", schema.urn) },
        })
    });
    described.collect()
}

fn describe_attribute(attribute: &Attribute) -> Value {
    let mut described = json!({
        "name": attribute.name,
        "type": "string",
        "multiValued": attribute.is_multi_valued,
        "required": attribute.is_required,
        "caseExact": attribute.is_case_exact,
        "mutability": if attribute.is_read_only { "readOnly" } else { "readWrite" },
        "returned": "default",
        "uniqueness": if attribute.is_required { "server" } else { "none" },
    });
    match attribute.data_type {
        DataType::String => {}
        DataType::Boolean => described["type"] = "boolean".into(),
        DataType::Reference(target) => {
            described["type"] = "reference".into();
            described["referenceTypes"] = json!([target]);
        }
        DataType::Complex(subs) => {
            described["type"] = "complex".into();
            described["subAttributes"] = subs.iter().map(describe_attribute).collect();
        }
    }
    described
}

const CORE: &str = "urn:ietf:params:scim:schemas:core:2.0";

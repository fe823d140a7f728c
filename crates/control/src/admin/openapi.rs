//! The OpenAPI document of the admin API, generated from the route table, from the types that handlers read, and from the schemas that their answers
//! are compared with.

mod answers;
#[cfg(test)]
pub(crate) mod checked;

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};

use tidegate_admin::{Permission, Route};

use super::{cluster, credentials, declared, history, keys, overrides, request, routes};

/// Name, type and meaning. A parameter whose name ends in `!` is required.
type Parameter = (&'static str, &'static str, &'static str);

/// Parameters of the query, by operation.
const QUERIES: &[(&str, &[Parameter])] = &[
    ("listResources", &[("kind", "string", "Only these")]),
    ("listHistory", &[("kind", "string", "With `name`: of this resource"), ("name", "string", "With `kind`"), LIMIT]),
    ("listPrices", &[("endpoint", "string", "Only of this one"), LIMIT]),
    ("listAudit", &[("before", "integer", "Lines older than this index"), LIMIT]),
    ("listKeys", &[("after", "string", "Keys after this id"), ("workspace", "string", "Only of this one"), LIMIT]),
    ("revokeKey", &[WAIT]),
    ("deleteKey", &[WAIT]),
    ("disableKey", &[WAIT]),
    ("restore", &[("cluster_id!", "string", "Name of the new cluster")]),
    ("liftOverride", &[("name!", "string", "As `PUT` has answered: `provider/groq` or `provider/groq@eu`")]),
];
const LIMIT: Parameter = ("limit", "integer", "Most lines; 100 unless said otherwise");
const WAIT: Parameter = ("wait", "string", "`all`: answer once every live edge has confirmed, or after ten seconds say which have not");

/// The schema of a type, complete in itself.
pub(super) fn schema<T: JsonSchema>() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.inline_subschemas = true;
        settings.meta_schema = None;
    });
    let mut schema = settings.into_generator().into_root_schema_for::<T>();
    // The name of the Rust type does not belong in the document.
    schema.remove("title");
    schema.to_value()
}

/// The whole document, OpenAPI 3.1.
#[must_use]
pub fn document() -> Value {
    let mut schemas = answers::shapes();
    schemas.insert("Error".to_owned(), error());
    let mut paths = Map::new();
    for route in routes::api().list() {
        let path = paths.entry(route.path.replace("{*", "{")).or_insert_with(|| json!({}));
        path[route.method.as_str().to_ascii_lowercase()] = describe(route);
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Tidegate control plane",
            "version": env!("CARGO_PKG_VERSION"),
            "description": "What a mesh has agreed on, and how to change it. Any control node answers. Reads are linearizable unless \
                            `stale=true`; writes answer with their revision.",
            "license": { "name": "Apache-2.0", "identifier": "Apache-2.0" },
        },
        "servers": [{ "url": "/" }],
        "paths": paths,
        "components": {
            "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" }, "certificate": { "type": "mutualTLS" } },
            "schemas": schemas,
        },
        "security": [{ "bearer": [] }, { "certificate": [] }],
    })
}

fn describe(route: &Route) -> Value {
    let segments = route.path.split('/').filter_map(|part| Some(part.strip_prefix('{')?.trim_matches(['}', '*'])));
    let mut parameters: Vec<Value> =
        segments.map(|name| json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string" } })).collect();
    let header = |name: &str, about: &str| json!({ "name": name, "in": "header", "description": about, "schema": { "type": "string" } });
    let reads = route.method == http::Method::GET;
    if reads {
        parameters.push(header("x-min-index", "Wait up to two seconds until this node has applied this index"));
        let about = "Answer from what this node has, also without a leader";
        parameters.push(json!({ "name": "stale", "in": "query", "description": about, "schema": { "type": "boolean" } }));
    } else {
        parameters.push(header("idempotency-key", "The same key with the same body is done once and answered alike"));
        parameters.push(header("x-reason", "Why; may also stand in the body as `reason`"));
    }
    let queries = QUERIES.iter().filter(|(id, _)| *id == route.operation.id).flat_map(|(_, queries)| *queries);
    parameters.extend(queries.map(|(name, of, about)| {
        let (name, required) = (name.trim_end_matches('!'), name.ends_with('!'));
        json!({ "name": name, "in": "query", "required": required, "description": about, "schema": { "type": of } })
    }));
    let role = match route.operation.permission {
        Permission::Public | Permission::Read => "any role".to_owned(),
        Permission::Needs(role) => format!("role `{role}`"),
    };
    let failure = json!({ "description": "What is wrong, where, and what to do.",
        "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } } });
    let answer = match answers::of(route.operation.id) {
        Some(schema) => json!({ "description": "Done.", "content": { "application/json": { "schema": schema } } }),
        None => json!({ "description": "A file.", "content": { "application/octet-stream": {} } }),
    };
    let done = if route.operation.id == "createKey" { "201" } else { "200" };
    let mut described = json!({
        "operationId": route.operation.id,
        "summary": route.operation.summary,
        "description": format!("For {role}."),
        "parameters": parameters,
        "responses": { done: answer, "4XX": failure, "5XX": failure },
    });
    if route.operation.id == "restore" {
        described["requestBody"] = json!({ "required": true, "content": { "application/octet-stream": {} } });
    } else if !reads {
        described["requestBody"] = json!({ "content": { "application/json": { "schema": body_of(route.operation.id) } } });
    }
    described
}

fn body_of(operation: &str) -> Value {
    match operation {
        "initCluster" => schema::<cluster::Init>(),
        "joinCluster" => schema::<cluster::Join>(),
        "promoteMember" | "removeMember" => schema::<cluster::MemberId>(),
        "replaceMember" => schema::<cluster::Replace>(),
        "transferLeader" => schema::<cluster::Transfer>(),
        "plan" | "apply" => schema::<declared::ChangeRequest>(),
        "rollback" => schema::<history::RollbackRequest>(),
        "createKey" => schema::<keys::NewKey>(),
        "editKey" => schema::<keys::Edit>(),
        "deleteKey" | "revokeKey" => schema::<keys::Revoke>(),
        "rotateKey" => schema::<keys::Rotate>(),
        "rewrapCredentials" => schema::<credentials::Rewrap>(),
        "putCredential" => schema::<credentials::NewCredential>(),
        "putOverride" => schema::<overrides::NewOverride>(),
        _ => schema::<request::Reason>(),
    }
}

fn error() -> Value {
    json!({
        "type": "object",
        "required": ["error"],
        "properties": { "error": {
            "type": "object",
            "required": ["code", "message"],
            "properties": {
                "code": { "type": "string", "description": "For machines" },
                "message": { "type": "string", "description": "For people" },
                "revision": { "type": "integer", "description": "What was found instead of what was expected" },
                "problems": { "type": "array", "items": { "type": "object", "properties": {
                    "kind": { "type": ["string", "null"] },
                    "name": { "type": ["string", "null"] },
                    "path": { "type": "string" },
                    "message": { "type": "string" },
                    "help": { "type": "array", "items": { "type": "string" } },
                } } },
            },
        } },
    })
}

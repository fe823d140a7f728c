//! What an edge says about itself, without an API key.

use http::StatusCode;
use schemars::JsonSchema;
use serde::Serialize;

use super::json_response;
use crate::api::openapi;
use crate::net::reply::{Content, Reply};

#[derive(Serialize, JsonSchema)]
pub(super) struct Service {
    #[schemars(extend("const" = "tidegate"))]
    service: &'static str,
    /// The path of this document.
    openapi: &'static str,
}

pub(super) fn index() -> Reply {
    json_response(&Service { service: "tidegate", openapi: "/openapi.json" })
}

pub(super) fn document() -> Reply {
    Reply::json(openapi::text()).public()
}

pub(super) fn errors() -> Reply {
    Reply::whole(StatusCode::OK, Content::Markdown, include_str!("../../../../../docs/reference/errors.md")).public()
}

//! What an edge says about itself, without an API key.

use http::StatusCode;

use crate::api::openapi;
use crate::net::reply::{Content, Reply};

pub(super) fn index() -> Reply {
    Reply::json(r#"{"service":"tidegate","openapi":"/openapi.json"}"#)
}

pub(super) fn document() -> Reply {
    Reply::json(openapi::text()).public()
}

pub(super) fn errors() -> Reply {
    Reply::whole(StatusCode::OK, Content::Markdown, include_str!("../../../../../docs/reference/errors.md")).public()
}

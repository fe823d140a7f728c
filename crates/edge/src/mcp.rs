//! The MCP gateway.

use std::sync::Arc;

use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::worker::Worker;

pub(crate) async fn answer(_: &Arc<Worker>, _: &ConnectionInfo, _: Arrived, request: Request) -> Result<Reply, EdgeError> {
    Err(EdgeError::NoSuchRoute { method: request.head.method.to_string(), path: "/mcp".to_owned(), meant: None })
}

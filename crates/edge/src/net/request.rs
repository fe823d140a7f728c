//! A request as the rest of the edge reads it, whichever version of HTTP brought it.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::Incoming;
use tidegate_http::Head;

use crate::net::http1::Upload;

/// What a request needs to know about its connection.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ConnectionInfo {
    pub(crate) peer: SocketAddr,
    pub(crate) is_tls: bool,
}

/// Head and body.
pub(crate) struct Request {
    /// Boxed: a request is handed on many times.
    pub(crate) head: Box<Head>,
    pub(crate) body: RequestBody,
}

/// The body: read only when it is wanted, and then by [`crate::pipeline::intake::read_body`].
pub(crate) enum RequestBody {
    /// It came with its head, or there is none.
    Whole(Bytes),
    /// The connection has more of it.
    Coming(Arc<Upload>),
    Http2(Incoming),
}

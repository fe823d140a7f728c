//! What one attempt sends. It can be sent more than once, because a kept-alive connection may turn out to be closed.

use http::uri::{PathAndQuery, Scheme};
use http::{HeaderName, HeaderValue, Method, Request, Uri, Version};
use smallvec::SmallVec;

use super::http1::Message;
use super::origin::Origin;
use super::segments::SegmentBody;

/// A request to a provider, without its host.
pub struct Outgoing {
    pub method: Method,
    /// Path and query.
    pub uri: Uri,
    pub body: SegmentBody,
    /// Everything but `Host`; a later header of the same name is added to an earlier one.
    pub headers: Vec<(HeaderName, HeaderValue)>,
}

impl Outgoing {
    /// Head and body as HTTP/1.1 writes them.
    pub(super) fn http1(&self, origin: &Origin) -> Message {
        let copied = usize::try_from(self.body.len()).ok().filter(|length| *length <= COPIED);
        let mut head = Vec::with_capacity(HEAD_BYTES + copied.unwrap_or_default());
        head.extend_from_slice(self.method.as_str().as_bytes());
        head.push(b' ');
        let path = self.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        head.extend_from_slice(path.as_bytes());
        head.extend_from_slice(b" HTTP/1.1\r\nhost: ");
        head.extend_from_slice(origin.authority.as_bytes());
        for (name, value) in &self.headers {
            head.extend_from_slice(b"\r\n");
            head.extend_from_slice(name.as_str().as_bytes());
            head.extend_from_slice(b": ");
            head.extend_from_slice(value.as_bytes());
        }
        head.extend_from_slice(b"\r\ncontent-length: ");
        head.extend_from_slice(itoa::Buffer::new().format(self.body.len()).as_bytes());
        head.extend_from_slice(b"\r\n\r\n");
        if copied.is_none() {
            return Message::new(head, self.body.segments());
        }
        self.body.copy_to(&mut head);
        Message::new(head, SmallVec::new())
    }

    /// HTTP/2 carries scheme and authority as pseudo-headers.
    pub(super) fn http2(&self, origin: &Origin) -> Request<SegmentBody> {
        let mut request = self.request();
        let mut parts = self.uri.clone().into_parts();
        parts.scheme = Some(if origin.tls.is_some() { Scheme::HTTPS } else { Scheme::HTTP });
        parts.authority = Some(origin.uri_authority.clone());
        if let Ok(uri) = Uri::from_parts(parts) {
            *request.uri_mut() = uri;
        }
        *request.version_mut() = Version::HTTP_2;
        request
    }

    fn request(&self) -> Request<SegmentBody> {
        let mut request = Request::new(self.body.clone());
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        let headers = request.headers_mut();
        headers.reserve(self.headers.len());
        for (name, value) in &self.headers {
            headers.append(name.clone(), value.clone());
        }
        request
    }
}

/// Room for a usual head.
const HEAD_BYTES: usize = 512;
/// A body up to this size, bytes, is copied behind its head: cheaper than a write in parts.
const COPIED: usize = 4 * 1024;

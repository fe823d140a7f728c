//! A blocking wrapper of the HTTP client, for commands that call one server and exit.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail};
use bytes::Bytes;
use http::{Response, Uri};
use http_body_util::BodyExt;
use tidegate_runtime::http_client::{ClientLimits, HttpClient, HttpClientError, StreamBody, Transport};
use tidegate_runtime::tls::TrustedRoots;

/// Sends requests to paths below one URL.
pub(crate) struct BlockingClient {
    runtime: tokio::runtime::Runtime,
    client: HttpClient,
    /// Without a trailing slash.
    base_url: String,
}

impl BlockingClient {
    /// A client for an `http` or `https` URL. It trusts only the CAs in the PEM file `ca`, or the system's if there is no file.
    pub(crate) fn new(url: &str, ca: Option<&Path>, limits: ClientLimits) -> anyhow::Result<Self> {
        let uri: Uri = url.parse().with_context(|| format!("`{url}` is not a URL"))?;
        let trusted = if ca.is_some() { TrustedRoots::OnlyExtra } else { TrustedRoots::SystemAndExtra };
        let (scheme, authority, transport) = match (uri.scheme_str(), uri.authority()) {
            (Some(scheme @ "http"), Some(authority)) => (scheme, authority, Transport::Plain),
            (Some(scheme @ "https"), Some(authority)) => (scheme, authority, Transport::tls(trusted, ca).context("load the trusted CAs")?),
            _ => bail!("`{url}` is not a URL: it must begin with `http://` or `https://`"),
        };
        Self::with_transport(&format!("{scheme}://{authority}{}", uri.path()), transport, limits)
    }

    /// A client for a URL that the caller has checked.
    pub(crate) fn with_transport(base_url: &str, transport: Transport, limits: ClientLimits) -> anyhow::Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("start the async runtime")?;
        Ok(Self { runtime, client: HttpClient::new(transport, limits), base_url: base_url.trim_end_matches('/').to_owned() })
    }

    /// Sends a request and reads the whole response.
    pub(crate) fn send(&self, request: http::request::Builder, path: &str, body: Bytes) -> anyhow::Result<Response<Bytes>> {
        let request = request.uri(format!("{}{path}", self.base_url)).body(body).context("build the request")?;
        Ok(self.runtime.block_on(self.client.send(request))?)
    }

    /// Like [`Self::send`], in constant memory.
    pub(crate) fn stream(
        &self,
        request: http::request::Builder,
        path: &str,
        body: Chunks<'static>,
    ) -> anyhow::Result<Response<Chunks<'_>>> {
        let frames = futures_util::stream::iter(body.map(|chunk| chunk.map(http_body::Frame::data)));
        let request = request.uri(format!("{}{path}", self.base_url)).body(http_body_util::StreamBody::new(frames).boxed_unsync());
        let response = self.runtime.block_on(self.client.stream(request.context("build the request")?, UPLOAD_TIMEOUT))?;
        Ok(response.map(|mut body| -> Chunks<'_> { Box::new(std::iter::from_fn(move || self.runtime.block_on(next_chunk(&mut body)))) }))
    }
}

/// The content of a file or a body, which is read as it is needed.
pub(crate) type Chunks<'a> = Box<dyn Iterator<Item = io::Result<Bytes>> + Send + 'a>;

pub(crate) async fn next_chunk(body: &mut StreamBody) -> Option<io::Result<Bytes>> {
    let frame = tokio::time::timeout(IDLE_TIMEOUT, body.frame()).await.unwrap_or_else(|elapsed| Some(Err(elapsed.into())))?;
    Some(frame.map(|frame| frame.into_data().unwrap_or_default()))
}

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3_600);
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);

/// Whether [`BlockingClient::send`] failed before the server saw the request.
pub(crate) fn is_connect_error(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(HttpClientError::Connect(_)))
}

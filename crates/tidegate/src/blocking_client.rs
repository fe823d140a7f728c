//! A blocking wrapper of the HTTP client, for commands that call one server and exit.

use std::path::Path;

use anyhow::{Context, bail};
use bytes::Bytes;
use http::{Response, Uri};
use tidegate_runtime::http_client::{ClientLimits, HttpClient, HttpClientError, Transport};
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
}

/// Whether [`BlockingClient::send`] failed before the server saw the request.
pub(crate) fn is_connect_error(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(HttpClientError::Connect(_)))
}

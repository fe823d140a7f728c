//! Adapts our HTTP client to the `object_store` library.

use std::time::Duration;

use async_trait::async_trait;
use http_body_util::BodyExt;
use object_store::ClientOptions;
use object_store::client::{HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody, HttpService};
use tidegate_runtime::http_client::{ClientLimits, HttpClient, HttpClientError, Transport};

/// Sends the requests that the library has signed.
#[derive(Debug, Clone)]
pub(super) struct Connector(HttpClient);

impl Connector {
    pub(super) fn new(transport: Transport, max_response_bytes: usize) -> Self {
        Self(HttpClient::new(transport, ClientLimits { timeout: TIMEOUT, max_response_bytes }))
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<object_store::client::HttpClient> {
        Ok(object_store::client::HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connector {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        // An object is one buffer in memory, so this does not copy it.
        let body = body.collect().await?.to_bytes();
        match self.0.send(http::Request::from_parts(head, body)).await {
            Ok(response) => Ok(response.map(HttpResponseBody::from)),
            Err(error @ HttpClientError::Timeout { .. }) => Err(HttpError::new(HttpErrorKind::Timeout, error)),
            Err(error) => Err(HttpError::new(HttpErrorKind::Request, error)),
        }
    }
}

/// Allows for an object of several megabytes on a slow link.
const TIMEOUT: Duration = Duration::from_secs(120);

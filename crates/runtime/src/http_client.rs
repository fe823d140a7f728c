//! The HTTP client for everything off the request path: CLI commands, token services, the object store and demo traffic.
//!
//! It is hyper-util's client over our own connections, so the process has one TLS stack. It follows no redirects and retries nothing.
//! Each request opens its own connection, because callers send few requests with long pauses between them. Requests to model
//! providers use the edge's connection pools instead.

mod connector;
#[cfg(test)]
mod tests;

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper_util::client::legacy::Client;

use crate::BoxFuture;
use crate::Tasks;
use crate::mesh::DialError;
pub use connector::Transport;

/// A body that is not in memory as a whole.
pub type StreamBody = UnsyncBoxBody<Bytes, std::io::Error>;

/// Sends requests.
#[derive(Debug, Clone)]
pub struct HttpClient {
    client: Client<Transport, StreamBody>,
    limits: ClientLimits,
}

/// The limits of one request.
#[derive(Debug, Clone, Copy)]
pub struct ClientLimits {
    /// Time from connecting to the last byte of the response.
    pub timeout: Duration,
    /// Largest response body.
    pub max_response_bytes: usize,
}

/// Why there is no response. Each message names the server and includes the cause; none repeats a path, header or body.
#[derive(Debug, thiserror::Error)]
pub enum HttpClientError {
    /// No connection was established, so the server has not seen the request.
    #[error("{0}")]
    Connect(String),
    /// The response was not complete within [`ClientLimits::timeout`].
    #[error("{server} did not respond within {} s", after.as_secs_f64())]
    Timeout {
        /// Host and port.
        server: String,
        /// The timeout.
        after: Duration,
    },
    /// The response body exceeds [`ClientLimits::max_response_bytes`].
    #[error("the response of {server} is larger than {limit} bytes")]
    TooLarge {
        /// Host and port.
        server: String,
        /// The limit.
        limit: usize,
    },
    /// The connection broke, or the server does not speak HTTP/1.1.
    #[error("request to {server}: {reason}")]
    Failed {
        /// Host and port.
        server: String,
        /// The chain of causes.
        reason: String,
    },
}

impl HttpClient {
    /// Creates a client. It connects when a request is sent.
    pub fn new(transport: Transport, limits: ClientLimits) -> Self {
        let client = Client::builder(ConnectionTasks(Tasks::new())).pool_max_idle_per_host(0).build(transport);
        Self { client, limits }
    }

    /// Sends a request with an absolute URI and reads the whole response. Any status code is a success here.
    pub fn send(&self, request: Request<Bytes>) -> BoxFuture<'_, Result<Response<Bytes>, HttpClientError>> {
        Box::pin(async move {
            let server = connector::address(request.uri());
            let ClientLimits { timeout, max_response_bytes } = self.limits;
            let exchange = async {
                let (head, body) = self.client.request(request.map(whole_body)).await?.into_parts();
                let body = Limited::new(body, max_response_bytes).collect().await?.to_bytes();
                Ok::<_, Box<dyn Error + Send + Sync>>(Response::from_parts(head, body))
            };
            let error = match tokio::time::timeout(timeout, exchange).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(_) => return Err(HttpClientError::Timeout { server, after: timeout }),
            };
            if error.is::<LengthLimitError>() {
                return Err(HttpClientError::TooLarge { server, limit: max_response_bytes });
            }
            Err(failure(server, &*error))
        })
    }

    /// Like [`Self::send`], for bodies of any size. It returns with the response's head, and the client's limits do not apply.
    pub fn stream(&self, request: Request<StreamBody>, timeout: Duration) -> BoxFuture<'_, Result<Response<StreamBody>, HttpClientError>> {
        Box::pin(async move {
            let server = connector::address(request.uri());
            match tokio::time::timeout(timeout, self.client.request(request)).await {
                Ok(Ok(response)) => Ok(response.map(|body| body.map_err(std::io::Error::other).boxed_unsync())),
                Ok(Err(error)) => Err(failure(server, &error)),
                Err(_) => Err(HttpClientError::Timeout { server, after: timeout }),
            }
        })
    }
}

fn whole_body(bytes: Bytes) -> StreamBody {
    Full::new(bytes).map_err(|never| match never {}).boxed_unsync()
}

fn failure(server: String, error: &(dyn Error + 'static)) -> HttpClientError {
    match error.source().and_then(|source| source.downcast_ref::<DialError>()) {
        Some(dial) => HttpClientError::Connect(dial.to_string()),
        None => HttpClientError::Failed { server, reason: causes(error) },
    }
}

/// Joins an error and its sources. Skips hyper-util's wrapper, whose message only names an internal error kind.
fn causes(error: &(dyn Error + 'static)) -> String {
    let first = error.source().filter(|_| error.is::<hyper_util::client::legacy::Error>()).unwrap_or(error);
    std::iter::successors(Some(first), |&error| error.source()).map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Runs the task that drives a connection. The task ends when the response is read or the request is dropped.
#[derive(Clone)]
struct ConnectionTasks(Tasks);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for ConnectionTasks {
    fn execute(&self, connection: F) {
        self.0.spawn("http-client-connection", connection);
    }
}

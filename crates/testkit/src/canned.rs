//! A provider that returns one fixed response to every request, for error bodies and oddities that the simulator does not produce.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde_json::Value;

use crate::raw::RawUpstream;
use crate::topology::ProviderDraft;

/// A running provider of this kind. It ends with the test's runtime.
pub struct Canned {
    url: String,
    response: Arc<Mutex<CannedResponse>>,
    hits: Arc<AtomicU64>,
    otherwise: Fallback,
}

/// The text of requests that get the response, and the body that all other requests get.
type Fallback = Arc<Mutex<Option<(String, String)>>>;

#[derive(Clone)]
struct CannedResponse {
    /// Status line without the version, such as `429 Too Many Requests`.
    status: String,
    /// Header lines, each with its line end.
    headers: String,
    body: String,
}

impl Canned {
    /// Starts a provider that responds with this status, such as `404 Not Found`, and this body.
    pub async fn start(status: &str, body: &str) -> Self {
        let upstream = RawUpstream::bind().await;
        let url = upstream.url();
        let said = CannedResponse { status: status.to_owned(), headers: String::new(), body: body.to_owned() };
        let response = Arc::new(Mutex::new(said));
        let hits = Arc::new(AtomicU64::new(0));
        let otherwise = Fallback::default();
        spawn(serve(upstream, Arc::clone(&response), Arc::clone(&hits), Arc::clone(&otherwise)));
        Self { url, response, hits, otherwise }
    }

    /// Gives its response only to requests whose head or body holds this text, such as a secret; the others get `well`, with status 200.
    pub fn only_to(&self, text: &str, well: &Value) {
        *self.otherwise.lock() = Some((text.to_owned(), well.to_string()));
    }

    /// Its base URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Responds with this from now on. `headers` are whole lines, such as `retry-after: 5\r\n`.
    pub fn set(&self, status: &str, headers: &str, body: &str) {
        *self.response.lock() = CannedResponse { status: status.to_owned(), headers: headers.to_owned(), body: body.to_owned() };
    }

    /// Requests served so far.
    #[must_use]
    pub fn hits(&self) -> u64 {
        self.hits.load(Ordering::SeqCst)
    }
}

impl ProviderDraft {
    /// Puts a canned provider in the place of the simulation.
    pub fn served_by(&mut self, canned: &Canned) {
        let url = canned.url.clone();
        self.provider = Box::new(move |provider| provider.info.base_url = url.as_str().into());
    }
}

/// One connection after the other: a response each, then the connection is closed.
async fn serve(upstream: RawUpstream, response: Arc<Mutex<CannedResponse>>, hits: Arc<AtomicU64>, otherwise: Fallback) {
    loop {
        let mut exchange = upstream.accept().await;
        hits.fetch_add(1, Ordering::SeqCst);
        let mut said = response.lock().clone();
        if let Some((text, well)) = &*otherwise.lock()
            && !exchange.head.contains(text)
            && !String::from_utf8_lossy(&exchange.body).contains(text)
        {
            said = CannedResponse { status: "200 OK".to_owned(), headers: String::new(), body: well.clone() };
        }
        let kind = if said.headers.contains("content-type") { "" } else { "content-type: application/json\r\n" };
        let headers = format!("{kind}connection: close\r\n{}", said.headers);
        exchange.respond(&said.status, &headers, &said.body).await;
    }
}

#[expect(clippy::disallowed_methods, reason = "a test's provider has no task set; it ends with the test's runtime at the latest")]
fn spawn(task: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(task);
}

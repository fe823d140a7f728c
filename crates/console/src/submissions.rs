//! A form that is sent twice is handled once, and both requests get the same response.
//!
//! A browser drops the first request of a double click, and with it the only page that has a new secret. So the response to a change stays in
//! memory for a minute. Other control nodes do not have it: there, the form's idempotency key prevents a second change.

use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use http::StatusCode;
use parking_lot::Mutex;
use tidegate_runtime::Tasks;
use tokio::sync::watch;

use crate::params::{Params, query_string};

/// The forms that are being handled, and those that have just succeeded.
#[derive(Clone, Default)]
pub(crate) struct Submissions {
    by_id: Arc<Mutex<HashMap<SubmissionId, watch::Receiver<KeptResponse>>>>,
    /// A set of their own, so that a shutdown does not wait for them to forget their responses.
    tasks: Tasks,
}

/// `None` while the form is being handled.
type KeptResponse = Option<http::Response<Bytes>>;

/// One form with its values, in one sign-in.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SubmissionId(blake3::Hash);

impl SubmissionId {
    /// `None` for a request that changes nothing. Only a form that does has a nonce.
    pub(crate) fn of(session_cookie: &str, path: &str, query: &Params, form: &Params) -> Option<Self> {
        form.get("nonce")?;
        let text = [session_cookie, path, &query_string(query.fields()), &query_string(form.fields())].join("\n");
        Some(Self(blake3::hash(text.as_bytes())))
    }
}

impl Submissions {
    /// The response of `handle`, or that of the earlier submission with this id.
    pub(crate) async fn once(&self, id: SubmissionId, handle: impl Future<Output = Response> + Send + 'static) -> Response {
        let mut receiver = match self.by_id.lock().entry(id) {
            Entry::Occupied(earlier) => earlier.get().clone(),
            Entry::Vacant(entry) => {
                let (sender, receiver) = watch::channel(None);
                // A task, so that a change is finished although its client has left. It ends when the response is forgotten.
                self.tasks.spawn("console-form", self.clone().run(id, handle, sender));
                entry.insert(receiver).clone()
            }
        };
        let response = receiver.wait_for(Option::is_some).await.ok().and_then(|response| response.clone());
        response.map_or_else(|| StatusCode::INTERNAL_SERVER_ERROR.into_response(), |response| response.map(Body::from))
    }

    async fn run(self, id: SubmissionId, handle: impl Future<Output = Response>, sender: watch::Sender<KeptResponse>) {
        let (parts, body) = handle.await.into_parts();
        // The response to a form is a page in memory.
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default();
        let response = http::Response::from_parts(parts, body);

        // A form that has failed is handled again, because the cause may be gone.
        let has_failed = response.status().is_client_error() || response.status().is_server_error();
        if has_failed || self.by_id.lock().len() > MOST_KEPT {
            self.by_id.lock().remove(&id);
            sender.send_replace(Some(response));
            return;
        }
        sender.send_replace(Some(response));
        tokio::time::sleep(KEPT_FOR).await;
        self.by_id.lock().remove(&id);
    }
}

const KEPT_FOR: Duration = Duration::from_secs(60);
/// People send far fewer forms in a minute. It bounds the memory that a script can take.
const MOST_KEPT: usize = 500;

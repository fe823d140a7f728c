//! The requests that wait beyond their time, for as long as they do. A request that is served on time never gets here.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidegate_admin::read::{FailureQuery, WaitingRequest, WaitingRequests};
use tidegate_routing::Timestamp;

use super::failures::Client;

/// By generation id.
#[derive(Clone, Default)]
pub(crate) struct Waits(Arc<Mutex<HashMap<Arc<str>, Wait>>>);

pub(crate) struct Wait {
    pub(crate) client: Client,
    pub(crate) model: Arc<str>,
    pub(crate) provider: String,
    pub(crate) since: Timestamp,
    pub(crate) in_stream: bool,
}

/// A request is listed until this is dropped.
pub(crate) struct Listed {
    waits: Waits,
    id: Arc<str>,
}

impl Waits {
    pub(crate) fn add(&self, id: &Arc<str>, wait: Wait) -> Listed {
        self.0.lock().insert(Arc::clone(id), wait);
        Listed { waits: self.clone(), id: Arc::clone(id) }
    }

    /// How many wait for a model at the provider with this display name.
    pub(crate) fn count(&self, model: &str, provider: &str) -> u64 {
        self.0.lock().values().filter(|wait| *wait.model == *model && wait.provider == provider).count() as u64
    }

    pub(crate) fn list(&self, query: &FailureQuery, region: &str, now: Timestamp) -> WaitingRequests {
        let all = self.0.lock();
        let requests = all.iter().filter(|(_, wait)| wait.client.matches(query)).map(|(id, wait)| WaitingRequest {
            id: id.to_string(),
            region: region.to_owned(),
            model: wait.model.to_string(),
            provider: wait.provider.clone(),
            waited_ms: now.since(wait.since).as_millis() as u64,
            in_stream: wait.in_stream,
        });
        WaitingRequests::of(requests.collect())
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        self.waits.0.lock().remove(&self.id);
    }
}

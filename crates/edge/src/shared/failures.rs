//! Records requests that end with an error, for the lists of recent rejections and failures.

use std::sync::Arc;
use std::time::Duration;

use tidegate_admin::read::{FailureCause, FailureKind};
use tidegate_runtime::Shutdown;

use super::Shared;
use crate::active_config::auth::Caller;
use crate::context::Arrived;
use crate::error::{EdgeError, Fault};
use crate::records::failures::{Client, MINUTE_MS};

impl Shared {
    /// Records a request that was rejected. `caller` and `model` are absent if that happened before they were known.
    #[cold]
    pub(crate) fn rejected(&self, arrived: &Arrived, caller: Option<&Caller>, model: Option<&str>, error: &EdgeError) {
        let fault = error.plain_fault(false);
        self.count_failure(&arrived.id, caller, model.unwrap_or_default(), error, &fault);
        self.rejections.keep(arrived, caller, model, &fault);
    }

    /// Counts the error that ends a request, unless its client has caused it. `fault` is that error as the client gets it.
    #[cold]
    pub(crate) fn count_failure(&self, id: &Arc<str>, caller: Option<&Caller>, model: &str, error: &EdgeError, fault: &Fault) {
        let cause = if self.missed.is_ours(error) { Some(FailureCause::NoEndpoint) } else { error.cause(fault) };
        let Some(cause) = cause else { return };
        let model = match error {
            EdgeError::NoRoute { models, .. } => models.first().map_or(model, String::as_str),
            _ => model,
        };
        // A client may have chosen any text.
        let is_known = self.state.load().snapshot.model(model).is_some();
        let kind = FailureKind {
            cause,
            region: self.region.to_string(),
            model: if is_known { model } else { "" }.to_owned(),
            provider: fault.provider_name.clone().unwrap_or_default(),
            status: fault.status,
            error_type: fault.label().to_owned(),
        };
        self.failures.add(kind, caller.map(Client::of).unwrap_or_default(), id, self.clock.unix_millis());
    }

    /// Marks the start of each minute, until the stop.
    pub(crate) async fn mark_minutes(self: Arc<Self>, stop: Shutdown) {
        loop {
            let now_ms = self.clock.unix_millis();
            self.failures.mark(self.metrics.request_counts(), now_ms);
            // Both branches only wait.
            tokio::select! {
                () = stop.requested() => return,
                () = tokio::time::sleep(Duration::from_millis(MINUTE_MS - now_ms % MINUTE_MS)) => {}
            }
        }
    }
}

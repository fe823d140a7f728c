//! Phase `authenticate`: finds the caller from the request's headers, so that no body is read for a request without a valid key.

use std::sync::Arc;

use tidegate_http::Head;
use tidegate_routing::Timestamp;

use crate::active_config::auth::Caller;
use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::request::ConnectionInfo;
use crate::pipeline::authentication::authenticate_for_models;
use crate::shared::Shared;

/// Who sent a request, and when its head was received.
pub(crate) struct Authenticated {
    pub(super) caller: Arc<Caller>,
    pub(super) received: Timestamp,
}

/// Rejects a request whose key may not call models.
pub(crate) fn run(shared: &Shared, connection: &ConnectionInfo, arrived: &Arrived, head: &Head) -> Result<Authenticated, EdgeError> {
    let received = Timestamp(shared.clock.micros());
    let caller = authenticate_for_models(shared, connection, &head.fields, received);
    Ok(Authenticated { caller: caller.inspect_err(|error| shared.rejections.keep(arrived, None, None, error))?, received })
}

//! Phase `reserve`: reserves the request's estimated usage from the limits of its key, workspace and organization.

use super::ModelRequest;
use crate::error::EdgeError;
use crate::spend::quota::{self, Demand};

/// Rejects a request that a limit has no room for. Waits only if the quota store has to be asked.
pub(crate) async fn run(request: &mut ModelRequest<'_>) -> Result<(), EdgeError> {
    let account = request.caller.charged(&request.state.owners).map_err(EdgeError::Auth)?;
    let demand = Demand {
        state: &request.state,
        caller: &request.caller,
        account: &account,
        call: &request.call,
        models: &request.models,
        prompt_tokens: request.call.prompt_tokens_estimate(),
        id: &request.arrived.id,
        timeout: request.timeout,
    };
    let held = request.worker.shared.quotas.reserve(&demand).await?;
    let reservation = held.reservation().filter(|_| request.hints.limit_headers);
    request.limit_headers = reservation.map(|reservation| Box::new(quota::headers(reservation, request.arrived.created_ms)));
    request.held = Some(held);
    Ok(())
}

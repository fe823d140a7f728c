//! The two halves of an attempt that a vendor's own batch makes, with hours in between.

use std::sync::Arc;

use bytes::Bytes;
use tidegate_routing::AttemptPlan;
use tidegate_wire::{RequestError, read_completion};

use super::encode::{encode_attempt, prepare};
use super::{Adaptation, UpstreamResponse};
use crate::active_config::state::RoutingState;
use crate::pipeline::attempt_input::AttemptInput;
use crate::pipeline::generation::Generation;
use crate::shared::Shared;
use crate::traffic::failure::AttemptDetails;

/// The path and the body of the request.
pub(crate) fn encode(
    shared: &Shared,
    state: &RoutingState,
    ask: &AttemptInput,
    attempt: &AttemptPlan,
) -> Result<(String, Vec<u8>), RequestError> {
    let (encoded, _) = encode_attempt(shared, state, ask, attempt, Adaptation::default())?;
    Ok((encoded.path, encoded.body.concat()))
}

/// Reads the vendor's response to that request. `None` if it is none.
pub(crate) async fn read(
    generation: &mut Generation,
    ask: &Arc<AttemptInput>,
    attempt: AttemptPlan,
    body: Bytes,
) -> Option<UpstreamResponse> {
    generation.take_up(&attempt);
    let prepared = prepare(generation, ask, attempt, Adaptation::default()).await.ok()?;
    let completion = read_completion(prepared.form, body, Some(&ask.call), &prepared.stamp).ok()?;
    let details = AttemptDetails { status: Some(200), upstream_id: completion.facts().upstream_id.clone(), ..AttemptDetails::default() };
    Some(UpstreamResponse::Complete(Box::new((completion, details, None))))
}

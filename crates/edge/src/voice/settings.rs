//! Checks the frames that configure a session, and gives the provider its own names for the models and handles in them.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tidegate_routing::{AttemptPlan, EndpointIndex, ModelIndex};
use tidegate_wire::voice::{ClientFrame, Configuration, VoiceApi};
use tidegate_wire::{ReadLimits, RequestError};

use super::admission::Client;
use super::sealed;
use crate::active_config::auth::Caller;
use crate::error::EdgeError;
use crate::net::offload::offload_if_large;

pub(super) async fn read(client: &Client, frame: Bytes) -> Result<ClientFrame, RequestError> {
    let (api, limits): (_, ReadLimits) = (client.api, client.worker.shared.config.limits.read_limits());
    offload_if_large(frame.len(), move || api.read_client(frame, &limits)).await
}

/// The frame for the provider of `attempt`, and the endpoint of the model that transcribes, if the frame names one.
pub(super) fn prepare(
    client: &Client,
    mut settings: Configuration,
    attempt: &AttemptPlan,
) -> Result<(String, Option<Transcriber>), EdgeError> {
    let (state, (_, account)) = (&client.state, client.holder()?);
    let target = state.target(attempt.endpoint);
    if let Some(field) = settings.stores().filter(|_| account.restrictions.preferences.zdr) {
        return Err(RequestError::invalid(
            field,
            format!("zero data retention applies, and `{field}` makes the provider store the session"),
        )
        .into());
    }
    if let Some(name) = settings.model() {
        // Clients send back what `session.created` has said.
        if *name != *target.upstream_model && client.model(name)? != attempt.model {
            return Err(RequestError::invalid("session.model", "a session keeps its model. Open another one").into());
        }
        let own = &*target.upstream_model;
        *name = if client.api == VoiceApi::Live && !own.contains('/') { format!("models/{own}") } else { own.to_owned() };
    }
    let (mut transcriber, names) = (None, settings.transcription_models());
    if names.len() > 1 {
        return Err(RequestError::invalid("session.input_audio_transcription", "name the model for transcription once").into());
    }
    for name in names.into_iter().filter(|_| client.api == VoiceApi::Realtime) {
        let found = state.target_beside(target, name).and_then(|other| Some((other, state.endpoint_by_id(other.id)?)));
        let unpriced = || {
            let message =
                format!("the provider bills `{name:.64}` separately, and the gateway has no price for it there. Name another model");
            RequestError::invalid("session.audio.input.transcription.model", message)
        };
        let (other, endpoint) = found.ok_or_else(unpriced)?;
        let model = state.endpoint(endpoint).model();
        if !account.restrictions.allows(&state.snapshot, model) {
            return Err(EdgeError::ModelNotAllowed { model: other.model.to_string() });
        }
        (*name, transcriber) = (other.upstream_model.to_string(), Some(Transcriber { model, endpoint }));
    }
    Ok((settings.to_json(), transcriber))
}

#[derive(Clone, Copy)]
pub(super) struct Transcriber {
    pub(super) model: ModelIndex,
    pub(super) endpoint: EndpointIndex,
}

/// A provider's handle for resuming a session. Only the account that has issued it knows it, and only the same caller may use it.
#[derive(Serialize, Deserialize)]
pub(super) struct Resumption {
    /// The endpoint's ID in the mesh.
    pub(super) endpoint: u64,
    pub(super) credential: String,
    pub(super) handle: String,
}

impl Resumption {
    pub(super) fn seal(&self, client: &Client, caller: &Caller) -> Option<String> {
        sealed::seal(&client.worker.shared, &[PURPOSE, caller.counted_as().as_bytes()], self)
    }

    /// Replaces the client's handle in `settings` by the provider's.
    pub(super) fn take(client: &Client, caller: &Caller, settings: &mut Configuration) -> Result<Option<Self>, RequestError> {
        let Some(handle) = settings.handle() else { return Ok(None) };
        let opened: Option<Self> = sealed::open(&client.worker.shared, &[PURPOSE, caller.counted_as().as_bytes()], handle.as_bytes());
        let opened =
            opened.ok_or_else(|| RequestError::invalid("setup.sessionResumption.handle", "this API key did not get that handle here"))?;
        handle.clone_from(&opened.handle);
        Ok(Some(opened))
    }
}

const PURPOSE: &[u8] = b"voice resumption 1";

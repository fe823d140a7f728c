//! Follows which model transcribes the client's audio. A provider may reject a `session.update`, so a change counts once it is confirmed.

use std::collections::VecDeque;

use tidegate_routing::{AttemptPlan, EndpointIndex};
use tidegate_wire::voice::{Configuration, ProviderFrame, Transcription, VoiceApi};
use tidegate_wire::{Api, RequestError};

use super::admission::{Client, Demand, Granted};
use crate::error::EdgeError;
use crate::pipeline::arrive;

#[derive(Default)]
pub(super) struct Transcriber {
    pub(super) active: Option<Demand>,
    /// For its next transcript.
    pub(super) reserved: Option<Granted>,
    /// The updates that the provider has yet to confirm or reject, each with its `event_id`.
    requested: VecDeque<(Option<String>, Transcription<Demand>)>,
}

impl Transcriber {
    pub(super) fn request(&mut self, event_id: Option<String>, change: Transcription<Demand>) {
        if self.requested.len() == MOST_REQUESTED {
            self.confirm();
        }
        self.requested.push_back((event_id, change));
    }

    pub(super) fn observe(&mut self, frame: &ProviderFrame, client: &Client, session: EndpointIndex) {
        if frame.is_error {
            self.requested.pop_front_if(|(event_id, _)| *event_id == frame.rejected_event);
        }
        // A transcript shows that an update has been applied.
        if frame.updated.is_some() || (frame.transcription.is_some() && self.active.is_none()) {
            self.confirm();
        }
        match &frame.updated {
            Some(Transcription::Off) => self.apply(Transcription::Off),
            Some(Transcription::By(name)) if let Some(demand) = demand(client, session, name) => self.apply(Transcription::By(demand)),
            _ => {}
        }
    }

    fn confirm(&mut self) {
        self.requested.pop_front().into_iter().for_each(|(_, change)| self.apply(change));
    }

    fn apply(&mut self, change: Transcription<Demand>) {
        let next = match change {
            Transcription::Unchanged => return,
            Transcription::Off => None,
            Transcription::By(demand) => Some(demand),
        };
        if next != self.active {
            self.active = next;
            self.reserved = None;
        }
    }
}

/// Admits the model that the settings name for transcription, and gives it the provider's own name.
pub(super) async fn admit(
    client: &Client,
    settings: &mut Configuration,
    attempt: &AttemptPlan,
) -> Result<Transcription<Demand>, EdgeError> {
    let without_model = if settings.ends_transcription() { Transcription::Off } else { Transcription::Unchanged };
    let mut names = settings.transcription_models();
    let Some(name) = names.pop().filter(|_| client.api == VoiceApi::Realtime) else { return Ok(without_model) };
    if !names.is_empty() {
        return Err(RequestError::invalid("session.input_audio_transcription", "specify the transcription model only once").into());
    }
    let Some(demand @ Demand { endpoint: Some(endpoint), .. }) = demand(client, attempt.endpoint, name) else {
        let message = format!(
            "the provider bills `{name:.64}` separately, and the gateway has no price for it there. Name another model, or ask an operator to add it"
        );
        return Err(RequestError::invalid("session.audio.input.transcription.model", message).into());
    };
    client.note_name(demand.model, name);
    client.admit(demand, &arrive(&client.worker.shared, Api::Realtime).id).await?;
    *name = client.state.target(endpoint).upstream_model.to_string();
    Ok(Transcription::By(demand))
}

/// The endpoint of this name at the provider of `session`.
fn demand(client: &Client, session: EndpointIndex, name: &str) -> Option<Demand> {
    let state = &client.state;
    let endpoint = state.endpoint_by_id(state.target_beside(state.target(session), name)?.id)?;
    Some(Demand { model: state.endpoint(endpoint).model(), endpoint: Some(endpoint), context_tokens: 0 })
}

const MOST_REQUESTED: usize = 64;

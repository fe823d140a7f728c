//! Reserves the turns of a session, and follows which of them are running.
//!
//! A provider begins a turn by itself when the speaker pauses, so one turn is always reserved ahead, and no input is relayed without it. Each
//! response that runs beside another needs a reservation of its own.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tidegate_quota::RejectionKind;
use tidegate_routing::{AttemptPlan, SessionSlot};
use tidegate_wire::voice::{ClientFrame, ProviderFrame, VoiceApi};
use tidegate_wire::{Api, ErrorType, RequestError};
use tokio::time::Instant;

use super::admission::{Client, Demand, Granted, NEW_INPUT, NEW_SECONDS};
use super::transcriber::Transcriber;
use super::turn::Turn;
use crate::active_config::auth::Principal;
use crate::error::EdgeError;
use crate::pipeline::arrive;
use crate::pipeline::relayed::Relayed;

pub(super) struct Meter {
    pub(super) client: Arc<Client>,
    /// Who was admitted last. They pay for a turn that ends after their key is gone.
    pub(super) principal: Arc<Principal>,
    /// The one that has opened the session.
    pub(super) attempt: AttemptPlan,
    _slot: Option<SessionSlot>,
    /// Of the session's own record.
    session_id: Arc<str>,
    pub(super) transcriber: Transcriber,
    reserved: Vec<Granted>,
    /// The size of the conversation for which the oldest of them was made.
    reserved_tokens: u64,
    /// Responses that the client has asked for, and that have not begun.
    requested: usize,
    last_requested: Instant,
    running: VecDeque<Turn>,
    transcripts: VecDeque<Turn>,
    /// The size of the conversation at its last report of usage.
    context_tokens: u64,
    /// What the client has sent since then.
    new_input: Input,
    /// Bytes of audio since the last transcript began.
    untranscribed: u64,
    /// The session itself has counted as no request yet.
    is_uncounted: bool,
}

/// Bytes of frames.
#[derive(Default)]
struct Input {
    audio: u64,
    text: u64,
}

impl Meter {
    /// `session` is still in its `attempt`.
    pub(super) fn new(client: Arc<Client>, principal: Arc<Principal>, attempt: AttemptPlan, session: &Relayed) -> Self {
        Self {
            _slot: SessionSlot::keep(&client.state.health, &attempt),
            client,
            principal,
            attempt,
            session_id: Arc::clone(&session.generation.context.arrived.id),
            transcriber: Transcriber::default(),
            reserved: Vec::new(),
            reserved_tokens: 0,
            requested: 0,
            last_requested: Instant::now(),
            running: VecDeque::new(),
            transcripts: VecDeque::new(),
            context_tokens: 0,
            new_input: Input::default(),
            untranscribed: 0,
            is_uncounted: false,
        }
    }

    /// New audio does not count, because most of it may be silence.
    pub(super) fn demand(&self) -> Demand {
        let longest = self.client.state.endpoint(self.attempt.endpoint).context_length.into();
        let context_tokens = self.context_tokens + (self.new_input.text / TEXT_BYTES_PER_TOKEN).min(longest);
        Demand { model: self.attempt.model, endpoint: Some(self.attempt.endpoint), context_tokens }
    }

    /// A policy may change between two turns.
    pub(super) fn check_policy(&self) -> Result<(), EdgeError> {
        [Some(self.demand()), self.transcriber.active].into_iter().flatten().try_for_each(|demand| self.client.check_policy(demand))
    }
    /// For the settings that have opened the session.
    pub(super) fn count_text(&mut self, bytes: usize) {
        self.new_input.text += bytes as u64;
    }

    /// Makes the session's reservation that of its first turn.
    pub(super) fn take_over(&mut self, granted: Granted) {
        self.reserved.push(granted);
        self.is_uncounted = true;
    }

    /// Reserves what is missing. A rate limit that soon has room again is left to the client's next frame.
    pub(super) async fn reserve_ahead(&mut self) -> Result<(), EdgeError> {
        self.reserve().await.or_else(|error| short_wait(&error).map(drop).ok_or(error))
    }

    /// Returns once a frame of the client may be relayed. A short wait for a rate limit is better than the end of a call.
    pub(super) async fn admit(&mut self, kind: &ClientFrame, bytes: usize) -> Result<(), EdgeError> {
        let is_request = *kind == ClientFrame::Respond && self.client.api == VoiceApi::Realtime;
        if self.last_requested.elapsed() > RESPONSE_BEGINS_WITHIN {
            self.requested = 0;
        }
        if is_request && self.running.len() + self.requested >= MOST_RESPONSES {
            let message = format!("a session can have {MOST_RESPONSES} responses at a time");
            return Err(RequestError::of(ErrorType::RateLimitExceeded, message).into());
        }
        let (audio, text) = if *kind == ClientFrame::Audio { (bytes as u64, 0) } else { (0, bytes as u64) };
        self.requested += usize::from(is_request);
        self.new_input.text += text;
        let mut reserved = self.reserve().await;
        for _ in 0..MOST_WAITS {
            let Some(wait) = reserved.as_ref().err().and_then(short_wait) else { break };
            tokio::time::sleep(wait).await;
            reserved = self.reserve().await;
        }
        if reserved.is_err() {
            self.requested -= usize::from(is_request);
            self.new_input.text -= text;
            return reserved;
        }
        if is_request {
            self.last_requested = Instant::now();
        }
        self.new_input.audio += audio;
        self.untranscribed += audio;
        // Gemini Live does not say when a turn begins.
        if *kind == ClientFrame::Respond && !is_request {
            self.current_turn();
        }
        Ok(())
    }

    async fn reserve(&mut self) -> Result<(), EdgeError> {
        let new_id = || arrive(&self.client.worker.shared, Api::Realtime).id;
        let demand = self.demand();
        if self.reserved.is_empty() || demand.context_tokens > self.reserved_tokens + NEW_INPUT {
            self.reserved.clear();
            self.reserved_tokens = demand.context_tokens;
        }
        while self.reserved.len() < self.wanted() {
            let granted = self.client.admit(demand, &new_id()).await?;
            self.principal = Arc::clone(&granted.principal);
            self.reserved.push(granted);
        }
        if let Some(demand) = self.transcriber.active.filter(|_| self.transcriber.reserved.is_none()) {
            self.transcriber.reserved = Some(self.client.admit(demand, &new_id()).await?);
        }
        Ok(())
    }

    fn wanted(&self) -> usize {
        self.requested.max(usize::from(self.running.is_empty()))
    }

    /// Bills what a frame reports. Call [`Meter::reserve_ahead`] afterwards.
    pub(super) async fn observe(&mut self, frame: ProviderFrame) {
        self.transcriber.observe(&frame, &self.client, self.attempt.endpoint);
        if frame.has_begun || frame.has_rejected_response {
            self.requested = self.requested.saturating_sub(1);
        }
        if frame.has_begun || (self.running.is_empty() && frame.response.is_some()) {
            self.reserve_regardless().await;
            self.begin_turn();
        }
        if let Some(output) = frame.output {
            if self.running.back().is_none_or(|turn| turn.is_complete) {
                self.running.clear();
                self.reserve_regardless().await;
            }
            self.current_turn().into_iter().for_each(|turn| turn.add_output(output));
        }
        if let Some(turn) = self.running.back_mut() {
            turn.is_complete |= frame.is_turn_complete;
        }
        if let Some(facts) = frame.response {
            if let Some(usage) = facts.usage.filter(|usage| usage.total_tokens() > 0) {
                self.context_tokens = usage.total_tokens();
                self.new_input = Input::default();
            }
            self.running.pop_front().into_iter().for_each(|turn| turn.end(&facts, frame.failure.as_deref()));
        }
        if frame.has_committed || (self.transcripts.is_empty() && frame.transcription.is_some()) {
            self.begin_transcript().await;
        }
        if let Some(facts) = frame.transcription {
            self.transcripts.pop_front().into_iter().for_each(|turn| turn.end(&facts, None));
        }
        self.reserved.truncate(self.wanted());
    }

    /// The provider has broken the connection off, which fails the turns that were under way.
    pub(super) fn cut(&mut self) {
        if self.running.is_empty() && self.requested > 0 {
            self.begin_turn();
        }
        self.requested = 0;
        self.running.retain(|turn| !turn.is_complete);
        self.running.drain(..).for_each(Turn::cut);
    }

    /// Whether usage may still come. Gemini Live may be thinking about any input.
    pub(super) fn is_waiting(&self) -> bool {
        let has_input = self.client.api == VoiceApi::Live && self.new_input.audio + self.new_input.text > 0;
        self.is_responding() || !self.transcripts.is_empty() || has_input
    }

    /// Whether the provider may begin a turn.
    pub(super) fn is_reserved(&self) -> bool {
        !self.reserved.is_empty() || !self.running.is_empty()
    }

    pub(super) fn is_responding(&self) -> bool {
        self.running.len() + self.requested > 0
    }

    fn current_turn(&mut self) -> Option<&mut Turn> {
        if self.running.is_empty() {
            self.begin_turn();
        }
        self.running.back_mut()
    }

    fn begin_turn(&mut self) {
        let Some(granted) = self.reserved.pop() else { return };
        self.is_uncounted = false;
        // A provider that ends no response cannot make the list grow.
        if self.running.len() > MOST_RESPONSES {
            self.running.pop_front();
        }
        let prompt_tokens = self.context_tokens + self.new_input.audio / AUDIO_BYTES_PER_TOKEN + self.new_input.text / TEXT_BYTES_PER_TOKEN;
        self.running.push_back(Turn::begin(&self.client, granted, &self.attempt, &self.session_id, prompt_tokens));
    }

    async fn begin_transcript(&mut self) {
        // Further ones begin when their usage comes.
        if self.transcripts.len() == MOST_TRANSCRIPTS {
            return;
        }
        let bytes = std::mem::take(&mut self.untranscribed);
        let Some(demand) = self.transcriber.active else { return };
        let reserved = self.transcriber.reserved.take();
        let (Some(granted), Some(endpoint)) = (self.granted_regardless(demand, reserved).await, demand.endpoint) else { return };
        let seconds = bytes.div_ceil(AUDIO_BYTES_PER_SECOND).min(NEW_SECONDS);
        let tokens = seconds * AUDIO_BYTES_PER_SECOND / AUDIO_BYTES_PER_TOKEN;
        let mut turn = Turn::begin(&self.client, granted, &AttemptPlan { endpoint, ..self.attempt }, &self.session_id, tokens);
        turn.transcribes(seconds);
        self.transcripts.push_back(turn);
    }

    async fn reserve_regardless(&mut self) {
        let reserved = self.reserved.pop();
        let granted = self.granted_regardless(self.demand(), reserved).await;
        self.reserved.extend(granted);
    }

    /// The provider is at work already, so it gets a record even if it would no longer be admitted.
    async fn granted_regardless(&self, demand: Demand, reserved: Option<Granted>) -> Option<Granted> {
        if reserved.is_some() {
            return reserved;
        }
        let shared = &self.client.worker.shared;
        if let Ok(granted) = self.client.admit(demand, &arrive(shared, Api::Realtime).id).await {
            return Some(granted);
        }
        self.client.grant_for_record(&self.principal, demand).await
    }
}

impl Drop for Meter {
    fn drop(&mut self) {
        if let Some(granted) = self.reserved.first_mut().filter(|_| self.is_uncounted) {
            granted.admitted.held.settle_as_request();
        }
    }
}

/// How long to wait for the rate limit that has caused this error, unless that is too long.
fn short_wait(error: &EdgeError) -> Option<Duration> {
    let EdgeError::Quota(rejected) = error else { return None };
    rejected
        .rejection
        .retry_after
        .filter(|wait| *wait <= LONGEST_WAIT && (rejected.rejection.kind != RejectionKind::Funds || rejected.rejection.is_temporary()))
}

const MOST_RESPONSES: usize = 8;
/// One that has not begun by then was rejected.
const RESPONSE_BEGINS_WITHIN: Duration = Duration::from_secs(30);
const MOST_TRANSCRIPTS: usize = 32;
/// The default burst of a rate limit is what it allows in this time.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
const MOST_WAITS: u32 = 2;
/// Base64 of 24 kHz PCM of 16 bits. A second of it has 10 tokens at OpenAI, and more at Google.
const AUDIO_BYTES_PER_SECOND: u64 = 64_000;
const AUDIO_BYTES_PER_TOKEN: u64 = AUDIO_BYTES_PER_SECOND / 10;
const TEXT_BYTES_PER_TOKEN: u64 = 4;

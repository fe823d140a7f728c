//! One response or transcript of a session: its attempt, for health and pools, and its record.

use std::sync::Arc;

use tidegate_http::Fields;
use tidegate_ledger::{Ending, Metered};
use tidegate_routing::{AttemptEnd, AttemptPlan};
use tidegate_wire::voice::{Output, VoiceApi};
use tidegate_wire::{Api, ErrorType, Extras, Facts, FinishReason, classify};

use super::admission::{Client, Granted};
use crate::context::Arrived;
use crate::pipeline::arrive;
use crate::pipeline::load_shedding::InFlight;
use crate::pipeline::receive::hints_of;
use crate::pipeline::relayed::Relayed;
use crate::records::finished::End;
use crate::traffic::failure::{AttemptDetails, end_of};

/// Dropping it before its end charges an estimate.
pub(super) struct Turn {
    relayed: Relayed,
    output: Output,
    /// The length of the audio, for a transcript whose price is by time.
    input_seconds: u64,
    /// It has ended, but its usage is still to come.
    pub(super) is_complete: bool,
}

impl Turn {
    /// `prompt_tokens` is an estimate of the conversation so far.
    pub(super) fn begin(client: &Client, granted: Granted, session: &AttemptPlan, session_id: &Arc<str>, prompt_tokens: u64) -> Self {
        let shared = &client.worker.shared;
        // The headers were valid when the session began.
        let mut hints = hints_of(&client.head.fields, &granted.account, &client.state).unwrap_or_default();
        hints.session.get_or_insert_with(|| session_id.to_string());
        let arrived = Arrived { client: client.address, ..arrive(shared, Api::Realtime) };
        let mut relayed = client.begin(granted, arrived, hints, prompt_tokens, InFlight::regardless(&shared.load.in_flight));
        relayed.attempt_within(session);
        Self { relayed, output: Output::default(), input_seconds: 0, is_complete: false }
    }

    pub(super) fn transcribes(&mut self, seconds: u64) {
        if self.relayed.generation.target().is_some_and(|target| target.prices.has_unit(Metered::INPUT_SECONDS)) {
            self.input_seconds = seconds;
        }
    }

    pub(super) fn add_output(&mut self, output: Output) {
        self.relayed.responded();
        self.output.audio += output.audio;
        self.output.text += output.text;
        self.relayed.generation.delivered(&VoiceApi::estimate(self.output), &[]);
    }

    /// The provider has ended it, with these facts and perhaps an error object.
    pub(super) fn end(mut self, facts: &Facts, error: Option<&str>) {
        let error = error.or((facts.finish_reason == Some(FinishReason::Error)).then_some(INVALID_AUDIO));
        let Some(error) = error else { return self.settle(AttemptEnd::Success, End::COMPLETED, facts.usage.map(|_| facts)) };
        let status = match error {
            _ if error.contains("rate_limit") || error.contains("insufficient_quota") => 429,
            _ if error.contains("invalid_request_error") => 400,
            _ => 500,
        };
        let failure = classify(status, &Fields::of([]), format!(r#"{{"error":{error}}}"#).as_bytes(), 0);
        self.fail(end_of(&failure), failure.error_type, facts.usage.map(|_| facts));
    }

    /// The provider's connection is lost.
    pub(super) fn cut(mut self) {
        self.fail(AttemptEnd::Cut, ErrorType::ProviderUnavailable, None);
    }

    fn fail(&mut self, attempt: AttemptEnd, error_type: ErrorType, reported: Option<&Facts>) {
        let has_output = self.output != Output::default();
        let ending = if has_output { Ending::Cut } else { Ending::Failed };
        let nothing = Facts::default();
        let facts = reported.or((!has_output).then_some(&nothing));
        self.settle(attempt, End { ending, status: error_type.status(), error_type: error_type.as_str() }, facts);
    }

    /// Without `reported` facts, it charges an estimate. Later calls do nothing.
    fn settle(&mut self, attempt: AttemptEnd, end: End, reported: Option<&Facts>) {
        let mut estimate = VoiceApi::estimate(self.output);
        if self.input_seconds > 0 {
            let metered = vec![Metered { unit: Metered::INPUT_SECONDS.into(), quantity: self.input_seconds }];
            estimate.extras = Some(Box::new(Extras { metered, ..Extras::default() }));
        }
        let facts = reported.unwrap_or(&estimate);
        if facts.content_seen && end.ending != Ending::Failed {
            self.relayed.responded();
        }
        let output_tokens = facts.usage.and_then(|usage| u32::try_from(usage.completion_tokens).ok());
        self.relayed.end_attempt(attempt, AttemptDetails { output_tokens, ..AttemptDetails::default() });
        self.relayed.settle(end, Some(facts));
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        if self.relayed.generation.attempt_in_progress().is_some() {
            let (attempt, end) =
                if self.is_complete { (AttemptEnd::Success, End::COMPLETED) } else { (AttemptEnd::Cancelled, End::CANCELLED) };
            self.settle(attempt, end, None);
        }
    }
}

/// A transcription fails for audio that is too short or not speech, which says nothing about its provider.
const INVALID_AUDIO: &str = r#"{"type":"invalid_request_error"}"#;

//! A request's record as the admin API shows it.

use serde_json::{Value, json};
use tidegate_admin::read::{AttemptTimes, Explanation, FailureCause, RequestError, RequestKind, RequestOutcome, RequestSummary};
use tidegate_ledger::{Generation, Money, RESPONSE_CACHE};
use tidegate_proto::address_of;
use tidegate_proto::v1::{AttemptRecord, GenerationRecord};

/// All that a record says of its request. It has no routing decision.
pub fn explanation(record: GenerationRecord) -> Explanation {
    let request = summary(&record);
    let message = non_empty(&record.error_message);
    if request.ending == RequestOutcome::Rejected.as_str() {
        let text = message.as_ref().map(|message| format!("{message}\n")).unwrap_or_default();
        let error = request.cause.map(|_| RequestError { message, provider_message: None });
        return Explanation { request, text, error, ..Explanation::default() };
    }

    let times = |attempt: &AttemptRecord| AttemptTimes {
        attempt: attempt.number,
        sent_ms: millis(attempt.sent_us),
        duration_ms: millis(attempt.duration_us),
    };
    let has_times = record.attempts.iter().any(|attempt| attempt.duration_us > 0);
    Explanation {
        request,
        attempt_times: if has_times { record.attempts.iter().map(times).collect() } else { Vec::new() },
        error: message.map(|message| RequestError { message: Some(message), provider_message: None }),
        generation: Generation::try_from(record).map_or(Value::Null, |generation| json!(generation)),
        text: Explanation::FROM_LIST.to_owned(),
        ..Explanation::default()
    }
}

/// Drops what only the ledger needs, and cuts the texts that a client or a provider has chosen.
pub fn shorten(record: &mut GenerationRecord) {
    record.reservation.clear();
    record.attempt_reservation.clear();
    // A name that is cut could not be erased.
    record.external_user.take_if(|user| user.len() > LONGEST_USER);
    let GenerationRecord { session_id, origin, http_referer, app_title, user_agent, upstream_id, native_finish_reason, .. } = record;
    let of_request = [session_id, origin, http_referer, app_title, user_agent, upstream_id, native_finish_reason, &mut record.service_tier];
    let of_attempts = record.attempts.iter_mut().map(|attempt| &mut attempt.upstream_id);
    for text in of_request.into_iter().chain(of_attempts).flatten() {
        if let Some((end, _)) = text.char_indices().nth(LONGEST_TEXT) {
            text.truncate(end);
        }
    }
}

pub(super) fn summary(record: &GenerationRecord) -> RequestSummary {
    let usage = record.usage.unwrap_or_default();
    RequestSummary {
        id: record.id.clone(),
        created_ms: record.created_ms,
        region: record.region.clone(),
        model: record.model.clone(),
        endpoint: record.endpoint.clone(),
        providers: record.attempts.iter().map(|attempt| attempt.provider_name.clone()).collect(),
        key: record.key.clone(),
        organisation: record.organisation.clone(),
        workspace: record.workspace.clone(),
        app: RequestSummary::shortened(record.app_title.as_deref().or(record.http_referer.as_deref()).unwrap_or_default()),
        kind: Some(RequestKind::of(&record.api, &record.api_type)),
        user: record.external_user.as_deref().map(RequestSummary::shortened),
        client_address: address_of(&record.client_address),
        cached: record.provider_name == RESPONSE_CACHE,
        guardrail_actions: record.guardrail_actions.clone(),
        cause: non_empty(&record.failure_cause).map(|label| serde_json::from_value(label.into()).unwrap_or(FailureCause::Other)),
        streamed: record.streamed,
        ending: record.ending.clone(),
        error_type: non_empty(&record.error_type),
        status: u16::try_from(record.status).ok().filter(|status| *status > 0),
        attempts: record.attempts.len(),
        first_token_ms: record.first_token_us.map(millis),
        duration_ms: record.generation_us.or(record.first_token_us).map(|micros| micros / 1_000),
        prompt_tokens: usage.prompt_tokens,
        completion_tokens: usage.completion_tokens,
        charged_usd: record.charged.as_ref().map(Money::from).unwrap_or_default().to_string(),
    }
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

fn millis(micros: u64) -> f64 {
    micros as f64 / 1e3
}

/// In characters.
const LONGEST_TEXT: usize = 200;
/// In bytes.
const LONGEST_USER: usize = 1_024;

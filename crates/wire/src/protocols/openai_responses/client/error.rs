//! An error in OpenAI's form: SDKs read `message`, `type`, `param` and `code`.

use tidegate_json::Json;

use crate::model::error::{ErrorBody, ErrorType};

/// The error as a whole response.
pub(crate) fn error(body: &ErrorBody<'_>) -> Vec<u8> {
    let mut out = b"{\"error\":{".to_vec();
    let mut error = Json::new(&mut out);
    error.string_at("message", body.message);
    error.string_at("type", body.openai_type());
    match body.param {
        Some(param) => error.string_at("param", param),
        None => error.raw_at("param", b"null"),
    }
    error.string_at("code", code(body));
    body.write_details(&mut error);
    out.push(b'}');
    body.write_siblings(&mut Json::continuing(&mut out));
    out.push(b'}');
    out
}

/// The `error` of a response that failed while it was streamed.
pub(super) fn of_response(body: &ErrorBody<'_>) -> Vec<u8> {
    let mut out = b"{".to_vec();
    let mut error = Json::new(&mut out);
    error.string_at("code", code(body));
    error.string_at("message", body.message);
    body.write_details(&mut error);
    out.push(b'}');
    out
}

/// From this code, agents decide whether to wait, to shorten the conversation, or to give up.
fn code<'a>(body: &ErrorBody<'a>) -> &'a str {
    match body.error_type {
        _ if let Some(code) = body.provider_code.filter(|code| body.passes_code_on && code.parse::<u64>().is_err()) => code,
        // Clients then send the whole conversation.
        Some(ErrorType::InvalidRequest) if body.param == Some("previous_response_id") => "previous_response_not_found",
        Some(ErrorType::ProviderOverloaded) => "server_is_overloaded",
        Some(ErrorType::PaymentRequired) => "insufficient_quota",
        Some(ErrorType::Authentication) => "invalid_api_key",
        Some(ErrorType::ProviderUnavailable | ErrorType::Server | ErrorType::Unmapped | ErrorType::Timeout) | None => "server_error",
        Some(other) => other.as_str(),
    }
}

//! An error in Anthropic's form.

use bytes::BytesMut;
use tidegate_json::Json;

use super::request::THREAD;
use crate::model::error::ErrorBody;

/// The whole response, or the data of the event that ends a stream.
pub(crate) fn error(body: &ErrorBody<'_>) -> Vec<u8> {
    let mut out = b"{\"type\":\"error\",\"error\":{".to_vec();
    let mut error = Json::new(&mut out);
    error.string_at("type", kind(body.code));
    error.string_at("message", &body.message_with("prompt is too long", "prompt is too long"));
    error.optional_string_at("param", body.param);
    if body.param == Some(THREAD) {
        // The SDKs then send whole conversations.
        error.raw_at("details", br#"{"error_code":"thread_unsupported_request"}"#);
    }
    body.write_details(&mut error);
    out.push(b'}');
    body.write_siblings(&mut Json::continuing(&mut out));
    out.push(b'}');
    out
}

/// Ends a stream that failed.
pub(crate) fn write_stream_error(body: &ErrorBody<'_>, out: &mut BytesMut) {
    for chunk in [b"event: error\ndata: ".as_slice(), &error(body), b"\n\n"] {
        out.extend_from_slice(chunk);
    }
}

fn kind(status: u16) -> &'static str {
    match status {
        401 => "authentication_error",
        402 => "billing_error",
        403 => "permission_error",
        404 => "not_found_error",
        408 | 504 | 524 => "timeout_error",
        413 => "request_too_large",
        429 => "rate_limit_error",
        503 | 529 => "overloaded_error",
        500.. => "api_error",
        _ => "invalid_request_error",
    }
}

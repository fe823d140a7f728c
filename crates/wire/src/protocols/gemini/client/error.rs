//! An error in Google's form. Clients read `code` and `status`, and some of them read from `details` how long to wait.

use bytes::BytesMut;
use tidegate_json::Json;

use super::frames::Frames;
use crate::model::{api::Framing, error::ErrorBody};

/// The error as a whole response.
pub(crate) fn error(body: &ErrorBody<'_>) -> Vec<u8> {
    let mut out = b"{\"error\":{".to_vec();
    let mut error = Json::new(&mut out);
    error.integer_at("code", u64::from(body.code));
    let prefix = "The input token count exceeds the maximum number of tokens allowed";
    error.string_at("message", &body.message_with("exceeds the maximum number of tokens", prefix));
    error.string_at("status", status(body.code));
    if body.param.is_some() || body.retry_after.is_some() {
        write_details(body, error.key("details"));
    }
    body.write_details(&mut error);
    out.push(b'}');
    body.write_siblings(&mut Json::continuing(&mut out));
    out.push(b'}');
    out
}

/// Ends a stream that failed.
pub(crate) fn write_stream_error(framing: Framing, body: &ErrorBody<'_>, out: &mut BytesMut) {
    Frames::new(framing).fail(&error(body), out);
}

fn write_details(body: &ErrorBody<'_>, out: &mut Vec<u8>) {
    out.push(b'[');
    if let Some(param) = body.param {
        out.extend_from_slice(b"{\"@type\":\"type.googleapis.com/google.rpc.BadRequest\",\"fieldViolations\":[{");
        let mut violation = Json::new(out);
        violation.string_at("field", param);
        violation.string_at("description", body.message);
        out.extend_from_slice(b"}]}");
    }
    if let Some(wait) = body.retry_after {
        if body.param.is_some() {
            out.push(b',');
        }
        out.extend_from_slice(b"{\"@type\":\"type.googleapis.com/google.rpc.RetryInfo\",\"retryDelay\":\"");
        out.extend_from_slice(format!("{}s\"}}", wait.as_millis().div_ceil(1000)).as_bytes());
    }
    out.push(b']');
}

/// The name in `google.rpc.Code` for an HTTP status.
fn status(code: u16) -> &'static str {
    match code {
        401 => "UNAUTHENTICATED",
        402 | 412 => "FAILED_PRECONDITION",
        403 => "PERMISSION_DENIED",
        404 => "NOT_FOUND",
        405 | 426 => "UNIMPLEMENTED",
        408 | 504 | 524 => "DEADLINE_EXCEEDED",
        409 => "ABORTED",
        429 => "RESOURCE_EXHAUSTED",
        502 | 503 | 529 => "UNAVAILABLE",
        500.. => "INTERNAL",
        _ => "INVALID_ARGUMENT",
    }
}

//! Writes the result of a line in the format of its batch.

use bytes::Bytes;
use serde_json::json;

use super::record::{Batch, Format, Stop};
use crate::pipeline::generation::Uncharged;

/// The result of a line, on its way into the log.
pub(super) struct LineResult {
    /// See [`Progress::mark_done`](super::Progress::mark_done).
    pub(super) lines: (u64, u64),
    pub(super) kind: Kind,
    /// One line of JSON, without its end.
    pub(super) text: Vec<u8>,
    pub(super) uncharged: Option<Uncharged>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Succeeded,
    Failed,
    Skipped,
}

/// What the gateway has responded to a line.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) id: String,
    pub(super) body: Bytes,
    pub(super) uncharged: Option<Uncharged>,
}

pub(super) fn of_response(batch: &Batch, lines: (u64, u64), custom_id: &str, response: Response) -> LineResult {
    let Response { status, id, body, uncharged } = response;
    let custom_id = json!(custom_id);
    let kind = if status == 200 { Kind::Succeeded } else { Kind::Failed };
    let (before, after) = match (batch.format, kind) {
        (Format::Openai, _) => {
            let own = request_id(batch, lines);
            let id = json!(id);
            (
                format!(r#"{{"id":"{own}","custom_id":{custom_id},"response":{{"status_code":{status},"request_id":{id},"body":"#),
                r#"},"error":null}"#,
            )
        }
        (Format::Anthropic, Kind::Succeeded) => (format!(r#"{{"custom_id":{custom_id},"result":{{"type":"succeeded","message":"#), "}}"),
        (Format::Anthropic, _) => (format!(r#"{{"custom_id":{custom_id},"result":{{"type":"errored","error":"#), "}}"),
    };
    let mut text = [before.as_bytes(), &body, after.as_bytes()].concat();
    // JSON has line breaks only between its values.
    text.iter_mut().filter(|byte| matches!(byte, b'\n' | b'\r')).for_each(|byte| *byte = b' ');
    LineResult { lines, kind, text, uncharged }
}

pub(super) fn of_skipped(batch: &Batch, lines: (u64, u64), custom_id: &str, stop: Stop) -> LineResult {
    let (code, message) = stop.error();
    let line = match (batch.format, stop) {
        (Format::Openai, _) => {
            json!({ "id": request_id(batch, lines), "custom_id": custom_id, "response": null, "error": { "code": code, "message": message } })
        }
        (Format::Anthropic, Stop::Expired) => json!({ "custom_id": custom_id, "result": { "type": "expired" } }),
        (Format::Anthropic, Stop::Budget) => {
            let error = json!({ "type": "error", "error": { "type": "billing_error", "message": message } });
            json!({ "custom_id": custom_id, "result": { "type": "errored", "error": error } })
        }
        (Format::Anthropic, _) => json!({ "custom_id": custom_id, "result": { "type": "canceled" } }),
    };
    LineResult { lines, kind: Kind::Skipped, text: line.to_string().into(), uncharged: None }
}

fn request_id(batch: &Batch, (_, end): (u64, u64)) -> String {
    format!("batch_req_{}_{}", batch.id, end - 1)
}

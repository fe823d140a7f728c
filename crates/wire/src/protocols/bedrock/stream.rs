//! The events of InvokeModelWithResponseStream and ConverseStream, as server-sent events of the Messages API.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::BytesMut;
use serde_json::{Value, json};
use tidegate_json::{
    on_one_line,
    scan::{self, Checked},
};

use super::{
    frames::{Frame, Frames},
    response::{stop_reason, usage},
};
use crate::model::{
    event,
    failure::{self, Failure, FailureKind},
};

#[derive(Debug, Default)]
pub(crate) struct EventConverter {
    frames: Frames,
    converse: Converse,
}

/// Converse announces only blocks of tool calls, and reports usage after the stop reason.
#[derive(Debug, Default)]
struct Converse {
    /// Our index of the open block. Its own indices may have gaps.
    open: Option<usize>,
    blocks: usize,
    stop_reason: Option<&'static str>,
}

impl EventConverter {
    /// Appends the events that the chunk completes. After an error, `out` has those before it.
    pub(crate) fn push(&mut self, chunk: &[u8], out: &mut BytesMut) -> Result<(), Failure> {
        self.frames.push(chunk, |Frame { event, error, payload }| {
            let payload = Checked::alone(scan::check(payload).map_or("null", |value| value.text(payload)));
            match event {
                _ if !error.is_empty() => Err(failure::reported_in_body(
                    json!({ "type": error, "message": payload.pick(["message"])[0].text() }).to_string().as_bytes(),
                )),
                "chunk" => {
                    let data = payload.pick(["bytes"])[0].text().and_then(|bytes| STANDARD.decode(&*bytes).ok());
                    let data =
                        data.ok_or_else(|| Failure::seen(FailureKind::Malformed, "a chunk of the provider's stream is not base64"))?;
                    // The event has its name in `type`.
                    [b"data: ".as_slice(), &on_one_line(&data), b"\n\n"].into_iter().for_each(|part| out.extend_from_slice(part));
                    Ok(())
                }
                _ => self.converse.push(event, payload, out),
            }
        })
    }
}

impl Converse {
    fn push(&mut self, event: &str, payload: Checked<'_>, out: &mut BytesMut) -> Result<(), Failure> {
        match event {
            "messageStart" => {
                let usage = json!({ "input_tokens": 0, "output_tokens": 0 });
                let message = json!({ "type": "message", "role": "assistant", "content": [], "stop_reason": null, "usage": usage });
                write(out, json!({ "type": "message_start", "message": message }));
            }
            "contentBlockStart"
                if let [call] = payload.pick(["start"])[0].pick(["toolUse"])
                    && call.starts_with('{') =>
            {
                let [id, name] = call.pick(["toolUseId", "name"]).map(Checked::text);
                self.start(json!({ "type": "tool_use", "id": id, "name": name, "input": {} }), out);
            }
            "contentBlockDelta" => self.delta(payload.pick(["delta"])[0], out),
            "contentBlockStop" => self.stop(out),
            "messageStop" => {
                self.stop(out);
                self.stop_reason = Some(stop_reason(payload.pick(["stopReason"])[0])?);
            }
            "metadata" if let Some(reason) = self.stop_reason => {
                let usage = usage(payload.pick(["usage"])[0]);
                write(out, json!({ "type": "message_delta", "delta": { "stop_reason": reason, "stop_sequence": null }, "usage": usage }));
                write(out, json!({ "type": "message_stop" }));
            }
            _ => {}
        }
        Ok(())
    }

    fn delta(&mut self, delta: Checked<'_>, out: &mut BytesMut) {
        let [text, call, reasoning] = delta.pick(["text", "toolUse", "reasoningContent"]);
        let [reasoning, signature, redacted] = reasoning.pick(["text", "signature", "redactedContent"]).map(Checked::text);
        let thinking = || Some(json!({ "type": "thinking", "thinking": "", "signature": "" }));
        let (block, delta) = if let Some(text) = text.text().filter(|text| !text.is_empty()) {
            (Some(json!({ "type": "text", "text": "" })), json!({ "type": "text_delta", "text": text }))
        } else if let Some(input) = call.pick(["input"])[0].text() {
            (None, json!({ "type": "input_json_delta", "partial_json": input }))
        } else if let Some(text) = reasoning {
            (thinking(), json!({ "type": "thinking_delta", "thinking": text }))
        } else if let Some(signature) = signature {
            (thinking(), json!({ "type": "signature_delta", "signature": signature }))
        } else if let Some(data) = redacted {
            return self.start(json!({ "type": "redacted_thinking", "data": data }), out);
        } else {
            return;
        };
        if let Some(block) = block.filter(|_| self.open.is_none()) {
            self.start(block, out);
        }
        if let Some(index) = self.open {
            write(out, json!({ "type": "content_block_delta", "index": index, "delta": delta }));
        }
    }

    fn start(&mut self, block: Value, out: &mut BytesMut) {
        self.stop(out);
        write(out, json!({ "type": "content_block_start", "index": self.blocks, "content_block": block }));
        self.open = Some(self.blocks);
        self.blocks += 1;
    }

    fn stop(&mut self, out: &mut BytesMut) {
        if let Some(index) = self.open.take() {
            write(out, json!({ "type": "content_block_stop", "index": index }));
        }
    }
}

fn write(out: &mut BytesMut, event: Value) {
    event::write(out, event["type"].as_str().unwrap_or_default().as_bytes(), event.to_string().as_bytes());
}

#[cfg(test)]
mod tests {
    use super::{super::frames::tests::frame, *};

    fn convert(frames: &[(&str, &str)]) -> (Vec<Value>, Result<(), Failure>) {
        let header = |name: &str| if name.ends_with("Exception") { ":exception-type" } else { ":event-type" };
        let stream: Vec<u8> = frames.iter().flat_map(|(name, payload)| frame(header(name), name, payload)).collect();
        let mut out = BytesMut::new();
        let result = EventConverter::default().push(&stream, &mut out);
        (
            str::from_utf8(&out).unwrap().lines().filter_map(|line| tidegate_json::from_str(line.strip_prefix("data: ")?).ok()).collect(),
            result,
        )
    }

    #[test]
    fn blocks_are_announced_and_numbered_and_usage_comes_with_the_stop_reason() {
        let (events, result) = convert(&[
            ("contentBlockDelta", r#"{"contentBlockIndex": 1, "delta": {"reasoningContent": {"text": "Hm"}}, "p": "abc"}"#),
            ("contentBlockStop", "{}"),
            ("contentBlockStart", r#"{"contentBlockIndex": 3, "start": {"toolUse": {"toolUseId": "t", "name": "f"}}}"#),
            ("contentBlockDelta", r#"{"delta": {"toolUse": {"input": "{}"}}}"#),
            ("futureEvent", "{}"),
            ("messageStop", r#"{"stopReason": "tool_use"}"#),
            ("metadata", r#"{"usage": {"inputTokens": 3, "outputTokens": 2, "cacheReadInputTokens": 9}}"#),
        ]);
        assert_eq!(result, Ok(()));
        let kinds: Vec<String> = events.iter().map(|event| format!("{} {}", event["type"].as_str().unwrap(), event["index"])).collect();
        let blocks = [0, 1].map(|index| ["start", "delta", "stop"].map(|step| format!("content_block_{step} {index}"))).concat();
        assert_eq!(kinds, [&blocks[..], &["message_delta null".to_owned(), "message_stop null".to_owned()]].concat());
        assert_eq!((&events[6]["delta"]["stop_reason"], &events[6]["usage"]["cache_read_input_tokens"]), (&json!("tool_use"), &json!(9)));
    }

    #[test]
    fn an_exception_after_status_200_is_classified_and_keeps_the_events_before_it() {
        for (exception, kind) in [("throttlingException", FailureKind::RateLimited), ("modelStreamErrorException", FailureKind::Server)] {
            let (events, result) = convert(&[("chunk", r#"{"bytes": "eyJ0eXBlIjoKInBpbmcifQ=="}"#), (exception, r#"{"message": "No"}"#)]);
            assert_eq!((events, result.unwrap_err().kind), (vec![json!({ "type": "ping" })], kind));
        }
    }
}

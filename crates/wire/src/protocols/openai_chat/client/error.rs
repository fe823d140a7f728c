//! An error: as the whole response, or as the end of a stream.

use bytes::{BufMut, BytesMut};
use tidegate_json::Json;

use super::CHUNK;
use crate::model::{error::ErrorBody, facts::Stamp};

/// The whole response.
pub(crate) fn error(error: &ErrorBody<'_>) -> Vec<u8> {
    let mut out = Vec::with_capacity(256);
    out.push(b'{');
    write_fields(error, &mut out);
    out.push(b'}');
    out
}

fn write_fields(body: &ErrorBody<'_>, out: &mut Vec<u8>) {
    out.extend_from_slice(b"\"error\":{\"code\":");
    Json::new(out).integer(u64::from(body.code));
    let mut error = Json::continuing(out);
    error.string_at("message", &body.message_with("maximum context length", "This model's maximum context length is exceeded"));
    error.string_at("type", body.openai_type());
    error.optional_string_at("param", body.param);
    body.write_details(&mut error);
    out.push(b'}');
    body.write_siblings(&mut Json::continuing(out));
}

/// Ends a stream that failed after its first byte: a chunk with the error at its top level and `finish_reason: "error"`, then [`write_end`].
pub(crate) fn write_stream_error(stamp: &Stamp, error: &ErrorBody<'_>, out: &mut BytesMut) {
    let mut chunk = Vec::with_capacity(384);
    chunk.push(b'{');
    let mut fields = Json::new(&mut chunk);
    fields.string_at("id", &stamp.generation_id);
    fields.string_at("object", CHUNK);
    fields.integer_at("created", stamp.created);
    fields.string_at("model", &stamp.model);
    fields.string_at("provider", &stamp.provider);
    chunk.push(b',');
    write_fields(error, &mut chunk);
    chunk.extend_from_slice(b",\"choices\":[{\"index\":0,\"delta\":{\"role\":\"assistant\",\"content\":\"\"},\"finish_reason\":\"error\",\"native_finish_reason\":\"error\"}]}");
    out.reserve(chunk.len() + 24);
    out.put_slice(b"data: ");
    out.put_slice(&chunk);
    write_end(error, out);
}

/// Ends the error chunk, and repeats the error alone before `[DONE]`. The AI SDK takes any event with `choices` for an ordinary chunk.
pub(crate) fn write_end(body: &ErrorBody<'_>, out: &mut BytesMut) {
    if !body.reads_error_chunk {
        out.put_slice(b"\n\ndata: ");
        out.put_slice(&error(body));
    }
    out.put_slice(b"\n\ndata: [DONE]\n\n");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_error_is_a_chunk_and_then_the_error_alone() {
        let stamp = Stamp { generation_id: "gen-1".into(), model: "a/b".into(), provider: "A".into(), created: 7 };
        let mut out = BytesMut::new();
        write_stream_error(&stamp, &ErrorBody { code: 502, message: "cut", ..ErrorBody::default() }, &mut out);
        let text = std::str::from_utf8(&out).unwrap();
        let events = text.strip_prefix("data: ").unwrap().strip_suffix("\n\ndata: [DONE]\n\n").unwrap();
        let events = <[&str; 2]>::from(events.split_once("\n\ndata: ").unwrap());
        let [chunk, alone] = events.map(|event| tidegate_json::from_str::<serde_json::Value>(event).unwrap());
        assert_eq!(alone, serde_json::json!({ "error": chunk["error"] }));
        assert_eq!(chunk["error"]["code"], 502);
        assert_eq!(chunk["choices"][0]["finish_reason"], "error");
        assert_eq!(chunk["choices"][0]["delta"]["content"], "");
        let mut out = BytesMut::new();
        write_stream_error(&stamp, &ErrorBody { reads_error_chunk: true, ..ErrorBody::default() }, &mut out);
        assert_eq!(std::str::from_utf8(&out).unwrap().matches("data: ").count(), 2);
    }
}

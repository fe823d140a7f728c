//! The fields of an access log line. They are an allow list, without API keys, prompts or header values that a client chose.

use std::io::Write;
use std::net::IpAddr;
use std::time::Duration;

use tidegate_runtime::client_address::ClientAddress;
use tidegate_wire::{Api, Facts};

use crate::context::Stamp;
use crate::pipeline::generation::Generation;
use crate::records::finished::End;
use crate::spend::bill::Bill;

/// The name of a field with the comma, quotes and colon around it, so that all are written at once.
macro_rules! key {
    ($name:literal) => {
        concat!(",\"", $name, "\":")
    };
}

/// Appends the line of a generation, without its line end.
pub(crate) fn generation(line: &mut Vec<u8>, generation: &Generation, end: End, facts: &Facts, bill: &Bill, elapsed: Duration) {
    let context = &generation.context;
    let mut fields = Fields::begin(line);
    fields.number(key!("ts_ms"), context.arrived.created_ms);
    fields.text(key!("id"), &context.arrived.id);
    fields.client_address(context.arrived.client);
    fields.plain(key!("trace_id"), &generation.trace().context.trace_id_hex());
    fields.text(key!("key"), &generation.context.principal.name);
    fields.plain(key!("api"), context.arrived.api.as_str().as_bytes());
    fields.text(key!("model"), &generation.context.state.model(context.model).slug);
    fields.number(key!("status"), u64::from(end.status));
    if !end.error_type.is_empty() {
        fields.text(key!("error_type"), end.error_type);
    }
    fields.flag(key!("stream"), context.streamed);
    if let Some(target) = generation.target() {
        fields.text(key!("provider"), &target.provider.info.slug);
        fields.text(key!("endpoint"), &target.name);
    }
    fields.number(key!("attempts"), generation.attempts().len() as u64);
    if let Some(last) = generation.attempts().last() {
        fields.text(key!("outcome"), last.end.label());
        fields.text(key!("credential"), generation.context.state.credential_name(last.plan.credential));
    }
    let times = generation.times();
    if let Some(first_response_at) = times.first_response_at {
        fields.micros(key!("first_token_ms"), first_response_at - times.received);
    }
    fields.micros(key!("duration_ms"), elapsed);
    fields.micros(key!("overhead_ms"), times.overhead());
    fields.number(key!("request_bytes"), context.request_bytes as u64);
    fields.number(key!("prompt_tokens"), bill.usage.prompt_tokens);
    fields.number(key!("completion_tokens"), bill.usage.completion_tokens);
    if bill.usage.cached_tokens > 0 {
        fields.number(key!("cached_tokens"), bill.usage.cached_tokens);
    }
    fields.raw(key!("cost_usd"), bill.charge.total.text().as_str().as_bytes());
    if let Some(reason) = facts.finish_reason {
        fields.text(key!("finish_reason"), reason.as_str());
    }
    fields.end();
}

/// What else is known of a request without a generation.
#[derive(Clone, Copy)]
pub(crate) enum Asked<'a> {
    Unknown,
    /// The name of its API key.
    WithKey(&'a str),
    /// It is for something that does not exist.
    Nowhere {
        method: &'a str,
        path: &'a str,
    },
}

/// Appends the line of a request that never became a generation: rejected, or only a question about the catalog or a key.
pub(crate) fn plain(line: &mut Vec<u8>, stamp: Stamp, id: &str, api: Option<Api>, status: u16, error_type: &str, asked: Asked<'_>) {
    let mut fields = Fields::begin(line);
    fields.number(key!("ts_ms"), stamp.created_ms);
    fields.text(key!("id"), id);
    fields.client_address(stamp.client);
    if let Some(api) = api {
        fields.plain(key!("api"), api.as_str().as_bytes());
    }
    fields.number(key!("status"), u64::from(status));
    if !error_type.is_empty() {
        fields.text(key!("error_type"), error_type);
    }
    match asked {
        Asked::Unknown => {}
        Asked::WithKey(name) => fields.text(key!("key"), name),
        Asked::Nowhere { method, path } => {
            fields.text(key!("method"), method);
            fields.text(key!("path"), path);
        }
    }
    fields.end();
}

/// Members of a JSON object, written straight into the buffer. Names are made by [`key!`].
///
/// Its larger methods are not inlined: one copy of each stays in the cache for the whole line, and twenty copies would each have to be fetched.
struct Fields<'a> {
    line: &'a mut Vec<u8>,
    first: bool,
}

impl<'a> Fields<'a> {
    fn begin(line: &'a mut Vec<u8>) -> Self {
        line.push(b'{');
        Self { line, first: true }
    }

    fn name(&mut self, name: &'static str) {
        let comma = usize::from(std::mem::replace(&mut self.first, false));
        self.line.extend_from_slice(name.as_bytes().get(comma..).unwrap_or_default());
    }

    #[inline(never)]
    fn number(&mut self, name: &'static str, value: u64) {
        self.name(name);
        self.line.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
    }

    /// Milliseconds with three decimals.
    #[inline(never)]
    fn micros(&mut self, name: &'static str, value: Duration) {
        self.name(name);
        let micros = u64::try_from(value.as_micros()).unwrap_or(u64::MAX);
        self.line.extend_from_slice(itoa::Buffer::new().format(micros / 1000).as_bytes());
        let rest = micros % 1000;
        let digit = |value: u64| b'0' + u8::try_from(value % 10).unwrap_or(0);
        self.line.extend_from_slice(&[b'.', digit(rest / 100), digit(rest / 10), digit(rest)]);
    }

    #[inline(never)]
    fn client_address(&mut self, client: ClientAddress) {
        let Some(address) = client.recorded() else { return };
        self.name(key!("client_address"));
        match address {
            // Without the formatting machinery, because nearly every line has one.
            IpAddr::V4(address) => {
                for (before, part) in b"\"...".iter().copied().zip(address.octets()) {
                    self.line.push(before);
                    self.line.extend_from_slice(itoa::Buffer::new().format(part).as_bytes());
                }
            }
            IpAddr::V6(address) => {
                // Writing to a Vec cannot fail.
                let _ = write!(self.line, "\"{address}");
            }
        }
        self.line.push(b'"');
    }

    fn flag(&mut self, name: &'static str, value: bool) {
        self.name(name);
        self.line.extend_from_slice(if value { b"true" } else { b"false" });
    }

    /// A value that is JSON already.
    #[inline(never)]
    fn raw(&mut self, name: &'static str, value: &[u8]) {
        self.name(name);
        self.line.extend_from_slice(value);
    }

    /// A string without anything to escape.
    #[inline(never)]
    fn plain(&mut self, name: &'static str, value: &[u8]) {
        self.name(name);
        self.line.push(b'"');
        self.line.extend_from_slice(value);
        self.line.push(b'"');
    }

    #[inline(never)]
    fn text(&mut self, name: &'static str, value: &str) {
        // Nearly every value has nothing to escape; checking that first is cheaper than looking at each byte while writing it.
        if tidegate_json::is_plain(value.as_bytes()) {
            return self.plain(name, value.as_bytes());
        }
        self.name(name);
        self.line.push(b'"');
        for byte in value.bytes() {
            match byte {
                b'"' | b'\\' => self.line.extend_from_slice(&[b'\\', byte]),
                0..0x20 => {
                    // Writing to a Vec cannot fail.
                    let _ = write!(self.line, "\\u{byte:04x}");
                }
                _ => self.line.push(byte),
            }
        }
        self.line.push(b'"');
    }

    fn end(self) {
        self.line.push(b'}');
    }
}

#[cfg(test)]
mod tests {
    use tidegate_runtime::client_address::ClientAddresses;

    use super::*;

    #[test]
    fn who_asks_for_what_there_is_not_is_logged_with_method_and_path() {
        let mut line = Vec::new();
        let client = ClientAddresses::default().of_peer([203, 0, 113, 7].into());
        plain(
            &mut line,
            Stamp { created_ms: 7, client },
            "gen-1",
            None,
            400,
            "invalid_request",
            Asked::Nowhere { method: "POST", path: "/v1/\"files" },
        );
        let expected = r#"{"ts_ms":7,"id":"gen-1","client_address":"203.0.113.7","status":400,"error_type":"invalid_request","method":"POST","path":"/v1/\"files"}"#;
        assert_eq!(String::from_utf8(line).unwrap(), expected);
    }

    #[test]
    fn a_line_is_json_whatever_the_values() {
        let mut line = Vec::new();
        let mut fields = Fields::begin(&mut line);
        fields.text(key!("name"), "a\"b\\c\nd\u{1}é");
        fields.micros(key!("ms"), Duration::from_micros(1_234_005));
        fields.number(key!("n"), 7);
        fields.flag(key!("f"), true);
        fields.end();
        let value: serde_json::Value = tidegate_json::from_slice(&line).expect("valid JSON");
        assert_eq!(value, serde_json::json!({"name": "a\"b\\c\nd\u{1}é", "ms": 1234.005, "n": 7, "f": true}));
    }
}

//! JSON-RPC messages of MCP, and the headers that repeat parts of them.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use tidegate_http::Fields;

/// A message that breaks the protocol.
#[derive(Debug)]
pub struct Invalid {
    /// The JSON-RPC error code.
    pub code: i32,
    /// What is wrong, for the client.
    pub message: String,
    /// The HTTP status.
    pub status: u16,
}

impl Invalid {
    fn new(code: i32, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), status: 400 }
    }
}

/// A JSON object whose values keep their bytes, so unknown fields and large numbers pass unchanged. Of a repeated field only the last is kept,
/// so a server cannot read another value than the one that was checked.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Object(BTreeMap<String, Box<RawValue>>);

/// A request, a notification or a response of a client.
pub struct Message {
    /// Empty for a response.
    pub method: String,
    /// Absent in a notification.
    pub id: Option<Value>,
    /// Absent if they are `null`.
    pub params: Option<Object>,
    /// `result` or `error`.
    pub outcome: Object,
}

impl Object {
    /// Empty if `value` is no object.
    pub fn of(value: &Value) -> Self {
        Self::read(value.to_string().as_bytes()).unwrap_or_default()
    }

    /// `None` if it is no object, or has too many fields.
    pub fn read(json: &[u8]) -> Option<Self> {
        tidegate_json::from_slice(json).ok()
    }

    /// Whether the field is there, even as `null`.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// `None` also if it has another type.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        tidegate_json::from_str(self.0.get(name)?.get()).ok()
    }

    /// A value as it was written.
    pub fn raw(&self, name: &str) -> Option<&RawValue> {
        self.0.get(name).map(AsRef::as_ref)
    }

    /// Whether the field is an object, even one that is too large to read.
    pub fn has_object(&self, name: &str) -> bool {
        self.raw(name).is_some_and(|value| value.get().starts_with('{'))
    }

    /// An ID. `None` also if it is too long to be one.
    pub fn id(&self, name: &str) -> Option<Value> {
        self.raw(name).filter(|id| id.get().len() <= MAX_WRITTEN_ID).and_then(|_| self.get(name))
    }

    /// Empty if there is none.
    pub fn object(&self, name: &str) -> Self {
        self.get(name).unwrap_or_default()
    }

    /// Adds or replaces a field.
    pub fn set(&mut self, name: &str, value: impl Serialize) {
        self.0.extend(to_raw_value(&value).ok().map(|value| (name.to_owned(), value)));
    }

    /// Edits an object in this one, and creates it if there is none.
    pub fn edit(&mut self, name: &str, edit: impl FnOnce(&mut Self)) {
        let mut inner = self.object(name);
        edit(&mut inner);
        self.set(name, inner);
    }

    /// Removes the other fields.
    pub fn retain(&mut self, keep: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| keep(name));
    }

    /// On one line. Line breaks in JSON are never inside a string.
    pub fn to_json(&self) -> String {
        let json = serde_json::to_string(self).unwrap_or_default();
        if memchr::memchr2(b'\r', b'\n', json.as_bytes()).is_some() { json.replace(['\r', '\n'], " ") } else { json }
    }

    /// Whether this message of a server ends a request.
    pub fn is_response(&self) -> bool {
        !self.has("method") && (self.has("result") || self.has("error"))
    }
}

impl Message {
    /// A request or notification of the gateway's own.
    pub fn new(method: &str, id: Option<&str>, params: Object) -> Self {
        Self { method: method.to_owned(), id: id.map(Into::into), params: Some(params), outcome: Object::default() }
    }

    /// Reads and checks the body of a client's POST.
    pub fn read(json: &[u8]) -> Result<Self, Invalid> {
        let invalid = |problem: &str| Err(Invalid::new(INVALID_REQUEST, format!("The body is not a JSON-RPC message: {problem}.")));
        let mut fields: Object = match tidegate_json::from_slice(json) {
            Ok(fields) => fields,
            Err(error) if error.is_data() && json.trim_ascii_start().starts_with(b"{") => return invalid("it has too many fields"),
            Err(error) if error.is_data() => return invalid("send one object per request; batches are not supported"),
            Err(error) => return Err(Invalid::new(PARSE_ERROR, format!("The body is not JSON: {error}."))),
        };
        if let Some(unknown) =
            fields.0.keys().find(|name| !["jsonrpc", "id", "method", "params", "result", "error"].contains(&name.as_str()))
        {
            return invalid(&format!("remove the field `{unknown:.64}`"));
        }
        if fields.get::<String>("jsonrpc").as_deref() != Some("2.0") {
            return invalid("`jsonrpc` must be \"2.0\"");
        }
        let method = fields.get::<String>("method").unwrap_or_default();
        let id = fields.id("id");
        if method.is_empty() != fields.is_response() || !method.is_empty() && (fields.has("result") || fields.has("error")) {
            return invalid("it needs either a `method`, or a `result` or an `error`");
        }
        let is_id = |id: &Value| id.is_i64() || id.is_u64() || id.as_str().is_some_and(|id| id.len() <= MAX_ID);
        if !method.is_empty() && fields.has("id") && !id.as_ref().is_some_and(is_id) {
            return invalid("`id` must be an integer, or a string of at most 1024 bytes");
        }
        if id.is_none() && !method.starts_with("notifications/") {
            return invalid("only notifications have no `id`");
        }
        let params = match fields.get::<Option<Object>>("params") {
            None if fields.has_object("params") => return invalid("`params` has too many fields"),
            None if fields.has("params") => return invalid("`params` must be an object"),
            params => params.flatten(),
        };
        // The gateway decides by these objects, so one that it cannot read must not pass as an empty one.
        let is_unreadable =
            |name: &&str| params.as_ref().is_some_and(|params| params.has_object(name) && params.get::<Object>(name).is_none());
        if let Some(name) = ["_meta", "capabilities", "notifications"].into_iter().find(is_unreadable) {
            return invalid(&format!("`params.{name}` has too many fields"));
        }
        // Go's parser ignores case, so it could take such a field for the tool's name.
        if params.iter().flat_map(|params| params.0.keys()).any(|name| name != "name" && name.eq_ignore_ascii_case("name")) {
            return invalid("write `params.name` in lower case");
        }
        fields.retain(|name| name == "result" || name == "error");
        Ok(Self { method, id, params, outcome: fields })
    }

    /// The ID, if the message expects a response.
    pub fn request_id(&self) -> Option<&Value> {
        self.id.as_ref().filter(|_| !self.method.is_empty())
    }

    /// `None` also if it has another type.
    pub fn param<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        self.params.as_ref()?.get(name)
    }

    /// `params._meta`; empty if there is none.
    pub fn meta(&self) -> Object {
        self.param("_meta").unwrap_or_default()
    }

    /// What `Mcp-Name` repeats.
    pub fn subject(&self) -> Option<String> {
        match self.method.as_str() {
            CALL | "prompts/get" => self.param("name"),
            "resources/read" => self.param("uri"),
            _ => None,
        }
    }

    /// The name of the tool that it calls.
    pub fn tool(&self) -> Result<String, Invalid> {
        let missing =
            || Invalid { status: 200, ..Invalid::new(INVALID_PARAMS, "`params.name` must be the name of a tool, of at most 1024 bytes.") };
        self.param("name").filter(|name: &String| name.len() <= MAX_ID).ok_or_else(missing)
    }

    /// Rejects headers that say something else than the body. Stateless requests must have them.
    pub fn check_headers(&self, fields: &Fields) -> Result<(), Invalid> {
        let version = self.meta().get::<String>(META_VERSION);
        let is_stateless = version.is_some() && self.request_id().is_some();
        let method = Some(self.method.clone()).filter(|method| !method.is_empty());
        for (name, expected) in [(VERSION, version), (METHOD, method), (NAME, self.subject())] {
            let mut sent = fields.iter().filter(|(field, _)| *field == name.as_bytes()).map(|(_, value)| decode_header(value));
            let is_right = match (sent.next(), &expected) {
                (Some(sent), Some(_)) => sent == expected,
                (None, Some(_)) => !is_stateless,
                (_, None) => true,
            };
            if !is_right || sent.next().is_some() {
                return Err(Invalid::new(HEADER_MISMATCH, format!("Send the header `{name}` once, with the value that the body has.")));
            }
        }
        Ok(())
    }

    /// On one line.
    pub fn to_json(&self) -> String {
        let mut fields = self.outcome.clone();
        fields.set("jsonrpc", "2.0");
        self.id.iter().for_each(|id| fields.set("id", id));
        self.params.iter().for_each(|params| fields.set("params", params));
        if !self.method.is_empty() {
            fields.set("method", &self.method);
        }
        fields.to_json()
    }
}

/// The successful response to the request with this `id`.
pub fn response(id: Option<&Value>, result: &Object) -> String {
    let mut fields = Object::of(&json!({ "jsonrpc": "2.0", "id": id }));
    fields.set("result", result);
    fields.to_json()
}

/// Name and version of the gateway.
pub fn implementation() -> Value {
    json!({ "name": "tidegate", "version": env!("CARGO_PKG_VERSION") })
}

/// A value that HTTP would change is sent as base64.
pub fn encode_header(value: &str) -> String {
    let is_plain = value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && value.trim() == value && !value.starts_with(BASE64);
    if is_plain { value.to_owned() } else { format!("{BASE64}{}?=", STANDARD.encode(value)) }
}

/// Reverses [`encode_header`]. `None` if the value is not UTF-8.
pub fn decode_header(value: &[u8]) -> Option<String> {
    let bytes = match value.strip_prefix(BASE64.as_bytes()).and_then(|rest| rest.strip_suffix(b"?=")) {
        Some(encoded) => STANDARD.decode(encoded).ok()?,
        None => value.to_vec(),
    };
    String::from_utf8(bytes).ok()
}

/// The version without handshake and sessions.
pub const STATELESS: &str = "2026-07-28";
/// The versions with a handshake, newest first.
pub const WITH_SESSIONS: [&str; 4] = ["2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"];

/// The method that runs a tool.
pub const CALL: &str = "tools/call";
/// The method that lists tools.
pub const LIST: &str = "tools/list";

/// The header with the protocol version.
pub const VERSION: &str = "mcp-protocol-version";
/// The header that repeats the method.
pub const METHOD: &str = "mcp-method";
/// The header that repeats [`Message::subject`].
pub const NAME: &str = "mcp-name";
/// The header with the ID of a session.
pub const SESSION: &str = "mcp-session-id";
/// Begins the headers that repeat arguments.
pub const PARAM: &str = "mcp-param-";

/// The field of `_meta` with the version of a stateless request.
pub const META_VERSION: &str = "io.modelcontextprotocol/protocolVersion";
/// The field of `_meta` with a stateless client's capabilities.
pub const META_CAPABILITIES: &str = "io.modelcontextprotocol/clientCapabilities";

const PARSE_ERROR: i32 = -32_700;
/// Error code: the body is no JSON-RPC message.
pub const INVALID_REQUEST: i32 = -32_600;
/// Error code: the method is unknown.
pub const METHOD_NOT_FOUND: i32 = -32_601;
/// Error code: `params` is wrong.
pub const INVALID_PARAMS: i32 = -32_602;
/// Error code: a header differs from the body.
pub const HEADER_MISMATCH: i32 = -32_020;
/// Error code: the protocol version is unknown.
pub const UNSUPPORTED_VERSION: i32 = -32_022;

const BASE64: &str = "=?base64?";
/// Bytes of an ID or a tool's name; errors repeat them.
const MAX_ID: usize = 1024;
/// With quotes, and each byte as an escape sequence.
const MAX_WRITTEN_ID: usize = 6 * MAX_ID + 2;

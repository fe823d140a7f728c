//! Fixed limits on requests and responses. `docs/reference/request-limits.md` lists them for users.
//!
//! Work on client or provider data is linear in its size. A limit is needed in two cases: one value is copied many times, or a few bytes of JSON
//! become a large struct in memory. The limits that a caller of this crate can set are in [`ReadLimits`](crate::ReadLimits).

/// Top-level fields of a request. The published API has about 60.
pub(crate) const MAX_FIELDS: usize = 256;

/// Bytes in the name of a top-level field. Each name is compared with every other name.
pub(crate) const MAX_FIELD_NAME: usize = 256;

/// Bytes in an object of options, such as `provider` or `reasoning`. These objects are parsed again for each endpoint.
pub const MAX_OPTIONS: usize = 64 << 10;

/// Values and field names in a JSON Schema that is rewritten. The parsed tree takes up to 400 bytes for each.
pub const MAX_SCHEMA_VALUES: usize = 100_000;

/// Parts of one message, or tools that a provider runs, that the scan of a request keeps. A request with more is translated, which takes less
/// memory for each.
pub const MAX_SCANNED: usize = 1_024;

/// An object of options as a tree; empty if it is none. [`MAX_OPTIONS`] has limited its size, so nothing is lost to a memory budget.
pub fn options_tree(json: &[u8]) -> serde_json::Map<String, serde_json::Value> {
    if let Ok(serde_json::Value::Object(options)) = tidegate_json::tree(json, MAX_OPTIONS) { options } else { serde_json::Map::new() }
}

/// Size of the definitions that are inlined into a schema, as a multiple of the size of the schema. Each definition is inlined once, so only
/// definitions that contain each other can exceed it.
pub const MAX_SCHEMA_EXPANSION: usize = 4;

/// Bytes in a name that a translation repeats: a namespace for each of its tools, or a function for each of its results. Vendors allow 64 to 128.
pub const MAX_REPEATED_NAME: usize = 512;

/// Choices in one response (`n`). OpenAI allows 128.
pub const MAX_CHOICES: u32 = 1024;

/// Bytes of an echoed prompt, summed over all choices.
pub const MAX_ECHO: usize = 32 << 20;

/// Size of the citations of a Gemini response, as a multiple of the size of its grounding metadata. Each citation repeats a URL and a quote.
pub const MAX_CITATION_EXPANSION: usize = 32;

/// Bytes of a stream's output that are kept in memory: before its first content, or for later events of a translated stream.
pub const MAX_BUFFERED_OUTPUT: u64 = 64 << 20;

/// The longest tool name that every provider accepts, in characters.
pub const PORTABLE_NAME: usize = 64;

/// Characters of a tool call's id for vendors with the quirk `call_ids: at-most-forty`.
pub const SHORT_CALL_ID: usize = 40;

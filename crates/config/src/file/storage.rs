//! Where cached and stored responses are kept.

use schemars::JsonSchema;
use serde::Deserialize;

use super::Redis;
use crate::scalar::{SecretRef, Size, Span};

/// Where the response cache and the Responses API keep responses.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Storage {
    /// A Redis for the edges of one region, other than `quota.redis`. Its `connections` and `call_timeout` are not used. If unset, each edge
    /// uses its memory.
    pub(crate) redis: Option<Redis>,
    /// Encrypts what is stored in Redis, and keys the placeholders of guardrails. It must be the same on all edges. Default: `keys_pepper`.
    pub(crate) secret: Option<SecretRef>,
    /// Size of the store in memory, without Redis. Default: `64MiB`.
    pub(crate) memory_bytes: Option<Size>,
    /// Largest cached response or stored conversation. Default: `8MiB`.
    pub(crate) entry_bytes: Option<Size>,
    /// How long the Responses API keeps a response. Default: `30d`.
    pub(crate) responses_ttl: Option<Span>,
}

//! How an MCP server gets the client's own identity.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An authorization server that exchanges tokens (RFC 8693).
#[derive(Debug, Clone, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TokenExchange {
    /// Its token endpoint. The provider's `tls`, `proxy` and address settings apply to it too.
    pub url: String,
    /// The gateway's client there.
    pub client_id: String,
    /// The name by which the authorization server knows the MCP server. Without it, `base_url` is sent as `resource`.
    #[serde(default)]
    pub audience: Option<String>,
    /// The scopes to ask for, separated by spaces.
    #[serde(default)]
    pub scope: Option<String>,
}

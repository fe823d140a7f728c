//! Providers and their credentials.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::{ConnectionTest, TestResult};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct OfferList {
    /// Empty unless the node is that of `tidegate serve`.
    pub offers: Vec<Offer>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct Offer {
    pub slug: String,
    pub name: String,
    /// The environment variable of its credential.
    pub variable: String,
    /// Whether the server was started with that variable.
    pub variable_is_set: bool,
    /// Whether a provider with this slug exists.
    pub configured: bool,
    /// One of its chat models.
    pub example_model: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct ConnectionTests {
    /// At least one edge of each region.
    pub edges: Vec<ConnectionTest>,
    /// Who did not respond.
    pub missing: Vec<String>,
}

impl ConnectionTests {
    /// Why the first call failed that did. `only` is the name of the one credential that counts. A secret header is in every call.
    pub fn failure(&self, only: Option<&str>) -> Option<&str> {
        let only = only.filter(|name| tidegate_proto::header_secret::header(name).is_none());
        let mut calls = self.edges.iter().flat_map(|edge| &edge.credentials);
        calls.find(|call| call.result == TestResult::Failed && only.is_none_or(|name| call.credential == name)).map(|call| &*call.detail)
    }

    /// Whether any call proves something. A wrong address can respond too.
    pub fn is_conclusive(&self) -> bool {
        self.edges.iter().flat_map(|edge| &edge.credentials).any(|call| matches!(call.result, TestResult::Passed | TestResult::Failed))
    }
}

/// A provider credential, without its secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CredentialSpec {
    pub provider: String,
    pub credential: String,
    pub version: u32,
    /// The id of the sealing key.
    pub kek: String,
    /// The addresses that it is bound to. Absent if no provider has used it since it was migrated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destinations: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SealedKeyList {
    /// The revision that was read.
    pub revision: u64,
    pub credentials: Vec<SealedKey>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SealedKey {
    pub provider: String,
    pub credential: String,
    pub version: u32,
    /// Part of the authenticated data.
    pub cluster: String,
    /// The id of the sealing key that wraps it.
    pub kek: String,
    /// Hex.
    pub wrapped_dek: String,
}

//! The result of `POST /admin/v1/providers/{slug}/test`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What one edge found when it called a provider. It has nothing of a response's body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConnectionTest {
    /// The name of the edge.
    pub edge: String,
    /// Its region.
    pub region: String,
    /// Empty if the edge does not have the provider yet.
    pub credentials: Vec<CredentialTest>,
}

/// The call with one provider credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CredentialTest {
    /// Its name.
    pub credential: String,
    /// How it went.
    pub result: TestResult,
    /// The same for people.
    pub detail: String,
}

/// How a call went.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum TestResult {
    /// The provider has accepted it.
    Passed,
    /// The host responded, but not in a way that proves the address and the credential.
    Reached,
    /// The connection failed, or the provider has rejected it.
    Failed,
}

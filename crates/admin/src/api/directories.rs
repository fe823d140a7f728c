//! The directories that send users and groups by SCIM.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct DirectoryList {
    /// One for each entry of `issuers` that has `scim`.
    pub directories: Vec<DirectoryView>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default, rename = "Directory")]
pub struct DirectoryView {
    /// Of its entry in `issuers`.
    pub name: String,
    /// The value of `iss`.
    pub issuer: String,
    /// Unix milliseconds, to within a minute. Null if it has never called.
    pub last_call_ms: Option<u64>,
    pub users: usize,
    pub active_users: usize,
    pub groups: usize,
    /// People who have signed in or used a token, are not disabled, and match no user. The directory cannot stop them.
    pub unmatched_count: usize,
    /// The first 1,000 of them.
    pub unmatched: Vec<UnmatchedPerson>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct UnmatchedPerson {
    /// `ISSUER#SUBJECT`.
    pub id: String,
    /// Empty if it is not known.
    pub name: String,
}

//! What clients read of a resource's spec.
//!
//! A spec stays JSON, so that an edit keeps its other fields as their author wrote them. It may be a form's input that is not validated yet, so
//! each field is read by itself.

use serde::Deserialize;
use serde_json::{Map, Value};
use tidegate_proto::header_secret;

use super::or_default;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ProviderOutline {
    #[serde(deserialize_with = "or_default")]
    pub service: Option<String>,
    pub server: Value,
    pub identity: Value,
    #[serde(deserialize_with = "or_default")]
    pub credentials: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    pub headers: Map<String, Value>,
}

impl ProviderOutline {
    pub fn of(spec: &Value) -> Self {
        Self::deserialize(spec).unwrap_or_default()
    }

    /// The names of its stored secrets: those of credentials, and those of headers.
    pub fn sealed(&self) -> Vec<String> {
        let headers = self.headers.iter().filter(|(_, value)| value["secret"] == "sealed");
        self.sealed_credentials().into_iter().chain(headers.map(|(header, _)| header_secret::name(header))).collect()
    }

    /// The header that the secret of this name is for, as the spec spells it.
    pub fn header_of(&self, secret: &str) -> Option<&str> {
        let header = header_secret::header(secret)?;
        self.headers.keys().map(String::as_str).find(|written| written.eq_ignore_ascii_case(header))
    }

    /// The names of the credentials that have a stored secret.
    pub fn sealed_credentials(&self) -> Vec<String> {
        self.credentials.iter().map(CredentialOutline::of).filter(|one| one.secret == "sealed").map(|one| one.name).collect()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct CredentialOutline {
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    #[serde(deserialize_with = "or_default")]
    pub secret: String,
}

impl CredentialOutline {
    pub fn of(spec: &Value) -> Self {
        Self::deserialize(spec).unwrap_or_default()
    }
}

/// Of the defaults, an organisation, a workspace or an API key's policy.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct PolicyOutline {
    pub organisation: Value,
    #[serde(deserialize_with = "or_default")]
    pub limits: Vec<Value>,
    pub credits: Value,
    pub store_content: Value,
    #[serde(deserialize_with = "or_default")]
    pub rules: RulesOutline,
}

impl PolicyOutline {
    pub fn of(spec: &Value) -> Self {
        Self::deserialize(spec).unwrap_or_default()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct RulesOutline {
    #[serde(deserialize_with = "or_default")]
    pub alerts: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    pub guardrails: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    pub tags: Map<String, Value>,
    pub cache: Value,
    pub store_responses: Value,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct GuardrailOutline {
    pub action: Value,
    #[serde(deserialize_with = "or_default")]
    pub detect: Vec<Value>,
    #[serde(deserialize_with = "or_default")]
    pub patterns: Map<String, Value>,
    #[serde(deserialize_with = "or_default")]
    pub service: Option<String>,
}

impl GuardrailOutline {
    pub fn of(spec: &Value) -> Self {
        Self::deserialize(spec).unwrap_or_default()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct IssuerOutline {
    #[serde(deserialize_with = "or_default")]
    pub mappings: Vec<MappingOutline>,
}

impl IssuerOutline {
    pub fn of(spec: &Value) -> Self {
        Self::deserialize(spec).unwrap_or_default()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct MappingOutline {
    #[serde(deserialize_with = "or_default")]
    pub policy: PolicyOutline,
}

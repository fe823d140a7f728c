//! Identity providers whose tokens are accepted in place of API keys.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use super::KeyPolicy;
use crate::scalar::Named;

/// An identity provider or Kubernetes cluster whose JWTs are accepted in place of API keys.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Issuer {
    /// The exact value of the claim `iss`.
    pub(crate) issuer: String,
    /// The claim `aud` must have one of these values.
    pub(crate) audiences: Vec<String>,
    /// URL of the issuer's public keys (JWKS), or `kubernetes` for the cluster in which the edge runs. Default: found by OpenID discovery.
    pub(crate) jwks: Option<String>,
    /// PEM file of additional CAs for fetching the keys.
    pub(crate) ca: Option<PathBuf>,
    /// The claim that identifies a user in limits and records: a name, or a JSON pointer. Default: `sub`.
    pub(crate) subject_claim: Option<String>,
    /// People who have no access, by the value of `subject_claim`: no tokens, console sessions or personal keys. In a mesh, prefer
    /// `tidegate people disable`, which a rollback does not undo.
    #[serde(default)]
    pub(crate) disabled_subjects: Vec<String>,
    /// Lets people sign in with `tidegate login`.
    pub(crate) login: Option<Login>,
    /// What the holders of tokens may do. The first mapping that matches applies, and a token without one is rejected.
    pub(crate) mappings: Vec<Mapping>,
}

/// An OAuth client of the issuer that allows the device authorization grant, or redirects to a loopback address.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Login {
    /// The client's ID.
    pub(crate) client_id: String,
    /// The client's secret, for issuers that give one to installed applications, as Google does. Edges publish it to everyone, so never use
    /// the secret of a confidential client here.
    pub(crate) client_secret: Option<String>,
    /// The scopes to ask for. Default: `[openid, profile, email, offline_access]`.
    pub(crate) scopes: Option<Vec<String>>,
}

/// Access for the holders of tokens with certain claims.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Mapping {
    /// Claims by name, dotted path or JSON pointer, each with a pattern for its value, one of its elements or one of its scopes. All must match. Default: every token.
    pub(crate) claims: Named<String>,
    /// Name of the workspace that pays.
    pub(crate) workspace: Option<String>,
    /// What each holder may do, as if they had a key of their own.
    pub(crate) policy: KeyPolicy,
}

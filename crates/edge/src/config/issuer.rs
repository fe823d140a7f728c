//! Identity providers, and what their users may do.

use std::path::PathBuf;

use tidegate_identity::{Claims, PersonId, Undecided};

use super::KeyPolicy;

/// An identity provider whose JWTs are accepted in place of API keys.
#[derive(Debug, Clone, PartialEq)]
pub struct IssuerConfig {
    /// Part of its users' IDs.
    pub name: String,
    /// The value of `iss`.
    pub issuer: String,
    /// `aud` must have one of these.
    pub audiences: Vec<String>,
    /// Where its public keys are.
    pub keys: KeySource,
    /// A PEM file with further CAs for fetching them.
    pub ca: Option<PathBuf>,
    /// The claim that identifies a user.
    pub subject_claim: String,
    /// Values of that claim that have no access.
    pub disabled_subjects: Vec<String>,
    /// The client for `tidegate login`.
    pub login: Option<LoginClient>,
    /// The first that matches a token applies.
    pub mappings: Vec<ClaimMapping>,
}

impl IssuerConfig {
    /// The entry and mapping for the personal keys of somebody whose last sign-in at `issuer` had these claims.
    ///
    /// # Errors
    /// When the claims do not decide it.
    pub fn for_key<'a>(all: &'a [Self], issuer: &str, claims: &Claims) -> Result<Option<(&'a Self, &'a ClaimMapping)>, Undecided> {
        let select = |entry: &'a Self| {
            let conditions: Vec<_> = entry.mappings.iter().map(|mapping| &mapping.claims).collect();
            Some(claims.select_for_key(&conditions).transpose()?.map(|found| (entry, &entry.mappings[found])))
        };
        all.iter().filter(|entry| PersonId::is_same_issuer(&entry.issuer, issuer)).find_map(select).transpose()
    }

    pub(crate) fn disables(&self, subject: &str) -> bool {
        self.disabled_subjects.iter().any(|disabled| disabled == subject)
    }
}

/// An OAuth client that runs on people's machines. Everything in it is public.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginClient {
    /// Its ID at the issuer.
    pub id: String,
    /// For issuers that give every client a secret.
    pub secret: Option<String>,
    /// What it asks for.
    pub scopes: Vec<String>,
}

/// Where an issuer's public keys are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeySource {
    /// Its OpenID discovery document says where.
    Discovery,
    /// At this URL.
    Url(String),
    /// At the API server of the cluster in which the edge runs.
    Kubernetes,
}

/// What the holder of a token with certain claims may do.
#[derive(Debug, Clone, PartialEq)]
pub struct ClaimMapping {
    /// Claims with a pattern for their value. All must match.
    pub claims: Vec<(String, String)>,
    /// Who pays.
    pub workspace: Option<String>,
    /// Each user has it as if they had a key of their own.
    pub policy: KeyPolicy,
}

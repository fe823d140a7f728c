//! What `issuers` says about the console's identity provider, if it has that too. A person then has the same subject here as on the API.

use tidegate_identity::{Claims, PersonId, TokenError};

use crate::catalog::IssuerInfo;

/// The entries of `issuers` for one identity provider.
pub(crate) struct Issuers<'a> {
    pub(crate) issuer: &'a str,
    entries: Vec<&'a IssuerInfo>,
}

impl<'a> Issuers<'a> {
    pub(crate) fn of(issuer: &'a str, all: &'a [IssuerInfo]) -> Self {
        Self { issuer, entries: all.iter().filter(|entry| PersonId::is_same_issuer(&entry.issuer, issuer)).collect() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The claims that they read.
    pub(crate) fn claims(&self) -> impl Iterator<Item = &'a str> {
        let tested = |entry: &&'a IssuerInfo| {
            entry.mappings.iter().flat_map(|mapping| &mapping.claims).map(|(claim, _)| claim).chain([&entry.subject_claim])
        };
        self.entries.iter().flat_map(tested).map(String::as_str).filter(|claim| Claims::is_about_person(claim))
    }

    /// Who has these claims. The error has the claim that should say it.
    pub(crate) fn identify(&self, claims: &Claims) -> std::result::Result<PersonId, (&'a str, TokenError)> {
        let entry = self.deciding(claims).or(self.entries.first().copied());
        let claim = entry.map_or("sub", |entry| &entry.subject_claim);
        claims.subject(claim).map(|subject| PersonId::new(self.issuer, subject)).map_err(|error| (claim, error))
    }

    pub(crate) fn disable(&self, person: &PersonId) -> bool {
        self.entries.iter().flat_map(|entry| &entry.disabled_subjects).any(|subject| PersonId::is_same_subject(subject, person.subject()))
    }

    fn deciding(&self, claims: &Claims) -> Option<&'a IssuerInfo> {
        self.entries.iter().copied().find(|entry| {
            let conditions: Vec<_> = entry.mappings.iter().map(|mapping| &mapping.claims).collect();
            claims.select_for_key(&conditions) != Ok(None)
        })
    }
}

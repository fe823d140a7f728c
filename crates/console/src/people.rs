//! What the console knows and stores about a person.
//!
//! The console's identity provider may also be in `issuers`. A person then has the same subject here as on the API, and edges choose the
//! mapping of their personal keys by the claims that are stored at each sign-in.

use std::ops::ControlFlow;
use std::time::Duration;

use tidegate_admin::Result;
use tidegate_identity::{Claims, PersonId, TokenError, Undecided};

use crate::access::{Right, Role, Scope, Viewer};
use crate::catalog::IssuerInfo;
use crate::source::{KeyInfo, SignIn, Source};

/// The entries of `issuers` for one identity provider.
pub(crate) struct Issuers<'a> {
    issuer: &'a str,
    entries: Vec<&'a IssuerInfo>,
}

impl<'a> Issuers<'a> {
    pub(crate) fn of(issuer: &'a str, all: &'a [IssuerInfo]) -> Self {
        Self { issuer, entries: all.iter().filter(|entry| entry.issuer == issuer).collect() }
    }

    /// The claims that they read.
    pub(crate) fn claims(&self) -> impl Iterator<Item = &'a str> {
        let tested = |entry: &&'a IssuerInfo| entry.mappings.iter().flatten().map(|(claim, _)| claim).chain([&entry.subject_claim]);
        self.entries.iter().flat_map(tested).map(String::as_str).filter(|claim| Claims::is_about_person(claim))
    }

    /// Who has these claims. The error has the claim that should say it.
    pub(crate) fn identify(&self, claims: &Claims) -> std::result::Result<PersonId, (&'a str, TokenError)> {
        let entry = self.deciding(claims).map(|(entry, _)| entry).or(self.entries.first().copied());
        let claim = entry.map_or("sub", |entry| &entry.subject_claim);
        claims.subject(claim).map(|subject| PersonId::new(self.issuer, subject)).map_err(|error| (claim, error))
    }

    /// Whether the mapping depends on a claim that a failure has withheld.
    pub(crate) fn lack_a_claim(&self, claims: &Claims) -> bool {
        matches!(self.deciding(claims), Some((_, Err(Undecided::Unavailable))))
    }

    pub(crate) fn disable(&self, person: &PersonId) -> bool {
        self.entries.iter().flat_map(|entry| &entry.disabled_subjects).any(|subject| subject == person.subject())
    }

    fn deciding(&self, claims: &Claims) -> Option<(&'a IssuerInfo, std::result::Result<usize, Undecided>)> {
        self.entries.iter().find_map(|entry| Some((*entry, claims.select_for_key(&entry.mappings).transpose()?)))
    }
}

/// Stores a sign-in. Somebody without a role is stored only if they are known, so that their keys follow the loss of their groups.
pub(crate) async fn record(source: &dyn Source, person: &PersonId, viewer: &Viewer, claims: &Claims, binds_keys: bool) -> Result<()> {
    let known = source.person(person);
    if known.is_none() && viewer.grants.is_empty() {
        return Ok(());
    }
    let memberships = viewer.grants.iter().filter(|(role, _)| *role == Role::Member);
    let mut workspaces: Vec<String> = memberships.filter_map(|(_, scope)| scope.workspace.clone()).collect();
    // A failure of the identity provider takes no membership away.
    workspaces.extend(known.filter(|_| claims.is_incomplete()).into_iter().flat_map(|known| known.workspaces));
    workspaces.sort();
    workspaces.dedup();
    let keys = if binds_keys && !workspaces.is_empty() { keys_to_bind(source, viewer) } else { Vec::new() };
    let sign_in = SignIn { person: person.clone(), name: viewer.name.clone(), claims: claims.to_stored(), workspaces, keys };
    let timed_out = || tidegate_admin::AdminError::unavailable("no_leader", "the cluster did not store it in time");
    tokio::time::timeout(TIMEOUT, source.record_sign_in(&viewer.actor, sign_in)).await.map_err(|_| timed_out())?
}

/// The keys that the viewer has created where they are only a member.
fn keys_to_bind(source: &dyn Source, viewer: &Viewer) -> Vec<String> {
    let is_of_member = |key: &KeyInfo| {
        let rights = viewer.rights(&Scope::of(key.organisation.as_deref(), key.workspace.as_deref()));
        rights.has_role(Role::Member) && !rights.has(Right::ChangeAllKeys)
    };
    let mut ids = Vec::new();
    source.keys(None, &mut |key| {
        ids.extend((key.person.is_none() && !key.management && viewer.is(&key.creator) && is_of_member(&key)).then_some(key.id));
        ControlFlow::Continue(())
    });
    ids
}

/// People must be able to sign in while the cluster has no leader.
const TIMEOUT: Duration = Duration::from_secs(3);

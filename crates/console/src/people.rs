//! What the console knows and stores about a person.
//!
//! Edges choose the mapping of their personal keys by the claims that are stored at each sign-in and refresh.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use tidegate_admin::Result;
use tidegate_identity::{Claims, PersonId, Undecided};

use crate::access::{Right, Role, Scope, Viewer};
use crate::app::App;
use crate::issuers::Issuers;
use crate::oidc::{Oidc, SignedIn};
use crate::refresh;
use crate::source::{KeyInfo, PersonInfo, SignIn, Source};

/// Whether the subject is an e-mail address under which another account has keys. Addresses are reassigned, and `sub` is not.
pub(crate) fn is_taken(person: &PersonId, known: Option<PersonInfo>, sub: &str) -> bool {
    person.subject().contains('@') && known.and_then(|known| known.key_holder).is_some_and(|holder| holder != sub)
}

/// The patterns of bindings that the person's groups match, and why a further one may have been missed.
pub(crate) fn bound_groups(app: &App, oidc: &Oidc, person: &PersonId, claims: &Claims) -> (Vec<String>, Option<Undecided>) {
    if let Some(groups) = app.source.listing(person, Some(claims)).and_then(|listing| listing.groups) {
        return (app.bound_patterns_of(&groups), None);
    }
    let claim = &oidc.config.groups_claim;
    let mut patterns = app.bound_patterns();
    // Bindings only add roles, so one that is undecided can be left out.
    let undecided = patterns.iter().find_map(|pattern| claims.matches(claim, pattern).err());
    patterns.retain(|pattern| claims.matches(claim, pattern) == Ok(true));
    (patterns, undecided)
}

/// What these claims say about a person, for a sign-in or a refresh.
pub(crate) fn sign_in_of(app: &App, oidc: &Oidc, issuers: &Issuers<'_>, person: PersonId, claims: &Claims) -> SignIn {
    let subject = claims.get("sub").as_str().unwrap_or_default();
    let by_name = workspaces_of(&*app.source, &app.grants(subject, &[]));
    let mut workspaces: BTreeSet<_> = by_name.iter().map(|workspace| (workspace.clone(), None)).collect();
    for pattern in bound_groups(app, oidc, &person, claims).0 {
        let by_group = workspaces_of(&*app.source, &app.grants(subject, std::slice::from_ref(&pattern)));
        workspaces.extend(by_group.difference(&by_name).map(|workspace| (workspace.clone(), Some(pattern.clone()))));
    }
    SignIn {
        person,
        name: claims.display_name(),
        claims: claims.to_stored(),
        workspaces,
        groups_claim: oidc.config.groups_claim.clone(),
        refresh_token: Vec::new(),
        keys: Vec::new(),
        other_ids: Vec::new(),
        has_issuer: !issuers.is_empty(),
    }
}

/// Stores a sign-in, under `person` and under every id that the same `sub` had before.
///
/// Incomplete claims are stored too, and so is somebody who is known and has lost their role or subject: their keys must not keep more access.
pub(crate) async fn record(
    app: &App,
    oidc: &Oidc,
    issuers: &Issuers<'_>,
    person: Option<&PersonId>,
    viewer: &Viewer,
    signed_in: &SignedIn,
) -> Result<()> {
    let source = &*app.source;
    let mut other_ids = source.ids_of_sub(issuers.issuer, signed_in.claims.get("sub").as_str().unwrap_or_default());
    let Some(person) = person.or(other_ids.first()).cloned() else { return Ok(()) };
    if viewer.grants.is_empty() && other_ids.is_empty() && source.person(&person).is_none() {
        return Ok(());
    }
    other_ids.retain(|other| *other != person);

    let refresh_token = refresh::seal(app, oidc, &person, signed_in.refresh_token.as_deref());
    let mut sign_in = SignIn { other_ids, refresh_token, ..sign_in_of(app, oidc, issuers, person, &signed_in.claims) };
    if app.config.bind_existing_keys && !sign_in.workspaces.is_empty() {
        sign_in.keys = keys_to_bind(source, viewer);
    }
    let timed_out = || tidegate_admin::AdminError::unavailable("no_leader", "the cluster did not store it in time");
    tokio::time::timeout(TIMEOUT, source.record_sign_in(&viewer.actor, sign_in)).await.map_err(|_| timed_out())?
}

/// Where these grants make somebody a member or an owner.
fn workspaces_of(source: &dyn Source, grants: &[(Role, Scope)]) -> BTreeSet<String> {
    let catalog = source.catalog().ok();
    let mut workspaces = BTreeSet::new();
    for (_, scope) in grants.iter().filter(|(role, _)| matches!(role, Role::Member | Role::Owner)) {
        let teams = catalog.iter().flat_map(|catalog| &catalog.teams);
        let contained = teams.filter(|team| scope.contains(&Scope::of(Some(&team.organisation), team.workspace.as_deref())));
        workspaces.extend(contained.filter_map(|team| team.workspace.clone()));
    }
    workspaces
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_does_not_give_the_keys_of_another_account() {
        let taken = |subject, holder: Option<&str>| {
            let known = PersonInfo { key_holder: holder.map(Into::into), ..PersonInfo::default() };
            is_taken(&PersonId::new("https://idp.test", subject), Some(known), "1")
        };
        assert!(taken("eve@corp.test", Some("2")));
        // Entra gives another `sub` for the same `oid` when the console's client changes.
        assert!(!taken("eve@corp.test", Some("1")) && !taken("eve@corp.test", None) && !taken("an-oid", Some("2")));
    }
}

//! Which roles a change of the configuration needs besides `operator`, and where stored secrets may go afterwards. Pure.
//!
//! An operator may keep or end any use of a secret, but never begin one: to send a secret to a destination that it is not bound to takes
//! `secret-admin`. Every route that writes resources of the client's choice asks [`Review`]. To revert a rollout needs no review, because it
//! returns to what most edges still use.
//!
//! A sealed secret is bound to the destinations that use it now, in the newest configuration or in the one before a running rollout. They are
//! also stored beside the secret: that binds a secret which nothing uses, and lets edges check for themselves.

use std::collections::BTreeSet;
use std::sync::Arc;

use http::StatusCode;
use prost::Message;
use tidegate_admin::api::{IdView, NeededRole, PlanView};
use tidegate_admin::{AdminError, Principal, Result, Role};
use tidegate_proto::Kind;
use tidegate_proto::v1::{CredentialBinding, Destination, SealedCredential};
use tidegate_spec::process::console::Binding;
pub use tidegate_spec::resource::provider::Inspection;

use super::validation::{Changes, Secrets};
use crate::log::state::{Id, ResourceSet, State};

/// Reads the body of a resource with the parser of edges; for a key, its policy. This crate does not know the settings.
pub type Inspect = Arc<dyn Fn(Kind, &[u8]) -> Inspection + Send + Sync>;

/// A change of the configuration, with the state that it was planned on.
#[derive(Clone, Copy)]
pub(super) struct Review<'a> {
    pub(super) inspect: &'a Inspect,
    pub(super) state: &'a State,
    pub(super) changes: &'a Changes,
    /// The secrets that it seals.
    pub(super) secrets: &'a Secrets,
}

impl Review<'_> {
    pub(super) fn needed_roles(self) -> Vec<NeededRole> {
        let mut needed = Vec::new();
        let mut need = |role: Role, id: &Id, reason| needed.push(NeededRole { role: role.as_str().to_owned(), id: id.into(), reason });
        for name in self.secrets.keys() {
            need(Role::SecretAdmin, &Id::new(Kind::Credential, name), "a secret is stored".to_owned());
        }
        for (id, body) in self.changes {
            if id.kind() == Some(Kind::Issuer) {
                need(Role::KeyAdmin, id, "its tokens are accepted in place of API keys".to_owned());
            }
            if id.kind() == Some(Kind::RoleBinding) {
                let versions = [self.state.newest().get(id).map(|stored| &stored.body), body.as_ref()];
                let granted: BTreeSet<_> = versions.into_iter().filter_map(|body| Binding::role_in(body?)).collect();
                for (granted, role) in granted.into_iter().filter_map(|granted| Some((granted, granted.needed_to_grant()?))) {
                    need(role, id, format!("it grants `{}` in the console", granted.as_str()));
                }
            }
            let (Some(kind), Some(body)) = (id.kind(), body) else { continue };
            let after = (self.inspect)(kind, body);
            if after.sealed.is_empty() && after.host_secrets.is_empty() && after.files.is_empty() {
                continue;
            }
            let before = self.in_use(id);
            let sent = |secret: &str| format!("{secret} would go to a new destination ({})", after.destination.address);
            for name in after.sealed.iter().filter(|name| !self.seals(id, name)) {
                if !contains(&bound(self.stored(id, name).as_ref(), name, &before), &after.destination) {
                    need(Role::SecretAdmin, id, sent(&format!("the credential `{name}`")));
                }
            }
            for secret in &after.host_secrets {
                if !before.iter().flatten().any(|old| old.host_secrets.contains(secret) && is_same(&old.destination, &after.destination)) {
                    need(Role::SecretAdmin, id, sent(secret));
                }
            }
            for file in after.files.iter().filter(|file| !before.iter().flatten().any(|old| old.files.contains(*file))) {
                need(Role::SecretAdmin, id, format!("edges would read their file `{file}`"));
            }
        }
        needed
    }

    /// A provider that gets a new secret together with a new destination. Secrets are never staged, so a rollout would send it to the old one.
    pub(super) fn moves_with_new_secret(self) -> Option<Id> {
        self.secrets.keys().find_map(|name| {
            let (provider, credential) = name.split_once('/')?;
            let id = Id::new(Kind::Provider, provider);
            let after = (self.inspect)(Kind::Provider, self.changes.get(&id)?.as_ref()?);
            let settled = self.inspected(self.state.settled(), &id)?;
            (settled.sealed.contains(credential) && !is_same(&settled.destination, &after.destination)).then_some(id)
        })
    }

    /// Fails if a new secret would also reach a destination that a running rollout is leaving.
    pub(super) fn reject_secrets_for_old_destinations(self, staging: Staging) -> Result<()> {
        for (provider, credential) in self.secrets.keys().filter_map(|name| name.split_once('/')) {
            let id = Id::new(Kind::Provider, provider);
            let [Some(newest), Some(settled)] = self.after(&id, self.in_use(&id), staging) else { continue };
            if settled.sealed.contains(credential) && !is_same(&settled.destination, &newest.destination) {
                let message = format!(
                    "a rollout is changing the destination of {id}, so the secret `{credential}` would also go to the old one ({}): \
                     store it when the rollout has ended or is reverted; `tidegate edges --wait 600` waits for that",
                    settled.destination.address
                );
                return Err(AdminError::new(StatusCode::CONFLICT, "conflict", message));
            }
        }
        Ok(())
    }

    /// The destinations of a secret that the change seals.
    pub(super) fn destinations_of_new(self, provider: &str, credential: &str, staging: Staging) -> Vec<Destination> {
        let id = Id::new(Kind::Provider, provider);
        let before = self.in_use(&id);
        let after = self.after(&id, before.clone(), staging);
        let using = users(&after, credential);
        match self.stored(&id, credential) {
            _ if !using.is_empty() => using,
            // An operator may have moved the provider since it stopped using the secret.
            Some(stored) => bound(Some(&stored), credential, &before),
            None => after[0].iter().map(|newest| newest.destination.clone()).collect(),
        }
    }

    /// The new destinations of the stored secrets of these providers, where they differ from the stored ones.
    pub(super) fn bindings<'i>(self, ids: impl Iterator<Item = &'i Id>, staging: Staging) -> Vec<CredentialBinding> {
        let mut bindings = Vec::new();
        for id in ids.filter(|id| id.kind() == Some(Kind::Provider)) {
            let before = self.in_use(id);
            let after = self.after(id, before.clone(), staging);
            let changed = after[0].as_ref().filter(|_| self.changes.contains_key(id));
            for stored in self.all_stored(id).filter(|stored| !self.seals(id, &stored.credential)) {
                let bound = bound(Some(&stored), &stored.credential, &before);
                // `needed_roles` has checked the changed provider. Any other destination must be bound already.
                let is_checked = |new: &Destination| {
                    changed.is_some_and(|changed| changed.sealed.contains(&stored.credential) && is_same(&changed.destination, new))
                };
                let mut using = users(&after, &stored.credential);
                using.retain(|destination| is_checked(destination) || contains(&bound, destination));
                let destinations = if using.is_empty() { bound } else { using };
                if !destinations.is_empty() && destinations != stored.destinations {
                    bindings.push(CredentialBinding { provider: stored.provider, credential: stored.credential, destinations });
                }
            }
        }
        bindings
    }

    fn in_use(self, id: &Id) -> Versions {
        [self.state.newest(), self.state.settled()].map(|set| self.inspected(set, id))
    }

    fn after(self, id: &Id, [newest, settled]: Versions, staging: Staging) -> Versions {
        let Some(body) = self.changes.get(id) else { return [newest, settled] };
        let changed = body.as_ref().map(|body| (self.inspect)(Kind::Provider, body));
        match staging {
            Staging::Immediate => [changed, None],
            Staging::Staged => [changed, settled],
        }
    }

    fn inspected(self, set: &ResourceSet, id: &Id) -> Option<Inspection> {
        Some((self.inspect)(id.kind()?, &set.get(id)?.body))
    }

    fn seals(self, provider: &Id, credential: &str) -> bool {
        self.secrets.contains_key(&format!("{}/{credential}", provider.name()))
    }

    fn stored(self, provider: &Id, credential: &str) -> Option<SealedCredential> {
        SealedCredential::decode(self.state.get(Kind::Credential, &format!("{}/{credential}", provider.name()))?.body.clone()).ok()
    }

    fn all_stored(self, provider: &Id) -> impl Iterator<Item = SealedCredential> {
        let prefix = Id::new(Kind::Credential, &format!("{}/", provider.name()));
        let own = self.state.newest().after(Some(&prefix));
        let own = own.take_while(|(id, _)| id.kind() == Some(Kind::Credential) && id.name().starts_with(prefix.name()));
        own.filter_map(|(_, resource)| SealedCredential::decode(resource.body.clone()).ok()).collect::<Vec<_>>().into_iter()
    }
}

/// Whether a change reaches all edges at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Staging {
    Immediate,
    Staged,
}

impl Staging {
    pub(super) fn of(immediate: bool) -> Self {
        if immediate { Self::Immediate } else { Self::Staged }
    }
}

/// Fails with 403 unless the client has all these roles.
pub(super) fn authorize(principal: &Principal, plan: &PlanView) -> Result<()> {
    let roles: Vec<Role> = principal.roles.iter().copied().collect();
    let Some(NeededRole { role, id: IdView { kind, name }, reason }) = plan.lacking_roles(&roles).next() else {
        return Ok(());
    };
    let message = format!("`{}` lacks the role `{role}`, which {kind} `{name}` needs: {reason}", principal.name);
    Err(AdminError::new(StatusCode::FORBIDDEN, "forbidden", message))
}

/// A resource in the newest configuration, and in that of the edges which a rollout has not reached.
type Versions = [Option<Inspection>; 2];

/// The destinations that a credential is bound to. The stored list can still have one that a finished rollout has left, so use narrows it.
fn bound(stored: Option<&SealedCredential>, credential: &str, in_use: &Versions) -> Vec<Destination> {
    let stored = stored.map_or(&[][..], |stored| &stored.destinations);
    let mut using = users(in_use, credential);
    if using.is_empty() {
        return stored.to_vec();
    }
    using.retain(|destination| stored.is_empty() || contains(stored, destination));
    using
}

/// The destinations of the versions that use a credential.
fn users(versions: &Versions, credential: &str) -> Vec<Destination> {
    let using = versions.iter().flatten().filter(|version| version.sealed.contains(credential));
    let mut destinations: Vec<_> = using.map(|version| version.destination.clone()).collect();
    destinations.dedup_by(|a, b| is_same(a, b));
    destinations
}

fn contains(destinations: &[Destination], wanted: &Destination) -> bool {
    destinations.iter().any(|destination| is_same(destination, wanted))
}

fn is_same(a: &Destination, b: &Destination) -> bool {
    a.digest == b.digest
}

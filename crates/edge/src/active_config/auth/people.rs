//! People as the control plane knows them, and what their claims and the directory mean for their personal keys.

use std::sync::Arc;

use tidegate_identity::{Claims, PersonId};
use tidegate_pattern::matches_pattern;
use tidegate_proto::v1::{self, DirectoryEntry, WorkspaceRole};
use tidegate_quota::Limit;

use super::AuthFailure;
use crate::config::{ClaimMapping, IssuerConfig};

/// Everyone who has signed in to the console, has used a token or was disabled. A clone shares its contents.
#[derive(Clone, Default)]
pub(crate) struct People {
    by_id: imbl::HashMap<String, Arc<Person>>,
    /// Those whose subject is an e-mail address, by that in lower case.
    addresses: imbl::HashMap<String, Vec<PersonId>>,
    /// What SCIM directories say, by the names of the entries.
    directory: imbl::HashMap<String, Arc<DirectoryEntry>>,
    /// Those who have personal keys, by each name that an entry of theirs may have.
    key_holders: imbl::HashMap<String, Vec<PersonId>>,
}

/// One version of a person's resource.
#[derive(Debug, Clone)]
pub(crate) struct Person {
    pub(crate) id: PersonId,
    pub(crate) record: v1::Person,
    /// Log index of its last change; 0 while the resource has not arrived.
    pub(crate) revision: u64,
    /// Their entry in the directory, if they have personal keys.
    pub(crate) listing: Option<Arc<DirectoryEntry>>,
}

/// How a personal key is counted and restricted.
pub(super) struct Grant<'a> {
    /// The ID under which the person's tokens are counted.
    pub(super) counted_as: Arc<str>,
    /// `None` for a member whom no mapping gives tokens.
    pub(super) mapping: Option<&'a ClaimMapping>,
    /// When the claims that it rests on lapse, in Unix seconds.
    pub(super) lapses_at: Option<u64>,
}

impl People {
    pub(crate) fn get(&self, id: &str) -> Option<&Arc<Person>> {
        self.by_id.get(id)
    }

    pub(crate) fn is_disabled(&self, id: &PersonId) -> bool {
        self.spellings(id).any(|person| person.record.disabled)
    }

    /// Also if their e-mail address is stored in another letter case. Otherwise each spelling would have a budget.
    pub(crate) fn stored<'a>(&'a self, id: &'a PersonId) -> Option<&'a Arc<Person>> {
        // An ID that was only typed to disable somebody must not move their tokens to another counter.
        self.spellings(id).find(|person| person.id == *id || !person.record.claims.is_empty() || !person.record.grants.is_empty())
    }

    /// The person with this ID, and then those with it in any letter case.
    fn spellings<'a>(&'a self, id: &'a PersonId) -> impl Iterator<Item = &'a Arc<Person>> {
        let is_address = !self.addresses.is_empty() && id.subject().contains('@');
        let alike = is_address.then(|| self.addresses.get(&id.subject().to_ascii_lowercase())).flatten().into_iter().flatten();
        [id].into_iter().chain(alike.filter(|one| one.is(id))).filter_map(|one| self.get(one.as_str()))
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Person>> {
        self.by_id.values()
    }

    /// The first of these entries that a directory has.
    pub(crate) fn listing(&self, names: &[String]) -> Option<&Arc<DirectoryEntry>> {
        if self.directory.is_empty() {
            return None;
        }
        names.iter().find_map(|name| self.directory.get(name))
    }

    /// Sets or removes an entry. Returns the people whose keys it may affect, who must be set again.
    pub(super) fn set_listing(&mut self, name: &str, entry: Option<DirectoryEntry>) -> Vec<Arc<Person>> {
        match entry {
            Some(entry) => self.directory.insert(name.to_owned(), Arc::new(entry)),
            None => self.directory.remove(name),
        };
        self.key_holders.get(name).into_iter().flatten().filter_map(|id| self.get(id.as_str()).cloned()).collect()
    }

    /// Returns the person with their present entry in the directory.
    pub(super) fn set(&mut self, person: &Person) -> Arc<Person> {
        self.remove(person.id.as_str());
        let names = person.directory_names();
        let person = Arc::new(Person { listing: self.listing(&names).cloned(), ..person.clone() });
        for name in names {
            self.key_holders.entry(name).or_default().push(person.id.clone());
        }
        self.by_id.insert(person.id.to_string(), Arc::clone(&person));
        if person.id.subject().contains('@') {
            let same = self.addresses.entry(person.id.subject().to_ascii_lowercase()).or_default();
            same.push(person.id.clone());
            // Every edge must choose the same one.
            same.sort_by(|one, other| one.as_str().cmp(other.as_str()));
        }
        person
    }

    pub(super) fn remove(&mut self, id: &str) {
        let Some(person) = self.by_id.remove(id) else { return };
        if let Some(same) = self.addresses.get_mut(&person.id.subject().to_ascii_lowercase()) {
            same.retain(|one| *one != person.id);
        }
        for name in person.directory_names() {
            if let Some(holders) = self.key_holders.get_mut(&name) {
                holders.retain(|holder| *holder != person.id);
            }
        }
    }
}

impl Person {
    /// Somebody whose resource has not arrived. Their keys do not work.
    pub(crate) fn unknown(id: PersonId) -> Self {
        Self::new(id, v1::Person::default(), 0)
    }

    pub(crate) fn new(id: PersonId, record: v1::Person, revision: u64) -> Self {
        Self { id, record, revision, listing: None }
    }

    /// Empty without personal keys, because a token is looked up by its own claims.
    fn directory_names(&self) -> Vec<String> {
        if self.record.keys.is_empty() {
            return Vec::new();
        }
        self.id.directory_names(&Claims::parse(&self.record.claims).unwrap_or_default())
    }

    /// The IDs that their tokens had under entries of `issuers` that have since been renamed.
    pub(super) fn former_token_ids<'a>(&'a self, issuers: &'a [IssuerConfig]) -> impl Iterator<Item = &'a str> {
        self.record.token_ids.iter().map(String::as_str).filter(|id| is_former(id, issuers))
    }

    /// What their counters are named after, if their tokens now have the ID `present`. A renamed entry keeps its counters.
    pub(super) fn counter_id<'a>(&'a self, present: &'a str, issuers: &[IssuerConfig]) -> &'a str {
        self.record.token_ids.iter().find(|id| *id == present || is_former(id, issuers)).map_or(present, String::as_str)
    }

    /// Adds their grants in `workspace` to the limits that allow one. Returns when the first of these expires. Times are Unix seconds.
    pub(super) fn raise(&self, limits: &mut [Limit], workspace: &str, now: u64) -> Option<u64> {
        let raise = |limit: &mut Limit| {
            let most = limit.max_grant?;
            let mut grants = self.record.grants.iter().filter(|grant| grant.workspace == workspace && grant.expires_at > now);
            let grant = grants.find(|grant| grant.dimension == limit.dimension.as_str())?;
            limit.amount = limit.amount.saturating_add(grant.micro_dollars.min(most));
            Some(grant.expires_at)
        };
        limits.iter_mut().filter_map(raise).min()
    }

    /// What applies to this person's key in `workspace`. `now` is Unix seconds.
    pub(super) fn grant<'a>(&self, issuers: &'a [IssuerConfig], workspace: Option<&str>, now: u64) -> Result<Grant<'a>, AuthFailure> {
        let listing = self.listing.as_deref();
        let entries = || issuers.iter().filter(|entry| self.id.is_at(&entry.issuer));
        let claims = Claims::parse(&self.record.claims);
        // `subject_claim` may have changed since the sign-in.
        let subject_by = |claim: &str| claims.as_ref().and_then(|claims| claims.subject(claim).ok()).unwrap_or(self.id.subject());
        let is_listed = |entry: &IssuerConfig| {
            [self.id.subject(), subject_by("sub"), subject_by("email"), subject_by(&entry.subject_claim)]
                .into_iter()
                .any(|subject| entry.disables(subject))
        };
        let counted_as = |entry: &IssuerConfig| PersonId::new(&entry.issuer, subject_by(&entry.subject_claim)).usage_key(&entry.name);
        if self.record.disabled || entries().any(is_listed) || listing.is_some_and(|listing| !listing.active) {
            return Err(AuthFailure::PersonDisabled);
        }
        if self.record.has_issuer && entries().next().is_none() {
            return Err(AuthFailure::Forbidden(NO_ISSUER));
        }
        let claims = claims.as_ref().ok_or(AuthFailure::Forbidden(NO_ACCESS))?;

        if self.record.suspended_at != 0 {
            return Err(AuthFailure::Forbidden(SUSPENDED));
        }
        let groups = IssuerConfig::directory_groups(issuers, self.id.issuer(), listing).map(|groups| groups.names);
        // A directory that decides their groups reports each change by itself.
        let lapses_at = self.record.lapses_at().filter(|_| groups.is_none());
        let is_of_former_user = listing.is_some_and(|listing| listing.replaced_at > self.record.confirmed_at);
        if is_of_former_user || lapses_at.is_some_and(|at| at <= now) {
            return Err(AuthFailure::Forbidden(LAPSED));
        }

        let found = IssuerConfig::for_key(issuers, self.id.issuer(), claims, listing);
        let (entry, mapping) = found.map_err(|undecided| AuthFailure::Forbidden(undecided.message()))?.unzip();
        // Otherwise the team that somebody has left would go on paying, and losing every group would lift every restriction.
        let by_role = workspace.is_some_and(|workspace| self.has_role(workspace, claims, groups));
        let by_mapping = mapping.is_some_and(|mapping| workspace.is_none() || mapping.workspace.as_deref() == workspace);
        if !by_role && !by_mapping {
            return Err(AuthFailure::Forbidden(NO_ACCESS));
        }
        if mapping.is_none() && IssuerConfig::restrict_people(issuers, self.id.issuer(), workspace) {
            return Err(AuthFailure::Forbidden(if entries().next().is_some() { NO_MAPPING } else { OTHER_ISSUER }));
        }
        let counted_as = entry.or_else(|| entries().next()).map_or_else(|| self.id.usage_key(self.id.issuer()), counted_as);
        Ok(Grant { counted_as: counted_as.into(), mapping, lapses_at })
    }

    /// Whether a role that their last sign-in gave them still holds. `groups` are those of the directory, if it decides them.
    fn has_role(&self, workspace: &str, claims: &Claims, groups: Option<&[String]>) -> bool {
        // A sign-in below feature level 8 has not stored which groups gave the role.
        if self.record.roles.is_empty() {
            return groups.is_none() && self.record.workspaces.iter().any(|name| name == workspace);
        }
        let holds = |role: &WorkspaceRole| match groups {
            _ if role.claim.is_empty() => true,
            Some(groups) => groups.iter().any(|group| matches_pattern(&role.pattern, group)),
            None => claims.matches(&role.claim, &role.pattern) == Ok(true),
        };
        self.record.roles.iter().any(|role| role.workspace == workspace && holds(role))
    }
}

fn is_former(token_id: &str, issuers: &[IssuerConfig]) -> bool {
    PersonId::split_usage_key(token_id).is_some_and(|(name, _)| issuers.iter().all(|entry| entry.name != name))
}

const NO_ACCESS: &str = "This is a personal API key, and its owner has neither a role in its workspace nor a mapping to it. Sign in to \
    the console again, create a key in your current workspace, or ask an operator.";
const SUSPENDED: &str = "This is a personal API key, and the identity provider has ended its owner's sign-in. Sign in to the console \
    again, and the key works at once.";
const LAPSED: &str = "This is a personal API key, and the identity provider has not confirmed its owner recently. Sign in to the \
    console again, and the key works at once.";
const NO_MAPPING: &str = "This is a personal API key. Mappings restrict the people of its workspace, and none matches its owner's \
    claims. Sign in to the console again, or ask an operator to add a mapping.";
const OTHER_ISSUER: &str = "This is a personal API key. Mappings restrict the people of its workspace, and `issuers` has no entry for \
    the URL in `console.oidc.issuer`. Ask an operator to add one with the same mappings.";
const NO_ISSUER: &str = "This is a personal API key, and its owner's identity provider is no longer in `issuers`. Ask an operator, or \
    sign in to the console again.";
pub(super) const OTHER_WORKSPACE: &str = "This is a personal API key, and its owner is mapped to another workspace, whose restrictions \
    the key would bypass. Use a token or a key of that workspace, or ask an operator.";

#[cfg(test)]
mod tests;

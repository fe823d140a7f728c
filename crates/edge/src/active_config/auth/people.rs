//! People as the control plane knows them, and what their last sign-in means for their personal keys.

use std::sync::Arc;

use tidegate_identity::{Claims, PersonId};
use tidegate_proto::v1;

use super::AuthFailure;
use crate::config::{ClaimMapping, IssuerConfig};

/// Everyone who has signed in to the console or was disabled. A clone shares its contents.
#[derive(Clone, Default)]
pub(crate) struct People(imbl::HashMap<String, Arc<Person>>);

/// One version of a person's resource.
#[derive(Debug)]
pub(crate) struct Person {
    pub(crate) id: PersonId,
    pub(crate) record: v1::Person,
    /// Log index of its last change; 0 while the resource has not arrived.
    pub(crate) revision: u64,
}

/// How a personal key is counted and restricted.
pub(super) struct Grant<'a> {
    /// The ID under which the person's tokens are counted.
    pub(super) counted_as: Arc<str>,
    /// `None` for a member whom no mapping gives tokens.
    pub(super) mapping: Option<&'a ClaimMapping>,
}

impl People {
    pub(crate) fn get(&self, id: &str) -> Option<&Arc<Person>> {
        self.0.get(id)
    }

    pub(crate) fn is_disabled(&self, id: &PersonId) -> bool {
        self.get(id.as_str()).is_some_and(|person| person.record.disabled)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Person>> {
        self.0.values()
    }

    pub(super) fn set(&mut self, person: &Arc<Person>) {
        self.0.insert(person.id.to_string(), Arc::clone(person));
    }

    pub(super) fn remove(&mut self, id: &str) {
        self.0.remove(id);
    }
}

impl Person {
    /// Somebody whose resource has not arrived. Their keys do not work.
    pub(crate) fn unknown(id: PersonId) -> Self {
        Self { id, record: v1::Person::default(), revision: 0 }
    }

    /// What applies to this person's key in `workspace`. The mappings are those of now, and the claims those of the last sign-in.
    pub(super) fn grant<'a>(&self, issuers: &'a [IssuerConfig], workspace: Option<&str>) -> Result<Grant<'a>, AuthFailure> {
        let entries = || issuers.iter().filter(|entry| entry.issuer == self.id.issuer());
        if self.record.disabled || entries().any(|entry| entry.disables(self.id.subject())) {
            return Err(AuthFailure::PersonDisabled);
        }
        let claims = Claims::parse(&self.record.claims).ok_or(AuthFailure::Forbidden(NO_ACCESS))?;
        let found = IssuerConfig::for_key(issuers, self.id.issuer(), &claims);
        if let Some((entry, mapping)) = found.map_err(|undecided| AuthFailure::Forbidden(undecided.message()))? {
            return Ok(Grant { counted_as: self.id.usage_key(&entry.name).into(), mapping: Some(mapping) });
        }
        // Otherwise losing every group would lift every restriction.
        if !self.record.workspaces.iter().any(|name| Some(name.as_str()) == workspace) {
            return Err(AuthFailure::Forbidden(NO_ACCESS));
        }
        let name = entries().next().map_or(self.id.issuer(), |entry| &entry.name);
        Ok(Grant { counted_as: self.id.usage_key(name).into(), mapping: None })
    }
}

const NO_ACCESS: &str = "This is a personal API key, and its person's last sign-in to the console gave them neither a mapping nor the role \
                         `member` in its workspace. Sign in again, or ask an operator.";

#[cfg(test)]
mod tests;

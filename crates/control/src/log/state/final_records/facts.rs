//! Which fields of a resource make up each fact. A fact has a record of its own, so that a later change of one does not hide another.

use bytes::Bytes;
use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{DirectoryEntry, FinalFact, Key, Person};

/// The body of a resource that has final facts.
pub(super) trait Facts: Message + Default + PartialEq {
    const KIND: Kind;
    const ALL: &[FinalFact];

    /// Takes the fields of one fact from `other`.
    fn copy(&mut self, fact: FinalFact, other: &Self);

    /// The value of a record.
    fn only(&self, fact: FinalFact) -> Self {
        let mut value = Self::default();
        value.copy(fact, self);
        value
    }

    fn read(body: Bytes) -> Self {
        Self::decode(body).unwrap_or_default()
    }
}

impl Facts for Key {
    const KIND: Kind = Kind::Key;
    const ALL: &[FinalFact] = &[FinalFact::KeyDisabled, FinalFact::KeySecrets, FinalFact::KeyExpiry];

    fn copy(&mut self, fact: FinalFact, other: &Self) {
        match fact {
            FinalFact::KeyDisabled => {
                self.disabled = other.disabled;
                self.disabled_with_person = other.disabled_with_person;
            }
            FinalFact::KeySecrets => self.secrets.clone_from(&other.secrets),
            FinalFact::KeyExpiry => self.expires_at = other.expires_at,
            _ => {}
        }
    }
}

impl Facts for Person {
    const KIND: Kind = Kind::Person;
    const ALL: &[FinalFact] =
        &[FinalFact::PersonDisabled, FinalFact::PersonErased, FinalFact::PersonSuspended, FinalFact::PersonGrants, FinalFact::PersonClaims];

    fn copy(&mut self, fact: FinalFact, other: &Self) {
        match fact {
            FinalFact::PersonDisabled => {
                self.disabled = other.disabled;
                self.disabled_ms = other.disabled_ms;
            }
            FinalFact::PersonErased => self.erased = other.erased,
            FinalFact::PersonSuspended => self.suspended_at = other.suspended_at,
            FinalFact::PersonGrants => self.grants.clone_from(&other.grants),
            FinalFact::PersonClaims => {
                self.claims = other.claims.clone();
                self.workspaces.clone_from(&other.workspaces);
                self.roles.clone_from(&other.roles);
            }
            _ => {}
        }
    }
}

impl Facts for DirectoryEntry {
    const KIND: Kind = Kind::DirectoryEntry;
    const ALL: &[FinalFact] = &[FinalFact::DirectoryActive, FinalFact::DirectoryGroups];

    fn copy(&mut self, fact: FinalFact, other: &Self) {
        match fact {
            FinalFact::DirectoryActive => {
                self.user.clone_from(&other.user);
                self.active = other.active;
                self.deactivated_ms = other.deactivated_ms;
                self.replaced_at = other.replaced_at;
            }
            FinalFact::DirectoryGroups => {
                self.has_groups = other.has_groups;
                self.groups.clone_from(&other.groups);
            }
            _ => {}
        }
    }
}

//! Decisions that no restore or import may undo: revocations, disabling, rotations, changes of groups, erasures and payments.
//!
//! Each command leaves a signed record of the facts that it has changed. Records are resources, so every edge has them, and each control node
//! copies them to a file. A restored cluster takes them back from there, and of two records of one fact the later stands.

mod facts;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use prost::Message;
use tidegate_proto::v1::{CreditEntry, DirectoryEntry, FinalFact, FinalRecord, Key, Person, command};
use tidegate_proto::{FeatureLevel, Kind};

use self::facts::Facts;
use super::draft::Draft;
use super::resources::Reach;
use super::{Id, State, credits, directory, issuers, people};

/// The oldest records of a fact above this number are removed, so that frequent facts push out no revocation. Each takes about 300 bytes on every edge.
pub const FINAL_RECORDS_KEPT: usize = 100_000;

/// The name of a record's resource.
pub fn record_name(fact: FinalFact, target: &str) -> String {
    format!("{}/{target}", fact as i32)
}

impl State {
    /// Whether the key with this ID was revoked, as far as the records go back.
    pub fn has_revoked(&self, public_id: &str) -> bool {
        self.final_record(FinalFact::KeyRevoked, public_id).is_some()
    }

    /// Whether this cluster or a predecessor has made the record.
    pub fn has_signed(&self, record: &FinalRecord) -> bool {
        // Comparing BLAKE3 hashes takes constant time.
        self.feature_level >= FeatureLevel::V8 && self.signature_of(record) == *record.signature
    }

    /// Whether taking the record back would change the state.
    pub fn lacks(&self, record: &FinalRecord) -> bool {
        let fact = record.fact();
        let is_about_key = fact == FinalFact::KeyRevoked || Key::ALL.contains(&fact);
        fact != FinalFact::Unspecified
            && !(is_about_key && self.has_revoked(&record.target))
            && self.final_record(fact, &record.target).is_none_or(|known| known.time_ms < record.time_ms)
            && self.has_signed(record)
    }

    /// A key that a restore has lost comes back with what was decided about it.
    pub(super) fn apply_records_to_new_key(&self, key: &mut Key) {
        for fact in Key::ALL {
            if let Some(record) = self.final_record(*fact, &key.public_id) {
                key.copy(*fact, &Key::read(record.value));
            }
        }
    }

    fn final_record(&self, fact: FinalFact, target: &str) -> Option<FinalRecord> {
        FinalRecord::decode(self.get(Kind::FinalRecord, &record_name(fact, target))?.body.clone()).ok()
    }

    fn signature_of(&self, record: &FinalRecord) -> blake3::Hash {
        let key = blake3::derive_key("Tidegate final record, version 1", &self.record_key);
        blake3::keyed_hash(&key, &FinalRecord { signature: Bytes::new(), ..record.clone() }.encode_to_vec())
    }
}

/// Makes the records of what a command has done.
pub(super) fn record(draft: &mut Draft<'_>, body: &command::Body) {
    // What expires does so again by itself, and a record that returns keeps its time.
    if draft.state.feature_level < FeatureLevel::V8 || matches!(body, command::Body::Expire(_) | command::Body::ReturnRecords(_)) {
        return;
    }
    for (id, before) in draft.earlier_bodies() {
        match (id.kind(), before, draft.body(&id).cloned()) {
            (Some(Kind::Key), Some(_), None) => record_revoked(draft, id.name()),
            (Some(Kind::Key), Some(before), Some(_)) => record_changed(draft, id.name(), &Key::read(before)),
            (Some(Kind::Person), before, Some(after)) => {
                let mut before = Person::read(before.unwrap_or_default());
                // A first sign-in takes nothing away.
                if before.claims.is_empty() {
                    before.copy(FinalFact::PersonClaims, &Person::read(after));
                }
                record_changed(draft, id.name(), &before);
            }
            (Some(Kind::DirectoryEntry), before, Some(after)) => {
                record_changed(draft, id.name(), &DirectoryEntry::read(before.unwrap_or_default()));
                let entry = DirectoryEntry::read(after);
                if !entry.active && !draft.state.has_directory_user(&entry.user) {
                    put(draft, FinalFact::DirectoryUserDeleted, &entry.user, Vec::new());
                }
            }
            (Some(Kind::Issuer), before, Some(after)) => {
                let subjects = issuers::disabled_subjects(&after);
                let before = before.unwrap_or_default();
                if subjects != issuers::disabled_subjects(&before) {
                    put(draft, FinalFact::DisabledSubjects, id.name(), serde_json::to_vec(&subjects).unwrap_or_default());
                }
                if let Some(digest) = issuers::scim_token(&after).filter(|digest| issuers::scim_token(&before).as_ref() != Some(digest)) {
                    put(draft, FinalFact::ScimToken, id.name(), digest.into_bytes());
                }
            }
            _ => {}
        }
    }
    match body {
        // These stand also if they changed nothing, because an earlier record may still be on its way back.
        command::Body::EditKey(edit) if edit.disabled.is_some() => record_present::<Key>(draft, FinalFact::KeyDisabled, &edit.public_id),
        command::Body::SetPersonDisabled(set) => {
            for id in std::iter::once(&set.person).chain(&set.other_ids) {
                record_present::<Person>(draft, FinalFact::PersonDisabled, id);
            }
        }
        command::Body::TopUp(top_up) => {
            let entry = draft.state.credit_entries.get(&top_up.organisation, &top_up.id).filter(|entry| entry.index == draft.index);
            if let Some(entry) = entry.map(Message::encode_to_vec) {
                put(draft, FinalFact::Payment, &format!("{}/{}", top_up.organisation, top_up.id), entry);
            }
        }
        command::Body::RecordErasures(asked) => {
            for erasure in &asked.erasures {
                let target = format!("{}/{}", HEXLOWER.encode(&erasure.user_digest), erasure.organisation.as_deref().unwrap_or_default());
                put(draft, FinalFact::EndUserErased, &target, erasure.encode_to_vec());
            }
        }
        _ => {}
    }
}

/// Records the revocations from before feature level 8 that the audit log still has.
pub(super) fn record_audited_revocations(draft: &mut Draft<'_>) {
    let audit = draft.state.audit.clone();
    let changes = audit.entries().filter(|entry| entry.action == "revoke_keys").flat_map(|entry| &entry.changes);
    for id in changes.filter_map(|change| change.id.as_ref()) {
        if draft.state.get(Kind::Key, &id.name).is_none() {
            record_revoked(draft, &id.name);
        }
    }
}

/// Applies the records that the state lacks. Of several payments of one organization only the first is taken, so the caller repeats the rest.
pub(super) fn take_back(draft: &mut Draft<'_>, records: &[FinalRecord]) {
    for record in records {
        if !draft.state.lacks(record) {
            continue;
        }
        let target = &*record.target;
        match record.fact() {
            FinalFact::KeyRevoked => {
                draft.put(&Id::new(Kind::Key, target), None, Reach::All);
                forget_key(draft, target);
            }
            FinalFact::KeyDisabled if was_enabled_with_person(&draft.state, record) => {}
            FinalFact::KeyDisabled | FinalFact::KeySecrets | FinalFact::KeyExpiry => apply::<Key>(draft, record, None),
            FinalFact::PersonDisabled => apply(draft, record, Some(Person::default())),
            FinalFact::PersonErased if Person::read(record.value.clone()).erased => people::erase_again(draft, target),
            FinalFact::PersonErased | FinalFact::PersonSuspended | FinalFact::PersonGrants => apply::<Person>(draft, record, None),
            FinalFact::PersonClaims if draft.state.person(target).is_some_and(|person| person.erased) => {}
            FinalFact::PersonClaims => apply::<Person>(draft, record, None),
            FinalFact::DirectoryActive | FinalFact::DirectoryGroups => {
                apply(draft, record, Some(DirectoryEntry::default()));
                directory::follow_groups_of_entry(draft, target);
            }
            FinalFact::DirectoryUserDeleted => directory::drop_if_inactive(draft, target),
            FinalFact::DisabledSubjects => {
                issuers::set_disabled_subjects(draft, target, &serde_json::from_slice::<Vec<String>>(&record.value).unwrap_or_default());
            }
            FinalFact::ScimToken => issuers::set_scim_token(draft, target, &String::from_utf8_lossy(&record.value)),
            FinalFact::Payment => {
                if !credits::take_back(draft, CreditEntry::decode(record.value.clone()).unwrap_or_default()) {
                    continue;
                }
            }
            // The usage totals are outside the log.
            FinalFact::EndUserErased | FinalFact::Unspecified => {}
        }
        store(draft, record);
    }
}

pub(super) fn expire(draft: &mut Draft<'_>, names: &[String]) {
    for name in names {
        draft.put_unaudited(&Id::new(Kind::FinalRecord, name), None);
    }
}

fn record_revoked(draft: &mut Draft<'_>, public_id: &str) {
    forget_key(draft, public_id);
    put(draft, FinalFact::KeyRevoked, public_id, Vec::new());
}

/// A revocation makes the other records of its key needless.
fn forget_key(draft: &mut Draft<'_>, public_id: &str) {
    for fact in Key::ALL {
        draft.put_unaudited(&Id::new(Kind::FinalRecord, &record_name(*fact, public_id)), None);
    }
}

fn record_changed<T: Facts>(draft: &mut Draft<'_>, name: &str, before: &T) {
    let Some(after) = present::<T>(&draft.state, name) else { return };
    for fact in T::ALL {
        if after.only(*fact) != before.only(*fact) {
            put(draft, *fact, name, after.only(*fact).encode_to_vec());
        }
    }
}

fn record_present<T: Facts>(draft: &mut Draft<'_>, fact: FinalFact, name: &str) {
    if let Some(resource) = present::<T>(&draft.state, name) {
        put(draft, fact, name, resource.only(fact).encode_to_vec());
    }
}

/// `absent` stands for a resource that the state lacks. Without it, the record then changes nothing.
fn apply<T: Facts>(draft: &mut Draft<'_>, record: &FinalRecord, absent: Option<T>) {
    if let Some(mut resource) = present(&draft.state, &record.target).or(absent) {
        resource.copy(record.fact(), &T::read(record.value.clone()));
        draft.put(&Id::new(T::KIND, &record.target), Some(resource.encode_to_vec().into()), Reach::All);
    }
}

/// Whether the record disables a key with its person, who was enabled later.
fn was_enabled_with_person(state: &State, record: &FinalRecord) -> bool {
    let of_person = present::<Key>(state, &record.target).and_then(|key| state.final_record(FinalFact::PersonDisabled, &key.person));
    Key::read(record.value.clone()).disabled_with_person
        && of_person.is_some_and(|later| later.time_ms > record.time_ms && !Person::read(later.value).disabled)
}

fn present<T: Facts>(state: &State, name: &str) -> Option<T> {
    Some(T::read(state.get(T::KIND, name)?.body.clone()))
}

fn put(draft: &mut Draft<'_>, fact: FinalFact, target: &str, value: Vec<u8>) {
    // Two decisions may have the same millisecond.
    let earliest = draft.state.final_record(fact, target).map_or(0, |earlier| earlier.time_ms + 1);
    let mut record = FinalRecord {
        fact: fact.into(),
        target: target.to_owned(),
        value: value.into(),
        time_ms: draft.now_ms.max(earliest),
        signature: Bytes::new(),
    };
    record.signature = Bytes::copy_from_slice(draft.state.signature_of(&record).as_bytes());
    store(draft, &record);
}

fn store(draft: &mut Draft<'_>, record: &FinalRecord) {
    draft.put_unaudited(&Id::new(Kind::FinalRecord, &record_name(record.fact(), &record.target)), Some(record.encode_to_vec().into()));
}

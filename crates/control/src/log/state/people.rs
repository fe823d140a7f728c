//! People: their last sign-in, their personal keys, and whether they are disabled.
//!
//! Disabling a person also sets `disabled` on their keys, so that those reach edges as any other revocation does.

use prost::Message;
use serde_json::json;
use tidegate_identity::{Claims, PersonId};
use tidegate_ledger::{Money, UnixMillis};
use tidegate_proto::v1::{
    DirectoryEntry, ErasePerson, GrantPerson, Key, Person, PersonGrant, RecordSignIn, RecordToken, Rejected, RejectionCode,
    SetPersonDisabled,
};
use tidegate_proto::{FeatureLevel, Kind};

use super::draft::{Draft, reject};
use super::resources::{BODY_BYTES, Reach};
use super::{Id, State, keys, refresh_tokens};

impl State {
    /// A person who has signed in to the console, has used a token, or was disabled.
    pub fn person(&self, id: &str) -> Option<Person> {
        Person::decode(self.get(Kind::Person, id)?.body.clone()).ok()
    }

    /// Somebody who was disabled under the same e-mail address in another letter case.
    pub fn disabled_as(&self, id: &PersonId) -> Option<Person> {
        let stored = self.newest().of_kind(Kind::Person).take_while(|_| id.subject().contains('@')).map(|(stored, _)| stored.name());
        let same = stored.filter(|stored| PersonId::parse(stored).is_some_and(|stored| stored.is(id)));
        same.filter_map(|stored| self.person(stored)).find(|person| person.disabled)
    }

    /// The entry of a SCIM directory for somebody with these claims.
    pub fn listing(&self, id: &PersonId, claims: &Claims) -> Option<DirectoryEntry> {
        self.newest().of_kind(Kind::DirectoryEntry).next()?;
        let entry = id.directory_names(claims).iter().find_map(|name| self.get(Kind::DirectoryEntry, name))?;
        DirectoryEntry::decode(entry.body.clone()).ok()
    }

    /// The same for a stored person. Of somebody who has only used tokens, the address is known.
    pub fn listing_of(&self, id: &PersonId) -> Option<DirectoryEntry> {
        let Person { claims, sub, name, .. } = self.person(id.as_str()).unwrap_or_default();
        let of_tokens = || Claims::parse(json!({ "sub": sub, "email": name }).to_string().as_bytes());
        self.listing(id, &Claims::parse(&claims).or_else(of_tokens).unwrap_or_default())
    }

    /// Everyone who is stored for an identity provider, with their claims. Somebody who has only used tokens has at most `sub`.
    pub(crate) fn people_at<'a>(&'a self, issuer: &'a str) -> impl Iterator<Item = (PersonId, Claims)> {
        self.newest().of_kind(Kind::Person).filter_map(move |(id, resource)| {
            let id = PersonId::parse(id.name()).filter(|id| id.is_at(issuer))?;
            let Person { claims, sub, .. } = Person::decode(resource.body.clone()).ok()?;
            let of_tokens = || Claims::parse(json!({ "sub": sub }).to_string().as_bytes()).filter(|_| !sub.is_empty());
            Some((id, Claims::parse(&claims).or_else(of_tokens).unwrap_or_default()))
        })
    }

    /// The ids under which somebody with this `sub` has signed in. One that has keys comes first.
    pub fn ids_of_sub(&self, issuer: &str, sub: &str) -> Vec<PersonId> {
        let mut ids: Vec<_> = self.people_at(issuer).filter(|(_, claims)| claims.get("sub") == sub).map(|(id, _)| id).collect();
        ids.sort_by_cached_key(|id| self.person(id.as_str()).is_none_or(|person| person.keys.is_empty()));
        ids
    }
}

pub(super) fn record_sign_in(draft: &mut Draft<'_>, asked: &RecordSignIn) -> Result<(), Rejected> {
    let RecordSignIn { person: id, name, claims, workspaces, keys: to_bind, other_ids, has_issuer, roles, refresh_token } = asked.clone();
    let known = draft.state.person(&id).unwrap_or_default();
    if known.disabled {
        return Err(disabled(&id));
    }
    let signed_in = Person {
        name,
        claims: claims.clone(),
        workspaces,
        roles,
        has_issuer,
        // Replay: every node must store the same person, also one of 0.6.0.
        confirmed_at: if draft.state.feature_level >= FeatureLevel::V8 { draft.now_seconds() } else { 0 },
        ..Person::default()
    };
    let signed_in = |known: Person| Person {
        keys: known.keys,
        disabled_ms: known.disabled_ms,
        grants: known.grants,
        token_ids: known.token_ids,
        ..signed_in.clone()
    };
    let sub = |claims: &[u8]| Claims::parse(claims).and_then(|claims| Some(claims.subject("sub").ok()?.to_owned()));
    let is_successor = sub(&known.claims).zip(sub(&claims)).is_some_and(|(earlier, present)| earlier != present);
    let mut person = signed_in(known);
    if is_successor {
        person.grants.clear();
    }
    for other_id in other_ids.iter().filter(|other| **other != id) {
        let Some(mut other) = draft.state.person(other_id).filter(|other| !other.disabled) else { continue };
        let staying = other.keys.len().saturating_sub(KEYS.saturating_sub(person.keys.len()));
        for public_id in other.keys.split_off(staying) {
            if let Ok((key_id, mut key)) = keys::present(draft, &public_id) {
                key.person.clone_from(&id);
                keys::put(draft, &key_id, &key)?;
            }
            person.keys.push(public_id);
        }
        for grant in std::mem::take(&mut other.grants) {
            if !person.grants.iter().any(|own| (&own.workspace, &own.dimension) == (&grant.workspace, &grant.dimension)) {
                person.grants.push(grant);
            }
        }
        put(draft, other_id, &signed_in(other))?;
        draft.state.refresh_tokens.remove(other_id);
    }
    put(draft, &id, &person)?;
    refresh_tokens::replace(draft, &id, refresh_token);
    for public_id in &to_bind {
        // It may have been revoked meanwhile.
        let Ok((key_id, mut key)) = keys::present(draft, public_id) else { continue };
        if key.person.is_empty() {
            key.person.clone_from(&id);
            add_key(draft, &id, public_id)?;
            keys::put(draft, &key_id, &key)?;
        }
    }
    Ok(())
}

pub(super) fn record_token(draft: &mut Draft<'_>, token: &RecordToken) -> Result<(), Rejected> {
    let known = draft.state.person(&token.person).unwrap_or_default();
    token.added_to(&known).map_or(Ok(()), |person| put(draft, &token.person, &person))
}

pub(super) fn set_disabled(draft: &mut Draft<'_>, asked: &SetPersonDisabled) -> Result<(), Rejected> {
    let ids = std::iter::once(&asked.person).chain(&asked.other_ids);
    let people: Vec<_> =
        ids.filter_map(|id| Some((id, draft.state.person(id).or_else(|| asked.disabled.then(Person::default))?))).collect();
    if people.is_empty() {
        return Err(reject(RejectionCode::NotFound, format!("no person `{}` is known", asked.person)));
    }
    for public_id in people.iter().flat_map(|(_, person)| &person.keys).chain(&asked.other_keys) {
        let Ok((id, mut key)) = keys::present(draft, public_id) else { continue };
        // A key that was disabled for another reason stays so.
        let changes = if asked.disabled { !key.disabled } else { key.disabled_with_person };
        if changes {
            key.disabled = asked.disabled;
            key.disabled_with_person = asked.disabled;
            keys::put(draft, &id, &key)?;
        } else if asked.kill_streams {
            draft.revisit([id]);
        }
    }
    for (id, mut person) in people {
        if asked.disabled && !person.disabled {
            person.disabled_ms = draft.now_ms;
        }
        if asked.disabled && asked.kill_streams {
            // Also for a person who is disabled already.
            draft.revisit([Id::new(Kind::Person, id)]);
            draft.cut_streams();
        }
        put(draft, id, &Person { disabled: asked.disabled, erased: person.erased && asked.disabled, ..person })?;
    }
    Ok(())
}

pub(super) fn grant(draft: &mut Draft<'_>, asked: &GrantPerson) -> Result<(), Rejected> {
    let Some(grant) = &asked.grant else { return Err(reject(RejectionCode::Malformed, "the grant is missing")) };
    let now = draft.now_seconds();
    for id in &asked.people {
        let mut person = draft.state.person(id).unwrap_or_default();
        person.grants.retain(|old| old.expires_at > now && (&old.workspace, &old.dimension) != (&grant.workspace, &grant.dimension));
        person.grants.extend((grant.micro_dollars > 0).then(|| grant.clone()));
        put(draft, id, &person)?;
    }
    // The audit log has only digests of resources, so the action says what was granted.
    let PersonGrant { workspace, dimension, micro_dollars, expires_at } = grant;
    let amount = Money::from_picodollars(i128::from(*micro_dollars) * 1_000_000);
    draft.note(match micro_dollars {
        0 => format!("end_grant of {dimension} in {workspace}"),
        _ => format!("grant ${amount} more of {dimension} in {workspace} until {}", UnixMillis(expires_at.saturating_mul(1_000))),
    });
    Ok(())
}

/// Their `sub` stays, which keeps them disabled.
pub(super) fn erase(draft: &mut Draft<'_>, asked: &ErasePerson) -> Result<(), Rejected> {
    let people: Vec<_> = asked.people.iter().filter_map(|id| Some((id, draft.state.person(id)?))).collect();
    if people.is_empty() || people.iter().any(|(_, person)| !person.disabled) {
        return Err(reject(RejectionCode::Conflict, "their next sign-in would store the name again: disable the person first"));
    }
    for (id, person) in people {
        if let Some(listing) = PersonId::parse(id).and_then(|id| draft.state.listing_of(&id)) {
            super::directory::drop_if_inactive(draft, &listing.user);
        }
        let claims = Claims::parse(&person.claims).map(|claims| claims.withheld().to_stored().into()).unwrap_or_default();
        put(draft, id, &Person { name: String::new(), claims, erased: true, token_mapping: 0, ..person })?;
        draft.state.refresh_tokens.remove(id);
    }
    for public_id in &asked.keys {
        let Ok((id, mut key)) = keys::present(draft, public_id) else { continue };
        let Some(at) = key.creator.rfind(" <") else { continue };
        key.creator.replace_range(..at, "(erased)");
        keys::put(draft, &id, &key)?;
    }
    Ok(())
}

/// Erases a person whose name a restore has brought back.
pub(super) fn erase_again(draft: &mut Draft<'_>, id: &str) {
    let Some(creator) = PersonId::parse(id).map(|id| id.actor_suffix()) else { return };
    let keys = draft.state.newest().of_kind(Kind::Key).filter_map(|(_, resource)| Key::decode(resource.body.clone()).ok());
    let keys = keys.filter(|key| key.creator.ends_with(&creator)).map(|key| key.public_id).collect();
    // It is rejected if the person is unknown, or was enabled since.
    let _ = erase(draft, &ErasePerson { people: vec![id.to_owned()], keys });
}

/// Makes a key one of a person's.
pub(super) fn add_key(draft: &mut Draft<'_>, id: &str, public_id: &str) -> Result<(), Rejected> {
    let unknown = || reject(RejectionCode::NotFound, format!("person `{id}` has not signed in to the console yet"));
    let mut person =
        draft.state.person(id).filter(|person| person.token_ids.is_empty() || !person.claims.is_empty()).ok_or_else(unknown)?;
    if person.disabled {
        return Err(disabled(id));
    }
    if person.keys.len() >= KEYS {
        let oldest_revoked = person.keys.iter().position(|key| draft.state.get(Kind::Key, key).is_none());
        let full = || reject(RejectionCode::Limit, format!("person `{id}` has {KEYS} keys: revoke one first"));
        person.keys.remove(oldest_revoked.ok_or_else(full)?);
    }
    person.keys.push(public_id.to_owned());
    refresh_tokens::use_soon(draft, id);
    put(draft, id, &person)
}

/// Starts the time for which today's claims last.
pub(super) fn confirm_all(draft: &mut Draft<'_>) {
    let people = draft.state.newest().clone();
    for (id, resource) in people.of_kind(Kind::Person) {
        if let Ok(person) = Person::decode(resource.body.clone())
            && !person.claims.is_empty()
        {
            draft.put_unaudited(id, Some(Person { confirmed_at: draft.now_seconds(), ..person }.encode_to_vec().into()));
        }
    }
}

pub(super) fn disabled(id: &str) -> Rejected {
    reject(RejectionCode::Conflict, format!("person `{id}` is disabled: enable them first"))
}

pub(super) fn put(draft: &mut Draft<'_>, id: &str, person: &Person) -> Result<(), Rejected> {
    if id.is_empty() || id.len() > ID_BYTES || person.encoded_len() > BODY_BYTES {
        return Err(reject(
            RejectionCode::Limit,
            format!("a person's id has 1 to {ID_BYTES} bytes, and their claims at most {BODY_BYTES}"),
        ));
    }
    let body = Some(person.encode_to_vec().into());
    // Daily confirmations would push everything else out of the audit log.
    if draft.state.person(id).is_some_and(|known| Person { confirmed_at: person.confirmed_at, ..known } == *person) {
        draft.put_unaudited(&Id::new(Kind::Person, id), body);
    } else {
        draft.put(&Id::new(Kind::Person, id), body, Reach::All);
    }
    Ok(())
}

/// A person's keys, revoked ones included. Restoring a budget reads the usage of each.
const KEYS: usize = 200;
const ID_BYTES: usize = 1024;

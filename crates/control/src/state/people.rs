//! People: their last sign-in, their personal keys, and whether they are disabled.
//!
//! Disabling a person also sets `disabled` on their keys, so that those reach edges as any other revocation does.

use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Person, RecordSignIn, RefusalCode, Refused, SetPersonDisabled};

use super::draft::{Draft, refuse};
use super::resources::{BODY_BYTES, Reach};
use super::{Id, State, keys};

impl State {
    /// A person who has signed in to the console, or was disabled.
    pub fn person(&self, id: &str) -> Option<Person> {
        Person::decode(self.get(Kind::Person, id)?.body.clone()).ok()
    }
}

pub(super) fn record_sign_in(draft: &mut Draft<'_>, asked: &RecordSignIn) -> Result<(), Refused> {
    let RecordSignIn { person: id, name, claims, workspaces, keys: to_bind } = asked.clone();
    let known = draft.state.person(&id).unwrap_or_default();
    if known.disabled {
        return Err(disabled(&id));
    }
    put(draft, &id, &Person { name, claims, workspaces, ..known })?;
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

pub(super) fn set_disabled(draft: &mut Draft<'_>, asked: &SetPersonDisabled) -> Result<(), Refused> {
    let known = draft.state.person(&asked.person);
    if known.is_none() && !asked.disabled {
        return Err(refuse(RefusalCode::NotFound, format!("no person `{}` is known", asked.person)));
    }
    let mut person = known.unwrap_or_default();
    for public_id in person.keys.iter().chain(&asked.other_keys) {
        let Ok((id, mut key)) = keys::present(draft, public_id) else { continue };
        // A key that was disabled for another reason stays so.
        let changes = if asked.disabled { !key.disabled } else { key.disabled_with_person };
        if changes {
            (key.disabled, key.disabled_with_person) = (asked.disabled, asked.disabled);
            keys::put(draft, &id, &key)?;
        } else if asked.kill_streams {
            draft.revisit([id]);
        }
    }
    if asked.disabled && !person.disabled {
        person.disabled_ms = draft.now_ms;
    }
    if asked.disabled && asked.kill_streams {
        // Also for a person who is disabled already.
        draft.revisit([Id::new(Kind::Person, &asked.person)]);
        draft.cut_streams();
    }
    put(draft, &asked.person, &Person { disabled: asked.disabled, ..person })
}

/// Makes a key one of a person's.
pub(super) fn add_key(draft: &mut Draft<'_>, id: &str, public_id: &str) -> Result<(), Refused> {
    let unknown = || refuse(RefusalCode::NotFound, format!("person `{id}` has not signed in to the console yet"));
    let mut person = draft.state.person(id).ok_or_else(unknown)?;
    if person.disabled {
        return Err(disabled(id));
    }
    if person.keys.len() >= KEYS {
        let oldest_revoked = person.keys.iter().position(|key| draft.state.get(Kind::Key, key).is_none());
        let full = || refuse(RefusalCode::Limit, format!("person `{id}` has {KEYS} keys: revoke one first"));
        person.keys.remove(oldest_revoked.ok_or_else(full)?);
    }
    person.keys.push(public_id.to_owned());
    put(draft, id, &person)
}

pub(super) fn disabled(id: &str) -> Refused {
    refuse(RefusalCode::Conflict, format!("person `{id}` is disabled: enable them first"))
}

fn put(draft: &mut Draft<'_>, id: &str, person: &Person) -> Result<(), Refused> {
    if id.is_empty() || id.len() > ID_BYTES || person.encoded_len() > BODY_BYTES {
        return Err(refuse(RefusalCode::Limit, format!("a person's id has 1 to {ID_BYTES} bytes, and their claims at most {BODY_BYTES}")));
    }
    draft.put(&Id::new(Kind::Person, id), Some(person.encode_to_vec().into()), Reach::All);
    Ok(())
}

/// A person's keys, revoked ones included. Restoring a budget reads the usage of each.
const KEYS: usize = 200;
const ID_BYTES: usize = 1024;

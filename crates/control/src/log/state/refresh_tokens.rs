//! The refresh tokens with which consoles ask the identity provider whether a person still has access.
//!
//! Many providers accept a token once, and end the person's sign-in if it comes again. So a node takes a token here before it uses it, and no other
//! node gets that token until it is due again. They are no resources, because edges must not have them.

use bytes::Bytes;
use imbl::OrdMap;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Person, RecordRefreshes, RefreshResult, RefreshToken, TakeRefreshTokens};

use super::draft::Draft;
use super::{State, people};

/// By person.
pub(super) type RefreshTokens = OrdMap<String, RefreshToken>;

impl State {
    /// The sealed refresh tokens of all people.
    pub fn refresh_tokens(&self) -> impl Iterator<Item = &RefreshToken> {
        self.refresh_tokens.values()
    }
}

/// Stores the token of a sign-in. An earlier token goes also if `sealed` is empty: the sign-in may have ended it.
pub(super) fn replace(draft: &mut Draft<'_>, person: &str, sealed: Bytes) {
    if sealed.is_empty() || sealed.len() > SEALED_BYTES {
        draft.state.refresh_tokens.remove(person);
        return;
    }
    let token = RefreshToken { person: person.to_owned(), sealed, due_ms: draft.now_ms + OFTEN_MS, holder: 0, signed_in_ms: draft.now_ms };
    draft.state.refresh_tokens.insert(person.to_owned(), token);
}

/// For a person who gets a key.
pub(super) fn use_soon(draft: &mut Draft<'_>, person: &str) {
    if let Some(token) = draft.state.refresh_tokens.get_mut(person) {
        token.due_ms = token.due_ms.min(draft.now_ms + OFTEN_MS);
    }
}

pub(super) fn take(draft: &mut Draft<'_>, asked: &TakeRefreshTokens) {
    for person in &asked.people {
        let due_ms = next_use(draft, person);
        if let Some(token) = draft.state.refresh_tokens.get_mut(person).filter(|token| token.due_ms <= draft.now_ms) {
            token.due_ms = due_ms;
            token.holder = asked.holder;
        }
    }
}

pub(super) fn record(draft: &mut Draft<'_>, asked: &RecordRefreshes) {
    for result in &asked.results {
        let Some(token) = draft.state.refresh_tokens.get_mut(&result.person).filter(|token| token.holder == asked.holder) else { continue };
        token.holder = 0;
        if result.is_refused {
            draft.state.refresh_tokens.remove(&result.person);
        } else if (1..=SEALED_BYTES).contains(&result.refresh_token.len()) {
            token.sealed = result.refresh_token.clone();
        }
        if let Some(person) = draft.state.person(&result.person).and_then(|known| refreshed(known, result, draft.now_seconds())) {
            // Claims that are too large confirm nothing, and must not cost the others their new tokens.
            let _ = people::put(draft, &result.person, &person);
        }
    }
}

/// The person after a refresh; `None` if they stay as they are.
fn refreshed(known: Person, result: &RefreshResult, now: u64) -> Option<Person> {
    if result.is_refused {
        return Some(Person { suspended_at: now, ..known });
    }
    let said = result.sign_in.clone().filter(|_| !known.disabled)?;
    let person = Person { name: said.name, claims: said.claims, workspaces: said.workspaces, roles: said.roles, ..known.clone() };
    (person != known || known.is_confirmation_due(now)).then_some(Person { confirmed_at: now, suspended_at: 0, ..person })
}

fn next_use(draft: &Draft<'_>, person: &str) -> u64 {
    let keys = draft.state.person(person).map(|person| person.keys).unwrap_or_default();
    let has_key = keys.iter().any(|key| draft.state.get(Kind::Key, key).is_some());
    let may_have_session = draft.state.refresh_tokens.get(person).is_some_and(|token| draft.now_ms < token.signed_in_ms + DAY_MS);
    // Daily is often enough that the provider does not end the token for lack of use.
    draft.now_ms + if has_key || may_have_session { OFTEN_MS } else { DAY_MS }
}

/// A leaver is found within an hour, also if one attempt fails.
const OFTEN_MS: u64 = 20 * 60_000;
const DAY_MS: u64 = 24 * 3_600_000;
/// Entra's tokens have about 2 KB.
const SEALED_BYTES: usize = 16 << 10;

//! Whose key or token an id of usage is, and whom an address names. Pure.
//!
//! Usage is stored by key. A person keeps the ids of their revoked keys, so what those have spent stays theirs.

use std::collections::HashMap;

use tidegate_admin::read::Spender;
use tidegate_identity::{Claims, PersonId};
use tidegate_proto::v1::Person;

use super::{Issuer, issuers, people_after};
use crate::log::state::State;

pub(in crate::admin) struct Directory {
    issuers: Vec<(String, Issuer)>,
    people: Vec<Known>,
    /// Positions in `people`, by the [`folded`] id of a key or of tokens.
    by_usage_id: HashMap<String, usize>,
}

/// One person, however many ids they have had.
struct Known {
    id: PersonId,
    shown: Spender,
    /// Their name, e-mail address and subjects, in lower case.
    addresses: Vec<String>,
}

impl Directory {
    pub(in crate::admin) fn of(state: &State) -> Self {
        let issuers = issuers(state).map(|(name, entry)| (name.to_owned(), entry)).collect();
        let mut directory = Self { issuers, people: Vec::new(), by_usage_id: HashMap::new() };
        let mut stored: Vec<_> = people_after(state, "").filter_map(|(id, person)| Some((PersonId::parse(id)?, person))).collect();
        // The id that has their keys stands for a person, and one that was only disabled comes last.
        stored.sort_by_key(|(_, person)| (person.keys.is_empty(), person.claims.is_empty()));
        let mut by_sub = HashMap::new();
        for (id, person) in &stored {
            directory.add(id, person, &mut by_sub);
        }
        directory
    }

    fn add(&mut self, id: &PersonId, person: &Person, by_sub: &mut HashMap<(String, String), usize>) {
        let claims = Claims::parse(&person.claims).unwrap_or_default();
        let mut subjects = vec![id.subject()];
        let mut usage_ids = vec![id.usage_key(id.issuer())];
        for (name, entry) in self.issuers.iter().filter(|(_, entry)| id.is_at(&entry.issuer)) {
            let present = claims.subject(entry.subject_claim.as_deref().unwrap_or("sub")).unwrap_or(id.subject());
            subjects.push(present);
            usage_ids.extend([id.subject(), present].map(|subject| PersonId::new(id.issuer(), subject).usage_key(name)));
        }
        // Two accounts may have had the same address, but never the same `sub`.
        let own_sub = claims.subject("sub").ok();
        let sub = (id.issuer().trim_end_matches('/').to_owned(), own_sub.unwrap_or(id.subject()).to_owned());
        let by_alias =
            || usage_ids.iter().find_map(|usage_id| self.by_usage_id.get(&folded(usage_id)).copied()).filter(|_| own_sub.is_none());
        let position = by_sub.get(&sub).copied().or_else(by_alias).unwrap_or(self.people.len());
        if position == self.people.len() {
            self.people.push(Known { id: id.clone(), shown: shown(id, person), addresses: Vec::new() });
        }
        by_sub.entry(sub).or_insert(position);
        let addresses = subjects.into_iter().chain([&*person.name]).chain(claims.subject("email").ok());
        self.people[position].addresses.extend(addresses.filter(|text| !text.is_empty()).map(str::to_lowercase));
        for usage_id in usage_ids.into_iter().chain(person.keys.iter().chain(&person.token_ids).cloned()) {
            self.by_usage_id.entry(folded(&usage_id)).or_insert(position);
        }
    }

    /// `None` for a key that is not personal.
    pub(in crate::admin) fn spender(&self, usage_id: &str) -> Option<Spender> {
        match (self.by_usage_id.get(&folded(usage_id)), self.holder(usage_id)) {
            (Some(position), _) => Some(self.people[*position].shown.clone()),
            (None, Some(id)) => Some(Spender { id: id.to_string(), name: id.subject().to_owned() }),
            (None, None) => Spender::of_token(usage_id),
        }
    }

    /// The people with this address, name or subject, in any letter case. `token_ids` adds those who have only used tokens.
    pub(super) fn find(&self, text: &str, token_ids: &[String]) -> Vec<PersonId> {
        let text = text.to_lowercase();
        let stored = self.people.iter().filter(|known| known.addresses.contains(&text)).map(|known| known.id.clone());
        let with_tokens = token_ids.iter().filter(|id| !self.by_usage_id.contains_key(&folded(id))).filter_map(|id| self.holder(id));
        let mut found: Vec<PersonId> = Vec::new();
        for id in stored.chain(with_tokens.filter(|id| id.subject().to_lowercase() == text)) {
            if !found.iter().any(|other| other.is(&id)) {
                found.push(id);
            }
        }
        found
    }

    /// The holder of the tokens with this id, if `issuers` still has their issuer.
    pub(super) fn holder(&self, usage_id: &str) -> Option<PersonId> {
        let (name, subject) = PersonId::split_usage_key(usage_id)?;
        self.issuers.iter().find(|(known, _)| known == name).map(|(_, entry)| PersonId::new(&entry.issuer, subject))
    }
}

/// An e-mail address names the same person in any letter case.
fn folded(usage_id: &str) -> String {
    match PersonId::split_usage_key(usage_id) {
        Some((name, subject)) if subject.contains('@') => PersonId::new(name, &subject.to_ascii_lowercase()).usage_key(name),
        _ => usage_id.to_owned(),
    }
}

fn shown(id: &PersonId, person: &Person) -> Spender {
    if person.erased {
        let pseudonym = format!("erased-{}", &blake3::hash(format!("{id} {}", person.disabled_ms).as_bytes()).to_hex()[..8]);
        return Spender { id: pseudonym.clone(), name: pseudonym };
    }
    Spender { id: id.to_string(), name: if person.name.is_empty() { id.subject() } else { &person.name }.to_owned() }
}

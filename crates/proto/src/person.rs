//! What a token adds to the record of its holder. Edges report only what would change it.

use crate::v1::{Person, RecordToken};

impl Person {
    /// When their claims stop counting unless the issuer confirms them again, in Unix seconds. `None` below feature level 8.
    #[must_use]
    pub fn lapses_at(&self) -> Option<u64> {
        (self.confirmed_at != 0).then(|| self.confirmed_at.saturating_add(CLAIMS_LAST))
    }

    /// Whether a confirmation at this time, with the same claims, is worth storing. Each one reaches every edge.
    #[must_use]
    pub fn is_confirmation_due(&self, unix_seconds: u64) -> bool {
        self.suspended_at != 0 || unix_seconds >= self.confirmed_at.saturating_add(CONFIRMED_EVERY)
    }

    /// Whether a token of this time is newer than what the issuer has last said. A leaver's last token must not end their suspension.
    #[must_use]
    pub fn is_confirmable_at(&self, issued_at: u64) -> bool {
        self.confirmed_at != 0 && !self.disabled && issued_at >= self.confirmed_at.max(self.suspended_at)
    }
}

impl RecordToken {
    /// The person with what this says; `None` if that changes nothing.
    #[must_use]
    pub fn added_to(&self, known: &Person) -> Option<Person> {
        if known.disabled {
            return None;
        }
        let mut person = known.clone();
        // A sign-in's name stands. Somebody who was once disabled and has no name may have been erased.
        if known.claims.is_empty() && (known.disabled_ms == 0 || !known.name.is_empty()) && !self.name.is_empty() {
            person.name.clone_from(&self.name);
        }
        if known.claims.is_empty() && !self.sub.is_empty() {
            person.sub.clone_from(&self.sub);
        }
        if self.mapping != 0 {
            person.token_mapping = self.mapping;
        }
        if known.token_ids.len() < MOST_TOKEN_IDS && !known.token_ids.contains(&self.token_id) {
            person.token_ids.push(self.token_id.clone());
        }
        if !self.claims.is_empty() && known.is_confirmable_at(self.issued_at) {
            // Nothing says which claims gave them these roles.
            if known.roles.is_empty() && self.claims != known.claims {
                person.workspaces.clear();
            }
            person.claims = self.claims.clone();
            person.confirmed_at = self.issued_at;
            person.suspended_at = 0;
        }
        (person != *known).then_some(person)
    }
}

/// Seconds, as is the next.
const CLAIMS_LAST: u64 = 30 * 86_400;
const CONFIRMED_EVERY: u64 = 86_400;
const MOST_TOKEN_IDS: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_news_only_if_it_has_another_mapping() {
        let known = Person { token_ids: vec!["jwt:a:1".into()], token_mapping: 7, ..Person::default() };
        let stored = |mapping| RecordToken { token_id: "jwt:a:1".into(), mapping, ..RecordToken::default() }.added_to(&known);
        assert_eq!(stored(8).map(|person| person.token_mapping), Some(8));
        assert_eq!(stored(7), None);
        assert_eq!(stored(0), None, "a token without a mapping says nothing about it");
    }

    #[test]
    fn a_token_names_only_somebody_who_has_neither_signed_in_nor_been_erased() {
        let token =
            RecordToken { person: "idp#1".into(), token_id: "jwt:a:1".into(), name: "ann@example.org".into(), ..RecordToken::default() };
        for (known, expected) in [
            (Person::default(), Some("ann@example.org")),
            (token.added_to(&Person::default()).unwrap(), None),
            (Person { name: "earlier@example.org".into(), ..Person::default() }, Some("ann@example.org")),
            (Person { name: "Ann".into(), claims: "{}".into(), ..Person::default() }, Some("Ann")),
            (Person { disabled: true, erased: true, disabled_ms: 1, ..Person::default() }, None),
            (Person { disabled_ms: 1, ..Person::default() }, Some("")),
        ] {
            assert_eq!(token.added_to(&known).map(|person| person.name).as_deref(), expected, "{known:?}");
        }
    }

    #[test]
    fn only_a_token_from_after_a_suspension_ends_it() {
        let known = Person { claims: "{}".into(), confirmed_at: 10, suspended_at: 50, token_ids: vec![String::new()], ..Person::default() };
        let token = |issued_at| RecordToken { issued_at, claims: "{}".into(), ..RecordToken::default() };
        assert_eq!(token(49).added_to(&known), None);
        assert_eq!(token(50).added_to(&known), Some(Person { confirmed_at: 50, suspended_at: 0, ..known }));
    }
}

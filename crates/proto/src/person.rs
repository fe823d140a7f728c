//! What a token adds to the record of its holder. Edges report only what would change it.

use crate::v1::{Person, RecordToken};

impl RecordToken {
    /// The person with what this says; `None` if that changes nothing.
    #[must_use]
    pub fn added_to(&self, known: &Person) -> Option<Person> {
        // A sign-in's name stands. Somebody who was once disabled and has no name may have been erased.
        let takes_name = known.claims.is_empty() && (known.disabled_ms == 0 || !known.name.is_empty()) && !self.name.is_empty();
        let name = if takes_name { &self.name } else { &known.name };
        let new_id = (known.token_ids.len() < MOST_TOKEN_IDS && !known.token_ids.contains(&self.token_id)).then_some(&self.token_id);
        (!known.disabled && (new_id.is_some() || *name != known.name)).then(|| Person {
            name: name.clone(),
            token_ids: known.token_ids.iter().chain(new_id).cloned().collect(),
            ..known.clone()
        })
    }
}

const MOST_TOKEN_IDS: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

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
}

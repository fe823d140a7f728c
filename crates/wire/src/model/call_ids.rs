//! Ids of calls in the form that Messages and Converse accept: letters, digits, `_` and `-`, and no id twice in a conversation.
//!
//! Ids of other vendors contain other characters, some servers begin to count at zero in every response, and some leave the id empty. A call and its
//! result always get the same new id.

use std::{borrow::Cow, collections::HashSet};

use crate::model::{call::fold, keyed_queue::KeyedQueue};

/// The calls of a conversation so far.
#[derive(Default)]
pub(crate) struct CallNames {
    /// Hashes of the ids that were written.
    written: HashSet<u64>,
    /// The highest suffix that was tried. No suffix is tried twice, so the search for unused ids is linear over the conversation.
    suffix: usize,
    /// The calls of the latest message with calls that have no result yet, by the hash of the client's id. The value is the new id of a call whose
    /// own id was empty or taken.
    open: KeyedQueue<u64, Option<String>>,
}

impl CallNames {
    /// Another message with calls begins. Results belong to the calls of the latest message.
    pub(crate) fn begin(&mut self) {
        self.open = KeyedQueue::default();
    }

    /// The id that is written for a call with the client's `id`.
    pub(crate) fn of_call<'i>(&mut self, id: &'i str) -> Cow<'i, str> {
        let mut name = in_accepted_characters(id);
        let mut renamed = None;
        if name.is_empty() || self.written.contains(&fold(name.as_bytes())) {
            self.suffix = self.suffix.max(self.written.len());
            let free = loop {
                self.suffix += 1;
                let candidate = format!("{}_{}", if name.is_empty() { "call" } else { &*name }, self.suffix);
                if !self.written.contains(&fold(candidate.as_bytes())) {
                    break candidate;
                }
            };
            renamed = Some(free.clone());
            name = Cow::Owned(free);
        }
        self.written.insert(fold(name.as_bytes()));
        self.open.push(fold(id.as_bytes()), renamed);
        name
    }

    /// The id of the call that a result belongs to: the first call with the client's `id` that has no result yet.
    pub(crate) fn of_result<'i>(&mut self, id: &'i str) -> Cow<'i, str> {
        self.open.pop(&fold(id.as_bytes())).flatten().map_or_else(|| in_accepted_characters(id), Cow::Owned)
    }
}

fn in_accepted_characters(id: &str) -> Cow<'_, str> {
    let accepted = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    if id.chars().all(accepted) { Cow::Borrowed(id) } else { Cow::Owned(id.replace(|c| !accepted(c), "_")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ids that are written for these calls and results. Each message is a list of the ids of its calls; its results come in the same order.
    fn written(messages: &[&[&str]]) -> Vec<(String, String)> {
        let mut names = CallNames::default();
        let mut written = Vec::new();
        for ids in messages {
            names.begin();
            let calls: Vec<String> = ids.iter().map(|id| names.of_call(id).into_owned()).collect();
            written.extend(calls.into_iter().zip(ids.iter().map(|id| names.of_result(id).into_owned())));
        }
        written
    }

    #[test]
    fn every_call_has_an_id_of_its_own_and_its_result_knows_it() {
        for messages in [
            &[&["call_0"][..], &["call_0"], &["call_0", "call_1"]][..],
            &[&["a", "a", "b"]],
            &[&["", ""], &[""]],
            &[&["f:0", "f.0", "f_0"]],
            &[&["a_2"], &["a"], &["a"], &["a"]],
        ] {
            let written = written(messages);
            assert!(written.iter().all(|(call, result)| call == result && !call.is_empty()), "{written:?}");
            let mut calls: Vec<&String> = written.iter().map(|(call, _)| call).collect();
            calls.sort();
            calls.dedup();
            assert_eq!(calls.len(), written.len(), "{written:?}");
        }
    }

    #[test]
    fn good_ids_stay() {
        assert_eq!(
            written(&[&["toolu_01"], &["call-2"]]),
            [("toolu_01", "toolu_01"), ("call-2", "call-2")].map(|(a, b)| (a.into(), b.into()))
        );
    }
}

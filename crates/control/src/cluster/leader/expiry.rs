//! Removes what has expired: overrides, the old secrets of rotated API keys, API keys that expired long ago, and the oldest final records.

use std::collections::BTreeMap;

use prost::Message;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Expire, FinalRecord, Key, Override, Resource, command};

use crate::log::state::{FINAL_RECORDS_KEPT, Id, KEY_TOMBSTONE_SECONDS, State};

/// How much one command removes at most; the rest waits for the next command.
const AT_ONCE: usize = 500;

/// When something of each key expires. It follows the changes of the state, because decoding a million keys takes most of a second.
#[derive(Default)]
pub(super) struct Schedule {
    /// The index up to which changes are included.
    applied: Option<u64>,
    /// Unix seconds. Keys of which nothing expires are left out.
    keys: BTreeMap<Id, u64>,
    /// The fact and the time of each final record.
    records: BTreeMap<Id, (i32, u64)>,
}

impl Schedule {
    /// Brings the schedule up to date. Returns the number of keys that it had to read.
    pub(super) fn follow(&mut self, state: &State) -> usize {
        let known = self.applied.replace(state.applied()).filter(|applied| *applied <= state.applied());
        let Some(changed) = known.and_then(|applied| state.changed_ids_since(applied)) else {
            let mut read = 0;
            let keys = state.newest().of_kind(Kind::Key).inspect(|_| read += 1);
            self.keys = keys.filter_map(|(id, key)| Some((id.clone(), next_expiry(key)?))).collect();
            self.records = state.newest().of_kind(Kind::FinalRecord).map(|(id, record)| (id.clone(), fact_and_time(record))).collect();
            return read;
        };
        for id in changed.iter().filter(|id| id.kind() == Some(Kind::FinalRecord)) {
            match state.newest().get(id) {
                Some(record) => self.records.insert(id.clone(), fact_and_time(record)),
                None => self.records.remove(id),
            };
        }
        let changed: Vec<Id> = changed.into_iter().filter(|id| id.kind() == Some(Kind::Key)).collect();
        for id in &changed {
            match state.newest().get(id).and_then(|key| next_expiry(key)) {
                Some(at) => self.keys.insert(id.clone(), at),
                None => self.keys.remove(id),
            };
        }
        changed.len()
    }

    /// The command that takes out what has expired, if anything has. `state` is the one that was followed last.
    pub(super) fn due(&self, state: &State, now_ms: u64) -> Option<command::Body> {
        let now = now_ms / 1000;
        let has_passed = |value: Override| value.expires_at != 0 && value.expires_at <= now;
        let overrides =
            state.newest().of_kind(Kind::Override).filter(|(_, resource)| Override::decode(resource.body.clone()).is_ok_and(has_passed));
        let overrides: Vec<String> = overrides.take(AT_ONCE).map(|(id, _)| id.name().to_owned()).collect();
        let keys: Vec<String> = self.keys.iter().filter(|(_, at)| **at <= now).take(AT_ONCE).map(|(id, _)| id.name().to_owned()).collect();
        let expire = Expire { overrides, keys, records: self.oldest_records(FINAL_RECORDS_KEPT) };
        (expire != Expire::default()).then_some(command::Body::Expire(expire))
    }

    /// The names of the records to remove, once a fact has a command's worth more than `kept`.
    fn oldest_records(&self, kept: usize) -> Vec<String> {
        if self.records.len() < kept + AT_ONCE {
            return Vec::new();
        }
        let mut by_fact = BTreeMap::<i32, Vec<(u64, &Id)>>::new();
        for (id, (fact, time_ms)) in &self.records {
            by_fact.entry(*fact).or_default().push((*time_ms, id));
        }
        let mut records = by_fact.into_values().find(|records| records.len() >= kept + AT_ONCE).unwrap_or_default();
        records.sort();
        records.into_iter().take(AT_ONCE).map(|(_, id)| id.name().to_owned()).collect()
    }
}

fn fact_and_time(record: &Resource) -> (i32, u64) {
    let record = FinalRecord::decode(record.body.clone()).unwrap_or_default();
    (record.fact, record.time_ms)
}

/// When a key is to be forgotten, or a secret of it removed.
fn next_expiry(resource: &Resource) -> Option<u64> {
    let key = Key::decode(resource.body.clone()).ok()?;
    let forgotten = (key.expires_at != 0).then(|| key.expires_at.saturating_add(KEY_TOMBSTONE_SECONDS));
    // The last secret of a key stays: a key has one.
    let rotated = key.secrets.iter().map(|secret| secret.expires_at).filter(|at| *at != 0 && key.secrets.len() > 1);
    rotated.chain(forgotten).min()
}

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{Command, CreateKey, EditKey, KeySecret, RotateKey};

    use super::*;

    fn apply(state: &mut State, body: command::Body) {
        let index = state.applied() + 1;
        let revision = state.revision();
        let command = Command { leader_time_ms: 1_000, actor: "a".into(), reason: "r".into(), body: Some(body), ..Command::default() };
        let reply = state.apply(index, 1, &command);
        assert!(state.revision() > revision, "{reply:?}");
    }

    fn secret(byte: u8) -> KeySecret {
        KeySecret { digest: vec![byte; 32].into(), ..KeySecret::default() }
    }

    fn due(schedule: &Schedule, state: &State, now: u64) -> Vec<String> {
        match schedule.due(state, now * 1_000) {
            Some(command::Body::Expire(expire)) => expire.keys,
            _ => Vec::new(),
        }
    }

    #[test]
    fn only_keys_that_changed_are_read_again() {
        let mut state = State::default();
        let mut schedule = Schedule::default();
        for (name, expires_at) in [("a", 0), ("b", 0), ("c", 50)] {
            let key = Key { public_id: name.into(), name: name.into(), secrets: vec![secret(1)], expires_at, ..Key::default() };
            apply(&mut state, command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None }));
        }
        assert_eq!([schedule.follow(&state), schedule.follow(&state)], [3, 0]);
        let forgotten = 50 + KEY_TOMBSTONE_SECONDS;
        assert!(due(&schedule, &state, forgotten - 1).is_empty());
        assert_eq!(due(&schedule, &state, forgotten), ["c"]);

        apply(
            &mut state,
            command::Body::RotateKey(RotateKey { public_id: "a".into(), secret: Some(secret(2)), previous_until: 20, expires_at: None }),
        );
        apply(&mut state, command::Body::EditKey(EditKey { public_id: "c".into(), expires_at: Some(0), ..EditKey::default() }));
        assert_eq!(schedule.follow(&state), 2);
        assert!(due(&schedule, &state, 19).is_empty());
        assert_eq!([due(&schedule, &state, 20), due(&schedule, &state, forgotten)], [["a"], ["a"]]);
    }

    #[test]
    fn only_the_oldest_records_beyond_those_to_keep_are_removed() {
        let count = AT_ONCE as u64 + 10;
        let records = (0..count).map(|number| (Id::new(Kind::FinalRecord, &number.to_string()), (1, count - number)));
        let records = records.chain([(Id::new(Kind::FinalRecord, "of another fact"), (2, 0))]).collect();
        let schedule = Schedule { records, ..Schedule::default() };
        assert!(schedule.oldest_records(11).is_empty());
        let oldest = schedule.oldest_records(10);
        assert_eq!(oldest.len(), AT_ONCE);
        assert!(oldest.contains(&"10".to_owned()) && !oldest.contains(&"9".to_owned()));
    }
}

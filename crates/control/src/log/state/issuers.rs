//! The `disabled_subjects` of issuers. They are configuration, but going back to an earlier one must enable nobody.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use serde_json::{Map, Value};
use tidegate_proto::Kind;
use tidegate_proto::v1::Resource;

use super::draft::Draft;
use super::managers::ManagerChanges;
use super::resources::Reach;
use super::{Id, State};

impl State {
    /// Makes changes that go back to an earlier configuration keep everybody disabled. Returns whether that altered them.
    pub fn keep_disabled_subjects(&self, changes: &mut BTreeMap<Id, Option<Bytes>>, managers: &mut ManagerChanges) -> bool {
        let mut is_altered = false;
        changes.retain(|id, wanted| {
            let Some(wanted) = wanted.as_mut().filter(|_| id.kind() == Some(Kind::Issuer)) else { return true };
            let earlier = disabled_subjects(wanted);
            // An entry may have had another name.
            let is_same =
                |(other, now): &(&Id, &Arc<Resource>)| *other == id || fields(&now.body).get("issuer") == fields(wanted).get("issuer");
            let mut subjects: Vec<_> =
                self.newest().of_kind(Kind::Issuer).filter(is_same).flat_map(|(_, now)| disabled_subjects(&now.body)).collect();
            if subjects.iter().all(|subject| earlier.contains(subject)) {
                return true;
            }
            subjects.extend(earlier);
            let mut seen = HashSet::new();
            subjects.retain(|subject| seen.insert(subject.clone()));
            *wanted = with_disabled_subjects(wanted, &subjects);
            is_altered = true;
            let Some(now) = self.newest().get(id) else { return true };
            managers.remove(id);
            now.body != *wanted
        });
        is_altered
    }
}

pub(super) fn set_disabled_subjects(draft: &mut Draft<'_>, issuer: &str, subjects: &[String]) {
    let id = Id::new(Kind::Issuer, issuer);
    if let Some(body) = draft.body(&id).filter(|body| disabled_subjects(body) != subjects) {
        draft.put(&id, Some(with_disabled_subjects(body, subjects)), Reach::All);
    }
}

pub(super) fn disabled_subjects(body: &[u8]) -> Vec<String> {
    // A subject that is all digits may be written as a number.
    let text = |subject: &Value| subject.as_str().map_or_else(|| subject.to_string(), str::to_owned);
    fields(body).get(FIELD).and_then(Value::as_array).into_iter().flatten().map(text).collect()
}

fn with_disabled_subjects(body: &[u8], subjects: &[String]) -> Bytes {
    let mut fields = fields(body);
    fields.insert(FIELD.to_owned(), subjects.into());
    fields.sort_keys();
    Value::Object(fields).to_string().into()
}

fn fields(body: &[u8]) -> Map<String, Value> {
    serde_json::from_slice(body).unwrap_or_default()
}

const FIELD: &str = "disabled_subjects";

//! The `disabled_subjects` and SCIM tokens of issuers. They are configuration, but going back to an earlier one must let nobody in.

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
    /// Makes changes that go back to an earlier configuration keep everybody disabled, and the present SCIM tokens. Returns whether that altered them.
    pub fn keep_issuer_decisions(&self, changes: &mut BTreeMap<Id, Option<Bytes>>, managers: &mut ManagerChanges) -> bool {
        let mut is_altered = false;
        changes.retain(|id, wanted| {
            let (Some(Kind::Issuer), Some(wanted)) = (id.kind(), wanted) else { return true };
            // An entry may have had another name.
            let is_same =
                |(other, now): &(&Id, &Arc<Resource>)| *other == id || fields(&now.body).get("issuer") == fields(wanted).get("issuer");
            let present: Vec<&Bytes> = self.newest().of_kind(Kind::Issuer).filter(is_same).map(|(_, now)| &now.body).collect();
            let kept = with_decisions_of(wanted, &present);
            if kept == *wanted {
                return true;
            }
            *wanted = kept;
            is_altered = true;
            let Some(now) = self.newest().get(id) else { return true };
            managers.remove(id);
            now.body != *wanted
        });
        is_altered
    }
}

fn with_decisions_of(earlier: &Bytes, present: &[&Bytes]) -> Bytes {
    let token = present.iter().find_map(|body| scim_token(body));
    let body = token.and_then(|token| with_scim_token(earlier, &token)).unwrap_or_else(|| earlier.clone());
    let earlier_subjects = disabled_subjects(earlier);
    let mut subjects: Vec<_> = present.iter().flat_map(|body| disabled_subjects(body)).collect();
    if subjects.iter().all(|subject| earlier_subjects.contains(subject)) {
        return body;
    }
    subjects.extend(earlier_subjects);
    let mut seen = HashSet::new();
    subjects.retain(|subject| seen.insert(subject.clone()));
    with_disabled_subjects(&body, &subjects)
}

pub(super) fn set_scim_token(draft: &mut Draft<'_>, issuer: &str, digest: &str) {
    let id = Id::new(Kind::Issuer, issuer);
    if let Some(body) = draft.body(&id).and_then(|body| with_scim_token(body, digest)) {
        draft.put(&id, Some(body), Reach::All);
    }
}

pub(super) fn scim_token(body: &[u8]) -> Option<String> {
    fields(body).get("scim")?.get("token_digest")?.as_str().map(str::to_owned)
}

/// `None` if the entry has no `scim`, or this digest already.
fn with_scim_token(body: &[u8], digest: &str) -> Option<Bytes> {
    let mut fields = fields(body);
    let stored = fields.get_mut("scim")?.get_mut("token_digest").filter(|stored| stored.as_str() != Some(digest))?;
    *stored = digest.into();
    Some(Value::Object(fields).to_string().into())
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

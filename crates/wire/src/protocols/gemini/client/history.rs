//! Edits the earlier turns of a conversation so that Google accepts them, by removing what other vendors left in them.
//!
//! Other vendors may have served a part of the conversation. Google rejects their seals. Newer Google models also reject calls that no Google
//! model has made, unless these carry the value that Google defines for such calls.

use std::borrow::Cow;

use smallvec::SmallVec;
use tidegate_json::{
    Edits, Json,
    scan::{Kind, ScanError},
};

use super::{object::camel, signature};
use crate::{
    model::{
        call::{Body, JsonField},
        context::History,
        quirks::CallIds,
        target::Target,
    },
    protocols::gemini::provider::FOREIGN_CALL,
};

/// Whether [`fit`] may have something to change.
pub(super) fn may_be_rejected(history: History, target: &Target<'_>) -> bool {
    let quirks = target.quirks;
    history.has_foreign_seal
        || !target.reads_sealed_reasoning()
        || (history.has_unsigned_call && quirks.signs_calls)
        || (history.has_call && quirks.call_ids == CallIds::None)
}

/// Changes `contents`, a field of `body`, so that Google accepts it.
pub(super) fn fit(body: &Body, contents: &JsonField, target: &Target<'_>, edits: &mut Edits) -> Result<(), ScanError> {
    let found = starts(body, contents)?.into_iter().map(|at| Content::read(body, at)).collect::<Result<Vec<_>, _>>()?;

    let mut kept: Vec<Cow<'_, [u8]>> = Vec::with_capacity(found.len());
    let mut is_changed = false;
    for content in &found {
        let fitted = content.fitted(body, target)?;
        is_changed |= !matches!(fitted, Some(Cow::Borrowed(_)));
        kept.extend(fitted);
    }
    if is_changed {
        edits.replace(contents.value, [b"[".as_slice(), &kept.join(&b','), b"]"].concat());
    }
    Ok(())
}

/// Where the objects of a list begin. A single object counts as a list, too.
fn starts(body: &Body, list: &JsonField) -> Result<SmallVec<usize, 8>, ScanError> {
    if list.kind == Kind::Object { Ok(SmallVec::from([list.value.start])) } else { body.objects(list.value.start) }
}

/// The fields of the object at `at` that are not null. To Google, a field that is null is one that is not there.
fn given(body: &Body, at: usize) -> Result<SmallVec<JsonField, 8>, ScanError> {
    let mut fields = body.fields(at)?;
    fields.retain(|field| field.kind != Kind::Null);
    Ok(fields)
}

/// One of the contents.
struct Content {
    at: usize,
    of_model: bool,

    parts: SmallVec<usize, 8>,
}

impl Content {
    fn read(body: &Body, at: usize) -> Result<Self, ScanError> {
        let mut content = Self { at, of_model: false, parts: SmallVec::new() };
        for field in given(body, at)? {
            if field.key.is(body, "role") {
                content.of_model = field.value.of(body) == b"\"model\"";
            } else if field.key.is(body, "parts") {
                content.parts = starts(body, &field)?;
            }
        }

        Ok(content)
    }

    /// The content in the form that Google accepts; `None` if nothing of it is left.
    fn fitted<'a>(&self, body: &'a Body, target: &Target<'_>) -> Result<Option<Cow<'a, [u8]>>, ScanError> {
        let mut parts: Vec<Cow<'_, [u8]>> = Vec::with_capacity(self.parts.len());
        // Of several parallel calls, only the first has a signature. Google checks only the current turn, but earlier ones must not change, or
        // the prompt cache would be lost.
        let mut signs = target.quirks.signs_calls && self.of_model;
        let mut is_changed = false;
        for &at in &self.parts {
            let fitted = fitted_part(body, at, target, &mut signs)?;
            is_changed |= !matches!(fitted, Some(Cow::Borrowed(_)));
            parts.extend(fitted);
        }
        if !is_changed {
            return Ok(Some(Cow::Borrowed(body.span(self.at)?.of(body))));
        }
        if parts.is_empty() {
            return Ok(None);
        }
        let mut content = b"{".to_vec();
        let mut out = Json::new(&mut content);
        for field in body.fields(self.at)? {
            if !field.key.is(body, "parts") {
                out.copy_raw(field.key.outer().of(body), field.value.of(body));
            }
        }
        out.raw_at("parts", &[b"[".as_slice(), &parts.join(&b','), b"]"].concat());
        content.push(b'}');
        Ok(Some(Cow::Owned(content)))
    }
}

/// `signs` says whether the next call needs a signature.
fn fitted_part<'a>(body: &'a Body, at: usize, target: &Target<'_>, signs: &mut bool) -> Result<Option<Cow<'a, [u8]>>, ScanError> {
    let mut kept = SmallVec::<_, 4>::new();
    let mut is_changed = false;
    let mut says = false;
    let mut is_call = false;
    let mut is_signed = false;
    for field in given(body, at)? {
        let key = field.key.outer().of(body);
        let value = field.value.of(body);
        match &*camel(field.key.decode(body)) {
            "thoughtSignature" if signature::is_marked(field.value.text(body)) || !target.reads_sealed_reasoning() => {
                is_changed = true;
                continue;
            }
            "thoughtSignature" => is_signed = true,
            "text" => says |= value != b"\"\"",
            "thought" => {}
            name @ ("functionCall" | "functionResponse") => {
                says = true;
                is_call = name == "functionCall";
                let ids = body.fields(field.value.start)?;
                if target.quirks.call_ids == CallIds::None && ids.iter().any(|field| field.key.is(body, "id")) {
                    is_changed = true;
                    let mut without = b"{".to_vec();
                    let mut inner = Json::new(&mut without);
                    for field in ids.iter().filter(|field| !field.key.is(body, "id")) {
                        inner.copy_raw(field.key.outer().of(body), field.value.of(body));
                    }
                    without.push(b'}');
                    kept.push((key, Cow::Owned(without)));
                    continue;
                }
            }
            _ => says = true,
        }
        kept.push((key, Cow::Borrowed(value)));
    }
    if is_changed && !says {
        return Ok(None);
    }
    let lacks_signature = is_call && std::mem::take(signs) && !is_signed;
    if !is_changed && !lacks_signature {
        return Ok(Some(body.span(at)?.of(body).into()));
    }
    let mut part = b"{".to_vec();
    let mut out = Json::new(&mut part);
    kept.iter().for_each(|(key, value)| out.copy_raw(key, value));
    if lacks_signature {
        out.string_at("thoughtSignature", FOREIGN_CALL);
    }
    part.push(b'}');
    Ok(Some(part.into()))
}

//! Says which account has encrypted a reasoning item, once a conversation has moved between accounts.
//!
//! OpenAI and Azure read only what the same account has encrypted, and reject a request with anything else. The items of a conversation's first account
//! stay as they are. Those of any other get the prefix `tidegate1@ACCOUNT@`, which is removed on their way back. Clients keep items for as long as they
//! like, so every release must read this format.

use bytes::Bytes;
use memchr::memmem;
use tidegate_json::{Edits, scan::Span};

use crate::{UpstreamRequest, model::call::Body};

const PREFIX: &str = "tidegate1@";
const FIELD: &[u8] = b"\"encrypted_content\"";

fn mark_of(account: u32) -> String {
    format!("{PREFIX}{account:08x}@")
}

/// A provider's response or event with the account's mark on everything that is encrypted; `None` if it has nothing of that kind.
#[cold]
pub(crate) fn marked(json: &[u8], account: u32) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    let mut copied = 0;
    for at in memmem::find_iter(json, FIELD) {
        let value = json[at + FIELD.len()..].trim_ascii_start().strip_prefix(b":").map(<[u8]>::trim_ascii_start);
        if let Some(text) = value.and_then(|value| value.strip_prefix(b"\"")).filter(|text| !text.starts_with(b"\"")) {
            let start = json.len() - text.len();
            out.extend_from_slice(&json[copied..start]);
            out.extend_from_slice(mark_of(account).as_bytes());
            copied = start;
        }
    }
    (copied > 0).then(|| [&out, &json[copied..]].concat())
}

/// Leaves in a request the reasoning that `account` can read, without marks. Returns whether any had its mark, so that the response needs it too.
pub fn keep_readable_reasoning(request: &mut UpstreamRequest, account: u32) -> bool {
    if request.body.iter().all(|part| memmem::find(part, PREFIX.as_bytes()).is_none()) {
        return false;
    }
    let Ok(body) = Body::check(Bytes::from(request.body.concat())) else { return false };
    let Some((edits, has_own)) = edits_for(&body, mark_of(account).as_bytes()) else { return false };
    request.body = edits.apply(&body);
    has_own
}

#[cold]
fn edits_for(body: &Body, mark: &[u8]) -> Option<(Edits, bool)> {
    let input = body.fields(0).ok()?.into_iter().find(|field| field.key.is(body, "input"))?.value;
    let starts = body.objects(input.start).ok()?;
    let mut encrypted = Vec::new();
    for (index, start) in starts.iter().enumerate() {
        let item = body.fields(*start).ok()?;
        let value = |name: &str| item.iter().find(|field| field.key.is(body, name)).map(|field| field.value);
        let is_reasoning = value("type").is_some_and(|kind| kind.of(body) == b"\"reasoning\"");
        // Reasoning is followed by what it has led to, and is removed up to there.
        let removable = starts.get(index + 1).filter(|_| is_reasoning).map(|next| Span { start: *start, end: *next });
        encrypted.extend(value("encrypted_content").map(|text| (Span { start: text.start + 1, end: text.end }, removable)));
    }
    let has_own = encrypted.iter().any(|(text, _)| text.of(body).starts_with(mark));
    let mut edits = Edits::default();
    for (text, removable) in encrypted {
        let is_marked = text.of(body).starts_with(PREFIX.as_bytes()) && text.of(body).get(mark.len() - 1) == Some(&b'@');
        let is_readable = if has_own { text.of(body).starts_with(mark) } else { !is_marked };
        match removable {
            Some(item) if !is_readable => edits.remove(item),
            _ if is_marked => edits.remove(Span { start: text.start, end: text.start + mark.len() }),
            _ => {}
        }
    }
    Some((edits, has_own))
}

//! Code that the non-chat APIs share: rewriting a request for an upstream with nearly the same fields, and the usage of a response without
//! output tokens.

use serde::Deserialize;
use serde_json::value::RawValue;
use smallvec::SmallVec;

use tidegate_json::{Edits, Json, quoted, scan::Kind};
use tidegate_ledger::Usage;

use crate::model::{
    call::{JsonField, RequestFacts, remove},
    error::RequestError,
    facts::{Closing, Facts},
    field::{Field, Treatment},
    target::{Target, UpstreamRequest},
};

/// What happens to a field.
pub(crate) enum FieldAction {
    Keep,
    /// The same value under another name.
    Key(&'static str),
    /// Another value under the same name.
    Value(Vec<u8>),
    /// The field is not sent, and the client is told.
    Drop(&'static str),
    Remove,
}

/// Rewrites the client's bytes for an upstream of nearly the same shape. `action` gets each field that chat completions do not have, and says what
/// happens to it. `added` are further fields, each with a leading comma.
pub(crate) fn rewrite(
    call: &RequestFacts,
    target: &Target<'_>,
    path: String,
    added: &[u8],
    mut action: impl FnMut(&str, &JsonField) -> Result<FieldAction, RequestError>,
) -> Result<UpstreamRequest, RequestError> {
    let body = call.outlined();
    let fields = call.json_fields();
    let mut edits = Edits::default();
    let mut dropped = SmallVec::new();
    let mut removed: SmallVec<bool, 16> = SmallVec::with_capacity(fields.len());
    for json_field in fields {
        let action = match json_field.field {
            _ if json_field.kind == Kind::Null => FieldAction::Remove,
            Some(field) => common(field, target),
            None => action(&json_field.key.decode(body), json_field)?,
        };
        removed.push(matches!(action, FieldAction::Remove | FieldAction::Drop(_)));
        match action {
            FieldAction::Keep | FieldAction::Remove => {}
            FieldAction::Key(name) => edits.replace(json_field.key.inner, name),
            FieldAction::Value(value) => edits.replace(json_field.value, value),
            FieldAction::Drop(name) => dropped.push(name),
        }
    }
    remove(fields, &removed, &mut edits);
    let mut appended = added.to_vec();
    if call.model().is_none() {
        Json::continuing(&mut appended).string_at("model", target.model);
    }
    if let Some(user) = target.user.filter(|_| call.user().is_none() && takes_user(target)) {
        Json::continuing(&mut appended).string_at("user", user);
    }
    // The field with the texts is always kept, so the new fields can follow another one.
    if let Some(last) = fields.last().filter(|_| !appended.is_empty()) {
        edits.insert(last.value.end, appended);
    }
    Ok(UpstreamRequest { path, body: edits.apply(body), headers: SmallVec::new(), dropped, changed: SmallVec::new(), response_fits: true })
}

/// What happens to a field that chat completions have too.
fn common(field: Field, target: &Target<'_>) -> FieldAction {
    match field {
        Field::Model => FieldAction::Value(quoted(target.model)),
        Field::User => match target.user {
            Some(user) if takes_user(target) => FieldAction::Value(quoted(user)),
            _ => FieldAction::Remove,
        },
        Field::Stream => FieldAction::Remove,
        _ if field.treatment() == Treatment::Gateway => FieldAction::Remove,
        _ => FieldAction::Drop(field.name()),
    }
}

/// The fields that chat completions have too, and that have no meaning here.
pub(crate) fn meaningless(call: &RequestFacts, target: &Target<'_>) -> SmallVec<&'static str, 4> {
    let given = call.json_fields().iter().filter(|json_field| json_field.kind != Kind::Null).filter_map(|json_field| json_field.field);
    let dropped = given.filter_map(|field| match common(field, target) {
        FieldAction::Drop(name) => Some(name),
        _ => None,
    });
    dropped.collect()
}

fn takes_user(target: &Target<'_>) -> bool {
    target.quirks.user && !rejects(target, Field::User.name())
}

/// Whether the upstream rejects this field with an error.
pub(crate) fn rejects(target: &Target<'_>, name: &str) -> bool {
    target.quirks.rejects.iter().any(|known| known == name)
}

/// The fields in which providers report what they counted. A response has one of them.
#[derive(Debug, Default)]
pub(crate) struct Counted<'a> {
    /// `usage` of OpenAI, Jina and their copies.
    pub(crate) usage: Option<&'a RawValue>,
    /// `meta` of Cohere.
    pub(crate) meta: Option<&'a RawValue>,
    /// `usageMetadata` of Google.
    pub(crate) usage_metadata: Option<&'a RawValue>,
    /// A count from elsewhere in the response.
    pub(crate) tokens: Option<f64>,
}

impl Counted<'_> {
    /// The facts that the response reports about itself.
    pub(crate) fn facts(&self, id: Option<&str>) -> Facts {
        let usage: OpenaiUsage<'_> = read(self.usage);
        let meta: CohereMeta = read(self.meta);
        let google: GoogleUsage = read(self.usage_metadata);
        let billed = meta.billed_units.unwrap_or_default();
        // All tokens are input, and 0 is a placeholder.
        let reported = [usage.prompt_tokens, usage.input_tokens, usage.total_tokens];
        let tokens = reported.into_iter().flatten().reduce(f64::max).filter(|tokens| *tokens > 0.0);
        let tokens = tokens.or(billed.input_tokens).or(billed.total_tokens).or(meta.tokens.unwrap_or_default().input_tokens);
        let tokens = tokens.or(google.prompt_token_count).or(self.tokens);
        let searches = usage.search_units.or(billed.search_units);
        Facts {
            usage: (tokens.is_some() || searches.is_some()).then(|| Usage {
                prompt_tokens: whole(tokens),
                search_units: whole(searches),
                ..Usage::default()
            }),
            upstream_cost: usage.cost.map(RawValue::get).filter(|cost| cost.starts_with(|c: char| c.is_ascii_digit())).map(str::to_owned),
            usage_expected: true,
            content_seen: true,
            upstream_id: id.map(str::to_owned),
            ..Facts::default()
        }
    }
}

/// Usage that cannot be read counts as empty, because the response itself can still be used.
fn read<'a, T: Deserialize<'a> + Default>(raw: Option<&'a RawValue>) -> T {
    raw.and_then(|raw| tidegate_json::from_str(raw.get()).ok()).unwrap_or_default()
}

/// Some vendors write integers as floats, such as `12.0`.
fn whole(count: Option<f64>) -> u64 {
    count.filter(|count| (0.0..1e15).contains(count)).map_or(0, |count| count as u64)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct OpenaiUsage<'a> {
    prompt_tokens: Option<f64>,
    input_tokens: Option<f64>,
    total_tokens: Option<f64>,
    search_units: Option<f64>,
    #[serde(borrow)]
    cost: Option<&'a RawValue>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CohereMeta {
    billed_units: Option<CohereUnits>,
    tokens: Option<CohereUnits>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct CohereUnits {
    input_tokens: Option<f64>,
    total_tokens: Option<f64>,
    search_units: Option<f64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct GoogleUsage {
    prompt_token_count: Option<f64>,
}

/// Appends usage, cost and router metadata to an object that has at least one field.
pub(crate) fn write_closing(out: &mut Vec<u8>, facts: &Facts, closing: &Closing<'_>) {
    let mut fields = Json::continuing(out);
    if facts.usage.is_some() || closing.cost.is_some() {
        let usage = facts.usage.unwrap_or_default();
        let object = fields.key("usage");
        object.push(b'{');
        let mut fields = Json::new(object);
        fields.integer_at("prompt_tokens", usage.prompt_tokens);
        fields.integer_at("total_tokens", usage.total_tokens());
        if usage.search_units > 0 {
            fields.integer_at("search_units", usage.search_units);
        }
        if let Some(cost) = &closing.cost {
            cost.write(&mut fields);
        }
        object.push(b'}');
    }
    if let Some(metadata) = closing.metadata.filter(|_| !closing.metadata_field.is_empty()) {
        fields.copy(closing.metadata_field, metadata);
    }
}

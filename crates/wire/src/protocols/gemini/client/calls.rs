//! Calls of functions and their results: in this API both are objects, and both may come without an id.

use std::borrow::Cow;

use tidegate_json::{Json, JsonStr, scan::Checked};

use super::object::{fields, string};
use crate::model::{at::At, call::Untranslatable, content::Fragment, error::RequestError, facts::OWN_CALL_ID, keyed_queue::KeyedQueue};

/// A call that the model made.
pub(super) struct Call<'a> {
    pub(super) id: String,
    name: JsonStr<'a>,
    /// The arguments as a JSON object.
    arguments: &'a str,
    has_result: bool,
}

/// What a function gave back.
pub(super) struct Response<'a> {
    pub(super) id: Option<Cow<'a, str>>,
    pub(super) name: Option<Cow<'a, str>>,
    pub(super) output: Fragment<'a>,
    /// Images and files, as a JSON list.
    pub(super) parts: Option<Checked<'a>>,
}

/// Reads a call. `place` is the index of its content, and of the part within that content.
pub(super) fn read<'a>(raw: Checked<'a>, place: (usize, usize), at: &At<'_>, lost: &mut Untranslatable) -> Result<Call<'a>, RequestError> {
    let mut id = None;
    let mut name = None;
    let mut arguments = "{}";
    for (field, value) in fields(raw, at)? {
        match &*field {
            "id" => id = Some(string(value, &At::JsonField(at, "id"))?.decode()),
            "name" => name = Some(string(value, &At::JsonField(at, "name"))?),
            "args" if value.starts_with('{') => arguments = value.get(),
            "args" => return Err(At::JsonField(at, "args").invalid("must be an object")),
            _ => lost.note("contents"),
        }
    }
    let name = name.ok_or_else(|| At::JsonField(at, "name").invalid("is required"))?;
    let id = id.filter(|id| !id.is_empty());
    // The id is the same in every turn, so that the beginning of the prompt does not change and the prompt cache can be used.
    let id = id.map_or_else(|| format!("{OWN_CALL_ID}{}_{}", place.0, place.1), Cow::into_owned);
    Ok(Call { id, name, arguments, has_result: false })
}

/// Reads a result.
pub(super) fn read_response<'a>(raw: Checked<'a>, at: &At<'_>, lost: &mut Untranslatable) -> Result<Response<'a>, RequestError> {
    let mut response = Response { id: None, name: None, output: Fragment::Json("{}"), parts: None };
    for (field, value) in fields(raw, at)? {
        match &*field {
            "id" => response.id = Some(string(value, &At::JsonField(at, "id"))?.decode()),
            "name" => response.name = Some(string(value, &At::JsonField(at, "name"))?.decode()),
            "response" => response.output = output(value, &At::JsonField(at, "response"))?,
            "parts" => response.parts = Some(value),
            _ => lost.note("contents"),
        }
    }
    Ok(response)
}

/// The result as the text that other APIs expect. An object whose only field is the text `output` stands for that text.
fn output<'a>(raw: Checked<'a>, at: &At<'_>) -> Result<Fragment<'a>, RequestError> {
    let fields = fields(raw, at)?;
    let text = match fields.as_slice() {
        [(name, text)] if name == "output" => JsonStr::of(text.get()),
        _ => None,
    };
    Ok(text.map_or(Fragment::Json(raw.get()), Fragment::Literal))
}

/// The calls of the model's latest turn, which the following results belong to.
#[derive(Default)]
pub(super) struct OpenCalls<'a> {
    calls: Vec<Call<'a>>,
    /// All calls before this position have a result.
    next: usize,
    /// Built when the first result arrives out of order.
    index: Option<Box<Index<'a>>>,
}

/// Positions of calls. An entry may belong to a call that already has a result.
struct Index<'a> {
    by_id: KeyedQueue<Cow<'a, str>, usize>,
    by_name: KeyedQueue<Cow<'a, str>, usize>,
}

impl<'a> OpenCalls<'a> {
    pub(super) fn new(calls: Vec<Call<'a>>) -> Self {
        Self { calls, next: 0, index: None }
    }

    /// Assigns a result to the first call without a result that has its id, or else to the first that has its name.
    pub(super) fn match_result(&mut self, id: Option<Cow<'a, str>>, name: Option<Cow<'a, str>>) -> Option<&Call<'a>> {
        while self.calls.get(self.next)?.has_result {
            self.next += 1;
        }
        let next = &self.calls[self.next];
        let is_next = match (&id, &name) {
            (Some(id), _) => *id == next.id,
            (None, name) => name.as_deref() == Some(next.name.inner()) && !next.name.inner().contains('\\'),
        };
        let at = if is_next { self.next } else { self.look_up(id, name)? };
        self.calls[at].has_result = true;
        Some(&self.calls[at])
    }

    fn look_up(&mut self, id: Option<Cow<'a, str>>, name: Option<Cow<'a, str>>) -> Option<usize> {
        let calls = &self.calls;
        let index = self.index.get_or_insert_with(|| {
            let by_id = calls.iter().map(|call| call.id.clone().into()).zip(0..).collect();
            Box::new(Index { by_id, by_name: calls.iter().map(|call| call.name.decode()).zip(0..).collect() })
        });
        let first_open = |queue: &mut KeyedQueue<_, usize>, key| std::iter::from_fn(|| queue.pop(&key)).find(|at| !calls[*at].has_result);
        id.and_then(|id| first_open(&mut index.by_id, id)).or_else(|| first_open(&mut index.by_name, name?))
    }
}

impl Call<'_> {
    /// Writes an entry of `tool_calls`.
    pub(super) fn write(&self, json: &mut Json<'_>) {
        json.open_object();
        json.string_at("id", &self.id);
        json.string_at("type", "function");
        json.object_at("function");
        json.literal_at("name", self.name);
        json.string_at("arguments", self.arguments);
        json.close_object();
        json.close_object();
    }
}

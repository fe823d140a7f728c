//! The parts of earlier responses that clients send back, in the form that this vendor accepts.
//!
//! Clients append the message of a response to the conversation as it came, with fields that only its vendor or a gateway knows. The next
//! turn may go to another vendor, and several of them reject an unknown field with 400. So fields that a vendor is known to reject are
//! removed, and reasoning is put into the field where the vendor reads it. Everything else in a message is forwarded as it came.

use serde::de::IgnoredAny;
use smallvec::SmallVec;
use tidegate_json::{
    Edits, JsonStr, quoted,
    scan::{Cursor, Kind, ScanError, Span},
};

use super::thoughts::{self, REASONING_DETAILS};
use crate::model::{
    call::{Body, ChatCall, JsonField, fold, is_empty, remove},
    canonical::Function,
    error::RequestError,
    field::Field,
    limits::SHORT_CALL_ID,
    quirks::{CachePoints, CallIds, Quirks, ReasoningField, ReasoningStyle, ResultMedia},
    schema::{for_openai, may_change_for_openai},
    turn_order::ORDER_FORMAT,
};

const CACHE_MARK: &str = "cache_control";

/// Edits the messages and tools of `call` for a vendor with these `quirks`. It can only fail for a body that was never checked.
pub(super) fn adapt(call: &ChatCall, quirks: &Quirks, edits: &mut Edits) -> Result<(), ScanError> {
    let messages = call.messages();
    if quirks.reasoning == ReasoningStyle::Object {
        messages.rich.iter().try_for_each(|message| remove_order(call.outlined(), *message, edits))?;
    }
    let has_work = messages.has_reasoning || quirks.thoughts == ReasoningField::ReasoningContentAlways;
    let thoughts = if has_work { quirks.thoughts_in_chat() } else { ReasoningField::AsSent };
    let as_it_is = quirks.message_rejects.is_empty()
        && thoughts == ReasoningField::AsSent
        && quirks.call_ids == CallIds::Any
        && quirks.cache_points == CachePoints::None
        && !quirks.reads_arguments;
    if as_it_is && !messages.empty_calls {
        return Ok(());
    }
    let mut history = History { body: call.outlined(), quirks, thoughts, edits };
    if thoughts == ReasoningField::ReasoningContentAlways {
        for message in call.outlined().objects(messages.span.start)? {
            history.message(message)?;
        }
    } else {
        let edits_results =
            quirks.call_ids == CallIds::ExactlyNine || ["role", "content", "tool_call_id"].into_iter().any(|name| history.rejects(name));
        for &message in messages.rich.iter().chain(messages.plain_results.iter().filter(|_| edits_results)) {
            history.message(message)?;
        }
    }
    let tools = call.json_fields().iter().find(|field| field.field == Some(Field::Tools) && field.kind == Kind::Array);
    if let Some(tools) = tools.filter(|_| call.has_cache_marked_tool() && history.rejects(CACHE_MARK)) {
        for tool in call.outlined().objects(tools.value.start)? {
            let fields = call.outlined().fields(tool)?;
            let removed: Removed = fields.iter().map(|field| field.key.is(call.outlined(), CACHE_MARK)).collect();
            remove(&fields, &removed, history.edits);
        }
    }
    Ok(())
}

/// For a router, which reads `reasoning_details`: removes our own entry from the message at `at`.
fn remove_order(body: &Body, at: usize, edits: &mut Edits) -> Result<(), ScanError> {
    let Some(details) = body.field(at, REASONING_DETAILS, Kind::Array)? else { return Ok(()) };
    if let [.., before, last] = body.objects(details.start)?[..]
        && body.field(last, "format", Kind::String)?.is_some_and(|format| format.unquoted().text(body) == ORDER_FORMAT)
    {
        edits.remove(Span { start: body.span(before)?.end, end: body.span(last)?.end });
    }
    Ok(())
}

/// Rewrites tool schemas that the vendor would reject, and returns whether there were any.
pub(super) fn simplify_schemas(call: &ChatCall, edits: &mut Edits) -> Result<bool, RequestError> {
    let unread = |error: ScanError| RequestError::invalid(Field::Tools.name(), error.to_string());
    let body = call.outlined();
    let tools = call.json_fields().iter().find(|field| field.field == Some(Field::Tools) && field.kind == Kind::Array);
    let Some(tools) = tools.filter(|tools| may_change_for_openai(tools.value.of(body))) else { return Ok(false) };
    let object = |at: usize, name: &str| -> Result<Option<Span>, ScanError> {
        Ok(body.fields(at)?.iter().find(|field| field.kind == Kind::Object && field.key.is(body, name)).map(|field| field.value))
    };
    let mut found = false;
    for (index, tool) in body.objects(tools.value.start).map_err(unread)?.into_iter().enumerate() {
        let Some(function) = object(tool, "function").map_err(unread)? else { continue };
        let Some(schema) = object(function.start, "parameters").map_err(unread)? else { continue };
        if let Some(plain) = for_openai(schema.text(body)).map_err(|error| error.in_tool(index))? {
            edits.replace(schema, plain);
            found = true;
        }
    }
    Ok(found)
}

/// For a vendor that accepts only one system message, and only as the first: merges the leading ones after our own `instruction`, and turns later
/// ones into messages of the user. Returns whether there were later ones.
pub(super) fn one_system(call: &ChatCall, instruction: Option<String>, edits: &mut Edits) -> Result<bool, ScanError> {
    let body = call.outlined();
    let messages = call.messages();
    // The leading system messages with their roles, and their texts.
    let mut leading = Vec::new();
    let mut texts = Vec::new();
    let mut has_turn = false;
    let mut has_later = false;
    for message in if messages.has_system() { body.objects(messages.span.start)? } else { SmallVec::new() } {
        match body.field(message, "role", Kind::String)?.filter(|role| matches!(role.of(body), b"\"system\"" | b"\"developer\"")) {
            None => has_turn = true,
            Some(role) if has_turn => {
                edits.replace(role, *b"\"user\"");
                has_later = true;
            }
            Some(role) => {
                leading.push((message, role));
                texts.extend(texts_of(body, message)?);
            }
        }
    }
    match (leading.as_slice(), instruction) {
        ([], None) => {}
        ([], Some(instruction)) => prepend_system(call, &instruction, edits),
        ([(_, role)], None) => edits.replace(*role, *b"\"system\""),
        ([(first, _), ..], instruction) => {
            let texts: Vec<String> = instruction.into_iter().chain(texts.iter().map(|text| text.decode().into_owned())).collect();
            let end = body.span(leading[leading.len() - 1].0)?.end;
            edits.replace(Span { start: *first, end }, system_message(&texts.join("\n\n")));
        }
    }
    Ok(has_later)
}

/// Puts a system message before the conversation.
pub(super) fn prepend_system(call: &ChatCall, text: &str, edits: &mut Edits) {
    edits.insert(call.messages().span.start + 1, [system_message(text), b",".to_vec()].concat());
}

fn system_message(text: &str) -> Vec<u8> {
    [b"{\"role\":\"system\",\"content\":".as_slice(), &quoted(text), b"}"].concat()
}

/// The texts of the message at `at`.
fn texts_of(body: &Body, at: usize) -> Result<Vec<JsonStr<'_>>, ScanError> {
    let mut texts = Vec::from_iter(body.field(at, "content", Kind::String)?);
    if let Some(parts) = body.field(at, "content", Kind::Array)? {
        for part in body.objects(parts.start)? {
            texts.extend(body.field(part, "text", Kind::String)?);
        }
    }
    Ok(texts.into_iter().filter_map(|text| JsonStr::of(text.text(body))).collect())
}

/// For a vendor that ignores a named `tool_choice`: offers only that tool, and requires a call.
pub(super) fn require_named_tool(call: &ChatCall, edits: &mut Edits) -> Result<(), ScanError> {
    let body = call.outlined();
    let value = |field, kind| {
        call.json_fields()
            .iter()
            .find(|json_field| json_field.field == Some(field) && json_field.kind == kind)
            .map(|json_field| json_field.value)
    };
    let (Some(choice), Some(tools)) = (value(Field::ToolChoice, Kind::Object), value(Field::Tools, Kind::Array)) else { return Ok(()) };
    let Some(name) = body.tool_name(choice.start)? else { return Ok(()) };
    for tool in body.objects(tools.start)? {
        if body.tool_name(tool)?.is_some_and(|own| own.of(body) == name.of(body)) {
            edits.replace(tools, [b"[", body.span(tool)?.of(body), b"]"].concat());
            edits.replace(choice, quoted("required"));
            break;
        }
    }
    Ok(())
}

/// Gives tools without `parameters` the schema of an empty object.
pub(super) fn give_parameters(call: &ChatCall, edits: &mut Edits) -> Result<(), ScanError> {
    let body = call.outlined();
    let tools = call.json_fields().iter().find(|field| field.field == Some(Field::Tools) && field.kind == Kind::Array);
    let Some(tools) = tools else { return Ok(()) };
    for tool in body.objects(tools.value.start)? {
        let function = body.fields(tool)?.into_iter().find(|field| field.kind == Kind::Object && field.key.is(body, "function"));
        let Some(function) = function else { continue };
        let fields = body.fields(function.value.start)?;
        if let (Some(last), false) = (fields.last(), fields.iter().any(|field| field.key.is(body, "parameters"))) {
            edits.insert(last.value.end, *br#","parameters":{"type":"object","properties":{}}"#);
        }
    }
    Ok(())
}

/// For a vendor that accepts only text from tools: moves the images and files in results into a message of the user after the results. Returns
/// whether there were any.
pub(super) fn move_media(call: &ChatCall, quirks: &Quirks, edits: &mut Edits) -> Result<bool, ScanError> {
    if quirks.result_media != ResultMedia::None || !call.prompt().media_in_results {
        return Ok(false);
    }
    let body = call.outlined();
    let messages = call.messages().span;
    let mut moved = Vec::new();
    for message in body.objects(messages.start)? {
        let fields = body.fields(message)?;
        if !fields.iter().any(|field| field.key.is(body, "role") && field.value.of(body) == b"\"tool\"") {
            if !moved.is_empty() {
                edits.insert(message, [&shown(&std::mem::take(&mut moved)), b",".as_slice()].concat());
            }
            continue;
        }
        let Some(content) = fields.iter().find(|field| field.kind == Kind::Array && field.key.is(body, "content")) else { continue };
        let (texts, media) = parts(body, content.value.start, quirks)?;
        if !media.is_empty() {
            // This edit begins before all edits of single parts, so it replaces them too.
            let rest = if texts.is_empty() { b"\"It is in the next message.\"".to_vec() } else { list(&texts) };
            edits.replace(content.value, rest);
            moved.extend(media);
        }
    }
    if !moved.is_empty() {
        edits.insert(messages.end - 1, [b",".as_slice(), &shown(&moved)].concat());
    }
    Ok(true)
}

/// The message with the images and files from the results.
fn shown(media: &[Vec<u8>]) -> Vec<u8> {
    [br#"{"role":"user","content":"#.as_slice(), &list(media), b"}"].concat()
}

fn list(items: &[Vec<u8>]) -> Vec<u8> {
    [b"[".as_slice(), &items.join(&b','), b"]"].concat()
}

/// Parts of a message, in the form that is sent.
type Written = Vec<Vec<u8>>;

/// The texts among the parts at `at`, and the other parts. Fields that the vendor rejects are removed.
fn parts(body: &Body, at: usize, quirks: &Quirks) -> Result<(Written, Written), ScanError> {
    let mut texts = Written::new();
    let mut media = Written::new();
    for part in body.objects(at)? {
        let fields = body.fields(part)?;
        let taken = fields.iter().filter(|field| !quirks.message_rejects.iter().any(|rejected| field.key.is(body, rejected)));
        let taken: Vec<&[u8]> = taken.map(|field| &body[field.key.outer().start..field.value.end]).collect();
        let is_text = fields.iter().any(|field| field.key.is(body, "type") && field.value.of(body) == b"\"text\"");
        let part = [b"{".as_slice(), &taken.join(&b','), b"}"].concat();
        if is_text { &mut texts } else { &mut media }.push(part);
    }
    Ok((texts, media))
}

/// Which fields of an object are removed.
type Removed = SmallVec<bool, 8>;

struct History<'a> {
    body: &'a Body,
    quirks: &'a Quirks,
    thoughts: ReasoningField,
    edits: &'a mut Edits,
}

impl History<'_> {
    fn message(&mut self, at: usize) -> Result<(), ScanError> {
        let body = self.body;
        let fields = body.fields(at)?;
        let mut removed = self.rejected(&fields);
        for (at, field) in fields.iter().enumerate() {
            removed[at] |= field.kind == Kind::Array && field.key.is(body, "tool_calls") && is_empty(field.value.of(body));
            if field.kind == Kind::Array && (field.key.is(body, "content") || field.key.is(body, "tool_calls")) {
                for part in body.objects(field.value.start)? {
                    self.part(part)?;
                }
            } else if field.key.is(body, "tool_call_id") {
                self.change_id(field)?;
            }
        }
        let is_assistant = |field: &JsonField| field.key.is(body, "role") && field.value.of(body) == b"\"assistant\"";
        if self.thoughts != ReasoningField::AsSent && fields.iter().any(is_assistant) {
            thoughts::send_back(body, &fields, self.quirks, &mut removed, self.edits);
        }
        if self.quirks.cache_points != CachePoints::None {
            self.mark_last_part(&fields, &mut removed)?;
        }
        remove(&fields, &removed, self.edits);
        Ok(())
    }

    /// Moves the cache breakpoint of a message, such as a tool's result, to where the vendor looks for one.
    fn mark_last_part(&mut self, fields: &[JsonField], removed: &mut Removed) -> Result<(), ScanError> {
        let body = self.body;
        let mark = fields.iter().position(|field| field.kind == Kind::Object && field.key.is(body, CACHE_MARK));
        let Some((at, content)) = mark.zip(fields.iter().find(|field| field.key.is(body, "content"))) else { return Ok(()) };
        let mark = format!(r#","{CACHE_MARK}":{}"#, fields[at].value.text(body));
        let last = if content.kind == Kind::Array { body.objects(content.value.start)?.pop() } else { None };
        let part = last.map(|part| body.fields(part)).transpose()?.unwrap_or_default();
        if content.kind == Kind::String {
            self.edits.insert(content.value.start, *br#"[{"type":"text","text":"#);
            self.edits.insert(content.value.end, mark + "}]");
        } else if let Some(last) = part.last().filter(|_| !part.iter().any(|field| field.key.is(body, CACHE_MARK))) {
            self.edits.insert(last.value.end, mark);
        }
        removed[at] = true;
        Ok(())
    }

    /// Removes rejected fields from a part of the content or from a call.
    fn part(&mut self, at: usize) -> Result<(), ScanError> {
        let fields = self.body.fields(at)?;
        if let Some(id) = fields.iter().find(|field| field.key.is(self.body, "id")) {
            self.change_id(id)?;
        }
        if self.quirks.reads_arguments
            && let Some(function) = fields.iter().find(|field| field.kind == Kind::Object && field.key.is(self.body, "function"))
        {
            self.mend_arguments(function.value)?;
        }
        remove(&fields, &self.rejected(&fields), self.edits);
        Ok(())
    }

    /// Replaces arguments that are not valid JSON.
    fn mend_arguments(&mut self, function: Span) -> Result<(), ScanError> {
        let fields = self.body.fields(function.start)?;
        let Some(arguments) = fields.iter().find(|field| field.key.is(self.body, "arguments")) else { return Ok(()) };
        let text: Option<String> = tidegate_json::from_str(arguments.value.text(self.body)).ok();
        if text.is_none_or(|text| tidegate_json::from_str::<IgnoredAny>(&text).is_err())
            && let Ok(function) = tidegate_json::from_str::<Function<'_>>(function.text(self.body))
        {
            self.edits.replace(arguments.value, quoted(&function.arguments_object()));
        }
        Ok(())
    }

    /// Gives a call another id if the vendor does not accept this one. The new id is calculated from the old one, so that a call and its result
    /// get the same.
    fn change_id(&mut self, field: &JsonField) -> Result<(), ScanError> {
        let is_short = field.kind == Kind::String && field.value.unquoted().len() <= SHORT_CALL_ID;
        if field.kind != Kind::String || (is_short && self.quirks.call_ids != CallIds::ExactlyNine) {
            return Ok(());
        }
        let id = Cursor::resume(self.body, field.value.start).string()?.decode(self.body);
        let is_taken = match self.quirks.call_ids {
            CallIds::Any => true,
            CallIds::AtMostForty => id.chars().count() <= SHORT_CALL_ID,
            // Chat completions always need an id, so it is kept.
            CallIds::None => true,
            CallIds::ExactlyNine => id.len() == 9 && id.bytes().all(|byte| byte.is_ascii_alphanumeric()),
        };
        if !is_taken {
            self.edits.replace(field.value, format!("\"{}\"", nine_digits(fold(id.as_bytes()))));
        }
        Ok(())
    }

    fn rejected(&self, fields: &[JsonField]) -> Removed {
        let rejected = &self.quirks.message_rejects;
        fields.iter().map(|field| rejected.iter().any(|name| field.key.is(self.body, name))).collect()
    }

    fn rejects(&self, name: &str) -> bool {
        self.quirks.message_rejects.iter().any(|rejected| rejected == name)
    }
}

/// An id of nine letters and digits, which every vendor accepts: 53 bits of the hash.
fn nine_digits(mut hash: u64) -> String {
    const DIGITS: &[u8; 62] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let mut digit = || {
        let digit = DIGITS[(hash % 62) as usize];
        hash /= 62;
        char::from(digit)
    };
    (0..9).map(|_| digit()).collect()
}

//! Rewrites Converse's lists of content blocks and of tools. Each element is an object with one field, which names its kind.

use tidegate_json::scan::{Checked, Span};

use super::blob;
use crate::model::call::is_portable;
use crate::model::error::RequestError;
use crate::model::seal;
use crate::protocols::bedrock::relay::Notes;
use crate::translate::adapter::{MAX_BLOCKS, Writer, copy, given, object, word};

/// Where a list is.
#[derive(Clone, Copy)]
pub(super) enum Place {
    System,
    Message(usize),
    /// In a tool's result within that message.
    Result(usize),
    Tools,
}

pub(super) struct Blocks<'w, 'b> {
    place: Place,
    json: &'w mut Writer<'b>,
    /// The request that the list is in.
    original: &'w [u8],
    notes: &'w mut Notes,
    /// A cache point can become a field of the block that was written last.
    takes_cache_point: bool,
}

impl<'w, 'b> Blocks<'w, 'b> {
    /// Writes the list as the field `name`.
    pub(super) fn write(
        name: &'static str,
        list: Checked<'_>,
        place: Place,
        json: &'w mut Writer<'b>,
        original: &'w [u8],
        notes: &'w mut Notes,
    ) -> Result<(), RequestError> {
        json.array_at(name);
        Blocks::append(list, place, json, original, notes)?;
        json.close_array();
        Ok(())
    }

    /// Writes them into the open list.
    pub(super) fn append(
        list: Checked<'_>,
        place: Place,
        json: &'w mut Writer<'b>,
        original: &'w [u8],
        notes: &'w mut Notes,
    ) -> Result<(), RequestError> {
        let mut blocks = Self { place, json, original, notes, takes_cache_point: false };
        for (index, block) in list.elements().map_err(|_| blocks.invalid("must be a list"))?.enumerate() {
            blocks.check_room(index)?;
            let mut only = None;
            let mut count = 0;
            let _ = block.each_field(|kind, value| {
                if value != "null" {
                    only = Some((kind, value));
                    count += 1;
                }
            });
            let (kind, value) =
                only.filter(|_| count == 1).ok_or_else(|| blocks.invalid("must have objects with exactly one field each"))?;
            if kind == "guardContent" {
                blocks.note_guarded(block, value);
            }
            blocks.block(&kind, value)?;
        }
        Ok(())
    }

    fn check_room(&self, index: usize) -> Result<(), RequestError> {
        if index < MAX_BLOCKS { Ok(()) } else { Err(self.invalid(&format!("has a list of more than {MAX_BLOCKS} elements"))) }
    }

    fn block(&mut self, kind: &str, value: Checked<'_>) -> Result<(), RequestError> {
        if has_s3_location(value) && !matches!(kind, "toolSpec" | "toolUse" | "json") {
            return Err(self.invalid("has an `s3Location`, which Bedrock would read with this gateway's permissions. Send the `bytes`"));
        }
        if kind == "cachePoint" {
            self.notes.has_cache_point = true;
            self.cache_point(value);
            return Ok(());
        }
        self.json.open_object();
        match (self.place, kind) {
            (Place::Tools, "toolSpec") => {
                let [name, description, schema, strict] = value.pick(["name", "description", "inputSchema", "strict"]);
                self.notes.has_unportable_tool_name |= !is_portable(&word(name));
                self.copy([("name", name), ("description", description), ("input_schema", schema.pick(["json"])[0]), ("strict", strict)]);
            }
            (Place::Tools, "systemTool") => {
                // As a tool that the provider runs, it is subject to the key's policy and needs a price.
                let name = word(value.pick(["name"])[0]);
                self.json.string_at("type", &if name.starts_with("nova_") { name.to_string() } else { format!("bedrock:{name}") });
                self.json.string_at("name", &name);
                self.only_converse("has a `systemTool`");
            }
            (Place::Tools, _) => return Err(self.invalid(&format!("has `{kind:.64}`, which this gateway does not know. Leave it out"))),
            (_, "text") => self.text(value)?,
            (_, "guardContent") => self.guarded(value)?,
            (Place::System, _) => self.placeholder(&format!("has `{kind:.64}`")),
            (_, "image") => self.image(value),
            (_, "document") => self.document(value)?,
            (_, "searchResult") => {
                let [source, title, content, citations] = value.pick(["source", "title", "content", "citations"]);
                self.json.string_at("type", "search_result");
                self.copy([("source", source), ("title", title)]);
                self.texts("content", content)?;
                self.citations(citations);
            }
            (Place::Result(_), "json") => {
                self.json.string_at("type", "text");
                self.json.string_at("text", &value);
            }
            (Place::Message(_), "toolUse") => {
                let [id, name, input] = value.pick(["toolUseId", "name", "input"]);
                self.json.string_at("type", "tool_use");
                self.copy([("id", id), ("name", name), ("input", input)]);
            }
            (Place::Message(index), "toolResult") => {
                let [id, content, status] = value.pick(["toolUseId", "content", "status"]);
                self.json.string_at("type", "tool_result");
                self.copy([("tool_use_id", id)]);
                if word(status) == "error" {
                    self.json.raw_at("is_error", b"true");
                }
                Blocks::write("content", content, Place::Result(index), self.json, self.original, self.notes)?;
            }
            (Place::Message(_), "reasoningContent") => self.reasoning(value)?,
            (Place::Message(_), "citationsContent") => {
                self.json.string_at("type", "text");
                self.json
                    .string_at("text", &value.pick(["content"])[0].items().map(|part| word(part.pick(["text"])[0])).collect::<String>());
            }
            _ => self.placeholder(&format!("has `{kind:.64}`")),
        }
        self.json.close_object();
        self.takes_cache_point = kind != "reasoningContent";
        Ok(())
    }

    fn cache_point(&mut self, point: Checked<'_>) {
        if !std::mem::take(&mut self.takes_cache_point) {
            return self.notes.lost.note("cachePoint");
        }
        // Opens the last block again.
        self.json.buffer().pop();
        self.json.object_at("cache_control");
        self.json.string_at("type", "ephemeral");
        copy(self.json, "ttl", point.pick(["ttl"])[0]);
        self.json.close_object();
        self.json.close_object();
    }

    fn text(&mut self, text: Checked<'_>) -> Result<(), RequestError> {
        if !text.starts_with('"') {
            return Err(self.invalid("has a `text` that is not a string"));
        }
        self.json.string_at("type", "text");
        self.json.copy("text", &text);
        Ok(())
    }

    fn texts(&mut self, name: &'static str, parts: Checked<'_>) -> Result<(), RequestError> {
        self.json.array_at(name);
        for (index, part) in parts.items().enumerate() {
            self.check_room(index)?;
            self.json.open_object();
            self.text(part.pick(["text"])[0])?;
            self.json.close_object();
        }
        self.json.close_array();
        Ok(())
    }

    fn note_guarded(&mut self, block: Checked<'_>, content: Checked<'_>) {
        let [text, image] = content.pick(["text", "image"]);
        let plain =
            object(|json| if given(image).is_some() { json.copy("image", &image) } else { json.copy("text", &text.pick(["text"])[0]) });
        let start = block.as_ptr().addr() - self.original.as_ptr().addr();
        self.notes.guarded.push((Span { start, end: start + block.len() }, plain));
    }

    /// In another API, the guardrail reads the whole prompt, and not only these blocks.
    fn guarded(&mut self, content: Checked<'_>) -> Result<(), RequestError> {
        self.notes.lost.note("guardContent");
        let [text, image] = content.pick(["text", "image"]);
        let [inner, qualifiers] = text.pick(["text", "qualifiers"]);
        if qualifiers.items().any(|qualifier| word(qualifier) != "guard_content") {
            self.only_converse("has `guardContent` for a grounding check");
        }
        if given(image).is_none() {
            return self.text(inner);
        }
        self.image(image);
        Ok(())
    }

    fn image(&mut self, image: Checked<'_>) {
        let [format, source] = image.pick(["format", "source"]);
        self.json.string_at("type", "image");
        self.encoded(&format!("image/{:.16}", word(format)), source);
    }

    fn document(&mut self, document: Checked<'_>) -> Result<(), RequestError> {
        let [format, name, source, context, citations] = document.pick(["format", "name", "source", "context", "citations"]);
        self.json.string_at("type", "document");
        self.copy([("title", name), ("context", context)]);
        self.citations(citations);
        let [bytes, text, content] = source.pick(["bytes", "text", "content"]);
        let text = match &*word(format) {
            _ if given(content).is_some() => {
                self.json.object_at("source");
                self.json.string_at("type", "content");
                self.texts("content", content)?;
                self.json.close_object();
                return Ok(());
            }
            _ if given(text).is_some() => text.text().map(Into::into),
            "txt" | "md" | "csv" | "html" if given(bytes).is_some() => blob(bytes).map(|bytes| {
                String::from_utf8(bytes).unwrap_or_else(|error| {
                    self.only_converse("has a text document that is not UTF-8");
                    String::from_utf8_lossy(error.as_bytes()).into_owned()
                })
            }),
            format => {
                let known = DOCUMENT_TYPES.iter().find(|(known, _)| *known == format).filter(|_| given(bytes).is_some());
                match known {
                    Some((_, media_type)) => self.encoded(media_type, source),
                    None => self.only_converse("has a document without `source.bytes`, or of an unknown `format`"),
                }
                return Ok(());
            }
        };
        let text = text.ok_or_else(|| self.invalid("has a text document that is not base64"))?;
        self.json.object_at("source");
        self.json.string_at("type", "text");
        self.json.string_at("media_type", "text/plain");
        self.json.string_at("data", &text);
        self.json.close_object();
        Ok(())
    }

    fn encoded(&mut self, media_type: &str, source: Checked<'_>) {
        let [bytes] = source.pick(["bytes"]);
        if !bytes.starts_with('"') {
            return self.only_converse("has a file without `source.bytes`");
        }
        self.json.object_at("source");
        self.json.string_at("type", "base64");
        self.json.string_at("media_type", media_type);
        self.json.copy("data", &bytes);
        self.json.close_object();
    }

    fn reasoning(&mut self, reasoning: Checked<'_>) -> Result<(), RequestError> {
        let [text, redacted] = reasoning.pick(["reasoningText", "redactedContent"]);
        if given(text).is_some() {
            let [text, signature] = text.pick(["text", "signature"]);
            self.notes.has_foreign_seal |= seal::is_marked(&signature);
            self.notes.has_unsigned_reasoning |= matches!(signature.get(), "null" | "\"\"");
            self.json.string_at("type", "thinking");
            self.json.copy("thinking", given(text).map_or("\"\"", Checked::get));
            self.json.copy("signature", given(signature).map_or("\"\"", Checked::get));
            return Ok(());
        }
        let Some(data) = blob(redacted).and_then(|bytes| String::from_utf8(bytes).ok()) else {
            self.placeholder("has `reasoningContent` that only Bedrock can read");
            return Ok(());
        };
        self.notes.has_foreign_seal |= seal::is_marked(&data);
        self.json.string_at("type", "redacted_thinking");
        self.json.string_at("data", &data);
        Ok(())
    }

    fn citations(&mut self, config: Checked<'_>) {
        if config.pick(["enabled"])[0] == "true" {
            self.only_converse("asks for `citations`");
        }
    }

    fn copy<const N: usize>(&mut self, fields: [(&str, Checked<'_>); N]) {
        fields.into_iter().for_each(|(name, value)| copy(self.json, name, value));
    }

    fn only_converse(&mut self, what: &str) {
        if self.notes.lost.needed.is_none() {
            let error =
                self.invalid(&format!("{what}, which only Bedrock's Converse serves, and only without a preset or default parameters"));
            self.notes.lost.needed = Some(Box::new(error));
        }
    }

    /// Fills the open block, for one that the Messages API lacks.
    fn placeholder(&mut self, what: &str) {
        self.only_converse(what);
        self.json.string_at("type", "text");
        self.json.string_at("text", ".");
    }

    fn invalid(&self, problem: &str) -> RequestError {
        let path = match self.place {
            Place::System => "system".to_owned(),
            Place::Message(index) => format!("messages[{index}].content"),
            Place::Result(index) => format!("messages[{index}].content.toolResult.content"),
            Place::Tools => "toolConfig.tools".to_owned(),
        };
        let message = format!("`{path}` {problem}");
        RequestError::invalid(path, message)
    }
}

/// Whether a block, or a block within it, names an object in S3. Every field counts, because Bedrock may read either of two with one name.
fn has_s3_location(value: Checked<'_>) -> bool {
    let mut is_found = value.items().any(has_s3_location);
    let _ = value.each_field(|name, inner| is_found |= name == "s3Location" || (name != "json" && has_s3_location(inner)));
    is_found
}

const DOCUMENT_TYPES: [(&str, &str); 5] = [
    ("pdf", "application/pdf"),
    ("doc", "application/msword"),
    ("docx", "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
    ("xls", "application/vnd.ms-excel"),
    ("xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
];

//! Rewrites Converse's lists of content blocks and of tools. Each element is an object with one field, which names its kind.

use tidegate_json::scan::Checked;

use super::blob;
use crate::model::error::RequestError;
use crate::translate::adapter::{AdaptedExtras, MAX_BLOCKS, Writer, copy, given, word};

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
    extras: &'w mut AdaptedExtras,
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
        extras: &'w mut AdaptedExtras,
    ) -> Result<(), RequestError> {
        let mut blocks = Self { place, json, extras, takes_cache_point: false };
        blocks.json.array_at(name);
        for (index, block) in list.elements().map_err(|_| blocks.invalid("must be a list"))?.enumerate() {
            blocks.check_room(index)?;
            let (mut only, mut count) = (None, 0);
            let _ = block.each_field(|kind, value| {
                if value != "null" {
                    (only, count) = (Some((kind, value)), count + 1);
                }
            });
            let (kind, value) =
                only.filter(|_| count == 1).ok_or_else(|| blocks.invalid("must have objects with exactly one field each"))?;
            blocks.block(&kind, value)?;
        }
        blocks.json.close_array();
        Ok(())
    }

    fn check_room(&self, index: usize) -> Result<(), RequestError> {
        if index < MAX_BLOCKS { Ok(()) } else { Err(self.invalid(&format!("has a list of more than {MAX_BLOCKS} elements"))) }
    }

    fn block(&mut self, kind: &str, value: Checked<'_>) -> Result<(), RequestError> {
        if kind == "cachePoint" {
            self.cache_point(value);
            return Ok(());
        }
        self.json.open_object();
        match (self.place, kind) {
            (Place::Tools, "toolSpec") => {
                let [name, description, schema, strict] = value.pick(["name", "description", "inputSchema", "strict"]);
                self.copy([("name", name), ("description", description), ("input_schema", schema.pick(["json"])[0]), ("strict", strict)]);
            }
            (Place::Tools, _) => return Err(self.unsupported(kind)),
            (_, "text") => self.text(value)?,
            (_, "guardContent") => self.guarded(value)?,
            (Place::System, _) => return Err(self.unsupported(kind)),
            (_, "image") => self.image(value)?,
            (_, "document") => self.document(value)?,
            (_, "searchResult") => {
                let [source, title, content, citations] = value.pick(["source", "title", "content", "citations"]);
                self.json.string_at("type", "search_result");
                self.copy([("source", source), ("title", title)]);
                self.texts("content", content)?;
                self.without_citations(citations);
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
                Blocks::write("content", content, Place::Result(index), self.json, self.extras)?;
            }
            (Place::Message(_), "reasoningContent") => self.reasoning(value)?,
            (Place::Message(_), "citationsContent") => {
                self.json.string_at("type", "text");
                self.json
                    .string_at("text", &value.pick(["content"])[0].items().map(|part| word(part.pick(["text"])[0])).collect::<String>());
            }
            _ => return Err(self.unsupported(kind)),
        }
        self.json.close_object();
        self.takes_cache_point = kind != "reasoningContent";
        Ok(())
    }

    fn cache_point(&mut self, point: Checked<'_>) {
        if !std::mem::take(&mut self.takes_cache_point) {
            return self.extras.change("cachePoint");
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

    /// The guardrail then reads the whole prompt, and not only these blocks.
    fn guarded(&mut self, content: Checked<'_>) -> Result<(), RequestError> {
        self.extras.change("guardContent");
        let [text, image] = content.pick(["text", "image"]);
        let [inner, qualifiers] = text.pick(["text", "qualifiers"]);
        if qualifiers.items().any(|qualifier| word(qualifier) != "guard_content") {
            return Err(self.invalid("has `guardContent` for a grounding check, which this gateway cannot pass on"));
        }
        if given(image).is_some() { self.image(image) } else { self.text(inner) }
    }

    fn image(&mut self, image: Checked<'_>) -> Result<(), RequestError> {
        let [format, source] = image.pick(["format", "source"]);
        self.json.string_at("type", "image");
        self.encoded(&format!("image/{:.16}", word(format)), source)
    }

    fn document(&mut self, document: Checked<'_>) -> Result<(), RequestError> {
        let [format, name, source, context, citations] = document.pick(["format", "name", "source", "context", "citations"]);
        self.json.string_at("type", "document");
        self.copy([("title", name), ("context", context)]);
        self.without_citations(citations);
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
            "txt" | "md" | "csv" | "html" if given(bytes).is_some() => blob(bytes).and_then(|bytes| String::from_utf8(bytes).ok()),
            format => {
                let known = DOCUMENT_TYPES.iter().find(|(known, _)| *known == format).filter(|_| given(bytes).is_some());
                let unknown = || self.invalid("has a document without `source.bytes`, or of an unknown `format`. S3 is not read here");
                return self.encoded(known.ok_or_else(unknown)?.1, source);
            }
        };
        let text = text.ok_or_else(|| self.invalid("has a text document that is not UTF-8"))?;
        self.json.object_at("source");
        self.json.string_at("type", "text");
        self.json.string_at("media_type", "text/plain");
        self.json.string_at("data", &text);
        self.json.close_object();
        Ok(())
    }

    fn encoded(&mut self, media_type: &str, source: Checked<'_>) -> Result<(), RequestError> {
        let [bytes] = source.pick(["bytes"]);
        if !bytes.starts_with('"') {
            return Err(self.invalid("has a file without `source.bytes`. Send its bytes: S3 is not read here"));
        }
        self.json.object_at("source");
        self.json.string_at("type", "base64");
        self.json.string_at("media_type", media_type);
        self.json.copy("data", &bytes);
        self.json.close_object();
        Ok(())
    }

    fn reasoning(&mut self, reasoning: Checked<'_>) -> Result<(), RequestError> {
        let [text, redacted] = reasoning.pick(["reasoningText", "redactedContent"]);
        if given(text).is_some() {
            let [text, signature] = text.pick(["text", "signature"]);
            self.json.string_at("type", "thinking");
            self.json.copy("thinking", given(text).map_or("\"\"", Checked::get));
            self.json.copy("signature", given(signature).map_or("\"\"", Checked::get));
            return Ok(());
        }
        let data = blob(redacted).and_then(|bytes| String::from_utf8(bytes).ok());
        let data = data.ok_or_else(|| self.invalid("has `reasoningContent` that did not come from this gateway. Leave it out"))?;
        self.json.string_at("type", "redacted_thinking");
        self.json.string_at("data", &data);
        Ok(())
    }

    fn without_citations(&mut self, config: Checked<'_>) {
        if config.pick(["enabled"])[0] == "true" {
            self.extras.change("citations");
        }
    }

    fn copy<const N: usize>(&mut self, fields: [(&str, Checked<'_>); N]) {
        fields.into_iter().for_each(|(name, value)| copy(self.json, name, value));
    }

    fn unsupported(&self, kind: &str) -> RequestError {
        let help = if matches!(kind, "video" | "audio") { " Send it to POST /v1/chat/completions" } else { " Leave it out" };
        self.invalid(&format!("has `{kind:.64}`, which this gateway does not serve there.{help}"))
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

const DOCUMENT_TYPES: [(&str, &str); 5] = [
    ("pdf", "application/pdf"),
    ("doc", "application/msword"),
    ("docx", "application/vnd.openxmlformats-officedocument.wordprocessingml.document"),
    ("xls", "application/vnd.ms-excel"),
    ("xlsx", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
];

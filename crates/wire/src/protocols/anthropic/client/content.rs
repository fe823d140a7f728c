//! Reads the messages with their blocks, and writes them as those of a chat completion.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidegate_json::{Json, JsonStr, Text, scan::Checked};

use crate::{
    model::{at::At, call::Untranslatable, error::RequestError, seal, turn_order::TurnOrder, unknown::Typed},
    protocols::anthropic::provider::REASONING_FORMAT,
};

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    role: Text<'a>,
    #[serde(borrow)]
    content: &'a RawValue,
}

/// A block of any type. It has optional fields and is no tagged enum, because serde would buffer that.
#[derive(Deserialize)]
struct Block<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    text: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    thinking: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    signature: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    data: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    name: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    input: Option<&'a RawValue>,
    #[serde(borrow, default)]
    tool_use_id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    content: Option<&'a RawValue>,
    #[serde(default)]
    is_error: Option<bool>,
    /// The source of an image or a document, or the address of a search result.
    #[serde(borrow, default)]
    source: Option<&'a RawValue>,
    #[serde(borrow, default)]
    title: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    cache_control: Option<&'a RawValue>,
}

/// Where the bytes of an image or a document are.
#[derive(Deserialize)]
struct Source<'a> {
    #[serde(borrow, rename = "type")]
    kind: Text<'a>,
    #[serde(borrow, default)]
    media_type: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    data: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    url: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    file_id: Option<JsonStr<'a>>,
    #[serde(borrow, default)]
    content: Option<&'a RawValue>,
}

/// Writes the messages into the array that is open in `json`.
pub(super) fn write(raw: Checked<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    let mut messages = raw.elements().map_err(|_| RequestError::invalid("messages", "`messages` must be an array"))?.peekable();
    if messages.peek().is_none() {
        return Err(RequestError::invalid("messages", "`messages` must not be empty"));
    }
    for (index, raw) in messages.enumerate() {
        let mut writer = Writer { json, lost, message: raw };
        let path = At::Element(&At::Top("messages"), index);
        let message: Message<'_> =
            raw.read().map_err(|_| RequestError::invalid(path.to_string(), "a message must be an object with a `role` and `content`"))?;
        let content = At::JsonField(&path, "content");
        match &*message.role {
            "user" => writer.user(message.content, &content)?,
            "assistant" => writer.assistant(message.content, &content)?,
            "system" => write_system(raw.part(message.content), &content, writer.json, writer.lost)?,
            _ => return Err(RequestError::invalid(format!("{path}.role"), "`role` must be one of user, assistant, system")),
        }
    }
    Ok(())
}

/// Writes a system message: a text, or blocks of text with their cache marks.
pub(super) fn write_system(raw: Checked<'_>, path: &At<'_>, json: &mut Json<'_>, lost: &mut Untranslatable) -> Result<(), RequestError> {
    let invalid = || path.invalid("must be a text or a list of blocks of text");
    let blocks = if raw.starts_with('"') { None } else { Some(blocks(raw, path).map_err(|_| invalid())?) };
    if blocks.as_ref().is_some_and(Vec::is_empty) {
        return Ok(());
    }
    json.open_object();
    json.string_at("role", "system");
    match blocks {
        None => json.copy("content", &raw),
        Some(blocks) => {
            json.array_at("content");
            for block in &blocks {
                match block.text {
                    Some(text) => write_text(text, block.cache_control, json),
                    None if KNOWN_TYPES.contains(&&*block.kind) => return Err(invalid()),
                    None => leave_out(block, path, lost),
                }
            }
            json.close_array();
        }
    }
    json.close_object();
    Ok(())
}

/// A block that is not translated. The steps of Anthropic's own tools are left out, because the text after them says what was found. Without any
/// other block, the request would mean something else.
fn leave_out(block: &Block<'_>, path: &At<'_>, lost: &mut Untranslatable) {
    let kind = &*block.kind;
    // A compaction without content has failed, and changes nothing.
    if kind.ends_with("_tool_use") || kind.ends_with("_tool_result") || matches!(kind, "tool_reference" | "fallback" | "compaction") {
        lost.note("messages");
    } else if lost.needed.is_none() {
        lost.need(path.to_string(), &format!("only Anthropic-compatible endpoints accept a block of the type `{kind:.64}` here"));
    }
}

impl<'a> Block<'a> {
    /// The summary of a compacted conversation is a text like any other.
    fn assistants_text(&self) -> Option<JsonStr<'a>> {
        match &*self.kind {
            "text" => self.text,
            "compaction" => self.content.and_then(JsonStr::from_raw),
            _ => None,
        }
    }
}

/// Writes one message.
struct Writer<'w, 'b, 'a> {
    message: Checked<'a>,
    json: &'w mut Json<'b>,
    lost: &'w mut Untranslatable,
}

impl Writer<'_, '_, '_> {
    /// Results of tools become messages of their own, which must follow the calls directly; everything else that the user says comes after them.
    fn user(&mut self, content: &RawValue, path: &At<'_>) -> Result<(), RequestError> {
        if let Some(text) = JsonStr::from_raw(content) {
            self.json.open_object();
            self.json.string_at("role", "user");
            self.json.literal_at("content", text);
            self.json.close_object();
            return Ok(());
        }
        let blocks = blocks(self.message.part(content), path)?;
        let is_result = |block: &Block<'_>| &*block.kind == "tool_result";
        for (at, block) in blocks.iter().enumerate().filter(|(_, block)| is_result(block)) {
            self.result(block, &At::Element(path, at))?;
        }
        if blocks.iter().all(is_result) && !blocks.is_empty() {
            return Ok(());
        }
        self.json.open_object();
        self.json.string_at("role", "user");
        self.json.array_at("content");
        for (at, block) in blocks.iter().enumerate().filter(|(_, block)| !is_result(block)) {
            self.part(block, &At::Element(path, at))?;
        }
        self.json.close_array();
        self.json.close_object();
        Ok(())
    }

    fn result(&mut self, block: &Block<'_>, path: &At<'_>) -> Result<(), RequestError> {
        let id = block.tool_use_id.ok_or_else(|| RequestError::invalid(format!("{path}.tool_use_id"), "`tool_use_id` is required"))?;
        self.json.open_object();
        self.json.string_at("role", "tool");
        self.json.literal_at("tool_call_id", id);
        let text = match block.content {
            None => Some(None),
            Some(content) => JsonStr::from_raw(content).map(Some),
        };
        match (text, block.is_error == Some(true)) {
            (Some(None), false) => self.json.string_at("content", ""),
            (Some(Some(text)), false) => self.json.literal_at("content", text),
            (text, failed) => {
                self.json.array_at("content");
                if failed {
                    // Chat completions have no mark for a failed result.
                    self.json.open_object();
                    self.json.string_at("type", "text");
                    self.json.string_at("text", FAILED);
                    self.json.close_object();
                }
                match text {
                    Some(text) => text.into_iter().for_each(|text| write_text(text, None, self.json)),
                    None => {
                        let path = At::JsonField(path, "content");
                        for (at, part) in
                            block.content.map(|content| blocks(self.message.part(content), &path)).transpose()?.iter().flatten().enumerate()
                        {
                            self.part(part, &At::Element(&path, at))?;
                        }
                    }
                }
                self.json.close_array();
            }
        }
        if let Some(mark) = block.cache_control.filter(|mark| mark.get() != "null") {
            self.json.copy("cache_control", mark.get());
        }
        self.json.close_object();
        Ok(())
    }

    fn assistant(&mut self, content: &RawValue, path: &At<'_>) -> Result<(), RequestError> {
        self.json.open_object();
        self.json.string_at("role", "assistant");
        if let Some(text) = JsonStr::from_raw(content) {
            self.json.literal_at("content", text);
            self.json.close_object();
            return Ok(());
        }
        let blocks = blocks(self.message.part(content), path)?;
        for (at, block) in blocks.iter().enumerate() {
            if !matches!(&*block.kind, "text" | "thinking" | "redacted_thinking" | "tool_use" | "image")
                && block.assistants_text().is_none()
            {
                leave_out(block, &At::Element(path, at), self.lost);
            }
        }
        let mut images = blocks.iter().enumerate().filter(|(_, block)| &*block.kind == "image").peekable();
        if images.peek().is_some() {
            self.json.array_at("images");
            images.try_for_each(|(at, image)| self.part(image, &At::Element(path, at)))?;
            self.json.close_array();
        }
        let texts: Vec<&Block<'_>> = blocks.iter().filter(|block| block.assistants_text().is_some()).collect();
        match texts.as_slice() {
            [] => self.json.string_at("content", ""),
            texts => {
                self.json.array_at("content");
                for block in texts {
                    if let Some(text) = block.assistants_text() {
                        write_text(text, block.cache_control, self.json);
                    }
                }
                self.json.close_array();
            }
        }
        if blocks.iter().any(is_reasoning) {
            self.json.array_at("reasoning_details");
            blocks
                .iter()
                .filter(|block| is_reasoning(block))
                .enumerate()
                .for_each(|(index, block)| block.write_reasoning(index, self.json));
            write_order(&blocks, self.json);
            self.json.close_array();
        }
        let calls = |block: &&Block<'_>| &*block.kind == "tool_use";
        if blocks.iter().any(|block| calls(&block)) {
            self.json.array_at("tool_calls");
            for block in blocks.iter().filter(calls) {
                let (Some(id), Some(name)) = (block.id, block.name) else {
                    return Err(RequestError::invalid(path.to_string(), "a block of type tool_use needs an `id`, a `name` and an `input`"));
                };
                self.json.open_object();
                self.json.literal_at("id", id);
                self.json.string_at("type", "function");
                self.json.object_at("function");
                self.json.literal_at("name", name);
                self.json.string_at("arguments", block.input.map_or("{}", RawValue::get));
                self.json.close_object();
                self.json.close_object();
            }
            self.json.close_array();
        }
        // A turn that ends with a call has its cache mark on that last block.
        if let Some(mark) = blocks.last().filter(|last| calls(last)).and_then(|last| last.cache_control).filter(|mark| mark.get() != "null")
        {
            self.json.copy("cache_control", mark.get());
        }
        self.json.close_object();
        Ok(())
    }

    /// Writes a part of a user's message or of a tool's result.
    fn part(&mut self, block: &Block<'_>, path: &At<'_>) -> Result<(), RequestError> {
        match (&*block.kind, block) {
            ("text", Block { text: Some(text), .. }) => write_text(*text, block.cache_control, self.json),
            ("image" | "document", Block { source: Some(source), .. }) => match self.message.part(source).read::<Source<'_>>() {
                Ok(source) => self.media(block, &source, path)?,
                Err(_) => self.pass_on_media(block, path),
            },
            ("search_result", Block { source: Some(source), content: Some(content), .. }) => {
                let found: String =
                    blocks(self.message.part(content), path)?.iter().filter_map(|block| Some(block.text?.decode().into_owned())).collect();
                let title = block.title.map(JsonStr::decode).unwrap_or_default();
                self.tell(&format!("{title} ({}):\n{found}", source.get().trim_matches('"')), block);
            }
            ("image" | "document", _) => self.pass_on_media(block, path),
            _ => leave_out(block, path, self.lost),
        }
        Ok(())
    }

    fn media(&mut self, block: &Block<'_>, source: &Source<'_>, path: &At<'_>) -> Result<(), RequestError> {
        let address: &[JsonStr<'_>] = match (&*source.kind, source) {
            ("base64", Source { media_type: Some(media_type), data: Some(data), .. }) => {
                &[JsonStr::DATA_URL, *media_type, JsonStr::IN_BASE64, *data]
            }
            ("url", Source { url: Some(url), .. }) => &[*url],
            ("text", Source { data: Some(text), .. }) => {
                let title = block.title.map(JsonStr::decode).unwrap_or_default();
                self.tell(&format!("<document title=\"{title}\">\n{}\n</document>", text.decode()), block);
                return Ok(());
            }
            ("content", Source { content: Some(content), .. }) => {
                if let Some(text) = JsonStr::from_raw(content) {
                    write_text(text, block.cache_control, self.json);
                    return Ok(());
                }
                for (at, part) in blocks(self.message.part(content), path)?.iter().enumerate() {
                    self.part(part, &At::Element(&At::JsonField(path, "source.content"), at))?;
                }
                return Ok(());
            }
            ("file", Source { file_id: Some(_), .. }) => {
                self.lost.need(path.to_string(), "only Anthropic can read a file that is stored there; send it inline or by URL");
                return Ok(());
            }
            _ => {
                self.pass_on_media(block, path);
                return Ok(());
            }
        };
        let json = &mut *self.json;
        json.open_object();
        if &*block.kind == "image" {
            json.string_at("type", "image_url");
            json.object_at("image_url");
            json.key("url");
            json.joined(address);
        } else {
            json.string_at("type", "file");
            json.object_at("file");
            match block.title {
                Some(title) => json.literal_at("filename", title),
                None => json.string_at("filename", "document.pdf"),
            }
            json.key("file_data");
            json.joined(address);
        }
        json.close_object();
        end_part(block.cache_control, json);
        Ok(())
    }

    /// An image or a document whose source has a form that is not known here.
    fn pass_on_media(&mut self, block: &Block<'_>, path: &At<'_>) {
        let message = "only Anthropic-compatible endpoints accept this form of a source. Others need base64, url, text or content";
        self.lost.need(format!("{path}.source"), message);
        // It is never sent. Routing, limits and prices count the medium by it.
        self.json.open_object();
        self.json.string_at("type", if &*block.kind == "image" { "image_url" } else { "file" });
        self.json.close_object();
    }

    fn tell(&mut self, text: &str, block: &Block<'_>) {
        self.json.open_object();
        self.json.string_at("type", "text");
        self.json.string_at("text", text);
        end_part(block.cache_control, self.json);
    }
}

fn write_order(blocks: &[Block<'_>], json: &mut Json<'_>) {
    let mut order = TurnOrder::default();
    for block in blocks {
        if is_reasoning(block) && block.signature.or(block.data).is_some_and(|seal| !seal.is_empty()) {
            order.reasoning();
        } else if &*block.kind == "tool_use" {
            order.call();
        } else if block.assistants_text().is_some() {
            order.text(1);
        }
    }
    let lengths = blocks.iter().filter_map(Block::assistants_text).map(|text| text.decode().chars().count());
    order.write_entry_by_parts(lengths, blocks.len(), json);
}

fn is_reasoning(block: &Block<'_>) -> bool {
    matches!(&*block.kind, "thinking" | "redacted_thinking")
}

impl Block<'_> {
    fn write_reasoning(&self, index: usize, json: &mut Json<'_>) {
        let text: Vec<JsonStr<'_>> = self.thinking.into_iter().filter(|text| !text.is_empty()).collect();
        let Some(seal) = self.signature.or(self.data).filter(|seal| !seal.is_empty()) else {
            return seal::unsealed(&text, index, json);
        };
        if seal::give_back(seal, &text, index, json) {
            return;
        }
        json.open_object();
        if self.signature.is_some() {
            json.string_at("type", "reasoning.text");
            json.key("text");
            json.joined(&text);
            json.literal_at("signature", seal);
        } else {
            json.string_at("type", "reasoning.encrypted");
            json.literal_at("data", seal);
        }
        seal::end(REASONING_FORMAT, index, json);
    }
}

fn write_text(text: JsonStr<'_>, mark: Option<&RawValue>, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("type", "text");
    json.literal_at("text", text);
    end_part(mark, json);
}

fn end_part(mark: Option<&RawValue>, json: &mut Json<'_>) {
    if let Some(mark) = mark.filter(|mark| mark.get() != "null") {
        json.copy("cache_control", mark.get());
    }
    json.close_object();
}

fn blocks<'a>(raw: Checked<'a>, path: &At<'_>) -> Result<Vec<Block<'a>>, RequestError> {
    // A block of another type may use the name of a known field for another kind of value.
    let read = |block: Checked<'a>| {
        block
            .read()
            .ok()
            .or_else(|| Some(Block::of_type(block.read::<Typed<'a>>().ok().filter(|block| !CHECKED_TYPES.contains(&&*block.kind))?.kind)))
    };
    let blocks = raw.read().ok().or_else(|| raw.list(read));
    blocks.ok_or_else(|| path.invalid("must be a text or a list of blocks"))
}

impl<'a> Block<'a> {
    fn of_type(kind: Text<'a>) -> Self {
        Self {
            kind,
            text: None,
            thinking: None,
            signature: None,
            data: None,
            id: None,
            name: None,
            input: None,
            tool_use_id: None,
            content: None,
            is_error: None,
            source: None,
            title: None,
            cache_control: None,
        }
    }
}

/// The types of blocks that are translated.
const KNOWN_TYPES: [&str; 8] = ["text", "image", "document", "search_result", "thinking", "redacted_thinking", "tool_use", "tool_result"];

/// The gateway reads these itself, so their form is checked. Others may have any form for a provider of this API.
const CHECKED_TYPES: [&str; 5] = ["text", "thinking", "redacted_thinking", "tool_use", "tool_result"];

/// Begins the result of a tool that failed.
pub(super) const FAILED: &str = "The tool failed:";

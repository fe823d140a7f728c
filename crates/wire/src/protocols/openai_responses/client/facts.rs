//! Reads the routing facts from the client's own bytes, in the pass that checks them as JSON.
//!
//! This follows what [`super::input`] and [`super::tools`] write. It leaves to them: reasoning signed by another vendor, compaction, tools that are
//! defined in several lists, a message between a call and its output, and audio in a data URL.

use std::ops::Range;

use bytes::Bytes;
use tidegate_json::scan::Kind;

use super::{
    request,
    tools::{IMPLICIT, flat_name},
};
use crate::{
    model::{
        call::{Author, FunctionSize, Modality, PromptCounter, Proof, QUOTES, ReadLimits, Scanned, Scanner, Slot, escaped_len, require},
        limits::{MAX_REPEATED_NAME, MAX_SCANNED},
        seal,
    },
    protocols::openai_responses::provider::REASONING_FORMAT,
};

/// What a request may contain that some models reject. `false` saves a search of the body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct History {
    pub(super) may_have_reasoning: bool,
    /// Reasoning that is not encrypted, or is encrypted by another vendor.
    pub(super) may_have_unreadable_reasoning: bool,
    /// Its last item asks for compaction. This is always known.
    pub(crate) has_compaction_trigger: bool,
}

impl History {
    /// For a request that was not scanned.
    pub(crate) const UNKNOWN: Self = Self { may_have_reasoning: true, may_have_unreadable_reasoning: true, has_compaction_trigger: false };
}

/// Scans a request body; `None` if it must be translated to know its facts or its error.
pub(crate) fn scan(body: &Bytes, limits: &ReadLimits) -> Option<(Scanned, History)> {
    let mut reader = Reader::default();
    let mut other_tools = String::new();
    let source = Scanner::request(body, limits, |scanner, name| match name {
        b"input" => reader.input(scanner),
        b"instructions" => reader.string_message(scanner, Author::Instructions),
        b"tools" => reader.tool_list(scanner, &mut Slot::default()).map(|others| other_tools = others),
        _ => scanner.skip(),
    })?;
    let input = format!(r#"[{{"role":"user","content":""}}{}]"#, reader.added_tools);
    let fields = source.given_with(|name| match name {
        "input" => Some(&input),
        "instructions" => Some("\"\""),
        "tools" => Some(&other_tools),
        _ => None,
    });
    let mut settings = request::write(fields, Scanned::buffer(), limits).ok()?;
    settings.lost.for_openai |= reader.has_custom_call;
    let history =
        History { may_have_reasoning: reader.has_reasoning, may_have_unreadable_reasoning: reader.has_plain_reasoning, ..History::UNKNOWN };
    Some((Scanned::new(source, settings, &reader.prompt, reader.tools, limits)?, history))
}

#[derive(Default)]
struct Reader<'a> {
    prompt: PromptCounter,
    /// The parts of the current item. Its type may follow them, so they are counted afterwards.
    parts: Vec<Part<'a>>,
    turn: Turn<'a>,
    /// The one list of tools that is not empty.
    tools: Slot<'a>,
    /// The `additional_tools` items without their plain functions, each with a comma before it.
    added_tools: String,
    /// The number of calls that wait for their outputs.
    open_calls: usize,
    has_custom_call: bool,
    has_reasoning: bool,
    has_plain_reasoning: bool,
}

/// The assistant's items since somebody else last spoke. They are one message.
#[derive(Default)]
struct Turn<'a> {
    has_begun: bool,
    has_calls: bool,
    /// The text and the refusal of each part.
    parts: Vec<(Slot<'a>, Slot<'a>)>,
}

#[derive(Default)]
struct Item<'a> {
    kind: Slot<'a>,
    role: Slot<'a>,
    content: Content<'a>,
    id: Slot<'a>,
    call_id: Slot<'a>,
    name: Slot<'a>,
    namespace: Slot<'a>,
    arguments: Slot<'a>,
    input: Slot<'a>,
    output: Content<'a>,
    summary: Content<'a>,
    encrypted_content: Slot<'a>,
    tools: Slot<'a>,
    author: Slot<'a>,
}

/// A string, or a list of parts.
#[derive(Default)]
struct Content<'a> {
    value: Slot<'a>,
    /// Where they are in [`Reader::parts`].
    parts: Range<usize>,
}

#[derive(Default)]
struct Part<'a> {
    kind: Slot<'a>,
    text: Slot<'a>,
    refusal: Slot<'a>,
    image_url: Slot<'a>,
    detail: Slot<'a>,
    file_id: Slot<'a>,
    file_data: Slot<'a>,
    file_url: Slot<'a>,
    filename: Slot<'a>,
    input_audio: Slot<'a>,
    cache_control: Slot<'a>,
}

#[derive(Default)]
struct Tool<'a> {
    json: Slot<'a>,
    kind: Slot<'a>,
    name: Slot<'a>,
    description: Slot<'a>,
    parameters: Slot<'a>,
    strict: Slot<'a>,
    tools: Slot<'a>,
    /// Whether it has fields that only other types of tools have.
    is_special: bool,
}

impl<'a> Reader<'a> {
    fn string_message(&mut self, scanner: &mut Scanner<'a>, author: Author) -> Option<()> {
        let mut text = Slot::default();
        scanner.any(&mut text)?;
        self.prompt.begin(author);
        self.prompt.string(&[text.string()?]);
        Some(())
    }

    fn input(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        if scanner.kind()? == Kind::String {
            return self.string_message(scanner, Author::User);
        }
        let mut count = 0_usize;
        scanner.array(|scanner| {
            count += 1;
            self.item(scanner)
        })?;
        self.end_turn();
        require(count > 0)
    }

    fn item(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut item = Item::default();
        let mut other_tools = None;
        self.parts.clear();
        scanner.object(|scanner, name| match name {
            b"type" => scanner.word(&mut item.kind),
            b"role" => scanner.word(&mut item.role),
            b"content" => self.read_content(scanner, &mut item.content),
            b"id" => scanner.string(&mut item.id),
            b"call_id" => scanner.string(&mut item.call_id),
            b"name" => scanner.word(&mut item.name),
            b"namespace" => scanner.word(&mut item.namespace),
            b"arguments" => scanner.any(&mut item.arguments),
            b"input" => scanner.any(&mut item.input),
            b"output" => self.read_content(scanner, &mut item.output),
            b"summary" => self.read_content(scanner, &mut item.summary),
            b"encrypted_content" => scanner.string(&mut item.encrypted_content),
            b"tools" if item.kind.string() == Some(b"additional_tools") => {
                self.tool_list(scanner, &mut item.tools).map(|others| other_tools = Some(others))
            }
            b"tools" => scanner.any(&mut item.tools),
            b"author" => scanner.word(&mut item.author),
            _ => scanner.skip(),
        })?;
        let continues_turn = self.turn.has_begun && item.role.string() == Some(b"assistant");
        match item.kind.string().unwrap_or(b"message") {
            b"message" | b"agent_message" if self.open_calls > 0 && !continues_turn => return None,
            b"message" => self.message(&item)?,
            b"function_call" => self.call(&item, item.arguments.json().map_or("\"{}\"".len(), <[u8]>::len))?,
            b"custom_tool_call" => {
                self.has_custom_call = true;
                self.call(&item, r#""{\"input\":}""#.len() + escaped_len(item.input.json().unwrap_or(b"\"\"")))?;
            }
            b"function_call_output" | b"custom_tool_call_output" => {
                self.open_calls = self.open_calls.saturating_sub(1);
                self.content(Author::Tool(item.call_id.string()?.len()), &item.output)?;
            }
            b"reasoning" => self.reasoning(&item)?,
            b"additional_tools" => {
                let others = match other_tools {
                    Some(others) => others,
                    None => self.tool_list(&mut Scanner::value(item.tools.json()?)?, &mut Slot::default())?,
                };
                self.added_tools.extend([r#",{"type":"additional_tools","tools":"#, &others, "}"]);
            }
            b"agent_message" => {
                self.end_turn();
                self.prompt.begin(Author::User);
                if let Some(author) = item.author.string() {
                    self.prompt.text_part(&[super::input::FROM_AGENT.as_bytes(), author, b":"]);
                }
                self.count_parts(&item.content)?;
            }
            b"item_reference" | b"compaction" | b"compaction_summary" | b"compaction_trigger" | b"image_generation_call" => return None,
            _ => self.prompt.lose(),
        }
        Some(())
    }

    fn read_content(&mut self, scanner: &mut Scanner<'a>, content: &mut Content<'a>) -> Option<()> {
        let first = self.parts.len();
        scanner.descend(&mut content.value, Kind::Array, |scanner| {
            scanner.array(|scanner| {
                require(self.parts.len() - first < MAX_SCANNED)?;
                Part::read(scanner).map(|part| self.parts.push(part))
            })
        })?;
        content.parts = first..self.parts.len();
        Some(())
    }

    fn message(&mut self, item: &Item<'a>) -> Option<()> {
        match item.role.string()? {
            b"user" => return self.content(Author::User, &item.content),
            b"system" | b"developer" => return self.content(Author::System, &item.content),
            b"assistant" => self.begin_turn(),
            _ => return None,
        }
        if item.content.value.string().is_some() {
            self.turn.parts.push((item.content.value, Slot::default()));
            return Some(());
        }
        let parts = &self.parts[item.content.parts.clone()];
        require(parts.iter().all(|part| part.text.is_given() || part.refusal.is_given()))?;
        self.turn.parts.extend(parts.iter().map(|part| (part.text, part.refusal)));
        require(item.content.value.is_array())
    }

    /// Counts a message that is not the assistant's.
    fn content(&mut self, author: Author, content: &Content<'_>) -> Option<()> {
        self.end_turn();
        self.prompt.begin(author);
        let Some(text) = content.value.string() else { return self.count_parts(content) };
        self.prompt.string(&[text]);
        Some(())
    }

    fn count_parts(&mut self, content: &Content<'_>) -> Option<()> {
        require(content.value.is_array())?;
        self.parts[content.parts.clone()].iter().try_for_each(|part| part.count(&mut self.prompt))?;
        self.prompt.end_parts();
        Some(())
    }

    fn call(&mut self, item: &Item<'_>, arguments: usize) -> Option<()> {
        self.open_calls = if self.turn.has_begun { self.open_calls + 1 } else { 1 };
        self.begin_turn();
        self.turn.has_calls = true;
        self.prompt.call(item.call_id.string()?.len(), name_len(item.namespace, item.name)?, arguments);
        Some(())
    }

    fn reasoning(&mut self, item: &Item<'_>) -> Option<()> {
        self.begin_turn();
        let parts = [&item.summary, &item.content].into_iter().flat_map(|content| &self.parts[content.parts.clone()]);
        let text = parts.filter_map(|part| part.text.string()).map(<[u8]>::len).reduce(|sum, len| sum + len);
        let proof = match item.encrypted_content.string() {
            None | Some(b"") => Proof::None,
            Some(data) if data.starts_with(seal::MARK.as_bytes()) => return None,
            Some(data) => Proof::Encrypted { data: data.len(), id: item.id.string().map(<[u8]>::len), format: REASONING_FORMAT },
        };
        self.has_reasoning = true;
        self.has_plain_reasoning |= matches!(proof, Proof::None);
        self.prompt.reasoning(text, proof);
        Some(())
    }

    fn begin_turn(&mut self) {
        if !std::mem::replace(&mut self.turn.has_begun, true) {
            self.prompt.begin(Author::Assistant);
        }
    }

    fn end_turn(&mut self) {
        if !std::mem::take(&mut self.turn.has_begun) {
            return;
        }
        let has_calls = std::mem::take(&mut self.turn.has_calls);
        match self.turn.parts.as_slice() {
            [] if has_calls => self.prompt.null(),
            [] => self.prompt.string(&[]),
            [(text, _)] if let Some(text) = text.string() => self.prompt.string(&[text]),
            parts => {
                for text in parts.iter().filter_map(|(text, refusal)| text.string().or(refusal.string())) {
                    self.prompt.text_part(&[text]);
                }
                self.prompt.end_parts();
            }
        }
        self.turn.parts.clear();
    }

    /// Consumes a list of tools and counts its plain functions. Returns the list without them, to be translated with the settings.
    fn tool_list(&mut self, scanner: &mut Scanner<'a>, list: &mut Slot<'a>) -> Option<String> {
        let mut others = Vec::new();
        let mut inner = Vec::new();
        let mut count = 0_usize;
        scanner.record(list, |scanner| {
            scanner.array(|scanner| {
                count += 1;
                inner.clear();
                let tool = Tool::read(scanner, Some(&mut inner))?;
                if tool.kind.string() != Some(b"namespace") || tool.is_special {
                    return self.tool(&tool, Slot::default(), &mut others);
                }
                require(tool.name.string()?.len() <= MAX_REPEATED_NAME)?;
                let mut rest = Vec::new();
                inner.iter().try_for_each(|inner| self.tool(inner, tool.name, &mut rest))?;
                others.push(format!(r#"{{"type":"namespace","name":"{}","tools":[{}]}}"#, tool.name.text()?, rest.join(",")));
                Some(())
            })
        })?;
        // A later list replaces the tools of an earlier one by name.
        require(list.is_given() && (count == 0 || !std::mem::replace(&mut self.tools, *list).is_given()))?;
        Some(format!("[{}]", others.join(",")))
    }

    fn tool(&mut self, tool: &Tool<'_>, namespace: Slot<'_>, others: &mut Vec<String>) -> Option<()> {
        if tool.kind.string() != Some(b"function") || tool.is_special || tool.tools.is_given() {
            others.push(String::from_utf8(tool.json.json()?.to_vec()).ok()?);
            return Some(());
        }
        let [description, parameters, strict] = [tool.description, tool.parameters, tool.strict].map(|slot| slot.json().map(<[u8]>::len));
        let name = name_len(namespace, tool.name)? + QUOTES;
        self.prompt.function(FunctionSize { name, description, parameters, strict, cache_control: None });
        Some(())
    }
}

/// The length of a tool's name in APIs without namespaces.
fn name_len(namespace: Slot<'_>, name: Slot<'_>) -> Option<usize> {
    match namespace.string() {
        Some(given) if given != IMPLICIT.as_bytes() => Some(flat_name(namespace.text()?, name.text()?).len()),
        _ => name.string().map(<[u8]>::len),
    }
}

impl<'a> Part<'a> {
    fn read(scanner: &mut Scanner<'a>) -> Option<Self> {
        let mut part = Self::default();
        scanner.object(|scanner, name| match name {
            b"type" => scanner.word(&mut part.kind),
            b"text" => scanner.string(&mut part.text),
            b"refusal" => scanner.string(&mut part.refusal),
            b"image_url" => scanner.string(&mut part.image_url),
            b"detail" => scanner.string(&mut part.detail),
            b"file_id" => scanner.string(&mut part.file_id),
            b"file_data" => scanner.string(&mut part.file_data),
            b"file_url" => scanner.string(&mut part.file_url),
            b"filename" => scanner.string(&mut part.filename),
            b"input_audio" => scanner.opaque_object(&mut part.input_audio),
            b"cache_control" => scanner.opaque_object(&mut part.cache_control),
            b"audio_url" => None,
            _ => scanner.skip(),
        })?;
        Some(part)
    }

    fn count(&self, prompt: &mut PromptCounter) -> Option<()> {
        if let Some(text) = self.text.string() {
            prompt.text_part(&[text]);
            return Some(());
        }
        if self.image_url.is_given() {
            prompt.media_part(Modality::Image, &object(&[("url", self.image_url), ("detail", self.detail)]));
            return Some(());
        }
        match self.kind.string()? {
            b"input_image" if self.file_id.is_given() => prompt.lose(),
            b"input_file" if self.file_id.is_given() || self.file_data.is_given() || self.file_url.is_given() => {
                let data = if self.file_data.is_given() { self.file_data } else { self.file_url };
                prompt.media_part(Modality::File, &object(&[("filename", self.filename), ("file_id", self.file_id), ("file_data", data)]));
            }
            b"input_audio" => prompt.media_part(Modality::Audio, &[self.input_audio.json()?]),
            _ => return None,
        }
        Some(())
    }
}

/// The chunks of an object with the fields that are given.
fn object<'a>(fields: &[(&'static str, Slot<'a>)]) -> Vec<&'a [u8]> {
    let mut chunks: Vec<&[u8]> = vec![b"{"];
    for (name, value) in fields.iter().filter_map(|(name, value)| Some((name, value.json()?))) {
        chunks.extend([if chunks.len() == 1 { b"\"".as_slice() } else { b",\"" }, name.as_bytes(), b"\":", value]);
    }
    chunks.push(b"}");
    chunks
}

impl<'a> Tool<'a> {
    /// Consumes a tool. The tools of a namespace go to `inner`.
    fn read(scanner: &mut Scanner<'a>, mut inner: Option<&mut Vec<Self>>) -> Option<Self> {
        let mut tool = Self::default();
        scanner.record(&mut tool.json, |scanner| {
            scanner.object(|scanner, name| match (name, &mut inner) {
                (b"type", _) => scanner.word(&mut tool.kind),
                (b"name", _) => scanner.word(&mut tool.name),
                (b"description", _) => scanner.string(&mut tool.description),
                (b"parameters", _) => scanner.any(&mut tool.parameters),
                (b"strict", _) => scanner.boolean(&mut tool.strict),
                (b"tools", Some(inner)) => scanner.record(&mut tool.tools, |scanner| {
                    scanner.array(|scanner| {
                        require(inner.len() < MAX_SCANNED)?;
                        Self::read(scanner, None).map(|tool| inner.push(tool))
                    })
                }),
                (b"tools" | b"format" | b"search_context_size" | b"user_location" | b"external_web_access", _) => {
                    tool.is_special = true;
                    scanner.skip()
                }
                _ => scanner.skip(),
            })
        })?;
        Some(tool)
    }
}

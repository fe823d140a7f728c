//! Reads the routing facts from the client's own bytes, in the pass that checks them as JSON.
//!
//! This follows what [`super::content`] and [`super::tools`] write. It leaves to them: search results, documents given as text, and reasoning
//! signed by another vendor.

use std::ops::Range;

use bytes::Bytes;
use tidegate_json::scan::Kind;

use super::request;
use crate::{
    model::{
        call::{Author, FunctionSize, Modality, PromptCounter, Proof, QUOTES, ReadLimits, Scanned, Scanner, Slot, escaped_len, require},
        seal,
    },
    protocols::anthropic::provider::REASONING_FORMAT,
};

/// What a request may contain that some models reject. `false` saves a search of the body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct History {
    pub(super) may_have_system_message: bool,
    pub(super) may_have_foreign_signature: bool,
    /// Unsigned thinking, empty text, or the tool call ids of other vendors.
    pub(super) may_have_foreign_blocks: bool,
}

impl History {
    /// For a request that was not scanned.
    pub(crate) const UNKNOWN: Self =
        Self { may_have_system_message: true, may_have_foreign_signature: true, may_have_foreign_blocks: true };
}

/// Scans a request body; `None` if it must be translated to know its facts or its error.
pub(crate) fn scan(body: &Bytes, limits: &ReadLimits) -> Option<(Scanned, History)> {
    let mut reader = Reader::default();
    let mut tools = Slot::default();
    let source = Scanner::request(body, limits, |scanner, name| match name {
        b"messages" => reader.messages(scanner),
        b"system" => reader.instructions(scanner),
        b"tools" => scanner.record(&mut tools, |scanner| scanner.array(|scanner| reader.tool(scanner))),
        _ => scanner.skip(),
    })?;
    let other_tools = format!("[{}]", reader.other_tools.join(","));
    let fields = source.given_with(|name| match name {
        "messages" => Some(r#"[{"role":"user","content":""}]"#),
        "system" => Some("[]"),
        "tools" => Some(&other_tools),
        _ => None,
    });
    let settings = request::write(fields, Scanned::buffer(), limits).ok()?;
    let history = History {
        may_have_system_message: reader.has_system_message,
        may_have_foreign_signature: false,
        may_have_foreign_blocks: reader.has_foreign_blocks,
    };
    Some((Scanned::new(source, settings, &reader.prompt, tools, limits)?, history))
}

#[derive(Default)]
struct Reader<'a> {
    prompt: PromptCounter,
    has_system_message: bool,
    has_foreign_blocks: bool,
    /// The tools that are not functions. They are few and short, and are translated with the settings.
    other_tools: Vec<&'a str>,
    /// The current message. Its role may follow its content, so the blocks are counted afterwards.
    content: Content<'a>,
}

#[derive(Default)]
struct Content<'a> {
    blocks: Vec<Block<'a>>,
    /// The blocks inside tool results.
    nested: Vec<Block<'a>>,
    sources: Vec<MediaSource<'a>>,
}

#[derive(Default)]
struct Block<'a> {
    kind: Slot<'a>,
    text: Slot<'a>,
    thinking: Slot<'a>,
    signature: Slot<'a>,
    data: Slot<'a>,
    id: Slot<'a>,
    name: Slot<'a>,
    input: Slot<'a>,
    tool_use_id: Slot<'a>,
    content: Slot<'a>,
    is_error: Slot<'a>,
    source: Slot<'a>,
    title: Slot<'a>,
    cache_control: Slot<'a>,
    /// Where the blocks of `content` are in [`Content::nested`].
    nested: Range<usize>,
    /// Where `source` is in [`Content::sources`].
    source_index: Option<usize>,
}

#[derive(Default)]
struct MediaSource<'a> {
    kind: Slot<'a>,
    media_type: Slot<'a>,
    data: Slot<'a>,
    url: Slot<'a>,
    file_id: Slot<'a>,
    content: Slot<'a>,
}

/// Where a block is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Message,
    Nested,
}

impl<'a> Reader<'a> {
    fn instructions(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut system = Slot::default();
        self.content.read(scanner, &mut system)?;
        self.content.system(system, Author::Instructions, &mut self.prompt)
    }

    fn messages(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut count = 0_usize;
        scanner.array(|scanner| {
            count += 1;
            self.message(scanner)
        })?;
        require(count > 0)
    }

    fn message(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut role = Slot::default();
        let mut content = Slot::default();
        scanner.object(|scanner, name| match name {
            b"role" => scanner.word(&mut role),
            b"content" => self.content.read(scanner, &mut content),
            _ => scanner.skip(),
        })?;
        require(content.is_given())?;
        let prompt = &mut self.prompt;
        match (role.string()?, content.string()) {
            (b"system", _) => {
                self.has_system_message = true;
                return self.content.system(content, Author::System, prompt);
            }
            (b"user", None) => return self.content.user(prompt),
            (b"assistant", None) => {
                self.has_foreign_blocks |= self.content.blocks.is_empty() || self.content.blocks.iter().any(Block::may_be_rejected);
                return self.content.assistant(prompt);
            }
            (b"user", Some(_)) => prompt.begin(Author::User),
            (b"assistant", Some(_)) => prompt.begin(Author::Assistant),
            _ => return None,
        }
        prompt.string(&[content.string()?]);
        Some(())
    }

    fn tool(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let [mut tool, mut kind, mut name, mut description, mut schema, mut strict, mut mark] = [Slot::default(); 7];
        scanner.record(&mut tool, |scanner| {
            scanner.object(|scanner, field| match field {
                b"type" => scanner.word(&mut kind),
                b"name" => scanner.string(&mut name),
                b"description" => scanner.string(&mut description),
                b"input_schema" => scanner.any(&mut schema),
                b"strict" => scanner.boolean(&mut strict),
                b"cache_control" => scanner.any(&mut mark),
                _ => scanner.skip(),
            })
        })?;
        if !matches!(kind.string(), None | Some(b"custom")) {
            self.other_tools.push(std::str::from_utf8(tool.json()?).ok()?);
            return Some(());
        }
        let [description, parameters, strict, cache_control] = [description, schema, strict, mark].map(|slot| slot.json().map(<[u8]>::len));
        self.prompt.function(FunctionSize { name: name.json()?.len(), description, parameters, strict, cache_control });
        Some(())
    }
}

impl<'a> Content<'a> {
    /// Consumes a string or a list of blocks.
    fn read(&mut self, scanner: &mut Scanner<'a>, content: &mut Slot<'a>) -> Option<()> {
        self.blocks.clear();
        self.nested.clear();
        self.sources.clear();
        scanner.descend(content, Kind::Array, |scanner| scanner.array(|scanner| self.read_block(scanner, Level::Message)))?;
        require(content.is_array() || content.string().is_some())
    }

    fn read_block(&mut self, scanner: &mut Scanner<'a>, level: Level) -> Option<()> {
        let mut block = Block::default();
        let first_nested = self.nested.len();
        scanner.object(|scanner, name| match name {
            b"type" => scanner.word(&mut block.kind),
            b"text" => scanner.string(&mut block.text),
            b"thinking" => scanner.string(&mut block.thinking),
            b"signature" => scanner.string(&mut block.signature),
            b"data" => scanner.string(&mut block.data),
            b"id" => scanner.string(&mut block.id),
            b"name" => scanner.string(&mut block.name),
            b"input" => scanner.any(&mut block.input),
            b"tool_use_id" => scanner.string(&mut block.tool_use_id),
            b"content" if level == Level::Nested => scanner.any(&mut block.content),
            b"content" => {
                scanner.descend(&mut block.content, Kind::Array, |scanner| scanner.array(|scanner| self.read_block(scanner, Level::Nested)))
            }
            b"is_error" => scanner.boolean(&mut block.is_error),
            b"source" => scanner.descend(&mut block.source, Kind::Object, |scanner| {
                block.source_index = Some(self.sources.len());
                self.sources.push(MediaSource::read(scanner)?);
                Some(())
            }),
            b"title" => scanner.string(&mut block.title),
            b"cache_control" => scanner.opaque_object(&mut block.cache_control),
            _ => scanner.skip(),
        })?;
        let is_foreign = |slot: Slot<'_>| slot.string().is_some_and(|signature| signature.starts_with(seal::MARK.as_bytes()));
        require(block.kind.is_given() && !is_foreign(block.signature) && !is_foreign(block.data))?;
        block.nested = first_nested..self.nested.len();
        match level {
            Level::Message => self.blocks.push(block),
            Level::Nested => self.nested.push(block),
        }
        Some(())
    }

    fn system(&self, content: Slot<'_>, author: Author, prompt: &mut PromptCounter) -> Option<()> {
        if let Some(text) = content.string() {
            prompt.begin(author);
            prompt.string(&[text]);
        } else if !self.blocks.is_empty() {
            prompt.begin(author);
            for block in &self.blocks {
                prompt.text_part(&[block.text.string()?]);
            }
            prompt.end_parts();
        }
        Some(())
    }

    fn user(&self, prompt: &mut PromptCounter) -> Option<()> {
        let is_result = |block: &&Block<'_>| block.is(b"tool_result");
        let mut results = 0;
        for block in self.blocks.iter().filter(is_result) {
            self.result(block, prompt)?;
            results += 1;
        }
        if results == 0 || results < self.blocks.len() {
            prompt.begin(Author::User);
            self.blocks.iter().filter(|block| !is_result(block)).try_for_each(|block| self.part(block, prompt))?;
            prompt.end_parts();
        }
        Some(())
    }

    fn result(&self, block: &Block<'_>, prompt: &mut PromptCounter) -> Option<()> {
        prompt.begin(Author::Tool(block.tool_use_id.string()?.len()));
        let text = block.content.string();
        require(text.is_some() || block.content.is_array() || !block.content.is_given())?;
        if block.is_error.is_true() {
            prompt.text_part(&[super::content::FAILED.as_bytes()]);
        } else if !block.content.is_array() {
            prompt.string(&[text.unwrap_or_default()]);
            return Some(());
        }
        if let Some(text) = text {
            prompt.text_part(&[text]);
        }
        self.nested[block.nested.clone()].iter().try_for_each(|part| self.part(part, prompt))?;
        prompt.end_parts();
        Some(())
    }

    fn part(&self, block: &Block<'_>, prompt: &mut PromptCounter) -> Option<()> {
        match (block.kind.string()?, block.text.string()) {
            (b"text", Some(text)) => prompt.text_part(&[text]),
            (b"image" | b"document", _) if block.source.is_given() => self.sources.get(block.source_index?)?.count(block, prompt)?,
            (b"image" | b"document" | b"search_result", _) => return None,
            _ => prompt.lose(),
        }
        Some(())
    }

    fn assistant(&self, prompt: &mut PromptCounter) -> Option<()> {
        prompt.begin(Author::Assistant);
        let mut has_text = false;
        for block in &self.blocks {
            match (block.kind.string()?, block.text.string()) {
                (b"text", Some(text)) => {
                    has_text = true;
                    prompt.text_part(&[text]);
                }
                (b"thinking" | b"redacted_thinking", _) => block.count_reasoning(prompt),
                (b"tool_use", _) => {
                    let arguments = escaped_len(block.input.json().unwrap_or(b"{}")) + QUOTES;
                    prompt.call(block.id.string()?.len(), block.name.string()?.len(), arguments);
                }
                (b"text", None) => {}
                (b"compaction" | b"image", _) => return None,
                _ => prompt.lose(),
            }
        }
        if has_text {
            prompt.end_parts()
        } else {
            prompt.string(&[])
        }
        Some(())
    }
}

impl Block<'_> {
    fn is(&self, kind: &[u8]) -> bool {
        self.kind.string() == Some(kind)
    }

    /// Whether [`super::history`] may have to repair this block of the assistant.
    fn may_be_rejected(&self) -> bool {
        /// Ids of this length are random. Shorter ones may be counters that repeat in each response.
        const UNIQUE_ID: usize = 24;
        let is_accepted = |id: &[u8]| id.iter().fold(true, |all, byte| all & (byte.is_ascii_alphanumeric() | matches!(byte, b'_' | b'-')));
        match self.kind.string() {
            Some(b"thinking") => self.signature.string().is_none_or(<[u8]>::is_empty),
            Some(b"text") => self.text.string().is_none_or(|text| text.iter().all(|byte| b" \\nrt".contains(byte))),
            Some(b"tool_use") => self.id.string().is_none_or(|id| id.len() < UNIQUE_ID || !is_accepted(id)),
            _ => false,
        }
    }

    fn count_reasoning(&self, prompt: &mut PromptCounter) {
        let text = Some(self.thinking.string().map_or(0, <[u8]>::len));
        match (self.signature.string().map(<[u8]>::len), self.data.string().map(<[u8]>::len)) {
            (Some(signature @ 1..), _) => prompt.reasoning(text, Proof::Signature { signature, format: REASONING_FORMAT }),
            (None, Some(data @ 1..)) => prompt.reasoning(None, Proof::Encrypted { data, id: None, format: REASONING_FORMAT }),
            _ => prompt.reasoning(text, Proof::None),
        }
    }
}

impl<'a> MediaSource<'a> {
    fn read(scanner: &mut Scanner<'a>) -> Option<Self> {
        let mut source = Self::default();
        scanner.object(|scanner, name| match name {
            b"type" => scanner.word(&mut source.kind),
            b"media_type" => scanner.string(&mut source.media_type),
            b"data" => scanner.string(&mut source.data),
            b"url" => scanner.string(&mut source.url),
            b"file_id" => scanner.string(&mut source.file_id),
            b"content" => scanner.any(&mut source.content),
            _ => scanner.skip(),
        })?;
        Some(source)
    }

    fn count(&self, block: &Block<'_>, prompt: &mut PromptCounter) -> Option<()> {
        let url: [&[u8]; 4] = match self.kind.string()? {
            b"base64" => [b"data:", self.media_type.string()?, b";base64,", self.data.string()?],
            b"url" => [self.url.string()?, b"", b"", b""],
            b"file" if self.file_id.is_given() => {
                prompt.lose();
                return Some(());
            }
            _ => return None,
        };
        let (modality, start): (_, [&[u8]; 3]) = if block.is(b"image") {
            (Modality::Image, [b"{\"url\":\"", b"", b""])
        } else {
            (Modality::File, [b"{\"filename\":\"", block.title.string().unwrap_or(b"document.pdf"), b"\",\"file_data\":\""])
        };
        prompt.media_part(modality, &[&start[..], &url, &[b"\"}"]].concat());
        Some(())
    }
}

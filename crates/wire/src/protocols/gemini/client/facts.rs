//! Reads the routing facts from the client's own bytes, in the pass that checks them as JSON.
//!
//! This follows what [`super::content`] and [`super::tools`] write. It leaves to them: text files in base64, reasoning signed by another vendor,
//! and tools that `allowedFunctionNames` filters. One size differs from the translation: a schema in Google's own form (`parameters`) counts as it
//! is written, because converting it would cost more than reading the rest of the request.

use std::ops::Range;

use bytes::Bytes;
use smallvec::SmallVec;
use tidegate_json::{
    JsonStr,
    scan::{Checked, Kind},
};

use super::{History, media, object::camel, request, signature, tools};
use crate::{
    model::{
        api::InPath,
        call::{
            Author, FunctionSize, HASHED_HEAD, HASHED_TAIL, Modality, PromptCounter, Proof, QUOTES, ReadLimits, Scanned, Scanner, Slot,
            Untranslatable, digits, escaped_len, require,
        },
        facts::OWN_CALL_ID,
        limits::{MAX_SCANNED, MAX_SCHEMA_VALUES},
    },
    protocols::gemini::provider::{FOREIGN_CALL, REASONING_FORMAT},
};

/// Scans a request body; `None` if it must be translated to know its facts or its error.
pub(crate) fn scan(body: &Bytes, path: &InPath, limits: &ReadLimits) -> Option<(Scanned, History)> {
    let mut reader = Reader::default();
    let [mut tool_list, mut tool_config] = [Slot::default(); 2];
    let source = Scanner::request(body, limits, |scanner, name| match &*camel(std::str::from_utf8(name).ok()?.into()) {
        "contents" => reader.contents(scanner),
        "systemInstruction" => reader.instructions(scanner),
        "tools" => scanner.record(&mut tool_list, |scanner| list(scanner, |scanner| reader.tool(scanner))),
        "toolConfig" => scanner.any(&mut tool_config),
        _ => scanner.skip(),
    })?;
    if let Some(config) = tool_config.json() {
        let choice = tools::read_config(Checked::alone(std::str::from_utf8(config).ok()?), &mut Untranslatable::default()).ok()?;
        require(choice.offers_all())?;
    }
    let other_tools = format!("[{}]", reader.other_tools.join(","));
    let fields = source.given_with(|name| match &*camel(name.into()) {
        "contents" => Some("{}"),
        "systemInstruction" => Some("{}"),
        "tools" => Some(&other_tools),
        _ => None,
    });
    let (settings, _) = request::write(fields, path, Scanned::buffer(), limits).ok()?;
    Some((Scanned::new(source, settings, &reader.prompt, tool_list, limits)?, reader.history))
}

#[derive(Default)]
struct Reader<'a> {
    prompt: PromptCounter,
    history: History,
    /// The tools that Google runs itself. They are few and short, and are translated with the settings.
    other_tools: Vec<String>,
    /// The parts of the current content. Its role may follow them, so they are counted afterwards.
    parts: Vec<Part<'a>>,
    /// The parts inside function responses.
    nested: Vec<Part<'a>>,
    turn: Turn<'a>,
    /// The calls that have no response yet, of the latest turn that had any.
    open_calls: Vec<OpenCall<'a>>,
}

/// The model's contents since the user last spoke. They are one message.
#[derive(Default)]
struct Turn<'a> {
    has_begun: bool,
    has_calls: bool,
    text: Vec<&'a [u8]>,
    /// Bytes of reasoning for which a signature may still follow.
    thinking: usize,
}

struct OpenCall<'a> {
    id: Option<&'a [u8]>,
    /// The length of `id`, or of the ID that the translation makes up.
    id_len: usize,
    name: &'a [u8],
}

#[derive(Default)]
struct Part<'a> {
    text: Slot<'a>,
    thought: Slot<'a>,
    signature: Slot<'a>,
    data: Data<'a>,
}

#[derive(Default)]
enum Data<'a> {
    #[default]
    Nothing,
    Call {
        id: Slot<'a>,
        name: Slot<'a>,
        args: Slot<'a>,
    },
    Response(Response<'a>),
    Inline(Media<'a>),
    File(Media<'a>),
}

#[derive(Default)]
struct Response<'a> {
    id: Slot<'a>,
    name: Slot<'a>,
    json: Slot<'a>,
    /// The string `output`, if `json` has nothing else.
    text: Option<&'a [u8]>,
    /// Where its parts are in [`Reader::nested`].
    parts: Option<Range<usize>>,
}

#[derive(Default)]
struct Media<'a> {
    media_type: Slot<'a>,
    /// The data or the address.
    source: Slot<'a>,
    name: Slot<'a>,
}

/// Where a part is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Content,
    Nested,
}

impl<'a> Reader<'a> {
    fn instructions(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let [mut role, mut parts] = [Slot::default(); 2];
        self.parts.clear();
        scanner.object(|scanner, name| match name {
            b"role" => scanner.any(&mut role),
            b"parts" => scanner.record(&mut parts, |scanner| list(scanner, |scanner| self.read_part(scanner, Level::Content))),
            _ => None,
        })?;
        require(self.parts.iter().all(|part| matches!(part.data, Data::Nothing)))?;
        let texts: SmallVec<&[u8], 2> = self.parts.iter().filter_map(|part| part.text.string()).collect();
        if !texts.is_empty() {
            self.prompt.begin(Author::Instructions);
        }
        match texts.as_slice() {
            [] => {}
            [text] => self.prompt.string(&[text]),
            texts => {
                texts.iter().for_each(|text| self.prompt.text_part(&[text]));
                self.prompt.end_parts();
            }
        }
        Some(())
    }

    fn contents(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut count = 0;
        list(scanner, |scanner| {
            count += 1;
            self.content(scanner, count - 1)
        })?;
        self.end_turn();
        require(count > 0)
    }

    fn content(&mut self, scanner: &mut Scanner<'a>, index: usize) -> Option<()> {
        let [mut role, mut parts, mut other] = [Slot::default(); 3];
        self.parts.clear();
        self.nested.clear();
        scanner.object(|scanner, name| match name {
            b"role" => scanner.word(&mut role),
            b"parts" => scanner.record(&mut parts, |scanner| list(scanner, |scanner| self.read_part(scanner, Level::Content))),
            _ => self.unknown(scanner, name, &mut other),
        })?;
        let parts = std::mem::take(&mut self.parts);
        match role.string() {
            Some(b"model") => self.model(&parts, index)?,
            None | Some(b"user" | b"function" | b"") => self.user(&parts)?,
            Some(_) => return None,
        }
        self.parts = parts;
        Some(())
    }

    /// Consumes a field that other APIs do not get. A name with an underscore may be a known one in an unusual spelling.
    fn unknown(&mut self, scanner: &mut Scanner<'a>, name: &[u8], slot: &mut Slot<'a>) -> Option<()> {
        require(!name.contains(&b'_'))?;
        scanner.any(slot)?;
        if slot.is_given() {
            self.prompt.lose();
        }
        Some(())
    }

    fn read_part(&mut self, scanner: &mut Scanner<'a>, level: Level) -> Option<()> {
        let mut part = Part::default();
        let [mut data, mut metadata, mut other] = [Slot::default(); 3];
        scanner.object(|scanner, name| match name {
            b"text" => scanner.string(&mut part.text),
            b"thought" => scanner.any(&mut part.thought),
            b"thoughtSignature" | b"thought_signature" => scanner.string(&mut part.signature),
            b"partMetadata" | b"part_metadata" => scanner.any(&mut metadata),
            // Some SDKs write every field of a part, most of them null.
            _ if scanner.kind()? == Kind::Null => scanner.skip(),
            b"functionCall" | b"function_call" => scanner.record(&mut data, |scanner| self.read_call(scanner).map(|call| part.data = call)),
            b"functionResponse" | b"function_response" if level == Level::Content => {
                scanner.record(&mut data, |scanner| self.read_response(scanner).map(|response| part.data = Data::Response(response)))
            }
            b"functionResponse" => None,
            b"inlineData" | b"inline_data" => {
                scanner.record(&mut data, |scanner| Media::read(scanner, [b"data"; 2]).map(|media| part.data = Data::Inline(media)))
            }
            b"fileData" | b"file_data" => scanner
                .record(&mut data, |scanner| Media::read(scanner, [b"fileUri", b"file_uri"]).map(|media| part.data = Data::File(media))),
            _ => self.unknown(scanner, name, &mut other),
        })?;
        require(!part.signature.string().is_some_and(|signature| signature.starts_with(signature::ENCODED_MARK.as_bytes())))?;
        require(self.parts.len() + self.nested.len() < MAX_SCANNED)?;
        match level {
            Level::Content => self.parts.push(part),
            Level::Nested => self.nested.push(part),
        }
        Some(())
    }

    fn read_call(&mut self, scanner: &mut Scanner<'a>) -> Option<Data<'a>> {
        let [mut id, mut name, mut args, mut other] = [Slot::default(); 4];
        scanner.object(|scanner, field| match field {
            b"id" => scanner.word(&mut id),
            b"name" => scanner.word(&mut name),
            b"args" => scanner.opaque_object(&mut args),
            _ if scanner.kind()? == Kind::Null => scanner.skip(),
            _ => self.unknown(scanner, field, &mut other),
        })?;
        Some(Data::Call { id, name, args })
    }

    fn read_response(&mut self, scanner: &mut Scanner<'a>) -> Option<Response<'a>> {
        let mut response = Response::default();
        let [mut parts, mut other] = [Slot::default(); 2];
        let first_nested = self.nested.len();
        scanner.object(|scanner, name| match name {
            b"id" => scanner.word(&mut response.id),
            b"name" => scanner.word(&mut response.name),
            b"response" => scanner.record(&mut response.json, |scanner| read_output(scanner, &mut response.text)),
            b"parts" => scanner.record(&mut parts, |scanner| list(scanner, |scanner| self.read_part(scanner, Level::Nested))),
            _ if scanner.kind()? == Kind::Null => scanner.skip(),
            _ => self.unknown(scanner, name, &mut other),
        })?;
        response.parts = parts.is_given().then_some(first_nested..self.nested.len());
        Some(response)
    }

    fn user(&mut self, parts: &[Part<'a>]) -> Option<()> {
        self.end_turn();
        let mut responses = 0;
        for part in parts {
            if let Data::Response(response) = &part.data {
                self.response(response)?;
                responses += 1;
            }
        }
        if responses > 0 && responses == parts.len() {
            return Some(());
        }
        self.prompt.begin(Author::User);
        if let [Part { text, data: Data::Nothing, .. }] = parts
            && let Some(text) = text.string()
        {
            self.prompt.string(&[text]);
            return Some(());
        }
        for part in parts {
            match &part.data {
                Data::Nothing => part.text.string().into_iter().for_each(|text| self.prompt.text_part(&[text])),
                Data::Inline(media) => media.count_inline(&mut self.prompt)?,
                Data::File(media) => media.count_file(&mut self.prompt)?,
                Data::Call { .. } => return None,
                Data::Response(_) => {}
            }
        }
        self.prompt.end_parts();
        Some(())
    }

    fn response(&mut self, response: &Response<'_>) -> Option<()> {
        let id = response.id.string();
        let name = response.name.string();
        // Such an ID may be one that the translation makes up.
        let may_be_made_up = id.is_some_and(|id| id.starts_with(OWN_CALL_ID.as_bytes()));
        require(!may_be_made_up || self.open_calls.iter().all(|call| call.id.is_some()))?;
        let by_id = id.and_then(|id| self.open_calls.iter().position(|call| call.id == Some(id)));
        let call = self.open_calls.remove(by_id.or_else(|| self.open_calls.iter().position(|call| Some(call.name) == name))?);
        self.prompt.begin(Author::Tool(call.id_len));
        match (response.text, &response.parts) {
            (None, _) => self.prompt.embedded(response.json.json().unwrap_or(b"{}")),
            (Some(text), None) => self.prompt.string(&[text]),
            (Some(text), Some(_)) => self.prompt.text_part(&[text]),
        }
        for part in &self.nested[response.parts.clone().unwrap_or_default()] {
            match &part.data {
                Data::Inline(media) => media.count_inline(&mut self.prompt)?,
                Data::File(media) => media.count_file(&mut self.prompt)?,
                Data::Nothing | Data::Call { .. } | Data::Response(_) => self.prompt.lose(),
            }
        }
        Some(())
    }

    fn model(&mut self, parts: &[Part<'a>], index: usize) -> Option<()> {
        if !std::mem::replace(&mut self.turn.has_begun, true) {
            self.prompt.begin(Author::Assistant);
        }
        if let Some(first) = parts.iter().find(|part| matches!(part.data, Data::Call { .. })) {
            self.history.has_call = true;
            self.history.has_unsigned_call |= !first.signature.is_given();
        }
        for (number, part) in parts.iter().enumerate() {
            match part.text.string() {
                None | Some(b"") => {}
                Some(text) if part.thought.is_true() => self.turn.thinking += text.len(),
                Some(text) => self.turn.text.push(text),
            }
            let mut call_id = None;
            match part.data {
                Data::Nothing => {}
                Data::Call { id, name, args } => {
                    let id = id.string().filter(|id| !id.is_empty());
                    let id_len = id.map_or_else(|| OWN_CALL_ID.len() + digits(index) + "_".len() + digits(number), <[u8]>::len);
                    self.call(OpenCall { id, id_len, name: name.string()? }, args)?;
                    call_id = Some(id_len);
                }
                Data::Response(_) => return None,
                Data::Inline(_) | Data::File(_) => self.prompt.lose(),
            }
            if let Some(data) = part.signature.string().filter(|data| !data.is_empty() && *data != FOREIGN_CALL.as_bytes()) {
                let text = Some(std::mem::take(&mut self.turn.thinking)).filter(|bytes| *bytes > 0);
                self.prompt.reasoning(text, Proof::Encrypted { data: data.len(), id: call_id, format: REASONING_FORMAT });
            }
        }
        Some(())
    }

    fn call(&mut self, call: OpenCall<'a>, args: Slot<'_>) -> Option<()> {
        if !std::mem::replace(&mut self.turn.has_calls, true) {
            self.open_calls.clear();
        }
        self.prompt.call(call.id_len, call.name.len(), escaped_len(args.json().unwrap_or(b"{}")) + QUOTES);
        self.open_calls.push(call);
        require(self.open_calls.len() <= MOST_CALLS)
    }

    fn end_turn(&mut self) {
        if !std::mem::take(&mut self.turn.has_begun) {
            return;
        }
        if self.turn.thinking > 0 {
            self.prompt.reasoning(Some(std::mem::take(&mut self.turn.thinking)), Proof::None);
        }
        if std::mem::take(&mut self.turn.has_calls) && self.turn.text.is_empty() {
            self.prompt.null();
        } else {
            self.prompt.string(&self.turn.text);
        }
        self.turn.text.clear();
    }

    fn tool(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let mut functions = Slot::default();
        let mut others = Vec::new();
        scanner.object(|scanner, name| {
            let name = std::str::from_utf8(name).ok()?;
            if camel(name.into()) == "functionDeclarations" {
                return scanner.record(&mut functions, |scanner| list(scanner, |scanner| self.function(scanner)));
            }
            let mut value = Slot::default();
            scanner.any(&mut value)?;
            require(others.len() + self.other_tools.len() < MAX_SCANNED)?;
            if let Some(value) = value.json() {
                others.push(format!("\"{name}\":{}", std::str::from_utf8(value).ok()?));
            }
            Some(())
        })?;
        if !others.is_empty() {
            self.other_tools.push(format!("{{{}}}", others.join(",")));
        }
        Some(())
    }

    fn function(&mut self, scanner: &mut Scanner<'a>) -> Option<()> {
        let [mut name, mut description, mut schema, mut behavior, mut other] = [Slot::default(); 5];
        scanner.object(|scanner, field| match field {
            b"name" => scanner.string(&mut name),
            b"description" => scanner.string(&mut description),
            _ if scanner.kind()? == Kind::Null => scanner.skip(),
            // A longer schema may have too many values to be converted.
            b"parameters" => scanner.opaque_object(&mut schema).and_then(|()| require(schema.json()?.len() <= MAX_SCHEMA_VALUES)),
            b"parametersJsonSchema" | b"parameters_json_schema" => scanner.any(&mut schema),
            b"behavior" => scanner.any(&mut behavior),
            _ => self.unknown(scanner, field, &mut other),
        })?;
        if behavior.json().is_some_and(|behavior| behavior != b"\"BLOCKING\"") {
            self.prompt.lose();
        }
        let [description, parameters] = [description, schema].map(|slot| slot.json().map(<[u8]>::len));
        self.prompt.function(FunctionSize { name: name.json()?.len(), description, parameters, ..FunctionSize::default() });
        Some(())
    }
}

/// Consumes a list. A single object counts as a list of one.
fn list<'a>(scanner: &mut Scanner<'a>, mut element: impl FnMut(&mut Scanner<'a>) -> Option<()>) -> Option<()> {
    if scanner.kind()? == Kind::Object { element(scanner) } else { scanner.array(element) }
}

/// Consumes the object that a function returned. `text` is set if its only field is the string `output`.
fn read_output<'a>(scanner: &mut Scanner<'a>, text: &mut Option<&'a [u8]>) -> Option<()> {
    let mut names = SmallVec::<&[u8], 4>::new();
    let mut last = None;
    scanner.object(|scanner, name| {
        let mut value = Slot::default();
        scanner.any(&mut value)?;
        if value.is_given() {
            names.push(name);
            last = value.string();
        }
        Some(())
    })?;
    if let [b"output"] = names.as_slice() {
        *text = last;
        return Some(());
    }
    let mut names = names.iter().map(|name| Some(camel(std::str::from_utf8(name).ok()?.into()))).collect::<Option<SmallVec<_, 4>>>()?;
    names.sort_unstable();
    require(*names != ["output"] && names.array_windows().all(|[one, next]| one != next))
}

impl<'a> Media<'a> {
    /// `source` has the spellings of the field with the data or the address.
    fn read(scanner: &mut Scanner<'a>, source: [&[u8]; 2]) -> Option<Self> {
        let mut media = Self::default();
        scanner.object(|scanner, name| match name {
            b"mimeType" | b"mime_type" => scanner.word(&mut media.media_type),
            b"displayName" | b"display_name" => scanner.string(&mut media.name),
            _ if source.contains(&name) => scanner.string(&mut media.source),
            _ => None,
        })?;
        Some(media)
    }

    fn count_inline(&self, prompt: &mut PromptCounter) -> Option<()> {
        let media_type = self.media_type.text()?;
        let data = self.source.string()?;
        // The chat form has the standard base64 alphabet. Only both ends of a content are hashed, so the middle is left as it is.
        let (head, rest) = data.split_at(data.len().min(HASHED_HEAD));
        let (middle, tail) = rest.split_at(rest.len().saturating_sub(HASHED_TAIL));
        let [head, tail] = [head, tail].map(|end| end.iter().copied().map(media::standard_digit).collect::<Vec<u8>>());
        match media_type.split_once('/').unwrap_or((media_type, "")) {
            ("text", _) => return None,
            ("audio", subtype) => {
                let format = media::audio_format(subtype).as_bytes();
                prompt.media_part(Modality::Audio, &[b"{\"data\":\"", &head, middle, &tail, b"\",\"format\":\"", format, b"\"}"]);
            }
            (kind, _) => self.count_url(kind, &[b"data:", media_type.as_bytes(), b";base64,", &head, middle, &tail], prompt),
        }
        Some(())
    }

    fn count_file(&self, prompt: &mut PromptCounter) -> Option<()> {
        let address = JsonStr::of(std::str::from_utf8(self.source.json()?).ok()?)?;
        match media::kind_of_file(&address.decode(), self.media_type.text()) {
            Ok(kind) => self.count_url(kind, &[address.inner().as_bytes()], prompt),
            Err(_) => prompt.lose(),
        }
        Some(())
    }

    fn count_url(&self, kind: &str, url: &[&[u8]], prompt: &mut PromptCounter) {
        let (modality, start): (_, &[&[u8]]) = match kind {
            "image" => (Modality::Image, &[b"{\"url\":\""]),
            "video" => (Modality::Video, &[b"{\"url\":\""]),
            _ => (Modality::File, &[b"{\"filename\":\"", self.name.string().unwrap_or(b"document.pdf"), b"\",\"file_data\":\""]),
        };
        prompt.media_part(modality, &[start, url, &[b"\"}"]].concat());
    }
}

/// Most calls of one turn that are matched with their responses here, by a linear search for each.
const MOST_CALLS: usize = 64;

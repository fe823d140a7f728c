//! Reads an embeddings request.

use std::num::NonZeroUsize;

use bytes::Bytes;
use tidegate_json::scan::{Cursor, Kind, ScanError, Span};

use crate::model::{
    api::Api,
    call::{InputSize, JsonField, ReadLimits, RequestFacts, Source},
    error::RequestError,
};

pub(super) const INPUT: &str = "input";
pub(super) const DIMENSIONS: &str = "dimensions";
pub(super) const ENCODING_FORMAT: &str = "encoding_format";
pub(super) const INPUT_TYPE: &str = "input_type";

/// Fields that chat completions do not have.
const OWN: [&str; 4] = [INPUT, DIMENSIONS, ENCODING_FORMAT, INPUT_TYPE];

/// A request to embed texts.
#[derive(Debug, Clone)]
pub struct EmbeddingsCall {
    pub(crate) facts: RequestFacts,
    pub(super) options: Options,
    pub(super) input: Input,
    /// For a batch: the index of its first text in the client's list.
    pub(super) batch_start: Option<usize>,
}

impl EmbeddingsCall {
    /// See [`Call::batches`](crate::Call::batches).
    pub(crate) fn batches(&self, size: NonZeroUsize) -> Option<Vec<Self>> {
        if self.input.count() <= size.get() {
            return None;
        }
        let inputs: Vec<Input> = match &self.input {
            Input::Texts(texts) => texts.chunks(size.get()).map(|texts| Input::Texts(texts.to_vec())).collect(),
            Input::Tokens(lists) => lists.chunks(size.get()).map(|lists| Input::Tokens(lists.to_vec())).collect(),
        };
        let batch = |(number, input): (usize, Input)| Self {
            facts: self.facts.clone(),
            options: self.options.clone(),
            input,
            batch_start: Some(self.batch_start.unwrap_or(0) + number * size.get()),
        };
        Some(inputs.into_iter().enumerate().map(batch).collect())
    }

    /// The number of vectors that it asks for.
    pub fn count(&self) -> usize {
        self.input.count()
    }

    /// The list of its texts or tokens, as JSON.
    pub(super) fn list(&self) -> String {
        let body = self.facts.outlined();
        let entries: Vec<&str> = match &self.input {
            Input::Texts(texts) => texts.iter().map(|text| text.text(body)).collect(),
            Input::Tokens(lists) => lists.iter().map(|(list, _)| list.text(body)).collect(),
        };
        format!("[{}]", entries.join(","))
    }
}

/// Reads a request body.
pub(crate) fn read(body: Bytes, limits: &ReadLimits) -> Result<EmbeddingsCall, RequestError> {
    let source = Source::read(body, limits)?;
    let options = Options::of(&source.body, &source.fields)?;
    let input = Input::read(&source.body, options.input)?;
    if input.count() > limits.max_messages {
        return Err(RequestError::invalid(INPUT, format!("more than {} texts", limits.max_messages)));
    }
    let facts = RequestFacts::without_conversation(source, Api::Embeddings, &OWN, input.size(), limits)?;
    Ok(EmbeddingsCall { facts, options, input, batch_start: None })
}

/// The fields that only this API has.
#[derive(Debug, Clone)]
pub(super) struct Options {
    input: Span,
    /// Numbers in each vector.
    pub(super) dimensions: Option<u32>,
    pub(super) format: Format,
    /// What the texts are for, as a JSON string.
    pub(super) input_type: Option<Box<str>>,
}

/// How a client wants its vectors written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Format {
    /// A list of numbers.
    #[default]
    Numbers,
    /// Little-endian 32-bit floats in base64.
    Base64,
}

impl Options {
    fn of(body: &[u8], fields: &[JsonField]) -> Result<Self, RequestError> {
        let mut input = None;
        let mut dimensions = None;
        let mut format = Format::default();
        let mut input_type = None;
        for field in fields.iter().filter(|field| field.kind != Kind::Null && field.field.is_none()) {
            let value = field.value.text(body);
            match &*field.key.decode(body) {
                INPUT => input = Some(field.value),
                DIMENSIONS => {
                    let whole = value.parse::<u32>().ok().filter(|dimensions| *dimensions > 0);
                    dimensions =
                        Some(whole.ok_or_else(|| RequestError::invalid(DIMENSIONS, "`dimensions` must be a whole number of at least 1"))?);
                }
                ENCODING_FORMAT => {
                    format = match value {
                        "\"float\"" => Format::Numbers,
                        "\"base64\"" => Format::Base64,
                        _ => return Err(RequestError::invalid(ENCODING_FORMAT, "`encoding_format` must be `float` or `base64`")),
                    }
                }
                INPUT_TYPE if field.kind == Kind::String => input_type = Some(value.into()),
                INPUT_TYPE => return Err(RequestError::invalid(INPUT_TYPE, "`input_type` must be a string, such as `search_query`")),
                _ => {}
            }
        }
        let input = input.ok_or_else(|| RequestError::invalid(INPUT, "`input` is required: a text, a list of texts, or tokens"))?;
        Ok(Self { input, dimensions, format, input_type })
    }
}

/// What is to become vectors: one vector for each entry.
#[derive(Debug, Clone)]
pub(super) enum Input {
    /// The texts, with their quotes.
    Texts(Vec<Span>),
    /// InputSize that the client has already turned into tokens of the model: each list, and the number of tokens in it.
    Tokens(Vec<(Span, u32)>),
}

impl Input {
    /// Reads the value at `span` of a body that is known to be well-formed.
    fn read(body: &[u8], span: Span) -> Result<Self, RequestError> {
        let mut cursor = Cursor::resume(body, span.start);
        let read = match cursor.kind() {
            Ok(Kind::String) => return Ok(Self::Texts(vec![span])),
            Ok(Kind::Array) => Self::read_list(&mut cursor),
            _ => Ok(None),
        };
        match read {
            Ok(Some(input)) if input.count() > 0 => Ok(input),
            Ok(Some(_)) => Err(RequestError::invalid(INPUT, "`input` must not be empty")),
            _ => Err(RequestError::invalid(INPUT, "`input` must be a text, a list of texts, or tokens: one list of them or several")),
        }
    }

    /// `None` if the list holds anything else.
    fn read_list(cursor: &mut Cursor<'_>) -> Result<Option<Self>, ScanError> {
        let mut texts = Vec::new();
        let mut lists = Vec::new();
        let mut bare = 0;
        let whole_start = cursor.position();
        let mut array = cursor.enter_array()?;
        while cursor.next_element(&mut array)? {
            match cursor.kind()? {
                Kind::String => texts.push(cursor.string()?.outer()),
                Kind::Number if is_token(cursor)? => bare += 1,
                Kind::Array => {
                    let mut tokens = 0;
                    let start = cursor.position();
                    let mut list = cursor.enter_array()?;
                    while cursor.next_element(&mut list)? {
                        if cursor.kind()? != Kind::Number || !is_token(cursor)? {
                            return Ok(None);
                        }
                        tokens += 1;
                    }
                    lists.push((Span { start, end: cursor.position() }, tokens));
                }
                _ => return Ok(None),
            }
        }
        Ok(match (texts.is_empty(), lists.is_empty(), bare) {
            (_, true, 0) => Some(Self::Texts(texts)),
            (true, false, 0) => Some(Self::Tokens(lists)),
            (true, true, tokens) => Some(Self::Tokens(vec![(Span { start: whole_start, end: cursor.position() }, tokens)])),
            _ => None,
        })
    }

    pub(super) fn count(&self) -> usize {
        match self {
            Self::Texts(texts) => texts.len(),
            Self::Tokens(lists) => lists.len(),
        }
    }

    fn size(&self) -> InputSize {
        let mut all = InputSize::default();
        match self {
            Self::Texts(texts) => texts.iter().for_each(|text| all.add(InputSize::tokens_of(text.len()))),
            Self::Tokens(lists) => lists.iter().for_each(|(_, tokens)| all.add(*tokens)),
        }
        all
    }
}

/// Consumes a number. Returns whether it can be the number of a token.
fn is_token(cursor: &mut Cursor<'_>) -> Result<bool, ScanError> {
    let number = cursor.skip()?;
    Ok(number.of(cursor.bytes()).iter().all(u8::is_ascii_digit))
}

//! Reads and writes `multipart/form-data` (RFC 7578) without copying a file. The libraries for it are asynchronous, and copy.

use bytes::Bytes;
use memchr::memmem;
use serde_json::{Map, Value};
use smallvec::SmallVec;

use crate::model::{
    error::{ErrorType, RequestError},
    limits::MAX_OPTIONS,
};

/// An uploaded file. Its name may be personal data, so only the extension is kept.
#[derive(Debug, Clone)]
pub(super) struct File {
    pub(super) field: &'static str,
    extension: String,
    pub(super) content_type: String,
    pub(super) data: Bytes,
}

/// The parts of a form. A text field that is repeated, or whose name ends in `[]`, is a list.
#[derive(Default)]
pub(super) struct Form {
    pub(super) fields: Map<String, Value>,
    pub(super) files: Vec<File>,
}

impl Form {
    /// Reads a body. The parts named in `file_fields` are files, and all others must be text.
    pub(super) fn read(content_type: &str, body: &Bytes, file_fields: &[&'static str]) -> Result<Self, RequestError> {
        let boundary = parameter(content_type, "boundary").filter(|boundary| (1..=MAX_BOUNDARY).contains(&boundary.len()));
        let delimiter = format!("\r\n--{}", boundary.ok_or_else(|| malformed("its `Content-Type` has no valid `boundary`"))?);
        let finder = memmem::Finder::new(&delimiter);
        let opening = &delimiter.as_bytes()[2..];
        let first = if body.starts_with(opening) { Some(opening.len()) } else { finder.find(body).map(|at| at + delimiter.len()) };
        let mut start = first.ok_or_else(|| malformed("the boundary of its `Content-Type` is not in it"))?;
        let mut form = Self::default();
        let mut text_bytes = 0;
        for _ in 0..=MAX_PARTS {
            if body[start..].starts_with(b"--") {
                return Ok(form);
            }
            let end = start + finder.find(&body[start..]).ok_or_else(|| malformed("it ends before its last boundary"))?;
            let head = memmem::find(&body[start..end.min(start + MAX_HEAD)], b"\r\n\r\n");
            let head = start + head.ok_or_else(|| malformed("the headers of a part are not terminated"))?;
            form.add(&String::from_utf8_lossy(&body[start..head]), body.slice(head + 4..end), file_fields, &mut text_bytes)?;
            start = end + delimiter.len();
        }
        Err(malformed(&format!("it has more than {MAX_PARTS} parts")))
    }

    fn add(&mut self, head: &str, data: Bytes, file_fields: &[&'static str], text_bytes: &mut usize) -> Result<(), RequestError> {
        let header = |wanted: &str| {
            let mut headers = head.lines().filter_map(|line| line.split_once(':'));
            headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map_or("", |(_, value)| value.trim())
        };
        let disposition = header("content-disposition");
        let name = parameter(disposition, "name").filter(|name| is_made_of(name, b"_-.[]"));
        let name = name.ok_or_else(|| malformed("a part has no `name` of letters, digits and `_-.[]`"))?;
        if let Some(field) = file_fields.iter().find(|field| **field == name) {
            if data.is_empty() {
                return Err(RequestError::invalid(name, format!("the file in `{name}` is empty")));
            }
            let extension = parameter(disposition, "filename").and_then(|name| name.rsplit_once('.'));
            let extension = extension.map(|(_, last)| last).filter(|last| last.len() <= MAX_EXTENSION && is_made_of(last, b""));
            let content_type = header("content-type").split(';').next().map(str::trim).filter(|kind| is_made_of(kind, b"/+-."));
            let content_type = content_type.unwrap_or("application/octet-stream").to_owned();
            self.files.push(File { field, extension: extension.map(|last| format!(".{last}")).unwrap_or_default(), content_type, data });
            return Ok(());
        }
        *text_bytes += data.len();
        let Some(text) = (*text_bytes <= MAX_TEXT).then(|| std::str::from_utf8(&data).ok()).flatten() else {
            let files = file_fields.join("`, `");
            let message = format!("`{name}` must be UTF-8 text, and all text fields at most {MAX_TEXT} bytes. Files belong in `{files}`");
            return Err(RequestError::invalid(name, message));
        };
        match self.fields.get_mut(name) {
            Some(Value::Array(list)) => list.push(text.into()),
            Some(first) => *first = Value::Array(vec![first.take(), text.into()]),
            None => _ = self.fields.insert(name.to_owned(), if name.ends_with("[]") { vec![text].into() } else { text.into() }),
        }
        Ok(())
    }
}

/// The value of a field as JSON would have it. SDKs write objects as `provider[order][]=a`, and other clients as JSON text.
pub(super) fn nested(fields: &Map<String, Value>, field: &str) -> Result<Option<Value>, RequestError> {
    let typed = |value: &Value| {
        value
            .as_str()
            .filter(|text| text.len() <= MAX_JSON)
            .and_then(|text| tidegate_json::tree(text.as_bytes(), MAX_JSON).ok())
            .unwrap_or_else(|| value.clone())
    };
    let parts = || fields.iter().filter(|(name, _)| base_name(name) == field);
    if parts().filter_map(|(_, value)| value.as_str()).map(str::len).sum::<usize>() > MAX_OPTIONS {
        return Err(RequestError::invalid(field, format!("the parts of `{field}` have more than {MAX_OPTIONS} bytes together")));
    }
    let mut root = Value::Null;
    for (name, value) in parts() {
        let invalid =
            || RequestError::invalid(field, format!("`{name}` is nested too deeply, or conflicts with another part of `{field}`"));
        let mut place = &mut root;
        for (depth, key) in name.split(['[', ']']).skip(1).filter(|key| !key.is_empty()).enumerate() {
            if depth >= MAX_NESTING || !(place.is_null() || place.is_object()) {
                return Err(invalid());
            }
            place = &mut place[key];
        }
        if !place.is_null() {
            return Err(invalid());
        }
        *place = typed(value);
    }
    Ok(Some(root).filter(|root| !root.is_null()))
}

/// A name without its brackets.
pub(super) fn base_name(name: &str) -> &str {
    name.split('[').next().unwrap_or(name)
}

/// A form as segments. The client must not be able to guess `boundary`, or a file could hold fields that nobody has checked.
pub(super) fn write(fields: &Map<String, Value>, files: &[File], boundary: &str) -> SmallVec<Bytes, 4> {
    let mut segments = SmallVec::new();
    let mut text = String::new();
    let head = |name: &str| format!("--{boundary}\r\nContent-Disposition: form-data; name=\"{name}\"");
    for (name, value) in fields {
        for value in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            text.extend([&head(name), "\r\n\r\n", value.as_str().unwrap_or_default(), "\r\n"]);
        }
    }
    for File { field, extension, content_type, data } in files {
        text.extend([&head(field), "; filename=\"upload", extension, "\"\r\nContent-Type: ", content_type, "\r\n\r\n"]);
        segments.extend([std::mem::replace(&mut text, "\r\n".to_owned()).into(), data.clone()]);
    }
    segments.push(format!("{text}--{boundary}--\r\n").into());
    segments
}

/// A parameter of a header's value, without its quotes.
fn parameter<'a>(header: &'a str, wanted: &str) -> Option<&'a str> {
    let mut is_quoted = false;
    let is_separator = |c: char| {
        is_quoted ^= c == '"';
        c == ';' && !is_quoted
    };
    let mut parameters = header.split(is_separator).filter_map(|parameter| parameter.split_once('='));
    parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted)).map(|(_, value)| value.trim().trim_matches('"'))
}

fn is_made_of(text: &str, marks: &[u8]) -> bool {
    (1..=MAX_NAME).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || marks.contains(&byte))
}

fn malformed(why: &str) -> RequestError {
    RequestError::of(ErrorType::InvalidRequest, format!("the request body is not a valid multipart form: {why}"))
}

const MAX_PARTS: usize = 256;
/// Bytes of all text fields. Samples of known speakers are data URLs.
const MAX_TEXT: usize = 8 << 20;
/// Bytes of the headers of one part.
const MAX_HEAD: usize = 8 << 10;
/// RFC 2046 allows 70; some clients use more.
const MAX_BOUNDARY: usize = 200;
const MAX_NAME: usize = 128;
const MAX_EXTENSION: usize = 8;
/// Longer text is not read as JSON.
const MAX_JSON: usize = 16 << 10;
const MAX_NESTING: usize = 4;

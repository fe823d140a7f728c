//! Reads a multipart form, strictly as RFC 7578 writes it.

use bytes::Bytes;
use memchr::memmem;
use serde_json::{Value, json};

use crate::recorded::RecordedRequest;

/// An uploaded file.
pub(super) struct File {
    pub(super) name: String,
    pub(super) data: Bytes,
}

/// The text fields, of which the last of a name counts, and the files.
pub(super) fn read(arrived: &RecordedRequest) -> Option<(Value, Vec<File>)> {
    let mut types = arrived.headers.get_all("content-type").iter();
    let boundary = types.next().filter(|_| types.next().is_none())?.to_str().ok()?.strip_prefix("multipart/form-data; boundary=")?;
    let delimiter = format!("--{boundary}");
    let body = &arrived.body;
    let marks: Vec<usize> = memmem::find_iter(body, &delimiter).collect();
    body[marks.last()? + delimiter.len()..].strip_prefix(b"--")?;
    let mut fields = json!({});
    let mut files = Vec::new();
    for (start, end) in marks.iter().zip(&marks[1..]) {
        let part = body[start + delimiter.len()..*end].strip_prefix(b"\r\n")?.strip_suffix(b"\r\n")?;
        let blank = memmem::find(part, b"\r\n\r\n")?;
        let head = std::str::from_utf8(&part[..blank]).ok()?;
        let data = &part[blank + 4..];
        let quoted = |name: &str| Some(head.split_once(&format!("; {name}=\""))?.1.split_once('"')?.0.to_owned());
        match quoted("filename") {
            Some(name) => files.push(File { name, data: body.slice_ref(data) }),
            None => fields[quoted("name")?] = std::str::from_utf8(data).ok()?.into(),
        }
    }
    Some((fields, files))
}

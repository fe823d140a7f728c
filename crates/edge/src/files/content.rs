//! The content of a file, in parts, so that it is never whole in memory.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt};
use serde::{Deserialize, Serialize};

use super::{Files, Result, Space, StoreError};

/// Where some content is.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Content {
    /// Ends with a slash.
    pub(crate) folder: String,
    parts: u32,
    pub(crate) bytes: u64,
}

pub(crate) struct Writer<'a> {
    files: &'a Files,
    content: Content,
    part: BytesMut,
}

/// A line that is not blank.
pub(crate) struct Line {
    /// From 1, with blank lines.
    pub(crate) number: u64,
    /// `None` if it is too long.
    pub(crate) text: Option<Bytes>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(files: &'a Files, folder: String) -> Self {
        Self { files, content: Content { folder, parts: 0, bytes: 0 }, part: BytesMut::new() }
    }

    pub(crate) async fn write(&mut self, mut bytes: &[u8]) -> Result<()> {
        self.content.bytes += bytes.len() as u64;
        while !bytes.is_empty() {
            let (fitting, rest) = bytes.split_at(bytes.len().min(PART_BYTES - self.part.len()));
            self.part.extend_from_slice(fitting);
            bytes = rest;
            if self.part.len() == PART_BYTES {
                self.flush().await?;
            }
        }
        Ok(())
    }

    /// Fails if the disk has no room for uploads.
    pub(crate) async fn write_upload(&mut self, bytes: &[u8]) -> Result<()> {
        if self.part.len() + bytes.len() >= PART_BYTES && self.files.space() < Space::Plenty {
            return Err(StoreError::Full);
        }
        self.write(bytes).await
    }

    pub(crate) async fn finish(mut self) -> Result<Content> {
        if !self.part.is_empty() {
            self.flush().await?;
        }
        Ok(self.content)
    }

    async fn flush(&mut self) -> Result<()> {
        self.files.put(&format!("{}{}", self.content.folder, self.content.parts), std::mem::take(&mut self.part).freeze()).await?;
        self.content.parts += 1;
        Ok(())
    }
}

impl Content {
    pub(crate) fn read(&self, files: &Arc<Files>) -> impl Stream<Item = Result<Bytes>> + Send + use<> {
        let files = Arc::clone(files);
        let folder = self.folder.clone();
        futures_util::stream::iter(0..self.parts).then(move |part| {
            let files = Arc::clone(&files);
            let name = format!("{folder}{part}");
            async move { files.get(&name).await?.ok_or(StoreError::Missing) }
        })
    }

    pub(crate) fn lines(&self, files: &Arc<Files>, longest: usize) -> impl Stream<Item = Result<Line>> + Send + use<> {
        lines(self.read(files), longest)
    }
}

/// The lines in `parts`, of which none takes more memory than `longest`.
pub(crate) fn lines<S: Stream<Item = Result<Bytes>> + Send>(parts: S, longest: usize) -> impl Stream<Item = Result<Line>> + Send {
    let reader = Lines { parts: Box::pin(parts.fuse()), rest: Bytes::new(), number: 0, longest };
    futures_util::stream::try_unfold(reader, |mut reader| async move { Ok(reader.next().await?.map(|line| (line, reader))) })
}

struct Lines<S> {
    parts: S,
    rest: Bytes,
    number: u64,
    longest: usize,
}

impl<S: Stream<Item = Result<Bytes>> + Unpin> Lines<S> {
    async fn next(&mut self) -> Result<Option<Line>> {
        let mut line = Some(Vec::new());
        loop {
            let end = memchr::memchr(b'\n', &self.rest);
            let piece = self.rest.split_to(end.map_or(self.rest.len(), |end| end + 1));
            // Copied, because a line that waits for a provider would keep its whole part in memory.
            line.take_if(|line| line.len() + piece.len() > self.longest);
            line.iter_mut().for_each(|line| line.extend_from_slice(&piece));
            if end.is_none()
                && let Some(part) = self.parts.next().await.transpose()?
            {
                self.rest = part;
                tokio::task::yield_now().await;
                continue;
            }
            self.number += 1;
            let text =
                line.replace(Vec::new()).map(Bytes::from).map(|line| line.slice_ref(line.strip_prefix(BOM).unwrap_or(&line).trim_ascii()));
            if text.as_ref().is_none_or(|text| !text.is_empty()) {
                return Ok(Some(Line { number: self.number, text }));
            }
            if end.is_none() {
                return Ok(None);
            }
        }
    }
}

pub(crate) const PART_BYTES: usize = 1 << 20;
/// Editors on Windows begin a file with it.
const BOM: &[u8] = b"\xef\xbb\xbf";

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;

    use super::*;

    #[tokio::test]
    async fn lines_keep_their_numbers_across_parts_blank_lines_and_long_ones() {
        let directory = tempfile::tempdir().unwrap();
        let files = crate::files::tests::files(&directory);
        let mut writer = Writer::new(&files, "a/".to_owned());
        let text = format!("\u{feff}one\r\n\n{}\n \n{}\nlast", "x".repeat(PART_BYTES), "y".repeat(2 * PART_BYTES));
        writer.write(text.as_bytes()).await.unwrap();
        let lines = writer.finish().await.unwrap().lines(&files, PART_BYTES + 1);
        let lines: Vec<_> = lines.map_ok(|line| (line.number, line.text.map(|text| text.len()))).try_collect().await.unwrap();
        assert_eq!(lines, [(1, Some(3)), (3, Some(PART_BYTES)), (5, None), (6, Some(4))]);
    }
}

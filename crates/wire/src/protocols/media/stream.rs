//! Relays a streamed response: audio as it comes, or events.
//!
//! The provider may respond in another form than the client wants. Events of speech are decoded to audio, audio is wrapped in events, and a
//! whole JSON response becomes the last event of a stream.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::{Bytes, BytesMut};
use tidegate_json::{Json, on_one_line};
use tidegate_ledger::Metered;

use super::{
    MediaCall,
    response::{Document, malformed, write_closing},
};
use crate::model::{
    api::Task,
    dialect::Dialect,
    event,
    facts::{Closing, Facts, FinishReason, Stamp},
    failure::{Failure, FailureKind},
    media::Media,
    usage::RawUsage,
};

/// The state of one stream.
#[derive(Debug)]
pub(crate) struct MediaStream {
    kind: Media,
    dialect: Dialect,
    source: Source,
    /// The content type, if the client gets audio itself.
    pub(crate) audio_type: Option<String>,
    /// The line or the whole response that is not complete yet. Images are too large for the parser of chat events.
    pending: BytesMut,
    /// The data of the current event.
    data: Vec<u8>,
    /// The most bytes in both.
    limit: usize,
    /// The last event without its usage and its closing brace. It waits for the cost.
    last: Option<Vec<u8>>,
    usage: Option<RawUsage>,
    pub(crate) finished: bool,
}

/// What the provider sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Events,
    Audio,
    Json,
}

impl MediaStream {
    /// For a response with this `content_type`.
    pub(crate) fn new(call: &MediaCall, dialect: Dialect, content_type: &str, limit: usize) -> Self {
        let is_text = content_type.starts_with("text/") || content_type.starts_with("application/json");
        let source = match call.kind {
            _ if content_type.starts_with("text/event-stream") => Source::Events,
            Media::Speech if !is_text => Source::Audio,
            _ => Source::Json,
        };
        let audio_type = call.is_binary().then_some(match call.text("response_format") {
            _ if content_type.starts_with("audio/") => content_type,
            None | Some("mp3") => "audio/mpeg",
            Some("opus") => "audio/opus",
            Some("aac") => "audio/aac",
            Some("flac") => "audio/flac",
            Some("wav") => "audio/wav",
            Some("pcm") => "audio/pcm",
            Some(_) => "application/octet-stream",
        });
        let kind = call.kind;
        let audio_type = audio_type.map(str::to_owned);
        let pending = BytesMut::new();
        Self { kind, dialect, source, audio_type, pending, data: Vec::new(), limit, last: None, usage: None, finished: false }
    }

    /// Reads a chunk, and appends to `out` what is ready for the client.
    pub(crate) fn push(&mut self, chunk: &[u8], facts: &mut Facts, out: &mut BytesMut) -> Result<(), Failure> {
        if self.source == Source::Audio {
            self.write_audio(chunk, facts, out);
            return Ok(());
        }
        if self.pending.len() + self.data.len() + chunk.len() > self.limit {
            return Err(malformed(format!("an event is larger than {} bytes", self.limit)));
        }
        let mut start = 0;
        if self.source == Source::Events {
            for end in memchr::memchr_iter(b'\n', chunk) {
                self.pending.extend_from_slice(&chunk[std::mem::replace(&mut start, end + 1)..end]);
                self.read_line(facts, out)?;
            }
        }
        self.pending.extend_from_slice(&chunk[start..]);
        Ok(())
    }

    /// The provider's body has ended.
    pub(crate) fn finish(&mut self, stamp: &Stamp, facts: &mut Facts, out: &mut BytesMut) -> Result<(), Failure> {
        match self.source {
            Source::Audio if facts.content_seen => self.end(facts),
            Source::Audio => return Err(Failure::seen(FailureKind::Empty, "the response has no audio")),
            // The last line may lack its line feed, and the last event its blank line.
            Source::Events => (0..2).try_for_each(|_| self.read_line(facts, out))?,
            Source::Json => {
                let document = Document::read_whole(self.pending.split().freeze(), self.dialect, self.kind.task(), stamp, facts)?;
                self.end_with_whole(&document, stamp, facts, out)?;
            }
        }
        Ok(())
    }

    /// Writes the last event, with usage and cost.
    pub(crate) fn close(&mut self, facts: &Facts, closing: &Closing<'_>, out: &mut BytesMut) {
        if self.audio_type.is_some() {
            return;
        }
        let mut last = self.last.take().unwrap_or_else(|| format!(r#"{{"type":"{}""#, self.last_type()).into_bytes());
        write_closing(&mut last, self.kind.task(), facts, self.usage.as_ref(), closing);
        last.push(b'}');
        self.write_event(self.last_type(), &on_one_line(&last), out);
        if self.kind.task() != Task::Draw {
            out.extend_from_slice(b"data: [DONE]\n\n");
        }
    }

    fn read_line(&mut self, facts: &mut Facts, out: &mut BytesMut) -> Result<(), Failure> {
        let line = self.pending.split();
        if let Some(data) = line.strip_prefix(b"data:") {
            self.data.extend_from_slice(data.trim_ascii());
        } else if line.trim_ascii().is_empty() && !self.data.is_empty() {
            let data = std::mem::take(&mut self.data);
            if !self.finished {
                return self.read_event(data.into(), facts, out);
            }
        }
        Ok(())
    }

    fn read_event(&mut self, data: Bytes, facts: &mut Facts, out: &mut BytesMut) -> Result<(), Failure> {
        if data == "[DONE]" {
            if !facts.content_seen || self.kind.task() == Task::Draw {
                return Err(Failure::seen(FailureKind::Empty, "the stream ended without a result"));
            }
            self.end(facts);
            return Ok(());
        }
        let event = Document::read(data.clone())?;
        let kind = event.get::<String>("type").filter(|kind| kind.bytes().all(|byte| byte.is_ascii_graphic())).unwrap_or_default();
        if kind == "error" {
            return Err(crate::model::failure::reported_in_body(&data));
        }
        event.note_usage(self.kind.task(), facts);
        self.usage = event.usage().or(self.usage.take());
        if kind == self.last_type() || kind.ends_with(".completed") {
            if self.kind == Media::Speech && !facts.content_seen {
                return Err(Failure::seen(FailureKind::Empty, "the response has no audio"));
            }
            if self.kind.task() == Task::Draw {
                facts.set_metered(Metered::OUTPUT_IMAGES, 1);
            }
            let mut last = b"{".to_vec();
            event.copy(&mut Json::new(&mut last), |_| true);
            self.last = Some(last);
            self.end(facts);
        } else if self.audio_type.is_none() {
            facts.content_seen = true;
            facts.output_bytes += event.raw("delta").map_or(1, |text| text.len() as u64);
            self.write_event(&kind, &on_one_line(&data), out);
        } else if let Some(audio) = event.get::<String>("audio") {
            self.write_audio(&STANDARD.decode(audio).map_err(malformed)?, facts, out);
        }
        Ok(())
    }

    fn end_with_whole(&mut self, whole: &Document, stamp: &Stamp, facts: &mut Facts, out: &mut BytesMut) -> Result<(), Failure> {
        let mut last = b"{".to_vec();
        let mut fields = Json::new(&mut last);
        fields.string_at("type", self.last_type());
        match (self.kind.task(), whole.raw("text")) {
            (Task::Draw, _) => {
                let images: Vec<&serde_json::value::RawValue> =
                    tidegate_json::from_slice(whole.raw("data").unwrap_or_default()).map_err(malformed)?;
                let image = Document::read(Bytes::copy_from_slice(images.first().map_or("", |image| image.get()).as_bytes()))?;
                image.copy(&mut fields, |name| name != "type");
                fields.integer_at("created_at", stamp.created);
                for (name, unknown) in [("background", "auto"), ("quality", "auto"), ("size", "auto"), ("output_format", "png")] {
                    fields.string_at(name, whole.get::<String>(name).as_deref().unwrap_or(unknown));
                }
            }
            (Task::Transcribe, Some(text)) => {
                self.write_event("", &[br#"{"type":"transcript.text.delta","delta":"#, text, b"}"].concat(), out);
                fields.raw_at("text", text);
            }
            _ => return Err(malformed("it is JSON instead of audio")),
        }
        self.last = Some(last);
        self.usage = whole.usage();
        self.end(facts);
        Ok(())
    }

    fn end(&mut self, facts: &mut Facts) {
        self.finished = true;
        facts.content_seen = true;
        facts.finish_reason = Some(FinishReason::Stop);
    }

    fn write_audio(&self, audio: &[u8], facts: &mut Facts, out: &mut BytesMut) {
        facts.content_seen |= !audio.is_empty();
        facts.output_bytes += audio.len() as u64;
        match self.audio_type {
            Some(_) => out.extend_from_slice(audio),
            None => {
                self.write_event("", format!(r#"{{"type":"speech.audio.delta","audio":"{}"}}"#, STANDARD.encode(audio)).as_bytes(), out)
            }
        }
    }

    /// OpenAI names only the events of images.
    fn write_event(&self, name: &str, data: &[u8], out: &mut BytesMut) {
        if self.kind.task() == Task::Draw && !name.is_empty() {
            return event::write(out, name.as_bytes(), data);
        }
        [b"data: ", data, b"\n\n"].iter().for_each(|bytes| out.extend_from_slice(bytes));
    }

    fn last_type(&self) -> &'static str {
        match self.kind {
            Media::ImageGeneration => "image_generation.completed",
            Media::ImageEdit => "image_edit.completed",
            Media::Speech => "speech.audio.done",
            Media::Transcription | Media::Translation | Media::Moderation => "transcript.text.done",
        }
    }
}

/// Ends a stream of events with the JSON of an error response.
pub(crate) fn write_stream_error(error: &[u8], out: &mut BytesMut) {
    event::write(out, b"error", error);
}

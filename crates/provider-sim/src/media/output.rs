//! Makes the response to a request for images, audio or moderation, and counts what it used.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use serde_json::{Value, json};

use super::{MediaRequest, Service, invalid};
use crate::dialect::ApiError;
use crate::invoice::Invoice;
use crate::rates::MediaRates;

/// A response body.
pub(crate) enum Output {
    Json(Value),
    /// The content type, and the chunks.
    Chunks(&'static str, Vec<Bytes>),
}

/// Tokens, characters and seconds.
#[derive(Default)]
pub(super) struct Used {
    pub(super) text_input: u32,
    pub(super) image_input: u32,
    pub(super) audio_input: u32,
    pub(super) text_output: u32,
    pub(super) image_output: u32,
    pub(super) audio_output: u32,
    pub(super) characters: u32,
    pub(super) seconds: u32,
}

impl MediaRequest {
    /// The response, and its invoice at these rates.
    pub(crate) fn serve(&self, rates: &MediaRates, created: u64) -> Result<(Output, Invoice), ApiError> {
        let mut used = Used::default();
        let output = match self.service {
            Service::Generation | Service::Edit => self.images(rates, created, &mut used),
            Service::Gemini => self.gemini(&mut used)?,
            Service::Speech => self.speech(rates, &mut used)?,
            Service::Transcription | Service::Translation => self.transcript(rates, &mut used)?,
            Service::Moderation => self.moderation(),
        };
        Ok((output, rates.bill(&used)))
    }

    fn images(&self, rates: &MediaRates, created: u64, used: &mut Used) -> Output {
        let images = self.number("n").unwrap_or(1).min(10);
        let is_high = self.text("quality") == "high";
        used.text_input = tokens(self.text("prompt"));
        used.image_input = count(self.files.len()) * INPUT_IMAGE_TOKENS;
        used.image_output = images * if is_high { 4_160 } else { 1_056 };
        let image = STANDARD.encode(png(if is_high { LARGE_IMAGE } else { 0 }));
        let mut response = json!({ "background": "opaque", "output_format": "png", "quality": "medium", "size": "1024x1024" });
        let partial = response.clone();
        if rates.counts_tokens() {
            response["usage"] = used.report();
            response["usage"]["input_tokens_details"] = json!({ "text_tokens": used.text_input, "image_tokens": used.image_input });
        }
        if !self.streams() {
            response["created"] = created.into();
            response["data"] = (0..images).map(|_| json!({ "b64_json": image })).collect();
            return Output::Json(response);
        }
        let event = |mut event: Value, stage: &str, index: Option<u32>| {
            let kind = format!("{}.{stage}", if self.service == Service::Edit { "image_edit" } else { "image_generation" });
            event["type"] = json!(kind);
            event["b64_json"] = json!(image);
            event["created_at"] = json!(created);
            index.into_iter().for_each(|index| event["partial_image_index"] = index.into());
            Bytes::from(format!("event: {kind}\ndata: {event}\n\n"))
        };
        let partials =
            (0..self.number("partial_images").unwrap_or(0).min(3)).map(|index| event(partial.clone(), "partial_image", Some(index)));
        Output::Chunks(EVENTS, partials.chain([event(response, "completed", None)]).collect())
    }

    fn gemini(&self, used: &mut Used) -> Result<Output, ApiError> {
        let parts = self.fields["contents"][0]["parts"].as_array().map_or(&[][..], Vec::as_slice);
        let prompt: String = parts.iter().filter_map(|part| part["text"].as_str()).collect();
        for image in parts.iter().filter_map(|part| part.get("inlineData")) {
            let is_image = image["mimeType"].as_str().is_some_and(|kind| kind.starts_with("image/"));
            if !is_image || image["data"].as_str().is_none_or(|data| STANDARD.decode(data).is_err()) {
                return Err(ApiError::invalid("Unable to process input image.", None));
            }
            used.image_input += INPUT_IMAGE_TOKENS;
        }
        if is_violent(&prompt) {
            used.image_input = 0;
            return Ok(Output::Json(json!({ "candidates": [{ "finishReason": "IMAGE_SAFETY" }] })));
        }
        let is_large = self.fields["generationConfig"]["imageConfig"]["imageSize"] == "4K";
        used.text_input = tokens(&prompt);
        used.text_output = 40;
        used.image_output = if is_large { 2_000 } else { 1_120 };
        let image = json!({ "mimeType": "image/png", "data": STANDARD.encode(png(0)) });
        let parts = json!([{ "inlineData": image, "thought": true }, { "inlineData": image }]);
        let usage = json!({
            "promptTokenCount": used.text_input + used.image_input,
            "promptTokensDetails": [{ "modality": "TEXT", "tokenCount": used.text_input }, { "modality": "IMAGE", "tokenCount": used.image_input }],
            "candidatesTokenCount": used.image_output,
            "candidatesTokensDetails": [{ "modality": "IMAGE", "tokenCount": used.image_output }],
            "thoughtsTokenCount": used.text_output,
        });
        Ok(Output::Json(
            json!({ "candidates": [{ "content": { "role": "model", "parts": parts }, "finishReason": "STOP" }], "usageMetadata": usage }),
        ))
    }

    fn speech(&self, rates: &MediaRates, used: &mut Used) -> Result<Output, ApiError> {
        let input = self.text("input");
        used.characters = count(input.chars().count());
        used.text_input = tokens(input);
        if used.characters > 4_096 {
            return Err(invalid("String should have at most 4096 characters.", "input"));
        }
        let audio = wav(input);
        used.audio_output = count(audio.len() * 21 / BYTES_PER_SECOND);
        let chunks = audio.chunks(BYTES_PER_SECOND / 4);
        if self.text("stream_format") != "sse" {
            return Ok(Output::Chunks("audio/wav", chunks.map(Bytes::copy_from_slice).collect()));
        }
        if !rates.counts_tokens() {
            return Err(invalid("This model does not support server-sent events.", "stream_format"));
        }
        let deltas = chunks.map(|chunk| json!({ "type": "speech.audio.delta", "audio": STANDARD.encode(chunk) }));
        Ok(events(deltas.chain([json!({ "type": "speech.audio.done", "usage": used.report() })])))
    }

    fn transcript(&self, rates: &MediaRates, used: &mut Used) -> Result<Output, ApiError> {
        let audio = self.files.first().and_then(|file| file.data.get(WAV_HEADER..)).unwrap_or_default();
        let spoken = audio.strip_prefix(SPOKEN).and_then(|rest| std::str::from_utf8(&rest[..memchr::memchr(0, rest)?]).ok());
        let text = spoken.unwrap_or("The tide is coming in.");
        let duration = audio.len() as f64 / BYTES_PER_SECOND as f64;
        used.seconds = count(audio.len().div_ceil(BYTES_PER_SECOND));
        used.text_input = tokens(self.text("prompt"));
        used.audio_input = used.seconds * 10;
        used.text_output = tokens(text);
        let mut response = json!({ "text": text });
        if rates.counts_tokens() {
            response["usage"] = used.report();
            response["usage"]["type"] = "tokens".into();
            response["usage"]["input_token_details"] = json!({ "text_tokens": used.text_input, "audio_tokens": used.audio_input });
        } else if self.service == Service::Transcription {
            response["usage"] = json!({ "type": "duration", "seconds": used.seconds });
        }
        match self.text("response_format") {
            // Whisper ignores `stream`.
            "" | "json" | "text" if self.streams() && !self.model.contains("whisper") => {
                response["type"] = "transcript.text.done".into();
                let deltas = text.split_inclusive(' ').map(|word| json!({ "type": "transcript.text.delta", "delta": word }));
                return Ok(events(deltas.chain([response])));
            }
            "" | "json" => {}
            "verbose_json" if !rates.counts_tokens() => {
                let segment = json!({ "id": 0, "seek": 0, "start": 0.0, "end": duration, "text": text, "tokens": [], "temperature": 0.0, "avg_logprob": -0.2, "compression_ratio": 1.0, "no_speech_prob": 0.0 });
                response["language"] = json!("english");
                response["duration"] = json!(duration);
                response["segments"] = json!([segment]);
            }
            "text" => return Ok(Output::Chunks("text/plain; charset=utf-8", vec![format!("{text}\n").into()])),
            _ => return Err(invalid("This response_format is not compatible with the model.", "response_format")),
        }
        Ok(Output::Json(response))
    }

    fn moderation(&self) -> Output {
        let input = &self.fields["input"];
        let texts = input.as_array().filter(|list| list.iter().all(Value::is_string)).map_or(std::slice::from_ref(input), Vec::as_slice);
        let results = texts.iter().map(|text| is_violent(&text.to_string())).map(|flagged| {
            json!({ "flagged": flagged, "categories": { "violence": flagged }, "category_scores": { "violence": if flagged { 0.9 } else { 0.01 } } })
        });
        Output::Json(json!({ "id": "modr-simulated", "model": self.model, "results": results.collect::<Value>() }))
    }

    fn text(&self, name: &str) -> &str {
        self.fields[name].as_str().unwrap_or_default()
    }

    /// A form has every value as text.
    fn number(&self, name: &str) -> Option<u32> {
        self.fields[name].to_string().trim_matches('"').parse().ok()
    }

    fn streams(&self) -> bool {
        self.fields["stream"] == true || self.text("stream") == "true"
    }
}

impl Used {
    fn report(&self) -> Value {
        let input = self.text_input + self.image_input + self.audio_input;
        let output = self.text_output + self.image_output + self.audio_output;
        json!({ "input_tokens": input, "output_tokens": output, "total_tokens": input + output })
    }
}

fn events(events: impl Iterator<Item = Value>) -> Output {
    Output::Chunks(EVENTS, events.map(|event| format!("data: {event}\r\n\r\n").into()).chain(["data: [DONE]\r\n\r\n".into()]).collect())
}

/// 16-bit mono at 16 kHz. The first samples are the text, and the rest is silence.
fn wav(text: &str) -> Vec<u8> {
    let length = (text.len() + SPOKEN.len()) * BYTES_PER_SECOND / 16;
    let numbers = |numbers: &[usize]| numbers.iter().flat_map(|number| count(*number).to_le_bytes()).collect::<Vec<u8>>();
    // Format 1 with 1 channel, and blocks of 2 bytes with 16 bits, are pairs of 16-bit numbers.
    let format = numbers(&[16, 0x1_0001, BYTES_PER_SECOND / 2, BYTES_PER_SECOND, 0x10_0002]);
    let parts: [&[u8]; 8] =
        [b"RIFF", &numbers(&[length + 36]), b"WAVEfmt ", &format, b"data", &numbers(&[length]), SPOKEN, text.as_bytes()];
    let mut file = parts.concat();
    file.resize(WAV_HEADER + length, 0);
    file
}

/// One blue pixel. Decoders ignore the `padding` after it.
fn png(padding: usize) -> Vec<u8> {
    let mut file =
        STANDARD.decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAIAAACQd1PeAAAADElEQVR4nGMQSNgAAAGkASF8DKgoAAAAAElFTkSuQmCC").unwrap_or_default();
    file.resize(file.len() + padding, 0);
    file
}

fn is_violent(text: &str) -> bool {
    text.contains("attack")
}

fn tokens(text: &str) -> u32 {
    count(text.len().div_ceil(4))
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

const EVENTS: &str = "text/event-stream; charset=utf-8";
const INPUT_IMAGE_TOKENS: u32 = 323;
/// Bytes of a real image of high quality.
const LARGE_IMAGE: usize = 2 << 20;
const BYTES_PER_SECOND: usize = 32_000;
const WAV_HEADER: usize = 44;
const SPOKEN: &[u8] = b"says:";

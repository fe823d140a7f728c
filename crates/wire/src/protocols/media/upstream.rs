//! Writes the request for a provider of OpenAI's API.

use std::collections::HashMap;

use http::{HeaderValue, header::CONTENT_TYPE};
use serde_json::{Map, Value};
use smallvec::SmallVec;
use tidegate_json::Json;

use super::{
    MediaCall, gemini,
    multipart::{self, base_name},
    request::{OF_GATEWAY, own_fields, root},
};
use crate::model::{
    api::Task,
    cloud::{RESERVED, push_segment},
    dialect::Dialect,
    error::RequestError,
    field::{Field, Treatment},
    media::Media,
    target::{Target, UpstreamRequest},
};

/// What an attempt adds to its [`Target`].
#[derive(Debug, Clone, Copy, Default)]
pub struct MediaOptions {
    /// The endpoint has token prices, so its response must report tokens.
    pub needs_tokens: bool,
    /// Becomes the boundary of a form. The client must not be able to guess it.
    pub nonce: u128,
}

/// The names of fields that the provider does not get.
type Dropped = SmallVec<&'static str, 4>;

impl MediaCall {
    /// Writes the request that `target` understands. A form comes with its own `content-type` header.
    pub fn encode(&self, target: &Target<'_>, options: MediaOptions) -> Result<UpstreamRequest, RequestError> {
        match target.dialect {
            Dialect::OpenaiChat | Dialect::OpenaiResponses => {}
            Dialect::Gemini if self.kind.task() == Task::Draw => return gemini::encode(self, target),
            Dialect::Gemini | Dialect::AnthropicMessages | Dialect::BedrockConverse => {
                return Err(RequestError::invalid("model", format!("the API of this provider has no {}", self.kind.path())));
            }
        }
        let (mut fields, dropped) = self.forwarded(target)?;
        self.ask_for_usage(target, options, &mut fields);
        let (body, headers) = if self.files.is_empty() {
            (SmallVec::from([self.to_json(&fields).into()]), SmallVec::new())
        } else {
            let boundary = format!("{:032x}", options.nonce);
            let content_type = HeaderValue::try_from(format!("multipart/form-data; boundary={boundary}")).ok();
            (multipart::write(&fields, &self.files, &boundary), content_type.map(|value| (CONTENT_TYPE, value)).into_iter().collect())
        };
        Ok(UpstreamRequest { path: path(self.kind, target), body, headers, dropped, changed: SmallVec::new(), response_fits: true })
    }

    /// Writes `fields`, with the client's lists and objects as it sent them.
    fn to_json(&self, fields: &Map<String, Value>) -> Vec<u8> {
        let mut sent = HashMap::new();
        let mut out = Vec::with_capacity(self.json.len() + 256);
        let _ = root(&self.json).each_field(|name, value| _ = sent.insert(name, value));
        let mut json = Json::new(&mut out);
        json.open_object();
        for (name, value) in fields {
            match sent.get(name.as_str()).filter(|_| (value.is_array() || value.is_object()) && !OF_GATEWAY.contains(&name.as_str())) {
                Some(sent) => json.copy(name, sent),
                None => json.copy(name, &value.to_string()),
            }
        }
        json.close_object();
        out
    }

    fn forwarded(&self, target: &Target<'_>) -> Result<(Map<String, Value>, Dropped), RequestError> {
        let mut fields = Map::from_iter([("model".to_owned(), target.model.into())]);
        let mut dropped = SmallVec::new();
        for (name, value) in self.fields.iter().filter(|(name, _)| !OF_GATEWAY.contains(&base_name(name))) {
            match Field::from_name(base_name(name).as_bytes()).filter(|field| !own_fields(self.kind).contains(&field.name())) {
                // Self-hosted servers take sampling parameters such as `seed`.
                Some(field) if field.treatment() != Treatment::Parameter => dropped.push(field.name()),
                _ => _ = fields.insert(name.clone(), value.clone()),
            }
        }
        if let Some(user) = target.user.filter(|_| target.quirks.user && self.kind.task() == Task::Draw) {
            fields.insert("user".to_owned(), user.into());
        }
        Ok((fields, dropped))
    }

    /// Plain audio and plain text report no usage. So a form that does is requested, and the response is converted back.
    fn ask_for_usage(&self, target: &Target<'_>, options: MediaOptions, fields: &mut Map<String, Value>) {
        let (name, value) = match (self.kind.task(), self.text("response_format").unwrap_or("json")) {
            (Task::Speak, _) if options.needs_tokens && target.provider.is_of_openai() => ("stream_format", "sse"),
            (Task::Transcribe, _) if self.facts.stream() => return,
            (Task::Transcribe, "srt" | "vtt") => ("response_format", "verbose_json"),
            // Every host of Whisper has this format, and it has the duration. Azure translates with Whisper under any name.
            (Task::Transcribe, "json" | "text")
                if self.kind == Media::Translation || target.model.to_ascii_lowercase().contains("whisper") =>
            {
                ("response_format", "verbose_json")
            }
            (Task::Transcribe, "text") => ("response_format", "json"),
            _ => return,
        };
        fields.insert(name.to_owned(), value.into());
    }
}

/// Azure's `/openai/v1` does not find every deployment of these models, so they are called by the path that names the deployment.
fn path(kind: Media, target: &Target<'_>) -> String {
    let root = target.provider.base_url.splitn(4, '/').nth(3).and_then(|path| path.strip_suffix("/v1"));
    let Some(root) = root.filter(|_| target.provider.vendor() == "azure" && kind != Media::Moderation) else {
        return kind.path().to_owned();
    };
    let mut path = format!("//{root}/deployments/");
    push_segment(&mut path, target.model, RESERVED);
    format!("{path}{}?api-version={AZURE_VERSION}", kind.path())
}

/// The last dated version, and the first with edits by the GPT image models.
const AZURE_VERSION: &str = "2025-04-01-preview";

//! The voice APIs: OpenAI's Realtime and Gemini Live. Frames are relayed, never translated; this reads what limits and bills need of them.

mod usage;

use bytes::Bytes;
use serde_json::{Map, Value};
use tidegate_json::scan::Checked;

use crate::model::{
    call::{Body, ReadLimits, Source},
    error::RequestError,
    facts::Facts,
};

/// One of the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoiceApi {
    /// OpenAI's Realtime API.
    Realtime,
    /// Gemini Live.
    Live,
}

/// What a client's frame does.
#[derive(Debug, PartialEq)]
pub enum ClientFrame {
    /// Audio, text, or anything else that needs no check.
    Input,
    /// It asks for a response.
    Respond,
    /// `session.update` or `setup`.
    Configure(Configuration),
}

/// A frame that configures the session. The provider gets it as it is written again from this tree, so it cannot read a repeated field otherwise.
#[derive(Debug, Clone, PartialEq)]
pub struct Configuration {
    api: VoiceApi,
    frame: Value,
}

/// What a provider's frame reports.
#[derive(Debug, Default, PartialEq)]
pub struct ProviderFrame {
    /// A response has begun. Gemini Live does not say so.
    pub has_begun: bool,
    /// The provider has rejected a frame of the client.
    pub is_error: bool,
    /// Output in this frame, as an estimate of audio tokens in thousandths, for a response whose usage never comes.
    pub output_millitokens: u64,
    /// A response has ended, with this usage.
    pub response: Option<Facts>,
    /// The transcription of the client's audio, which another model has made.
    pub transcription: Option<Facts>,
    /// Gemini's handle for resuming the session.
    pub handle: Option<String>,
}

impl VoiceApi {
    /// Reads a frame of a client.
    pub fn read_client(self, frame: Bytes, limits: &ReadLimits) -> Result<ClientFrame, RequestError> {
        let source = Source::read(frame, limits)?;
        let tree = |name| tidegate_json::tree(&source.body, MAX_VALUES).map_err(|error| RequestError::invalid(name, error.to_string()));
        let configures = match self {
            Self::Live => source.has("setup"),
            Self::Realtime => match &*source.body.checked().pick(["type"])[0].text().unwrap_or_default() {
                "response.create" if !source.has("response") => return Ok(ClientFrame::Respond),
                "response.create" => {
                    let response = &tree("response")?["response"];
                    if !response["model"].is_null() {
                        return Err(RequestError::invalid("response.model", "a session keeps its model. Leave `model` out"));
                    }
                    return self.check_tools("response", response).map(|()| ClientFrame::Respond);
                }
                kind => kind.ends_with("session.update"),
            },
        };
        if !configures {
            return Ok(ClientFrame::Input);
        }
        Configuration::new(self, tree(self.section())?).map(ClientFrame::Configure)
    }

    /// Rejects the tools that a provider bills without reporting their use, and a stored prompt, which can have such tools.
    fn check_tools(self, section: &str, settings: &Value) -> Result<(), RequestError> {
        if !settings["prompt"].is_null() {
            return Err(RequestError::invalid(
                format!("{section}.prompt"),
                "stored prompts exist only at the provider. Use `instructions`",
            ));
        }
        let tools = as_list(&settings["tools"]).iter().filter_map(Value::as_object);
        let unbilled = match self {
            Self::Live => tools
                .flat_map(Map::keys)
                .map(String::as_str)
                .find(|name| !matches!(*name, "functionDeclarations" | "function_declarations")),
            Self::Realtime => tools.filter_map(|tool| tool.get("type")?.as_str()).find(|kind| !matches!(*kind, "function" | "mcp")),
        };
        unbilled.map_or(Ok(()), |tool| {
            let message = format!("the provider does not report the use of `{tool:.64}`, so it cannot be billed. Use functions");
            Err(RequestError::invalid(format!("{section}.tools"), message))
        })
    }

    /// Reads a frame of a provider. One that is not JSON reports nothing.
    pub fn read_provider(self, frame: Bytes) -> ProviderFrame {
        let Ok(frame) = Body::check(frame) else { return ProviderFrame::default() };
        match self {
            Self::Realtime => realtime(frame.checked()),
            Self::Live => live(frame.checked()),
        }
    }

    /// The facts of a response that has ended without usage.
    pub fn estimate(output_millitokens: u64) -> Facts {
        usage::estimate(output_millitokens.div_ceil(1_000))
    }

    fn section(self) -> &'static str {
        match self {
            Self::Realtime => "session",
            Self::Live => "setup",
        }
    }
}

fn realtime(event: Checked<'_>) -> ProviderFrame {
    let [kind, response, usage, delta] = event.pick(["type", "response", "usage", "delta"]);
    let mut frame = ProviderFrame::default();
    match &*kind.text().unwrap_or_default() {
        "error" => frame.is_error = true,
        "response.created" => frame.has_begun = true,
        "response.done" => frame.response = Some(usage::of_realtime(response.pick(["usage"])[0])),
        "conversation.item.input_audio_transcription.completed" => frame.transcription = Some(usage::of_transcription(usage)),
        "response.output_audio.delta" | "response.audio.delta" => frame.output_millitokens = audio_millitokens(delta, 20),
        "response.output_text.delta" | "response.text.delta" => frame.output_millitokens = delta.len().saturating_sub(2) as u64 * 250,
        _ => {}
    }
    frame
}

fn live(message: Checked<'_>) -> ProviderFrame {
    let [content, usage, resumption] = message.pick(["serverContent", "usageMetadata", "sessionResumptionUpdate"]);
    let parts = content.pick(["modelTurn"])[0].pick(["parts"])[0].items();
    ProviderFrame {
        output_millitokens: parts.map(|part| audio_millitokens(part.pick(["inlineData"])[0].pick(["data"])[0], 25)).sum(),
        response: Some(usage::of_live(usage)).filter(|facts| facts.usage.is_some_and(|usage| usage.total_tokens() > 0)),
        handle: resumption.pick(["newHandle"])[0].text().filter(|handle| !handle.is_empty()).map(Into::into),
        ..ProviderFrame::default()
    }
}

/// Both vendors send 24 kHz PCM of 16 bits by default, which is 64 characters of base64 per millisecond.
fn audio_millitokens(base64: Checked<'_>, tokens_per_second: u64) -> u64 {
    if base64.starts_with('"') { base64.len() as u64 * tokens_per_second / 64 } else { 0 }
}

impl Configuration {
    /// `frame` is a whole `session.update` or `setup` frame.
    pub fn new(api: VoiceApi, frame: Value) -> Result<Self, RequestError> {
        let name = api.section();
        let Some(settings) = frame[name].as_object() else {
            return Err(RequestError::invalid(name, format!("`{name}` must be an object")));
        };
        let is_transcription =
            frame["type"] == "transcription_session.update" || settings.get("type").is_some_and(|kind| kind == "transcription");
        if is_transcription {
            return Err(RequestError::invalid(
                "session.type",
                "sessions for transcription are not relayed. Use POST /v1/audio/transcriptions",
            ));
        }
        api.check_tools(name, &frame[name])?;
        let transcriptions = [&frame[name]["audio"]["input"]["transcription"], &frame[name]["input_audio_transcription"]];
        if api == VoiceApi::Realtime && transcriptions.iter().any(|one| one.is_object() && !one["model"].is_string()) {
            let message = "transcription is billed by its model, so it needs a `model`";
            return Err(RequestError::invalid("session.audio.input.transcription.model", message));
        }
        if settings.contains_key("sessionResumption") && settings.contains_key("session_resumption") {
            return Err(RequestError::invalid("setup.sessionResumption", "`sessionResumption` is given twice"));
        }
        Ok(Self { api, frame })
    }

    /// The model, as the client names it.
    pub fn model(&mut self) -> Option<&mut String> {
        self.string_at(&["/model"])
    }

    /// The model that transcribes the client's audio. It is in one place in the Realtime API, and in another in its beta.
    pub fn transcription_models(&mut self) -> Vec<&mut String> {
        let settings = self.frame[self.api.section()].as_object_mut().into_iter().flatten();
        let models = settings.filter_map(|(name, value)| match name.as_str() {
            "audio" => value.pointer_mut("/input/transcription/model"),
            "input_audio_transcription" => value.get_mut("model"),
            _ => None,
        });
        models.filter_map(|model| if let Value::String(model) = model { Some(model) } else { None }).collect()
    }

    /// The handle of the session that it resumes.
    pub fn handle(&mut self) -> Option<&mut String> {
        self.string_at(&["/sessionResumption/handle", "/session_resumption/handle"]).filter(|handle| !handle.is_empty())
    }

    /// The field that makes the provider store the session.
    pub fn stores(&self) -> Option<&'static str> {
        ["tracing", "sessionResumption", "session_resumption"].into_iter().find(|name| !self.frame[self.api.section()][name].is_null())
    }

    /// The frame.
    pub fn to_json(&self) -> String {
        self.frame.to_string()
    }

    fn string_at(&mut self, pointers: &[&str]) -> Option<&mut String> {
        let settings = &mut self.frame[self.api.section()];
        let pointer = pointers.iter().find(|pointer| settings.pointer(pointer).is_some())?;
        if let Value::String(text) = settings.pointer_mut(pointer)? { Some(text) } else { None }
    }
}

/// Google takes one element for a list.
fn as_list(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Values and field names in a frame that configures a session.
const MAX_VALUES: usize = 20_000;

#[cfg(test)]
mod tests;

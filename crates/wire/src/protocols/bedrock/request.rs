//! Writes the body of Converse and ConverseStream. What each family of models takes is in `wire-core/vendors/amazon-bedrock.toml`.

use http::{HeaderValue, header::ACCEPT};
use serde_json::{Map, Value, json};
use smallvec::SmallVec;
use tidegate_json::Json;

use super::{
    content::{Conversation, write_cache_point, write_own_text, write_text},
    reasoning::Reasoning,
};
use crate::model::{
    bedrock_guardrail::BedrockGuardrail,
    call::ChatCall,
    canonical::{Parameters, Request, Tool, ToolChoice},
    cloud::bedrock_path,
    error::RequestError,
    paid::nonstandard_tier,
    quirks::{CachePoints, ForcedTools, ReasoningStyle},
    structured::Output,
    target::{Target, UpstreamRequest},
};

/// Translates the client's request.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let request = Request::parse_for(call, target)?;
    let mut body = call.outlined().room_for_translation();
    let mut encoder = Encoder::new(&request, target)?;
    let has_tools = encoder.write(&mut Json::new(&mut body))?;
    let streams = target.stream && (target.quirks.streams_tools || !has_tools);
    let mut headers = SmallVec::new();
    if target.stream && !streams {
        encoder.parameters.change("stream", "the response comes in one piece, because this model streams no tool calls");
        headers.push((ACCEPT, HeaderValue::from_static("application/json")));
    }
    let path = bedrock_path(target.model, if streams { "converse-stream" } else { "converse" });
    let (dropped, changed) = encoder.parameters.into_notes();
    Ok(UpstreamRequest { path, body: SmallVec::from([body.freeze()]), headers, dropped, changed, response_fits: false })
}

/// One request that is being written.
pub(super) struct Encoder<'r, 'a> {
    pub(super) request: &'r Request<'a>,
    pub(super) target: &'r Target<'r>,
    pub(super) parameters: Parameters<'r>,
    pub(super) tools: &'r [Tool<'a>],
    pub(super) tool_choice: Option<ToolChoice<'a>>,
    pub(super) output: Output<'r, 'a>,
    /// An instruction to call a tool, for a model that cannot be forced to.
    demand: Option<String>,
    reasoning: Reasoning,
}

impl<'r, 'a> Encoder<'r, 'a> {
    fn new(request: &'r Request<'a>, target: &'r Target<'r>) -> Result<Self, RequestError> {
        let mut parameters = Parameters::new(target, request.thinking()?);
        let quirks = target.quirks;
        let tools = parameters.take("tools", request.tools.as_deref()).unwrap_or_default();
        let mut tool_choice = parameters.take("tool_choice", request.tool_choice()?.filter(|_| !tools.is_empty()));
        let demand = tool_choice.as_ref().and_then(ToolChoice::in_words).filter(|_| quirks.forced_tools == ForcedTools::Never);
        if demand.is_some() {
            parameters.change("tool_choice", "the tool call is requested in the prompt, and not enforced");
            tool_choice = None;
        }
        let is_forced = matches!(tool_choice, Some(ToolChoice::Required | ToolChoice::Named(_)));
        let reasoning = Reasoning::of(request, target, is_forced, &mut parameters)?;
        let names_tools = matches!(quirks.forced_tools, ForcedTools::Always | ForcedTools::WithoutThinking) && parameters.supports("tools");
        let output = Output::choose(request, &mut parameters, quirks, tools.is_empty() && !reasoning.is_on && names_tools)?;
        Ok(Self { request, target, parameters, tools, tool_choice, output, demand, reasoning })
    }

    /// Returns whether the request has tools.
    fn write(&mut self, json: &mut Json<'_>) -> Result<bool, RequestError> {
        json.open_object();
        self.write_system(json)?;
        json.array_at("messages");
        Conversation::new(json, self.target.quirks, &mut self.parameters).write(self.request, self.demand.as_deref())?;
        json.close_array();
        let has_tools = self.write_tools(json)?;
        for (name, settings) in self.settings()?.into_iter().filter(|(_, settings)| settings.as_object().is_some_and(|all| !all.is_empty()))
        {
            json.raw_at(name, settings.to_string().as_bytes());
        }
        json.close_object();
        self.note_unsupported();
        Ok(has_tools)
    }

    fn write_system(&self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let instruction = self.output.instruction();
        if instruction.is_none() && !self.request.has_system() {
            return Ok(());
        }
        let caches = self.target.quirks.cache_points != CachePoints::None;
        json.array_at("system");
        for (index, message) in self.request.system() {
            let mut name = message.name;
            let texts = message.system_texts(index)?;
            for (at, (text, own)) in texts.iter().enumerate() {
                write_text(name.take(), *text, json);
                write_cache_point(own.or(message.cache_control.as_ref().filter(|_| at + 1 == texts.len())).filter(|_| caches), json)?;
            }
        }
        instruction.into_iter().for_each(|instruction| write_own_text(&instruction, json));
        json.close_array();
        Ok(())
    }

    /// The short objects at the end of the body.
    fn settings(&mut self) -> Result<[(&'static str, Value); 4], RequestError> {
        let inference = self.inference()?;
        let mut own = std::mem::take(&mut self.reasoning.fields);
        let lacks_top_k = self.target.quirks.reasoning != ReasoningStyle::Thinking || self.reasoning.excludes_sampling;
        own.extend(self.parameters.take_unless(lacks_top_k, "top_k", self.request.top_k).map(|top_k| ("top_k".to_owned(), top_k.into())));
        let output = match &self.output {
            Output::Native(schema) => {
                json!({ "textFormat": { "type": "json_schema", "structure": { "jsonSchema": { "name": "response", "schema": schema } } } })
            }
            Output::Free | Output::Tool(_) | Output::Instruction(_) => Value::Null,
        };
        Ok([
            ("inferenceConfig", inference.into()),
            ("additionalModelRequestFields", own.into()),
            ("outputConfig", output),
            ("guardrailConfig", BedrockGuardrail::config_of(self.target.provider).unwrap_or_default()),
        ])
    }

    fn inference(&mut self) -> Result<Map<String, Value>, RequestError> {
        let request = self.request;
        let parameters = &mut self.parameters;
        let is_excluded = self.reasoning.excludes_sampling;
        // Bedrock reserves quota for any limit that is sent, so none is sent unasked.
        let limit = request.max_output.map(|limit| parameters.output_limit(limit, self.target.max_output)).or(self.reasoning.max_tokens);
        let temperature = parameters.take_unless(is_excluded, "temperature", request.temperature);
        if temperature.is_some_and(|temperature| temperature > 1.0) {
            parameters.change("temperature", "lowered to 1, the highest that this model takes");
        }
        let top_p =
            parameters.take_unless(is_excluded || (self.target.quirks.one_sampler && temperature.is_some()), "top_p", request.top_p);
        let stops: Vec<_> = request.stop()?.into_iter().filter(|stop| !stop.is_empty()).map(|stop| stop.decode()).collect();
        let fields = [
            ("maxTokens", json!(limit)),
            ("temperature", json!(temperature.map(|temperature| temperature.min(1.0)))),
            ("topP", json!(top_p)),
            ("stopSequences", json!(parameters.take("stop", (!stops.is_empty()).then_some(stops)))),
        ];
        Ok(fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value)).collect())
    }

    fn note_unsupported(&mut self) {
        let request = self.request;
        let parameters = &mut self.parameters;
        let is_not_zero = |penalty: &f64| *penalty != 0.0;
        for (name, is_given) in [
            ("min_p", request.min_p.is_some()),
            ("top_a", request.top_a.is_some()),
            ("frequency_penalty", request.frequency_penalty.as_ref().is_some_and(is_not_zero)),
            ("presence_penalty", request.presence_penalty.as_ref().is_some_and(is_not_zero)),
            ("repetition_penalty", request.repetition_penalty.is_some()),
            ("seed", request.seed.is_some()),
            ("logit_bias", request.logit_bias.is_some()),
            ("logprobs", request.logprobs == Some(true)),
            ("top_logprobs", request.top_logprobs.is_some()),
            ("prediction", request.prediction.is_some()),
            ("verbosity", request.verbosity.is_some()),
            ("image_config", request.image_config.is_some()),
            ("web_search_options", request.web_search_options.is_some()),
            ("cache_control", request.cache_control.is_some()),
            ("n", request.n.is_some_and(|n| n > 1)),
            ("modalities", request.modalities.iter().flatten().any(|modality| &**modality != "text")),
            ("service_tier", request.service_tier.as_deref().and_then(nonstandard_tier).is_some()),
            ("parallel_tool_calls", request.parallel_tool_calls == Some(false) && !self.tools.is_empty()),
        ] {
            parameters.drop_given(name, &is_given.then_some(()));
        }
    }
}

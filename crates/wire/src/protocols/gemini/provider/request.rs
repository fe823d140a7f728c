//! Writes the body of `generateContent`.

use http::{HeaderName, HeaderValue};
use smallvec::SmallVec;
use tidegate_json::Json;

use super::{
    content::{self, Conversation},
    thinking::{self, ThinkingConfig},
};
use crate::model::{
    call::ChatCall,
    canonical::{OutputShape, Parameters, Request, Tool, ToolChoice},
    change::SYSTEM_AS_USER,
    error::RequestError,
    paid::nonstandard_tier,
    quirks::ReasoningStyle,
    target::{Target, UpstreamRequest, google_path},
};

/// Translates the client's request.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let request = Request::parse_for(call, target)?;
    let mut body = call.outlined().room_for_translation();
    let mut encoder = Encoder::new(&request, target)?;
    encoder.write(&mut Json::new(&mut body))?;
    let (dropped, changed) = encoder.parameters.into_notes();
    Ok(UpstreamRequest {
        path: path(target),
        body: SmallVec::from([body.freeze()]),
        headers: encoder.headers,
        dropped,
        changed,
        response_fits: true,
    })
}

/// `/models/{model}:method`. If the name has a slash, it already contains the collection.
pub(crate) fn path(target: &Target<'_>) -> String {
    google_path(target.model, if target.stream { "streamGenerateContent?alt=sse" } else { "generateContent" })
}

struct Encoder<'r, 'a> {
    request: &'r Request<'a>,
    target: &'r Target<'r>,
    parameters: Parameters<'r>,
    tools: &'r [Tool<'a>],
    headers: SmallVec<(HeaderName, HeaderValue), 4>,
}

impl<'r, 'a> Encoder<'r, 'a> {
    fn new(request: &'r Request<'a>, target: &'r Target<'r>) -> Result<Encoder<'r, 'a>, RequestError> {
        let mut parameters = Parameters::new(target, request.thinking()?);
        let tools = parameters.take("tools", request.tools.as_deref()).unwrap_or_default();
        Ok(Encoder { headers: SmallVec::new(), request, target, parameters, tools })
    }

    fn write(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        json.open_object();
        if self.request.has_system() {
            json.object_at("systemInstruction");
            json.array_at("parts");
            content::write_system(self.request, json)?;
            json.close_array();
            json.close_object();
        }
        json.array_at("contents");
        let mut conversation = Conversation::new(json, self.target.quirks);
        conversation.write(self.request)?;
        if conversation.has_late_system {
            self.parameters.change("messages", SYSTEM_AS_USER);
        }
        if conversation.moves_media {
            self.parameters.change("messages", "media from a tool result is sent after that result");
        }
        json.close_array();
        self.write_tools(json)?;
        self.write_tool_choice(json)?;
        self.write_generation_config(json)?;
        let tier = self.request.service_tier.as_deref().and_then(nonstandard_tier);
        if let Some(tier) = self.parameters.take_unless(!matches!(tier, Some("priority" | "flex")), "service_tier", tier) {
            match self.target.provider.tiers().and_then(|tiers| tiers.header_for(tier)) {
                Some(header) => self.headers.push(header),
                None => json.string_at("serviceTier", tier),
            }
        }
        if let Some(settings) = self.request.safety_settings {
            json.key("safetySettings");
            json.raw(settings.get());
        }
        if let Some(entry) = self.request.cached_content {
            json.literal_at("cachedContent", entry);
        }
        json.close_object();
        self.note_what_has_no_word();
        Ok(())
    }

    fn write_tools(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let crowded = !self.tools.is_empty() && (self.target.quirks.functions_alone || !self.target.quirks.search_with_functions);
        let search = self.parameters.take_unless(crowded, "web_search_options", self.request.web_search_options);
        if self.tools.is_empty() && search.is_none() {
            return Ok(());
        }
        json.array_at("tools");
        if !self.tools.is_empty() {
            json.open_object();
            json.array_at("functionDeclarations");
            for (index, tool) in self.tools.iter().enumerate() {
                let function = tool.function(index)?;
                json.open_object();
                json.literal_at("name", function.name);
                if let Some(description) = function.description {
                    json.literal_at("description", description);
                }
                if let Some(parameters) = function.parameters {
                    json.key("parametersJsonSchema");
                    json.raw(parameters.get());
                }
                json.close_object();
            }
            json.close_array();
            json.close_object();
        }
        if search.is_some() {
            json.open_object();
            json.object_at("googleSearch");
            json.close_object();
            json.close_object();
        }
        json.close_array();
        Ok(())
    }

    fn write_tool_choice(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let choice = self.request.tool_choice()?.filter(|_| !self.tools.is_empty());
        let Some(choice) = self.parameters.take("tool_choice", choice) else { return Ok(()) };
        json.object_at("toolConfig");
        json.object_at("functionCallingConfig");
        json.string_at(
            "mode",
            match choice {
                ToolChoice::Auto => "AUTO",
                ToolChoice::None => "NONE",
                ToolChoice::Required | ToolChoice::Named(_) => "ANY",
            },
        );
        if let ToolChoice::Named(name) = choice {
            json.array_at("allowedFunctionNames");
            json.literal(name);
            json.close_array();
        }
        json.close_object();
        json.close_object();
        Ok(())
    }

    fn write_generation_config(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        json.object_at("generationConfig");
        if let Some(limit) = self.request.max_output {
            json.key("maxOutputTokens");
            json.integer(self.parameters.output_limit(limit, self.target.max_output));
        }
        self.write_sampling(json)?;
        self.write_output(json)?;
        self.write_modalities(json);
        self.write_thinking(json)?;
        json.close_object();
        Ok(())
    }

    fn write_sampling(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let request = self.request;
        for (name, key, value) in [
            ("temperature", "temperature", request.temperature),
            ("top_p", "topP", request.top_p),
            // Zero is the default, and models that reject penalties must not get it.
            ("frequency_penalty", "frequencyPenalty", request.frequency_penalty.filter(|penalty| *penalty != 0.0)),
            ("presence_penalty", "presencePenalty", request.presence_penalty.filter(|penalty| *penalty != 0.0)),
        ] {
            if let Some(value) = self.parameters.take(name, value) {
                json.key(key);
                json.float(value);
            }
        }
        if let Some(top_k) = self.parameters.take("top_k", request.top_k) {
            json.key("topK");
            json.integer(top_k);
        }
        if let Some(seed) = self.parameters.take("seed", request.seed) {
            json.key("seed");
            // The API's seeds have 32 bits. A longer seed is shortened, and still gives the same response each time.
            json.integer(i32::try_from(seed).map_or(seed & i64::from(i32::MAX), i64::from));
        }
        let stop = request.stop()?;
        if let Some(stop) = self.parameters.take("stop", (!stop.is_empty()).then_some(stop)) {
            json.array_at("stopSequences");
            stop.into_iter().for_each(|sequence| json.literal(sequence));
            json.close_array();
        }
        if let Some(n) = request.n.filter(|&n| n > 1) {
            json.key("candidateCount");
            json.integer(n);
        }
        if self.parameters.take("logprobs", request.logprobs.filter(|&asked| asked)).is_some() {
            json.key("responseLogprobs");
            json.boolean(true);
            if let Some(top) = self.parameters.take("top_logprobs", request.top_logprobs) {
                json.key("logprobs");
                json.integer(top);
            }
        }
        Ok(())
    }

    fn write_output(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let Some(format) = &self.request.response_format else { return Ok(()) };
        let shape = format.shape()?;
        if matches!(shape, OutputShape::Text) {
            return Ok(());
        }
        let structured = self.parameters.supports("structured_outputs");
        // Older models accept either functions or a fixed format of the response, but not both.
        let crowded = !self.tools.is_empty() && self.target.quirks.functions_alone;
        let able = structured || self.parameters.supports("response_format");
        if crowded || !able || matches!(shape, OutputShape::Other) {
            self.parameters.drop("response_format");
            return Ok(());
        }
        json.string_at("responseMimeType", "application/json");
        if let OutputShape::Schema(schema) = shape {
            if structured {
                json.key("responseJsonSchema");
                json.raw(schema.schema());
            } else {
                self.parameters.drop("structured_outputs");
            }
        }
        Ok(())
    }

    fn write_modalities(&mut self, json: &mut Json<'_>) {
        if let Some(modalities) = self.parameters.take("modalities", self.request.modalities.as_deref()) {
            json.array_at("responseModalities");
            modalities.iter().for_each(|modality| json.string(&modality.to_ascii_uppercase()));
            json.close_array();
        }
        let Some(image) = &self.request.image_config else { return };
        json.object_at("imageConfig");
        if let Some(ratio) = image.aspect_ratio {
            json.literal_at("aspectRatio", ratio);
        }
        if let Some(size) = image.image_size {
            json.literal_at("imageSize", size);
        }
        json.close_object();
    }

    fn write_thinking(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let able = self.parameters.supports("reasoning") && self.target.quirks.reasoning != ReasoningStyle::None;
        let wish = self.request.thinking()?;
        let Ok(config) = thinking::config(self.request, wish, self.target.quirks, self.target.max_output, able) else {
            self.parameters.drop("reasoning");
            return Ok(());
        };
        if config.changed {
            self.parameters.change("reasoning", "the closest reasoning setting that the model supports is used");
        }
        if config == ThinkingConfig::default() {
            return Ok(());
        }
        json.key("thinkingConfig");
        config.write(json);
        Ok(())
    }

    fn note_what_has_no_word(&mut self) {
        let request = self.request;
        let parameters = &mut self.parameters;
        parameters.drop_given("min_p", &request.min_p);
        parameters.drop_given("top_a", &request.top_a);
        parameters.drop_given("repetition_penalty", &request.repetition_penalty);
        parameters.drop_given("logit_bias", &request.logit_bias);
        parameters.drop_given("prediction", &request.prediction);
        parameters.drop_given("verbosity", &request.verbosity);

        let serial = request.parallel_tool_calls.filter(|parallel| !parallel && !self.tools.is_empty());
        parameters.drop_given("parallel_tool_calls", &serial);
    }
}

//! Writes the body of `POST /responses`.

use serde::Deserialize;
use serde_json::value::RawValue;
use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr};

use super::input::{self, Sealed};
use crate::model::call::ChatCall;
use crate::model::canonical::{CustomTool, OutputShape, Parameters, Request, Tool, ToolChoice};
use crate::model::custom::Format;
use crate::model::dialect::Dialect;
use crate::model::error::RequestError;
use crate::model::quirks::ReasoningStyle;
use crate::model::reasoning::{Effort, Thinking};
use crate::model::schema::{RULE_IN_WORDS, for_openai};
use crate::model::target::{Target, UpstreamRequest};

/// Lowest output limit that the API accepts.
pub(crate) const LEAST_OUTPUT: u32 = 16;
/// Output limit that is assumed when a token budget must be translated into an effort and nobody set a limit.
const ASSUMED_OUTPUT: u32 = 32_768;
/// The name for a schema that has none; the API demands a name.
const SCHEMA_NAME: &str = "answer";

/// Translates the client's request.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let request = Request::parse(call)?;
    let mut body = call.outlined().room_for_translation();
    let mut encoder = Encoder { request: &request, target, parameters: Parameters::new(target, request.thinking()?) };
    encoder.write(call, &mut Json::new(&mut body))?;
    let (dropped, changed) = encoder.parameters.into_notes();
    Ok(UpstreamRequest {
        path: path(target).to_owned(),
        body: SmallVec::from([body.freeze()]),
        headers: SmallVec::new(),
        dropped,
        changed,
        response_fits: false,
    })
}

/// The path of the request.
pub(crate) fn path<'t>(target: &Target<'t>) -> &'t str {
    // A provider's path belongs to its own dialect, and most providers with this API have the chat dialect as their own.
    let path = target.provider.chat_path.as_deref().filter(|_| target.provider.dialect == Dialect::OpenaiResponses);
    path.unwrap_or("/responses")
}

struct Encoder<'r, 'a> {
    request: &'r Request<'a>,
    target: &'r Target<'r>,
    parameters: Parameters<'r>,
}

impl<'a> Encoder<'_, 'a> {
    fn write(&mut self, call: &ChatCall, json: &mut Json<'_>) -> Result<(), RequestError> {
        let request = self.request;
        json.open_object();
        json.string_at("model", self.target.model);
        json.array_at("input");
        let sealed = if !self.target.reads_sealed_reasoning() {
            Sealed::LeftOut
        } else if self.target.quirks.reads_plain_reasoning() {
            Sealed::WithPlain
        } else {
            Sealed::GivenBack
        };
        input::write(request, sealed, json)?;
        json.close_array();
        json.key("store");
        json.boolean(false);
        if self.target.stream {
            json.key("stream");
            json.boolean(true);
        }
        if let Some(limit) = request.max_output {
            if limit < LEAST_OUTPUT {
                self.parameters.change("max_tokens", "raised to 16, the provider's minimum");
            }
            json.key("max_output_tokens");
            json.integer(self.parameters.output_limit(limit, self.target.max_output).max(LEAST_OUTPUT));
        }
        self.write_tools(json)?;
        self.write_reasoning(json)?;
        self.write_text(json)?;
        self.write_sampling(json);
        self.write_account(json);
        call.field("moderation").into_iter().for_each(|moderation| json.copy("moderation", moderation));
        self.parameters.drop_given("store", &call.field("store").filter(|store| *store == "true"));
        self.parameters.drop_given("audio", &call.field("audio"));
        json.close_object();
        self.note_what_has_no_word()
    }

    /// `value`, if the provider accepts the parameter; otherwise it is noted as dropped.
    fn take<T>(&mut self, name: &'static str, value: Option<T>) -> Option<T> {
        let is_taken = self.parameters.supports(name);
        self.parameters.take_unless(!is_taken, name, value)
    }

    fn write_tools(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let tools: &[Tool<'a>] = self.take("tools", self.request.tools.as_deref()).unwrap_or_default();
        let search = self.take("web_search_options", self.request.web_search_options);
        if tools.is_empty() && search.is_none() {
            return Ok(());
        }
        json.array_at("tools");
        for (index, tool) in tools.iter().enumerate() {
            if let Some(custom) = tool.custom() {
                write_custom(custom, json);
                continue;
            }
            let function = tool.function(index)?;
            json.open_object();
            json.string_at("type", "function");
            json.literal_at("name", function.name);
            if let Some(description) = function.description {
                json.literal_at("description", description);
            }
            json.key("parameters");
            let schema = function.parameters.map_or("{\"type\":\"object\",\"properties\":{}}", RawValue::get);
            match (!self.target.quirks.schema_choices)
                .then(|| for_openai(schema))
                .transpose()
                .map_err(|error| error.in_tool(index))?
                .flatten()
            {
                Some(plain) => {
                    self.parameters.change("tools", RULE_IN_WORDS);
                    json.raw(&plain);
                }
                None => json.raw(schema),
            }
            // Always written: in this API a function is strict by default, in the client's dialect it is not.
            json.key("strict");
            json.boolean(function.strict == Some(true));
            json.close_object();
        }
        if let Some(search) = search {
            write_search(json, search)?;
        }
        json.close_array();
        if tools.is_empty() {
            return Ok(());
        }
        let choice = self.request.tool_choice()?;
        match self.take("tool_choice", choice) {
            None => {}
            Some(ToolChoice::Auto) => json.string_at("tool_choice", "auto"),
            Some(ToolChoice::None) => json.string_at("tool_choice", "none"),
            Some(ToolChoice::Required) => json.string_at("tool_choice", "required"),
            Some(ToolChoice::Named(name)) => {
                let is_custom = tools.iter().filter_map(Tool::custom).any(|custom| custom.name == name);
                json.object_at("tool_choice");
                json.string_at("type", if is_custom { "custom" } else { "function" });
                json.literal_at("name", name);
                json.close_object();
            }
        }
        if let Some(parallel) = self.take("parallel_tool_calls", self.request.parallel_tool_calls) {
            json.key("parallel_tool_calls");
            json.boolean(parallel);
        }
        Ok(())
    }

    /// Writes how hard to think, whether to return a summary, and the request for the seal, without which the model would have no earlier
    /// reasoning in the next turn.
    fn write_reasoning(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let quirks = self.target.quirks;
        let thinking = self.request.thinking()?;
        let able = self.parameters.supports("reasoning") && quirks.reasoning != ReasoningStyle::None;
        if !able && matches!(thinking, Thinking::Effort(_) | Thinking::Budget(_)) {
            self.parameters.drop("reasoning");
        }
        let effort = match thinking {
            Thinking::Unset => None,
            Thinking::Off => Some(Effort::None),
            Thinking::Effort(effort) => Some(effort),
            Thinking::Budget(tokens) => Some(Effort::covering(tokens, self.request.max_output.unwrap_or(ASSUMED_OUTPUT))),
        };
        let asked = effort.filter(|_| able);
        let effort = asked.map(|effort| effort.nearest(&quirks.efforts).unwrap_or(effort));
        if effort != asked {
            self.parameters.change("reasoning", "the closest reasoning setting that the model supports is used");
        }
        // Some accounts may not ask for summaries, so only clients that want to read reasoning ask for one.
        let wants_summary = able && self.request.asks_for_reasoning() && thinking != Thinking::Off;
        if effort.is_some() || wants_summary {
            json.object_at("reasoning");
            if let Some(effort) = effort {
                json.string_at("effort", effort.as_str());
            }
            if wants_summary {
                json.string_at("summary", "auto");
            }
            json.close_object();
        }
        let logprobs = self.request.logprobs == Some(true) && self.parameters.supports("logprobs");
        if able || logprobs {
            json.array_at("include");
            if able {
                json.string("reasoning.encrypted_content");
            }
            if logprobs {
                json.string("message.output_text.logprobs");
            }
            json.close_array();
        }
        Ok(())
    }

    /// Writes the format and the length of the response's text.
    fn write_text(&mut self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let shape = match &self.request.response_format {
            Some(format) => format.shape()?,
            None => OutputShape::Text,
        };
        let is_taken = match shape {
            OutputShape::Text => true,
            OutputShape::Object => self.parameters.supports("response_format"),
            OutputShape::Schema(_) => self.parameters.supports("structured_outputs") || self.parameters.supports("response_format"),
            OutputShape::Other => false,
        };
        if !is_taken {
            self.parameters.drop("response_format");
        }
        let shape = if is_taken { shape } else { OutputShape::Text };
        let verbosity = self.take("verbosity", self.request.verbosity.as_deref());
        if matches!(shape, OutputShape::Text) && verbosity.is_none() {
            return Ok(());
        }
        json.object_at("text");
        match shape {
            OutputShape::Text | OutputShape::Other => {}
            OutputShape::Object => {
                json.object_at("format");
                json.string_at("type", "json_object");
                json.close_object();
            }
            OutputShape::Schema(schema) => {
                json.object_at("format");
                json.string_at("type", "json_schema");
                match schema.name {
                    Some(name) => json.literal_at("name", name),
                    None => json.string_at("name", SCHEMA_NAME),
                }
                if let Some(description) = schema.description {
                    json.literal_at("description", description);
                }
                json.key("schema");
                json.raw(schema.schema());
                json.key("strict");
                json.boolean(schema.strict == Some(true));
                json.close_object();
            }
        }
        if let Some(verbosity) = verbosity {
            json.string_at("verbosity", verbosity);
        }
        json.close_object();
        Ok(())
    }

    fn write_sampling(&mut self, json: &mut Json<'_>) {
        if let Some(temperature) = self.take("temperature", self.request.temperature) {
            json.key("temperature");
            json.float(temperature);
        }
        if let Some(top_p) = self.take("top_p", self.request.top_p) {
            json.key("top_p");
            json.float(top_p);
        }
        if let Some(count) = self.take("top_logprobs", self.request.top_logprobs) {
            json.key("top_logprobs");
            json.integer(count);
        }
    }

    fn write_account(&mut self, json: &mut Json<'_>) {
        if let Some(user) = self.target.user.filter(|_| self.target.quirks.user) {
            json.string_at("user", user);
        }
        let tier = self.request.service_tier.as_deref();
        if let Some(tier) = self.parameters.take_unless(self.target.lacks_tier(tier), "service_tier", tier) {
            json.string_at("service_tier", tier);
        }
        if let Some(key) = self.take("prompt_cache_key", self.request.prompt_cache_key) {
            json.literal_at("prompt_cache_key", key);
        }
        if let Some(retention) = self.take("prompt_cache_retention", self.request.prompt_cache_retention) {
            json.literal_at("prompt_cache_retention", retention);
        }
        let Request { prompt_cache_options, safety_identifier, metadata, .. } = *self.request;
        for (name, value) in
            [("prompt_cache_options", prompt_cache_options), ("safety_identifier", safety_identifier), ("metadata", metadata)]
        {
            if let Some(value) = self.take(name, value) {
                json.copy(name, value.get());
            }
        }
    }

    fn note_what_has_no_word(&mut self) -> Result<(), RequestError> {
        let request = self.request;
        let parameters = &mut self.parameters;
        let stop = request.stop()?;
        parameters.drop_given("stop", &stop.first());
        parameters.drop_given("top_k", &request.top_k);
        parameters.drop_given("min_p", &request.min_p);
        parameters.drop_given("top_a", &request.top_a);
        parameters.drop_given("frequency_penalty", &request.frequency_penalty.filter(|penalty| *penalty != 0.0));
        parameters.drop_given("presence_penalty", &request.presence_penalty.filter(|penalty| *penalty != 0.0));
        parameters.drop_given("repetition_penalty", &request.repetition_penalty.filter(|penalty| *penalty != 1.0));
        parameters.drop_given("seed", &request.seed);
        parameters.drop_given("logit_bias", &request.logit_bias);
        parameters.drop_given("prediction", &request.prediction);
        parameters.drop_given("image_config", &request.image_config);
        parameters.drop_given("n", &request.n.filter(|&n| n > 1));
        let media = request.modalities.iter().flatten().find(|modality| &***modality != "text");
        parameters.drop_given("modalities", &media);
        Ok(())
    }
}

/// Writes a custom tool, which takes a text. A grammar is one level higher here than in the client's dialect.
fn write_custom(custom: &CustomTool<'_>, json: &mut Json<'_>) {
    json.open_object();
    json.string_at("type", "custom");
    json.literal_at("name", custom.name);
    if let Some(description) = custom.description {
        json.literal_at("description", description);
    }
    if let Some((syntax, definition)) = custom.format.as_ref().and_then(Format::grammar) {
        json.object_at("format");
        json.string_at("type", "grammar");
        json.string_at("syntax", syntax);
        json.literal_at("definition", definition);
        json.close_object();
    }
    json.close_object();
}

/// Writes the web search that the API runs itself. The location is one level higher here than in the client's dialect.
fn write_search(json: &mut Json<'_>, options: &RawValue) -> Result<(), RequestError> {
    #[derive(Deserialize)]
    struct Options<'a> {
        #[serde(borrow, default)]
        search_context_size: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        user_location: Option<Location<'a>>,
    }
    #[derive(Deserialize)]
    struct Location<'a> {
        #[serde(borrow, default)]
        approximate: Option<Approximate<'a>>,
    }
    #[derive(Deserialize)]
    struct Approximate<'a> {
        #[serde(borrow, default)]
        city: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        country: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        region: Option<JsonStr<'a>>,
        #[serde(borrow, default)]
        timezone: Option<JsonStr<'a>>,
    }

    let invalid = |_| RequestError::invalid("web_search_options", "expected search_context_size and user_location");
    let options: Options<'_> = tidegate_json::from_str(options.get()).map_err(invalid)?;
    json.open_object();
    json.string_at("type", "web_search");
    if let Some(size) = options.search_context_size {
        json.literal_at("search_context_size", size);
    }
    if let Some(place) = options.user_location.and_then(|location| location.approximate) {
        json.object_at("user_location");
        json.string_at("type", "approximate");
        let fields = [("city", place.city), ("country", place.country), ("region", place.region), ("timezone", place.timezone)];
        for (name, value) in fields {
            if let Some(value) = value {
                json.literal_at(name, value);
            }
        }
        json.close_object();
    }
    json.close_object();
    Ok(())
}

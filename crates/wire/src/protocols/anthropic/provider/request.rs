//! Writes the body of `POST /v1/messages`.

use http::{HeaderName, HeaderValue};
use smallvec::SmallVec;
use tidegate_json::{Json, JsonStr};

use super::{
    breakpoints,
    content::{self, Conversation},
    system,
};
use crate::model::{
    api::Api,
    call::ChatCall,
    canonical::{Parameters, Request, Tool, ToolChoice},
    change::{Change, SYSTEM_AS_USER},
    error::RequestError,
    quirks::{ForcedTools, ReasoningStyle, ThinkingStyle},
    reasoning::Effort,
    structured::Output,
    target::{Target, UpstreamRequest},
    thinking_plan::{Mode, Plan, Room, has_signed_reasoning},
};

/// Version of the API, unless the provider's fixed headers name one. It is the oldest version that every host understands.
const DEFAULT_VERSION: &str = "2023-06-01";

/// Needed to tell the API what to do with thinking blocks that do not fit the conversation.
const THINKING_BINDING_BETA: HeaderValue = HeaderValue::from_static("thinking-binding-controls-2026-08-01");

/// Needed to refer to files stored at the upstream.
const FILES_BETA: HeaderValue = HeaderValue::from_static("files-api-2025-04-14");

const VERSION_HEADER: HeaderName = HeaderName::from_static("anthropic-version");
const BETA_HEADER: HeaderName = HeaderName::from_static("anthropic-beta");

/// Translates the client's request.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let mut request = Request::parse_for(call, target)?;
    if target.quirks.cache_breakpoints && call.needs_cache_breakpoints() {
        breakpoints::add(&mut request);
    }
    let mut body = call.outlined().room_for_translation();
    let mut encoder = Encoder::new(&request, target, call)?;
    let uses_files = encoder.write(&mut Json::new(&mut body))?;

    let mut headers: SmallVec<_, _> = version(target).into_iter().collect();
    if uses_files {
        headers.push((BETA_HEADER, FILES_BETA));
    }
    if encoder.binds_thoughts {
        headers.push((BETA_HEADER, THINKING_BINDING_BETA));
    }
    let (dropped, changed) = encoder.parameters.into_notes();
    Ok(UpstreamRequest { path: path(target), body: SmallVec::from([body.freeze()]), headers, dropped, changed, response_fits: true })
}

/// The path of the request.
pub(crate) fn path(target: &Target<'_>) -> String {
    // Anthropic's SDKs take a base URL without the version, and OpenAI's take one with it.
    let has_version = target.provider.base_url.trim_end_matches('/').ends_with("/v1");
    target.provider.chat_path.clone().unwrap_or_else(|| if has_version { "/messages" } else { "/v1/messages" }.to_owned())
}

/// The header that names the API's version, unless the provider's entry has it.
pub(crate) fn version(target: &Target<'_>) -> Option<(HeaderName, HeaderValue)> {
    fixed_version(target).is_none().then(|| (VERSION_HEADER, HeaderValue::from_static(DEFAULT_VERSION)))
}

/// The API version that the provider's entry fixes.
pub(super) fn fixed_version<'t>(target: &Target<'t>) -> Option<&'t str> {
    let mut headers = target.provider.extra_headers.iter();
    headers.find(|(name, _)| name.eq_ignore_ascii_case("anthropic-version")).map(|(_, version)| version.as_str())
}

/// One request that is being written. Everything is decided before the first byte is written.
pub(super) struct Encoder<'r, 'a> {
    pub(super) request: &'r Request<'a>,
    pub(super) target: &'r Target<'r>,
    pub(super) parameters: Parameters<'r>,
    pub(super) plan: Plan,
    /// Whether the client sends signed thinking blocks back to a model that refuses those that do not fit the conversation. The model must
    /// then be told to drop them.
    pub(super) binds_thoughts: bool,
    pub(super) tools: &'r [Tool<'a>],
    /// Whether the client offers no tools, and the tools that were written are only those of earlier calls. They must not be called again.
    pub(super) only_called_before: bool,
    pub(super) tool_choice: Option<ToolChoice<'a>>,
    /// An instruction to call a tool, for a model that cannot be forced to.
    demand: Option<String>,
    pub(super) output: Output<'r, 'a>,
}

impl<'r, 'a> Encoder<'r, 'a> {
    fn new(request: &'r Request<'a>, target: &'r Target<'r>, call: &ChatCall) -> Result<Encoder<'r, 'a>, RequestError> {
        let mut parameters = Parameters::new(target, request.thinking()?);
        let quirks = target.quirks;
        let tools = parameters.take("tools", request.tools.as_deref()).unwrap_or_default();
        let tool_choice = request.tool_choice()?.filter(|_| !tools.is_empty());
        let mut tool_choice = parameters.take("tool_choice", tool_choice);
        let mut forced = matches!(tool_choice, Some(ToolChoice::Required | ToolChoice::Named(_)));
        let can_be_forced = quirks.forced_tools != ForcedTools::Never;
        let mut demand = None;
        if forced && !can_be_forced {
            demand = tool_choice.as_ref().and_then(ToolChoice::in_words);
            parameters.change("tool_choice", "the tool call is requested in the prompt, and not enforced");
            tool_choice = None;
            forced = false;
        }

        let able = parameters.supports("reasoning") && quirks.reasoning != ReasoningStyle::None;
        let context = target.context_length.filter(|_| quirks.shared_context);
        // Even if a prompt is too long by our estimate it may fit, and only the API knows that exactly.
        let left = context.and_then(|context| context.checked_sub(call.prompt_tokens_estimate())).filter(|left| *left > 0);
        let room = Room::of(target, left);
        let plan = Plan::new(request, request.thinking()?, quirks, room, able, forced);
        if plan.dropped {
            parameters.drop("reasoning");
        } else if plan.changed {
            parameters.change("reasoning", "the closest reasoning setting that the model supports is used");
        }
        if request.max_output.is_some_and(|stated| stated > plan.max_tokens) {
            let Change { field, instead } = Change::output_limit("max_tokens");
            parameters.change(field, instead);
        }
        // A client of the same API gets the response as it comes, and would see the tool that is used for structured output.
        let is_seen = call.api() == Api::Messages && call.is_as_sent();
        let can_force = tools.is_empty() && !plan.thinks() && can_be_forced && !is_seen;
        let output = Output::choose(request, &mut parameters, quirks, can_force)?;
        let binds_thoughts = quirks.binds_thoughts && plan.mode != Mode::BetweenTools && has_signed_reasoning(request);
        Ok(Encoder { request, target, parameters, plan, binds_thoughts, tools, only_called_before: false, tool_choice, demand, output })
    }

    /// Writes the body; returns whether it refers to stored files.
    fn write(&mut self, json: &mut Json<'_>) -> Result<bool, RequestError> {
        json.open_object();
        let cloud_api = self.target.quirks.cloud_api;
        if !cloud_api.omits("model") {
            json.string_at("model", self.target.model);
        }
        json.key("max_tokens");
        json.integer(self.plan.max_tokens);
        if self.target.stream && !cloud_api.omits("stream") {
            json.key("stream");
            json.boolean(true);
        }
        self.write_system(json)?;
        json.array_at("messages");
        let mut conversation = Conversation::new(json, self.target.quirks);
        conversation.write(self.request, self.demand.as_deref())?;
        let uses_files = conversation.uses_files;
        if conversation.has_system_as_user {
            self.parameters.change("messages", SYSTEM_AS_USER);
        }
        if conversation.goes_on {
            self.parameters.change("messages", "the prompt asks the model to continue the last message");
        }
        json.close_array();
        self.write_tools(json)?;
        self.write_tool_choice(json);
        self.write_thinking(json);
        self.write_output_config(json);
        self.write_sampling(json)?;
        self.write_account(json);
        content::write_cache(json, self.request.cache_control.as_ref())?;
        json.close_object();
        self.note_what_has_no_word();
        Ok(uses_files)
    }

    fn write_system(&self, json: &mut Json<'_>) -> Result<(), RequestError> {
        let instruction = self.output.instruction();
        if instruction.is_none() && !self.request.has_system() {
            return Ok(());
        }
        json.array_at("system");
        system::write(self.request, json)?;
        if let Some(instruction) = instruction {
            json.open_object();
            json.string_at("type", "text");
            json.string_at("text", &instruction);
            json.close_object();
        }
        json.close_array();
        Ok(())
    }

    fn write_thinking(&self, json: &mut Json<'_>) {
        let hidden = self.request.hides_reasoning();
        match self.plan.mode {
            Mode::Absent if self.binds_thoughts => {
                // The model thinks like this by default. It is written only because `block_binding` needs this object.
                json.object_at("thinking");
                json.string_at("type", "adaptive");
                self.write_binding(json);
                json.close_object();
            }
            Mode::Absent => {}
            Mode::BetweenTools => {
                json.object_at("thinking");
                json.string_at("type", "between_tools");
                json.close_object();
            }
            Mode::Disabled => {
                json.object_at("thinking");
                json.string_at("type", "disabled");
                json.close_object();
            }
            Mode::Enabled { budget } => {
                json.object_at("thinking");
                json.string_at("type", "enabled");
                json.key("budget_tokens");
                json.integer(budget);
                if hidden && self.target.quirks.hides_thoughts {
                    json.string_at("display", "omitted");
                }
                json.close_object();
            }
            Mode::Adaptive => {
                json.object_at("thinking");
                json.string_at("type", "adaptive");
                // Always written, because the default differs between generations of models.
                json.string_at("display", if hidden { "omitted" } else { "summarized" });
                self.write_binding(json);
                json.close_object();
            }
        }
    }

    /// Asks the API to drop thinking blocks that no longer fit. A block is signed together with the text before it, and clients edit their
    /// conversations.
    fn write_binding(&self, json: &mut Json<'_>) {
        if self.binds_thoughts {
            json.object_at("block_binding");
            json.string_at("prefix_mismatch_behavior", "drop_block");
            json.close_object();
        }
    }

    /// Writes effort and output format, which are in the same object.
    fn write_output_config(&mut self, json: &mut Json<'_>) {
        let effort = self.plan.effort.or_else(|| self.effort_of_verbosity());
        if self.plan.effort.is_some() {
            self.parameters.drop_given("verbosity", &self.request.verbosity);
        }
        let schema = match &self.output {
            Output::Native(schema) => Some(schema),
            Output::Free | Output::Tool(_) | Output::Instruction(_) => None,
        };
        if effort.is_none() && schema.is_none() {
            return;
        }
        json.object_at("output_config");
        if let Some(effort) = effort {
            json.string_at("effort", effort.as_str());
        }
        if let Some(schema) = schema {
            json.object_at("format");
            json.string_at("type", "json_schema");
            json.key("schema");
            json.raw(schema);
            json.close_object();
        }
        json.close_object();
    }

    /// If the client says nothing about reasoning, verbosity is sent as the API's effort.
    fn effort_of_verbosity(&mut self) -> Option<Effort> {
        let verbosity = self.parameters.take("verbosity", self.request.verbosity.as_deref())?;
        let takes_effort = matches!(self.target.quirks.thinking, ThinkingStyle::EffortOrBudget | ThinkingStyle::Effort);
        let effort = Effort::parse(verbosity).filter(|_| takes_effort);
        if effort.is_none() {
            self.parameters.drop("verbosity");
        }
        let effort = effort?;
        Some(effort.nearest(&self.target.quirks.efforts).unwrap_or(effort))
    }

    fn write_account(&mut self, json: &mut Json<'_>) {
        // Both fields identify an end user for abuse detection.
        let identifier = self.request.safety_identifier.and_then(JsonStr::from_raw).map(JsonStr::decode);
        if let Some(user) = self.target.user.or(identifier.as_deref()) {
            json.object_at("metadata");
            json.string_at("user_id", user);
            json.close_object();
        }
        match self.request.service_tier.as_deref() {
            Some("auto" | "priority") => json.string_at("service_tier", "auto"),
            Some("default" | "standard") => json.string_at("service_tier", "standard_only"),
            Some(_) => self.parameters.drop("service_tier"),
            None => {}
        }
    }

    fn note_what_has_no_word(&mut self) {
        let request = self.request;
        let parameters = &mut self.parameters;
        parameters.drop_given("min_p", &request.min_p);
        parameters.drop_given("top_a", &request.top_a);
        parameters.drop_given("frequency_penalty", &request.frequency_penalty);
        parameters.drop_given("presence_penalty", &request.presence_penalty);
        parameters.drop_given("repetition_penalty", &request.repetition_penalty);
        parameters.drop_given("seed", &request.seed);
        parameters.drop_given("logit_bias", &request.logit_bias);
        parameters.drop_given("logprobs", &request.logprobs.filter(|&asked| asked));
        parameters.drop_given("top_logprobs", &request.top_logprobs);
        parameters.drop_given("prediction", &request.prediction);
        parameters.drop_given("image_config", &request.image_config);
        parameters.drop_given("n", &request.n.filter(|&n| n > 1));
        let media = request.modalities.iter().flatten().find(|modality| &***modality != "text");
        parameters.drop_given("modalities", &media);
    }
}

//! Capabilities of models and providers, as data: where each deviates from its dialect, and which API it uses for what.
//!
//! [`Quirks`] holds everything that an encoder needs to know about an endpoint. It is put together once, when the endpoint becomes known:
//! from the [vendors' files](crate::vendor), the catalog's reasoning settings and then an operator's [`Corrections`]; see
//! [`ProviderInfo::quirks_of`](crate::ProviderInfo::quirks_of). No request looks anything up by name.

mod pattern;

use std::num::NonZeroUsize;

use serde::{Deserialize, Serialize};

pub use pattern::{BadPattern, ModelName, NamePattern};

use crate::{
    api::Api,
    call::RequestFacts,
    cloud::CloudApi,
    dialect::Dialect,
    field::Field,
    reasoning::{Effort, Thinking},
};

macro_rules! quirks {
    ($($(#[$doc:meta])* $name:ident: $kind:ty = $usual:expr,)*) => {
        /// Departures from the dialect. The default is what OpenAI itself did at first, and what most copies do still.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct Quirks {
            $($(#[$doc])* pub $name: $kind,)*
        }

        impl Default for Quirks {
            fn default() -> Self {
                Self { $($name: $usual,)* }
            }
        }

        /// Some quirks of some models. What is not given stays as it is.
        #[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Quirks"))]
        #[serde(deny_unknown_fields, default)]
        pub struct Corrections {
            $($(#[$doc])* pub $name: Option<$kind>,)*
            /// Further top-level fields that are rejected.
            pub also_rejects: Vec<String>,
            /// Top-level fields that are not rejected after all.
            pub accepts: Vec<String>,
        }

        impl Quirks {
            /// Takes over what `corrections` say.
            pub fn correct(&mut self, corrections: &Corrections) {
                $(if let Some(given) = &corrections.$name {
                    self.$name.clone_from(given);
                })*
                for name in &corrections.also_rejects {
                    if !self.rejects.contains(name) {
                        self.rejects.push(name.clone());
                    }
                }
                self.rejects.retain(|name| !corrections.accepts.contains(name));
                self.accepts_without_reasoning.retain(|name| !corrections.also_rejects.contains(name));
            }
        }
    };
}

quirks! {
    /// How it wants the output limit to be called.
    max_tokens_field: MaxTokensField = MaxTokensField::AsSent,
    /// Request fields that it rejects; they are left out. `structured_outputs` stands for a `response_format` with a schema.
    rejects: Vec<String> = Vec::new(),
    /// Fields of `rejects` that it takes while the model is told not to reason.
    accepts_without_reasoning: Vec<String> = Vec::new(),
    /// It accepts `stream_options.include_usage`.
    stream_options: bool = true,
    /// How it is told to reason.
    reasoning: ReasoningStyle = ReasoningStyle::Effort,
    /// Efforts it accepts; others are replaced by the nearest. Empty = all of them.
    efforts: Vec<Effort> = Vec::new(),
    /// It knows the role `developer`; otherwise the role is written `system`.
    developer_role: bool = false,
    /// It is a router itself and understands the gateway's own fields (`models`, `provider`, `plugins` …).
    aggregator: bool = false,
    /// It accepts `user`.
    user: bool = true,
    /// Fields of messages, of their parts and of their tool calls that it rejects with 400 or 422, although other vendors' responses
    /// have them and clients give them back; they are left out. `cache_control` is left out of tools too.
    message_rejects: Vec<String> = Vec::new(),
    /// Where its responses have the model's reasoning. Only `tags` changes how they are read. For `openai-chat`.
    reasoning_in: ReasoningPlace = ReasoningPlace::Unknown,
    /// Where it reads a model's earlier reasoning.
    thoughts: ReasoningField = ReasoningField::AsReturned,
    /// Which ids of tool calls it takes; others are replaced, the same one always by the same.
    call_ids: CallIds = CallIds::Any,
    /// It serves OpenAI's Responses API beside chat completions.
    responses_api: bool = false,
    /// The model has no chat completions, so every request goes to the Responses API. Needs `responses_api`.
    responses_only: bool = false,
    /// Whether chat completions take function tools while the model reasons.
    chat_tools: ChatTools = ChatTools::Always,
    /// It takes tools of type `custom`, whose input is a text, and tools in namespaces; others get functions in their place. For both APIs
    /// of OpenAI.
    custom_tools: bool = false,
    /// Whether the model can be made to call a tool.
    forced_tools: ForcedTools = ForcedTools::Always,
    /// It goes on with a response that the client began: the last message may be the assistant's.
    prefill: bool = true,
    /// It takes system messages between the turns; otherwise they are sent as text of the user. For `anthropic-messages`.
    late_system: bool = false,
    /// Add prompt cache breakpoints to a conversation that has none, unless the client uses the Messages API. For `anthropic-messages`, and
    /// for Claude at an aggregator.
    cache_breakpoints: bool = true,
    /// It rejects unsigned thinking blocks, empty text, and tool call ids that are repeated or have other characters than letters, digits,
    /// `_` and `-`. A Messages client's history is repaired for it.
    strict_history: bool = false,
    /// Chat completions take `web_search_options`. Otherwise such a request goes to the provider's Responses API, if it has one.
    chat_search: bool = false,
    /// It takes web search together with function tools; otherwise the search is dropped. For `gemini`.
    search_with_functions: bool = true,
    /// Most texts in one embeddings request. A longer list is sent in several requests.
    max_embedding_batch: Option<NonZeroUsize> = None,
    /// The cost in its responses is what it bills. It is charged instead of prices that are marked `list_price`.
    authoritative_cost: bool = false,
    /// Tokens that only its `total_tokens` has are priced as input, and not as output. For `openai-chat`.
    total_has_more_input: bool = false,
    /// How the model is told to think, by APIs that know budgets and efforts: `anthropic-messages` and `gemini`.
    thinking: ThinkingStyle = ThinkingStyle::Budget,
    /// Fewest and most tokens of a budget. Default: what the dialect's first models take.
    thinking_budget: Option<TokenRange> = None,
    /// How the model is told not to think.
    thinking_off: ThinkingOff = ThinkingOff::Disabled,
    /// The model thinks without being asked, and shows it when told to. For `gemini`.
    thinks_unasked: bool = false,
    /// It can think without showing what. For `anthropic-messages`.
    hides_thoughts: bool = false,
    /// A signed thought is only taken back after exactly what stood before it; others are to be dropped. For `anthropic-messages`.
    binds_thoughts: bool = false,
    /// It takes `temperature` or `top_p`, not both. For `anthropic-messages`.
    one_sampler: bool = false,
    /// Prompt and output limit together must fit into the context.
    shared_context: bool = false,
    /// Schemas of responses and of strict tools must be closed, and without bounds. For `anthropic-messages`.
    closed_schemas: bool = false,
    /// The schema of a tool may begin with a choice (`anyOf`, `oneOf`, `allOf`).
    schema_choices: bool = true,
    /// It takes one system message, as the first. Leading ones are merged, and later ones are sent as text of the user. For `openai-chat`.
    one_system: bool = false,
    /// The user and the model must take turns: what one of them says in a row becomes one message, and system messages after the first turn are
    /// the user's. For `openai-chat`.
    alternates: bool = false,
    /// It reads the arguments of earlier calls and rejects what is no JSON, even no text at all, which becomes `{}`. For `openai-chat`.
    reads_arguments: bool = false,
    /// It rejects tools without `parameters`; they get the schema of an empty object. For `openai-chat`.
    needs_parameters: bool = false,
    /// It takes `stop` as a list only. For `openai-chat`.
    stop_as_list: bool = false,
    /// Its `temperature` ends at 1; a higher one is lowered to that. For `openai-chat`.
    temperature_to_one: bool = false,
    /// Function tools exclude search and a fixed form of the response. For `gemini`.
    functions_alone: bool = false,
    /// It rejects calls of the turn in progress without a signature. For `gemini`.
    signs_calls: bool = false,
    /// Which images and files it takes within the result of a tool; others follow the result.
    result_media: ResultMedia = ResultMedia::Any,
    /// In whose shape it is asked for embeddings. For `openai-chat`.
    embeddings_api: EmbeddingsApi = EmbeddingsApi::Openai,
    /// It accepts `input_type` beside texts that are to become vectors, in the client's words. For `openai-chat`.
    input_type: bool = false,
    /// How it wants the length of vectors to be called.
    dimensions_field: DimensionsField = DimensionsField::Dimensions,
    /// The cloud's API that serves the model. Set it for a name that does not show the model, such as an ARN. Default: chosen by the name.
    cloud_api: CloudApi = CloudApi::None,
    /// After a block by the provider's content policy, only a fallback model may respond. `true`: none may, if a filter that you configured
    /// there has blocked. `false`: another provider of the same model may too.
    final_filter: Option<bool> = None,
    /// It takes tools in a streamed request; otherwise the response is asked for whole, and streamed to the client. For `bedrock-converse`.
    streams_tools: bool = true,
    /// It takes nothing else in a turn with tool results. For `bedrock-converse`.
    results_alone: bool = false,
    /// Where it takes the client's cache breakpoints. For `bedrock-converse`. In `openai-chat`, any but `none` moves a message's to its last part.
    cache_points: CachePoints = CachePoints::None,
}

/// The name of the output limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum MaxTokensField {
    /// Both names are understood.
    #[default]
    AsSent,
    /// Only the older `max_tokens`.
    MaxTokens,
    /// Only the newer `max_completion_tokens`.
    MaxCompletionTokens,
}

/// Ids of tool calls that a provider takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CallIds {
    /// Whatever another provider made.
    #[default]
    Any,
    /// At most forty characters.
    AtMostForty,
    /// Exactly nine letters and digits.
    ExactlyNine,
    /// None at all: results are told apart by their order.
    None,
}

/// The field of an assistant message in which a provider reads what the model thought before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[cfg_attr(feature = "schema", schemars(rename = "ThoughtsMember"))]
pub enum ReasoningField {
    /// Where it returns reasoning; see `reasoning_in`.
    #[default]
    AsReturned,
    /// Whatever the client used.
    AsSent,
    /// `reasoning`.
    Reasoning,
    /// `reasoning_content`.
    ReasoningContent,
    /// `reasoning_content`, and a message of the assistant without it is rejected.
    ReasoningContentAlways,
    /// A part of the type `thinking` at the start of the content.
    ThinkingPart,
    /// Between `<think>` tags at the start of the content.
    Tags,
}

/// Where a provider's chat completions return reasoning.
// Of several places in one response, the last in this list counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ReasoningPlace {
    /// Each edge learns it from the first response that has any. Until then, reasoning goes back as sent and as `reasoning_content`.
    #[default]
    Unknown,
    /// Nowhere.
    None,
    /// `reasoning`.
    Reasoning,
    /// `reasoning_content`.
    ReasoningContent,
    /// A part of the type `thinking`.
    ThinkingPart,
    /// `reasoning_details`, as OpenRouter has them.
    ReasoningDetails,
    /// Between `<think>` or `<reasoning>` tags at the start of the content. They are split off for every client.
    Tags,
}

/// How a provider is told to reason, or not to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ReasoningStyle {
    /// `reasoning_effort: "low" | "medium" | "high" …`
    #[default]
    Effort,
    /// The `reasoning` object of OpenRouter, as sent.
    Object,
    /// `thinking: {type: "enabled" | "disabled"}`, and `reasoning_effort` where it has `efforts`.
    Thinking,
    /// `reasoning_effort: "none" | "default"`.
    NoneOrDefault,
    /// `enable_thinking: bool` and `thinking_budget: tokens`.
    EnableThinking,
    /// `chat_template_kwargs: {enable_thinking: bool}`, as self-hosted engines take it.
    TemplateKwargs,
    /// `reasoningConfig: {maxReasoningEffort}`, as Amazon Nova takes it. For `bedrock-converse`.
    ReasoningConfig,
    /// It cannot be told; the fields are dropped.
    None,
}

/// Where a model takes cache breakpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum CachePoints {
    /// Nowhere.
    #[default]
    None,
    /// In the system prompt and in messages.
    Messages,
    /// Also among the tools.
    Everywhere,
}

/// Whether chat completions take function tools from a model that reasons.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ChatTools {
    /// They do.
    #[default]
    Always,
    /// Not beside an effort, unless it is `none`.
    WithoutEffort,
    /// Only beside the effort `none`: the model reasons unless told not to.
    OnlyWithoutReasoning,
    /// They do not: the model always reasons.
    Never,
}

/// Whether a model can be made to call a tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ForcedTools {
    /// It can.
    #[default]
    Always,
    /// Only while it does not think, so that thinking gives way.
    WithoutThinking,
    /// Only with `required`. For a named tool, it gets only that tool. For `openai-chat`.
    Unnamed,
    /// It cannot; it is asked to in words.
    Never,
}

/// How a model is told to think, by APIs that know budgets and efforts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ThinkingStyle {
    /// It does not think.
    None,
    /// A token budget.
    #[default]
    Budget,
    /// An effort, or still a budget.
    EffortOrBudget,
    /// An effort only.
    Effort,
}

/// How a model that thinks by effort is told not to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ThinkingOff {
    /// `disabled`.
    #[default]
    Disabled,
    /// `between_tools`: nothing before the response, a few words between calls.
    BetweenTools,
    /// It cannot be told; the lowest effort is the nearest.
    Never,
}

/// Images and files within the result of a tool.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ResultMedia {
    /// As everywhere.
    #[default]
    Any,
    /// Only with their data, not by address.
    Inline,
    /// None.
    None,
}

/// A shape of embeddings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum EmbeddingsApi {
    /// OpenAI's `/embeddings`.
    #[default]
    Openai,
    /// Cohere's own `/v2/embed`.
    Cohere,
}

/// The name of the wanted length of vectors.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DimensionsField {
    /// `dimensions`, as OpenAI has it.
    #[default]
    Dimensions,
    /// `output_dimension`.
    OutputDimension,
}

/// The fewest and the most tokens of a thinking budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TokenRange {
    /// Fewest tokens.
    pub least: u32,
    /// Most tokens.
    pub most: u32,
    /// What comes nearest to not thinking.
    #[serde(default)]
    pub off: u32,
}

/// The parts of a request that some models reject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequiredFeatures {
    thinking: Thinking,
    tools: bool,
    custom_tools: bool,
    forced_tool: bool,
    /// Whether the client has already begun the response.
    prefill: bool,
    /// The only dialect that can express everything that was asked, if there is only one.
    only: Option<Dialect>,
}

impl RequiredFeatures {
    /// Reads these parts of `call`; `None` if every model accepts the request as it is.
    pub fn of(call: &RequestFacts) -> Option<Self> {
        let prefill = call.prompt().ends_with_assistant;
        let only = if call.loses_elsewhere() { call.api().dialect() } else { None };
        let custom_tools = call.has_custom_tools();
        let required =
            Self { thinking: call.thinking(), tools: call.has_tools(), custom_tools, forced_tool: call.forces_tool(), prefill, only };
        (required.thinking != Thinking::Unset || required.tools || prefill || only.is_some()).then_some(required)
    }
}

impl Quirks {
    /// Whether the top-level field `name` is rejected if the client asks for this `thinking`.
    pub fn rejects(&self, name: &str, thinking: impl FnOnce() -> Thinking) -> bool {
        let is_in = |names: &[String]| names.iter().any(|known| known == name);
        let can_be_off = || self.efforts.is_empty() || self.efforts.contains(&Effort::None);
        is_in(&self.rejects) && !(is_in(&self.accepts_without_reasoning) && can_be_off() && thinking() == Thinking::Off)
    }

    /// Whether it accepts this effort.
    pub fn takes(&self, effort: Effort) -> bool {
        self.efforts.is_empty() || self.efforts.contains(&effort)
    }

    /// Where chat completions get earlier reasoning. It is `AsReturned` only while nobody knows where that is.
    pub fn thoughts_in_chat(&self) -> ReasoningField {
        let unless_rejected =
            |name: &str, field| if self.message_rejects.iter().any(|rejected| rejected == name) { ReasoningField::AsSent } else { field };
        match (self.thoughts, self.reasoning_in) {
            (ReasoningField::AsReturned, place) => match place {
                ReasoningPlace::Unknown if self.message_rejects.iter().any(|name| name.starts_with("reasoning")) => ReasoningField::AsSent,
                ReasoningPlace::Unknown if self.reasoning == ReasoningStyle::Object => ReasoningField::AsSent,
                ReasoningPlace::Unknown => ReasoningField::AsReturned,
                ReasoningPlace::None | ReasoningPlace::ReasoningDetails => ReasoningField::AsSent,
                ReasoningPlace::Reasoning => unless_rejected("reasoning", ReasoningField::Reasoning),
                ReasoningPlace::ReasoningContent => unless_rejected("reasoning_content", ReasoningField::ReasoningContent),
                ReasoningPlace::ThinkingPart => ReasoningField::ThinkingPart,
                ReasoningPlace::Tags => ReasoningField::Tags,
            },
            (stated, _) => stated,
        }
    }

    /// Whether its Responses API reads the text of reasoning items, and not only what it has encrypted.
    pub fn reads_plain_reasoning(&self) -> bool {
        !matches!(self.thoughts, ReasoningField::AsReturned | ReasoningField::AsSent)
    }

    /// Whether a provider of the dialect `own` does exactly what was asked, and not only something similar.
    pub fn serves(&self, required: RequiredFeatures, own: Dialect) -> bool {
        let own = self.cloud_api.dialect().unwrap_or(own);
        let thinks = match required.thinking {
            Thinking::Unset | Thinking::Budget(_) => true,
            Thinking::Effort(effort) => self.takes(effort),
            Thinking::Off if self.thinking_off == ThinkingOff::Never => false,
            Thinking::Off if matches!(own, Dialect::AnthropicMessages | Dialect::BedrockConverse) => true,
            Thinking::Off => self.reasoning != ReasoningStyle::Effort || self.takes(Effort::None),
        };
        let calls = match self.forced_tools {
            ForcedTools::Always | ForcedTools::Unnamed => true,
            ForcedTools::WithoutThinking => !required.forced_tool || required.thinking == Thinking::Off,
            ForcedTools::Never => !required.forced_tool,
        };
        let calls = calls && (self.custom_tools || !required.custom_tools);
        let by_chat = own == Dialect::OpenaiChat && !self.responses_api;
        let reasons = !(by_chat && required.tools && self.chat_rejects_tools_while(required.thinking));
        let speaks = required.only.is_none_or(|only| only == own || (only == Dialect::OpenaiResponses && self.responses_api));
        thinks && calls && reasons && speaks && (self.prefill || !required.prefill)
    }

    /// The API that a provider of the dialect `own` uses for `call`: the Responses API accepts what chat completions reject.
    pub fn dialect_for(&self, own: Dialect, call: &RequestFacts) -> Dialect {
        let shows = || self.result_media == ResultMedia::None && call.prompt().media_in_results;
        let searches = || !self.chat_search && call.paid_options().is_some() && call.raw(Field::WebSearchOptions).is_some();
        match self.cloud_api.dialect().unwrap_or(own) {
            Dialect::OpenaiChat if self.responses_api && (self.responses_only || call.api() == Api::Responses) => Dialect::OpenaiResponses,
            Dialect::OpenaiChat if self.responses_api && (shows() || searches() || self.chat_rejects_tools(call)) => {
                Dialect::OpenaiResponses
            }
            own => own,
        }
    }

    /// Whether chat completions reject `call` because it has tools and the model would reason.
    pub fn chat_rejects_tools(&self, call: &RequestFacts) -> bool {
        self.chat_tools != ChatTools::Always && call.has_tools() && self.chat_rejects_tools_while(call.thinking())
    }

    fn chat_rejects_tools_while(&self, thinking: Thinking) -> bool {
        match self.chat_tools {
            ChatTools::Always => false,
            ChatTools::WithoutEffort => matches!(thinking, Thinking::Effort(_) | Thinking::Budget(_)),
            ChatTools::OnlyWithoutReasoning => thinking != Thinking::Off,
            ChatTools::Never => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        call::{ChatCall, ReadLimits},
        provider::ProviderCatalog,
    };

    fn quirks(provider: &str, model: &str) -> Quirks {
        ProviderCatalog::shipped().get(provider).unwrap().quirks_of(ModelName { slug: model, upstream: model })
    }

    #[test]
    fn it_is_known_beforehand_who_serves_a_request_as_it_is() {
        let call = |fields: &str| {
            let body = format!(r#"{{"messages":[{{"role":"user","content":"x"}}]{fields}}}"#);
            ChatCall::read(body.into(), &ReadLimits::default()).unwrap()
        };
        let forced = r#","tools":[{"type":"function","function":{"name":"f"}}],"tool_choice":"required""#;
        for (provider, model, fields, expected) in [
            ("anthropic", "claude-opus-5", forced, true),
            ("anthropic", "claude-opus-5-5", forced, false),
            ("deepseek", "deepseek-v4-pro", forced, false),
            ("openai", "gpt-5.6-sol", forced, true),
            ("anthropic", "claude-opus-5-5", r#","reasoning_effort":"none""#, false),
            ("anthropic", "claude-sonnet-5-5", r#","reasoning_effort":"none""#, true),
            ("deepseek", "deepseek-v4-pro", r#","reasoning_effort":"none""#, true),
            ("openai", "gpt-5", r#","reasoning_effort":"none""#, false),
            ("openai", "gpt-5.1", r#","reasoning_effort":"minimal""#, false),
            ("openai", "gpt-4o", r#","reasoning_effort":"minimal""#, true),
        ] {
            let required = RequiredFeatures::of(&call(fields)).unwrap();
            let own = ProviderCatalog::shipped().get(provider).unwrap().dialect;
            assert_eq!(quirks(provider, model).serves(required, own), expected, "{provider} {model} {fields}");
        }
        assert_eq!(RequiredFeatures::of(&call("")), None, "every model serves a plain request");
        let prefill = r#"{"messages":[{"role":"user","content":"x"},{"role":"assistant","content":"y"}]}"#;
        let required = RequiredFeatures::of(&ChatCall::read(prefill.into(), &ReadLimits::default()).unwrap()).unwrap();
        for (model, expected) in [("claude-sonnet-4-5", true), ("claude-sonnet-4-6", false)] {
            assert_eq!(quirks("anthropic", model).serves(required, Dialect::AnthropicMessages), expected, "{model}");
        }
    }

    #[test]
    fn the_responses_api_serves_what_chat_rejects() {
        let tools = r#","tools":[{"type":"function","function":{"name":"f"}}]"#;
        let read = |messages: &str, fields: &str| {
            let body = format!(r#"{{"messages":[{{"role":"user","content":"x"}}{messages}]{fields}}}"#);
            ChatCall::read(body.into(), &ReadLimits::default()).unwrap()
        };
        let shown = r#",{"role":"tool","tool_call_id":"a","content":[{"type":"image_url","image_url":{"url":"data:,"}}]}"#;
        let none = format!(r#"{tools},"reasoning_effort":"none""#);
        let low = format!(r#"{tools},"reasoning_effort":"low""#);
        for (provider, model, call, expected) in [
            ("openai", "gpt-5.6-sol", read("", tools), Dialect::OpenaiResponses),
            ("openai", "gpt-5.6-sol", read("", &none), Dialect::OpenaiChat),
            ("openai", "gpt-5.6-sol", read("", ""), Dialect::OpenaiChat),
            ("azure", "gpt-6.1-sol", read("", &none), Dialect::OpenaiResponses),
            ("openai", "gpt-5.4", read("", tools), Dialect::OpenaiChat),
            ("openai", "gpt-5.4", read("", &low), Dialect::OpenaiResponses),
            ("openai", "gpt-4o", read("", &low), Dialect::OpenaiChat),
            ("openai", "gpt-4o", read(shown, tools), Dialect::OpenaiResponses),
            ("groq", "openai/gpt-oss-20b", read(shown, &low), Dialect::OpenaiChat),
        ] {
            let own = ProviderCatalog::shipped().get(provider).unwrap().dialect;
            assert_eq!(quirks(provider, model).dialect_for(own, &call), expected, "{provider} {model} {:?}", call.body());
        }
    }

    #[test]
    fn an_operator_corrects_what_ships() {
        let mut info = ProviderCatalog::shipped().get("openai").unwrap().clone();
        let model = ModelName { slug: "openai/gpt-5-mini", upstream: "gpt-5-mini" };
        assert!(info.quirks_of(model).rejects.iter().any(|name| name == "stop"));
        let correction = Corrections { accepts: vec!["stop".to_owned()], also_rejects: vec!["seed".to_owned()], ..Corrections::default() };
        info.corrections.models.push(("*gpt-5-mini*".parse().unwrap(), correction));
        let corrected = info.quirks_of(model);
        assert!(!corrected.rejects.iter().any(|name| name == "stop") && corrected.rejects.iter().any(|name| name == "seed"));
        info.corrections.provider = Corrections { efforts: Some(vec![Effort::High]), ..Corrections::default() };
        assert_eq!(info.quirks_of(model).efforts, [Effort::High], "said of the whole provider, it still wins over what ships");
        assert!(info.quirks_of(ModelName { slug: "openai/gpt-5", upstream: "gpt-5" }).rejects.iter().any(|name| name == "stop"));
    }
}

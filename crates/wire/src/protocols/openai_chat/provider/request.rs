//! The request: the client's bytes with a few fields replaced, renamed, removed or added.

use smallvec::SmallVec;
use tidegate_json::{
    Edits, Json, quoted,
    scan::{Kind, ScanError},
};

use super::{history, reasoning, turns};
use crate::model::{
    call::{ChatCall, JsonField, ResponseFormat, remove},
    canonical::{OutputFormat, OutputShape, in_words},
    change::{Change, SYSTEM_AS_USER},
    error::RequestError,
    field::{Field, Treatment},
    quirks::{ChatTools, ForcedTools, MaxTokensField, Quirks},
    reasoning::Thinking,
    schema::RULE_IN_WORDS,
    target::{Target, UpstreamRequest},
};

/// Writes `call` for an upstream that speaks the same dialect.
pub(crate) fn encode(call: &ChatCall, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
    let rejects_tools = target.quirks.chat_rejects_tools(call);
    if rejects_tools && target.quirks.chat_tools == ChatTools::Never {
        return Err(RequestError::invalid(
            Field::Tools.name(),
            "this model does not support tools through its provider's Chat Completions API",
        ));
    }
    let unthinking = if rejects_tools {
        Some("reasoning is disabled, because the model does not support tools with it")
    } else if target.quirks.forced_tools == ForcedTools::WithoutThinking && call.forces_tool() && call.thinking() != Thinking::Off {
        Some("reasoning is disabled, because the model does not support a forced tool call with it")
    } else {
        None
    };
    let mut writer = Writer {
        call,
        target,
        quirks: target.quirks,
        edits: Edits::default(),
        unthinking,
        instruction: None,
        appended: Vec::new(),
        dropped: SmallVec::new(),
        changed: SmallVec::new(),
    };
    writer.write();
    let unread = |error: ScanError| RequestError::invalid(Field::Messages.name(), error.to_string());
    if !target.quirks.schema_choices && history::simplify_schemas(call, &mut writer.edits)? {
        writer.change(Field::Tools.name(), RULE_IN_WORDS);
    }
    if target.quirks.one_system {
        if history::one_system(call, writer.instruction.take(), &mut writer.edits).map_err(unread)? {
            writer.change(Field::Messages.name(), SYSTEM_AS_USER);
        }
    } else if let Some(instruction) = &writer.instruction {
        history::prepend_system(call, instruction, &mut writer.edits);
    }
    if target.quirks.forced_tools == ForcedTools::Unnamed {
        history::require_named_tool(call, &mut writer.edits).map_err(unread)?;
    }
    if target.quirks.alternates && turns::take_turns(call, &mut writer.edits).map_err(unread)? {
        writer.change(Field::Messages.name(), SYSTEM_AS_USER);
    }
    if target.quirks.needs_parameters {
        history::give_parameters(call, &mut writer.edits).map_err(unread)?;
    }
    if history::move_media(call, target.quirks, &mut writer.edits).map_err(unread)? {
        writer.change(Field::Messages.name(), "media from a tool result is sent after that result");
    }
    let Writer { mut edits, dropped, changed, .. } = writer;
    history::adapt(call, target.quirks, &mut edits).map_err(unread)?;
    Ok(UpstreamRequest {
        path: target.provider.chat_path.clone().unwrap_or_else(|| "/chat/completions".to_owned()),
        body: edits.apply(call.body()),
        headers: SmallVec::new(),
        dropped,
        changed,
        response_fits: true,
    })
}

struct Writer<'a> {
    call: &'a ChatCall,
    target: &'a Target<'a>,
    quirks: &'a Quirks,
    edits: Edits,
    /// Why the model must not reason although the client did not ask for that; `None` if it may.
    unthinking: Option<&'static str>,
    /// Our own system message, for what the vendor has no field for.
    instruction: Option<String>,
    /// New fields, each with a leading comma.
    appended: Vec<u8>,
    dropped: SmallVec<&'static str, 4>,
    changed: SmallVec<Change, 2>,
}

/// What happens to one field.
enum FieldAction {
    Keep,
    Remove,
    /// A new value under the same key.
    Value(Vec<u8>),
    /// A new key for the same value.
    Key(&'static str),
}

impl Writer<'_> {
    fn write(&mut self) {
        let fields = self.call.json_fields();
        let mut removed: SmallVec<bool, 32> = SmallVec::with_capacity(fields.len());
        for field in fields {
            let action = if field.kind == Kind::Null { FieldAction::Remove } else { self.action_for(field) };
            removed.push(matches!(action, FieldAction::Remove));
            match action {
                FieldAction::Keep | FieldAction::Remove => {}
                FieldAction::Value(value) => self.edits.replace(field.value, value),
                FieldAction::Key(name) => self.edits.replace(field.key.inner, name),
            }
        }
        remove(fields, &removed, &mut self.edits);
        self.append_missing();
        // `messages` is always kept, so the new fields follow another one.
        if let (Some(last), false) = (fields.last(), self.appended.is_empty()) {
            self.edits.insert(last.value.end, std::mem::take(&mut self.appended));
        }
    }

    fn action_for(&mut self, json_field: &JsonField) -> FieldAction {
        let Some(field) = json_field.field else {
            // Unknown fields pass, unless this vendor is known to reject them.
            let rejected = !self.quirks.rejects.is_empty() && self.rejects(&json_field.key.decode(self.call.body()));
            return if rejected { FieldAction::Remove } else { FieldAction::Keep };
        };
        match field.treatment() {
            Treatment::Core => self.core(field, json_field),
            Treatment::Gateway => self.gateway(field),
            Treatment::Reasoning => self.reasoning(field),
            Treatment::Parameter => self.parameter(field, json_field),
            Treatment::Extra if self.rejects(field.name()) => self.drop(field),
            Treatment::Extra if field == Field::ServiceTier && self.target.lacks_tier(self.call.service_tier()) => self.drop(field),
            Treatment::Extra => FieldAction::Keep,
        }
    }

    fn core(&mut self, field: Field, json_field: &JsonField) -> FieldAction {
        match field {
            Field::Model => FieldAction::Value(quoted(self.target.model)),
            Field::Messages => {
                // If the vendor accepts only one system message, `history::one_system` sets the roles.
                if !self.quirks.developer_role && !self.quirks.one_system {
                    for role in &self.call.messages().developer_roles {
                        self.edits.replace(*role, *b"\"system\"");
                    }
                }
                FieldAction::Keep
            }
            Field::Stream if self.call.stream() == self.target.stream => FieldAction::Keep,
            Field::Stream => FieldAction::Value(self.target.stream.to_string().into_bytes()),
            Field::StreamOptions => self.stream_options(json_field),
            Field::User => match self.target.user {
                Some(user) if self.quirks.user && !self.rejects("user") => FieldAction::Value(quoted(user)),
                _ => FieldAction::Remove,
            },
            Field::MaxTokens | Field::MaxCompletionTokens => self.output_limit(field),
            _ => FieldAction::Keep,
        }
    }

    /// Vendors reject the two names together, so only one limit is sent: the lower one, under the name that the vendor knows.
    fn output_limit(&mut self, field: Field) -> FieldAction {
        let both = self.call.raw(Field::MaxTokens).is_some() && self.call.raw(Field::MaxCompletionTokens).is_some();
        if both && field == Field::MaxTokens {
            return FieldAction::Remove;
        }
        let name = match self.quirks.max_tokens_field {
            MaxTokensField::AsSent => field.name(),
            MaxTokensField::MaxTokens => Field::MaxTokens.name(),
            MaxTokensField::MaxCompletionTokens => Field::MaxCompletionTokens.name(),
        };
        let lowered = self.target.lowered(self.call.max_output());
        if lowered.is_some() {
            self.changed.push(Change::output_limit(field.name()));
        }
        match lowered.or(self.call.max_output()) {
            Some(limit) if both || lowered.is_some() => {
                self.append(name, limit.to_string().as_bytes());
                FieldAction::Remove
            }
            _ if name == field.name() => FieldAction::Keep,
            _ => FieldAction::Key(name),
        }
    }

    fn stream_options(&mut self, field: &JsonField) -> FieldAction {
        if !self.target.stream || !self.quirks.stream_options {
            return FieldAction::Remove;
        }
        let raw = field.value.of(self.call.body());
        let mut options = crate::model::limits::options_tree(raw);
        if options.get("include_usage") == Some(&serde_json::Value::Bool(true)) {
            return FieldAction::Keep;
        }
        options.insert("include_usage".to_owned(), true.into());
        FieldAction::Value(serde_json::Value::Object(options).to_string().into_bytes())
    }

    fn gateway(&mut self, field: Field) -> FieldAction {
        // OpenAI defines it too, and so do the providers that have all of its APIs.
        if field == Field::PromptCacheOptions && !self.quirks.aggregator {
            return if self.quirks.responses_api && !self.rejects(field.name()) { FieldAction::Keep } else { self.drop(field) };
        }
        if !self.quirks.aggregator || self.rejects(field.name()) {
            return FieldAction::Remove;
        }
        match field {
            // Which model to use, and what to echo, has been decided here.
            Field::Models | Field::Route | Field::Preset | Field::Debug => FieldAction::Remove,
            // See `UpstreamRequest::add_provider_object`.
            Field::Provider => FieldAction::Remove,
            _ => FieldAction::Keep,
        }
    }

    fn reasoning(&mut self, field: Field) -> FieldAction {
        if self.unthinking.is_some() {
            return FieldAction::Remove;
        }
        let supported = (self.target.supports)("reasoning") && !self.rejects(field.name());
        let first =
            [Field::Reasoning, Field::ReasoningEffort, Field::IncludeReasoning].into_iter().find(|field| self.call.raw(*field).is_some());
        if supported {
            match reasoning::keep(self.call, field, self.quirks) {
                reasoning::Keep::AsSent => return FieldAction::Keep,
                reasoning::Keep::Replaced => {
                    // The several spellings become the one of the vendor, which is written once, at the end.
                    if first == Some(field) {
                        self.tell(self.call.thinking());
                    }
                    return FieldAction::Remove;
                }
                reasoning::Keep::Unknown => {}
            }
        }
        self.drop(field)
    }

    fn parameter(&mut self, field: Field, json_field: &JsonField) -> FieldAction {
        let name = field.name();
        // Without tools, an empty list of tools and settings for their use have no meaning, and several vendors reject them.
        let of_tools = matches!(field, Field::Tools | Field::ToolChoice | Field::ParallelToolCalls);
        if of_tools && !self.call.has_tools() {
            return FieldAction::Remove;
        }
        let orphan = of_tools && !(self.target.supports)("tools");
        if orphan || self.rejects(name) || !(self.target.supports)(name) {
            return self.drop(field);
        }
        if field == Field::Verbosity && !self.quirks.aggregator {
            // The scale of OpenAI and its copies ends at `high`.
            let beyond = matches!(json_field.value.of(self.call.body()), b"\"xhigh\"" | b"\"max\"");
            if beyond {
                self.change(name, "lowered to `high`, the highest verbosity that the model supports");
                return FieldAction::Value(quoted("high"));
            }
        }
        if field == Field::Stop && self.quirks.stop_as_list && json_field.kind == Kind::String {
            return FieldAction::Value([b"[", json_field.value.of(self.call.body()), b"]"].concat());
        }
        if field == Field::Temperature && self.quirks.temperature_to_one {
            let temperature = json_field.value.text(self.call.body()).parse::<f64>();
            if temperature.is_ok_and(|temperature| temperature > 1.0) {
                self.change(name, "the highest that the model takes is 1");
                return FieldAction::Value(b"1".to_vec());
            }
        }
        if field == Field::ToolChoice && self.quirks.forced_tools == ForcedTools::Never && self.call.forces_tool() {
            self.change(name, "changed to `auto`, because the model does not support a forced tool call");
            return FieldAction::Value(quoted("auto"));
        }
        if field == Field::ResponseFormat && self.call.response_format() == Some(ResponseFormat::JsonSchema) && !self.takes_schemas() {
            return self.schema_in_words(json_field);
        }
        FieldAction::Keep
    }

    fn takes_schemas(&self) -> bool {
        let name = Field::StructuredOutputs.name();
        !self.rejects(name) && (self.target.supports)(name)
    }

    /// Asks for any JSON by the vendor's own setting, and puts the schema into a system message before the conversation.
    fn schema_in_words(&mut self, field: &JsonField) -> FieldAction {
        let raw = field.value.text(self.call.body());
        let format: Option<OutputFormat<'_>> = tidegate_json::from_str(raw).ok();
        if let Some(OutputShape::Schema(schema)) = format.as_ref().and_then(|format| format.shape().ok()) {
            self.instruction = Some(in_words(Some(schema)));
        }
        self.change(Field::ResponseFormat.name(), "the response is JSON, but its schema is only described in the prompt");
        FieldAction::Value(b"{\"type\":\"json_object\"}".to_vec())
    }

    /// Tells the vendor how hard to think.
    fn tell(&mut self, thinking: Thinking) {
        let translated = reasoning::translate(self.call, thinking, self.quirks);
        for (name, value) in translated.fields {
            self.append(name, value.as_bytes());
        }
        if translated.changed {
            self.change("reasoning", "the closest reasoning setting that the model supports is used");
        }
    }

    fn append_missing(&mut self) {
        let target = self.target;
        if self.call.raw(Field::Model).is_none() {
            self.append("model", &quoted(target.model));
        }
        if target.stream {
            if self.call.raw(Field::Stream).is_none() {
                self.append("stream", b"true");
            }
            if self.quirks.stream_options && self.call.raw(Field::StreamOptions).is_none() {
                self.append("stream_options", b"{\"include_usage\":true}");
            }
        }
        // With this field, an aggregator sets the breakpoints that Claude needs.
        if self.quirks.aggregator && self.quirks.cache_breakpoints && target.model.contains("claude") && self.call.needs_cache_breakpoints()
        {
            self.append(Field::CacheControl.name(), b"{\"type\":\"ephemeral\"}");
        }
        if let Some(instead) = self.unthinking {
            // If the vendor rejects an effort together with tools, leaving it out has the same effect as `none`.
            if self.quirks.chat_tools != ChatTools::WithoutEffort {
                self.tell(Thinking::Off);
            }
            self.change("reasoning", instead);
        }
        if let Some(user) = target.user
            && self.quirks.user
            && self.call.raw(Field::User).is_none()
            && !self.rejects("user")
        {
            self.append("user", &quoted(user));
        }
    }

    fn append(&mut self, name: &str, value: &[u8]) {
        Json::continuing(&mut self.appended).escaped_key(name).extend_from_slice(value);
    }

    /// Leaves a field out, and reports that unless it makes no difference.
    fn drop(&mut self, field: Field) -> FieldAction {
        if !self.call.raw(field).is_some_and(|value| is_usual(field, value)) {
            self.dropped.push(field.name());
        }
        FieldAction::Remove
    }

    fn change(&mut self, field: &'static str, instead: &'static str) {
        if !self.changed.iter().any(|change| change.field == field) {
            self.changed.push(Change { field, instead });
        }
    }

    fn rejects(&self, name: &str) -> bool {
        self.quirks.rejects(name, || self.call.thinking())
    }
}

/// Whether `value` is the default, so that leaving the field out changes nothing.
fn is_usual(field: Field, value: &str) -> bool {
    let number = |usual: f64| value.parse::<f64>().is_ok_and(|number| number == usual);
    match field {
        Field::FrequencyPenalty | Field::PresencePenalty | Field::MinP | Field::TopA | Field::TopK => number(0.0),
        Field::Temperature | Field::TopP | Field::RepetitionPenalty => number(1.0),
        Field::Logprobs | Field::Store => value == "false",
        Field::ParallelToolCalls => value == "true",
        _ => false,
    }
}

#[cfg(test)]
mod tests;

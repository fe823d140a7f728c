//! For a client of Converse and a provider that has it: the client's bytes are sent with few edits, and the provider's come back.
//!
//! Limits, routing and other providers get the same request as one of the Messages API; see [`crate::adapter`].

use bytes::BytesMut;
use smallvec::SmallVec;
use tidegate_json::scan::{Checked, Kind, ScanError, Span};
use tidegate_json::sse::Event;
use tidegate_json::{Edits, Json};

use super::stream::RELAYED;
use crate::model::api::InPath;
use crate::model::bedrock_guardrail::BedrockGuardrail;
use crate::model::call::{RequestFacts, Source, Untranslatable, remove};
use crate::model::change::Change;
use crate::model::cloud::{Cloud, CloudApi, bedrock_path};
use crate::model::error::RequestError;
use crate::model::event;
use crate::model::field::{Field, Treatment};
use crate::model::provider::ProviderInfo;
use crate::model::quirks::{CachePoints, ForcedTools, Quirks, ReasoningStyle};
use crate::model::target::{Target, UpstreamRequest};

/// A request as its client wrote it.
#[derive(Debug, Clone)]
pub struct ConverseRequest {
    pub(crate) source: Source,
    pub(crate) path: InPath,
    pub(crate) notes: Notes,
}

/// What the reader of a request has found.
#[derive(Debug, Clone, Default)]
pub(crate) struct Notes {
    /// What only Converse can express.
    pub(crate) lost: Untranslatable,
    /// Reasoning that a provider of another API has signed.
    pub(crate) has_foreign_seal: bool,
    pub(crate) has_unsigned_reasoning: bool,
    pub(crate) has_cache_point: bool,
    pub(crate) names_tool: bool,
    /// A tool has a name that Bedrock rejects.
    pub(crate) has_unportable_tool_name: bool,
    /// The family whose field asks for reasoning, if only that family knows the field.
    pub(crate) reasoning_style: Option<ReasoningStyle>,
    /// Each `guardContent` block, and the plain block in its place.
    pub(crate) guarded: Vec<(Span, Vec<u8>)>,
}

impl ConverseRequest {
    /// Why only Converse can serve the request.
    pub fn needs_converse(&self) -> Option<&RequestError> {
        self.notes.lost.needed.as_deref()
    }

    /// Whether another API serves it only without some of its fields.
    pub fn loses_elsewhere(&self) -> bool {
        !self.notes.lost.fields.is_empty()
    }

    /// Whether an endpoint gets the request as it is. One that is known to reject it gets the translation, which replaces what it does not take.
    pub(crate) fn is_taken(&self, facts: &RequestFacts, quirks: &Quirks, provider: &ProviderInfo) -> bool {
        let has_converse = match quirks.cloud_api {
            CloudApi::BedrockConverse | CloudApi::BedrockInvoke => true,
            CloudApi::None => provider.cloud == Some(Cloud::Bedrock) && !quirks.responses_api,
            _ => false,
        };
        has_converse && facts.is_as_sent() && (self.needs_converse().is_some() || self.suits(facts, quirks))
    }

    fn suits(&self, facts: &RequestFacts, quirks: &Quirks) -> bool {
        let notes = &self.notes;
        let is_claude = quirks.cloud_api == CloudApi::BedrockInvoke || quirks.reasoning == ReasoningStyle::Thinking;
        let style = if is_claude { ReasoningStyle::Thinking } else { quirks.reasoning };
        let rejections = [
            notes.has_foreign_seal,
            // A fallback would get Claude's signatures and fields.
            !is_claude && self.path.model.contains("claude"),
            notes.has_unsigned_reasoning && is_claude,
            notes.has_cache_point && !is_claude && quirks.cache_points == CachePoints::None,
            notes.reasoning_style.is_some_and(|asked| asked != style),
            notes.names_tool && quirks.forced_tools == ForcedTools::Unnamed,
            facts.forces_tool() && quirks.forced_tools == ForcedTools::Never,
            facts.stream() && facts.has_tools() && !quirks.streams_tools,
            notes.has_unportable_tool_name,
            facts.parameters().any(|name| quirks.rejects(name, || facts.thinking())),
        ];
        !rejections.contains(&true)
    }

    /// Writes the request for `target`.
    pub(crate) fn encode(&self, facts: &RequestFacts, target: &Target<'_>) -> Result<UpstreamRequest, RequestError> {
        let mut request = UpstreamRequest {
            path: bedrock_path(target.model, if target.stream { "converse-stream" } else { "converse" }),
            body: SmallVec::new(),
            headers: SmallVec::new(),
            dropped: SmallVec::new(),
            changed: SmallVec::new(),
            response_fits: true,
        };
        let edits = self.edits(facts, target, &mut request).map_err(|error| RequestError::invalid("messages", error.to_string()))?;
        Ok(UpstreamRequest { body: edits.apply(&self.source.body), ..request })
    }

    fn edits(&self, facts: &RequestFacts, target: &Target<'_>, request: &mut UpstreamRequest) -> Result<Edits, ScanError> {
        let Source { body, fields } = &self.source;
        let own_guardrail = BedrockGuardrail::config_of(target.provider);
        let mut edits = Edits::default();
        let mut removed: SmallVec<bool, 16> = SmallVec::new();
        for field in fields {
            let name = field.key.decode(body);
            let value = body.checked().at(field.value);
            let is_replaced = name == BedrockGuardrail::FIELD && own_guardrail.is_some();
            removed.push(field.kind == Kind::Null || is_replaced || !is_relayed(&name, value));
            match &*name {
                "additionalModelRequestFields" if field.kind == Kind::Object => {
                    let own = body.fields(field.value.start)?;
                    let removed: Vec<bool> = own.iter().map(|field| is_of_gateway(&field.key.decode(body))).collect();
                    remove(&own, &removed, &mut edits);
                }
                "inferenceConfig"
                    if field.kind == Kind::Object
                        && let Some(limit) = target.lowered(facts.max_output()) =>
                {
                    body.field(field.value.start, "maxTokens", Kind::Number)?
                        .into_iter()
                        .for_each(|asked| edits.replace(asked, limit.to_string()));
                    request.changed.push(Change::output_limit("inferenceConfig.maxTokens"));
                }
                _ => {}
            }
        }
        remove(fields, &removed, &mut edits);
        // With `guardContent`, the operator's guardrail would read only what the client has chosen.
        if let (Some(config), Some(last)) = (own_guardrail, fields.last()) {
            let mut field = Vec::new();
            Json::continuing(&mut field).copy(BedrockGuardrail::FIELD, &config.to_string());
            edits.insert(last.value.end, field);
            self.notes.guarded.iter().for_each(|(block, plain)| edits.replace(*block, plain.clone()));
            request.dropped.extend(self.notes.lost.fields.iter().filter(|field| GUARDRAIL_OPTIONS.contains(field)).copied());
        }
        Ok(edits)
    }
}

/// Whether Bedrock gets a top-level field. Tiers have prices that the catalog lacks, and so may any field that is unknown.
pub(crate) fn is_relayed(name: &str, value: Checked<'_>) -> bool {
    match name {
        "messages" | "system" | "inferenceConfig" | "toolConfig" | "guardrailConfig" | "outputConfig" | "requestMetadata" => true,
        "additionalModelRequestFields" | "additionalModelResponseFieldPaths" => true,
        "performanceConfig" | "serviceTier" => {
            let mut is_usual = value.starts_with('{');
            let _ = value.each_field(|_, choice| is_usual &= matches!(choice.get(), "\"standard\"" | "\"default\"" | "null"));
            is_usual
        }
        _ => false,
    }
}

/// SDKs cannot add top-level fields, so clients put the gateway's among the model's.
fn is_of_gateway(name: &str) -> bool {
    matches!(name, "fallbacks" | "user") || Field::from_name(name.as_bytes()).is_some_and(|field| field.treatment() == Treatment::Gateway)
}

/// Appends an event that [`super::EventConverter`] has relayed, and skips those that it has converted.
pub(crate) fn forward(event: &Event<'_>, out: &mut BytesMut) {
    if event.name == RELAYED {
        event::write(out, RELAYED, event.data);
    }
}

/// What is lost of a guardrail that is not the client's own.
pub(crate) const GUARDRAIL_OPTIONS: [&str; 3] = ["guardContent", "trace", "guardrailConfig.streamProcessingMode"];

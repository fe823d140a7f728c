//! A whole response: the upstream's bytes with our identity and normalised finish reasons.

use bytes::Bytes;
use tidegate_json::{Json, scan::Span};

use super::{
    calls::{Delivery, StartedCalls},
    choices::Reading,
    deltas,
    envelope::{Envelope, Template},
};
use crate::{
    model::{
        api::Api,
        choice::WriteResponse,
        completion::Completion,
        facts::{Facts, Stamp},
        failure::{self, Failure, FailureKind},
        reasoning::ReasoningVisibility,
        response_options::ResponseOptions,
        usage::RawUsage,
    },
    protocols::openai_chat::client,
};

/// The `tool_calls` of a whole response, if it has any.
pub(crate) fn calls_of(response: &[u8]) -> Option<Span> {
    let stamp = Stamp { generation_id: "".into(), model: "".into(), provider: "".into(), created: 0 };
    let mut reading = Reading {
        delivery: Delivery::Whole,
        stamp: &stamp,
        reasoning_visibility: ReasoningVisibility::Shown,
        facts: &mut Facts::default(),
        begun: &mut StartedCalls::default(),
    };
    Envelope::read(response, &mut reading).ok()?.choices.calls
}

/// Reads a response that came with a success status. Some vendors send their errors that way too.
pub(crate) fn read_completion(body: Bytes, stamp: &Stamp, wanted: &ResponseOptions, write: WriteResponse) -> Result<Completion, Failure> {
    let body = wanted.think_tags.clone().and_then(|mut tags| tags.split(&body)).map_or(body, Bytes::from);
    let mut facts = Facts { total_has_more_input: wanted.total_has_more_input, ..Facts::default() };
    let mut reading = Reading {
        delivery: Delivery::Whole,
        stamp,
        reasoning_visibility: wanted.reasoning_visibility,
        facts: &mut facts,
        begun: &mut StartedCalls::default(),
    };
    let mut response = match Envelope::read(&body, &mut reading) {
        Ok(response) => response,
        Err(error) => {
            return Err(Failure::seen(FailureKind::Malformed, format!("the provider's response is not valid: {error}")));
        }
    };
    if let Some(error) = response.error {
        return Err(failure::reported_in_body(error.of(&body)));
    }
    if response.choices.count == 0 {
        return Err(failure::without_choices(&body));
    }
    if let Some(failure) = facts.native_finish_reason.as_deref().and_then(failure::of_finish_reason) {
        return Err(failure);
    }
    let usage = response.take_usage().map(|(raw, theirs)| RawUsage::new(body.slice_ref(raw), theirs));
    // Leaves room for what is added here and at the end.
    let mut head = Vec::with_capacity(body.len() + 1024);
    head.push(b'{');
    client::preamble(stamp, client::COMPLETION, &mut head);
    if response.created.is_none() {
        Json::continuing(&mut head).integer_at("created", stamp.created);
    }
    if !response.fingerprint {
        // Hosts other than OpenAI often leave it out. OpenRouter's schema requires the field, and OpenAI's a string.
        Json::continuing(&mut head).string_at("system_fingerprint", "");
    }
    // The template is used only once, so the text is copied with everything around it.
    response.choices.text = None;
    let mut template = Template { bytes: head, ..Template::default() };
    response.write(&mut template);
    if wanted.api != Api::Chat || !wanted.custom.is_empty() || wanted.restores() {
        return deltas::rewrite(&template.bytes, facts, stamp, wanted, write);
    }
    Ok(Completion::new(Api::Chat, facts, template.bytes, usage))
}

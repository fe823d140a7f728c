//! Translates the gateway's several forms of reasoning effort into the vendor's form.

use smallvec::SmallVec;

use crate::model::{
    call::ChatCall,
    field::Field,
    quirks::{Quirks, ReasoningStyle, ThinkingOff},
    reasoning::{Effort, Thinking},
};

/// Output limit that is assumed when a token budget must be translated into an effort and the client set no limit.
const ASSUMED_OUTPUT: u32 = 32_768;

/// What happens to one of the spellings.
pub(super) enum Keep {
    /// The vendor reads it as it is.
    AsSent,
    /// [`translate`] writes all spellings as one field.
    Replaced,
    /// The vendor has no setting for it.
    Unknown,
}

pub(super) fn keep(call: &ChatCall, field: Field, quirks: &Quirks) -> Keep {
    let own_word = call.raw(field).filter(|raw| field == Field::ReasoningEffort && Effort::parse(raw.trim_matches('"')).is_none());
    match quirks.reasoning {
        ReasoningStyle::None | ReasoningStyle::ReasoningConfig => Keep::Unknown,
        // Other vendors have their default without the field.
        style if own_word == Some("\"default\"") && style != ReasoningStyle::NoneOrDefault => Keep::Replaced,
        _ if own_word.is_some() => Keep::AsSent,
        ReasoningStyle::Object => Keep::AsSent,
        ReasoningStyle::Effort if field == Field::ReasoningEffort && call.raw(Field::Reasoning).is_none() => {
            let taken = |effort| quirks.efforts.is_empty() || quirks.efforts.contains(&effort);
            let given = call.raw(field).and_then(|raw| Effort::parse(raw.trim_matches('"')));
            if given.is_none_or(taken) { Keep::AsSent } else { Keep::Replaced }
        }
        ReasoningStyle::Effort
        | ReasoningStyle::NoneOrDefault
        | ReasoningStyle::Thinking
        | ReasoningStyle::EnableThinking
        | ReasoningStyle::TemplateKwargs => Keep::Replaced,
    }
}

/// The settings for the vendor.
#[derive(Default)]
pub(super) struct Translated {
    /// Empty if the client asked for nothing that the vendor can be told.
    pub(super) fields: SmallVec<(&'static str, String), 2>,
    /// Whether this differs from what the client asked for.
    pub(super) changed: bool,
}

/// The fields that make this vendor think as `thinking` says.
pub(super) fn translate(call: &ChatCall, thinking: Thinking, quirks: &Quirks) -> Translated {
    let mut translated = Translated::default();
    let asked = match thinking {
        Thinking::Unset => return translated,
        Thinking::Off => Effort::None,
        Thinking::Effort(effort) => effort,
        Thinking::Budget(tokens) => Effort::covering(tokens, call.max_output().unwrap_or(ASSUMED_OUTPUT)),
    };
    let always_thinks = asked == Effort::None && quirks.thinking_off == ThinkingOff::Never;
    let on = asked != Effort::None || always_thinks;
    translated.changed = always_thinks;
    let fields = &mut translated.fields;
    let effort = |translated: &mut bool| {
        let nearest = asked.nearest(&quirks.efforts).unwrap_or(asked);
        *translated |= nearest != asked;
        ("reasoning_effort", format!("\"{}\"", nearest.as_str()))
    };
    match quirks.reasoning {
        ReasoningStyle::Effort => fields.push(effort(&mut translated.changed)),
        ReasoningStyle::NoneOrDefault => fields.push(("reasoning_effort", if on { "\"default\"" } else { "\"none\"" }.to_owned())),
        ReasoningStyle::Thinking => {
            let word = if on { "enabled" } else { "disabled" };
            fields.push(("thinking", format!("{{\"type\":\"{word}\"}}")));
            if on && !quirks.efforts.is_empty() {
                fields.push(effort(&mut translated.changed));
            }
        }
        ReasoningStyle::EnableThinking => {
            fields.push(("enable_thinking", on.to_string()));
            if let Thinking::Budget(tokens) = thinking {
                fields.push(("thinking_budget", tokens.to_string()));
            }
        }
        ReasoningStyle::TemplateKwargs => fields.push(("chat_template_kwargs", format!("{{\"enable_thinking\":{on}}}"))),
        ReasoningStyle::Object | ReasoningStyle::ReasoningConfig | ReasoningStyle::None => {}
    }
    let has_level = call.raw(Field::ReasoningEffort).is_some() || call.raw(Field::Reasoning).is_some_and(|raw| raw.contains("\"effort\""));
    translated.changed |= on && has_level && !fields.is_empty() && fields.iter().all(|field| field.0 != "reasoning_effort");
    // If the client already uses the vendor's own spelling, that one stays: the client knows better, and no field may come twice.
    fields.retain(|field| field.0 == "reasoning_effort" || call.field(field.0).is_none());
    translated
}

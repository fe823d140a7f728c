//! Finds the reasoning effort that a rejection is about, and takes it out of an endpoint's quirks.
//!
//! An effort is learned like a field, under a name such as `reasoning_effort=minimal`. The endpoint then gets the nearest other one.

use crate::model::{
    call::RequestFacts,
    failure::{Failure, FailureKind},
    quirks::{Quirks, ReasoningStyle, ThinkingOff},
    reasoning::{Effort, Thinking},
};

/// The name of the effort that an endpoint with these `quirks` has got for `call`, if `failure` says that it has no such effort.
pub fn rejected_effort(call: &RequestFacts, quirks: &Quirks, failure: &Failure) -> Option<&'static str> {
    let is_refusal = matches!(failure.kind, FailureKind::InvalidRequest | FailureKind::Unprocessable);
    if !is_refusal || !matches!(failure.status, Some(400 | 422)) {
        return None;
    }
    // A request that was rejected here has no raw response. OpenAI names the field only in `param`.
    let raw = failure.raw.as_deref()?.to_ascii_lowercase();
    let message = failure.message.to_ascii_lowercase();
    if !(raw.contains("effort") || raw.contains("thinking")) || COMBINATIONS.iter().any(|phrase| message.contains(phrase)) {
        return None;
    }
    let (complaint, accepted) = split(&message);
    let is_unsupported = UNSUPPORTED.iter().any(|phrase| complaint.contains(phrase));

    let asked = match call.thinking() {
        Thinking::Unset | Thinking::Budget(_) => return None,
        Thinking::Off if is_unsupported && (has_word(complaint, "disabled") || has_word(complaint, "between_tools")) => {
            return Some(name_of(Effort::None));
        }
        Thinking::Off => Effort::None,
        Thinking::Effort(effort) => effort,
    };
    let sent = asked.nearest(&quirks.efforts).unwrap_or(asked);
    let is_named = is_unsupported && has_word(complaint, sent.as_str());
    let is_missing = !has_word(accepted, sent.as_str()) && Effort::ALL.iter().any(|other| has_word(accepted, other.as_str()));
    (is_named || is_missing).then(|| name_of(sent))
}

/// Takes the effort with the learned `name` out of `quirks`. False if `name` is that of a field.
pub fn remove_effort(quirks: &mut Quirks, name: &str) -> bool {
    let Some(rejected) = effort_named(name) else { return false };
    if rejected == Effort::None {
        quirks.thinking_off = ThinkingOff::Never;
    }
    let others: Vec<Effort> = Effort::ALL.into_iter().filter(|effort| *effort != rejected && quirks.takes(*effort)).collect();
    // A model with only a switch has no efforts, and must not get any. An empty list would mean all.
    let has_efforts = !quirks.efforts.is_empty() || quirks.reasoning == ReasoningStyle::Effort;
    if has_efforts && !others.is_empty() {
        quirks.efforts = others;
    }
    true
}

pub(super) fn effort_named(name: &str) -> Option<Effort> {
    Effort::ALL.into_iter().find(|effort| name_of(*effort) == name)
}

fn name_of(effort: Effort) -> &'static str {
    match effort {
        Effort::None => "reasoning_effort=none",
        Effort::Minimal => "reasoning_effort=minimal",
        Effort::Low => "reasoning_effort=low",
        Effort::Medium => "reasoning_effort=medium",
        Effort::High => "reasoning_effort=high",
        Effort::Xhigh => "reasoning_effort=xhigh",
        Effort::Max => "reasoning_effort=max",
    }
}

/// What a message complains about, and its list of accepted values.
fn split(message: &str) -> (&str, &str) {
    let start = BEFORE_ACCEPTED.iter().filter_map(|phrase| message.find(phrase)).min().unwrap_or(message.len());
    let (complaint, rest) = message.split_at(start);
    // Pydantic repeats the rejected value after the list.
    (complaint, rest.split("'input'").next().unwrap_or(rest))
}

fn has_word(text: &str, word: &str) -> bool {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').any(|one| one == word)
}

const UNSUPPORTED: [&str; 5] = ["not support", "n't support", "unsupported", "invalid", "cannot be"];
const BEFORE_ACCEPTED: [&str; 5] = ["supported values", "supported levels", "valid values", "one of", "should be"];
/// Words of a rejection that holds only together with another field.
const COMBINATIONS: [&str; 4] = [" when ", " while ", "function tools", "tool_choice"];

#[cfg(test)]
mod tests {
    use http::HeaderMap;
    use serde_json::json;

    use super::*;
    use crate::model::{
        call::{ChatCall, ReadLimits},
        failure::classify,
    };

    fn learned(asked: &str, efforts: &[Effort], message: &str) -> Option<&'static str> {
        let request = json!({ "model": "m", "messages": [{ "role": "user", "content": "a" }], "reasoning_effort": asked });
        let call = ChatCall::read(request.to_string().into(), &ReadLimits::default()).unwrap();
        let failure = classify(400, &HeaderMap::new(), json!({ "error": { "message": message } }).to_string().as_bytes(), 0);
        rejected_effort(&call, &Quirks { efforts: efforts.to_vec(), ..Quirks::default() }, &failure)
    }

    #[test]
    fn a_rejection_names_the_effort_or_lists_the_others() {
        for (asked, message) in [
            ("minimal", "Unsupported value: 'reasoning_effort' does not support 'minimal' with this model. Supported values are: 'low'."),
            ("none", r#""thinking.type.disabled" is not supported for this model."#),
            ("none", r#""thinking.type.between_tools" is not supported for this model."#),
            ("xhigh", "This model does not support effort level 'xhigh'. Supported levels: high, low, max, medium."),
            ("minimal", "Thinking level MINIMAL is not supported for this model."),
            ("none", "`reasoning_effort` must be one of `low`, `medium`, or `high`"),
            ("max", "{'loc': ('body', 'reasoning_effort'), 'msg': \"Input should be 'low' or 'high'\", 'input': 'max'}"),
        ] {
            assert_eq!(learned(asked, &[], message), Some(&*format!("reasoning_effort={asked}")), "{message}");
        }
        let lacks_xhigh = "The effort 'xhigh' is not supported";
        assert_eq!(learned("max", &[Effort::Low, Effort::Xhigh], lacks_xhigh), Some("reasoning_effort=xhigh"), "it was sent for `max`");
    }

    #[test]
    fn other_rejections_teach_nothing_about_an_effort() {
        for (asked, message) in [
            ("low", "Unsupported value: 'verbosity' does not support 'low' with this model."),
            ("max", "The effort 'max' is not supported when thinking is disabled."),
            ("high", "Function tools with reasoning_effort 'high' are not supported."),
            ("max", "Invalid `max_tokens`: it must be greater than the thinking budget"),
            // The response to a request from before `minimal` was learned.
            ("low", "'reasoning_effort' does not support 'minimal'. Supported values are: 'low' and 'high'."),
        ] {
            assert_eq!(learned(asked, &[], message), None, "{message}");
        }
    }

    #[test]
    fn the_last_effort_stays_and_a_switch_gets_none() {
        let mut single = Quirks { efforts: vec![Effort::High], ..Quirks::default() };
        assert!(remove_effort(&mut single, "reasoning_effort=high"));
        assert_eq!(single.efforts, [Effort::High]);

        let mut switch = Quirks { reasoning: ReasoningStyle::Thinking, ..Quirks::default() };
        assert!(remove_effort(&mut switch, "reasoning_effort=none"));
        assert_eq!((switch.efforts.len(), switch.thinking_off), (0, ThinkingOff::Never));
        assert!(!remove_effort(&mut switch, "seed"));
    }
}

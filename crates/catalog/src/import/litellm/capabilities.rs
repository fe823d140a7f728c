//! What an endpoint can do, from flags that are true, false or missing.

use super::Entry;

pub(super) struct Capabilities {
    sampling: bool,
    tools: bool,
    tool_choice: bool,
    parallel_tools: bool,
    schemas: bool,
    reasoning: bool,
    /// Besides text.
    pub(super) inputs: Vec<&'static str>,
}

impl Capabilities {
    /// `own` are the endpoint's entries, best first. `of_model` are the entries of all hosts of its model.
    pub(super) fn of(own: &[&Entry], of_model: &[&Entry]) -> Self {
        let stated = |flag: fn(&Entry) -> Option<bool>| own.iter().find_map(|entry| flag(entry));
        let inherited = |flag: fn(&Entry) -> Option<bool>| {
            let count = |value| of_model.iter().filter(|entry| flag(entry) == Some(value)).count();
            stated(flag).unwrap_or_else(|| count(true) > count(false))
        };
        // Unless the list denies them for this host, it gets tools and schemas, and rejects what it cannot do.
        let tools = stated(|entry| entry.supports_function_calling).unwrap_or(true);
        // Documents, audio and video depend on the host's API, so they are not inherited.
        let inputs = [
            (inherited(|entry| entry.supports_vision), "image"),
            (own.iter().any(|entry| entry.supports_pdf_input), "file"),
            (own.iter().any(|entry| entry.supports_audio_input), "audio"),
            (own.iter().any(|entry| entry.supports_video_input), "video"),
        ];
        Capabilities {
            sampling: stated(|entry| entry.supports_sampling_params).unwrap_or(true),
            tools,
            tool_choice: tools && stated(|entry| entry.supports_tool_choice).unwrap_or(true),
            parallel_tools: tools && stated(|entry| entry.supports_parallel_function_calling).unwrap_or(true),
            schemas: stated(|entry| entry.supports_response_schema).unwrap_or(true),
            reasoning: inherited(|entry| entry.supports_reasoning),
            inputs: inputs.into_iter().filter_map(|(has, name)| has.then_some(name)).collect(),
        }
    }

    /// Request parameters, and whether the endpoint has them.
    pub(super) fn groups(&self) -> [(bool, &'static [&'static str]); 6] {
        [
            (self.sampling, &["temperature", "top_p"]),
            (self.tools, &["tools", "functions", "function_call"]),
            (self.tool_choice, &["tool_choice"]),
            (self.parallel_tools, &["parallel_tool_calls"]),
            (self.schemas, &["response_format", "structured_outputs"]),
            (self.reasoning, &["reasoning"]),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_flag_is_no_denial() {
        let entry = |flag| Entry { supports_function_calling: flag, supports_vision: flag, ..Entry::default() };
        let yes = Some(true);
        let no = Some(false);
        for (own, others, tools, images) in [
            (None, &[][..], true, false),
            (None, &[yes, None], true, true),
            (None, &[yes, no], true, false),
            (None, &[no, None], true, false),
            (no, &[yes, yes], false, false),
            (yes, &[no, no], true, true),
        ] {
            let all: Vec<Entry> = [own].iter().chain(others).copied().map(entry).collect();
            let found = Capabilities::of(&[&all[0]], &all.iter().collect::<Vec<_>>());
            assert_eq!((found.tools, found.inputs == ["image"]), (tools, images), "{own:?} beside {others:?}");
        }
    }
}

//! Edits the `thinking` and the effort of a forwarded request, for a model that is known to reject them.

use tidegate_json::{
    Edits,
    scan::{Checked, Span},
};

use crate::model::{
    call::Source,
    quirks::{Quirks, ThinkingOff, ThinkingStyle},
    reasoning::Effort,
};

/// The settings that replace the client's.
#[derive(Default)]
pub(crate) struct Replacements {
    /// The client's `thinking` turns it off in a way that the model lacks.
    thinking: Option<Span>,
    /// The client's effort, and the nearest one that the model has.
    effort: Option<(Span, Effort)>,
    /// The client's `output_config`.
    config: Option<Span>,
    /// Whether that says how much the model is to work.
    has_effort: bool,
}

impl Replacements {
    pub(crate) fn of(source: &Source, quirks: &Quirks) -> Self {
        if !matches!(quirks.thinking, ThinkingStyle::Effort | ThinkingStyle::EffortOrBudget) {
            return Self::default();
        }
        let body = &source.body;
        let span = |name: &str| source.fields.iter().find(|field| field.key.is(body, name)).map(|field| field.value);
        let inner = |span: Span, name: &str| body.checked().at(span).pick([name])[0];
        let is_rejected = |kind: Checked<'_>| match quirks.thinking_off {
            ThinkingOff::Disabled => false,
            ThinkingOff::BetweenTools => kind == "\"disabled\"",
            ThinkingOff::Never => kind == "\"disabled\"" || kind == "\"between_tools\"",
        };
        let thinking = span("thinking").filter(|span| is_rejected(inner(*span, "type")));

        let config = span("output_config").filter(|span| span.of(body).starts_with(b"{"));
        let given = config.map(|span| inner(span, "effort")).filter(|effort| effort.starts_with('"'));
        let effort = given.and_then(|given| {
            let asked = Effort::parse(&given.text()?).filter(|asked| !quirks.takes(*asked))?;
            let start = given.as_ptr().addr() - body.as_ptr().addr();
            Some((Span { start, end: start + given.len() }, asked.nearest(&quirks.efforts)?))
        });
        let has_task_budget = config.is_some_and(|span| inner(span, "task_budget") != "null");
        Self { thinking, effort, config, has_effort: given.is_some() || has_task_budget }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.thinking.is_none() && self.effort.is_none()
    }

    /// Returns the client's field that has changed.
    pub(super) fn apply(&self, source: &Source, quirks: &Quirks, edits: &mut Edits) -> Option<&'static str> {
        if let Some((span, nearest)) = self.effort {
            edits.replace(span, format!("\"{}\"", nearest.as_str()));
        }
        let Some(thinking) = self.thinking else { return self.effort.map(|_| "output_config") };
        if quirks.thinking_off == ThinkingOff::BetweenTools {
            edits.replace(thinking, r#"{"type":"between_tools"}"#);
            return Some("thinking");
        }

        // The model always thinks, so it gets its lowest effort, unless the client has chosen one.
        let least = format!(r#""effort":"{}""#, quirks.efforts.iter().min().unwrap_or(&Effort::Low).as_str());
        let mut adaptive = r#"{"type":"adaptive"}"#.to_owned();
        match self.config {
            _ if self.has_effort => {}
            Some(config) => {
                let is_empty = config.of(&source.body)[1..].trim_ascii_start() == b"}";
                edits.insert(config.end - 1, if is_empty { least } else { format!(",{least}") });
            }
            None => adaptive = format!(r#"{adaptive},"output_config":{{{least}}}"#),
        }
        edits.replace(thinking, adaptive);
        Some("thinking")
    }
}

//! The APIs that clients use and that the mock responds in.

use crate::scenario::Scenario;

/// The API shape that a path asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Dialect {
    /// `…/chat/completions`, and every other path.
    Openai,
    /// `…/messages`.
    Anthropic,
    /// `…/models/<model>:generateContent` and `:streamGenerateContent`.
    Gemini,
    /// `…/responses`.
    Responses,
}

impl Dialect {
    /// In the order of their discriminants.
    pub(crate) const ALL: [Self; 4] = [Self::Openai, Self::Anthropic, Self::Gemini, Self::Responses];

    /// The dialect of a path, and the scenario when the path holds the model.
    pub(crate) fn of_path(path: &str) -> (Self, Option<Scenario>) {
        let path = path.split('?').next().unwrap_or(path);
        if let Some((models, _)) = path.rsplit_once(':') {
            let model = models.rsplit("models/").next().unwrap_or(models).replace("%2F", "/");
            return (Self::Gemini, Some(Scenario::of_model(&model)));
        }
        match path.rsplit('/').next() {
            Some("messages") => (Self::Anthropic, None),
            Some("responses") => (Self::Responses, None),
            _ => (Self::Openai, None),
        }
    }

    /// Where a stream of `model` is asked for, below the version.
    pub(crate) fn stream_path(self, model: &str) -> String {
        match self {
            Self::Openai => "/chat/completions".to_owned(),
            Self::Anthropic => "/messages".to_owned(),
            Self::Gemini => format!("/models/{model}:streamGenerateContent?alt=sse"),
            Self::Responses => "/responses".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_choose_the_dialect() {
        assert_eq!(Dialect::of_path("/v1/chat/completions"), (Dialect::Openai, None));
        assert_eq!(Dialect::of_path("/anthropic/v1/messages?beta=true"), (Dialect::Anthropic, None));
        for dialect in Dialect::ALL {
            assert_eq!(Dialect::of_path(&dialect.stream_path("a/b")).0, dialect);
        }
        let gemini = Dialect::of_path("/v1beta/models/bench/sse-4-5:streamGenerateContent?alt=sse");
        assert_eq!(gemini, (Dialect::Gemini, Some(Scenario::sse(4, 5))));
    }
}

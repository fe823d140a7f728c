//! The APIs that providers offer. `translate` in `tidegate-wire` connects each to its code.

/// An API shape that an upstream speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Dialect {
    /// `POST /chat/completions` as OpenAI defined it and most vendors copy it.
    OpenaiChat,
    /// `POST /responses` of OpenAI, which Azure has too.
    OpenaiResponses,
    /// `POST /v1/messages` of Anthropic.
    AnthropicMessages,
    /// `models/{model}:generateContent` of Google.
    Gemini,
    /// Converse and ConverseStream of Amazon Bedrock. It is no provider's own: the model decides, see [`crate::CloudApi`].
    BedrockConverse,
}

impl Dialect {
    /// Every dialect that a provider can have as its own.
    pub const ALL: [Self; 4] = [Self::OpenaiChat, Self::AnthropicMessages, Self::Gemini, Self::OpenaiResponses];

    /// The name in configuration files, logs and metric labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::OpenaiChat => "openai-chat",
            Self::OpenaiResponses => "openai-responses",
            Self::AnthropicMessages => "anthropic-messages",
            Self::Gemini => "gemini",
            Self::BedrockConverse => "bedrock-converse",
        }
    }

    /// The longest name of a tool, in characters.
    pub(crate) fn max_tool_name(self) -> usize {
        match self {
            Self::OpenaiChat | Self::OpenaiResponses | Self::BedrockConverse => 64,
            Self::AnthropicMessages | Self::Gemini => 128,
        }
    }

    /// The inverse of [`Dialect::as_str`].
    pub fn parse(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|dialect| dialect.as_str() == word)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_read_back() {
        for dialect in Dialect::ALL {
            assert_eq!(Dialect::parse(dialect.as_str()), Some(dialect));
        }
        assert_eq!(Dialect::parse("soap"), None);
    }
}

//! Fields by which a client asks the vendor for a safety check. They are never dropped.

use crate::model::{
    call::RequestFacts,
    dialect::Dialect,
    error::RequestError,
    provider::{ProviderCatalog, ProviderInfo},
    quirks::Quirks,
};

/// Such a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SafetyField {
    /// OpenAI's, in both of its APIs.
    Moderation,
    /// Anthropic's. Only an untranslated response has its results.
    Safeguards,
}

impl SafetyField {
    /// Those that a conversation has.
    pub fn of(call: &RequestFacts) -> impl Iterator<Item = Self> {
        call.unknown().iter().filter_map(|name| [Self::Moderation, Self::Safeguards].into_iter().find(|field| field.name() == name))
    }

    /// Its name in a request.
    pub fn name(self) -> &'static str {
        match self {
            Self::Moderation => "moderation",
            Self::Safeguards => "safeguards",
        }
    }

    /// A provider that is not built in may be a proxy of the vendor.
    pub fn is_taken_by(self, dialect: Dialect, provider: &ProviderInfo, quirks: &Quirks) -> bool {
        let may_be_openai = || provider.is_of_openai() || quirks.aggregator || ProviderCatalog::shipped().get(provider.vendor()).is_none();
        let is_known = match self {
            Self::Moderation => matches!(dialect, Dialect::OpenaiChat | Dialect::OpenaiResponses) && may_be_openai(),
            Self::Safeguards => dialect == Dialect::AnthropicMessages,
        };
        is_known && quirks.rejects.iter().all(|name| name != self.name())
    }

    /// Claude Code recognizes the start, and sends the request again without the field.
    pub fn rejection(self) -> RequestError {
        let name = self.name();
        let message = format!(
            "{name}: Extra inputs are not permitted. This model's provider cannot run that check: leave it out, or use another model"
        );
        RequestError::invalid(name, message)
    }
}

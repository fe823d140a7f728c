//! A Bedrock guardrail that a client's request names. Only endpoints that apply it may serve that request.

use bytes::Bytes;
use http::{HeaderName, HeaderValue};

use crate::model::cloud::CloudApi;
use crate::model::dialect::Dialect;
use crate::model::error::RequestError;
use crate::model::provider::ProviderInfo;
use crate::model::target::{Target, UpstreamRequest};

/// Its identifier or ARN, and its version. Both are plain enough for a header and for JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BedrockGuardrail {
    id: String,
    version: String,
}

impl BedrockGuardrail {
    /// The field that errors name.
    pub const FIELD: &'static str = "guardrailConfig";

    pub(crate) fn new(id: &str, version: &str) -> Option<Self> {
        let is_plain = |text: &str| {
            (1..=2_048).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":/.-".contains(&byte))
        };
        (is_plain(id) && is_plain(version)).then(|| Self { id: id.to_owned(), version: version.to_owned() })
    }

    /// Whether an endpoint applies it. A request has one guardrail, and a client's never replaces the one that the operator has configured.
    pub fn fits(&self, dialect: Dialect, cloud_api: CloudApi, provider: &ProviderInfo) -> bool {
        let is_own = |id: &str| id == self.id && header(provider, VERSION) == Some(&self.version);
        (dialect == Dialect::BedrockConverse || cloud_api == CloudApi::BedrockInvoke) && header(provider, IDENTIFIER).is_none_or(is_own)
    }

    /// The `guardrailConfig` for the operator's own guardrail. InvokeModel takes that from headers, which Converse ignores.
    pub(crate) fn config_of(provider: &ProviderInfo) -> Option<serde_json::Value> {
        Some(serde_json::json!({ "guardrailIdentifier": header(provider, IDENTIFIER)?, "guardrailVersion": header(provider, VERSION) }))
    }

    /// Adds it to a request that was encoded for `target`.
    pub fn add_to(&self, request: &mut UpstreamRequest, target: &Target<'_>) -> Result<(), RequestError> {
        if !self.fits(target.dialect, target.quirks.cloud_api, target.provider) {
            return Err(RequestError::invalid(Self::FIELD, "this endpoint cannot apply the request's guardrail"));
        }
        let is_relayed = target.dialect == Dialect::BedrockConverse && request.response_fits;
        if is_relayed || header(target.provider, IDENTIFIER).is_some() {
            return Ok(());
        }
        if target.quirks.cloud_api == CloudApi::BedrockConverse {
            let field = format!(r#"{{"guardrailConfig":{{"guardrailIdentifier":"{}","guardrailVersion":"{}"}},"#, self.id, self.version);
            request.body[0] = request.body[0].slice(1..);
            request.body.insert(0, Bytes::from(field));
        } else {
            let headers = [(IDENTIFIER, &self.id), (VERSION, &self.version)].into_iter();
            request
                .headers
                .extend(headers.filter_map(|(name, value)| Some((HeaderName::from_static(name), HeaderValue::try_from(value).ok()?))));
        }
        Ok(())
    }
}

impl std::fmt::Display for BedrockGuardrail {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} {}", self.id, self.version)
    }
}

fn header<'a>(provider: &'a ProviderInfo, name: &str) -> Option<&'a str> {
    provider.extra_headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
}

const IDENTIFIER: &str = "x-amzn-bedrock-guardrailidentifier";
const VERSION: &str = "x-amzn-bedrock-guardrailversion";

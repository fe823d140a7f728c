//! The upstream endpoint that a request is encoded for, and the request that is sent to it.

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use smallvec::SmallVec;

use crate::{
    change::Change,
    cloud::{CloudApi, RESERVED_BUT_AT, RESERVED_BUT_AT_AND_SLASH, push_segment},
    dialect::Dialect,
    provider::ProviderInfo,
    quirks::Quirks,
};

/// One upstream endpoint as the encoder needs to know it.
pub struct Target<'a> {
    /// The dialect to write.
    pub dialect: Dialect,
    /// The upstream's name for the model.
    pub model: &'a str,
    /// The provider.
    pub provider: &'a ProviderInfo,
    /// What the provider does with this model; see [`ProviderInfo::quirks_of`].
    pub quirks: &'a Quirks,
    /// Whether the endpoint supports a request parameter, by its OpenAI/OpenRouter name.
    pub supports: &'a dyn Fn(&str) -> bool,
    /// Longest prompt and response together, tokens.
    pub context_length: Option<u32>,
    /// Most tokens that this response may have. A higher limit of the client is lowered to it, and dialects that require a limit fall back to it.
    pub max_output: Option<u32>,
    /// The end user, already hashed with the account; `None` sends no user at all.
    pub user: Option<&'a str>,
    /// Whether the upstream is asked to stream.
    pub stream: bool,
}

impl Target<'_> {
    /// False once a provider has rejected the conversation's signed or encrypted reasoning as another account's.
    pub fn reads_sealed_reasoning(&self) -> bool {
        (self.supports)("reasoning_details")
    }

    /// The limit to send instead of `asked`, if that is too high.
    pub fn lowered(&self, asked: Option<u32>) -> Option<u32> {
        self.max_output.filter(|most| asked.is_some_and(|asked| asked > *most))
    }

    /// Whether a service tier is `asked` for that the provider does not have.
    pub fn lacks_tier(&self, asked: Option<&str>) -> bool {
        asked.is_some_and(|tier| self.provider.lacks_tier(tier))
    }
}

impl std::fmt::Debug for Target<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Target")
            .field("dialect", &self.dialect)
            .field("model", &self.model)
            .field("provider", &self.provider.slug)
            .field("stream", &self.stream)
            .finish_non_exhaustive()
    }
}

/// A request ready to be sent, apart from authentication, which the edge adds.
#[derive(Debug, Clone)]
pub struct UpstreamRequest {
    /// Path and query below the provider's base URL, with a leading slash.
    pub path: String,
    /// The body in order. More than one segment when slices of the client's own bytes are reused.
    pub body: SmallVec<Bytes, 4>,
    /// Headers that this request needs beyond the provider's fixed ones.
    pub headers: SmallVec<(HeaderName, HeaderValue), 4>,
    /// Parameters that the client gave and that are not sent to this endpoint.
    pub dropped: SmallVec<&'static str, 4>,
    /// Parameters that are sent in another way than the client gave them, because the endpoint rejects that way.
    pub changed: SmallVec<Change, 2>,
    /// Whether a response in the client's own API can be forwarded as it is, because the request used the same names as the client.
    pub response_fits: bool,
}

/// What must be known about a provider to read its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ResponseForm {
    /// The API that it speaks.
    pub dialect: Dialect,
    /// See [`UpstreamRequest::response_fits`].
    pub fits: bool,
    /// The cloud's API that carries the dialect.
    pub cloud_api: CloudApi,
    /// See [`Quirks::total_has_more_input`].
    pub total_has_more_input: bool,
    /// The content may begin with reasoning between `<think>` tags.
    pub has_think_tags: bool,
    /// Embeddings in base64 have a signed byte for each number.
    pub has_int8_vectors: bool,
    /// The account that the encrypted reasoning of the Responses API is to be marked with.
    pub account_mark: Option<u32>,
    /// The provider has not got the stop sequences, so the response is cut at them here.
    pub applies_stop: bool,
}

impl From<Dialect> for ResponseForm {
    /// For an upstream that accepts everything in its API.
    fn from(dialect: Dialect) -> Self {
        Self {
            dialect,
            fits: true,
            cloud_api: CloudApi::None,
            total_has_more_input: false,
            has_think_tags: false,
            has_int8_vectors: false,
            account_mark: None,
            applies_stop: false,
        }
    }
}

impl UpstreamRequest {
    /// Everything that is not served exactly as asked; `None` if nothing was changed or left out.
    pub fn changes(&self) -> Option<Box<[Change]>> {
        if self.dropped.is_empty() && self.changed.is_empty() {
            return None;
        }
        let dropped = self.dropped.iter().map(|field| Change { field, instead: "left out, because this model does not take it" });
        let dropped = dropped.filter(|one| !self.changed.iter().any(|change| change.field == one.field));
        Some(self.changed.iter().copied().chain(dropped).collect())
    }

    /// See [`ResponseForm::applies_stop`].
    pub fn applies_stop(&self) -> bool {
        self.changed.iter().any(|change| change.instead == crate::change::STOP_BY_GATEWAY)
    }

    /// Length of the whole body in bytes.
    pub fn content_length(&self) -> usize {
        self.body.iter().map(Bytes::len).sum()
    }

    /// The body as one buffer; copies unless there is a single segment.
    pub fn contiguous_body(&self) -> Bytes {
        if let [only] = self.body.as_slice() {
            return only.clone();
        }
        let mut whole = Vec::with_capacity(self.content_length());
        for segment in &self.body {
            whole.extend_from_slice(segment);
        }
        whole.into()
    }
}

/// `/models/{model}:{method}`, the path of Google's chat and embedding methods. A name with a slash already contains its collection.
pub fn google_path(model: &str, method: &str) -> String {
    let mut path = String::with_capacity(model.len() + 48);
    path.push_str(if model.contains('/') { "/" } else { "/models/" });
    // `..` would take the credential to a path outside `base_url`.
    push_segment(&mut path, model, if model.contains("..") { RESERVED_BUT_AT } else { RESERVED_BUT_AT_AND_SLASH });
    path.push(':');
    path.push_str(method);
    path
}

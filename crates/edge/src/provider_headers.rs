//! Fills in the headers of a provider whose values come from the request.
//!
//! Every way to a provider calls [`add`] for each request that it sends, with that provider's own list. So a failover takes no header along.

use std::borrow::Cow;

use http::header::USER_AGENT;
use http::{HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tidegate_http::Fields;
use tidegate_identity::PersonId;
use tidegate_ledger::tags;

use crate::active_config::auth::Principal;
use crate::active_config::state::{Provider, RoutingState};
use crate::config::{HeaderSource, VariableHeader};
use crate::context::RequestContext;
use crate::hints::Hints;

/// The request for which a provider is called.
#[derive(Clone, Copy)]
pub(crate) struct Caller<'a> {
    pub(crate) state: &'a RoutingState,
    pub(crate) principal: &'a Principal,
    pub(crate) hints: &'a Hints,
    pub(crate) request_id: &'a str,
}

/// Adds the provider's variable headers. Without a `caller`, as for a list of models, they have their defaults.
///
/// A header that is there already stays, because it may carry a policy such as a Bedrock guardrail. Only our `user-agent` gives way.
pub(crate) fn add(provider: &Provider, caller: Option<Caller<'_>>, headers: &mut Vec<(HeaderName, HeaderValue)>) {
    for VariableHeader { name, source, default } in &provider.variable_headers {
        let mut values = caller.map(|caller| caller.values(name, source)).unwrap_or_default();
        if values.is_empty() {
            values.extend(default.clone());
        }
        if name == USER_AGENT && !values.is_empty() {
            headers.retain(|(own, _)| own != USER_AGENT);
        }
        if headers.iter().all(|(own, _)| own != name) {
            headers.extend(values.into_iter().map(|value| (name.clone(), value)));
        }
    }
}

/// The client's headers of these names, except those that it has meant for this connection only (RFC 9110, section 7.6.1).
pub(crate) fn of_client(names: &[HeaderName], fields: &Fields) -> Box<[(HeaderName, HeaderValue)]> {
    let mut kept = Vec::new();
    for name in names {
        let mut hop_by_hop = fields.all("connection").flat_map(|list| list.split(|byte| *byte == b','));
        if hop_by_hop.any(|listed| listed.trim_ascii().eq_ignore_ascii_case(name.as_ref())) {
            continue;
        }
        let values = fields.all(name.as_str()).filter_map(|value| HeaderValue::from_bytes(value).ok());
        kept.extend(values.map(|value| (name.clone(), value)));
    }
    kept.into()
}

impl<'a> Caller<'a> {
    pub(crate) fn of(context: &'a RequestContext) -> Self {
        Self { state: &context.state, principal: &context.principal, hints: &context.hints, request_id: &context.arrived.id }
    }

    fn values(self, name: &HeaderName, source: &HeaderSource) -> Vec<HeaderValue> {
        let account = || self.principal.resolve(&self.state.owners);
        let value = match source {
            HeaderSource::Client => {
                return self.hints.forwarded.iter().filter(|(sent, _)| sent == name).map(|(_, value)| value.clone()).collect();
            }
            HeaderSource::Organisation => account().organisation.as_deref().and_then(encoded),
            HeaderSource::Workspace => account().workspace.as_deref().and_then(encoded),
            HeaderSource::Key => encoded(self.principal.counted_as()),
            HeaderSource::Person => self.person().and_then(encoded),
            HeaderSource::RequestId => encoded(self.request_id),
            HeaderSource::Tag(tag) => encoded(tags::value_of(self.hints.tags.as_deref().unwrap_or_default(), tag)),
        };
        value.into_iter().collect()
    }

    /// The subject, and not the name: that can change, and an edge does not know it at a person's first request.
    fn person(self) -> Option<&'a str> {
        if let Some(person) = &self.principal.person {
            return Some(person.id.subject());
        }
        if !self.principal.is_person() {
            return None;
        }
        let (_issuer, subject) = PersonId::split_usage_key(&self.principal.public_id)?;
        Some(subject)
    }
}

/// Percent-encodes what is not printable ASCII. `None` for an empty text.
fn encoded(text: &str) -> Option<HeaderValue> {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    let text: Cow<'_, str> = utf8_percent_encode(text, ESCAPED).into();
    HeaderValue::from_str(&text).ok().filter(|value| !value.is_empty())
}

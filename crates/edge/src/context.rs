//! The context of a request: values that do not change after its headers are read.

mod live;
mod requested_names;

use std::sync::Arc;

use tidegate_capacity::{Flow, Priority};
use tidegate_ledger::Rate;
use tidegate_quota::ForModel;
use tidegate_routing::{AttemptPlan, CredentialIndex, ModelIndex, Preferences};
use tidegate_runtime::client_address::ClientAddress;
use tidegate_runtime::telemetry::TraceContext;
use tidegate_wire::{Api, BedrockGuardrail, InPath, PaidOptions};

use crate::active_config::auth::Principal;
use crate::active_config::hash;
use crate::active_config::state::{RoutingState, Target, VendorName, workspace_id};
use crate::forecast::Forecast;
use crate::hints::Hints;
pub(crate) use live::{Billed, Live, Placement, Remainder, Seen};
pub(crate) use requested_names::RequestedNames;

/// Facts of a request that records, logs and headers mention, shared by all that refer to it: the request itself, the journal's thread and what
/// is remembered of it. A request counts its references to what all requests share only once, here, because every core changes those counts.
pub(crate) struct RequestContext {
    /// Names in decisions are indices into this state; it lives as long as anything refers to it.
    pub(crate) state: Arc<RoutingState>,
    pub(crate) principal: Arc<Principal>,
    /// What the request asks for beyond tokens at the standard price.
    pub(crate) paid: Option<Box<PaidOptions>>,
    pub(crate) forecast: Forecast,
    /// How far the response has come, for the journal.
    pub(crate) live: Live,
    /// What its head says.
    pub(crate) arrived: Arrived,
    /// What its headers ask for, and say of the client's application.
    pub(crate) hints: Hints,
    /// The first model asked for.
    pub(crate) model: ModelIndex,
    /// What the client wrote to ask for it, if router metadata is wanted.
    pub(crate) requested: Option<Box<str>>,
    pub(crate) names: RequestedNames,
    pub(crate) streamed: bool,
    pub(crate) session_id: Option<String>,
    /// See [`Identity::id`](crate::traffic::conversations::Identity::id). 0 if nothing needs it.
    pub(crate) conversation: u64,
    pub(crate) user: Option<String>,
    pub(crate) preset: Option<Arc<str>>,
    /// Bytes of the request body.
    pub(crate) request_bytes: usize,
    /// A probe or shadow traffic of the edge itself: no client waits for the response.
    pub(crate) is_internal: bool,
    /// The response is kept for a trace or a judge.
    pub(crate) is_recorded: bool,
    pub(crate) retention: Retention,
    /// A moving name without a price. The record has the price of the most similar model, and says so.
    pub(crate) unpriced_name: Option<Box<VendorName>>,
    /// Replaces the endpoint's prices for a pass-through call.
    pub(crate) route_price: Option<RoutePrice>,
    /// Whether its records may have the fields of feature level 8. Set when its generation begins.
    pub(crate) has_level_8: bool,
    /// The month of its statement, if the installation has a time zone. Set when its generation begins.
    pub(crate) month: String,
}

/// What a pass-through route costs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RoutePrice {
    PerCall(Rate),
    Unknown,
}

impl RequestContext {
    /// The name for which the prices of `target` are only a guess.
    pub(crate) fn unpriced_at(&self, target: &Target) -> Option<&VendorName> {
        self.unpriced_name.as_deref().filter(|name| name.applies_to(target))
    }

    /// The name in the record of a response of this model.
    pub(crate) fn recorded_name(&self, model: ModelIndex) -> &str {
        if self.has_level_8 { self.names.of(model) } else { "" }
    }

    /// A model of this request as limits see it.
    pub(crate) fn limited(&self, model: ModelIndex) -> ForModel<'_> {
        self.state.model(model).as_limited(self.names.of(model))
    }

    /// What the record of a response of this credential names. A response that the vendor does not bill names none.
    pub(crate) fn recorded_credential(&self, credential: CredentialIndex, is_billed: bool) -> Option<&Arc<str>> {
        (self.has_level_8 && is_billed).then(|| self.state.credential_id(credential))
    }

    /// Of a request that has no body for the gateway to read.
    pub(crate) fn plain(state: &Arc<RoutingState>, principal: &Arc<Principal>, arrived: Arrived, model: ModelIndex) -> Self {
        Self {
            state: Arc::clone(state),
            principal: Arc::clone(principal),
            forecast: Forecast::default(),
            paid: None,
            live: Live::default(),
            arrived,
            hints: Hints::default(),
            model,
            requested: None,
            names: RequestedNames::default(),
            streamed: false,
            session_id: None,
            conversation: 0,
            user: None,
            preset: None,
            request_bytes: 0,
            is_internal: false,
            is_recorded: false,
            retention: Retention::OnThisEdge,
            unpriced_name: None,
            route_price: None,
            has_level_8: false,
            month: String::new(),
        }
    }

    /// Whether an attempt that is stopped costs money until its response ends.
    pub(crate) fn is_billed_after_cancel(&self, attempt: &AttemptPlan) -> bool {
        let target = self.state.target(attempt.endpoint);
        target.provider.bills_after_cancel(self.streamed) && !target.is_free()
    }

    /// Whose share of a provider the request takes. The keys and tokens of a person have one together.
    pub(crate) fn flow(&self) -> Flow {
        let user = self.principal.person.as_ref().map_or(&**self.principal.counted_as(), |person| person.id.as_str());
        let workspace = workspace_id(self.principal.membership.workspace.as_deref().unwrap_or_default());
        Flow {
            priority: if self.is_internal { Priority::Batch } else { self.hints.priority },
            workspace,
            user: hash::of(&[user.as_bytes()]),
        }
    }
}

/// Where a provider's error message about a request may be kept. It can quote the prompt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    /// In memory.
    OnThisEdge,
    /// Zero data retention.
    Nowhere,
}

impl Retention {
    #[inline]
    pub(crate) fn of(preferences: &Preferences) -> Self {
        if preferences.zdr { Self::Nowhere } else { Self::OnThisEdge }
    }
}

/// What is known of a request before its body is read.
pub(crate) struct Arrived {
    /// `gen-…`.
    pub(crate) id: Arc<str>,
    /// Arrival, milliseconds of Unix time.
    pub(crate) created_ms: u64,
    pub(crate) region: Arc<str>,
    /// The API whose path it has, or whose client asks; chat completions where that cannot be told.
    pub(crate) api: Api,
    /// What else the path says.
    pub(crate) path: InPath,
    pub(crate) bedrock: Option<Box<BedrockOptions>>,
    /// The client's span, for that of a rejection. Read only if there is a collector.
    pub(crate) traceparent: Option<TraceContext>,
    /// Unknown for the gateway's own requests and the lines of a batch.
    pub(crate) client: ClientAddress,
}

impl Arrived {
    pub(crate) fn stamp(&self) -> Stamp {
        Stamp { created_ms: self.created_ms, client: self.client }
    }
}

/// When a request arrived and from where, for the log line of one that gets no generation.
#[derive(Clone, Copy)]
pub(crate) struct Stamp {
    pub(crate) created_ms: u64,
    pub(crate) client: ClientAddress,
}

/// What a request of Bedrock's API demands of the provider that serves it.
pub(crate) struct BedrockOptions {
    /// Of the inference profile that its model's ID names.
    pub(crate) data_region: Option<String>,
    pub(crate) guardrail: Option<Arc<BedrockGuardrail>>,
}

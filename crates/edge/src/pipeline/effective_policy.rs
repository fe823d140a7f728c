//! The policy of one request: what its account is held to, narrowed by its preset and by its own `provider` object.
//!
//! It is computed once, when the request has been read. Routing, the cache, stored responses and aggregators all read this value, and never a
//! key's or a request's own settings.

use std::sync::Arc;

use tidegate_routing::{Intent, ModelIndex, Plan, Preferences, Timestamp};
use tidegate_wire::{BedrockGuardrail, Call};

use crate::active_config::auth::{Account, Restrictions};
use crate::active_config::state::{RoutingState, Target, VendorName};
use crate::context::{BedrockOptions, RequestedNames};
use crate::error::EdgeError;

#[derive(Debug, Clone, Default)]
pub(crate) struct EffectivePolicy {
    pub(crate) restrictions: Arc<Restrictions>,
    /// `None` while those of `restrictions` apply unchanged.
    narrowed: Option<Arc<Preferences>>,
    /// Only endpoints that apply it may get the request, or a copy of it.
    pub(crate) bedrock_guardrail: Option<Arc<BedrockGuardrail>>,
    /// The snapshots and moving names that the request asks for. Most requests have none.
    pub(crate) vendor_names: Vec<VendorName>,
    pub(crate) names: RequestedNames,
    /// The most output tokens that prepaid credits pay for, if that is less than the request may have.
    pub(crate) paid_output: Option<u32>,
    /// The fields that the call has only from its model's `default_parameters`. Known only while there are experiments.
    defaulted: Option<Arc<Vec<String>>>,
    /// The candidate of a split, if `defaulted` are its.
    defaults_of: Option<ModelIndex>,
}

impl EffectivePolicy {
    /// For a request that says nothing about providers.
    #[inline]
    pub(crate) fn of(account: &Account) -> Self {
        Self {
            restrictions: Arc::clone(&account.restrictions),
            narrowed: None,
            bedrock_guardrail: None,
            vendor_names: Vec::new(),
            names: RequestedNames::default(),
            paid_output: None,
            defaulted: None,
            defaults_of: None,
        }
    }

    /// The fields among `defaults` that the call has not set.
    pub(crate) fn lacking(call: &Call, defaults: &str) -> Vec<String> {
        let defaults: serde_json::Map<String, serde_json::Value> = tidegate_json::from_str(defaults).unwrap_or_default();
        defaults.into_iter().map(|(name, _)| name).filter(|name| call.field(name).is_none()).collect()
    }

    pub(crate) fn note_defaulted(&mut self, fields: Option<Vec<String>>) {
        self.defaulted = fields.map(Arc::new);
    }

    /// Gives the call the `default_parameters` of a split's candidate.
    pub(crate) fn default_to(&mut self, candidate: ModelIndex, call: &mut Call, state: &RoutingState) {
        let slug = &state.model(candidate).slug;
        let Some(changed) = self.with_defaults_of(slug, call, state) else { return };
        let bare = self.without_defaults(call);
        self.note_defaulted(state.default_parameters(|| Some(slug)).map(|defaults| Self::lacking(bare.as_ref().unwrap_or(call), defaults)));
        self.defaults_of = Some(candidate);
        *call = changed;
    }

    /// The call for a fallback of that candidate, which gets its own. `None` if that changes nothing.
    #[inline]
    pub(crate) fn for_fallback(&self, model: ModelIndex, call: &Call, state: &RoutingState) -> Option<Call> {
        self.defaults_of.filter(|candidate| *candidate != model)?;
        self.with_defaults_of(&state.model(model).slug, call, state)
    }

    fn without_defaults(&self, call: &Call) -> Option<Call> {
        call.clone().without_fields(self.defaulted.as_ref()?).ok()
    }

    /// The call with the `default_parameters` of another model in place of those of its own. `None` if that changes nothing.
    pub(crate) fn with_defaults_of(&self, model: &str, call: &Call, state: &RoutingState) -> Option<Call> {
        let bare = self.without_defaults(call);
        match state.default_parameters(|| Some(model)) {
            Some(defaults) => bare.unwrap_or_else(|| call.clone()).with_preset(defaults).ok(),
            None => bare,
        }
    }

    /// Adds a `provider` object.
    pub(crate) fn narrow_by_json(&mut self, provider: &str) -> Result<(), EdgeError> {
        let asked = tidegate_json::from_str(provider).map_err(|error| EdgeError::BadPreferences { reason: without_position(&error) })?;
        self.narrow(asked);
        Ok(())
    }

    #[cold]
    pub(crate) fn narrow_by_bedrock(&mut self, BedrockOptions { data_region, guardrail }: &BedrockOptions) {
        self.narrow(Preferences { data_regions: data_region.iter().cloned().collect(), ..Preferences::default() });
        self.bedrock_guardrail.clone_from(guardrail);
    }

    /// The vendor's name that the request has for the model of `target`.
    pub(crate) fn vendor_name(&self, target: &Target) -> Option<&VendorName> {
        self.vendor_names.iter().find(|name| name.applies_to(target))
    }

    pub(crate) fn narrow(&mut self, asked: Preferences) {
        self.narrowed = Some(Arc::new(Preferences::merge(self.preferences(), asked)));
    }

    #[inline]
    pub(crate) fn preferences(&self) -> &Arc<Preferences> {
        self.narrowed.as_ref().unwrap_or(&self.restrictions.preferences)
    }

    /// Whether the client may ask for the model itself.
    pub(crate) fn allows(&self, state: &RoutingState, model: ModelIndex) -> bool {
        self.restrictions.allows(&state.snapshot, model, "")
    }

    /// Whether the gateway may choose the model for the client.
    pub(crate) fn may_get(&self, state: &RoutingState, model: ModelIndex) -> bool {
        self.restrictions.allows_any_name(&state.snapshot, model)
    }

    /// Whether the client [may get](Self::may_get) the model, and it has an endpoint that the preferences leave.
    pub(crate) fn can_reach(&self, state: &RoutingState, model: ModelIndex) -> bool {
        let intent = Intent { preferences: Arc::clone(self.preferences()), ..Intent::new(model, Timestamp(u64::MAX), 0) };
        self.may_get(state, model) && Plan::new(&state.snapshot, intent).is_ok()
    }
}

/// serde counts lines within the `provider` object alone, which would only mislead.
fn without_position(error: &serde_json::Error) -> String {
    let text = error.to_string();
    match text.rfind(" at line ") {
        Some(at) => text[..at].to_owned(),
        None => text,
    }
}

//! The terms on which lines were sent to a vendor's own batch API. They are stored with the lines, and hold whatever becomes of the configuration.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidegate_ledger::PriceTable;
use tidegate_routing::{CredentialIndex, EndpointIndex};
use tidegate_wire::Dialect;

use super::receive::AsSent;
use crate::active_config::state::{Provider, RoutingState};
use crate::config::{CredentialConfig, EndpointConfig, ModelConfig, NativeBatches};
use crate::shared::Shared;

/// An account at an endpoint, by names that every edge knows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Destination {
    pub(crate) endpoint: u64,
    pub(crate) credential: String,
    /// Below the provider's base URL.
    pub(crate) path: String,
    /// `None` in a job that was stored before 0.4.0. The present configuration then holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) terms: Option<Terms>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Terms {
    pub(crate) provider: String,
    pub(crate) model: String,
    endpoint: String,
    upstream_model: String,
    dialect: Dialect,
    region: Option<String>,
    prices: PriceTable,
    price_percent: u32,
    own_key: bool,
    /// See [`RoutingState::account_fingerprint`].
    account: String,
    /// See [`AsSent::defaults`].
    defaults: Vec<String>,
    /// The name that its lines have asked for, which may move before they are charged.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
}

/// A destination in a configuration that has its terms.
pub(crate) struct Agreed {
    pub(crate) as_sent: AsSent,
    pub(crate) endpoint: EndpointIndex,
    pub(crate) credential: CredentialIndex,
    pub(crate) name: Option<Arc<str>>,
}

/// A way to ask a vendor for a batch.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) state: Arc<RoutingState>,
    pub(crate) provider: Arc<Provider>,
    pub(crate) credential: CredentialIndex,
    /// It has the secret with which the batch was sent.
    pub(crate) is_original: bool,
}

impl Terms {
    pub(crate) fn of(
        state: &RoutingState,
        endpoint: EndpointIndex,
        credential: CredentialIndex,
        defaults: Vec<String>,
        name: &str,
    ) -> Self {
        let target = state.target(endpoint);
        Self {
            provider: target.provider.info.slug.clone(),
            model: target.model.to_string(),
            endpoint: target.name.to_string(),
            upstream_model: target.upstream_model.to_string(),
            dialect: target.provider.info.dialect,
            region: target.region.as_deref().map(str::to_owned),
            prices: target.prices.clone(),
            price_percent: target.provider.batch_price.unwrap_or(100),
            own_key: state.is_own_key(credential),
            account: state.account_fingerprint(&target.provider, credential),
            defaults,
            name: name.to_owned(),
        }
    }

    /// `present`, but with this endpoint, these prices and an account of this name.
    fn applied_to(&self, present: &RoutingState, credential: &str, shared: &Shared) -> Option<RoutingState> {
        let mut config = present.declared.as_deref().cloned().unwrap_or_else(|| present.whole_config());
        let provider = config.providers.iter_mut().find(|provider| provider.info.slug == self.provider)?;
        provider.info.dialect = self.dialect;
        provider.native_batches = Some(NativeBatches { price_percent: self.price_percent, ..NativeBatches::default() });
        provider.credentials.retain(|other| other.name != credential);
        provider.credentials.push(CredentialConfig { own_key: self.own_key, ..CredentialConfig::new(credential, None) });
        if config.models.iter().all(|model| model.slug != self.model) {
            config.models.push(ModelConfig::new(&self.model));
        }
        let earlier = config.endpoints.iter().position(|endpoint| endpoint.name == self.endpoint).map(|at| config.endpoints.remove(at));
        config.endpoints.push(EndpointConfig {
            name: self.endpoint.clone(),
            upstream_model: self.upstream_model.clone(),
            region: self.region.clone(),
            prices: self.prices.clone(),
            ..earlier.unwrap_or_else(|| EndpointConfig::new(&self.provider, &self.model, PriceTable::default(), u32::MAX))
        });
        // Nothing is sent by this state.
        config.policies.pools.clear();
        RoutingState::build(config, Some(present), &shared.metrics).ok()
    }
}

impl Destination {
    /// `None` if the endpoint or the credential is no longer configured.
    pub(crate) fn find(&self, state: &RoutingState) -> Option<(EndpointIndex, CredentialIndex)> {
        let endpoint = state.endpoint_by_id(self.endpoint)?;
        let mut credentials = state.snapshot.provider(state.endpoint(endpoint).provider()).credentials().map(|(index, _)| index);
        Some((endpoint, credentials.find(|credential| **state.credential_name(*credential) == *self.credential)?))
    }

    /// Every credential of its provider, the likeliest first. A new secret may be of the same account, which only the vendor can tell.
    pub(crate) fn accesses(&self, state: &Arc<RoutingState>) -> Vec<Access> {
        let of_terms = self.terms.as_ref().and_then(|terms| state.providers.get(&terms.provider));
        let Some(provider) = of_terms.or_else(|| Some(&state.target(state.endpoint_by_id(self.endpoint)?).provider)) else {
            return Vec::new();
        };
        let is_named = |credential| **state.credential_name(credential) == *self.credential;
        let access = |credential| Access {
            state: Arc::clone(state),
            provider: Arc::clone(provider),
            credential,
            is_original: self
                .terms
                .as_ref()
                .map_or(is_named(credential), |terms| terms.account == state.account_fingerprint(provider, credential)),
        };
        let own = state.snapshot.providers().iter().filter(|one| one.slug() == provider.info.slug);
        let mut all: Vec<Access> = own.flat_map(|one| one.credentials()).map(|(credential, _)| access(credential)).collect();
        all.sort_by_cached_key(|access| (!access.is_original, !is_named(access.credential)));
        all
    }

    /// `present` must have its provider. If the terms have changed since, this compiles a configuration, so it blocks.
    pub(crate) fn agreed(&self, present: Arc<RoutingState>, shared: &Shared) -> Option<Agreed> {
        let state = match (&self.terms, self.find(&present)) {
            (Some(terms), found)
                if found.is_none_or(|(at, account)| Terms::of(&present, at, account, terms.defaults.clone(), &terms.name) != *terms) =>
            {
                Arc::new(terms.applied_to(&present, &self.credential, shared)?)
            }
            _ => present,
        };
        let endpoint = state.endpoint_by_id(self.endpoint)?;
        let credential = self.find(&state).map(|(_, credential)| credential).or_else(|| Some(self.accesses(&state).first()?.credential))?;
        let defaults = self.terms.as_ref().map(|terms| terms.defaults.as_slice().into());
        let name = self.terms.as_ref().filter(|terms| !terms.name.is_empty()).map(|terms| terms.name.as_str().into());
        Some(Agreed { as_sent: AsSent { state, defaults }, endpoint, credential, name })
    }
}

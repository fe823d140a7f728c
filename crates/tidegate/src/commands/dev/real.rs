//! Real providers, switched on by the keys in the environment.

use std::collections::HashSet;
use std::time::Duration;

use tidegate_config::catalog;
use tidegate_edge::config::{CredentialConfig, EndpointConfig, ModelConfig, ProviderConfig, UpstreamHttp};

/// What the environment switches on.
#[derive(Default)]
pub(super) struct RealProviders {
    pub(super) providers: Vec<ProviderConfig>,
    pub(super) models: Vec<ModelConfig>,
    pub(super) endpoints: Vec<EndpointConfig>,
    announced: Vec<(String, String)>,
}

impl RealProviders {
    /// Slugs of the providers with the variable that switched each on.
    pub(super) fn announced(&self) -> Vec<(String, String)> {
        self.announced.clone()
    }
}

/// Looks for keys and takes the shipped catalog of their providers.
pub(super) fn from_environment() -> RealProviders {
    let mut real = RealProviders::default();
    let shipped = catalog::shipped();
    // Some variables are set for other reasons, such as GITHUB_TOKEN: a provider without a model to offer is left alone.
    let offers = |slug: &str| shipped.endpoints.iter().any(|endpoint| endpoint.provider == slug);
    for info in tidegate_wire::providers().iter().filter(|info| offers(&info.slug)) {
        let found = info.key_env.iter().find_map(|name| Some((name, std::env::var(name).ok().filter(|value| !value.trim().is_empty())?)));
        let Some((variable, secret)) = found else { continue };
        // Addresses with a gap, such as a region, need a configuration file.
        if info.base_url.contains('{') {
            continue;
        }
        real.announced.push((info.slug.clone(), variable.clone()));
        real.providers.push(ProviderConfig {
            info: info.clone(),
            credentials: vec![CredentialConfig { name: variable.clone(), weight: 1, secret: Some(secret.trim().into()), own_key: false }],
            extra_roots: Vec::new(),
            only_extra_roots: false,
            allow_plain_http: false,
            allow_private_addresses: false,
            http: UpstreamHttp::Auto,
            connect_timeout: Duration::from_secs(5),
            idle_connections: 32,
            idle_timeout: Duration::from_secs(60),
            propagate_trace: false,
        });
    }
    let on: HashSet<&str> = real.providers.iter().map(|provider| provider.info.slug.as_str()).collect();
    real.endpoints = shipped.endpoints.iter().filter(|endpoint| on.contains(endpoint.provider.as_str())).cloned().collect();
    let served: HashSet<&str> = real.endpoints.iter().map(|endpoint| endpoint.model.as_str()).collect();
    real.models = shipped.models.iter().filter(|model| served.contains(model.slug.as_str())).cloned().collect();
    real
}

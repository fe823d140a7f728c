//! Small configurations for tests of this crate.

use std::time::Duration;

use tidegate_ledger::{PriceTable, Rate};
use tidegate_routing::{DataPolicy, ModalitySet};
use tidegate_wire::{Dialect, ProviderInfo};

use super::{CredentialConfig, EndpointConfig, MeshConfig, ModelConfig, ProviderConfig, ProxyChoice};

/// One model, served by `endpoint-0` at `provider-0` and so on, at one price. Nothing listens at the addresses.
pub(crate) fn mesh(providers: usize, model: &str) -> MeshConfig {
    MeshConfig {
        revision: 1,
        providers: (0..providers).map(provider).collect(),
        models: vec![ModelConfig { created: 1_700_000_000, ..ModelConfig::new(model) }],
        endpoints: (0..providers).map(|number| endpoint(number, model)).collect(),
        ..MeshConfig::default()
    }
}

fn provider(number: usize) -> ProviderConfig {
    let slug = format!("provider-{number}");
    ProviderConfig {
        info: ProviderInfo::new(slug.clone(), slug, "http://127.0.0.1:9/v1", Dialect::OpenaiChat),
        credentials: vec![CredentialConfig::new("main", None)],
        proxy: ProxyChoice::Direct,
        allow_plain_http: true,
        allow_private_addresses: true,
        connect_timeout: Duration::from_secs(2),
        idle_connections: 1,
        idle_timeout: Duration::from_secs(30),
        ..ProviderConfig::default()
    }
}

fn endpoint(number: usize, model: &str) -> EndpointConfig {
    let rate = Rate::per_million_usd("1").unwrap();
    EndpointConfig {
        name: format!("endpoint-{number}"),
        upstream_model: model.to_owned(),
        data: DataPolicy { trains: false, retains: false },
        inputs: ModalitySet::all(),
        implicit_caching: true,
        ..EndpointConfig::new(
            &format!("provider-{number}"),
            model,
            PriceTable { prompt: rate, completion: rate, ..PriceTable::default() },
            128_000,
        )
    }
}

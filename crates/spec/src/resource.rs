//! The resources: what `tidegate apply` sends to the control plane, and what a hot reload replaces on a standalone edge.

mod cache_prices;
mod defaults;
mod endpoint;
mod exchange_rate;
mod experiment;
mod guardrail;
mod issuer;
mod key;
mod limit;
mod model;
mod name;
mod owner;
mod pool;
mod preferences;
mod preset;
mod price;
pub mod provider;
mod rules;

use tidegate_proto::Kind;

pub use defaults::Defaults;
pub use endpoint::{EndpointConfig, Prior};
pub use exchange_rate::{ExchangeRate, ExchangeRates};
pub use experiment::ExperimentConfig;
pub use guardrail::{ExternalCheck, GuardrailConfig, OnError, Scan};
pub use issuer::{Authority, ClaimMapping, DirectoryGroups, EmailVerification, IssuerConfig, KeySource, LoginClient, ScimConfig};
pub use key::{KeyConfig, KeyPolicy, NO_ORGANISATION};
pub use model::{DefaultParameters, ModelClass, ModelConfig};
pub(crate) use name::attach as attach_names;
pub use name::{NameConfig, NameMove};
pub use owner::{OrganisationConfig, WorkspaceConfig};
pub use pool::{Overflow, PoolConfig};
pub use preset::{JsonObject, PresetConfig};
pub use provider::{
    AlertEvent, AlertFilter, AlertScope, CredentialConfig, EmailConfig, HeaderSource, HttpMethod, NativeBatches, PassThrough,
    PassThroughRoute, ProviderConfig, ProviderTls, ProxyChoice, ServerConfig, ServiceConfig, ServiceKind, TokenExchange, UpstreamHttp,
    VariableHeader,
};
pub use rules::{CacheMode, Rules};
pub use tidegate_routing::MAX_STANDBY;

/// Section of the file that holds a kind.
pub fn section_of(kind: Kind) -> &'static str {
    match kind {
        Kind::Defaults => "defaults",
        Kind::Routing => "routing",
        Kind::Provider => "providers",
        Kind::Model => "models",
        Kind::Endpoint => "endpoints",
        Kind::Preset => "presets",
        Kind::Class => "classes",
        Kind::Name => "names",
        Kind::Guardrail => "guardrails",
        Kind::Issuer => "issuers",
        Kind::Organisation => "organisations",
        Kind::Workspace => "workspaces",
        Kind::Experiment => "experiments",
        Kind::Pool => "pools",
        Kind::RoleBinding => "role_bindings",
        Kind::ExchangeRate => "exchange_rates",
        Kind::Key => "keys",
        // These are never in files.
        Kind::Person => "people",
        Kind::Credential => "credentials",
        Kind::Override => "overrides",
        Kind::TopUps => "top_ups",
        Kind::DirectoryEntry => "directory_entries",
        Kind::FinalRecord => "final_records",
    }
}

/// Removes the retired settings from the spec of a resource.
pub fn drop_retired(kind: Option<Kind>, spec: &mut serde_json::Value) {
    if kind == Some(Kind::Routing)
        && let Some(fields) = spec.as_object_mut()
    {
        fields.retain(|name, _| !tidegate_routing::Settings::RETIRED.contains(&name.as_str()));
    }
}

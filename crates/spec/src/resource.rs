//! The resources: what `tidegate apply` sends to the control plane, and what a hot reload replaces on a standalone edge.

mod defaults;
mod endpoint;
mod guardrail;
mod issuer;
mod key;
mod limit;
mod model;
mod owner;
mod preferences;
mod preset;
mod price;
pub mod provider;
mod rules;

use tidegate_proto::Kind;

pub use defaults::Defaults;
pub use endpoint::{EndpointConfig, Prior};
pub use guardrail::{ExternalCheck, GuardrailConfig, OnError, Scan};
pub use issuer::{ClaimMapping, IssuerConfig, KeySource, LoginClient};
pub use key::{KeyConfig, KeyPolicy};
pub use model::{Class, DefaultParameters, ModelConfig};
pub use owner::{OrganisationConfig, WorkspaceConfig};
pub use preset::{JsonObject, PresetConfig};
pub use provider::{CredentialConfig, ProviderConfig, ProviderTls, ProxyChoice, ServerConfig, ServiceConfig, ServiceKind, UpstreamHttp};
pub use rules::{CacheMode, Rules};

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
        Kind::Guardrail => "guardrails",
        Kind::Issuer => "issuers",
        Kind::Organisation => "organisations",
        Kind::Workspace => "workspaces",
        Kind::RoleBinding => "role_bindings",
        Kind::Key => "keys",
        // These are never in files.
        Kind::Person => "people",
        Kind::Credential => "credentials",
        Kind::Override => "overrides",
    }
}

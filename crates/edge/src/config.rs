//! The configuration of an edge: plain domain values, already parsed and checked for form.
//!
//! Files, environment and defaults are the binary's business; nothing here reads them. [`EdgeConfig`] is fixed for the life of the
//! process, [`MeshConfig`] is what a reload replaces: providers, models, endpoints, keys, presets and defaults. A `MeshConfig` is
//! proven good only by compiling it ([`crate::check`]), which is also what `tidegate check` runs.

mod control_link;
mod issuer;
mod key;
mod ledger;
mod limits;
mod mesh;
mod model;
mod model_list;
mod owner;
mod policy;
mod process;
mod provider;
mod quota;
mod storage;
#[cfg(test)]
pub(crate) mod testing;

pub use control_link::{ControlEndpoint, ControlLinkConfig};
pub use issuer::{ClaimMapping, IssuerConfig, KeySource, LoginClient};
pub use key::{KeyConfig, KeyPolicy};
pub use ledger::{ContentConfig, LedgerConfig};
pub use limits::Limits;
pub use mesh::{Defaults, MeshConfig, PresetConfig};
pub use model::{EndpointConfig, ModelConfig};
pub(crate) use model_list::ModelList;
pub use owner::{OrganisationConfig, OwnerPolicy, WorkspaceConfig};
pub use policy::{CacheMode, ExternalCheck, GuardrailConfig, Policies, Rules, ServiceConfig, ServiceKind};
pub use process::{AccessLogConfig, CertificateFiles, EdgeConfig, ListenerConfig, ListenerTls, RuntimeModel, WorkerConfig};
pub use provider::{CredentialConfig, ProviderConfig, ProxyChoice, ServerConfig, UpstreamHttp};
pub use quota::{QuotaConfig, StoreConfig};
pub use storage::StorageConfig;

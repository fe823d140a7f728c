//! The sections of an edge's file. `tidegate apply` takes the same file, and sends its resources.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_routing::Settings;
use tidegate_runtime::client_address::AddressRange;

use crate::process::console::{Binding, ConsoleConfig};
use crate::process::{
    AccessLogConfig, BackupsConfig, ControlLinkConfig, EdgeAdmin, FilesConfig, Generations, LedgerConfig, Limits, ListenerConfig, Log,
    Operations, QuotaConfig, StorageConfig, Telemetry, WorkerConfig, default_region,
};
use crate::resource::{
    Defaults, EndpointConfig, ExchangeRates, ExperimentConfig, GuardrailConfig, IssuerConfig, JsonObject, KeyConfig, ModelClass,
    ModelConfig, NameConfig, OrganisationConfig, PoolConfig, ProviderConfig, WorkspaceConfig,
};
use crate::value::{Checked, Named, SecretRef};

/// Configuration of a Tidegate edge: listeners, providers, models and API keys.
#[derive(Debug, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(title = "Tidegate configuration")]
pub struct File {
    /// Region of this edge: a metric label, and a field of every generation record.
    #[default(default_region())]
    pub region: String,
    /// Addresses that accept API requests. Changes require a restart. Default: plain HTTP on `127.0.0.1:8080`.
    pub listeners: Vec<ListenerConfig>,
    /// The URL at which clients reach the API, without `/v1`, such as `https://example.com/llm`. Every link is made from it. A proxy may keep or
    /// strip its path. Changes require a restart. Default: `console.edge_url`, or else the request's `Host` and `X-Forwarded-Proto`.
    pub public_url: Option<String>,
    /// Addresses or CIDR ranges of the proxies and load balancers in front of this process. Only they can name the client, in `X-Forwarded-For` or
    /// with the PROXY protocol. Changes require a restart.
    pub trusted_proxies: Vec<AddressRange>,
    /// The port for metrics and probes. Changes require a restart.
    pub operations: Operations,
    /// Who may read usage, requests and `/admin/v1` on the operations port. Changes require a restart.
    pub admin: EdgeAdmin,
    /// The web console of `tidegate serve`. An edge without `control` serves it read-only, if it is set. Changes require a restart.
    pub console: Option<ConsoleConfig>,
    /// Worker threads. Changes require a restart.
    pub runtime: WorkerConfig,
    /// Size limits and timeouts for client connections and requests. Changes require a restart.
    pub limits: Limits,
    /// One line per request: `off`, `stdout` or `file:PATH` (reopened on SIGHUP). Changes require a restart. Default: `off`.
    pub access_log: AccessLogConfig,
    /// Logging, to standard error. The level is reloaded; other changes require a restart.
    pub log: Log,
    /// Traces to an OpenTelemetry collector. Off unless an endpoint is given. Changes require a restart.
    pub telemetry: Telemetry,
    /// How long `GET /generation` can find a finished generation. Changes require a restart.
    pub generations: Generations,
    /// Connection to the control plane. If unset, the edge is standalone and this file is its whole configuration. Changes require a restart.
    pub control: Option<ControlLinkConfig>,
    /// The quota store, which counts usage against limits. Changes require a restart.
    pub quota: QuotaConfig,
    /// Generation records and usage totals. Changes require a restart.
    pub ledger: LedgerConfig,
    /// Where cached and stored responses are kept. Changes require a restart.
    pub storage: StorageConfig,
    /// Where files and batches are kept, and how batches run. Changes require a restart.
    pub files: FilesConfig,
    /// The backups of `tidegate serve`. Changes require a restart. Default: daily, in the data directory.
    pub backups: Option<BackupsConfig>,
    /// Adds the catalog that ships with this version: models, endpoints and list prices of the providers in this file, and of the well-known ones
    /// whose key variable is set. An entry of `models` is merged with the catalog's, and one of `endpoints` replaces it.
    pub catalog: Option<CatalogChoice>,
    /// Newer prices and models for the catalog, as `tidegate catalog update` writes them.
    pub catalog_file: Option<PathBuf>,
    /// Providers and their credentials, by slug. A built-in slug (`openai`, `anthropic`, `google-ai-studio`, `groq`, …) needs only credentials; any
    /// other needs `base_url`.
    pub providers: Named<ProviderConfig>,
    /// Models that clients can request, by slug (`author/name`).
    pub models: Named<ModelConfig>,
    /// Your own names for models, such as `company/fast`. A name can move to another model.
    pub names: Named<NameConfig>,
    /// Endpoints: which provider serves which model, at what price.
    pub endpoints: Checked<EndpointConfig>,
    /// Removals that a hot reload may apply: all `endpoints`, most `keys`, or `restrictions` of the last key. Unlisted removals are rejected until a
    /// restart, because a partially written file looks the same.
    pub may_remove: Vec<Removable>,
    /// Organizations, which own and pay for keys, by name. `organizations` and `organization` are accepted too.
    pub organisations: Named<OrganisationConfig>,
    /// Workspaces of organizations, by name.
    pub workspaces: Named<WorkspaceConfig>,
    /// Roles in the console for people who sign in with OpenID Connect, by name. They add to `console.bindings`, and change without a restart.
    pub role_bindings: Named<Binding>,
    /// The rates at which statements show other currencies, by month (`2027-01`).
    pub exchange_rates: Named<ExchangeRates>,
    /// API keys, by name. The file holds only digests. `tidegate key new` generates a key and its digest.
    pub keys: Named<KeyConfig>,
    /// Secret for the keyed hash of API keys, which makes leaked digests useless: `env:NAME` or `file:PATH`.
    pub keys_pepper: Option<SecretRef>,
    /// Named request fragments, by slug, for `@preset/slug` and the `preset` field. The request's own fields win.
    pub presets: Named<JsonObject>,
    /// Classes of interchangeable models, by name, for `auto/NAME`.
    pub classes: Named<ModelClass>,
    /// Splits and shadow traffic that compare two models, by name.
    pub experiments: Named<ExperimentConfig>,
    /// The rate limits of vendor accounts, by name. Regions, priority classes and workspaces share each of them.
    pub pools: Named<PoolConfig>,
    /// Checks for secrets, personal data and other content, by name. `rules.guardrails` applies them.
    pub guardrails: Named<GuardrailConfig>,
    /// Identity providers whose JWTs are accepted in place of API keys, by name.
    pub issuers: Named<IssuerConfig>,
    /// Defaults for settings that neither the key nor the request specifies.
    pub defaults: Defaults,
    /// Tuning of health checks, circuit breakers and load balancing. The defaults suit most deployments.
    pub routing: Settings,
}

/// Where models and prices come from besides this file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CatalogChoice {
    /// The catalog inside the binary.
    Shipped,
}

/// A removal that a hot reload rejects unless it is listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Removable {
    /// All endpoints.
    Endpoints,
    /// More than half of the keys.
    Keys,
    /// A restriction of the last key in the file: `allowed_models`, `limits`, `rules`, `expires_at`, `disabled`, its owner or its provider preferences.
    Restrictions,
}

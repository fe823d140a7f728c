//! The configuration file as it is written: raw values with documented defaults.
//!
//! These structs say what a file may hold and nothing about what it means; [`super::lower`] turns them into the domain values of the
//! edge and holds the rules. The JSON Schema and `docs/configuration.md` are made from them, so the doc comments here are read by
//! operators: they say what a key does, its unit, and what happens without it.

pub(crate) mod cloud;
pub(crate) mod console;
mod control;
pub mod control_node;
mod endpoint;
pub(crate) mod issuer;
mod key;
mod ledger;
mod limits;
mod owner;
pub(crate) mod policy;
mod preferences;
mod process;
mod provider;
mod quota;
pub(crate) mod server;
mod settings;
pub(crate) mod storage;

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::{Map, Value};
use tidegate_proto::Kind;

pub(crate) use control::Control;
pub(crate) use endpoint::{
    Endpoint, Modality, Model, OutputModality, PriceCondition, PriceOverride, Prices, QuantizationName, TierName, UtcDay,
};
pub(crate) use key::{Key, KeyPolicy};
pub(crate) use ledger::{Ledger, Objects};
pub(crate) use limits::Limits;
pub(crate) use owner::{Limit, Organisation, StoreDownName, Workspace};
pub(crate) use preferences::{ModeName, Preferences};
pub use process::LogFormatName;
pub(crate) use process::{AccessLog, Certificate, Generations, Listener, Log, Operations, Runtime, RuntimeModelName, Telemetry};
pub(crate) use provider::{Auth, Credential, DialectName, Provider, ProviderTls, RateLimitsName, ServiceName, UpstreamHttpName};
pub(crate) use quota::{Quota, Redis, RedisTls};
pub(crate) use settings::Routing;

use super::scalar::{Checked, Named, SecretRef, Span};

/// Configuration of a Tidegate edge: listeners, providers, models and API keys.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(title = "Tidegate configuration")]
pub struct File {
    /// Region of this edge: a metric label, and a field of every generation record. Default: `local`.
    pub(crate) region: Option<String>,
    /// Addresses that accept API requests. Changes require a restart. Default: plain HTTP on `127.0.0.1:8080`.
    pub(crate) listeners: Vec<Listener>,
    /// The port for metrics and probes. Changes require a restart.
    pub(crate) operations: Operations,
    /// Who may read `/admin/v1` on the operations port. Changes require a restart.
    pub(crate) admin: EdgeAdmin,
    /// The web console, read-only, for an edge without `control`. Off unless it is set. Changes require a restart.
    pub(crate) console: Option<console::Console>,
    /// Worker threads. Changes require a restart.
    pub(crate) runtime: Runtime,
    /// Size limits and timeouts for client connections and requests. Changes require a restart.
    pub(crate) limits: Limits,
    /// One line per request: `off`, `stdout` or `file:PATH` (reopened on SIGHUP). Changes require a restart. Default: `off`.
    pub(crate) access_log: AccessLog,
    /// Logging, to standard error. The level is reloaded; the format requires a restart.
    pub(crate) log: Log,
    /// Traces to an OpenTelemetry collector. Off unless an endpoint is given. Changes require a restart.
    pub(crate) telemetry: Telemetry,
    /// How long `GET /generation` can find a finished generation. Changes require a restart.
    pub(crate) generations: Generations,
    /// Connection to the control plane. If unset, the edge is standalone and this file is its whole configuration. Changes require a restart.
    pub(crate) control: Option<Control>,
    /// The quota store, which counts usage against limits. Changes require a restart.
    pub(crate) quota: Quota,
    /// Generation records and usage totals. Changes require a restart.
    pub(crate) ledger: Ledger,
    /// Where cached and stored responses are kept. Changes require a restart.
    pub(crate) storage: storage::Storage,
    /// Adds the catalog that ships with this version: models, endpoints and list prices of the providers in this file, and of the well-known ones
    /// whose key variable is set. Entries of this file win over built-in ones of the same name.
    pub(crate) catalog: Option<CatalogChoice>,
    /// Newer prices and models for the catalog, as `tidegate catalog update` writes them.
    pub(crate) catalog_file: Option<std::path::PathBuf>,
    /// Providers and their credentials, by slug. A built-in slug (`openai`, `anthropic`, `google-ai-studio`, `groq`, …) needs only credentials; any
    /// other needs `base_url`.
    pub(crate) providers: Named<Provider>,
    /// Models that clients can request, by slug (`author/name`).
    pub(crate) models: Named<Model>,
    /// Endpoints: which provider serves which model, at what price.
    pub(crate) endpoints: Checked<Endpoint>,
    /// Removals that a hot reload may apply: all `endpoints`, most `keys`, or `restrictions` of the last key. Unlisted removals are rejected until a
    /// restart, because a partially written file looks the same.
    pub(crate) may_remove: Vec<Removable>,
    /// Organizations, which own and pay for keys, by name.
    pub(crate) organisations: Named<Organisation>,
    /// Workspaces of organizations, by name.
    pub(crate) workspaces: Named<Workspace>,
    /// API keys, by name. The file holds only digests. `tidegate key new` generates a key and its digest.
    pub(crate) keys: Named<Key>,
    /// Secret for the keyed hash of API keys, which makes leaked digests useless: `env:NAME` or `file:PATH`.
    pub(crate) keys_pepper: Option<SecretRef>,
    /// Named request fragments, by slug, for `@preset/slug` and the `preset` field. The request's own fields win.
    pub(crate) presets: Named<JsonObject>,
    /// Classes of interchangeable models, by name, for `auto/NAME`.
    pub(crate) classes: Named<policy::Class>,
    /// Checks for secrets, personal data and other content, by name. `rules.guardrails` applies them.
    pub(crate) guardrails: Named<policy::Guardrail>,
    /// Identity providers whose JWTs are accepted in place of API keys, by name.
    pub(crate) issuers: Named<issuer::Issuer>,
    /// Defaults for settings that neither the key nor the request specifies.
    pub(crate) defaults: Defaults,
    /// Tuning of health checks, circuit breakers and load balancing. The defaults suit most deployments.
    pub(crate) routing: Routing,
}

/// Access to the read side of the admin API on an edge.
#[derive(Debug, Default, Deserialize, serde::Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct EdgeAdmin {
    /// Bearer tokens; any role may read. Without tokens the routes are open if the operations port is on a loopback address, else closed.
    pub(crate) tokens: Vec<control_node::AdminToken>,
}

/// Where models and prices come from besides this file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CatalogChoice {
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

/// Fields of a request, as JSON.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(transparent)]
pub(crate) struct JsonObject(pub(crate) Map<String, Value>);

/// Defaults for settings that neither the key nor the request specifies.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Defaults {
    /// Model for requests that name none. If unset, such requests are rejected.
    pub(crate) model: Option<String>,
    /// Routing mode. Default: `balanced`.
    pub(crate) mode: Option<ModeName>,
    /// Preferences that apply to every request; keys and requests can only tighten them.
    pub(crate) preferences: Preferences,
    /// Total time of a request, all attempts together. Default: `10m`.
    pub(crate) deadline: Option<Span>,
    /// Attempts per request, the first one included. Default: 3.
    pub(crate) max_attempts: Option<u8>,
    /// Reject requests with unknown fields. Otherwise the response header `x-tidegate-unknown` lists them.
    pub(crate) refuse_unknown: bool,
    /// Reject requests for a service tier or server tool that no endpoint of the model has a price for. Otherwise they are served, and their
    /// records are marked `unpriced`.
    pub(crate) refuse_unpriced: bool,
    /// Keep a conversation on the endpoint whose prompt cache it warmed. Default: `true`.
    pub(crate) sticky: Option<bool>,
    /// Minimum time that a conversation stays on its endpoint after its last request. A longer prompt cache lifetime extends it. Default: `10m`.
    pub(crate) sticky_for: Option<Span>,
    /// Regions that share `global` limits and credit budgets. With fewer than 2, each region gets the full amount. Add a region before it serves
    /// traffic, and while no edge is partitioned.
    pub(crate) quota_regions: Vec<String>,
    /// Your own values of `data_region`, each with the regions and built-in jurisdictions within it: `{dach: [eu-central-1, ch]}`.
    pub(crate) jurisdictions: Named<Vec<String>>,
    /// Serve requests without an API key, for testing. Allowed only if every listener is on a loopback address.
    pub(crate) anonymous: bool,
    /// Guardrails, alerts and other features for every request.
    pub(crate) rules: policy::Rules,
}

/// Section of the file that holds a kind.
pub(crate) fn section_of(kind: Kind) -> &'static str {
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
        Kind::Key => "keys",
        // These are never in files.
        Kind::Person => "people",
        Kind::Credential => "credentials",
        Kind::Override => "overrides",
    }
}

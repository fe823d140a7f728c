//! Company policy: guardrails, classes of models, and the rules that switch features on for an owner.

use std::sync::Arc;
use std::time::Duration;

use tidegate_guardrails::{Action, Detector};

use super::ProviderConfig;

/// What [`Rules`] and requests refer to by name.
#[derive(Debug, Clone, Default)]
pub struct Policies {
    /// Checks of requests and responses.
    pub guardrails: Vec<GuardrailConfig>,
    /// The models of each class, by its name without `auto/`.
    pub classes: Vec<(String, Vec<String>)>,
    /// The models to try after a model, by its slug.
    pub fallbacks: Vec<(String, Vec<String>)>,
    /// The servers that guardrails and alerts call.
    pub services: Vec<ServiceConfig>,
}

/// The features that the mesh, an organization, a workspace or a key switches on. What is unset is left to the other levels.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Rules {
    /// Names of guardrails.
    pub guardrails: Vec<String>,
    /// Names of the webhooks that get budget alerts.
    pub alerts: Vec<String>,
    /// When responses are cached.
    pub cache: Option<CacheMode>,
    /// Limits per user count the request's `user`.
    pub trust_user: Option<bool>,
    /// Distinct values of a trusted `user` per key and day.
    pub max_users: Option<u32>,
    /// The class that `openrouter/auto` means.
    pub default_class: Option<String>,
    /// The Responses API stores responses.
    pub store_responses: Option<bool>,
    /// Patterns of `SERVER/TOOL` that may be listed and called.
    pub mcp_tools: Option<Vec<String>>,
}

/// When responses are cached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum CacheMode {
    /// Never.
    Off,
    /// If the request asks for it.
    #[default]
    OnRequest,
    /// Unless the request declines.
    Always,
}

/// A check of requests and responses.
#[derive(Debug, Clone, PartialEq)]
pub struct GuardrailConfig {
    /// In rules, errors and metrics.
    pub name: Arc<str>,
    /// What it looks for by itself.
    pub detectors: Vec<Detector>,
    /// The service that it asks.
    pub external: Option<ExternalCheck>,
    /// What happens to a finding.
    pub action: Action,
    /// Whether it reads requests.
    pub scans_requests: bool,
    /// Whether it reads responses.
    pub scans_responses: bool,
}

/// How a guardrail asks a service.
#[derive(Debug, Clone, PartialEq)]
pub struct ExternalCheck {
    /// The service's slug.
    pub service: String,
    /// For all calls about one request or response together.
    pub timeout: Duration,
    /// Texts pass unchecked while the service fails.
    pub fails_open: bool,
    /// Further fields for the service's requests.
    pub parameters: serde_json::Map<String, serde_json::Value>,
}

/// A server that is reached like a provider, and serves no models.
#[derive(Debug, Clone)]
pub struct ServiceConfig {
    /// Its protocol.
    pub kind: ServiceKind,
    /// Its address and credentials.
    pub provider: ProviderConfig,
}

/// The protocol of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceKind {
    /// LiteLLM's generic guardrail API.
    Guardrail,
    /// Presidio's analyzer.
    Presidio,
    /// A receiver of budget alerts.
    Webhook,
}

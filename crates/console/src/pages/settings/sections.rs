//! The kinds of settings that have forms. The fields come from the schemas; this only says which matter most.

use serde_json::Value;
use tidegate_admin::api::ProviderOutline;
use tidegate_spec::process::console::Binding;
use tidegate_spec::resource::{
    Defaults, EndpointConfig, ExperimentConfig, GuardrailConfig, IssuerConfig, ModelClass, ModelConfig, NameConfig, OrganisationConfig,
    PoolConfig, ProviderConfig, WorkspaceConfig,
};
use tidegate_spec::schema::of;

use crate::form::{self, Field};

pub(super) struct Section {
    /// In the path.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// What one of them is called.
    pub(super) noun: &'static str,
    pub(super) about: &'static str,
    /// In the admin API, and in a file.
    pub(super) kind: &'static str,
    pub(super) file_key: &'static str,
    schema: fn() -> Value,
    pub(super) provider: Option<ProviderKind>,
    /// The fields that the form shows first.
    pub(super) first: &'static [&'static str],
    /// How many of those the list shows.
    pub(super) columns: usize,
    /// For the name, and for the fields with these paths.
    pub(super) examples: (&'static str, &'static [(&'static str, &'static str)]),
}

/// What a provider is for.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum ProviderKind {
    Vendor,
    OwnServer,
    /// With one of these values of `service`. A new one gets the first.
    Service(&'static [&'static str]),
}

pub(super) const RECEIVER: ProviderKind = ProviderKind::Service(&["webhook", "teams", "pagerduty", "email"]);

const PROVIDER: Section = Section {
    name: "providers",
    title: "Providers",
    noun: "provider",
    about: "Vendors and clouds, with their credentials. A built-in one brings its models and prices.",
    kind: "provider",
    file_key: "providers",
    schema: of::<ProviderConfig>,
    provider: Some(ProviderKind::Vendor),
    first: &["base_url", "inherits", "region", "dialect", "discount", "catalog"],
    columns: 3,
    examples: ("openai", &[("base_url", "A built-in provider's own")]),
};
const OTHER: Section = Section { provider: None, examples: ("", &[]), ..PROVIDER };

pub(super) const SECTIONS: &[Section] = &[
    PROVIDER,
    Section {
        name: "servers",
        title: "Own model servers",
        noun: "model server",
        about: "vLLM, Ollama, llama.cpp and others. Their models are discovered.",
        provider: Some(ProviderKind::OwnServer),
        first: &[
            "inherits",
            "base_url",
            "server.replicas",
            "server.prices.prompt",
            "server.prices.completion",
            "server.region",
            "allow_plain_http",
            "allow_private_addresses",
        ],
        examples: ("gpus", &[("inherits", "vllm"), ("base_url", "http://vllm.models.svc:8000/v1")]),
        ..PROVIDER
    },
    Section {
        name: "models",
        title: "Models",
        noun: "model",
        about: "The models that clients ask for, with their fallbacks.",
        kind: "model",
        file_key: "models",
        schema: of::<ModelConfig>,
        first: &["name", "fallbacks", "created", "output_modalities", "aliases"],
        examples: ("acme/chat", &[("created", "2026-11-30")]),
        ..OTHER
    },
    Section {
        name: "names",
        title: "Names",
        noun: "name",
        about: "Your own names for models. Clients keep a name while it moves to another model.",
        kind: "name",
        file_key: "names",
        schema: of::<NameConfig>,
        first: &["model", "next.model", "next.from"],
        examples: ("company/fast", &[("next.from", "2027-03-01")]),
        ..OTHER
    },
    Section {
        name: "endpoints",
        title: "Endpoints and prices",
        noun: "endpoint",
        about: "A model at a provider, with its prices and context length.",
        kind: "endpoint",
        file_key: "endpoints",
        schema: of::<EndpointConfig>,
        first: &[
            "prices.prompt",
            "prices.completion",
            "context_length",
            "model",
            "provider",
            "upstream_model",
            "prices.cache_read",
            "prices.discount",
        ],
        ..OTHER
    },
    Section {
        name: "classes",
        title: "Classes",
        noun: "class",
        about: "Lists of models under one name, which clients ask for as `auto/NAME`.",
        kind: "class",
        file_key: "classes",
        schema: of::<ModelClass>,
        first: &["models"],
        examples: ("coding", &[]),
        ..OTHER
    },
    Section {
        name: "experiments",
        title: "Experiments",
        noun: "experiment",
        about: "A split sends a share of a model's conversations to a candidate. With `shadow`, the candidate gets only copies.",
        kind: "experiment",
        file_key: "experiments",
        schema: of::<ExperimentConfig>,
        first: &["model", "candidate", "share", "workspaces", "provider"],
        examples: ("smaller-model", &[("share", "0.1"), ("shadow.until", "2027-01-31")]),
        ..OTHER
    },
    Section {
        name: "pools",
        title: "Pools",
        noun: "pool",
        about: "The rate limit of a vendor account. All who use it share it, and stay within it together.",
        kind: "pool",
        file_key: "pools",
        schema: of::<PoolConfig>,
        first: &["providers", "models", "requests_per_minute", "tokens_per_minute", "shares"],
        examples: ("claude", &[("requests_per_minute", "4000")]),
        ..OTHER
    },
    Section {
        name: "guardrails",
        title: "Guardrails",
        noun: "guardrail",
        about: "Checks for secrets and personal data. One applies where `rules.guardrails` of the defaults, a team or a key names it.",
        kind: "guardrail",
        file_key: "guardrails",
        schema: of::<GuardrailConfig>,
        first: &["action", "detect", "patterns", "scan"],
        examples: ("secrets", &[("patterns", r"ticket: TCK-\d{6}")]),
        ..OTHER
    },
    Section {
        name: "guardrail-services",
        title: "Guardrail services",
        noun: "guardrail service",
        about: "Presidio, or a server of your own that a guardrail asks.",
        provider: Some(ProviderKind::Service(&["guardrail", "presidio"])),
        first: &["service", "base_url", "allow_private_addresses", "allow_plain_http"],
        examples: ("presidio", &[]),
        ..PROVIDER
    },
    Section {
        name: "mcp",
        title: "MCP servers",
        noun: "MCP server",
        about: "Servers whose tools the gateway offers at `/mcp`.",
        provider: Some(ProviderKind::Service(&["mcp"])),
        first: &["base_url", "allow_private_addresses", "allow_plain_http"],
        examples: ("tickets", &[("base_url", "https://mcp.example.com/mcp")]),
        ..PROVIDER
    },
    Section {
        name: "pass-through",
        title: "Pass-through",
        noun: "pass-through provider",
        about: "Paths of a vendor that granted keys call at `/pass-through/NAME`. A grant needs `secret-admin`.",
        provider: Some(ProviderKind::Service(&["pass-through"])),
        first: &["base_url", "pass_through.workspace", "pass_through.keys", "pass_through.routes"],
        examples: ("vector-stores", &[("base_url", "https://api.openai.com/v1")]),
        ..PROVIDER
    },
    Section {
        name: "webhooks",
        title: "Alert receivers",
        noun: "receiver",
        about: "Slack and other webhooks, Teams, PagerDuty and e-mail. `outage_alerts` of the defaults subscribes one to outages, and `rules.alerts` to budgets and spend.",
        provider: Some(RECEIVER),
        first: &[
            "service",
            "base_url",
            "filter.events",
            "filter.scopes",
            "filter.from_percent",
            "email.from",
            "email.to",
            "allow_private_addresses",
            "allow_plain_http",
        ],
        examples: ("slack", &[("base_url", "https://hooks.slack.com/services")]),
        ..PROVIDER
    },
    Section {
        name: "issuers",
        title: "Issuers",
        noun: "issuer",
        about: "Identity providers whose tokens are accepted in place of API keys. A change also needs `key-admin`.",
        kind: "issuer",
        file_key: "issuers",
        schema: of::<IssuerConfig>,
        first: &["issuer", "audiences", "subject_claim", "jwks", "mappings"],
        examples: (
            "company",
            &[("issuer", "https://login.example.com"), ("mappings", "- claims: { groups: engineering }\n  workspace: engineering")],
        ),
        ..OTHER
    },
    Section {
        name: "role-bindings",
        title: "Role bindings",
        noun: "role binding",
        about: "Who has which role in the console. Granting a role can need that role.",
        kind: "role_binding",
        file_key: "role_bindings",
        schema: of::<Binding>,
        first: &["role", "groups", "subjects", "organisation", "workspace"],
        columns: 5,
        examples: ("sre", &[]),
        ..OTHER
    },
    Section {
        name: "organisations",
        title: "Organizations",
        noun: "organization",
        about: "Their fees, credits, models, guardrails, alerts and cost tags.",
        kind: "organisation",
        file_key: "organisations",
        schema: of::<OrganisationConfig>,
        first: &["rules.guardrails", "rules.alerts", "rules.tags", "rules.request_tags", "allowed_models", "credits", "fee.markup_percent"],
        examples: ("acme", &[("limits", "- { spend_per_month: 500 }")]),
        ..OTHER
    },
    Section {
        name: "workspaces",
        title: "Workspaces",
        noun: "workspace",
        about: "Their models, guardrails, alerts and cost tags.",
        kind: "workspace",
        file_key: "workspaces",
        schema: of::<WorkspaceConfig>,
        first: &["organisation", "rules.guardrails", "rules.tags", "rules.alerts", "rules.request_tags", "allowed_models"],
        examples: ("search", &[("limits", "- { spend_per_day: 5, per_user: true }")]),
        ..OTHER
    },
    Section {
        name: "defaults",
        title: "Defaults",
        noun: "defaults",
        about: "What applies to every request: guardrails, alerts, the response cache and routing.",
        kind: "defaults",
        file_key: "defaults",
        schema: of::<Defaults>,
        first: &[
            "rules.guardrails",
            "rules.alerts",
            "outage_alerts",
            "rules.cache",
            "rules.spend_alert_minimum",
            "rules.spend_alert_factor",
            "model",
            "mode",
            "time_zone",
        ],
        ..OTHER
    },
];

/// What a service has of a provider's settings, besides the first ones.
const OF_SERVICES: [&str; 7] = ["name", "auth", "headers", "proxy", "tls", "http", "connect_timeout"];

impl Section {
    /// Whether a resource of its kind belongs here.
    pub(super) fn has(&self, spec: &Value) -> bool {
        let ProviderOutline { service, server, .. } = ProviderOutline::of(spec);
        match self.provider {
            None => true,
            Some(ProviderKind::Service(kinds)) => service.is_some_and(|service| kinds.contains(&&*service)),
            Some(kind) => service.is_none() && server.is_null() == (kind == ProviderKind::Vendor),
        }
    }

    /// Gives a spec what makes it belong here, unless it has that.
    pub(super) fn mark(&self, spec: &mut Value) {
        let ProviderOutline { service, server, .. } = ProviderOutline::of(spec);
        match self.provider {
            Some(ProviderKind::OwnServer) if server.is_null() => spec["server"] = serde_json::json!({}),
            Some(ProviderKind::Service(kinds)) if service.is_none() => spec["service"] = kinds[0].into(),
            _ => {}
        }
    }

    /// The first ones come first. Credentials have fields of their own.
    pub(super) fn fields(&self) -> Vec<Field> {
        let mut fields = form::fields(&(self.schema)());
        let position = |field: &Field| self.first.iter().position(|path| *path == field.path);
        fields.retain(|field| {
            let setting = field.path.split('.').next().unwrap_or_default();
            position(field).is_some()
                || match self.provider {
                    None => true,
                    Some(ProviderKind::Vendor) => {
                        !["credentials", "service", "server", "pass_through", "token_exchange", "filter", "email"].contains(&setting)
                    }
                    Some(ProviderKind::OwnServer) => {
                        !["credentials", "service", "identity", "deployments", "pass_through", "token_exchange", "filter", "email"]
                            .contains(&setting)
                    }
                    Some(ProviderKind::Service(["mcp"])) if ["token_exchange", "identity"].contains(&setting) => true,
                    Some(kind) if kind == RECEIVER && ["email", "identity"].contains(&setting) => true,
                    Some(ProviderKind::Service(_)) => OF_SERVICES.contains(&setting),
                }
        });
        fields.sort_by_cached_key(|field| position(field).unwrap_or(usize::MAX));
        fields
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_path_that_a_section_names_is_in_its_schema() {
        for section in SECTIONS {
            let fields = section.fields();
            let examples = section.examples.1.iter().map(|(path, _)| path);
            for path in section.first.iter().chain(examples) {
                assert!(fields.iter().any(|field| field.path == *path), "{}: {path}", section.name);
            }
        }
    }
}

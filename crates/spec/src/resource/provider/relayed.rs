//! Services that clients' requests are relayed to: MCP servers and pass-through providers. Each has the model `mcp/NAME` or `pass-through/NAME`
//! and one endpoint, which gives it health, limits and records.

mod grants;

use std::time::Duration;

use tidegate_ledger::PriceTable;
use tidegate_routing::ParameterSet;
use tidegate_wire_core::ProviderCatalog;

use super::settings::{ProviderConfig, ServiceKind};
use crate::document::Place;
use crate::resource::endpoint::EndpointConfig;
use crate::resource::model::ModelConfig;
use crate::validator::{SAME_SECRET_HELP, Validator};

impl Validator<'_> {
    /// Reports what such a service cannot have. False if it cannot be used.
    pub(crate) fn is_usable_for_relaying(&mut self, slug: &str, raw: &ProviderConfig, place: Place<'_>) -> bool {
        let is_mcp = raw.service == Some(ServiceKind::Mcp);
        let (noun, suffix) = if is_mcp { ("MCP server", "mcp") } else { ("pass-through provider", "raw") };
        let one = if is_mcp { "an MCP server" } else { "a pass-through provider" };
        // It would inherit the vendor's API key and models.
        if ProviderCatalog::shipped().get(slug).is_some() {
            self.error(place, format!("`{slug}` is the name of a built-in provider"), format!("name the {noun} `{slug}-{suffix}`"));
            return false;
        }
        if is_mcp && (slug.len() > MAX_NAME || slug.contains('.') || slug.contains("__") || slug.ends_with('_')) {
            let help = format!("use at most {MAX_NAME} characters, no `.`, no `__`, and no `_` at the end");
            self.error(place, format!("`{slug}` cannot be the prefix of tool names"), help);
        }
        if raw.credentials.len() > 1 {
            let help = if is_mcp { "keep one: a session belongs to one account" } else { "keep one: objects belong to one account" };
            self.error(place.get("credentials"), format!("{one} with several credentials"), help);
        }
        let for_models: Vec<_> = FOR_MODELS.into_iter().filter(|key| place.has(key)).collect();
        for key in &for_models {
            self.error(place.get(key), format!("`{key}` has no effect for {one}"), "remove it");
        }
        if raw.base_url.is_none() {
            let example = if is_mcp { "https://mcp.example.com/mcp" } else { "https://api.openai.com/v1" };
            self.error(place, format!("{one} without `base_url`"), format!("add its address, such as `base_url: {example}`"));
        }
        for_models.is_empty() && raw.base_url.is_some()
    }

    /// Adds the model of each service.
    pub(crate) fn models_of_services(&mut self, providers: &[ProviderConfig], models: &mut Vec<ModelConfig>, root: Place<'_>) {
        for (kind, name, slug) in services(providers) {
            let is_mcp = kind == ServiceKind::Mcp;
            if is_mcp && !root.get("storage").is_set("secret") && !root.is_set("keys_pepper") && !self.is_part {
                self.warning(root.get("providers").get(name), "MCP sessions will not work across edges and restarts", SAME_SECRET_HELP);
            }
            if let Some(own) = models.iter().position(|model| model.slug == slug) {
                let help = "remove it: an entry under `endpoints` can name it without a declaration";
                let owner = if is_mcp { "an MCP server" } else { "a pass-through provider" };
                self.error_of_key(root.get("models"), &slug, format!("`{slug}` is the model of {owner}"), help);
                models.remove(own);
            }
            models.push(ModelConfig {
                description: format!("The {} at /{slug}.", if is_mcp { "MCP server" } else { "pass-through routes" }),
                output_modalities: vec!["tools".to_owned()],
                ..ModelConfig::new(slug)
            });
        }
    }

    /// Adds the endpoint of each service, unless the file has one with a region or a price.
    pub(crate) fn endpoints_of_services(&mut self, providers: &[ProviderConfig], endpoints: &mut Vec<EndpointConfig>, root: Place<'_>) {
        for (kind, name, model) in services(providers) {
            let place = root.get("providers").get(name);
            let own: Vec<_> = endpoints.iter().filter(|endpoint| endpoint.provider == name || endpoint.model == model).collect();
            match own[..] {
                [] => endpoints.push(endpoint(name, &model)),
                [only] if only.provider == name && only.model == model => {
                    if kind == ServiceKind::PassThrough && (only.prices.charges_tokens() || only.prices.request.picodollars() > 0) {
                        self.error(place, format!("the prices of the endpoint `{model}` have no effect"), "give each route its `price`");
                    }
                }
                _ => {
                    let help = format!("keep at most one, with `provider: {name}` and `model: {model}`");
                    let noun = if kind == ServiceKind::Mcp { "MCP server" } else { "pass-through provider" };
                    self.error(place, format!("the {noun} `{name}` has endpoints that are not its own"), help);
                }
            }
        }
    }
}

/// The kind, the name and the model of each.
fn services(providers: &[ProviderConfig]) -> impl Iterator<Item = (ServiceKind, &str, String)> {
    providers.iter().filter_map(|provider| {
        let kind = provider.service?;
        let name = provider.info.slug.as_str();
        Some((kind, name, format!("{}/{name}", kind.author()?)))
    })
}

fn endpoint(name: &str, model: &str) -> EndpointConfig {
    EndpointConfig {
        upstream_model: name.to_owned(),
        parameters: ParameterSet::default(),
        cache_lifetime: Duration::ZERO,
        // These calls have no tokens.
        ..EndpointConfig::new(name, model, PriceTable::default(), 1)
    }
}

/// Leaves room for the tool in a name of 64 characters.
const MAX_NAME: usize = 32;
const FOR_MODELS: [&str; 10] =
    ["inherits", "dialect", "server", "chat_path", "embeddings_path", "rerank_path", "quirks", "models", "rate_limits", "cancels_billing"];

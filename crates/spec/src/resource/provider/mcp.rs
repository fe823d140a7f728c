//! MCP servers. Each is a provider with the model `mcp/NAME` and one endpoint, which gives it health, limits and records.

use std::time::Duration;

use tidegate_ledger::PriceTable;
use tidegate_routing::ParameterSet;
use tidegate_wire::ProviderCatalog;

use super::settings::{ProviderConfig, ServiceKind};
use crate::document::Place;
use crate::resource::endpoint::EndpointConfig;
use crate::resource::model::ModelConfig;
use crate::validator::{SAME_SECRET_HELP, Validator};

impl Validator<'_> {
    /// Reports what an MCP server cannot have. False if it cannot be used.
    pub(crate) fn is_usable_mcp_server(&mut self, slug: &str, raw: &ProviderConfig, place: Place<'_>) -> bool {
        // It would inherit the vendor's API key and models.
        if ProviderCatalog::shipped().get(slug).is_some() {
            self.error(place, format!("`{slug}` is the name of a built-in provider"), format!("name the MCP server `{slug}-mcp`"));
            return false;
        }
        if slug.len() > MAX_NAME || slug.contains('.') || slug.contains("__") || slug.ends_with('_') {
            let help = format!("use at most {MAX_NAME} characters, no `.`, no `__`, and no `_` at the end");
            self.error(place, format!("`{slug}` cannot be the prefix of tool names"), help);
        }
        if raw.credentials.len() > 1 {
            self.error(place.get("credentials"), "an MCP server with several credentials", "keep one: a session belongs to one account");
        }
        let for_models: Vec<_> = FOR_MODELS.into_iter().filter(|key| place.has(key)).collect();
        for key in &for_models {
            self.error(place.get(key), format!("`{key}` has no effect for an MCP server"), "remove it");
        }
        if raw.base_url.is_none() {
            self.error(place, "an MCP server without `base_url`", "add its address, such as `base_url: https://mcp.example.com/mcp`");
        }
        for_models.is_empty() && raw.base_url.is_some()
    }

    /// Adds the model of each server.
    pub(crate) fn mcp_models(&mut self, providers: &[ProviderConfig], models: &mut Vec<ModelConfig>, root: Place<'_>) {
        for name in servers(providers) {
            if !root.get("storage").is_set("secret") && !root.is_set("keys_pepper") && !self.is_part {
                self.warning(root.get("providers").get(name), "MCP sessions will not work across edges and restarts", SAME_SECRET_HELP);
            }
            let slug = format!("mcp/{name}");
            if let Some(own) = models.iter().position(|model| model.slug == slug) {
                let help = "remove it: an entry under `endpoints` can name it without a declaration";
                self.error_of_key(root.get("models"), &slug, format!("`{slug}` is the model of an MCP server"), help);
                models.remove(own);
            }
            models.push(ModelConfig {
                description: format!("The MCP server at /mcp/{name}."),
                output_modalities: vec!["tools".to_owned()],
                ..ModelConfig::new(slug)
            });
        }
    }

    /// Adds the endpoint of each server, unless the file has one with a region or a price.
    pub(crate) fn mcp_endpoints(&mut self, providers: &[ProviderConfig], endpoints: &mut Vec<EndpointConfig>, root: Place<'_>) {
        for name in servers(providers) {
            let (model, place) = (format!("mcp/{name}"), root.get("providers").get(name));
            let own: Vec<_> = endpoints.iter().filter(|endpoint| endpoint.provider == name || endpoint.model == model).collect();
            match own[..] {
                [] => endpoints.push(endpoint(name, &model)),
                [only] if only.provider == name && only.model == model => {}
                _ => {
                    let help = format!("keep at most one, with `provider: {name}` and `model: {model}`");
                    self.error(place, format!("the MCP server `{name}` has endpoints that are not its own"), help);
                }
            }
        }
    }
}

fn servers(providers: &[ProviderConfig]) -> impl Iterator<Item = &str> {
    providers.iter().filter(|provider| provider.service == Some(ServiceKind::Mcp)).map(|provider| provider.info.slug.as_str())
}

fn endpoint(name: &str, model: &str) -> EndpointConfig {
    EndpointConfig {
        upstream_model: name.to_owned(),
        parameters: ParameterSet::default(),
        cache_lifetime: Duration::ZERO,
        // Tool calls have no tokens.
        ..EndpointConfig::new(name, model, PriceTable::default(), 1)
    }
}

/// Leaves room for the tool in a name of 64 characters.
const MAX_NAME: usize = 32;
const FOR_MODELS: [&str; 10] =
    ["inherits", "dialect", "server", "chat_path", "embeddings_path", "rerank_path", "quirks", "models", "rate_limits", "cancels_billing"];

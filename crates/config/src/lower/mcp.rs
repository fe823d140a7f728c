//! MCP servers. Each is a provider with the model `mcp/NAME` and one endpoint, which gives it health, limits and records.

use std::time::Duration;

use tidegate_edge::config::{EndpointConfig, ModelConfig, ProviderConfig};
use tidegate_ledger::PriceTable;
use tidegate_routing::{DataPolicy, ModalitySet, ParameterSet, Quantization, Tier};
use tidegate_wire::ProviderCatalog;

use super::{Lowering, Place};
use crate::file::{File, Provider, ServiceName};

impl Lowering<'_> {
    /// Reports what an MCP server cannot have. False if it cannot be used.
    pub(super) fn is_usable_mcp_server(&mut self, slug: &str, raw: &Provider, place: Place<'_>) -> bool {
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
    pub(super) fn mcp_models(&mut self, file: &File, providers: &[ProviderConfig], models: &mut Vec<ModelConfig>, root: Place<'_>) {
        for name in servers(file, providers) {
            if file.storage.secret.is_none() && file.keys_pepper.is_none() && !self.is_part {
                let help = "set `storage.secret: env:NAME` to the same random text on all edges";
                self.warning(root.get("providers").get(name), "MCP sessions will not work across edges and restarts", help);
            }
            let slug = format!("mcp/{name}");
            if let Some(own) = models.iter().position(|model| model.slug == slug) {
                let help = "remove it: an entry under `endpoints` can name it without a declaration";
                self.error_of_key(root.get("models"), &slug, format!("`{slug}` is the model of an MCP server"), help);
                models.remove(own);
            }
            models.push(ModelConfig {
                name: slug.clone(),
                slug,
                aliases: Vec::new(),
                description: format!("The MCP server at /mcp/{name}."),
                created: 0,
                retires: None,
                distillable: false,
                output_modalities: vec!["tools".to_owned()],
                tokenizer: None,
                successor: None,
            });
        }
    }

    /// Adds the endpoint of each server, unless the file has one with a region or a price.
    pub(super) fn mcp_endpoints(
        &mut self,
        file: &File,
        providers: &[ProviderConfig],
        endpoints: &mut Vec<EndpointConfig>,
        root: Place<'_>,
    ) {
        for name in servers(file, providers) {
            let (model, place) = (format!("mcp/{name}"), root.get("providers").get(name));
            let own: Vec<_> = endpoints.iter().filter(|endpoint| endpoint.provider == name || endpoint.model == model).collect();
            match own[..] {
                [] => endpoints.push(endpoint(name, model)),
                [only] if only.provider == name && only.model == model => {}
                _ => {
                    let help = format!("keep at most one, with `provider: {name}` and `model: {model}`");
                    self.error(place, format!("the MCP server `{name}` has endpoints that are not its own"), help);
                }
            }
        }
    }
}

fn servers<'a>(file: &'a File, providers: &'a [ProviderConfig]) -> impl Iterator<Item = &'a str> {
    let servers = file.providers.0.iter().filter(|(_, raw)| raw.service == Some(ServiceName::Mcp)).map(|(slug, _)| slug.as_str());
    servers.filter(|slug| providers.iter().any(|provider| provider.info.slug == *slug))
}

fn endpoint(name: &str, model: String) -> EndpointConfig {
    EndpointConfig {
        name: format!("{model}@{name}"),
        provider: name.to_owned(),
        model,
        tag: name.to_owned(),
        upstream_model: name.to_owned(),
        prices: PriceTable::default(),
        // Tool calls have no tokens.
        context_length: 1,
        max_input: None,
        max_output: None,
        quantization: Quantization::Unknown,
        region: None,
        // As for any endpoint of which nothing is known.
        data: DataPolicy { trains: true, retains: true },
        parameters: ParameterSet::default(),
        inputs: ModalitySet::TEXT,
        tier: Tier::Default,
        drained: false,
        pinned: false,
        provisioned: false,
        max_concurrency: None,
        cache_lifetime: Duration::ZERO,
        implicit_caching: false,
        prior_first_token: None,
        prior_tokens_per_second: None,
    }
}

/// Leaves room for the tool in a name of 64 characters.
const MAX_NAME: usize = 32;
const FOR_MODELS: [&str; 10] =
    ["inherits", "dialect", "server", "chat_path", "embeddings_path", "rerank_path", "quirks", "models", "rate_limits", "cancels_billing"];

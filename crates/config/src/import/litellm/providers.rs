//! The connection settings in `litellm_params` become providers. Deployments with the same settings share one.

use std::collections::HashMap;
use std::net::IpAddr;

use serde_json::{Map, Value, json};
use tidegate_catalog::Listings;
use tidegate_wire_core::{Dialect, ProviderCatalog, Vendor};

use super::{Context, REFERENCE, free_slug, has, validate, without_empty};
use crate::import::ImportOutcome;
use tidegate_spec::document::Node;
use tidegate_spec::resource::provider::cloud::{AZURE, BEDROCK, FOUNDRY, MANTLE, VERTEX};

/// The providers of the result.
#[derive(Default)]
pub(super) struct Providers {
    pub(super) entries: Map<String, Value>,
    /// Slugs by the JSON of their settings.
    slugs: HashMap<String, String>,
}

/// Where a deployment is served.
pub(super) struct Account {
    /// The built-in provider whose list prices apply.
    pub(super) vendor: &'static str,
    pub(super) region: Option<String>,
    /// What the provider calls the model.
    pub(super) upstream: String,
    /// The address is not the vendor's, so nothing is known of its data policy.
    pub(super) is_foreign: bool,
    /// It is a `server` at an address that may be another company's.
    pub(super) is_public_server: bool,
    /// The model as LiteLLM's price list names it.
    pub(super) listed_name: String,
    /// For `model: "*"`, what clients write in front of this vendor's models.
    pub(super) wildcard_prefix: Option<&'static str>,
    name: String,
    settings: Value,
}

/// The `litellm_params` of a deployment, and behind them the entry of `credential_list` that they name.
pub(super) struct Params<'c, 'a> {
    cx: &'c Context<'a>,
    own: &'a Node,
    shared: Option<&'a Node>,
}

impl Account {
    /// LiteLLM sends `extra_body` as it is only in this API.
    pub(super) fn speaks_openai(&self) -> bool {
        ![BEDROCK, MANTLE].contains(&self.vendor)
            && ProviderCatalog::shipped().get(self.vendor).is_some_and(|info| info.dialect == Dialect::OpenaiChat)
    }

    pub(super) fn reports_cost(&self) -> bool {
        ProviderCatalog::shipped().get(self.vendor).is_some_and(|info| info.quirks.authoritative_cost)
    }

    pub(super) fn is_own_server(&self) -> bool {
        ["ollama", "vllm", "llama.cpp"].contains(&self.vendor)
    }
}

impl Providers {
    /// The slug of the account's provider, which is added if it is new.
    pub(super) fn of(&mut self, account: &Account) -> Result<String, String> {
        self.add(&account.name, account.settings.clone())
    }

    pub(super) fn add(&mut self, name: &str, settings: Value) -> Result<String, String> {
        let mut settings = without_empty(settings);
        let identity = settings.to_string();
        if let Some(slug) = self.slugs.get(&identity) {
            return Ok(slug.clone());
        }
        // Under the slug of a built-in provider, it would inherit that one's settings.
        let is_clash = settings.get("inherits").is_none() && ProviderCatalog::shipped().get(&free_slug(name, &Map::new())).is_some();
        let slug = free_slug(&if is_clash { format!("{name}-own") } else { name.to_owned() }, &self.entries);
        if let Some(fields) = settings.as_object_mut() {
            fields.retain(|key, value| key != "inherits" || *value != *slug);
        }
        validate(&json!({ "providers": { &slug: settings } }).to_string(), |_| Ok(()))?;
        self.slugs.insert(identity, slug.clone());
        self.entries.insert(slug.clone(), settings);
        Ok(slug)
    }

    /// Notes that the provider's endpoints have the catalog's prices, which age.
    pub(super) fn date_prices(&mut self, slug: &str) {
        if let Some(provider) = self.entries.get_mut(slug) {
            provider["prices_updated"] = Listings::shipped().header.updated.as_str().into();
        }
    }
}

impl<'c, 'a> Params<'c, 'a> {
    pub(super) fn of(cx: &'c Context<'a>, own: &'a Node) -> Result<Self, String> {
        let Some(name) = cx.source.take(own, "litellm_credential_name") else { return Ok(Params { cx, own, shared: None }) };
        let mut all = cx.source.list(&cx.source.root, "credential_list").iter();
        let entry = all.find(|entry| entry.get("credential_name").and_then(Node::text) == name.text());
        let shared =
            entry.and_then(|entry| entry.get("credential_values")).ok_or("its `litellm_credential_name` is not in `credential_list`")?;
        Ok(Params { cx, own, shared: Some(shared) })
    }

    pub(super) fn layers(&self) -> impl Iterator<Item = &'a Node> {
        std::iter::once(self.own).chain(self.shared)
    }

    pub(super) fn take(&self, key: &str) -> Option<&'a Node> {
        // LiteLLM lets `base_url` replace `api_base`.
        let names = (key == "api_base").then_some("base_url").into_iter().chain([key]);
        names.flat_map(|name| self.layers().filter_map(move |layer| self.cx.source.take(layer, name))).reduce(|first, _| first)
    }

    /// A setting that is no secret, or else the first of the variables that LiteLLM reads in its place.
    pub(super) fn text(&self, key: &str, variables: &[&str]) -> Result<Option<&'a str>, String> {
        if let Some(node) = self.take(key) {
            return self.cx.text(node).map(Some);
        }
        let Some((name, value)) = variables.iter().find_map(|name| Some((name, self.cx.variable(name)?))) else { return Ok(None) };
        self.cx.source.note(self.own, ImportOutcome::Changed, format!("`{key}` was read from the variable {name}, and is now fixed"));
        Ok(Some(value))
    }

    pub(super) fn secret(&self, key: &str) -> Result<Option<String>, String> {
        self.take(key).map(|node| self.cx.secret(node)).transpose()
    }

    /// One account, except for `model: "*"`. That stands for every vendor whose API key is in the environment, or else for OpenAI's API.
    pub(super) fn accounts(&self) -> Result<Vec<Account>, String> {
        let root = &self.cx.source.root;
        let has_address = |node: &Node| node.get("api_base").or(node.get("base_url")).is_some();
        let defaults = [root.get("litellm_settings"), root.get("router_settings").and_then(|router| router.get("default_litellm_params"))];
        // LiteLLM applies such an address to some providers and not to others.
        if defaults.into_iter().flatten().any(has_address) && !self.layers().any(has_address) {
            return Err("the file sets a default `api_base`: move it into the `litellm_params` of the deployments that use it".to_owned());
        }
        let model = self.text("model", &[])?.ok_or("it has no `model`")?;
        let is_set = |key| self.layers().any(|layer| has(layer, key));
        if model != "*" || is_set("custom_llm_provider") {
            return Ok(vec![self.account(model)?]);
        }
        let has_key = |prefix: &&str| self.cx.variable(&format!("{}_API_KEY", prefix.to_ascii_uppercase())).is_some();
        let mut prefixes: Vec<&str> = BY_API_KEY.split(' ').filter(has_key).collect();
        // One key or address cannot be that of several vendors.
        if prefixes.is_empty() || is_set("api_key") || is_set("api_base") || is_set("base_url") {
            prefixes = vec!["openai"];
        }
        prefixes.into_iter().map(|prefix| Ok(Account { wildcard_prefix: Some(prefix), ..self.account(&format!("{prefix}/*"))? })).collect()
    }

    fn account(&self, model: &str) -> Result<Account, String> {
        let (prefix, upstream) = match (self.text("custom_llm_provider", &[])?, model.split_once('/')) {
            (Some(prefix), Some((written, rest))) if written == prefix => (prefix, rest),
            (Some(prefix), _) => (prefix, model),
            (None, Some(parts)) => parts,
            (None, None) => (prefix_of(model).ok_or("its provider is not known: write `model: PROVIDER/NAME`")?, model),
        };
        let vendor = vendor_of(prefix, upstream).ok_or_else(|| format!("Tidegate has no counterpart of the provider `{prefix}`"))?;
        let routes = ["converse/", "invoke/", "responses/", "o_series/", "gpt5_series/"];
        let has_routes = [BEDROCK, AZURE, "openai"].contains(&vendor);
        let upstream = routes.iter().find_map(|route| upstream.strip_prefix(route)).filter(|_| has_routes).unwrap_or(upstream);
        let mut settings = json!({ "inherits": vendor });
        let mut account = Account {
            vendor,
            region: None,
            upstream: upstream.to_owned(),
            is_foreign: false,
            is_public_server: false,
            listed_name: format!("{prefix}/{upstream}"),
            wildcard_prefix: None,
            name: vendor.to_owned(),
            settings: Value::Null,
        };
        match vendor {
            BEDROCK | MANTLE => self.aws(&mut settings)?,
            VERTEX => self.google(&mut settings)?,
            AZURE | FOUNDRY => self.azure(prefix, vendor, &mut settings)?,
            _ => self.api(prefix, &mut account, &mut settings)?,
        }
        account.region = settings["region"].as_str().map(str::to_owned);
        Ok(Account { settings, ..account })
    }

    /// A vendor's API, or a server that imitates it.
    fn api(&self, prefix: &str, account: &mut Account, settings: &mut Value) -> Result<(), String> {
        let vendor = account.vendor;
        let stem = prefix.trim_end_matches("_chat").to_ascii_uppercase();
        let base = self.text("api_base", &[&format!("{stem}_BASE_URL"), &format!("{stem}_API_BASE")])?;
        if base.is_none() && vendor == "openai" && prefix != vendor {
            return Err("it has no `api_base`".to_owned());
        }
        if let Some(base) = base.or((vendor == "ollama").then_some("http://localhost:11434")) {
            let base = base.trim_end_matches('/');
            let base = ["/chat/completions", "/v1/messages", "/api/chat"].iter().find_map(|path| base.strip_suffix(path)).unwrap_or(base);
            let host =
                address(&if vendor == "ollama" && !base.ends_with("/v1") { format!("{base}/v1") } else { base.to_owned() }, settings)?;
            let usual = ProviderCatalog::shipped().get(vendor).and_then(|info| info.base_url.parse::<http::Uri>().ok());
            let usual = usual.as_ref().and_then(http::Uri::host).unwrap_or_default();
            account.is_foreign = host != usual && !host.ends_with(&format!(".{usual}"));
            // `openai/` with another address means the dialect, not OpenAI's quirks and APIs.
            if account.is_foreign && vendor == "openai" {
                settings["inherits"] = Value::Null;
                account.name.clone_from(&host);
            }
            own_server(prefix, &host, account, settings);
        }
        let usual_key = match self.cx.variable(&format!("{stem}_API_KEY")) {
            None if account.is_own_server() => Some("none".to_owned()),
            None if !settings["inherits"].is_null() => None,
            _ => Some(format!("env:{stem}_API_KEY")),
        };
        settings["credentials"] = self.secret("api_key")?.or(usual_key).into_iter().collect();
        if let Some(organization) = self.text("organization", &[])? {
            settings["headers"] = json!({ "openai-organization": organization });
        }
        Ok(())
    }

    fn azure(&self, prefix: &str, vendor: &str, settings: &mut Value) -> Result<(), String> {
        let stem = prefix.to_ascii_uppercase();
        let base = self.text("api_base", &[&format!("{stem}_API_BASE")])?.ok_or("it has no `api_base`")?;
        let path = if vendor == FOUNDRY { "/anthropic" } else { "/openai/v1" };
        let root: Vec<&str> = base.split('?').next().unwrap_or_default().split('/').collect();
        let length =
            root.iter().skip(3).position(|part| ["openai", "anthropic", "models", ""].contains(part)).map_or(root.len(), |at| at + 3);
        address(&format!("{}{path}", root[..length].join("/")), settings)?;
        // The v1 API has no versions.
        self.take("api_version");
        let client_secret = self.secret("client_secret")?;
        let is_set = |key| self.layers().any(|layer| has(layer, key));
        // LiteLLM prefers an API key to a token, and then ignores the scope.
        let has_key = is_set("api_key") || self.cx.variable(&format!("{stem}_API_KEY")).is_some();
        if client_secret.is_none() && (has_key || !is_set("azure_scope")) {
            self.take("azure_scope");
            settings["credentials"] = json!([self.secret("api_key")?.unwrap_or_else(|| format!("env:{stem}_API_KEY"))]);
            return Ok(());
        }
        let client_secret = client_secret.or_else(|| self.cx.variable("AZURE_CLIENT_SECRET").map(|_| "env:AZURE_CLIENT_SECRET".to_owned()));
        if client_secret.is_none() {
            let note = "no Azure credentials are given, so `azure-workload` is assumed: see docs/guides/clouds.md";
            self.cx.source.note(self.own, ImportOutcome::Todo, note);
        }
        settings["identity"] = without_empty(json!({
            "type": if client_secret.is_some() { "azure-client-secret" } else { "azure-workload" },
            "tenant_id": self.text("tenant_id", &[])?,
            "client_id": self.text("client_id", &[])?,
            "scope": self.text("azure_scope", &["AZURE_SCOPE"])?,
        }));
        settings["credentials"] = client_secret.into_iter().collect();
        Ok(())
    }

    fn aws(&self, settings: &mut Value) -> Result<(), String> {
        let region = self.text("aws_region_name", &["AWS_REGION_NAME", "AWS_REGION", "AWS_DEFAULT_REGION"])?;
        settings["region"] = region.ok_or("it has no `aws_region_name`: add it, or set AWS_REGION_NAME, and import again")?.into();
        self.without_address(&["api_base", "base_url", "aws_bedrock_runtime_endpoint"])?;
        let bearer = self.cx.variable("AWS_BEARER_TOKEN_BEDROCK").map(|_| "env:AWS_BEARER_TOKEN_BEDROCK".to_owned());
        if let Some(key) = self.secret("api_key")?.or(bearer) {
            settings["credentials"] = json!([key]);
            return Ok(());
        }
        let id = self.text("aws_access_key_id", &["AWS_ACCESS_KEY_ID"])?;
        if id.is_some() {
            settings["credentials"] =
                json!([self.secret("aws_secret_access_key")?.unwrap_or_else(|| "env:AWS_SECRET_ACCESS_KEY".to_owned())]);
        } else {
            self.cx.source.note(
                self.own,
                ImportOutcome::Todo,
                "no AWS credentials are given, so `aws-web-identity` is assumed: see docs/guides/clouds.md",
            );
        }
        settings["identity"] = without_empty(json!({
            "type": if id.is_some() { "aws-keys" } else { "aws-web-identity" },
            "access_key_id": id,
            "assume_role": self.text("aws_role_name", &[])?,
            "external_id": self.text("aws_external_id", &[])?,
        }));
        Ok(())
    }

    fn google(&self, settings: &mut Value) -> Result<(), String> {
        let either = |name: &str, variable: &str| match self.text(&format!("vertex_ai_{name}"), &[])? {
            Some(text) => Ok(Some(text)),
            None => self.text(&format!("vertex_{name}"), &[variable]),
        };
        settings["project"] = either("project", "VERTEXAI_PROJECT")?.ok_or("it has no `vertex_project`: add it and import again")?.into();
        settings["region"] = either("location", "VERTEXAI_LOCATION")?.ok_or("it has no `vertex_location`: add it and import again")?.into();
        self.without_address(&["api_base", "base_url"])?;
        let Some(key) = self.take("vertex_credentials") else {
            self.cx.source.note(
                self.own,
                ImportOutcome::Todo,
                "no Google credentials are given, so `google-metadata` is assumed: see docs/guides/clouds.md",
            );
            settings["identity"] = json!({ "type": "google-metadata" });
            return Ok(());
        };
        // LiteLLM takes the key's JSON, or the path of its file.
        let path = self.cx.text(key).ok().filter(|text| text.starts_with(['/', '.']) || text.ends_with(".json"));
        if path.is_none() && self.cx.text(key).is_err() && key.text().is_some_and(|text| text.starts_with(REFERENCE)) {
            self.cx.source.note(
                key,
                ImportOutcome::Changed,
                "the variable of `vertex_credentials` must hold the key's JSON; for a path, write `file:PATH`",
            );
        }
        settings["identity"] = json!({ "type": "google-service-account" });
        settings["credentials"] = json!([path.map_or_else(|| self.cx.secret(key), |path| Ok(format!("file:{path}")))?]);
        Ok(())
    }

    /// Without its private address, a deployment's prompts would go to the public one.
    fn without_address(&self, keys: &[&str]) -> Result<(), String> {
        let given = keys.iter().find(|key| self.layers().any(|layer| has(layer, key)));
        given.map_or(Ok(()), |key| Err(format!("its `{key}` cannot be converted: add a provider with a `base_url` by hand")))
    }
}

/// Marks the provider as the operator's own, so that a generation ends when its client leaves.
fn own_server(prefix: &str, host: &str, account: &mut Account, settings: &mut Value) {
    // Vendors are not called without TLS, so such a name is internal whatever its form, as `vllm.ml` is in a cluster.
    let is_private = is_private(host) || settings["allow_plain_http"] == true;
    if account.is_own_server() && host != OLLAMA_CLOUD {
        // LiteLLM serves only the models in its file.
        settings["server"] = json!({ "only_configured": true });
        account.is_public_server = !is_private;
    } else if is_private && account.vendor == "openai" && prefix != "litellm_proxy" {
        // It may be a proxy to a vendor, so it does not get the data policy of a `server`.
        settings["cancels_billing"] = true.into();
    }
}

/// Whether only a private network has this host.
fn is_private(host: &str) -> bool {
    match host.trim_matches(['[', ']']).parse() {
        // 100.64.0.0/10 is what Tailscale and some clusters use.
        Ok(IpAddr::V4(ip)) => ip.is_loopback() || ip.is_private() || matches!(ip.octets(), [100, 64..128, ..]),
        Ok(IpAddr::V6(ip)) => ip.is_loopback() || ip.is_unique_local(),
        Err(_) => is_internal_name(host),
    }
}

fn is_internal_name(host: &str) -> bool {
    !host.contains('.') || [".local", ".internal", ".svc", ".lan", ".corp"].iter().any(|end| host.ends_with(end))
}

/// Sets `base_url` and permits it as LiteLLM did. Returns the host.
pub(super) fn address(url: &str, settings: &mut Value) -> Result<String, String> {
    let uri = url.parse::<http::Uri>().ok().filter(|uri| uri.scheme().is_some() && !url.contains(['@', '?', '#']));
    let host = uri.as_ref().and_then(http::Uri::host).ok_or("its address is not a URL without a password or a query")?;
    let ip = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let is_loopback = host == "localhost" || ip.is_some_and(|ip| ip.is_loopback());
    let is_plain = url.starts_with("http://");
    settings["base_url"] = url.trim_end_matches('/').into();
    settings["allow_plain_http"] = (is_plain && !is_loopback).into();
    settings["allow_private_addresses"] = ((is_plain || is_internal_name(host) || ip.is_some()) && !is_loopback).into();
    Ok(host.to_owned())
}

/// The built-in provider for LiteLLM's prefix of a model.
fn vendor_of(prefix: &str, upstream: &str) -> Option<&'static str> {
    let slug = match prefix {
        "azure_ai" if upstream.contains("claude") => FOUNDRY,
        "azure_ai" => AZURE,
        "openai_like" | "custom_openai" | "litellm_proxy" | "lm_studio" => "openai",
        // LiteLLM names the host before the model, and Hugging Face's own router after it.
        "huggingface" => return None,
        same => same,
    };
    Vendor::named(slug).map(|vendor| vendor.info.slug.as_str())
}

/// The prefix that LiteLLM infers for a model without one.
pub(super) fn prefix_of(model: &str) -> Option<&'static str> {
    let families: [(&str, &[&str]); 3] = [
        (
            "openai",
            &[
                "gpt-",
                "chatgpt-",
                "o1",
                "o3",
                "o4",
                "ft:gpt-",
                "text-embedding-3",
                "text-embedding-ada",
                "dall-e",
                "whisper-1",
                "tts-1",
                "omni-moderation",
            ],
        ),
        ("anthropic", &["claude-"]),
        ("cohere", &["command-"]),
    ];
    families.into_iter().find(|(_, starts)| starts.iter().any(|start| model.starts_with(start))).map(|(prefix, _)| prefix)
}

const OLLAMA_CLOUD: &str = "ollama.com";
/// The prefixes of the vendors that need nothing but the API key in `PREFIX_API_KEY`.
const BY_API_KEY: &str =
    "openai anthropic gemini xai mistral deepseek groq cerebras sambanova together_ai fireworks_ai deepinfra cohere perplexity";

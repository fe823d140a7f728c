//! Capacity pools: the rate limits of vendor accounts.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_capacity::{Pool, PoolLimits, Preset, Priority};
use tidegate_pattern::matches_pattern;
use tidegate_wire_core::{Cloud, ProviderCatalog, ProviderInfo, RateLimitScheme};

use super::{EndpointConfig, ProviderConfig, WorkspaceConfig};
use crate::document::Place;
use crate::validator::{Names, Validator};
use crate::value::{As, Named, Size};

/// One rate limit of a vendor account, or its provisioned throughput. All regions together stay within it.
#[derive(Debug, Clone, PartialEq, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PoolConfig {
    /// Slugs of the providers that use the account.
    pub providers: Vec<String>,
    /// Names of their credentials that belong to the account. Default: all.
    pub credentials: Vec<String>,
    /// The models that share the limit, by any name that a request may use, or as patterns with `*`. Default: all.
    pub models: Vec<String>,
    /// Only these endpoints, as names or patterns with `*`, such as a provisioned one. Default: all.
    pub endpoints: Vec<String>,
    /// Whose rules the account counts by. They set the defaults of `burst` and `cached_token_weight`, and how `max_tokens` counts. Default: those
    /// of the first provider.
    pub vendor: Option<PoolVendor>,
    /// The vendor's limit on requests.
    pub requests_per_minute: Option<u64>,
    /// Its limit on input tokens.
    pub input_tokens_per_minute: Option<u64>,
    /// Its limit on output tokens.
    pub output_tokens_per_minute: Option<u64>,
    /// Its limit on input and output tokens together, or the provisioned throughput in input tokens.
    pub tokens_per_minute: Option<u64>,
    /// What an input token counts that is read from the prompt cache, 0 to 1. Default: by `vendor`.
    pub cached_token_weight: Option<f64>,
    /// What an output token counts in `tokens_per_minute`.
    #[default(1.0)]
    pub output_token_weight: f64,
    /// How much of the limit may be sent at once after a pause. Default: by `vendor`.
    pub burst: Option<Duration>,
    /// Guaranteed shares of the limit, 0 to 1, by workspace. Others borrow what is not used.
    pub shares: BTreeMap<String, f64>,
    /// Interactive requests that find no room. Default: `{spill: true, wait: 2s}`.
    pub interactive: Overflow,
    /// Standard requests that find no room. Default: `{spill: true, wait: 10s}`.
    pub standard: Overflow,
    /// Batch requests that find no room. Default: `{spill: false, wait: 60s}`.
    pub batch: Overflow,
    /// Size of the requests that wait at one edge. Each counts at least 16 KiB.
    #[serde(with = "As::<Size>")]
    #[default(64 << 20)]
    pub queue_bytes: usize,
}

/// A vendor's way to count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum PoolVendor {
    /// A burst of a minute. Cache reads and `max_tokens` do not count.
    Anthropic,
    /// A burst of a minute. A request counts the larger of its prompt and its `max_tokens`.
    Openai,
    /// A burst of a minute, and of 10 s for requests. A request counts its prompt and its `max_tokens`.
    Azure,
    /// A burst of a minute. Cache reads do not count, and `max_tokens` does while the request runs.
    Bedrock,
    /// A burst of 2 s. A request counts the tokens that it has used.
    Other,
}

impl PoolVendor {
    /// Many vendors have OpenAI's headers, so those decide only for a provider that is not built in.
    fn of(provider: &ProviderInfo) -> Self {
        let is_own = ProviderCatalog::shipped().get(&provider.slug).is_none();
        match (provider.cloud, provider.rate_limits, provider.slug.as_str()) {
            (Some(Cloud::Bedrock | Cloud::BedrockMantle), ..) => Self::Bedrock,
            (Some(Cloud::Vertex), ..) => Self::Other,
            _ if provider.slug.starts_with("azure") || provider.base_url.contains(".azure.com") => Self::Azure,
            (_, RateLimitScheme::Anthropic, _) => Self::Anthropic,
            (_, RateLimitScheme::Openai, slug) if is_own || slug == "openai" => Self::Openai,
            _ => Self::Other,
        }
    }
}

/// What a request does that finds no room in a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Overflow {
    /// Go to another endpoint, also a dearer one. It waits only if there is none.
    pub spill: Option<bool>,
    /// The longest wait, after which it gets a 429.
    pub wait: Option<Duration>,
}

impl PoolConfig {
    /// The pool without its guaranteed shares.
    #[must_use]
    pub fn declared(&self, providers: &[ProviderConfig]) -> Pool {
        // Provisioned throughput is counted by what is used.
        let first = providers.iter().find(|provider| self.endpoints.is_empty() && self.providers.first() == Some(&provider.info.slug));
        let preset = match self.vendor.or_else(|| Some(PoolVendor::of(&first?.info))) {
            Some(PoolVendor::Anthropic) => Preset::ANTHROPIC,
            Some(PoolVendor::Openai) => Preset::OPENAI,
            Some(PoolVendor::Azure) => Preset::AZURE,
            Some(PoolVendor::Bedrock) => Preset::BEDROCK,
            Some(PoolVendor::Other) | None => Preset::OTHER,
        };
        let preset = Preset {
            burst: self.burst.unwrap_or(preset.burst),
            request_burst: self.burst.unwrap_or(preset.request_burst),
            cached_weight: self.cached_token_weight.unwrap_or(preset.cached_weight),
            ..preset
        };
        let limits = PoolLimits {
            requests: self.requests_per_minute,
            input_tokens: self.input_tokens_per_minute,
            output_tokens: self.output_tokens_per_minute,
            tokens: self.tokens_per_minute,
            output_weight: self.output_token_weight,
            ..PoolLimits::default()
        };
        Pool { queue_bytes: self.queue_bytes, ..preset.pool(limits) }
    }

    /// Whether a class spills, and its longest wait.
    #[must_use]
    pub fn overflow(&self, priority: Priority) -> (bool, Duration) {
        let (set, spills, seconds) = match priority {
            Priority::Interactive => (self.interactive, true, 2),
            Priority::Standard => (self.standard, true, 10),
            Priority::Batch => (self.batch, false, 60),
        };
        (set.spill.unwrap_or(spills), set.wait.unwrap_or(Duration::from_secs(seconds)))
    }

    /// Whether it counts an endpoint of this provider, model and name.
    #[must_use]
    pub fn has_endpoint(&self, provider: &str, model: &str, name: &str) -> bool {
        let is_in = |patterns: &[String], name| patterns.is_empty() || patterns.iter().any(|pattern| matches_pattern(pattern, name));
        self.providers.iter().any(|one| one == provider) && is_in(&self.models, model) && is_in(&self.endpoints, name)
    }

    /// Whether it counts the credential of this name.
    #[must_use]
    pub fn has_credential(&self, name: &str) -> bool {
        self.credentials.is_empty() || self.credentials.iter().any(|one| one == name)
    }
}

impl Validator<'_> {
    pub(crate) fn pools(
        &mut self,
        pools: &Named<PoolConfig>,
        workspaces: &Named<WorkspaceConfig>,
        providers: &[ProviderConfig],
        endpoints: &[EndpointConfig],
        names: &Names,
        section: Place<'_>,
    ) -> Vec<(String, PoolConfig)> {
        let workspaces: Vec<String> = workspaces.0.iter().map(|(name, _)| name.clone()).collect();
        for (at, (name, raw)) in pools.0.iter().enumerate() {
            let place = section.get(name);
            if at == MAX_POOLS {
                self.error_of_key(section, name, format!("more than {MAX_POOLS} pools"), "declare only the limits that traffic reaches");
                break;
            }
            self.slug_of(name, "a pool", section);
            self.pool_limits(raw, place);
            self.pool_members(raw, providers, endpoints, names, place);
            for workspace in raw.shares.keys() {
                self.reference(workspace, &workspaces, "workspace", "workspaces", place.get("shares").get(workspace));
            }
            let has = |pool: &PoolConfig, endpoint: &EndpointConfig| pool.has_endpoint(&endpoint.provider, &endpoint.model, &endpoint.name);
            let earlier = pools.0[..at]
                .iter()
                .filter(|(_, other)| other.credentials.is_empty() || other.credentials.iter().any(|one| raw.has_credential(one)));
            let mut shared =
                earlier.filter_map(|(other, pool)| Some((other, endpoints.iter().find(|one| has(raw, one) && has(pool, one))?)));
            if let Some((other, endpoint)) = shared.next() {
                let help = "an endpoint can be in one pool for each credential: narrow `models`, `endpoints` or `credentials`";
                self.error_of_key(section, name, format!("`{}` is also in the pool `{other}`", endpoint.name), help);
            }
        }
        pools.0.clone()
    }

    fn pool_members(
        &mut self,
        raw: &PoolConfig,
        providers: &[ProviderConfig],
        endpoints: &[EndpointConfig],
        names: &Names,
        place: Place<'_>,
    ) {
        if raw.providers.is_empty() {
            return self.error(place, "the pool has no provider", "name the account's provider in `providers`");
        }
        for (index, slug) in raw.providers.iter().enumerate() {
            self.known_provider(slug, names, place.get("providers").item(index));
        }
        // Otherwise its members are not all known here. A file for `apply` may leave a provider's endpoints to other files.
        let has_endpoints = endpoints.iter().any(|endpoint| raw.providers.contains(&endpoint.provider));
        if raw.providers.iter().any(|slug| !names.providers.contains(slug) || names.servers.contains(slug)) {
            return;
        }
        let own = providers.iter().filter(|provider| raw.providers.contains(&provider.info.slug));
        let known: Vec<&str> = own.flat_map(|provider| &provider.credentials).map(|credential| credential.name.as_str()).collect();
        for (index, name) in raw.credentials.iter().enumerate().filter(|(_, name)| !known.contains(&name.as_str())) {
            let help = format!("they have `{}`", known.join("`, `"));
            self.fault(place.get("credentials").item(index), format!("the pool's providers have no credential `{name}`"), help);
        }
        // The code of edges resolves other names, and checks such a pool.
        let has_only_slugs = raw.models.iter().all(|entry| names.is_literal(entry));
        if has_only_slugs
            && (has_endpoints || !self.is_part)
            && !endpoints.iter().any(|endpoint| raw.has_endpoint(&endpoint.provider, &endpoint.model, &endpoint.name))
        {
            self.fault(place, "the pool has no endpoint, so it limits nothing", "check `models` and `endpoints`");
        }
    }

    fn pool_limits(&mut self, raw: &PoolConfig, place: Place<'_>) {
        let limits = [
            ("requests_per_minute", raw.requests_per_minute),
            ("input_tokens_per_minute", raw.input_tokens_per_minute),
            ("output_tokens_per_minute", raw.output_tokens_per_minute),
            ("tokens_per_minute", raw.tokens_per_minute),
        ];
        if limits.iter().all(|(_, limit)| limit.is_none()) {
            self.error(place, "the pool has no limit", "add the vendor's `requests_per_minute`, `tokens_per_minute`, or both");
        }
        for (name, _) in limits.into_iter().filter(|(_, limit)| *limit == Some(0)) {
            self.error(place.get(name), "no request would pass", "leave it out if the vendor has no such limit");
        }
        let shares = raw.shares.iter().map(|(name, share)| (*share, place.get("shares").get(name)));
        for (share, place) in shares.chain(raw.cached_token_weight.map(|weight| (weight, place.get("cached_token_weight")))) {
            if !(0.0..=1.0).contains(&share) {
                self.error(place, format!("{share} is not a share"), "use 0 to 1: `0.1` is 10%");
            }
        }
        if raw.shares.values().sum::<f64>() > 1.0 + 1e-9 {
            self.error(place.get("shares"), "the shares add up to more than 1", "lower them");
        }
        if !(0.0..=1_000.0).contains(&raw.output_token_weight) {
            self.error(place.get("output_token_weight"), "not a weight", "use 0 to 1000: `5` counts an output token five times");
        } else if raw.tokens_per_minute.is_none() && place.is_set("output_token_weight") {
            self.warning(place.get("output_token_weight"), "`output_token_weight` has no effect", "set `tokens_per_minute`");
        }
        if raw.burst.is_some_and(|burst| !(Duration::from_millis(100)..=Duration::from_secs(60)).contains(&burst)) {
            self.error(place.get("burst"), "not a burst of a limit per minute", "use `100ms` to `60s`");
        }
    }
}

/// Each is in every edge's report to the leader.
const MAX_POOLS: usize = 128;

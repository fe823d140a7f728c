//! `model_list`: each `model_name` becomes a model with this name, and each deployment an endpoint of it.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::{Map, Value, json};
use tidegate_ledger::Rate;
use tidegate_quota::matches_pattern;

use super::catalog::{Catalog, Offer};
use super::providers::{Account, Params, Providers};
use super::{Context, has, hints, numbered, without_empty};
use crate::import::Outcome;
use tidegate_spec::catalog::model_of;
use tidegate_spec::document::Node;
use tidegate_spec::resource::provider::cloud::{AZURE, FOUNDRY};

/// The models of the result.
#[derive(Default)]
pub(super) struct Models {
    /// By `model_name`.
    pub(super) groups: BTreeMap<String, Group>,
    /// The `model_name` of each alias.
    pub(super) aliases: BTreeMap<String, String>,
}

/// The deployments of one `model_name`.
#[derive(Default)]
pub(super) struct Group {
    pub(super) slug: String,
    /// Slugs.
    pub(super) fallbacks: Vec<String>,
    /// Null for a chat model.
    pub(super) output_modalities: Value,
    /// Until the slug is chosen, their `model` is the catalog's, if it has one.
    endpoints: Vec<Value>,
    access_groups: BTreeSet<String>,
}

/// An item of `model_list`.
struct Deployment<'c, 'a> {
    cx: &'c Context<'a>,
    node: &'a Node,
    name: &'a str,
    params: Params<'c, 'a>,
    info: Option<&'a Node>,
}

impl Models {
    pub(super) fn read(cx: &Context<'_>, providers: &mut Providers) -> Models {
        let (mut models, mut catalog) = (Models::default(), Catalog::default());
        let mut list: Vec<&Node> = cx.source.list(&cx.source.root, "model_list").iter().collect();
        // A name belongs to its own deployments, or else to the most specific pattern.
        list.sort_by_key(|node| name_of(node).contains('*').then(|| std::cmp::Reverse(name_of(node).len())));
        let mut owners: BTreeMap<String, &str> = list.iter().map(|node| (name_of(node).to_owned(), name_of(node))).collect();
        for node in list {
            let added = Deployment::of(cx, node).and_then(|one| one.add_to(&mut models, &mut owners, providers, &mut catalog));
            if let Err(reason) = added {
                cx.source.note(node, Outcome::Todo, format!("this deployment of `{}` is left out: {reason}", name_of(node)));
            }
        }
        models.choose_slugs(owners.into_keys().collect());
        for node in cx.source.list(&cx.source.root, "model_list") {
            if let Some(group) = models.groups.get(name_of(node)).filter(|_| !is_alias(name_of(node))) {
                cx.source.note(
                    node,
                    Outcome::Todo,
                    format!("a model name cannot have a space or `@`: clients must ask for `{}`", group.slug),
                );
            }
        }
        models
    }

    /// The slug of a `model_name` or an alias.
    pub(super) fn slug(&self, name: &str) -> Option<&str> {
        self.groups.get(self.aliases.get(name).map_or(name, String::as_str)).map(|group| group.slug.as_str())
    }

    /// The slugs that an item of a key's `models` permits: a name, a pattern or an access group.
    pub(super) fn permitted_by<'s>(&'s self, item: &'s str) -> impl Iterator<Item = &'s str> {
        let groups = self.groups.iter().filter(move |(name, group)| matches_pattern(item, name) || group.access_groups.contains(item));
        groups.map(|(_, group)| group.slug.as_str()).chain(self.slug(item))
    }

    /// Makes `alias` another name of `name`.
    pub(super) fn add_alias(&mut self, alias: &str, name: &str) -> Result<(), &'static str> {
        let group = self.groups.get(name).ok_or("its model was not imported")?;
        if !is_alias(alias) {
            return Err("it has a space or `@`");
        }
        if alias == name || alias == group.slug {
            return Ok(());
        }
        if self.groups.contains_key(alias) || self.groups.values().any(|other| other.slug == alias) {
            return Err("another model has this name");
        }
        self.aliases.insert(alias.to_owned(), name.to_owned());
        Ok(())
    }

    /// The section `models`.
    pub(super) fn entries(&self) -> Map<String, Value> {
        let entries = self.groups.iter().map(|(name, Group { slug, fallbacks, output_modalities, .. })| {
            let others = self.aliases.iter().filter(|(_, meant)| *meant == name).map(|(alias, _)| alias);
            let aliases: Vec<&String> = std::iter::once(name).chain(others).filter(|alias| *alias != slug && is_alias(alias)).collect();
            (slug.clone(), without_empty(json!({ "aliases": aliases, "fallbacks": fallbacks, "output_modalities": output_modalities })))
        });
        entries.collect()
    }

    /// The section `endpoints`.
    pub(super) fn endpoints(&self) -> Vec<&Value> {
        self.groups.values().flat_map(|group| &group.endpoints).collect()
    }

    /// A name of the form `author/name` is its own slug. Another gets the catalog's slug, by which quirks are known, if that is free and all its
    /// deployments agree on it.
    fn choose_slugs(&mut self, mut taken: HashSet<String>) {
        for (name, group) in &mut self.groups {
            let first = group.endpoints.first().map_or("", model_of).to_owned();
            let is_reserved = name.starts_with("auto/") || name.contains('"');
            group.slug = if is_alias(name)
                && !is_reserved
                && name.split_once('/').is_some_and(|(a, b)| !a.is_empty() && !b.is_empty() && !a.contains(':'))
            {
                name.clone()
            } else if first != UNKNOWN && !taken.contains(&first) && group.endpoints.iter().all(|endpoint| model_of(endpoint) == first) {
                first
            } else {
                let plain = name.replace(|letter: char| !letter.is_ascii_graphic() || "@\"".contains(letter), "-");
                numbered(&format!("litellm/{plain}"), |slug| taken.contains(slug))
            };
            taken.insert(group.slug.clone());
            group.endpoints.iter_mut().for_each(|endpoint| endpoint["model"] = group.slug.as_str().into());
        }
    }
}

impl<'c, 'a> Deployment<'c, 'a> {
    fn of(cx: &'c Context<'a>, node: &'a Node) -> Result<Self, String> {
        let name =
            cx.source.take(node, "model_name").and_then(Node::text).filter(|name| !name.is_empty()).ok_or("it has no `model_name`")?;
        let own = cx.source.take(node, "litellm_params").ok_or("it has no `litellm_params`")?;
        let info = cx.source.take(node, "model_info");
        if own.entries().iter().any(|entry| entry.key.starts_with("mock_")) {
            return Err("it is a mock".to_owned());
        }
        if info.is_some_and(|info| has(info, "team_id")) {
            return Err("it is for one team only".to_owned());
        }
        Ok(Deployment { cx, node, name, params: Params::of(cx, own)?, info })
    }

    /// `owners` has the `model_name` that serves each name.
    fn add_to(
        &self,
        models: &mut Models,
        owners: &mut BTreeMap<String, &'a str>,
        providers: &mut Providers,
        catalog: &mut Catalog,
    ) -> Result<(), String> {
        let source = self.cx.source;
        let mut account = self.params.account()?;
        if account.vendor == "fireworks" && !account.upstream.starts_with("accounts/") {
            account.upstream.insert_str(0, "accounts/fireworks/models/");
        }
        let served = if self.name.contains('*') {
            let mut served = self.expand(&account, catalog)?;
            served.retain(|(name, ..)| *owners.entry(name.clone()).or_insert(self.name) == self.name);
            let message =
                format!("`{}` became the {} models of the catalog that match it; other names are rejected", self.name, served.len());
            source.note(self.node, Outcome::Changed, message);
            served
        } else {
            vec![(self.name.to_owned(), account.upstream.clone(), self.offer(&account, catalog)?)]
        };
        let mut endpoints = Vec::new();
        for (name, upstream, offer) in served {
            let output = self.output(&upstream, offer.as_ref())?;
            if models.groups.get(&name).is_some_and(|group| group.output_modalities != output) {
                return Err("it is another kind of model than the first deployment of this name".to_owned());
            }
            let is_listed = offer.is_some();
            let needed: &[&str] = if output.is_null() { &["prompt", "completion"] } else { &["prompt"] };
            endpoints.push((name, output, is_listed, self.endpoint(&account, &upstream, offer, needed)?));
        }
        let access_groups = self.info.map_or(&[][..], |info| source.list(info, "access_groups"));
        for (name, output_modalities, is_listed, mut endpoint) in endpoints {
            let provider = providers.of(&account)?;
            if is_listed {
                providers.date_prices(&provider);
            }
            let group = models.groups.entry(name).or_insert_with(|| Group { output_modalities, ..Group::default() });
            let siblings = group.endpoints.iter().filter(|other| other["provider"] == *provider).count();
            if siblings > 0 {
                endpoint["tag"] = format!("{provider}/{}", siblings + 1).into();
            }
            endpoint["provider"] = provider.into();
            group.endpoints.push(endpoint);
            group.access_groups.extend(access_groups.iter().filter_map(Node::text).map(str::to_owned));
        }
        // Unsupported fields are always dropped, and an id means nothing outside LiteLLM.
        self.params.take("drop_params");
        self.info.and_then(|info| source.take(info, "id"));
        self.params.layers().chain(self.info).chain([self.node]).for_each(|node| source.drop_rest(node, hints::of));
        Ok(())
    }

    /// The names, upstream models and offers that a pattern stands for.
    fn expand(&self, account: &Account, catalog: &mut Catalog) -> Result<Vec<(String, String, Option<Offer>)>, String> {
        let (start, end) = account.upstream.split_once('*').ok_or("a pattern needs a `*` in `model` too")?;
        let offers = catalog.offers(account).iter().filter(|offer| offer.is_global()).filter_map(|offer| {
            let middle = offer.upstream().strip_prefix(start)?.strip_suffix(end)?;
            Some((self.name.replacen('*', middle, 1), offer.upstream().to_owned(), Some(offer.clone())))
        });
        let offers: Vec<_> = offers.filter(|(name, ..)| is_alias(name) && !name.contains('*')).collect();
        if offers.is_empty() {
            return Err("no model of the catalog matches; list the models, or let a provider with `server` discover them".to_owned());
        }
        Ok(offers)
    }

    fn offer(&self, account: &Account, catalog: &mut Catalog) -> Result<Option<Offer>, String> {
        let base = self.setting("base_model").map(|node| self.cx.text(node)).transpose()?;
        let prefixes = ["azure/", "azure_ai/", "openai/", "anthropic/", "bedrock/", "vertex_ai/", "gemini/"];
        let name = base.map_or(&*account.upstream, |base| prefixes.iter().find_map(|prefix| base.strip_prefix(prefix)).unwrap_or(base));
        let Some(offer) = catalog.find(account, name) else { return Ok(None) };
        let listed = offer.upstream();
        let is_priced = self.setting("input_cost_per_token").is_some();
        if !is_priced && !name.ends_with(listed) {
            self.note(Outcome::Changed, &format!("has the catalog's prices of `{listed}`, which may be another snapshot"));
        } else if !is_priced && base.is_none() && [AZURE, FOUNDRY].contains(&account.vendor) {
            self.note(Outcome::Changed, &format!("is priced as a Global deployment of `{listed}`, going by its name"));
        }
        Ok(Some(offer))
    }

    fn output(&self, upstream: &str, offer: Option<&Offer>) -> Result<Value, String> {
        let words = ["dall-e", "gpt-image", "whisper", "tts", "realtime", "moderation", "transcribe", "imagen", "sora", "embed", "rerank"];
        let by_name = || words.into_iter().find(|word| upstream.split('/').any(|part| format!("-{part}").contains(&format!("-{word}"))));
        match (self.setting("mode").map(|node| self.cx.text(node)).transpose()?, offer) {
            (None, Some(offer)) => Ok(offer.output_modalities.clone()),
            (mode, _) => match mode.or_else(by_name) {
                None | Some("chat" | "responses") => Ok(Value::Null),
                Some("embedding" | "embed") => Ok(json!(["embeddings"])),
                Some("rerank") => Ok(json!(["rerank"])),
                Some(other) => Err(format!("Tidegate serves chat, embedding and rerank models, and this one is `{other}`")),
            },
        }
    }

    /// `needed` are the prices that this kind of model has.
    fn endpoint(&self, account: &Account, upstream: &str, offer: Option<Offer>, needed: &[&str]) -> Result<Value, String> {
        if upstream.is_empty() || upstream.contains('*') {
            return Err("its `model` is not the name of one model".to_owned());
        }
        let is_listed = offer.is_some();
        let mut endpoint = json!({ "provider": account.vendor, "model": UNKNOWN, "upstream_model": upstream });
        let listed = offer.map_or_else(|| json!({ "inputs": ["text", "image", "file"] }), |offer| offer.endpoint);
        for (key, value) in listed.as_object().into_iter().flatten() {
            let is_of_vendor = account.is_foreign && ["data_policy", "region"].contains(&key.as_str());
            if !is_of_vendor && !["tag", "name", "upstream_model"].contains(&key.as_str()) {
                endpoint[key] = value.clone();
            }
        }
        self.price(&mut endpoint, needed)?;
        let whole = |node: Option<&'a Node>| node.map(|node| self.cx.number(node).map(|number| number as u32)).transpose();
        let of_info = |key: &str| whole(self.info.and_then(|info| self.cx.source.take(info, key)));
        let (input, output, either) = (of_info("max_input_tokens")?, of_info("max_output_tokens")?, of_info("max_tokens")?);
        if !is_listed || input.is_some() {
            let output = output.or(either.filter(|_| input.is_some()));
            let context = input.map(|input| input.saturating_add(output.unwrap_or(0))).or(either);
            endpoint["context_length"] = context.unwrap_or(UNKNOWN_CONTEXT).into();
            (endpoint["max_input"], endpoint["max_output"]) = (input.into(), output.into());
        } else if let Some(output) = output {
            endpoint["max_output"] = output.into();
        }
        endpoint["max_concurrency"] = whole(self.params.take("max_parallel_requests"))?.into();
        if let Some(fields) = endpoint.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        tidegate_spec::catalog::validate(&json!({ "models": { model_of(&endpoint): {} }, "endpoints": [endpoint] }).to_string())?;
        Ok(endpoint)
    }

    fn price(&self, endpoint: &mut Value, needed: &[&str]) -> Result<(), String> {
        let mut own = Map::new();
        for (theirs, ours) in PRICES {
            let Some(node) = self.setting(theirs) else { continue };
            let rate = Rate::per_unit_usd(self.cx.text(node)?).map_err(|error| format!("`{theirs}`: {error}"))?;
            own.insert(ours.to_owned(), rate.usd_per_million().into());
        }
        // The list's other prices and conditions do not fit a price of one's own.
        let mut prices = endpoint["prices"].take();
        if own.contains_key("prompt") || own.contains_key("completion") {
            if prices.get("cache_read").is_some() && !own.contains_key("cache_read") {
                self.note(
                    Outcome::Changed,
                    "has prices of its own, so cached tokens cost as much as others: add `cache_read` if they do not",
                );
            }
            prices = without_empty(json!({ "prompt": prices["prompt"], "completion": prices["completion"] }));
        }
        own.into_iter().for_each(|(name, price)| prices[name] = price);
        if needed.iter().any(|name| prices[name].is_null()) {
            self.note(Outcome::Todo, "lacks a price, so these tokens count as free in budgets: set its `prices` and `context_length`");
        }
        for name in ["prompt", "completion"] {
            if prices[name].is_null() {
                prices[name] = "0".into();
            }
        }
        endpoint["prices"] = prices;
        Ok(())
    }

    /// LiteLLM reads these in `litellm_params` and in `model_info`.
    fn setting(&self, key: &str) -> Option<&'a Node> {
        let of_info = self.info.and_then(|info| self.cx.source.take(info, key));
        self.params.take(key).or(of_info)
    }

    fn note(&self, outcome: Outcome, text: &str) {
        self.cx.source.note(self.node, outcome, format!("`{}` {text}", self.name));
    }
}

fn name_of(deployment: &Node) -> &str {
    deployment.get("model_name").and_then(Node::text).unwrap_or_default()
}

fn is_alias(name: &str) -> bool {
    !name.is_empty() && !name.contains(|letter: char| letter.is_whitespace() || letter.is_control() || letter == '@')
}

const PRICES: [(&str, &str); 7] = [
    ("input_cost_per_token", "prompt"),
    ("output_cost_per_token", "completion"),
    ("cache_read_input_token_cost", "cache_read"),
    ("cache_creation_input_token_cost", "cache_write"),
    ("cache_creation_input_token_cost_above_1hr", "cache_write_1h"),
    ("output_cost_per_reasoning_token", "reasoning"),
    ("input_cost_per_audio_token", "audio"),
];
/// The model of an endpoint that the catalog does not have.
const UNKNOWN: &str = "litellm/unknown";
/// So large that the provider decides what is too long, as it does behind LiteLLM.
const UNKNOWN_CONTEXT: u32 = 1_000_000;

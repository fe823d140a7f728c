//! `model_list`: each `model_name` becomes a model with this name, and each deployment an endpoint of it.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde_json::{Map, Number, Value, json};
use tidegate_pattern::matches_pattern;

use super::catalog::{Catalog, Offer};
use super::endpoint::{Known, UNKNOWN};
use super::providers::{Account, Params, Providers, prefix_of};
use super::{Context, has, hints, numbered, without_empty};
use crate::import::ImportOutcome;
use tidegate_spec::catalog::model_of;
use tidegate_spec::document::Node;
use tidegate_spec::resource::MAX_STANDBY;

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
    default_parameters: Value,
    /// Until the slug is chosen, their `model` is the catalog's, if it has one.
    endpoints: Vec<Value>,
    /// LiteLLM's `order` of each endpoint.
    orders: Vec<u64>,
    access_groups: BTreeSet<String>,
}

impl Group {
    /// How many levels of standbys follow the first choice.
    pub(super) fn standbys(&self) -> usize {
        self.orders.iter().collect::<BTreeSet<_>>().len().saturating_sub(1)
    }

    fn mark_standbys(&mut self) {
        let levels: Vec<u64> = self.orders.iter().copied().collect::<BTreeSet<_>>().into_iter().collect();
        for (endpoint, order) in self.endpoints.iter_mut().zip(&self.orders) {
            let level = levels.partition_point(|other| other < order);
            if level > 0 {
                endpoint["standby"] = level.min(MAX_STANDBY.into()).into();
            }
        }
    }
}

/// An item of `model_list`.
pub(super) struct Deployment<'c, 'a> {
    pub(super) cx: &'c Context<'a>,
    node: &'a Node,
    pub(super) name: &'a str,
    pub(super) params: Params<'c, 'a>,
    pub(super) info: Option<&'a Node>,
}

impl Models {
    pub(super) fn read(cx: &Context<'_>, providers: &mut Providers) -> Models {
        let mut models = Models::default();
        let mut catalog = Catalog::default();
        let mut list: Vec<&Node> = cx.source.list(&cx.source.root, "model_list").iter().collect();
        // A name belongs to its own deployments, or else to the most specific pattern.
        list.sort_by_cached_key(|node| name_of(node).contains('*').then(|| std::cmp::Reverse(name_of(node).len())));
        let mut owners: BTreeMap<String, &str> = list.iter().map(|node| (name_of(node).to_owned(), name_of(node))).collect();
        for node in list {
            let added = Deployment::of(cx, node).and_then(|one| one.add_to(&mut models, &mut owners, providers, &mut catalog));
            if let Err(reason) = added {
                cx.source.note(node, ImportOutcome::Todo, format!("this deployment of `{}` is left out: {reason}", name_of(node)));
            }
        }
        models.choose_slugs(owners.into_keys().collect());
        for group in models.groups.values_mut() {
            group.mark_standbys();
        }
        let in_deployments = |key| cx.source.list(&cx.source.root, "model_list").iter().filter_map(move |node| node.get(key));
        let described = in_deployments("model_info").flat_map(|info| cx.source.rest(info)).filter(|(key, _)| hints::known(key).is_none());
        let in_params = in_deployments("litellm_params").flat_map(|own| cx.source.rest(own)).filter(|(key, _)| hints::is_descriptive(key));
        let described: BTreeMap<&str, &Node> = described.chain(in_params).collect();
        if let Some(first) = described.values().min_by_key(|node| node.number) {
            let keys = described.keys().copied().collect::<Vec<_>>().join("`, `");
            cx.source.note(first, ImportOutcome::Dropped, format!("these only describe models: `{keys}`"));
        }
        models
    }

    /// The slug of a `model_name` or an alias.
    pub(super) fn slug(&self, name: &str) -> Option<&str> {
        self.groups.get(self.aliases.get(name).map_or(name, String::as_str)).map(|group| group.slug.as_str())
    }

    /// The `model_name`s that an item of a key's `models` permits: a name, a pattern or an access group.
    pub(super) fn permitted_by<'s>(&'s self, item: &'s str) -> impl Iterator<Item = &'s str> {
        let groups = self.groups.iter().filter(move |(name, group)| matches_pattern(item, name) || group.access_groups.contains(item));
        groups.map(|(name, _)| name.as_str()).chain(self.aliases.get(item).map(String::as_str))
    }

    /// A `model_name` in this list that is a slug, and a fallback of it that the list lacks. Only a name brings its fallbacks along.
    pub(super) fn lost_fallback(&self, allowed: &[&str]) -> Option<(&str, &str)> {
        let mut of_slugs = allowed.iter().filter_map(|name| self.groups.get(*name).filter(|group| group.slug == *name));
        of_slugs.find_map(|group| Some((&*group.slug, &**group.fallbacks.iter().find(|slug| !allowed.contains(&slug.as_str()))?)))
    }

    /// A slug, its `model_name` and the aliases of that.
    pub(super) fn all_names_of<'s>(&'s self, slug: &'s str) -> impl Iterator<Item = &'s str> {
        self.groups.iter().filter(move |(_, group)| group.slug == slug).flat_map(|(name, _)| self.names_of(name)).chain([slug])
    }

    /// A `model_name` and its aliases.
    pub(super) fn names_of<'s>(&'s self, name: &'s str) -> impl Iterator<Item = &'s str> {
        let aliases = self.aliases.iter().filter(move |(_, meant)| *meant == name);
        std::iter::once(name).chain(aliases.map(|(alias, _)| alias.as_str()))
    }

    /// Makes `alias` another name of `name`.
    pub(super) fn add_alias(&mut self, alias: &str, name: &str) -> Result<(), &'static str> {
        let group = self.groups.get(name).ok_or("its model was not imported")?;
        if !is_alias(alias) {
            return Err("it is empty, or has `@preset/`");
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
        let entries = self.groups.iter().map(|(name, Group { slug, fallbacks, output_modalities, default_parameters, .. })| {
            let names: Vec<&str> = self.names_of(name).collect();
            let aliases: Vec<&&str> = names.iter().filter(|alias| **alias != slug).collect();
            let entry = json!({
                "aliases": aliases,
                "listed_as": (!aliases.is_empty()).then_some(&names),
                "fallbacks": fallbacks,
                "output_modalities": output_modalities,
                "default_parameters": default_parameters,
            });
            (slug.clone(), without_empty(entry))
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
            let is_reserved = name.starts_with("auto/") || name.contains(|letter: char| letter.is_whitespace() || "@\"".contains(letter));
            group.slug = if !is_reserved && name.split_once('/').is_some_and(|(a, b)| !a.is_empty() && !b.is_empty() && !a.contains(':')) {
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
        let name = cx
            .source
            .take(node, "model_name")
            .and_then(Node::text)
            .filter(|name| is_alias(name))
            .ok_or("it has no `model_name` that a client could send")?;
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
        let default_parameters = self.default_parameters().unwrap_or_else(|problem| {
            self.note(ImportOutcome::Todo, &format!("has default parameters that were left out: {problem}"));
            json!({})
        });
        // LiteLLM uses a deployment without an `order` only when none with one is left.
        let order = self.setting("order").map(|node| self.cx.number(node)).transpose()?.map_or(u64::MAX, |order| order as u64);
        let mut accounts = self.params.accounts()?;
        for account in accounts.iter_mut().filter(|account| account.vendor == "fireworks" && !account.upstream.starts_with("accounts/")) {
            account.upstream.insert_str(0, "accounts/fireworks/models/");
        }
        let mut served = Vec::new();
        for account in &accounts {
            if self.name.contains('*') {
                served.extend(self.expand(account, catalog)?.into_iter().map(|(name, offer)| (account, name, Known::listed(offer))));
            } else {
                served.push((account, self.name.to_owned(), self.known(account, catalog)?));
            }
        }
        if self.name.contains('*') {
            served.retain(|(_, name, _)| *owners.entry(name.clone()).or_insert(self.name) == self.name);
            let message =
                format!("`{}` became the {} models of the catalog that match it; other names are rejected", self.name, served.len());
            source.note(self.node, ImportOutcome::Changed, message);
        }
        let mut endpoints = Vec::new();
        for (account, name, known) in served {
            let output = self.output(account, &known)?;
            if models.groups.get(&name).is_some_and(|group| group.output_modalities != output) {
                return Err("it is another kind of model than the first deployment of this name".to_owned());
            }
            let endpoint = self.endpoint(account, &known, &output, catalog)?;
            endpoints.push((account, name, output, known, endpoint));
        }
        // Unsupported fields are always dropped, and an id means nothing outside LiteLLM.
        self.params.take("drop_params");
        self.info.and_then(|info| source.take(info, "id"));
        // It could name an address or a restriction, without which prompts would go elsewhere.
        let mut rest = self.params.layers().flat_map(|layer| source.rest(layer)).filter(|_| !endpoints.is_empty());
        if let Some((key, _)) = rest.find(|(key, _)| hints::known(key).is_none() && !hints::is_descriptive(key) && *key != "extra_body") {
            return Err(format!("`{key}` is not known. If it is a field of requests, move it into `extra_body`; otherwise remove it"));
        }
        let access_groups = self.info.map_or(&[][..], |info| source.list(info, "access_groups"));
        for (account, name, output_modalities, known, mut endpoint) in endpoints {
            let provider = providers.of(account)?;
            if known.has_catalog_prices() {
                providers.date_prices(&provider);
            }
            // Under `*`, LiteLLM also serves the names from which it can tell the vendor.
            let bare = self.name.replacen('*', &known.upstream, 1);
            if account.wildcard_prefix.is_some() && account.wildcard_prefix == prefix_of(&known.upstream) && !owners.contains_key(&bare) {
                owners.insert(bare.clone(), self.name);
                models.aliases.insert(bare, name.clone());
            }
            let defaults = if output_modalities.is_null() { default_parameters.clone() } else { json!({}) };
            let new = || Group { output_modalities, default_parameters: defaults.clone(), ..Group::default() };
            let group = models.groups.entry(name).or_insert_with(new);
            if group.default_parameters != default_parameters && !(self.name.contains('*') && defaults != default_parameters) {
                self.note(
                    ImportOutcome::Changed,
                    "has default parameters that do not apply: a chat model has those of its first deployment",
                );
            }
            let siblings = group.endpoints.iter().filter(|other| other["provider"] == *provider).count();
            if siblings > 0 {
                endpoint["tag"] = format!("{provider}/{}", siblings + 1).into();
            }
            endpoint["provider"] = provider.into();
            group.endpoints.push(endpoint);
            group.orders.push(order);
            group.access_groups.extend(access_groups.iter().filter_map(Node::text).map(str::to_owned));
        }
        // Other APIs take restrictions such as `guardrailConfig` here too, so each field is reported by its name.
        self.params
            .take("extra_body")
            .filter(|_| !accounts.iter().all(Account::speaks_openai))
            .inspect(|fields| source.drop_rest(fields, hints::of));
        self.params.layers().chain(self.info).for_each(|node| source.drop_rest(node, hints::known));
        source.drop_rest(self.node, hints::of);
        Ok(())
    }

    /// The names and offers that a pattern stands for.
    fn expand(&self, account: &Account, catalog: &mut Catalog) -> Result<Vec<(String, Offer)>, String> {
        let (start, end) = account.upstream.split_once('*').ok_or("a pattern needs a `*` in `model` too")?;
        let offers = catalog.offers(account).iter().filter(|offer| offer.is_global()).filter_map(|offer| {
            let middle = offer.upstream().strip_prefix(start)?.strip_suffix(end)?;
            let middle = account.wildcard_prefix.map_or_else(|| middle.to_owned(), |prefix| format!("{prefix}/{middle}"));
            Some((self.name.replacen('*', &middle, 1), offer.clone()))
        });
        let offers: Vec<_> = offers.filter(|(name, ..)| is_alias(name) && !name.contains('*')).collect();
        if offers.is_empty() {
            return Err("no model of the catalog matches; list the models, or let a provider with `server` discover them".to_owned());
        }
        Ok(offers)
    }

    /// The request fields in `litellm_params` that a model can have as defaults.
    fn default_parameters(&self) -> Result<Value, String> {
        let mut fields = json!({});
        for (theirs, ours) in DEFAULT_PARAMETERS {
            let Some(node) = self.params.take(theirs) else { continue };
            fields[ours] = match (ours, node.text()) {
                ("stop", None) => node.items().iter().filter_map(Node::text).collect(),
                ("stop", Some(text)) => json!([text]),
                ("reasoning_effort", _) => self.cx.text(node)?.into(),
                _ => serde_json::from_str::<Number>(self.cx.text(node)?).map_err(|_| format!("`{theirs}` is not a number"))?.into(),
            };
        }
        let model = json!({ "models": { UNKNOWN: { "default_parameters": fields } } });
        tidegate_spec::catalog::validate(&model.to_string()).map(|()| fields)
    }

    /// LiteLLM reads these in `litellm_params` and in `model_info`.
    pub(super) fn setting(&self, key: &str) -> Option<&'a Node> {
        let of_info = self.info.and_then(|info| self.cx.source.take(info, key));
        self.params.take(key).or(of_info)
    }

    /// Unlike [`Self::setting`], this leaves it to be reported.
    pub(super) fn has_setting(&self, key: &str) -> bool {
        self.params.layers().chain(self.info).any(|layer| has(layer, key))
    }

    pub(super) fn note(&self, outcome: ImportOutcome, text: &str) {
        self.cx.source.note(self.node, outcome, format!("`{}` {text}", self.name));
    }
}

fn name_of(deployment: &Node) -> &str {
    deployment.get("model_name").and_then(Node::text).unwrap_or_default()
}

fn is_alias(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_control) && !name.contains("@preset/")
}

/// LiteLLM's name of a request field, and ours.
const DEFAULT_PARAMETERS: [(&str, &str); 10] = [
    ("temperature", "temperature"),
    ("top_p", "top_p"),
    ("top_k", "top_k"),
    ("frequency_penalty", "frequency_penalty"),
    ("presence_penalty", "presence_penalty"),
    ("max_tokens", "max_tokens"),
    ("max_completion_tokens", "max_tokens"),
    ("seed", "seed"),
    ("stop", "stop"),
    ("reasoning_effort", "reasoning_effort"),
];

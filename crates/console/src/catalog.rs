//! The models, endpoints, prices and teams of one revision of the configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::HashMap;
use serde::Serialize;
use serde_json::Value;
use tidegate_admin::read::Consumer;
use tidegate_identity::PersonId;
use tidegate_ledger::{Money, PriceTable, Rate, UsageTotals};
use tidegate_quota::Limit;
use tidegate_routing::{Endpoint, EndpointIndex, Snapshot};
use tidegate_spec::resource::Rules;

use crate::access::{Binding, Scope};
use crate::market::Market;

/// One revision of the configuration.
#[derive(Clone)]
pub struct Catalog {
    pub(crate) snapshot: Arc<Snapshot>,
    /// The slugs of the providers that belong to others than the viewer. They have no offers here.
    hidden: BTreeSet<String>,
    /// By slug.
    pub(crate) models: BTreeMap<String, ModelInfo>,
    pub(crate) teams: Vec<Team>,
    pub(crate) issuers: Vec<IssuerInfo>,
    pub(crate) role_bindings: Vec<Binding>,
    pub(crate) policies: Policies,
    /// In the order of the snapshot's endpoints.
    prices: Vec<Prices>,
    by_name: HashMap<Arc<str>, EndpointIndex>,
    /// Positions in `teams`.
    workspaces: HashMap<String, usize>,
    /// By issuer and workspace, positions in the issuer's mappings. Those without a workspace have an empty name.
    mappings: HashMap<String, HashMap<String, Vec<usize>>>,
}

/// An entry of `issuers`, as far as it identifies people.
#[derive(Debug, Clone, Default)]
pub struct IssuerInfo {
    /// Its name in `issuers`, and in the usage of its tokens.
    pub name: String,
    /// The value of `iss`.
    pub issuer: String,
    /// The claim that identifies a person.
    pub subject_claim: String,
    /// People who have no access.
    pub disabled_subjects: Vec<String>,
    /// In their order.
    pub mappings: Vec<MappingInfo>,
}

/// What an issuer gives the people who have some claims.
#[derive(Debug, Clone, Default)]
pub struct MappingInfo {
    /// Identifies it in the records of people.
    pub fingerprint: u64,
    /// Its conditions.
    pub claims: Vec<(String, String)>,
    /// Where their tokens work.
    pub workspace: Option<String>,
    /// Each person has the whole amounts.
    pub budgets: Budgets,
    /// The webhooks that get their alerts.
    pub alerts: Vec<String>,
}

/// The spend limits of a team, a key or a mapping.
#[derive(Debug, Clone, Default)]
pub struct Budgets {
    pub(crate) limits: Vec<Arc<Limit>>,
    /// Whether limits per user count the end users that a key names.
    pub(crate) trust_user: Option<bool>,
}

impl Budgets {
    /// Leaves out the limits of anything but spend.
    pub fn of(limits: &[Limit], rules: &Rules) -> Self {
        let limits = limits.iter().filter(|limit| limit.dimension.is_spend()).cloned().map(Arc::new).collect();
        Self { limits, trust_user: rules.trust_user }
    }
}

/// The guardrails, classes and alerts of the mesh.
#[derive(Debug, Clone, Default)]
pub struct Policies {
    /// The name of each guardrail, and what it does.
    pub guardrails: Vec<(String, String)>,
    /// The name of each class, and its models.
    pub classes: Vec<(String, Vec<String>)>,
    /// The webhooks that get the alerts of all teams.
    pub alerts: Vec<String>,
    /// `defaults.rules.trust_user`.
    pub trust_user: Option<bool>,
    /// Whether any experiment is configured.
    pub has_experiments: bool,
    /// Whether any pool is.
    pub has_pools: bool,
    /// Of all months.
    pub exchange_rates: Vec<tidegate_spec::resource::ExchangeRate>,
    /// `defaults.time_zone`.
    pub time_zone: Option<tidegate_quota::TimeZone>,
    /// `defaults.max_key_lifetime`.
    pub max_key_lifetime: Option<std::time::Duration>,
}

/// What routing does not know of a model.
#[derive(Debug, Clone, Default)]
pub struct ModelInfo {
    /// `author/name`.
    pub slug: String,
    /// The display name.
    pub name: String,
    /// The names that an operator has given it.
    pub names: Vec<String>,
    /// May be empty.
    pub description: String,
    /// The time of its release in Unix seconds; 0 if unknown.
    pub created: u64,
    /// What it is for.
    pub market: Market,
    /// The country of its author's headquarters.
    pub country: Option<String>,
    /// Its `output_modalities`.
    pub outputs: Vec<String>,
    /// For an unlisted model, the lowest price of each unit other than tokens.
    pub unit_prices: BTreeMap<String, Rate>,
}

/// An organisation, or a workspace in it.
#[derive(Debug, Clone, Serialize)]
pub struct Team {
    /// The organisation.
    pub organisation: String,
    /// Absent for the organisation itself.
    pub workspace: Option<String>,
    /// Its own limits, as the list of a configuration file. Prepaid credits are a `spend_total`.
    pub limits: Vec<Value>,
    /// Those of them that count money.
    #[serde(skip)]
    pub budgets: Budgets,
    /// The webhooks that get its alerts, and those of its workspaces and keys.
    #[serde(skip)]
    pub alerts: Vec<String>,
    /// What an organization pays on top of the prices, in parts per million. 0 for a workspace.
    #[serde(skip)]
    pub markup_ppm: u32,
}

impl Catalog {
    /// `prices` has one entry for each endpoint of the snapshot, in its order.
    pub fn new(snapshot: Snapshot, models: Vec<ModelInfo>, prices: Vec<Prices>, mut teams: Vec<Team>) -> Self {
        let by_name = snapshot.endpoints().iter().zip(0..).map(|(one, index)| (Arc::clone(&one.name), EndpointIndex::new(index))).collect();
        teams.sort_by(|a, b| (&a.organisation, &a.workspace).cmp(&(&b.organisation, &b.workspace)));
        let workspaces = teams.iter().enumerate().filter_map(|(position, team)| Some((team.workspace.clone()?, position))).collect();
        Self {
            workspaces,
            mappings: HashMap::default(),
            snapshot: Arc::new(snapshot),
            hidden: BTreeSet::new(),
            models: models.into_iter().map(|model| (model.slug.clone(), model)).collect(),
            teams,
            issuers: Vec::new(),
            role_bindings: Vec::new(),
            policies: Policies::default(),
            prices,
            by_name,
        }
    }

    /// With the entries of `issuers`, in their order.
    #[must_use]
    pub fn with_issuers(self, issuers: Vec<IssuerInfo>) -> Self {
        let mut mappings = HashMap::<String, HashMap<String, Vec<usize>>>::default();
        for issuer in &issuers {
            let by_workspace = mappings.entry(issuer.name.clone()).or_default();
            for (position, mapping) in issuer.mappings.iter().enumerate() {
                by_workspace.entry(mapping.workspace.clone().unwrap_or_default()).or_default().push(position);
            }
        }
        Self { issuers, mappings, ..self }
    }

    /// With the entries of `role_bindings`.
    #[must_use]
    pub fn with_role_bindings(self, role_bindings: Vec<Binding>) -> Self {
        Self { role_bindings, ..self }
    }

    /// With what applies to requests.
    #[must_use]
    pub fn with_policies(self, policies: Policies) -> Self {
        Self { policies, ..self }
    }

    /// Without the providers that belong to another organization, and the models that only they serve.
    pub(crate) fn seen_by(self: Arc<Self>, organisation: Option<&str>) -> Arc<Self> {
        let is_foreign = |offer: &Offer<'_>| offer.endpoint.organisation.as_deref().is_some_and(|owner| Some(owner) != organisation);
        let hidden: BTreeSet<String> = self.offers().filter(is_foreign).map(|offer| offer.provider.to_owned()).collect();
        if hidden.is_empty() {
            return self;
        }
        let mut models = self.models.clone();
        models.retain(|slug, _| self.offers_of(slug).next().is_none() || !self.offers_of(slug).all(|offer| is_foreign(&offer)));
        Arc::new(Self { hidden, models, ..Self::clone(&self) })
    }

    pub(crate) fn shows(&self, provider: &str) -> bool {
        !self.hidden.contains(provider)
    }

    /// The slug and the display name of each.
    pub(crate) fn providers(&self) -> impl Iterator<Item = (&str, &str)> {
        self.snapshot.providers().iter().map(|provider| (provider.slug(), provider.name())).filter(|(slug, _)| self.shows(slug))
    }

    /// Whether the model stands for an MCP server.
    pub(crate) fn is_tool_server(&self, model: &str) -> bool {
        self.models.get(model).is_some_and(|model| model.outputs.iter().any(|output| output == "tools"))
    }

    /// The ids under which usage and requests have the tokens of a person.
    pub(crate) fn token_ids(&self, person: &PersonId) -> impl Iterator<Item = String> {
        self.issuers.iter().filter(|issuer| person.is_at(&issuer.issuer)).map(|issuer| person.usage_key(&issuer.name))
    }

    /// The person whose tokens usage has under this id.
    pub(crate) fn holder_of(&self, usage_id: &str) -> Option<PersonId> {
        let (name, subject) = PersonId::split_usage_key(usage_id)?;
        Some(PersonId::new(&self.issuers.iter().find(|issuer| issuer.name == name)?.issuer, subject))
    }

    /// `None` for a key.
    pub(crate) fn mapping_of(&self, consumer: &Consumer) -> Option<&MappingInfo> {
        self.issuer_of(&consumer.key)?.mappings.get(consumer.mapping?)
    }

    /// The entry of `issuers` whose tokens usage has under this id.
    pub(crate) fn issuer_of(&self, usage_id: &str) -> Option<&IssuerInfo> {
        let (name, _) = PersonId::split_usage_key(usage_id)?;
        self.issuers.iter().find(|issuer| issuer.name == name)
    }

    /// The positions of an issuer's mappings to a workspace, or with an empty name to none.
    pub(crate) fn mappings_to(&self, issuer: &IssuerInfo, workspace: &str) -> &[usize] {
        self.mappings.get(&issuer.name).and_then(|by_workspace| by_workspace.get(workspace)).map_or(&[], Vec::as_slice)
    }

    /// Where the tokens of a mapping work.
    pub(crate) fn scope_of(&self, mapping: &MappingInfo) -> Scope {
        let workspace = mapping.workspace.as_deref();
        Scope::of(workspace.and_then(|name| self.organisation_of(name)), workspace)
    }

    pub(crate) fn offer(&self, endpoint: &str) -> Option<Offer<'_>> {
        self.offer_at(*self.by_name.get(endpoint)?)
    }

    pub(crate) fn offers(&self) -> impl Iterator<Item = Offer<'_>> {
        (0..).take(self.prices.len()).filter_map(|index| self.offer_at(EndpointIndex::new(index)))
    }

    pub(crate) fn offers_of(&self, model: &str) -> impl Iterator<Item = Offer<'_>> + Clone + use<'_> {
        let indices = self.snapshot.model(model).map_or(&[][..], |model| self.snapshot.endpoints_of(model));
        indices.iter().filter_map(|index| self.offer_at(*index))
    }

    fn offer_at(&self, index: EndpointIndex) -> Option<Offer<'_>> {
        let endpoint = self.snapshot.endpoint(index);
        let provider = self.snapshot.provider(endpoint.provider());
        let prices = self.prices.get(index.get()).copied().unwrap_or_default();
        self.shows(provider.slug()).then(|| Offer { endpoint, provider: provider.slug(), provider_name: provider.name(), prices })
    }

    /// The display name of a provider, or its slug if it is no longer configured.
    pub(crate) fn provider_name<'a>(&'a self, slug: &'a str) -> &'a str {
        self.snapshot.providers().iter().find(|provider| provider.slug() == slug).map_or(slug, |provider| provider.name())
    }

    pub(crate) fn organisation_of(&self, workspace: &str) -> Option<&str> {
        self.workspaces.get(workspace).map(|position| self.teams[*position].organisation.as_str())
    }

    /// An organization and one of its workspaces, as far as they are named and exist.
    pub(crate) fn teams_of(&self, organisation: Option<&str>, workspace: Option<&str>) -> impl Iterator<Item = &Team> {
        let find = |name| self.teams.binary_search_by(|team| (&*team.organisation, team.workspace.as_deref()).cmp(&(name, None))).ok();
        let positions = [organisation.and_then(find), workspace.and_then(|name| self.workspaces.get(name).copied())];
        positions.into_iter().flatten().map(|position| &self.teams[position])
    }
}

/// An endpoint with its provider and prices.
#[derive(Clone, Copy)]
pub(crate) struct Offer<'a> {
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) provider: &'a str,
    pub(crate) provider_name: &'a str,
    pub(crate) prices: Prices,
}

/// The base rates of an endpoint after its discount, without conditional overrides.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Prices {
    pub(crate) prompt: Rate,
    pub(crate) completion: Rate,
    pub(crate) cache_read: Rate,
    pub(crate) cache_write: Rate,
}

impl Prices {
    /// The base rates of a price table.
    pub fn of(table: &PriceTable) -> Self {
        let paid = |rate: Rate| rate.times_ppm(WHOLE_PPM.saturating_sub(table.discount_ppm));
        let or_prompt = |rate: Option<Rate>| paid(rate.unwrap_or(table.prompt));
        Self {
            prompt: paid(table.prompt),
            completion: paid(table.completion),
            cache_read: or_prompt(table.cache_read),
            cache_write: or_prompt(table.cache_write),
        }
    }

    /// The same from the JSON of an endpoint's `prices`. `None` if it has none, as when the endpoint was removed.
    pub fn parse(json: &[u8]) -> Option<Self> {
        let prices: Value = serde_json::from_slice(json).ok()?;
        let text = |name: &str| prices.get(name).map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned));
        let rate = |name: &str| Rate::per_million_usd(&text(name)?).ok();
        let discount = text("discount").and_then(|text| text.parse::<f64>().ok()).unwrap_or_default();
        Some(Self::of(&PriceTable {
            prompt: rate("prompt")?,
            completion: rate("completion")?,
            cache_read: rate("cache_read"),
            cache_write: rate("cache_write"),
            discount_ppm: (discount * f64::from(WHOLE_PPM)).round() as u32,
            ..PriceTable::default()
        }))
    }

    /// The price on the shelf: US dollars per million tokens, of which three quarters are prompt.
    pub(crate) fn blended(&self) -> f64 {
        (3.0 * self.prompt.picodollars() as f64 + self.completion.picodollars() as f64) / 4e6
    }

    /// What these tokens cost at these rates.
    pub(crate) fn cost(&self, used: &UsageTotals) -> Money {
        let plain = used.prompt_tokens.saturating_sub(used.cached_tokens).saturating_sub(used.cache_write_tokens);
        self.prompt.times(plain)
            + self.cache_read.times(used.cached_tokens)
            + self.cache_write.times(used.cache_write_tokens)
            + self.completion.times(used.completion_tokens)
    }

    pub(crate) fn times_ppm(self, ppm: u32) -> Self {
        let [prompt, completion, cache_read, cache_write] =
            [self.prompt, self.completion, self.cache_read, self.cache_write].map(|rate| rate.times_ppm(ppm));
        Self { prompt, completion, cache_read, cache_write }
    }
}

/// The prices of each endpoint over time.
#[derive(Debug, Default)]
pub struct PriceHistory(HashMap<String, Vec<(u64, Option<Prices>)>>);

impl PriceHistory {
    /// Adds the next change of an endpoint, at a time in Unix milliseconds. `None` removes the endpoint.
    pub fn push(&mut self, endpoint: &str, time_ms: u64, prices: Option<Prices>) {
        self.0.entry(endpoint.to_owned()).or_default().push((time_ms, prices));
    }

    /// Oldest first.
    pub(crate) fn of(&self, endpoint: &str) -> &[(u64, Option<Prices>)] {
        self.0.get(endpoint).map_or(&[], Vec::as_slice)
    }

    /// The prices that were in force just before a time.
    pub(crate) fn before(&self, endpoint: &str, time_ms: u64) -> Option<Prices> {
        let changes = self.of(endpoint);
        changes[..changes.partition_point(|(at, _)| *at < time_ms)].last()?.1
    }
}

const WHOLE_PPM: u32 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_prices_get_their_discount_and_the_prompt_rate_for_the_cache() {
        let prices = Prices::parse(br#"{"prompt": 2, "completion": "8", "cache_read": 0.2, "discount": "0.25"}"#).unwrap();
        let rates = [prices.prompt, prices.completion, prices.cache_read, prices.cache_write].map(Rate::usd_per_million);
        assert_eq!(rates, ["1.5", "6", "0.15", "1.5"]);
        assert_eq!(prices.blended(), 2.625);
        assert_eq!(Prices::parse(b""), None);
    }
}

//! Connects the console to the process that serves it: a control node or a standalone edge.

mod control_source;
mod edge_source;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use anyhow::Context;
use base64::Engine;
use serde_json::{Value, json};
use tidegate_admin::{AdminError, Token};
use tidegate_console::market::{Market, author_of};
use tidegate_console::{
    Budgets, Catalog, Console, ConsoleConfig, IssuerInfo, KeyAccess, KeyInfo, MappingInfo, ModelInfo, Policies, Prices, Source, Team, demo,
};
use tidegate_edge::auth::{KeyAdmission, OwnerPolicy, Restrictions};
use tidegate_edge::config::{ClaimMapping, IssuerConfig, MeshConfig};
use tidegate_ledger::{Money, Rate};
use tidegate_quota::{Dimension, Limit, TokenKind, Window};
use tidegate_routing::Snapshot;
use tidegate_runtime::client_address::ClientAddress;

pub(crate) use control_source::ControlSource;
pub(crate) use edge_source::StandaloneSource;

/// Starts the console, and logs where it is.
pub(crate) fn start(config: ConsoleConfig, tokens: Vec<Token>, source: Arc<dyn Source>) -> anyhow::Result<Console> {
    let console = Console::start(config, tokens, source).context("start the console")?;
    tracing::info!(address = %console.address(), url = %console.url(), "console");
    Ok(console)
}

pub(crate) fn new_session_key() -> anyhow::Result<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).context("get randomness from the system")?;
    Ok(base64::engine::general_purpose::STANDARD.encode(bytes))
}

/// The countries of authors that are not in the catalog.
fn author_countries(config: &ConsoleConfig) -> BTreeMap<String, String> {
    let fictional = demo::AUTHORS.iter().filter(|_| config.demo).map(|(author, country)| ((*author).to_owned(), (*country).to_owned()));
    fictional.chain(config.author_countries.clone()).collect()
}

fn catalog_of(mesh: &MeshConfig, countries: &BTreeMap<String, String>) -> Result<Catalog, AdminError> {
    let snapshot = tidegate_edge::routing_snapshot(mesh).ok_or_else(invalid_configuration)?;
    let country = |author| countries.get(author).map(String::as_str).or_else(|| tidegate_catalog::country_of(author)).map(str::to_owned);
    let models = mesh.models.iter().map(|model| ModelInfo {
        outputs: model.output_modalities.clone(),
        unit_prices: if Market::of(&model.output_modalities) == Market::Unlisted {
            unit_prices(mesh, &snapshot, &model.slug)
        } else {
            BTreeMap::new()
        },
        slug: model.slug.clone(),
        name: model.name.clone(),
        names: model.given_names().cloned().collect(),
        description: model.description.clone(),
        created: model.created,
        market: Market::of(&model.output_modalities),
        country: country(author_of(&model.slug)),
    });
    let organisations = mesh.organisations.iter().map(|one| Team {
        organisation: one.name.clone(),
        workspace: None,
        limits: limits_json(&one.limits),
        budgets: Budgets::of(&one.limits, &one.rules),
        alerts: one.rules.alerts.clone(),
        markup_ppm: one.fee.markup_ppm,
    });
    let workspaces = mesh.workspaces.iter().map(|one| Team {
        organisation: one.organisation.clone(),
        workspace: Some(one.name.clone()),
        limits: limits_json(&one.limits),
        budgets: Budgets::of(&one.limits, &one.rules),
        alerts: one.rules.alerts.clone(),
        markup_ppm: 0,
    });
    let prices = mesh.endpoints.iter().map(|endpoint| Prices::of(&endpoint.prices)).collect();
    let mapping_info = |mapping: &ClaimMapping| MappingInfo {
        fingerprint: mapping.fingerprint(),
        claims: mapping.claims.clone(),
        workspace: mapping.workspace.clone(),
        budgets: Budgets::of(&mapping.policy.limits, &mapping.policy.rules),
        alerts: mapping.policy.rules.alerts.clone(),
    };
    let issuers = mesh.issuers.iter().map(|one| IssuerInfo {
        name: one.name.clone(),
        issuer: one.issuer.clone(),
        subject_claim: one.subject_claim.clone(),
        disabled_subjects: one.disabled_subjects.clone(),
        mappings: one.mappings.iter().map(mapping_info).collect(),
    });
    let models = models.collect();
    let catalog = Catalog::new(snapshot, models, prices, organisations.chain(workspaces).collect());
    let policies = Policies {
        guardrails: mesh.policies.guardrails.iter().map(|one| (one.name.to_string(), one.action.as_str().to_owned())).collect(),
        classes: mesh.policies.classes.clone(),
        alerts: mesh.defaults.rules.alerts.clone(),
        trust_user: mesh.defaults.rules.trust_user,
        has_experiments: !mesh.policies.experiments.is_empty(),
        exchange_rates: mesh.policies.exchange_rates.clone(),
        time_zone: mesh.defaults.time_zone,
        max_key_lifetime: mesh.defaults.max_key_lifetime,
        has_pools: !mesh.policies.pools.is_empty(),
    };
    Ok(catalog.with_issuers(issuers.collect()).with_role_bindings(mesh.role_bindings.clone()).with_policies(policies))
}

/// The lowest price of each unit among the endpoints of a model that belong to no single organization, after their discounts.
fn unit_prices(mesh: &MeshConfig, snapshot: &Snapshot, model: &str) -> BTreeMap<String, Rate> {
    let mut lowest = BTreeMap::<String, Rate>::new();
    let shared = mesh.endpoints.iter().zip(snapshot.endpoints()).filter(|(_, routed)| routed.organisation.is_none());
    for prices in shared.filter(|(endpoint, _)| endpoint.model == model).map(|(endpoint, _)| &endpoint.prices) {
        let units = prices.units.iter().map(|(unit, rate)| (&**unit, *rate)).chain([("request", prices.request)]);
        for (unit, rate) in units.filter(|(_, rate)| rate.picodollars() > 0) {
            let paid = rate.times_ppm(1_000_000_u32.saturating_sub(prices.discount_ppm));
            lowest.entry(unit.to_owned()).and_modify(|known| *known = paid.min(*known)).or_insert(paid);
        }
    }
    lowest
}

/// The levels of policy above keys.
#[derive(Default)]
struct Owners {
    defaults: Arc<Restrictions>,
    organisations: HashMap<String, OwnerPolicy>,
    workspaces: HashMap<String, OwnerPolicy>,
    issuers: Vec<IssuerConfig>,
    /// For the checks that an edge makes.
    admission: KeyAdmission,
}

impl Owners {
    fn of(mesh: &MeshConfig) -> Self {
        Self {
            defaults: Restrictions::of_defaults(mesh),
            issuers: mesh.issuers.clone(),
            admission: KeyAdmission::of(mesh),
            organisations: mesh.organisations.iter().map(|one| (one.name.clone(), one.into())).collect(),
            workspaces: mesh.workspaces.iter().map(|one| (one.name.clone(), one.into())).collect(),
        }
    }

    /// `own` has the levels below the workspace.
    fn access(&self, key: &KeyInfo, own: &[OwnerPolicy]) -> KeyAccess {
        self.access_in(key.organisation.as_deref(), key.workspace.as_deref(), own)
    }

    /// See [`Source::person_access`].
    fn person_access(&self, organisation: Option<&str>, workspace: Option<&str>, mapping: Option<(&str, usize)>) -> KeyAccess {
        let policy = mapping.and_then(|(issuer, position)| self.mapping(issuer, position)).map(|mapping| &mapping.policy);
        let own =
            policy.map(|policy| OwnerPolicy { allowed_models: policy.allowed_models.clone(), preferences: policy.preferences.clone() });
        self.access_in(organisation, workspace, own.as_slice())
    }

    fn mapping_admits(&self, issuer: &str, position: usize, client: ClientAddress) -> bool {
        self.mapping(issuer, position).is_some_and(|mapping| self.admission.admits_token(mapping, client))
    }

    fn mapping(&self, issuer: &str, position: usize) -> Option<&ClaimMapping> {
        self.issuers.iter().find(|known| known.name == issuer)?.mappings.get(position)
    }

    fn access_in(&self, organisation: Option<&str>, workspace: Option<&str>, own: &[OwnerPolicy]) -> KeyAccess {
        let organisation = organisation.and_then(|name| self.organisations.get(name));
        let levels = organisation.into_iter().chain(workspace.and_then(|name| self.workspaces.get(name))).chain(own);
        let all = levels.fold(Arc::clone(&self.defaults), |above, level| above.with_owner(level));
        KeyAccess {
            preferences: Arc::clone(&all.preferences),
            name_for: Box::new(move |snapshot, model| all.usable_names(snapshot, model).first().map(|name| (*name).to_owned())),
        }
    }
}

fn invalid_configuration() -> AdminError {
    AdminError::unavailable("invalid_configuration", "this node cannot read the configuration; is an upgrade in progress?")
}

/// The amounts of limits and what they count, in the words of a configuration file.
fn limits_json(limits: &[Limit]) -> Vec<Value> {
    let one = |limit: &Limit| {
        let name = match limit.dimension {
            Dimension::RequestsPerMinute => "requests_per_minute",
            Dimension::TokensPerMinute(TokenKind::Both) => "tokens_per_minute",
            Dimension::TokensPerMinute(TokenKind::Input) => "input_tokens_per_minute",
            Dimension::TokensPerMinute(TokenKind::Output) => "output_tokens_per_minute",
            Dimension::Concurrent => "concurrent_requests",
            Dimension::Spend(Window::Day) => "spend_per_day",
            Dimension::Spend(Window::Week) => "spend_per_week",
            Dimension::Spend(Window::Month) => "spend_per_month",
            Dimension::Spend(Window::Total) => "spend_total",
            Dimension::FreeRequestsPerDay => "free_requests_per_day",
        };
        let dollars = |micro: u64| json!(Money::from_picodollars(i128::from(micro) * 1_000_000).to_string());
        let amount = if limit.dimension.is_spend() { dollars(limit.amount) } else { json!(limit.amount) };
        let fields = [
            (name, amount),
            ("model", json!(limit.model.as_deref())),
            ("provider", json!(limit.provider.as_deref())),
            ("per_user", json!(limit.per_user)),
            ("max_grant", json!(limit.max_grant.map(dollars))),
            ("shadow", json!(limit.shadow)),
            ("global", json!(limit.global)),
            ("warn_at", if limit.warn_again_at.is_some() { limit.thresholds().collect() } else { json!(limit.warn_at) }),
        ];
        fields.into_iter().filter(|(_, value)| !value.is_null() && *value != false).collect::<Value>()
    };
    limits.iter().map(one).collect()
}

//! Organizations and workspaces, which own API keys and pay for them.

use schemars::JsonSchema;
use serde::Deserialize;
use tidegate_ledger::{Fee, Money};
use tidegate_quota::{Dimension, Limit, Scope, Window};
use tidegate_routing::Preferences;

use super::limit::{Dollars, WrittenLimits};
use super::preferences::WrittenPreferences;
use super::rules::Rules;
use crate::document::{Place, suggest};
use crate::validator::{Names, Validator, validate_body};
use crate::value::{As, Convert, Decimal, Named};

/// An organization, which owns and pays for keys.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Organisation")]
pub struct OrganisationConfig {
    /// Fee added to the cost of responses. Default: none.
    #[serde(with = "As::<WrittenFee>")]
    pub fee: Fee,
    /// Prepaid credits in US dollars, counted since the organization began. Top-ups from `tidegate credits add` come on top. Without either, the
    /// organization is not prepaid.
    #[serde(with = "As::<Option<Dollars>>")]
    pub credits: Option<u64>,
    /// Models that its keys and people may use: slugs, or patterns with `*`. Workspaces and keys can only narrow the list. Default: all.
    pub allowed_models: Vec<String>,
    /// Provider preferences of all its requests, such as `data_region` and `zdr`. Lower levels can only tighten them.
    #[serde(with = "As::<WrittenPreferences>")]
    pub preferences: Preferences,
    /// Limits shared by all keys of the organization.
    #[serde(with = "As::<WrittenLimits>")]
    pub limits: Vec<Limit>,
    /// Guardrails, alerts and other features for all keys of the organization.
    pub rules: Rules,

    /// Name in records and limits.
    #[serde(skip)]
    pub name: String,
}

impl OrganisationConfig {
    /// An organization without limits and fees.
    #[must_use]
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }
}

/// A workspace of an organization.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Workspace")]
pub struct WorkspaceConfig {
    /// Name of the workspace's organization.
    pub organisation: String,
    /// Models that its keys and people may use, within those of the organization: slugs, or patterns with `*`. Default: all.
    #[serde(default)]
    pub allowed_models: Vec<String>,
    /// Provider preferences of all its requests, such as `data_region` and `zdr`. Lower levels can only tighten them.
    #[serde(default, with = "As::<WrittenPreferences>")]
    pub preferences: Preferences,
    /// Limits shared by all keys of the workspace.
    #[serde(default, with = "As::<WrittenLimits>")]
    pub limits: Vec<Limit>,
    /// Guardrails, alerts and other features for all keys of the workspace.
    #[serde(default)]
    pub rules: Rules,

    /// Name in records and limits, unique over all organizations.
    #[serde(skip)]
    pub name: String,
}

impl WorkspaceConfig {
    /// A workspace without limits.
    #[must_use]
    pub fn new(name: impl Into<String>, organisation: impl Into<String>) -> Self {
        Self { name: name.into(), organisation: organisation.into(), ..Self::default() }
    }

    /// The limits of a stored workspace, as they are written.
    pub fn limits_in(body: &[u8]) -> Vec<Limit> {
        validate_body(body, |_, workspace: &Self, _| workspace.limits.clone()).unwrap_or_default()
    }
}

impl Validator<'_> {
    pub(crate) fn organisations(&mut self, raw: &Named<OrganisationConfig>, names: &Names, place: Place<'_>) -> Vec<OrganisationConfig> {
        let mut configs = Vec::with_capacity(raw.0.len());
        for (name, organisation) in &raw.0 {
            self.record_name(name, "an organisation", place);
            let place = place.get(name);
            self.allowed_models(&organisation.allowed_models, names, place.get("allowed_models"));
            self.preferences(place);
            self.rules(&organisation.rules, Some(names), place.get("rules"));
            let limits = self.organisation_limits(organisation, Some(names), place);
            configs.push(OrganisationConfig { name: name.clone(), limits, ..organisation.clone() });
        }
        configs
    }

    /// The limits of an organization. Its credits are among them, as a prepaid total.
    pub(crate) fn organisation_limits(&mut self, organisation: &OrganisationConfig, names: Option<&Names>, place: Place<'_>) -> Vec<Limit> {
        let mut limits = self.limits(&organisation.limits, Scope::Organisation, names, place);
        if let Some(credits) = organisation.credits {
            if limits.iter().any(is_whole_total) {
                self.error(
                    place.get("credits"),
                    "credits beside a `spend_total` limit count the same",
                    "keep one of them; top-ups are credits too",
                );
            }
            limits.push(Limit::credits(credits));
        }
        limits
    }

    pub(crate) fn workspaces(
        &mut self,
        raw: &Named<WorkspaceConfig>,
        organisations: &Named<OrganisationConfig>,
        names: &Names,
        place: Place<'_>,
    ) -> Vec<WorkspaceConfig> {
        let mut configs = Vec::with_capacity(raw.0.len());
        for (name, workspace) in &raw.0 {
            self.record_name(name, "a workspace", place);
            let place = place.get(name);
            let known: Vec<&str> = organisations.0.iter().map(|(name, _)| name.as_str()).collect();
            if !known.contains(&workspace.organisation.as_str()) && !self.is_dangling("organisations", &workspace.organisation) {
                let help = match suggest::nearest(&workspace.organisation, known) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => "declare it under `organisations`".to_owned(),
                };
                self.unknown_name(place.get("organisation"), format!("no organisation `{}`", workspace.organisation), help);
            }
            self.allowed_models(&workspace.allowed_models, names, place.get("allowed_models"));
            self.preferences(place);
            self.rules(&workspace.rules, Some(names), place.get("rules"));
            let limits = self.limits(&workspace.limits, Scope::Workspace, Some(names), place);
            configs.push(WorkspaceConfig { name: name.clone(), limits, ..workspace.clone() });
        }
        configs
    }

    pub(super) fn record_name(&mut self, name: &str, what: &str, section: Place<'_>) {
        if name.is_empty() || name.len() > 100 || name.chars().any(char::is_control) {
            let help = "use 1 to 100 printable characters; it appears in logs and records";
            self.error_of_key(section, name, format!("not a name for {what}"), help);
        }
    }
}

/// Whether the limit counts the same spending as credits.
fn is_whole_total(limit: &Limit) -> bool {
    limit.dimension == Dimension::Spend(Window::Total) && limit.model.is_none() && limit.provider.is_none() && !limit.per_user
}

/// Fee added to the cost of responses.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Fee")]
struct WrittenFee {
    /// Percentage of the cost, for responses served with the gateway's own credentials. Default: 0.
    #[serde(with = "As::<Percent>")]
    markup_percent: u32,
    /// Percentage of the cost, for responses served with `own_key` (BYOK) credentials, which the provider bills directly. Default: 0.
    #[serde(with = "As::<Percent>")]
    own_key_percent: u32,
}

impl Convert<Fee> for WrittenFee {
    fn convert(self) -> Result<Fee, String> {
        Ok(Fee { markup_ppm: self.markup_percent, own_key_ppm: self.own_key_percent })
    }
}

/// A percentage, read as parts per million.
#[derive(Deserialize, JsonSchema)]
#[serde(transparent)]
struct Percent(Decimal);

impl Convert<u32> for Percent {
    fn convert(self) -> Result<u32, String> {
        let Self(Decimal(text)) = self;
        let scaled = Money::parse_usd(&text).ok().map(Money::picodollars).filter(|picodollars| picodollars % 100_000_000 == 0);
        let ppm = scaled.and_then(|picodollars| u32::try_from(picodollars / 100_000_000).ok()).filter(|ppm| *ppm <= MOST_PPM);
        ppm.ok_or_else(|| format!("`{text}` is not a percentage\nwrite 0 to 1000 with at most four decimals, such as `5.5`"))
    }
}

/// A fee of ten times the price: more is a misplaced decimal point.
const MOST_PPM: u32 = 10_000_000;

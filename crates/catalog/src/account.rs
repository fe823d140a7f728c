//! The listings that apply to one configured provider. At a cloud, its region or its deployments choose the model id, the price and the residency.

use serde_json::Value;
use tidegate_routing::residency::is_within;
use tidegate_wire_core::ProviderCatalog;

use crate::{Listing, Listings, openrouter_slug, reviewed};

/// A configured provider.
#[derive(Debug, Clone, Default)]
pub struct Account<'a> {
    /// Its slug in the configuration.
    pub slug: &'a str,
    /// The built-in provider that it is or inherits from.
    pub vendor: &'a str,
    /// It is one organization's own account at the vendor.
    pub is_of_customer: bool,
    pub region: Option<&'a str>,
    pub global_profiles: bool,
    pub deployments: Vec<Deployment<'a>>,
}

/// A deployment at Azure.
#[derive(Debug, Clone, Copy)]
pub struct Deployment<'a> {
    pub name: &'a str,
    pub model: &'a str,
    pub data_zone: Option<&'a str>,
    pub provisioned: bool,
}

/// Bedrock's geographic inference profiles, each with the beginnings of its source regions. The first that a model has is used.
pub(crate) const PROFILES: [(&str, &[&str]); 8] = [
    ("us-gov", &["us-gov-"]),
    ("ca", &["ca-"]),
    ("us", &["us-east-", "us-west-"]),
    ("eu", &["eu-"]),
    ("jp", &["ap-northeast-1", "ap-northeast-3"]),
    ("au", &["ap-southeast-2", "ap-southeast-4"]),
    ("in", &["ap-south-"]),
    ("apac", &["ap-"]),
];

/// Where Bedrock's prices without a region hold.
const BASE_REGIONS: [&str; 3] = ["us-east-1", "us-east-2", "us-west-2"];

impl Account<'_> {
    /// Its entries of `endpoints`, each with its listing. A deployment that has no listing is left out.
    pub fn endpoints<'l>(&self, listings: &'l Listings) -> Vec<(&'l Listing, Value)> {
        let lines: Vec<&Listing> = listings.lines.iter().filter(|line| line.provider == self.vendor).collect();
        let models = lines.chunk_by(|a, b| a.model == b.model);
        match (self.vendor, self.region) {
            ("azure" | "azure-foundry", _) => self.deployments.iter().filter_map(|one| self.of_deployment(one, listings)).collect(),
            ("amazon-bedrock" | "amazon-bedrock-mantle", Some(region)) => models.flat_map(|lines| self.at_bedrock(lines, region)).collect(),
            ("google-vertex", Some(region)) => models.filter_map(|lines| self.at_vertex(lines, region)).collect(),
            ("amazon-bedrock" | "amazon-bedrock-mantle" | "google-vertex", None) => Vec::new(),
            // A second provider that inherits from a vendor usually has another address, and other models.
            _ if self.slug != self.vendor && !self.is_of_customer => Vec::new(),
            ("openrouter", _) => self.at_openrouter(listings),
            _ => lines.iter().map(|line| self.entry(line, None, None)).collect(),
        }
    }

    fn entry<'l>(&self, listing: &'l Listing, variant: Option<&str>, region: Option<&str>) -> (&'l Listing, Value) {
        let mut endpoint = listing.endpoint(self.slug);
        if ProviderCatalog::shipped().get(self.vendor).is_some_and(|vendor| vendor.quirks.authoritative_cost) {
            endpoint["prices"]["list_price"] = true.into();
        }
        if let Some(variant) = variant {
            endpoint["tag"] = format!("{}/{variant}", self.slug).into();
        }
        if let Some(region) = region {
            endpoint["region"] = region.into();
        }
        (listing, endpoint)
    }

    fn of_deployment<'l>(&self, deployment: &Deployment<'_>, listings: &'l Listings) -> Option<(&'l Listing, Value)> {
        let listing = listings.find((self.vendor, deployment.model, deployment.data_zone.unwrap_or_default()))?;
        let (listing, mut endpoint) = self.entry(listing, Some(deployment.name), deployment.data_zone);
        endpoint["upstream_model"] = deployment.name.into();
        if deployment.provisioned {
            endpoint["provisioned"] = true.into();
        }
        Some((listing, endpoint))
    }

    fn at_bedrock<'l>(&self, lines: &[&'l Listing], region: &str) -> Vec<(&'l Listing, Value)> {
        let of = |scope: &str| lines.iter().copied().find(|line| line.scope == scope);
        let mut profiles = PROFILES.iter().filter(|(_, sources)| sources.iter().any(|source| region.starts_with(source)));
        // From London or Zurich, `eu.` also serves in the source region, so no jurisdiction is promised.
        let by_profile = profiles.find_map(|(name, _)| Some(self.entry(of(name)?, None, is_within(region, name).then_some(name))));
        // A model that has profiles cannot be called on demand by its plain id.
        let plain = || of("").filter(|_| BASE_REGIONS.contains(&region) && of("global").is_none());
        let local = by_profile.or_else(|| Some(self.entry(of(region).or_else(plain)?, None, Some(region))));
        let global = of("global").filter(|_| self.global_profiles).map(|line| self.entry(line, Some("global"), None));
        local.into_iter().chain(global).collect()
    }

    /// OpenRouter passes list prices on, so the model's lowest price holds. A request is charged the cost that it reports.
    fn at_openrouter<'l>(&self, listings: &'l Listings) -> Vec<(&'l Listing, Value)> {
        let price = |endpoint: &Value| -> f64 {
            ["prompt", "completion"].iter().filter_map(|name| endpoint["prices"][name].as_str()?.parse::<f64>().ok()).sum()
        };
        let of_text = reviewed().filter_map(|(provider, model)| listings.find((provider, model, ""))).filter(|line| line.output.is_none());
        let mut all: Vec<_> = of_text.map(|line| self.entry(line, None, None)).collect();
        all.sort_by(|a, b| a.0.model.cmp(&b.0.model).then(price(&a.1).total_cmp(&price(&b.1))));
        all.dedup_by(|later, first| later.0.model == first.0.model);
        all.retain_mut(|(line, endpoint)| {
            // OpenRouter may choose any host, so the terms of the cheapest do not hold.
            if let Some(settings) = endpoint.as_object_mut() {
                settings.remove("data_policy");
            }
            openrouter_slug(&line.model).inspect(|slug| endpoint["upstream_model"] = (*slug).into()).is_some()
        });
        all
    }

    fn at_vertex<'l>(&self, lines: &[&'l Listing], region: &str) -> Option<(&'l Listing, Value)> {
        let scopes: &[&str] = if region == "global" { &["global", ""] } else { &[region, "regional", ""] };
        let listing = scopes.iter().find_map(|scope| lines.iter().copied().find(|line| line.scope == *scope))?;
        Some(self.entry(listing, None, Some(region).filter(|region| *region != "global")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Upstream model, region and prompt price of each endpoint of the model.
    fn offered(account: &Account<'_>, model: &str) -> Vec<String> {
        let endpoints = account.endpoints(Listings::shipped()).into_iter().filter(|(listing, _)| listing.model == model);
        let text = |value: &Value| value.as_str().unwrap_or("-").to_owned();
        endpoints.map(|(_, one)| [&one["upstream_model"], &one["region"], &one["prices"]["prompt"]].map(text).join(" ")).collect()
    }

    #[test]
    fn the_region_chooses_model_id_residency_and_price() {
        let claude = "anthropic/claude-sonnet-5.5";
        let small = "mistralai/ministral-8b-2512";
        for (vendor, region, model, expected) in [
            ("amazon-bedrock", "eu-north-1", claude, "eu.anthropic.claude-sonnet-5-5 eu 2.2"),
            ("amazon-bedrock", "eu-west-2", claude, "eu.anthropic.claude-sonnet-5-5 - 2.2"),
            ("amazon-bedrock", "ap-northeast-1", claude, "jp.anthropic.claude-sonnet-5-5 jp 2.2"),
            ("amazon-bedrock", "sa-east-1", claude, ""),
            ("amazon-bedrock", "us-east-1", small, "mistral.ministral-3-8b-instruct us-east-1 0.15"),
            ("amazon-bedrock", "eu-west-1", small, "mistral.ministral-3-8b-instruct eu-west-1 0.18"),
            ("amazon-bedrock", "eu-south-2", small, ""),
            ("google-vertex", "global", claude, "claude-sonnet-5-5 - 2"),
            ("google-vertex", "europe-west4", claude, "claude-sonnet-5-5 europe-west4 2.2"),
            ("google-vertex", "europe-west4", "z-ai/glm-5.2", ""),
        ] {
            let account = Account { slug: "p", vendor, region: Some(region), ..Account::default() };
            assert_eq!(offered(&account, model).concat(), expected, "{vendor} {region}");
        }
    }

    #[test]
    fn global_profiles_and_deployments_are_used_only_when_configured() {
        let bedrock =
            Account { slug: "p", vendor: "amazon-bedrock", region: Some("sa-east-1"), global_profiles: true, ..Account::default() };
        assert_eq!(offered(&bedrock, "anthropic/claude-sonnet-5.5"), ["global.anthropic.claude-sonnet-5-5 - 2"]);

        let mut azure = Account { slug: "azure", vendor: "azure", ..Account::default() };
        assert!(azure.endpoints(Listings::shipped()).is_empty());
        let model = "openai/gpt-6.1-sol";
        azure.deployments =
            [("a", None), ("b", Some("eu"))].map(|(name, data_zone)| Deployment { name, model, data_zone, provisioned: false }).into();
        assert_eq!(offered(&azure, model), ["a - 2", "b eu 2.4"]);
    }
}

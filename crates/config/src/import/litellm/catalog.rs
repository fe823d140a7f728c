//! Finds the shipped catalog's endpoint, with its prices and capabilities, for a model as LiteLLM names it.

use std::collections::HashMap;

use serde_json::Value;
use tidegate_catalog::import::litellm::shipped_model;
use tidegate_catalog::undated;
use tidegate_catalog::{Listing, Listings};

use super::providers::Account;
use tidegate_spec::File;
use tidegate_spec::catalog::{Selection, model_of};
use tidegate_spec::resource::ProviderConfig;
use tidegate_spec::resource::provider::cloud::{AZURE, BEDROCK, FOUNDRY};
use tidegate_spec::value::Named;

/// The endpoints of the vendors and regions that were asked for so far.
#[derive(Default)]
pub(super) struct Catalog(HashMap<(&'static str, Option<String>), Vec<Offer>>);

/// A model at a vendor.
#[derive(Clone)]
pub(super) struct Offer {
    pub(super) endpoint: Value,
    /// Of its model; null for text.
    pub(super) output_modalities: Value,
    /// At Azure, the data zone in which the price holds.
    zone: String,
}

impl Catalog {
    pub(super) fn offers(&mut self, account: &Account) -> &[Offer] {
        self.offers_of(account.vendor, account.region.as_deref())
    }

    fn offers_of(&mut self, vendor: &'static str, region: Option<&str>) -> &[Offer] {
        self.0.entry((vendor, region.map(str::to_owned))).or_insert_with(|| load(vendor, region))
    }

    /// The same model at another vendor: at OpenAI if it serves the model, or else the offer with the median price.
    pub(super) fn elsewhere(&mut self, account: &Account, name: &str) -> Option<Offer> {
        let plain = undated(name.rsplit('/').next().unwrap_or(name));
        if let Some(offer) = self.offers_of("openai", None).iter().find(|offer| undated(offer.upstream()) == plain) {
            return Some(offer.clone());
        }
        let model = shipped_model(account.vendor, name.trim_end_matches("-latest"))?;
        let mut listings: Vec<&Listing> = Listings::shipped().lines.iter().filter(|line| line.model == model).collect();
        listings.dedup_by(|later, first| later.provider == first.provider);
        let price = |line: &Listing| line.prices()["prompt"].as_str().and_then(|price| price.parse::<f64>().ok()).unwrap_or_default();
        listings.sort_by(|a, b| price(a).total_cmp(&price(b)));
        listings.get(listings.len() / 2).map(|line| Offer::of(line))
    }

    /// The token prices of the vendor's median model with this output, for one that nobody lists. Another host may be an own server, which is free.
    pub(super) fn usual_prices(&mut self, account: &Account, output: &Value) -> Option<Value> {
        if account.is_own_server() || account.is_foreign {
            return None;
        }
        let of_kind = self.offers(account).iter().filter(|offer| offer.output_modalities == *output);
        let price = |prices: &Value| prices["prompt"].as_str().and_then(|price| price.parse::<f64>().ok()).unwrap_or_default();
        let mut all: Vec<&Value> = of_kind.map(|offer| &offer.endpoint["prices"]).filter(|prices| price(prices) > 0.0).collect();
        all.sort_by(|a, b| price(a).total_cmp(&price(b)));
        all.get(all.len() / 2).map(|prices| serde_json::json!({ "prompt": prices["prompt"], "completion": prices["completion"] }))
    }

    /// The offer of exactly this model, or else that of another snapshot of it.
    pub(super) fn find(&mut self, account: &Account, name: &str) -> Option<Offer> {
        let is_azure = [AZURE, FOUNDRY].contains(&account.vendor);
        let (zone, name) = name.split_once('/').filter(|_| is_azure).unwrap_or(("", name));
        let zone = if zone.starts_with("global") { "" } else { zone };
        let offers = self.offers(account);
        let named = |spell: fn(&str) -> &str| offers.iter().find(|offer| offer.zone == zone && spell(offer.upstream()) == spell(name));
        named(|name| name).or_else(|| named(undated)).cloned()
    }
}

impl Offer {
    fn of(line: &Listing) -> Offer {
        Offer {
            endpoint: line.endpoint(&line.provider),
            output_modalities: line.model_entry()["output_modalities"].take(),
            zone: line.scope.clone(),
        }
    }

    pub(super) fn upstream(&self) -> &str {
        self.endpoint["upstream_model"].as_str().unwrap_or_default()
    }

    pub(super) fn is_global(&self) -> bool {
        self.zone.is_empty()
    }
}

fn load(vendor: &str, region: Option<&str>) -> Vec<Offer> {
    if [AZURE, FOUNDRY].contains(&vendor) {
        return Listings::shipped().lines.iter().filter(|line| line.provider == vendor).map(Offer::of).collect();
    }
    let provider = ProviderConfig { region: region.map(str::to_owned), global_profiles: vendor == BEDROCK, ..ProviderConfig::default() };
    let file = File { providers: Named(vec![(vendor.to_owned(), provider)]), ..File::default() };
    let Selection { models, endpoints, .. } = Selection::of(&file, &[], &[vendor], None, false);
    let standard = endpoints.into_iter().filter(|endpoint| endpoint["tier"].as_str().is_none_or(|tier| tier == "default"));
    let offers = standard.map(|mut endpoint| {
        let output_modalities = models.get(model_of(&endpoint)).map_or(Value::Null, |model| model["output_modalities"].clone());
        if endpoint["upstream_model"].is_null() {
            endpoint["upstream_model"] = model_of(&endpoint).split_once('/').map(|(_, name)| name).into();
        }
        Offer { endpoint, output_modalities, zone: String::new() }
    });
    offers.collect()
}

//! The part of the shipped catalog that a configuration uses, as entries of `models` and `endpoints`.

mod expand;
mod inherit;
mod patches;
mod supplied;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

pub use expand::{Catalog, parse, validate};
pub(crate) use inherit::inherit_shipped;
use serde_json::{Map, Value, json};
pub use supplied::{Supplied, endpoint_name};
use tidegate_catalog::{Account, Deployment, Listing, Listings, openrouter_slug, redirected, reviewed};
pub use tidegate_catalog::{author_of, is_repriced, moving_name};
use tidegate_runtime::text_file;

use crate::document::Node;
use crate::file::File;

/// The day of the prices in this binary's catalog, such as `2027-01-08`.
pub fn shipped_day() -> &'static str {
    &tidegate_catalog::Listings::shipped().header.updated
}

/// The providers that a key in the environment switches on. An upgrade must not send prompts to a company that nobody chose, so this never grows.
pub fn providers_by_environment() -> impl Iterator<Item = &'static str> {
    let slugs = "openai anthropic google-ai-studio xai mistral deepseek groq cerebras sambanova together fireworks deepinfra nebius moonshot z-ai \
                 minimax cohere perplexity openrouter";
    slugs.split(' ')
}

/// Whether the shipped catalog has a model of this name, at any provider.
pub fn is_listed(model: &str) -> bool {
    Listings::shipped().lines.iter().any(|line| line.model == model)
}

/// The output of a model of the shipped catalog. Empty if that is text, or the model is not listed.
pub fn outputs_of(model: &str) -> Vec<String> {
    Listings::shipped().lines.iter().find(|line| line.model == model).and_then(|line| line.output.clone()).into_iter().collect()
}

/// Reads a file of `tidegate catalog update`. `None` if the shipped listings are newer.
pub fn read_changes(path: &Path) -> Result<Option<Listings>, String> {
    let text = text_file::read(path).map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let changes = Listings::parse(&text).map_err(|problem| format!("{}: {problem}", path.display()))?;
    Ok(Some(changes).filter(|changes| changes.header.updated >= Listings::shipped().header.updated))
}

/// Entries in the configuration's format.
#[derive(Debug, Default)]
pub struct Selection {
    pub models: Map<String, Value>,
    pub endpoints: Vec<Value>,
    /// The day of the prices.
    pub updated: String,
    /// The models whose only endpoint serves another model: the model, the provider, and what it serves.
    pub redirected: Vec<(String, String, &'static str)>,
    /// The patches that cannot be applied.
    problems: Vec<patches::BadPatch>,
}

impl Selection {
    /// The endpoints of the providers with these slugs, and their models. `all_models` adds the models that none of them serves.
    pub fn of(file: &File, own_endpoints: &[Node], providers: &[&str], changes: Option<&Listings>, all_models: bool) -> Selection {
        let changed = changes.map(|changes| Listings::shipped().with(changes));
        let listings = changed.as_ref().unwrap_or(Listings::shipped());
        let reviewed: HashSet<&str> = reviewed().map(|(_, model)| model).collect();
        let own_names = file.models.0.iter().flat_map(|(slug, model)| model.aliases.iter().chain([slug]));
        let servers = file.providers.0.iter().filter_map(|(_, provider)| provider.server.as_ref());
        let discovered = servers.flat_map(|server| &server.models).map(|(_, slug)| slug);
        let served_here: HashSet<&str> = models_of(own_endpoints).chain(discovered.clone().map(String::as_str)).collect();
        let is_amended = |slug: &&str| !served_here.contains(slug) && listings.lines.iter().any(|line| line.model == *slug);
        let amended: HashSet<&str> = file.models.0.iter().map(|(slug, _)| slug.as_str()).filter(is_amended).collect();
        let taken: HashSet<String> =
            own_names.clone().filter(|name| !amended.contains(name.as_str())).map(|name| short_name(name)).collect();
        // Only a reviewed model may join a model that the file serves itself, or make its short name ambiguous.
        let is_free = |model: &str| reviewed.contains(model) || amended.contains(model) || !taken.contains(&short_name(model));

        let mut served: Vec<(Option<&Listing>, Value)> = Vec::new();
        let mut patches = patches::Patches::default();
        for slug in providers {
            let account = account(file, slug);
            let all = account.endpoints(listings).into_iter().filter(|(listing, _)| is_free(&listing.model));
            // An aggregator does not retire a model with the provider whose price it has.
            let mut own = all.map(|(listing, endpoint)| (Some(listing).filter(|one| one.provider == account.vendor), endpoint)).collect();
            patches.apply(file, slug, &mut own);
            served.extend(own);
        }
        let redirected = remove_redirected(&mut served);
        let mut offers: BTreeMap<&str, Vec<Option<&Listing>>> = BTreeMap::new();
        if all_models {
            let generated = listings.lines.iter().map(|line| line.model.as_str()).filter(|model| is_free(model));
            offers.extend(generated.map(|model| (model, Vec::new())));
        }
        for (listing, endpoint) in &served {
            offers.entry(model_of(endpoint)).or_default().push(*listing);
        }
        let names = file.names.0.iter().map(|(name, _)| name);
        let in_file: HashSet<&str> = own_names.chain(discovered).chain(names).map(String::as_str).collect();
        let is_alias = |name: &&str| !in_file.contains(name) && !listings.lines.iter().any(|line| line.model == *name);
        let model = |(slug, offers): (&str, Vec<_>)| {
            let mut entry = model_entry(slug, &offers, listings).or_else(|| patches.models.get(slug).cloned())?;
            if let Some(alias) = openrouter_slug(slug).filter(|theirs| *theirs != slug).filter(is_alias) {
                entry["aliases"] = json!([alias]);
            }
            if let Some((_, provider, served)) = redirected.iter().find(|(model, ..)| model == slug) {
                entry["description"] = format!("Retired at `{provider}`, which serves and bills `{served}` under this name.").into();
            }
            Some((slug.to_owned(), entry))
        };
        let models = offers.into_iter().filter_map(model).collect();
        Selection {
            models,
            endpoints: served.into_iter().map(|(_, endpoint)| endpoint).collect(),
            updated: listings.header.updated.clone(),
            redirected,
            problems: patches.problems,
        }
    }

    pub fn document(self) -> String {
        json!({ "models": Value::Object(self.models), "endpoints": Value::Array(self.endpoints) }).to_string()
    }
}

/// Removes the endpoints that serve another model than their name says, so that a failover never changes the model. One that is its model's
/// last stays, and is returned.
fn remove_redirected(served: &mut Vec<(Option<&Listing>, Value)>) -> Vec<(String, String, &'static str)> {
    let provider = |endpoint: &Value| endpoint["provider"].as_str().unwrap_or_default().to_owned();
    let other_model = |endpoint: &Value| redirected(model_of(endpoint), endpoint["provider"].as_str()?);
    let faithful = served.iter().filter(|(_, endpoint)| other_model(endpoint).is_none());
    let faithful: HashSet<String> = faithful.map(|(_, endpoint)| model_of(endpoint).to_owned()).collect();
    served.retain(|(_, endpoint)| other_model(endpoint).is_none() || !faithful.contains(model_of(endpoint)));
    served.iter().filter_map(|(_, endpoint)| Some((model_of(endpoint).to_owned(), provider(endpoint), other_model(endpoint)?))).collect()
}

fn account<'a>(file: &'a File, slug: &'a str) -> Account<'a> {
    let Some((_, raw)) = file.providers.0.iter().find(|(own, _)| own == slug) else {
        return Account { slug, vendor: slug, ..Account::default() };
    };
    let deployments = raw.deployments.0.iter();
    Account {
        slug,
        vendor: raw.inherits.as_deref().unwrap_or(slug),
        is_of_customer: raw.organisation.is_some(),
        region: raw.region.as_deref(),
        global_profiles: raw.global_profiles,
        deployments: deployments
            .map(|(name, one)| Deployment { name, model: &one.model, data_zone: one.data_zone.as_deref(), provisioned: one.provisioned })
            .collect(),
    }
}

/// The model retires when the last of its `offers` does.
fn model_entry(slug: &str, offers: &[Option<&Listing>], listings: &Listings) -> Option<Value> {
    let all = || listings.lines.iter().filter(|line| line.model == slug);
    let mut entry = all().next()?.model_entry();
    let retires: Option<Vec<&String>> = offers.iter().map(|listing| (*listing)?.retires.as_ref()).collect();
    let dates = [("created", all().filter_map(|line| line.created.as_ref()).min()), ("retires", retires.into_iter().flatten().max())];
    for (key, day) in dates.into_iter().filter_map(|(key, day)| Some((key, day?))) {
        entry[key] = day.as_str().into();
    }
    Some(entry)
}

/// The slugs that the entries of a file's `endpoints` serve.
fn models_of(endpoints: &[Node]) -> impl Iterator<Item = &str> {
    endpoints.iter().filter_map(|endpoint| endpoint.get("model")?.text())
}

pub fn model_of(endpoint: &Value) -> &str {
    endpoint["model"].as_str().unwrap_or_default()
}

/// The name by which a client can ask for a model without its author.
fn short_name(slug: &str) -> String {
    slug.rsplit('/').next().unwrap_or(slug).to_ascii_lowercase().replace('.', "-")
}

//! Everything that the gateway knows of a vendor: one file in `vendors/`, whose README explains the keys.

mod quirk_entry;
mod sourced;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use http::{HeaderName, HeaderValue};
use serde::Deserialize;

use quirk_entry::QuirkEntry;
pub(crate) use quirk_entry::{CUSTOM, entries_for};
pub use sourced::Sourced;

use crate::{failure_kind::FailureKind, provider::ProviderInfo};

/// The slug and the text of each file, sorted by slug.
const FILES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/vendors.rs"));

/// One vendor's file.
#[derive(Debug)]
pub struct Vendor {
    /// Its API, with the quirks that hold for all its models.
    pub info: ProviderInfo,
    /// Its names in price lists and in LiteLLM's configurations.
    pub other_names: Vec<String>,
    /// The best evidence for the file.
    pub checked: Evidence,
    /// The topics for which no source was found.
    pub unknown: Vec<Topic>,
    /// Set if it makes models.
    pub author: Option<Author>,
    /// Its prompt caches; later entries correct earlier ones.
    pub cache: Vec<Cache>,
    /// Its service tiers, if they are known.
    pub tiers: Option<Tiers>,
    /// What it probably charges where an endpoint has no price.
    pub likely_prices: LikelyPrices,
    /// The table `[catalog]`, which `tidegate-catalog` reads.
    pub catalog: Option<toml::Table>,
    quirks: Vec<QuirkEntry>,
    pub(crate) errors: Vec<ErrorRule>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    name: String,
    #[serde(default)]
    other_names: Vec<String>,
    checked: Evidence,
    #[serde(default)]
    unknown: Vec<Topic>,
    api: Sourced<ProviderInfo>,
    author: Option<Sourced<Author>>,
    #[serde(default)]
    quirks: Vec<Sourced<QuirkEntry>>,
    #[serde(default)]
    errors: Vec<Sourced<ErrorRule>>,
    #[serde(default)]
    cache: Vec<Sourced<Cache>>,
    tiers: Option<Sourced<Tiers>>,
    likely_prices: Option<Sourced<LikelyPrices>>,
    catalog: Option<Sourced<toml::Table>>,
}

/// What a file was checked against; the best comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// Recordings of the vendor's real traffic.
    Recordings,
    /// The vendor's own SDK.
    Sdk,
    /// Its documentation, or other clients.
    Documentation,
}

/// What a file must state, or list as unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Topic {
    /// How reasoning is asked for.
    Reasoning,
    /// Where reasoning is returned.
    ReasoningIn,
    /// Where reasoning is sent back.
    Thoughts,
    /// What its errors mean.
    Errors,
    /// Its prompt caches.
    Cache,
    /// Its service tiers.
    Tiers,
}

/// One `[[errors]]` table. Codes and phrases are in lower case.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ErrorRule {
    pub(crate) means: FailureKind,
    #[serde(default)]
    pub(crate) codes: Vec<String>,
    #[serde(default)]
    pub(crate) phrases: Vec<String>,
    /// Empty for any.
    #[serde(default)]
    pub(crate) status: Vec<u16>,
    /// Whether it also holds at other providers, which pass the vendor's errors on.
    #[serde(default)]
    pub(crate) anywhere: bool,
}

/// A maker of models.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Author {
    /// The part of its models' slugs before the `/`.
    pub slug: String,
    /// The beginnings of its models' names.
    #[serde(default)]
    pub families: Vec<String>,
    /// Its other names.
    #[serde(default)]
    pub spellings: Vec<String>,
    /// The country of its headquarters, in English.
    pub country: Option<String>,
    /// Whether the vendor's API takes a model by its plain name.
    #[serde(default = "yes")]
    pub own_names: bool,
}

fn yes() -> bool {
    true
}

/// The prompt cache of some models.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Cache {
    /// Patterns of the catalog's slugs; empty for all.
    pub models: Vec<String>,
    /// Whether prompts are cached without being asked.
    pub automatic: Option<bool>,
    /// How long an entry lives after its last use.
    pub lifetime: Option<String>,
    /// The path of the tokens that were read, in the usage object.
    pub read_field: Option<String>,
    /// The same for the tokens that were written.
    pub write_field: Option<String>,
    /// The price of a read as a percentage of the prompt's, where the price list has none.
    pub read_percent: Option<u32>,
    /// A second tariff, which `cache_control` selects.
    pub explicit: Option<ExplicitCache>,
}

/// The table `[likely_prices]`.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LikelyPrices {
    /// By service tier, the usual percentage of the standard price.
    pub tier_percent: BTreeMap<String, u32>,
    /// The same for `speed`.
    pub speed_percent: BTreeMap<String, u32>,
    /// By unit, US dollars for each use.
    pub per_use: BTreeMap<String, String>,
    /// By the unit that a response reports, US dollars for one response that uses it.
    pub per_response: BTreeMap<String, String>,
    /// US dollars for each gigabyte of a container's memory, for its session.
    pub container_gigabyte: Option<String>,
}

/// Prices as percentages of the prompt's price.
#[derive(Debug, Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExplicitCache {
    /// Of a write.
    pub write_percent: u32,
    /// Of a read.
    pub read_percent: u32,
}

/// A vendor's service tiers.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tiers {
    /// Those beside the standard one.
    pub names: Vec<String>,
    /// The header that asks for one, instead of the dialect's field.
    pub header: Option<String>,
}

impl Tiers {
    /// The header that asks for `tier`, if the vendor has both.
    pub fn header_for(&self, tier: &str) -> Option<(HeaderName, HeaderValue)> {
        let name = self.names.iter().find(|name| *name == tier)?;
        Some((self.header.as_deref()?.parse().ok()?, name.parse().ok()?))
    }
}

/// Why a vendor's file was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("vendors/{slug}.toml: {detail}")]
pub struct VendorError {
    /// The name of the file.
    pub slug: String,
    /// What is wrong with which key.
    pub detail: String,
}

impl Vendor {
    /// The built-in vendors, sorted by slug.
    pub fn all() -> &'static [Self] {
        static ALL: LazyLock<Vec<Vendor>> = LazyLock::new(|| {
            let vendors: Result<_, _> = FILES.iter().map(|(slug, text)| Vendor::parse(slug, text)).collect();
            vendors.expect("the files are part of the build and a test parses them")
        });
        &ALL
    }

    /// The built-in vendor with this slug.
    pub fn get(slug: &str) -> Option<&'static Self> {
        FILES.binary_search_by_key(&slug, |(slug, _)| slug).ok().map(|at| &Self::all()[at])
    }

    /// The built-in vendor with this slug, or with this name in other software.
    pub fn named(name: &str) -> Option<&'static Self> {
        Self::get(name).or_else(|| Self::all().iter().find(|vendor| vendor.other_names.iter().any(|other| other == name)))
    }

    /// Reads the file of the vendor `slug`.
    pub fn parse(slug: &str, text: &str) -> Result<Self, VendorError> {
        let error = |detail: String| VendorError { slug: slug.to_owned(), detail };
        let file: File = toml::from_str(text).map_err(|cause| error(cause.to_string()))?;
        let mut info = ProviderInfo { slug: slug.to_owned(), name: file.name, ..file.api.0 };
        let quirks: Vec<QuirkEntry> = Sourced::all(file.quirks);
        quirks.iter().filter(|entry| entry.is_of_whole_vendor()).for_each(|entry| info.quirks.correct(&entry.quirks));
        let problems = info.problems();
        if !problems.is_empty() {
            return Err(error(problems.join("; ")));
        }
        Ok(Self {
            info,
            other_names: file.other_names,
            checked: file.checked,
            unknown: file.unknown,
            author: file.author.map(|author| author.0),
            cache: Sourced::all(file.cache),
            tiers: file.tiers.map(|tiers| tiers.0),
            likely_prices: file.likely_prices.map(|Sourced(prices)| prices).unwrap_or_default(),
            catalog: file.catalog.map(|catalog| catalog.0),
            quirks,
            errors: Sourced::all(file.errors),
        })
    }
}

//! An entry of `models` that has the slug of a catalog model inherits the fields that it leaves out.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, json};
use tidegate_catalog::{Listing, Listings};

use super::{model_entry, parse};
use crate::document::Place;
use crate::resource::{EndpointConfig, ModelConfig, ProviderConfig};

/// `written` is where the entry stands. It keeps a retirement date of the catalog only if it has no endpoint of its own.
pub(super) fn inherit(own: &mut ModelConfig, listed: ModelConfig, has_own_endpoint: bool, written: Place<'_>) {
    if !written.is_set("name") {
        own.name = listed.name;
    }
    if !written.is_set("description") {
        own.description = listed.description;
    }
    if !written.is_set("created") {
        own.created = listed.created;
    }
    if !written.is_set("output_modalities") {
        own.output_modalities = listed.output_modalities;
    }
    if !written.is_set("distillable") {
        own.distillable = listed.distillable;
    }
    if !has_own_endpoint {
        own.retires = own.retires.or(listed.retires);
    }
    own.tokenizer = own.tokenizer.take().or(listed.tokenizer);
    own.aliases.extend(listed.aliases);
}

/// For the resources of a control plane, which stores either the catalog's entry of a model or somebody's own. An own one inherits from this
/// binary's catalog, if one of its providers has prices from a catalog.
pub(crate) fn inherit_shipped(models: &mut [ModelConfig], providers: &[ProviderConfig], endpoints: &[EndpointConfig], section: Place<'_>) {
    let priced = providers.iter().filter(|provider| provider.prices_updated.is_some());
    let vendors: HashMap<&str, &str> = priced.filter_map(|one| Some((&*one.info.slug, &*one.info.built_in()?.info.slug))).collect();
    if vendors.is_empty() {
        return;
    }
    let listings = Listings::shipped();
    let by_vendor: HashMap<(&str, &str), &Listing> = listings.lines.iter().map(|line| ((&*line.model, &*line.provider), line)).collect();
    let mut offers: HashMap<&str, Vec<Option<&Listing>>> = HashMap::new();
    for endpoint in endpoints {
        let listing = vendors.get(&*endpoint.provider).and_then(|vendor| by_vendor.get(&(&*endpoint.model, *vendor)));
        offers.entry(&endpoint.model).or_default().push(listing.copied());
    }
    let uses_catalog: HashSet<&str> = endpoints.iter().filter(|one| vendors.contains_key(&*one.provider)).map(|one| &*one.model).collect();
    let listed: HashMap<&str, &Listing> = by_vendor.iter().map(|((model, _), listing)| (*model, *listing)).collect();

    let mut entries = Map::new();
    for model in models.iter().filter(|model| uses_catalog.contains(&*model.slug)) {
        // The catalog's own entry is known by its display name. It may come from a newer catalog than this one.
        if listed.get(&*model.slug).is_some_and(|listing| listing.model_entry()["name"] != *model.name) {
            entries.extend(model_entry(&model.slug, &offers[&*model.slug], listings).map(|entry| (model.slug.clone(), entry)));
        }
    }
    if entries.is_empty() {
        return;
    }
    for listed in parse("the catalog", json!({ "models": entries }).to_string(), &[]).map(|catalog| catalog.models).unwrap_or_default() {
        if let Some(own) = models.iter_mut().find(|own| own.slug == listed.slug) {
            let written = section.get(&listed.slug);
            // An endpoint without a listing has left the date out already.
            inherit(own, listed, false, written);
        }
    }
}

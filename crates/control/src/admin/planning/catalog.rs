//! The models and endpoints that a catalog supplies for the providers of a change.
//!
//! They are stored expanded, so edges need no catalog. Their manager is `catalog`: they give way to anyone's own values, and they go when their
//! provider does.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use serde_json::Value;
use tidegate_proto::Kind;
use tidegate_spec::catalog::Supplied;

use super::{Planner, parse, reference};
use crate::log::ownership::{CATALOG, Managed, Mode, Writer, holds, list_fields, manages};
use crate::log::state::{Id, State};

/// Whether a node adds its catalog's entries for a provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::admin) enum CatalogUse {
    Never,
    Always,
    /// For a new provider, and for one that has entries from the catalog.
    AsBefore,
}

type Entries = BTreeMap<Id, Value>;

/// [`Supplied`], with its entries by id.
#[derive(Default)]
struct Expansion {
    entries: Entries,
    priced: BTreeSet<String>,
    day: String,
}

impl Planner<'_> {
    pub(super) fn add_catalog(&mut self) {
        let intent = self.intent;
        let upserted = intent.upserts.keys().filter(|id| id.kind() == Some(Kind::Provider));
        let providers: BTreeSet<Id> = upserted.filter(|id| self.uses_catalog(id)).cloned().collect();
        let expanded = providers.union(&intent.refreshed);
        let Expansion { mut entries, priced, day } = self.expanded(expanded.filter_map(|id| Some((id, self.body(id)?))));
        entries.extend(intent.from_catalog.clone());
        entries.retain(|id, _| !intent.upserts.contains_key(id) && !intent.removes.contains(id));
        self.supplied = entries.keys().cloned().collect();

        let mut served_by_others = BTreeSet::new();
        for (id, body) in if providers.is_empty() && entries.is_empty() { Vec::new() } else { self.all(Kind::Endpoint) } {
            if self.supplied.contains(&id) || !self.is_from_catalog(&id) {
                continue;
            }
            let spec = parse(&body);
            match provider_of(&spec) {
                // Its region or its deployments have changed, or the catalog has dropped the model.
                Some(provider) if providers.contains(&provider) => self.drop_outdated(&id),
                Some(provider) if self.others(&provider).any(holds) || !intent.prune => {
                    served_by_others.extend(reference(&spec, Kind::Model));
                }
                Some(_) | None => {}
            }
        }
        for (id, spec) in entries {
            self.supply(&id, spec, &served_by_others);
        }
        for provider in &priced {
            self.date_prices(&Id::new(Kind::Provider, provider), &day);
        }
    }

    /// The entries that this node's catalog has for a provider as it is stored.
    pub(super) fn catalog_entries_of(&self, provider: &Id) -> Entries {
        self.expanded(self.stored(provider).map(|body| (provider, body)).into_iter()).entries
    }

    fn uses_catalog(&self, provider: &Id) -> bool {
        match self.intent.catalog {
            CatalogUse::Never => return false,
            CatalogUse::Always => return true,
            CatalogUse::AsBefore if self.stored(provider).is_none() => return true,
            CatalogUse::AsBefore => {}
        }
        let before = self.catalog_entries_of(provider);
        if !before.is_empty() && !before.keys().any(|id| id.kind() == Some(Kind::Endpoint) && self.is_from_catalog(id)) {
            return false;
        }
        // A file may have newer prices than this node. They stay unless the change selects other entries.
        let is_in_a_file = self.managers(provider).iter().any(|manager| manager.declarative && holds(manager));
        !is_in_a_file || self.expanded(self.body(provider).map(|body| (provider, body)).into_iter()).entries != before
    }

    fn expanded<'p>(&self, providers: impl Iterator<Item = (&'p Id, &'p Bytes)>) -> Expansion {
        let expand = |given: &[(Id, Bytes)]| {
            let given = given.iter().filter_map(|(id, body)| Some((id.kind()?, id.name(), parse(body))));
            let Supplied { entries, priced, day } = Supplied::of_resources(given);
            Expansion { entries: entries.into_iter().map(|(kind, name, spec)| (Id::new(kind, &name), spec)).collect(), priced, day }
        };
        let mut given: Vec<_> = providers.map(|(id, body)| (id.clone(), body.clone())).collect();
        if given.is_empty() {
            return Expansion::default();
        }
        let alone = expand(&given);
        let providers = given.len();
        // Data from before 0.3.0 has the catalog's models like the user's own. Their names tell them apart.
        let is_own = |(id, body): &(Id, Bytes)| {
            !self.is_from_catalog(id) && alone.entries.get(id).is_none_or(|entry| entry["name"] != parse(body)["name"])
        };
        let models: BTreeMap<Id, Bytes> = self.all(Kind::Model).into_iter().filter(is_own).collect();
        let serves_own = |(id, body): &(Id, Bytes)| {
            !self.is_from_catalog(id) && reference(&parse(body), Kind::Model).is_some_and(|model| models.contains_key(&model))
        };
        given.extend(self.all(Kind::Endpoint).into_iter().filter(serves_own));
        given.extend(models);
        if given.len() == providers { alone } else { expand(&given) }
    }

    fn supply(&mut self, id: &Id, mut spec: Value, served_by_others: &BTreeSet<Id>) {
        let writer = &self.intent.writer;
        let mut stored = self.managed(id);
        if let Some(stored) = &mut stored {
            // A file that no longer has an entry of its own gets the catalog's again.
            stored.managers.retain(|manager| writer.mode != Mode::Apply || manager.name != writer.name);
            let is_someones_own = stored.managers.iter().any(holds) || writer.mode != Mode::Apply;
            if is_someones_own && !self.is_from_catalog(id) {
                return;
            }
            if served_by_others.contains(id) {
                retire_last(&mut spec, &stored.spec);
            }
        }
        self.write(id, &Writer::catalog(), stored, &spec);
    }

    /// An endpoint that somebody has edited stays.
    fn drop_outdated(&mut self, id: &Id) {
        if self.managers(id).len() == 1 {
            self.remove(id);
        }
    }

    /// The day has no manager, so that a newer catalog or a file can replace it.
    fn date_prices(&mut self, provider: &Id, day: &str) {
        let Some(Managed { mut spec, mut managers }) = self.managed(provider) else { return };
        if !spec[PRICES_UPDATED].is_null() && managers.iter().any(|manager| manages(manager, PRICES_UPDATED)) {
            return;
        }
        managers.iter_mut().for_each(|manager| list_fields(manager, &spec));
        spec[PRICES_UPDATED] = day.into();
        self.put(provider, Managed { spec, managers });
    }
}

/// A model retires when the last of its providers stops serving it.
fn retire_last(model: &mut Value, stored: &Value) {
    match (model["retires"].as_str(), stored["retires"].as_str()) {
        (Some(own), Some(later)) if later > own => model["retires"] = later.into(),
        (Some(_), None) => drop(model.as_object_mut().and_then(|model| model.remove("retires"))),
        (Some(_), Some(_)) | (None, _) => {}
    }
}

/// The providers that have entries from a catalog which is not newer than that of this `day`.
pub(in crate::admin) fn not_newer_than(day: &str, state: &State) -> BTreeSet<Id> {
    let is_from_catalog = |id: &Id| state.managers(id).iter().any(|manager| manager.name == CATALOG && holds(manager));
    let endpoints = state.newest().of_kind(Kind::Endpoint).filter(|(id, _)| is_from_catalog(id));
    let mut providers: BTreeSet<Id> = endpoints.filter_map(|(_, endpoint)| provider_of(&parse(&endpoint.body))).collect();
    providers.retain(|id| state.newest().get(id).is_some_and(|one| parse(&one.body)[PRICES_UPDATED].as_str().is_none_or(|own| own <= day)));
    providers
}

fn provider_of(endpoint: &Value) -> Option<Id> {
    reference(endpoint, Kind::Provider)
}

const PRICES_UPDATED: &str = "prices_updated";

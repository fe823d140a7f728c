//! `catalog: shipped`: the providers, models and endpoints that it adds to a file's own.

use tidegate_edge::config::{EndpointConfig, ModelConfig, ProviderConfig};

use super::{Lowering, Place, Secrets, provider, unix_seconds};
use crate::catalog::{self, Selection};
use crate::file::File;

impl Lowering<'_> {
    /// Adds the catalog's providers and models, and returns its endpoints.
    pub(super) fn shipped(
        &mut self,
        file: &File,
        providers: &mut Vec<ProviderConfig>,
        models: &mut Vec<ModelConfig>,
        root: Place<'_>,
    ) -> Vec<EndpointConfig> {
        for slug in catalog::providers_by_environment() {
            if !providers.iter().any(|provider| provider.info.slug == slug) {
                providers.extend(provider::from_environment(slug, self.environment));
            }
        }
        let place = root.get("catalog_file");
        let changes = file.catalog_file.as_ref().and_then(|path| {
            self.report.files.push(path.clone());
            let changes = catalog::read_changes(path)
                .inspect_err(|problem| self.error(place, problem, "`tidegate catalog update` writes it"))
                .ok()?;
            if changes.is_none() {
                self.warning(
                    place,
                    "the file is ignored, because the shipped catalog is newer",
                    "remove it, or run `tidegate catalog update`",
                );
            }
            changes
        });
        let slugs: Vec<&str> = providers.iter().map(|provider| provider.info.slug.as_str()).collect();
        let selection = Selection::of(file, &slugs, changes.as_ref(), self.secrets == Secrets::Optional);
        let updated = unix_seconds(&selection.updated);
        let catalog = match super::catalog("the catalog", selection.document(), &slugs) {
            Ok(catalog) => catalog,
            Err(report) => {
                let first = report.problems.first().map_or("", |problem| problem.message.as_str());
                self.error(
                    place,
                    format!("an entry of the catalog cannot be used: {first}"),
                    "run `tidegate catalog update` with a new file",
                );
                return Vec::new();
            }
        };
        for provider in providers {
            let endpoints = || catalog.endpoints.iter().filter(|endpoint| endpoint.provider == provider.info.slug);
            let deployments =
                file.providers.0.iter().filter(|(slug, _)| *slug == provider.info.slug).flat_map(|(_, raw)| &raw.deployments.0);
            for (name, _) in deployments.filter(|(name, _)| !endpoints().any(|endpoint| endpoint.upstream_model == *name)) {
                let place = root.get("providers").get(&provider.info.slug).get("deployments").get(name);
                let help = "`tidegate catalog list` shows models and data zones. For others, and for a model of this file, write an entry in `endpoints`";
                self.error(place, "the catalog has no price for this deployment", help);
            }
            if endpoints().next().is_some() {
                provider.prices_updated = provider.prices_updated.or(updated);
            }
        }
        let own = models.len();
        for model in catalog.models {
            if !models[..own].iter().any(|own| own.slug == model.slug) {
                models.push(model);
            }
        }
        catalog.endpoints
    }

    /// Reports the settings that do nothing without the catalog.
    pub(super) fn without_shipped(&mut self, file: &File, root: Place<'_>) {
        let of_providers = file.providers.0.iter().flat_map(|(slug, raw)| {
            [("deployments", !raw.deployments.0.is_empty()), ("global_profiles", raw.global_profiles)]
                .map(|(key, is_set)| (root.get("providers").get(slug).get(key), is_set))
        });
        for (place, _) in of_providers.chain([(root.get("catalog_file"), file.catalog_file.is_some())]).filter(|(_, is_set)| *is_set) {
            self.error(place, "this has no effect without the catalog", "add `catalog: shipped`");
        }
    }
}

//! `catalog: shipped`: the providers, models and endpoints that it adds to a file's own.

use tidegate_wire_core::ProviderCatalog;

use super::inherit::inherit;
use super::{Selection, models_of, providers_by_environment, read_changes};
use crate::document::{self, Environment, Node, Place, Reading, Report, Severity};
use crate::file::File;
use crate::mesh::names_of;
use crate::resource::provider::credential::well_known;
use crate::resource::{CredentialConfig, EndpointConfig, ModelConfig, ProviderConfig};
use crate::validator::{Sealed, Secrets, Validator};
use crate::value::unix_seconds;

/// Models and the endpoints that serve them.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub models: Vec<ModelConfig>,
    pub endpoints: Vec<EndpointConfig>,
}

/// Validates a document of models and endpoints. Returns the message of the first error.
pub fn validate(yaml: &str) -> Result<(), String> {
    let Err(report) = parse("the entry", yaml, &[]) else { return Ok(()) };
    report.problems.into_iter().find(|problem| problem.severity == Severity::Error).map_or(Ok(()), |problem| Err(problem.message))
}

/// Reads a file of models and endpoints of built-in providers, or of those in `more`.
pub fn parse(name: &str, text: impl Into<String>, more: &[&str]) -> Result<Catalog, Report> {
    let environment = Environment::default();
    let Reading { report, file, mut tree, whole } = document::read::<File>(name, text.into(), &environment)?;
    let endpoints = tree.take_items("endpoints");
    let mut validator =
        Validator::new(&environment, Secrets::Optional, Sealed::Nowhere, report, Place::of(whole.as_ref().unwrap_or(&tree)));
    let root = Place::within(&tree, whole.as_ref());
    let models = validator.models(&file.models, root.get("models"));
    let mut names = names_of(&[], &models);
    names.providers =
        ProviderCatalog::shipped().iter().map(|provider| provider.slug.as_str()).chain(more.iter().copied()).map(str::to_owned).collect();
    let endpoints = validator.endpoints(endpoints, &names, whole.as_ref());
    validator.models_are_consistent(&file.models, &names, root.get("models"));
    let mut report = validator.report;
    report.tidy();
    if report.has_errors() { Err(report) } else { Ok(Catalog { models, endpoints }) }
}

impl Validator<'_> {
    /// Adds the catalog's providers and models, and returns its endpoints.
    pub(crate) fn shipped(
        &mut self,
        file: &File,
        own_endpoints: &[Node],
        providers: &mut Vec<ProviderConfig>,
        models: &mut Vec<ModelConfig>,
        root: Place<'_>,
    ) -> Vec<EndpointConfig> {
        for slug in providers_by_environment() {
            if !providers.iter().any(|provider| provider.info.slug == slug) {
                providers.extend(from_environment(slug, self.environment));
            }
        }
        let place = root.get("catalog_file");
        let changes = file.catalog_file.as_ref().and_then(|path| {
            self.report.files.push(path.clone());
            let changes =
                read_changes(path).inspect_err(|problem| self.error(place, problem, "`tidegate catalog update` writes it")).ok()?;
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
        let selection = Selection::of(file, own_endpoints, &slugs, changes.as_ref(), self.secrets == Secrets::Optional);
        for (model, provider, served) in &selection.redirected {
            let message = format!("`{provider}` has retired `{model}`, and serves and bills `{served}` under that name");
            self.warning(
                root.get("catalog"),
                message,
                format!("let clients ask for `{served}`, or add a provider that still has the model"),
            );
        }
        for bad in &selection.problems {
            self.error(root.get("providers").get(&bad.provider).get("catalog").get(&bad.model), &bad.message, &bad.help);
        }
        if !selection.problems.is_empty() {
            return Vec::new();
        }
        let updated = unix_seconds(&selection.updated);
        let catalog = match parse("the catalog", selection.document(), &slugs) {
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
            let Some(own) = models[..own].iter_mut().find(|own| own.slug == model.slug) else {
                models.push(model);
                continue;
            };
            let has_own_endpoint = models_of(own_endpoints).any(|slug| slug == model.slug);
            let written = root.get("models").get(&model.slug);
            inherit(own, model, has_own_endpoint, written);
        }
        catalog.endpoints
    }

    /// Reports the settings that do nothing without the catalog.
    pub(crate) fn without_shipped(&mut self, file: &File, root: Place<'_>) {
        let of_providers = file.providers.0.iter().flat_map(|(slug, raw)| {
            [
                ("deployments", !raw.deployments.0.is_empty()),
                ("global_profiles", raw.global_profiles),
                ("catalog", !raw.catalog.0.is_empty()),
            ]
            .map(|(key, is_set)| (root.get("providers").get(slug).get(key), is_set))
        });
        for (place, _) in of_providers.chain([(root.get("catalog_file"), file.catalog_file.is_some())]).filter(|(_, is_set)| *is_set) {
            self.error(place, "this has no effect without the catalog", "add `catalog: shipped`");
        }
    }
}

/// A shipped provider with the key found in its well-known variables; `None` when none is set.
fn from_environment(slug: &str, environment: &Environment) -> Option<ProviderConfig> {
    let info = ProviderCatalog::shipped().get(slug)?;
    let (name, secret) = well_known(info, environment)?;
    Some(ProviderConfig::new(info.clone(), vec![CredentialConfig::new(name, Some(secret))]))
}

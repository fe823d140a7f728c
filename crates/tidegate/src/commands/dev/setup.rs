//! What `tidegate dev` gives its server: a temporary data directory, a configuration file, settings and API keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use serde_json::{Value, json};
use tidegate_config::Environment;
use tidegate_console::demo::TENANTS;
use tidegate_control::admin::{Admin, KnownKey};
use tidegate_runtime::api_key::{ApiKey, KeyEnv};
use tidegate_spec::catalog::providers_by_environment;
use tidegate_spec::resource::provider::credential::well_known;
use tidegate_wire::ProviderCatalog;

use super::fleet::{self, Simulated};
use super::{file, tenants};
use crate::data_dir::{DEV_SERVER, LockedDataDir};
use crate::key;

/// Deletes the server's data when it is dropped, because that has the credentials of real providers.
pub(super) struct Cleanup(PathBuf);

impl Drop for Cleanup {
    fn drop(&mut self) {
        if let Err(error) =
            LockedDataDir::open(&self.0, Duration::ZERO).and_then(|directory| directory.as_ref().map_or(Ok(()), LockedDataDir::clear))
        {
            tracing::warn!(error = format!("{error:#}"), "cannot delete the demo's data; its next start deletes it");
        }
    }
}

/// An empty directory below `data`: `server`, or `server-2` and so on while other instances run.
pub(super) fn empty_directory(data: &Path) -> anyhow::Result<(LockedDataDir, Cleanup)> {
    for name in [DEV_SERVER.to_owned()].into_iter().chain((2..=MOST_INSTANCES).map(|number| format!("{DEV_SERVER}-{number}"))) {
        if let Some(directory) = LockedDataDir::open(&data.join(name), Duration::ZERO)? {
            directory.clear()?;
            let cleanup = Cleanup(directory.path().to_owned());
            return Ok((directory, cleanup));
        }
    }
    bail!("{MOST_INSTANCES} instances already use {}; stop one, or choose another directory with --data-dir", data.display())
}

/// The variables that the server sees. `TIDEGATE__` variables are meant for another process, and would override the demo's settings.
pub(super) fn environment(with_real_providers: bool) -> Environment {
    let mut environment = if with_real_providers { Environment::of_process() } else { Environment::default() };
    environment.0.retain(|name, _| !name.starts_with("TIDEGATE_"));
    environment.set(fleet::CREDENTIAL.0, fleet::CREDENTIAL.1.to_owned());
    environment
}

/// The real providers whose variable is set, each with that variable.
pub(super) fn real_providers(environment: &Environment) -> Vec<(String, String)> {
    let with_variable = |slug: &str| Some((slug.to_owned(), well_known(ProviderCatalog::shipped().get(slug)?, environment)?.0));
    providers_by_environment().filter_map(with_variable).collect()
}

/// Writes the file that the server applies and watches.
pub(super) fn write_file(directory: &LockedDataDir, simulated: &[Simulated], real: &[(String, String)]) -> anyhow::Result<PathBuf> {
    let [(name, mut providers), models, endpoints] = fleet::resources(simulated);
    real.iter().for_each(|(slug, _)| providers[slug] = json!({}));
    let catalog = (!real.is_empty()).then(|| ("catalog", Value::from("shipped")));
    let defaults = ("defaults", json!({ "model": DEFAULT_MODEL, "rules": { "store_responses": true } }));
    let sections = catalog.into_iter().chain([defaults, (name, providers), models, endpoints]).chain(tenants::resources());
    let path = directory.join("tidegate.yaml");
    std::fs::write(&path, file::text(sections)).with_context(|| format!("write {}", path.display()))?;
    Ok(path)
}

/// Creates the user's API key and those of the demo traffic. Returns the traffic's own key, and that of each tenant.
pub(super) async fn add_keys(admin: &Admin, own: &ApiKey) -> anyhow::Result<(String, Vec<String>)> {
    let add = async |known: KnownKey<'_>| {
        let name = known.name;
        let text = known.key.expose().to_owned();
        admin.add_key("tidegate dev", known).await.map(|()| text).map_err(|error| anyhow!("create the API key `{name}`: {}", error.message))
    };
    let new_key = || key::generate(KeyEnv::Test).context("make a key from the system's randomness");
    // Limits that a loop in a shell can reach, but no demonstration. The demo traffic does not count against them.
    let policy = json!({ "raw_errors": true, "limits": [{ "requests_per_minute": 12_000 }, { "spend_per_day": 25, "warn_at": 80 }] });
    add(KnownKey { key: own, name: "dev", workspace: "", policy: Some(policy) }).await?;
    let traffic = add(KnownKey { key: &new_key()?, name: "demo traffic", workspace: "", policy: None }).await?;
    let mut of_tenants = Vec::new();
    for tenant in &TENANTS {
        of_tenants.push(add(KnownKey { key: &new_key()?, name: tenant.key, workspace: tenant.workspace, policy: None }).await?);
    }
    Ok((traffic, of_tenants))
}

/// The model for requests that name none, and for the examples.
pub(super) const DEFAULT_MODEL: &str = "tidal/harbor";
const MOST_INSTANCES: u32 = 100;

//! Real providers, switched on by the keys in the environment.

use anyhow::anyhow;
use tidegate_config::{Environment, Secrets};
use tidegate_edge::config::MeshConfig;

/// The providers, models and endpoints of `catalog: shipped`. Each provider's credential is named after its variable.
pub(super) fn from_environment() -> anyhow::Result<MeshConfig> {
    let mut environment = Environment::of_process();
    // These would override settings of the text below.
    environment.0.retain(|name, _| !name.starts_with("TIDEGATE_"));
    let (config, report) =
        tidegate_config::parse("the environment", "catalog: shipped", &environment, Secrets::Required, tidegate_edge::check);
    config.map(|config| config.mesh).ok_or_else(|| anyhow!("{}", report.render(false)))
}

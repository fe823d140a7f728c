//! What a server starts with: its secrets, and its settings from defaults, file and flags.

use std::path::Path;

use anyhow::{Context, bail};
use secrecy::SecretString;
use serde_json::{Value, json};
use tidegate_config::server::{self, DERIVED_URL, Layers, Settings};
use tidegate_config::{Config, Environment};
use tidegate_runtime::sealing::Kek;

use super::config_file::ConfigFile;
use crate::commands::show_problems;
use crate::console::new_session_key;
use crate::data_dir::{LockedDataDir, Secret};
use crate::output::Output;
use crate::watch::Watch;

/// A data directory with its secrets, and valid settings.
pub(in crate::commands) struct Setup {
    pub(in crate::commands) directory: LockedDataDir,
    pub(in crate::commands) config: Config,
    pub(super) environment: Environment,
    pub(super) file: Option<ConfigFile>,
}

impl Setup {
    /// `flags` are settings that win over those of the file. `None` if there are errors, which have been shown.
    pub(in crate::commands) fn load(
        directory: LockedDataDir,
        path: Option<&Path>,
        flags: Value,
        environment: Environment,
        output: &mut Output,
    ) -> anyhow::Result<Option<Self>> {
        for secret in [Secret::AdminToken, Secret::SessionKey, Secret::Storage] {
            if !directory.secret_path(secret).exists() {
                directory.write_secret(secret, &new_session_key()?.into())?;
            }
        }
        let layers = Layers { defaults: defaults(&directory)?, flags };
        // The watch begins before the file is read, so that a change in between is noticed.
        let watch = path.map(Watch::new);
        let (settings, report) = server::settings(path, &layers, &environment);
        show_problems(&report, output);
        let Some(Settings { config, sections }) = settings else { return Ok(None) };
        let file = watch.map(|watch| ConfigFile::load(watch, layers, sections, environment.clone(), output));
        Ok(match file {
            Some(None) => None,
            file => Some(Self { directory, config, environment, file: file.flatten() }),
        })
    }
}

/// The settings that differ from those of an edge.
fn defaults(directory: &LockedDataDir) -> anyhow::Result<Value> {
    let reference = |secret| format!("file:{}", directory.secret_path(secret).display());
    Ok(json!({
        "console": { "url": DERIVED_URL, "session_key": reference(Secret::SessionKey) },
        "ledger": { "directory": directory.subdirectory("ledger")? },
        "files": { "directory": directory.subdirectory("files")? },
        "storage": { "directory": directory.subdirectory("responses")?, "secret": reference(Secret::Storage) },
    }))
}

/// Generates the sealing key of a new data directory. One that has served must not get another without anybody noticing.
pub(super) fn ensure_sealing_key(directory: &LockedDataDir) -> anyhow::Result<()> {
    let path = directory.secret_path(Secret::SealingKey);
    if path.exists() {
        return Ok(());
    }
    if directory.has_served() {
        bail!(
            "the sealing key {path} is missing, so provider credentials cannot be decrypted. Put your copy there. If it is lost, run \
             `tidegate kek new --out {path}`, and set each credential again with `tidegate providers set-credential`",
            path = path.display()
        );
    }
    directory.write_secret(Secret::SealingKey, &new_sealing_key()?)
}

/// Its id is random, so that an error can tell a wrong sealing key from a damaged credential.
pub(super) fn new_sealing_key() -> anyhow::Result<SecretString> {
    Ok(Kek::generate(&format!("serve-{:08x}", fastrand::u32(..))).context("generate the sealing key")?.to_line())
}

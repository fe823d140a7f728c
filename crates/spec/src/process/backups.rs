//! The scheduled backups of `tidegate serve`.

use std::path::PathBuf;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;

use crate::document::Place;
use crate::validator::Validator;

/// Backups of the configuration, API keys and usage totals. They omit the sealing key.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Backups")]
pub struct BackupsConfig {
    /// Whether the server makes backups.
    #[default(true)]
    pub enabled: bool,
    /// Where they are written, best on another disk. Default: `backups` in the data directory.
    pub directory: Option<PathBuf>,
    /// The time between two backups.
    #[default(Duration::from_secs(86_400))]
    pub every: Duration,
    /// The number of backups to keep.
    #[default(7)]
    pub keep: usize,
}

impl Validator<'_> {
    pub(crate) fn backups(&mut self, raw: &BackupsConfig, place: Place<'_>) {
        if !self.is_part {
            self.error(place, "only `tidegate serve` makes backups", "remove `backups`, and copy this file and `ledger.directory` instead");
        }
        if !(1..=366 * 86_400).contains(&raw.every.as_secs()) {
            self.error(place.get("every"), "`every` is out of range", "use at least `1s`, and at most a year");
        }
        if raw.keep == 0 {
            self.error(place.get("keep"), "no backup would be kept", "use at least 1, or set `enabled: false`");
        }
    }
}

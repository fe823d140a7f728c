//! Brings the entries from the catalog up to the release that runs, once its upgrade is finalized. What an operator has set stays.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidegate_admin::{Result, Role};
use tidegate_proto::FeatureLevel;
use tidegate_runtime::Shutdown;
use tokio::time::timeout;

use super::Admin;
use super::change::{Conflicts, Options};
use super::planning::{self, CatalogUse, Intent};
use super::request::WriteContext;
use crate::log::ownership::Writer;

impl Admin {
    /// Runs on every node. Ends when the entries are this release's, or with `shutdown`.
    pub(crate) async fn refresh_catalog(self, shutdown: Shutdown) {
        let mut pause = CHECK_EVERY;
        while timeout(pause, shutdown.requested()).await.is_err() {
            // An earlier release may not read the new entries, and a rollback must find its own.
            if self.parts.published.load().feature_level() < FeatureLevel::NEWEST {
                continue;
            }
            match self.try_to_refresh().await {
                Ok(()) => return,
                Err(error) if pause < RETRY_EVERY => tracing::debug!(error = error.message, "the catalog's entries are not updated yet"),
                Err(error) => tracing::warn!(error = error.message, "cannot update the catalog's entries; `tidegate apply` does that too"),
            }
            pause = (2 * pause).min(RETRY_EVERY);
        }
    }

    async fn try_to_refresh(&self) -> Result<()> {
        let mut context = WriteContext::resumed("catalog", concat!("the catalog of Tidegate ", env!("CARGO_PKG_VERSION")));
        context.principal.roles = [Role::Operator].into();
        let state = self.read(context.consistency).await?;
        if state.newest().of_kind(tidegate_proto::Kind::Endpoint).next().is_none() {
            return Ok(());
        }
        let intent = Intent {
            writer: Writer::catalog(),
            upserts: BTreeMap::new(),
            from_catalog: BTreeMap::new(),
            catalog: CatalogUse::Always,
            refreshed: planning::not_newer_than(tidegate_spec::catalog::shipped_day(), &state),
            removes: BTreeSet::new(),
            prune: false,
        };
        if intent.refreshed.is_empty() || planning::plan(&state, &intent).changes.is_empty() {
            return Ok(());
        }
        let options = Options { secrets: &[], immediate: false, dry_run: false, conflicts: Conflicts::Report };
        let changed = self.change(&context, &intent, options, |_| Ok(())).await?.plan.changes.len();
        tracing::info!(changed, "the catalog's entries were updated to this release");
        Ok(())
    }
}

const CHECK_EVERY: Duration = Duration::from_secs(2);
const RETRY_EVERY: Duration = Duration::from_secs(300);

//! `GET /admin/v1/budgets`: the usage of spend limits, read from the counters that enforce them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{AdminError, Result};

/// Whose budgets to show. Give at least one parameter.
#[derive(Debug, Deserialize, JsonSchema)]
pub(super) struct BudgetQuery {
    /// The name of an organisation.
    #[serde(alias = "organization")]
    organisation: Option<String>,
    /// The name of a workspace.
    workspace: Option<String>,
    /// The id of a key.
    key: Option<String>,
}

impl BudgetQuery {
    pub(super) fn owners(self) -> Result<Vec<Owner>> {
        let named = [self.organisation.map(Owner::Organisation), self.workspace.map(Owner::Workspace), self.key.map(Owner::Key)];
        let owners: Vec<Owner> = named.into_iter().flatten().collect();
        if owners.is_empty() {
            return Err(AdminError::bad_request("name an owner: `?organisation=…`, `?workspace=…` or `?key=…`"));
        }
        Ok(owners)
    }
}

/// Who has a limit.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", content = "name", rename_all = "lowercase")]
pub enum Owner {
    /// By name.
    Organisation(String),
    /// By name.
    Workspace(String),
    /// By id.
    Key(String),
}

/// Spend limits and their use.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct BudgetList {
    /// One for each limit and each place that counts it.
    pub budgets: Vec<Budget>,
    /// Regions and control nodes that did not respond.
    pub missing: Vec<String>,
}

/// One spend limit in one region.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Budget {
    /// Whose limit it is.
    pub owner: Owner,
    /// `spend_day`, `spend_week`, `spend_month` or `spend_total`.
    pub dimension: String,
    /// The model that it is restricted to.
    pub model: Option<String>,
    /// The provider that it is restricted to.
    pub provider: Option<String>,
    /// Whether it is a balance of prepaid credits.
    pub prepaid: bool,
    /// Whether each user has the whole amount. `used_micro_usd` is not that of any user then.
    #[serde(default)]
    pub per_user: bool,
    /// Whether it only reports and never rejects.
    pub shadow: bool,
    /// Whether all regions share the amount. Add their `used_micro_usd` up then; otherwise each has the whole amount.
    pub global: bool,
    /// The limit, in millionths of a US dollar.
    pub amount_micro_usd: u64,
    /// The percentage of use from which it warns.
    pub warn_at: Option<u8>,
    /// The region that counts.
    pub region: String,
    /// The edge that counts by itself because it has no Redis. Null if the edges of the region count together.
    pub edge: Option<String>,
    /// What is spent or reserved in the current period.
    pub used_micro_usd: u64,
    /// The start of the current period, in Unix milliseconds. Null for a total.
    pub since_ms: Option<u64>,
    /// The end of the current period.
    pub resets_ms: Option<u64>,
}

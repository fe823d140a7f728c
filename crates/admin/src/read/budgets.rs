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
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", content = "name", rename_all = "lowercase")]
pub enum Owner {
    /// By name.
    Organisation(String),
    /// By name.
    Workspace(String),
    /// By id.
    Key(String),
}

/// The counters to read. The quota store cannot list its counters, so each is named.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct CounterQuery {
    /// Their own budgets are in [`BudgetList::budgets`].
    pub owners: Vec<Owner>,
    /// Their counters of budgets per user and of mappings are in [`BudgetList::users`].
    pub users: Vec<Consumer>,
    /// Every limit that can reject their requests is in [`BudgetList::budgets`] or [`BudgetList::rates`].
    pub limits_of: Vec<Consumer>,
}

impl CounterQuery {
    /// An edge reads this many entries of each list. Each is one call to the store that also enforces limits.
    pub const MOST: usize = 500;
}

/// Who sends requests: an API key, one of its end users, or the holder of tokens.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Consumer {
    /// The id of the key, or that under which the tokens are counted.
    pub key: String,
    /// The end user that the key names.
    pub end_user: Option<String>,
    /// For tokens: the position of their mapping in its issuer's list. An edge that has not seen them goes by it.
    pub mapping: Option<usize>,
}

/// Spend limits and their use.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct BudgetList {
    /// One for each limit and each place that counts it.
    pub budgets: Vec<Budget>,
    /// For limits per user: the users with the highest spend, among those who were active on any edge within a day.
    #[serde(default)]
    pub users: Vec<Budget>,
    /// Only where the limits of single keys were asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(skip)]
    pub rates: Vec<RateLimit>,
    /// Regions and control nodes that did not respond.
    pub missing: Vec<String>,
}

/// A limit of anything but spend.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RateLimit {
    /// Whose limit it is.
    pub owner: Owner,
    /// Such as `requests_per_minute`.
    pub dimension: String,
    /// The limit.
    pub amount: u64,
    /// The models and providers that it is restricted to.
    pub only: Vec<String>,
    /// Whether each user has the whole amount.
    pub per_user: bool,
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
    /// Whether each user has the whole amount. `used_micro_usd` is that of `user` then, and without one that of nobody.
    #[serde(default)]
    pub per_user: bool,
    /// The person, end user or id of the API key whose own counter this is.
    #[serde(default)]
    pub user: Option<String>,
    /// The id of the API key whose limits were asked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(skip)]
    pub for_key: Option<String>,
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
    /// What counts of the limit's `already_spent`, beside `used_micro_usd`. It counts once for all regions that share the amount.
    #[serde(default)]
    pub already_spent_micro_usd: u64,
    /// Whether it has rejected the last request, and still has no room for it.
    #[serde(default)]
    pub rejecting: bool,
    /// The start of the current period, in Unix milliseconds. Null for a total.
    pub since_ms: Option<u64>,
    /// The end of the current period.
    pub resets_ms: Option<u64>,
}

//! Changes of people, their grants, and credits.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Disable {
    /// Also cuts the responses that their tokens and keys are streaming.
    #[serde(default)]
    pub kill_streams: bool,
    /// Disables only their personal keys, and not the other keys that they created in the console.
    #[serde(default)]
    pub keep_team_keys: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewGrant {
    /// It must have a budget with `per_user` and `max_grant`.
    pub workspace: String,
    /// The period of that budget: `day`, `week`, `month` or `total`. Needed only if the workspace has several such budgets.
    pub period: Option<String>,
    /// US dollars on top of the budget, in each period. It replaces an earlier grant, and `0` ends that.
    #[serde(deserialize_with = "super::typed::amount")]
    pub amount_usd: String,
    /// The last day, in UTC, such as `2027-01-31`; or a time in RFC 3339. At most a year from now. Not needed to end a grant.
    pub until: Option<String>,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewCreditEntry {
    #[serde(alias = "organization")]
    pub organisation: String,
    /// Your ID of the payment, unique within the organization. At most 200 bytes. Spaces around it do not count.
    #[serde(deserialize_with = "super::typed::id")]
    pub id: String,
    /// US dollars with at most six decimals, such as `"25.50"`. A negative amount refunds. Required, except with `ends_prepayment`.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    #[schemars(with = "String")]
    pub amount_usd: Value,
    /// The organization goes back to invoices. Its balance waits for its next top-up.
    #[serde(default, deserialize_with = "super::typed::or_default", skip_serializing_if = "std::ops::Not::not")]
    pub ends_prepayment: bool,
    /// At most 200 bytes.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub note: String,
    /// The reason for the change, for the audit log.
    #[serde(default, deserialize_with = "super::typed::or_default")]
    pub reason: String,
}

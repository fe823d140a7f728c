//! Prepaid credits. Amounts are exact decimals in US dollars.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The credits of prepaid organizations in a calendar month (UTC).
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CreditStatement {
    /// Such as `2027-01`.
    pub month: String,
    pub organisations: Vec<CreditBalance>,
}

/// The closing balance is the opening balance plus purchases, minus usage and fee.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CreditBalance {
    pub organisation: String,
    pub opening_usd: String,
    /// Less refunds.
    pub purchases_usd: String,
    pub usage_usd: String,
    pub fee_usd: String,
    /// The part of the usage and the fee that credits did not pay for, because the organization was not prepaid then. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invoiced_usd: Option<String>,
    /// In the present month, the balance now.
    pub closing_usd: String,
}

/// A top-up, a refund, or a change of `credits` in the configuration.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CreditEntryView {
    /// The caller's ID. Null for a change of the configuration.
    pub id: Option<String>,
    pub amount_usd: String,
    /// With it, the organization went back to invoices.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ends_prepayment: bool,
    pub note: String,
    pub actor: String,
    /// Unix milliseconds.
    pub time_ms: u64,
    pub revision: u64,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CreditEntryList {
    pub organisation: String,
    /// All top-ups and refunds, and `credits` of the configuration.
    pub purchased_usd: String,
    /// Newest first.
    pub entries: Vec<CreditEntryView>,
    /// Pass it as `before` for the next page. Null on the last one.
    pub next: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct CreditEntryAdded {
    pub organisation: String,
    pub entry: CreditEntryView,
    /// An earlier request has added the entry, and this one has changed nothing.
    pub replayed: bool,
    /// All top-ups and refunds, and `credits` of the configuration.
    pub purchased_usd: String,
}

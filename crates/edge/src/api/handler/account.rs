//! The permissions, usage and charges of an API key: `GET /key`, `/credits`, `/activity` and `/generation`.
//!
//! Responses come from the ledger's usage totals and the quota store, so they match the records exactly. An API key sees only its own
//! usage, and the credits of its organization.

pub(super) mod activity;
mod generation;
pub(super) mod key;
mod last_rejection;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::Serialize;
use tidegate_admin::read::UsageScope;
use tidegate_ledger::{Filter, Money, Row};
use tidegate_proto::v1::{RollupPeriod, UsageQuestion};

use super::{Data, Reading, json_response};
use crate::active_config::auth::Principal;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::pipeline::authentication::authenticate;
use crate::shared::Shared;
use crate::spend::totals::Totals;

/// What is asked.
#[derive(Debug, Clone, Copy)]
pub(super) enum Account {
    Key,
    Credits,
    Activity,
    Generation,
}

/// In US dollars.
#[derive(Serialize, JsonSchema)]
pub(super) struct Credits {
    #[schemars(with = "f64")]
    total_credits: Money,
    #[schemars(with = "f64")]
    total_usage: Money,
    tidegate: UsageCoverage,
}

#[derive(Serialize, JsonSchema)]
#[schemars(rename = "UsageScope")]
struct UsageCoverage {
    /// Whose requests the usage counts. In a mesh it is `mesh`, unless the control plane cannot be reached.
    #[schemars(schema_with = "UsageScope::json_schema")]
    usage_scope: UsageScope,
}

/// Handles one of these queries.
pub(super) async fn respond(account: Account, reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let principal = authenticate(reading.shared, reading.connection, reading.fields, reading.now())?;
    principal.resolve(&reading.state.owners);
    match account {
        Account::Key => key::current(reading, &principal).await,
        Account::Credits => credits(reading, &principal).await,
        Account::Activity => activity::daily(reading, &principal).await,
        Account::Generation => generation::lookup(reading, &principal).await,
    }
}

/// What the organisation has purchased and used; a key without one has purchased nothing.
async fn credits(reading: &Reading<'_>, principal: &Arc<Principal>) -> Result<Reply, EdgeError> {
    let filter = match &principal.account().organisation {
        Some(organisation) => Filter { organisation: Some(organisation.to_string()), ..Filter::default() },
        None => of_key(principal),
    };
    let used = totals(reading.shared, principal, &[UsageQuestion::new(RollupPeriod::Total, &filter, &[])]).await?;
    let purchased = Money::from_picodollars(i128::from(principal.account().credits.unwrap_or_default()) * 1_000_000);
    let charged = Row::sum(used.rows.iter().flatten()).charged;
    let tidegate = UsageCoverage { usage_scope: used.scope };
    Ok(json_response(&Data { data: Credits { total_credits: purchased, total_usage: charged, tidegate } }))
}

/// What a client has used, in the widest scope that can be read now.
async fn totals(shared: &Shared, principal: &Principal, questions: &[UsageQuestion]) -> Result<Totals, EdgeError> {
    // Without a control node, asking would only cost the client time.
    let mesh = shared.stored_totals().filter(|mesh| mesh.unsent().has_begun() && shared.problems.control_lost.get().is_none());
    Ok(Box::pin(shared.spend.totals.read(mesh, principal, questions)).await?)
}

/// What belongs to this key.
fn of_key(principal: &Principal) -> Filter {
    Filter { key: Some(principal.counted_as().to_string()), ..Filter::default() }
}

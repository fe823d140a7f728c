//! The fictional organisations and workspaces of the demo, with their budgets. The console has their history.

use serde_json::{Value, json};
use tidegate_console::demo::TENANTS;

/// Name, markup in percent, and US dollars a month.
const ORGANISATIONS: [(&str, u32, u64); 2] = [("acme", 0, 40_000), ("globex", 5, 15_000)];
/// Name and US dollars a month.
const WORKSPACES: [(&str, u64); 5] =
    [("engineering", 14_000), ("search", 7_500), ("support", 10_000), ("claims", 7_000), ("research", 8_000)];

fn organisation_of(workspace: &str) -> &'static str {
    TENANTS.iter().find(|tenant| tenant.workspace == workspace).map_or("", |tenant| tenant.organisation)
}

/// The sections `organisations` and `workspaces` of a configuration file.
pub(super) fn resources() -> [(&'static str, Value); 2] {
    let monthly = |dollars: u64| json!([{ "spend_per_month": dollars }]);
    let organisations =
        ORGANISATIONS.map(|(name, markup, dollars)| (name, json!({ "fee": { "markup_percent": markup }, "limits": monthly(dollars) })));
    let workspaces = WORKSPACES.map(|(name, dollars)| (name, json!({ "organisation": organisation_of(name), "limits": monthly(dollars) })));
    [("organisations", Value::from_iter(organisations)), ("workspaces", Value::from_iter(workspaces))]
}

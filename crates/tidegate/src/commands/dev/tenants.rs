//! The fictional organisations and workspaces of the demo, with their budgets. The console has their history.

use serde_json::{Value, json};
use tidegate_console::demo::TENANTS;
use tidegate_edge::config::{OrganisationConfig, WorkspaceConfig};
use tidegate_ledger::Fee;
use tidegate_quota::{Dimension, Limit, Scope, Window};

/// Name, markup in percent, and US dollars a month.
const ORGANISATIONS: [(&str, u32, u64); 2] = [("acme", 0, 40_000), ("globex", 5, 15_000)];
/// Name and US dollars a month.
const WORKSPACES: [(&str, u64); 5] =
    [("engineering", 14_000), ("search", 7_500), ("support", 10_000), ("claims", 7_000), ("research", 8_000)];

fn organisation_of(workspace: &str) -> &'static str {
    TENANTS.iter().find(|tenant| tenant.workspace == workspace).map_or("", |tenant| tenant.organisation)
}

/// For an edge in this process.
pub(super) fn owners() -> (Vec<OrganisationConfig>, Vec<WorkspaceConfig>) {
    let monthly = |scope, dollars: u64| vec![Limit::new(scope, Dimension::Spend(Window::Month), dollars * 1_000_000)];
    let organisation = |(name, markup, dollars): (&str, u32, u64)| OrganisationConfig {
        fee: Fee { markup_ppm: markup * 10_000, own_key_ppm: 0 },
        limits: monthly(Scope::Organisation, dollars),
        ..OrganisationConfig::new(name)
    };
    let workspace = |(name, dollars)| WorkspaceConfig {
        limits: monthly(Scope::Workspace, dollars),
        ..WorkspaceConfig::new(name, organisation_of(name))
    };
    (ORGANISATIONS.map(organisation).into(), WORKSPACES.map(workspace).into())
}

/// The same as YAML, for `tidegate apply`.
pub(super) fn declared() -> String {
    let monthly = |dollars: u64| json!([{ "spend_per_month": dollars }]);
    let organisations =
        ORGANISATIONS.map(|(name, markup, dollars)| (name, json!({ "fee": { "markup_percent": markup }, "limits": monthly(dollars) })));
    let workspaces = WORKSPACES.map(|(name, dollars)| (name, json!({ "organisation": organisation_of(name), "limits": monthly(dollars) })));
    format!("organisations: {}\nworkspaces: {}\n", Value::from_iter(organisations), Value::from_iter(workspaces))
}

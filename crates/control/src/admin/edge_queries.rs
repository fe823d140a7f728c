//! The read routes for data that only edges have. A control node asks all edges of the mesh and merges their results.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tidegate_admin::read::{BudgetList, EdgeQuery, EdgeSettings, Explanation, FailureList, FailureQuery, Owner, RequestList, RequestQuery};
use tidegate_admin::{AdminError, Json, Result};
use tidegate_proto::v1::QueryEdgesRequest;

use super::Admin;

pub(super) async fn requests(admin: &Admin, query: RequestQuery) -> RequestList {
    let size = query.page_size();
    // With many edges, each has few of the newest requests. Too low a guess only makes the page shorter.
    let per_edge = (4 * size / admin.parts.edges.estimated_count()).clamp(size.min(10), size);
    let query = EdgeQuery::Requests(Box::new(RequestQuery { limit: Some(per_edge as u64), ..query }));
    let Results { values, missing, .. } = send(admin, &query, Reach::AllEdges).await;
    RequestList { missing, ..RequestList::merge(values, size) }
}

pub(super) async fn explain(admin: &Admin, id: &str) -> Result<Explanation> {
    let Results { mut values, missing, .. } = send(admin, &EdgeQuery::Explain(id.to_owned()), Reach::AllEdges).await;
    values.pop().ok_or_else(|| match missing.as_slice() {
        [] => AdminError::not_found("no edge has this request: it is older than `generations` keeps, or its edge has restarted"),
        _ => AdminError::not_found(format!("no edge that responded has this request; no response from {}", missing.join(", "))),
    })
}

pub(super) async fn failures(admin: &Admin, query: FailureQuery) -> FailureList {
    let Results { values, missing, .. } = send(admin, &EdgeQuery::Failures(query), Reach::AllEdges).await;
    FailureList { missing, ..FailureList::merge(values) }
}

pub(super) async fn budgets(admin: &Admin, owners: Vec<Owner>) -> BudgetList {
    let query = EdgeQuery::Budgets(owners);
    let mut results: Results<BudgetList> = send(admin, &query, Reach::OnePerRegion).await;
    if results.values.iter().flat_map(|list| &list.budgets).any(|budget| budget.edge.is_some()) {
        results = send(admin, &query, Reach::AllEdges).await;
    }
    let mut budgets: Vec<_> = results.values.into_iter().flat_map(|list| list.budgets).collect();
    budgets.sort_unstable();
    // Several edges report the same counter, each a moment apart.
    budgets.dedup_by(|a, b| *b == tidegate_admin::read::Budget { used_micro_usd: b.used_micro_usd, ..a.clone() });
    BudgetList { budgets, missing: results.missing.into_iter().chain(results.failed).collect() }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct EdgeSettingsList {
    /// Sorted by name.
    edges: Vec<EdgeSettings>,
    /// Who did not respond. Edges before 0.3.0 do not.
    missing: Vec<String>,
}

pub(super) async fn settings(admin: Admin) -> Json<EdgeSettingsList> {
    let Results::<EdgeSettings> { values: mut edges, missing, .. } = send(&admin, &EdgeQuery::Settings, Reach::AllEdges).await;
    edges.sort_unstable_by(|a, b| a.edge.cmp(&b.edge));
    Json(EdgeSettingsList { edges, missing })
}

#[derive(PartialEq)]
enum Reach {
    AllEdges,
    OnePerRegion,
}

struct Results<T> {
    values: Vec<T>,
    /// Who did not respond.
    missing: Vec<String>,
    /// The regions in which an edge responded with an error.
    failed: BTreeSet<String>,
}

async fn send<T: DeserializeOwned>(admin: &Admin, query: &EdgeQuery, reach: Reach) -> Results<T> {
    let json = serde_json::to_vec(query).unwrap_or_default().into();
    let (results, nodes) = admin.parts.edges.query(QueryEdgesRequest { json, one_per_region: reach == Reach::OnePerRegion }).await;
    let missing = nodes.iter().map(|node| format!("the edges of {node}")).collect();
    let mut all = Results { values: Vec::new(), missing, failed: BTreeSet::new() };
    for result in results {
        match serde_json::from_slice::<std::result::Result<T, String>>(&result.json) {
            Ok(Ok(value)) => all.values.push(value),
            Ok(Err(_)) => drop(all.failed.insert(result.region)),
            Err(_) => all.missing.push(format!("{} in {}", result.edge, result.region)),
        }
    }
    all.missing.sort_unstable();
    all
}

//! The routes for data that only edges have. A control node asks all edges of the mesh and merges their results.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidegate_admin::api::{ConnectionTests, EdgeSettingsList};
use tidegate_admin::read::{
    Activity, BatchList, BatchSummary, Budget, BudgetList, CapacityReport, ConnectionTest, Consumer, CounterQuery, EdgeQuery, EdgeSettings,
    Explanation, FailureList, FailureQuery, FileDeletion, FileList, Owner, TokenHolder,
};
use tidegate_admin::{AdminError, Json, Path, Result};
use tidegate_consensus::MemberStatus;
use tidegate_proto::Kind;
use tidegate_proto::v1::{EdgeQueryResult, QueryEdgesRequest, UsageEdge};

use super::Admin;
use super::request::{ReasonOnly, Write};

/// Makes the edges send their newest requests to the list, and returns those that did not.
pub(super) async fn send_requests(admin: &Admin) -> Vec<String> {
    let Results::<()> { missing, failed, .. } = send(admin, &EdgeQuery::SendRequests, Reach::AllEdges).await;
    missing.into_iter().chain(failed.iter().map(|region| format!("an edge in {region}"))).collect()
}

/// A request that its edge still has in memory.
pub(super) async fn explain(admin: &Admin, id: &str) -> Option<Explanation> {
    send(admin, &EdgeQuery::Explain(id.to_owned()), Reach::AllEdges).await.values.pop()
}

/// What policies did to a request, as far as its edge remembers.
pub(super) async fn notes(admin: &Admin, id: &str) -> Vec<String> {
    send::<Vec<String>>(admin, &EdgeQuery::Notes(id.to_owned()), Reach::AllEdges).await.values.concat()
}

pub(super) async fn failures(admin: &Admin, query: FailureQuery) -> FailureList {
    let Results { values, missing, silent_nodes, .. } = send(admin, &EdgeQuery::Failures(query), Reach::AllEdges).await;
    let members = admin.parts.proposer.agreement().status().members;
    let has_node =
        |region: &String| members.iter().any(|member| member.region == *region && silent_nodes.iter().all(|node| node.id != member.id));
    let regions_without_nodes = silent_nodes.iter().map(|node| node.region.clone()).filter(|region| !has_node(region)).collect();
    FailureList { missing, regions_without_nodes, ..FailureList::merge(values) }
}

pub(super) async fn capacity(admin: &Admin) -> CapacityReport {
    let Results { values, missing, .. } = send(admin, &EdgeQuery::Capacity, Reach::AllEdges).await;
    CapacityReport { missing, ..CapacityReport::merge(values) }
}

pub(super) async fn batches(admin: &Admin) -> BatchList {
    let Results { values, missing, failed, .. } = send(admin, &EdgeQuery::Batches, Reach::OnePerRegion).await;
    BatchList { missing: missing.into_iter().chain(failed).collect(), ..BatchList::merge(values) }
}

pub(super) async fn files(admin: &Admin) -> FileList {
    let Results { values, missing, failed, .. } = send(admin, &EdgeQuery::Files, Reach::OnePerRegion).await;
    FileList { missing: missing.into_iter().chain(failed).collect(), ..FileList::merge(values) }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct StoredId {
    /// As the client API has it.
    id: String,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Deleted {
    id: String,
}

pub(super) async fn cancel_batch(
    admin: Admin,
    Path(StoredId { id }): Path<StoredId>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<BatchSummary>> {
    let mut results = send::<Option<BatchSummary>>(&admin, &EdgeQuery::CancelBatch(id.clone()), Reach::OnePerRegion).await;
    let batch = results.values.iter_mut().find_map(Option::take).ok_or_else(|| results.not_found("batch", &id))?;
    admin.note(&context, format!("cancel the batch {id}")).await;
    Ok(Json(batch))
}

pub(super) async fn delete_file(
    admin: Admin,
    Path(StoredId { id }): Path<StoredId>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<Deleted>> {
    let mut results = send::<Option<FileDeletion>>(&admin, &EdgeQuery::DeleteFile(id.clone()), Reach::OnePerRegion).await;
    if let FileDeletion::InUse(batch) = results.values.iter_mut().find_map(Option::take).ok_or_else(|| results.not_found("file", &id))? {
        let message = format!("the batch `{batch}` still reads this file. Cancel it first");
        return Err(AdminError::new(http::StatusCode::CONFLICT, "file_in_use", message));
    }
    admin.note(&context, format!("delete the file {id}")).await;
    Ok(Json(Deleted { id }))
}

pub(super) async fn budgets(admin: &Admin, owners: Vec<Owner>) -> BudgetList {
    counters(admin, &EdgeQuery::Budgets(owners)).await
}

async fn counters(admin: &Admin, query: &EdgeQuery) -> BudgetList {
    let mut results: Results<BudgetList> = send(admin, query, Reach::OnePerRegion).await;
    // An edge without Redis counts by itself, and each edge finds only the users whom it has served.
    let finds_users = matches!(query, EdgeQuery::Budgets(_));
    let needs_all = |budget: &Budget| budget.edge.is_some() || (finds_users && budget.per_user);
    if results.values.iter().flat_map(|list| list.budgets.iter().chain(&list.users)).any(needs_all) {
        results = send(admin, query, Reach::AllEdges).await;
    }
    let mut all = BudgetList { missing: results.missing.into_iter().chain(results.failed).collect(), ..BudgetList::default() };
    for BudgetList { budgets, users, rates, .. } in results.values {
        all.budgets.extend(budgets);
        all.users.extend(users);
        all.rates.extend(rates);
    }
    for budgets in [&mut all.budgets, &mut all.users] {
        budgets.sort();
        // Several edges report the same counter, each a moment apart.
        budgets.dedup_by(|a, b| *b == Budget { used_micro_usd: b.used_micro_usd, rejecting: b.rejecting, ..a.clone() });
    }
    all.rates.sort();
    all.rates.dedup();
    all
}

/// What has no route of its own.
impl Admin {
    /// Every limit that applies to these API keys, with their own counters.
    pub async fn limits_of(&self, keys: Vec<String>) -> BudgetList {
        counters(self, &EdgeQuery::Limits(keys)).await
    }

    /// The counters that the query names, in each place that counts them.
    pub async fn counters(&self, query: CounterQuery) -> BudgetList {
        counters(self, &EdgeQuery::Counters(query)).await
    }

    /// Those with a budget whose newest spend the usage totals may lack. Each edge has an equal share of the list.
    pub async fn active_consumers(&self) -> Vec<Consumer> {
        let lists = send::<Vec<Consumer>>(self, &EdgeQuery::ActiveConsumers, Reach::AllEdges).await.values;
        let mut ranked: Vec<(Consumer, usize)> = lists.into_iter().flat_map(|list| list.into_iter().zip(0..)).collect();
        ranked.sort();
        ranked.dedup_by(|a, b| a.0 == b.0);
        ranked.sort_by_key(|(_, rank)| *rank);
        ranked.into_iter().take(MOST_ACTIVE).map(|(consumer, _)| consumer).collect()
    }

    /// When any edge last accepted each of these API keys, in Unix seconds, as far as edges remember.
    pub async fn last_used(&self, ids: Vec<String>) -> BTreeMap<String, u64> {
        let mut newest = BTreeMap::<String, u64>::new();
        for (id, at) in send::<BTreeMap<String, u64>>(self, &EdgeQuery::LastUsed(ids), Reach::AllEdges).await.values.into_iter().flatten() {
            newest.entry(id).and_modify(|known| *known = at.max(*known)).or_insert(at);
        }
        newest
    }

    /// Who has this JWT. Only edges have the keys of issuers.
    pub async fn token_holder(&self, token: String) -> Option<TokenHolder> {
        send::<Option<TokenHolder>>(self, &EdgeQuery::TokenHolder(token), Reach::OnePerRegion).await.values.into_iter().flatten().next()
    }

    /// The counters of all edges.
    pub async fn activity(&self) -> Activity {
        let Results { values, missing, .. } = send(self, &EdgeQuery::Activity, Reach::AllEdges).await;
        Activity { missing, ..Activity::merge(values) }
    }
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct ProviderSlug {
    slug: String,
}

/// The client names only the provider. Edges use the address and the credentials of the configuration that they have.
pub(super) async fn test_connection(
    admin: Admin,
    Path(ProviderSlug { slug }): Path<ProviderSlug>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<ConnectionTests>> {
    if admin.parts.published.load().get(Kind::Provider, &slug).is_none() {
        return Err(AdminError::not_found(format!("no provider `{slug}`: apply it first")));
    }
    let query = EdgeQuery::TestConnection(slug.clone());
    let action = format!("test the connection to {slug}");
    let (Results { values: mut edges, missing, .. }, _) = tokio::join!(connection_tests(&admin, &query), admin.note(&context, action));
    edges.sort_by(|a, b| (&a.region, &a.edge).cmp(&(&b.region, &b.edge)));
    Ok(Json(ConnectionTests { edges, missing }))
}

/// In a staged rollout, few edges have a new provider. The others make no call.
async fn connection_tests(admin: &Admin, query: &EdgeQuery) -> Results<ConnectionTest> {
    let has_called = |test: &ConnectionTest| !test.credentials.is_empty();
    let first = send(admin, query, Reach::OnePerRegion).await;
    if first.values.is_empty() || first.values.iter().any(has_called) {
        return first;
    }
    let mut all = send(admin, query, Reach::AllEdges).await;
    all.values.retain(has_called);
    if all.values.is_empty() { first } else { all }
}

pub(super) async fn settings(admin: Admin) -> Json<EdgeSettingsList> {
    let Results::<EdgeSettings> { values: mut edges, missing, .. } = send(&admin, &EdgeQuery::Settings, Reach::AllEdges).await;
    edges.sort_by(|a, b| a.edge.cmp(&b.edge));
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
    /// The control nodes that did not respond.
    silent_nodes: Vec<MemberStatus>,
}

impl<T> Results<T> {
    fn not_found(&self, what: &str, id: &str) -> AdminError {
        let silent: Vec<&str> = self.missing.iter().chain(&self.failed).map(String::as_str).collect();
        if silent.is_empty() {
            return AdminError::not_found(format!("no region has the {what} `{id:.100}`"));
        }
        let message =
            format!("the {what} `{id:.100}` was not reached: the edges or the file store of {} failed. See their logs", silent.join(", "));
        AdminError::unavailable("storage_unavailable", message)
    }
}

async fn send<T: DeserializeOwned>(admin: &Admin, query: &EdgeQuery, reach: Reach) -> Results<T> {
    let json = serde_json::to_vec(query).unwrap_or_default().into();
    let is_of_store = matches!(query, EdgeQuery::Batches | EdgeQuery::Files | EdgeQuery::CancelBatch(_) | EdgeQuery::DeleteFile(_));
    let extra_seconds = if is_of_store || matches!(query, EdgeQuery::TestConnection(_)) { TEST_SECONDS } else { 0 };
    let (results, silent_nodes) =
        admin.parts.edges.query(QueryEdgesRequest { json, one_per_region: reach == Reach::OnePerRegion, extra_seconds }).await;
    let mut all = Results { values: Vec::new(), missing: Vec::new(), failed: BTreeSet::new(), silent_nodes };
    if !all.silent_nodes.is_empty() {
        let nodes: Vec<_> = all.silent_nodes.iter().map(|node| (&*node.name, &*node.region)).collect();
        all.missing = unreached(&nodes, &admin.edges_that_may_serve().await, &results, &reach);
    }
    for result in results {
        match serde_json::from_slice::<std::result::Result<T, String>>(&result.json) {
            Ok(Ok(value)) => all.values.push(value),
            Ok(Err(_)) => drop(all.failed.insert(result.region)),
            Err(_) => all.missing.push(format!("{} in {}", result.edge, result.region)),
        }
    }
    all.missing.sort();
    all
}

/// The edges that a query has missed because of `silent_nodes`, which are names with regions. The edges of a node that has stopped follow
/// another one within seconds, and are then not missing.
fn unreached(silent_nodes: &[(&str, &str)], known: &[UsageEdge], results: &[EdgeQueryResult], reach: &Reach) -> Vec<String> {
    let responding_regions: BTreeSet<&str> = results.iter().map(|result| &*result.region).collect();
    let responding_edges: BTreeSet<&str> = results.iter().map(|result| &*result.edge).collect();
    let mut missing = BTreeSet::new();
    for UsageEdge { region, name, .. } in known {
        if !responding_regions.contains(&**region) {
            missing.insert(format!("the edges in {region}"));
        } else if *reach == Reach::AllEdges && !responding_edges.contains(&**name) {
            missing.insert(format!("{name} in {region}"));
        }
    }
    for (node, region) in silent_nodes {
        // Its region may have been cut off before any usage arrived from there.
        if !responding_regions.contains(region) && known.iter().all(|edge| edge.region != *region) {
            missing.insert(format!("the edges of {node}"));
        }
    }
    missing.into_iter().collect()
}

/// The counters of each are read next.
const MOST_ACTIVE: usize = 300;
/// An edge waits this long for a provider or an object store.
const TEST_SECONDS: u32 = 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edges_that_respond_through_another_node_are_not_missing() {
        let region = |name: &str| name[..2].to_owned();
        let known = ["eu-1", "eu-2", "us-1"].map(|name| UsageEdge { name: name.to_owned(), region: region(name), ..UsageEdge::default() });
        let table: [(&str, &[&str], Reach, &[&str]); 5] = [
            ("eu", &["eu-1", "eu-2", "us-1"], Reach::AllEdges, &[]),
            ("eu", &["eu-1", "us-1"], Reach::AllEdges, &["eu-2 in eu"]),
            ("eu", &["eu-1", "us-1"], Reach::OnePerRegion, &[]),
            ("eu", &["us-1"], Reach::OnePerRegion, &["the edges in eu"]),
            ("ap", &["eu-1", "eu-2", "us-1"], Reach::AllEdges, &["the edges of control-1"]),
        ];
        for (region_of_node, responding, reach, expected) in table {
            let result = |name: &&str| EdgeQueryResult { edge: (*name).to_owned(), region: region(name), ..EdgeQueryResult::default() };
            let results: Vec<_> = responding.iter().map(result).collect();
            assert_eq!(unreached(&[("control-1", region_of_node)], &known, &results, &reach), expected, "{responding:?}");
        }
    }
}

//! Admin routes for history: revisions, prices, the audit log and rollbacks.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use http::StatusCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::api::ProviderOutline;
use tidegate_admin::api::requests::RollbackRequest;
use tidegate_admin::api::{
    AuditLine, AuditLineChange, AuditLog, ChangeAction, ChangedName, IdView, PlanView, RejectingEdge, RevisionDetails, RevisionHead,
    RevisionList, RevisionSummary, Written,
};
use tidegate_admin::{AdminError, Json, Path, Permission, Query, Result, Role};
use tidegate_proto::v1::{AuditChange, AuditEntry, Change, ResourceId, Revision, RevisionChange, Rollback, command};
use tidegate_proto::{Kind, Problem};

use super::Admin;
use super::change::{ATTEMPTS, expect_revision, plan_view};
use super::configuration::parse_kind;
use super::privileges::{Review, Staging, authorize};
use super::request::{Consistency, Write, WriteContext};
use super::validation::Secrets;
use super::views::{change_view, spec_view};
use crate::log::state::{Id, State};

/// Lines in one response: the default, and the maximum.
const PAGE: u64 = 100;
const LARGEST_PAGE: u64 = 1_000;

fn page_size(limit: Option<u64>) -> usize {
    limit.unwrap_or(PAGE).min(LARGEST_PAGE) as usize
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct HistoryQuery {
    /// With `name`: only revisions that changed this resource.
    kind: Option<String>,
    /// With `kind`.
    name: Option<String>,
    /// The page size: 100 by default, at most 1,000.
    limit: Option<u64>,
}

pub(super) async fn list(admin: Admin, consistency: Consistency, Query(query): Query<HistoryQuery>) -> Result<Json<RevisionList>> {
    let limit = page_size(query.limit);
    let wanted = match (query.kind, query.name) {
        (Some(kind), Some(name)) => Some(Id::new(parse_kind(&kind)?, &name)),
        (None, None) => None,
        _ => return Err(AdminError::bad_request("give `kind` and `name` together, or neither")),
    };
    let state = admin.read(consistency).await?;
    let history = state.history();
    let revisions = match &wanted {
        None => history.revisions().rev().take(limit).map(|revision| summary(revision)).collect(),
        Some(id) => {
            let versions: Vec<_> = history.of(id).collect();
            let newest = versions.into_iter().rev().take(limit);
            newest
                .map(|(revision, after)| RevisionSummary {
                    spec: Some(after.map(|after| spec_view(id, &after.body)).unwrap_or_default()),
                    ..summary(revision)
                })
                .collect()
        }
    };
    Ok(Json(RevisionList { revision: state.revision(), oldest: history.floor(), revisions }))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct RevisionPath {
    pub(super) revision: u64,
}

pub(super) async fn revision(admin: Admin, Path(path): Path<RevisionPath>, consistency: Consistency) -> Result<Json<RevisionDetails>> {
    let state = admin.read(consistency).await?;
    let revision = find(&state, path.revision)?;
    let changes = revision.changes.iter().map(|RevisionChange { id, before, after }| {
        let [before, after] = [before, after].map(|resource| resource.as_ref().map(|resource| &resource.body));
        change_view(&Id::from(&id.clone().unwrap_or_default()), before, after)
    });
    Ok(Json(RevisionDetails { head: head(revision), changes: changes.collect() }))
}

fn find(state: &State, number: u64) -> Result<&Revision> {
    let floor = state.history().floor();
    let unknown =
        || AdminError::not_found(format!("revision {number} changed nothing that is declared, or is older than revision {floor}"));
    state.history().get(number).map(|revision| &**revision).ok_or_else(unknown)
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct PriceQuery {
    /// Only prices of this endpoint.
    endpoint: Option<String>,
    /// The page size: 100 by default, at most 1,000.
    limit: Option<u64>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct PriceList {
    /// The revision that was read.
    revision: u64,
    /// Newest first.
    changes: Vec<PriceChange>,
}

#[derive(Serialize, JsonSchema)]
struct PriceChange {
    endpoint: String,
    revision: u64,
    /// Unix milliseconds.
    time_ms: u64,
    /// As in a configuration file. Null if the endpoint was removed.
    prices: Value,
}

pub(super) async fn prices(admin: Admin, consistency: Consistency, Query(query): Query<PriceQuery>) -> Result<Json<PriceList>> {
    let state = admin.read(consistency).await?;
    let changes = state
        .prices()
        .changes()
        .rev()
        .filter(|change| query.endpoint.as_ref().is_none_or(|endpoint| change.endpoint == *endpoint))
        .take(page_size(query.limit))
        .map(|change| PriceChange {
            endpoint: change.endpoint.clone(),
            revision: change.index,
            time_ms: change.time_ms,
            prices: serde_json::from_slice(&change.prices).unwrap_or_default(),
        })
        .collect();
    Ok(Json(PriceList { revision: state.revision(), changes }))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct AuditQuery {
    /// Only entries older than this index.
    before: Option<u64>,
    /// The page size: 100 by default, at most 1,000.
    limit: Option<u64>,
}

pub(super) async fn audit(admin: Admin, consistency: Consistency, Query(query): Query<AuditQuery>) -> Result<Json<AuditLog>> {
    let state = admin.read(consistency).await?;
    let entries = state.audit().entries().rev().filter(|entry| query.before.is_none_or(|before| entry.index < before));
    let entries = entries.take(page_size(query.limit)).map(|entry| audit_line(entry).into()).collect();
    Ok(Json(AuditLog { archived: state.audit().dropped(), entries }))
}

#[derive(Serialize, JsonSchema)]
pub(super) struct RollbackResponse {
    #[serde(flatten)]
    plan: PlanView,
    /// Edges that rejected their configuration before this rollback. It takes effect there only if it removes the cause.
    rejecting_edges: Vec<RejectingEdge>,
    /// Absent in a dry run.
    #[serde(flatten)]
    written: Option<Written>,
}

pub(super) async fn rollback(admin: Admin, Write(context, request): Write<RollbackRequest>) -> Result<Json<RollbackResponse>> {
    if !request.dry_run {
        context.principal.may(Permission::Needs(Role::Operator))?;
        context.needs_reason()?;
    }
    // Every new key or token holder advances the revision. Unless the client expects one, the rollback is planned again on the new state.
    let mut retries = if request.expected_revision.is_some() { 0 } else { ATTEMPTS - 1 };
    loop {
        match try_rollback(&admin, &context, &request).await {
            Err(error) if error.code == "conflict" && retries > 0 => retries -= 1,
            outcome => return outcome,
        }
    }
}

async fn try_rollback(admin: &Admin, context: &WriteContext, request: &RollbackRequest) -> Result<Json<RollbackResponse>> {
    let edges = admin.connected().await;
    let state = admin.read(context.consistency).await?;
    let Some(mut wanted) = state.history().back_to(request.to) else {
        let message = format!("history reaches back to revision {} only", state.history().floor());
        return Err(AdminError::new(StatusCode::UNPROCESSABLE_ENTITY, "too_old", message));
    };
    let only = request.only.map(|number| changed_by(&state, number)).transpose()?;
    let is_restored = |id: &Id| only.as_ref().is_none_or(|ids| ids.contains(id));
    wanted.retain(|id, _| is_restored(id));
    wanted.retain(|id, body| state.newest().get(id).map(|resource| &resource.body) != body.as_ref());
    let stay = state.keep_used_owners(&mut wanted, |_| false);
    let missing = missing_secrets(&state, &wanted);
    if !missing.is_empty() {
        return Err(AdminError::invalid(missing));
    }
    let mut managers = state.history().managers_at(request.to);
    managers.retain(|id, _| is_restored(id) && !stay.contains_key(id));
    let keeps_credits = state.keep_credits(&mut wanted, &mut managers);
    let keeps_decisions = state.keep_issuer_decisions(&mut wanted, &mut managers);
    let mut plan = plan_view(&state, &wanted, &managers, &stay, request.dry_run);
    let mut completed = false;
    if let Err(problems) = admin.validate(&state, &edges, &wanted, &Secrets::new(), !request.staged).await {
        // The revision may need changes that a rollout has not brought to every edge yet: these are then added.
        let unsettled = state.unsettled();
        if request.staged || unsettled.is_empty() {
            return Err(problems);
        }
        for (id, newest) in unsettled {
            wanted.entry(id).or_insert(newest);
        }
        admin.validate(&state, &edges, &wanted, &Secrets::new(), true).await?;
        completed = true;
    }
    admin.reject_lockouts(&state, &wanted).await?;
    let review = Review { inspect: &admin.parts.inspect, state: &state, changes: &wanted, secrets: &Secrets::new() };
    plan.needs = review.needed_roles();
    let rejecting_edges = edges.rejecting;
    if request.dry_run {
        return Ok(Json(RollbackResponse { plan, rejecting_edges, written: None }));
    }
    authorize(&context.principal, &plan)?;
    let bindings = review.bindings(wanted.keys(), Staging::of(!request.staged));
    // The roles were checked against this state, so no other may be changed. With an older revision, this may be a repeated request.
    if request.expected_revision > Some(state.revision()) {
        expect_revision(&state, request.expected_revision)?;
    }
    let expected_revision = request.expected_revision.or(Some(state.revision()));
    let rollback = match only.is_none() && stay.is_empty() && !keeps_credits && !keeps_decisions && !completed && bindings.is_empty() {
        true => command::Body::Rollback(Rollback { to: request.to, expected_revision, staged: request.staged }),
        // A `Rollback` undoes exactly what has changed since. Here something is left out or added, so the changes are named.
        false => command::Body::Change(Change {
            expected_revision,
            bindings,
            ownership: state.ownership_of(managers),
            ..state.change_to(wanted, !request.staged)
        }),
    };
    let applied = admin.write(context, rollback).await?;
    Ok(Json(RollbackResponse { plan, rejecting_edges, written: Some((&applied).into()) }))
}

fn changed_by(state: &State, revision: u64) -> Result<BTreeSet<Id>> {
    Ok(find(state, revision)?.changes.iter().filter_map(|change| change.id.as_ref()).map(Id::from).collect())
}

/// Secrets that were removed with their providers. History does not keep secrets, and edges would reject a provider without one.
fn missing_secrets(state: &State, wanted: &BTreeMap<Id, Option<Bytes>>) -> Vec<Problem> {
    let providers = wanted.iter().filter(|(id, _)| id.kind() == Some(Kind::Provider));
    let missing = providers.flat_map(|(id, body)| {
        let spec: Value = body.as_ref().and_then(|body| serde_json::from_slice(body).ok()).unwrap_or_default();
        let names = ProviderOutline::of(&spec).sealed().into_iter();
        names.filter(move |name| state.get(Kind::Credential, &format!("{}/{name}", id.name())).is_none()).map(move |name| Problem {
            resource: Some(id.into()),
            path: "credentials".to_owned(),
            message: format!("the secret `{name}` went with the provider"),
            help: vec!["declare the provider again with `tidegate apply`, which gives its secrets, then go back".to_owned()],
        })
    });
    missing.collect()
}

fn head(revision: &Revision) -> RevisionHead {
    RevisionHead { revision: revision.index, time_ms: revision.time_ms, actor: revision.actor.clone(), reason: revision.reason.clone() }
}

fn summary(revision: &Revision) -> RevisionSummary {
    let changes = revision.changes.iter().map(|change| ChangedName {
        action: ChangeAction::between(change.before.as_ref(), change.after.as_ref()),
        id: change.id.clone().unwrap_or_default().into(),
    });
    RevisionSummary { head: head(revision), changes: changes.collect(), spec: None }
}

fn audit_line(entry: &AuditEntry) -> AuditLine {
    let AuditEntry { index, time_ms, actor, reason, action, request_id, changes, more, previous, hash } = entry.clone();
    let changes = changes.into_iter().map(|change| AuditLineChange {
        id: change.id.unwrap_or_default().into(),
        before: HEXLOWER.encode(&change.before),
        after: HEXLOWER.encode(&change.after),
        old_values: change.old_values,
        new_values: change.new_values,
    });
    AuditLine {
        index,
        time_ms,
        actor,
        reason,
        action,
        request_id,
        changes: changes.collect(),
        more,
        previous: HEXLOWER.encode(&previous),
        hash: HEXLOWER.encode(&hash),
    }
}

/// Parses an entry of `GET /audit`, to check the chain with [`verify_audit`](crate::log::state::verify_audit). `None` if it is malformed.
#[must_use]
pub fn audit_entry(line: &AuditLine) -> Option<AuditEntry> {
    let AuditLine { index, time_ms, actor, reason, action, request_id, changes, more, previous, hash } = line.clone();
    let unhex = |text: &str| HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok().map(bytes::Bytes::from);
    let changes = changes.into_iter().map(|AuditLineChange { id: IdView { kind, name }, before, after, old_values, new_values }| {
        Some(AuditChange { id: Some(ResourceId { kind, name }), before: unhex(&before)?, after: unhex(&after)?, old_values, new_values })
    });
    let changes = changes.collect::<Option<_>>()?;
    let previous = unhex(&previous)?;
    let hash = unhex(&hash)?;
    Some(AuditEntry { index, time_ms, actor, reason, action, request_id, changes, more, previous, hash })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::machine::Machine;
    use crate::log::state::verify_audit as verify;
    use prost::Message;
    use serde_json::json;
    use tidegate_proto::v1::{Command, Resource};

    #[test]
    fn what_is_shown_of_the_audit_log_can_be_checked() {
        let mut machine = Machine::new();
        for index in 1..=3_u64 {
            let id = Some(ResourceId { kind: "model".into(), name: format!("m{index}") });
            let upserts = vec![Resource { id, body: "{}".into(), revision: 0 }];
            let change = Change { upserts, immediate: true, ..Change::default() };
            let command =
                Command { actor: "a".into(), reason: "b".into(), body: Some(command::Body::Change(change)), ..Command::default() };
            machine.apply(index, 1, command.encode_to_vec().into());
        }
        let state = machine.published().load();
        let shown: Vec<Value> = state.audit().entries().map(|entry| json!(audit_line(entry))).collect();
        let audit_entry = |line: &Value| audit_entry(&AuditLine::deserialize(line).unwrap());
        let read = |lines: &[Value]| lines.iter().map(audit_entry).collect::<Option<Vec<_>>>();
        let whole = read(&shown).unwrap();
        assert_eq!(whole.len(), 3);
        assert!(whole.iter().zip(state.audit().entries()).all(|(read, entry)| *read == **entry));
        assert_eq!(verify(&[], &whole), Ok(()));
        for (field, value) in [("actor", json!("c")), ("time_ms", json!(7)), ("more", json!(1)), ("changes", json!([]))] {
            let mut altered = shown.clone();
            altered[1][field] = value;
            assert!(verify(&[], &read(&altered).unwrap()).is_err(), "{field}");
        }
        for wrong in ["abc", "zz", "+1"] {
            let mut broken = shown[0].clone();
            broken["hash"] = json!(wrong);
            assert_eq!(audit_entry(&broken), None, "{wrong}");
        }
    }
}

//! Declared things: what there is, what a change would do, and the change.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;
use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::{AdminError, Json, Path, Permission, Query, Result, Role};
use tidegate_proto::v1::{Change, RefusalCode, SealedCredential, command};
use tidegate_proto::{Kind, Problem};

use super::Admin;
use super::credentials::{fingerprint, seal};
use super::privileges::{NeededRole, Review, Staging, authorize};
use super::request::{Consistency, Write, WriteContext};
use super::validation::{RejectingEdge, Secrets};
use super::views::{ChangeView, IdView, ResourceView, Written};
use crate::proposer::SubmitError;
use crate::state::{Id, ResourceSet, State};

/// Kinds that a change may name.
pub(super) const DECLARED: [Kind; 11] = [
    Kind::Defaults,
    Kind::Routing,
    Kind::Provider,
    Kind::Model,
    Kind::Endpoint,
    Kind::Preset,
    Kind::Class,
    Kind::Guardrail,
    Kind::Issuer,
    Kind::Organisation,
    Kind::Workspace,
];

/// How often a change is planned again because the state has changed meanwhile.
const ATTEMPTS: usize = 5;

#[derive(Deserialize, JsonSchema)]
pub(super) struct ResourceQuery {
    /// Only resources of this kind.
    kind: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResourceList {
    /// The revision that was read.
    revision: u64,
    resources: Vec<ResourceView>,
}

pub(super) async fn list(admin: Admin, consistency: Consistency, Query(query): Query<ResourceQuery>) -> Result<Json<ResourceList>> {
    let kind = query.kind.as_deref().map(parse_kind).transpose()?;
    let state = admin.read(consistency).await?;
    let resources = state.newest().iter().filter(|(id, _)| kind.is_none_or(|kind| id.kind() == Some(kind)));
    let resources = resources.map(|(id, resource)| ResourceView::new(id, resource)).collect();
    Ok(Json(ResourceList { revision: state.revision(), resources }))
}

pub(super) async fn get(admin: Admin, Path(path): Path<ResourceName>, consistency: Consistency) -> Result<Json<ResourceView>> {
    let id = Id::new(parse_kind(&path.kind)?, &path.name);
    let state = admin.read(consistency).await?;
    match state.newest().get(&id) {
        Some(resource) => Ok(Json(ResourceView::new(&id, resource))),
        None => Err(AdminError::not_found(format!("no {id}"))),
    }
}

/// A change of the configuration.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ChangeRequest {
    #[serde(default)]
    upserts: Vec<Upsert>,
    #[serde(default)]
    removes: Vec<ResourceName>,
    /// Secrets of providers among the upserts.
    #[serde(default)]
    secrets: Vec<SecretInput>,
    /// Removes every declared thing that is not among the upserts; an organisation or workspace that keys belong to only when it is among
    /// the removes.
    #[serde(default)]
    prune: bool,
    expected_revision: Option<u64>,
    /// Every edge gets it at once.
    #[serde(default)]
    immediate: bool,
    #[serde(default)]
    dry_run: bool,
    /// The reason for the change, for the audit log.
    #[serde(default, rename = "reason")]
    _reason: String,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Upsert {
    kind: String,
    name: String,
    spec: Value,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResourceName {
    kind: String,
    name: String,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SecretInput {
    provider: String,
    credential: String,
    /// Without it the secret has to be there already.
    #[schemars(with = "Option<String>")]
    secret: Option<SecretString>,
    /// Where the caller looked for it, for messages.
    reference: Option<String>,
}

/// A change against a state.
pub(super) struct Plan {
    /// The resources that change, with their new bodies; `None` removes one.
    changes: BTreeMap<Id, Option<Bytes>>,
    /// Owners that would be removed but stay because keys belong to them, with the number of these keys.
    kept: BTreeMap<Id, usize>,
    /// Positions of secrets that are new or have changed.
    secrets: Vec<usize>,
    immediate: bool,
}

/// What a change or a rollback does.
#[derive(Serialize, JsonSchema)]
pub(super) struct PlanView {
    /// The revision that the change was compared with.
    pub(super) base_revision: u64,
    pub(super) dry_run: bool,
    pub(super) changes: Vec<ChangeView>,
    /// Organisations and workspaces that would be removed, but stay because keys belong to them.
    pub(super) kept: Vec<UsedOwner>,
    /// The roles that it needs besides `operator`.
    pub(super) needs: Vec<NeededRole>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct UsedOwner {
    #[serde(flatten)]
    id: IdView,
    /// The number of keys that belong to it.
    keys: usize,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ChangeResponse {
    #[serde(flatten)]
    plan: PlanView,
    /// Organisations and workspaces that are removed by name although keys belong to them. These keys stop working.
    orphaned: Vec<UsedOwner>,
    /// Secrets that are new or changed.
    secrets: Vec<CredentialName>,
    /// Why all edges get the change at once although `immediate` is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_staged: Option<String>,
    /// Edges that rejected their configuration before this change. It takes effect there only if it removes the cause.
    rejecting_edges: Vec<RejectingEdge>,
    /// Absent in a dry run.
    #[serde(flatten)]
    written: Option<Written>,
}

#[derive(Serialize, JsonSchema)]
struct CredentialName {
    provider: String,
    credential: String,
}

pub(super) async fn plan(admin: Admin, Write(context, request): Write<ChangeRequest>) -> Result<Json<ChangeResponse>> {
    run(admin, context, ChangeRequest { dry_run: true, ..request }).await
}

pub(super) async fn apply(admin: Admin, Write(context, request): Write<ChangeRequest>) -> Result<Json<ChangeResponse>> {
    if !request.dry_run {
        context.principal.may(Permission::Needs(Role::Operator))?;
        context.needs_reason()?;
    }
    run(admin, context, request).await
}

async fn run(admin: Admin, context: WriteContext, request: ChangeRequest) -> Result<Json<ChangeResponse>> {
    let wanted = wanted(&request)?;
    let edges = admin.connected().await;
    let mut refusal = None;
    for _ in 0..ATTEMPTS {
        let state = admin.read(context.consistency).await?;
        expect_revision(&state, request.expected_revision)?;
        let plan = planned(&state, &wanted, &request)?;
        let secrets = plan.secrets.iter().map(|position| &request.secrets[*position]);
        let secrets: Secrets =
            secrets.filter_map(|new| Some((format!("{}/{}", new.provider, new.credential), new.secret.clone()?))).collect();
        let review = Review { inspect: &admin.parts.inspect, state: &state, changes: &plan.changes, secrets: &secrets };
        let moved = if plan.immediate { None } else { review.moves_with_new_secret() };
        let immediate = plan.immediate || moved.is_some();
        admin.validate((&state, &edges), &plan.changes, &secrets, immediate).await?;
        admin.reject_permissive(&state, &plan.changes)?;
        let response = ChangeResponse {
            not_staged: moved.map(|id| format!("the new secret of {id} must not reach its old destination")),
            rejecting_edges: edges.rejecting.clone(),
            ..described(&state, &plan, &request, review.needed_roles())
        };
        if request.dry_run {
            return Ok(Json(response));
        }
        authorize(&context.principal, &response.plan.needs)?;
        let change = admin.change(review, &plan, &request, immediate)?;
        match admin.write(&context, command::Body::Change(change)).await {
            Ok(applied) => return Ok(Json(ChangeResponse { written: Some((&applied).into()), ..response })),
            // Another change came first: plan again on the new state.
            Err(SubmitError::Refused(refused)) if refused.code() == RefusalCode::Conflict && request.expected_revision.is_none() => {
                refusal = Some(refused);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(refusal.unwrap_or_default().into())
}

/// A change is checked against this state, so it must not be written for another revision.
pub(super) fn expect_revision(state: &State, expected: Option<u64>) -> Result<()> {
    let Some(expected) = expected.filter(|expected| *expected != state.revision()) else { return Ok(()) };
    let message = format!("revision {expected} was expected, the state is at revision {}", state.revision());
    Err(AdminError::new(http::StatusCode::CONFLICT, "conflict", message))
}

impl Admin {
    fn change(&self, review: Review<'_>, plan: &Plan, request: &ChangeRequest, immediate: bool) -> Result<Change> {
        let (state, staging) = (review.state, Staging::of(immediate));
        let mut change =
            Change { bindings: review.bindings(plan.changes.keys(), staging), ..state.change_to(plan.changes.clone(), immediate) };
        for position in &plan.secrets {
            let SecretInput { provider, credential, secret: Some(secret), .. } = &request.secrets[*position] else { continue };
            let destinations = review.destinations_of_new(provider, credential, staging);
            change.credentials.push(SealedCredential { destinations, ..seal(&self.parts, state, provider, credential, secret)? });
        }
        Ok(change)
    }
}

fn wanted(request: &ChangeRequest) -> Result<BTreeMap<Id, Option<Bytes>>> {
    let mut wanted = BTreeMap::new();
    for Upsert { kind, name, spec } in &request.upserts {
        let id = declared(kind, name)?;
        // The order of a preset's fields is part of what a model reads.
        let spec = if id.kind() == Some(Kind::Preset) { spec.clone() } else { canonical(spec.clone()) };
        if wanted.insert(id.clone(), Some(spec.to_string().into())).is_some() {
            return Err(AdminError::bad_request(format!("{id} is given twice")));
        }
    }
    for ResourceName { kind, name } in &request.removes {
        let id = declared(kind, name)?;
        if wanted.insert(id.clone(), None).is_some() {
            return Err(AdminError::bad_request(format!("{id} is given twice")));
        }
    }
    Ok(wanted)
}

fn planned(state: &State, wanted: &BTreeMap<Id, Option<Bytes>>, request: &ChangeRequest) -> Result<Plan> {
    let mut changes = wanted.clone();
    if request.prune {
        for kind in DECLARED {
            for (id, _) in state.newest().of_kind(kind) {
                changes.entry(id.clone()).or_insert(None);
            }
        }
    }
    changes.retain(|id, body| state.newest().get(id).map(|resource| &resource.body) != body.as_ref());
    let kept = state.keep_used_owners(&mut changes, |id| wanted.contains_key(id));
    let mut secrets = Vec::new();
    let mut problems = Vec::new();
    let mut seen = BTreeSet::new();
    for (position, SecretInput { provider, credential, secret, reference }) in request.secrets.iter().enumerate() {
        let name = format!("{provider}/{credential}");
        if !seen.insert(name.clone()) {
            return Err(AdminError::bad_request(format!("secret `{name}` is given twice")));
        }
        let present = state.get(Kind::Credential, &name).and_then(|resource| SealedCredential::decode(resource.body.clone()).ok());
        match (secret, present) {
            (Some(secret), Some(present)) if present.fingerprint == fingerprint(&present.cluster, &name, secret) => {}
            (Some(_), _) => secrets.push(position),
            (None, Some(_)) => {}
            (None, None) => problems.push(Problem {
                resource: Some((&Id::new(Kind::Provider, provider)).into()),
                path: "credentials".to_owned(),
                message: format!("the secret `{credential}` is neither given nor in the agreed state"),
                help: vec![match reference {
                    Some(reference) => format!("make `{reference}` available where this is applied, and apply again"),
                    None => "give it with the change".to_owned(),
                }],
            }),
        }
    }
    if !problems.is_empty() {
        return Err(AdminError::invalid(problems));
    }
    // The first declaration is not staged, because there is nothing before it to protect. Staged, it would leave most edges without a model, and yet
    // ready: an organisation in it, which is never staged, makes them so.
    let immediate = request.immediate || state.settled().of_kind(Kind::Endpoint).next().is_none();
    Ok(Plan { changes, kept, secrets, immediate })
}

fn described(state: &State, plan: &Plan, request: &ChangeRequest, needs: Vec<NeededRole>) -> ChangeResponse {
    let secrets = plan.secrets.iter().map(|position| &request.secrets[*position]);
    ChangeResponse {
        plan: PlanView {
            base_revision: state.revision(),
            dry_run: request.dry_run,
            changes: changes(state.newest(), &plan.changes),
            kept: with_keys(&plan.kept),
            needs,
        },
        orphaned: with_keys(&state.keys_of_removed_owners(&plan.changes)),
        secrets: secrets
            .map(|secret| CredentialName { provider: secret.provider.clone(), credential: secret.credential.clone() })
            .collect(),
        not_staged: None,
        rejecting_edges: Vec::new(),
        written: None,
    }
}

/// Owners and how many keys belong to them.
pub(super) fn with_keys(owners: &BTreeMap<Id, usize>) -> Vec<UsedOwner> {
    owners.iter().map(|(id, keys)| UsedOwner { id: id.into(), keys: *keys }).collect()
}

/// What changes would do to a set.
pub(super) fn changes(set: &ResourceSet, changes: &BTreeMap<Id, Option<Bytes>>) -> Vec<ChangeView> {
    changes.iter().map(|(id, after)| ChangeView::new(id, set.get(id).map(|resource| &resource.body), after.as_ref())).collect()
}

fn declared(kind: &str, name: &str) -> Result<Id> {
    let kind = parse_kind(kind)?;
    if !DECLARED.contains(&kind) {
        return Err(AdminError::bad_request(format!("kind `{kind}` is not part of the configuration: it has its own API routes")));
    }
    if matches!(kind, Kind::Defaults | Kind::Routing) && name != "mesh" {
        return Err(AdminError::bad_request(format!("the one {kind} is named `mesh`, not `{name}`")));
    }
    Ok(Id::new(kind, name))
}

pub(super) fn parse_kind(kind: &str) -> Result<Kind> {
    kind.parse().map_err(|error| {
        let kinds: Vec<&str> = Kind::ALL.into_iter().map(Kind::as_str).collect();
        AdminError::bad_request(format!("{error}; kinds are {}", kinds.join(", ")))
    })
}

/// JSON with sorted keys, so that the same thing always has the same bytes.
pub(crate) fn canonical(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            let mut fields: Vec<_> = fields.into_iter().map(|(key, value)| (key, canonical(value))).collect();
            fields.sort_by(|a, b| a.0.cmp(&b.0));
            Value::Object(fields.into_iter().collect())
        }
        Value::Array(items) => items.into_iter().map(canonical).collect(),
        scalar => scalar,
    }
}

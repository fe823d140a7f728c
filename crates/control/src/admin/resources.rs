//! One resource at a time: typed `GET`, `PUT` and `DELETE`, with its revision as the ETag.
//!
//! The bodies are generic only so that the OpenAPI document has each kind's schema. A spec stays JSON, and is validated like a file.

mod credentials;
mod kinds;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use http::StatusCode;
use schemars::JsonSchema;
use secrecy::SecretString;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::api::{ChangeResponse, IdView, ManagerView};
use tidegate_admin::{AdminError, Json, Path, Permission, Query, Result, Role, Routes, flag};
use tidegate_proto::Kind;
use tidegate_spec::catalog::endpoint_name;
use tidegate_spec::resource::drop_retired;

pub(super) use kinds::routes;
use kinds::{AnyKind, Spec, Typed};
use versions::{Precondition, Versioned};

use super::Admin;
use super::change::{Conflicts, Options};
use super::configuration::{configuration_id, normalize, writer};
use super::planning::{CatalogUse, Intent, with_exact_fractions};
use super::request::{Consistency, ReasonOnly, Write, WriteContext};
use crate::log::ownership::{API, Mode};
use crate::log::state::{Id, State};

#[derive(Serialize, JsonSchema)]
#[serde(bound = "")]
#[schemars(rename = "{T}Resource", bound = "T: Typed")]
struct Resource<T: Typed> {
    #[serde(flatten)]
    id: IdView,
    /// The revision that last changed it. It is also the ETag.
    revision: u64,
    spec: Spec<T>,
    /// Who manages its fields. Empty if it has no owner.
    managers: Vec<ManagerView>,
}

#[derive(Serialize, JsonSchema)]
#[serde(bound = "")]
#[schemars(rename = "{T}Resources", bound = "T: Typed")]
struct List<T: Typed> {
    /// The revision that was read.
    revision: u64,
    resources: Vec<Resource<T>>,
}

/// A response of `GET` can be sent back: its `kind`, `name` and `managers` are ignored.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, bound = "")]
#[schemars(rename = "{T}Put", bound = "T: Typed")]
struct Put<T: Typed> {
    /// The whole resource. Fields that it lacks are removed.
    spec: Spec<T>,
    /// Like `If-Match`. 0 means that the resource must not exist.
    revision: Option<u64>,
    /// For a provider: secrets to seal, by the name of their credential. If `spec` has no `credentials`, it gets one for each.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, String>")]
    secrets: BTreeMap<String, SecretString>,
    /// The reason for the change, for the audit log.
    #[serde(default, rename = "reason")]
    _reason: String,
    #[serde(default, rename = "kind")]
    #[schemars(with = "Value")]
    _kind: IgnoredAny,
    #[serde(default, rename = "name")]
    #[schemars(with = "Value")]
    _name: IgnoredAny,
    #[serde(default, rename = "managers")]
    #[schemars(with = "Value")]
    _managers: IgnoredAny,
}

#[derive(Serialize, JsonSchema)]
#[serde(bound = "")]
#[schemars(rename = "{T}Written", bound = "T: Typed")]
struct Written<T: Typed> {
    #[serde(flatten)]
    change: ChangeResponse,
    /// The resource after the change. Absent in a dry run.
    #[serde(skip_serializing_if = "Option::is_none")]
    resource: Option<Resource<T>>,
}

#[derive(Deserialize, JsonSchema)]
struct Name {
    name: String,
}

#[derive(Deserialize, JsonSchema)]
struct WriteQuery {
    /// Validate the change and show what it would do.
    #[serde(default, deserialize_with = "flag")]
    dry_run: bool,
    /// Skip the staged rollout.
    #[serde(default, deserialize_with = "flag")]
    immediate: bool,
    /// Take over what a file manages. Also delete an organization or workspace that has API keys.
    #[serde(default, deserialize_with = "flag")]
    force: bool,
    /// The manager of the fields that change. Default: `api`.
    manager: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct CatalogQuery {
    /// For a provider: whether to add or refresh the catalog's models and endpoints. Default: if it is new or has some already.
    catalog: Option<bool>,
}

/// The routes of one kind. `operations` has the id and the summary of each.
fn routes_of<T: Typed>(kind: Kind, segment: &str, operations: [(&'static str, &'static str); 4]) -> Routes<Admin> {
    type PutRequest<T> = (Path<Name>, Query<WriteQuery>, Query<CatalogQuery>, Precondition, Write<Put<T>>);
    let [list, get, put, delete] = handlers(kind, segment, operations);
    list.described_by::<Consistency, Result<Json<List<T>>>>()
        .merge(get.described_by::<(Path<Name>, Consistency), Result<Versioned<Resource<T>>>>())
        .merge(put.described_by::<PutRequest<T>, Result<Versioned<Written<T>>>>())
        .merge(delete)
}

/// Not generic, so that they are compiled once.
fn handlers(kind: Kind, segment: &str, operations: [(&'static str, &'static str); 4]) -> [Routes<Admin>; 4] {
    let all = format!("/resources/{segment}");
    let one = format!("/resources/{segment}/{{*name}}");
    let [listing, reading, putting, deleting] = operations;
    let operator = Permission::Needs(Role::Operator);
    let list = move |admin, consistency| list(kind, admin, consistency);
    let get = move |admin, name, consistency| get(kind, admin, name, consistency);
    let put = move |admin, name, query, catalog, precondition, body| put(kind, admin, name, query, catalog, precondition, body);
    let delete = move |admin, name, query, precondition, body| delete(kind, admin, name, query, precondition, body);
    [
        Routes::new().get(&all, list, Permission::Read.to(listing.0, listing.1)),
        Routes::new().get(&one, get, Permission::Read.to(reading.0, reading.1)),
        Routes::new().put(&one, put, operator.to(putting.0, putting.1)),
        Routes::new().delete(&one, delete, operator.to(deleting.0, deleting.1)),
    ]
}

async fn list(kind: Kind, admin: Admin, consistency: Consistency) -> Result<Json<List<AnyKind>>> {
    let state = admin.read(consistency).await?;
    let resources = state.newest().of_kind(kind).filter_map(|(id, _)| Resource::of(&state, id)).collect();
    Ok(Json(List { revision: state.revision(), resources }))
}

async fn get(kind: Kind, admin: Admin, Path(path): Path<Name>, consistency: Consistency) -> Result<Versioned<Resource<AnyKind>>> {
    let id = Id::new(kind, &path.name);
    let resource = Resource::of(&*admin.read(consistency).await?, &id).ok_or_else(|| not_found(&id))?;
    Ok(Versioned(Some(resource.revision), resource))
}

async fn put(
    kind: Kind,
    admin: Admin,

    Path(path): Path<Name>,
    Query(query): Query<WriteQuery>,
    Query(CatalogQuery { catalog }): Query<CatalogQuery>,
    precondition: Precondition,
    Write(context, body): Write<Put<AnyKind>>,
) -> Result<Versioned<Written<AnyKind>>> {
    let id = configuration_id(kind, &path.name)?;
    let request = Request { admin: &admin, context, id: &id, query: &query, precondition: precondition.and_revision(body.revision) };
    let change = request.put(body.spec.into(), body.secrets, catalog).await?;
    let resource = Resource::of(&admin.parts.published.load(), &id).filter(|_| !query.dry_run);
    Ok(Versioned(resource.as_ref().map(|resource| resource.revision), Written { change, resource }))
}

async fn delete(
    kind: Kind,
    admin: Admin,

    Path(path): Path<Name>,
    Query(query): Query<WriteQuery>,
    precondition: Precondition,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<ChangeResponse>> {
    Request { admin: &admin, context, id: &Id::new(kind, &path.name), query: &query, precondition }.delete().await.map(Json)
}

/// A write of one resource, whatever its kind.
struct Request<'a> {
    admin: &'a Admin,
    context: WriteContext,
    id: &'a Id,
    query: &'a WriteQuery,
    precondition: Precondition,
}

impl Request<'_> {
    async fn put(self, mut spec: Value, secrets: BTreeMap<String, SecretString>, catalog: Option<bool>) -> Result<ChangeResponse> {
        if !spec.is_object() {
            return Err(AdminError::bad_request("`spec` is an object with the fields that the resource has in a file"));
        }
        if self.id.kind() == Some(Kind::Endpoint) {
            check_endpoint_name(self.id, &spec)?;
        }
        normalize(self.id, &mut spec)?;
        let secrets = credentials::prepare(self.id, &mut spec, secrets)?;
        let mut intent = self.intent()?;
        intent.catalog = catalog.map_or(CatalogUse::AsBefore, |wanted| if wanted { CatalogUse::Always } else { CatalogUse::Never });
        intent.upserts.insert(self.id.clone(), if self.id.kind() == Some(Kind::Preset) { spec } else { with_exact_fractions(spec) });
        let options = Options { secrets: &secrets, ..self.options() };
        self.admin.change(&self.context, &intent, options, |state| self.precondition.check(state, self.id)).await
    }

    async fn delete(self) -> Result<ChangeResponse> {
        let intent = Intent { removes: [self.id.clone()].into(), ..self.intent()? };
        let precondition = |state: &State| {
            state.newest().get(self.id).ok_or_else(|| not_found(self.id))?;
            self.precondition.check(state, self.id)?;
            let keys = state.keys_of_removed_owners(&[(self.id.clone(), None)].into());
            let Some(keys) = keys.get(self.id).filter(|_| !self.query.force) else { return Ok(()) };
            let effect = if super::change::revokes_keys_of_removed_owners(state) { "be revoked for good" } else { "stop working" };
            let message = format!("{} has API keys ({keys}), which would {effect}: move or revoke them, or add `?force=true`", self.id);
            Err(AdminError::new(StatusCode::CONFLICT, "in_use", message))
        };
        self.admin.change(&self.context, &intent, self.options(), precondition).await
    }

    /// An intent that asks for nothing yet.
    fn intent(&self) -> Result<Intent> {
        if !self.query.dry_run {
            self.context.needs_reason()?;
        }
        Ok(Intent {
            writer: writer(self.query.manager.clone().unwrap_or_else(|| API.to_owned()), "", Mode::Update)?,
            upserts: BTreeMap::new(),
            from_catalog: BTreeMap::new(),
            catalog: CatalogUse::Never,
            refreshed: BTreeSet::new(),
            removes: BTreeSet::new(),
            prune: false,
        })
    }

    fn options(&self) -> Options<'static> {
        let conflicts = if self.query.force { Conflicts::Report } else { Conflicts::Reject(FORCE_HELP) };
        Options { secrets: &[], immediate: self.query.immediate, dry_run: self.query.dry_run, conflicts }
    }
}

impl Resource<AnyKind> {
    fn of(state: &State, id: &Id) -> Option<Self> {
        let stored = state.newest().get(id)?;
        // An entry without a value in a file is stored as null.
        let mut spec = serde_json::from_slice::<Option<Value>>(&stored.body).ok().flatten().unwrap_or_else(|| serde_json::json!({}));
        drop_retired(id.kind(), &mut spec);
        Some(Resource {
            id: id.into(),
            revision: stored.revision,
            spec: spec.into(),
            managers: state.managers(id).iter().map(ManagerView::from).collect(),
        })
    }
}

/// Edges name an endpoint by its spec. Under another name, overrides and health would not find it.
fn check_endpoint_name(id: &Id, spec: &Value) -> Result<()> {
    let name = endpoint_name(spec);
    // Validation reports a missing field.
    if name == id.name() || spec["model"].is_null() || spec["provider"].is_null() {
        return Ok(());
    }
    Err(AdminError::bad_request(format!("this spec is the endpoint `{name}`: use that name in the path, or set `name` in the spec")))
}

fn not_found(id: &Id) -> AdminError {
    AdminError::not_found(format!("no {id}"))
}

const FORCE_HELP: &str = "change it there, or take it over through the admin API with `?force=true`";

//! The configuration as a whole: lists resources of any kind, and plans and applies a declarative change of many.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::api::{ChangeResponse, ResourceList, ResourceView};
use tidegate_admin::{AdminError, Json, Path, Permission, Query, Result, Role, flag};
use tidegate_proto::Kind;
use tidegate_spec::document::{SPELLINGS, Spelling};
use tidegate_spec::resource::drop_retired;

use super::Admin;
use super::change::{Conflicts, Options, SecretInput, expect_revision};
use super::planning::{CatalogUse, Intent};
use super::request::{Consistency, Write, WriteContext};
use super::views::resource_view;
use crate::log::ownership::{CATALOG, FILE, Mode, Writer};
use crate::log::state::{Id, State};

#[derive(Deserialize, JsonSchema)]
pub(super) struct ResourceQuery {
    /// Only resources of this kind.
    kind: Option<String>,
    /// Only what a file can declare: no API keys, people, credentials or overrides.
    #[serde(default, deserialize_with = "flag")]
    configuration: bool,
}

pub(super) async fn list(admin: Admin, consistency: Consistency, Query(query): Query<ResourceQuery>) -> Result<Json<ResourceList>> {
    let kind = query.kind.as_deref().map(parse_kind).transpose()?;
    let state = admin.read(consistency).await?;
    let is_wanted =
        |id: &Id| kind.is_none_or(|kind| id.kind() == Some(kind)) && (!query.configuration || id.kind().is_none_or(Kind::is_configuration));
    let resources = state.newest().iter().filter(|(id, _)| is_wanted(id) && !id.kind().is_some_and(Kind::is_internal));
    let resources = resources.map(|(id, resource)| resource_view(id, resource, state.managers(id))).collect();
    Ok(Json(ResourceList { revision: state.revision(), resources }))
}

pub(super) async fn get(admin: Admin, Path(path): Path<ResourceName>, consistency: Consistency) -> Result<Json<ResourceView>> {
    let id = Id::new(parse_kind(&path.kind)?, &path.name);
    let state = admin.read(consistency).await?;
    match state.newest().get(&id) {
        Some(resource) => Ok(Json(resource_view(&id, resource, &[]))),
        None => Err(AdminError::not_found(format!("no {id}"))),
    }
}

/// All that a manager wants of some resources. Its earlier fields that are not given are removed; those of other managers stay.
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
    /// Adds the models and endpoints that this node's catalog has for the providers among the upserts.
    catalog: Option<CatalogChoice>,
    /// Removes the manager's resources that are not among the upserts: for `file` and `serve`, those of the same `source`. What other managers or API keys need stays.
    #[serde(default)]
    prune: bool,
    /// The manager of the fields that are given. Default: `file`.
    manager: Option<String>,
    /// Takes over the fields that other managers have set to other values.
    #[serde(default)]
    force_conflicts: bool,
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
struct Upsert {
    kind: String,
    name: String,
    spec: Value,
    /// A model or an endpoint from the client's catalog. It gives way to other managers' values, and is removed with its provider.
    #[serde(default)]
    from_catalog: bool,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum CatalogChoice {
    Shipped,
}

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct ResourceName {
    kind: String,
    name: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct SourceQuery {
    /// Where people can edit what is applied, such as a file's path. The console shows it, and a prune leaves what other sources wrote.
    #[serde(default)]
    source: String,
}

pub(super) async fn plan(
    admin: Admin,
    Query(query): Query<SourceQuery>,
    Write(context, request): Write<ChangeRequest>,
) -> Result<Json<ChangeResponse>> {
    run(admin, context, ChangeRequest { dry_run: true, ..request }, query.source).await
}

pub(super) async fn apply(
    admin: Admin,
    Query(query): Query<SourceQuery>,
    Write(context, request): Write<ChangeRequest>,
) -> Result<Json<ChangeResponse>> {
    if !request.dry_run {
        context.principal.may(Permission::Needs(Role::Operator))?;
        context.needs_reason()?;
    }
    run(admin, context, request, query.source).await
}

async fn run(admin: Admin, context: WriteContext, request: ChangeRequest, source: String) -> Result<Json<ChangeResponse>> {
    let ChangeRequest {
        upserts, removes, secrets, catalog, prune, manager, force_conflicts, expected_revision, immediate, dry_run, ..
    } = request;
    let mut intent = Intent {
        writer: writer(manager.unwrap_or_else(|| FILE.to_owned()), &source, Mode::Apply)?,
        upserts: BTreeMap::new(),
        from_catalog: BTreeMap::new(),
        catalog: catalog.map_or(CatalogUse::Never, |CatalogChoice::Shipped| CatalogUse::Always),
        refreshed: BTreeSet::new(),
        removes: BTreeSet::new(),
        prune,
    };
    let mut seen = BTreeSet::new();
    let mut once = |kind: &str, name: &str| match configuration_id(parse_kind(kind)?, name)? {
        id if seen.insert(id.clone()) => Ok(id),
        id => Err(AdminError::bad_request(format!("{id} is given twice"))),
    };
    for Upsert { kind, name, mut spec, from_catalog } in upserts {
        let id = once(&kind, &name)?;
        normalize(&id, &mut spec)?;
        if from_catalog && !matches!(id.kind(), Some(Kind::Model | Kind::Endpoint)) {
            return Err(AdminError::bad_request(format!("{id}: only models and endpoints can be `from_catalog`")));
        }
        if from_catalog { &mut intent.from_catalog } else { &mut intent.upserts }.insert(id, spec);
    }
    for ResourceName { kind, name } in removes {
        intent.removes.insert(once(&kind, &name)?);
    }
    let precondition = |state: &State| expect_revision(state, expected_revision);
    let conflicts = if force_conflicts || dry_run { Conflicts::Report } else { Conflicts::Reject(FORCE_HELP) };
    admin.change(&context, &intent, Options { secrets: &secrets, immediate, dry_run, conflicts }, precondition).await.map(Json)
}

/// Checks a manager's name, and shortens its source to what a page can show.
pub(super) fn writer(name: String, source: &str, mode: Mode) -> Result<Writer> {
    let is_valid =
        (1..=LONGEST_MANAGER).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_./".contains(&byte));
    if !is_valid || name == CATALOG {
        let rule = format!("use 1 to {LONGEST_MANAGER} letters, digits and `-_./`; `{CATALOG}` is reserved");
        return Err(AdminError::bad_request(format!("not the name of a manager: {rule}")));
    }
    // Two sources may differ only in what is cut off.
    let shorten = |(at, _): (usize, char)| format!("…{} #{:.8}", &source[at..], blake3::hash(source.as_bytes()).to_hex());
    let cut = source.char_indices().rev().nth(LONGEST_SOURCE).map(shorten);
    Ok(Writer { name, source: cut.as_deref().unwrap_or(source).replace(char::is_control, " "), mode })
}

/// Drops retired settings, and gives `organization` the spelling that is stored, as the reader of files does.
pub(super) fn normalize(id: &Id, spec: &mut Value) -> Result<()> {
    drop_retired(id.kind(), spec);
    let Some(fields) = spec.as_object_mut().filter(|_| matches!(id.kind(), Some(Kind::Workspace | Kind::RoleBinding))) else {
        return Ok(());
    };
    for Spelling { accepted, stored } in SPELLINGS {
        if fields.remove(accepted).and_then(|value| fields.insert(stored.to_owned(), value)).is_some() {
            return Err(AdminError::bad_request(format!("{id}: `{accepted}` and `{stored}` are the same field; use one of them")));
        }
    }
    Ok(())
}

pub(super) fn configuration_id(kind: Kind, name: &str) -> Result<Id> {
    if !kind.is_configuration() {
        return Err(AdminError::bad_request(format!("kind `{kind}` is not part of the configuration: it has its own API routes")));
    }
    if kind.is_singleton() && name != "mesh" {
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

const FORCE_HELP: &str =
    "remove it from the file or give it the same value, or take it over with `--force-conflicts` (`force_conflicts` in the API)";
const LONGEST_MANAGER: usize = 63;
/// In characters. Each resource stores it.
const LONGEST_SOURCE: usize = 100;

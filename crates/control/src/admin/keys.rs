//! Admin routes for API keys. The secret of an API key appears only in the response that creates it.

use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use prost::Message;
use schemars::JsonSchema;
use secrecy::{ExposeSecret, SecretString};
use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::api::requests::{Edit, NewKey, Revoke, Role, Rotate};
use tidegate_admin::api::{Confirmation, IssuedKey, KeyBlocked, KeyList, KeyView, LastUse, RotatedKey, Unconfirmed, Written};
use tidegate_admin::words;
use tidegate_admin::{AdminError, Created, Json, Path, Query, Result};
use tidegate_proto::Kind;
use tidegate_proto::v1::{Applied, CreateKey, EdgeStatus, EditKey, Key, KeyRole, KeySecret, RevokeKeys, RotateKey, command};
use tidegate_runtime::api_key::{ApiKey, RANDOM_BYTES, parse_imported_digest};
use tidegate_spec::document::suggest::nearest;
use tidegate_spec::resource::NO_ORGANISATION;

use super::Admin;
use super::key_lifetime::{KeyLifetime, is_before};
use super::planning::canonical;
use super::request::{Consistency, ReasonOnly, Write, WriteContext};
use crate::cluster::upgrade::ResourceChange;
use crate::log::state::{Id, State, organisation_in};
use crate::sync::edges::Confirmed;

/// Longest wait for edges to confirm.
const CONFIRM: Duration = Duration::from_secs(10);
/// Keys in one response: the default, and the maximum.
const PAGE: u64 = 100;
const LARGEST_PAGE: u64 = 10_000;

#[derive(Deserialize, JsonSchema)]
pub(super) struct KeyPath {
    /// The public part of the key.
    pub(super) id: String,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct KeyQuery {
    /// Only keys after this id.
    after: Option<String>,
    /// Only keys of this workspace.
    workspace: Option<String>,
    /// The page size: 100 by default, at most 10,000.
    limit: Option<u64>,
    /// Also says when each key was last used, for which every edge is asked.
    #[serde(default)]
    last_used: bool,
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct OneKeyQuery {
    /// Also says when the key was last used, for which every edge is asked.
    #[serde(default)]
    last_used: bool,
}

pub(super) async fn list(admin: Admin, consistency: Consistency, Query(query): Query<KeyQuery>) -> Result<Json<KeyList>> {
    let KeyQuery { after, workspace, limit, last_used } = query;
    let limit = limit.unwrap_or(PAGE).min(LARGEST_PAGE) as usize;
    let state = admin.read(consistency).await?;
    let mut keys = Vec::new();
    let mut more = false;
    for (id, resource) in state.newest().of_kind(Kind::Key) {
        if after.as_deref().is_some_and(|after| id.name() <= after) {
            continue;
        }
        let Ok(key) = Key::decode(resource.body.clone()) else { continue };
        if workspace.as_ref().is_some_and(|workspace| key.workspace != *workspace) {
            continue;
        }
        if keys.len() == limit {
            more = true;
            break;
        }
        keys.push(KeyView { key: key.into(), revision: resource.revision, last_used: None });
    }
    if last_used {
        add_last_use(&admin, &mut keys).await?;
    }
    Ok(Json(KeyList { revision: state.revision(), keys, more }))
}

pub(super) async fn get(
    admin: Admin,
    Path(path): Path<KeyPath>,
    consistency: Consistency,
    Query(query): Query<OneKeyQuery>,
) -> Result<Json<KeyView>> {
    let state = admin.read(consistency).await?;
    let (key, revision) = present(&state, &path.id)?;
    let mut view = KeyView { key: key.into(), revision, last_used: None };
    if query.last_used {
        add_last_use(&admin, std::slice::from_mut(&mut view)).await?;
    }
    Ok(Json(view))
}

/// Edges know the second until they restart, and the usage totals know the day. Neither is in the Raft log.
async fn add_last_use(admin: &Admin, keys: &mut [KeyView]) -> Result<()> {
    const DAY: u64 = 86_400;
    let seconds = admin.last_used(keys.iter().map(|view| view.key.id.clone()).collect()).await;
    let first_day = |view: &KeyView| seconds.get(&view.key.id).map_or(view.key.created_at / DAY, |at| at / DAY + 1) as u32;
    let days = admin.last_days(keys.iter().map(|view| (view.key.id.clone(), first_day(view))).collect()).await?;
    for view in keys {
        let of_totals = days.get(&view.key.id).map(|day| LastUse { at: u64::from(*day) * DAY, exact: false });
        view.last_used = of_totals.or_else(|| Some(LastUse { at: *seconds.get(&view.key.id)?, exact: true }));
    }
    Ok(())
}

/// `is_stored` says that `text` is the secret which took effect. That is so despite a replay when this node has resent its own command.
fn issued(applied: Applied, id: String, text: &ApiKey, is_stored: bool, expires_at: u64) -> IssuedKey {
    let applied = Applied { replayed: applied.replayed && !is_stored, ..applied };
    IssuedKey {
        written: (&applied).into(),
        id,
        key: (!applied.replayed).then(|| text.expose().to_owned()),
        expires_at: (expires_at != 0).then_some(expires_at),
    }
}

pub(super) async fn create(admin: Admin, Write(context, body): Write<NewKey>) -> Result<Created<IssuedKey>> {
    context.needs_reason()?;
    if body.name.trim().is_empty() {
        return Err(AdminError::bad_request("a key has a `name`, for logs and bills"));
    }
    let policy = admin.policy(body.policy).await?;
    admin.reject_permissive_policy(&[], &policy)?;
    let state = admin.read(context.consistency).await?;
    // An imported key keeps the owner that it had.
    let organisation = if body.organisation.is_empty() && body.workspace.is_empty() && body.digest.is_none() {
        only_organisation(&state, body.role)?
    } else {
        named_organisation(&state, body.organisation)
    };
    has_owners(&state, &organisation, &body.workspace)?;
    let person = match &body.person {
        Some(_) if matches!(body.role, Role::Management) => return Err(AdminError::bad_request("a management key cannot have a `person`")),
        Some(id) => admin.person_for_key(&state, id).await?,
        None => String::new(),
    };
    let imported = body.digest.as_deref().map(imported_secret).transpose()?;
    let text = match (&body.key, &imported) {
        (Some(_), Some(_)) => return Err(AdminError::bad_request("give either `key` or `digest`")),
        (Some(given), None) => given_key(given)?,
        (None, Some(secret)) => ApiKey::from_random(body.env.into(), &seed_of(secret)),
        (None, None) => ApiKey::from_random(body.env.into(), &random()?),
    };
    let is_import = imported.is_some();
    let lifetime = KeyLifetime::of(&state);
    let expires_at = match present(&state, text.public_id()) {
        // A repeated import.
        Ok((stored, _)) if body.expires_at.is_none() && lifetime.is_limited() => stored.expires_at,
        _ => lifetime.of_new(body.expires_at, admin.parts.clock.unix_seconds())?,
    };
    let key = Key {
        disabled: body.disabled,
        public_id: text.public_id().to_owned(),
        name: body.name,
        organisation,
        workspace: body.workspace,
        secrets: vec![imported.unwrap_or_else(|| admin.secret(&text))],
        expires_at,
        role: KeyRole::from(body.role).into(),
        policy,
        person,
        declaration: body.declaration.map(Into::into),
        ..Key::default()
    };
    if is_import {
        return import(&admin, &context, key, &state).await.map(Created);
    }
    admin.reject_new_faults_of_key(&state, None, &key).await?;
    let create = CreateKey { key: Some(key), expected_revision: None };
    let applied = admin.write(&context, command::Body::CreateKey(create)).await?;
    let id = applied.name.clone();
    let is_stored = applied.name == text.public_id();
    Ok(Created(issued(applied, id, &text, is_stored, expires_at)))
}

/// Creates a key whose text only its holder knows, unless it is there already.
async fn import(admin: &Admin, context: &WriteContext, key: Key, state: &Arc<State>) -> Result<IssuedKey> {
    let id = key.public_id.clone();
    let expires_at = (key.expires_at != 0).then_some(key.expires_at);
    let settings = |key: Key| (key.name, key.organisation, key.workspace, key.disabled, key.expires_at, key.role, key.policy, key.person);
    let applied = match present(state, &id).map(|(stored, _)| settings(stored) == settings(key.clone())) {
        Ok(true) => Applied { revision: state.revision(), ..Applied::default() },
        Ok(false) => {
            let message = format!("it exists as `{id}` with other settings, which were kept: edit that key to change them");
            return Err(AdminError::new(StatusCode::CONFLICT, "conflict", message));
        }
        Err(_) => {
            admin.reject_new_faults_of_key(state, None, &key).await?;
            admin.write(context, command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None })).await?
        }
    };
    Ok(IssuedKey { written: (&applied).into(), id, key: None, expires_at })
}

fn given_key(text: &SecretString) -> Result<ApiKey> {
    ApiKey::parse(text.expose_secret()).map_err(|error| AdminError::bad_request(format!("`key` is not an API key: {error}")))
}

fn imported_secret(digest: &str) -> Result<KeySecret> {
    let not_imported = || AdminError::bad_request("only a `digest` of the form `sha256:HEX` can be imported: create a new key instead");
    let digest = parse_imported_digest(digest).ok_or_else(not_imported)?;
    Ok(KeySecret { digest: digest.to_vec().into(), label: "sk-…".to_owned(), ..KeySecret::default() })
}

/// The bytes from which an imported key's id is made, so that the same key always gets the same id. Their secret part is not used.
fn seed_of(secret: &KeySecret) -> [u8; RANDOM_BYTES] {
    let mut seed = [0; RANDOM_BYTES];
    blake3::Hasher::new_derive_key("tidegate imported key id").update(&secret.digest).finalize_xof().fill(&mut seed);
    seed
}

pub(super) async fn edit(admin: Admin, Path(path): Path<KeyPath>, Write(context, body): Write<Edit>) -> Result<Json<Written>> {
    context.needs_reason()?;
    let policy = match body.policy {
        Some(policy) => Some(admin.policy(Some(policy)).await?),
        None => None,
    };
    let state = admin.read(context.consistency).await?;
    let (key, _) = present(&state, &path.id)?;
    admin.reject_permissive_policy(&key.policy, policy.as_deref().unwrap_or_default())?;
    let workspace = body.workspace.as_ref().unwrap_or(&key.workspace);
    let had_owner = !key.organisation.is_empty() || !key.workspace.is_empty();
    // As for a new key, only `none` leaves it without an owner.
    let organisation = if had_owner && workspace.is_empty() && body.organisation.as_ref().unwrap_or(&key.organisation).is_empty() {
        let role = if key.role() == KeyRole::Management { Role::Management } else { Role::default() };
        Some(only_organisation(&state, role)?)
    } else {
        body.organisation.map(|name| named_organisation(&state, name))
    };
    let edited = Key {
        organisation: organisation.clone().unwrap_or_else(|| key.organisation.clone()),
        workspace: workspace.clone(),
        policy: policy.clone().unwrap_or_else(|| key.policy.clone()),
        ..key.clone()
    };
    has_owners(&state, &edited.organisation, &edited.workspace)?;
    admin.reject_new_faults_of_key(&state, Some(&key), &edited).await?;
    let expires_at = body.expires_at.map(|asked| KeyLifetime::of(&state).of_edit(&key, asked)).transpose()?;
    let edit = EditKey {
        public_id: key.public_id,
        name: body.name,
        disabled: body.disabled,
        expires_at,
        policy,
        organisation,
        workspace: body.workspace,
        expected_revision: body.expected_revision,
        declaration: body.declaration.map(Into::into),
    };
    let applied = admin.write(&context, command::Body::EditKey(edit)).await?;
    Ok(Json((&applied).into()))
}

pub(super) async fn disable(
    admin: Admin,
    Path(path): Path<KeyPath>,
    Query(query): Query<WaitQuery>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<KeyBlocked>> {
    context.needs_reason()?;
    let edit = EditKey { public_id: path.id, disabled: Some(true), ..EditKey::default() };
    let applied = admin.write(&context, command::Body::EditKey(edit)).await?;
    Ok(Json(confirm(&admin, &applied, query.wait).await))
}

pub(super) async fn enable(
    admin: Admin,
    Path(path): Path<KeyPath>,
    Write(context, ReasonOnly): Write<ReasonOnly>,
) -> Result<Json<Written>> {
    context.needs_reason()?;
    let edit = EditKey { public_id: path.id, disabled: Some(false), ..EditKey::default() };
    let applied = admin.write(&context, command::Body::EditKey(edit)).await?;
    Ok(Json((&applied).into()))
}

pub(super) async fn rotate(admin: Admin, Path(path): Path<KeyPath>, Write(context, body): Write<Rotate>) -> Result<Json<RotatedKey>> {
    context.needs_reason()?;
    let public_id = &path.id;
    let state = admin.read(context.consistency).await?;
    let (key, _) = present(&state, public_id)?;
    let text = match &body.key {
        Some(given) => given_key(given)?,
        None => ApiKey::of_public_id(body.env.into(), &key.public_id, &random()?)
            .ok_or_else(|| AdminError::bad_request(format!("`{public_id}` cannot be part of a key: make a new one and revoke this one")))?,
    };
    if text.public_id() != key.public_id {
        return Err(AdminError::bad_request(format!("`key` is not an API key with the ID `{public_id}`")));
    }
    let secret = admin.secret(&text);
    // A repetition must not push out the secret that is still in use.
    if let Some((newest, older)) = key.secrets.split_last()
        && newest.digest == secret.digest
    {
        let unchanged = Applied { revision: state.revision(), ..Applied::default() };
        let previous_until = older.last().map_or(0, |previous| previous.expires_at);
        return Ok(Json(RotatedKey { issued: issued(unchanged, path.id, &text, true, key.expires_at), previous_until }));
    }

    let overlap = body.overlap_seconds.unwrap_or(Rotate::OVERLAP_SECONDS);
    let now = admin.parts.clock.unix_seconds();
    if body.undo && !key.secrets.iter().any(|earlier| earlier.digest == secret.digest && earlier.expires_at > now) {
        return Err(AdminError::new(StatusCode::CONFLICT, "conflict", "`key` no longer works, so the rotation cannot be taken back"));
    }
    let lifetime = KeyLifetime::of(&state);
    let expires_at = lifetime.of_rotation(&key, body.expires_at, now)?;
    let is_changed = expires_at != key.expires_at;
    let mut previous_until = if overlap == 0 { 0 } else { now.saturating_add(overlap) };
    // Only the new secret gets a longer life.
    let latest = if is_before(expires_at, key.expires_at) { expires_at } else { key.expires_at };
    if (is_changed || lifetime.is_limited()) && previous_until != 0 && is_before(latest, previous_until) {
        previous_until = if latest > now { latest } else { 0 };
    }
    let rotate =
        RotateKey { public_id: key.public_id, secret: Some(secret.clone()), previous_until, expires_at: is_changed.then_some(expires_at) };
    let applied = admin.write(&context, command::Body::RotateKey(rotate)).await?;
    let has_secret = |(key, _): (Key, u64)| key.secrets.iter().any(|stored| stored.digest == secret.digest);
    let is_stored = present(&admin.parts.published.load(), public_id).is_ok_and(has_secret);
    Ok(Json(RotatedKey { issued: issued(applied, path.id, &text, is_stored, expires_at), previous_until }))
}

pub(super) async fn revoke(
    admin: Admin,
    Path(path): Path<KeyPath>,
    Query(query): Query<WaitQuery>,
    Write(context, body): Write<Revoke>,
) -> Result<Json<KeyBlocked>> {
    context.needs_reason()?;
    let revoke = RevokeKeys { public_ids: vec![path.id], kill_streams: body.kill_streams };
    let applied = admin.write(&context, command::Body::RevokeKeys(revoke)).await?;
    Ok(Json(confirm(&admin, &applied, query.wait).await))
}

#[derive(Deserialize, JsonSchema)]
pub(super) struct WaitQuery {
    /// With `all`, the response waits up to 10 seconds until every live edge has confirmed the change.
    #[serde(default)]
    pub(super) wait: Wait,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Wait {
    All,
    #[default]
    None,
}

pub(super) async fn confirm(admin: &Admin, applied: &Applied, wait: Wait) -> KeyBlocked {
    let unconfirmed = |edges: Vec<EdgeStatus>| {
        edges
            .into_iter()
            .map(|EdgeStatus { edge, region, address, silent_ms, .. }| Unconfirmed { edge, region, address, silent_ms })
            .collect()
    };
    let confirmation = match wait {
        Wait::None => None,
        Wait::All => {
            let expected = admin.regions_that_may_serve().await;
            let state = admin.parts.published.load();
            let Confirmed { edges, missing, lost, unreachable, regions } =
                admin.parts.edges.confirmed(applied.revision, &expected, state.cluster(), CONFIRM).await;
            Some(Confirmation {
                confirmed: edges,
                missing: unconfirmed(missing),
                lost: unconfirmed(lost),
                unreachable_nodes: unreachable,
                unconfirmed_regions: regions,
            })
        }
    };
    KeyBlocked { written: applied.into(), confirmation }
}

impl Admin {
    pub(super) fn secret(&self, text: &ApiKey) -> KeySecret {
        KeySecret {
            digest: text.digest(self.parts.pepper.as_ref()).to_vec().into(),
            label: format!("{}_…", text.public_part()),
            ..KeySecret::default()
        }
    }

    pub(super) async fn policy(&self, policy: Option<Value>) -> Result<bytes::Bytes> {
        let Some(policy) = policy.filter(|policy| policy.as_object().is_none_or(|policy| !policy.is_empty())) else {
            return Ok(bytes::Bytes::new());
        };
        let body = bytes::Bytes::from(canonical(policy).to_string());
        (self.parts.validate_policy)(&body).map_err(AdminError::invalid)?;
        let change = ResourceChange { kind: Kind::Key, name: None, before: &[], after: &body };
        self.upgrades().check_settings([change]).await.map_err(AdminError::invalid)?;
        Ok(body)
    }
}

/// The organization of a new key that names no owner. A key without one would escape every budget and rule, so it is never the default.
pub(super) fn only_organisation(state: &State, role: Role) -> Result<String> {
    let names: Vec<&str> = state.newest().of_kind(Kind::Organisation).map(|(id, _)| id.name()).collect();
    let help = format!("name its `organisation` or `workspace`, or the organisation `{NO_ORGANISATION}`");
    match names[..] {
        [only] => Ok(only.to_owned()),
        [] if matches!(role, Role::Management) => {
            Err(AdminError::bad_request(format!("a management key without an owner manages all keys: {help}")))
        }
        [] => Ok(String::new()),
        _ => Err(AdminError::bad_request(format!(
            "the key needs an owner, as there are {} organisations ({}): {help}",
            names.len(),
            words::list(&names, 10)
        ))),
    }
}

/// Empty for [`NO_ORGANISATION`], unless an organization has that name.
pub(super) fn named_organisation(state: &State, name: String) -> String {
    if name == NO_ORGANISATION && state.get(Kind::Organisation, &name).is_none() { String::new() } else { name }
}

/// Like [`belongs`], with the nearest name. That may be another customer's, so it is not for the holder of a management key.
fn has_owners(state: &State, organisation: &str, workspace: &str) -> Result<()> {
    for (kind, name) in [(Kind::Organisation, organisation), (Kind::Workspace, workspace)] {
        if !name.is_empty()
            && state.get(kind, name).is_none()
            && let Some(near) = nearest(name, state.newest().of_kind(kind).map(|(id, _)| id.name()))
        {
            return Err(AdminError::not_found(format!("{} is not configured: did you mean `{near}`?", Id::new(kind, name))));
        }
    }
    belongs(state, organisation, workspace)
}

pub(super) fn belongs(state: &State, organisation: &str, workspace: &str) -> Result<()> {
    for (kind, name) in [(Kind::Organisation, organisation), (Kind::Workspace, workspace)] {
        if !name.is_empty() && state.get(kind, name).is_none() {
            return Err(AdminError::not_found(format!("{} is not configured", Id::new(kind, name))));
        }
    }
    let Some(declared) = state.get(Kind::Workspace, workspace) else { return Ok(()) };
    match organisation_in(&declared.body) {
        Some(owner) if !organisation.is_empty() && owner != organisation => {
            Err(AdminError::bad_request(format!("workspace `{workspace}` is part of `{owner}`, not of `{organisation}`")))
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn present(state: &State, public_id: &str) -> Result<(Key, u64)> {
    let found = state.get(Kind::Key, public_id).and_then(|resource| Some((Key::decode(resource.body.clone()).ok()?, resource.revision)));
    found.ok_or_else(|| AdminError::not_found(format!("no key `{public_id}`")))
}

pub(super) fn random() -> Result<[u8; RANDOM_BYTES]> {
    let mut bytes = [0; RANDOM_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| {
        AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "no_randomness", format!("no randomness from the operating system: {error}"))
    })?;
    Ok(bytes)
}

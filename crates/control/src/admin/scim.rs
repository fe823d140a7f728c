//! The SCIM 2.0 server, whose requests edges forward.
//!
//! The token is checked here again, so that an edge can act only for a directory that has called it. `tidegate_scim` has the protocol, and
//! `log/state/directory.rs` applies the changes.

mod read;
pub(super) mod report;

use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use tidegate_admin::AdminError;
use tidegate_proto::Kind;
use tidegate_proto::v1::{Command, DirectoryAction, EditDirectory, ManageReply, RejectionCode, ScimRequest, command};
use tidegate_runtime::paths::decoded;
use tidegate_runtime::tasks::spawn_blocking;
use tidegate_scim::{Active, Change, Error, ErrorType, Query, ResourceType, discovery, list_response};

use super::Admin;
use super::request::Consistency;
use crate::log::proposer::SubmitError;
use crate::log::state::State;
use read::Reader;

impl Admin {
    /// Handles a request that a directory has sent through the edge `through`. Also the body of an error is SCIM's.
    pub(crate) async fn scim(&self, through: &str, asked: ScimRequest) -> ManageReply {
        let state = self.parts.published.load();
        let Some((name, issuer)) = scim_issuers(&state).find(|(_, issuer)| issuer.accepts(&asked.token)) else {
            return failure(&Error::with_status(401, "The control plane does not know this token."));
        };
        let call = Call { admin: self, actor: format!("scim:{name}"), issuer: issuer.issuer, through, asked };
        let reply = call.route().await.unwrap_or_else(|error| failure(&error));
        if reply.status < 500 {
            call.record().await;
        }
        reply
    }
}

/// What SCIM needs of an entry of `issuers`.
#[derive(Deserialize)]
struct ScimIssuer {
    issuer: String,
    scim: ScimSettings,
}

#[derive(Deserialize)]
struct ScimSettings {
    token_digest: String,
}

impl ScimIssuer {
    fn accepts(&self, token: &[u8]) -> bool {
        let digest = self.scim.token_digest.strip_prefix("blake3:").and_then(|hex| blake3::Hash::from_hex(hex).ok());
        // Comparing BLAKE3 hashes compares in constant time.
        digest == Some(blake3::hash(token))
    }
}

/// The entries of `issuers` that have `scim`, with their names.
fn scim_issuers(state: &State) -> impl Iterator<Item = (&str, ScimIssuer)> {
    state.newest().of_kind(Kind::Issuer).filter_map(|(id, resource)| Some((id.name(), serde_json::from_slice(&resource.body).ok()?)))
}

/// One request that has been authenticated.
struct Call<'a> {
    admin: &'a Admin,
    actor: String,
    /// The value of `iss`.
    issuer: String,
    /// Name of the edge.
    through: &'a str,
    asked: ScimRequest,
}

impl Call<'_> {
    async fn route(&self) -> Result<ManageReply, Error> {
        let ScimRequest { method, path, query, body, base_url, .. } = &self.asked;
        let segments: Vec<String> = path.split('/').filter(|segment| !segment.is_empty()).map(decoded).collect();
        let (endpoint, id) = match &segments[..] {
            [] => (String::new(), None),
            [endpoint] => (endpoint.to_ascii_lowercase(), None),
            [endpoint, id] => (endpoint.to_ascii_lowercase(), Some(id.as_str())),
            _ => return Err(no_endpoint()),
        };
        let Some(resource_type) = ResourceType::ALL.into_iter().find(|known| known.endpoint().eq_ignore_ascii_case(&endpoint)) else {
            return match (endpoint.as_str(), id) {
                (".search", None) if method == "POST" => self.list(ResourceType::ALL.into(), Query::of_search(body)?).await,
                (".search", None) => Err(not_allowed("POST")),
                ("serviceproviderconfig", None) if method == "GET" => Ok(success(200, &discovery::service_provider_config(base_url))),
                ("serviceproviderconfig", None) => Err(not_allowed("GET")),
                // Some directories test the connection at the base URL.
                ("" | "resourcetypes", _) => describe(method, discovery::resource_types(base_url), id),
                ("schemas", _) => describe(method, discovery::schemas(base_url), id),
                ("bulk" | "me", _) => Err(Error::with_status(501, "`/Bulk` and `/Me` are not supported.")),
                _ => Err(no_endpoint()),
            };
        };

        let query = Query::of_url(query)?;
        match (method.as_str(), id) {
            ("GET", None) => self.list(vec![resource_type], query).await,
            ("POST", Some(".search")) => self.list(vec![resource_type], Query::of_search(body)?).await,
            ("GET", Some(id)) => {
                let resource = self.reader(self.current_state().await?).resource(resource_type, id, &query);
                Ok(success(200, &resource.ok_or_else(|| Error::with_status(404, "No resource has this ID."))?))
            }
            ("POST", None) => self.change(DirectoryAction::Create, resource_type, &self.new_id(), &query).await,
            ("PUT", Some(id)) => self.change(DirectoryAction::Replace, resource_type, id, &query).await,
            ("PATCH", Some(id)) => self.change(DirectoryAction::Patch, resource_type, id, &query).await,
            ("DELETE", Some(id)) => {
                let revision = self.submit(self.edit(DirectoryAction::Delete, resource_type, id)).await?;
                Ok(ManageReply { status: 204, revision, ..ManageReply::default() })
            }
            (_, None) => Err(not_allowed("GET and POST")),
            (_, Some(_)) => Err(not_allowed("GET, PUT, PATCH and DELETE")),
        }
    }

    async fn list(&self, resource_types: Vec<ResourceType>, query: Query) -> Result<ManageReply, Error> {
        let reader = self.reader(self.current_state().await?);
        // A filter without an index reads every user.
        let listed = spawn_blocking(move || Ok(success(200, &reader.list(&resource_types, &query)?))).await;
        listed.map_err(|_| Error::with_status(503, "The control node is stopping. Try again."))?
    }

    async fn change(&self, action: DirectoryAction, resource_type: ResourceType, id: &str, query: &Query) -> Result<ManageReply, Error> {
        let parse = if action == DirectoryAction::Patch { Change::of_patch } else { Change::of_resource };
        let Change { operations, active, members } = parse(resource_type, &self.asked.body)?;
        let edit = EditDirectory {
            operations: operations.to_stored().into(),
            active: if let Active::Stated(active) = active { Some(active) } else { None },
            removes_active: active == Active::Removed,
            replaces_members: members.replaces,
            added_members: members.added.into_iter().collect(),
            removed_members: members.removed.into_iter().collect(),
            ..self.edit(action, resource_type, id)
        };
        let is_deactivation = action != DirectoryAction::Create && edit.active == Some(false);
        let revision = self.submit(edit).await?;

        let reader = self.reader(self.admin.parts.published.load());
        if is_deactivation && resource_type == ResourceType::User && reader.directory.user(id).is_none() {
            return Err(Error::with_status(404, "This user is deactivated, but a restore has lost their attributes. Create them again."));
        }
        // Adding one member must not cost a list of all. RFC 7644 allows 204 unless the client has named attributes.
        if action == DirectoryAction::Patch && !query.names_attributes() && reader.is_large_group(id) {
            return Ok(ManageReply { status: 204, revision, ..ManageReply::default() });
        }
        // This node lags behind for longer than `Proposer::submit` waits, or the resource has been deleted since.
        let behind = || Error::with_status(503, "The change was made, but cannot be shown yet. Read the resource again.");
        let resource = reader.resource(resource_type, id, query).ok_or_else(behind)?;
        let status = if action == DirectoryAction::Create { 201 } else { 200 };
        Ok(ManageReply { revision, location: reader.location(resource_type, id), ..success(status, &resource) })
    }

    /// Stores the time of a call that has changed nothing, unless a recent one is stored.
    async fn record(&self) {
        let parts = &self.admin.parts;
        if parts.clock.unix_millis() < parts.published.load().directory(&self.issuer).last_call_ms() + LAST_CALL_PRECISION_MS {
            return;
        }
        let edit = EditDirectory { issuer: self.issuer.clone(), action: DirectoryAction::RecordCall.into(), ..EditDirectory::default() };
        if let Err(error) = self.submit(edit).await {
            tracing::debug!(error = error.detail, "the time of a directory's call was not stored");
        }
    }

    fn edit(&self, action: DirectoryAction, resource_type: ResourceType, id: &str) -> EditDirectory {
        let is_group = resource_type == ResourceType::Group;
        EditDirectory { issuer: self.issuer.clone(), action: action.into(), is_group, id: id.to_owned(), ..EditDirectory::default() }
    }

    /// Returns the index that the edge waits for before it responds, so that a leaver is stopped there by then.
    ///
    /// The command has no request ID. Directories repeat requests themselves, and a sync would push out the IDs of operators.
    async fn submit(&self, edit: EditDirectory) -> Result<u64, Error> {
        if let Some(why) = self.admin.fence() {
            return Err(submit_error(SubmitError::Stopped(why)));
        }
        let body = Some(command::Body::EditDirectory(edit));
        let command = Command { actor: self.actor.clone(), reason: format!("SCIM through {}", self.through), body, ..Command::default() };
        let published = &self.admin.parts.published;
        let before = published.load().applied();
        self.admin.parts.proposer.submit(command).await.map_err(submit_error)?;
        let state = published.load();
        Ok(state.changes_since(before).and_then(Iterator::last).map_or(0, |(index, _)| index))
    }

    async fn current_state(&self) -> Result<Arc<State>, Error> {
        let unavailable =
            |error: AdminError| Error::with_status(503, format!("The control plane cannot be read ({}). Try again.", error.code));
        self.admin.read(Consistency { min_index: None, stale: false }).await.map_err(unavailable)
    }

    fn reader(&self, state: Arc<State>) -> Reader {
        Reader { directory: state.directory(&self.issuer), state, base_url: self.asked.base_url.clone() }
    }

    /// It begins with the time, so that new resources come last and do not shift the pages of a list.
    fn new_id(&self) -> String {
        format!("{:012x}{:020x}", self.admin.parts.clock.unix_millis(), fastrand::u128(..1 << 80))
    }
}

/// Serves the documents of `/ResourceTypes` or `/Schemas`, or one of them.
fn describe(method: &str, documents: Vec<Value>, id: Option<&str>) -> Result<ManageReply, Error> {
    if method != "GET" {
        return Err(not_allowed("GET"));
    }
    let Some(id) = id else { return Ok(success(200, &list_response(documents.len(), 1, documents))) };
    let found = documents.iter().find(|document| document["id"] == id);
    found.map(|document| success(200, document)).ok_or_else(|| Error::with_status(404, "No document has this ID."))
}

fn submit_error(error: SubmitError) -> Error {
    match error {
        SubmitError::Rejected(rejected) => match rejected.code() {
            RejectionCode::NotFound => Error::with_status(404, rejected.message),
            RejectionCode::Exists => Error::of(ErrorType::Uniqueness, rejected.message),
            RejectionCode::Conflict => Error::of(ErrorType::NoTarget, rejected.message),
            _ => Error::of(ErrorType::InvalidValue, rejected.message),
        },
        SubmitError::TooLarge { .. } => Error::with_status(413, "The change is too large. Send it in several requests."),
        error => Error::with_status(503, format!("The change is not confirmed: {error}. Send it again.")),
    }
}

fn success(status: u32, body: &Value) -> ManageReply {
    ManageReply { status, body: body.to_string().into(), ..ManageReply::default() }
}

fn failure(error: &Error) -> ManageReply {
    let retry_after = if error.status == 503 { RETRY_AFTER_SECONDS } else { 0 };
    ManageReply { status: error.status.into(), body: error.to_json().to_string().into(), retry_after, ..ManageReply::default() }
}

fn no_endpoint() -> Error {
    Error::with_status(404, "SCIM has no such endpoint here. Use `/Users` or `/Groups` below `/scim/v2`.")
}

fn not_allowed(allowed: &str) -> Error {
    Error::with_status(405, format!("This endpoint takes only {allowed}."))
}

/// Reads cost one entry of the log in this time.
const LAST_CALL_PRECISION_MS: u64 = 60_000;
/// About as long as an election takes.
const RETRY_AFTER_SECONDS: u32 = 5;

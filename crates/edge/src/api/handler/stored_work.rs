//! What the routes of files and batches have in common: who asks, IDs, pages and downloads.

pub(super) mod batches;
pub(super) mod files;
pub(super) mod message_batches;

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::{Stream, StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tidegate_http::Head;
use tidegate_routing::Timestamp;
use tidegate_wire::{ErrorType, RequestError};

use super::{Query, json_response};
use crate::active_config::auth::{Account, Principal};
use crate::batches::Format;
use crate::error::EdgeError;
use crate::files::{self as store, Content, Files, Owner, PART_BYTES, Space, StoreError, if_readable};
use crate::net::body::{ChunkStream, EdgeBody};
use crate::net::memory::Urgency;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request, RequestBody};
use crate::pipeline::authentication::authenticate_for_models;
use crate::pipeline::load_shedding::{InFlight, Pieces};
use crate::pipeline::stored::STAYS_IN_REGION;
use crate::shared::Shared;
use crate::shared::security;

/// What is asked.
#[derive(Clone, Copy)]
pub(super) enum Operation {
    Upload,
    ListFiles,
    GetFile,
    DeleteFile,
    Download,
    Create(Format),
    List(Format),
    Get(Format),
    Cancel(Format),
    DeleteMessageBatch,
    Results,
}

/// A request of a known key.
struct Asked<'a> {
    shared: &'a Shared,
    files: &'a Arc<Files>,
    connection: &'a ConnectionInfo,
    head: &'a Head,
    principal: Arc<Principal>,
    account: Arc<Account>,
    owner: Owner,
    /// Unix seconds.
    now: u64,
}

/// `id` is the one in the path, if it has any.
pub(super) async fn respond(
    operation: Operation,
    id: &str,
    shared: &Shared,
    connection: &ConnectionInfo,
    request: Request,
) -> Result<Reply, EdgeError> {
    let Request { head, body } = request;
    let principal = authenticate_for_models(shared, connection, &head.fields, Timestamp(shared.clock.micros()))?;
    let account = principal.charged(&shared.state.load().owners).map_err(EdgeError::Auth)?;
    let off = "Files and batches are not enabled on this gateway. Send the requests one by one, or ask the operator to set `files`.";
    let files = shared.files.as_ref().ok_or_else(|| RequestError::of(ErrorType::InvalidRequest, off))?;
    if principal.is_person() && !principal.is_personal_key {
        let message = "Files and batches cannot be used with a sign-in token, which may expire before a batch ends. Use an API key, \
            such as a personal one.";
        return Err(RequestError::of(ErrorType::PermissionDenied, message).into());
    }
    let _place = InFlight::take(&shared.load.in_flight, shared.config.limits.requests_in_flight, &shared.load.memory)?;
    let owner = Owner::of(&shared.storage, account.organisation.as_deref(), account.workspace.as_deref(), principal.counted_as());
    let asked = Asked { shared, files, connection, head: &head, principal, account, owner, now: shared.clock.unix_seconds() };
    let note_download = |operation| security::downloaded(connection.client, &asked.principal, operation, id);
    if matches!(operation, Operation::Create(_)) && !Box::pin(files.creates_once()).await? {
        let message = "Batches cannot run on this gateway, because its object store lacks conditional writes (`If-None-Match`). Send the \
            requests one by one, or ask the operator for another store in `files`.";
        return Err(RequestError::of(ErrorType::InvalidRequest, message).into());
    }
    let json = match operation {
        Operation::Upload => Box::pin(files::upload(&asked, body)).await?,
        Operation::ListFiles => files::list(&asked).await?,
        Operation::GetFile => files::shown(&files::find(&asked, id, "file_id").await?),
        Operation::DeleteFile => files::delete(&asked, id).await?,
        Operation::Download => {
            let file = files::find(&asked, id, "file_id").await?;
            return asked.download(&file.content, "application/octet-stream").await.inspect(|_| note_download("file"));
        }
        Operation::Create(Format::Openai) => Box::pin(batches::create(&asked, body)).await?,
        Operation::Create(Format::Anthropic) => Box::pin(message_batches::create(&asked, body)).await?,
        Operation::List(format) => batches::list(&asked, format).await?,
        Operation::Get(format) => batches::shown(&asked, &batches::find(&asked, format, id).await?),
        Operation::Cancel(format) => batches::cancel(&asked, format, id).await?,
        Operation::DeleteMessageBatch => message_batches::delete(&asked, id).await?,
        Operation::Results => return message_batches::results(&asked, id).await.inspect(|_| note_download("batch_results")),
    };
    Ok(json_response(&json))
}

impl<'a> Asked<'a> {
    fn query(&self) -> Query<'a> {
        Query(self.head.query())
    }

    /// Rejects a key whose data may not be kept here, or whose workspace has no room.
    async fn may_store(&self) -> Result<(), EdgeError> {
        if let Some(rejection) = crate::batches::rejection(self.shared, &self.account) {
            return Err(rejection.into());
        }
        if self.files.space() < Space::Plenty {
            return Err(StoreError::Full.into());
        }
        let most = self.shared.config.files.workspace_bytes;
        if self.files.bytes_of(&self.owner).await? >= most {
            let message = format!("The files of this workspace use all of its {} MiB. Delete some, or wait until they expire.", most >> 20);
            return Err(EdgeError::Policy { error_type: ErrorType::PermissionDenied, reason: "storage_full", message });
        }
        Ok(())
    }

    /// A large body, and its place in the memory budget.
    async fn pieces(&self, body: RequestBody, overhead: usize) -> Result<(Pieces<'a>, impl Sized + use<>), EdgeError> {
        if self.head.fields.get("content-encoding").is_some_and(|coding| !coding.eq_ignore_ascii_case(b"identity")) {
            return Err(RequestError::invalid("content-encoding", "send files and batches without `Content-Encoding`").into());
        }
        let limits = &self.shared.config.limits;
        let most = usize::try_from(self.shared.config.files.file_bytes).unwrap_or(usize::MAX);
        let pieces = Pieces::new(body, most.saturating_add(overhead), limits)?;
        let room = self.shared.room(self.account.workspace.as_deref(), Urgency::Foreground).resized_in_time(4 * PART_BYTES).await;
        Ok((pieces, room.ok_or(EdgeError::Saturated { retry_after: std::time::Duration::from_secs(1) })?))
    }

    /// The `limit` of a list.
    fn limit(&self, usual: usize, most: usize, reason: &'static str) -> Result<usize, EdgeError> {
        let limit = self.query().get("limit").map_or(Some(usual), |limit| limit.parse().ok());
        limit.filter(|limit| (1..=most).contains(limit)).ok_or(EdgeError::BadParameter { name: "limit", reason })
    }

    /// The IDs in a folder that come after the one in the query parameter `after`.
    async fn ids(&self, folder: &str, after: &'static str, prefix: &str, is_ascending: bool) -> Result<Vec<String>, EdgeError> {
        let bad = || EdgeError::BadParameter { name: after, reason: "it must be an ID of this list" };
        let after = self.query().get(after).map(|id| own_id(&id, prefix).ok_or_else(bad)).transpose()?;
        let mut ids: Vec<String> =
            self.files.list(folder).await?.iter().filter_map(|one| Some(one.name.rsplit_once('/')?.1.to_owned())).collect();
        ids.retain(|id| after.as_ref().is_none_or(|after| if is_ascending { id > after } else { id < after }));
        if !is_ascending {
            ids.reverse();
        }
        Ok(ids)
    }

    /// The first part is read before the head is sent, so that a store that is away gives an error.
    async fn download(&self, content: &Content, content_type: &str) -> Result<Reply, EdgeError> {
        let mut parts = Box::pin(content.read(self.files));
        let first = futures_util::stream::iter(parts.try_next().await?.map(Ok));
        let body = EdgeBody::stream(Download { parts: Some(Box::pin(first.chain(parts))), is_broken: false });
        Ok(Reply { body, ..Reply::json("").with_type(content_type) })
    }
}

/// The ULID in an ID of ours. No other text gets into the name of an object.
fn own_id(id: &str, prefix: &str) -> Option<String> {
    let id = id.strip_prefix(prefix)?;
    (id.parse::<ulid::Ulid>().ok()?.to_string() == id).then(|| id.to_owned())
}

/// It does not say whether another key has it.
fn missing(what: &str, id: &str, param: &str) -> EdgeError {
    let message = format!(
        "there is no {what} {} for this API key in this region: it has expired, or was deleted. {STAYS_IN_REGION}",
        json!(format!("{id:.100}"))
    );
    RequestError { param: Some(param.to_owned()), ..RequestError::of(ErrorType::NotFound, message) }.into()
}

/// The first `limit` of `items`, and whether there are more.
async fn first_of(
    items: impl Stream<Item = impl Future<Output = store::Result<Option<Value>>>>,
    limit: usize,
) -> store::Result<(Vec<Value>, bool)> {
    let mut data: Vec<Value> =
        items.buffered(16).map(if_readable).try_filter_map(|item| std::future::ready(Ok(item))).take(limit + 1).try_collect().await?;
    let has_more = data.len() > limit;
    data.truncate(limit);
    Ok((data, has_more))
}

fn page(data: Vec<Value>, has_more: bool) -> Value {
    let [first, last] = [data.first(), data.last()].map(|item| item.map(|item| item["id"].clone()));
    json!({ "object": "list", "data": data, "first_id": first, "last_id": last, "has_more": has_more })
}

/// A client can tell a download that fails from one that is complete.
struct Download {
    parts: Option<Pin<Box<dyn Stream<Item = store::Result<Bytes>> + Send>>>,
    is_broken: bool,
}

impl ChunkStream for Download {
    fn prefetch(&mut self) {}

    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Bytes>> {
        let Some(parts) = &mut self.parts else { return Poll::Ready(None) };
        let part = ready!(parts.as_mut().poll_next(context)).transpose();
        self.is_broken = part.is_err();
        let part = part.ok().flatten();
        self.parts.take_if(|_| part.is_none());
        Poll::Ready(part)
    }

    fn has_said_all(&self) -> bool {
        self.parts.is_none() && !self.is_broken
    }

    fn is_done(&self) -> bool {
        self.has_said_all()
    }

    fn is_broken(&self) -> bool {
        self.is_broken
    }
}

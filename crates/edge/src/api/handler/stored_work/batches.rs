//! OpenAI's Batches API, and what Anthropic's shares with it.

use std::collections::BTreeMap;

use futures_util::{StreamExt, stream};
use serde::Deserialize;
use serde_json::{Value, json};
use tidegate_wire::{ErrorType, RequestError};

use super::{Asked, files, first_of, message_batches, missing, own_id, page};
use crate::batches::{Batch, Format, Progress, Stop};
use crate::error::EdgeError;
use crate::files::{Content, FILE_PREFIX, File, new_id};
use crate::hints::Hints;
use crate::net::request::RequestBody;
use crate::pipeline::load_shedding::read_small_body;
use crate::pipeline::receive::add_tags;
use crate::provider_headers;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewBatch {
    input_file_id: String,
    endpoint: String,
    completion_window: String,
    metadata: Option<BTreeMap<String, String>>,
    output_expires_after: Option<ExpiresAfter>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExpiresAfter {
    anchor: String,
    seconds: u64,
}

pub(super) async fn create(asked: &Asked<'_>, body: RequestBody) -> Result<Value, EdgeError> {
    let body = read_small_body(body, &asked.head.fields, MOST_BODY_BYTES, asked.shared).await?;
    let mut new: NewBatch = tidegate_json::from_slice(&body)
        .map_err(|error| RequestError::of(ErrorType::InvalidRequest, format!("the body is not a valid batch request: {error:.200}")))?;
    // Azure's jobs leave out the version.
    if !new.endpoint.starts_with("/v1/") {
        new.endpoint.insert_str(0, "/v1");
    }
    if !ENDPOINTS.contains(&new.endpoint.as_str()) {
        return Err(RequestError::invalid("endpoint", format!("`endpoint` must be one of `{}`", ENDPOINTS.join("`, `"))).into());
    }
    if new.completion_window != "24h" {
        return Err(RequestError::invalid("completion_window", "`completion_window` must be `24h`").into());
    }
    let is_long = |(name, value): (&String, &String)| name.chars().count() > 64 || value.chars().count() > 512;
    if new.metadata.as_ref().is_some_and(|metadata| metadata.len() > 16 || metadata.iter().any(is_long)) {
        return Err(RequestError::invalid(
            "metadata",
            "`metadata` can have at most 16 keys of up to 64 characters, with values of up to 512 characters",
        )
        .into());
    }
    let expiry = new.output_expires_after.as_ref();
    let longest = asked.shared.config.files.retention.as_secs();
    let results_for =
        files::lifetime("output_expires_after", expiry.map(|one| one.anchor.as_str()), expiry.map(|one| one.seconds), longest)?;
    may_create(asked).await?;
    let input = files::find(asked, &new.input_file_id, "input_file_id").await?;
    let usual = usual(asked, new_id(asked.shared.clock.unix_micros()), Format::Openai, input.content);
    let expires_at = usual.expires_at.min(input.expires_at);
    let batch = Batch { endpoint: new.endpoint, metadata: new.metadata, input_file: Some(input.id), expires_at, results_for, ..usual };
    batch.create(asked.files).await?;
    Ok(shown(asked, &batch))
}

pub(super) async fn may_create(asked: &Asked<'_>) -> Result<(), EdgeError> {
    add_tags(&mut Hints::read(&asked.head.fields), &asked.account)?;
    asked.may_store().await?;
    if asked.files.list(&Batch::open_folder(&asked.owner)).await?.len() >= MOST_OPEN {
        let message = format!("This workspace has {MOST_OPEN} batches that have not ended. Wait for some, or cancel them.");
        return Err(EdgeError::Policy { error_type: ErrorType::RateLimitExceeded, reason: "too_many_batches", message });
    }
    Ok(())
}

/// A batch of Messages with every option at its default.
pub(super) fn usual(
    Asked { shared, connection, head, principal, account, owner, now, .. }: &Asked<'_>,
    id: String,
    format: Format,
    input: Content,
) -> Batch {
    let state = shared.state.load();
    let forwarded = provider_headers::of_client(&state.client_headers, &head.fields);
    let headers = head.fields.iter().filter_map(|(name, value)| {
        let name = KEPT_HEADERS
            .into_iter()
            .chain(account.rules.as_ref().and_then(|rules| rules.user_header.as_deref()))
            .chain(forwarded.iter().map(|(name, _)| name.as_str()))
            .find(|kept| kept.as_bytes() == name)?;
        Some((name.to_owned(), String::from_utf8_lossy(value).into_owned()))
    });
    let retention = shared.config.files.retention.as_secs();
    Batch {
        id,
        format,
        endpoint: "/v1/messages".to_owned(),
        owner: owner.clone(),
        key: principal.public_id.to_string(),
        key_name: principal.name.to_string(),
        workspace: account.workspace.as_deref().map(str::to_owned),
        client_address: connection.client.recorded(),
        headers: headers.collect(),
        metadata: None,
        input_file: None,
        input,
        created_at: *now,
        expires_at: now + WINDOW,
        results_for: retention,
        kept_until: now + WINDOW + retention,
        progress: Progress::default(),
    }
}

pub(super) async fn find(asked: &Asked<'_>, format: Format, id: &str) -> Result<Batch, EdgeError> {
    let own = own_id(id, format.id_prefix()).ok_or_else(|| missing("batch", id, "batch_id"))?;
    Batch::read(asked.files, &Batch::name_of(&asked.owner, format, &own), asked.now).await?.ok_or_else(|| missing("batch", id, "batch_id"))
}

pub(super) async fn cancel(asked: &Asked<'_>, format: Format, id: &str) -> Result<Value, EdgeError> {
    let mut batch = find(asked, format, id).await?;
    if batch.progress.ended_at.is_some() && batch.status() != "cancelled" {
        return Err(
            RequestError::invalid("batch_id", format!("the batch has ended as `{}`, so it cannot be cancelled", batch.status())).into()
        );
    }
    batch.cancel(asked.files, asked.now).await?;
    Ok(shown(asked, &batch))
}

pub(super) async fn list(asked: &Asked<'_>, format: Format) -> Result<Value, EdgeError> {
    let (limit, after) = match format {
        Format::Openai => (asked.limit(20, 100, "it must be 1 to 100")?, "after"),
        Format::Anthropic => (
            asked.limit(20, 1_000, "it must be 1 to 1000")?,
            if asked.query().get("before_id").is_some() { "before_id" } else { "after_id" },
        ),
    };
    let ids = asked.ids(&Batch::name_of(&asked.owner, format, ""), after, format.id_prefix(), after == "before_id").await?;
    let batches = stream::iter(ids).map(|id| async move {
        Ok(Batch::read(asked.files, &Batch::name_of(&asked.owner, format, &id), asked.now).await?.map(|batch| shown(asked, &batch)))
    });
    let (mut data, has_more) = first_of(batches, limit).await?;
    if after == "before_id" {
        data.reverse();
    }
    Ok(page(data, has_more))
}

pub(super) fn shown(asked: &Asked<'_>, batch: &Batch) -> Value {
    if batch.format == Format::Anthropic {
        return message_batches::shown(asked, batch);
    }
    let progress = &batch.progress;
    let status = batch.status();
    let file = |file: &Option<File>| file.as_ref().map(|file| format!("{FILE_PREFIX}{}", file.id));
    let ended_as = |end: &str| progress.ended_at.filter(|_| status == end);
    let errors = match progress.stop.map(|(stop, _)| (stop, stop.error())) {
        None | Some((Stop::Cancelled | Stop::Expired, _)) => Value::Null,
        Some((Stop::Invalid, _)) => json!({ "object": "list", "data": progress.problems }),
        Some((_, (code, message))) => {
            json!({ "object": "list", "data": [{ "code": code, "message": message, "param": null, "line": null }] })
        }
    };
    json!({
        "id": batch.public_id(), "object": "batch", "endpoint": batch.endpoint, "completion_window": "24h", "status": status, "errors": errors,
        "input_file_id": format!("{FILE_PREFIX}{}", batch.input_file.as_deref().unwrap_or_default()),
        "output_file_id": file(&progress.output), "error_file_id": file(&progress.errors), "metadata": batch.metadata,
        "created_at": batch.created_at, "in_progress_at": progress.began_at, "expires_at": batch.expires_at, "finalizing_at": progress.finalizing_at,
        "completed_at": ended_as("completed"), "failed_at": ended_as("failed"), "expired_at": ended_as("expired"), "cancelled_at": ended_as("cancelled"),
        "cancelling_at": progress.stop.filter(|_| status.starts_with("cancel")).map(|(_, at)| at),
        "request_counts": { "total": progress.total.unwrap_or(0), "completed": progress.succeeded, "failed": progress.failed + progress.skipped },
        "usage": {
            "input_tokens": progress.input_tokens, "input_tokens_details": { "cached_tokens": progress.cached_tokens },
            "output_tokens": progress.output_tokens, "output_tokens_details": { "reasoning_tokens": progress.reasoning_tokens },
            "total_tokens": progress.input_tokens + progress.output_tokens, "cost": progress.charged().approximate_usd(),
            "discounted_requests": progress.native,
        },
    })
}

const ENDPOINTS: [&str; 8] = [
    "/v1/chat/completions",
    "/v1/responses",
    "/v1/messages",
    "/v1/completions",
    "/v1/embeddings",
    "/v1/rerank",
    "/v1/moderations",
    "/v1/images/generations",
];
const KEPT_HEADERS: [&str; 6] = ["x-tidegate-tags", "anthropic-beta", "x-title", "x-openrouter-title", "http-referer", "user-agent"];
/// Seconds.
pub(super) const WINDOW: u64 = 86_400;
const MOST_OPEN: usize = 100;
const MOST_BODY_BYTES: usize = 64 << 10;

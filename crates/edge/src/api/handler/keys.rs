//! `/keys` and `/keys/{hash}`: the management of API keys.
//!
//! The control plane handles the request. The edge adds the usage of each API key, and formats the timestamps.
//!
//! `hash` is the hex digest by which a key is known everywhere in the mesh, as `GET /key` shows it, not SHA-256 of its text: with a pepper
//! the mesh holds nothing by which a guess at a key could be checked outside of it, and a second digest would be exactly that. It changes
//! when a key is rotated; the key's public id (`tidegate.id`) does not, and names the key just as well.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use http::StatusCode;
use serde::Serialize;
use serde_json::{Map, Value, json};
use tidegate_ledger::{Money, UnixMillis};
use tidegate_proto::v1::{ManageOperation, ManageReply, ManageRequest};
use tidegate_routing::Timestamp;
use tidegate_runtime::security::{Event, Kind, Source};

use super::account::key::{KeyUsage, Used};
use super::{Query, json_response};
use crate::active_config::auth::{AuthFailure, Principal};
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::ConnectionInfo;
use crate::net::request::Request;
use crate::pipeline::authentication::{authenticate, credential_of};
use crate::pipeline::load_shedding::read_small_body;
use crate::shared::Shared;
use crate::shared::security;

/// Passes what a management key asks on to the control plane, and responds in OpenRouter's shape.
pub(super) async fn respond(
    operation: ManageOperation,
    handle: String,
    shared: &Arc<Shared>,
    connection: &ConnectionInfo,
    request: Request,
) -> Result<Reply, EdgeError> {
    let Request { head, body } = request;
    let principal = authenticate(shared, connection, &head.fields, Timestamp(shared.clock.micros()))?;
    shared.link.management.follows().map_err(EdgeError::Management)?;
    if !principal.management {
        security::turned_away(shared, connection.client, None, Some(&principal), AuthFailure::Inference);
        return Err(EdgeError::Auth(AuthFailure::Inference));
    }
    let query = Query(head.query());
    let body = match operation {
        ManageOperation::Create | ManageOperation::Edit => with_seconds(&read_small_body(body, &head.fields, LARGEST_BODY, shared).await?)?,
        ManageOperation::List | ManageOperation::Get | ManageOperation::Delete | ManageOperation::Unspecified => String::new(),
    };
    let asked = ManageRequest {
        public_id: principal.public_id.to_string(),
        key: String::from_utf8_lossy(credential_of(shared, &head.fields, None).unwrap_or_default()).into_owned(),
        operation: operation.into(),
        handle,
        body: body.into(),
        idempotency_key: head.fields.text("idempotency-key").unwrap_or_default().to_owned(),
        offset: offset(query)?,
        include_disabled: query.get("include_disabled").is_some_and(|value| value != "false" && value != "0"),
        workspace: query.get("workspace_id").unwrap_or_default(),
        scim: None,
    };
    let reply = shared.link.management.ask(asked).await.map_err(EdgeError::Management)?;
    let status = u16::try_from(reply.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
    let status = status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE);
    record(operation, &principal, connection, head.path(), status, &reply);
    if !status.is_success() {
        return Err(EdgeError::ManagementRejected {
            status: status.as_u16(),
            message: String::from_utf8_lossy(&reply.body).into_owned(),
            retry_after: (reply.retry_after > 0).then(|| Duration::from_secs(reply.retry_after.into())),
        });
    }
    let mut reply = match tidegate_json::from_slice::<Map<String, Value>>(&reply.body) {
        Ok(mut rest) => match rest.shift_remove("data") {
            Some(Value::Array(keys)) => {
                // Each may take a round trip to a control node.
                let data = try_join_all(keys.into_iter().map(|key| complete(key, shared))).await?;
                json_response(&Response { data, rest })
            }
            Some(key) => json_response(&Response { data: complete(key, shared).await?, rest }),
            None => json_response(&rest),
        },
        // Perhaps the response is of a newer version of this protocol.
        Err(_) => Reply::json(reply.body),
    };
    reply.status = status;
    Ok(reply)
}

/// Only the edge knows where the request came from.
fn record(
    operation: ManageOperation,
    principal: &Principal,
    connection: &ConnectionInfo,
    path: &str,
    status: StatusCode,
    reply: &ManageReply,
) {
    let operation = match operation {
        ManageOperation::Create => "createKey",
        ManageOperation::Edit => "editKey",
        ManageOperation::Delete => "revokeKey",
        ManageOperation::List | ManageOperation::Get | ManageOperation::Unspecified => return,
    };
    let (kind, outcome) = match status {
        StatusCode::UNAUTHORIZED => (Kind::AuthenticationFailed, "unauthorized"),
        StatusCode::FORBIDDEN => (Kind::Denied, "forbidden"),
        _ if status.is_success() => (Kind::Change, "done"),
        _ => (Kind::ChangeFailed, status.as_str()),
    };
    let event = Event {
        operation,
        path,
        outcome,
        revision: (reply.revision > 0).then_some(reply.revision),
        ..Event::new(kind, Source::Api, connection.client)
    };
    let body: Value = tidegate_json::from_slice(&reply.body).unwrap_or_default();
    let resources = &body["data"]["tidegate"]["id"].as_str().map(|id| format!("key/{id}")).unwrap_or_default();
    Event { actor: &security::actor_of(principal), resources, ..event }.record();
}

#[derive(Serialize)]
struct Response<T> {
    data: T,
    #[serde(flatten)]
    rest: Map<String, Value>,
}

/// The amounts are outside of the `Map`, which would round them to doubles.
#[derive(Serialize)]
struct ManagedKey {
    #[serde(flatten)]
    fields: Map<String, Value>,
    /// Without one, `fields` has its `null`.
    #[serde(skip_serializing_if = "Option::is_none")]
    limit: Option<Money>,
    limit_remaining: Option<Money>,
    #[serde(flatten)]
    usage: KeyUsage,
}

/// Adds what a key has used, and writes moments as text.
async fn complete(key: Value, shared: &Shared) -> Result<ManagedKey, EdgeError> {
    let mut key = if let Value::Object(fields) = key { fields } else { Map::new() };
    let id = key.get("tidegate").and_then(|more| more["id"].as_str());
    let known = id.and_then(|id| shared.access.keys.load().by_id(id).cloned());
    let used = match known {
        // This edge does not know the key yet, so it knows of no use either.
        None => Used::default(),
        Some(principal) => {
            principal.resolve(&shared.state.load().owners);
            Used::read(shared, &principal, shared.clock.unix_millis()).await?
        }
    };
    let spent = match key.get("limit_reset").and_then(Value::as_str) {
        Some("daily") => used.day.charged,
        Some("weekly") => used.week.charged,
        Some("monthly") => used.month.charged,
        _ => used.total.charged,
    };
    let limit = key.get("limit").and_then(Value::as_number).and_then(|limit| Money::parse_usd(&limit.to_string()).ok());
    if limit.is_some() {
        key.shift_remove("limit");
    }
    let left = limit.map(|limit| Money::from_picodollars((limit.picodollars() - spent.picodollars()).max(0)));
    if let Some(more) = key.get_mut("tidegate").and_then(Value::as_object_mut) {
        more.insert("usage_scope".to_owned(), json!(used.scope));
    }
    for name in ["created_at", "updated_at", "expires_at"] {
        if let Some(moment) = key.get_mut(name)
            && let Some(seconds) = moment.as_u64()
        {
            *moment = UnixMillis(seconds.saturating_mul(1_000)).to_string().into();
        }
    }
    Ok(ManagedKey { fields: key, limit, limit_remaining: left, usage: used.amounts() })
}

/// The body with `expires_at` as Unix seconds.
fn with_seconds(body: &[u8]) -> Result<String, EdgeError> {
    let broken = |reason: String| EdgeError::ManagementRejected {
        status: 400,
        message: format!("The body cannot be used: {reason}."),
        retry_after: None,
    };
    let mut body: Value = tidegate_json::from_slice(body).map_err(|error| broken(error.to_string()))?;
    let Some(fields) = body.as_object_mut() else { return Err(broken("it is not a JSON object".to_owned())) };
    if let Some(moment) = fields.get_mut("expires_at").filter(|moment| !moment.is_null()) {
        let read = moment.as_str().and_then(UnixMillis::parse);
        let UnixMillis(millis) =
            read.ok_or_else(|| broken("`expires_at` must be a UTC timestamp, such as `2026-12-31T23:59:59Z`, or null".to_owned()))?;
        // 0 would mean never; for a key that expired in 1970, one second makes no difference.
        *moment = (millis / 1_000).max(1).into();
    }
    Ok(body.to_string())
}

fn offset(query: Query<'_>) -> Result<u64, EdgeError> {
    let reason = "it must be the number of keys to skip";
    query.get("offset").map_or(Ok(0), |text| text.parse().map_err(|_| EdgeError::BadParameter { name: "offset", reason }))
}

/// A name, a limit and a moment.
const LARGEST_BODY: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_go_to_the_control_plane_as_seconds() {
        let sent = |body: &str| with_seconds(body.as_bytes()).ok();
        assert_eq!(sent(r#"{"expires_at":"1970-01-02T00:00:00Z"}"#).as_deref(), Some(r#"{"expires_at":86400}"#));
        assert_eq!(sent(r#"{"expires_at":"1970-01-01T00:00:00Z"}"#).as_deref(), Some(r#"{"expires_at":1}"#));
        assert_eq!(sent(r#"{"expires_at":null}"#).as_deref(), Some(r#"{"expires_at":null}"#));
        for wrong in [r#"{"expires_at":86400}"#, r#"{"expires_at":"tomorrow"}"#, "[]", "{", ""] {
            assert_eq!(sent(wrong), None, "{wrong}");
        }
    }
}

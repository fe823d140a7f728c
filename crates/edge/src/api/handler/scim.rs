//! `/scim/v2`: checks the token of a directory, and passes its request on to the control plane.
//!
//! The paths below it are not in the route table or the OpenAPI document. The control plane dispatches them, and SCIM describes itself at
//! `/Schemas`. Every error has SCIM's format, because a directory shows `detail` to its administrator.

use std::net::Ipv4Addr;

use http::header::{CACHE_CONTROL, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderValue, Method, StatusCode};
use serde_json::json;
use tidegate_http::Fields;
use tidegate_proto::v1::{ManageReply, ManageRequest, ScimRequest};
use tidegate_runtime::security::{Event, Kind, Source};

use crate::active_config::auth::AuthFailure;
use crate::active_config::management::ManageError;
use crate::net::public_url::base_url;
use crate::net::reply::{Content, Reply};
use crate::net::request::{ConnectionInfo, Request};
use crate::pipeline::load_shedding::read_small_body;
use crate::shared::Shared;

/// The rest of a path, if it is one of SCIM.
pub(super) fn below(path: &str) -> Option<&str> {
    path.strip_prefix(PATH).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

pub(super) async fn respond(shared: &Shared, connection: &ConnectionInfo, request: Request) -> Reply {
    let response = forward(shared, connection, request).await.unwrap_or_else(Failure::into_response);
    let status = u16::try_from(response.status).ok().and_then(|status| StatusCode::from_u16(status).ok());
    let mut reply = Reply::whole(status.unwrap_or(StatusCode::SERVICE_UNAVAILABLE), Content::Nothing, response.body);
    if reply.status != StatusCode::NO_CONTENT {
        reply = reply.with_type("application/scim+json");
    }
    reply.headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if reply.status == StatusCode::UNAUTHORIZED {
        reply.headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    if reply.status == StatusCode::CREATED {
        reply.headers.extend(HeaderValue::try_from(response.location).ok().map(|location| (LOCATION, location)));
    }
    if response.retry_after > 0 {
        reply.headers.insert(RETRY_AFTER, response.retry_after.into());
    }
    reply
}

async fn forward(shared: &Shared, connection: &ConnectionInfo, request: Request) -> Result<ManageReply, Failure> {
    let Request { head, body } = request;
    let management = &shared.link.management;
    management.follows()?;
    let token = bearer_token(&head.fields).ok_or_else(|| Failure::new(401, "Send the SCIM token as `Authorization: Bearer TOKEN`."))?;
    let actor = authenticate(shared, connection, token)?;

    let body = read_small_body(body, &head.fields, LARGEST_BODY, shared).await.map_err(|error| {
        let fault = error.plain_fault(false);
        Failure::new(fault.status, fault.message())
    })?;
    let scim = ScimRequest {
        token: token.as_bytes().to_vec().into(),
        method: head.method.to_string(),
        path: below(head.path()).unwrap_or_default().to_owned(),
        query: head.query().to_owned(),
        body,
        base_url: base_url(&shared.config, connection, &head).unwrap_or_default() + PATH,
    };
    let response = management.ask(ManageRequest { scim: Some(scim), ..ManageRequest::default() }).await?;

    // Only the edge knows where the request came from.
    if head.method != Method::GET && !head.path().ends_with("/.search") {
        let status = response.status.to_string();
        let (kind, outcome) = if response.status < 300 { (Kind::Change, "done") } else { (Kind::ChangeFailed, status.as_str()) };
        let event = Event::new(kind, Source::Api, connection.client);
        Event { actor: &actor, operation: head.method.as_str(), path: head.path(), outcome, ..event }.record();
    }
    Ok(response)
}

fn bearer_token(fields: &Fields) -> Option<&str> {
    let (scheme, token) = fields.text("authorization")?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
}

/// The directory whose token this is, as the audit log names it. Wrong tokens are throttled together with wrong API keys.
fn authenticate(shared: &Shared, connection: &ConnectionInfo, token: &str) -> Result<String, Failure> {
    let digest = blake3::hash(token.as_bytes());
    let state = shared.state.load();
    // Comparing a BLAKE3 hash compares in constant time.
    let issuer = state.config.issuers.iter().find(|issuer| issuer.scim.as_ref().is_some_and(|scim| digest == scim.token_digest));
    if let Some(issuer) = issuer {
        return Ok(format!("scim:{}", issuer.name));
    }

    let now = shared.clock.micros();
    // A 401 makes a directory stop provisioning, so an edge that may not have the newest token must not send one.
    if shared.access.contact.unknown(now) != AuthFailure::Unknown {
        return Err(ManageError::Away.into());
    }
    let reason = "No issuer has the digest of this token as its `scim.token_digest`.";
    Event { outcome: "authentication", reason, ..Event::new(Kind::AuthenticationFailed, Source::Api, connection.client) }.record();
    let address = connection.client.ip().unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    if shared.access.auth_failures.is_blocked(address, now) {
        return Err(Failure::new(429, "Too many requests with a wrong token came from this address."));
    }
    shared.access.auth_failures.failed(address, now);
    Err(Failure::new(401, reason))
}

/// An error of the edge itself.
struct Failure {
    status: u16,
    detail: String,
}

impl Failure {
    fn new(status: u16, detail: &str) -> Self {
        Self { status, detail: detail.to_owned() }
    }

    fn into_response(self) -> ManageReply {
        let body = json!({ "schemas": [ERROR_SCHEMA], "status": self.status.to_string(), "detail": self.detail });
        let retry_after = if matches!(self.status, 429 | 503) { RETRY_AFTER_SECONDS } else { 0 };
        ManageReply { status: self.status.into(), body: body.to_string().into(), retry_after, ..ManageReply::default() }
    }
}

impl From<ManageError> for Failure {
    fn from(error: ManageError) -> Self {
        match error {
            ManageError::NoControlPlane => {
                Self::new(501, "SCIM needs a control plane, and this gateway is configured by a file. Use `tidegate serve` or a mesh.")
            }
            ManageError::Away => Self::new(503, "No control node can be reached at the moment. Try again shortly."),
            ManageError::Unknown => Self::new(503, "The control node did not respond in time. Send the request again."),
        }
    }
}

const PATH: &str = "/scim/v2";
const ERROR_SCHEMA: &str = "urn:ietf:params:scim:api:messages:2.0:Error";
/// Okta sends a group whole, at about 90 bytes a member. A control node takes messages of 4 MiB.
const LARGEST_BODY: usize = 3 << 20;
const RETRY_AFTER_SECONDS: u32 = 5;

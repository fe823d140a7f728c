//! Extractors for what the requests of a control node have in common: read consistency, and the reason and idempotency key of a change.

use std::convert::Infallible;

use aide::OperationInput;
use aide::generate::GenContext;
use aide::openapi::Operation;
use axum::body::Body;
use axum::extract::{FromRequest, FromRequestParts, Request};
use bytes::Bytes;
use http::request::Parts;
use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidegate_admin::{AdminError, Client, Principal, Query, Result, flag, openapi, read_body};

use super::{Admin, float_noise};

impl FromRequestParts<Admin> for Admin {
    type Rejection = Infallible;

    async fn from_request_parts(_: &mut Parts, admin: &Admin) -> std::result::Result<Self, Infallible> {
        Ok(admin.clone())
    }
}

impl OperationInput for Admin {}

/// How current the state has to be that a request reads.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Consistency {
    pub(super) min_index: Option<u64>,
    pub(super) stale: bool,
}

#[derive(Deserialize, JsonSchema)]
struct StaleQuery {
    /// Read what this node has, even without a leader.
    #[serde(default, deserialize_with = "flag")]
    stale: bool,
}

impl<S: Send + Sync> FromRequestParts<S> for Consistency {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self> {
        let number = |text: &str| text.parse().map_err(|_| AdminError::bad_request(format!("`x-min-index: {text}` is not a whole number")));
        let min_index = header(parts, "x-min-index").map(number).transpose()?;
        let Query(StaleQuery { stale }) = Query::from_request_parts(parts, state).await?;
        Ok(Consistency { min_index, stale })
    }
}

impl OperationInput for Consistency {
    fn operation_input(context: &mut GenContext, operation: &mut Operation) {
        openapi::add_header(context, operation, "x-min-index", "Wait up to 2 seconds until this node has applied this index.");
        Query::<StaleQuery>::operation_input(context, operation);
    }
}

/// A request for a change, with its body.
pub(super) struct Write<B>(pub(super) WriteContext, pub(super) B);

/// Who makes a change, and why.
pub(super) struct WriteContext {
    pub(super) principal: Principal,
    /// For the audit log; empty if the client gave none.
    pub(super) reason: String,
    /// The idempotency key; random if the client gave none.
    pub(super) request_id: String,
    /// BLAKE3 of method, path and body. It is stored with the idempotency key, so its input must not change between versions.
    pub(super) digest: Bytes,
    /// For the state that the change is checked against.
    pub(super) consistency: Consistency,
    /// `None` without a request.
    pub(super) client: Option<Client>,
}

impl WriteContext {
    /// For the rest of a change that was authorized before a restart.
    pub(super) fn resumed(actor: &str, reason: &str) -> Self {
        Self {
            principal: Principal { name: actor.to_owned(), roles: Default::default() },
            reason: reason.to_owned(),
            request_id: String::new(),
            digest: Bytes::new(),
            consistency: Consistency { min_index: None, stale: false },
            client: None,
        }
    }

    /// Also returns the body.
    async fn read(request: Request) -> Result<(Self, Bytes)> {
        let (mut parts, body) = request.into_parts();
        let client = Client::from_request_parts(&mut parts, &()).await?;
        let body = read_body(body, MAX_BODY).await?;
        let Query(Reason { reason: in_query }) = Query::from_request_parts(&mut parts, &()).await?;
        let reason = header(&parts, "x-reason").map(str::to_owned).or(in_query).or_else(|| reason_in(&body)).unwrap_or_default();
        client.log_reason(&reason);
        let request_id = match header(&parts, "idempotency-key") {
            Some(key) if key.is_empty() || key.len() > MAX_KEY => {
                return Err(AdminError::bad_request(format!("`Idempotency-Key` has 1 to {MAX_KEY} characters")));
            }
            // With the client's name in it, two clients never have the same id.
            Some(key) => format!("{}/{key}", client.principal.name),
            None => format!("auto/{:032x}", fastrand::u128(..)),
        };
        let mut hasher = blake3::Hasher::new();
        for part in [parts.method.as_str().as_bytes(), client.path.as_bytes(), &body] {
            hasher.update(&(part.len() as u64).to_be_bytes());
            hasher.update(part);
        }
        let digest = Bytes::copy_from_slice(hasher.finalize().as_bytes());
        let consistency = Consistency::from_request_parts(&mut parts, &()).await?;
        Ok((Self { principal: client.principal.clone(), reason, request_id, digest, consistency, client: Some(client) }, body))
    }

    /// Rejects a change without a reason.
    pub(super) fn needs_reason(&self) -> Result<()> {
        if self.reason.trim().is_empty() {
            let help = "say why: a `reason` in the body or the query, or the header `x-reason`";
            return Err(AdminError::bad_request(format!("a change without a reason; {help}")));
        }
        Ok(())
    }
}

impl<S: Send + Sync, B: WriteBody> FromRequest<S> for Write<B> {
    type Rejection = AdminError;

    async fn from_request(request: Request, _: &S) -> Result<Self> {
        let (context, body) = WriteContext::read(request).await?;
        Ok(Write(context, B::parse(float_noise::remove(body))?))
    }
}

impl<B: WriteBody> OperationInput for Write<B> {
    fn operation_input(context: &mut GenContext, operation: &mut Operation) {
        describe_context(context, operation);
        B::describe(context, operation);
    }
}

fn describe_context(context: &mut GenContext, operation: &mut Operation) {
    openapi::add_header(context, operation, "idempotency-key", "A retry with the same key and body returns the first response.");
    openapi::add_header(context, operation, "x-reason", "The reason for the change. It may also be `reason` in the query or the body.");
    Query::<Reason>::operation_input(context, operation);
}

/// The body of a [`Write`].
pub(super) trait WriteBody: Sized {
    fn parse(body: Bytes) -> Result<Self>;

    fn describe(context: &mut GenContext, operation: &mut Operation);
}

/// JSON, whatever the content type says: `curl -d` calls it a form. An empty body is an empty object.
impl<T: DeserializeOwned + JsonSchema> WriteBody for T {
    fn parse(body: Bytes) -> Result<Self> {
        let body: &[u8] = if body.is_empty() { b"{}" } else { &body };
        serde_json::from_slice(body).map_err(|error| AdminError::bad_request(format!("the body cannot be read: {error}")))
    }

    fn describe(context: &mut GenContext, operation: &mut Operation) {
        openapi::set_json_body::<T>(context, operation);
    }
}

/// The body of a change that takes nothing but its reason. Anything else in it is ignored.
pub(super) struct ReasonOnly;

impl WriteBody for ReasonOnly {
    fn parse(_: Bytes) -> Result<Self> {
        Ok(ReasonOnly)
    }

    fn describe(context: &mut GenContext, operation: &mut Operation) {
        openapi::set_json_body::<Reason>(context, operation);
    }
}

/// A request for a change whose body is a file of any size.
pub(super) struct Upload(pub(super) WriteContext, pub(super) Body);

impl<S: Send + Sync> FromRequest<S> for Upload {
    type Rejection = AdminError;

    async fn from_request(mut request: Request, _: &S) -> Result<Self> {
        let body = std::mem::take(request.body_mut());
        Ok(Upload(WriteContext::read(request).await?.0, body))
    }
}

impl OperationInput for Upload {
    fn operation_input(context: &mut GenContext, operation: &mut Operation) {
        describe_context(context, operation);
        openapi::set_file_body(context, operation);
    }
}

#[derive(Deserialize, JsonSchema)]
struct Reason {
    /// The reason for the change, for the audit log.
    reason: Option<String>,
}

fn reason_in(body: &[u8]) -> Option<String> {
    if body.first() != Some(&b'{') {
        return None;
    }
    serde_json::from_slice::<Reason>(body).ok()?.reason
}

fn header<'a>(parts: &'a Parts, name: &str) -> Option<&'a str> {
    parts.headers.get(name)?.to_str().ok()
}

/// In bytes: enough for 10,000 resources.
const MAX_BODY: usize = 16 << 20;
/// Longest `Idempotency-Key`.
const MAX_KEY: usize = 200;

//! `POST /realtime/client_secrets`: a token with which a browser can open voice sessions for a short time, and do nothing else.
//!
//! It is the gateway's own, because a vendor's token would bypass limits and the ledger. Nothing is stored: the token has all of it, sealed.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidegate_http::Head;
use tidegate_routing::Timestamp;
use tidegate_runtime::paths::parameter;
use tidegate_wire::voice::{Configuration, VoiceApi};
use tidegate_wire::{ErrorType, RequestError};

use super::admission::{named, slug_in};
use super::sealed;
use crate::active_config::auth::CLIENT_SECRET_PREFIX as PREFIX;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::pipeline::authentication::{authenticate_for_models, credential_of};
use crate::pipeline::load_shedding::read_small_body;
use crate::pipeline::model_name::not_allowed;
use crate::pipeline::session::Credential;
use crate::shared::{Shared, security};

#[derive(Serialize, Deserialize)]
struct Secret {
    issuer: Issuer,
    /// Of the API key's secret that has asked for it.
    #[serde(default)]
    fingerprint: Option<u64>,
    expires_at: u64,
    session: Option<Value>,
}

#[derive(Serialize, Deserialize)]
enum Issuer {
    /// The ID of an API key.
    Key(String),
    /// A JWT, which is verified again.
    Token(String),
}

pub(crate) async fn create(shared: &Shared, connection: &ConnectionInfo, Request { head, body }: Request) -> Result<Reply, EdgeError> {
    #[derive(Default, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    struct Asked {
        expires_after: ExpiresAfter,
        session: Option<Value>,
    }
    #[derive(Default, Deserialize)]
    struct ExpiresAfter {
        seconds: Option<u64>,
    }
    let principal = authenticate_for_models(shared, connection, &head.fields, Timestamp(shared.clock.micros()))?;
    let body = read_small_body(body, &head.fields, MAX_BODY, shared).await?;
    let asked = if body.is_empty() { Ok(Asked::default()) } else { tidegate_json::from_slice(&body) };
    let Asked { expires_after, session } =
        asked.map_err(|error| RequestError::of(ErrorType::InvalidRequest, format!("the body is not valid: {error}")))?;
    let seconds = Some(expires_after.seconds.unwrap_or(600)).filter(|seconds| (10..=7_200).contains(seconds));
    let seconds =
        seconds.ok_or_else(|| RequestError::invalid("expires_after.seconds", "`expires_after.seconds` must be from 10 to 7200"))?;
    if let Some(session) = &session {
        let mut settings = Configuration::new(VoiceApi::Realtime, json!({ "session": session }))?;
        if let Some(name) = settings.model() {
            let state = shared.state.load();
            let account = principal.resolve(&state.owners);
            let given = state.given_name(slug_in(name));
            if !account.restrictions.allows(&state.snapshot, named(&state, name)?, given.as_deref().unwrap_or_default()) {
                return Err(not_allowed(&state, &account.restrictions, name));
            }
        }
    }
    let sent = credential_of(shared, &head.fields, None);
    let issuer = match sent.filter(|_| principal.is_person() && !principal.is_personal_key) {
        Some(token) => Issuer::Token(String::from_utf8_lossy(token).into_owned()),
        None => Issuer::Key(principal.public_id.to_string()),
    };
    let fingerprint = sent.and_then(|secret| shared.access.keys.load().fingerprint(secret));
    let secret = Secret { issuer, fingerprint, expires_at: shared.clock.unix_seconds() + seconds, session };
    let value = sealed::seal(shared, PURPOSE, &secret)
        .ok_or_else(|| RequestError::of(ErrorType::Server, "the gateway's random number generator failed"))?;
    let session = secret.session.unwrap_or_else(|| json!({ "type": "realtime" }));
    Ok(Reply::json(json!({ "value": format!("{PREFIX}{value}"), "expires_at": secret.expires_at, "session": session }).to_string()))
}

/// The credential of a handshake, and the session's settings if it is a client secret. Browsers cannot set headers, so OpenAI's clients put it
/// into a subprotocol, and Google's into the query.
pub(super) fn credential(shared: &Shared, head: &Head, connection: &ConnectionInfo) -> Result<(Credential, Option<Value>), EdgeError> {
    let in_query = ["key", "access_token", "api-key"].iter().find_map(|name| parameter(head.query(), name));
    let in_protocol = protocols(head).find_map(|protocol| protocol.strip_prefix("openai-insecure-api-key."));
    let key = credential_of(shared, &head.fields, in_protocol.or(in_query.as_deref()).map(str::as_bytes));
    let Some(sealed) = key.and_then(|key| key.strip_prefix(PREFIX.as_bytes())) else {
        return Ok((Credential::sent(key, connection), None));
    };
    let invalid = |message| {
        security::invalid_secret(connection.client, message);
        RequestError::of(ErrorType::Authentication, message)
    };
    let secret: Secret = sealed::open(shared, PURPOSE, sealed)
        .ok_or_else(|| invalid("The client secret is not valid here. Edges accept each other's if they have the same `storage.secret`."))?;
    if secret.expires_at <= shared.clock.unix_seconds() {
        return Err(invalid("The client secret has expired. Get a new one from POST /v1/realtime/client_secrets.").into());
    }
    let credential = match secret.issuer {
        Issuer::Key(id) => Credential::Key(id.into(), secret.fingerprint, connection.client),
        Issuer::Token(token) => Credential::sent(Some(token.as_bytes()), connection),
    };
    Ok((credential, secret.session))
}

/// The subprotocols that a handshake offers.
pub(super) fn protocols(head: &Head) -> impl Iterator<Item = &str> {
    head.fields.text("sec-websocket-protocol").unwrap_or_default().split(',').map(str::trim)
}

const PURPOSE: &[&[u8]] = &[b"client secret 1"];
/// The token must fit into a header, and proxies limit those to 8 KiB. It is compressed.
const MAX_BODY: usize = 8 << 10;

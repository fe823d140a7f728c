//! Exchanges a client's token for one that an MCP server accepts (RFC 8693), and remembers the result for a short time.

use std::sync::Arc;
use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Method, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use secrecy::ExposeSecret;
use serde::Deserialize;
use tidegate_runtime::cache::{Cache, Eviction};

use crate::config::{ProviderConfig, TokenExchange};
use crate::net::upstream::{ConnectionPool, Origin, Outgoing, SegmentBody};

/// The client of one server's token endpoint.
pub(crate) struct Exchanger {
    origin: Arc<Origin>,
    uri: Uri,
    /// The request up to the client's token.
    form: String,
    client_secret: Option<HeaderValue>,
    /// By a hash of the client's token: the header for the server, and the Unix second until which it is used.
    tokens: Cache<[u8; 32], (HeaderValue, u64)>,
}

/// Why there is no token. Neither text has a secret.
pub(crate) enum NoToken {
    /// The authorization server's error code.
    Denied(String),
    Unavailable(String),
}

impl Exchanger {
    pub(super) fn of(provider: &ProviderConfig, TokenExchange { url, client_id, audience, scope }: &TokenExchange) -> Result<Self, String> {
        let mut endpoint = provider.clone();
        endpoint.info.base_url.clone_from(url);
        let origin = Origin::of(&endpoint, None).map_err(|error| format!("token_exchange: {error}"))?;
        let uri = url.parse::<Uri>().ok().and_then(|url| url.path().parse().ok()).ok_or("token_exchange: `url` is not a URL")?;
        let secret = provider.credentials.first().and_then(|credential| credential.secret.as_ref()).map(ExposeSecret::expose_secret);
        let fields = [
            ("grant_type", Some("urn:ietf:params:oauth:grant-type:token-exchange")),
            ("subject_token_type", Some(ACCESS_TOKEN)),
            ("requested_token_type", Some(ACCESS_TOKEN)),
            ("client_id", secret.is_none().then_some(client_id)),
            ("audience", audience.as_deref()),
            ("resource", audience.is_none().then_some(&provider.info.base_url)),
            ("scope", scope.as_deref()),
        ];
        let form: String = fields.into_iter().filter_map(|(name, value)| Some(format!("{name}={}&", encoded(value?.as_bytes())))).collect();
        let basic = |secret: &str| STANDARD.encode(format!("{}:{}", encoded(client_id.as_bytes()), encoded(secret.as_bytes())));
        let client_secret = secret.and_then(|secret| sensitive(format!("Basic {}", basic(secret))));
        Ok(Self { origin, uri, form, client_secret, tokens: Cache::new(Eviction::above(REMEMBERED).or_after(LONGEST_USE)) })
    }

    /// The `Authorization` header for the holder of `token`, which the edge has verified.
    pub(crate) async fn authorization(&self, pool: &Arc<ConnectionPool>, token: &[u8], now: u64) -> Result<HeaderValue, NoToken> {
        #[derive(Deserialize)]
        struct Response {
            access_token: Option<String>,
            /// Some servers write it as a string.
            expires_in: Option<serde_json::Value>,
            error: Option<String>,
        }
        let name = *blake3::hash(token).as_bytes();
        if let Some((header, _)) = self.tokens.get(&name).filter(|(_, until)| now < *until) {
            return Ok(header);
        }
        let asked = tokio::time::timeout(TIMEOUT, self.ask(pool, token)).await;
        let (status, body) =
            asked.unwrap_or_else(|_| Err(format!("no response within {} s", TIMEOUT.as_secs()))).map_err(NoToken::Unavailable)?;
        match (status, tidegate_json::from_slice::<Response>(&body)) {
            (200, Ok(Response { access_token: Some(issued), expires_in, .. })) => {
                let header =
                    sensitive(format!("Bearer {issued}")).ok_or_else(|| NoToken::Unavailable("its token is not text".to_owned()))?;
                let seconds = expires_in.and_then(|given| given.as_u64().or_else(|| given.as_str()?.parse().ok()));
                self.tokens.insert(&name, (header.clone(), now.saturating_add(seconds.unwrap_or(60).saturating_sub(EXPIRY_MARGIN))));
                Ok(header)
            }
            (400..=403, Ok(Response { error: Some(code), .. })) => {
                Err(NoToken::Denied(code.chars().filter(|c| c.is_ascii_lowercase() || *c == '_').take(40).collect()))
            }
            _ => Err(NoToken::Unavailable(format!("it responds with {status} and without a token"))),
        }
    }

    /// The server has rejected the token, so the next request gets a new one.
    pub(crate) fn forget(&self, token: &[u8]) {
        self.tokens.remove(blake3::hash(token).as_bytes());
    }

    async fn ask(&self, pool: &Arc<ConnectionPool>, token: &[u8]) -> Result<(u16, Vec<u8>), String> {
        let types = [(CONTENT_TYPE, "application/x-www-form-urlencoded"), (ACCEPT, "application/json")];
        let mut headers = types.map(|(name, value)| (name, HeaderValue::from_static(value))).to_vec();
        headers.extend(self.client_secret.clone().map(|secret| (AUTHORIZATION, secret)));
        let body = SegmentBody::new([format!("{}subject_token={}", self.form, encoded(token)).into()].into_iter().collect());
        let outgoing = Outgoing { method: Method::POST, uri: self.uri.clone(), body, headers };
        let (head, mut body) = pool.send(&self.origin, &outgoing).await.map_err(|error| {
            tracing::debug!(%error, "no response from a token endpoint");
            "it cannot be reached"
        })?;
        let mut bytes = Vec::new();
        while let Some(chunk) = body.data().await {
            bytes.extend_from_slice(&chunk.map_err(|_| "its response was cut off")?);
            if bytes.len() > MAX_RESPONSE {
                return Err("its response is too large".to_owned());
            }
        }
        Ok((head.status.as_u16(), bytes))
    }
}

fn encoded(text: &[u8]) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    percent_encode(text, RESERVED).to_string()
}

fn sensitive(value: String) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(value).ok()?;
    value.set_sensitive(true);
    Some(value)
}

const ACCESS_TOKEN: &str = "urn:ietf:params:oauth:token-type:access_token";
const TIMEOUT: Duration = Duration::from_secs(5);
/// A change of a person's rights at the authorization server takes effect within this time.
const LONGEST_USE: Duration = Duration::from_secs(300);
/// Seconds.
const EXPIRY_MARGIN: u64 = 30;
const REMEMBERED: u64 = 10_000;
const MAX_RESPONSE: usize = 64 << 10;

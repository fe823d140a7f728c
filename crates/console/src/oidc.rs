//! Sign-in by OpenID Connect: the authorization code flow with PKCE, and refreshes. `tidegate-identity` has the protocol; this sends its requests.
//!
//! The identity provider is first called when somebody signs in, so the console starts while it is down.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION};
use http::{Request, Response, StatusCode, request};
use parking_lot::Mutex;
use secrecy::ExposeSecret;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::{AdminError, Result};
use tidegate_identity::{Authorization, Claims, Client, KeySet, Metadata, SecretIn, TokenError, Unverified};
use tidegate_runtime::http_client::HttpClient;

use crate::config::{OidcConfig, PublicUrl};
use crate::session::random;

pub(crate) struct Oidc {
    pub(crate) config: OidcConfig,
    redirect_uri: String,
    http: HttpClient,
    provider: Mutex<Option<Arc<Provider>>>,
}

/// What the identity provider publishes.
struct Provider {
    metadata: Metadata,
    keys: KeySet,
    loaded_ms: u64,
}

/// A sign-in in progress. The browser keeps it in a cookie.
#[derive(Serialize, Deserialize)]
pub(crate) struct Attempt {
    #[serde(flatten)]
    pub(crate) flow: Authorization,
    /// The page to show afterwards.
    pub(crate) next: String,
    /// It asks for `offline_access`, which `scopes` does not list.
    #[serde(default)]
    pub(crate) has_added_scope: bool,
}

/// What a sign-in asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scopes {
    Configured,
    /// Also a refresh token, if the provider has a scope for that.
    WithOfflineAccess,
}

pub(crate) struct SignedIn {
    pub(crate) claims: Claims,
    pub(crate) refresh_token: Option<String>,
}

/// What the identity provider responded to a refresh token.
pub(crate) enum Refreshed {
    Refused,
    /// `claims` is `None` if they could not be read.
    Renewed {
        claims: Option<Claims>,
        refresh_token: Option<String>,
    },
}

/// A response of the token endpoint.
#[derive(Deserialize)]
struct Tokens {
    id_token: Option<String>,
    access_token: Option<String>,
    refresh_token: Option<String>,
    /// Keycloak's, in seconds. It is 0 for a token without an end.
    #[serde(default)]
    refresh_expires_in: Value,
}

impl Oidc {
    pub(crate) fn new(config: OidcConfig, console: &PublicUrl) -> std::result::Result<Self, String> {
        let http =
            crate::config::client(&PublicUrl::parse(&config.issuer)?, config.ca.as_deref(), TIMEOUT).map_err(|error| error.to_string())?;
        Ok(Self { config, redirect_uri: format!("{console}/sign-in/callback"), http, provider: Mutex::default() })
    }

    pub(crate) fn issuer(&self) -> &str {
        &self.config.issuer
    }

    /// Returns the address at the identity provider, and what [`Self::finish`] needs.
    pub(crate) async fn begin(&self, next: String, wanted: Scopes, now_ms: u64) -> Result<(String, Attempt)> {
        let provider = self.provider(RELOAD_AFTER_MS, now_ms).await?;
        let flow = Authorization::new([random(), random(), random()]);
        let mut scopes = self.config.scopes.clone();
        let is_supported = provider.metadata.scopes_supported.iter().flatten().any(|scope| scope == OFFLINE_ACCESS);
        let has_added_scope = wanted == Scopes::WithOfflineAccess && is_supported && scopes.iter().all(|scope| scope != OFFLINE_ACCESS);
        if has_added_scope {
            scopes.push(OFFLINE_ACCESS.to_owned());
        }
        let address = self.client(&provider).authorization_url(&flow, &self.redirect_uri, &scopes);
        Ok((
            address.ok_or_else(|| failed("it has no authorization endpoint with HTTPS".to_owned()))?,
            Attempt { flow, next, has_added_scope },
        ))
    }

    /// Exchanges the code for the person's claims. The userinfo endpoint is asked if the ID token lacks one of `wanted`.
    pub(crate) async fn finish(&self, attempt: &Attempt, code: &str, wanted: &[&str], now_ms: u64) -> Result<SignedIn> {
        let provider = self.provider(RELOAD_AFTER_MS, now_ms).await?;
        let (request, form) = self.client(&provider).exchange(&attempt.flow, &self.redirect_uri, code);
        let response = self.send(TOKEN_ENDPOINT, provider.metadata.token_endpoint.as_deref(), request, form).await.map_err(failed)?;
        // The parser's message could quote a token.
        let no_token = || failed("its token endpoint gave no ID token".to_owned());
        let tokens: Tokens = serde_json::from_slice(&response).map_err(|_| no_token())?;
        let mut claims = self.verify(tokens.id_token.as_deref().ok_or_else(no_token)?, &provider, now_ms).await?;
        self.client(&provider).check_id_token(&claims, &attempt.flow, now_ms / 1_000).map_err(|error| rejected(error.message()))?;
        if !wanted.iter().all(|claim| claims.has(claim))
            && let (Some(endpoint), Some(token)) = (&provider.metadata.userinfo_endpoint, &tokens.access_token)
        {
            match self.userinfo(endpoint, token).await.map(|userinfo| claims.add_userinfo(userinfo)) {
                Ok(true) => {}
                Ok(false) => return Err(rejected("The userinfo endpoint describes another person.")),
                // The ID token may be enough for a role.
                Err(reason) => {
                    tracing::warn!(%reason, "the identity provider failed; signing in with the claims of the ID token");
                    claims.mark_incomplete();
                }
            }
        }
        // A token that ends with the browser's session would be refused each night, as if the person had left.
        let is_short_lived = tokens.refresh_expires_in.as_u64().is_some_and(|seconds| (1..=SHORTEST_REFRESH_LIFE).contains(&seconds));
        let refresh_token = if is_short_lived { None } else { tokens.refresh_token };
        Ok(SignedIn { claims, refresh_token })
    }

    /// Whether the identity provider responds, or has within the last hour.
    pub(crate) async fn is_known(&self, now_ms: u64) -> bool {
        self.provider(RELOAD_AFTER_MS, now_ms).await.is_ok()
    }

    /// Asks about the person whose stored claims are `known`. An error is an outage of the provider, and says nothing about the person.
    pub(crate) async fn refresh(&self, token: &str, known: Claims, wanted: &[&str], now_ms: u64) -> std::result::Result<Refreshed, String> {
        let provider = self.provider(RELOAD_AFTER_MS, now_ms).await.map_err(|error| error.message)?;
        let (request, form) = self.client(&provider).post(&[("grant_type", "refresh_token"), ("refresh_token", token)]);
        let response = self.call(TOKEN_ENDPOINT, provider.metadata.token_endpoint.as_deref(), request, form).await?;
        if response.status().is_client_error() && error_code(&response) == "invalid_grant" {
            return Ok(Refreshed::Refused);
        }
        let tokens = serde_json::from_slice(&successful(TOKEN_ENDPOINT, response)?).ok();
        let tokens = tokens.filter(|tokens: &Tokens| tokens.access_token.is_some() || tokens.id_token.is_some());
        let tokens = tokens.ok_or("its token endpoint gave no token")?;
        // The old refresh token may be used up now, so the new one is kept whatever follows.
        let claims = self.refreshed_claims(&tokens, known, wanted, &provider, now_ms).await;
        let claims = claims.inspect_err(|reason| tracing::warn!(%reason, "a refresh gave no usable claims; the stored ones stay")).ok();
        Ok(Refreshed::Renewed { claims, refresh_token: tokens.refresh_token })
    }

    async fn refreshed_claims(
        &self,
        tokens: &Tokens,
        known: Claims,
        wanted: &[&str],
        provider: &Provider,
        now_ms: u64,
    ) -> std::result::Result<Claims, String> {
        const OTHER_PERSON: &str = "it describes another person";
        let userinfo = provider.metadata.userinfo_endpoint.as_ref().zip(tokens.access_token.as_ref());
        // A refresh need not return an ID token.
        let Some(id_token) = &tokens.id_token else {
            let Some((endpoint, access_token)) = userinfo else { return Ok(known) };
            let userinfo = self.userinfo(endpoint, access_token).await?;
            if userinfo.get("sub") != known.get("sub") {
                return Err(OTHER_PERSON.to_owned());
            }
            return known.updated_by(&userinfo, wanted.iter().copied()).ok_or_else(|| "it lacks a claim of the sign-in".to_owned());
        };
        let mut claims = self.verify(id_token, provider, now_ms).await.map_err(|error| error.message)?;
        self.client(provider).check_refreshed_id_token(&claims, now_ms / 1_000).map_err(|error| error.message())?;
        if claims.get("sub") != known.get("sub") {
            return Err(OTHER_PERSON.to_owned());
        }
        if let Some((endpoint, access_token)) = userinfo
            && !wanted.iter().all(|claim| claims.has(claim))
            && !claims.add_userinfo(self.userinfo(endpoint, access_token).await?)
        {
            return Err(OTHER_PERSON.to_owned());
        }
        Ok(claims)
    }

    /// The claims of a token that the provider has signed.
    async fn verify(&self, text: &str, provider: &Provider, now_ms: u64) -> Result<Claims> {
        let token = || Unverified::parse(text).ok_or_else(|| rejected("It is no JWT."));
        if let Some(algorithm) = token()?.algorithm().filter(|algorithm| !self.config.algorithms.contains(algorithm)) {
            return Err(rejected(&format!("It is signed with {algorithm:?}, which `console.oidc.algorithms` does not list.")));
        }
        let mut verified = token()?.verify(&provider.keys);
        if verified.as_ref().is_err_and(|error| error.may_need_new_keys()) {
            verified = token()?.verify(&self.provider(UNKNOWN_KEY_RELOAD_AFTER_MS, now_ms).await?.keys);
        }
        verified.map_err(|error: TokenError| rejected(error.message()))
    }

    async fn userinfo(&self, endpoint: &str, access_token: &str) -> std::result::Result<Claims, String> {
        let request = get().header(AUTHORIZATION, format!("Bearer {access_token}"));
        let response = self.send("userinfo endpoint", Some(endpoint), request, Bytes::new()).await?;
        Claims::parse(&response).ok_or_else(|| "its userinfo endpoint did not respond with a JSON object".to_owned())
    }

    /// The provider's metadata and keys, loaded again if they are older than `age_ms`.
    async fn provider(&self, age_ms: u64, now_ms: u64) -> Result<Arc<Provider>> {
        if let Some(known) = self.provider.lock().clone().filter(|known| now_ms < known.loaded_ms + age_ms) {
            return Ok(known);
        }
        let document = self.send("discovery document", Some(&Metadata::url(self.issuer())), get(), Bytes::new()).await.map_err(failed)?;
        let metadata = Metadata::parse_exact(self.issuer(), &document).map_err(failed)?;
        let set = self.send("key set", metadata.jwks_uri.as_deref(), get(), Bytes::new()).await.map_err(failed)?;
        let keys = KeySet::parse(&set).map_err(|reason| failed(reason.to_owned()))?;
        let provider = Arc::new(Provider { metadata, keys, loaded_ms: now_ms });
        *self.provider.lock() = Some(Arc::clone(&provider));
        Ok(provider)
    }

    fn client<'a>(&'a self, provider: &'a Provider) -> Client<'a> {
        let secret = self.config.client_secret.as_ref().map(ExposeSecret::expose_secret);
        Client { provider: &provider.metadata, id: &self.config.client_id, secret, secret_in: SecretIn::Header }
    }

    /// The body of a successful response.
    async fn send(&self, what: &str, url: Option<&str>, request: request::Builder, body: Bytes) -> std::result::Result<Bytes, String> {
        successful(what, self.call(what, url, request, body).await?)
    }

    async fn call(
        &self,
        what: &str,
        url: Option<&str>,
        request: request::Builder,
        body: Bytes,
    ) -> std::result::Result<Response<Bytes>, String> {
        let url = url.ok_or_else(|| format!("it has no {what} with HTTPS"))?;
        let request = request.uri(url).body(body).map_err(|error| format!("its {what}: {error}"))?;
        self.http.send(request).await.map_err(|error| error.to_string())
    }
}

fn successful(what: &str, response: Response<Bytes>) -> std::result::Result<Bytes, String> {
    if !response.status().is_success() {
        return Err(format!("its {what} responded {} {}", response.status().as_u16(), error_code(&response)));
    }
    Ok(response.into_body())
}

fn error_code(response: &Response<Bytes>) -> String {
    let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    body["error"].as_str().unwrap_or_default().to_owned()
}

fn get() -> request::Builder {
    Request::get("/").header(ACCEPT, "application/json")
}

fn failed(reason: String) -> AdminError {
    tracing::warn!(%reason, "the identity provider failed");
    let message = format!("The identity provider failed: {}. An admin token still works.", reason.trim_end());
    AdminError::new(StatusCode::BAD_GATEWAY, "identity_provider", message)
}

fn rejected(reason: &str) -> AdminError {
    tracing::warn!(%reason, "rejected an ID token");
    AdminError::new(StatusCode::UNAUTHORIZED, "id_token", format!("The ID token was rejected. {reason}"))
}

const TOKEN_ENDPOINT: &str = "token endpoint";
const OFFLINE_ACCESS: &str = "offline_access";
/// Seconds. The token of a person without keys is used once a day.
const SHORTEST_REFRESH_LIFE: u64 = 2 * 86_400;
const TIMEOUT: Duration = Duration::from_secs(10);
/// A withdrawn key is trusted for at most this long.
const RELOAD_AFTER_MS: u64 = 3_600_000;
const UNKNOWN_KEY_RELOAD_AFTER_MS: u64 = 60_000;

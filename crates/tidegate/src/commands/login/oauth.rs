//! The requests of a public OAuth client: discovery, the device authorization grant (RFC 8628), refresh, and revocation (RFC 7009).

use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use http::{Request, Response, StatusCode, Uri, header};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_runtime::http_client::{Limits, Transport};

use super::session::{Session, Tokens};
use crate::admin_client::encode;
use crate::blocking_client::BlockingClient;

/// Calls the gateway and the identity provider.
pub(super) struct Client(BlockingClient);

/// A way to sign in, as the gateway describes it.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Login {
    pub(super) name: String,
    pub(super) issuer: String,
    client_id: String,
    scopes: Vec<String>,
    pub(super) audiences: Vec<String>,
}

/// From the identity provider's discovery document.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Endpoints {
    issuer: String,
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
    revocation_endpoint: Option<String>,
}

/// A sign-in that waits for the user.
#[derive(Deserialize)]
pub(super) struct Device {
    device_code: String,
    pub(super) user_code: String,
    /// Google has the name of an early draft.
    #[serde(alias = "verification_url")]
    pub(super) verification_uri: String,
    pub(super) verification_uri_complete: Option<String>,
    /// Seconds, as is the next. Some providers send them as texts.
    #[serde(default)]
    expires_in: Value,
    #[serde(default)]
    interval: Value,
}

/// What an endpoint decided.
pub(super) enum Reply<T> {
    Granted(T),
    Refused(Refusal),
}

/// An OAuth error response.
#[derive(Debug, Deserialize)]
pub(super) struct Refusal {
    pub(super) error: String,
    error_description: Option<String>,
}

impl Client {
    pub(super) fn new(ca: Option<&Path>) -> anyhow::Result<Client> {
        BlockingClient::with_transport("", Transport::external(ca).context("load the trusted CAs")?, LIMITS).map(Client)
    }

    pub(super) fn logins(&self, gateway: &str) -> anyhow::Result<Vec<Login>> {
        let response = self.send(Request::get("/"), &format!("{gateway}/.well-known/oauth-protected-resource"), Bytes::new())?;
        let mut metadata: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let logins = metadata.get_mut("tidegate_logins").and_then(|logins| serde_json::from_value(logins.take()).ok());
        logins.with_context(|| {
            format!("{gateway} offers no sign-in ({}): check the URL, and that an issuer there has `login`", response.status())
        })
    }

    pub(super) fn discover(&self, issuer: &str) -> anyhow::Result<Endpoints> {
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let response = self.send(Request::get("/"), &url, Bytes::new())?;
        let endpoints: Endpoints =
            serde_json::from_slice(response.body()).with_context(|| format!("{url} is no OpenID configuration ({})", response.status()))?;
        ensure!(endpoints.issuer == issuer, "{url} is for the issuer `{}`: the gateway's `issuer` must be exactly that", endpoints.issuer);
        Ok(endpoints)
    }

    pub(super) fn authorize_device(&self, login: &Login, endpoints: &Endpoints) -> anyhow::Result<Device> {
        let url = endpoints.device_authorization_endpoint.as_ref().with_context(|| format!("{} has no device flow", login.issuer))?;
        match reply(&self.post(url, login, &[("scope", &login.scopes.join(" "))])?)? {
            Reply::Granted(device) => Ok(device),
            Reply::Refused(refusal) => {
                bail!(
                    "{} refuses the sign-in ({refusal}): `{}` must be a public client with the device grant",
                    login.issuer,
                    login.client_id
                )
            }
        }
    }

    /// Polls until the user has decided, or the code has expired. Network errors and server errors slow the polling down.
    pub(super) fn wait_for_tokens(&self, login: &Login, endpoints: &Endpoints, device: &Device) -> anyhow::Result<Tokens> {
        let deadline = Instant::now() + seconds(&device.expires_in).unwrap_or(LONGEST_WAIT).min(LONGEST_WAIT);
        let mut interval = seconds(&device.interval).unwrap_or(INTERVAL).clamp(Duration::from_secs(1), LONGEST_WAIT);
        let form = [("grant_type", "urn:ietf:params:oauth:grant-type:device_code"), ("device_code", &device.device_code)];
        check_url(&endpoints.token_endpoint)?;
        let mut failure = None;
        while Instant::now() + interval <= deadline {
            std::thread::sleep(interval);
            failure = None;
            match self.post(&endpoints.token_endpoint, login, &form).and_then(|response| reply(&response)) {
                Ok(Reply::Granted(tokens)) => return Ok(tokens),
                Ok(Reply::Refused(refusal)) => match &*refusal.error {
                    "authorization_pending" => {}
                    "slow_down" => interval += INTERVAL,
                    "expired_token" => break,
                    _ => bail!("the sign-in was refused ({refusal})"),
                },
                Err(error) => (failure, interval) = (Some(error), interval * 2),
            }
        }
        Err(failure
            .unwrap_or_else(|| anyhow::anyhow!("the code has expired"))
            .context("the sign-in was not completed; run `tidegate login` again"))
    }

    /// Why the gateway rejects a token, if it does.
    pub(super) fn rejection(&self, gateway: &str, token: &str) -> anyhow::Result<Option<String>> {
        let request = Request::get("/").header(header::AUTHORIZATION, format!("Bearer {token}"));
        let response = self.send(request, &format!("{gateway}/v1/key"), Bytes::new())?;
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let is_rejected = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status());
        Ok(is_rejected.then(|| body["error"]["message"].as_str().unwrap_or("it gives no reason").to_owned()))
    }

    /// `None` without a refresh token.
    pub(super) fn refresh(&self, session: &Session) -> anyhow::Result<Option<Reply<Tokens>>> {
        let Some(token) = &session.refresh_token else { return Ok(None) };
        let form = [("grant_type", "refresh_token"), ("refresh_token", token)];
        reply(&self.post(&session.endpoints.token_endpoint, &session.login, &form)?).map(Some)
    }

    pub(super) fn revoke(&self, session: &Session) -> anyhow::Result<()> {
        let Some(token) = &session.refresh_token else { return Ok(()) };
        let url = session.endpoints.revocation_endpoint.as_ref().context("the identity provider has no revocation endpoint")?;
        let status = self.post(url, &session.login, &[("token", token), ("token_type_hint", "refresh_token")])?.status();
        ensure!(status.is_success(), "the identity provider responds with {status}");
        Ok(())
    }

    fn post(&self, url: &str, login: &Login, form: &[(&str, &str)]) -> anyhow::Result<Response<Bytes>> {
        let fields: String = form.iter().map(|(name, value)| format!("&{name}={}", encode(value))).collect();
        let request = Request::post("/").header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.send(request, url, format!("client_id={}{fields}", encode(&login.client_id)).into())
    }

    fn send(&self, request: http::request::Builder, url: &str, body: Bytes) -> anyhow::Result<Response<Bytes>> {
        check_url(url)?;
        self.0.send(request.header(header::ACCEPT, "application/json").header(header::USER_AGENT, "tidegate"), url, body)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.error)?;
        self.error_description.iter().try_for_each(|description| write!(f, ": {description}"))
    }
}

/// The root of a gateway, also if the base URL of an SDK is given.
pub(super) fn gateway_url(text: &str) -> anyhow::Result<String> {
    let url = if text.contains("://") { text.to_owned() } else { format!("https://{text}") };
    let url = url.trim_end_matches('/');
    let root = url.strip_suffix("/api/v1").or_else(|| url.strip_suffix("/v1")).unwrap_or(url);
    check_url(root).map(|()| root.to_owned())
}

/// Tokens travel over TLS, or stay on this machine.
fn check_url(url: &str) -> anyhow::Result<()> {
    let uri: Uri = url.parse().with_context(|| format!("`{url}` is not a URL"))?;
    let host = uri.host().unwrap_or_default();
    let is_loopback = host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
    let is_safe = uri.scheme_str() == Some("https") || (uri.scheme_str() == Some("http") && is_loopback);
    ensure!(is_safe, "`{url}` must begin with `https://`; plain HTTP is for loopback only");
    Ok(())
}

fn reply<T: DeserializeOwned>(response: &Response<Bytes>) -> anyhow::Result<Reply<T>> {
    let status = response.status();
    if let Some(refusal) = serde_json::from_slice(response.body()).ok().filter(|_| !status.is_server_error()) {
        return Ok(Reply::Refused(refusal));
    }
    // The parser's message could quote a token.
    let granted = serde_json::from_slice(response.body()).ok().filter(|_| status.is_success());
    granted.map(Reply::Granted).with_context(|| format!("the identity provider's response ({status}) is not an OAuth response"))
}

fn seconds(value: &Value) -> Option<Duration> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).map(Duration::from_secs)
}

const LIMITS: Limits = Limits { timeout: Duration::from_secs(10), max_response_bytes: 1 << 20 };
/// RFC 8628's default polling interval, and its step for `slow_down`.
const INTERVAL: Duration = Duration::from_secs(5);
const LONGEST_WAIT: Duration = Duration::from_secs(30 * 60);

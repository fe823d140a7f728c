//! The requests of an OAuth client on a person's machine: discovery, the device authorization grant (RFC 8628), the authorization code flow,
//! refresh, and revocation (RFC 7009). Both flows use PKCE.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use http::{Request, Response, StatusCode, header, request};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_identity::{Authorization, Metadata, Pkce, SecretIn, is_confidential};
use tidegate_runtime::http_client::{ClientLimits, Transport};

use super::session::{Session, Tokens};
use crate::blocking_client::BlockingClient;

/// Calls the gateway and the identity provider.
pub(super) struct Client(BlockingClient);

/// A way to sign in, as the gateway describes it.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Login {
    pub(super) name: String,
    pub(super) issuer: String,
    client_id: String,
    pub(super) client_secret: Option<String>,
    scopes: Vec<String>,
    pub(super) audiences: Vec<String>,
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
    /// Absent if the provider rejected the challenge.
    #[serde(skip)]
    pkce: Option<Pkce>,
}

/// What an endpoint decided.
pub(super) enum Reply<T> {
    Granted(T),
    Rejected(Rejection),
}

/// An OAuth error response.
#[derive(Debug, Deserialize)]
pub(super) struct Rejection {
    pub(super) error: String,
    error_description: Option<String>,
}

impl Client {
    pub(super) fn new(ca: Option<&Path>) -> anyhow::Result<Client> {
        BlockingClient::with_transport("", Transport::external(ca).context("load the trusted CAs")?, LIMITS).map(Client)
    }

    pub(super) fn logins(&self, gateway: &str) -> anyhow::Result<Vec<Login>> {
        let response = self.get(&format!("{gateway}/.well-known/oauth-protected-resource"), Request::get("/"))?;
        let mut metadata: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let logins = metadata.get_mut("tidegate_logins").and_then(|logins| serde_json::from_value(logins.take()).ok());
        logins.with_context(|| {
            format!("{gateway} offers no sign-in ({}): check the URL, and that an issuer there has `login`", response.status())
        })
    }

    pub(super) fn discover(&self, issuer: &str) -> anyhow::Result<Metadata> {
        let url = Metadata::url(issuer);
        let response = self.get(&url, Request::get("/"))?;
        ensure!(response.status().is_success(), "{url} responds with {}", response.status());
        Metadata::parse_exact(issuer, response.body()).map_err(anyhow::Error::msg)
    }

    /// RFC 8628 has no PKCE. Keycloak can require it, and a provider that rejects its fields is asked again without them.
    pub(super) fn authorize_device(&self, login: &Login, provider: &Metadata, pkce: Pkce) -> anyhow::Result<Device> {
        let scopes = login.scopes.join(" ");
        let [challenge, method] = pkce.challenge();
        let form = [("scope", &*scopes), (challenge.0, &challenge.1), (method.0, &method.1)];
        let ask = |form| reply::<Device>(&self.post(&provider.device_authorization_endpoint, login.at(provider).post(form))?);
        let outcome = match ask(&form)? {
            Reply::Granted(device) => Reply::Granted(Device { pkce: Some(pkce), ..device }),
            Reply::Rejected(rejection) if rejection.error == "invalid_request" => ask(&form[..1])?,
            rejected @ Reply::Rejected(_) => rejected,
        };
        match outcome {
            Reply::Granted(device) => Ok(device),
            Reply::Rejected(rejection) => {
                let Login { issuer, client_id, .. } = login;
                bail!(
                    "{issuer} refuses the sign-in ({rejection}): `{client_id}` must allow the device grant, or use `--browser`. {SECRET_HELP}"
                )
            }
        }
    }

    pub(super) fn authorization_url(
        login: &Login,
        provider: &Metadata,
        flow: &Authorization,
        redirect_uri: &str,
    ) -> anyhow::Result<String> {
        let url = login.at(provider).authorization_url(flow, redirect_uri, &login.scopes);
        url.with_context(|| format!("{} has no authorization endpoint with HTTPS", login.issuer))
    }

    /// The tokens for the code that the browser has brought to `redirect_uri`.
    pub(super) fn exchange(&self, session: &Session, flow: &Authorization, redirect_uri: &str, code: &str) -> anyhow::Result<Tokens> {
        let request = session.login.at(&session.endpoints).exchange(flow, redirect_uri, code);
        match reply(&self.post(&session.endpoints.token_endpoint, request)?)? {
            Reply::Granted(tokens) => Ok(tokens),
            Reply::Rejected(rejection) => Err(rejection.into_error()),
        }
    }

    /// Polls until the user has decided, or the code has expired. Network errors and server errors slow the polling down.
    pub(super) fn wait_for_tokens(&self, login: &Login, provider: &Metadata, device: &Device) -> anyhow::Result<Tokens> {
        let deadline = Instant::now() + seconds(&device.expires_in).unwrap_or(LONGEST_WAIT).min(LONGEST_WAIT);
        let mut interval = seconds(&device.interval).unwrap_or(INTERVAL).clamp(Duration::from_secs(1), LONGEST_WAIT);
        let mut form = vec![("grant_type", "urn:ietf:params:oauth:grant-type:device_code"), ("device_code", &device.device_code)];
        form.extend(device.pkce.as_ref().map(Pkce::proof));
        check_url(provider.token_endpoint.as_ref().context(NO_ENDPOINT)?)?;
        let mut failure = None;
        while Instant::now() + interval <= deadline {
            std::thread::sleep(interval);
            failure = None;
            match self.post(&provider.token_endpoint, login.at(provider).post(&form)).and_then(|response| reply(&response)) {
                Ok(Reply::Granted(tokens)) => return Ok(tokens),
                Ok(Reply::Rejected(rejection)) => match &*rejection.error {
                    "authorization_pending" => {}
                    "slow_down" => interval += INTERVAL,
                    "expired_token" => break,
                    // Google rejects a verifier for which it has stored no challenge.
                    "invalid_grant" | "invalid_request" if form.len() > 2 && rejection.names("verifier") => drop(form.pop()),
                    _ => return Err(rejection.into_error()),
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
        let response = self.get(&format!("{gateway}/v1/key"), request)?;
        let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let is_rejected = [StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status());
        Ok(is_rejected.then(|| body["error"]["message"].as_str().unwrap_or("it gives no reason").to_owned()))
    }

    /// `None` without a refresh token.
    pub(super) fn refresh(&self, session: &Session) -> anyhow::Result<Option<Reply<Tokens>>> {
        let Some(token) = &session.refresh_token else { return Ok(None) };
        let form = [("grant_type", "refresh_token"), ("refresh_token", token)];
        reply(&self.post(&session.endpoints.token_endpoint, session.login.at(&session.endpoints).post(&form))?).map(Some)
    }

    pub(super) fn revoke(&self, session: &Session) -> anyhow::Result<()> {
        let Some(token) = &session.refresh_token else { return Ok(()) };
        let url = &session.endpoints.revocation_endpoint;
        ensure!(url.is_some(), "the identity provider has no revocation endpoint");
        let form = [("token", &**token), ("token_type_hint", "refresh_token")];
        let status = self.post(url, session.login.at(&session.endpoints).post(&form))?.status();
        ensure!(status.is_success(), "the identity provider responds with {status}");
        Ok(())
    }

    fn get(&self, url: &str, request: request::Builder) -> anyhow::Result<Response<Bytes>> {
        self.send(url, request.header(header::ACCEPT, "application/json"), Bytes::new())
    }

    fn post(&self, endpoint: &Option<String>, (request, form): (request::Builder, Bytes)) -> anyhow::Result<Response<Bytes>> {
        self.send(endpoint.as_ref().context(NO_ENDPOINT)?, request, form)
    }

    fn send(&self, url: &str, request: request::Builder, body: Bytes) -> anyhow::Result<Response<Bytes>> {
        check_url(url)?;
        self.0.send(request.header(header::USER_AGENT, "tidegate"), url, body)
    }
}

impl Login {
    /// Google documents the secret as a field of the form.
    fn at<'a>(&'a self, provider: &'a Metadata) -> tidegate_identity::Client<'a> {
        tidegate_identity::Client { provider, id: &self.client_id, secret: self.client_secret.as_deref(), secret_in: SecretIn::Form }
    }
}

impl Rejection {
    fn names(&self, word: &str) -> bool {
        self.error_description.as_ref().is_some_and(|description| description.contains(word))
    }

    fn into_error(self) -> anyhow::Error {
        let help = if self.error == "invalid_client" || self.names("client_secret") { format!(". {SECRET_HELP}") } else { String::new() };
        anyhow::anyhow!("the sign-in was refused ({self}){help}")
    }
}

impl fmt::Display for Rejection {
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
    ensure!(is_confidential(url), "`{url}` must begin with `https://`; plain HTTP is for loopback only");
    Ok(())
}

fn reply<T: DeserializeOwned>(response: &Response<Bytes>) -> anyhow::Result<Reply<T>> {
    let status = response.status();
    if let Some(rejection) = serde_json::from_slice(response.body()).ok().filter(|_| !status.is_server_error()) {
        return Ok(Reply::Rejected(rejection));
    }
    // The parser's message could quote a token.
    let granted = serde_json::from_slice(response.body()).ok().filter(|_| status.is_success());
    granted.map(Reply::Granted).with_context(|| format!("the identity provider's response ({status}) is not an OAuth response"))
}

fn seconds(value: &Value) -> Option<Duration> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok()).map(Duration::from_secs)
}

const NO_ENDPOINT: &str = "the identity provider publishes no such endpoint with HTTPS";
const SECRET_HELP: &str = "If the client has a secret, set TIDEGATE_CLIENT_SECRET, or ask the operator to set `login.client_secret`";
const LIMITS: ClientLimits = ClientLimits { timeout: Duration::from_secs(10), max_response_bytes: 1 << 20 };
/// RFC 8628's default polling interval, and its step for `slow_down`.
const INTERVAL: Duration = Duration::from_secs(5);
const LONGEST_WAIT: Duration = Duration::from_secs(30 * 60);

//! A credential with its lifetime, and how it authenticates a request.

use http::header::AUTHORIZATION;
use http::{HeaderName, HeaderValue};
use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;

use crate::sigv4::{self, AwsKeys, Unsigned};

/// What an issuer has given.
#[derive(Debug)]
pub struct Token {
    /// What authenticates requests.
    pub credential: Credential,
    /// Unix seconds. `u64::MAX` for static keys.
    pub expires_at: u64,
    /// The Google project whose quota and bill a request counts against, if that is not the one in its path.
    pub quota_project: Option<String>,
    /// The flag in `anthropic-beta` without which it is not accepted.
    pub(crate) anthropic_beta: Option<&'static str>,
}

/// The secret of a token.
#[derive(Debug)]
pub enum Credential {
    /// An OAuth access token.
    Bearer(SecretString),
    /// Keys for one service in one region.
    Aws(AwsKeys),
}

impl Token {
    /// Reads an OAuth token response that was requested at `now`.
    pub(crate) fn of_oauth(response: &Value, now: u64) -> Result<Self, String> {
        let token = response["access_token"].as_str().ok_or("the response has no `access_token`")?;
        let lifetime =
            response["expires_in"].as_f64().map(|seconds| seconds as u64).or_else(|| response["expires_in"].as_str()?.parse().ok());
        let lifetime = lifetime.ok_or("the response has no `expires_in`")?;
        Ok(Self::new(Credential::Bearer(token.into()), now.saturating_add(lifetime)))
    }

    pub(crate) fn new(credential: Credential, expires_at: u64) -> Self {
        Self { credential, expires_at, quota_project: None, anthropic_beta: None }
    }

    /// The headers for a request that is sent at `now`, in Unix seconds. They replace those of the same names.
    /// `None` if the token cannot be in a header.
    pub fn authenticate(&self, request: &Unsigned<'_>, now: u64) -> Option<Vec<(HeaderName, HeaderValue)>> {
        match &self.credential {
            Credential::Bearer(token) => {
                let mut headers = vec![(AUTHORIZATION, sensitive(format!("Bearer {}", token.expose_secret()))?)];
                if let Some(project) = &self.quota_project {
                    headers.push((HeaderName::from_static("x-goog-user-project"), project.try_into().ok()?));
                }
                if let Some(flag) = self.anthropic_beta {
                    headers.push((ANTHROPIC_BETA, with_beta(request, flag)?));
                }
                Some(headers)
            }
            Credential::Aws(keys) => sigv4::sign(keys, request, now),
        }
    }

    /// The secret that travels with requests. A provider may repeat it in an error.
    pub fn sent_secret(&self) -> Option<&str> {
        match &self.credential {
            Credential::Bearer(token) => Some(token.expose_secret()),
            Credential::Aws(keys) => keys.session_token.as_ref().map(ExposeSecret::expose_secret),
        }
    }
}

/// The request's flags and `flag` in one header, as Anthropic's SDKs send them.
fn with_beta(request: &Unsigned<'_>, flag: &str) -> Option<HeaderValue> {
    let lists = request.headers.iter().filter(|(name, _)| *name == ANTHROPIC_BETA).map(|(_, list)| list.as_bytes());
    let flags = lists.flat_map(|list| list.split(|byte| *byte == b',')).map(<[u8]>::trim_ascii);
    let others = flags.filter(|other| !other.is_empty() && *other != flag.as_bytes());
    HeaderValue::from_bytes(&others.chain([flag.as_bytes()]).collect::<Vec<_>>().join(&b',')).ok()
}

pub(crate) fn sensitive(text: String) -> Option<HeaderValue> {
    let mut value = HeaderValue::try_from(text).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Unix seconds of a time in RFC 3339.
pub(crate) fn unix_seconds(time: Option<&str>) -> Result<u64, String> {
    let time = time.and_then(|time| chrono::DateTime::parse_from_rfc3339(time).ok());
    time.and_then(|time| time.timestamp().try_into().ok()).ok_or_else(|| "the response has no time of expiry".to_owned())
}

pub(crate) const ANTHROPIC_BETA: HeaderName = HeaderName::from_static("anthropic-beta");

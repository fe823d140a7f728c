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
        let lifetime = response["expires_in"].as_u64().or_else(|| response["expires_in"].as_str()?.parse().ok());
        let lifetime = lifetime.ok_or("the response has no `expires_in`")?;
        Ok(Self { credential: Credential::Bearer(token.into()), expires_at: now.saturating_add(lifetime), quota_project: None })
    }

    /// The headers to add to a request that is sent at `now`, in Unix seconds. `None` if the token cannot be in a header.
    pub fn authenticate(&self, request: &Unsigned<'_>, now: u64) -> Option<Vec<(HeaderName, HeaderValue)>> {
        match &self.credential {
            Credential::Bearer(token) => {
                let mut headers = vec![(AUTHORIZATION, sensitive(format!("Bearer {}", token.expose_secret()))?)];
                if let Some(project) = &self.quota_project {
                    headers.push((HeaderName::from_static("x-goog-user-project"), project.try_into().ok()?));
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

//! The client credentials grant of OAuth (RFC 6749, section 4.4).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::config::Secret;
use crate::issuer::{FORM, TokenEndpoint, form};
use crate::token::{Token, sensitive};

/// A client of an authorization server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OauthClient {
    /// The server's token endpoint.
    pub token_url: String,
    /// The client's name there.
    pub client_id: String,
    /// `None` if its certificate authenticates it (RFC 8705).
    pub client_secret: Option<Secret>,
    /// How the secret is sent.
    pub client_auth: ClientAuth,
    /// Separated by spaces.
    pub scope: Option<String>,
    /// The API that the token is for, at servers that ask for it.
    pub audience: Option<String>,
}

/// How a client sends its secret (RFC 6749, section 2.3.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientAuth {
    /// In the `Authorization` header.
    Basic,
    /// In the form.
    Post,
}

impl OauthClient {
    pub(crate) async fn token(&self, endpoint: &TokenEndpoint, now: u64) -> Result<Token, String> {
        let mut headers = vec![(CONTENT_TYPE, HeaderValue::from_static(FORM))];
        let mut fields = vec![("grant_type", "client_credentials")];
        fields.extend(self.scope.as_deref().map(|scope| ("scope", scope)));
        fields.extend(self.audience.as_deref().map(|audience| ("audience", audience)));
        match (&self.client_secret, self.client_auth) {
            (Some(secret), ClientAuth::Basic) => {
                let pair = format!("{}:{}", utf8_percent_encode(&self.client_id, RESERVED), utf8_percent_encode(secret.expose(), RESERVED));
                headers.extend(sensitive(format!("Basic {}", STANDARD.encode(pair))).map(|value| (AUTHORIZATION, value)));
            }
            (Some(secret), ClientAuth::Post) => fields.extend([("client_id", &*self.client_id), ("client_secret", secret.expose())]),
            (None, _) => fields.push(("client_id", &self.client_id)),
        }

        let mut response = endpoint.post(headers, form(&fields)).await?;
        if let Some(fields) = response.as_object_mut() {
            fields.entry("expires_in").or_insert(ASSUMED_LIFETIME.into());
        }
        // `token_type` is not read: Apigee calls it `BearerToken`.
        Token::of_oauth(&response, now)
    }
}

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Seconds, for a response that states none. A token that ends earlier is replaced after a 401.
const ASSUMED_LIFETIME: u64 = 300;

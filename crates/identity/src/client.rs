//! The requests of an OAuth client, and its checks of an ID token.

use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Request, request};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use crate::claims::Claims;
use crate::discovery::Metadata;
use crate::token::TokenError;

/// A client at one identity provider. It has no `Debug`, because it may hold a secret.
#[derive(Clone, Copy)]
pub struct Client<'a> {
    /// The identity provider.
    pub provider: &'a Metadata,
    /// The client's ID there.
    pub id: &'a str,
    /// Absent for a public client.
    pub secret: Option<&'a str>,
    /// Where the secret goes if the provider lists both ways.
    pub secret_in: SecretIn,
}

/// How a client sends its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecretIn {
    /// `client_secret_basic`.
    Header,
    /// `client_secret_post`.
    Form,
}

/// The secret of one sign-in with PKCE (RFC 7636).
#[derive(Serialize, Deserialize)]
pub struct Pkce(String);

/// An authorization code flow between its redirect and its callback.
#[derive(Serialize, Deserialize)]
pub struct Authorization {
    /// The callback must repeat it.
    pub state: String,
    nonce: String,
    verifier: Pkce,
}

impl Client<'_> {
    /// Where a browser signs in. `None` if the provider has no such endpoint.
    pub fn authorization_url(&self, flow: &Authorization, redirect_uri: &str, scopes: &[String]) -> Option<String> {
        let endpoint = self.provider.authorization_endpoint.as_ref()?;
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([("response_type", "code"), ("client_id", self.id), ("redirect_uri", redirect_uri)])
            .extend_pairs([("scope", &scopes.join(" ")), ("state", &flow.state), ("nonce", &flow.nonce)])
            .extend_pairs(flow.verifier.challenge())
            .finish();
        Some(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// The request to the token endpoint that exchanges a code.
    pub fn exchange(&self, flow: &Authorization, redirect_uri: &str, code: &str) -> (request::Builder, Bytes) {
        self.post(&[("grant_type", "authorization_code"), ("code", code), ("redirect_uri", redirect_uri), flow.verifier.proof()])
    }

    /// A POST of a form in this client's name. The caller sets the URI.
    pub fn post(&self, fields: &[(&str, &str)]) -> (request::Builder, Bytes) {
        let mut request = Request::post("/").header(CONTENT_TYPE, "application/x-www-form-urlencoded").header(ACCEPT, "application/json");
        let mut form = form_urlencoded::Serializer::new(String::new());
        match (self.secret, self.supported_way()) {
            (None, _) => drop(form.append_pair("client_id", self.id)),
            (Some(secret), SecretIn::Form) => drop(form.extend_pairs([("client_id", self.id), ("client_secret", secret)])),
            (Some(secret), SecretIn::Header) => {
                let credentials = format!("{}:{}", utf8_percent_encode(self.id, RESERVED), utf8_percent_encode(secret, RESERVED));
                request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(credentials)));
            }
        }
        (request, form.extend_pairs(fields).finish().into())
    }

    /// Checks that the claims of a verified ID token are for this client and this sign-in. `now` is Unix seconds.
    pub fn check_id_token(&self, claims: &Claims, flow: &Authorization, now: u64) -> Result<(), TokenError> {
        self.check_refreshed_id_token(claims, now)?;
        if *claims.get("nonce") != *flow.nonce {
            return Err(TokenError::OtherSignIn);
        }
        Ok(())
    }

    /// The same for an ID token from a refresh, which belongs to no sign-in.
    pub fn check_refreshed_id_token(&self, claims: &Claims, now: u64) -> Result<(), TokenError> {
        if *claims.get("iss") != *self.provider.issuer {
            return Err(TokenError::OtherIssuer);
        }
        let names_party = !claims.get("azp").is_null() || claims.get("aud").as_array().is_some_and(|audiences| audiences.len() > 1);
        if !claims.is_for(&[self.id.to_owned()]) || (names_party && claims.get("azp") != self.id) {
            return Err(TokenError::OtherClient);
        }
        claims.check_time(now, CLOCK_SKEW)?;
        claims.subject("sub").map(drop)
    }

    fn supported_way(&self) -> SecretIn {
        let lists = |method: &str| self.provider.token_endpoint_auth_methods_supported.iter().flatten().any(|listed| listed == method);
        match (lists("client_secret_basic"), lists("client_secret_post")) {
            // A provider that lists none takes the header (OpenID Connect Discovery 1.0, section 3).
            (_, false) => SecretIn::Header,
            (false, true) => SecretIn::Form,
            (true, true) => self.secret_in,
        }
    }
}

impl Pkce {
    /// `random` must be unguessable.
    pub fn new(random: [u8; 32]) -> Self {
        Self(URL_SAFE_NO_PAD.encode(random))
    }

    /// The fields of the request that starts the sign-in.
    pub fn challenge(&self) -> [(&'static str, String); 2] {
        [("code_challenge", URL_SAFE_NO_PAD.encode(digest(&SHA256, self.0.as_bytes()))), ("code_challenge_method", "S256".to_owned())]
    }

    /// The field of the request for tokens.
    pub fn proof(&self) -> (&'static str, &str) {
        ("code_verifier", &self.0)
    }
}

impl Authorization {
    /// `random` must be unguessable.
    pub fn new([state, nonce, verifier]: [[u8; 32]; 3]) -> Self {
        Self { state: URL_SAFE_NO_PAD.encode(state), nonce: URL_SAFE_NO_PAD.encode(nonce), verifier: Pkce::new(verifier) }
    }
}

pub(crate) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Seconds.
const CLOCK_SKEW: u64 = 60;

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn the_challenge_is_that_of_rfc_7636_appendix_b() {
        let [(_, challenge), _] = Pkce("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk".into()).challenge();
        assert_eq!(challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }

    #[test]
    fn the_secret_goes_where_the_provider_takes_it() {
        let header = (Some("Basic YzphJTIwYg=="), "x=1");
        let form = (None, "client_id=c&client_secret=a+b&x=1");
        for (listed, secret, secret_in, expected) in [
            ("", None, SecretIn::Header, (None, "client_id=c&x=1")),
            ("", Some("a b"), SecretIn::Header, header),
            ("", Some("a b"), SecretIn::Form, header),
            ("client_secret_basic client_secret_post", Some("a b"), SecretIn::Form, form),
            ("client_secret_post", Some("a b"), SecretIn::Header, form),
            ("client_secret_basic", Some("a b"), SecretIn::Form, header),
        ] {
            let methods = (!listed.is_empty()).then(|| listed.split(' ').map(Into::into).collect());
            let provider = Metadata { token_endpoint_auth_methods_supported: methods, ..Metadata::default() };
            let (request, body) = Client { provider: &provider, id: "c", secret, secret_in }.post(&[("x", "1")]);
            let sent = request.headers_ref().unwrap().get(AUTHORIZATION).map(|value| value.to_str().unwrap());
            assert_eq!((sent, str::from_utf8(&body).unwrap()), expected, "{listed} {secret_in:?}");
        }
    }

    #[test]
    fn an_id_token_is_rejected_unless_every_claim_is_right() {
        let provider = Metadata { issuer: "https://idp.test".into(), ..Metadata::default() };
        let client = Client { provider: &provider, id: "console", secret: None, secret_in: SecretIn::Header };
        let flow = Authorization::new([[1; 32], [2; 32], [3; 32]]);
        let good = json!({ "iss": "https://idp.test", "aud": "console", "sub": "1", "exp": 1_600, "nonce": flow.nonce });
        let check = |claims: &Value| client.check_id_token(&Claims::parse(claims.to_string().as_bytes()).unwrap(), &flow, 1_000);
        assert_eq!(check(&good), Ok(()));
        for (claim, value, error) in [
            ("iss", json!("https://idp.test/"), TokenError::OtherIssuer),
            ("iss", json!(["https://idp.test"]), TokenError::OtherIssuer),
            ("aud", json!("other"), TokenError::OtherClient),
            ("aud", json!(["console", "other"]), TokenError::OtherClient),
            ("aud", Value::Null, TokenError::OtherClient),
            ("azp", json!("other"), TokenError::OtherClient),
            ("exp", json!(400), TokenError::Expired),
            ("exp", Value::Null, TokenError::NoExpiry),
            ("nbf", json!(1_600), TokenError::NotYetValid),
            ("nonce", json!("m"), TokenError::OtherSignIn),
            ("nonce", Value::Null, TokenError::OtherSignIn),
            ("sub", json!(""), TokenError::NoSubject),
        ] {
            let mut claims = good.clone();
            claims[claim] = value;
            assert_eq!(check(&claims), Err(error), "{claims}");
        }
    }
}

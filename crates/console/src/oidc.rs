//! Sign-in by OpenID Connect: the authorization code flow with PKCE.
//!
//! The identity provider is first called when somebody signs in, so the console starts while it is down.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Request, StatusCode, request};
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{DecodingKey, Validation};
use parking_lot::Mutex;
use secrecy::ExposeSecret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidegate_admin::{AdminError, Result};
use tidegate_runtime::http_client::HttpClient;

use crate::config::{OidcConfig, PublicUrl};
use crate::params::{encode, query_string};
use crate::session::{random, random_id};

pub(crate) struct Oidc {
    config: OidcConfig,
    redirect_uri: String,
    client: HttpClient,
    provider: Mutex<Option<Arc<Provider>>>,
}

/// What the identity provider publishes.
struct Provider {
    metadata: Metadata,
    keys: Vec<Jwk>,
    loaded_ms: u64,
}

#[derive(Deserialize)]
struct Metadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
}

/// A sign-in in progress. The browser keeps it in a cookie.
#[derive(Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) state: String,
    nonce: String,
    verifier: String,
    /// The page to show afterwards.
    pub(crate) next: String,
}

/// Who the identity provider says has signed in.
#[derive(Debug)]
pub(crate) struct Person {
    pub(crate) subject: String,
    pub(crate) name: String,
    /// `None` if the provider left them out because there are too many.
    pub(crate) groups: Option<Vec<String>>,
}

impl Oidc {
    pub(crate) fn new(config: OidcConfig, console: &PublicUrl) -> std::result::Result<Self, String> {
        let client = PublicUrl::parse(&config.issuer)?.client(config.ca.as_deref(), TIMEOUT).map_err(|error| error.to_string())?;
        Ok(Self { config, redirect_uri: format!("{console}/sign-in/callback"), client, provider: Mutex::default() })
    }

    pub(crate) fn issuer(&self) -> &str {
        &self.config.issuer
    }

    /// Returns the address at the identity provider, and what [`Self::finish`] needs.
    pub(crate) async fn begin(&self, next: String, now_ms: u64) -> Result<(String, Attempt)> {
        let provider = self.provider(RELOAD_AFTER_MS, now_ms).await?;
        let attempt = Attempt { state: random_id(), nonce: random_id(), verifier: URL_SAFE_NO_PAD.encode(random::<32>()), next };
        let challenge = URL_SAFE_NO_PAD.encode(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, attempt.verifier.as_bytes()));
        let query = query_string([
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", &self.redirect_uri),
            ("scope", &self.config.scopes.join(" ")),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        let endpoint = &provider.metadata.authorization_endpoint;
        Ok((format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }), attempt))
    }

    /// Exchanges the code for an ID token, and verifies it.
    pub(crate) async fn finish(&self, attempt: &Attempt, code: &str, now_ms: u64) -> Result<Person> {
        #[derive(Deserialize)]
        struct Tokens {
            id_token: String,
            access_token: Option<String>,
        }
        let mut provider = self.provider(RELOAD_AFTER_MS, now_ms).await?;
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &self.redirect_uri),
            ("code_verifier", &attempt.verifier),
        ];
        let mut request = Request::post(&provider.metadata.token_endpoint).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        match &self.config.client_secret {
            Some(secret) => {
                let credentials = format!("{}:{}", encode(&self.config.client_id), encode(secret.expose_secret()));
                request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(credentials)));
            }
            None => form.push(("client_id", &self.config.client_id)),
        }
        let tokens: Tokens = self.fetch(request, query_string(form).into(), "token endpoint").await?;
        let header = jsonwebtoken::decode_header(&tokens.id_token).map_err(|error| rejected(&error.to_string()))?;
        if !provider.keys.iter().any(|key| key.common.key_id == header.kid) {
            provider = self.provider(UNKNOWN_KEY_RELOAD_AFTER_MS, now_ms).await?;
        }
        let mut claims = verify(&self.config, &provider.keys, &tokens.id_token, &attempt.nonce).map_err(|reason| rejected(&reason))?;
        // Some providers put groups and names only there.
        if claims.get(&self.config.groups_claim).is_none()
            && let (Some(endpoint), Some(token)) = (&provider.metadata.userinfo_endpoint, &tokens.access_token)
        {
            let request = Request::get(endpoint).header(AUTHORIZATION, format!("Bearer {token}"));
            let info: Value = self.fetch(request, Bytes::new(), "userinfo endpoint").await?;
            if info["sub"] != claims["sub"] {
                return Err(rejected("the userinfo endpoint describes another person"));
            }
            for claim in NAME_CLAIMS.into_iter().chain([self.config.groups_claim.as_str()]) {
                if claims[claim].is_null() {
                    claims[claim] = info[claim].clone();
                }
            }
        }
        Ok(person(&claims, &self.config.groups_claim))
    }

    /// The provider's metadata and keys, loaded again if they are older than `age_ms`.
    async fn provider(&self, age_ms: u64, now_ms: u64) -> Result<Arc<Provider>> {
        #[derive(Deserialize)]
        struct KeySet {
            keys: Vec<Value>,
        }
        if let Some(known) = self.provider.lock().clone().filter(|known| now_ms < known.loaded_ms + age_ms) {
            return Ok(known);
        }
        let discovery = format!("{}/.well-known/openid-configuration", self.config.issuer.trim_end_matches('/'));
        let metadata: Metadata = self.fetch(Request::get(discovery), Bytes::new(), "discovery document").await?;
        if metadata.issuer != self.config.issuer {
            return Err(failed(format!("it calls itself `{}`; set `console.oidc.issuer` to exactly that", metadata.issuer)));
        }
        let set: KeySet = self.fetch(Request::get(&metadata.jwks_uri), Bytes::new(), "key set").await?;
        // A key of an unknown type must not hide the others.
        let keys = set.keys.into_iter().filter_map(|key| serde_json::from_value(key).ok()).collect();
        let provider = Arc::new(Provider { metadata, keys, loaded_ms: now_ms });
        *self.provider.lock() = Some(Arc::clone(&provider));
        Ok(provider)
    }

    async fn fetch<T: DeserializeOwned>(&self, request: request::Builder, body: Bytes, what: &str) -> Result<T> {
        let request = request.header(ACCEPT, "application/json").body(body).map_err(|error| failed(format!("its {what}: {error}")))?;
        let response = self.client.send(request).await.map_err(|error| failed(error.to_string()))?;
        if !response.status().is_success() {
            let body: Value = serde_json::from_slice(response.body()).unwrap_or_default();
            return Err(failed(format!(
                "its {what} responded {} {}",
                response.status().as_u16(),
                body["error"].as_str().unwrap_or_default()
            )));
        }
        // The parser's message could quote a token.
        serde_json::from_slice(response.body()).map_err(|_| failed(format!("its {what} is not what OpenID Connect specifies")))
    }
}

/// The claims of an ID token, if it is valid for this client and this sign-in.
fn verify(config: &OidcConfig, keys: &[Jwk], token: &str, nonce: &str) -> std::result::Result<Value, String> {
    let header = jsonwebtoken::decode_header(token).map_err(|error| error.to_string())?;
    if !config.algorithms.contains(&header.alg) {
        return Err(format!("it is signed with {:?}, which `console.oidc.algorithms` does not list", header.alg));
    }
    let key = match keys {
        [only] if header.kid.is_none() => Some(only),
        _ => keys.iter().find(|key| header.kid.is_some() && key.common.key_id == header.kid),
    };
    let key = DecodingKey::from_jwk(key.ok_or("its signing key is not published")?).map_err(|error| error.to_string())?;
    let mut validation = Validation::new(header.alg);
    validation.set_required_spec_claims(&["exp", "iss", "aud", "sub"]);
    validation.set_audience(&[&config.client_id]);
    validation.validate_nbf = true;
    let claims = jsonwebtoken::decode::<Value>(token, &key, &validation).map_err(|error| error.to_string())?.claims;
    let has_other_audiences = claims["aud"].as_array().is_some_and(|audiences| audiences.len() > 1);
    if claims["iss"] != *config.issuer {
        Err("it is from another issuer".to_owned())
    } else if (has_other_audiences || !claims["azp"].is_null()) && claims["azp"] != *config.client_id {
        Err("it was issued to another client".to_owned())
    } else if claims["nonce"] != nonce {
        Err("it belongs to another sign-in".to_owned())
    } else if claims["sub"].as_str().is_none_or(|subject| subject.is_empty() || subject.len() > 255) {
        Err("it has no valid subject".to_owned())
    } else {
        Ok(claims)
    }
}

fn person(claims: &Value, groups_claim: &str) -> Person {
    let subject = claims["sub"].as_str().unwrap_or_default();
    let name = NAME_CLAIMS.iter().find_map(|claim| claims[claim].as_str()).unwrap_or(subject);
    let groups = match &claims[groups_claim] {
        Value::Array(groups) => Some(groups.iter().filter_map(Value::as_str).map(str::to_owned).collect()),
        Value::String(group) => Some(vec![group.clone()]),
        // Microsoft Entra ID does this above 200 groups.
        _ if !claims["_claim_names"][groups_claim].is_null() => None,
        _ => Some(Vec::new()),
    };
    let name = name.chars().filter(|c| !c.is_control() && !"<>".contains(*c)).take(80).collect();
    Person { subject: subject.to_owned(), name, groups }
}

fn failed(reason: String) -> AdminError {
    tracing::warn!(%reason, "the identity provider failed");
    let message = format!("The identity provider failed: {}. An admin token still works.", reason.trim_end());
    AdminError::new(StatusCode::BAD_GATEWAY, "identity_provider", message)
}

fn rejected(reason: &str) -> AdminError {
    tracing::warn!(%reason, "rejected an ID token");
    AdminError::new(StatusCode::UNAUTHORIZED, "id_token", format!("The ID token was rejected: {reason}."))
}

/// The first of these that a person has is their display name.
const NAME_CLAIMS: [&str; 3] = ["email", "preferred_username", "name"];
const TIMEOUT: Duration = Duration::from_secs(10);
/// A withdrawn key is trusted for at most this long.
const RELOAD_AFTER_MS: u64 = 3_600_000;
const UNKNOWN_KEY_RELOAD_AFTER_MS: u64 = 60_000;

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
    use jsonwebtoken::{Algorithm, EncodingKey, Header};
    use serde_json::json;

    use super::*;

    fn key() -> (EncodingKey, Jwk) {
        let pair = EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap();
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let jwk = json!({ "kty": "EC", "crv": "P-256", "kid": "k", "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y) });
        (EncodingKey::from_ec_der(pair.to_pkcs8v1().unwrap().as_ref()), serde_json::from_value(jwk).unwrap())
    }

    #[test]
    fn an_id_token_is_rejected_unless_every_claim_is_right() {
        let config = OidcConfig {
            issuer: "https://idp.test".into(),
            client_id: "console".into(),
            client_secret: None,
            scopes: Vec::new(),
            groups_claim: "groups".into(),
            algorithms: vec![Algorithm::ES256],
            ca: None,
        };
        let (now, (signing, published)) = (jsonwebtoken::get_current_timestamp(), key());
        let good = json!({ "iss": "https://idp.test", "aud": "console", "sub": "1", "exp": now + 600, "nonce": "n" });
        let accepts = |algorithm, key: &EncodingKey, claims: &Value| {
            let token = jsonwebtoken::encode(&Header { kid: Some("k".into()), ..Header::new(algorithm) }, claims, key).unwrap();
            verify(&config, std::slice::from_ref(&published), &token, "n").is_ok()
        };
        assert!(accepts(Algorithm::ES256, &signing, &good));
        assert!(!accepts(Algorithm::ES256, &key().0, &good), "another key");
        assert!(!accepts(Algorithm::HS256, &EncodingKey::from_secret(&[7; 64]).unwrap(), &good), "a symmetric algorithm");
        for (claim, value) in [
            ("iss", json!("https://idp.test/")),
            ("iss", json!(["https://idp.test"])),
            ("aud", json!("other")),
            ("aud", json!(["console", "other"])),
            ("aud", Value::Null),
            ("azp", json!("other")),
            ("exp", json!(now - 600)),
            ("exp", Value::Null),
            ("nbf", json!(now + 600)),
            ("nonce", json!("m")),
            ("nonce", Value::Null),
            ("sub", json!("")),
        ] {
            let mut claims = good.clone();
            claims[claim] = value;
            assert!(!accepts(Algorithm::ES256, &signing, &claims), "{claims}");
        }
    }

    #[test]
    fn groups_that_were_left_out_are_not_the_same_as_no_groups() {
        assert_eq!(person(&json!({ "sub": "1" }), "groups").groups, Some(Vec::new()));
        assert_eq!(person(&json!({ "sub": "1", "_claim_names": { "groups": "src1" } }), "groups").groups, None);
    }
}

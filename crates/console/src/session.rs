//! Encrypted and authenticated values that the browser holds: the session, a sign-in in progress, and sign-in links.
//!
//! Nodes store nothing, so any node that has the key serves any browser.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::COOKIE;
use secrecy::{ExposeSecret, SecretString};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tidegate_admin::read::TokenHolder;
use tidegate_identity::PersonId;
use tidegate_ledger::UnixMillis;
use tidegate_runtime::cipher::Cipher;

use crate::config::PublicUrl;

/// The content of the session cookie. It has no roles: they are worked out for each request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) identity: Identity,
    pub(crate) issued_ms: u64,
}

impl Session {
    /// The action in the audit log that ends it, and all earlier sessions of its actor. People with links share an actor, so theirs end singly.
    pub(crate) fn sign_out_action(&self) -> String {
        if self.identity == Identity::Link {
            format!("sign out of the console session from {}", UnixMillis(self.issued_ms))
        } else {
            "sign out of the console".to_owned()
        }
    }
}

/// Who signed in. A fingerprint ends the session when the secret is replaced; it cannot be used as the secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Identity {
    /// `groups` has the entries of bindings that matched at sign-in, not the groups themselves: one pattern can match hundreds.
    Person {
        issuer: String,
        subject: String,
        name: String,
        groups: Vec<String>,
        /// The subject by which the API knows them, which need not be `sub`. Absent in a cookie of 0.2.0.
        #[serde(default)]
        api_subject: Option<String>,
        /// The cluster has the claims of this sign-in.
        #[serde(default)]
        is_stored: bool,
    },
    Token {
        name: String,
        fingerprint: String,
    },
    Key {
        id: String,
        fingerprint: String,
    },
    /// Had a JWT of the client API. It gives what an API key gives, and no role of its person: coding agents hold it too.
    Holder(TokenHolder),
    /// Had a sign-in link, and so the session key.
    Link,
}

impl Identity {
    /// The ids by which this person can be disabled.
    pub(crate) fn person_ids(&self) -> impl Iterator<Item = PersonId> {
        let ids = match self {
            Identity::Person { issuer, subject, api_subject, .. } => {
                [Some(subject), api_subject.as_ref().filter(|other| *other != subject)].map(|one| Some(PersonId::new(issuer, one?)))
            }
            Identity::Token { .. } | Identity::Key { .. } | Identity::Holder(_) | Identity::Link => [None, None],
        };
        ids.into_iter().flatten()
    }
}

/// Says what a sealed value is for, so that it cannot be used as another.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Purpose {
    Session,
    SignIn,
    Link,
    /// A change between its review and its confirmation.
    Plan,
    /// A message for the page after a redirect.
    Notice,
    /// The only one that the cluster holds instead of the browser.
    RefreshToken,
}

impl Purpose {
    fn as_str(self) -> &'static str {
        match self {
            Purpose::Session => "session",
            Purpose::Notice => "notice",
            Purpose::SignIn => "sign-in",
            Purpose::Link => "link",
            Purpose::Plan => "plan",
            Purpose::RefreshToken => "refresh-token",
        }
    }
}

pub(crate) struct Sealer(Cipher);

impl Sealer {
    pub(crate) fn new(secret: &SecretString) -> Self {
        let key = blake3::derive_key("Tidegate console session key, version 1", secret.expose_secret().trim().as_bytes());
        Self(Cipher::new(&key))
    }

    pub(crate) fn seal(&self, purpose: Purpose, value: &impl Serialize, expires_ms: u64) -> String {
        let json = serde_json::to_vec(&(expires_ms, value)).unwrap_or_default();
        URL_SAFE_NO_PAD.encode(self.0.seal(purpose.as_str().as_bytes(), &json).unwrap_or_default())
    }

    /// `None` if the text was changed, has expired, or was sealed with another key or for another purpose.
    pub(crate) fn open<T: DeserializeOwned>(&self, purpose: Purpose, text: &str, now_ms: u64) -> Option<T> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let json = self.0.open(purpose.as_str().as_bytes(), &bytes)?;
        let (expires_ms, value): (u64, T) = serde_json::from_slice(&json).ok()?;
        (now_ms < expires_ms).then_some(value)
    }
}

/// The content of a sign-in link.
#[derive(Serialize, Deserialize)]
pub(crate) struct SignInLink {
    pub(crate) id: String,
    pub(crate) issued_ms: u64,
}

/// A link that signs in with all roles, once. `now_ms` is Unix milliseconds.
pub fn sign_in_link(url: &PublicUrl, session_key: &SecretString, now_ms: u64, valid_for: Duration) -> String {
    let link = SignInLink { id: random_id(), issued_ms: now_ms };
    let expires_ms = now_ms.saturating_add(valid_for.as_millis() as u64);
    format!("{url}/sign-in/link?code={}", Sealer::new(session_key).seal(Purpose::Link, &link, expires_ms))
}

/// 128 random bits as text.
pub(crate) fn random_id() -> String {
    URL_SAFE_NO_PAD.encode(random::<16>())
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the operating system has randomness after it has booted");
    bytes
}

pub(crate) fn fingerprint(digest: &[u8; 32]) -> String {
    URL_SAFE_NO_PAD.encode(&blake3::derive_key("Tidegate console fingerprint, version 1", digest)[..12])
}

/// The value of a `Set-Cookie` header. A lifetime of zero deletes the cookie.
pub(crate) fn set_cookie(url: &PublicUrl, purpose: Purpose, value: &str, lifetime: Duration) -> String {
    // `Strict` cookies would be missing when the identity provider sends the browser back.
    let secure = if url.is_https() { "; Secure" } else { "" };
    format!("{}={value}; Path=/; Max-Age={}; HttpOnly; SameSite=Lax{secure}", cookie_name(url, purpose), lifetime.as_secs())
}

/// Cookies ignore ports, and `__Host-` needs the path `/`. So the name tells apart the consoles of one host.
pub(crate) fn cookie_name(url: &PublicUrl, purpose: Purpose) -> String {
    let host = if url.is_https() { "__Host-" } else { "" };
    let port = url.port().map(|port| format!("-{port}")).unwrap_or_default();
    format!("{host}tidegate-{}{port}{}", purpose.as_str(), url.prefix().replace('/', "-"))
}

pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut pairs = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(';'));
    pairs.find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_value_opens_only_unchanged_in_time_and_for_its_purpose() {
        let sealer = Sealer::new(&"one".into());
        let text = sealer.seal(Purpose::Link, &7, 100);
        assert_eq!(Sealer::new(&"one\n".into()).open(Purpose::Link, &text, 99), Some(7));
        assert_eq!(sealer.open::<u8>(Purpose::Link, &text, 100), None);
        assert_eq!(sealer.open::<u8>(Purpose::Session, &text, 0), None);
        assert_eq!(Sealer::new(&"two".into()).open::<u8>(Purpose::Link, &text, 0), None);
        for at in 0..text.len() {
            let other = if &text[at..=at] == "A" { "B" } else { "A" };
            assert_eq!(sealer.open::<u8>(Purpose::Link, &format!("{}{other}{}", &text[..at], &text[at + 1..]), 0), None, "{at}");
        }
    }

    #[test]
    fn a_cookie_over_tls_is_bound_to_its_host() {
        let cookie = set_cookie(&PublicUrl::parse("https://a.test/a/b").unwrap(), Purpose::Session, "v", Duration::from_hours(8));
        assert_eq!(cookie, "__Host-tidegate-session-a-b=v; Path=/; Max-Age=28800; HttpOnly; SameSite=Lax; Secure");
    }
}

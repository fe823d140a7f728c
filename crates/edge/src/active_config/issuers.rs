//! Callers with a JWT instead of an API key. A token is verified here, with public keys that are fetched in the background.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use jsonwebtoken::{AlgorithmFamily, DecodingKey, Validation};
use moka::sync::Cache;
use serde_json::Value;
use tidegate_quota::matches_pattern;
use tidegate_routing::Preferences;

use crate::active_config::auth::{AuthFailure, Caller, Membership, Policy};
use crate::config::IssuerConfig;

/// The issuers of one configuration.
pub(crate) struct Issuers {
    pub(crate) all: Vec<Issuer>,
    defaults: Preferences,
    /// Verified tokens by their hash, with their expiry: a signature is checked once.
    tokens: Cache<[u8; 32], (Arc<Caller>, u64)>,
    /// By issuer, mapping and subject. The next token of a person finds the same caller, with its account.
    people: Cache<(usize, usize, String), Arc<Caller>>,
}

pub(crate) struct Issuer {
    pub(crate) config: IssuerConfig,
    pub(crate) keys: Arc<SigningKeys>,
    /// One for each mapping.
    grants: Vec<(Arc<Policy>, Arc<Membership>)>,
}

/// The public keys of an issuer. They outlast a reload, and an outage of the issuer.
#[derive(Default)]
pub(crate) struct SigningKeys {
    keys: ArcSwap<Vec<(Option<String>, DecodingKey)>>,
    /// When the last fetch began, and when the last successful one did, in Unix seconds.
    tried_at: AtomicU64,
    pub(crate) fetched_at: AtomicU64,
    /// A token may be signed with a key that is not here.
    is_wanted: AtomicBool,
}

impl Issuers {
    /// `None` without any. `previous` lends its keys, and itself if nothing has changed.
    pub(crate) fn of(configs: &[IssuerConfig], defaults: &Preferences, previous: Option<&Arc<Self>>) -> Option<Arc<Self>> {
        let is_same = |known: &&Arc<Self>| known.defaults == *defaults && known.all.iter().map(|issuer| &issuer.config).eq(configs);
        if configs.is_empty() || previous.is_some_and(|known| is_same(&known)) {
            return previous.filter(is_same).cloned();
        }
        let issuer = |config: &IssuerConfig| {
            let mut earlier = previous.iter().flat_map(|known| &known.all);
            let same = earlier.find(|known| (&known.config.issuer, &known.config.keys) == (&config.issuer, &config.keys));
            let grants = config.mappings.iter().map(|mapping| {
                let membership = Membership { organisation: None, workspace: mapping.workspace.as_deref().map(Into::into) };
                (Policy::new(mapping.policy.clone(), defaults, Bytes::new()), Arc::new(membership))
            });
            Issuer { config: config.clone(), keys: same.map(|known| Arc::clone(&known.keys)).unwrap_or_default(), grants: grants.collect() }
        };
        Some(Arc::new(Self {
            all: configs.iter().map(issuer).collect(),
            defaults: defaults.clone(),
            tokens: Cache::builder().max_capacity(REMEMBERED).time_to_live(VERIFIED_FOR).build(),
            people: Cache::new(REMEMBERED),
        }))
    }

    /// The holder of `token`. [`AuthFailure::Unknown`] if it is no JWT.
    pub(crate) fn authenticate(&self, token: &[u8], now: u64) -> Result<Arc<Caller>, AuthFailure> {
        let hash = *blake3::hash(token).as_bytes();
        let (caller, expires) = match self.tokens.get(&hash) {
            Some(known) => known,
            None => self.verify(token, now).inspect(|verified| self.tokens.insert(hash, verified.clone()))?,
        };
        if now >= expires.saturating_add(CLOCK_SKEW) {
            return Err(AuthFailure::Token("The token has expired. Get a new one, for example with `tidegate token`."));
        }
        Ok(caller)
    }

    fn verify(&self, token: &[u8], now: u64) -> Result<(Arc<Caller>, u64), AuthFailure> {
        let token = str::from_utf8(token).map_err(|_| AuthFailure::Unknown)?;
        let payload = token.split('.').nth(1).and_then(|payload| URL_SAFE_NO_PAD.decode(payload).ok());
        let claims: Value = payload.and_then(|json| tidegate_json::from_slice(&json).ok()).ok_or(AuthFailure::Unknown)?;
        let mut named = self.all.iter().enumerate().filter(|(_, issuer)| claims["iss"] == *issuer.config.issuer).peekable();
        named.peek().ok_or(AuthFailure::Token("The token's issuer (`iss`) is not one that this gateway accepts."))?;
        let is_addressed = |issuer: &Issuer| texts(&claims["aud"]).any(|audience| issuer.config.audiences.contains(&audience));
        let found = named.find(|(_, issuer)| is_addressed(issuer));
        let (number, issuer) = found.ok_or(AuthFailure::Token("The token is for another audience (`aud`) than this gateway."))?;
        issuer.keys.verify(token, now)?;

        let seconds = |name: &str| claims[name].as_f64().map(|time| time as u64);
        let expires = seconds("exp").ok_or(AuthFailure::Token("The token has no expiry (`exp`)."))?;
        if seconds("nbf").is_some_and(|from| from > now + CLOCK_SKEW) {
            return Err(AuthFailure::Token("The token is not valid yet (`nbf`)."));
        }
        let IssuerConfig { name, subject_claim, mappings, .. } = &issuer.config;
        let is_name = |subject: &&str| (1..=MAX_SUBJECT).contains(&subject.len()) && !subject.contains(char::is_control);
        let subject = claim(&claims, subject_claim).as_str().filter(is_name);
        let subject = subject.ok_or(AuthFailure::Token("The token lacks the claim that identifies its holder."))?;
        if subject_claim == "email" && texts(&claims["email_verified"]).any(|verified| verified == "false") {
            return Err(AuthFailure::Token("The token's e-mail address is not verified."));
        }
        let has = |(name, pattern): &(String, String)| texts(claim(&claims, name)).any(|value| matches_pattern(pattern, &value));
        let mapping = mappings.iter().position(|mapping| mapping.claims.iter().all(has)).ok_or(AuthFailure::Unmapped)?;
        let (policy, membership) = issuer.grants[mapping].clone();
        let caller =
            self.people.get_with((number, mapping, subject.to_owned()), || Caller::person(name, subject, policy, membership).into());
        Ok((caller, expires))
    }
}

impl SigningKeys {
    /// Checks the signature alone.
    fn verify(&self, token: &str, now: u64) -> Result<(), AuthFailure> {
        let invalid = AuthFailure::Token("The token's signature is invalid.");
        let header = jsonwebtoken::decode_header(token).map_err(|_| invalid)?;
        if header.alg.family() == AlgorithmFamily::Hmac {
            return Err(AuthFailure::Token("The token is signed with a shared secret (HMAC). Only public-key signatures are accepted."));
        }
        let keys = self.keys.load();
        let mut named = keys.iter().filter(|(id, _)| header.kid.is_none() || *id == header.kid).peekable();
        if named.peek().is_none() {
            self.is_wanted.store(true, Ordering::Relaxed);
            let is_current = now < self.fetched_at.load(Ordering::Relaxed) + RETRY_AFTER;
            return Err(if is_current {
                AuthFailure::Token("The token's signing key is not one of its issuer.")
            } else {
                AuthFailure::KeysPending
            });
        }
        let mut validation = Validation::new(header.alg);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        if named.any(|(_, key)| jsonwebtoken::decode::<Value>(token, key, &validation).is_ok()) {
            return Ok(());
        }
        // An issuer that uses no key IDs, or always the same one, may have a new key.
        self.is_wanted.store(true, Ordering::Relaxed);
        Err(invalid)
    }

    /// Whether to fetch them now. If so, the fetch counts as begun.
    pub(crate) fn begin_fetch(&self, now: u64) -> bool {
        let is_stale = now >= self.fetched_at.load(Ordering::Relaxed) + REFRESH_AFTER || self.is_wanted.load(Ordering::Relaxed);
        let is_due = is_stale && now >= self.tried_at.load(Ordering::Relaxed) + RETRY_AFTER;
        if is_due {
            self.tried_at.store(now, Ordering::Relaxed);
            self.is_wanted.store(false, Ordering::Relaxed);
        }
        is_due
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.load().is_empty()
    }

    /// Takes a JWK set. Symmetric keys are skipped: whoever can read the set could sign with them.
    pub(crate) fn replace(&self, set: &[u8]) -> Result<(), String> {
        let set: Value = tidegate_json::from_slice(set).map_err(|_| "the key set is not JSON")?;
        let key = |jwk: &Value| {
            let key = DecodingKey::from_jwk(&serde_json::from_value(jwk.clone()).ok()?).ok()?;
            (key.family() != AlgorithmFamily::Hmac && jwk["use"] != "enc").then(|| (jwk["kid"].as_str().map(str::to_owned), key))
        };
        let keys: Vec<_> = set["keys"].as_array().into_iter().flatten().filter_map(key).collect();
        if keys.is_empty() {
            return Err("the key set has no public signing key".to_owned());
        }
        self.keys.store(Arc::new(keys));
        Ok(())
    }
}

/// A claim by its name, or by a JSON pointer.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    if name.starts_with('/') { claims.pointer(name).unwrap_or(&Value::Null) } else { &claims[name] }
}

/// A claim's value, or each of its elements, as text.
fn texts(value: &Value) -> impl Iterator<Item = String> {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter_map(|value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => None,
    })
}

const REMEMBERED: u64 = 100_000;
/// A withdrawn key stops working at most this long after the next fetch.
const VERIFIED_FOR: Duration = Duration::from_secs(60);
/// Seconds, as are the next two.
const CLOCK_SKEW: u64 = 30;
const REFRESH_AFTER: u64 = 300;
/// Tokens with made-up key IDs cause no more fetches than this allows.
const RETRY_AFTER: u64 = 5;
/// OpenID Connect's limit for `sub`, in bytes.
const MAX_SUBJECT: usize = 255;

//! A sign-in: which token the gateway gets, and when it is refreshed. Signatures are for the gateway to verify.

use std::path::PathBuf;

use anyhow::{bail, ensure};
use serde::{Deserialize, Serialize};
use tidegate_identity::{Metadata, Unverified};

use super::oauth::Login;

/// What is stored of a sign-in. It has no `Debug`, because it holds secrets.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Session {
    pub(super) login: Login,
    pub(super) endpoints: Metadata,
    pub(super) ca: Option<PathBuf>,
    pub(super) token: String,
    /// Unix seconds, as is the next.
    pub(super) expires_at: u64,
    pub(super) refresh_at: u64,
    pub(super) refresh_token: Option<String>,
}

/// A response of the token endpoint.
#[derive(Deserialize)]
pub(super) struct Tokens {
    access_token: String,
    id_token: Option<String>,
    refresh_token: Option<String>,
}

impl Session {
    /// A session that has no token yet.
    pub(super) fn new(login: Login, endpoints: Metadata, ca: Option<PathBuf>) -> Session {
        Session { login, endpoints, ca, token: String::new(), expires_at: 0, refresh_at: 0, refresh_token: None }
    }

    /// Takes the access token if it is meant for the gateway, or else the ID token. A new refresh token is taken in any case.
    pub(super) fn accept(&mut self, tokens: Tokens, now: u64) -> anyhow::Result<()> {
        self.refresh_token = tokens.refresh_token.or(self.refresh_token.take());
        let mut seen = Vec::new();
        for token in std::iter::once(tokens.access_token).chain(tokens.id_token) {
            let Some(unverified) = Unverified::parse(&token) else { continue };
            let claims = unverified.claims();
            if !claims.is_for(&self.login.audiences) || *claims.get("iss") != self.login.issuer {
                seen.push(format!("one for {} from {}", claims.get("aud"), claims.get("iss")));
                continue;
            }
            let expires_at = claims.expires_at().unwrap_or(0);
            ensure!(expires_at > now, "the new token has expired already: check the clock of this machine");
            self.token = token;
            self.expires_at = expires_at;
            self.refresh_at = expires_at - MARGIN.min((expires_at - now).div_ceil(2));
            return Ok(());
        }
        let seen = if seen.is_empty() { "none".to_owned() } else { seen.join(" and ") };
        bail!(
            "the gateway needs a JWT for one of the audiences {:?}, and got {seen}: ask its operator to check `audiences`",
            self.login.audiences
        )
    }
}

/// Seconds before its expiry at which a token is refreshed, at most half its life. Coding agents keep a token for 5 minutes.
const MARGIN: u64 = 360;

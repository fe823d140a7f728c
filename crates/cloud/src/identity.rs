//! An identity's current token, and when it is renewed.

use std::sync::Arc;

use arc_swap::ArcSwap;
use secrecy::ExposeSecret;
use tidegate_runtime::BoxFuture;
use tokio::sync::Semaphore;

use crate::config::IdentityConfig;
use crate::issuer::TokenEndpoint;
use crate::token::Token;
use crate::{aws, azure, google};

/// One identity of this process. All threads share its token.
#[derive(Debug)]
pub struct Identity {
    /// For logs.
    name: String,
    config: IdentityConfig,
    /// For a `config` with a token URL.
    endpoint: Option<TokenEndpoint>,
    state: ArcSwap<State>,
    /// One request to the issuer at a time.
    renewing: Semaphore,
}

/// Times are Unix seconds.
#[derive(Debug, Default)]
struct State {
    token: Option<Arc<Token>>,
    /// When the issuer was last asked, and why that failed.
    asked_at: u64,
    error: Option<String>,
    /// When to ask it next.
    renew_at: u64,
}

impl State {
    /// `jitter` is from 0 to 1, so that the edges of a region do not renew together.
    fn after(&self, result: Result<Token, String>, now: u64, jitter: f64) -> Self {
        match result {
            Ok(token) => {
                let lifetime = token.expires_at.saturating_sub(now);
                let ahead = ((lifetime / 2).min(RENEW_AHEAD) as f64 * (1.0 - jitter / 3.0)) as u64;
                let renew_at = (token.expires_at - ahead).max(now + 1);
                Self { token: Some(Arc::new(token)), asked_at: now, error: None, renew_at }
            }
            // The old token stays for as long as it is valid.
            Err(error) => Self { token: self.token.clone(), asked_at: now, error: Some(error), renew_at: now + RETRY_AFTER },
        }
    }

    fn valid_token(&self, now: u64) -> Option<&Arc<Token>> {
        self.token.as_ref().filter(|token| token.expires_at > now)
    }

    fn outcome(&self, now: u64) -> Result<Arc<Token>, String> {
        self.valid_token(now)
            .cloned()
            .ok_or_else(|| self.error.clone().unwrap_or_else(|| "the issuer's token has already expired".to_owned()))
    }
}

impl Identity {
    /// Asks nobody yet.
    pub fn new(name: &str, config: IdentityConfig) -> Self {
        Self { name: name.to_owned(), config, endpoint: None, state: ArcSwap::default(), renewing: Semaphore::new(1) }
    }

    /// For a configuration with a [`token_url`](IdentityConfig::token_url).
    pub fn with_endpoint(name: &str, config: IdentityConfig, endpoint: TokenEndpoint) -> Self {
        Self { endpoint: Some(endpoint), ..Self::new(name, config) }
    }

    /// What it was made from.
    pub fn config(&self) -> &IdentityConfig {
        &self.config
    }

    /// The latest token, which may have expired.
    pub fn latest(&self) -> Option<Arc<Token>> {
        self.state.load().token.clone()
    }

    /// Why the last attempt to get a token has failed.
    pub fn error(&self) -> Option<String> {
        self.state.load().error.clone()
    }

    /// A valid token. This waits only if there is none.
    pub async fn token(&self, now: u64) -> Result<Arc<Token>, String> {
        let valid = self.state.load().valid_token(now).cloned();
        if let Some(token) = valid {
            return Ok(token);
        }
        self.renew_if(now, |state| state.renew_at <= now).await;
        self.state.load().outcome(now)
    }

    /// Whether [`Identity::renew`] has something to do.
    pub fn is_due(&self, now: u64) -> bool {
        self.state.load().renew_at <= now && self.renewing.available_permits() > 0
    }

    /// Renews the token if that is due. A failure is logged.
    pub async fn renew(&self, now: u64) {
        self.renew_if(now, |state| state.renew_at <= now).await;
    }

    /// Another token than one that a provider has rejected, if there is one.
    pub async fn replace(&self, rejected: &Arc<Token>, now: u64) -> Option<Arc<Token>> {
        let is_rejected = |state: &State| state.token.as_ref().is_some_and(|token| Arc::ptr_eq(token, rejected));
        // A token that is rejected at once is not expired: the identity lacks a right, and asking again would not help.
        self.renew_if(now, |state| is_rejected(state) && rejected.expires_at != u64::MAX && state.asked_at + RETRY_AFTER <= now).await;
        let state = self.state.load();
        state.valid_token(now).filter(|_| !is_rejected(&state)).cloned()
    }

    async fn renew_if(&self, now: u64, is_needed: impl FnOnce(&State) -> bool) {
        let at_arrival = self.state.load_full();
        let _alone = self.renewing.acquire().await;
        let before = self.state.load_full();
        // Those who have waited for an attempt share its result, however long it took.
        if !Arc::ptr_eq(&at_arrival, &before) || !is_needed(&before) {
            return;
        }
        let result = self.request(now).await.map_err(|error| self.without_secret(error));
        let after = before.after(result, now, fastrand::f64());
        match (&before.error, &after.error) {
            (known, Some(error)) if known.as_ref() != Some(error) => {
                tracing::warn!(identity = self.name, error, "cannot get a token")
            }
            (Some(_), None) => tracing::info!(identity = self.name, "got a token again"),
            _ => {}
        }
        self.state.store(Arc::new(after));
    }

    /// An issuer may repeat a secret that it rejects.
    fn without_secret(&self, error: String) -> String {
        match self.config.secret() {
            Some(secret) => error.replace(secret.expose_secret(), "[redacted]"),
            None => error,
        }
    }

    fn request(&self, now: u64) -> BoxFuture<'_, Result<Token, String>> {
        Box::pin(async move {
            let endpoint = || self.endpoint.as_ref().ok_or("this `type` of identity is only for providers");
            match &self.config {
                IdentityConfig::Aws { source, assume_role, region, service } => {
                    aws::token(source, assume_role.as_ref(), region, service, now).await
                }
                IdentityConfig::GoogleServiceAccount(key) => google::ServiceAccount::parse(key)?.token(now).await,
                IdentityConfig::GoogleMetadata => google::metadata_token(now).await,
                IdentityConfig::GoogleFederation => google::federated_token(now).await,
                IdentityConfig::Azure { tenant_id, client_id, client_secret, scope } => {
                    azure::token(tenant_id.as_deref(), client_id.as_deref(), client_secret.as_ref(), scope, now).await
                }
                IdentityConfig::Oauth(client) => client.token(endpoint()?, now).await,
                IdentityConfig::Federation(federation) => federation.token(endpoint()?, now).await,
            }
        })
    }
}

/// Seconds. The metadata server of GKE hands out the same token until a few minutes are left, so half of a shorter lifetime is used.
const RENEW_AHEAD: u64 = 900;
const RETRY_AFTER: u64 = 3;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::token::Credential;

    fn issued(expires_at: u64) -> Result<Token, String> {
        Ok(Token::new(Credential::Bearer("t".into()), expires_at))
    }

    #[test]
    fn a_token_is_renewed_well_before_it_expires() {
        for (expires_at, earliest, latest) in [(4_600, 3_700, 4_000), (1_060, 1_030, 1_040), (1_001, 1_001, 1_001), (0, 1_001, 1_001)] {
            let renew_at = [0.0, 1.0].map(|jitter| State::default().after(issued(expires_at), 1_000, jitter).renew_at);
            assert_eq!(renew_at, [earliest, latest], "{expires_at}");
        }
        assert!(State::default().after(issued(u64::MAX), 1_000, 0.5).renew_at > u64::MAX / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn those_who_wait_for_a_slow_issuer_share_one_attempt() {
        let takes = std::time::Duration::from_secs(10);
        let endpoint = TokenEndpoint::new("login.test".to_owned(), move |_, _| {
            Box::pin(async move {
                tokio::time::sleep(takes).await;
                Err("no response".to_owned())
            })
        });
        let (token_url, client_id, client_secret, scope, audience) = Default::default();
        let client = crate::OauthClient { token_url, client_id, client_secret, client_auth: crate::ClientAuth::Post, scope, audience };
        let identity = Identity::with_endpoint("apim", IdentityConfig::Oauth(client), endpoint);

        let began = tokio::time::Instant::now();
        let (first, later) = tokio::join!(identity.token(1_000), identity.token(1_009));
        assert!(first.is_err() && later.is_err());
        assert_eq!(began.elapsed(), takes);
        assert!(identity.token(1_020).await.is_err());
        assert_eq!(began.elapsed(), 2 * takes, "a later request asks again");
    }

    #[test]
    fn a_valid_token_outlasts_an_outage_of_its_issuer() {
        let state = State::default().after(issued(4_600), 1_000, 0.0).after(Err("down".into()), 3_700, 0.0);
        assert_eq!((state.outcome(4_599).is_ok(), state.renew_at), (true, 3_703));
        assert_eq!(state.outcome(4_600).unwrap_err(), "down");
    }
}

//! Asks the identity provider again about the people who have signed in, so that their personal keys follow it.
//!
//! Every console runs this. The cluster gives each due token to one of them.

use std::time::Duration;

use futures_util::future::join_all;
use tidegate_identity::{Claims, PersonId};

use crate::app::App;
use crate::issuers::Issuers;
use crate::oidc::{Oidc, Refreshed};
use crate::people;
use crate::session::{Purpose, random};
use crate::source::{RefreshResult, RefreshTokens, StoredSignIn};

/// Runs until `shutdown`. It must not be dropped earlier: a token that was used and not stored would suspend its person.
pub(crate) async fn run(app: &App, shutdown: &tidegate_runtime::Shutdown) {
    let (Some(oidc), Some(tokens)) = (&app.oidc, app.source.refresh_tokens()) else { return };
    while !shutdown.is_requested() {
        let pause = refresh_due(app, oidc, tokens).await;
        // A timeout only ends the wait.
        let _ = tokio::time::timeout(pause, shutdown.requested()).await;
    }
}

/// The token for the cluster to store; empty without one.
pub(crate) fn seal(app: &App, oidc: &Oidc, person: &PersonId, token: Option<&str>) -> Vec<u8> {
    let sealed = |token| app.refresh_sealer.seal(Purpose::RefreshToken, &(&oidc.config.client_id, person.as_str(), token), u64::MAX);
    token.map(sealed).unwrap_or_default().into_bytes()
}

/// `None` if the key, the provider or the client has changed. The provider would refuse the token of another client.
fn open(app: &App, oidc: &Oidc, stored: &StoredSignIn) -> Option<String> {
    let (client_id, person, token): (String, String, String) =
        app.refresh_sealer.open(Purpose::RefreshToken, str::from_utf8(&stored.refresh_token).ok()?, 0)?;
    (client_id == oidc.config.client_id && person == stored.person.as_str() && stored.person.is_at(oidc.issuer())).then_some(token)
}

/// Refreshes some of the people who are due. Returns the time until the next round.
async fn refresh_due(app: &App, oidc: &Oidc, tokens: &dyn RefreshTokens) -> Duration {
    let usable = tokens.due(app.clock.unix_millis()).into_iter().filter(|stored| open(app, oidc, stored).is_some());
    let people: Vec<PersonId> = usable.take(AT_ONCE).map(|stored| stored.person).collect();
    if people.is_empty() {
        return LOOK_EVERY;
    }
    // A console that cannot reach the provider leaves the tokens to the others.
    if !oidc.is_known(app.clock.unix_millis()).await {
        return AFTER_FAILURE;
    }
    let holder = u64::from_le_bytes(random()) | 1;
    let Ok(taken) = tokens.take(people, holder).await else { return LOOK_EVERY };

    let mut results = Vec::new();
    let mut failure = None;
    for (stored, outcome) in taken.iter().zip(join_all(taken.iter().map(|stored| refresh(app, oidc, stored))).await) {
        match outcome {
            Ok(result) => results.push((stored.person.clone(), result)),
            Err(reason) => failure = Some(reason),
        }
    }
    if let Some(reason) = failure {
        let people = taken.len() - results.len();
        tracing::warn!(%reason, people, "the identity provider failed to refresh sign-ins; personal keys keep working");
    }
    if !results.is_empty() {
        store(tokens, holder, results).await;
    }
    BETWEEN_ROUNDS
}

async fn refresh(app: &App, oidc: &Oidc, stored: &StoredSignIn) -> Result<RefreshResult, String> {
    let token = open(app, oidc, stored).ok_or("the refresh token cannot be decrypted")?;
    let catalog = app.source.catalog().map_err(|error| error.message)?;
    let issuers = Issuers::of(oidc.issuer(), &catalog.issuers);
    let wanted: Vec<&str> = issuers.claims().chain([&*oidc.config.groups_claim]).collect();
    let known = Claims::parse(&stored.claims).unwrap_or_default();
    match oidc.refresh(&token, known, &wanted, app.clock.unix_millis()).await? {
        Refreshed::Refused => {
            tracing::info!(person = %stored.person, "the identity provider has ended a sign-in; suspending the person's keys");
            Ok(RefreshResult::Refused)
        }
        Refreshed::Renewed { claims, refresh_token } => Ok(RefreshResult::Renewed {
            refresh_token: seal(app, oidc, &stored.person, refresh_token.as_deref()),
            sign_in: claims.map(|claims| Box::new(people::sign_in_of(app, oidc, &issuers, stored.person.clone(), &claims))),
        }),
    }
}

async fn store(tokens: &dyn RefreshTokens, holder: u64, results: Vec<(PersonId, RefreshResult)>) {
    for attempt in 1..=STORE_ATTEMPTS {
        let Err(error) = tokens.record(holder, results.clone()).await else { return };
        if attempt == STORE_ATTEMPTS {
            tracing::warn!(error = error.message, "refreshed sign-ins could not be stored; those people may have to sign in again");
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// With [`BETWEEN_ROUNDS`], enough for about 20,000 people with keys.
const AT_ONCE: usize = 20;
const BETWEEN_ROUNDS: Duration = Duration::from_millis(500);
const LOOK_EVERY: Duration = Duration::from_secs(5);
const AFTER_FAILURE: Duration = Duration::from_secs(60);
/// About as long as this node holds the tokens.
const STORE_ATTEMPTS: u32 = 80;

//! Storing sign-ins to the console and their refreshes. One that is lost would leave personal keys with access that their person no longer has.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_admin::{AdminError, Result};
use tidegate_identity::Claims;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::{Command, Person, RecordRefreshes, RecordSignIn, RefreshToken, RejectionCode, TakeRefreshTokens, command};
use tokio::sync::oneshot;

use super::Admin;
use crate::log::proposer::SubmitError;

/// By person, the sign-in that this node is storing. Dropping the sender gives it up.
pub(super) type Pending = Mutex<HashMap<String, oneshot::Sender<()>>>;

impl Admin {
    /// Stores what a sign-in to the console says about a person. One that changes no access does not wait for a leader.
    ///
    /// If the client stops waiting, this node keeps trying until it succeeds or stops, or the person signs in here again.
    pub async fn record_sign_in(&self, actor: &str, mut sign_in: RecordSignIn) -> Result<()> {
        let confirms = self.parts.published.load().feature_level() >= FeatureLevel::V8;
        if !confirms {
            sign_in.roles.clear();
            sign_in.refresh_token.clear();
        }
        let (keep, given_up) = oneshot::channel();
        let earlier = {
            let mut pending = self.sign_ins.lock();
            pending.retain(|_, keep| !keep.is_closed());
            pending.insert(sign_in.person.clone(), keep).is_some()
        };
        let is_stored = !earlier && self.has_stored(&sign_in);
        if is_stored && !confirms {
            return Ok(());
        }
        let admin = self.clone();
        let actor = actor.to_owned();
        let (done, result) = oneshot::channel();
        self.parts.tasks.spawn("sign-in", async move {
            tokio::select! {
                stored = admin.store(&actor, sign_in) => drop(done.send(stored)),
                _ = given_up => {}
                () = admin.parts.tasks.shutdown().requested() => {}
            }
        });
        if is_stored {
            return Ok(());
        }
        result.await.map_err(|_| AdminError::unavailable("no_leader", "it was given up for a later sign-in, or this node is stopping"))?
    }

    /// Takes the refresh tokens of these people for `holder`, a random number. Returns those that no other node was quicker to take.
    pub async fn take_refresh_tokens(&self, people: Vec<String>, holder: u64) -> Result<Vec<RefreshToken>> {
        self.parts.proposer.submit(of_refreshes(command::Body::TakeRefreshTokens(TakeRefreshTokens { people, holder }))).await?;
        Ok(self.parts.published.load().refresh_tokens().filter(|token| token.holder == holder).cloned().collect())
    }

    /// Stores what the identity provider responded. It is safe to repeat.
    pub async fn record_refreshes(&self, refreshes: RecordRefreshes) -> Result<()> {
        self.parts.proposer.submit(of_refreshes(command::Body::RecordRefreshes(refreshes))).await?;
        Ok(())
    }

    fn has_stored(&self, sign_in: &RecordSignIn) -> bool {
        let state = self.parts.published.load();
        let now = self.parts.clock.unix_seconds();
        let said = (&sign_in.name, &sign_in.claims, &sign_in.workspaces, &sign_in.roles, sign_in.has_issuer);
        let is_same = |known: &Person| {
            let counts = known.suspended_at == 0 && known.lapses_at().is_none_or(|at| at > now);
            counts && (&known.name, &known.claims, &known.workspaces, &known.roles, known.has_issuer) == said
        };
        sign_in.keys.is_empty()
            && state.person(&sign_in.person).is_some_and(|known| is_same(&known))
            && sign_in.other_ids.iter().filter_map(|id| state.person(id)).all(|other| is_same(&other) && other.keys.is_empty())
    }

    async fn store(&self, actor: &str, sign_in: RecordSignIn) -> Result<()> {
        let stored_claims = || self.parts.published.load().person(&sign_in.person).map(|person| person.claims);
        let before = stored_claims();
        let withheld = withheld(&sign_in);
        let mut next = &sign_in;
        loop {
            let request_id = format!("sign-in-{:032x}", fastrand::u128(..));
            let body = command::Body::RecordSignIn(next.clone());
            let command = Command { actor: actor.to_owned(), request_id, body: Some(body), ..Command::default() };
            let Err(error) = self.parts.proposer.submit(command).await else { return Ok(()) };
            let is_too_large = match &error {
                SubmitError::Rejected(rejected) => rejected.code() == RejectionCode::Limit,
                other => matches!(other, SubmitError::TooLarge { .. }),
            };
            if is_too_large && *next != withheld {
                tracing::warn!(person = sign_in.person, %error, "a sign-in is stored without its claims");
                next = &withheld;
            } else if is_too_large || matches!(error, SubmitError::Rejected(_) | SubmitError::Stopped(_) | SubmitError::Removed(_)) {
                return Err(error.into());
            } else {
                tokio::time::sleep(PAUSE).await;
                // Another node has stored a sign-in meanwhile, and nothing says which is the later one.
                if stored_claims().is_some_and(|now| Some(&now) != before.as_ref() && now != sign_in.claims) {
                    next = &withheld;
                }
            }
        }
    }
}

/// The sign-in without anything that gives access.
fn withheld(sign_in: &RecordSignIn) -> RecordSignIn {
    let claims = Claims::parse(&sign_in.claims).unwrap_or_default().withheld().to_stored().into();
    RecordSignIn { claims, workspaces: Vec::new(), roles: Vec::new(), keys: Vec::new(), ..sign_in.clone() }
}

fn of_refreshes(body: command::Body) -> Command {
    Command {
        actor: "system/sign-ins".to_owned(),
        reason: "asked the identity provider".to_owned(),
        body: Some(body),
        ..Command::default()
    }
}

const PAUSE: Duration = Duration::from_secs(1);

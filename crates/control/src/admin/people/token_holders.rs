//! Stores who uses tokens: their address for statements and grants, and their ID for the day that an issuer is renamed.

use tidegate_admin::{AdminError, Result};
use tidegate_identity::PersonId;
use tidegate_proto::v1::{Command, RecordToken, command};
use tidegate_proto::{FeatureLevel, Kind};

use super::directory::Directory;
use crate::admin::Admin;
use crate::log::proposer::UPGRADE_ACTOR;

impl Admin {
    /// Stores who has used a token, unless that is known.
    pub async fn record_token(&self, token: RecordToken) -> Result<()> {
        self.record_token_as("system/tokens", token).await
    }

    async fn record_token_as(&self, actor: &str, mut token: RecordToken) -> Result<()> {
        let state = self.parts.published.load();
        if state.feature_level() < FeatureLevel::V8 {
            token = RecordToken { person: token.person, token_id: token.token_id, name: token.name, ..RecordToken::default() };
        }
        // An edge's clock may be ahead.
        token.issued_at = token.issued_at.min(self.parts.clock.unix_seconds());
        let known = state.person(&token.person);
        // Workloads can have a new subject for each job.
        let is_full = known.is_none() && state.newest().of_kind(Kind::Person).nth(MOST_TOKEN_HOLDERS).is_some();
        if !is_full && token.added_to(&known.unwrap_or_default()).is_some() {
            let command = Command { actor: actor.to_owned(), body: Some(command::Body::RecordToken(token)), ..Command::default() };
            self.parts.proposer.submit(command).await?;
        }
        Ok(())
    }

    /// Stores the token holders who are only in the usage totals. They may send no other token before their issuer is renamed.
    pub(crate) async fn record_earlier_tokens(&self) -> Result<()> {
        if self.parts.published.load().newest().of_kind(Kind::Issuer).next().is_none() {
            return Ok(());
        }
        let token_ids = self.token_ids().await.ok_or_else(|| AdminError::unavailable("behind", "the usage totals cannot be read"))?;
        let directory = Directory::of(&self.parts.published.load());
        for token_id in token_ids.into_iter().take(MOST_EARLIER_HOLDERS) {
            let Some(holder) = directory.holder(&token_id) else { continue };
            let stored = directory.spender(&token_id).and_then(|known| PersonId::parse(&known.id)).filter(|known| known.is(&holder));
            let token = RecordToken { person: stored.unwrap_or(holder).to_string(), token_id, ..RecordToken::default() };
            self.record_token_as(UPGRADE_ACTOR, token).await?;
        }
        Ok(())
    }
}

const MOST_TOKEN_HOLDERS: usize = 50_000;
const MOST_EARLIER_HOLDERS: usize = 5_000;

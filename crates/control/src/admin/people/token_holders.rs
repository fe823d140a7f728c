//! Stores who uses tokens: their address for statements and grants, and their ID for the day that an issuer is renamed.

use std::time::Duration;

use tidegate_admin::Result;
use tidegate_identity::PersonId;
use tidegate_proto::v1::{Command, RecordToken, command};
use tidegate_proto::{FeatureLevel, Kind};
use tidegate_runtime::Shutdown;

use super::directory::Directory;
use crate::admin::Admin;

impl Admin {
    /// Stores who has used a token, unless that is known.
    pub async fn record_token(&self, token: RecordToken) -> Result<()> {
        let state = self.parts.published.load();
        let known = state.person(&token.person);
        // Workloads can have a new subject for each job.
        let is_full = known.is_none() && state.newest().of_kind(Kind::Person).nth(MOST_TOKEN_HOLDERS).is_some();
        if !is_full && token.added_to(&known.unwrap_or_default()).is_some() {
            let command =
                Command { actor: "system/tokens".to_owned(), body: Some(command::Body::RecordToken(token)), ..Command::default() };
            self.parts.proposer.submit(command).await?;
        }
        Ok(())
    }

    /// Stores the holders of earlier tokens when the cluster reaches level 6. They may send no other one before their issuer is renamed.
    pub(crate) async fn record_earlier_tokens_once_finalized(self, shutdown: Shutdown) {
        let is_finalized = || self.parts.published.load().feature_level() >= FeatureLevel::V6;
        let is_leader = || self.parts.proposer.agreement().status().role == tidegate_consensus::Role::Leader;
        let mut is_done = is_finalized();
        let record = async {
            while !is_done {
                tokio::time::sleep(EVERY).await;
                is_done = is_finalized() && is_leader() && self.record_earlier_tokens().await.is_some();
            }
        };
        // Dropping the loop is safe: the next leader continues.
        tokio::select! {
            () = shutdown.requested() => {}
            () = record => {}
        }
    }

    async fn record_earlier_tokens(&self) -> Option<()> {
        let token_ids = self.token_ids().await?;
        let directory = Directory::of(&self.parts.published.load());
        for token_id in token_ids.into_iter().take(MOST_EARLIER_HOLDERS) {
            let Some(holder) = directory.holder(&token_id) else { continue };
            let stored = directory.spender(&token_id).and_then(|known| PersonId::parse(&known.id)).filter(|known| known.is(&holder));
            self.record_token(RecordToken { person: stored.unwrap_or(holder).to_string(), token_id, name: String::new() }).await.ok()?;
        }
        Some(())
    }
}

const MOST_TOKEN_HOLDERS: usize = 50_000;
const MOST_EARLIER_HOLDERS: usize = 5_000;
const EVERY: Duration = Duration::from_secs(1);

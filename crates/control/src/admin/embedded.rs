//! What the admin API does differently when the only edge runs in the same process.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tidegate_admin::Result;
use tidegate_proto::v1::{Command, CreateKey, EdgeStatus, Key, KeyRole, command};
use tidegate_runtime::api_key::ApiKey;

use super::{Admin, OfferedProvider};

/// The settings of an embedded node's admin API.
pub(crate) struct Embedded {
    pub(crate) providers: Vec<OfferedProvider>,
}

/// An API key whose text exists already.
pub struct KnownKey<'a> {
    /// Its text.
    pub key: &'a ApiKey,
    /// Its name in logs and bills.
    pub name: &'a str,
    /// Empty for none.
    pub workspace: &'a str,
    /// Its limits and restrictions, as in a configuration file.
    pub policy: Option<Value>,
}

impl Admin {
    pub(crate) fn with_embedded(self, embedded: Option<Embedded>) -> Self {
        Self { embedded: embedded.map(Arc::new), ..self }
    }

    pub(super) fn offered_providers(&self) -> &[OfferedProvider] {
        self.embedded.as_ref().map_or(&[], |embedded| &embedded.providers)
    }

    /// Whether the only edge runs in this process. A staged rollout would then only delay a change.
    pub fn is_embedded(&self) -> bool {
        self.embedded.is_some()
    }

    /// Lets a client use a change with their next request. Before the edge has started, there is nothing to wait for.
    pub(super) async fn wait_for_embedded_edge(&self, revision: u64) {
        if self.is_embedded() {
            self.parts.edges.here_when(CHANGE_TIMEOUT, |edges| edges.iter().all(|edge| has_tried(edge, revision))).await;
        }
    }

    /// Waits until an edge has connected and uses the current configuration. The error says why none does.
    pub async fn edge_is_current(&self) -> std::result::Result<(), String> {
        // An edge that has no configuration yet reports 0.
        let revision = self.parts.published.load().revision().max(1);
        let edges = self.parts.edges.here_when(START_TIMEOUT, |edges| edges.iter().any(|edge| has_tried(edge, revision))).await;
        match edges.into_iter().find(|edge| has_tried(edge, revision)) {
            Some(edge) => edge.rejected.map_or(Ok(()), |rejected| Err(rejected.reason)),
            None => Err(format!("it has not loaded the configuration after {} s", START_TIMEOUT.as_secs())),
        }
    }

    /// Stores an API key whose text the client has chosen. No route does this, because such a text may be easy to guess.
    pub async fn add_key(&self, actor: &str, known: KnownKey<'_>) -> Result<()> {
        let key = Key {
            public_id: known.key.public_id().to_owned(),
            name: known.name.to_owned(),
            workspace: known.workspace.to_owned(),
            secrets: vec![self.secret(known.key)],
            role: KeyRole::Inference.into(),
            policy: self.policy(known.policy).await?,
            ..Key::default()
        };
        let request_id = format!("key-{}", key.public_id);
        let body = command::Body::CreateKey(CreateKey { key: Some(key), expected_revision: None });
        self.parts.proposer.submit(Command { actor: actor.to_owned(), request_id, body: Some(body), ..Command::default() }).await?;
        Ok(())
    }
}

fn has_tried(edge: &EdgeStatus, revision: u64) -> bool {
    edge.applied >= revision || (edge.received >= revision && edge.rejected.is_some())
}

/// An edge compiles a usual configuration in milliseconds, and the largest in a few seconds.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
const START_TIMEOUT: Duration = Duration::from_secs(60);

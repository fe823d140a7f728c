//! Runs the queries that control nodes send to this edge.

use std::collections::HashSet;

use secrecy::ExposeSecret;
use serde::Serialize;
use tidegate_admin::read::{DiscoveredEndpoint, EdgeQuery, EdgeSettings, ReadSource, StorageBackend};
use tidegate_admin::{AdminError, Result};

use super::{EdgeSource, connection, requests, stored};
use crate::active_config::state::RoutingState;
use crate::config::EdgeConfig;
use crate::request_list;

/// Runs the query in `json` and returns its result as JSON.
pub(super) async fn run(json: &[u8], source: &EdgeSource) -> Vec<u8> {
    fn encode(result: Result<impl Serialize>) -> Vec<u8> {
        serde_json::to_vec(&result.map_err(|error| error.message)).unwrap_or_default()
    }
    match tidegate_json::from_slice(json) {
        Ok(EdgeQuery::SendRequests) => match request_list::send_now(&source.shared).await {
            true => encode(Ok(())),
            false => encode(Err::<(), _>(AdminError::unavailable("requests_unavailable", "the requests were not sent in time"))),
        },
        Ok(EdgeQuery::Explain(id)) => encode(requests::from_memory(&source.shared, &id)),
        Ok(EdgeQuery::Notes(id)) => encode(Ok(source.shared.records.notes.of(&id))),
        Ok(EdgeQuery::Failures(query)) => encode(source.failures(query).await),
        Ok(EdgeQuery::Budgets(owners)) => encode(source.budgets(owners).await),
        Ok(EdgeQuery::Settings) => encode(Ok(settings_of(&source.shared.config))),
        Ok(EdgeQuery::Discovered) => encode(Ok(discovered(&source.shared.state.load()))),
        Ok(EdgeQuery::Limits(keys)) => encode(source.limits_of(keys).await),
        Ok(EdgeQuery::Counters(query)) => encode(source.counters(query).await),
        Ok(EdgeQuery::ActiveConsumers) => encode(Ok(source.active_consumers())),
        Ok(EdgeQuery::LastUsed(keys)) => encode(Ok(source.last_used(&keys))),
        Ok(EdgeQuery::TokenHolder(token)) => encode(Ok(source.token_holder(&token))),
        Ok(EdgeQuery::Capacity) => encode(Ok(source.capacity().await)),
        Ok(EdgeQuery::Batches) => encode(Box::pin(source.batches()).await),
        Ok(EdgeQuery::Files) => encode(Box::pin(source.files()).await),
        Ok(EdgeQuery::CancelBatch(id)) => encode(Box::pin(stored::cancel_batch(&source.shared, &id)).await),
        Ok(EdgeQuery::DeleteFile(id)) => encode(Box::pin(stored::delete_file(&source.shared, &id)).await),
        Ok(EdgeQuery::Activity) => encode(Ok(source.activity())),
        Ok(EdgeQuery::TestConnection(slug)) => encode(Ok(Box::pin(connection::test(&source.shared, &slug)).await)),
        // A query of a newer version. An empty result counts as no response.
        Err(_) => Vec::new(),
    }
}

/// What an edge with this configuration tells control nodes about it.
#[must_use]
pub fn settings_of(config: &EdgeConfig) -> EdgeSettings {
    let storage = &config.storage;
    let hash =
        storage.secret.as_ref().map(|secret| blake3::derive_key("tidegate 2026 storage secret ID", secret.expose_secret().as_bytes()));
    EdgeSettings {
        edge: config.control.as_ref().map(|control| control.edge.clone()).unwrap_or_default(),
        region: config.region.clone(),
        storage: match (&storage.redis, &storage.directory) {
            (Some(_), _) => StorageBackend::Redis,
            (None, Some(_)) => StorageBackend::Disk,
            (None, None) => StorageBackend::Memory,
        },
        storage_secret_id: hash.map(|hash| u16::from_le_bytes([hash[0], hash[1]])),
        shares_limits: config.quota.is_shared(),
        stores_content: config.ledger.content.is_some(),
    }
}

fn discovered(state: &RoutingState) -> Vec<DiscoveredEndpoint> {
    let Some(declared) = &state.declared else { return Vec::new() };
    let configured: HashSet<&str> = declared.endpoints.iter().map(|endpoint| endpoint.name.as_str()).collect();
    let all = state.snapshot.endpoints().iter().zip(state.targets());
    let found = all.filter(|(_, target)| !configured.contains(&*target.name)).map(|(endpoint, target)| DiscoveredEndpoint {
        name: target.name.to_string(),
        provider: target.provider.info.slug.clone(),
        model: target.model.to_string(),
        upstream_model: target.upstream_model.to_string(),
        context_length: endpoint.context_length,
        output_modalities: state.model(endpoint.model()).config.output_modalities.clone(),
    });
    found.collect()
}

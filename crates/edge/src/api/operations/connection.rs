//! Tests the connection to a provider, with the address and the credentials of the configuration in use.

use std::time::Duration;

use futures_util::future::join_all;
use http::header::ACCEPT;
use http::{HeaderValue, Method};
use serde_json::json;
use tidegate_admin::read::{ConnectionTest, CredentialTest, TestResult};
use tidegate_runtime::Tasks;

use crate::active_config::state::{Provider, RoutingState};
use crate::alerts;
use crate::config::{CredentialConfig, ProviderConfig, ServiceKind};
use crate::net::upstream::ConnectionPool;
use crate::provider_client::ProviderClient;
use crate::providers::probe;
use crate::shared::Shared;

pub(super) async fn test(shared: &Shared, slug: &str) -> ConnectionTest {
    let state = shared.state.load_full();
    let of_service = || state.services.get(slug).map(|service| &service.config.provider);
    let mut calls = Vec::new();
    if let Some(config) = state.config.providers.iter().find(|config| config.info.slug == slug).or_else(of_service) {
        // The credentials of a receiver of alerts are used together.
        let most = if config.service.is_some_and(ServiceKind::receives_alerts) { 1 } else { MOST_CREDENTIALS };
        calls.extend(config.credentials.iter().take(most).map(|credential| with(shared, &state, config, credential)));
    }
    ConnectionTest {
        edge: shared.config.control.as_ref().map(|control| control.edge.clone()).unwrap_or_default(),
        region: shared.region.to_string(),
        credentials: join_all(calls).await,
    }
}

async fn with(shared: &Shared, state: &RoutingState, config: &ProviderConfig, credential: &CredentialConfig) -> CredentialTest {
    let now = shared.clock.unix_seconds();
    let call = async {
        match config.service {
            Some(kind) if kind.receives_alerts() => alerts::send_test(shared, state, &config.info.slug)
                .await
                .map(|()| (TestResult::Passed, "it accepted a test event".to_owned())),
            Some(kind) => call_service(config, credential, kind, now).await,
            None => Ok(match probe::probe(config, credential, now).await? {
                Some(models) => (TestResult::Passed, format!("it lists its models: {}", models.len())),
                None => (TestResult::Reached, "it responds, but lists no models. Check the address, and send a request".to_owned()),
            }),
        }
    };
    let timed_out = |_| Err(format!("no response within {} s", TIMEOUT.as_secs()));
    let outcome = tokio::time::timeout(TIMEOUT, Box::pin(call)).await.unwrap_or_else(timed_out);
    let (result, detail) = outcome.unwrap_or_else(|problem| (TestResult::Failed, problem));
    CredentialTest { credential: credential.name.clone(), result, detail }
}

/// Reads only the status. An MCP server gets a handshake. A guardrail's service gets no text, because it may charge for each.
async fn call_service(
    config: &ProviderConfig,
    credential: &CredentialConfig,
    kind: ServiceKind,
    now: u64,
) -> Result<(TestResult, String), String> {
    let provider = Provider::of(config, None)?;
    let pool = ConnectionPool::new(Tasks::new());
    let mut http_client = ProviderClient::new(&pool, &provider, credential, now)?;
    http_client.headers.push((ACCEPT, HeaderValue::from_static("application/json, text/event-stream")));
    let client = json!({ "name": "tidegate", "version": env!("CARGO_PKG_VERSION") });
    let params = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": client });
    let handshake = json!({ "jsonrpc": "2.0", "id": 1, "method": "initialize", "params": params });
    let (method, body) = if kind == ServiceKind::Mcp { (Method::POST, Some(handshake.to_string().into())) } else { (Method::GET, None) };
    let path = format!("/{}", provider.origin.base_path.trim_start_matches('/'));
    let status = http_client.open(&provider.origin, method, &path, body).await.map_err(|error| error.to_string())?.0.status;
    match status.as_u16() {
        200..300 if kind == ServiceKind::Mcp => Ok((TestResult::Passed, "it accepted a handshake".to_owned())),
        401 | 403 => Err(format!("the credential is rejected with {status}")),
        500.. => Err(format!("it responds with {status}")),
        _ => Ok((TestResult::Reached, format!("it responds with {status}"))),
    }
}

/// Below the time that control nodes wait.
const TIMEOUT: Duration = Duration::from_secs(9);
const MOST_CREDENTIALS: usize = 32;

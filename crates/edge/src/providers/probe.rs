//! `tidegate check --probe`: whether a provider can be reached with a credential, by asking for its models, which costs nothing.

use serde_json::Value;
use tidegate_routing::AttemptEnd;
use tidegate_runtime::{BoxFuture, Tasks};
use tidegate_wire::{Dialect, classify};

use crate::active_config::state::Provider;
use crate::config::{CredentialConfig, ProviderConfig};
use crate::net::upstream::ConnectionPool;
use crate::provider_client::ProviderClient;
use crate::traffic::failure::end_of;

/// The provider's names of its models, or `None` if it was reached and has no list that says what can be called. `now` is in Unix seconds.
///
/// # Errors
/// What is wrong: the name, the proxy, the connection, TLS, the identity or the credential.
pub fn probe<'a>(
    config: &'a ProviderConfig,
    credential: &'a CredentialConfig,
    now: u64,
) -> BoxFuture<'a, Result<Option<Vec<String>>, String>> {
    Box::pin(async move {
        let provider = Provider::of(config, None)?;
        let pool = ConnectionPool::new(Tasks::new());
        let vendor = config.info.inherits.as_deref().unwrap_or(&config.info.slug);
        // The clouds list other things than deployments and inference profiles, and listing needs rights that calling does not.
        let is_cloud = ["amazon-bedrock", "azure", "google-vertex"].iter().any(|cloud| vendor.starts_with(cloud));
        let path = match config.info.dialect {
            Dialect::AnthropicMessages if !is_cloud => "/v1/models?limit=1000",
            Dialect::Gemini if !is_cloud => "/models?pageSize=1000",
            _ => "/models",
        };
        let origin = &provider.origin;
        let (head, body) =
            ProviderClient::new(&pool, &provider, credential, now)?.send(origin, &format!("{}{path}", origin.base_path), None).await?;
        if head.status.is_success() {
            return Ok(tidegate_json::tree(&body, crate::provider_client::MAX_VALUES)
                .ok()
                .and_then(|list| names(&list))
                .filter(|_| !is_cloud));
        }
        let failure = classify(head.status.as_u16(), &*head.fields, &body, now).meant_by(&config.info);
        match end_of(&failure) {
            _ if failure.is_about_certificate() => Err(format!("the client certificate is rejected with {}", head.status)),
            end if end != AttemptEnd::RateLimited && end.blocks_account().is_some() => {
                Err(format!("the credential is rejected with {} ({})", head.status, end.label()))
            }
            _ if head.status.is_server_error() => Err(format!("it responds with {}", head.status)),
            _ => Ok(None),
        }
    })
}

/// In OpenAI's and Anthropic's format, in Gemini's, or as a plain list.
fn names(list: &Value) -> Option<Vec<String>> {
    let models = [&list["data"], &list["models"], list].into_iter().find_map(Value::as_array)?;
    let name = |model: &Value| Some(model["id"].as_str().or(model["name"].as_str())?.trim_start_matches("models/").to_owned());
    Some(models.iter().filter_map(name).collect())
}

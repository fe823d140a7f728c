//! `tidegate check --probe`: one free request per credential.

use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context;
use futures_util::future::join_all;
use serde::Serialize;
use tidegate_edge::config::{MeshConfig, ProviderConfig};

use super::SHOWN;

/// What came of one credential of one provider.
#[derive(Serialize)]
pub(super) struct Probe<'a> {
    pub(super) provider: &'a str,
    pub(super) credential: &'a str,
    pub(super) good: bool,
    pub(super) message: String,
}

pub(super) fn all(mesh: &MeshConfig) -> anyhow::Result<Vec<Probe<'_>>> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("start the async runtime")?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let accounts = mesh.providers.iter().flat_map(|provider| provider.credentials.iter().map(move |credential| (provider, credential)));
    Ok(runtime.block_on(join_all(accounts.map(|(provider, credential)| async move {
        let outcome = tidegate_edge::probe(provider, credential, now).await.and_then(|listed| compare(mesh, provider, listed));
        Probe {
            provider: &provider.info.slug,
            credential: &credential.name,
            good: outcome.is_ok(),
            message: outcome.unwrap_or_else(|problem| problem),
        }
    }))))
}

/// An account rarely has every model of the catalog, so missing names are a failure only if none is left.
fn compare(mesh: &MeshConfig, provider: &ProviderConfig, listed: Option<Vec<String>>) -> Result<String, String> {
    let Some(listed) = listed else { return Ok("reached; it has no list that confirms the credential and the model names".to_owned()) };
    let endpoints =
        mesh.endpoints.iter().filter(|endpoint| endpoint.provider == provider.info.slug).map(|endpoint| &endpoint.upstream_model);
    let names: Vec<&str> =
        endpoints.chain(provider.server.iter().flat_map(|server| &server.models).map(|(name, _)| name)).map(String::as_str).collect();
    // Anthropic lists a model under its dated name.
    let is_listed =
        |name: &str| listed.iter().filter_map(|one| one.strip_prefix(name)).any(|rest| rest.is_empty() || rest.starts_with("-20"));
    let missing: Vec<&str> = names.iter().copied().filter(|name| !is_listed(name)).collect();
    if missing.is_empty() {
        return Ok(format!("lists {} models", listed.len()));
    }
    let more = if missing.len() > SHOWN { ", …" } else { "" };
    let message = format!(
        "lists {} models, but not {} of the configured: {}{more}",
        listed.len(),
        missing.len(),
        missing[..missing.len().min(SHOWN)].join(", ")
    );
    if missing.len() < names.len() { Ok(message) } else { Err(message) }
}

//! `GET /providers`: the configured providers.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Data, Reading, json_response};
use crate::error::EdgeError;
use crate::net::reply::Reply;

#[derive(Serialize, JsonSchema)]
pub(super) struct Provider<'a> {
    name: &'a str,
    slug: &'a str,
    privacy_policy_url: Option<&'a str>,
    terms_of_service_url: Option<&'a str>,
    status_page_url: Option<&'a str>,
    headquarters: Option<&'a str>,
    datacenters: &'a [String],
}

/// Lists the providers of models. It shows names and policies, and no accounts.
pub(super) fn list(reading: &Reading<'_>) -> Result<Reply, EdgeError> {
    let providers = reading
        .state
        .config
        .providers
        .iter()
        .filter(|provider| provider.service.is_none() && reading.may_see(provider.organisation.as_deref()))
        .map(|provider| &provider.info)
        .map(|info| Provider {
            name: &info.name,
            slug: &info.slug,
            privacy_policy_url: info.privacy_policy_url.as_deref(),
            terms_of_service_url: info.terms_of_service_url.as_deref(),
            status_page_url: info.status_page_url.as_deref(),
            headquarters: info.headquarters.as_deref(),
            datacenters: &info.datacenters,
        });
    Ok(json_response(&Data { data: providers.collect::<Vec<_>>() }))
}

//! A record as one flat JSON object per line, for the operator's own data warehouse.
//!
//! Names never change their meaning; new ones may be added at the end. Money is in whole pico-dollars, because a warehouse adds it up and the sum
//! must be exact; times are in microseconds.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::Serialize;

use super::{Generation, UnixMillis};
use crate::invoice::LineItem;

/// The flat form of a record. To write it, serialise it and add a line break.
#[derive(Debug, Serialize)]
pub struct Line<'a> {
    v: u8,
    id: &'a str,
    created_at: UnixMillis,
    created_ms: u64,
    organisation: Option<&'a str>,
    workspace: Option<&'a str>,
    key: &'a str,
    app: &'a str,
    model: &'a str,
    provider: &'a str,
    endpoint: &'a str,
    region: &'a str,
    api_type: &'static str,
    streamed: bool,
    ending: &'static str,
    error_type: &'a str,
    finish_reason: Option<&'a str>,
    recovered: bool,
    usage_estimated: bool,
    prompt_tokens: u64,
    cached_tokens: u64,
    cache_write_tokens: u64,
    completion_tokens: u64,
    reasoning_tokens: u64,
    audio_tokens: u64,
    images: u64,
    searches: u64,
    cost_picodollars: i128,
    prompt_picodollars: i128,
    completion_picodollars: i128,
    request_picodollars: i128,
    upstream_picodollars: i128,
    fee_picodollars: i128,
    charged_picodollars: i128,
    own_key: bool,
    first_token_us: Option<u64>,
    duration_us: Option<u64>,
    attempts: usize,
    session_id: Option<&'a str>,
    user: Option<&'a str>,
    preset: Option<&'a str>,
    origin: Option<&'a str>,
    referer: Option<&'a str>,
    title: Option<&'a str>,
    upstream_id: Option<&'a str>,
    service_tier: Option<&'a str>,
    api: Option<&'a str>,
    line_items: Vec<Item<'a>>,
    unpriced: &'a [String],
    cost_mismatch: bool,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<&'a str, &'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_address: Option<IpAddr>,
    #[serde(skip_serializing_if = "str::is_empty")]
    requested: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    credential: &'a str,
}

#[derive(Debug, Serialize)]
struct Item<'a> {
    unit: &'a str,
    quantity: u64,
    rate_picodollars: Option<u64>,
    amount_picodollars: i128,
    source: Option<&'a str>,
}

impl<'a> From<&'a LineItem> for Item<'a> {
    fn from(item: &'a LineItem) -> Self {
        Self {
            unit: &item.unit,
            quantity: item.quantity,
            rate_picodollars: item.rate.map(crate::Rate::picodollars),
            amount_picodollars: item.amount.picodollars(),
            source: item.source.as_deref(),
        }
    }
}

/// Increased if a name changes its meaning, which should never happen.
const VERSION: u8 = 1;

impl<'a> From<&'a Generation> for Line<'a> {
    fn from(record: &'a Generation) -> Self {
        Line {
            v: VERSION,
            id: &record.id,
            created_at: UnixMillis(record.created_ms),
            created_ms: record.created_ms,
            organisation: record.organisation.as_deref(),
            workspace: record.workspace.as_deref(),
            key: &record.key,
            app: record.app(),
            model: &record.model,
            provider: &record.provider_name,
            endpoint: &record.endpoint,
            region: &record.region,
            api_type: record.api_type.as_str(),
            streamed: record.streamed,
            ending: record.ending.as_str(),
            error_type: &record.error_type,
            finish_reason: record.finish_reason.as_deref(),
            recovered: record.recovered,
            usage_estimated: record.usage_estimated,
            prompt_tokens: record.usage.prompt_tokens,
            cached_tokens: record.usage.cached_tokens,
            cache_write_tokens: record.usage.cache_write_tokens,
            completion_tokens: record.usage.completion_tokens,
            reasoning_tokens: record.usage.reasoning_tokens,
            audio_tokens: record.usage.audio_tokens,
            images: record.usage.image_count,
            searches: record.usage.search_units,
            cost_picodollars: record.charge.total.picodollars(),
            prompt_picodollars: record.charge.prompt.picodollars(),
            completion_picodollars: record.charge.completion.picodollars(),
            request_picodollars: record.charge.request.picodollars(),
            upstream_picodollars: record.upstream_cost.picodollars(),
            fee_picodollars: record.fee.picodollars(),
            charged_picodollars: record.charged.picodollars(),
            own_key: record.is_byok,
            first_token_us: record.first_token_us,
            duration_us: record.generation_us,
            attempts: record.attempts.len(),
            session_id: record.session_id.as_deref(),
            user: record.external_user.as_deref(),
            preset: record.preset_id.as_deref(),
            origin: record.origin.as_deref(),
            referer: record.http_referer.as_deref(),
            title: record.app_title.as_deref(),
            upstream_id: record.upstream_id.as_deref(),
            service_tier: record.service_tier.as_deref(),
            api: Some(&*record.api).filter(|api| !api.is_empty()),
            line_items: record.itemization.items.iter().map(Item::from).collect(),
            unpriced: &record.itemization.unpriced,
            cost_mismatch: record.itemization.cost_mismatch,
            tags: record.tags(),
            client_address: record.client_address,
            requested: &record.requested,
            credential: &record.credential,
        }
    }
}

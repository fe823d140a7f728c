//! What clients read of the records in an [`Explanation`]. Those stay JSON, because a control node passes them on from edges of any version.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::read::Explanation;

impl Explanation {
    /// `None` for a rejected request.
    pub fn generation(&self) -> serde_json::Result<Option<GenerationView>> {
        Option::deserialize(&self.generation)
    }
}

/// As `GET /v1/generation` shows it. Times are in milliseconds, and amounts in US dollars.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct GenerationView {
    pub id: String,
    pub model: String,
    pub provider_name: String,
    pub finish_reason: Option<String>,
    pub latency: Option<u64>,
    pub generation_time: Option<u64>,
    pub tokens_prompt: u64,
    pub tokens_completion: u64,
    pub total_cost: f64,
    pub is_byok: bool,
    pub external_user: Option<String>,
    pub session_id: Option<String>,
    pub user_agent: Option<String>,
    #[serde(deserialize_with = "super::or_default")]
    pub provider_responses: Vec<ProviderResponse>,
    pub tidegate: GatewayFields,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct ProviderResponse {
    pub attempt: u32,
    pub endpoint_id: String,
    pub status: Option<u16>,
    pub latency: f64,
    pub outcome: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct GatewayFields {
    pub api: Option<String>,
    pub requested: Option<String>,
    pub fee: f64,
    pub usage_estimated: bool,
    pub line_items: Vec<LineItemView>,
    pub unpriced: Vec<String>,
    pub tags: BTreeMap<String, String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub struct LineItemView {
    pub unit: String,
    pub quantity: u64,
    pub amount: f64,
}

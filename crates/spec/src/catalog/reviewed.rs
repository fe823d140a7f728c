//! The part of the catalog that is written by hand, and OpenRouter's endpoints, which follow from it.

use serde_json::{Map, Value};
use tidegate_catalog::{Listings, REVIEWED, openrouter_slug};

use super::model_of;
use crate::document::Node;
use crate::document::json::canonical;

pub(super) const OPENROUTER: &str = "openrouter";

pub(super) struct Reviewed {
    pub(super) models: Map<String, Value>,
    endpoints: Vec<Value>,
}

impl Reviewed {
    /// With the prices of `changes`.
    pub(super) fn read(changes: Option<&Listings>) -> Reviewed {
        let tree = Node::read(REVIEWED, 0, &mut Vec::new()).expect("the file is part of the build and a test reads it");
        let models = tree.get("models").map(Node::entries).unwrap_or_default();
        let mut endpoints: Vec<Value> = tree.get("endpoints").map(Node::items).unwrap_or_default().iter().map(canonical).collect();
        for endpoint in &mut endpoints {
            let key = (endpoint["provider"].as_str().unwrap_or_default(), model_of(endpoint), "");
            let before = Listings::shipped().find(key).map(|listing| listing.prices());
            if let Some(newer) =
                changes.and_then(|changes| changes.find(key)).map(|listing| listing.prices()).filter(|newer| Some(newer) != before.as_ref())
            {
                update(&mut endpoint["prices"], &newer);
            }
        }
        Reviewed { models: models.iter().map(|entry| (entry.key.to_string(), canonical(&entry.node))).collect(), endpoints }
    }

    pub(super) fn endpoints_of(&self, provider: &str) -> Vec<Value> {
        if provider == OPENROUTER {
            return self
                .models
                .iter()
                .filter(|(_, model)| model.get("output_modalities").is_none())
                .filter_map(|(slug, _)| self.at_openrouter(slug))
                .collect();
        }
        self.endpoints.iter().filter(|endpoint| endpoint["provider"] == provider).cloned().collect()
    }

    /// OpenRouter passes list prices on, so the model's lowest price holds. A request is charged the cost that it reports.
    fn at_openrouter(&self, model: &str) -> Option<Value> {
        let price = |endpoint: &Value| -> f64 {
            ["prompt", "completion"].iter().filter_map(|name| endpoint["prices"][name].as_str()?.parse::<f64>().ok()).sum()
        };
        let mut endpoint = self.endpoints.iter().filter(|one| model_of(one) == model).min_by(|a, b| price(a).total_cmp(&price(b)))?.clone();
        endpoint["provider"] = OPENROUTER.into();
        endpoint["upstream_model"] = openrouter_slug(model)?.into();
        endpoint["prices"]["list_price"] = true.into();
        Some(endpoint)
    }
}

/// Takes every price of `newer`. Units and conditions that the price list does not know keep their prices.
fn update(prices: &mut Value, newer: &Value) {
    for (name, value) in newer.as_object().into_iter().flatten() {
        match (&mut prices[name], value) {
            (own @ Value::Object(_), Value::Object(_)) => update(own, value),
            (Value::Array(own), Value::Array(overrides)) => {
                let is_same = |a: &Value, b: &Value| ["min_prompt_tokens", "utc_start", "when"].iter().all(|key| a[key] == b[key]);
                for newer in overrides {
                    match own.iter_mut().find(|own| is_same(own, newer)) {
                        Some(own) => update(own, newer),
                        None => own.push(newer.clone()),
                    }
                }
            }
            (own, _) => *own = value.clone(),
        }
    }
}

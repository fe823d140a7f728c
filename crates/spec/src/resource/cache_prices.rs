//! The cache prices that an endpoint inherits from the catalog's entry for its `upstream_model`.

use serde_json::Value;
use tidegate_catalog::Listings;
use tidegate_ledger::{PriceTable, Rate};

use super::endpoint::EndpointConfig;

/// Fills in the cache prices that `endpoint` lacks, in proportion to its own price of the prompt.
pub(super) fn inherit_cache_prices(endpoint: &mut EndpointConfig, vendor: &str) {
    // Only then is the catalog loaded.
    if endpoint.prices.prompt == Rate::ZERO || endpoint.prices.cache_read.is_some() {
        return;
    }
    let mut listings = Listings::shipped().lines.iter();
    let Some(listing) = listings.find(|line| line.provider == vendor && line.upstream_model == endpoint.upstream_model) else { return };
    if !listing.has_price("cache_read") {
        return;
    }
    endpoint.inherits_cache_prices = true;
    let listed = listing.prices();
    fill(&mut endpoint.prices, &listed);
    for change in &mut endpoint.price_changes {
        fill(&mut change.prices, &listed);
    }
}

fn fill(own: &mut PriceTable, listed: &Value) {
    let price = |name: &str| listed[name].as_str()?.parse::<f64>().ok().filter(|price| *price > 0.0);
    let prompt = own.prompt;
    for (name, rate) in
        [("cache_read", &mut own.cache_read), ("cache_write", &mut own.cache_write), ("cache_write_1h", &mut own.cache_write_1h)]
    {
        if let (None, Some(listed), Some(of_prompt)) = (*rate, price(name), price("prompt")) {
            *rate = Some(prompt.times_ppm((listed / of_prompt * 1e6).round() as u32));
        }
    }
}

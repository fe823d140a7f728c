//! The cache prices that an endpoint inherits from the catalog's entry for its `upstream_model`.

use serde_json::Value;
use tidegate_catalog::{Listings, undated};
use tidegate_ledger::{PriceTable, Rate};

use super::endpoint::EndpointConfig;

/// Fills in the cache prices that `endpoint` lacks, in proportion to its own price of the prompt.
pub(super) fn inherit_cache_prices(endpoint: &mut EndpointConfig, vendor: &str) {
    // Only then is the catalog loaded. Its own entries have all that it lists.
    if endpoint.prices.prompt == Rate::ZERO || endpoint.prices.cache_read.is_some() || endpoint.prices.is_list_price {
        return;
    }
    let listings = || Listings::shipped().lines.iter().filter(|line| line.provider == vendor);
    let named = |spell: fn(&str) -> &str| listings().find(|line| spell(&line.upstream_model) == spell(&endpoint.upstream_model));
    let Some(listing) = named(|name| name).or_else(|| named(undated)) else { return };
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

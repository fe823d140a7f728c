//! Alerts by webhook: about budgets, unusual spend, expiring keys and outages. Those of budgets are raised in `spend/alerts.rs`, while a request is settled.

mod expiring_keys;
mod outages;
pub(crate) mod unusual_spend;
pub(crate) mod webhooks;

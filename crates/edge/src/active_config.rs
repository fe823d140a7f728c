//! The configuration in use, compiled for requests: keys with their owners and limits; providers, models and endpoints.

pub mod auth;
pub(crate) mod cluster_level;
pub(crate) mod discovery;
pub(crate) mod hash;
pub(crate) mod issuers;
pub(crate) mod known_names;
pub(crate) mod management;
pub(crate) mod max_cost;
pub(crate) mod problems;
pub(crate) mod rules;
pub(crate) mod sample_rate;
pub(crate) mod services;
pub(crate) mod state;
pub(crate) mod tags;
pub(crate) mod token_exchange;

//! Background calls to providers: tokens, the models and load of inference servers, and `tidegate check --probe`.

mod engines;
pub(crate) mod issuer_keys;
mod known_models;
pub(crate) mod probe;
pub(crate) mod renewal;
pub(crate) mod servers;

//! The models, endpoints and list prices that ship with this version, and importers for public price lists.
//!
//! Both are YAML in the ordinary configuration format, so an entry can be copied into a configuration and changed. This crate does not parse that
//! format; `tidegate-config` does. Nothing is fetched at run time.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod authors;
mod glob;
pub mod import;

pub use authors::country_of;

/// The shipped catalog. Its providers are in `tidegate_wire::ProviderCatalog::shipped()`.
pub const SHIPPED: &str = include_str!("../catalog.yaml");

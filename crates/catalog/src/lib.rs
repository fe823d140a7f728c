//! The models, endpoints and list prices that ship with this version, and importers for public price lists.
//!
//! [`Listings::shipped`] is generated from LiteLLM's price list by the `[catalog]` tables of the vendors' files; the few lines that it lacks are
//! written by hand. An endpoint is its listing and what it inherits from those files. Nothing is fetched at run time.

#![cfg_attr(test, allow(clippy::unwrap_used))]

mod account;
mod cache;
mod glob;
pub mod import;
mod listing;
mod rules;
mod traits;
pub mod update;

pub use account::{Account, Deployment};
pub use listing::{Header, Listing, Listings, undated};
pub use rules::{author_of, country_of, is_repriced, may_train, moving_name, openrouter_slug, redirected, reviewed};
pub use traits::patch;

//! One module per page. Each loads a serializable value, which is the page's JSON, and renders that value.

mod breakdown;
pub(crate) mod budgets;
pub(crate) mod changes;
pub(crate) mod cluster;
mod diff;
mod failures;
mod fields;
pub(crate) mod health;
pub(crate) mod keys;
mod limits;
mod managers;
mod matrix;
pub(crate) mod models;
pub(crate) mod overview;
pub(crate) mod people;
pub(crate) mod playground;
pub(crate) mod rankings;
pub(crate) mod requests;
pub(crate) mod setup;
mod shelf;
pub(crate) mod sign_in;
pub(crate) mod status;
pub(crate) mod teams;
mod traffic;
pub(crate) mod usage;

//! The web console: server-rendered HTML and SVG over the data of a control node or a standalone edge.
//!
//! It knows neither Raft nor the request pipeline. It reads through [`Source`], and it changes things only through the admin API. It runs on
//! threads of its own, so no page delays a request, a probe or a revocation.
//!
//! | module | job |
//! |---|---|
//! | `server`, `routes` | the listener, the headers of every response, and the table of routes with the right that each needs |
//! | `pages` | one file per page: loads a serializable value, and renders it |
//! | `context` | one request: its parameters, its viewer, links, and the response as HTML, JSON or CSV |
//! | `submissions` | the responses to the forms of the last minute, for those that are sent twice |
//! | `access`, `session`, `oidc`, `people` | roles and scopes; sealed cookies; OpenID Connect; what is stored of a sign-in |
//! | `reader`, `data`, `latest` | what a viewer may read in a scope, which is all that pages get; the source, with caches and the demo history |
//! | `tally` | sums by names, compact enough for every key and end user |
//! | `failure_log`, `archive` | detours of the last week on this node's disk; all requests in ClickHouse |
//! | `form` | the fields of a form from a resource's schema, and the resource from a submitted form |
//! | `market`, `uptime` | pure figures: rankings, the price index, alternatives; uptime bars and incidents |
//! | `ui` | charts, number formats and other components |

#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod access;
mod app;
mod archive;
mod catalog;
mod config;
mod context;
mod control_plane;
pub mod csv;
mod data;
pub mod demo;
mod failure_log;
mod form;
mod issuers;
mod latest;
pub mod market;
mod oidc;
mod pages;
mod params;
mod people;
mod reader;
mod refresh;
mod routes;
mod server;
mod session;
mod source;
mod submissions;
mod tally;
#[cfg(test)]
mod tests;
mod ui;
mod uptime;

pub use access::{Binding, Role};
pub use catalog::{Budgets, Catalog, IssuerInfo, MappingInfo, ModelInfo, Policies, PriceHistory, Prices, Team};
pub use config::{ClickHouseConfig, ConsoleConfig, OidcConfig, PublicUrl, SigningAlgorithm};
pub use server::{Console, StartError};
pub use session::sign_in_link;
pub use source::{
    KeyAccess, KeyInfo, Listing, PersonInfo, RefreshResult, RefreshTokens, Resolution, SignIn, Source, SpenderLookup, StoredSignIn,
};
pub use ui::format;

//! The edge: terminates TLS, runs the pipeline, relays bodies.
//!
//! It is the only place where what a provider said ([`tidegate_wire`]) becomes what routing learns ([`tidegate_routing`]). It does not
//! parse files (the binary does), it does not decide where a request goes (`routing` does) and it does not know any dialect by name
//! (`wire` does). `pipeline.rs` is the place to start reading.
//!
//! ```text
//! listener > worker > net::connection > api::handler > pipeline::phase > pipeline::attempt > pipeline::relay
//! ```
//!
//! Its modules, each of which imports only those below it:
//!
//! | module | contents |
//! |---|---|
//! | `api` | routes of clients and operators |
//! | `mcp` | the MCP gateway |
//! | `voice` | voice sessions over WebSocket |
//! | `pass_through` | the paths of vendors that are relayed unread |
//! | `batches` | runs the lines of batches, and continues those of lost edges |
//! | `mesh` | what comes from control nodes and the region, and what goes there |
//! | `alerts` | notifications about budgets, unusual spend and outages |
//! | `providers` | tokens, discovery and probes, outside of requests |
//! | `pipeline` | one request, from its admission to the end of its response |
//! | `records` | what is kept of requests that have ended |
//! | `request_list` | passes those records on to the list of requests, and searches it |
//! | `files` | files and the records of batches, on disk or in a bucket |
//! | `storage` | cached and stored responses, in memory, on disk or in Redis |
//! | `spend` | limits, bills, and the ledger |
//! | `forecast` | the likely usage of a request |
//! | `traffic` | what it shows: conversations, quirks and the quality of responses |
//! | `provider_client` | the HTTP client for all that is not inference |
//! | `provider_headers` | the headers of a provider whose values come from the request |
//! | `active_config` | the configuration in use: keys and their owners, models and endpoints |
//! | `earned` | how many requests of a client may run on their likely cost |
//! | `capacity` | vendor limits, and the requests that wait for them |
//!
//! `net` is the crate `tidegate-net`: connections with clients and providers.

// A batch's future holds that of the whole pipeline, and the compiler walks both to prove that it is `Send`.
#![recursion_limit = "256"]
#![warn(missing_docs)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod active_config;
mod alerts;
mod api;
mod batches;
mod capacity;
pub mod config;
mod context;
mod earned;
mod edge;
mod error;
mod files;
mod forecast;
mod hints;
mod listener;
mod mcp;
mod mesh;
mod metrics;
mod pass_through;
mod pipeline;
mod provider_client;
mod provider_headers;
mod providers;
mod records;
mod request_list;
mod shared;
#[doc(hidden)]
pub mod simulation;
mod spend;
mod storage;
mod traffic;
mod voice;
mod worker;

use tidegate_edge_net as net;

pub use active_config::auth::{self, limits_of};
pub use active_config::problems::FileDifference;
pub use active_config::state::{StateProblem, check, routing_snapshot};
pub use api::openapi::document as openapi_document;
pub use api::operations::{EdgeSource, settings_of};
pub use api::routes;
pub use edge::{Bound, Edge, Services, StartError, Stopped};
pub use mesh::control_link;
pub use mesh::usage::{RedisImport, import_from_redis};
pub use providers::probe::probe;

//! The path of a request that calls a model: seven phases, one file each in `pipeline/phase/`.
//!
//! | phase | what it does |
//! |---|---|
//! | `authenticate` | finds the caller, before any byte of the body is read |
//! | `read` | admits the request, reads and parses its body, and creates the [`ModelRequest`] that the other phases work on |
//! | `policy` | decides which models and providers the request may use |
//! | `reserve` | reserves the estimated usage from the caller's limits |
//! | `route` | makes the routing plan |
//! | `attempt` | calls providers until one responds or the plan is exhausted |
//! | `settle` | sends the response, prices it and writes the record |
//!
//! A phase is a plain function that [`begin`] calls; there is no trait or list to walk at run time. Between `read` and `route` a phase can:
//!
//! - **reject** the request, by returning an error. What earlier phases hold is released by their guards.
//! - **rewrite** it, by changing the `ModelRequest`. Token estimates and routing facts are derived from the call when they are needed, so later
//!   phases see the change.
//! - **respond** to it after `policy`, by returning what [`settle::locally`] makes. No provider is called, and the request still gets a record.
//!
//! [`ModelRequest`]: phase::ModelRequest

pub(crate) mod access_line;
pub(crate) mod admission;
pub(crate) mod attempt;
pub(crate) mod authentication;
mod burst;
pub(crate) mod explain;
pub(crate) mod generation;
mod hedge;
pub(crate) mod model_name;
mod phase;
mod prefetching;
mod relay;
mod steady;
#[cfg(test)]
mod tests;
pub(crate) mod trace;

use std::sync::Arc;

use tidegate_wire::{Api, InPath, prefetch};

use crate::context::Arrived;
use crate::error::EdgeError;
use crate::net::reply::Reply;
use crate::net::request::{ConnectionInfo, Request};
use crate::net::stages::next_stage_with;
use crate::pipeline::prefetching::prefetching;
use crate::shared::Shared;
use crate::worker::Worker;
pub(crate) use phase::attempt::attempts;
pub(crate) use phase::route::needs_of;
pub(crate) use phase::settle::refuse;
use phase::{Attempting, Begun, authenticate, policy, read, reserve, route, settle};

/// What is known of a request when it arrives.
pub(crate) fn arrive(shared: &Shared, api: Api) -> Arrived {
    let created_ms = shared.clock.unix_millis();
    let id = shared.generations.new_id(created_ms, fastrand::u128(..));
    Arrived { id, created_ms, region: Arc::clone(&shared.region), api, path: InPath::default() }
}

/// Serves a request of any API. A rejection before the first attempt is returned as an error; later failures become the response.
pub(crate) async fn call(worker: &Arc<Worker>, connection: &ConnectionInfo, arrived: Arrived, http: Request) -> Result<Reply, EdgeError> {
    let (api, framing) = (arrived.api, arrived.path.framing);
    // Boxed, because it nearly always ends without waiting: the next request then gets the same memory, which is still in the core's cache.
    // Memory of the connection's own would be cold each time.
    let Attempting { attempts, streamed, body_bytes, headers } = match Box::pin(begin(worker, connection, arrived, http)).await? {
        Begun::Attempting(attempting) => attempting,
        Begun::Responded(reply) => return Ok(*reply),
    };
    next_stage_with(body_bytes).await;
    let reply = if streamed {
        settle::stream(attempts, worker, api, framing).await
    } else {
        settle::whole(prefetching(attempts, |attempts| prefetch(&**attempts)).await)
    };
    Ok(headers.add_to(reply))
}

/// The phases up to the first attempt, in their order.
async fn begin(worker: &Arc<Worker>, connection: &ConnectionInfo, arrived: Arrived, http: Request) -> Result<Begun, EdgeError> {
    let authenticated = authenticate::run(&worker.shared, connection, &arrived, &http.head)?;
    let mut request = read::run(worker, authenticated, arrived, http).await?;
    policy::run(&mut request).map_err(|error| request.rejected(error))?;
    reserve::run(&mut request).await.map_err(|error| request.rejected(error))?;
    let plan = route::run(&mut request).map_err(|error| request.rejected(error))?;
    Ok(phase::attempt::start(request, plan))
}

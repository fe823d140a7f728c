//! The path of a request that calls a model: its phases, one file each in `pipeline/phase/`.
//!
//! | phase | what it does |
//! |---|---|
//! | `authenticate` | finds the caller, before any byte of the body is read |
//! | `read` | admits the request, reads and parses its body, and creates the [`ModelRequest`] that the other phases work on |
//! | `policy` | decides which models and providers the request may use |
//! | `user` | finds the counters of a token's holder or a trusted end user |
//! | `guard` | applies guardrails |
//! | `cache` | responds from the response cache |
//! | `reserve` | reserves the estimated usage from the caller's limits |
//! | `route` | makes the routing plan |
//! | `attempt` | calls providers until one responds or the plan is exhausted |
//! | `settle` | sends the response, prices it and writes the record |
//! | `filter` | passes the response through the cache, the guardrails and the store of responses |
//!
//! `user`, `guard`, `cache` and `filter` run only for a request with rules, a token or a cache header.
//!
//! A phase is a plain function that [`begin`] calls; there is no trait or list to walk at run time. Between `read` and `route` a phase can:
//!
//! - **reject** the request, by returning an error. What earlier phases hold is released by their guards.
//! - **rewrite** it, by changing the `ModelRequest`. Token estimates and routing facts are derived from the call when they are needed, so later
//!   phases see the change.
//! - **respond** to it after `policy`, by returning what [`settle::from_cache`] makes. No provider is called, and the request still gets a record.
//!
//! [`ModelRequest`]: phase::ModelRequest

pub(crate) mod access_line;
pub(crate) mod admission;
pub(crate) mod attempt;
pub(crate) mod authentication;
mod burst;
pub(crate) mod effective_policy;
pub(crate) mod explain;
pub(crate) mod generation;
pub(crate) mod guarding;
mod hedge;
pub(crate) mod model_name;
mod phase;
mod prefetching;
mod relay;
mod steady;
pub(crate) mod stored;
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
pub(crate) use phase::user::own_account;
use phase::{Attempting, Begun, ModelRequest, authenticate, cache, guard, policy, read, reserve, route, settle, user};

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
    let Attempting { attempts, streamed, body_bytes, mut headers } = match Box::pin(begin(worker, connection, arrived, http)).await? {
        Begun::Attempting(attempting) => attempting,
        Begun::Responded(reply) => return Ok(*reply),
    };
    next_stage_with(body_bytes).await;
    let reply = if streamed {
        settle::stream(attempts, worker, api, framing).await
    } else {
        settle::whole(prefetching(attempts, |attempts| prefetch(&**attempts)).await)
    };
    Ok(match headers.filter.take() {
        None => headers.add_to(reply),
        Some(filter) => Box::pin(filter.apply(headers.add_to(reply))).await,
    })
}

/// The phases up to the first attempt, in their order.
async fn begin(worker: &Arc<Worker>, connection: &ConnectionInfo, arrived: Arrived, http: Request) -> Result<Begun, EdgeError> {
    let authenticated = authenticate::run(&worker.shared, connection, &arrived, &http.head)?;
    let mut request = read::run(worker, authenticated, arrived, http).await?;
    policy::run(&mut request).map_err(|error| request.rejected(error))?;
    if request.has_rules()
        && let Some(hit) = Box::pin(apply_rules(&mut request)).await.map_err(|error| request.rejected(error))?
    {
        return Ok(Begun::Responded(Box::new(Box::pin(settle::from_cache(request, hit)).await)));
    }
    reserve::run(&mut request).await.map_err(|error| request.rejected(error))?;
    let plan = route::run(&mut request).map_err(|error| request.rejected(error))?;
    Ok(phase::attempt::start(request, plan))
}

async fn apply_rules(request: &mut ModelRequest<'_>) -> Result<Option<Box<cache::Hit>>, EdgeError> {
    user::run(request).await?;
    guard::run(request).await?;
    cache::run(request).await
}

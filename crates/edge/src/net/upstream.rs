//! Connections to providers: origins, connection pools, and one request over a connection.
//!
//! Every worker thread has its own [`Pool`], so that taking and returning a connection never crosses threads. There is no retry and no
//! choice here: the plan decides where the next attempt goes. The one exception is a kept-alive connection that the provider closed
//! while we were writing to it; that says nothing about the provider, and the request goes out once more on a fresh connection.

mod address;
mod body;
mod connect;
mod http1;
mod http2;
mod origin;
mod outgoing;
mod pool;
mod replicas;
mod segments;

pub(crate) use body::ResponseBody;
pub(crate) use connect::{connect_for_upgrade, resolve};
pub(crate) use http1::Broken;
pub(crate) use origin::Origin;
pub(crate) use outgoing::Outgoing;
pub(crate) use pool::{Pool, SendError};
pub(crate) use replicas::{Replica, Replicas};
pub(crate) use segments::SegmentBody;

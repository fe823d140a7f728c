//! Connections to providers: origins, connection pools, and one request over a connection.
//!
//! Every worker thread has its own [`ConnectionPool`], so that taking and returning a connection never crosses threads. There is no retry and no
//! choice here: the plan decides where the next attempt goes. The one exception is a kept-alive connection that the provider closed
//! while we were writing to it; that says nothing about the provider, and the request goes out once more on a fresh connection.

mod address;
mod body;
mod check;
mod connect;
mod http1;
mod http2;
mod origin;
mod outgoing;
mod pool;
mod replicas;
mod segments;

pub use body::ResponseBody;
pub use check::{Checked, check};
pub use connect::{allowed_addresses, connect_for_upgrade, resolve};
pub use http1::Broken;
pub use origin::Origin;
pub use outgoing::Outgoing;
pub use pool::{ConnectionPool, SendError};
pub use replicas::{Replica, Replicas};
pub use segments::SegmentBody;

//! The body of a provider's response.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::Body;
use hyper::body::Incoming;

use super::http1::{self, Broken};
use super::http2;
use super::pool::PoolReturn;
use super::replicas::Lease;

/// A response body together with the connection it comes from. Read to its end, it gives the connection back to the pool; dropped
/// before, it closes the connection, which tells the provider to stop generating.
#[derive(Debug)]
pub struct ResponseBody(Kind, Option<Box<Lease>>);

#[derive(Debug)]
enum Kind {
    Http1 { body: http1::Body, pool_return: PoolReturn },
    Http2 { incoming: Incoming, _stream: http2::Stream },
    Ended,
}

impl ResponseBody {
    pub(super) fn http1(body: http1::Body, pool_return: PoolReturn) -> Self {
        Self(Kind::Http1 { body, pool_return }, None)
    }

    pub(super) fn http2(incoming: Incoming, stream: http2::Stream) -> Self {
        Self(Kind::Http2 { incoming, _stream: stream }, None)
    }

    /// Keeps a replica's slot until the body ends.
    pub fn hold(&mut self, lease: Lease) {
        self.1 = Some(Box::new(lease));
    }

    /// Frees the replica's slot before the body ends: the server has stopped generating.
    pub fn release(&mut self) {
        self.1 = None;
    }

    /// A chunk may be about to come: see [`tidegate_wire_core::prefetch`].
    pub fn prefetch(&self) {
        if let Kind::Http1 { body, .. } = &self.0 {
            body.prefetch();
        }
    }

    /// Lets the kernel delay its acknowledgements for the rest of this response, if it has a connection to itself.
    pub fn delay_acks(&mut self) {
        if let Kind::Http1 { body, .. } = &mut self.0 {
            body.delay_acks();
        }
    }

    /// The next chunk as the provider sent it; `None` at the end. Trailers are dropped.
    pub fn poll_data(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Bytes, Broken>>> {
        let data = match &mut self.0 {
            Kind::Http1 { body, .. } => std::task::ready!(body.poll_data(context)),
            Kind::Http2 { incoming, .. } => loop {
                match std::task::ready!(Pin::new(&mut *incoming).poll_frame(context)) {
                    Some(Ok(frame)) => {
                        if let Ok(data) = frame.into_data() {
                            break Some(Ok(data));
                        }
                    }
                    Some(Err(error)) => break Some(Err(error.into())),
                    None => break None,
                }
            },
            Kind::Ended => None,
        };
        if !matches!(data, Some(Ok(_))) {
            self.end(data.is_none());
        }
        Poll::Ready(data)
    }

    fn end(&mut self, well: bool) {
        self.release();
        if let Kind::Http1 { body, pool_return } = std::mem::replace(&mut self.0, Kind::Ended)
            && well
            && let Some(connection) = body.into_connection()
        {
            pool_return.give_back(connection);
        }
    }

    /// The next chunk; see [`ResponseBody::poll_data`].
    pub async fn data(&mut self) -> Option<Result<Bytes, Broken>> {
        std::future::poll_fn(|context| self.poll_data(context)).await
    }
}

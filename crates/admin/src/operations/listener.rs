//! The listener of the operations port. AWS's Network Load Balancer sends the PROXY protocol's header on its health checks too.

use std::io;

use tidegate_runtime::mesh::{Accept, BoxFuture, Io, Peer, PlainListener};
use tidegate_runtime::proxy_protocol;

/// Skips such a header. The client that it names counts for nothing, so anybody may send one.
pub(super) struct Listener(pub(super) PlainListener);

impl Accept for Listener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        self.0.accept()
    }

    fn open(&self, io: Io, peer: Peer) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        Box::pin(async move {
            let (mut io, has_header) = proxy_protocol::detect(io).await?;
            if has_header {
                proxy_protocol::read_client(&mut io, peer.address).await?;
            }
            Ok((io, peer))
        })
    }

    fn drain(&self) -> BoxFuture<'_, Option<(Io, Peer)>> {
        self.0.drain()
    }
}

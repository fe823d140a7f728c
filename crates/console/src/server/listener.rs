//! The console's listener, with the PROXY protocol and TLS where they are configured.

use std::io;

use tidegate_runtime::client_address::ClientAddresses;
use tidegate_runtime::mesh::{Accept, BoxFuture, Io, Peer, PlainListener};
use tidegate_runtime::proxy_protocol;
use tokio_rustls::TlsAcceptor;

pub(super) struct Listener {
    pub(super) plain: PlainListener,
    /// Who must send the PROXY protocol's header.
    pub(super) proxies: Option<ClientAddresses>,
    pub(super) tls: Option<TlsAcceptor>,
}

impl Accept for Listener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        self.plain.accept()
    }

    fn open(&self, mut io: Io, mut peer: Peer) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        Box::pin(async move {
            if self.proxies.as_ref().is_some_and(|proxies| proxies.trusts(proxies.of_peer(peer.address.ip()))) {
                peer.address = proxy_protocol::read_client(&mut io, peer.address).await?;
            } else if self.proxies.is_some() {
                let has_header;
                (io, has_header) = proxy_protocol::detect(io).await?;
                if has_header {
                    proxy_protocol::read_own(&mut io, peer.address).await?;
                }
            }
            if let Some(tls) = &self.tls {
                io = Box::new(tls.accept(io).await?);
            }
            Ok((io, peer))
        })
    }
}

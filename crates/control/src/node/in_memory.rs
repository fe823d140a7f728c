//! Connections within one process. They have no socket, so nobody else can open one and they need no authentication.

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use tidegate_runtime::mesh::{Accept, BoxFuture, Carried, Dial, DialError, Expect, Io, Peer};
use tokio::sync::{Mutex, mpsc};

use super::connections::Listener;

/// Reaches the listeners that it has made, and nothing else.
#[derive(Default)]
pub(super) struct InMemoryDialer(HashMap<&'static str, mpsc::Sender<Io>>);

struct InMemoryListener(Mutex<mpsc::Receiver<Io>>);

impl InMemoryDialer {
    pub(super) fn listen(&mut self, address: &'static str) -> Listener {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        self.0.insert(address, sender);
        Listener { accept: Arc::new(InMemoryListener(Mutex::new(receiver))), address: NO_ADDRESS }
    }
}

impl Dial for InMemoryDialer {
    fn dial<'a>(&'a self, address: &'a str, _: Expect) -> BoxFuture<'a, Result<Io, DialError>> {
        Box::pin(async move {
            let failed = |source| DialError::Connect { address: address.to_owned(), source };
            let listener = self.0.get(address).ok_or_else(|| failed(io::Error::other("`tidegate serve` connects to no other node")))?;
            let (client, server) = tokio::io::duplex(BUFFER_BYTES);
            listener.send(Box::new(server)).await.map_err(|_| failed(io::ErrorKind::ConnectionRefused.into()))?;
            Ok(Box::new(client) as Io)
        })
    }
}

impl Accept for InMemoryListener {
    fn accept(&self) -> BoxFuture<'_, io::Result<(Io, Peer)>> {
        Box::pin(async move {
            let io = self.0.lock().await.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok((io, Peer { name: None, address: NO_ADDRESS, carried: Carried::default() }))
        })
    }
}

pub(super) const NO_ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// The edge has two connections. Further ones wait until they are accepted.
const BACKLOG: usize = 4;
/// In each direction; about what a socket holds.
const BUFFER_BYTES: usize = 64 << 10;

//! Ports for processes that must know each other's addresses before they start, or keep them over a restart.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// A block of free loopback ports. It listens on the first, so that no other test takes the block.
pub struct Ports(TcpListener);

impl Ports {
    /// Finds a block below the ports that the kernel gives to outgoing connections.
    pub fn reserve() -> Self {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
        let is_free = |first: u16| (first + 1..first + BLOCK).all(|port| bind(port).is_some());
        let mut blocks = (0..200).map(|_| 20_000 + fastrand::u16(..150) * BLOCK);
        Self(blocks.find_map(|first| bind(first).filter(|_| is_free(first))).expect("a block of free ports"))
    }

    /// `offset` is from 1 to 63.
    pub fn address(&self, offset: u16) -> SocketAddr {
        assert!((1..BLOCK).contains(&offset), "port {offset} is outside of the block");
        (Ipv4Addr::LOCALHOST, self.0.local_addr().expect("a bound socket").port() + offset).into()
    }
}

const BLOCK: u16 = 64;

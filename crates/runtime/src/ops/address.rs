//! The configured address of the operations port.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Where the operations port listens.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpsAddress {
    /// [`OpsAddress::DEFAULT`], or the next free port: every role has this default, and they may share a machine.
    Default,
    /// Exactly this address.
    Set(SocketAddr),
}

impl OpsAddress {
    /// The address that is tried first if none is set.
    pub const DEFAULT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9090);
}

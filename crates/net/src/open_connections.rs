//! Counts the open client connections, and records the listener of each.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// An accepted socket on its way to the worker that runs it.
pub struct Arrival {
    /// Not registered with a reactor yet: it is only ever registered with that of its worker.
    pub stream: std::net::TcpStream,
    pub peer: SocketAddr,
    pub listener: Arc<ListenerMeta>,
    pub permit: ConnectionPermit,
}

/// What a connection needs to know about where it came in.
pub struct ListenerMeta {
    pub name: Arc<str>,
    pub tls: Option<Arc<rustls::ServerConfig>>,
}

/// Counts open connections, in total and per address.
pub struct Connections {
    open: AtomicUsize,
    most: usize,
    most_per_ip: usize,
    per_ip: Mutex<HashMap<IpAddr, usize>>,
}

impl Connections {
    pub fn new(most: usize, most_per_ip: usize) -> Arc<Self> {
        Arc::new(Self { open: AtomicUsize::new(0), most, most_per_ip, per_ip: Mutex::default() })
    }

    /// Number of open connections.
    pub fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    pub fn admit(self: &Arc<Self>, address: IpAddr) -> Option<ConnectionPermit> {
        if self.open.fetch_add(1, Ordering::Relaxed) >= self.most {
            self.open.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        if self.most_per_ip == 0 {
            return Some(ConnectionPermit { connections: Arc::clone(self), counted: None });
        }
        let mut per_ip = self.per_ip.lock();
        let count = per_ip.entry(address).or_insert(0);
        if *count >= self.most_per_ip {
            self.open.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        *count += 1;
        Some(ConnectionPermit { connections: Arc::clone(self), counted: Some(address) })
    }
}

/// A counted connection; dropping it counts it out.
pub struct ConnectionPermit {
    connections: Arc<Connections>,
    counted: Option<IpAddr>,
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.connections.open.fetch_sub(1, Ordering::Relaxed);
        let Some(address) = self.counted else { return };
        let mut per_ip = self.connections.per_ip.lock();
        if let Some(count) = per_ip.get_mut(&address) {
            *count -= 1;
            if *count == 0 {
                per_ip.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Connections;

    #[test]
    fn caps_hold_and_are_given_back() {
        let connections = Connections::new(3, 2);
        let a = [127, 0, 0, 1].into();
        let b = [127, 0, 0, 2].into();
        let first = connections.admit(a);
        let second = connections.admit(a);
        assert!(first.is_some() && second.is_some());
        assert!(connections.admit(a).is_none(), "two per address");
        let other = connections.admit(b);
        assert!(other.is_some());
        assert!(connections.admit(b).is_none(), "three in total");
        drop(first);
        assert!(connections.admit(a).is_some());
        drop((second, other));
        assert_eq!(connections.open(), 0);
        assert!(connections.per_ip.lock().is_empty(), "no entry outlives its connections");
    }
}

//! Listening TCP sockets, and errors that say what to do when an address cannot be used.

use std::io;
use std::net::{SocketAddr, TcpListener as StdListener};

use socket2::{Domain, Protocol, SockRef, Socket, TcpKeepalive, Type};
use tokio::net::TcpListener;

/// Listens on `address` with the backlog and options that every Tidegate listener uses. The socket is non-blocking and not yet
/// tied to a runtime: see [`into_tokio`].
pub fn bind(address: SocketAddr) -> Result<StdListener, BindError> {
    open(address, Port::Alone).map_err(|source| BindError::new(address, source))
}

/// Listens on `address` with several sockets over which the kernel spreads connections (`SO_REUSEPORT`): one for each thread that accepts, so that a
/// connection wakes one of them. An address that another process uses still counts as busy, even when that process shares it among its own threads.
///
/// At least one socket, and fewer than `most` where the system does not share: only Linux spreads connections evenly.
pub fn bind_shared(address: SocketAddr, most: usize) -> Result<Vec<StdListener>, BindError> {
    let mut sockets = vec![bind(address)?];
    if most > 1
        && cfg!(target_os = "linux")
        && let Err(error) = add_sharers(&mut sockets, most)
    {
        tracing::info!(%address, %error, sockets = sockets.len(), "an address is listened on with fewer sockets than threads");
    }
    Ok(sockets)
}

/// Listens on `address` on the current runtime.
pub fn bind_tokio(address: SocketAddr) -> Result<TcpListener, BindError> {
    into_tokio(bind(address)?).map_err(|source| BindError::new(address, source))
}

/// Ties a listener to the current runtime. Panics outside of a tokio runtime.
pub fn into_tokio(listener: StdListener) -> io::Result<TcpListener> {
    TcpListener::from_std(listener)
}

/// An address that could not be listened on.
#[derive(Debug, thiserror::Error)]
#[error("{}", self.text())]
pub struct BindError {
    /// The address that was asked for.
    pub address: SocketAddr,
    /// Name of the flag or configuration key that sets the address, for the advice in the message.
    pub setting: Option<String>,
    #[source]
    source: io::Error,
}

impl BindError {
    fn new(address: SocketAddr, source: io::Error) -> Self {
        Self { address, setting: None, source }
    }

    /// Names the flag or configuration key that sets the address.
    #[must_use]
    pub fn with_setting(mut self, setting: impl Into<String>) -> Self {
        self.setting = Some(setting.into());
        self
    }

    /// What kind of failure it was.
    pub fn kind(&self) -> io::ErrorKind {
        self.source.kind()
    }

    fn text(&self) -> String {
        let address = self.address;
        let choose = match &self.setting {
            Some(setting) => format!("choose another with {setting}"),
            None => "choose another address".to_owned(),
        };
        match self.source.kind() {
            io::ErrorKind::AddrInUse => {
                format!("address {address} is in use; stop the other process or {choose}")
            }
            io::ErrorKind::PermissionDenied => {
                format!("no permission to listen on {address}; ports below 1024 need the capability NET_BIND_SERVICE, or {choose}")
            }
            io::ErrorKind::AddrNotAvailable => {
                format!("{} is not an address of this machine; {choose}", address.ip())
            }
            _ => format!("cannot listen on {address}: {}; {choose}", self.source),
        }
    }
}

#[derive(PartialEq, Eq)]
enum Port {
    /// Nobody else may listen there.
    Alone,
    /// Other sockets of this user may listen there if they have the option, too.
    Shared,
}

/// Load balancers forget a silent connection, some after a minute, and a client may wait for much longer.
const KEEP_ALIVE: std::time::Duration = std::time::Duration::from_secs(45);

fn open(address: SocketAddr, port: Port) -> io::Result<StdListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    // A restarted process must not wait for the old connections' TIME_WAIT.
    socket.set_reuse_address(true)?;
    if port == Port::Shared {
        socket.set_reuse_port(true)?;
    }
    // What is accepted inherits both.
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEP_ALIVE).with_interval(KEEP_ALIVE))?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Adds sockets beside the first one. The first socket gets the option only now that it listens. With the option from the start, it could have joined
/// the sockets of another process.
fn add_sharers(sockets: &mut Vec<StdListener>, most: usize) -> io::Result<()> {
    let Some(first) = sockets.first() else { return Ok(()) };
    let address = first.local_addr()?;
    SockRef::from(first).set_reuse_port(true)?;
    while sockets.len() < most {
        sockets.push(open(address, Port::Shared)?);
    }
    Ok(())
}

/// Connections that wait to be accepted, of each socket. Generous for bursts; the kernel caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 1_024;

#[cfg(test)]
mod tests {
    use super::*;

    fn loopback(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    #[test]
    fn a_busy_port_is_named_with_what_to_do() {
        let first = bind(loopback(0)).unwrap();
        let address = first.local_addr().unwrap();
        let error = bind(address).unwrap_err().with_setting("--ops");
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
        assert_eq!(error.to_string(), format!("address {address} is in use; stop the other process or choose another with --ops"));
    }

    #[test]
    fn a_foreign_address_is_said_to_be_foreign() {
        // TEST-NET-1, never assigned to a machine.
        let address = SocketAddr::from(([192, 0, 2, 1], 0));
        let error = bind(address).unwrap_err();
        assert!(error.to_string().starts_with("192.0.2.1 is not an address of this machine"));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn sharers_of_a_port_all_get_connections_and_let_nobody_else_in() {
        let sockets = bind_shared(loopback(0), 3).unwrap();
        let address = sockets[0].local_addr().unwrap();
        assert_ne!(address.port(), 0);
        assert!(sockets.iter().all(|socket| socket.local_addr().unwrap() == address));
        for rejected in [bind(address).map(drop), bind_shared(address, 3).map(drop)] {
            assert_eq!(rejected.unwrap_err().kind(), io::ErrorKind::AddrInUse);
        }
        // The kernel spreads by a hash over addresses and ports: that one of three gets none of 64 happens less than once in 10^10.
        let clients: Vec<_> = (0..64).map(|_| std::net::TcpStream::connect(address).unwrap()).collect();
        let mut accepted = [0; 3];
        while accepted.iter().sum::<usize>() < clients.len() {
            for (accepted, socket) in accepted.iter_mut().zip(&sockets) {
                *accepted += std::iter::from_fn(|| socket.accept().ok()).count();
            }
        }
        assert!(accepted.iter().all(|&count| count > 0), "{accepted:?}");
    }

    #[test]
    fn one_who_shares_with_nobody_is_alone() {
        let sockets = bind_shared(loopback(0), 1).unwrap();
        assert_eq!(sockets.len(), 1);
        assert!(!SockRef::from(&sockets[0]).reuse_port().unwrap());
    }

    #[tokio::test]
    async fn a_connection_arrives() {
        let listener = bind_tokio(loopback(0)).unwrap();
        let address = listener.local_addr().unwrap();
        let (client, accepted) = tokio::join!(tokio::net::TcpStream::connect(address), listener.accept());
        let (accepted, peer) = accepted.unwrap();
        assert_eq!(client.unwrap().local_addr().unwrap(), peer);
        assert!(socket2::SockRef::from(&accepted).keepalive().unwrap());
        assert!(accepted.nodelay().unwrap(), "nothing written waits for an acknowledgement");
    }
}

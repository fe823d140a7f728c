//! Detects exhausted local resources. Such a failure does not count against a provider.

use std::io;

use rustix::io::Errno;
use socket2::{Domain, Socket, Type};

/// What this process or its machine has run out of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Shortage {
    #[error("the gateway has reached its limit on open files")]
    OpenFiles,
    #[error("the gateway's machine has reached its limit on open files")]
    SystemFiles,
    #[error("the gateway's machine has no memory for another connection")]
    Memory,
    #[error("the gateway's machine has no free local port or address")]
    Ports,
}

impl Shortage {
    /// The shortage that a failed system call reports.
    pub fn of(error: &io::Error) -> Option<Self> {
        match (Errno::from_io_error(error), error.kind()) {
            (Some(Errno::MFILE), _) => Some(Self::OpenFiles),
            (Some(Errno::NFILE), _) => Some(Self::SystemFiles),
            (Some(Errno::NOBUFS), _) | (_, io::ErrorKind::OutOfMemory) => Some(Self::Memory),
            (_, io::ErrorKind::AddrNotAvailable | io::ErrorKind::AddrInUse) => Some(Self::Ports),
            _ => None,
        }
    }

    /// Whether sockets are short now. For failures that hide their cause: without a descriptor, `getaddrinfo` may report an unknown name.
    pub fn now() -> Option<Self> {
        let sockets: io::Result<Vec<_>> = (0..HEADROOM).map(|_| Socket::new(Domain::UNIX, Type::DGRAM, None)).collect();
        Self::of(&sockets.err()?)
    }
}

/// More than one, because other connections may have closed since the failure.
const HEADROOM: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_of_this_machine_are_shortages() {
        for (errno, expected) in [
            (Errno::MFILE, Some(Shortage::OpenFiles)),
            (Errno::NFILE, Some(Shortage::SystemFiles)),
            (Errno::NOBUFS, Some(Shortage::Memory)),
            (Errno::NOMEM, Some(Shortage::Memory)),
            (Errno::ADDRNOTAVAIL, Some(Shortage::Ports)),
            (Errno::CONNREFUSED, None),
            (Errno::HOSTUNREACH, None),
        ] {
            assert_eq!(Shortage::of(&errno.into()), expected, "{errno}");
        }
    }
}

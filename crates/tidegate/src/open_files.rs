//! The limit on open files. Shells and systemd start a process with a soft limit of 1,024, which 500 streams use up.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit to the hard one, and warns if that is below `wanted`.
pub(crate) fn raise(wanted: u64) {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    // macOS has no hard limit, but rejects an unlimited soft one.
    let highest = maximum.unwrap_or(MACOS_OPEN_MAX);
    if current.is_some_and(|current| current < highest)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(highest), maximum })
    {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current.filter(|limit| *limit < wanted) {
        tracing::warn!(
            limit,
            wanted,
            "the limit on open files is low: raise the hard limit (`ulimit -Hn`, `LimitNOFILE=`, `--ulimit nofile=`)"
        );
    }
}

/// What an edge needs for this many connections of clients: each may have one to a provider.
pub(crate) fn for_connections(connections: usize) -> u64 {
    (connections as u64).saturating_mul(2).saturating_add(OTHER_FILES)
}

/// A control node has a connection for each edge, peer and operator.
pub(crate) const FOR_CONTROL_NODE: u64 = 4_096;
/// Listeners, the ledger, Redis and control nodes.
const OTHER_FILES: u64 = 256;
const MACOS_OPEN_MAX: u64 = 10_240;

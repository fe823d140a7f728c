//! Why an edge did not start.

use thiserror::Error;
use tidegate_quota::{GateError, StoreError};
use tidegate_runtime::listen::BindError;
use tidegate_runtime::tls::TlsError;

use crate::active_config::state::StateProblem;

/// Why an edge did not start.
#[derive(Debug, Error)]
pub enum StartError {
    /// An address is taken or not ours.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// Certificates cannot be used.
    #[error("listener `{listener}`: {source}")]
    Tls {
        /// Which listener.
        listener: String,
        /// What is wrong.
        source: TlsError,
    },
    /// The configuration does not compile.
    #[error("the configuration has {} problem(s): {}", .0.len(), listed(.0))]
    Config(Vec<StateProblem>),
    /// A metric is registered twice.
    #[error("metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    /// The quotas cannot be set up.
    #[error(transparent)]
    Quota(#[from] GateError),
    /// The store of counters is not understood.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A thread, the ledger, or the access log.
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

fn listed(problems: &[StateProblem]) -> String {
    problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

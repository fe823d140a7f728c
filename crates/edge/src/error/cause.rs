//! Whose fault an error is, and if it is not the client's, what an operator has to look at.

use tidegate_admin::read::FailureCause;
use tidegate_quota::RefusalKind;

use super::{EdgeError, Fault};
use crate::active_config::auth::AuthFailure;

impl EdgeError {
    /// `None` if the client has caused it, by its request or by reaching its limits. `fault` is this error as the client gets it.
    pub(crate) fn cause(&self, fault: &Fault) -> Option<FailureCause> {
        Some(match self {
            Self::Attempts(attempts) => attempts.cause()?,
            _ if fault.status < 500 => return None,
            Self::Unfinished { .. } => FailureCause::ProviderError,
            Self::Quota(refused) if matches!(refused.refusal.kind, RefusalKind::Unavailable) => FailureCause::QuotaStore,
            Self::Auth(AuthFailure::Undecided | AuthFailure::KeysPending) => FailureCause::ControlPlane,
            Self::Saturated { .. } => FailureCause::Saturated,
            Self::Policy { reason: "guardrail_unavailable", .. } => FailureCause::Guardrail,
            Self::Policy { reason: "storage_unavailable", .. } => FailureCause::Storage,
            _ => FailureCause::Other,
        })
    }
}

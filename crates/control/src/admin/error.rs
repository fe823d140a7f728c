//! Converts the errors of a control node to HTTP errors.

use http::StatusCode;
use tidegate_admin::AdminError;

use crate::log::proposer::SubmitError;
use crate::usage::UsageError;

impl From<SubmitError> for AdminError {
    fn from(error: SubmitError) -> AdminError {
        let message = error.to_string();
        match error {
            SubmitError::Rejected(rejected) => rejected.into(),
            SubmitError::NoLeader(_) => AdminError::unavailable("no_leader", message),
            SubmitError::Unknown(_) => {
                let message = format!("{message}; send the same request with the same `Idempotency-Key` again to learn it");
                AdminError::unavailable("outcome_unknown", message)
            }
            SubmitError::Outdated(_) => AdminError::new(StatusCode::SERVICE_UNAVAILABLE, "upgrade_needed", message),
            SubmitError::FeatureLevel { .. } => AdminError::new(StatusCode::CONFLICT, "feature_level", message),
            SubmitError::Stopped(_) => AdminError::unavailable("not_running", message),
            // Asking again does not help.
            SubmitError::Removed(_) => AdminError::new(StatusCode::SERVICE_UNAVAILABLE, "removed", message),
            SubmitError::TooLarge { .. } => AdminError::new(StatusCode::PAYLOAD_TOO_LARGE, "too_large", message),
        }
    }
}

impl From<UsageError> for AdminError {
    fn from(error: UsageError) -> AdminError {
        let message = error.to_string();
        match error {
            UsageError::Behind => AdminError::unavailable("behind", message),
            UsageError::NotReplicated => AdminError::unavailable("outcome_unknown", message),
            UsageError::TooLarge(_) => AdminError::bad_request(message),
            UsageError::Full | UsageError::Storage(_) => AdminError::new(StatusCode::INTERNAL_SERVER_ERROR, "storage", message),
        }
    }
}

pub(super) fn edge_only(what: &str, whom: &str) -> AdminError {
    let message = format!("control nodes do not keep {what}: call this route on the operations port of {whom}");
    AdminError::new(StatusCode::NOT_IMPLEMENTED, "edge_only", message)
}

//! Converts a failed proposal to an HTTP error.

use http::StatusCode;
use tidegate_admin::AdminError;

use crate::proposer::SubmitError;

impl From<SubmitError> for AdminError {
    fn from(error: SubmitError) -> AdminError {
        let message = error.to_string();
        match error {
            SubmitError::Refused(refused) => refused.into(),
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

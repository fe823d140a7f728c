//! Says whether a provider is down or has recovered, by the states of its endpoints in the uptime record. Pure.

use std::collections::BTreeSet;

use tidegate_routing::{ObservedState, OutageCause, Status};

/// An endpoint at one moment.
pub(super) struct Seen<'a> {
    pub(super) model: &'a str,
    pub(super) status: Status,
    /// Its provider rejects every credential. That is no downtime, but failover hides it as well.
    pub(super) is_blocked: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// For these models.
    Down(BTreeSet<String>),
    /// A model that was down is served again.
    Recovered,
    /// No model that was down is configured any more.
    Removed,
    /// Nothing is down, and nothing shows a recovery: it is idle, drained, or out of reach.
    Unknown,
}

impl Seen<'_> {
    /// A fault of our network is no outage of the provider.
    pub(super) fn is_down(&self) -> bool {
        self.is_blocked || (self.status.state == ObservedState::Down && self.status.cause == OutageCause::Provider)
    }

    pub(super) fn is_usable(&self) -> bool {
        !self.is_blocked && !self.status.is_out() && self.status.state != ObservedState::Drained
    }
}

impl Condition {
    /// `affected` are the models that have been down in the present outage.
    pub(super) fn of(endpoints: &[Seen<'_>], affected: &BTreeSet<String>) -> Self {
        let down: BTreeSet<String> = endpoints.iter().filter(|seen| seen.is_down()).map(|seen| seen.model.to_owned()).collect();
        let mut of_affected = endpoints.iter().filter(|seen| affected.contains(seen.model)).peekable();
        if !down.is_empty() {
            Self::Down(down)
        } else if of_affected.peek().is_none() {
            Self::Removed
        } else if of_affected.any(|seen| seen.status.state == ObservedState::Up) {
            Self::Recovered
        } else {
            Self::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_model_that_was_down_shows_a_recovery() {
        let seen = |model, state, cause| Seen { model, status: Status { state, cause, ..Status::default() }, is_blocked: false };
        let affected = BTreeSet::from(["a".to_owned()]);
        let of = |state, cause| Condition::of(&[seen("a", state, cause), seen("b", ObservedState::Up, cause)], &affected);
        assert_eq!(of(ObservedState::Down, OutageCause::Provider), Condition::Down(affected.clone()));
        assert_eq!(of(ObservedState::Down, OutageCause::Unknown), Condition::Unknown);
        assert_eq!(of(ObservedState::Unknown, OutageCause::Provider), Condition::Unknown);
        assert_eq!(of(ObservedState::Drained, OutageCause::Provider), Condition::Unknown);
        assert_eq!(of(ObservedState::Up, OutageCause::Provider), Condition::Recovered);
        let blocked = Seen { is_blocked: true, ..seen("a", ObservedState::Up, OutageCause::Provider) };
        assert_eq!(Condition::of(&[blocked], &affected), Condition::Down(affected.clone()));
        assert_eq!(Condition::of(&[], &affected), Condition::Removed);
    }
}

//! When the store gets the usage totals. Pure.

use std::time::Duration;

use tokio::time::Instant;

/// A change of limits needs one round. A loss needs several, because the other edges of the region fill its ledger again meanwhile; further
/// doubts during that time add none. Changes neither delay those rounds nor use them up.
#[derive(Debug)]
pub(super) struct Rounds {
    /// A store in this process loses nothing, and has no other edges.
    is_remote: bool,
    /// The first change since the last round.
    changed_at: Option<Instant>,
    /// The number of the next round after a loss, and when it is due.
    after_loss: Option<(usize, Instant)>,
}

impl Rounds {
    pub(super) fn new(is_remote: bool) -> Self {
        Self { is_remote, changed_at: None, after_loss: None }
    }

    /// Limits have changed: what was spent is needed at once.
    pub(super) fn changed(&mut self, now: Instant) {
        self.changed_at.get_or_insert(now);
    }

    /// The store may have lost something.
    pub(super) fn doubted(&mut self, now: Instant) {
        self.after_loss = Some((0, now + PAUSES[0]));
    }

    /// Whether a new doubt counts: not while rounds are still to come.
    pub(super) fn heeds_doubt(&self) -> bool {
        self.due().is_none()
    }

    pub(super) fn due(&self) -> Option<Instant> {
        match self.after_loss {
            // Before the region's ledger is filled again, the totals would be too low.
            Some((0, first)) => Some(first),
            later => self.changed_at.or(later.map(|(_, at)| at)),
        }
    }

    /// Whether a round that begins now is one of those after a loss.
    pub(super) fn follows_a_loss(&self, now: Instant) -> bool {
        self.after_loss.is_some_and(|(_, at)| at <= now)
    }

    pub(super) fn done(&mut self, followed_a_loss: bool, now: Instant) {
        self.changed_at = None;
        if followed_a_loss {
            let next = self.after_loss.filter(|_| self.is_remote).map(|(round, _)| round + 1);
            self.after_loss = next.and_then(|round| Some((round, now + *PAUSES.get(round)?)));
        }
    }
}

/// When every counter is compared with the totals: regularly, and once those have the open requests of a lost edge.
#[derive(Debug)]
pub(super) struct FullRounds {
    due: Instant,
    /// When the totals have those of the last edge that was lost.
    charged: Option<Instant>,
}

impl FullRounds {
    pub(super) fn new(now: Instant) -> Self {
        Self { due: now + EVERY, charged: None }
    }

    pub(super) fn edge_lost(&mut self, now: Instant) {
        self.due = self.due.min(*self.charged.insert(now + LOST_EDGE_CHARGED_WITHIN));
    }

    pub(super) fn due(&self) -> Instant {
        self.due
    }

    pub(super) fn begin(&mut self, now: Instant) {
        self.due = self.charged.filter(|charged| *charged > now).unwrap_or(now + EVERY);
    }
}

/// The leader charges its open requests after a minute.
const LOST_EDGE_CHARGED_WITHIN: Duration = Duration::from_secs(80);

/// All counters are restored this often, in case something was lost without a notice.
const EVERY: Duration = Duration::from_secs(3_600);
/// Pauses before each round after a loss. The first one leaves every edge of the region the time to notice (half a second) and to pass its
/// journal on: a prepaid key is open again after it.
pub(super) const PAUSES: [Duration; 6] = [
    Duration::from_secs(3),
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(8),
    Duration::from_secs(16),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_lost_edge_is_followed_by_a_full_round_and_none_delays_one() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut rounds = FullRounds::new(start);
        assert_eq!(rounds.due(), start + EVERY);
        rounds.edge_lost(at(100));
        rounds.edge_lost(at(130));
        assert_eq!(rounds.due(), at(180));
        rounds.begin(at(180));
        assert_eq!(rounds.due(), at(210));
        rounds.begin(at(210));
        assert_eq!(rounds.due(), at(210) + EVERY);
    }

    /// The seconds of a minute with a round: those that follow a loss, and the others.
    fn rounds_of(is_remote: bool, doubts: &[u64], changes: &[u64]) -> (Vec<u64>, Vec<u64>) {
        let start = Instant::now();
        let mut rounds = Rounds::new(is_remote);
        let mut seconds = (Vec::new(), Vec::new());
        for second in 0..60 {
            let now = start + Duration::from_secs(second);
            if doubts.contains(&second) && rounds.heeds_doubt() {
                rounds.doubted(now);
            }
            if changes.contains(&second) {
                rounds.changed(now);
            }
            if rounds.due().is_some_and(|due| due <= now) {
                let follows_a_loss = rounds.follows_a_loss(now);
                (if follows_a_loss { &mut seconds.0 } else { &mut seconds.1 }).push(second);
                rounds.done(follows_a_loss, now);
            }
        }
        seconds
    }

    #[test]
    fn a_loss_has_several_rounds_however_often_the_store_reports_it() {
        assert_eq!(rounds_of(true, &[0, 1, 5, 20, 50], &[]), (vec![3, 4, 6, 10, 18, 34, 53, 54, 56], vec![]));
    }

    #[test]
    fn changes_wait_for_the_first_round_after_a_loss_and_neither_delay_nor_replace_any() {
        assert_eq!(rounds_of(true, &[0], &[1, 2, 3, 5, 7, 8, 10, 12]), (vec![3, 4, 6, 10, 18, 34], vec![5, 7, 8, 12]));
    }

    #[test]
    fn a_change_has_one_round_and_so_has_a_doubt_about_a_store_in_this_process() {
        assert_eq!(rounds_of(true, &[], &[2, 9]), (vec![], vec![2, 9]));
        assert_eq!(rounds_of(false, &[0], &[9]), (vec![3], vec![9]));
    }
}

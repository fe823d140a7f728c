//! Time by state.

use tidegate_routing::ObservedState;

/// Milliseconds in each state, in the order of [`ObservedState::ALL`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateTimes(pub [u64; ObservedState::ALL.len()]);

impl StateTimes {
    /// Each state with its seconds.
    pub fn seconds(self) -> impl Iterator<Item = (ObservedState, f64)> {
        ObservedState::ALL.into_iter().zip(self.0.map(|millis| millis as f64 / 1e3))
    }

    /// Adds by how much `later` exceeds `earlier`.
    pub fn add_growth(&mut self, earlier: StateTimes, later: StateTimes) {
        self.0 = std::array::from_fn(|state| self.0[state] + later.0[state].saturating_sub(earlier.0[state]));
    }

    /// Those of every state but the unknown one, which grows all the time.
    pub fn known(&self) -> &[u64] {
        &self.0[..ObservedState::Unknown as usize]
    }

    /// The reverse of [`StateTimes::known`].
    pub fn of_known(known: &[u64]) -> Self {
        Self(std::array::from_fn(|state| known.get(state).copied().unwrap_or(0)))
    }

    /// Counts as unknown what is missing of `seconds`.
    pub fn fill(&mut self, seconds: u64) {
        self.add(ObservedState::Unknown, (seconds * 1_000).saturating_sub(self.0.iter().sum()));
    }

    /// So many seconds, all unknown.
    pub fn unknown(seconds: u64) -> Self {
        let mut times = Self::default();
        times.add(ObservedState::Unknown, seconds * 1_000);
        times
    }

    pub(crate) fn add(&mut self, state: ObservedState, millis: u64) {
        self.0[state as usize] += millis;
    }

    /// Whole seconds. Their sum is rounded as one.
    pub(crate) fn up_and_down(self) -> (u64, u64) {
        let [up, degraded, down, ..] = self.0;
        let rounded = |millis: u64| (millis + 500) / 1_000;
        (rounded(up + degraded + down) - rounded(down), rounded(down))
    }
}

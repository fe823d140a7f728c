//! How long an endpoint was in each state.

use std::time::Duration;

use super::ObservedState;
use crate::Timestamp;

/// Windows of time for which uptime and success are stated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UptimeWindow {
    /// Five minutes.
    FiveMinutes,
    /// Thirty minutes.
    HalfHour,
    /// 24 hours.
    Day,
    /// 30 days.
    Month,
}

impl UptimeWindow {
    /// Every window, shortest first.
    pub const ALL: [UptimeWindow; 4] = [UptimeWindow::FiveMinutes, UptimeWindow::HalfHour, UptimeWindow::Day, UptimeWindow::Month];

    /// Label from a fixed set, for metrics.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            UptimeWindow::FiveMinutes => "5m",
            UptimeWindow::HalfHour => "30m",
            UptimeWindow::Day => "1d",
            UptimeWindow::Month => "30d",
        }
    }
}

/// Uptime and downtime. Time in which the endpoint was drained or its state unknown is in neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UpTime {
    /// Time in which it responded.
    pub up: Duration,
    /// Time in which hardly any request would have succeeded.
    pub down: Duration,
}

impl UpTime {
    /// The given time in one state.
    #[must_use]
    pub fn of(state: ObservedState, length: Duration) -> UpTime {
        match state.is_uptime() {
            Some(true) => UpTime { up: length, down: Duration::ZERO },
            Some(false) => UpTime { up: Duration::ZERO, down: length },
            None => UpTime::default(),
        }
    }

    /// Uptime divided by uptime and downtime together, 0 to 1; `None` if both are 0.
    #[must_use]
    pub fn ratio(&self) -> Option<f64> {
        let known = self.up + self.down;
        (!known.is_zero()).then(|| self.up.as_secs_f64() / known.as_secs_f64())
    }

    /// Adds another amount of time.
    pub fn add(&mut self, more: UpTime) {
        self.up += more.up;
        self.down += more.down;
    }

    /// Turns time that was counted for `state` into downtime.
    pub fn backdate(&mut self, state: ObservedState, length: Duration) {
        self.up = self.up.saturating_sub(UpTime::of(state, length).up);
        self.down += length;
    }
}

/// Time that was counted for another state, before it was known to belong to an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backdated {
    /// The state that it was counted for.
    pub state: ObservedState,
    /// Its beginning.
    pub from: Timestamp,
    /// Its end.
    pub to: Timestamp,
}

impl Backdated {
    /// Its parts of at most a second, each with its beginning.
    pub fn seconds(self) -> impl Iterator<Item = (Timestamp, Duration)> {
        let starts = (self.from.micros()..self.to.micros()).step_by(1_000_000).map(Timestamp);
        starts.map(move |start| (start, self.to.since(start).min(Duration::from_secs(1))))
    }
}

/// Time in each state since the first look, as a counter shows it.
#[derive(Clone, Debug, Default)]
pub struct StateTimes {
    last: Option<(ObservedState, Timestamp)>,
    /// Microseconds.
    spent: [u64; ObservedState::ALL.len()],
    /// The time before the present downtime in which the endpoint did not count as down.
    before: Option<Backdated>,
    /// Backdated microseconds. A counter cannot fall, so they are taken from the next time in another state.
    owed: u64,
}

impl StateTimes {
    /// Notes the present state. Returns the state at the last look, together with the time since then, which was spent in it.
    pub fn look(&mut self, state: ObservedState, now: Timestamp) -> Option<(ObservedState, Duration)> {
        let before = self.last.replace((state, now)).map(|(held, since)| (held, now.since(since)));
        if let Some((held, length)) = before {
            let micros = u64::try_from(length.as_micros()).unwrap_or(0);
            let repaid = if held == ObservedState::Down { 0 } else { micros.min(self.owed) };
            self.owed -= repaid;
            self.spent[held as usize] += micros - repaid;
            self.before = match (held, self.before) {
                (ObservedState::Down, earlier) => earlier.filter(|_| state == ObservedState::Down),
                (ObservedState::Drained, _) => None,
                (_, Some(earlier)) => Some(Backdated { state: held, to: now, ..earlier }),
                (_, None) => Some(Backdated { state: held, from: Timestamp(now.micros() - micros), to: now }),
            };
        }
        before
    }

    /// Counts the present downtime from `since` on, the first evidence of a confirmed outage. Returns the time that this adds.
    pub fn backdate(&mut self, since: Timestamp) -> Option<Backdated> {
        let is_down = self.state() == ObservedState::Down;
        let before = self.before.as_mut().filter(|_| is_down)?;
        let earliest = Timestamp(before.to.micros().saturating_sub(LONGEST_BACKDATING));
        let added = Backdated { from: since.max(before.from).max(earliest), ..*before };
        let micros = added.to.micros().checked_sub(added.from.micros()).filter(|micros| *micros > 0)?;
        self.before = None;
        self.spent[ObservedState::Down as usize] += micros;
        self.owed += micros;
        Some(added)
    }

    /// The state at the last look.
    #[must_use]
    pub fn state(&self) -> ObservedState {
        self.last.map_or(ObservedState::Unknown, |(state, _)| state)
    }

    /// Whether the endpoint has ever been up or down.
    #[must_use]
    pub fn was_known(&self) -> bool {
        ObservedState::ALL.into_iter().any(|state| state.is_uptime().is_some() && self.spent[state as usize] > 0)
    }

    /// Nothing is known of the time since the last look.
    pub fn lose_sight(&mut self) {
        self.last = self.last.map(|(_, since)| (ObservedState::Unknown, since));
    }

    /// Time in a state.
    #[must_use]
    pub fn spent(&self, state: ObservedState) -> Duration {
        Duration::from_micros(self.spent[state as usize])
    }
}

/// Microseconds. Less than the shortest window, whose slots are reused.
const LONGEST_BACKDATING: u64 = 240_000_000;

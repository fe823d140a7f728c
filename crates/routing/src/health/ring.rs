//! Ring buffers of equal time slots, which keep windows of minutes or days in constant memory.

use super::UptimeWindow;
use crate::Timestamp;

/// `N` slots. The caller says how long each slot lasts, and must always give the same length.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ring<T, const N: usize> {
    slots: [(u64, T); N],
}

impl<T: Default, const N: usize> Default for Ring<T, N> {
    fn default() -> Self {
        Ring { slots: std::array::from_fn(|_| (0, T::default())) }
    }
}

impl<T: Default, const N: usize> Ring<T, N> {
    /// The slot for the time `now`. It is emptied if it still holds an earlier turn.
    pub(super) fn at(&mut self, slot_micros: u64, now: Timestamp) -> &mut T {
        let epoch = epoch(slot_micros, now);
        let (of, slot) = &mut self.slots[(epoch % N as u64) as usize];
        if *of != epoch {
            *of = epoch;
            *slot = T::default();
        }
        slot
    }

    /// The slots that are inside the window.
    pub(super) fn live(&self, slot_micros: u64, now: Timestamp) -> impl Iterator<Item = &T> {
        let epoch = epoch(slot_micros, now);
        self.slots.iter().filter(move |(of, _)| *of <= epoch && *of + N as u64 > epoch).map(|(_, slot)| slot)
    }
}

/// A ring for each [`UptimeWindow`].
#[derive(Debug, Default)]
pub(super) struct Windows<T> {
    short: Ring<T, 30>,
    long: Ring<T, 30>,
    day: Ring<T, 24>,
    month: Ring<T, 30>,
}

impl<T: Default> Windows<T> {
    /// Changes the slot of the time `at` in every window.
    pub(super) fn change(&mut self, at: Timestamp, change: impl Fn(&mut T)) {
        change(self.short.at(MINUTE / 6, at));
        change(self.long.at(MINUTE, at));
        change(self.day.at(HOUR, at));
        change(self.month.at(24 * HOUR, at));
    }

    /// The sum of a window that ends now.
    pub(super) fn sum(&self, window: UptimeWindow, now: Timestamp, add: fn(&mut T, T)) -> T
    where
        T: Copy,
    {
        let mut sum = T::default();
        let add = |slot: &T| add(&mut sum, *slot);
        match window {
            UptimeWindow::FiveMinutes => self.short.live(MINUTE / 6, now).for_each(add),
            UptimeWindow::HalfHour => self.long.live(MINUTE, now).for_each(add),
            UptimeWindow::Day => self.day.live(HOUR, now).for_each(add),
            UptimeWindow::Month => self.month.live(24 * HOUR, now).for_each(add),
        }
        sum
    }
}

/// Epochs start above every ring's length, so that an unused slot never looks current.
fn epoch(slot_micros: u64, now: Timestamp) -> u64 {
    now.micros() / slot_micros + LONGEST_RING
}

const LONGEST_RING: u64 = 30;
/// Microseconds.
pub(super) const MINUTE: u64 = 60_000_000;
const HOUR: u64 = 60 * MINUTE;

//! A ring buffer of equal time slots, which keeps windows of minutes or days in constant memory.

use crate::Timestamp;

/// `N` slots. The caller says how long each slot lasts, and must always give the same length.
#[derive(Debug)]
pub(super) struct Ring<T, const N: usize> {
    slots: [(u64, T); N],
}

impl<T: Default, const N: usize> Default for Ring<T, N> {
    fn default() -> Self {
        Ring { slots: std::array::from_fn(|_| (0, T::default())) }
    }
}

impl<T: Reset, const N: usize> Ring<T, N> {
    /// The slot for the time `now`. It is emptied if it still holds an earlier turn.
    pub(super) fn at(&mut self, slot_micros: u64, now: Timestamp) -> &mut T {
        let epoch = epoch(slot_micros, now);
        let (of, slot) = &mut self.slots[(epoch % N as u64) as usize];
        if *of != epoch {
            *of = epoch;
            slot.reset();
        }
        slot
    }

    /// The slots that are inside the window.
    pub(super) fn live(&self, slot_micros: u64, now: Timestamp) -> impl Iterator<Item = &T> {
        let epoch = epoch(slot_micros, now);
        self.slots.iter().filter(move |(of, _)| *of <= epoch && *of + N as u64 > epoch).map(|(_, slot)| slot)
    }
}

/// Empties a slot in place, because a slot may be too large to be built on the stack.
pub(super) trait Reset {
    fn reset(&mut self);
}

/// Epochs start above every ring's length, so that an unused slot never looks current.
fn epoch(slot_micros: u64, now: Timestamp) -> u64 {
    now.micros() / slot_micros + LONGEST_RING
}

const LONGEST_RING: u64 = 30;

//! Decides when a stream is steady enough for delayed TCP acknowledgements.
//!
//! On a connection that has rested in the pool, Linux acknowledges each chunk with a segment of its own. Told to delay, it acknowledges every
//! second one, and goes back by itself once it has waited 40 ms in vain. A provider that uses Nagle's algorithm holds its next chunk back for that
//! time. So a stream asks only once, and never near its first token.

use std::ops::Range;
use std::time::Duration;

/// Counts the chunks of one stream that came at a model's pace, in a row.
#[derive(Default)]
pub(super) struct Steady(u8);

impl Steady {
    /// Whether the stream becomes steady with a chunk that came `gap` after the one before. True at most once.
    pub(super) fn begins(&mut self, gap: Duration) -> bool {
        if self.0 == IN_A_ROW {
            return false;
        }
        self.0 = if PACE.contains(&gap) { self.0 + 1 } else { 0 };
        self.0 == IN_A_ROW
    }
}

/// Slower than the pauses of a burst, and faster than the kernel's wait.
const PACE: Range<Duration> = Duration::from_millis(3)..Duration::from_millis(35);
const IN_A_ROW: u8 = 8;

#[cfg(test)]
mod tests {
    use super::*;

    /// The chunks with which a stream becomes steady; gaps are in milliseconds.
    fn beginnings(gaps: &[&[u64]]) -> Vec<usize> {
        let mut steady = Steady::default();
        (1..).zip(gaps.concat()).filter(|(_, gap)| steady.begins(Duration::from_millis(*gap))).map(|(chunk, _)| chunk).collect()
    }

    #[test]
    fn a_stream_becomes_steady_once() {
        assert_eq!(beginnings(&[&[20; 300], &[60], &[20; 300]]), [8]);
        assert_eq!(beginnings(&[&[20; 7], &[60], &[5; 20]]), [16]);
    }

    #[test]
    fn slow_streams_and_bursts_never_do() {
        assert!(beginnings(&[&[50; 20], &[0; 20], &[2; 20]]).is_empty());
    }
}

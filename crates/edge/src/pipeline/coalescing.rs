//! Coalesces chunks that arrive in a burst.
//!
//! A provider that has held a response back sends it as many small chunks within a millisecond. To read and write each of them costs far
//! more than to rewrite it. So in a burst the relay sends what it has, and pauses until the next tick of the runtime's timer, at most 2 ms; one read
//! then takes all that has come. A stream at a model's pace never pauses, nor does any on an edge that has CPU to spare.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Sleep, sleep};

/// Whether one stream is in a burst.
#[derive(Default)]
pub(super) struct Burst {
    /// Reads in a row that came quickly after the one before.
    quick: u8,
    /// The next read follows a pause, so the time before it says nothing about the provider.
    paused: bool,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Burst {
    /// Ready when the provider may be read.
    pub(super) fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.paused = self.pause.is_some();
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(context));
            self.pause = None;
        }
        Poll::Ready(())
    }

    /// A read brought data, `gap` after the one before.
    pub(super) fn note_data(&mut self, gap: Duration) {
        self.quick = if self.paused || gap < QUICK { self.quick.saturating_add(1) } else { 0 };
    }

    /// All that has come so far was read, and goes to the client. `in_flight` counts the requests of the edge.
    pub(super) fn caught_up(&mut self, in_flight: impl FnOnce() -> usize) {
        if self.quick >= IN_A_ROW && in_flight() >= BUSY {
            self.pause = Some(Box::pin(sleep(NEXT_TICK)));
        }
    }
}

/// Models write a token in milliseconds.
const QUICK: Duration = Duration::from_micros(250);
/// Quick reads that make a burst. Finish reason, usage and end mark follow the last token at once, and must not wait.
const IN_A_ROW: u8 = 4;
/// With fewer requests in flight, the CPU that a pause saves is of use to nobody.
const BUSY: usize = 8;
/// The timer rounds up to whole milliseconds.
const NEXT_TICK: Duration = Duration::from_micros(1);

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::time::Instant;

    use super::*;

    /// Milliseconds of pause before each read. A read is its gap in microseconds, or 0 if it finds nothing.
    async fn pauses(in_flight: usize, reads: &[u64]) -> Vec<u128> {
        let mut burst = Burst::default();
        let mut pauses = Vec::new();
        for &gap in reads {
            let before = Instant::now();
            poll_fn(|context| burst.poll_pause(context)).await;
            pauses.push(before.elapsed().as_millis());
            if gap > 0 {
                burst.note_data(Duration::from_micros(gap));
                burst.caught_up(|| in_flight);
            }
        }
        pauses
    }

    #[tokio::test(start_paused = true)]
    async fn a_paced_stream_and_its_end_never_wait() {
        assert_eq!(pauses(BUSY, &[250; 8]).await, [0; 8]);
        assert_eq!(pauses(BUSY, &[20_000, 10, 10, 10, 20_000, 10, 10, 10, 10]).await, [0; 9]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_lasts_until_a_pause_brings_nothing() {
        assert_eq!(pauses(BUSY, &[10, 10, 10, 10, 1_000, 1_000, 0, 5_000, 10, 10]).await, [0, 0, 0, 0, 1, 1, 1, 0, 0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_waits_on_a_quiet_edge() {
        assert_eq!(pauses(BUSY - 1, &[10; 8]).await, [0; 8]);
    }
}

//! What the clients of one gateway have experienced.

/// Sums over the requests that arrive from the start of the fault on.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Score {
    pub(super) failed: f64,
    /// Until the attempt that served the request began, plus slowness; for a failed request, until it failed.
    pub(super) seconds_lost: f64,
    /// For attempts that served nobody, and for cache misses.
    pub(super) dollars_wasted: f64,
    pub(super) bill: f64,
    /// Healthy attempts that the gateway abandoned.
    pub(super) abandoned: f64,
    /// Turns that another provider served than the turn before.
    pub(super) moved: Share,
    /// First attempts at alpha: before the fault, and when it should be back.
    pub(super) at_alpha_before: Share,
    pub(super) at_alpha_in_the_end: Share,
    /// New conversations: at alpha in the second half of the fault; at the provider in their own region.
    pub(super) new_at_alpha: Share,
    pub(super) new_at_nearest: Share,
    /// First attempts at an endpoint that has been shown as down for 2 s, of the requests in that time.
    pub(super) sent_while_down: Share,
    /// Seconds that attempts have waited alone at such an endpoint, beyond 5.
    pub(super) waited_while_down: f64,
    /// The seconds in the second half of the fault in which eu shows alpha's busiest model as degraded or down.
    pub(super) shown_unwell: Share,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Share {
    part: f64,
    whole: f64,
}

impl Score {
    /// Of several runs.
    pub(super) fn sum(all: &[Score]) -> Score {
        let number = |of: fn(&Score) -> f64| all.iter().map(of).sum();
        let share = |of: fn(&Score) -> Share| Share {
            part: all.iter().map(|score| of(score).part).sum(),
            whole: all.iter().map(|score| of(score).whole).sum(),
        };
        Score {
            failed: number(|score| score.failed),
            seconds_lost: number(|score| score.seconds_lost),
            dollars_wasted: number(|score| score.dollars_wasted),
            bill: number(|score| score.bill),
            abandoned: number(|score| score.abandoned),
            moved: share(|score| score.moved),
            at_alpha_before: share(|score| score.at_alpha_before),
            at_alpha_in_the_end: share(|score| score.at_alpha_in_the_end),
            new_at_alpha: share(|score| score.new_at_alpha),
            new_at_nearest: share(|score| score.new_at_nearest),
            sent_while_down: share(|score| score.sent_while_down),
            waited_while_down: number(|score| score.waited_while_down),
            shown_unwell: share(|score| score.shown_unwell),
        }
    }
}

impl Share {
    pub(super) fn count(&mut self, is_part: bool) {
        self.part += f64::from(u8::from(is_part));
        self.whole += 1.0;
    }

    /// 0 of nothing.
    pub(super) fn percent(self) -> f64 {
        100.0 * self.part / self.whole.max(f64::MIN_POSITIVE)
    }
}

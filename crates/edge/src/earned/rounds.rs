//! What a client's requests have proven of their estimates. Pure.
//!
//! Short responses end first. So requests are judged in rounds, each only when its last request has ended.

/// The round that new requests join, and the one before it.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// The number of `open`.
    number: u32,
    open: Round,
    closed: Round,
    /// So many requests may run on their likely cost, beyond those that always do.
    pub(super) earned: u32,
    /// Long requests are most of those that run at any moment. This is the cost of those over their likely cost.
    pub(super) overrun: f32,
    /// The highest cost of the rounds that were judged. It fades with each request, as a round may be too small to have a long one.
    judged_highest: u64,
}

#[derive(Debug, Default)]
struct Round {
    running: u32,
    /// The most requests of the client that have run at once while it was open.
    most_at_once: u32,
    /// Of the requests that have ended with output, in micro-dollars.
    ended: u32,
    highest: u64,
    likely: f32,
    cost: f32,
    /// The sum of each cost times its overrun.
    weighted: f32,
}

impl Rounds {
    /// A request begins, which makes so many `running`. Returns the number of its round.
    pub(super) fn begin(&mut self, running: u32) -> u32 {
        self.open.running += 1;
        self.open.most_at_once = self.open.most_at_once.max(running);
        self.number
    }

    /// A request without a `cost` proves nothing.
    pub(super) fn end(&mut self, number: u32, likely_cost: u64, cost: Option<u64>) {
        let round = if number == self.number { &mut self.open } else { &mut self.closed };
        round.running -= 1;
        if let Some(cost) = cost {
            round.highest = round.highest.max(cost);
            let [likely, cost] = [likely_cost.max(1) as f32, cost as f32];
            round.ended += 1;
            round.likely += likely;
            round.cost += cost;
            round.weighted += cost * cost / likely;
        }
        if self.closed.running == 0 {
            let judged = std::mem::replace(&mut self.closed, std::mem::take(&mut self.open));
            self.number = self.number.wrapping_add(1);
            self.judge(&judged);
        }
    }

    /// Of one recent request, in micro-dollars.
    pub(super) fn highest_cost(&self) -> u64 {
        self.judged_highest.max(self.closed.highest).max(self.open.highest)
    }

    /// Within its estimate, each request of a round earns one more place. At 3 times the cost, each takes one away.
    fn judge(&mut self, round: &Round) {
        if round.cost > 0.0 {
            let gain = round.ended as f32 * (2.0 - round.cost / round.likely).min(1.0);
            self.earned = (self.earned as f32 + gain).clamp(0.0, round.most_at_once as f32) as u32;
            self.overrun = round.weighted / round.cost;
            let faded = self.judged_highest as f32 * KEPT_PER_REQUEST.powi(round.ended.cast_signed());
            self.judged_highest = round.highest.max(faded as u64);
        }
    }
}

/// Half of the highest cost is left after 100 requests.
const KEPT_PER_REQUEST: f32 = 0.993;

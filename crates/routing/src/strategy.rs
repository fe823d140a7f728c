//! Load-balancing strategies, which choose one of several eligible endpoints. Each strategy has its own file.
//!
//! A strategy sees only what it weighs: candidates that are already filtered, gated and grouped. It either draws from the random generator that it
//! is given, or ranks strictly. To add one, add a file here, a variant of [`Mode`] and an arm below.

mod balanced;
mod latency;
mod order;
mod price;
mod simple;
mod sticky;
mod throughput;

use std::fmt;

use fastrand::Rng;
use smallvec::SmallVec;

pub(crate) use sticky::{affinity, chance, is_worth_staying};

use crate::preferences::SortBy;
use crate::record::Considered;
use crate::{Mode, Settings, Strategy};

impl Strategy {
    /// The strategy an explicit sort asks for.
    pub(crate) fn of_sort(by: SortBy) -> Strategy {
        let mode = match by {
            SortBy::Price => Mode::Price,
            SortBy::Throughput => Mode::Throughput,
            SortBy::Latency => Mode::Latency,
            SortBy::Exacto => {
                return Strategy { mode: Mode::Exacto, strict: false };
            }
        };
        Strategy { mode, strict: true }
    }

    /// Whether the client was promised this order, so that neither slowness nor probes may change it.
    pub(crate) fn is_strict(self) -> bool {
        self.strict || self.mode == Mode::Order
    }

    /// Whether a small share of traffic may go to endpoints with little data. Not if the strategy promises an exact rule, and not if conversations
    /// stay at their endpoint.
    pub(crate) fn explores(self) -> bool {
        match self.mode {
            Mode::Balanced | Mode::Price | Mode::Latency | Mode::Throughput | Mode::Exacto => !self.strict,
            Mode::Simple | Mode::Order | Mode::Sticky => false,
        }
    }

    /// Whether it draws by weights that come from prices. All edges have nearly the same weights then, and can place a conversation alike.
    pub(crate) fn shares_by_price(self) -> bool {
        match self.mode {
            Mode::Balanced | Mode::Simple | Mode::Price | Mode::Exacto => !self.strict,
            Mode::Latency | Mode::Throughput | Mode::Order | Mode::Sticky => false,
        }
    }

    /// Whether it uses recent percentiles instead of quick estimates, because a strict order must not change all the time.
    pub(crate) fn wants_percentiles(self) -> bool {
        self.strict && matches!(self.mode, Mode::Latency | Mode::Throughput)
    }

    /// Fills in weights and costs.
    pub(crate) fn weigh(self, settings: &Settings, output: u32, considered: &mut [Considered]) {
        match self.mode {
            Mode::Balanced | Mode::Sticky | Mode::Exacto | Mode::Order => {
                balanced::weigh(settings, output, considered);
            }
            Mode::Simple => simple::weigh(settings, output, considered),
            Mode::Price => price::weigh(settings, output, considered),
            Mode::Latency => latency::weigh(settings, output, considered),
            Mode::Throughput => throughput::weigh(settings, considered),
        }
    }

    /// Chooses one candidate of the shortlist. The shortlist is not empty and holds positions in the table.
    pub(crate) fn pick(self, table: &Table<'_>, shortlist: &Shortlist, rng: &mut Rng) -> usize {
        match self.mode {
            Mode::Balanced | Mode::Exacto => table.draw(shortlist, rng),
            Mode::Simple => simple::pick(table, shortlist, rng),
            Mode::Price => price::pick(table, shortlist, rng, self.strict),
            Mode::Latency => latency::pick(table, shortlist, rng, self.strict),
            Mode::Throughput => throughput::pick(table, shortlist, rng, self.strict),
            Mode::Order => order::pick(shortlist),
            Mode::Sticky => sticky::pick(table, shortlist),
        }
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.mode.as_str())?;
        if self.strict { out.write_str(", strictly") } else { Ok(()) }
    }
}

/// Candidates with their weights and costs, and the settings.
#[derive(Debug)]
pub(crate) struct Table<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) considered: &'a [Considered],
}

/// Positions of the candidates that may be chosen.
pub(crate) type Shortlist = SmallVec<usize, 8>;

impl Table<'_> {
    /// Draws one candidate of the shortlist, each with a probability in proportion to its weight. A hashed conversation always draws the same.
    pub(crate) fn draw(&self, shortlist: &Shortlist, rng: &mut Rng) -> usize {
        if self.is_hashed(shortlist) {
            return sticky::draw(self, shortlist);
        }
        let total: f64 = shortlist.iter().map(|at| self.considered[*at].weight).sum();
        let mut mark = rng.f64() * total;
        for at in shortlist {
            mark -= self.considered[*at].weight;
            if mark < 0.0 {
                return *at;
            }
        }
        // Because of rounding, the loop can end slightly above zero without a choice.
        shortlist[shortlist.len() - 1]
    }

    /// Whether the hash of a conversation takes the place of random draws.
    fn is_hashed(&self, shortlist: &Shortlist) -> bool {
        self.considered[shortlist[0]].affinity != 0
    }

    /// Draws two *different* candidates by weight, and returns the one with the lower cost.
    pub(crate) fn better_of_two(&self, shortlist: &Shortlist, rng: &mut Rng) -> usize {
        let first = self.draw(shortlist, rng);
        let others: Shortlist = shortlist.iter().copied().filter(|at| *at != first).collect();
        if others.is_empty() {
            return first;
        }
        self.faster(first, self.draw(&others, rng))
    }

    /// The candidate with the lower cost; the first if both are equal.
    pub(crate) fn faster(&self, one: usize, other: usize) -> usize {
        if self.considered[other].cost < self.considered[one].cost { other } else { one }
    }

    /// The candidate with the lowest key. If keys are equal, the earlier one, so that the order of configuration decides.
    pub(crate) fn lowest(&self, shortlist: &Shortlist, key: impl Fn(&Considered) -> f64) -> usize {
        let mut best = shortlist[0];
        let mut lowest = key(&self.considered[shortlist[0]]);
        for at in &shortlist[1..] {
            let key = key(&self.considered[*at]);
            if key < lowest {
                best = *at;
                lowest = key;
            }
        }
        best
    }
}

#[cfg(test)]
mod tests;

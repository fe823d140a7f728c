//! The default strategy for requests with tools: groups endpoints into tiers by measured quality, and balances within the best tier.
//!
//! Quality is an endpoint's output speed and the share of its responses whose tool calls are valid. Each measure is compared with the
//! median of the model's endpoints, in units of their usual spread, and only if it is known for enough endpoints. Without any measure, the
//! choice is the same as the balanced one.

use fastrand::Rng;
use smallvec::SmallVec;

use super::{Pool, Table, balanced, chance};
use crate::Settings;
use crate::health::{Quality, median};
use crate::record::Considered;

pub(super) fn pick(table: &Table<'_>, pool: &Pool, rng: &mut Rng) -> usize {
    let bars = Bars::of(table.settings, table.considered, pool);
    if bars.are_none() {
        return balanced::pick(table, pool, rng);
    }
    let tiers: SmallVec<[Tier; 8]> = pool.iter().map(|at| bars.tier(table.considered[*at].quality)).collect();
    let mut worst = tiers.iter().copied().min().unwrap_or(Tier::Good);
    if worst == Tier::Good && tiers.contains(&Tier::Unknown) && chance(&table.considered[pool[0]], rng) < UNKNOWN_SHARE {
        worst = Tier::Unknown;
    }
    let pool: Pool = pool.iter().zip(&tiers).filter(|(_, tier)| **tier <= worst).map(|(at, _)| *at).collect();
    balanced::pick(table, &pool, rng)
}

/// Quality of an endpoint; the lower the better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tier {
    Good,
    Unknown,
    Poor,
}

/// The lowest value that is not poor, for each measure; `None` if it is known for too few endpoints.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Bars {
    speed: Option<f64>,
    tools: Option<f64>,
}

impl Bars {
    /// The bars for the model that the pool belongs to. A pool of several models, which callers can ask for, is compared as a whole.
    fn of(settings: &Settings, considered: &[Considered], pool: &Pool) -> Bars {
        let model = pool.first().map(|at| considered[*at].model);
        let is_mixed = pool.iter().any(|at| Some(considered[*at].model) != model);
        let peers = || considered.iter().filter(|one| is_mixed || Some(one.model) == model).map(|one| one.quality);
        Bars {
            speed: bar(settings, peers().filter_map(|one| one.speed), SPEED_DEVIATIONS, SPEED_MARGIN),
            tools: bar(settings, peers().filter_map(|one| one.tools), TOOLS_DEVIATIONS, TOOLS_MARGIN),
        }
    }

    fn are_none(&self) -> bool {
        self.speed.is_none() && self.tools.is_none()
    }

    /// The worst tier that any measure gives.
    fn tier(&self, quality: Quality) -> Tier {
        let by = |bar: Option<f64>, value: Option<f32>| match (bar, value) {
            (None, _) => Tier::Good,
            (Some(_), None) => Tier::Unknown,
            (Some(bar), Some(value)) if f64::from(value) < bar => Tier::Poor,
            (Some(_), Some(_)) => Tier::Good,
        };
        by(self.speed, quality.speed).max(by(self.tools, quality.tools))
    }
}

/// The median minus this many standard deviations. The deviation is estimated from the median distance to the median, which a single outlier
/// cannot move.
fn bar(settings: &Settings, values: impl Iterator<Item = f32>, deviations: f64, margin: f64) -> Option<f64> {
    let mut values: SmallVec<[f64; 8]> = values.map(f64::from).collect();
    if values.len() < settings.exacto_endpoints {
        return None;
    }
    let middle = median(&mut values)?;
    let mut distances: SmallVec<[f64; 8]> = values.iter().map(|value| (value - middle).abs()).collect();
    let deviation = median(&mut distances)? * NORMAL_CONSISTENCY;
    // Endpoints that are nearly equal are all good: slightly below the median is no outlier.
    Some(middle - (deviations * deviation).max(middle * margin))
}

/// Both numbers of deviations are those of OpenRouter's Auto Exacto.
const SPEED_DEVIATIONS: f64 = 1.5;
const TOOLS_DEVIATIONS: f64 = 2.0;
/// Share of the median that counts as no difference. Nobody notices a fifth of the speed, and the price matters too ...
const SPEED_MARGIN: f64 = 0.2;
/// ... but one broken call in twenty makes many runs of an agent fail.
const TOOLS_MARGIN: f64 = 0.05;
/// Turns the median distance into an estimate of the standard deviation of a normal distribution.
const NORMAL_CONSISTENCY: f64 = 1.4826;
/// Share of the choices in which endpoints of unknown quality count as good; otherwise they would stay unknown. With one request per second, a new
/// endpoint of a model is known after a few hours at most.
const UNKNOWN_SHARE: f64 = 0.1;

#[cfg(test)]
mod tests;

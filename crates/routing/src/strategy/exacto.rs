//! The default strategy for requests with tools: groups endpoints into tiers by output speed, and balances within the best tier.
//!
//! A speed is compared with the median of the model's endpoints, in units of their usual spread, and only if it is known for enough endpoints.
//! Otherwise the choice is the same as the balanced one. Invalid responses are not its concern: every strategy avoids a poor endpoint.

use fastrand::Rng;
use smallvec::SmallVec;

use super::{Shortlist, Table, balanced, chance};
use crate::Settings;
use crate::health::median;
use crate::record::Considered;

pub(super) fn pick(table: &Table<'_>, shortlist: &Shortlist, rng: &mut Rng) -> usize {
    let Some(bar) = bar(table.settings, table.considered, shortlist) else { return balanced::pick(table, shortlist, rng) };
    let tiers: SmallVec<[Tier; 8]> = shortlist.iter().map(|at| tier(bar, &table.considered[*at])).collect();
    let mut worst = tiers.iter().copied().min().unwrap_or(Tier::Good);
    if worst == Tier::Good && tiers.contains(&Tier::Unknown) && chance(&table.considered[shortlist[0]], rng) < UNKNOWN_SHARE {
        worst = Tier::Unknown;
    }
    let shortlist: Shortlist = shortlist.iter().zip(&tiers).filter(|(_, tier)| **tier <= worst).map(|(at, _)| *at).collect();
    balanced::pick(table, &shortlist, rng)
}

/// Quality of an endpoint; the lower the better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tier {
    Good,
    Unknown,
    Poor,
}

fn tier(bar: f64, one: &Considered) -> Tier {
    match one.quality.speed {
        None => Tier::Unknown,
        Some(speed) if f64::from(speed) < bar => Tier::Poor,
        Some(_) => Tier::Good,
    }
}

/// The lowest speed that is not poor for the shortlist's model; `None` if too few are known. A shortlist of several models is compared as a whole.
///
/// The deviation is estimated from the median distance to the median, which a single outlier cannot move.
fn bar(settings: &Settings, considered: &[Considered], shortlist: &Shortlist) -> Option<f64> {
    let model = shortlist.first().map(|at| considered[*at].model);
    let is_mixed = shortlist.iter().any(|at| Some(considered[*at].model) != model);
    let peers = considered.iter().filter(|one| is_mixed || Some(one.model) == model);
    let mut values: SmallVec<[f64; 8]> = peers.filter_map(|one| one.quality.speed).map(f64::from).collect();
    if values.len() < settings.exacto_endpoints {
        return None;
    }
    let middle = median(&mut values)?;
    let mut distances: SmallVec<[f64; 8]> = values.iter().map(|value| (value - middle).abs()).collect();
    let deviation = median(&mut distances)? * NORMAL_CONSISTENCY;
    // Endpoints that are nearly equal are all good: slightly below the median is no outlier.
    Some(middle - (DEVIATIONS * deviation).max(middle * MARGIN))
}

/// That of OpenRouter's Auto Exacto.
const DEVIATIONS: f64 = 1.5;
/// Share of the median that counts as no difference. Nobody notices a fifth of the speed, and the price matters too.
const MARGIN: f64 = 0.2;
/// Turns the median distance into an estimate of the standard deviation of a normal distribution.
const NORMAL_CONSISTENCY: f64 = 1.4826;
/// Share of the choices in which endpoints of unknown quality count as good; otherwise they would stay unknown. With one request per second, a new
/// endpoint of a model is known after a few hours at most.
const UNKNOWN_SHARE: f64 = 0.1;

#[cfg(test)]
mod tests;

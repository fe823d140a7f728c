//! Applies the verdicts of other regions. They are a prior that can open circuit breakers sooner, but they never eject an endpoint.

use super::RegionVerdict;

/// The latest verdict of one other region.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct RegionReport {
    /// Its verdict.
    pub verdict: RegionVerdict,
    /// Its share of successes, 0 to 1.
    pub success: f64,
    /// How much to believe it now, 0 to 1; fades with age.
    pub confidence: f64,
    /// Whether its failures point at its own egress.
    pub ours: bool,
}

/// Other regions taken together.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Elsewhere {
    /// Whether at least two regions took it out. One region alone is not enough, because the cause may be its own egress.
    pub degraded: bool,
    /// Share of successes, 0 to 1.
    pub success: f64,
    /// How much to believe it, 0 to 1.
    pub confidence: f64,
    /// Number of regions with fresh evidence.
    pub regions: usize,
    /// How many of them took the endpoint out, or only degraded it because they have too few edges to do more.
    pub against: usize,
}

/// Combines the evidence of the other regions; `None` when no region has fresh evidence.
///
/// If the failures of a region are of classes that point at the region itself (name resolution, connect, TLS), it is believed only when a second
/// region says the same.
#[must_use]
pub fn elsewhere(regions: &[RegionReport]) -> Option<Elsewhere> {
    let heard = || regions.iter().filter(|region| region.confidence > 0.0);
    let points_at_itself = |region: &&RegionReport| region.ours && region.success < 1.0 - SUSPICIOUS_FAILURES;
    let alone = heard().filter(points_at_itself).count() < CORROBORATION;
    let believed = || heard().filter(move |region| !(alone && points_at_itself(region)));
    let weight: f64 = believed().map(|region| region.confidence).sum();
    if weight <= 0.0 {
        return None;
    }
    let against = believed().filter(|region| region.verdict != RegionVerdict::Healthy).count();
    Some(Elsewhere {
        degraded: against >= CORROBORATION,
        success: believed().map(|region| region.confidence * region.success).sum::<f64>() / weight,
        confidence: weight.min(1.0),
        regions: believed().count(),
        against,
    })
}

/// Number of regions that must agree before their verdict counts in another region.
const CORROBORATION: usize = 2;
/// A few failed connects among many successes are noise, and no sign of a broken egress.
const SUSPICIOUS_FAILURES: f64 = 0.1;

#[cfg(test)]
mod tests {
    use super::*;

    fn says(verdict: RegionVerdict, success: f64) -> RegionReport {
        RegionReport { verdict, success, confidence: 1.0, ours: false }
    }

    #[test]
    fn one_region_is_a_prior_and_two_degrade() {
        let one = elsewhere(&[says(RegionVerdict::Ejected, 0.0)]).unwrap();
        assert!(!one.degraded && one.success == 0.0 && one.confidence == 1.0);
        let two = elsewhere(&[says(RegionVerdict::Ejected, 0.0), says(RegionVerdict::Probing, 0.1)]).unwrap();
        assert!(two.degraded && two.against == 2);
        assert_eq!(elsewhere(&[RegionReport { confidence: 0.0, ..says(RegionVerdict::Ejected, 0.0) }]), None);
    }

    #[test]
    fn a_region_that_cannot_connect_is_not_believed_alone() {
        let broken = RegionReport { ours: true, ..says(RegionVerdict::Ejected, 0.0) };
        assert_eq!(elsewhere(&[broken]), None);
        let beside = elsewhere(&[broken, says(RegionVerdict::Healthy, 1.0)]).unwrap();
        assert!(!beside.degraded && beside.success == 1.0 && beside.regions == 1);
        assert!(elsewhere(&[broken, broken]).unwrap().degraded);
    }
}

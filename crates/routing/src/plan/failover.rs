//! Decides when a failover is exempt from the retry budget.

use crate::Settings;
use crate::gate::Gate;
use crate::record::Considered;

/// Whether an endpoint can take the requests of a failed one outside the retry budget: it is within its limits, not slow, and rarely fails.
pub(super) fn can_absorb_failover(settings: &Settings, target: &Considered) -> bool {
    target.gate == Gate::Open
        && target.slow == 0
        && f64::from(target.remaining) >= settings.headroom_rate_share
        && target.failures <= (FAILOVER_FAILURE_SHARE * target.samples).max(1.0)
}

/// Above the usual error rate of a provider. One failure is always tolerated.
const FAILOVER_FAILURE_SHARE: f32 = 0.1;

//! How long an attempt may wait for its first token: until that is evidence, and until it fails over.

use std::time::Duration;

use super::{AttemptPlan, CandidateState, Plan};
use crate::health::{Baseline, Health, State};
use crate::record::Considered;
use crate::{ReasoningEffort, Settings, Snapshot, Timestamp};

/// When an attempt without a first token fails over, by the operator's settings.
#[derive(Clone, Copy, Debug)]
pub(super) enum FailoverTimeout {
    None,
    /// From its start.
    Total(Duration),
    /// From its last sign of life.
    Silence(Duration),
}

impl FailoverTimeout {
    pub(super) fn left(self, waited: Duration, silent: Duration) -> Duration {
        match self {
            Self::None => Duration::MAX,
            Self::Total(timeout) => timeout.saturating_sub(waited),
            Self::Silence(timeout) => timeout.saturating_sub(silent),
        }
    }
}

impl Plan {
    /// How long a provider may be silent by default, as with the official SDKs.
    pub const MAX_SILENCE: Duration = Duration::from_secs(600);

    /// After this long, the wait for a first token or a whole response is evidence.
    pub(super) fn overdue_after(&self, baseline: Option<Baseline>, settings: &Settings) -> Duration {
        let Some(baseline) = baseline else { return without_baseline(settings) };
        seconds(baseline.p95 * OVERDUE_FACTOR + self.prefill()).max(MIN_OVERDUE.min(settings.first_token_timeout_least))
    }

    /// After this long, an attempt that cannot be raced is abandoned at an endpoint that is down.
    pub(super) fn usual_timeout(&self, baseline: Option<Baseline>, settings: &Settings) -> Duration {
        let Some(baseline) = baseline else { return without_baseline(settings) };
        seconds(baseline.p95 * settings.first_token_timeout_factor + self.prefill()).max(settings.first_token_timeout_least)
    }

    /// For an attempt that has an alternative.
    pub(super) fn failover_timeout(&self, chosen: &Considered, snapshot: &Snapshot) -> FailoverTimeout {
        let settings = snapshot.settings();
        let needs = &self.intent.needs;
        // The provider writes a response that is not streamed before it sends the first byte.
        let writing = match needs.max_output {
            _ if !needs.buffered => Duration::ZERO,
            Some(output) => seconds(
                settings.first_token_timeout_factor * f64::from(output)
                    / chosen.speed.map_or(settings.speed_guess, f64::from).max(LEAST_SPEED),
            ),
            None => return FailoverTimeout::None,
        };
        match snapshot.models()[snapshot.endpoint(chosen.endpoint).model().get()].spec.first_token_timeout {
            Some(configured) => FailoverTimeout::Total(configured.saturating_add(writing)),
            None if needs.effort == ReasoningEffort::High => FailoverTimeout::None,
            None => FailoverTimeout::Silence(settings.first_token_timeout_most.saturating_add(writing)),
        }
    }

    /// The silence before a first token that ends any attempt. A longer timeout of the operator's extends the default.
    pub(super) fn max_silence(&self, snapshot: &Snapshot, model: crate::ModelIndex) -> Duration {
        let configured = || snapshot.models()[model.get()].spec.first_token_timeout.unwrap_or(snapshot.settings().first_token_timeout_most);
        self.intent.max_silence.unwrap_or_else(|| configured().max(Self::MAX_SILENCE))
    }

    /// Whether another candidate has a credential that is neither blocked nor paused. That may change while an attempt waits.
    pub(super) fn can_fail_over(&self, snapshot: &Snapshot, health: &Health, attempt: &AttemptPlan, now: Timestamp) -> bool {
        let mut others = self.candidates.iter().filter(|one| one.endpoint != attempt.endpoint && one.state == CandidateState::Untried);
        others.any(|one| {
            let has_account = |state: &mut State| self.accounts(state, one.endpoint, snapshot, health, now, |_| ()).is_ok();
            health.cell(one.endpoint).is_some_and(|cell| cell.with(has_account))
        })
    }

    /// Seconds that a provider may need for the prompt. The baseline may come from cached prompts, and this one may not be cached.
    pub(super) fn prefill(&self) -> f64 {
        f64::from(self.intent.needs.prompt_tokens) / PREFILL_SPEED
    }
}

/// When a wait is overdue if nothing is known of the endpoint.
pub(super) fn without_baseline(settings: &Settings) -> Duration {
    settings.first_token_timeout_most.min(Duration::from_secs(120))
}

/// Cheaper than `Duration::from_secs_f64`, and it saturates.
pub(super) fn seconds(seconds: f64) -> Duration {
    Duration::from_micros((seconds * 1e6) as u64)
}

/// A wait is overdue at this multiple of its p95.
pub(super) const OVERDUE_FACTOR: f64 = 2.0;
/// A shorter wait may be a retransmission or a garbage collection, however fast the endpoint usually is.
pub(super) const MIN_OVERDUE: Duration = Duration::from_secs(2);
/// Uncached prompt tokens per second at a slow provider.
const PREFILL_SPEED: f64 = 4_000.0;
/// Tokens per second; keeps the wait finite.
const LEAST_SPEED: f64 = 0.1;

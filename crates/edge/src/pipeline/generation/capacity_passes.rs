//! What a generation holds of vendor limits, and what these learn from its attempts.

use std::sync::Arc;
use std::time::Duration;

use tidegate_capacity::{Claim, Tokens};
use tidegate_routing::{AttemptEnd, AttemptPlan, RateHint};

use super::Generation;
use crate::active_config::auth::AuthFailure;
use crate::capacity::{ActivePool, Gate, Limit, Pass};
use crate::spend::bill::Bill;
use crate::spend::ledger::micro_dollars;
use crate::traffic::failure::AttemptFailure;

/// Only a request that has met a vendor limit has one.
#[derive(Default)]
pub(crate) struct Passes {
    /// By the number of the attempt.
    held: Vec<(u8, Pass)>,
    /// A request counts once as demand at each gate.
    claims: Vec<(Arc<Gate>, Claim)>,
    /// The time that it has waited.
    pub(crate) waited: Duration,
    /// Why its API key has stopped working meanwhile.
    pub(crate) revoked: Option<AuthFailure>,
    /// The pool that had no room for it.
    pub(crate) spilled_from: Option<Arc<ActivePool>>,
}

impl Generation {
    pub(crate) fn passes(&mut self) -> &mut Passes {
        self.passes.get_or_insert_default()
    }

    #[inline]
    pub(crate) fn has_passes(&self) -> bool {
        self.passes.is_some()
    }

    /// Its estimated use of a limit.
    pub(crate) fn claim(&mut self, limit: &Limit, max_output: Option<u32>) -> Claim {
        let context = &self.context;
        let input = self.admission.prompt_tokens;
        let claims = &mut self.passes.get_or_insert_default().claims;
        claims.iter().find(|(gate, _)| Arc::ptr_eq(gate, &limit.gate)).map(|(_, claim)| *claim).unwrap_or_else(|| {
            let claim = limit.gate.with(|limiter, now| limiter.offer(context.flow(), input, max_output, now));
            claims.push((Arc::clone(&limit.gate), claim));
            claim
        })
    }

    pub(crate) fn hold(&mut self, attempt: &AttemptPlan, pass: Pass) {
        self.passes().held.push((attempt.number, pass));
    }

    /// Waiting for a vendor's limit is no overhead of the gateway.
    pub(crate) fn waited(&mut self, time: Duration) {
        self.passes().waited += time;
        if self.times.sent.is_none() {
            self.times.complete = self.times.complete + time;
        }
    }

    /// A provider has responded to the attempt in progress, with these headers.
    #[cold]
    pub(crate) fn accepted(&self, rate: Option<RateHint>) {
        let number = self.current.as_ref().map(|current| current.plan.number);
        let held = self.passes.iter().flat_map(|passes| &passes.held).find(|(own, _)| Some(*own) == number);
        if let (Some((_, pass)), Some(rate)) = (held, rate) {
            pass.gate().with(|limiter, now| limiter.headers(rate.remaining_ratio.into(), rate.reset, now));
        }
    }

    /// A failed attempt has used nothing. A 429 lowers the limit of its account, or begins one.
    pub(crate) fn not_accepted(&mut self, attempt: &AttemptPlan, failed: &AttemptFailure) {
        if let Some(passes) = &mut self.passes {
            passes.held.retain(|(number, _)| *number != attempt.number);
        }
        if failed.end == AttemptEnd::RateLimited && !self.context.state.experiments.is_empty() {
            let pace = &self.worker.shared.health.quality.copy_pace;
            pace.throttled(&self.context.state.target(attempt.endpoint).provider.info.slug, self.now());
        }
        // Another service tier has a limit of its own.
        let is_standard = self.plan.as_ref().is_none_or(|plan| plan.needs().scope.tier == 0);
        if failed.end == AttemptEnd::RateLimited && is_standard && !self.is_copy() {
            let state = &self.context.state;
            let asked = failed.details.retry_after;
            let block = asked.unwrap_or(state.snapshot.settings().rate_limit_block).min(state.snapshot.settings().retry_after_cap);
            state.target(attempt.endpoint).limits.get_or_init(Box::default).rejected(attempt.credential, self.context.flow(), block);
        }
    }

    #[cold]
    pub(super) fn settle_passes(&self, passes: Passes, bill: &Bill) {
        let usage = &bill.usage;
        let served = self.attempts.last().filter(|note| note.end == AttemptEnd::Success).map(|note| note.plan.number);
        let used = Tokens { input: usage.prompt_tokens, cached: usage.cached_tokens, output: usage.completion_tokens };
        for (number, pass) in passes.held {
            pass.settle(Some(used).filter(|used| Some(number) == served && used.input > 0));
        }
        if let Some(pool) = passes.spilled_from.filter(|_| served.is_some()) {
            self.worker.shared.metrics.pools.spillover(&pool.name).inc_by(micro_dollars(bill.charge.total));
        }
    }
}

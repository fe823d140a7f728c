//! Lets an attempt pass the limit of its account, or finds it another endpoint, or makes it wait.
//!
//! A request waits between attempts, so the time counts against no endpoint, and it holds no place at one.

use std::sync::Arc;
use std::time::Duration;

use tidegate_routing::{AttemptEnd, AttemptPlan, BlockReason, EndpointIndex, Exhausted, Next, Reason, Timestamp};
use tidegate_wire::Call;
use tokio::runtime::Handle;

use super::generation::Generation;
use crate::capacity::{Limit, Pass};
use crate::error::NoCapacity;
use crate::metrics::pools::PoolOutcome;

/// The size of a request, besides its prompt.
#[derive(Clone, Copy)]
pub(crate) struct Load {
    pub(crate) max_output: Option<u32>,
    /// The memory that it holds while it waits.
    pub(crate) bytes: usize,
}

impl Load {
    #[inline]
    pub(crate) fn of(call: &Call) -> Self {
        Self { max_output: call.max_output(), bytes: call.as_sent().len() }
    }
}

/// Whether [`admit`] has nothing to do with this proposal.
#[inline]
pub(crate) fn is_unlimited(generation: &Generation, next: &Next) -> bool {
    let is_free = |attempt: &AttemptPlan| generation.context.state.target(attempt.endpoint).limits.get().is_none();
    matches!(next, Next::Attempt(attempt) if is_free(attempt) && !generation.has_passes())
}

/// The first attempt from `next` on that may be sent.
pub(crate) async fn admit(generation: &mut Generation, load: Load, mut next: Next) -> Result<Next, NoCapacity> {
    // The attempts that found no room, and the pass that waiting has earned.
    let mut full: Vec<(AttemptPlan, Limit)> = Vec::new();
    let mut earned: Option<Pass> = None;
    loop {
        match next {
            Next::Attempt(attempt) if let Some(until) = honored_pause(generation, &attempt) => {
                generation.plan().into_iter().for_each(|plan| plan.take_back());
                let blocked_by = Some(BlockReason::RateLimited);
                next = Next::Exhausted(Exhausted { reason: Reason::Blocked { until }, attempts: attempt.number - 1, blocked_by });
                continue;
            }
            Next::Attempt(attempt) if may_take(generation, &attempt, full.first()) => {
                let Some(limit) = limit_at(generation, &attempt) else { return Ok(sent(generation, attempt, None, &full)) };
                if take_pass(generation, load, &attempt, &limit, earned.take()) || waits_for_cache(generation, load, &attempt, &limit).await
                {
                    return Ok(sent(generation, attempt, Some(&limit), &full));
                }
                generation.plan().into_iter().for_each(|plan| plan.hold_back(&attempt));
                full.push((attempt, limit));
            }
            _ if !full.is_empty() => {
                generation.plan().into_iter().for_each(|plan| plan.take_back());
                let (attempt, limit) = soonest(generation, load, &full);
                drop(earned.take());
                earned = Some(wait(generation, load, &attempt, &limit).await?);
                generation.plan().into_iter().for_each(|plan| plan.reopen(attempt.endpoint, attempt.credential));
                full.clear();
            }
            _ => {
                drop(earned.take());
                let Some(pass) = Box::pin(outlast_block(generation, load)).await else {
                    count_throttled(generation);
                    return Ok(next);
                };
                earned = pass;
            }
        }
        let Some(proposed) = generation.propose() else { return Ok(next) };
        next = proposed;
    }
}

/// A batch's lines wait for any pause, and a pool's requests for the vendor's `Retry-After`.
/// Others that have nowhere else to go are sent, as they would be directly.
fn honored_pause(generation: &mut Generation, attempt: &AttemptPlan) -> Option<Timestamp> {
    let context = Arc::clone(&generation.context);
    let (until, named) = generation.plan()?.paused_until(&context.state.snapshot, &context.state.health, attempt)?;
    if generation.deferral().is_some() {
        Some(until)
    } else {
        named.filter(|_| limit_at(generation, attempt).is_some_and(|limit| limit.pool.is_some()))
    }
}

/// A conversation that is cached at this endpoint waits briefly, because its turn costs many times as much at another. True if it has a pass then.
async fn waits_for_cache(generation: &mut Generation, load: Load, attempt: &AttemptPlan, limit: &Limit) -> bool {
    let longest = max_wait(generation, limit).min(WAIT_FOR_CACHE);
    let claim = generation.claim(limit, load.max_output);
    let is_worth_it = limit.pool.is_some()
        && generation.cached_at() == Some(attempt.endpoint)
        && limit.gate.with(|limiter, now| limiter.wait_of(&claim, now)) < longest;
    if !is_worth_it {
        return false;
    }
    let pass = Box::pin(wait_at_most(generation, load, limit, longest)).await;
    pass.map(|pass| generation.hold(attempt, pass)).is_ok()
}

/// Counts a request that ends because the vendor throttles a pool's account.
fn count_throttled(generation: &mut Generation) {
    let context = Arc::clone(&generation.context);
    let state = &context.state;
    let now = generation.now();
    let last = generation.attempts().last().map(|note| (note.end, note.plan.endpoint, note.plan.credential));
    let account = match last {
        Some((end, endpoint, credential)) => (end == AttemptEnd::RateLimited).then_some((endpoint, credential)),
        None => {
            generation.plan().and_then(|plan| plan.first_unblocked(&state.snapshot, &state.health, now)).map(|found| (found.1, found.2))
        }
    };
    if let Some((endpoint, credential)) = account
        && let Some(limit) =
            state.target(endpoint).limits.get().and_then(|limits| limits.of(credential)).filter(|limit| limit.pool.is_some())
    {
        count(generation, endpoint, &limit, PoolOutcome::Rejected);
    }
}

/// For a hedge, which never waits.
pub(crate) fn has_room(generation: &mut Generation, load: Load, attempt: &AttemptPlan) -> bool {
    limit_at(generation, attempt).is_none_or(|limit| take_pass(generation, load, attempt, &limit, None))
}

/// For work that the provider has begun by itself. It counts, whether or not there is room.
pub(crate) fn count_regardless(generation: &mut Generation, load: Load, attempt: &AttemptPlan) {
    if let Some(limit) = limit_at(generation, attempt) {
        let claim = generation.claim(&limit, load.max_output);
        generation.hold(attempt, limit.gate.pass(claim));
        sent(generation, *attempt, Some(&limit), &[]);
    }
}

fn limit_at(generation: &Generation, attempt: &AttemptPlan) -> Option<Limit> {
    generation.context.state.target(attempt.endpoint).limits.get()?.of(attempt.credential)
}

/// After an account without room, any class may try another account of the endpoint. None spills to an endpoint that is down or paused.
fn may_take(generation: &Generation, attempt: &AttemptPlan, full: Option<&(AttemptPlan, Limit)>) -> bool {
    let is_last_resort = || generation.decision().is_some_and(|all| all.attempts.last().is_some_and(|choice| choice.is_last_resort(all)));
    full.is_none_or(|(first, limit)| (first.endpoint == attempt.endpoint || overflow(generation, limit).0) && !is_last_resort())
}

/// Whether this request spills, and its longest wait.
fn overflow(generation: &Generation, limit: &Limit) -> (bool, Duration) {
    match &limit.pool {
        _ if generation.context.is_internal => (true, Duration::ZERO),
        Some(pool) => pool.config.overflow(generation.context.hints.priority),
        None => (true, WAIT_WITHOUT_POOL),
    }
}

fn max_wait(generation: &mut Generation, limit: &Limit) -> Duration {
    let left = overflow(generation, limit).1.saturating_sub(generation.passes().waited);
    left.min(generation.deadline().since(generation.now()) / 2)
}

fn take_pass(generation: &mut Generation, load: Load, attempt: &AttemptPlan, limit: &Limit, earned: Option<Pass>) -> bool {
    let claim = generation.claim(limit, load.max_output);
    // An endpoint that is down would stay so without its probes.
    let is_probe = attempt.probe || (generation.context.is_internal && tidegate_ledger::is_probe_key(&generation.context.principal.name));
    let earned = earned.filter(|pass| Arc::ptr_eq(pass.gate(), &limit.gate));
    let pass = earned.or_else(|| if is_probe { Some(limit.gate.pass(claim)) } else { limit.gate.try_pass(claim) });
    pass.map(|pass| generation.hold(attempt, pass)).is_some()
}

/// Counts an attempt that goes ahead.
fn sent(generation: &mut Generation, attempt: AttemptPlan, limit: Option<&Limit>, full: &[(AttemptPlan, Limit)]) -> Next {
    if let Some((first, limit)) = full.first() {
        count(generation, first.endpoint, limit, PoolOutcome::Spilled);
        generation.passes().spilled_from.clone_from(&limit.pool);
    }
    if let Some(pool) = limit.and_then(|limit| limit.pool.as_ref()) {
        let waited = generation.passes().waited;
        let priority = generation.context.flow().priority;
        generation.worker.shared.metrics.pools.sent(&pool.name, priority, waited);
    }
    Next::Attempt(attempt)
}

fn count(generation: &Generation, endpoint: EndpointIndex, limit: &Limit, outcome: PoolOutcome) {
    let shared = &generation.worker.shared;
    let context = &generation.context;
    let target = context.state.target(endpoint);
    let limited_by = match &limit.pool {
        Some(pool) => {
            shared.metrics.pools.requests(&pool.name, context.flow().priority, outcome).inc();
            format!("the pool {}", pool.name)
        }
        None => {
            shared.metrics.pools.throttled(&target.provider.info.slug, outcome).inc();
            "the rate limit that was learned from its 429s".to_owned()
        }
    };
    shared.records.notes.add(&context.arrived.id, format!("{} had no room in {limited_by}", target.name));
}

/// Of several accounts without room, the one to wait for.
fn soonest(generation: &mut Generation, load: Load, full: &[(AttemptPlan, Limit)]) -> (AttemptPlan, Limit) {
    let wait = |(_, limit): &&(AttemptPlan, Limit)| {
        let claim = generation.claim(limit, load.max_output);
        limit.gate.with(|limiter, now| limiter.wait_of(&claim, now))
    };
    full.iter().min_by_key(wait).unwrap_or(&full[0]).clone()
}

async fn wait(generation: &mut Generation, load: Load, attempt: &AttemptPlan, limit: &Limit) -> Result<Pass, NoCapacity> {
    let longest = max_wait(generation, limit);
    wait_at_most(generation, load, limit, longest).await.map_err(|retry_after| {
        if retry_after.is_some() {
            count(generation, attempt.endpoint, limit, PoolOutcome::Rejected);
        }
        NoCapacity {
            pool: limit.pool.as_ref().map(|pool| Arc::clone(&pool.name)),
            priority: generation.context.flow().priority,
            retry_after: retry_after.unwrap_or_default(),
        }
    })
}

/// The error is the time until there would be room; `None` if the request's key or batch has ended meanwhile.
async fn wait_at_most(generation: &mut Generation, load: Load, limit: &Limit, max_wait: Duration) -> Result<Pass, Option<Duration>> {
    let claim = generation.claim(limit, load.max_output);
    let began = generation.now();
    let deferral = generation.deferral();
    let shared = Arc::clone(&generation.worker.shared);
    let principal = Arc::clone(&generation.context.principal);
    let key_failure = || shared.access.keys.load().usable(&principal.public_id, shared.clock.unix_seconds()).err();
    // The holder of a token is not among the keys.
    let has_key = key_failure().is_none();
    let is_outdated = || deferral.as_ref().map_or_else(|| has_key && key_failure().is_some(), |line| (line.is_outdated)());
    let outdated = async {
        while !is_outdated() {
            tokio::time::sleep(LOOK_EVERY).await;
        }
    };
    let pass = match limit.gate.enqueue(claim, load.bytes, max_wait) {
        Ok(wait) => {
            if wait.is_first {
                generation.worker.spawn_detached(&Handle::current(), "capacity-queue", Arc::clone(&limit.gate).release());
            }
            let pass = tokio::select! {
                pass = wait.at_most(max_wait) => pass,
                () = outdated => None,
            };
            pass.ok_or_else(|| limit.gate.with(|limiter, now| limiter.wait_of(&claim, now)))
        }
        Err(retry_after) => Err(retry_after),
    };
    generation.waited(generation.now().since(began).max(LEAST_WAIT));
    // Its batch admits such a line again, or not at all.
    let is_recalled = is_outdated();
    if is_recalled && deferral.is_none() {
        generation.passes().revoked = key_failure();
    }
    if is_recalled { Err(None) } else { pass.map_err(Some) }
}

/// Waits for the end of a vendor's `Retry-After`, if that is soon. Without a pool, only a request does whose user has not caused it, and it
/// then has a pass. `None` if it has not waited.
async fn outlast_block(generation: &mut Generation, load: Load) -> Option<Option<Pass>> {
    let context = Arc::clone(&generation.context);
    let now = generation.now();
    let state = &context.state;
    let (until, endpoint, credential): (Timestamp, _, _) = generation.plan()?.first_unblocked(&state.snapshot, &state.health, now)?;
    let limit = state.target(endpoint).limits.get()?.of(credential)?;
    let claim = generation.claim(&limit, load.max_output);
    let waited = generation.passes().waited;
    let retry_in = limit.gate.with(|limiter, now| limiter.retry_in(&claim, waited, now));
    // A batch's line waits for the whole pause, and is tried again by its batch.
    let is_of_client = !context.is_internal && generation.deferral().is_none();
    let (pause, longest) = match retry_in {
        None if limit.pool.is_none() => return None,
        Some(pause) if limit.pool.is_none() && is_of_client => (pause, generation.deadline().since(now) / 2),
        Some(_) | None => (until.since(now), max_wait(generation, &limit)),
    };
    if pause > longest {
        return None;
    }
    // Timers may be a millisecond early by the edge's clock.
    tokio::time::sleep(pause + LEAST_WAIT).await;
    generation.waited(generation.now().since(now));
    generation.plan()?.reopen(endpoint, credential);
    Some(limit.pool.is_none().then(|| limit.gate.pass(claim)))
}

/// How often a waiting request looks at its key, or a line at its batch.
const LOOK_EVERY: Duration = Duration::from_millis(250);
const WAIT_FOR_CACHE: Duration = Duration::from_secs(5);
const WAIT_WITHOUT_POOL: Duration = Duration::from_secs(1);
/// Each round uses up some of the time that a request may wait, so that the rounds end.
const LEAST_WAIT: Duration = Duration::from_millis(1);

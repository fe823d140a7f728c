//! One edge's use of one vendor limit: which requests pass, which wait, and for how long.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::amounts::Amounts;
use crate::backoff::Backoff;
use crate::buckets::{Buckets, MOST_DEBT};
use crate::demand::Meters;
use crate::lease::divide;
use crate::throttle::Throttle;
use crate::{Demand, FairQueue, Flow, Lease, PoolLimits, Preset, Priority, Ticket, Tokens};

/// A declared vendor limit.
#[derive(Debug, Clone, PartialEq)]
pub struct Pool {
    /// What the vendor allows.
    pub limits: PoolLimits,
    /// How much of the limits on tokens may be sent at once after a pause.
    pub burst: Duration,
    /// The same for the limit on requests.
    pub request_burst: Duration,
    /// Whether the vendor's count starts again each minute. Nothing carries over then, so each minute keeps room for a burst, and batches save nothing.
    pub has_fixed_window: bool,
    /// Guaranteed shares, by [`Flow::workspace`].
    pub guarantees: BTreeMap<u64, f64>,
    /// The most bytes of waiting requests.
    pub queue_bytes: usize,
}

impl Default for Pool {
    fn default() -> Self {
        Preset::OTHER.pool(PoolLimits::default())
    }
}

/// A request's estimated use. Once it has passed, it must be [settled](Limiter::settle).
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    flow: Flow,
    input: u32,
    max_output: Option<u32>,
    /// What it will probably count, and what is held for it until it ends.
    amounts: Amounts,
    held: Amounts,
    is_reserved: bool,
    /// See [`Throttle::sample`].
    sample: u64,
}

/// What a limiter has done lately.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    /// `None` without a lease.
    pub share: Option<f64>,
    /// The part of its share that the vendor's responses leave.
    pub scale: f64,
    /// The rate of each workspace, in the limit that this edge uses most.
    pub used: Vec<(u64, f64)>,
    /// By class.
    pub waiting: [usize; 3],
}

/// `T` is how a waiting request is woken. Without a lease, it holds a flood to the limit that it learns from 429s.
#[derive(Debug)]
pub struct Limiter<T> {
    pool: Pool,
    source: Source,
    /// The limit in force, per second.
    limit: Option<Amounts>,
    /// What the rates of the lease are multiplied by.
    scale: f64,
    buckets: Buckets,
    backoff: Backoff,
    throttle: Throttle,
    meters: Meters,
    queue: FairQueue<(Claim, usize, T)>,
    queued_bytes: usize,
    /// When each class last had nobody waiting.
    was_empty: [Duration; 3],
    /// A class counts as overloaded for one burst after it has had a queue for long.
    overloaded_until: [Duration; 3],
    now: Duration,
    ticked: Duration,
    /// When the last lease came.
    leased: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Learned,
    /// The only edge has the whole pool.
    Alone,
    Leader,
}

impl<T> Limiter<T> {
    /// One without a lease.
    #[must_use]
    pub fn new(pool: Pool, now: Duration) -> Self {
        let mut buckets = Buckets::default();
        buckets.set(&Lease { rates: [1.0; 3], ..Lease::default() });
        Self {
            pool,
            source: Source::Learned,
            limit: None,
            scale: 1.0,
            buckets,
            backoff: Backoff::default(),
            throttle: Throttle::default(),
            meters: Meters::default(),
            queue: FairQueue::default(),
            queued_bytes: 0,
            was_empty: [now; 3],
            overloaded_until: [now; 3],
            now,
            ticked: now,
            leased: now,
        }
    }

    /// The declaration has changed. An account that was not declared before counts as idle.
    pub fn configure(&mut self, pool: Pool) {
        if self.pool.limits == PoolLimits::default() {
            self.buckets.fill();
        }
        self.pool = pool;
    }

    /// No other edge uses the pool.
    pub fn own_whole_pool(&mut self) {
        self.source = Source::Alone;
    }

    /// It holds until the next one, however long that takes.
    pub fn take_lease(&mut self, lease: &Lease, now: Duration) {
        self.advance(now);
        self.source = Source::Leader;
        self.leased = now;
        self.buckets.set(lease);
    }

    /// Whether it has no lease, and no recent 429 to learn from.
    #[must_use]
    pub fn is_idle(&self, now: Duration) -> bool {
        self.source == Source::Learned && self.throttle.is_over(now) && self.queue.is_empty()
    }

    /// Counts a request as demand, whatever becomes of it. `input` is the estimate of its prompt.
    pub fn offer(&mut self, flow: Flow, input: u32, max_output: Option<u32>, now: Duration) -> Claim {
        self.advance(now);
        let amounts = self.meters.offer(flow, &self.pool.limits, input, max_output);
        // Only a declared limit says what a request may hold.
        let held = match self.source {
            Source::Learned => amounts,
            Source::Alone | Source::Leader => self.pool.limits.while_running(amounts, input, max_output, self.meters.held_part(flow)),
        };
        Claim { flow, input, max_output, amounts, held, is_reserved: false, sample: self.throttle.sample() }
    }

    /// Lets a request pass if there is room, and nobody waits who would be before it.
    pub fn try_pass(&mut self, claim: Claim, now: Duration) -> Option<Claim> {
        self.advance(now);
        if self.is_pacing() && !self.meters.floods(claim.flow) {
            return Some(self.pass(claim));
        }
        if !self.pause().is_zero() {
            return None;
        }
        let Flow { priority, workspace, .. } = claim.flow;
        let is_reserved =
            self.buckets.reserved_wait(priority, workspace) == 0.0 && self.queue.head_of_workspace(priority, workspace).is_none();
        let has_room = self.class_wait(&claim) == 0.0;
        if self.limit.is_none() || is_reserved || (has_room && self.queue.waiting_in(priority) == 0) {
            return Some(self.pass(Claim { is_reserved, ..claim }));
        }
        None
    }

    /// Seconds until it fits into what all classes have saved, beyond its own class's part of that. Other workspaces' shares stay untouched.
    /// This is for a burst: an overloaded class would leave the others nothing.
    fn savings_wait(&self, claim: &Claim) -> f64 {
        let priority = claim.flow.priority;
        if priority == Priority::Batch || self.source == Source::Learned || self.now < self.overloaded_until[priority as usize] {
            return f64::INFINITY;
        }
        let others = self.pool.guarantees.iter().filter(|(workspace, _)| **workspace != claim.flow.workspace);
        let kept = self.burst() * others.map(|(_, share)| share).sum::<f64>();
        self.buckets.savings_wait(priority, self.cost(claim.held), kept, self.burst())
    }

    /// Seconds until its class has room for it, if nobody were before it.
    fn class_wait(&self, claim: &Claim) -> f64 {
        let wait = self.buckets.class_wait(claim.flow.priority);
        if wait == 0.0 { wait } else { wait.min(self.savings_wait(claim)) }
    }

    /// In seconds of each limit.
    fn burst(&self) -> Amounts {
        let tokens = self.pool.burst.as_secs_f64();
        Amounts([self.pool.request_burst.as_secs_f64(), tokens, tokens, tokens]) * self.scale
    }

    /// Lets a request pass whether or not there is room.
    pub fn pass(&mut self, claim: Claim) -> Claim {
        self.buckets.charge(claim.flow, claim.is_reserved, self.cost(claim.held));
        self.meters.sent(claim.flow, claim.amounts);
        self.throttle.sent(claim.amounts);
        Claim { sample: self.throttle.sample(), ..claim }
    }

    /// When to send a request again whose 429 is caused by another user's flood; `None` if it is not, or if it has `waited` long enough.
    ///
    /// That does not depend on a learned limit. Learning takes seconds, and at a small account those are a large part of an agent's requests.
    pub fn retry_in(&mut self, claim: &Claim, waited: Duration, now: Duration) -> Option<Duration> {
        self.advance(now);
        let is_protected = self.is_pacing() && !self.meters.floods(claim.flow);
        let is_crowded_out = is_protected || (!self.throttle.is_disproved(now) && self.meters.is_beside_flood(claim.flow));
        let pause = self.throttle.pause(now).max(SHORTEST_RETRY);
        (self.source == Source::Learned && is_crowded_out && waited + pause <= LONGEST_CROWDED_OUT).then_some(pause)
    }

    fn is_pacing(&self) -> bool {
        self.source == Source::Learned && self.limit.is_some()
    }

    /// How long a flood still stays away after a 429.
    fn pause(&self) -> Duration {
        if self.is_pacing() { self.throttle.pause(self.now) } else { Duration::ZERO }
    }

    /// Queues a request of `bytes`. The waiters that it displaces are dropped.
    ///
    /// # Errors
    /// The time until it could pass, if that is clearly more than `max_wait`, or if the queue is full.
    pub fn enqueue(&mut self, claim: Claim, bytes: usize, max_wait: Duration, waiter: T, now: Duration) -> Result<Ticket, Duration> {
        let wait = self.wait_of(&claim, now);
        let flow = claim.flow;
        // New demand gets a larger lease within seconds, and higher classes may end at any time.
        let lease_may_grow = self.source == Source::Leader && now < self.was_empty[flow.priority as usize] + LEASE_DELAY;
        let with_whole_pool = (self.buckets.debt(flow.priority) + self.queue.cost_ahead(flow)) / self.scale;
        let is_hopeless = wait > max_wait && (!lease_may_grow || with_whole_pool > max_wait.as_secs_f64());
        if max_wait <= self.pause() || (is_hopeless && self.queue.waiting_of(flow) > 0) {
            return Err(wait);
        }
        let bytes = bytes.max(LEAST_BYTES);
        while self.queued_bytes + bytes > self.pool.queue_bytes && !self.queue.is_empty() {
            self.leave(self.queue.victim_for(flow).ok_or(wait)?);
        }
        self.queued_bytes += bytes;
        Ok(self.queue.push(flow, self.buckets.weight(flow), self.cost(claim.amounts).dominant(), (claim, bytes, waiter)))
    }

    /// A waiting request gives up. False if it has passed or was displaced.
    pub fn leave(&mut self, ticket: Ticket) -> bool {
        self.queue.remove(ticket).inspect(|(_, bytes, _)| self.queued_bytes -= bytes).is_some()
    }

    /// The waiting requests that pass now, and when to ask again: `None` if nobody waits.
    pub fn release(&mut self, now: Duration) -> (Vec<(Claim, T)>, Option<Duration>) {
        self.advance(now);
        let mut passed = Vec::new();
        let mut next = f64::INFINITY;
        let reserved = self.buckets.reservations().into_iter().map(|(priority, workspace)| (priority, Some(workspace)));
        for (priority, workspace) in reserved.chain(Priority::ALL.map(|priority| (priority, None))) {
            while let Some(ticket) =
                workspace.map_or_else(|| self.queue.head_of_class(priority), |one| self.queue.head_of_workspace(priority, one))
            {
                let in_class = || self.queue.get(ticket).map_or(0.0, |(claim, ..)| self.class_wait(claim));
                let wait = workspace.map_or_else(in_class, |one| self.buckets.reserved_wait(priority, one)).max(self.pause().as_secs_f64());
                if wait > 0.0 && self.limit.is_some() {
                    next = next.min(wait / self.scale);
                    break;
                }
                let served = if workspace.is_some() { self.queue.serve_reserved(ticket) } else { self.queue.serve(ticket) };
                let Some((claim, bytes, waiter)) = served else { break };
                self.queued_bytes -= bytes;
                passed.push((self.pass(Claim { is_reserved: workspace.is_some(), ..claim }), waiter));
            }
        }
        (passed, (!self.queue.is_empty()).then(|| Duration::from_secs_f64(next.clamp(SHORTEST_PAUSE, TICK.as_secs_f64()))))
    }

    /// The time until a request like this would pass, at the present rates.
    pub fn wait_of(&mut self, claim: &Claim, now: Duration) -> Duration {
        self.advance(now);
        let flow = claim.flow;
        let priority = claim.flow.priority;
        let left = self.buckets.rate(priority) * self.scale - self.cost(self.meters.sent_above(priority)).dominant();
        let in_class = (self.buckets.debt(priority) + self.queue.cost_ahead(flow)) / left.max(LEAST_RATE);
        let reserved = (self.buckets.reserved_rate(flow) * self.scale).max(LEAST_RATE);
        let in_reserve =
            self.buckets.reserved_wait(priority, flow.workspace) + self.queue.cost_of_workspace(priority, flow.workspace) / reserved;
        let by_savings = (self.savings_wait(claim) + self.queue.cost_ahead(flow)) / self.scale;
        Duration::from_secs_f64(in_class.min(in_reserve).min(by_savings).clamp(0.0, LONGEST_WAIT)).max(self.pause())
    }

    /// Corrects the estimate of a request that has passed. `None` if the vendor has counted nothing.
    pub fn settle(&mut self, claim: &Claim, used: Option<Tokens>, now: Duration) {
        self.advance(now);
        let limits = self.pool.limits;
        let counted =
            used.map(|used| limits.of_request(limits.counted_input(used), used.output as f64, claim.max_output)).unwrap_or_default();
        self.buckets.charge(claim.flow, claim.is_reserved, self.cost(counted) - self.cost(claim.held));
        self.meters.sent(claim.flow, counted - claim.amounts);
        match used {
            Some(used) => self.meters.learn(claim.flow, &limits, claim.input, used),
            None => self.throttle.take_back(claim.amounts, claim.sample),
        }
    }

    /// The vendor has responded to `flow` with 429, and wants a pause of `block`.
    pub fn rejected(&mut self, flow: Flow, block: Duration, now: Duration) {
        self.advance(now);
        if self.source == Source::Learned {
            self.throttle.rejected(block, self.meters.rejected(flow), now);
            // Debts are in seconds of the limit, which has just changed.
            self.buckets.empty();
        } else {
            self.backoff.rejected();
        }
    }

    /// The vendor's headers say which share of its tightest limit remains, and when that is full again.
    pub fn headers(&mut self, remaining: f64, reset: Option<Duration>, now: Duration) {
        self.advance(now);
        self.backoff.headers(remaining, reset);
    }

    /// What to report to the leader.
    pub fn demands(&mut self, now: Duration) -> Vec<Demand> {
        self.advance(now);
        self.demands_of(self.pool.limits.per_second())
    }

    /// What it has done lately.
    pub fn status(&mut self, now: Duration) -> Status {
        self.advance(now);
        let used: Vec<(u64, Amounts)> = self.meters.used().map(|(id, used)| (id, used.over(self.pool.limits.per_second()))).collect();
        let total = used.iter().fold(Amounts::default(), |sum, (_, used)| sum + *used);
        let most = (0..total.0.len()).max_by(|a, b| total.0[*a].total_cmp(&total.0[*b])).unwrap_or(0);
        Status {
            share: (self.source != Source::Learned).then(|| self.buckets.rate(Priority::Batch)),
            scale: self.backoff.scale(),
            used: used.into_iter().map(|(id, used)| (id, used.0[most].max(0.0))).collect(),
            waiting: Priority::ALL.map(|priority| self.queue.waiting_in(priority)),
        }
    }

    /// The largest demands. All others are merged, so that a report has a bounded size.
    fn demands_of(&self, limit: Amounts) -> Vec<Demand> {
        let demand = |(workspace, priority, offered): (u64, Priority, Amounts)| {
            let backlog = self.queue.cost_of_workspace(priority, workspace) / LEASE_DELAY.as_secs_f64();
            let rate = (offered.over(limit).dominant() + backlog) / self.scale;
            let is_active = offered.requests() > LEAST_REQUESTS || backlog > 0.0;
            is_active.then(|| Demand {
                workspace,
                priority,
                rate,
                guaranteed: self.pool.guarantees.get(&workspace).copied().unwrap_or(0.0),
            })
        };
        let mut all: Vec<Demand> = self.meters.offered().filter_map(demand).collect();
        all.sort_by(|a, b| (b.guaranteed > 0.0).cmp(&(a.guaranteed > 0.0)).then(b.rate.total_cmp(&a.rate)));
        let others = all.split_off(all.len().min(MOST_DEMANDS));
        for priority in Priority::ALL {
            let rate: f64 = others.iter().filter(|demand| demand.priority == priority).map(|demand| demand.rate).sum();
            all.extend((rate > 0.0).then_some(Demand { workspace: u64::MAX, priority, rate, guaranteed: 0.0 }));
        }
        all
    }

    /// Seconds of the limit. It is at most the debt that a bucket can have, or a corrected estimate would give back more than was charged.
    fn cost(&self, amounts: Amounts) -> Amounts {
        amounts.over(self.limit.unwrap_or_default()).map(|seconds| seconds.min(MOST_DEBT))
    }

    fn advance(&mut self, now: Duration) {
        // Threads read the clock before they take their turn.
        let seconds = now.saturating_sub(self.now).as_secs_f64();
        let now = now.max(self.now);
        self.now = now;
        self.backoff.advance(seconds);
        let target = if self.pool.has_fixed_window { TARGET_OF_FIXED_WINDOW } else { TARGET };
        (self.limit, self.scale) = match self.source {
            Source::Learned => self.throttle.limit(now).map_or((None, 1.0), |(limit, scale)| (Some(limit), scale)),
            Source::Alone | Source::Leader => (Some(self.pool.limits.per_second()), target * self.backoff.scale()),
        };
        self.buckets.refill(seconds * self.scale, self.burst(), self.pool.has_fixed_window);
        for priority in Priority::ALL.into_iter().filter(|priority| self.queue.waiting_in(*priority) == 0) {
            self.was_empty[priority as usize] = now;
        }
        if now < self.ticked + TICK {
            return;
        }
        for (until, _) in self.overloaded_until.iter_mut().zip(self.was_empty).filter(|(_, was_empty)| now > *was_empty + LONGEST_BURST) {
            *until = now + self.pool.burst;
        }
        self.meters.advance(now.saturating_sub(self.ticked).as_secs_f64());
        self.ticked = now;
        if self.source == Source::Leader && now > self.leased + STALE_LEASE {
            self.buckets.lose_leader(SHARE_WITHOUT_LEADER);
        }
        if let Some(limit) = self.limit.filter(|_| self.source != Source::Leader) {
            divide(1.0, &[&self.demands_of(limit)]).iter().for_each(|lease| self.buckets.set(lease));
        }
    }
}

/// The part of a limit that is used. The rest refills the vendor's bucket after a burst.
const TARGET: f64 = 0.98;
const TARGET_OF_FIXED_WINDOW: f64 = 0.9;
const TICK: Duration = Duration::from_millis(250);
/// The default wait of the class `standard`.
const LONGEST_BURST: Duration = Duration::from_secs(10);
/// As long as the class `standard` waits for a pool.
const LONGEST_CROWDED_OUT: Duration = Duration::from_secs(10);
const SHORTEST_RETRY: Duration = Duration::from_millis(500);
const LEASE_DELAY: Duration = Duration::from_secs(2);
/// Three missed reports of an idle edge.
const STALE_LEASE: Duration = Duration::from_secs(10);
/// For a class that the last lease gave nothing, because it was idle here. It would otherwise wait for as long as there is no leader.
const SHARE_WITHOUT_LEADER: f64 = 1.0 - TARGET;
const MOST_DEMANDS: usize = 64;
/// Per second. One request stays above it for about 20 seconds.
const LEAST_REQUESTS: f64 = 0.002;
/// What a waiting request needs besides its body. This also bounds the length of the queue.
const LEAST_BYTES: usize = 16 << 10;
const LEAST_RATE: f64 = 1e-6;
/// In seconds, as is the next.
const SHORTEST_PAUSE: f64 = 0.001;
const LONGEST_WAIT: f64 = 60.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_that_was_idle_gets_a_trickle_once_the_leader_is_gone() {
        let pool = Pool { limits: PoolLimits { requests: Some(3_000), ..PoolLimits::default() }, ..Pool::default() };
        let mut limiter = Limiter::<()>::new(pool, Duration::ZERO);
        limiter.take_lease(&Lease::default(), Duration::ZERO);
        let mut passes = |tenth: &u64| {
            let now = Duration::from_millis(tenth * 100);
            let claim = limiter.offer(Flow::default(), 1, None, now);
            limiter.try_pass(claim, now).is_some()
        };
        assert_eq!((0..100).filter(&mut passes).count(), 0);
        assert!((55..=60).contains(&(100..700).filter(passes).count()));
    }

    #[test]
    fn a_burst_is_rejected_at_once_beyond_what_the_whole_pool_could_serve() {
        let pool = Pool { limits: PoolLimits { requests: Some(120), ..PoolLimits::default() }, ..Pool::default() };
        let mut limiter = Limiter::new(pool, Duration::ZERO);
        let now = Duration::from_secs(1);
        limiter.take_lease(&Lease { rates: [0.1; 3], ..Lease::default() }, now);
        let queued = (0..40).filter(|_| {
            let claim = limiter.offer(Flow::default(), 1, None, now);
            limiter.enqueue(claim, 0, Duration::from_secs(10), (), now).is_ok()
        });
        assert_eq!(queued.count(), 20);
    }
}

//! Counting in Redis or Valkey: shared by the edges of a region.
//!
//! One round trip per decision and one per settlement, each a Lua script that sees all limits of an organisation at once (they share a
//! cluster slot). The server's clock is the only one. Every call and every connect has our own time-out, because the client does not apply
//! its own in all its modes. A circuit breaker keeps requests from waiting for an unreachable server. After a fail-over, which is noticed
//! by a changed run id, the settlements of the last half minute are sent again. Settlements are idempotent, so those that survived do not
//! count twice.
//!
//! Counters are only ever read from primaries.

mod breaker;
mod commands;
mod connections;
mod connector;
mod link;
mod markers;
mod options;
mod recent;
mod scripts;
mod sentinel;
mod shards;
mod tls;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::Instant;
use ulid::Ulid;

use self::breaker::Breaker;
use self::commands::Reply;
use self::connections::{Lines, is_dead, store_error};
use self::connector::Eviction;
pub use self::link::{MOST_REDIS_ARGUMENTS, RedisLink, RedisMemory};
use self::markers::Markers;
pub use self::options::{RedisAuth, RedisOptions, RedisTopology};
use self::recent::Recent;
use self::scripts::{Call, ClockSource, EDGES_KEY, Scripts, reservation_key};
pub use self::tls::{RedisTls, RedisTlsFiles};
use crate::bucket::{Bucket, Cost};
use crate::clock::{Clock, Micros, SystemClock};
use crate::decision::{Decision, Mode, Reservation};
use crate::period::Period;
use crate::set::{LimitSet, Selection};
use crate::settlement::{Settled, Settlement};
use crate::share::{Part, StoredPart};
use crate::store::{Pending, QuotaStore, ReserveRequest, SliceRequest, Snapshot, SpentEntry, StoreError};
use crate::store_request::{Ask, remaining, rule};

/// The store of a region's edges.
pub struct RedisStore {
    scripts: Scripts,
    lines: Lines,
    /// One for a server. In a cluster, each is for some hash tags, so that a silent shard does not stop the calls to the others.
    breakers: Box<[Mutex<Breaker>]>,
    recent: Mutex<Recent>,
    markers: Mutex<Markers>,
    clock: Arc<dyn Clock>,
    /// The server's clock minus ours, in microseconds: only for choosing the calendar period, which the script checks.
    ahead: AtomicI64,
    /// The same by `TIME` outside a script, where scripts may not call it and are told the time. 0 elsewhere.
    measured_ahead: AtomicI64,
    source: ClockSource,
    call_timeout: Duration,
    began: Instant,
    /// The name of this process among those that use the server.
    name: Ulid,
    /// How many processes use the server; 0 before the first response.
    edges: AtomicU32,
    /// As the servers last said.
    eviction: Mutex<Option<Eviction>>,
}

/// Settlements beyond this many micro-dollars wait for a replica.
const LARGE: u64 = 1_000_000;
const CLUSTER_BREAKERS: usize = 256;

impl RedisStore {
    /// A store for the servers in `options`. Connects lazily, so a server that is away at the start is treated as one that goes away later.
    ///
    /// # Errors
    /// When an address or a certificate cannot be understood.
    pub fn new(options: RedisOptions) -> Result<Self, StoreError> {
        Self::with_clock(options, Arc::new(SystemClock), ClockSource::Server)
    }

    /// A store whose scripts are told the time instead of asking the server. Two histories under the same clock can then be compared;
    /// nothing else may use it, because the clocks of several edges differ.
    ///
    /// # Errors
    /// As [`RedisStore::new`].
    #[doc(hidden)]
    pub fn with_given_clock(options: RedisOptions, clock: Arc<dyn Clock>) -> Result<Self, StoreError> {
        Self::with_clock(options, clock, ClockSource::Given)
    }

    fn with_clock(options: RedisOptions, clock: Arc<dyn Clock>, source: ClockSource) -> Result<Self, StoreError> {
        let call_timeout = options.call_timeout;
        let lines = Lines::new(options)?;
        Ok(Self {
            scripts: Scripts::new(source),
            call_timeout,
            breakers: std::iter::repeat_with(Mutex::default).take(if lines.is_cluster() { CLUSTER_BREAKERS } else { 1 }).collect(),
            lines,
            recent: Mutex::default(),
            markers: Mutex::default(),
            clock,
            ahead: AtomicI64::new(0),
            measured_ahead: AtomicI64::new(0),
            source,
            began: Instant::now(),
            name: Ulid::from_parts(0, fastrand::u128(..)),
            edges: AtomicU32::new(0),
            eviction: Mutex::default(),
        })
    }

    /// The server's time, as far as the last response told.
    fn server_now(&self) -> Micros {
        self.clock.now().saturating_add_signed(self.ahead.load(Ordering::Relaxed))
    }

    /// The time for a script that cannot ask the server.
    fn told_now(&self) -> Micros {
        self.clock.now().saturating_add_signed(self.measured_ahead.load(Ordering::Relaxed))
    }

    /// Makes the edges tell their scripts the same time. If the server tells nobody, their own clocks count.
    async fn measure_clock(&self) {
        let before = self.clock.now();
        let response = self.lines.run_beside(Some(EDGES_KEY), &redis::cmd("TIME"), self.call_timeout + BACKGROUND_GRACE).await;
        let after = self.clock.now();
        let Some(Ok(Ok((seconds, micros)))) = response.map(|response| response.map(redis::from_redis_value::<(u64, u64)>)) else { return };
        // A slow response shows only that the server's time lay between these two, so the estimate moves no further than it must.
        let time = seconds.saturating_mul(1_000_000).saturating_add(micros).cast_signed();
        let least = time.saturating_sub(after.cast_signed());
        let most = time.saturating_sub(before.cast_signed());
        self.measured_ahead.store(self.measured_ahead.load(Ordering::Relaxed).max(least).min(most), Ordering::Relaxed);
    }

    fn ticks(&self) -> Micros {
        crate::store_request::micros(self.began.elapsed())
    }

    /// One script call within the time-out, through the breaker.
    async fn call(&self, operation: &'static str, call: &Call) -> Result<Reply, StoreError> {
        self.judge(operation, call, self.call_timeout, self.lines.call(call, self.told_now())).await
    }

    /// As [`RedisStore::call`], with a longer time-out, because no request waits: a server that is only busy after an outage should not be asked
    /// again too early.
    async fn call_in_background(&self, operation: &'static str, call: &Call) -> Result<Reply, StoreError> {
        self.judge(operation, call, self.call_timeout + BACKGROUND_GRACE, self.lines.call(call, self.told_now())).await
    }

    async fn judge(
        &self,
        operation: &'static str,
        call: &Call,
        timeout: Duration,
        calling: impl Future<Output = redis::RedisResult<redis::Value>>,
    ) -> Result<Reply, StoreError> {
        let breaker = &self.breakers[if self.lines.is_cluster() { call.tag_hash() % CLUSTER_BREAKERS } else { 0 }];
        if let Err(left) = breaker.lock().admit(self.ticks()) {
            return Err(StoreError::Broken { millis: left / 1_000 });
        }
        let response = tokio::time::timeout(timeout, calling).await;
        // A refusal makes no request wait, so it does not open the breaker.
        let has_responded = response.as_ref().is_ok_and(|response| !response.as_ref().is_err_and(is_dead));
        // A cluster's connections also lead to the shards that work.
        if breaker.lock().record(has_responded, self.ticks()) && !self.lines.is_cluster() {
            self.lines.drop_all();
        }
        let response =
            response.map_err(|_| StoreError::Timeout { operation, millis: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX) })?;
        let reply = Reply::parse(operation, response.map_err(|error| store_error(operation, &error))?)?;
        let ahead = i64::try_from(reply.now).unwrap_or(i64::MAX).saturating_sub(i64::try_from(self.clock.now()).unwrap_or(0));
        self.ahead.store(ahead, Ordering::Relaxed);
        Ok(reply)
    }
}

impl QuotaStore for RedisStore {
    fn ahead(&self) -> i64 {
        self.ahead.load(Ordering::Relaxed)
    }

    fn reserve<'a>(&'a self, request: &'a ReserveRequest<'a>) -> Pending<'a, Decision> {
        Box::pin(async move {
            let mut now = self.server_now();
            for _ in 0..PERIOD_TRIES {
                let ask = Ask::reserve(request, now, 1);
                let reply = self.call("reserve", &self.scripts.reserve(&ask, request.awaits_totals())).await?;
                match reply.verdict("reserve", &ask)? {
                    Some(verdict) => return Ok(ask.decision(verdict, reply.now, Mode::Exact)),
                    None => now = reply.now,
                }
            }
            Err(StoreError::Protocol { operation: "reserve", detail: "its clock jumps between periods".to_owned() })
        })
    }

    fn settle<'a>(&'a self, settlement: &'a Settlement) -> Pending<'a, Settled> {
        Box::pin(async move {
            let call = self.scripts.settle(settlement);
            let slow = if settlement.micro_dollars() > LARGE { self.lines.reserve_slow() } else { None };
            let reply = match &slow {
                Some(line) => {
                    let reply =
                        self.judge("settle", &call, self.call_timeout + BACKGROUND_GRACE, line.call(&call, self.told_now())).await?;
                    let replicas = line.wait().await;
                    tracing::debug!(replicas, "a large settlement waited for a replica");
                    reply
                }
                None => self.call_in_background("settle", &call).await?,
            };
            self.recent.lock().keep(settlement.clone(), self.ticks());
            self.markers.lock().add(&settlement.reservation, self.ticks());
            reply.settled()
        })
    }

    fn renew<'a>(&'a self, reservation: &'a Reservation) -> Pending<'a, ()> {
        Box::pin(async move { self.call_in_background("renew", &self.scripts.renew(reservation)).await.map(drop) })
    }

    fn reserve_slice<'a>(&'a self, request: &'a SliceRequest<'a>) -> Pending<'a, Decision> {
        Box::pin(async move {
            let mut now = self.server_now();
            for _ in 0..PERIOD_TRIES {
                let ask = Ask::slice(request, now);
                let call = self.scripts.reserve(&ask, request.awaits_totals);
                let reply = self.call("buy_slice", &call).await?;
                match reply.verdict("buy_slice", &ask)? {
                    Some(verdict) => return Ok(ask.decision(verdict, reply.now, Mode::Exact)),
                    None => now = reply.now,
                }
            }
            Err(StoreError::Protocol { operation: "buy_slice", detail: "its clock jumps between periods".to_owned() })
        })
    }

    fn return_slice<'a>(&'a self, slice: &'a Reservation, keep: &'a [Cost]) -> Pending<'a, ()> {
        Box::pin(async move { self.call_in_background("return_slice", &self.scripts.give_back(slice, keep)).await.map(drop) })
    }

    fn snapshot<'a>(&'a self, limits: &'a LimitSet, selection: Selection) -> Pending<'a, Snapshot> {
        Box::pin(async move {
            let mut now = self.server_now();
            for _ in 0..PERIOD_TRIES {
                let rules: Vec<_> = limits.buckets(selection).map(|bucket| (bucket, rule(bucket, now))).collect();
                if rules.is_empty() {
                    return Ok(Snapshot { at: now, limits: Vec::new() });
                }
                let reply = self.call_in_background("snapshot", &self.scripts.snapshot(&rules)).await?;
                if reply.is_other_period() {
                    now = reply.now;
                    continue;
                }
                let shown = rules.iter().zip(reply.counters("snapshot", rules.len())?);
                let shown = shown.map(|((bucket, rule), counted)| remaining(bucket, rule, counted));
                return Ok(Snapshot { at: reply.now, limits: shown.collect() });
            }
            Err(StoreError::Protocol { operation: "snapshot", detail: "its clock jumps between periods".to_owned() })
        })
    }

    fn keep_part<'a>(&'a self, limits: &'a LimitSet, bucket: &'a Bucket, period: Period, offer: Part) -> Pending<'a, StoredPart> {
        Box::pin(async move { self.call_in_background("part", &self.scripts.part(limits, bucket, &period, offer)).await?.part(limits) })
    }

    fn tend(&self) -> Pending<'_, bool> {
        Box::pin(async move {
            self.recent.lock().forget_old(self.ticks());
            let changed = self.lines.tend().await.map_err(|error| store_error("connect", &error))?;
            if changed {
                // The failures were those of the server before.
                self.breakers.iter().for_each(|breaker| *breaker.lock() = Breaker::default());
            }
            // Before the write, which a full server refuses.
            self.delete_markers().await;
            // A write, so that a server that takes none is noticed without any request.
            let alive = self.scripts.alive(self.name, true);
            let told = self.told_now();
            let reply = self.judge("alive", &alive, self.call_timeout + BACKGROUND_GRACE, self.lines.call(&alive, told)).await?;
            if reply.now == told && self.source == ClockSource::Server {
                self.measure_clock().await;
            }
            self.edges.store(reply.numbers.first().and_then(|edges| u32::try_from(*edges).ok()).unwrap_or(0), Ordering::Relaxed);
            if changed {
                self.replay().await?;
            }
            Ok(changed)
        })
    }

    fn finalize_settlements(&self, older_than: Duration) {
        self.markers.lock().finalize_before(self.ticks().saturating_sub(crate::store_request::micros(older_than)));
    }

    fn has_evicted(&self) -> Pending<'_, bool> {
        Box::pin(async move {
            let Some(now) = self.lines.eviction().await else { return Ok(false) };
            let before = self.eviction.lock().replace(now.clone());
            if let Some(policy) = now.policy.filter(|_| before.as_ref().is_none_or(|before| before.policy.is_none())) {
                tracing::warn!(
                    policy,
                    "Redis may evict counters when it is full: set `maxmemory-policy noeviction`, or give it enough memory"
                );
            }
            Ok(before.is_some_and(|before| now.keys > before.keys))
        })
    }

    fn probe_shards(&self) -> Pending<'_, ()> {
        Box::pin(async move { shards::refusal(&self.lines).await.map_or(Ok(()), |error| Err(store_error("probe", &error))) })
    }

    fn eviction_policy(&self) -> Option<String> {
        self.eviction.lock().as_ref()?.policy.clone()
    }

    fn edges(&self) -> Option<u32> {
        Some(self.edges.load(Ordering::Relaxed)).filter(|edges| *edges > 0)
    }

    fn close(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            // When this call fails, the server forgets this edge ten seconds later.
            if let Err(error) = self.call_in_background("leave", &self.scripts.alive(self.name, false)).await {
                tracing::debug!(%error, "the quota store was not told that this edge exits");
            }
            Ok(())
        })
    }

    fn restore<'a>(&'a self, organisation: &'a str, spent: &'a [SpentEntry]) -> Pending<'a, ()> {
        Box::pin(async move {
            let slot = LimitSet::slot_of(organisation);
            for call in self.scripts.restore(&slot, spent) {
                self.call_in_background("restore", &call).await?;
            }
            Ok(())
        })
    }
}

impl RedisStore {
    /// Stops at the first failure. Those that are not deleted expire.
    async fn delete_markers(&self) {
        let by_slot = self.markers.lock().take_final();
        let mut commands = by_slot.into_iter().map(|(slot, ids)| {
            let mut command = redis::cmd("UNLINK");
            for id in ids {
                command.arg(reservation_key(&slot, &id.to_string()));
            }
            command
        });
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < CALLS_AT_ONCE
                && let Some(command) = commands.next()
            {
                running.push(async move { self.lines.run(&command, self.call_timeout + BACKGROUND_GRACE).await });
            }
            let Some(Some(Ok(_))) = running.next().await else { return };
        }
    }

    /// Sends the settlements of the last half minute again: another server may have lost the last of them.
    async fn replay(&self) -> Result<(), StoreError> {
        let settlements = self.recent.lock().all();
        let mut repeated = 0_u32;
        let mut restored = 0_u32;
        // The newest first, because those are the ones that a fail-over loses.
        let mut calls = settlements.iter().rev().map(|settlement| self.scripts.settle(settlement));
        let mut running = FuturesUnordered::new();
        loop {
            while running.len() < CALLS_AT_ONCE
                && let Some(call) = calls.next()
            {
                running.push(async move { self.call_in_background("replay", &call).await });
            }
            let Some(response) = running.next().await else { break };
            match response?.settled()? {
                Settled::Restored | Settled::Applied => restored += 1,
                Settled::Repeated | Settled::Expired => repeated += 1,
            }
        }
        tracing::info!(known = repeated, restored, "the quota store is another server than before: recent settlements were sent again");
        self.lines.replayed();
        Ok(())
    }
}

/// How much longer a call may take when no request waits for it.
const BACKGROUND_GRACE: Duration = Duration::from_secs(1);
/// How many calls in the background run at once. Replaying the last half minute of a busy edge then takes a second or two, beside its requests.
const CALLS_AT_ONCE: usize = 32;
/// A call is repeated when a new period has begun meanwhile. Midnight falls between two calls at most once.
const PERIOD_TRIES: u32 = 3;

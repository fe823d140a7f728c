//! The Lua scripts and their arguments.
//!
//! Their text is part of the protocol between versions of Tidegate that share a server during a roll-out: a test pins each digest, so that
//! a change is made on purpose.

use std::fmt::Write as _;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use redis::Cmd;
use ulid::Ulid;

use super::link::MOST_REDIS_ARGUMENTS;
use crate::bucket::{Bucket, Cost, Meter, Rule};
use crate::clock::Micros;
use crate::decision::{Entry, Reservation};
use crate::period::Period;
use crate::set::LimitSet;
use crate::settlement::Settlement;
use crate::share::Part;
use crate::store::SpentEntry;
use crate::store_request::{Ask, DONE_SLACK, LEASE};

const CLOCK: &str = include_str!("../../redis/clock.lua");
const COUNTERS: &str = include_str!("../../redis/counters.lua");
/// Replaces the server's clock, so that stores can be compared under one clock.
const GIVEN_CLOCK: &str = "local now = tonumber(ARGV[1])\n";

/// Who tells the time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClockSource {
    Server,
    Given,
}

/// One script: text and digest.
#[derive(Debug)]
pub(super) struct Script {
    pub(super) text: String,
    pub(super) digest: String,
}

/// All scripts.
#[derive(Debug)]
pub(super) struct Scripts {
    reserve: Arc<Script>,
    settle: Arc<Script>,
    give_back: Arc<Script>,
    renew: Arc<Script>,
    snapshot: Arc<Script>,
    restore: Arc<Script>,
    part: Arc<Script>,
    alive: Arc<Script>,
}

/// A script with its keys and arguments.
#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) script: Arc<Script>,
    keys: Vec<String>,
    arguments: Vec<String>,
}

impl Script {
    fn new(source: ClockSource, body: &str) -> Arc<Self> {
        let clock = match source {
            ClockSource::Server => CLOCK,
            ClockSource::Given => GIVEN_CLOCK,
        };
        let text = format!("{clock}{COUNTERS}{body}");
        let digest = redis::Script::new(&text).get_hash().to_owned();
        Arc::new(Self { text, digest })
    }
}

impl Scripts {
    pub(super) fn new(source: ClockSource) -> Self {
        Self {
            reserve: Script::new(source, include_str!("../../redis/reserve.lua")),
            settle: Script::new(source, include_str!("../../redis/settle.lua")),
            give_back: Script::new(source, include_str!("../../redis/return.lua")),
            renew: Script::new(source, include_str!("../../redis/renew.lua")),
            snapshot: Script::new(source, include_str!("../../redis/snapshot.lua")),
            restore: Script::new(source, include_str!("../../redis/restore.lua")),
            part: Script::new(source, include_str!("../../redis/part.lua")),
            alive: Script::new(source, include_str!("../../redis/alive.lua")),
        }
    }

    pub(super) fn reserve(&self, ask: &Ask<'_>, awaits_totals: bool) -> Call {
        let slot = &ask.limits.slot;
        let holder = ask.id.to_string();
        let mut call = Call::new(&self.reserve, 2 + 2 * ask.rows.len(), 8 + 11 * ask.rows.len());
        call.keys.push(reservation_key(slot, &holder));
        call.keys.push(marker_key(slot));
        call.number(ask.lifetime);
        call.number(u64::from(awaits_totals || ask.limits.credits(ask.selection).is_some()));
        call.number(ask.divisor);
        call.number(LEASE);
        call.arguments.push(holder);
        call.number(ask.likely_cost);
        call.number(ask.is_standing.into());
        for row in &ask.rows {
            match row.rule.period().filter(|_| row.floor.is_some()) {
                Some(period) => call.shared_budget(row.bucket, &period),
                None => {
                    call.counter(row.bucket, row.rule.period().as_ref());
                    call.kind(row.bucket);
                }
            }
            call.number(row.least);
            call.number(row.want);
            call.rule(&row.rule);
            call.number(u64::from(row.bucket.limit.shadow));
            call.number(row.needed);
            call.number(row.margin);
            call.number(row.floor.unwrap_or(0));
        }
        call
    }

    pub(super) fn settle(&self, settlement: &Settlement) -> Call {
        let reservation = &settlement.reservation;
        let mut call = self.on_reservation(&self.settle, reservation);
        call.number(reservation.expires_at);
        call.number(DONE_SLACK);
        call.arguments.push(reservation.id.to_string());
        for (entry, used) in reservation.entries.iter().zip(&settlement.used) {
            call.change(entry, reservation, *used);
        }
        call
    }

    pub(super) fn give_back(&self, slice: &Reservation, keep: &[Cost]) -> Call {
        let mut call = self.on_reservation(&self.give_back, slice);
        call.arguments.push(slice.id.to_string());
        for (entry, keep) in slice.entries.iter().zip(keep) {
            call.change(entry, slice, *keep);
        }
        call
    }

    pub(super) fn renew(&self, reservation: &Reservation) -> Call {
        let mut call = self.on_reservation(&self.renew, reservation);
        call.number(LEASE);
        call.arguments.push(reservation.id.to_string());
        call.number(reservation.expires_at);
        call.number(reservation.is_standing.into());
        for entry in &reservation.entries {
            call.change(entry, reservation, entry.held);
        }
        call
    }

    pub(super) fn snapshot(&self, rules: &[(&Arc<Bucket>, Rule)]) -> Call {
        let mut call = Call::new(&self.snapshot, rules.len(), 1 + 5 * rules.len());
        for (bucket, rule) in rules {
            call.counter(bucket, rule.period().as_ref());
            call.kind(bucket);
            call.rule(rule);
        }
        call
    }

    /// The calls, in order. Only the last one opens the organisation, because its credits may be in any of them.
    pub(super) fn restore(&self, slot: &str, spent: &[SpentEntry]) -> Vec<Call> {
        let call = |marker: String, spent: &[SpentEntry]| {
            let mut call = Call::new(&self.restore, 1 + 2 * spent.len(), 1 + 3 * spent.len());
            call.keys.push(marker);
            for entry in spent {
                call.counter(&entry.bucket, Some(&entry.period));
                call.kind(&entry.bucket);
                call.number(entry.used);
                call.number(entry.period.end);
            }
            call
        };
        let (earlier, last) = spent.split_at(spent.len().saturating_sub(RESTORED_AT_ONCE));
        let earlier = earlier.chunks(RESTORED_AT_ONCE).map(|some| call(format!("{slot}:restoring"), some));
        earlier.chain([call(marker_key(slot), last)]).collect()
    }

    pub(super) fn part(&self, limits: &LimitSet, bucket: &Bucket, period: &Period, offer: Part) -> Call {
        let mut call = Call::new(&self.part, 4, 7);
        call.keys.push(marker_key(&limits.slot));
        call.number(bucket.limit.is_prepaid().into());
        call.shared_budget(bucket, period);
        for number in [period.end, offer.sequence, offer.total, offer.basis.into()] {
            call.number(number);
        }
        call
    }

    /// A sign of life of the process that is called `name`, or its end.
    pub(super) fn alive(&self, name: Ulid, lives: bool) -> Call {
        let mut call = Call::new(&self.alive, 1, 4);
        call.keys.push(EDGES_KEY.to_owned());
        call.arguments.push(name.to_string());
        call.number(u64::from(lives));
        call.number(ALIVE);
        call
    }

    fn on_reservation(&self, script: &Arc<Script>, reservation: &Reservation) -> Call {
        let mut call = Call::new(script, 1 + 2 * reservation.entries.len(), 4 + 4 * reservation.entries.len());
        call.keys.push(reservation_key(&reservation.slot, &reservation.id.to_string()));
        reservation.entries.iter().for_each(|entry| call.counter(&entry.bucket, entry.period.as_ref()));
        call
    }
}

impl Call {
    fn new(script: &Arc<Script>, keys: usize, arguments: usize) -> Self {
        Self { script: script.clone(), keys: Vec::with_capacity(keys), arguments: Vec::with_capacity(arguments) }
    }

    /// The command; by text when the server does not know the digest.
    pub(super) fn command(&self, by_text: bool, now: Micros) -> Cmd {
        let mut command = redis::cmd(if by_text { "EVAL" } else { "EVALSHA" });
        command.arg(if by_text { &self.script.text } else { &self.script.digest }).arg(self.keys.len()).arg(&self.keys);
        command.arg(now).arg(&self.arguments);
        command
    }

    /// The same for all calls whose keys have one hash tag, and so are on one shard.
    pub(super) fn tag_hash(&self) -> usize {
        let up_to_tag = self.keys.first().and_then(|key| key.split('}').next()).unwrap_or_default();
        let tag = up_to_tag.rsplit('{').next().unwrap_or_default();
        BuildHasherDefault::<DefaultHasher>::default().hash_one(tag) as usize
    }

    /// The key of a limit's counter; for a budget, also that of its open reservations.
    fn counter(&mut self, bucket: &Bucket, period: Option<&Period>) {
        let key = counter_key(bucket, period);
        let open = period.map(|_| [&key, ":open"].concat());
        self.keys.push(key);
        self.keys.extend(open);
    }

    /// Its keys and its kind.
    fn shared_budget(&mut self, bucket: &Bucket, period: &Period) {
        self.counter(bucket, Some(period));
        self.keys.push(counter_key(bucket, Some(period)) + ":part");
        self.arguments.push("p".to_owned());
    }

    fn number(&mut self, number: u64) {
        self.arguments.push(number.to_string());
    }

    fn kind(&mut self, bucket: &Bucket) {
        let kind = match bucket.meter() {
            Meter::Rate => "r",
            Meter::Slots => "s",
            Meter::Budget(_) => "b",
        };
        self.arguments.push(kind.to_owned());
    }

    /// most, furthest, start, end or speed
    fn rule(&mut self, rule: &Rule) {
        let (most, furthest, start, end) = match rule {
            Rule::Rate(rate) => (rate.tolerance, rate.furthest, 0, rate.speed),
            Rule::Slots { limit } => (*limit, 0, 0, 0),
            Rule::Budget { limit, period } => (*limit, 0, period.start, period.end),
        };
        for number in [most, furthest, start, end] {
            self.number(number);
        }
    }

    /// kind, amount, furthest, end or speed
    fn change(&mut self, entry: &Entry, reservation: &Reservation, amount: Cost) {
        self.kind(&entry.bucket);
        self.number(amount);
        let rate = entry.bucket.rate_of(entry.amount, reservation.parts.into());
        self.number(rate.map_or(0, |rate| rate.furthest));
        self.number(rate.map(|rate| rate.speed).or(entry.period.map(|period| period.end)).unwrap_or(0));
    }
}

/// Budgets of one call, which take 5 arguments each.
const RESTORED_AT_ONCE: usize = 500;
const _: () = assert!(5 + 5 * RESTORED_AT_ONCE <= MOST_REDIS_ARGUMENTS);
/// Where the edges that use a server leave their signs of life.
pub(super) const EDGES_KEY: &str = "q:edges";
/// How long a sign of life counts. An edge leaves two per second, but may be delayed.
const ALIVE: Micros = 10_000_000;

pub(super) fn reservation_key(slot: &str, id: &str) -> String {
    format!("{slot}:r:{id}")
}

fn marker_key(slot: &str) -> String {
    format!("{slot}:known")
}

fn counter_key(bucket: &Bucket, period: Option<&Period>) -> String {
    let mut key = String::with_capacity(bucket.key.len() + 14);
    key.push_str(&bucket.key);
    if let Some(period) = period {
        // Writing into a string cannot fail.
        let _ = write!(key, ":{period}");
    }
    key
}

#[cfg(test)]
mod tests;

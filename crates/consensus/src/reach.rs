//! Which members reach each other, and through which member this node reaches one that it cannot reach directly. Pure.
//!
//! It holds the results of this node's pings, and what each member has said of its own pings in its last response. A detour needs proof that the
//! member has responded to somebody else during its silence here. So a member that is down or stalled gets none.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use crate::placement::RoundTrips;

/// Times are durations since any fixed moment.
#[derive(Debug, Default)]
pub(crate) struct Reach {
    members: BTreeMap<u64, Pings>,
}

/// What became of a ping.
#[derive(Debug, Clone)]
pub(crate) enum PingOutcome {
    /// With the results of the member's own pings.
    Response(Vec<Measurement>),
    Silence,
    /// One side does not accept the other's certificate. A detour would get around that.
    Rejection,
}

/// What a node knows of its way to one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Measurement {
    pub(crate) member: u64,
    /// The shortest of the last minute. What is longer comes from queues and busy machines, not from distance.
    pub(crate) round_trip: Duration,
    /// The time since the last ping that got a response was sent.
    pub(crate) age: Duration,
    /// The member has missed no ping for [`STABLE`].
    pub(crate) is_stable: bool,
}

impl Measurement {
    pub(crate) fn is_up(&self) -> bool {
        self.age <= SILENCE
    }
}

#[derive(Debug, Default)]
struct Pings {
    /// When each ping of the last minute that got a response was sent, and its round trip.
    samples: VecDeque<(Duration, Duration)>,
    /// When the last of those was sent; before there is one, the first ping of all.
    responded: Duration,
    /// Since when it has missed no ping.
    up_since: Option<Duration>,
    /// When each recent interruption began: a ping that got no response, after one that did.
    interruptions: VecDeque<Duration>,
    is_rejected: bool,
    /// From its last response, and when that came.
    reported: (Duration, Vec<Measurement>),
    /// The member through which it is reached.
    via: Option<u64>,
}

impl Reach {
    /// Forgets those that are no members any more, and begins to wait for new ones.
    pub(crate) fn set_members(&mut self, members: &[u64], now: Duration) {
        self.members.retain(|member, _| members.contains(member));
        for member in members {
            self.members.entry(*member).or_insert_with(|| Pings { responded: now, ..Pings::default() });
        }
    }

    /// Takes the outcome of a ping, and decides on the detours anew.
    pub(crate) fn record(&mut self, member: u64, sent: Duration, outcome: PingOutcome, now: Duration) {
        let Some(pings) = self.members.get_mut(&member) else { return };
        if !pings.is_up(now) {
            pings.up_since = None;
        }
        pings.interruptions.retain(|sent| now.saturating_sub(*sent) < HEALED);
        pings.samples.retain(|(sent, _)| now.saturating_sub(*sent) < SAMPLES_KEPT);
        match outcome {
            PingOutcome::Response(measurements) => {
                pings.samples.push_back((sent, now.saturating_sub(sent)));
                pings.responded = sent;
                pings.up_since.get_or_insert(now);
                pings.is_rejected = false;
                pings.reported = (now, measurements);
            }
            PingOutcome::Silence => pings.interruptions.extend(pings.up_since.take().map(|_| sent)),
            PingOutcome::Rejection => pings.is_rejected = true,
        }

        let changed = self.members.iter().map(|(member, pings)| (*member, pings.via, self.choose(*member, pings, now)));
        let changed: Vec<_> = changed.filter(|(_, before, after)| before != after).collect();
        for (member, _, via) in changed {
            self.members.entry(member).and_modify(|pings| pings.via = via);
        }
    }

    /// Whether the member responds to this node's pings.
    pub(crate) fn is_up(&self, member: u64, now: Duration) -> bool {
        self.members.get(&member).is_some_and(|pings| pings.is_up(now))
    }

    /// Whether the first pings to the member have not had their time yet.
    pub(crate) fn is_pending(&self, member: u64, now: Duration) -> bool {
        self.members.get(&member).is_none_or(|pings| pings.samples.is_empty() && now.saturating_sub(pings.responded) <= SILENCE)
    }

    /// Whether the member has yet to say that it reaches this node, which is `own`. Times count from this node's start, so earlier pings do not count.
    /// False for a member that is silent.
    pub(crate) fn lacks_way_back(&self, member: u64, own: u64, now: Duration) -> bool {
        let Some(pings) = self.members.get(&member).filter(|pings| pings.is_up(now)) else { return self.is_pending(member, now) };
        let (at, measurements) = &pings.reported;
        !measurements.iter().any(|to| to.member == own && to.is_up() && to.age < *at)
    }

    /// Each member that is reached through another one, with that one.
    pub(crate) fn detours(&self) -> impl Iterator<Item = (u64, u64)> {
        self.members.iter().filter_map(|(member, pings)| Some((*member, pings.via?)))
    }

    /// The results of this node's pings.
    pub(crate) fn measurements(&self, now: Duration) -> Vec<Measurement> {
        let measurement = |(member, pings): (&u64, &Pings)| {
            let age = now.saturating_sub(pings.responded);
            Some(Measurement { member: *member, round_trip: pings.round_trip()?, age, is_stable: pings.is_up_for(STABLE, now) })
        };
        self.members.iter().filter_map(measurement).collect()
    }

    /// The measurements of this node, which is `own`, and of each member that responds.
    pub(crate) fn of_all(&self, own: u64, now: Duration) -> BTreeMap<u64, Vec<Measurement>> {
        let responding = self.members.iter().filter(|(_, pings)| pings.is_up(now));
        responding.map(|(member, pings)| (*member, pings.reported.1.clone())).chain([(own, self.measurements(now))]).collect()
    }

    /// The round trips of [`Self::of_all`].
    pub(crate) fn round_trips(&self, own: u64, now: Duration) -> RoundTrips {
        let row = |measurements: Vec<Measurement>| measurements.iter().map(|to| (to.member, to.round_trip)).collect();
        self.of_all(own, now).into_iter().map(|(from, measurements)| (from, row(measurements))).collect()
    }

    /// The member through which `target` is to be reached from now on.
    fn choose(&self, target: u64, pings: &Pings, now: Duration) -> Option<u64> {
        if pings.is_rejected || pings.is_up_for(HEALED, now) {
            return None;
        }
        let is_stable =
            |via: u64| self.members[&via].is_up_for(STABLE, now) && self.onward(via, target, now).is_some_and(|way| way.is_stable);
        let current = pings.via.filter(|via| self.onward(*via, target, now).is_some());
        if current.is_some_and(is_stable) {
            return current;
        }

        // A direct link that works is better than a detour that has missed a ping.
        let failed = pings.failed_at(now)?;
        let length = |(via, to_via): (&u64, &Pings)| {
            let onward = self.onward(*via, target, now)?;
            let responded_there = to_via.reported.0.saturating_sub(onward.age);
            (is_stable(*via) && responded_there > failed + PROOF).then_some((to_via.round_trip()? + onward.round_trip, *via))
        };
        self.members.iter().filter_map(length).min().map(|(_, via)| via).or(current)
    }

    /// The way from `via` to `target`, if this node reaches the one and that reaches the other.
    fn onward(&self, via: u64, target: u64, now: Duration) -> Option<&Measurement> {
        let pings = self.members.get(&via).filter(|pings| pings.is_up(now))?;
        pings.reported.1.iter().find(|onward| onward.member == target && onward.is_up())
    }
}

impl Pings {
    fn is_up(&self, now: Duration) -> bool {
        !self.samples.is_empty() && now.saturating_sub(self.responded) <= SILENCE
    }

    /// When a ping was sent that shows the link to be cut, or to flap. `None` while the link is good enough.
    fn failed_at(&self, now: Duration) -> Option<Duration> {
        if now.saturating_sub(self.responded) > SILENCE {
            return Some(self.responded + PING_INTERVAL);
        }
        // After `STABLE`, a third member no longer says whether it has missed that ping too.
        self.interruptions.back().copied().filter(|sent| now.saturating_sub(*sent) < STABLE && self.interruptions.len() >= FLAPS)
    }

    fn is_up_for(&self, time: Duration, now: Duration) -> bool {
        self.is_up(now) && self.up_since.is_some_and(|since| now.saturating_sub(since) >= time)
    }

    fn round_trip(&self) -> Option<Duration> {
        self.samples.iter().map(|(_, round_trip)| *round_trip).min()
    }
}

/// Between two pings to a member, and the timeout of each.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(2);
/// A member is not reached once two pings in a row got no response. That is 3 intervals after the last good one was sent, less some slack for timers.
const SILENCE: Duration = Duration::from_millis(5_900);
/// A link flaps if it has so many interruptions within [`HEALED`].
const FLAPS: usize = 2;
/// A third member's ping proves that the target ran if it was sent this long after ours that failed. That is more than any delay.
const PROOF: Duration = Duration::from_secs(1);
/// A region that returns is reached by all within this time, so those that come later need no detour.
const STABLE: Duration = Duration::from_secs(10);
/// A detour is kept until the direct way has worked for so long, so that a link that flaps carries nothing.
const HEALED: Duration = Duration::from_secs(30);
const SAMPLES_KEPT: Duration = Duration::from_secs(60);

#[cfg(test)]
pub(crate) mod tests;

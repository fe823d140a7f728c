//! A model of Envoy's rules, with one cluster of all providers on each edge.
//!
//! Agents' conversations are placed by a consistent hash, as by Maglev, and other requests by least request with 2 choices. A 5xx or a reset
//! before the response is retried twice, at hosts that were not tried. Outlier detection has its defaults: 5 consecutive failures eject a host for
//! 30 s times the number of its ejections, a sweep every 10 s returns it, and one host may be ejected. The route has no timeout, because responses
//! take minutes; the default `stream_idle_timeout` of 5 minutes holds.

use std::collections::HashMap;
use std::time::Duration;

use fastrand::Rng;
use tidegate_routing::{AttemptEnd, AttemptOutcome, Timestamp};

use super::clients::{Gateway, seconds};
use super::providers::PROVIDERS;
use super::workload::{EDGES, Request, Workload};

pub(super) struct Envoy {
    is_hashed: bool,
    hosts: [[Host; PROVIDERS.len()]; EDGES],
    requests: HashMap<usize, Routed>,
}

#[derive(Clone, Copy, Default)]
struct Host {
    active: u32,
    consecutive: u32,
    ejections: u32,
    ejected_until: f64,
}

struct Routed {
    edge: usize,
    /// The last one is in use.
    tried: Vec<usize>,
    started: Timestamp,
    is_timed_out: bool,
}

impl Envoy {
    pub(super) fn new(workload: Workload) -> Envoy {
        Envoy { is_hashed: workload == Workload::Agents, hosts: Default::default(), requests: HashMap::new() }
    }

    fn count(&mut self, id: usize, is_failure: bool, now: f64) {
        let routed = &self.requests[&id];
        let hosts = &mut self.hosts[routed.edge];
        let may_eject = hosts.iter().all(|host| host.ejected_until <= now);
        let host = &mut hosts[routed.tried[routed.tried.len() - 1]];
        host.consecutive = if is_failure { host.consecutive + 1 } else { 0 };
        if host.consecutive >= 5 && may_eject {
            host.consecutive = 0;
            host.ejections += 1;
            host.ejected_until = ((now + 30.0 * f64::from(host.ejections.min(10))) / 10.0).ceil() * 10.0;
        }
    }
}

impl Gateway for Envoy {
    /// Each sweep in which a host is in use undoes one of its ejections.
    fn tick(&mut self, now: Timestamp) {
        let is_sweep = now.micros().is_multiple_of(10_000_000);
        for host in self.hosts.iter_mut().flatten().filter(|host| is_sweep && host.ejected_until < seconds(now)) {
            host.ejections = host.ejections.saturating_sub(1);
        }
    }

    fn next(&mut self, id: usize, request: &Request, now: Timestamp) -> Option<(usize, Duration)> {
        let routed = self.requests.entry(id).or_insert(Routed { edge: request.edge, tried: Vec::new(), started: now, is_timed_out: false });
        let hosts = &mut self.hosts[request.edge];
        let usable = (0..hosts.len()).filter(|host| hosts[*host].ejected_until <= seconds(now) && !routed.tried.contains(host));
        let usable: Vec<usize> = usable.collect();
        if usable.is_empty() || routed.is_timed_out {
            return None;
        }
        let mut rng = Rng::with_seed(!request.seed ^ routed.tried.len() as u64);
        let host = match self.is_hashed {
            true => usable.into_iter().max_by_key(|host| Rng::with_seed(request.conversation ^ *host as u64).u64(..))?,
            false => (0..2).map(|_| usable[rng.usize(..usable.len())]).min_by_key(|host| hosts[*host].active)?,
        };
        hosts[host].active += 1;
        routed.tried.push(host);
        routed.started = now;
        Some((host, IDLE_TIMEOUT))
    }

    fn first_token(&mut self, id: usize, now: Timestamp) {
        self.count(id, false, seconds(now));
    }

    fn check(&mut self, id: usize, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        let routed = self.requests.get_mut(&id)?;
        let left = IDLE_TIMEOUT.saturating_sub(now.since(last_chunk.unwrap_or(routed.started)));
        routed.is_timed_out = left.is_zero();
        (!routed.is_timed_out).then_some(left)
    }

    fn ended(&mut self, id: usize, outcome: &AttemptOutcome, now: Timestamp) {
        let routed = &self.requests[&id];
        self.hosts[routed.edge][routed.tried[routed.tried.len() - 1]].active -= 1;
        match outcome.end {
            AttemptEnd::Server(_) | AttemptEnd::Connect | AttemptEnd::Cut => self.count(id, true, seconds(now)),
            AttemptEnd::Success if outcome.first_token.is_none() => self.count(id, false, seconds(now)),
            _ => {}
        }
    }
}

const IDLE_TIMEOUT: Duration = Duration::from_secs(300);

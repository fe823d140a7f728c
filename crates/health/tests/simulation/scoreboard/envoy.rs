//! A model of Envoy's rules, with one cluster of all providers on each edge.
//!
//! Hosts have Tidegate's price weights. Agents' conversations are placed by a consistent hash, as by Maglev. Other requests go by weighted least
//! request, which divides a weight by 1 more than the host's active requests. A 5xx, a reset or a per-try timeout before the response is retried twice,
//! at hosts that were not tried. Outlier detection has its defaults: 5 consecutive failures eject a host for 30 s times the number of its ejections,
//! a sweep every 10 s returns it, and one host may be ejected. The route has no timeout, because responses take minutes; the default
//! `stream_idle_timeout` of 5 minutes holds.

use std::collections::HashMap;
use std::time::Duration;

use fastrand::Rng;
use tidegate_routing::{AttemptEnd, AttemptOutcome, Timestamp};

use super::clients::{AttemptId, Gateway, seconds};
use super::providers::{ALPHA, PROVIDERS, price};
use super::workload::{EDGES, Request, Workload};

pub(super) struct Envoy {
    workload: Workload,
    /// Until the response head.
    per_try_timeout: Option<Duration>,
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
    heard: Option<Timestamp>,
    is_timed_out: bool,
}

impl Envoy {
    pub(super) fn new(workload: Workload, per_try_timeout: Option<Duration>) -> Envoy {
        Envoy { workload, per_try_timeout, hosts: Default::default(), requests: HashMap::new() }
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
        let routed = self.requests.entry(id).or_insert(Routed {
            edge: request.edge,
            tried: Vec::new(),
            started: now,
            heard: None,
            is_timed_out: false,
        });
        let hosts = &mut self.hosts[request.edge];
        let usable = (0..hosts.len()).filter(|host| hosts[*host].ejected_until <= seconds(now) && !routed.tried.contains(host));
        let usable: Vec<usize> = usable.collect();
        if usable.is_empty() || routed.is_timed_out {
            return None;
        }
        let rendezvous = |host: &usize| {
            let (seed, active) = if self.workload.has_agents() { (request.conversation, 0) } else { (!request.seed, hosts[*host].active) };
            -Rng::with_seed(seed.wrapping_mul(2 * *host as u64 + 3)).f64().ln()
                * price(self.workload, *host).pow(2) as f64
                * f64::from(active + 1)
        };
        let has_priority = self.workload == Workload::Standby && usable.contains(&ALPHA);
        let host =
            if has_priority { ALPHA } else { usable.into_iter().min_by(|one, other| rendezvous(one).total_cmp(&rendezvous(other)))? };
        hosts[host].active += 1;
        routed.tried.push(host);
        routed.started = now;
        Some((host, self.per_try_timeout.unwrap_or(IDLE_TIMEOUT)))
    }

    fn heard(&mut self, (id, _): AttemptId, now: Timestamp) {
        self.requests.entry(id).and_modify(|routed| routed.heard = Some(now));
    }

    fn first_token(&mut self, (id, _): AttemptId, now: Timestamp) {
        self.count(id, false, seconds(now));
    }

    fn check(&mut self, (id, _): AttemptId, last_chunk: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
        let routed = self.requests.get_mut(&id)?;
        if self.per_try_timeout.is_some() && routed.heard.is_none() {
            self.count(id, true, seconds(now));
            return None;
        }
        let left = IDLE_TIMEOUT.saturating_sub(now.since(last_chunk.or(routed.heard).unwrap_or(routed.started)));
        routed.is_timed_out = left.is_zero();
        (!routed.is_timed_out).then_some(left)
    }

    fn ended(&mut self, (id, _): AttemptId, outcome: &AttemptOutcome, now: Timestamp) {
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

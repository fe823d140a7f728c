//! A model of Envoy's rules: one cluster of both providers, least-request balancing with 2 choices, and default outlier detection.
//!
//! 5 consecutive 5xx responses eject a host for 30 s times the number of its ejections, and a sweep every 10 s returns it. One host may be
//! ejected. The route has no timeout, because responses take minutes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use fastrand::Rng;
use tidegate_routing::AttemptEnd;

use super::traffic::{ALPHA, FAULT, MENDED, Request, Scenario};

#[derive(Clone, Copy, Default)]
struct Host {
    active: u32,
    consecutive: u32,
    ejections: u32,
    ejected_until: f64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Status { is_error: bool },
    End,
}

/// The number of requests that reach the faulty provider during the fault.
pub(super) fn affected(scenario: Scenario, requests: &[Request], edges: usize) -> usize {
    let (mut hosts, mut affected) = (vec![[Host::default(); 2]; edges], 0);
    let mut events = BinaryHeap::<Reverse<(u64, usize, usize, Event)>>::new();
    let micros = |seconds: f64| (seconds * 1e6) as u64;
    for request in requests.iter().take_while(|request| request.at < MENDED) {
        let now = request.at;
        while events.peek().is_some_and(|Reverse(event)| event.0 <= micros(now))
            && let Some(Reverse((_, edge, provider, event))) = events.pop()
        {
            let may_eject = hosts[edge].iter().all(|host| host.ejected_until <= now);
            let host = &mut hosts[edge][provider];
            match event {
                Event::End => host.active -= 1,
                Event::Status { is_error } => host.consecutive = if is_error { host.consecutive + 1 } else { 0 },
            }
            if host.consecutive >= 5 && may_eject {
                (host.consecutive, host.ejections) = (0, host.ejections + 1);
                host.ejected_until = ((now + 30.0 * f64::from(host.ejections)) / 10.0).ceil() * 10.0;
            }
        }
        let (cluster, mut rng) = (&mut hosts[request.edge], Rng::with_seed(!request.seed));
        let choices = [rng.usize(..2), rng.usize(..2)];
        let ejected = cluster.iter().position(|host| host.ejected_until > now);
        let provider =
            ejected.map_or(if cluster[choices[1]].active < cluster[choices[0]].active { choices[1] } else { choices[0] }, |out| 1 - out);
        cluster[provider].active += 1;
        affected += usize::from(provider == ALPHA && now >= FAULT);
        let behavior = scenario.behavior(request, provider, now);
        let status_at = if request.is_streamed { behavior.first_token.min(behavior.ends_at) } else { behavior.ends_at };
        if status_at < request.gives_up {
            let is_error = matches!(behavior.end, AttemptEnd::Server(_));
            events.push(Reverse((micros(now + status_at), request.edge, provider, Event::Status { is_error })));
        }
        events.push(Reverse((micros(now + behavior.ends_at.min(request.gives_up)), request.edge, provider, Event::End)));
    }
    affected
}

//! 3 providers that serve every model: their faults, their prompt caches and their bills.

use std::collections::{HashMap, VecDeque};

use fastrand::Rng;
use tidegate_routing::AttemptEnd;

use super::workload::{EDGES, EDGES_PER_REGION, FAULT, REGIONS, Request, SPEED, Workload, log_normal};

pub(super) const PROVIDERS: [&str; 3] = ["alpha", "beta", "gamma"];
/// The cheapest provider, which has the fault.
pub(super) const ALPHA: usize = 0;

/// Dollars per million prompt tokens. Output costs 5 times as much, and a cached token a tenth.
pub(super) fn price(workload: Workload, provider: usize) -> u64 {
    if workload.has_equal_prices() { 2 } else { 2 + provider as u64 }
}

/// Seconds. Providers that are not deployed in one region have a CDN.
pub(super) fn round_trip(workload: Workload, provider: usize, edge: usize) -> f64 {
    const BETWEEN_REGIONS: [[f64; REGIONS]; REGIONS] = [[0.002, 0.08, 0.23], [0.08, 0.002, 0.15], [0.23, 0.15, 0.002]];
    if workload == Workload::Deployments { BETWEEN_REGIONS[edge / EDGES_PER_REGION][provider] } else { 0.01 }
}

/// A number is the percentage of attempts that are affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    Errors(u32),
    /// No byte of the response ever comes.
    Hangs(u32),
    /// Nothing comes after the response head.
    HangsAfterHead,
    /// Nothing comes after the first token.
    Stalls(u32),
    /// The connection closes in the middle of the response.
    Cuts(u32),
    /// The response begins 10 s later.
    Slow(u32),
    /// All attempts fail for 20 s, then none for 20 s.
    Flapping,
    /// Every fourth connection leads to a backend that returns 503.
    OneBackend,
    /// The provider hangs for the edges of one region.
    OneRegion,
    /// One edge can connect to no provider.
    OneEdge,
    /// Streams open, and then only ping.
    Pings,
    /// Status 429, without `Retry-After`.
    Throttled(u32),
    /// The provider has room for a third of all requests. Beyond that it slows down, and from twice that load on it returns 529.
    Overload,
    /// Status 401.
    RejectedCredential,
    /// The first token takes twice as long.
    SlowStart,
    /// The output takes twice as long.
    SlowOutput,
    /// No outage: every provider fails 1% of the attempts and cuts 0.3%, all the time.
    Noise,
    /// No outage: every provider takes 3 times as long.
    AllSlow,
}

/// A fault at any provider, from [`FAULT`] on.
#[derive(Clone, Copy, Debug)]
pub(super) struct Incident {
    pub(super) fault: Fault,
    pub(super) provider: usize,
    /// `None` is all of them.
    pub(super) model: Option<usize>,
    pub(super) until: f64,
}

/// What a provider does with one attempt. Times are seconds from its start, and infinite for what never happens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Behavior {
    pub(super) head: f64,
    /// Whether it pings between its head and its first token.
    pub(super) pings: bool,
    pub(super) first_token: f64,
    pub(super) pause: (f64, f64),
    pub(super) ends_at: f64,
    pub(super) end: AttemptEnd,
    /// What slowness adds.
    pub(super) delay: f64,
    pub(super) uncached_tokens: u32,
    /// Dollars for the prompt, the part of them that a warm cache would have saved, and dollars for the output.
    prompt_dollars: f64,
    pub(super) missed_cache_dollars: f64,
    output_dollars: f64,
    /// When the output is generated, reasoning included.
    generating: (f64, f64),
    backend: usize,
}

pub(super) struct Providers {
    workload: Workload,
    fault: Fault,
    incidents: Vec<Incident>,
    /// When the first attempt began that has met one of them.
    pub(super) first_met: Option<f64>,
    /// What probes and canaries have cost from [`FAULT`] on.
    pub(super) probe_dollars: f64,
    /// When each attempt of the last 10 s began that alpha has accepted.
    accepted: VecDeque<f64>,
    /// Cached tokens by provider and conversation.
    caches: HashMap<(usize, u64), u32>,
    /// The backends of each edge's idle connections to alpha.
    idle: [Vec<usize>; EDGES],
    connections: usize,
}

impl Fault {
    /// Whether an edge may meet the fault at a provider now.
    pub(super) fn affects(self, workload: Workload, provider: usize, edge: usize, now: f64) -> bool {
        let is_affected = match self {
            Fault::None | Fault::Noise | Fault::AllSlow => false,
            Fault::Flapping => provider == ALPHA && (now - FAULT) % 40.0 < 20.0,
            Fault::OneRegion => provider == ALPHA && edge < EDGES_PER_REGION,
            Fault::OneEdge => edge == 0,
            _ => provider == ALPHA,
        };
        is_affected && (FAULT..workload.mended()).contains(&now)
    }
}

impl Providers {
    pub(super) fn new(workload: Workload, fault: Fault) -> Providers {
        Providers {
            workload,
            fault,
            incidents: Vec::new(),
            first_met: None,
            probe_dollars: 0.0,
            accepted: VecDeque::new(),
            caches: HashMap::new(),
            idle: Default::default(),
            connections: 0,
        }
    }

    pub(super) fn with_incidents(incidents: Vec<Incident>) -> Providers {
        Providers { incidents, ..Providers::new(Workload::Drawn, Fault::None) }
    }

    /// The fault that an attempt may meet, and whether it does.
    fn meet(&mut self, request: &Request, provider: usize, now: f64) -> (Fault, bool) {
        let is_met = |incident: &&Incident| {
            incident.provider == provider
                && incident.model.is_none_or(|model| model == request.model)
                && (FAULT..incident.until).contains(&now)
        };
        let Some(incident) = self.incidents.iter().find(is_met) else {
            return (self.fault, self.fault.affects(self.workload, provider, request.edge, now));
        };
        self.first_met.get_or_insert(now);
        (incident.fault, true)
    }

    pub(super) fn begin(&mut self, request: &Request, provider: usize, now: f64) -> Behavior {
        let workload = self.workload;
        let edge = request.edge;
        let mut rng = Rng::with_seed(request.seed ^ provider as u64 ^ now.to_bits());
        let draw = rng.f64() * 100.0;
        let (fault, is_affected) = self.meet(request, provider, now);
        self.accepted.retain(|began| now - began < 10.0);
        let load = self.accepted.len() as f64 / (10.0 * workload.rate() / 3.0);
        let (start_factor, output_factor) = match fault {
            Fault::AllSlow if (FAULT..workload.mended()).contains(&now) => (3.0, 3.0),
            Fault::Overload if is_affected => (load.max(1.0).powi(2), load.max(1.0)),
            Fault::SlowStart if is_affected => (2.0, 1.0),
            Fault::SlowOutput if is_affected => (1.0, 2.0),
            _ => (1.0, 1.0),
        };

        let cached = self.caches.get(&(provider, request.conversation)).map_or(0, |tokens| request.earlier_tokens.min(*tokens));
        let uncached_tokens = request.prompt_tokens - cached;
        let reading = 0.4 * log_normal(&mut rng, 0.4) + f64::from(uncached_tokens) / PREFILL_SPEED;
        let writing = request.writing() * log_normal(&mut rng, 0.15);
        let wait = if is_affected && matches!(fault, Fault::Slow(percent) if draw < f64::from(percent)) { 10.0 } else { 0.0 };
        let delay = if is_affected { wait + (start_factor - 1.0) * reading + (output_factor - 1.0) * writing } else { 0.0 };
        let prefill = round_trip(workload, provider, edge) + wait + start_factor * reading;
        let first_token = prefill + request.thinking;
        let middle = first_token + output_factor * writing / 2.0;
        let ends_at = first_token + output_factor * writing + request.pause;
        let price = price(workload, provider) as f64 / 1e6;
        let healthy = Behavior {
            head: if request.has_early_head { prefill } else { first_token },
            pings: true,
            first_token,
            pause: (middle, middle + request.pause),
            ends_at,
            end: AttemptEnd::Success,
            delay,
            uncached_tokens,
            prompt_dollars: price * (f64::from(request.prompt_tokens) - 0.9 * f64::from(cached)),
            missed_cache_dollars: price * 0.9 * f64::from(request.earlier_tokens - cached),
            output_dollars: price * 5.0 * (f64::from(request.output_tokens) + request.thinking * SPEED),
            generating: (prefill, ends_at),
            backend: if provider == ALPHA { self.connect(edge) } else { 0 },
        };
        let no_pause = (f64::INFINITY, f64::INFINITY);
        let hang = Behavior {
            head: f64::INFINITY,
            first_token: f64::INFINITY,
            pause: no_pause,
            ends_at: f64::INFINITY,
            prompt_dollars: 0.0,
            output_dollars: 0.0,
            ..healthy
        };
        let error = |end| Behavior { ends_at: 0.05, end, ..hang };
        // A response that is not streamed can still be retried when it is cut.
        let cut = Behavior {
            pause: no_pause,
            ends_at: middle,
            end: if request.is_streamed { AttemptEnd::Cut } else { AttemptEnd::Server(502) },
            ..healthy
        };
        let behavior = match fault {
            Fault::Noise if draw < 1.0 => error(AttemptEnd::Server(500)),
            Fault::Noise if draw < 1.3 => cut,
            _ if !is_affected => healthy,
            Fault::Errors(percent) if draw < f64::from(percent) => error(AttemptEnd::Server(500)),
            Fault::Hangs(percent) if draw < f64::from(percent) => hang,
            Fault::Stalls(percent) if draw < f64::from(percent) => {
                Behavior { pause: (first_token, f64::INFINITY), ends_at: f64::INFINITY, output_dollars: 0.0, ..healthy }
            }
            Fault::Cuts(percent) if draw < f64::from(percent) => cut,
            Fault::HangsAfterHead => Behavior { head: prefill, pings: false, ..hang },
            Fault::Pings => Behavior { head: prefill, ..hang },
            Fault::Throttled(percent) if draw < f64::from(percent) => error(AttemptEnd::RateLimited),
            Fault::Overload if load >= 2.0 => error(AttemptEnd::Overloaded),
            Fault::RejectedCredential => error(AttemptEnd::Unauthorized),
            Fault::Flapping => error(AttemptEnd::Server(500)),
            Fault::OneBackend if healthy.backend == 0 => error(AttemptEnd::Server(503)),
            Fault::OneRegion => hang,
            Fault::OneEdge => error(AttemptEnd::Connect),
            _ => healthy,
        };
        if behavior.prompt_dollars > 0.0 {
            self.caches.insert((provider, request.conversation), request.prompt_tokens);
            self.accepted.extend((provider == ALPHA && fault == Fault::Overload).then_some(now));
        }
        behavior
    }

    /// Every gateway keeps only the connections of successful attempts.
    pub(super) fn succeeded(&mut self, behavior: &Behavior, provider: usize, edge: usize) {
        self.idle[edge].extend((provider == ALPHA).then_some(behavior.backend));
    }

    fn connect(&mut self, edge: usize) -> usize {
        self.idle[edge].pop().unwrap_or_else(|| {
            self.connections += 1;
            self.connections % 4
        })
    }
}

impl Behavior {
    /// The provider bills the prompt, and what it has generated when the attempt ends.
    pub(super) fn dollars(&self, elapsed: f64) -> f64 {
        let (from, to) = self.generating;
        self.prompt_dollars + self.output_dollars * ((elapsed - from) / (to - from)).clamp(0.0, 1.0)
    }
}

/// Uncached prompt tokens per second.
const PREFILL_SPEED: f64 = 8_000.0;

//! 3 providers that serve every model: their faults, their prompt caches and their bills.

use std::collections::HashMap;

use fastrand::Rng;
use tidegate_routing::AttemptEnd;

use super::workload::{EDGES, EDGES_PER_REGION, FAULT, MENDED, Request, SPEED, log_normal};

/// Names, and dollars per million prompt tokens. Output costs 5 times as much, and a cached token a tenth.
pub(super) const PROVIDERS: [(&str, u64); 3] = [("alpha", 2), ("beta", 3), ("gamma", 4)];
/// The cheapest provider, which has the fault.
pub(super) const ALPHA: usize = 0;

/// A number is the percentage of attempts that are affected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    None,
    Errors(u32),
    /// No byte of the response ever comes.
    Hangs(u32),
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
    /// No outage: every provider fails 1% of the attempts and cuts 0.3%, all the time.
    Noise,
    /// No outage: every provider takes 3 times as long.
    AllSlow,
}

/// What a provider does with one attempt. Times are seconds from its start, and infinite for what never happens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Behavior {
    pub(super) head: f64,
    pub(super) first_token: f64,
    pub(super) pause: (f64, f64),
    pub(super) ends_at: f64,
    pub(super) end: AttemptEnd,
    /// What slowness adds.
    pub(super) delay: f64,
    /// Dollars for the prompt, the part of them that a warm cache would have saved, and dollars for the output.
    prompt_dollars: f64,
    pub(super) missed_cache_dollars: f64,
    output_dollars: f64,
    /// When the output is generated, reasoning included.
    generating: (f64, f64),
    backend: usize,
}

#[derive(Default)]
pub(super) struct Providers {
    /// Cached tokens by provider and conversation.
    caches: HashMap<(usize, u64), u32>,
    /// The backends of each edge's idle connections to alpha.
    idle: [Vec<usize>; EDGES],
    connections: usize,
}

impl Fault {
    /// Whether an edge may meet the fault at a provider now.
    pub(super) fn affects(self, provider: usize, edge: usize, now: f64) -> bool {
        let is_affected = match self {
            Fault::None | Fault::Noise | Fault::AllSlow => false,
            Fault::Errors(_) | Fault::Hangs(_) | Fault::Stalls(_) | Fault::Cuts(_) | Fault::Slow(_) | Fault::OneBackend => {
                provider == ALPHA
            }
            Fault::Flapping => provider == ALPHA && (now - FAULT) % 40.0 < 20.0,
            Fault::OneRegion => provider == ALPHA && edge < EDGES_PER_REGION,
            Fault::OneEdge => edge == 0,
        };
        is_affected && (FAULT..MENDED).contains(&now)
    }
}

impl Providers {
    pub(super) fn begin(&mut self, fault: Fault, request: &Request, provider: usize, edge: usize, now: f64) -> Behavior {
        let mut rng = Rng::with_seed(request.seed ^ provider as u64 ^ now.to_bits());
        let draw = rng.f64() * 100.0;
        let is_affected = fault.affects(provider, edge, now);
        let is_slow = is_affected && matches!(fault, Fault::Slow(percent) if draw < f64::from(percent));
        let slowdown = if fault == Fault::AllSlow && (FAULT..MENDED).contains(&now) { 3.0 } else { 1.0 };
        let cached = self.caches.get(&(provider, request.conversation)).map_or(0, |tokens| request.earlier_tokens.min(*tokens));
        let delay = if is_slow { 10.0 } else { 0.0 };
        let prefill = delay + slowdown * (0.4 * log_normal(&mut rng, 0.4) + f64::from(request.prompt_tokens - cached) / PREFILL_SPEED);
        let first_token = prefill + request.thinking;
        let middle = first_token + slowdown * request.writing() / 2.0;
        let ends_at = first_token + slowdown * request.writing() + request.pause;
        let price = PROVIDERS[provider].1 as f64 / 1e6;
        let healthy = Behavior {
            head: if request.has_early_head { prefill } else { first_token },
            first_token,
            pause: (middle, middle + request.pause),
            ends_at,
            end: AttemptEnd::Success,
            delay,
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
            Fault::Flapping => error(AttemptEnd::Server(500)),
            Fault::OneBackend if healthy.backend == 0 => error(AttemptEnd::Server(503)),
            Fault::OneRegion => hang,
            Fault::OneEdge => error(AttemptEnd::Connect),
            _ => healthy,
        };
        if behavior.prompt_dollars > 0.0 {
            self.caches.insert((provider, request.conversation), request.prompt_tokens);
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

    /// Seconds after which a client that streams sees this attempt fail, or has had no byte for a minute.
    pub(super) fn seen_to_fail(&self) -> Option<f64> {
        match self.end {
            AttemptEnd::Cut => Some(self.ends_at),
            _ if self.ends_at.is_infinite() => Some(60.0 + if self.first_token.is_finite() { self.first_token } else { 0.0 }),
            _ => None,
        }
    }
}

/// Uncached prompt tokens per second.
const PREFILL_SPEED: f64 = 8_000.0;

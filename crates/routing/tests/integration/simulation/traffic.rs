//! The requests of a simulation run, and how the 2 providers respond to them. Both gateways get the same traffic.

use fastrand::Rng;
use tidegate_routing::AttemptEnd;

pub(super) const MODELS: usize = 200;
/// The cheaper provider, which has the fault.
pub(super) const ALPHA: usize = 0;
/// Seconds at which the fault begins and ends, and at which the last request arrives.
pub(super) const FAULT: f64 = 400.0;
pub(super) const MENDED: f64 = FAULT + 60.0;
pub(super) const END: f64 = MENDED + 90.0;
/// The default deadline of a request, seconds.
pub(super) const DEADLINE: f64 = 600.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scenario {
    Errors,
    TruncatedStreams,
    StreamsHang,
    WholeResponsesHang,
    /// As before, and clients give up after 20 s.
    ClientsGiveUp,
    Stalls,
    /// Every response begins 4 s later.
    Slow,
    Healthy,
    /// One tenant sends a fifth of the requests, with a timeout of 0.2 s.
    ShortTimeouts,
    /// One tenant sends a fifth of the requests, with prompts of 120,000 tokens.
    HugeRequests,
    /// Both providers take 3 times as long.
    AllSlow,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) at: f64,
    pub(super) edge: usize,
    pub(super) model: usize,
    pub(super) tenant: u64,
    pub(super) is_streamed: bool,
    pub(super) prompt_tokens: u32,
    pub(super) timeout: f64,
    pub(super) gives_up: f64,
    pub(super) seed: u64,
}

/// What a provider does with one attempt. Times are seconds from its start, and infinite for what never happens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Behavior {
    pub(super) first_token: f64,
    pub(super) pause: (f64, f64),
    pub(super) ends_at: f64,
    pub(super) end: AttemptEnd,
    pub(super) output_tokens: u32,
}

impl Scenario {
    /// Poisson arrivals at 10 requests/s plus 1 for each edge, over the models by Zipf's law.
    pub(super) fn requests(self, edges: usize, seed: u64) -> Vec<Request> {
        let mut rng = Rng::with_seed(seed);
        let cumulative: Vec<f64> =
            (1..=MODELS).scan(0.0, |sum, rank| Some(*sum + 1.0 / rank as f64).inspect(|next| *sum = *next)).collect();
        let (mut requests, mut at) = (Vec::new(), 1.0);
        while at < END {
            at -= (1.0 - rng.f64()).ln() / (10 + edges) as f64;
            let (point, tenant) = (rng.f64() * cumulative[MODELS - 1], rng.u64(1..=5));
            let is_odd = tenant == 1 && at >= FAULT;
            requests.push(Request {
                at,
                edge: rng.usize(..edges),
                model: cumulative.partition_point(|sum| *sum < point),
                tenant,
                is_streamed: match self {
                    Scenario::TruncatedStreams | Scenario::StreamsHang | Scenario::Stalls => true,
                    Scenario::WholeResponsesHang | Scenario::ClientsGiveUp => false,
                    _ => rng.f64() < 0.7,
                },
                prompt_tokens: if is_odd && self == Scenario::HugeRequests { 120_000 } else { rng.u32(50..4_000) },
                timeout: if is_odd && self == Scenario::ShortTimeouts { 0.2 } else { DEADLINE },
                gives_up: if self == Scenario::ClientsGiveUp { 20.0 } else { DEADLINE },
                seed: rng.u64(..),
            });
        }
        requests
    }

    pub(super) fn behavior(self, request: &Request, provider: usize, now: f64) -> Behavior {
        let mut rng = Rng::with_seed(request.seed ^ provider as u64);
        let is_during = (FAULT..MENDED).contains(&now);
        let slowdown = if is_during && self == Scenario::AllSlow { 3.0 } else { 1.0 };
        // Models differ by a factor of 4.
        let pace = slowdown * (0.5 + 1.5 * Rng::with_seed(request.model as u64).f64());
        let delay = if is_during && self == Scenario::Slow && provider == ALPHA { 4.0 } else { 0.0 };
        let first_token = delay + pace * log_normal(&mut rng, 0.4) * (0.6 + f64::from(request.prompt_tokens) / 10_000.0);
        let writing = (pace * 2.5 * log_normal(&mut rng, 1.2)).clamp(0.5, 299.0 - first_token);
        let pause = if request.is_streamed && rng.f64() < 0.02 { 5.0 + 115.0 * rng.f64() } else { 0.0 };
        let paused = first_token + writing / 2.0;
        let healthy = Behavior {
            first_token,
            pause: (paused, paused + pause),
            ends_at: first_token + writing + pause,
            end: AttemptEnd::Success,
            output_tokens: (writing / pace * 80.0) as u32,
        };
        let error = Behavior { first_token: f64::INFINITY, ends_at: 0.05, end: AttemptEnd::Server(500), ..healthy };
        match self {
            _ if rng.f64() < 0.005 => error,
            _ if !is_during || provider != ALPHA => healthy,
            Scenario::Errors => error,
            Scenario::TruncatedStreams => Behavior { ends_at: first_token + 0.1, end: AttemptEnd::Cut, ..healthy },
            Scenario::StreamsHang | Scenario::WholeResponsesHang | Scenario::ClientsGiveUp => {
                Behavior { first_token: f64::INFINITY, ends_at: f64::INFINITY, ..healthy }
            }
            Scenario::Stalls => Behavior { pause: (first_token, f64::INFINITY), ends_at: f64::INFINITY, ..healthy },
            Scenario::Slow | Scenario::Healthy | Scenario::ShortTimeouts | Scenario::HugeRequests | Scenario::AllSlow => healthy,
        }
    }
}

/// With a median of 1, by the Box-Muller transform.
fn log_normal(rng: &mut Rng, sigma: f64) -> f64 {
    (sigma * (-2.0 * (1.0 - rng.f64()).ln()).sqrt() * (std::f64::consts::TAU * rng.f64()).cos()).exp()
}

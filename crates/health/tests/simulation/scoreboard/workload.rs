//! The requests of a run. Every gateway gets the same ones.
//!
//! Sizes and arrivals follow the conversation trace of Mooncake (Qin et al., FAST 2025): 12,031 requests in one hour, whose counts per 3 s
//! vary as those of a Poisson process do. The trace has no reasoning, pauses or models; those are assumptions.

use fastrand::Rng;
use tidegate_routing::ReasoningEffort;

/// eu, us and ap.
pub(super) const REGIONS: usize = 3;
pub(super) const EDGES_PER_REGION: usize = 2;
pub(super) const EDGES: usize = REGIONS * EDGES_PER_REGION;
/// The second at which the fault begins. Requests before it are not scored.
pub(super) const FAULT: f64 = 300.0;
/// Seconds after which most clients leave, and after which the impatient ones do.
pub(super) const SDK_TIMEOUT: f64 = 600.0;
pub(super) const IMPATIENT: f64 = 60.0;
/// Output tokens per second of a model of average speed.
pub(super) const SPEED: f64 = 80.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Workload {
    /// 10 models. 80% of the responses are streamed, and 2% of the streams pause for 5 to 120 s.
    Chat,
    /// Sessions of about 20 turns that begin with a cold cache. The busiest of their 3 models thinks for 4 s at the median.
    Agents,
    /// 3 models with mixed efforts, and one more that is new and always thinks for 50 s.
    Reasoning,
    /// Responses of 8 times the usual length that are not streamed.
    LongResponses,
    /// Chat with 60 models.
    ManyModels,
    /// Chat. All edges restart when the fault begins.
    FreshEdges,
    /// Chat. From then on, one tenant has a timeout of 0.2 s, and another sends prompts of 120,000 tokens.
    OddTenants,
    /// Streams of chat that never pause, whose clients leave after 60 s.
    Impatient,
    /// Agents that send a turn only when the one before has ended.
    WaitingAgents,
    /// Chat with 3 models, at 0.5 requests per second.
    Quiet,
    /// Chat with 3 models, at 2 requests per second. Its `order` leaves the other providers without traffic.
    Standby,
    /// Chat that is not streamed.
    Unstreamed,
    /// Short calls of one model, at 0.5 per second in each region. Their SDK waits 20 s, and retries twice at any edge of the region.
    Retrying,
    /// The same, with no call before the fault.
    ColdRetrying,
    /// Impatient, in eu only. The other regions have their first requests 90 s into the fault.
    LateRegions,
    /// Chat with one model at equal prices, at 0.5 requests per second in each region. The fault lasts 15 minutes.
    EqualChat,
    /// The same, not streamed.
    EqualUnstreamed,
    /// The same, streamed, with prompts of 30,000 to 60,000 tokens.
    EqualLongPrompts,
    /// The same with agents.
    EqualAgents,
    /// EqualChat, with each provider in another region.
    Deployments,
    /// The frame of the runs of `incidents`, which draws their requests.
    Drawn,
}

/// Times are in seconds. A request takes equally long at every healthy provider.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) at: f64,
    pub(super) edge: usize,
    pub(super) model: usize,
    /// Routing keeps some measurements apart by this number.
    pub(super) api: u8,
    pub(super) is_embedding: bool,
    /// It may use only so many, from the cheapest on.
    pub(super) providers: usize,
    pub(super) tenant: u64,
    pub(super) conversation: u64,
    /// The prompt tokens of the turn before, which a warm cache has.
    pub(super) earlier_tokens: u32,
    pub(super) prompt_tokens: u32,
    pub(super) output_tokens: u32,
    pub(super) effort: ReasoningEffort,
    pub(super) thinking: f64,
    /// Silence in the middle of the stream.
    pub(super) pause: f64,
    pub(super) is_streamed: bool,
    /// Its response head precedes the thinking, during which the provider pings.
    pub(super) has_early_head: bool,
    pub(super) waits_its_turn: bool,
    /// When its client leaves.
    pub(super) timeout: f64,
    /// How often its SDK has tried before, how often it may try again, and when the call began.
    pub(super) tries: u8,
    pub(super) retries: u8,
    pub(super) called_at: f64,
    pub(super) seed: u64,
}

impl Workload {
    pub(super) const ALL: [Workload; 20] = [
        Workload::Chat,
        Workload::Agents,
        Workload::Reasoning,
        Workload::LongResponses,
        Workload::ManyModels,
        Workload::FreshEdges,
        Workload::OddTenants,
        Workload::Impatient,
        Workload::WaitingAgents,
        Workload::Quiet,
        Workload::Standby,
        Workload::Unstreamed,
        Workload::Retrying,
        Workload::ColdRetrying,
        Workload::LateRegions,
        Workload::EqualChat,
        Workload::EqualUnstreamed,
        Workload::EqualLongPrompts,
        Workload::EqualAgents,
        Workload::Deployments,
    ];

    pub(super) fn models(self) -> usize {
        match self {
            Workload::Chat | Workload::FreshEdges | Workload::OddTenants | Workload::Impatient | Workload::Unstreamed => 10,
            Workload::Agents | Workload::WaitingAgents | Workload::Quiet | Workload::Standby | Workload::LateRegions | Workload::Drawn => 3,
            Workload::Reasoning | Workload::LongResponses => 4,
            Workload::ManyModels => 60,
            _ => 1,
        }
    }

    pub(super) fn has_agents(self) -> bool {
        matches!(self, Workload::Agents | Workload::WaitingAgents | Workload::EqualAgents)
    }

    pub(super) fn has_equal_prices(self) -> bool {
        use Workload::{Deployments, EqualAgents, EqualChat, EqualLongPrompts, EqualUnstreamed};
        matches!(self, EqualChat | EqualUnstreamed | EqualLongPrompts | EqualAgents | Deployments)
    }

    /// The second at which the fault ends.
    pub(super) fn mended(self) -> f64 {
        match self {
            Workload::Drawn => FAULT + 600.0,
            _ if self.has_equal_prices() => FAULT + 900.0,
            _ => FAULT + 300.0,
        }
    }

    /// From this second on, the traffic should have returned.
    pub(super) fn returned(self) -> f64 {
        self.mended() + if self.has_equal_prices() { 600.0 } else { 90.0 }
    }

    /// The second at which the last request arrives.
    pub(super) fn end(self) -> f64 {
        self.returned() + if self.has_equal_prices() { 300.0 } else { 30.0 }
    }

    /// Requests per second, in all regions together.
    pub(super) fn rate(self) -> f64 {
        match self {
            Workload::Quiet => 0.5,
            Workload::Standby => 2.0,
            _ if self.models() == 1 => 1.5,
            _ => RATE,
        }
    }

    /// Ordered by arrival.
    pub(super) fn requests(self, seed: u64) -> Vec<Request> {
        let mut rng = Rng::with_seed(seed);
        let rate = if self.has_agents() { self.rate() / TURNS } else { self.rate() };
        let mut requests = Vec::new();
        let mut at = 1.0;
        while at < self.end() {
            at -= (1.0 - rng.f64()).ln() / rate;
            let chat = Request::chat(at, zipf(&mut rng, self.models()), &mut rng);
            match self {
                Workload::Chat | Workload::ManyModels | Workload::FreshEdges | Workload::Quiet => requests.push(chat),
                Workload::Standby | Workload::EqualChat | Workload::Deployments => requests.push(chat),
                Workload::Unstreamed | Workload::EqualUnstreamed => requests.push(Request { is_streamed: false, pause: 0.0, ..chat }),
                Workload::EqualLongPrompts => requests.push(Request { is_streamed: true, prompt_tokens: rng.u32(30_000..60_000), ..chat }),
                Workload::ColdRetrying if at < FAULT => {}
                Workload::Retrying | Workload::ColdRetrying => requests.push(short_call(chat, &mut rng)),
                Workload::LateRegions if at < FAULT + 90.0 && chat.edge >= EDGES_PER_REGION => {}
                Workload::Impatient | Workload::LateRegions => {
                    requests.push(Request { is_streamed: true, pause: 0.0, timeout: IMPATIENT, ..chat })
                }
                Workload::WaitingAgents => {
                    requests.extend(session(chat, &mut rng).into_iter().map(|turn| Request { waits_its_turn: true, ..turn }))
                }
                Workload::Agents | Workload::EqualAgents => requests.extend(session(chat, &mut rng)),
                Workload::Reasoning => requests.push(with_reasoning(chat, &mut rng)),
                Workload::LongResponses => {
                    requests.push(Request { is_streamed: false, pause: 0.0, output_tokens: (8 * chat.output_tokens).min(10_000), ..chat });
                }
                Workload::OddTenants if at >= FAULT && chat.tenant == 1 => requests.push(Request { timeout: 0.2, ..chat }),
                Workload::OddTenants if at >= FAULT && chat.tenant == 2 => requests.push(Request { prompt_tokens: 120_000, ..chat }),
                Workload::OddTenants => requests.push(chat),
                Workload::Drawn => unreachable!("it has no requests of its own"),
            }
        }
        requests.retain(|request| request.at < self.end());
        requests.sort_by(|a, b| a.at.total_cmp(&b.at));
        requests
    }
}

impl Request {
    pub(super) fn chat(at: f64, model: usize, rng: &mut Rng) -> Request {
        let is_streamed = rng.f64() < 0.8;
        Request {
            at,
            edge: rng.usize(..EDGES),
            model,
            api: 0,
            is_embedding: false,
            providers: usize::MAX,
            tenant: rng.u64(1..=5),
            conversation: rng.u64(1..),
            earlier_tokens: 0,
            prompt_tokens: quantile(&PROMPT_TOKENS, rng.f64()),
            output_tokens: quantile(&OUTPUT_TOKENS, rng.f64()),
            effort: ReasoningEffort::Unset,
            thinking: 0.0,
            pause: if is_streamed && rng.f64() < 0.02 { 5.0 + 115.0 * rng.f64() } else { 0.0 },
            is_streamed,
            has_early_head: false,
            waits_its_turn: false,
            timeout: SDK_TIMEOUT,
            tries: 0,
            retries: 0,
            called_at: at,
            seed: rng.u64(..),
        }
    }

    /// The gateway's own request for a few tokens.
    pub(super) fn probe(edge: usize, model: usize, seed: u64) -> Request {
        Request {
            edge,
            prompt_tokens: 10,
            output_tokens: 8,
            pause: 0.0,
            is_streamed: true,
            ..Request::chat(0.0, model, &mut Rng::with_seed(seed))
        }
    }

    pub(super) fn is_of_sdk(&self) -> bool {
        self.tries + self.retries > 0
    }

    /// Seconds from the first to the last token, without the pause. Models differ by a factor of 4.
    pub(super) fn writing(&self) -> f64 {
        f64::from(self.output_tokens) / SPEED * (0.5 + 1.5 * Rng::with_seed(self.model as u64).f64())
    }
}

fn short_call(chat: Request, rng: &mut Rng) -> Request {
    let (prompt_tokens, output_tokens) = (chat.prompt_tokens.min(8_000), chat.output_tokens.min(150));
    Request { prompt_tokens, output_tokens, is_streamed: rng.bool(), pause: 0.0, timeout: 20.0, retries: 2, ..chat }
}

/// Each turn arrives about 3 s after a healthy provider would have finished the one before.
pub(super) fn session(first: Request, rng: &mut Rng) -> Vec<Request> {
    let mut turns = Vec::new();
    let mut at = first.at;
    let mut earlier_tokens = 0;
    let mut prompt_tokens = quantile(&PROMPT_TOKENS, 0.5 + 0.5 * rng.f64());
    for _ in 0..rng.u32(1..2 * TURNS as u32) {
        let turn = Request {
            // A person stays in one region.
            edge: first.edge - first.edge % EDGES_PER_REGION + rng.usize(..EDGES_PER_REGION),
            tenant: first.tenant,
            conversation: first.conversation,
            earlier_tokens,
            prompt_tokens,
            thinking: if first.model == 0 { thinking(4.0, 1.1, rng) } else { 0.0 },
            is_streamed: true,
            has_early_head: true,
            ..Request::chat(at, first.model, rng)
        };
        at += f64::from(prompt_tokens - earlier_tokens) / 5_000.0 + turn.thinking + turn.writing() + turn.pause + 3.0;
        earlier_tokens = prompt_tokens;
        prompt_tokens += turn.output_tokens + 500;
        turns.push(turn);
    }
    turns
}

fn with_reasoning(chat: Request, rng: &mut Rng) -> Request {
    let (effort, median) = match rng.u32(..100) {
        _ if chat.model == 3 && chat.at >= FAULT => return Request { thinking: thinking(50.0, 0.1, rng), ..chat },
        0..70 => (ReasoningEffort::Unset, 0.0),
        70..85 => (ReasoningEffort::Low, 2.0),
        85..95 => (ReasoningEffort::Medium, 8.0),
        _ => (ReasoningEffort::High, 35.0),
    };
    Request { model: chat.model % 3, effort, thinking: thinking(median, 0.7, rng), ..chat }
}

fn thinking(median: f64, sigma: f64, rng: &mut Rng) -> f64 {
    (median * log_normal(rng, sigma)).min(90.0)
}

/// A rank below `count`, by Zipf's law.
fn zipf(rng: &mut Rng, count: usize) -> usize {
    let weight = |rank: usize| 1.0 / (rank + 1) as f64;
    let mut left = rng.f64() * (0..count).map(weight).sum::<f64>();
    let is_reached = |rank: &usize| {
        left -= weight(*rank);
        left <= 0.0
    };
    (0..count).find(is_reached).unwrap_or(count - 1)
}

/// Interpolates between the values at [`QUANTILES`].
fn quantile(values: &[f64; QUANTILES.len()], share: f64) -> u32 {
    let above = QUANTILES.partition_point(|known| *known <= share).min(QUANTILES.len() - 1);
    let part = (share - QUANTILES[above - 1]) / (QUANTILES[above] - QUANTILES[above - 1]);
    (values[above - 1] + part * (values[above] - values[above - 1])) as u32
}

/// With a median of 1, by the Box-Muller transform.
pub(super) fn log_normal(rng: &mut Rng, sigma: f64) -> f64 {
    (sigma * (-2.0 * (1.0 - rng.f64()).ln()).sqrt() * (std::f64::consts::TAU * rng.f64()).cos()).exp()
}

/// Requests per second: the trace's rate in each region.
const RATE: f64 = 10.0;
/// The mean number of turns of a session.
const TURNS: f64 = 20.0;
const QUANTILES: [f64; 9] = [0.0, 0.1, 0.25, 0.5, 0.75, 0.9, 0.95, 0.99, 1.0];
const PROMPT_TOKENS: [f64; 9] = [891.0, 964.0, 2_306.0, 6_909.0, 15_368.0, 27_367.0, 39_552.0, 85_401.0, 126_195.0];
const OUTPUT_TOKENS: [f64; 9] = [1.0, 24.0, 156.0, 350.0, 472.0, 597.0, 698.0, 1_120.0, 2_000.0];

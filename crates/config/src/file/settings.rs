//! Constants of health, breakers and weights.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_routing::Settings;

use crate::scalar::Span;

/// Declares the section once: documentation, default (routing's own) and both conversions.
macro_rules! settings {
    ($($(#[$doc:meta])* $name:ident: $kind:ty = $read:expr, $write:expr;)*) => {
        /// Tuning of health checks, circuit breakers and load balancing.
        #[derive(Debug, Deserialize, Serialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub(crate) struct Routing {
            $($(#[$doc])* pub(crate) $name: $kind,)*
        }

        impl From<Settings> for Routing {
            fn from(settings: Settings) -> Routing {
                Routing { $($name: $read(settings.$name),)* }
            }
        }

        impl From<&Routing> for Settings {
            fn from(routing: &Routing) -> Settings {
                Settings { $($name: $write(routing.$name),)* }
            }
        }
    };
}

settings! {
    /// Power of the expected price in a weight. 2 is the market's documented behaviour: a third of the price, nine
    /// times the traffic.
    price_exponent: i32 = same, same;
    /// Power of the price in mode `price`: 4, so that almost everything goes to the cheapest.
    steep_price_exponent: i32 = same, same;
    /// Power of the success probability in a weight. 4 halves an endpoint at 84 % success.
    success_exponent: i32 = same, same;
    /// Free concurrency below which a weight shrinks, as a share of the limit.
    headroom_free_share: f64 = same, same;
    /// Remaining rate limit below which a weight shrinks, as a share of the limit.
    headroom_rate_share: f64 = same, same;
    /// Share of traffic that goes to endpoints with too little recent data, so that recovery can be noticed.
    exploration_share: f64 = same, same;
    /// Samples in the window below which an endpoint counts as unknown.
    exploration_samples: f64 = same, same;
    /// Draw success probabilities instead of taking their mean (Thompson sampling): useful with more than eight endpoints per model,
    /// noisier otherwise.
    thompson: bool = same, same;
    /// How many times the best cost a sticky endpoint may have before the conversation moves.
    sticky_cost_ratio: f64 = same, same;
    /// An endpoint is slow when its responses take this many times as long as they usually do there.
    slow_factor: f64 = same, same;
    /// How much longer than at another endpoint of the model they must take, too.
    slow_margin: Span = Span, time;
    /// Traffic leaves a slow endpoint only for one that costs at most this many times as much.
    slow_price_multiple: f64 = same, same;
    /// Share of a model's providers that health may eject; above it ejections are ignored.
    ejection_share: f64 = same, same;
    /// Output tokens assumed when throughput is what counts.
    throughput_output_tokens: u32 = same, same;
    /// Prior success probability.
    success_prior: f64 = same, same;
    /// Weight of `success_prior`, in samples.
    success_prior_samples: f64 = same, same;
    /// Local samples that remote evidence of full confidence is worth.
    remote_samples: f64 = same, same;
    /// Time constant with which remote evidence fades.
    remote_fade: Span = Span, time;
    /// Share of failures in the window above which an endpoint had an outage (mode `simple`): below 95 % is the public
    /// boundary of "degraded".
    outage_ratio: f64 = same, same;
    /// Consecutive hard failures that open a circuit breaker. Envoy uses 5, Linkerd 7.
    breaker_consecutive: u32 = same, same;
    /// Replaces `breaker_consecutive` while other edges report the endpoint as degraded.
    breaker_consecutive_degraded: u32 = same, same;
    /// Samples in the window before the failure ratio may open a circuit breaker.
    breaker_ratio_samples: f64 = same, same;
    /// Failure ratio that opens a circuit breaker.
    breaker_ratio: f64 = same, same;
    /// Samples in the window before an endpoint is compared with its peers.
    breaker_peer_samples: f64 = same, same;
    /// How many times the peers' median failure ratio, plus `breaker_peer_margin`, opens a circuit breaker.
    breaker_peer_factor: f64 = same, same;
    /// Margin added to the threshold of `breaker_peer_factor`.
    breaker_peer_margin: f64 = same, same;
    /// Initial time that a circuit breaker stays open. It doubles each time the breaker reopens soon after.
    breaker_open: Span = Span, time;
    /// Maximum time that a circuit breaker stays open. With `jitter`, the default detects a recovery within 30 seconds.
    breaker_open_cap: Span = Span, time;
    /// Relative spread of every block and open time, so that edges do not come back together.
    jitter: f64 = same, same;
    /// Healthy time after which one doubling of `breaker_open` is undone.
    breaker_forget: Span = Span, time;
    /// Successful probes in a row that close a circuit breaker.
    breaker_close_successes: u32 = same, same;
    /// Probability that a request which could probe a half-open endpoint does; 1 / (edges in the region).
    probe_probability: f64 = same, same;
    /// While an endpoint is down and has no traffic, probe its provider's model list. This is free, and shows only that the host responds.
    probe_hosts: bool = same, same;
    /// Daily budget per region, in US dollars, for small probe requests to endpoints that are down and have no traffic. 0 disables them.
    probe_spend_per_day: f64 = same, same;
    /// Length of the ramp after a circuit breaker closed or an endpoint appeared.
    ramp: Span = Span, time;
    /// Initial share of the weight during `ramp`. Envoy's slow start has the same floor.
    ramp_floor: f64 = same, same;
    /// Weight of new evidence per second when a time to first token is above the estimate.
    first_token_rise: Span = Span, time;
    /// Minimum time a rise is credited with, so that a burst of slow responses still moves the estimate.
    first_token_rise_least: Span = Span, time;
    /// Time constant with which an estimate falls.
    first_token_fall: Span = Span, time;
    /// A sample counts at most this many times the current 95th percentile: first-token times are heavy-tailed.
    first_token_clip: f64 = same, same;
    /// Minimum latency recorded for a failure, so that fast failures do not attract traffic.
    failure_penalty: Span = Span, time;
    /// Maximum `Retry-After` that counts as latency.
    failure_penalty_cap: Span = Span, time;
    /// Time constant of the output speed.
    speed_fade: Span = Span, time;
    /// Assumed time to first token when nothing is known of any candidate.
    first_token_guess: Span = Span, time;
    /// Assumed output speed when nothing is known of any candidate, tokens per second.
    speed_guess: f64 = same, same;
    /// How much slower than the peers' median an endpoint without data is taken to be.
    unknown_first_token_factor: f64 = same, same;
    /// Initial adaptive concurrency limit. It is high so that a lack of data does not reject requests.
    limit_initial: f64 = same, same;
    /// Lowest learned concurrency limit.
    limit_least: f64 = same, same;
    /// Highest learned concurrency limit.
    limit_most: f64 = same, same;
    /// Rise of the time to first token that is tolerated before the limit shrinks.
    limit_tolerance: f64 = same, same;
    /// Weight of the new value in each update of the concurrency limit.
    limit_smoothing: f64 = same, same;
    /// Interval between updates of the concurrency limit.
    limit_step: Span = Span, time;
    /// Samples required for an update of the concurrency limit.
    limit_samples: u32 = same, same;
    /// Factor applied to the concurrency limit after a 429, 503 or 529, at most once per step.
    limit_backoff: f64 = same, same;
    /// Time constant of the long-run time to first token.
    limit_long: Span = Span, time;
    /// Time constant of the current time to first token.
    limit_short: Span = Span, time;
    /// First block after a 429 without `Retry-After`; doubles while 429s go on.
    rate_limit_block: Span = Span, time;
    /// Maximum block after a 429 without `Retry-After`.
    rate_limit_block_cap: Span = Span, time;
    /// Maximum `Retry-After` that is honored.
    retry_after_cap: Span = Span, time;
    /// Block of a credential that ran out of credit.
    credit_block: Span = Span, time;
    /// Block of a credential the provider does not accept.
    unauthorized_block: Span = Span, time;
    /// Share of 429s over 5 seconds above which an account's learned tokens-per-minute limit is lowered.
    cap_burst_share: f64 = same, same;
    /// Factor applied to the learned tokens-per-minute limit when it is lowered.
    cap_backoff: f64 = same, same;
    /// Growth of the learned tokens-per-minute limit in each quiet `cap_step`.
    cap_growth: f64 = same, same;
    /// Quiet interval after which the learned tokens-per-minute limit grows.
    cap_step: Span = Span, time;
    /// Retry budget earned per request.
    retry_share: f64 = same, same;
    /// Retries per second allowed in addition to the retry budget.
    retry_reserve: f64 = same, same;
    /// Attempts per request, unless the intent says otherwise.
    max_attempts: u8 = same, same;
    /// Minimum delay before a hedged request is sent, for keys with `hedge`.
    hedge_least: Span = Span, time;
    /// Maximum hedged requests, as a share of eligible requests.
    hedge_share: f64 = same, same;
    /// Maximum prompt that is hedged, tokens: both attempts are billed.
    hedge_prompt_most: u32 = same, same;
    /// Minimum first-token timeout.
    first_token_timeout_least: Span = Span, time;
    /// Maximum first-token timeout while another endpoint is available.
    first_token_timeout_most: Span = Span, time;
    /// First-token timeout as a multiple of the endpoint's p95.
    first_token_timeout_factor: f64 = same, same;
    /// Fail overdue attempts over as soon as their endpoint's outage is confirmed. Providers may bill the abandoned attempts.
    early_failover: bool = same, same;
    /// Minimum silence between two chunks before a stream is ended. Without a confirmed outage, up to 8 times as long.
    idle_timeout: Span = Span, time;
    /// Minimum requests for a success rate to be reported.
    uptime_min_requests: u32 = same, same;
    /// Requests in 30 minutes below which an endpoint's quality is unknown (mode `exacto`).
    exacto_requests: u32 = same, same;
    /// Share of its weight that an endpoint keeps while others report it as degraded.
    degraded_weight: f64 = same, same;
    /// Minimum evaluated responses with tool calls for an endpoint's tool-call quality to be known.
    exacto_tool_requests: u32 = same, same;
    /// Time window over which tool-call quality is measured.
    exacto_tool_window: Span = Span, time;
    /// Minimum endpoints of a model with known quality before quality is compared. Requests with tools are then routed by quality. A number that no
    /// model reaches disables this.
    exacto_endpoints: usize = same, same;
}

impl Default for Routing {
    fn default() -> Routing {
        Settings::default().into()
    }
}

fn same<T>(value: T) -> T {
    value
}

fn time(span: Span) -> Duration {
    span.0
}

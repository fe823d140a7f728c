//! Every constant of routing, each with its reason. A deployment may override them; tests rely on the defaults.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Tuning of health checks, circuit breakers and load balancing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(deny_unknown_fields, transform = allow_retired))]
#[serde(default, rename = "Routing")]
pub struct Settings {
    /// Power of the expected price in a weight. 2 is the market's documented behaviour: a third of the price, nine times
    /// the traffic.
    pub price_exponent: i32,
    /// Power of the price in mode `price`: 4, so that almost everything goes to the cheapest.
    pub steep_price_exponent: i32,
    /// Free concurrency below which a weight shrinks, as a share of the limit.
    pub headroom_free_share: f64,
    /// Remaining rate limit below which a weight shrinks, as a share of the limit.
    pub headroom_rate_share: f64,
    /// Share of traffic that goes to endpoints with too little recent data, so that recovery can be noticed.
    pub exploration_share: f64,
    /// Samples in the window below which an endpoint counts as unknown.
    pub exploration_samples: f64,
    /// An endpoint is slow when its responses take this many times as long as they usually do there.
    pub slow_factor: f64,
    /// How much longer than at another endpoint of the model they must take, too.
    pub slow_margin: Duration,
    /// Traffic leaves a slow or slower endpoint only for one that costs at most this many times as much; 0 never moves it to a paid one.
    pub slow_price_multiple: f64,
    /// Output tokens assumed when throughput is what counts.
    pub throughput_output_tokens: u32,

    /// Share of failures in the window above which an endpoint had an outage (mode `simple`): below 95 % is the public
    /// boundary of "degraded".
    pub outage_ratio: f64,

    /// Consecutive failed or overdue attempts that open a circuit breaker. Envoy uses 5, Linkerd 7.
    pub breaker_consecutive: u32,
    /// Time until the first trial of an endpoint that is down, or whose circuit breaker is open.
    pub breaker_open: Duration,
    /// Time between later trials. One request from the region in this time is no burst of load. While probes watch an outage, it is 6 times as long.
    pub breaker_open_cap: Duration,
    /// Relative spread of every block, so that edges do not come back together.
    pub jitter: f64,
    /// Check for free whether providers' hosts can be reached. That tells a fault of your network from theirs, and `/health/region` needs it.
    pub probe_hosts: bool,
    /// Daily budget per region, in US dollars, for small probe requests to endpoints that fail or are silent. Uptime needs them. Canaries get as
    /// much again, plus 1% of the spend. 0 disables both.
    pub probe_spend_per_day: f64,
    /// Length of the ramp after an endpoint was down or has appeared.
    pub ramp: Duration,
    /// Initial share of the weight during `ramp`. Envoy's slow start has the same floor.
    pub ramp_floor: f64,

    /// Time constant of the expected time to first token.
    pub first_token_fall: Duration,
    /// A sample counts at most this many times the current 95th percentile: first-token times are heavy-tailed.
    pub first_token_clip: f64,
    /// Maximum `Retry-After` of a server error that is honored.
    pub failure_penalty_cap: Duration,
    /// Time constant of the output speed.
    pub speed_fade: Duration,
    /// Assumed time to first token when nothing is known of any candidate.
    pub first_token_guess: Duration,
    /// Assumed output speed when nothing is known of any candidate, tokens per second.
    pub speed_guess: f64,
    /// How much slower than the peers' median an endpoint without data is taken to be.
    pub unknown_first_token_factor: f64,

    /// First block after a 429 without `Retry-After`; doubles while 429s go on.
    pub rate_limit_block: Duration,
    /// Maximum block after a 429 without `Retry-After`.
    pub rate_limit_block_cap: Duration,
    /// Maximum `Retry-After` that is honored.
    pub retry_after_cap: Duration,
    /// Longest block of a credential that ran out of credit.
    pub credit_block: Duration,
    /// Longest block of a credential that the provider does not accept.
    pub unauthorized_block: Duration,

    /// Retry budget earned per request.
    pub retry_share: f64,
    /// Retries per second allowed in addition to the retry budget.
    pub retry_reserve: f64,
    /// Attempts per request, unless the intent says otherwise.
    pub max_attempts: u8,

    /// Minimum delay before a hedged request is sent, for keys with `hedge`.
    pub hedge_least: Duration,
    /// Maximum hedged requests, as a share of eligible requests.
    pub hedge_share: f64,
    /// Maximum prompt that is hedged, tokens: both attempts are billed.
    pub hedge_prompt_most: u32,

    /// Minimum wait before an attempt is raced, or fails over in a confirmed outage.
    pub first_token_timeout_least: Duration,
    /// Silence before the first token after which an attempt fails over, if another endpoint is available. Requests with a high reasoning effort are exempt.
    pub first_token_timeout_most: Duration,
    /// An attempt from before a confirmed outage fails over after this multiple of the endpoint's p95.
    pub first_token_timeout_factor: f64,
    /// Send canaries, race overdue attempts, and fail them over as soon as their endpoint's outage is confirmed. Providers may bill the abandoned attempts.
    pub early_failover: bool,
    /// Silence between two chunks that ends a stream in a confirmed outage. Otherwise it takes 10 times as long.
    pub idle_timeout: Duration,

    /// Minimum requests for a success rate to be reported.
    pub uptime_min_requests: u32,
    /// Inspect a sample of responses for defects, and route by the results. See `docs/guides/quality.md`.
    pub quality_checks: bool,
    /// Share of the affected requests that an endpoint with poor responses stays eligible for, to see it recover. With 1, findings only alert.
    pub quality_trickle: f64,
    /// Minimum evaluated responses with tool calls for `valid_tool_calls` to be reported.
    pub exacto_tool_requests: u32,
    /// Time window of `valid_tool_calls`.
    pub exacto_tool_window: Duration,
    /// Minimum endpoints that a request with tools could go to for its tool calls to count in `valid_tool_calls`.
    pub exacto_endpoints: usize,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            price_exponent: 2,
            steep_price_exponent: 4,
            headroom_free_share: 0.2,
            headroom_rate_share: 0.1,
            exploration_share: 0.01,
            exploration_samples: 20.0,
            slow_factor: 3.0,
            slow_margin: Duration::from_secs(2),
            slow_price_multiple: 4.0,
            throughput_output_tokens: 2_000,

            outage_ratio: 0.05,

            breaker_consecutive: 5,
            breaker_open: Duration::from_secs(10),
            breaker_open_cap: Duration::from_secs(20),
            jitter: 0.2,
            probe_hosts: true,
            probe_spend_per_day: 0.1,
            ramp: Duration::from_secs(30),
            ramp_floor: 0.1,

            first_token_fall: Duration::from_secs(10),
            first_token_clip: 4.0,
            failure_penalty_cap: Duration::from_secs(300),
            speed_fade: Duration::from_secs(30),
            first_token_guess: Duration::from_secs(1),
            speed_guess: 50.0,
            unknown_first_token_factor: 1.2,

            rate_limit_block: Duration::from_secs(1),
            rate_limit_block_cap: Duration::from_secs(60),
            retry_after_cap: Duration::from_secs(300),
            credit_block: Duration::from_secs(300),
            unauthorized_block: Duration::from_secs(600),

            retry_share: 0.2,
            retry_reserve: 3.0,
            max_attempts: 3,

            hedge_least: Duration::from_millis(1_500),
            hedge_share: 0.02,
            hedge_prompt_most: 8_192,

            first_token_timeout_least: Duration::from_secs(5),
            first_token_timeout_most: Duration::from_secs(600),
            first_token_timeout_factor: 4.0,
            early_failover: true,
            idle_timeout: Duration::from_secs(60),

            uptime_min_requests: 100,
            quality_checks: true,
            quality_trickle: 0.05,
            exacto_tool_requests: 200,
            exacto_tool_window: Duration::from_secs(2 * 60 * 60),
            exacto_endpoints: 4,
        }
    }
}

impl Settings {
    /// Whether canaries are sent beside attempts that wait.
    pub fn sends_canaries(&self) -> bool {
        self.early_failover && self.probe_spend_per_day > 0.0
    }

    /// Names of settings that no longer exist. Files and stored revisions may still have them, so readers skip them, whatever their value.
    /// Never give a new setting one of these names.
    pub const RETIRED: [&str; 36] = [
        "breaker_close_successes",
        "breaker_consecutive_degraded",
        "breaker_forget",
        "breaker_peer_factor",
        "breaker_peer_margin",
        "breaker_peer_samples",
        "breaker_ratio",
        "breaker_ratio_samples",
        "cap_backoff",
        "cap_burst_share",
        "cap_growth",
        "cap_step",
        "degraded_weight",
        "ejection_share",
        "exacto_requests",
        "failure_penalty",
        "first_token_rise",
        "first_token_rise_least",
        "limit_backoff",
        "limit_initial",
        "limit_least",
        "limit_long",
        "limit_most",
        "limit_samples",
        "limit_short",
        "limit_smoothing",
        "limit_step",
        "limit_tolerance",
        "probe_probability",
        "remote_fade",
        "remote_samples",
        "sticky_cost_ratio",
        "success_exponent",
        "success_prior",
        "success_prior_samples",
        "thompson",
    ];

    /// Names of the settings whose value cannot work, with the reason.
    pub fn problems(&self) -> Vec<(&'static str, &'static str)> {
        let share = |value: f64| (0.0..=1.0).contains(&value);
        let positive = |value: f64| value.is_finite() && value > 0.0;
        let checks = [
            ("price_exponent", (0..=8).contains(&self.price_exponent), "must be 0 to 8"),
            ("steep_price_exponent", (0..=8).contains(&self.steep_price_exponent), "must be 0 to 8"),
            ("headroom_free_share", positive(self.headroom_free_share), "must be above 0"),
            ("headroom_rate_share", positive(self.headroom_rate_share), "must be above 0"),
            ("exploration_share", share(self.exploration_share), "must be 0 to 1"),
            ("slow_factor", self.slow_factor > 1.0, "must be above 1"),
            ("slow_price_multiple", self.slow_price_multiple >= 0.0, "must not be negative"),
            ("breaker_consecutive", self.breaker_consecutive > 0, "must be at least 1"),
            ("breaker_open", !self.breaker_open.is_zero(), "must be above 0"),
            ("jitter", (0.0..1.0).contains(&self.jitter), "must be 0 to below 1"),
            (
                "probe_spend_per_day",
                self.probe_spend_per_day == 0.0 || (0.000_001..=1_000_000.0).contains(&self.probe_spend_per_day),
                "must be 0, or 0.000001 to 1000000 US dollars",
            ),
            ("ramp_floor", share(self.ramp_floor) && self.ramp_floor > 0.0, "must be above 0 and at most 1"),
            ("first_token_fall", !self.first_token_fall.is_zero(), "must be above 0"),
            ("first_token_clip", self.first_token_clip >= 1.0, "must be at least 1"),
            ("speed_fade", !self.speed_fade.is_zero(), "must be above 0"),
            ("speed_guess", positive(self.speed_guess), "must be above 0"),
            ("hedge_share", share(self.hedge_share), "must be 0 to 1"),
            ("retry_share", share(self.retry_share), "must be 0 to 1"),
            ("retry_reserve", self.retry_reserve >= 0.0, "must not be negative"),
            ("max_attempts", self.max_attempts > 0, "must be at least 1"),
            (
                "first_token_timeout_most",
                self.first_token_timeout_most >= self.first_token_timeout_least,
                "must be at least first_token_timeout_least",
            ),
            ("idle_timeout", !self.idle_timeout.is_zero(), "must be above 0"),
            ("quality_trickle", (0.01..=1.0).contains(&self.quality_trickle), "must be 0.01 to 1"),
            ("exacto_tool_window", !self.exacto_tool_window.is_zero(), "must be above 0"),
        ];
        checks.into_iter().filter(|(_, holds, _)| !holds).map(|(name, _, reason)| (name, reason)).collect()
    }
}

/// As a pattern, so that a file or Helm values with such a name stay valid, while editors and the reference do not offer it.
#[cfg(feature = "schema")]
fn allow_retired(schema: &mut schemars::Schema) {
    let pattern = format!("^({})$", Settings::RETIRED.join("|"));
    schema.insert("patternProperties".to_owned(), serde_json::json!({ pattern: { "deprecated": true } }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_setting_has_a_retired_name() {
        let settings = serde_json::to_value(Settings::default()).unwrap();
        for name in Settings::RETIRED {
            assert!(settings.get(name).is_none(), "`{name}` would be skipped on reading");
        }
    }

    #[test]
    fn defaults_are_sound_and_problems_are_named_together() {
        assert_eq!(Settings::default().problems(), []);
        let broken = Settings { max_attempts: 0, jitter: 1.0, ..Settings::default() };
        let names: Vec<_> = broken.problems().into_iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["jitter", "max_attempts"]);
        for (dollars, is_sound) in [(0.0, true), (0.5, true), (-1.0, false), (1e-7, false), (f64::NAN, false), (f64::INFINITY, false)] {
            let settings = Settings { probe_spend_per_day: dollars, ..Settings::default() };
            assert_eq!(settings.problems().is_empty(), is_sound, "{dollars}");
        }
    }
}

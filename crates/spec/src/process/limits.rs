//! Sizes and times that no client can exceed.

use std::time::Duration;

use schemars::JsonSchema;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_wire_core::ReadLimits;

use crate::document::Place;
use crate::validator::Validator;
use crate::value::{As, Size};

/// Size limits and timeouts for client connections and requests.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// Timeout of a TLS handshake.
    #[default(Duration::from_secs(5))]
    pub tls_handshake: Duration,
    /// Time from the first byte of a request to the end of its headers.
    #[default(Duration::from_secs(10))]
    pub header_read: Duration,
    /// Time after which an idle keep-alive connection is closed. Keep it above that of your load balancer: Google's is 600 s.
    #[default(Duration::from_secs(620))]
    pub idle: Duration,
    /// Maximum request body.
    #[serde(with = "As::<Size>")]
    #[default(32 * 1024 * 1024)]
    pub body_bytes: usize,
    /// The memory budget for large bodies, batches, sockets and recordings, at most a quarter of the container's limit. The heaviest workspace waits first.
    #[serde(with = "As::<Size>")]
    #[default(512 * 1024 * 1024)]
    pub upload_memory: usize,
    /// Slowest acceptable body, bytes per second, once `body_grace` has passed.
    #[default(1024)]
    pub body_rate: u64,
    /// Time before `body_rate` counts.
    #[default(Duration::from_secs(10))]
    pub body_grace: Duration,
    /// Number of request headers.
    #[default(100)]
    pub headers: usize,
    /// Total size of the request head.
    #[serde(with = "As::<Size>")]
    #[default(64 * 1024)]
    pub header_bytes: usize,
    /// Nesting depth of request JSON.
    #[default(64)]
    pub json_depth: usize,
    /// Open connections over all listeners.
    #[default(50_000)]
    pub connections: usize,
    /// Open connections from one address; 0 means unlimited.
    pub connections_per_ip: usize,
    /// Maximum in-flight requests over all listeners. Further requests get 503 with `Retry-After`.
    #[default(50_000)]
    pub requests_in_flight: usize,
    /// Share of the container's memory limit above which new requests get 503 with `Retry-After`; 0 means never. Has no effect without a cgroup
    /// limit.
    // Above it a burst of large bodies could reach the limit, which kills every stream at once.
    #[default(0.85)]
    pub memory_share: f64,
    /// Concurrent HTTP/2 streams per connection.
    #[default(100)]
    pub http2_streams: u32,
    /// Time after which a stream is aborted if the client reads nothing.
    #[default(Duration::from_secs(30))]
    pub write_stall: Duration,
    /// Maximum size of a provider's whole response, or of one event of its stream.
    #[serde(rename = "answer_bytes", with = "As::<Size>")]
    #[default(64 * 1024 * 1024)]
    pub response_bytes: usize,
    /// Failed authentications per minute and address before further attempts get 429; 0 means unlimited.
    #[default(20)]
    pub auth_failures_per_minute: u32,
    /// Silence after which a streaming client gets a keep-alive comment, and its response head if it has none yet. Keep it below the idle timeout of
    /// your load balancer.
    #[default(Duration::from_secs(45))]
    pub keep_alive_comment: Duration,
    /// Time that in-flight requests get to finish after a stop signal.
    #[default(Duration::from_secs(60))]
    pub drain: Duration,
    /// Time between turning unready and closing the listeners, so that load balancers notice. HTTP/1.1 responses have `Connection: close`
    /// meanwhile.
    pub unready_before_drain: Duration,
}

impl Limits {
    /// How often a client is told that work goes on which it cannot see. That hides no hang, so it comes before the shortest usual timeout.
    #[must_use]
    pub fn progress_interval(&self) -> Duration {
        self.keep_alive_comment.min(Duration::from_secs(10))
    }

    /// Those limits that bound the reading of a request.
    #[must_use]
    pub fn read_limits(&self) -> ReadLimits {
        ReadLimits { max_body: self.body_bytes, max_depth: u32::try_from(self.json_depth).unwrap_or(u32::MAX), ..ReadLimits::default() }
    }
}

impl Validator<'_> {
    pub(crate) fn request_limits(&mut self, limits: &Limits, place: Place<'_>) {
        for (name, nothing) in [
            ("tls_handshake", limits.tls_handshake.is_zero()),
            ("header_read", limits.header_read.is_zero()),
            ("idle", limits.idle.is_zero()),
            ("body_bytes", limits.body_bytes == 0),
            ("headers", limits.headers == 0),
            ("header_bytes", limits.header_bytes == 0),
            ("json_depth", limits.json_depth == 0),
            ("connections", limits.connections == 0),
            ("requests_in_flight", limits.requests_in_flight == 0),
            ("http2_streams", limits.http2_streams == 0),
            ("write_stall", limits.write_stall.is_zero()),
            ("answer_bytes", limits.response_bytes == 0),
            ("keep_alive_comment", limits.keep_alive_comment.is_zero()),
        ] {
            if nothing {
                self.error(place.get(name), format!("with `{name}` at 0 no request could be served"), "leave it out for the default");
            }
        }
        if !(0.0..=1.0).contains(&limits.memory_share) {
            self.error(place.get("memory_share"), format!("{} is not a share", limits.memory_share), "use 0 to 1: `0.85` leaves a reserve");
        }
        if limits.json_depth > DEEPEST_JSON {
            self.error(place.get("json_depth"), format!("{} levels of nesting", limits.json_depth), format!("use at most {DEEPEST_JSON}"));
        }
    }
}

/// Deepest nesting that the request reader can take: it keeps one bit per level in a word of 64 bits.
const DEEPEST_JSON: usize = 64;

//! HTTP hygiene: sizes and times that a stranger cannot exceed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tidegate_edge::config as domain;

use crate::scalar::{Size, Span};

/// Declares the section once: documentation, default (the edge's own) and both conversions.
macro_rules! limits {
    ($($(#[$doc:meta])* $name:ident: $kind:ty = $read:expr, $write:expr;)*) => {
        /// Size limits and timeouts for client connections and requests.
        #[derive(Debug, Deserialize, Serialize, JsonSchema)]
        #[serde(deny_unknown_fields, default)]
        pub(crate) struct Limits {
            $($(#[$doc])* pub(crate) $name: $kind,)*
        }

        impl From<domain::Limits> for Limits {
            fn from(limits: domain::Limits) -> Limits {
                Limits { $($name: $read(limits.$name),)* }
            }
        }

        impl From<&Limits> for domain::Limits {
            fn from(limits: &Limits) -> domain::Limits {
                domain::Limits { $($name: $write(limits.$name),)* }
            }
        }
    };
}

limits! {
    /// Timeout of a TLS handshake.
    tls_handshake: Span = Span, time;
    /// Time from the first byte of a request to the end of its headers.
    header_read: Span = Span, time;
    /// Time after which an idle keep-alive connection is closed.
    idle: Span = Span, time;
    /// Maximum request body.
    body_bytes: Size = size, bytes;
    /// Memory for all uploads of images and audio together, at most a quarter of the container's limit. Further uploads wait for their turn.
    upload_memory: Size = size, bytes;
    /// Slowest acceptable body, bytes per second, once `body_grace` has passed.
    body_rate: u64 = same, same;
    /// Time before `body_rate` counts.
    body_grace: Span = Span, time;
    /// Number of request headers.
    headers: usize = same, same;
    /// Total size of the request head.
    header_bytes: Size = size, bytes;
    /// Nesting depth of request JSON.
    json_depth: usize = same, same;
    /// Open connections over all listeners.
    connections: usize = same, same;
    /// Open connections from one address; 0 means unlimited.
    connections_per_ip: usize = same, same;
    /// Maximum in-flight requests over all listeners. Further requests get 503 with `Retry-After`.
    requests_in_flight: usize = same, same;
    /// Share of the container's memory limit above which new requests get 503 with `Retry-After`; 0 means never. Has no effect without a cgroup
    /// limit.
    memory_share: f64 = same, same;
    /// Concurrent HTTP/2 streams per connection.
    http2_streams: u32 = same, same;
    /// Time after which a stream is aborted if the client reads nothing.
    write_stall: Span = Span, time;
    /// Maximum size of a non-streaming upstream response.
    answer_bytes: Size = size, bytes;
    /// Failed authentications per minute and address before further attempts get 429; 0 means unlimited.
    auth_failures_per_minute: u32 = same, same;
    /// Silence after which a streaming client gets a keep-alive comment.
    keep_alive_comment: Span = Span, time;
    /// Time that in-flight requests get to finish after a stop signal.
    drain: Span = Span, time;
    /// Time between turning unready and closing the listeners, so that load balancers notice. HTTP/1.1 responses have `Connection: close`
    /// meanwhile.
    unready_before_drain: Span = Span, time;
}

impl Default for Limits {
    fn default() -> Limits {
        domain::Limits::default().into()
    }
}

fn same<T>(value: T) -> T {
    value
}

fn time(span: Span) -> std::time::Duration {
    span.0
}

fn size(bytes: usize) -> Size {
    Size(bytes as u64)
}

fn bytes(size: Size) -> usize {
    // Beyond the address space means "unlimited" on this machine.
    usize::try_from(size.0).unwrap_or(usize::MAX)
}

//! What a node knows of its own region, for operators.

use tidegate_proto::v1::{CredentialOut, FieldRejection, ViewCell};
use tidegate_routing::{EndpointId, Percentiles, Status, Timestamp};

use super::Fleet;

/// One endpoint, as the edges of the region have reported it.
#[derive(Debug)]
pub struct SeenEndpoint<'a> {
    /// Which one.
    pub id: EndpointId,
    /// Its state.
    pub status: Status,
    /// What edges were last told of it.
    pub published: &'a ViewCell,
    /// Since the first attempt met its outage.
    pub outage_ms: Option<u64>,
    /// Whether its host responded to a probe, while no client uses it.
    pub host_answers: Option<bool>,
    /// Of the edges that report it, from 0 to 1.
    pub confidence: f64,
    /// Milliseconds in the last half hour, with the 95th percentile.
    pub first_token: Option<(Percentiles, f64)>,
    /// Tokens per second, likewise.
    pub speed: Option<(Percentiles, f64)>,
}

impl Fleet {
    /// The endpoints that were used lately.
    pub fn seen(&self) -> impl Iterator<Item = SeenEndpoint<'_>> {
        self.endpoints.iter().map(|(id, state)| {
            let [first_token, speed] = state.half_hour();
            SeenEndpoint {
                id: *id,
                status: state.status,
                published: state.published(),
                outage_ms: state.status.down_since.map(|since| self.observed_at.saturating_sub(since) * 1_000),
                host_answers: state.host_answers,
                confidence: state.recent.confidence,
                first_token,
                speed,
            }
        })
    }

    /// Whether this node has run for long enough to decide states.
    pub fn concludes(&self) -> bool {
        self.concludes
    }

    /// What the leader's clock says now, in Unix milliseconds.
    pub fn leader_now_ms(&self, now: Timestamp) -> u64 {
        self.agreed.now_ms(now)
    }

    /// The credentials that providers reject, each once for every edge that reports it.
    pub fn credentials_out(&self) -> impl Iterator<Item = &CredentialOut> {
        self.edges.known.values().flat_map(|edge| &edge.credentials_out)
    }

    /// The fields that endpoints reject, likewise.
    pub fn rejections(&self) -> impl Iterator<Item = &FieldRejection> {
        self.edges.known.values().flat_map(|edge| &edge.rejections)
    }
}

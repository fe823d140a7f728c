//! Where use is counted against limits.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::scalar::{SecretRef, Span};

/// The quota store, which counts usage against limits.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Quota {
    /// Redis or Valkey 7 or newer, shared by the edges of a region. If unset, each edge counts separately in memory.
    pub(crate) redis: Option<Redis>,
    /// Minimum number of edges that share this Redis. Edges normally learn the number from Redis or the control plane. An edge that starts while both
    /// are unreachable divides each limit by this value. Without Redis, it is the region's maximum number of edges, and divides
    /// `routing.probe_spend_per_day`. Default: 1.
    pub(crate) edges: Option<u32>,
}

/// Redis connection. Set exactly one of `address`, `sentinels` and `cluster`.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Redis {
    /// Address of a single server, or of a managed primary endpoint: `redis:6379`.
    pub(crate) address: Option<String>,
    /// Addresses of Redis Sentinels. List several.
    pub(crate) sentinels: Vec<String>,
    /// Name of the primary in Sentinel. Default: `mymaster`.
    pub(crate) primary: Option<String>,
    /// Addresses of Redis Cluster nodes. List several.
    pub(crate) cluster: Vec<String>,
    /// The ACL user. Default: the default user.
    pub(crate) username: Option<String>,
    /// Password of the ACL user.
    pub(crate) password: Option<SecretRef>,
    /// User name for Sentinel.
    pub(crate) sentinel_username: Option<String>,
    /// Password for Sentinel.
    pub(crate) sentinel_password: Option<SecretRef>,
    /// Encrypt, and check the server's certificate. Default: plain TCP.
    pub(crate) tls: Option<RedisTls>,
    /// The database number; always 0 in a cluster.
    pub(crate) database: u16,
    /// Connections to each server. Default: 4.
    pub(crate) connections: Option<usize>,
    /// Timeout of one Redis call, including a reconnect. Default: `50ms`.
    pub(crate) call_timeout: Option<Span>,
    /// Timeout of a background connection attempt. Default: `250ms`.
    pub(crate) connect_timeout: Option<Span>,
}

/// Certificates for a Redis.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct RedisTls {
    /// PEM file of the CAs to trust. Default: the system's.
    pub(crate) ca: Option<PathBuf>,
    /// PEM file of the client certificate, for mTLS.
    pub(crate) cert: Option<PathBuf>,
    /// PEM file of the client certificate's private key.
    pub(crate) key: Option<PathBuf>,
}

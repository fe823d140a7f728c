//! The addresses and connection settings of Redis.

use std::path::PathBuf;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};

use super::tls::RedisTls;

/// Everything a [`super::RedisStore`] needs to know.
#[derive(Debug, Clone)]
pub struct RedisOptions {
    /// The servers.
    pub topology: RedisTopology,
    /// An ACL user; the default user without a password when absent.
    pub auth: Option<RedisAuth>,
    /// How to authenticate at the sentinels, when they ask for it.
    pub sentinel_auth: Option<RedisAuth>,
    /// Encrypt, and check the server's certificate.
    pub tls: Option<RedisTls>,
    /// The database number. Always 0 in a cluster.
    pub database: u16,
    /// Multiplexed connections to each server.
    pub connections: usize,
    /// How long a call may take when a request waits for it, a reconnect included. Other calls may take 1 s more.
    pub call_timeout: Duration,
    /// How long the connection to one server may take.
    pub connect_timeout: Duration,
}

/// The kinds of installation. Addresses are `host:port`; a host is resolved at each connect.
#[derive(Debug, Clone)]
pub enum RedisTopology {
    /// One server, or one address behind which a service keeps a primary.
    Single(String),
    /// Sentinels that know the primary.
    Sentinel {
        /// The sentinels; name several.
        sentinels: Vec<String>,
        /// The name they watch the primary under.
        primary: String,
    },
    /// Redis Cluster; name several nodes.
    Cluster(Vec<String>),
}

impl RedisTopology {
    pub(super) fn addresses(&self) -> &[String] {
        match self {
            Self::Single(address) => std::slice::from_ref(address),
            Self::Sentinel { sentinels: addresses, .. } | Self::Cluster(addresses) => addresses,
        }
    }
}

/// A user and its password.
#[derive(Debug, Clone)]
pub struct RedisAuth {
    /// The ACL user; `default` when absent.
    pub username: Option<String>,
    /// Its password.
    pub password: SecretString,
    /// The file that it is from, which is read again for each connection.
    pub password_file: Option<PathBuf>,
}

impl RedisAuth {
    /// Whether the file has another password. A file that is being replaced may be missing or empty for a moment.
    pub(super) fn refresh(&mut self) -> bool {
        let text = self.password_file.as_ref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        let password = text.trim_start_matches('\u{feff}').trim();
        let is_new = !password.is_empty() && password != self.password.expose_secret().trim();
        if is_new {
            self.password = password.into();
        }
        is_new
    }
}

impl RedisOptions {
    /// Options with the defaults: no user, no TLS, 4 connections, 1 s per call and per connect.
    pub fn new(topology: RedisTopology) -> Self {
        Self {
            topology,
            auth: None,
            sentinel_auth: None,
            tls: None,
            database: 0,
            connections: DEFAULT_CONNECTIONS,
            call_timeout: DEFAULT_CALL_TIMEOUT,
            connect_timeout: DEFAULT_CONNECT_TIMEOUT,
        }
    }
}

/// Enough that one large response does not hold up the others; more only cost the server file descriptors.
const DEFAULT_CONNECTIONS: usize = 4;
/// A busy machine, or a Redis that forks for a snapshot, stalls for some 100 ms. That is no outage.
const DEFAULT_CALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The same. It also bounds the check of the server's identity, by which a silent primary is noticed.
const DEFAULT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

//! The quota store, and connections to Redis.

use std::path::{Path, PathBuf};
use std::time::Duration;

use schemars::JsonSchema;
use secrecy::SecretString;
use serde::Deserialize;
use smart_default::SmartDefault;
use tidegate_quota::{RedisAuth, RedisOptions, RedisTls, RedisTlsFiles, RedisTopology};

use crate::document::Place;
use crate::validator::Validator;
use crate::value::SecretRef;

/// The quota store, which counts usage against limits.
#[derive(Debug, Clone, SmartDefault, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "Quota")]
pub struct QuotaConfig {
    /// Redis or Valkey 7 or newer, shared by the edges of a region. If unset, each edge counts separately in memory.
    pub redis: Option<Redis>,
    /// Minimum number of edges that share this Redis. Edges normally learn the number from Redis or the control plane. An edge that starts while both
    /// are unreachable divides each limit by this value. Without Redis, it is the region's maximum number of edges, and divides
    /// `routing.probe_spend_per_day`.
    #[default(1)]
    pub edges: u32,

    /// `redis` with its secrets.
    #[serde(skip)]
    pub store: StoreConfig,
}

impl QuotaConfig {
    /// Whether the edges of a region count together.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        match self.store {
            StoreConfig::Memory => false,
            StoreConfig::Redis(_) => true,
        }
    }
}

/// The counters.
#[derive(Debug, Clone, Default)]
pub enum StoreConfig {
    /// In this process: exact for one edge. After a restart budgets continue from the usage totals.
    #[default]
    Memory,
    /// In Redis or Valkey, shared by the edges of a region.
    Redis(Box<RedisOptions>),
}

/// Redis connection. Set exactly one of `address`, `sentinels` and `cluster`.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Redis {
    /// Address of a single server, or of a managed primary endpoint: `redis:6379`.
    pub address: Option<String>,
    /// Addresses of Redis Sentinels. List several.
    pub sentinels: Vec<String>,
    /// Name of the primary in Sentinel. Default: `mymaster`.
    pub primary: Option<String>,
    /// Addresses of Redis Cluster nodes. List several.
    pub cluster: Vec<String>,
    /// The ACL user. Default: the default user.
    pub username: Option<String>,
    /// Password of the ACL user. A `file:` is read again for each connection.
    pub password: Option<SecretRef>,
    /// User name for Sentinel.
    pub sentinel_username: Option<String>,
    /// Password for Sentinel.
    pub sentinel_password: Option<SecretRef>,
    /// Encrypt, and check the server's certificate. Default: plain TCP.
    pub tls: Option<WrittenRedisTls>,
    /// The database number; always 0 in a cluster.
    pub database: u16,
    /// Connections to each server. Default: 4.
    pub connections: Option<usize>,
    /// Timeout of one Redis call, including a reconnect. Default: `1s`.
    pub call_timeout: Option<Duration>,
    /// Timeout of a background connection attempt. Default: `1s`.
    pub connect_timeout: Option<Duration>,
}

/// Certificates for a Redis.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(rename = "RedisTls")]
pub struct WrittenRedisTls {
    /// PEM file of the CAs to trust, read at the start. The server's own certificate must not say `CA:TRUE`. Default: the system's.
    pub ca: Option<PathBuf>,
    /// PEM file of the client certificate, for mTLS.
    pub cert: Option<PathBuf>,
    /// PEM file of the client certificate's private key.
    pub key: Option<PathBuf>,
    /// Name in the certificates of servers that a cluster or Sentinel lists by IP address. Default: the host of each server.
    pub server_name: Option<String>,
}

impl Validator<'_> {
    pub(crate) fn quota(&mut self, raw: &QuotaConfig, place: Place<'_>) -> QuotaConfig {
        let store = match &raw.redis {
            None => StoreConfig::Memory,
            Some(redis) => match self.redis(redis, place.get("redis")) {
                Some(options) => StoreConfig::Redis(Box::new(options)),
                // The problem has been reported, so this configuration will not be used.
                None => StoreConfig::Memory,
            },
        };
        if raw.edges == 0 {
            self.error(place.get("edges"), "there is at least one edge, this one", "count all that share the Redis, or leave it out");
        }
        if place.is_set("edges") && raw.redis.is_none() {
            self.error(place.get("edges"), "edges that count in memory share nothing", "set `quota.redis`, or leave `edges` out");
        }
        QuotaConfig { store, ..raw.clone() }
    }

    pub(crate) fn redis(&mut self, raw: &Redis, place: Place<'_>) -> Option<RedisOptions> {
        let topology = match (&raw.address, raw.sentinels.as_slice(), raw.cluster.as_slice()) {
            (Some(address), [], []) => {
                self.host_and_port(address, place.get("address"), REDIS_EXAMPLE);
                RedisTopology::Single(address.clone())
            }
            (None, [_, ..], []) => {
                self.hosts_and_ports(&raw.sentinels, place.get("sentinels"));
                let primary = raw.primary.clone().unwrap_or_else(|| "mymaster".to_owned());
                RedisTopology::Sentinel { sentinels: raw.sentinels.clone(), primary }
            }
            (None, [], [_, ..]) => {
                self.hosts_and_ports(&raw.cluster, place.get("cluster"));
                RedisTopology::Cluster(raw.cluster.clone())
            }
            _ => {
                self.error(place, "which Redis?", "give exactly one of `address`, `sentinels` and `cluster`");
                return None;
            }
        };
        if matches!(topology, RedisTopology::Cluster(_)) && raw.database != 0 {
            self.error(place.get("database"), "a cluster has database 0 only", "leave it out");
        }
        let mut options = RedisOptions::new(topology);
        options.auth = self.redis_auth(raw.username.as_ref(), raw.password.as_ref(), "password", place);
        options.sentinel_auth = self.redis_auth(raw.sentinel_username.as_ref(), raw.sentinel_password.as_ref(), "sentinel_password", place);
        options.tls = raw.tls.as_ref().map(|tls| self.redis_tls(tls, place.get("tls")));
        options.database = raw.database;
        options.connections = raw.connections.unwrap_or(options.connections);
        options.call_timeout = raw.call_timeout.unwrap_or(options.call_timeout);
        options.connect_timeout = raw.connect_timeout.unwrap_or(options.connect_timeout);
        for (name, nothing) in [
            ("connections", options.connections == 0),
            ("call_timeout", options.call_timeout.is_zero()),
            ("connect_timeout", options.connect_timeout.is_zero()),
        ] {
            if nothing {
                self.error(place.get(name), format!("with `{name}` at 0 nothing could be counted"), "leave it out for the default");
            }
        }
        Some(options)
    }

    fn redis_auth(&mut self, username: Option<&String>, password: Option<&SecretRef>, name: &str, place: Place<'_>) -> Option<RedisAuth> {
        let Some(password) = password else {
            if username.is_some() {
                self.error(place, format!("a user without `{name}`"), "Redis users have passwords: refer to one with `env:NAME`");
            }
            return None;
        };
        let password_file = if let SecretRef::File(path) = password { Some(path.clone()) } else { None };
        let password = self.secret(password, place.get(name))?;
        Some(RedisAuth { username: username.cloned(), password, password_file })
    }

    fn redis_tls(&mut self, raw: &WrittenRedisTls, place: Place<'_>) -> RedisTls {
        let roots = raw.ca.as_ref().and_then(|path| self.pem(path, place.get("ca")));
        let client = match (&raw.cert, &raw.key) {
            (None, None) => None,
            (Some(cert), Some(key)) => {
                let cert = self.pem(cert, place.get("cert"));
                let key = self.pem(key, place.get("key"));
                cert.zip(key.and_then(|key| String::from_utf8(key).ok()).map(SecretString::from))
            }
            _ => {
                self.error(place, "a certificate needs its key, and a key its certificate", "give both `cert` and `key`");
                None
            }
        };
        if raw.server_name.as_ref().is_some_and(|name| name.is_empty() || name.contains([' ', ':', '/', '*'])) {
            self.error(place.get("server_name"), "not a host name", "write it without a port, such as `cache.example.org`");
        }
        let files = RedisTlsFiles::new(raw.ca.clone(), raw.cert.clone().zip(raw.key.clone()), tidegate_runtime::text_file::read_pem);
        RedisTls { roots, client, server_name: raw.server_name.clone(), files: Some(files) }
    }

    /// Reads a PEM file; a missing one is reported as seriously as secrets are.
    fn pem(&mut self, path: &Path, place: Place<'_>) -> Option<Vec<u8>> {
        self.file_exists(path, place);
        tidegate_runtime::text_file::read_pem(path).ok()
    }

    fn hosts_and_ports(&mut self, addresses: &[String], place: Place<'_>) {
        for (index, address) in addresses.iter().enumerate() {
            self.host_and_port(address, place.item(index), REDIS_EXAMPLE);
        }
    }
}

const REDIS_EXAMPLE: &str = "write `redis.internal:6379`; TLS is switched on by `tls: {}`";

//! Opens a connection to any kind of installation, with the current password and certificates, and the configured TLS server name.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_ok;
use parking_lot::Mutex;
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::cluster::ClusterClient;
use redis::cluster_async::{ClusterConnection, Connect};
use redis::cluster_routing::{MultipleNodeRoutingInfo, ResponsePolicy, Route, RoutingInfo, SingleNodeRoutingInfo, SlotAddr};
use redis::io::AsyncDNSResolver;
use redis::{
    AsyncConnectionConfig, Client, ClientTlsConfig, Cmd, ConnectionAddr, ConnectionInfo, ErrorKind, IntoConnectionInfo, Pipeline,
    RedisConnectionInfo, RedisFuture, RedisResult, TlsCertificates, Value,
};
use secrecy::ExposeSecret;

use super::options::{RedisAuth, RedisOptions, RedisTopology};
use super::sentinel::find_primary;
use super::tls::RedisTls;

pub(super) struct Connector {
    current: Mutex<Arc<RedisOptions>>,
    config: AsyncConnectionConfig,
}

#[derive(Clone)]
pub(super) enum Connection {
    Single(MultiplexedConnection),
    Cluster(ClusterConnection<Shard>),
}

/// What the servers do when their memory is full.
#[derive(Debug, Clone, Default)]
pub(super) struct Eviction {
    /// `None` if they keep every key.
    pub(super) policy: Option<String>,
    /// Evicted since their start.
    pub(super) keys: u64,
}

impl Connector {
    pub(super) fn new(options: RedisOptions) -> RedisResult<Self> {
        // We apply both time-outs ourselves, around the whole call. The client's own time-out would also cancel a connect that other calls wait for.
        let config = AsyncConnectionConfig::new().set_response_timeout(None).set_connection_timeout(Some(options.connect_timeout));
        if options.topology.addresses().is_empty() {
            return Err((ErrorKind::InvalidClientConfig, "no Redis address is given").into());
        }
        for address in options.topology.addresses() {
            let (host, port) = host_and_port(address)?;
            server(&options, host, port, settings(None, 0))?;
        }
        Ok(Self { config, current: Mutex::new(Arc::new(options)) })
    }

    /// Each step has the connect timeout, so this can take several of them.
    pub(super) async fn connect(&self) -> RedisResult<Connection> {
        self.refresh();
        let options = Arc::clone(&self.current.lock());
        match &options.topology {
            RedisTopology::Single(address) => {
                let (host, port) = host_and_port(address)?;
                self.open_primary(&options, host, port).await.map(Connection::Single)
            }
            RedisTopology::Sentinel { sentinels, primary } => {
                self.through_sentinels(&options, sentinels, primary).await.map(Connection::Single)
            }
            RedisTopology::Cluster(seeds) => join_cluster(&options, seeds).await.map(Connection::Cluster),
        }
    }

    /// Reads the files of the credentials again. True if one has changed.
    pub(super) fn refresh(&self) -> bool {
        let mut current = self.current.lock();
        let options = Arc::make_mut(&mut current);
        let passwords = [&mut options.auth, &mut options.sentinel_auth].map(|auth| auth.as_mut().is_some_and(RedisAuth::refresh));
        options.tls.as_mut().is_some_and(RedisTls::refresh) || passwords.contains(&true)
    }

    async fn open_primary(&self, options: &RedisOptions, host: String, port: u16) -> RedisResult<MultiplexedConnection> {
        let info = server(options, host, port, settings(options.auth.as_ref(), options.database))?;
        open(info, self.config.clone(), server_name(options)).await
    }

    async fn through_sentinels(&self, options: &RedisOptions, sentinels: &[String], name: &str) -> RedisResult<MultiplexedConnection> {
        let sentinels = sentinels.iter().map(|sentinel| host_and_port(sentinel)).collect::<RedisResult<Vec<_>>>()?;
        let primary = find_primary(&sentinels, name, options.connect_timeout, |host, address| async move {
            let info = server(options, address.ip().to_string(), address.port(), settings(options.sentinel_auth.as_ref(), 0))?;
            open(info, self.config.clone(), host).await
        });
        let primary = primary.await?;
        let mut connection = self.open_primary(options, primary.host, primary.port).await?;
        let replication: String = redis::cmd("INFO").arg("replication").query_async(&mut connection).await?;
        if !replication.contains("role:master") {
            return Err((ErrorKind::Io, "the server that the sentinels name is not the primary yet").into());
        }
        Ok(connection)
    }
}

/// A client waits for every node that it is given. So each gets one, and they race.
async fn join_cluster(options: &RedisOptions, seeds: &[String]) -> RedisResult<ClusterConnection<Shard>> {
    let attempts = seeds.iter().zip(0..).map(|(seed, turn)| Box::pin(join_through(options, seed, NEXT_SEED_AFTER * turn)));
    select_ok(attempts).await.map(|(connection, _)| connection)
}

async fn join_through(options: &RedisOptions, seed: &str, delay: Duration) -> RedisResult<ClusterConnection<Shard>> {
    tokio::time::sleep(delay).await;
    let (host, port) = host_and_port(seed)?;
    let packed = Shard::pack(settings(options.auth.as_ref(), 0), server_name(options));
    let mut builder = ClusterClient::builder([address(options, host, port).into_connection_info()?.set_redis_settings(packed)])
        .retries(CLUSTER_RETRIES)
        .min_retry_wait(CLUSTER_RETRY_MS.0)
        .max_retry_wait(CLUSTER_RETRY_MS.1)
        .connection_timeout(options.connect_timeout)
        .response_timeout(CLUSTER_RESPONSE_TIMEOUT);
    if let Some(tls) = &options.tls {
        builder = builder.certs(certificates(tls));
    }
    builder.build()?.get_async_generic_connection().await
}

/// The client checks a certificate against the host that it is given. So it is given the server name, which resolves to the real host.
async fn open(info: ConnectionInfo, mut config: AsyncConnectionConfig, server_name: &str) -> RedisResult<MultiplexedConnection> {
    let mut address = info.addr().clone();
    if let (ConnectionAddr::TcpTls { host, .. }, false) = (&mut address, server_name.is_empty()) {
        config = config.set_dns_resolver(RealHost(std::mem::replace(host, server_name.to_owned())));
    }
    Client::open(info.set_addr(address))?.get_multiplexed_async_connection_with_config(&config).await
}

struct RealHost(String);

impl AsyncDNSResolver for RealHost {
    fn resolve<'a, 'b: 'a>(&'a self, _: &'b str, port: u16) -> RedisFuture<'a, Box<dyn Iterator<Item = SocketAddr> + Send + 'a>> {
        Box::pin(async move { Ok(Box::new(tokio::net::lookup_host((&*self.0, port)).await?) as Box<_>) })
    }
}

/// A connection to one node of a cluster.
#[derive(Clone)]
pub(super) struct Shard(MultiplexedConnection);

impl Shard {
    /// [`Connect`] has no context but these settings, so the server name travels before the user's name. Neither can have a space.
    fn pack(settings: RedisConnectionInfo, server_name: &str) -> RedisConnectionInfo {
        let both = format!("{server_name} {}", settings.username().unwrap_or_default());
        settings.set_username(both)
    }
}

impl Connect for Shard {
    fn connect_with_config<'a, T: IntoConnectionInfo + Send + 'a>(info: T, config: AsyncConnectionConfig) -> RedisFuture<'a, Self> {
        Box::pin(async move {
            let info = info.into_connection_info()?;
            let packed = info.redis_settings().clone();
            let (server_name, username) = packed.username().and_then(|both| both.split_once(' ')).unwrap_or_default();
            let username = (!username.is_empty()).then(|| username.to_owned());
            let auth = packed.password().map(|password| RedisAuth { username, password: password.into(), password_file: None });
            open(info.set_redis_settings(settings(auth.as_ref(), 0)), config, server_name).await.map(Self)
        })
    }
}

impl ConnectionLike for Shard {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        self.0.req_packed_command(command)
    }

    fn req_packed_commands<'a>(&'a mut self, pipeline: &'a Pipeline, offset: usize, count: usize) -> RedisFuture<'a, Vec<Value>> {
        self.0.req_packed_commands(pipeline, offset, count)
    }

    fn get_db(&self) -> i64 {
        self.0.get_db()
    }
}

impl Connection {
    pub(super) async fn send(&mut self, command: &Cmd) -> RedisResult<Value> {
        match self {
            Self::Single(connection) => command.query_async(connection).await,
            Self::Cluster(connection) => command.query_async(connection).await,
        }
    }

    /// Sends a command without keys to the primary that has `key`.
    pub(super) async fn send_beside(&mut self, key: &str, command: &Cmd) -> RedisResult<Value> {
        match self {
            Self::Single(_) => self.send(command).await,
            Self::Cluster(connection) => {
                let primary = SingleNodeRoutingInfo::SpecificNode(Route::with_key(key, SlotAddr::Master));
                connection.route_command(command.clone(), RoutingInfo::SingleNode(primary)).await?.extract_error()
            }
        }
    }

    pub(super) async fn eviction(&mut self) -> RedisResult<Eviction> {
        let texts = match self.send(&redis::cmd("INFO")).await? {
            Value::Map(shards) => shards.into_iter().map(|(_, text)| text).collect(),
            text => vec![text],
        };
        let mut found = Eviction::default();
        for text in texts {
            for line in redis::from_redis_value::<String>(text)?.lines() {
                match line.trim().split_once(':') {
                    Some(("maxmemory_policy", policy)) if policy != "noeviction" => found.policy = Some(policy.to_owned()),
                    Some(("evicted_keys", count)) => found.keys += count.parse().unwrap_or(0),
                    _ => {}
                }
            }
        }
        Ok(found)
    }

    /// A text that changes when another server has taken over.
    pub(super) async fn identity(&mut self) -> RedisResult<Option<String>> {
        let (response, field) = match self {
            Self::Single(_) => (self.send(redis::cmd("INFO").arg("server")).await?, "run_id:"),
            // Any one node may be silent while the others work.
            Self::Cluster(connection) => {
                let any_primary = RoutingInfo::MultiNode((MultipleNodeRoutingInfo::AllMasters, Some(ResponsePolicy::OneSucceeded)));
                (connection.route_command(redis::cmd("CLUSTER").arg("INFO").clone(), any_primary).await?, "cluster_current_epoch:")
            }
        };
        let text: String = redis::from_redis_value(response)?;
        Ok(text.lines().find_map(|line| line.strip_prefix(field)).map(|value| value.trim().to_owned()))
    }
}

/// How to connect to one server, with the certificates of the options.
fn server(options: &RedisOptions, host: String, port: u16, settings: RedisConnectionInfo) -> RedisResult<ConnectionInfo> {
    let info = address(options, host, port).into_connection_info()?.set_redis_settings(settings);
    match &options.tls {
        Some(tls) => Ok(Client::build_with_tls(info, certificates(tls))?.get_connection_info().clone()),
        None => Ok(info),
    }
}

fn server_name(options: &RedisOptions) -> &str {
    options.tls.as_ref().and_then(|tls| tls.server_name.as_deref()).unwrap_or_default()
}

fn host_and_port(server: &str) -> RedisResult<(String, u16)> {
    let parts = server.rsplit_once(':').and_then(|(host, port)| Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?)));
    Ok(parts.ok_or((ErrorKind::InvalidClientConfig, "a Redis address is `host:port`"))?)
}

fn address(options: &RedisOptions, host: String, port: u16) -> ConnectionAddr {
    match options.tls {
        Some(_) => ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None },
        None => ConnectionAddr::Tcp(host, port),
    }
}

fn settings(auth: Option<&RedisAuth>, database: u16) -> RedisConnectionInfo {
    let mut settings = RedisConnectionInfo::default().set_db(database.into());
    if let Some(auth) = auth {
        settings = settings.set_password(auth.password.expose_secret());
        if let Some(username) = &auth.username {
            settings = settings.set_username(username);
        }
    }
    settings
}

fn certificates(tls: &RedisTls) -> TlsCertificates {
    TlsCertificates {
        client_tls: tls.client.as_ref().map(|(certificate, key)| ClientTlsConfig {
            client_cert: certificate.clone(),
            client_key: key.expose_secret().as_bytes().to_vec(),
        }),
        root_cert: tls.roots.clone(),
    }
}

/// The head start of each seed of a cluster before the next one.
const NEXT_SEED_AFTER: Duration = Duration::from_millis(50);
/// Callers have their own timeout. After this one, the client stops all calls while it reconnects to the node, so it is longer than a failover takes.
const CLUSTER_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// While a slot moves between nodes a script is told to try again; a few tries fit into one call.
const CLUSTER_RETRIES: u32 = 4;
/// The shortest and the longest pause between two tries, in milliseconds.
const CLUSTER_RETRY_MS: (u64, u64) = (2, 10);

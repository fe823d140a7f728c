//! The connections to the servers: several multiplexed ones, which are replaced when they fail.
//!
//! A call that finds its connection dead makes one new attempt on a fresh one, within the time that the client has left. Everything slower (all lines
//! down, another primary) is repaired in the background by [`Lines::tend`].

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use redis::{Cmd, ErrorKind, RedisError, RedisResult, ServerErrorKind, Value};

use super::connector::{Connection, Connector, Eviction};
use super::options::{RedisOptions, RedisTopology};
use super::scripts::Call;
use crate::clock::Micros;
use crate::store::{Refusal, StoreError};

/// All lines.
pub(super) struct Lines {
    connector: Connector,
    is_cluster: bool,
    lines: Vec<Line>,
    /// For settlements that wait for a replica, because they delay every other call on their connection.
    slow: Line,
    slow_turn: tokio::sync::Mutex<()>,
    next: AtomicUsize,
    connect_timeout: Duration,
    /// The server's run id, or the cluster's epoch.
    identity: Mutex<Option<String>>,
    changed: AtomicBool,
}

/// One place for a connection.
#[derive(Default)]
struct Line {
    link: Mutex<Option<Link>>,
    /// Held while connecting, so that a hundred waiting calls make one connection.
    connecting: tokio::sync::Mutex<()>,
    made: AtomicUsize,
}

#[derive(Clone)]
struct Link {
    number: usize,
    connection: Connection,
}

impl Lines {
    pub(super) fn new(options: RedisOptions) -> Result<Self, StoreError> {
        if options.tls.is_some() {
            // The client builds its TLS from the process's default provider. An error means that there is one already.
            let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        }
        let connector = Connector::new(options.clone())
            .map_err(|error| StoreError::Unavailable { operation: "read the addresses and certificates", detail: error.to_string() })?;
        Ok(Self {
            connector,
            is_cluster: matches!(options.topology, RedisTopology::Cluster(_)),
            lines: std::iter::repeat_with(Line::default).take(options.connections.clamp(1, 64)).collect(),
            slow: Line::default(),
            slow_turn: tokio::sync::Mutex::default(),
            next: AtomicUsize::new(0),
            connect_timeout: options.connect_timeout,
            identity: Mutex::default(),
            changed: AtomicBool::new(false),
        })
    }

    /// Runs a script, by its digest or, where that is unknown, by its text.
    pub(super) async fn call(&self, call: &Call, now: Micros) -> RedisResult<Value> {
        self.call_on(&self.lines[self.next.fetch_add(1, Ordering::Relaxed) % self.lines.len()], call, now).await
    }

    /// The line of large settlements, for one settlement at a time. `None` while it is in use: other settlements do not queue for it.
    pub(super) fn reserve_slow(&self) -> Option<SlowLine<'_>> {
        // In a cluster the `WAIT` could go to any node.
        let free = !self.is_cluster;
        let turn = if free { self.slow_turn.try_lock().ok() } else { None };
        turn.map(|turn| SlowLine { lines: self, _turn: turn })
    }

    async fn call_on(&self, line: &Line, call: &Call, now: Micros) -> RedisResult<Value> {
        match self.send(line, &call.command(false, now), None).await {
            Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {
                self.send(line, &call.command(true, now), None).await
            }
            response => response,
        }
    }

    /// Runs an idempotent command. `None` after `timeout`; its connection is then replaced, because a failover can leave one open and silent.
    pub(super) async fn run(&self, command: &Cmd, timeout: Duration) -> Option<RedisResult<Value>> {
        self.run_beside(None, command, timeout).await
    }

    /// As [`Lines::run`]. In a cluster, a command without keys goes to the primary that has `key`.
    pub(super) async fn run_beside(&self, key: Option<&str>, command: &Cmd, timeout: Duration) -> Option<RedisResult<Value>> {
        let line = &self.lines[self.next.fetch_add(1, Ordering::Relaxed) % self.lines.len()];
        let used = line.current().map(|link| link.number);
        let response = tokio::time::timeout(timeout, self.send(line, command, key)).await.ok();
        if let (None, Some(number)) = (&response, used) {
            line.drop_link(number);
        }
        response
    }

    /// When the connection turns out to be dead, the command is sent again on a new one.
    async fn send(&self, line: &Line, command: &Cmd, beside: Option<&str>) -> RedisResult<Value> {
        let mut retried = false;
        loop {
            let mut link = self.link(line).await?;
            let response = match beside {
                Some(key) => link.connection.send_beside(key, command).await,
                None => link.connection.send(command).await,
            };
            match response {
                Err(error) if is_dead(&error) => {
                    line.drop_link(link.number);
                    if std::mem::replace(&mut retried, true) {
                        return Err(error);
                    }
                }
                response => return response,
            }
        }
    }

    /// `None` if the servers do not say. A shard that is away must not cost the others their connection, so nothing is retried.
    pub(super) async fn eviction(&self) -> Option<Eviction> {
        tokio::time::timeout(self.connect_timeout, self.lines[0].current()?.connection.eviction()).await.ok()?.ok()
    }

    /// An open connection to a cluster, and how long to wait for its shards. As in [`Lines::eviction`], nothing is retried.
    pub(super) fn to_cluster(&self) -> Option<(Connection, Duration)> {
        if !self.is_cluster {
            return None;
        }
        Some((self.lines[0].current()?.connection, self.connect_timeout))
    }

    /// Replaces dead connections and checks which server responds. True from when the server has changed until [`Lines::replayed`] is
    /// called.
    pub(super) async fn tend(&self) -> RedisResult<bool> {
        // A cluster's client reconnects to its nodes by itself, with the credentials that it was made with.
        if self.is_cluster && self.connector.refresh() {
            self.drop_all();
        }
        let mut link = self.connect_all().await?;
        let identity = match tokio::time::timeout(self.connect_timeout, link.connection.identity()).await {
            Ok(Ok(identity)) => identity,
            Ok(Err(error)) => {
                if is_dead(&error) {
                    self.lines[0].drop_link(link.number);
                }
                return Err(error);
            }
            Err(_) => {
                self.drop_all();
                return Err(slow());
            }
        };
        let is_another =
            identity.is_some_and(|identity| self.identity.lock().replace(identity.clone()).is_some_and(|known| known != identity));
        if is_another {
            self.changed.store(true, Ordering::Relaxed);
            // Each line would learn of a shard's new primary only from a call that fails.
            if self.is_cluster {
                self.drop_all();
                self.connect_all().await?;
            }
        }
        Ok(self.changed.load(Ordering::Relaxed))
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.is_cluster
    }

    /// Drops all connections: when a host has vanished, the operating system would report it only after minutes.
    pub(super) fn drop_all(&self) {
        for line in self.lines.iter().chain([&self.slow]) {
            *line.link.lock() = None;
        }
    }

    pub(super) fn replayed(&self) {
        self.changed.store(false, Ordering::Relaxed);
    }

    /// Returns the first line's connection.
    async fn connect_all(&self) -> RedisResult<Link> {
        let connecting = try_join_all(self.lines.iter().chain([&self.slow]).map(|line| self.link(line)));
        let links = tokio::time::timeout(self.connect_timeout * CONNECT_STEPS, connecting).await.map_err(|_| slow())??;
        links.into_iter().next().ok_or_else(slow)
    }

    async fn link(&self, line: &Line) -> RedisResult<Link> {
        if let Some(link) = line.current() {
            return Ok(link);
        }
        // An async mutex: held across the connect on purpose, by tasks that have nothing else to wait for.
        let _connecting = line.connecting.lock().await;
        if let Some(link) = line.current() {
            return Ok(link);
        }
        let connection = self.connector.connect().await?;
        let link = Link { number: line.made.fetch_add(1, Ordering::Relaxed), connection };
        *line.link.lock() = Some(link.clone());
        Ok(link)
    }
}

/// The right to use the line of large settlements.
pub(super) struct SlowLine<'a> {
    lines: &'a Lines,
    _turn: tokio::sync::MutexGuard<'a, ()>,
}

impl SlowLine<'_> {
    pub(super) async fn call(&self, call: &Call, now: Micros) -> RedisResult<Value> {
        self.lines.call_on(&self.lines.slow, call, now).await
    }

    /// How many replicas have what was written on this line; 0 when none had it in time, or when that is not known.
    pub(super) async fn wait(&self) -> u64 {
        let Some(mut link) = self.lines.slow.current() else { return 0 };
        let mut command = redis::cmd("WAIT");
        command.arg(1).arg(REPLICA_WAIT_MS);
        let timeout = Duration::from_millis(2 * REPLICA_WAIT_MS);
        match tokio::time::timeout(timeout, link.connection.send(&command)).await {
            Ok(Ok(Value::Int(replicas))) => u64::try_from(replicas).unwrap_or(0),
            Ok(_) | Err(_) => 0,
        }
    }
}

impl Line {
    fn current(&self) -> Option<Link> {
        self.link.lock().clone()
    }

    /// Drops a connection, unless there is a newer one already.
    fn drop_link(&self, number: usize) {
        let mut link = self.link.lock();
        if link.as_ref().is_some_and(|link| link.number == number) {
            *link = None;
        }
    }
}

/// Tells an error response from a connection that has failed.
pub(super) fn store_error(operation: &'static str, error: &RedisError) -> StoreError {
    let Some(code) = error.code() else { return StoreError::Unavailable { operation, detail: error.to_string() } };
    // An error in a script ends with its digest and line.
    let detail = error.detail().and_then(|detail| detail.split(" script: ").next()).unwrap_or_default();
    StoreError::Refused { operation, refusal: Refusal { code: code.to_owned(), detail: detail.trim_end_matches('.').to_owned() } }
}

/// Whether the connection, not the question, is at fault. A demoted primary is such a connection too.
pub(super) fn is_dead(error: &RedisError) -> bool {
    error.is_io_error()
        || error.is_connection_dropped()
        || error.is_unrecoverable_error()
        || matches!(
            error.kind(),
            ErrorKind::Server(ServerErrorKind::ReadOnly | ServerErrorKind::MasterDown) | ErrorKind::ClusterConnectionNotFound
        )
}

fn slow() -> RedisError {
    RedisError::from(std::io::Error::new(std::io::ErrorKind::TimedOut, "no connection in time"))
}

/// How long a large settlement waits for one replica, in milliseconds.
const REPLICA_WAIT_MS: u64 = 50;
/// Looking up the sentinels, asking them, connecting to the primary and checking it. A cluster has as many.
const CONNECT_STEPS: u32 = 4;

//! A real Redis for a test. It needs `redis-server` 7 or newer; `TIDEGATE_REDIS_SERVER=/path/to/valkey-server` names another program.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;
use tidegate_edge::config::StoreConfig;
use tidegate_quota::{RedisOptions, RedisTopology};

use crate::process::Process;
use crate::wait::blocking::until;

/// A server on a free port, which is killed when it is dropped.
pub struct Redis {
    process: Process,
    /// On the loopback address.
    pub port: u16,
    folder: TempDir,
    is_durable: bool,
    lacks: &'static [&'static str],
}

impl Redis {
    /// A server that keeps nothing on disk.
    pub fn start() -> Self {
        Self::new(false, &[])
    }

    /// A server that still has its data after a restart.
    pub fn durable() -> Self {
        Self::new(true, &[])
    }

    /// A server that lacks these commands, in scripts too.
    pub fn without(commands: &'static [&'static str]) -> Self {
        Self::new(false, commands)
    }

    fn new(is_durable: bool, lacks: &'static [&'static str]) -> Self {
        let port = TcpListener::bind("127.0.0.1:0").and_then(|socket| socket.local_addr()).expect("a free port").port();
        let folder = tempfile::tempdir().expect("a directory");
        Self { process: run(port, folder.path(), is_durable, lacks), port, folder, is_durable, lacks }
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Starts it again at the same address, after a kill.
    pub fn restart(&mut self) {
        self.process = run(self.port, self.folder.path(), self.is_durable, self.lacks);
    }

    /// Deletes all keys.
    pub fn wipe(&self) {
        assert_eq!(self.ask("FLUSHALL"), "+OK");
    }

    /// Sends an inline command, and returns the first line of the response.
    #[must_use]
    pub fn ask(&self, command: &str) -> String {
        let mut connection = TcpStream::connect(("127.0.0.1", self.port)).expect("a server");
        write!(connection, "{command}\r\n").expect("a connection");
        BufReader::new(connection).lines().next().and_then(Result::ok).expect("a response")
    }

    /// A number of `INFO`, such as `used_memory`.
    #[must_use]
    pub fn info(&self, field: &str) -> u64 {
        let response = self.ask(&format!(r#"EVAL "return tonumber(string.match(redis.call('INFO'), '{field}:(%d+)'))" 0"#));
        response[1..].parse().unwrap_or_else(|_| panic!("{field}: {response}"))
    }

    /// The quota store of an edge that counts here.
    pub fn store(&self) -> StoreConfig {
        let options = RedisOptions::new(RedisTopology::Single(format!("127.0.0.1:{}", self.port)));
        // Test machines stall, and what a slow store means has tests of its own.
        let timeout = Duration::from_secs(5);
        StoreConfig::Redis(Box::new(RedisOptions { call_timeout: timeout, connect_timeout: timeout, ..options }))
    }
}

fn run(port: u16, folder: &Path, is_durable: bool, lacks: &[&str]) -> Process {
    let mut command = Command::new(std::env::var("TIDEGATE_REDIS_SERVER").unwrap_or_else(|_| "redis-server".to_owned()));
    command.args(["--port", &port.to_string(), "--bind", "127.0.0.1", "--save", "", "--appendonly", if is_durable { "yes" } else { "no" }]);
    for name in lacks {
        command.args(["--rename-command", name, ""]);
    }
    let process = Process::start(command.arg("--dir").arg(folder).stdout(Stdio::null()));
    until("redis-server to listen", || TcpStream::connect(("127.0.0.1", port)).is_ok());
    process
}

//! Runs the product's servers and commands in one directory, on loopback ports and without the user's environment.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::client::Client;
use super::shape::REGION;
use crate::compare::launch::{Process, free_address, output_of};

pub(super) struct Site {
    pub(super) binary: PathBuf,
    pub(super) directory: PathBuf,
}

/// `tidegate serve`.
pub(super) struct Server {
    pub(super) process: Process,
    pub(super) api: SocketAddr,
    pub(super) console: SocketAddr,
    pub(super) admin: Client,
    /// From its start until it was ready.
    pub(super) start: Duration,
}

pub(super) struct ControlNode {
    pub(super) process: Process,
    pub(super) sync: SocketAddr,
    pub(super) admin: Client,
    admin_address: SocketAddr,
    data: String,
}

pub(super) struct Edge {
    pub(super) process: Process,
    pub(super) api: SocketAddr,
}

impl Site {
    /// A command that finds `tidegate serve` by its data directory.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.binary);
        command.args(arguments).current_dir(&self.directory).env_clear();
        command.env("HOME", &self.directory).env("TIDEGATE_DATA_DIR", SERVE_DIRECTORY);
        command
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) -> Result<()> {
        let path = self.directory.join(name);
        fs::write(&path, content).with_context(|| format!("write {}", path.display()))
    }

    /// Returns as soon as it is ready.
    pub(super) fn serve(&self, arguments: &[&str]) -> Result<Server> {
        let [api, console, admin, operations] = [free_address()?, free_address()?, free_address()?, free_address()?];
        self.write("serve.yaml", json!({"ledger": {"end_users": true}, "console": {"status_page": true}}).to_string())?;
        let mut command = self.command(&["serve", "--config", "serve.yaml"]);
        for (flag, address) in [("--listen", api), ("--console", console), ("--admin", admin), ("--ops", operations)] {
            command.args([flag, &address.to_string()]);
        }
        let mut process = Process::start("serve", command.args(arguments), &self.directory)?;
        let start = process.wait_for_response(operations, READY, LONG_TIMEOUT)?;
        Ok(Server { process, api, console, admin: self.admin(admin, SERVE_DIRECTORY)?, start })
    }

    /// Starts a node on the data directory `data`. A node that has a cluster needs the Raft address that it had before.
    pub(super) fn control_node(&self, data: &str, raft: SocketAddr) -> Result<ControlNode> {
        let [sync, admin, operations] = [free_address()?, free_address()?, free_address()?];
        let config = json!({
            "name": "control", "region": REGION, "data_dir": data,
            "raft": {"listen": raft}, "sync": {"listen": sync}, "admin": {"listen": admin}, "operations": {"address": operations},
        });
        let mut process = self.start("control", &config)?;
        process.wait_for_response(operations, LIVE, LONG_TIMEOUT)?;
        Ok(ControlNode { process, sync, admin: self.admin(admin, data)?, admin_address: admin, data: data.to_owned() })
    }

    /// Starts an edge without any state, and returns as soon as it is ready.
    pub(super) fn edge(&self, node: &ControlNode) -> Result<Edge> {
        let [api, operations] = [free_address()?, free_address()?];
        let config = json!({
            "region": REGION, "listeners": [{"address": api}], "operations": {"address": operations},
            "ledger": {"directory": "edge/ledger", "end_users": true},
            "control": {"name": "edge", "endpoints": [format!("http://{}", node.sync)], "state_dir": "edge/state"},
        });
        let mut process = self.start("edge", &config)?;
        process.wait_for_response(operations, READY, LONG_TIMEOUT)?;
        Ok(Edge { process, api })
    }

    /// Runs a command against a control node.
    pub(super) fn run(&self, node: &ControlNode, arguments: &[&str]) -> Result<String> {
        let mut command = self.command(arguments);
        command.env("TIDEGATE_CONTROL", format!("http://{}", node.admin_address)).env("TIDEGATE_DATA_DIR", &node.data);
        output_of(command.env("TIDEGATE_TIMEOUT", LONG_TIMEOUT.as_secs().to_string()))
    }

    fn start(&self, role: &str, config: &Value) -> Result<Process> {
        let file = format!("{role}.yaml");
        self.write(&file, config.to_string())?;
        Process::start(role, self.command(&[role, "--config", &file]).env_remove("TIDEGATE_DATA_DIR"), &self.directory)
    }

    fn admin(&self, address: SocketAddr, data: &str) -> Result<Client> {
        let token = fs::read_to_string(self.directory.join(data).join("secrets/admin-token")).context("read the admin token")?;
        Ok(Client::with_token(address, token.trim()))
    }
}

/// Stops a server in order, however much it has to write.
pub(super) fn stop(process: Process) -> Result<()> {
    process.stop(Signal::TERM, LONG_TIMEOUT)
}

pub(super) const SERVE_DIRECTORY: &str = "serve";
pub(super) const CONTROL_DIRECTORY: &str = "control";
pub(super) const CLUSTER_ID: &str = "company";
/// For a request or a command.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
/// For work on the whole history: a restore, or a migration.
const LONG_TIMEOUT: Duration = Duration::from_mins(30);
const READY: &[u8] = b"GET /readyz HTTP/1.1\r\nhost: localhost\r\n\r\n";
const LIVE: &[u8] = b"GET /livez HTTP/1.1\r\nhost: localhost\r\n\r\n";

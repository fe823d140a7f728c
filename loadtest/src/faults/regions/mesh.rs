//! Tidegate with its defaults: a control node and an edge in each region, configured through the CLI.
//!
//! The mesh speaks plaintext, which is allowed on loopback. There is no Redis, because no limit is counted.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::{Gateways, MEASURED, Network, OTHER, REGIONS};
use crate::compare;
use crate::compare::launch::{Process, output_of};
use crate::faults::gateway::{START, unique_address, wait_until_ready};

/// Returns when both edges accept the API key.
pub(super) fn start(binary: &Path, network: &Network, folder: &Path) -> Result<(Gateways, Vec<Process>)> {
    let binary = &binary.canonicalize().with_context(|| format!("find {}", binary.display()))?;
    let cli = Cli { binary, folder };
    let regions = [Region::new(REGIONS[MEASURED])?, Region::new(REGIONS[OTHER])?];

    let mut nodes = Vec::new();
    for region in &regions {
        nodes.push(cli.start("control", region, &region.control_config(&regions), None)?);
    }
    for (node, Region { operations, .. }) in nodes.iter_mut().zip(&regions) {
        node.wait_for_response(*operations, format!("GET /readyz HTTP/1.1\r\nhost: {operations}\r\n\r\n").as_bytes(), START)?;
    }
    compare::write(folder, "mesh.yaml", &format!("{:#}\n", mesh_config(network)))?;
    cli.run(&regions[OTHER], &["apply", "-f", "mesh.yaml", "--yes", "--immediate"])?;
    let key = cli.run(&regions[OTHER], &["keys", "create", "--name", "client", "--organisation", "acme"])?;

    let mut processes = Vec::new();
    for (region, proxy) in regions.iter().zip(network.proxies) {
        let mut edge = cli.start("edge", region, &region.edge_config(), Some(proxy))?;
        wait_until_ready(&mut edge, region.edge, &key)?;
        processes.push(edge);
    }
    // Edges exit first, while they can still report to a control node.
    processes.extend(nodes);
    Ok((Gateways { addresses: regions.map(|region| region.edge), key }, processes))
}

struct Cli<'a> {
    binary: &'a Path,
    folder: &'a Path,
}

impl Cli<'_> {
    /// Starts `tidegate ROLE` in a folder of its own, without waiting for it.
    fn start(&self, role: &str, region: &Region, config: &Value, proxy: Option<SocketAddr>) -> Result<Process> {
        let name = region.name_of(role);
        let folder = self.folder.join(&name);
        std::fs::create_dir(&folder).with_context(|| format!("create {}; an earlier run's data must not be there", folder.display()))?;
        compare::write(&folder, "config.yaml", &format!("{config:#}\n"))?;
        let mut command = Command::new(self.binary);
        command.args([role, "--config", "config.yaml"]).current_dir(&folder).env_clear().env(DATA_HOME, std::path::absolute(self.folder)?);
        command.envs(proxy.map(|proxy| ("HTTPS_PROXY", format!("http://{proxy}"))));
        Process::start(&name, &mut command, self.folder)
    }

    /// Runs an admin command at the region's control node, and returns its output.
    fn run(&self, region: &Region, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(self.binary);
        command.args(arguments).current_dir(self.folder).env_clear().env(DATA_HOME, std::path::absolute(self.folder)?);
        output_of(command.env("TIDEGATE_CONTROL", format!("http://{}", region.admin)).env("TIDEGATE_TIMEOUT", ADMIN_TIMEOUT_SECONDS))
    }
}

struct Region {
    name: &'static str,
    raft: SocketAddr,
    sync: SocketAddr,
    admin: SocketAddr,
    operations: SocketAddr,
    edge: SocketAddr,
}

impl Region {
    fn new(name: &'static str) -> Result<Self> {
        Ok(Self {
            name,
            raft: unique_address()?,
            sync: unique_address()?,
            admin: unique_address()?,
            operations: unique_address()?,
            edge: unique_address()?,
        })
    }

    fn name_of(&self, role: &str) -> String {
        format!("{role}-{}", self.name)
    }

    fn control_config(&self, regions: &[Self; 2]) -> Value {
        json!({
            "name": self.name_of("control"),
            "region": self.name,
            "data_dir": "data",
            "cluster": {"id": "loadtest", "founder": regions[OTHER].name_of("control")},
            "raft": {"listen": self.raft, "peers": regions.each_ref().map(|region| region.raft)},
            "sync": {"listen": self.sync},
            "admin": {"listen": self.admin},
            "operations": {"address": self.operations},
        })
    }

    fn edge_config(&self) -> Value {
        json!({
            "region": self.name,
            "listeners": [{"name": "http", "address": self.edge}],
            "operations": {"address": "127.0.0.1:0"},
            "control": {"name": self.name_of("edge"), "endpoints": [format!("http://{}", self.sync)]},
        })
    }
}

/// Two providers with equal prices, and no setting for routing but the preference.
fn mesh_config(network: &Network) -> Value {
    let mut providers = network.providers.map(|address| {
        json!({
            "dialect": "openai-chat",
            "base_url": format!("https://{address}/v1"),
            "credentials": ["none"],
            "tls": {"extra_roots": [network.certificate], "only_extra_roots": true},
            "proxy": "environment",
        })
    });
    providers[network.preferred]["preferred_in"] = json!(REGIONS);
    let [first, second] = providers;
    let endpoints = ["first", "second"].map(|provider| {
        json!({
            "provider": provider, "model": network.model, "upstream_model": "mock", "context_length": 200_000, "max_output": 65_536,
            "prices": {"prompt": "0.5", "completion": "1.5"},
        })
    });
    json!({
        "providers": {"first": first, "second": second},
        "models": {&network.model: {}},
        "endpoints": endpoints,
        "organisations": {"acme": {}},
    })
}

/// The cluster may still be electing its leader, on a machine that runs dozens of gateways.
const ADMIN_TIMEOUT_SECONDS: &str = "60";
/// Where commands find the admin tokens of control nodes.
const DATA_HOME: &str = "XDG_DATA_HOME";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_regions_prefer_the_same_provider() {
        let providers = &mesh_config(&Network::example())["providers"];
        assert_eq!(providers["first"]["preferred_in"], Value::Null);
        assert_eq!(providers["second"]["preferred_in"], json!(REGIONS));
    }
}

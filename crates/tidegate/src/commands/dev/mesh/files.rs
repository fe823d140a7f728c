//! The processes of the mesh, and their configuration files.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tidegate_monitoring::{dashboards, rules};

use super::ports::{Listener, NODES, Ports, REGIONS};

pub(super) struct Plan {
    pub(super) folder: PathBuf,
    pub(super) ports: Ports,
    /// The region of each control node.
    node_regions: [&'static str; NODES.len()],
    /// The program that each region runs.
    pub(super) redis: Option<&'static str>,
    /// The `console` section of the first control node, in place of the default.
    pub(super) console: Option<String>,
}

pub(super) struct PlannedEdge {
    pub(super) region: &'static str,
    pub(super) name: String,
    /// Its operations port is the next.
    pub(super) port: u16,
}

impl Plan {
    pub(super) fn new(folder: PathBuf, ports: Ports, redis: Option<&'static str>, console: Option<String>) -> Self {
        // A node cannot change its region, so a mesh that was made before 0.6.0 keeps its two.
        let is_old = std::fs::read_to_string(folder.join("control-3.yaml")).is_ok_and(|file| file.contains("\nregion: eu\n"));
        Self { folder, ports, node_regions: if is_old { ["eu", "us", "eu"] } else { REGIONS }, redis, console }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    pub(super) fn regions(&self) -> Vec<&'static str> {
        REGIONS.into_iter().filter(|region| self.node_regions.contains(region)).collect()
    }

    /// Control nodes by number, with their regions.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (u16, &'static str)> + use<> {
        NODES.into_iter().zip(self.node_regions)
    }

    pub(super) fn node_name(node: u16) -> String {
        format!("control-{node}")
    }

    /// Admin address of a control node.
    pub(super) fn admin(&self, node: u16) -> String {
        format!("https://127.0.0.1:{}", self.ports.of_node(node, Listener::Admin))
    }

    /// Every edge, region by region.
    pub(super) fn edges(&self) -> Vec<PlannedEdge> {
        let edge =
            |region, number| PlannedEdge { region, name: format!("edge-{region}-{number}"), port: self.ports.of_edge(region, number) };
        self.regions().into_iter().flat_map(|region| (1..=self.ports.edges).map(move |number| edge(region, number))).collect()
    }

    pub(super) fn store_sentence(&self) -> &'static str {
        match self.redis {
            Some(_) => "Each region counts limits in a Redis of its own.",
            None => "Each edge counts limits in its own memory, because Redis 7 or newer is not installed.",
        }
    }

    /// Writes the file of every process.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        for (node, region) in self.nodes() {
            self.file(&format!("{}.yaml", Self::node_name(node)), &self.control_node(node, region))?;
        }
        for edge in self.edges() {
            self.file(&format!("{}.yaml", edge.name), &self.edge(&edge))?;
        }
        Ok(())
    }

    /// Writes what Prometheus and Grafana need to show this mesh.
    pub(super) fn write_monitoring(&self) -> anyhow::Result<()> {
        std::fs::create_dir_all(self.path("dashboards")).context("create the dashboards directory")?;
        for board in dashboards::boards() {
            self.file(&format!("dashboards/{}", board.file()), &board.json())?;
        }
        self.file("rules.yaml", &rules::file())?;
        self.file("prometheus.yaml", &self.prometheus())?;
        Ok(())
    }

    /// Configuration for a Prometheus that reads every process, under its name, and evaluates the rules.
    fn prometheus(&self) -> String {
        let nodes = self.nodes().map(|(node, _)| (Self::node_name(node), self.ports.of_node(node, Listener::Operations)));
        let edges = self.edges().into_iter().map(|edge| (edge.name, edge.port + 1));
        let target = |(name, port)| format!("      - {{ targets: [\"127.0.0.1:{port}\"], labels: {{ instance: {name} }} }}\n");
        let targets: String = nodes.chain(edges).map(target).collect();
        format!(
            "global: {{ scrape_interval: 5s }}\nrule_files: [rules.yaml]\nscrape_configs:\n  - job_name: tidegate\n    static_configs:\n{targets}"
        )
    }

    pub(super) fn file(&self, name: &str, text: &str) -> anyhow::Result<PathBuf> {
        let path = self.path(name);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
        Ok(path)
    }

    /// Call it before a process starts. An edge that the demo has killed soon after a change would blame that change, and reject it.
    pub(super) fn forget_crash(&self, process: &str) {
        // Most have none. If it stays, the map shows the rejection.
        let _ = std::fs::remove_file(self.path(process).join(tidegate_edge::control_link::CRASH_LOOP_MARKER));
    }

    /// The `console` section of a control node.
    fn console(&self, node: u16) -> String {
        if let Some(section) = self.console.as_ref().filter(|_| node == 1) {
            return section.lines().map(|line| format!("\n  {line}")).collect();
        }
        let address = format!("127.0.0.1:{}", self.ports.of_node(node, Listener::Console));
        let edge = self.edges().first().map_or(0, |edge| edge.port);
        let url = format!("http://127.0.0.1:{}", self.ports.console());
        let edge_url = format!("http://127.0.0.1:{edge}");
        let session_key = format!("file:{}", self.path(SESSION_KEY).display());
        let section = serde_json::json!({
            "listen": address, "url": url, "edge_url": edge_url, "session_key": session_key, "demo": true, "status_page": true,
        });
        section.to_string()
    }

    fn control_node(&self, node: u16, region: &str) -> String {
        let listen = |listener| format!("127.0.0.1:{}", self.ports.of_node(node, listener));
        let peers = if node == 1 { String::new() } else { format!(", peers: [\"127.0.0.1:{}\"]", self.ports.of_node(1, Listener::Raft)) };
        format!(
            "name: control-{node}\nregion: {region}\ndata_dir: {}\nidentity: {}\nraft: {{ listen: \"{}\", timing: global{peers} }}\nsync: {{ listen: \"{}\" }}\n\
             admin: {{ listen: \"{}\" }}\noperations: {{ address: \"{}\" }}\nsealing: {{ key_file: {} }}\nconsole: {}\n",
            quoted(&self.path(&format!("control-{node}"))),
            quoted(&self.path(&format!("certs/control-{node}"))),
            listen(Listener::Raft),
            listen(Listener::Sync),
            listen(Listener::Admin),
            listen(Listener::Operations),
            quoted(&self.path("kek.pub")),
            self.console(node),
        )
    }

    fn edge(&self, edge: &PlannedEdge) -> String {
        let near = self.nodes().filter(|(_, region)| *region == edge.region);
        let near: Vec<String> =
            near.map(|(node, _)| format!("\"https://127.0.0.1:{}\"", self.ports.of_node(node, Listener::Sync))).collect();
        let quota = self.redis.map(|_| format!("quota: {{ redis: {{ address: \"127.0.0.1:{}\" }} }}\n", self.ports.redis(edge.region)));
        let identity = |file: &str| quoted(&self.path(&format!("certs/{}/{file}", edge.name)));
        format!(
            "region: {}\nlisteners: [{{ address: \"127.0.0.1:{}\" }}]\noperations: {{ address: \"127.0.0.1:{}\" }}\nruntime: {{ workers: 1 }}\n\
             control:\n  endpoints: [{}]\n  name: {}\n  identity: {{ cert: {}, key: {}, ca: {} }}\n  state_dir: {}\n  \
             kek: {}\nledger: {{ directory: {} }}\n{}",
            edge.region,
            edge.port,
            edge.port + 1,
            near.join(", "),
            edge.name,
            identity("tls.crt"),
            identity("tls.key"),
            identity("ca.crt"),
            quoted(&self.path(&edge.name)),
            quoted(&self.path("kek")),
            quoted(&self.path(&format!("{}-ledger", edge.name))),
            quota.unwrap_or_default(),
        )
    }
}

/// A path as YAML takes it, whatever is in it.
fn quoted(path: &Path) -> String {
    serde_json::Value::from(path.display().to_string()).to_string()
}

/// The file of the console's session key.
pub(super) const SESSION_KEY: &str = "session-key";

//! The processes of the mesh, where each listens, and its configuration file.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tidegate_monitoring::{dashboards, rules};

/// Regions, the first with two control nodes.
pub(super) const REGIONS: [&str; 2] = ["eu", "us"];
/// Region of each control node, as `tidegate certs dev` spreads them.
const CONTROL: [&str; 3] = ["eu", "us", "eu"];

/// The folder of the mesh, and its ports.
pub(super) struct Plan {
    pub(super) folder: PathBuf,
    /// First of [`PORTS`].
    pub(super) port: u16,
    /// Edges in each region.
    pub(super) edges: u16,
    /// The `console` section of the first control node, in place of the default.
    pub(super) console: Option<String>,
}

/// An edge, and where it is.
pub(super) struct PlannedEdge {
    pub(super) region: &'static str,
    pub(super) name: String,
    pub(super) port: u16,
    pub(super) operations: u16,
}

impl Plan {
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// Control nodes by number, with their regions.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (u16, &'static str)> + use<> {
        (1..).zip(CONTROL)
    }

    /// Admin address of a control node.
    pub(super) fn admin(&self, node: u16) -> String {
        format!("https://127.0.0.1:{}", self.of_node(node, 3))
    }

    /// Operations port of a control node.
    pub(super) fn node_operations(&self, node: u16) -> u16 {
        self.of_node(node, 4)
    }

    /// Port for making providers fail.
    pub(super) fn providers_control(&self) -> u16 {
        self.port
    }

    /// First port of the simulated providers.
    pub(super) fn providers(&self) -> u16 {
        self.port + 90
    }

    fn of_node(&self, node: u16, listener: u16) -> u16 {
        self.port + node * 10 + listener
    }

    /// Every edge, region by region.
    pub(super) fn edges(&self) -> Vec<PlannedEdge> {
        let of_region = |(at, region): (u16, &'static str)| {
            (0..self.edges).map(move |number| {
                let port = self.port + 40 + (at * self.edges + number) * 2;
                PlannedEdge { region, name: format!("edge-{region}-{}", number + 1), port, operations: port + 1 }
            })
        };
        (0..).zip(REGIONS).flat_map(of_region).collect()
    }

    /// Writes the file of every process.
    pub(super) fn write(&self) -> anyhow::Result<()> {
        for (node, region) in self.nodes() {
            self.file(&format!("control-{node}.yaml"), &self.control_node(node, region))?;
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
        let nodes = self.nodes().map(|(node, _)| (format!("control-{node}"), self.node_operations(node)));
        let edges = self.edges().into_iter().map(|edge| (edge.name, edge.operations));
        let target = |(name, port)| format!("      - {{ targets: [\"127.0.0.1:{port}\"], labels: {{ instance: {name} }} }}\n");
        let targets: String = nodes.chain(edges).map(target).collect();
        format!(
            "global: {{ scrape_interval: 5s }}\nrule_files: [rules.yaml]\nscrape_configs:\n  - job_name: tidegate\n    static_configs:\n{targets}"
        )
    }

    /// Port of the mesh's Prometheus, when somebody starts one.
    pub(super) fn prometheus_port(&self) -> u16 {
        self.port + PORTS - 1
    }

    pub(super) fn file(&self, name: &str, text: &str) -> anyhow::Result<PathBuf> {
        let path = self.path(name);
        std::fs::write(&path, text).with_context(|| format!("write {}", path.display()))?;
        Ok(path)
    }

    /// The `console` section of a control node.
    fn console(&self, node: u16) -> String {
        if let Some(section) = self.console.as_ref().filter(|_| node == 1) {
            return section.lines().map(|line| format!("\n  {line}")).collect();
        }
        let address = format!("127.0.0.1:{}", self.of_node(node, 5));
        let edge = self.edges().first().map_or(0, |edge| edge.port);
        let url = format!("http://{address}");
        let edge_url = format!("http://127.0.0.1:{edge}");
        let session_key = format!("file:{}", self.path(SESSION_KEY).display());
        serde_json::json!({ "listen": address, "url": url, "edge_url": edge_url, "session_key": session_key, "demo": true }).to_string()
    }

    fn control_node(&self, node: u16, region: &str) -> String {
        let listen = |listener| format!("127.0.0.1:{}", self.of_node(node, listener));
        let peers = if node == 1 { String::new() } else { format!(", peers: [\"127.0.0.1:{}\"]", self.of_node(1, 1)) };
        format!(
            "name: control-{node}\nregion: {region}\ndata_dir: {}\nidentity: {}\nraft: {{ listen: \"{}\", timing: continental{peers} }}\nsync: {{ listen: \"{}\" }}\n\
             admin: {{ listen: \"{}\" }}\noperations: {{ address: \"{}\" }}\nsealing: {{ key_file: {} }}\nconsole: {}\n",
            quoted(&self.path(&format!("control-{node}"))),
            quoted(&self.path(&format!("certs/control-{node}"))),
            listen(1),
            listen(2),
            listen(3),
            listen(4),
            quoted(&self.path("kek.pub")),
            self.console(node),
        )
    }

    fn edge(&self, edge: &PlannedEdge) -> String {
        let nodes = |wanted: &str| {
            let nodes = self.nodes().filter(|(_, region)| *region == wanted);
            nodes.map(|(node, _)| format!("\"https://127.0.0.1:{}\"", self.of_node(node, 2))).collect::<Vec<_>>().join(", ")
        };
        let elsewhere = REGIONS.iter().filter(|region| **region != edge.region);
        let elsewhere: Vec<String> = elsewhere.map(|region| format!("{region}: [{}]", nodes(region))).collect();
        let identity = |file: &str| quoted(&self.path(&format!("certs/{}/{file}", edge.name)));
        format!(
            "region: {}\nlisteners: [{{ address: \"127.0.0.1:{}\" }}]\noperations: {{ address: \"127.0.0.1:{}\" }}\nruntime: {{ workers: 1 }}\n\
             control:\n  endpoints: [{}]\n  elsewhere: {{ {} }}\n  name: {}\n  identity: {{ cert: {}, key: {}, ca: {} }}\n  state_dir: {}\n  \
             kek: {}\n",
            edge.region,
            edge.port,
            edge.operations,
            nodes(edge.region),
            elsewhere.join(", "),
            edge.name,
            identity("tls.crt"),
            identity("tls.key"),
            identity("ca.crt"),
            quoted(&self.path(&edge.name)),
            quoted(&self.path("kek")),
        )
    }
}

/// A path as YAML takes it, whatever is in it.
fn quoted(path: &Path) -> String {
    serde_json::Value::from(path.display().to_string()).to_string()
}

/// The file of the console's session key.
pub(super) const SESSION_KEY: &str = "session-key";
/// Ports that a mesh takes: ten for each control node and fifty for edges, before those of the providers.
pub(super) const PORTS: u16 = 100;
/// Most edges in a region: each takes two ports, and there are two regions.
pub(super) const MOST_EDGES: i64 = 12;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_taken_twice_and_none_is_beyond_the_hundred() {
        let plan = Plan { folder: PathBuf::from("/tmp"), port: 7400, edges: MOST_EDGES as u16, console: None };
        let mut ports = vec![plan.providers_control(), plan.prometheus_port()];
        ports.extend(plan.nodes().flat_map(|(node, _)| (1..=5).map(move |listener| (node, listener))).map(|(a, b)| plan.of_node(a, b)));
        ports.extend(plan.edges().iter().flat_map(|edge| [edge.port, edge.operations]));
        ports.extend((0..5).map(|provider| plan.providers() + provider));
        let all = ports.len();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), all, "{ports:?}");
        assert!(ports.iter().all(|port| (7400..7400 + PORTS).contains(port)), "{ports:?}");
    }
}

//! Control nodes, each in a region of its own, driven through the CLI.

use std::fmt::Write as _;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::traffic::{endpoint, model, provider};
use super::{CLUSTER_ID, TIMEOUT, keys};
use crate::compare::launch::{Process, free_address, output_of};
use crate::interrupt;
use crate::process::Usage;

/// Dropping it ends the processes.
pub(super) struct Cluster {
    nodes: Vec<Node>,
    key: String,
}

/// YAML that is appended to the generated files.
#[derive(Default)]
pub(super) struct More {
    pub(super) mesh: String,
    pub(super) node: String,
}

struct Node {
    process: Process,
    binary: PathBuf,
    directory: PathBuf,
    raft: SocketAddr,
    sync: SocketAddr,
    admin: SocketAddr,
    /// The admin token that the node has generated.
    token: String,
}

impl Cluster {
    /// Starts `count` nodes. `more` is appended to their configuration.
    pub(super) fn start(binary: &Path, directory: &Path, count: u64, endpoints: u64, keys: u64, more: &More) -> Result<Self> {
        let binary = binary.canonicalize().with_context(|| format!("find {}", binary.display()))?;
        fs::write(directory.join("mesh.yaml"), mesh(endpoints) + &more.mesh)?;
        fs::write(directory.join("policy.json"), r#"{"limits": [{"spend_per_month": 100}, {"requests_per_minute": 600}]}"#)?;
        fs::write(directory.join("session-key"), format!("{:032x}", fastrand::u128(..)))?;
        let seed = Node::start(&binary, directory, "seed", 0, None, more)?;
        seed.command(&["control", "init", "--cluster-id", "seed"])?;
        seed.command(&["apply", "-f", "mesh.yaml", "--yes", "--immediate"])?;
        seed.command(&["keys", "create", "--name", "first", "--organisation", "org-0", "--policy", "policy.json"])?;
        seed.command(&["control", "backup", "--output", "seed.backup"])?;
        drop(seed);
        let (backup, key) = keys::multiply(&fs::read(directory.join("seed.backup"))?, keys).context("add keys to the backup")?;
        fs::write(directory.join("keys.backup"), backup)?;

        let mut nodes = vec![Node::start(&binary, directory, "control-0", 0, None, more)?];
        nodes[0].command(&["control", "restore", "keys.backup", "--cluster-id", CLUSTER_ID])?;
        for number in 1..count {
            let node = Node::start(&binary, directory, &format!("control-{number}"), number, Some(nodes[0].raft), more)?;
            node.command(&["control", "join"])?;
            nodes.push(node);
        }
        let began = Instant::now();
        for node in &nodes {
            while !node.sees_voters(count) {
                ensure!(began.elapsed() < TIMEOUT, "the control nodes have not formed a cluster after {TIMEOUT:?}");
                interrupt::sleep_until(Instant::now() + Duration::from_millis(200))?;
            }
        }
        Ok(Self { nodes, key })
    }

    pub(super) fn sync_addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.sync).collect()
    }

    pub(super) fn usage(&self) -> Vec<Usage> {
        self.nodes.iter().map(|node| Usage::of_tree(node.process.pid())).collect()
    }

    /// The index of the newest entry that the first node has applied.
    pub(super) fn raft_index(&self) -> Result<u64> {
        self.nodes[0].get("/status")?["applied"].as_u64().context("the status has no `applied`")
    }

    pub(super) fn revoke(&self) -> Result<()> {
        self.nodes[0].command(&["keys", "revoke", &self.key]).map(drop)
    }
}

impl Node {
    fn start(binary: &Path, directory: &Path, name: &str, region: u64, peer: Option<SocketAddr>, more: &More) -> Result<Self> {
        let raft = free_address()?;
        let sync = free_address()?;
        let admin = free_address()?;
        let console = free_address()?;
        let peers = peer.map(|peer| format!("\"{peer}\"")).unwrap_or_default();
        let file = format!("{name}.yaml");
        let config = format!(
            "name: {name}\nregion: region-{region}\ndata_dir: {}/{name}\nraft: {{listen: \"{raft}\", peers: [{peers}]}}\n\
             sync: {{listen: \"{sync}\"}}\nadmin: {{listen: \"{admin}\"}}\noperations: {{enabled: false}}\n\
             console: {{listen: \"{console}\", url: \"http://{console}\", session_key: \"file:session-key\"}}\n",
            directory.display()
        );
        fs::write(directory.join(&file), config + &more.node)?;
        let mut process =
            Process::start(name, Command::new(binary).args(["control", "--config", &file]).current_dir(directory), directory)?;
        process.wait_for_response(console, format!("GET /livez HTTP/1.1\r\nhost: {console}\r\n\r\n").as_bytes(), TIMEOUT)?;
        let token = fs::read_to_string(directory.join(name).join("secrets/admin-token")).context("read the admin token")?.trim().to_owned();
        Ok(Self { process, binary: binary.to_owned(), directory: directory.to_owned(), raft, sync, admin, token })
    }

    fn command(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.binary);
        command.args(arguments).current_dir(&self.directory).env("TIDEGATE_CONTROL", format!("http://{}", self.admin));
        command.env("TIDEGATE_TOKEN", &self.token);
        output_of(&mut command)
    }

    fn sees_voters(&self, count: u64) -> bool {
        let voters = |cluster: Value| cluster["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count();
        self.get("/cluster").is_ok_and(|cluster| voters(cluster) as u64 == count)
    }

    fn get(&self, path: &str) -> Result<Value> {
        let mut stream = std::net::TcpStream::connect(self.admin)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        std::io::Write::write_all(&mut stream, request(self.admin, &self.token, path).as_bytes())?;
        let response = std::io::read_to_string(stream)?;
        Ok(serde_json::from_str(response.split_once("\r\n\r\n").context("a response without a body")?.1)?)
    }
}

fn request(admin: SocketAddr, token: &str, path: &str) -> String {
    format!("GET /admin/v1{path} HTTP/1.1\r\nhost: {admin}\r\nauthorization: Bearer {token}\r\nconnection: close\r\n\r\n")
}

/// The capacity pools, each with the name of its provider.
pub(super) fn pools() -> String {
    let pool = |name| format!("  {name}: {{providers: [{name}], requests_per_minute: 100000}}\n");
    format!("pools:\n{}", (0..super::traffic::POOLS).map(provider).map(pool).collect::<String>())
}

/// No request is ever sent to these providers.
fn mesh(endpoints: u64) -> String {
    let mut text = "providers:\n".to_owned();
    for number in 0..endpoints.min(super::traffic::PROVIDERS) {
        let _ = writeln!(text, "  {}: {{base_url: \"http://127.0.0.1:9/v1\", credentials: [none]}}", provider(number));
    }
    text.push_str("models:\n");
    for number in (0..endpoints).step_by(super::traffic::ENDPOINTS_PER_MODEL as usize) {
        let _ = writeln!(text, "  {}: {{}}", model(number));
    }
    text.push_str("endpoints:\n");
    for number in 0..endpoints {
        let name = endpoint(number);
        let provider = provider(number);
        let model = model(number);
        let rest = "prices: {prompt: 1, completion: 2}, context_length: 200000";
        let _ = writeln!(text, "  - {{name: {name}, provider: {provider}, model: {model}, {rest}}}");
    }
    text.push_str("organisations:\n");
    for number in 0..keys::ORGANISATIONS {
        let _ = writeln!(text, "  org-{number}: {{}}");
    }
    text
}

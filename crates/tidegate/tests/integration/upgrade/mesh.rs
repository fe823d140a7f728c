//! A mesh of processes on loopback, in which each process can run another binary.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tidegate_provider_sim::{Sim, SimHandle, SimSpec};
use tidegate_testkit::processes::MODEL;
use tidegate_testkit::wait::blocking::until;
use tidegate_testkit::{Ports, Process};

/// The edge that counts in Redis, and the one that counts in its own journal.
pub(crate) const EDGES: [&str; 2] = ["edge-1", "edge-2"];

/// A `tidegate serve`, which has the ports of an edge.
pub(crate) const SERVER: &str = "serve-1";

/// The binary under test.
pub(crate) fn current() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_tidegate"))
}

/// Control nodes `control-1` to `control-3`, the two [`EDGES`], a Redis and a simulated provider. Dropping it kills the processes.
pub(crate) struct Mesh {
    running: Mutex<BTreeMap<String, Running>>,
    directory: tempfile::TempDir,
    ports: Ports,
    sim: SimHandle,
    _runtime: tokio::runtime::Runtime,
}

struct Running {
    process: Process,
    binary: PathBuf,
}

impl Mesh {
    /// Writes the configuration files, with settings that the previous release knows. Only the provider runs yet.
    pub(crate) fn prepare(nodes: u16) -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let sim = runtime.block_on(async { Sim::start(SimSpec::default()).unwrap() });
        let ports = Ports::reserve();
        let mesh = Self { running: Mutex::default(), directory: tempfile::tempdir().unwrap(), ports, sim, _runtime: runtime };
        mesh.write_configurations(nodes);
        mesh
    }

    fn write_configurations(&self, nodes: u16) {
        let at = self.directory.path().display();
        for node in 1..=nodes {
            let name = format!("control-{node}");
            let [raft, sync, admin] = [0, 1, 2].map(|offset| self.address(&name, offset));
            let peers = if node == 1 { String::new() } else { format!("\"{}\"", self.address("control-1", 0)) };
            let text = format!(
                "name: {name}\nregion: eu\ndata_dir: {at}/data/{name}\nraft: {{listen: \"{raft}\", peers: [{peers}], timing: continental}}\n\
                 sync: {{listen: \"{sync}\"}}\nadmin: {{listen: \"{admin}\"}}\noperations: {{enabled: false}}\n\
                 sealing: {{key_file: {at}/data/kek.pub}}\n"
            );
            self.write(&format!("{name}.yaml"), &text);
        }
        let endpoints: Vec<_> = (1..=nodes).map(|node| format!("\"http://{}\"", self.address(&format!("control-{node}"), 1))).collect();
        let redis = format!("quota: {{redis: {{address: \"{}\", call_timeout: 5s, connect_timeout: 5s}}}}\n", self.address("redis-1", 0));
        for (name, quota) in EDGES.into_iter().zip([redis.as_str(), ""]) {
            let text = format!(
                "region: eu\nlisteners: [{{address: \"{}\"}}]\noperations: {{address: \"{}\"}}\nruntime: {{workers: 1}}\n{quota}\
                 ledger: {{directory: {at}/data/{name}/ledger}}\ncontrol: {{endpoints: [{}], name: {name}, state_dir: {at}/data/{name}/state, \
                 kek: {at}/data/kek, bake: 1s}}\n",
                self.address(name, 0),
                self.address(name, 1),
                endpoints.join(", "),
            );
            self.write(&format!("{name}.yaml"), &text);
        }
        let provider = format!("{{base_url: \"http://{}/v1\", credentials: [\"env:PROVIDER_KEY\"]}}", self.sim.addr());
        let mesh = format!(
            "providers: {{sim: {provider}}}\nmodels: {{{MODEL}: {{}}}}\n\
             endpoints: [{{provider: sim, model: {MODEL}, prices: {{prompt: 1, completion: 2}}, context_length: 200000}}]\n\
             organisations: {{acme: {{}}}}\n"
        );
        self.write("mesh.yaml", &mesh);
        self.write("policy.json", r#"{"limits": [{"spend_total": 100}, {"requests_per_minute": 100000}]}"#);
        fs::create_dir_all(self.path("data/redis-1")).unwrap();
    }

    /// Bootstraps a cluster of `binary` with a configuration and a key, and starts its edges. Returns the key.
    pub(crate) fn install(&self, binary: &Path, nodes: u16) -> String {
        let kek = self.path("data/kek");
        let _ = Command::new(binary).args(["kek", "new", "--out"]).arg(&kek).output().unwrap();
        fs::write(self.path("data/kek.pub"), Command::new(binary).args(["kek", "public"]).arg(&kek).output().unwrap().stdout).unwrap();
        for node in 1..=nodes {
            self.start(&format!("control-{node}"), binary);
            self.command(node, if node == 1 { &["control", "init", "--cluster-id", "upgrade"] } else { &["control", "join"] });
        }
        self.wait_for_members(nodes);
        self.command(1, &["apply", "-f", "mesh.yaml", "--yes", "--immediate"]);
        let key = self.command(1, &["keys", "create", "--name", "load", "--organisation", "acme", "--policy", "policy.json"]);
        self.start_redis();
        EDGES.into_iter().for_each(|edge| self.start(edge, binary));
        key.trim().to_owned()
    }

    /// Starts a control node or an edge, and waits until it responds.
    pub(crate) fn start(&self, name: &str, binary: &Path) {
        self.spawn(name, binary);
        until(format_args!("{name} to answer"), || {
            assert_eq!(self.exit_code(name), None, "{name} has exited");
            match name.starts_with("edge") {
                true => self.get(name, 1, "/readyz", "").0 == 200,
                false => self.get(name, 2, "/admin/v1/status", &self.token(name)).0 == 200,
            }
        });
    }

    pub(crate) fn spawn(&self, name: &str, binary: &Path) {
        let role = name.split('-').next().unwrap();
        self.run_in_background(name, Command::new(binary).args([role, "--log-format", "json", "--config", &format!("{name}.yaml")]));
    }

    /// Starts the [`SERVER`] with a configuration file. From now on, the provider accepts only the credential in its environment.
    pub(crate) fn start_server(&self, file: &str) {
        self.sim.set_keys(vec!["of-the-server".to_owned()]);
        let mut command = Command::new(current());
        command.args(["serve", "--data-dir", "data/serve", "--config", file]).env("PROVIDER_KEY", "of-the-server");
        for (offset, flag) in (0..).zip(["--listen", "--ops", "--admin", "--console"]) {
            command.args([flag, &self.address(SERVER, offset)]);
        }
        self.run_in_background(SERVER, &mut command);
        until("the server", || {
            assert_eq!(self.exit_code(SERVER), None, "the server has exited");
            self.log(SERVER).contains("is ready")
        });
    }

    /// The output of a command that finds the [`SERVER`] by its data directory, and must succeed.
    #[track_caller]
    pub(crate) fn at_server(&self, arguments: &[&str]) -> String {
        let mut command = Command::new(current());
        let output = command.args(arguments).current_dir(self.directory.path()).env("TIDEGATE_DATA_DIR", "data/serve").output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Loads `dump.rdb` at the start and saves it at the end.
    pub(crate) fn start_redis(&self) {
        self.start_redis_named("redis-1");
    }

    pub(crate) fn start_redis_named(&self, name: &str) {
        let address = self.address(name, 0);
        let directory = format!("data/{name}");
        fs::create_dir_all(self.path(&directory)).unwrap();
        let (_, port) = address.split_once(':').unwrap();
        let arguments = ["--bind", "127.0.0.1", "--port", port, "--dir", &directory, "--save", "3600 1"];
        let starts = || self.log(name).matches("Ready to accept").count();
        let before = starts();
        self.run_in_background(name, Command::new("redis-server").args(arguments));
        until("Redis", || starts() > before);
    }

    fn run_in_background(&self, name: &str, command: &mut Command) {
        let log = File::options().create(true).append(true).open(self.path(&format!("{name}.log"))).unwrap();
        command.env("XDG_DATA_HOME", self.directory.path());
        let process =
            Process::start(command.current_dir(self.directory.path()).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log));
        let running = Running { process, binary: command.get_program().into() };
        assert!(self.running.lock().insert(name.to_owned(), running).is_none(), "{name} runs already");
    }

    /// Sends a signal such as `TERM`, waits for the process to exit, and returns its exit code.
    pub(crate) fn stop(&self, name: &str, signal: &str) -> Option<i32> {
        assert_eq!(self.exit_code(name), None, "{name} had exited by itself");
        let mut running = self.running.lock().remove(name).unwrap();
        running.process.signal(signal).code()
    }

    /// The resident memory of a process without the pages of files, in MiB.
    pub(crate) fn memory(&self, name: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.running.lock()[name].process.id())).unwrap();
        status.split_once("RssAnon:").unwrap().1.split_whitespace().next().unwrap().parse::<u64>().unwrap() >> 10
    }

    /// The exit code of a process that has exited by itself; it can be started again then.
    pub(crate) fn exit_code(&self, name: &str) -> Option<i32> {
        let mut running = self.running.lock();
        let status = running.get_mut(name).unwrap().process.exit_status()?;
        running.remove(name);
        Some(status.code().unwrap_or(-1))
    }

    /// Runs `tidegate` against a control node, with the binary that the node runs.
    pub(crate) fn run(&self, node: u16, arguments: &[&str]) -> Output {
        let name = format!("control-{node}");
        let mut command = Command::new(&self.running.lock()[&name].binary);
        command.args(arguments).current_dir(self.directory.path()).stdin(Stdio::null());
        command.env("TIDEGATE_CONTROL", format!("http://{}", self.address(&name, 2))).env("XDG_DATA_HOME", self.directory.path());
        // Where the cluster has the secret already, it must keep opening it.
        if !self.path("data/edge-1").exists() {
            command.env("PROVIDER_KEY", "made-up");
        }
        command.output().unwrap()
    }

    /// The output of a command that must succeed. It is repeated while the cluster has no leader.
    #[track_caller]
    pub(crate) fn command(&self, node: u16, arguments: &[&str]) -> String {
        let mut stdout = String::new();
        until(format_args!("a leader for {arguments:?}"), || {
            let output = self.run(node, arguments);
            stdout = String::from_utf8(output.stdout).unwrap();
            let stderr = String::from_utf8(output.stderr).unwrap();
            let leaderless = ["no control node leads", "linearizable", "leadership moved"].iter().any(|text| stderr.contains(text));
            assert!(output.status.success() || leaderless, "{arguments:?} at control-{node}: {stdout}{stderr}");
            output.status.success()
        });
        stdout
    }

    /// The error message of a command that must fail.
    #[track_caller]
    pub(crate) fn rejected(&self, node: u16, arguments: &[&str]) -> String {
        let output = self.run(node, arguments);
        assert!(!output.status.success(), "{arguments:?} succeeded");
        String::from_utf8(output.stderr).unwrap()
    }

    /// The response of a control node's admin API; `null` when there is none.
    pub(crate) fn admin(&self, node: u16, path: &str) -> Value {
        let name = format!("control-{node}");
        self.get(&name, 2, &format!("/admin/v1{path}"), &self.token(&name)).1
    }

    /// The admin token that a control node has generated. The previous release has none, and rejects any.
    fn token(&self, name: &str) -> String {
        let is_current = self.running.lock().get(name).is_some_and(|running| running.binary == current());
        let token = fs::read_to_string(self.path(&format!("data/{name}/secrets/admin-token"))).ok().filter(|_| is_current);
        token.unwrap_or_default().trim().to_owned()
    }

    /// The feature level at a node that runs the current binary.
    pub(crate) fn level(&self, node: u16) -> u64 {
        until("the node to catch up", || self.admin(node, "/overrides")["revision"].is_u64());
        self.admin(node, "/status")["feature_level"]["current"].as_u64().unwrap()
    }

    /// Waits until every node votes, follows a leader and has applied the log.
    pub(crate) fn wait_for_members(&self, nodes: u16) {
        for node in 1..=nodes {
            until(format_args!("control-{node} to catch up"), || {
                assert_eq!(self.exit_code(&format!("control-{node}")), None, "control-{node} has exited");
                let cluster = self.admin(node, "/cluster");
                let voters = cluster["members"].as_array().into_iter().flatten().filter(|member| member["voter"] == true).count();
                voters == usize::from(nodes) && self.admin(node, "/overrides")["revision"].is_u64()
            });
        }
    }

    /// The status of one chat completion.
    pub(crate) fn chat(&self, edge: &str, key: &str) -> u16 {
        let body = format!(r#"{{"model":"{MODEL}","max_tokens":100,"user":"ada","messages":[{{"role":"user","content":"hello"}}]}}"#);
        exchange(&self.address(edge, 0), "POST /v1/chat/completions", key, &body).0
    }

    /// The requests in an edge's usage totals.
    pub(crate) fn usage(&self, edge: &str) -> Value {
        self.get(edge, 1, "/usage?period=all", "").1["total"].clone()
    }

    /// `DELETE` at a control node's admin API.
    pub(crate) fn delete(&self, node: u16, path: &str) -> (u16, Value) {
        let name = format!("control-{node}");
        exchange(&self.address(&name, 2), &format!("DELETE /admin/v1{path}"), &self.token(&name), r#"{"reason": "a test"}"#)
    }

    /// `GET` at the port of a process with this offset.
    pub(crate) fn get(&self, name: &str, offset: u16, path: &str, key: &str) -> (u16, Value) {
        exchange(&self.address(name, offset), &format!("GET {path}"), key, "")
    }

    /// Control nodes have their Raft, sync and admin ports at offsets 0 to 2; edges their listener and operations port at 0 and 1.
    pub(crate) fn address(&self, name: &str, offset: u16) -> String {
        let (role, number) = name.split_once('-').unwrap();
        let role = ["control", "edge", "redis", "serve"].iter().position(|known| *known == role).unwrap() as u16;
        self.ports.address(role * 16 + number.parse::<u16>().unwrap() * 4 + offset).to_string()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Everything that the processes of this name have logged.
    pub(crate) fn log(&self, name: &str) -> String {
        fs::read_to_string(self.path(&format!("{name}.log"))).unwrap_or_default()
    }
}

impl Drop for Mesh {
    fn drop(&mut self) {
        self.running.get_mut().clear();
        if std::thread::panicking() {
            for name in [SERVER, "control-1", "control-2", "control-3"].into_iter().chain(EDGES) {
                let log = self.log(name);
                let lines: Vec<_> = log.lines().collect();
                println!("--- {name}\n{}", lines[lines.len().saturating_sub(12)..].join("\n"));
            }
        }
    }
}

/// The status and the JSON body of one request; status 0 when there is no response.
pub(crate) fn exchange(address: &str, request: &str, key: &str, body: &str) -> (u16, Value) {
    let send = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect(address)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        let authorization = if key.is_empty() { String::new() } else { format!("authorization: Bearer {key}\r\n") };
        let head = format!("{request} HTTP/1.1\r\nhost: {address}\r\n{authorization}connection: close\r\ncontent-type: application/json");
        stream.write_all(format!("{head}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    };
    let response = send().unwrap_or_default();
    let json = response.split_once("\r\n\r\n").and_then(|(_, body)| serde_json::from_str(body).ok());
    (response.get(9..12).and_then(|status| status.parse().ok()).unwrap_or(0), json.unwrap_or_default())
}

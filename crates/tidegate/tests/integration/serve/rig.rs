//! A `tidegate serve` in a home directory of its own, with a simulated OpenAI.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidegate_provider_sim::{Sim, SimHandle, SimSpec, Timing};
use tidegate_testkit::Process;
use tidegate_testkit::wait::blocking::until;
use tokio::runtime::Runtime;

pub(crate) const MODEL: &str = "openai/gpt-5.4-mini";
/// The only provider credential that the simulated provider accepts at first.
pub(crate) const CREDENTIAL: &str = "sk-of-the-company";

/// A machine on which Tidegate has never run.
pub(crate) struct Machine {
    home: TempDir,
    pub(crate) provider: SimHandle,
    pub(crate) runtime: Runtime,
}

/// It is killed with SIGKILL when it is dropped.
pub(crate) struct Server {
    process: Process,
    log: PathBuf,
    addresses: Value,
}

pub(crate) struct Response {
    pub(crate) status: u16,
    /// Head and body.
    pub(crate) text: String,
}

impl Machine {
    pub(crate) fn new() -> Self {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let spec = SimSpec { keys: vec![CREDENTIAL.to_owned()], timing: Timing::instant(), keep_requests: 10, ..SimSpec::default() };
        let provider = runtime.block_on(async { Sim::start(spec) }).unwrap();
        Self { home: tempfile::tempdir().unwrap(), provider, runtime }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// A path in the default data directory.
    pub(crate) fn data(&self, name: &str) -> PathBuf {
        self.path(".local/share/tidegate/serve").join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        fs::write(self.path("new"), text).unwrap();
        fs::rename(self.path("new"), self.path(name)).unwrap();
    }

    pub(crate) fn base_url(&self) -> String {
        format!("http://{}/v1", self.provider.addr())
    }

    /// A program with an empty environment, apart from free ports in place of the default ones.
    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        let binaries = Path::new(env!("CARGO_BIN_EXE_tidegate")).parent().unwrap().display();
        command.current_dir(&self.home).env_clear().env("HOME", self.home.path());
        command.env("PATH", format!("{binaries}:{}", std::env::var("PATH").unwrap()));
        command.envs([("TIDEGATE_ADMIN", ANY_PORT), ("TIDEGATE_OPS", ANY_PORT)]);
        command
    }

    /// `tidegate` with arguments as a shell would split them.
    pub(crate) fn tidegate(&self, arguments: &str) -> Command {
        let mut command = self.command("tidegate");
        command.args(shlex::split(arguments).unwrap()).envs([("TIDEGATE_LISTEN", ANY_PORT), ("TIDEGATE_CONSOLE", ANY_PORT)]);
        command
    }

    /// The standard output of a command that succeeds.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &str) -> String {
        succeeded(&self.tidegate(arguments).output().unwrap())
    }

    /// The standard error of a command that fails.
    #[track_caller]
    pub(crate) fn fail(&self, arguments: &str) -> String {
        let output = self.tidegate(arguments).output().unwrap();
        assert!(!output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stdout));
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// Starts `tidegate serve` with the variable of OpenAI's credential.
    #[track_caller]
    pub(crate) fn serve(&self, arguments: &str) -> Server {
        self.start(self.tidegate(&format!("serve {arguments}")).env("OPENAI_API_KEY", CREDENTIAL))
    }

    #[track_caller]
    pub(crate) fn start(&self, command: &mut Command) -> Server {
        let log = self.path(&format!("serve-{}.log", fastrand::u32(..)));
        let file = File::create(&log).unwrap();
        let process = Process::start(command.stdout(file.try_clone().unwrap()).stderr(file));
        let mut server = Server { process, log, addresses: Value::Null };
        until("the server", || {
            assert!(server.process.exit_status().is_none(), "the server has exited: {}", server.log());
            server.log().contains("# a new sign-in link")
        });
        let addresses = Path::new(&server.printed("  Data ")).join("server.json");
        server.addresses = serde_json::from_slice(&fs::read(addresses).unwrap()).unwrap();
        server
    }

    pub(crate) fn add_provider(&self) {
        self.run(&format!("providers add openai --base-url {}", self.base_url()));
    }

    pub(crate) fn create_key(&self, arguments: &str) -> String {
        self.run(&format!("keys create --name first {arguments}"))
    }

    /// The requests in the usage totals of the control node.
    pub(crate) fn requests(&self) -> u64 {
        let usage: Value = serde_json::from_str(&self.run("usage --json")).unwrap();
        usage.as_array().unwrap().iter().map(|row| row["requests"].as_u64().unwrap()).sum()
    }
}

impl Server {
    /// `api`, `console`, `admin` or `operations`.
    pub(crate) fn url(&self, name: &str) -> &str {
        self.addresses[name].as_str().unwrap()
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Both of its outputs.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    /// The last word of the first line that has this text.
    #[track_caller]
    pub(crate) fn printed(&self, text: &str) -> String {
        self.log().lines().find(|line| line.contains(text)).unwrap().split_whitespace().last().unwrap().to_owned()
    }

    pub(crate) fn call(&self, key: &str, path: &str, body: &Value) -> Response {
        curl(&[&format!("{}/v1{path}", self.url("api")), "--oauth2-bearer", key, "--json", &body.to_string()])
    }

    pub(crate) fn chat(&self, key: &str, text: &str) -> Response {
        self.call(key, "/chat/completions", &json!({ "model": MODEL, "messages": [{ "role": "user", "content": text }] }))
    }

    /// Sends SIGTERM, and expects a clean exit.
    pub(crate) fn stop(mut self) {
        assert!(self.process.signal("TERM").success(), "{}", self.log());
    }
}

impl Response {
    #[track_caller]
    pub(crate) fn expect(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}", self.text);
        self
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(self.text.rsplit_once("\r\n\r\n").unwrap().1).unwrap()
    }

    /// The text between two others.
    #[track_caller]
    pub(crate) fn between(&self, before: &str, after: &str) -> &str {
        self.text.split_once(before).and_then(|(_, rest)| rest.split_once(after)).unwrap_or_else(|| panic!("{before}: {}", self.text)).0
    }
}

#[track_caller]
pub(crate) fn curl(arguments: &[&str]) -> Response {
    let options = ["--silent", "--show-error", "--include", "--noproxy", "*", "--max-time", "60", "--write-out", "%{http_code}"];
    let mut text = succeeded(&Command::new("curl").args(options).args(arguments).output().expect("this test needs curl"));
    Response { status: text.split_off(text.len() - 3).parse().unwrap(), text }
}

#[track_caller]
pub(crate) fn succeeded(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}\n{text}\n{}", output.status, String::from_utf8_lossy(&output.stderr));
    text.trim().to_owned()
}

const ANY_PORT: &str = "127.0.0.1:0";

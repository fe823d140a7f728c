//! Tests a cluster of 3 node processes through the CLI alone: configuration, keys, drains and a backup.

mod backups;
mod chart_values;
mod declared_keys;
mod ownership;
mod parity;
mod privileges;
mod rejections;

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tidegate_testkit::Process;
use tidegate_testkit::wait::blocking::until;

/// A running control node, killed when the test ends early.
struct Node {
    process: Process,
    raft: SocketAddr,
    sync: SocketAddr,
    admin: SocketAddr,
    data_dir: PathBuf,
}

impl Node {
    fn start(directory: &Path, name: &str, more: &str) -> Node {
        Node::start_with_admin(directory, name, "{ listen: 127.0.0.1:0 }", more)
    }

    fn start_with_admin(directory: &Path, name: &str, admin: &str, more: &str) -> Node {
        let path = directory.join(format!("{name}.yaml"));
        let text = format!(
            "name: {name}\nregion: eu\ndata_dir: {}\nraft:\n  listen: 127.0.0.1:0\nsync: {{ listen: 127.0.0.1:0 }}\n\
             admin: {admin}\noperations: {{ enabled: false }}\n{more}",
            directory.join(name).display()
        );
        std::fs::write(&path, text).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
        command.args(["control", "--log-format", "json", "--config"]).arg(&path).env("XDG_DATA_HOME", directory);
        let listeners = [r#""listener":"raft""#, r#""listener":"sync""#, r#""listener":"admin""#];
        let (process, [raft, sync, admin]) = Process::listening(&mut command, listeners);
        Node { process, raft, sync, admin, data_dir: directory.join(name) }
    }

    /// The token that the node has generated.
    fn token(&self) -> String {
        std::fs::read_to_string(self.data_dir.join("secrets/admin-token")).unwrap().trim().to_owned()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidegate"));
        command
            .args(arguments)
            .env("TIDEGATE_CONTROL", format!("http://{}", self.admin))
            .env("XDG_DATA_HOME", self.data_dir.parent().unwrap())
            .env("TEST_PROVIDER_KEY", "sk-of-the-test")
            .stdin(Stdio::null());
        command
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().unwrap()
    }

    #[track_caller]
    fn good(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let out = String::from_utf8_lossy(&output.stdout);
        let err = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{arguments:?}: {out}{err}");
        out.into_owned()
    }

    #[track_caller]
    fn json(&self, arguments: &[&str]) -> Value {
        let text = self.good(&[arguments, &["--json"]].concat());
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{error}: {text}"))
    }

    fn stop(mut self) -> i32 {
        self.process.stop()
    }
}

fn write(directory: &Path, name: &str, text: &str) -> PathBuf {
    let path = directory.join(name);
    std::fs::write(&path, text).unwrap();
    path
}

const MESH: &str = "
providers:
  openai: { credentials: [env:TEST_PROVIDER_KEY] }
models: { acme/one: {}, acme/two: {} }
endpoints:
  - { provider: openai, model: acme/one, prices: { prompt: 0.10, completion: 0.20 }, context_length: 1000 }
organisations: { acme: {} }
workspaces: { dev: { organisation: acme } }
";

fn sealing(directory: &Path) -> String {
    let kek = directory.join("kek");
    let run = |arguments: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(arguments).output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    run(&["kek", "new", "--out", kek.to_str().unwrap()]);
    let public = directory.join("kek.pub");
    std::fs::write(&public, run(&["kek", "public", kek.to_str().unwrap()])).unwrap();
    format!("sealing: {{ key_file: {} }}\n", public.display())
}

#[test]
fn three_nodes_become_a_cluster_and_stop_when_asked() {
    let directory = tempfile::tempdir().unwrap();
    let first = Node::start(directory.path(), "c1", "");
    assert!(first.good(&["control", "status"]).contains("belongs to no cluster"));
    for _ in 0..2 {
        first.good(&["control", "init", "--cluster-id", "test"]);
    }
    let second = Node::start(directory.path(), "c2", "");
    let third = Node::start(directory.path(), "c3", "");
    for node in [&second, &third] {
        for _ in 0..2 {
            node.good(&["control", "join", "--peer", &first.raft.to_string()]);
        }
    }
    let voters = |node: &Node| {
        let status = node.json(&["control", "status"]);
        status["cluster"]["members"].as_array().unwrap().iter().filter(|member| member["voter"] == true).count()
    };
    until("three voters", || voters(&first) == 3);
    let shown = third.good(&["control", "status"]);
    assert!(shown.contains("cluster test") && shown.contains("leader") && shown.contains("c2"), "{shown}");

    let moved = third.json(&["control", "transfer-leader"])["node_id"].as_u64().unwrap();
    until("the new leader is known", || second.json(&["control", "status"])["cluster"]["leader"] == moved);
    let members = second.json(&["control", "status"])["cluster"]["members"].clone();
    let id = members.as_array().unwrap().iter().find(|member| member["name"] == "c3").unwrap()["id"].to_string();
    first.good(&["control", "remove", &id, "--reason", "one is too many"]);
    until("two voters", || voters(&first) == 2);
    for node in [third, second, first] {
        assert_eq!(node.stop(), 0);
    }
}

#[test]
fn a_node_without_identity_and_tokens_lets_in_only_who_can_read_its_token() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", "");
    let token = node.token();
    assert_eq!(node.data_dir.join("secrets/admin-token").metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let as_another_user = |arguments: &[&str]| node.command(arguments).env("XDG_DATA_HOME", "/nonexistent").output().unwrap();
    let rejected = as_another_user(&["control", "init", "--cluster-id", "test"]);
    assert!(!rejected.status.success() && String::from_utf8_lossy(&rejected.stderr).contains("`--data-dir`"), "{rejected:?}");
    assert!(!as_another_user(&["control", "status"]).status.success());

    node.good(&["control", "init", "--cluster-id", "test"]);
    assert!(as_another_user(&["keys", "list", "--token", &token]).status.success());
    let data_dir = node.data_dir.to_str().unwrap();
    assert!(as_another_user(&["keys", "list", "--data-dir", data_dir]).status.success());
    assert!(node.command(&["keys", "list", "--data-dir", data_dir]).env_remove("TIDEGATE_CONTROL").output().unwrap().status.success());

    // Whoever gets the port of a node that has stopped does not get its token.
    let address = node.admin;
    let mut command = node.command(&["keys", "list", "--data-dir", data_dir]);
    assert_eq!(node.stop(), 0);
    let stranger = std::net::TcpListener::bind(address).unwrap();
    let caller = Process::start(&mut command);
    let request = BufReader::new(stranger.accept().unwrap().0).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let request: String = request.collect();
    assert!(request.starts_with("GET /admin/v1/keys") && !request.contains(&token), "{request}");
    drop(caller);

    assert_eq!(Node::start(directory.path(), "c1", "").token(), token, "a restart keeps it");
    let tokens = format!("{{ listen: 127.0.0.1:0, tokens: [{{ name: ci, digest: 'blake3:{}', roles: [viewer] }}] }}", blake3::hash(b"ci"));
    let node = Node::start_with_admin(directory.path(), "c1", &tokens, "");
    node.good(&["control", "status", "--token", "ci"]);
    assert!(!node.run(&["control", "status", "--token", &token]).status.success(), "configured tokens replace it");
}

#[test]
fn what_a_file_declares_becomes_so_and_can_be_taken_back() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
    node.good(&["control", "init", "--cluster-id", "test"]);
    let mesh = write(directory.path(), "mesh.yaml", MESH);
    let mesh = mesh.to_str().unwrap();

    let plan = node.good(&["apply", "-f", mesh, "--dry-run"]);
    assert!(plan.contains("+ endpoint acme/one@openai") && plan.contains("6 to create") && plan.contains("1 secrets to seal"), "{plan}");
    let asked = node.run(&["apply", "-f", mesh]);
    assert!(!asked.status.success() && String::from_utf8_lossy(&asked.stderr).contains("--yes"), "nobody is there to be asked");
    let first = node.json(&["apply", "-f", mesh, "--yes", "--immediate"])["revision"].as_u64().unwrap();
    assert!(node.good(&["apply", "-f", mesh, "--yes"]).contains("nothing to change"));
    assert_eq!(node.run(&["diff", "-f", mesh]).status.code(), Some(0));

    // One price and one model less.
    let changed = MESH.replace("0.10", "0.15").replace(", acme/two: {}", "");
    let other = write(directory.path(), "other.yaml", &changed);
    let other = other.to_str().unwrap();
    let differs = node.run(&["diff", "-f", other]);
    let shown = String::from_utf8_lossy(&differs.stdout);
    assert_eq!(differs.status.code(), Some(1));
    assert!(shown.contains("0.10") && shown.contains("0.15") && !shown.contains("acme/two"), "{shown}");
    let pruned = node.json(&["apply", "-f", other, "--source", mesh, "--yes", "--prune", "--immediate", "--reason", "dearer"]);
    assert_eq!(pruned["changed"], 2, "{pruned}");
    let history = node.good(&["history"]);
    assert!(history.lines().next().unwrap().contains("dearer"), "{history}");
    assert!(node.good(&["history", "endpoint", "acme/one@openai"]).contains("0.10"));

    node.good(&["rollback", "--to", &first.to_string(), "--yes"]);
    assert_eq!(node.run(&["diff", "-f", mesh]).status.code(), Some(0), "as it was");

    let bad = write(directory.path(), "bad.yaml", "models: { acme: {} }\n");
    assert_eq!(node.run(&["apply", "-f", bad.to_str().unwrap(), "--yes"]).status.code(), Some(2));
    // Removing what others refer to is rejected by the rules, not by the edges.
    let dangling = write(directory.path(), "dangling.yaml", "models: { acme/one: {}, acme/two: {} }\n");
    let rejected = node.run(&["apply", "-f", dangling.to_str().unwrap(), "--source", mesh, "--prune", "--yes", "--immediate"]);
    assert!(rejected.status.success(), "a mesh without endpoints is a mesh: {}", String::from_utf8_lossy(&rejected.stderr));

    assert!(node.good(&["apply", "-f", mesh, "--yes", "--immediate"]).contains("revision"));
    assert!(node.good(&["edges"]).starts_with("EDGE"));

    let backup = directory.path().join("backup");
    node.good(&["control", "backup", "--output", backup.to_str().unwrap()]);
    let copy = Node::start(directory.path(), "copy", "");
    let restore = ["control", "restore", backup.to_str().unwrap(), "--cluster-id", "copy"];
    assert!(copy.good(&restore).contains("first voter"));
    assert!(copy.good(&restore).contains("nothing was restored"));
    until("the copy answers", || copy.run(&["diff", "-f", mesh]).status.code() == Some(0));
    let text = String::from_utf8_lossy(&std::fs::read(&backup).unwrap()).into_owned();
    assert!(!text.contains("sk-of-the-test"));
}

#[test]
fn what_operators_force_is_listed_with_who_why_since_when_and_until_when() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", &sealing(directory.path()));
    node.good(&["control", "init", "--cluster-id", "test"]);
    let mesh = write(directory.path(), "mesh.yaml", MESH);
    node.good(&["apply", "-f", mesh.to_str().unwrap(), "--yes", "--immediate"]);
    // Until its build is known nothing is ordered that another one might not understand.
    until("the node has introduced itself", || node.json(&["control", "status"])["cluster"]["members"][0]["build"].is_string());
    assert_eq!(node.good(&["drain", "--list"]), "nothing is drained\n");
    assert!(!node.run(&["drain"]).status.success() && !node.run(&["drain", "provider", "opnai"]).status.success());

    let target = ["provider", "openai", "--region", "eu"];
    let order = |command: &str, more: &[&str]| node.run(&[&[command], &target[..], more].concat());
    assert!(order("drain", &["--minutes", "5", "--reason", "their status page"]).status.success());
    let listed = node.good(&["drain", "--list"]);
    assert!(listed.contains("provider openai  eu") && listed.contains("their status page"), "{listed}");
    let spec = |command: &str| node.json(&[command, "--list"])["overrides"][0]["spec"].clone();
    let first = spec("drain");
    let began = first["started_at"].as_u64().unwrap();
    let ends = first["expires_at"].as_u64().unwrap();
    assert!((began + 299..=began + 301).contains(&ends), "{first}");

    // An order that prolongs it does not make it younger.
    let now = || std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_secs();
    until("another second", || now() > began + 1);
    assert!(order("drain", &[]).status.success());
    assert_eq!((&spec("drain")["started_at"], &spec("drain")["expires_at"]), (&Value::from(began), &Value::Null));
    let edges = node.run(&["edges"]);
    assert!(String::from_utf8_lossy(&edges.stderr).contains("provider openai is drained in eu since "), "{edges:?}");

    let wrong = order("pin", &["--lift"]);
    assert!(String::from_utf8_lossy(&wrong.stderr).contains("there is no pin to lift"), "{wrong:?}");
    let pinned = order("pin", &[]);
    assert!(String::from_utf8_lossy(&pinned.stderr).contains("an earlier order: provider openai is drained"), "{pinned:?}");
    assert!(spec("pin")["started_at"].as_u64().unwrap() > began);
    assert_eq!(node.good(&["drain", "--list"]), "nothing is drained\n");
    assert!(order("pin", &["--lift"]).status.success());
    assert_eq!(node.good(&["pin", "--list"]), "nothing is pinned\n");
}

#[test]
fn data_keys_move_to_a_new_key_of_the_edges() {
    let directory = tempfile::tempdir().unwrap();
    let sealing = sealing(directory.path());
    let kek = directory.path().join("kek");
    let kek = kek.to_str().unwrap();
    let node = Node::start(directory.path(), "c1", &sealing);
    node.good(&["control", "init", "--cluster-id", "test"]);
    let mesh = write(directory.path(), "mesh.yaml", MESH);
    node.good(&["apply", "-f", mesh.to_str().unwrap(), "--yes", "--immediate"]);
    assert!(node.good(&["kek", "rewrap", "--kek", kek]).starts_with("0 data keys are wrapped with `kek-1`"));

    node.good(&["kek", "new", "--out", kek, "--id", "kek-2", "--rotate"]);
    let early = node.run(&["kek", "rewrap", "--kek", kek]);
    assert!(String::from_utf8_lossy(&early.stderr).contains("does not know the key `kek-2`"), "{early:?}");
    let public = node.good(&["kek", "public", kek]);
    write(directory.path(), "kek.pub", &public);
    assert_eq!(node.stop(), 0);
    let node = Node::start(directory.path(), "c1", &sealing);
    until("it leads again", || node.run(&["kek", "rewrap", "--kek", kek, "--dry-run"]).status.success());
    assert!(node.good(&["kek", "rewrap", "--kek", kek, "--dry-run"]).starts_with("1 data keys would be wrapped with `kek-2`"));
    let done = node.json(&["kek", "rewrap", "--kek", kek, "--reason", "yearly"]);
    assert_eq!((&done["rewrapped"], &done["already"]), (&Value::from(1), &Value::from(0)), "{done}");
    assert!(node.good(&["kek", "rewrap", "--kek", kek]).contains("1 were already"));
    assert!(node.good(&["control", "audit"]).contains("rewrap_credentials"));
    assert!(node.good(&["apply", "-f", mesh.to_str().unwrap(), "--yes"]).contains("nothing to change"), "the secret is the same");
}

#[test]
fn the_audit_log_is_shown_and_checked() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", "");
    node.good(&["control", "init", "--cluster-id", "test"]);
    for name in ["first", "second"] {
        node.good(&["keys", "create", "--name", name, "--reason", &format!("the {name} reason")]);
    }
    let shown = node.good(&["control", "audit"]);
    assert!(shown.find("the second reason") < shown.find("the first reason") && shown.contains("create_key"), "{shown}");
    let log = node.json(&["control", "audit"]);
    assert_eq!((&log["verified"], &log["archived"]), (&Value::Bool(true), &Value::from(0)));
    let newest = log["newest"].as_str().unwrap();
    node.good(&["keys", "create", "--name", "third"]);
    node.good(&["control", "audit", "--limit", "0", "--since", newest]);
    let shown_by = |flag: &str| node.json(&["control", "audit", flag, "2020-01-01"])["entries"].as_array().unwrap().len();
    assert!(shown_by("--since") > 2 && shown_by("--until") == 0);
    let cut = node.run(&["control", "audit", "--back-to", &"0".repeat(64)]);
    assert_eq!(cut.status.code(), Some(1), "{}", String::from_utf8_lossy(&cut.stderr));

    // A node that lies about who it was.
    for (field, lie) in [("reason", Value::from("another reason")), ("hash", Value::from("00")), ("index", Value::Null)] {
        let mut entries = log["entries"].clone();
        entries[1][field] = lie;
        let response = serde_json::json!({ "archived": 0, "entries": entries }).to_string();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            let mut line = String::new();
            while reader.read_line(&mut line).unwrap() > 2 {
                line.clear();
            }
            write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{response}", response.len()).unwrap();
        });
        let rejected = node.run(&["control", "audit", "--control", &format!("http://{address}")]);
        server.join().unwrap();
        assert_eq!(rejected.status.code(), Some(1), "{field}: {}", String::from_utf8_lossy(&rejected.stderr));
    }
}

#[test]
fn keys_are_made_listed_rotated_and_revoked() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "c1", "");
    node.good(&["control", "init", "--cluster-id", "test"]);
    let text = node.good(&["keys", "create", "--name", "search", "--expires-in-days", "30"]);
    let text = text.trim();
    assert!(text.starts_with("tg_live_"), "only the key is on standard output: {text}");
    let id = text.split('_').nth(2).unwrap();
    let listed = node.good(&["keys", "list"]);
    assert!(listed.contains(id) && listed.contains("search") && !listed.contains(text), "{listed}");
    let second = node.good(&["keys", "rotate", id, "--overlap-hours", "1"]);
    assert!(second.trim() != text && second.contains(id));
    assert_eq!(node.json(&["keys", "show", id])["secrets"].as_array().unwrap().len(), 2);
    node.good(&["keys", "disable", id]);
    assert_eq!(node.json(&["keys", "show", id])["disabled"], true);
    node.good(&["keys", "enable", id]);
    assert!(node.good(&["keys", "revoke", id, "--wait"]).contains("0 edges have confirmed"));
    let gone = node.run(&["keys", "show", id]);
    assert!(String::from_utf8_lossy(&gone.stderr).contains("no key"));
    let stray = node.run(&["keys", "create", "--name", "x", "--organisation", "nobody"]);
    assert!(String::from_utf8_lossy(&stray.stderr).contains("not configured"));
}

#[test]
fn a_command_outlasts_a_moment_without_a_leader() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let responses = [("503 Service Unavailable", r#"{"error":{"code":"no_leader"}}"#), ("200 OK", "{}")];
    std::thread::spawn(move || {
        for (status, body) in responses {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).lines().map(Result::unwrap).take_while(|line| !line.is_empty()).for_each(drop);
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        }
    });
    let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).args(["edges", "--control", &url]).env_clear().output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn names_and_reasons_cannot_command_the_terminal() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "one", &sealing(directory.path()));
    node.good(&["control", "init", "--cluster-id", "test"]);
    let text = "a\u{1b}[2J\u{202e}b";
    node.good(&["apply", "-f", write(directory.path(), "mesh.yaml", MESH).to_str().unwrap(), "--yes", "--reason", text]);
    node.good(&["drain", "provider", "openai", "--reason", text]);
    node.good(&["keys", "create", "--name", "a\u{202e}b"]);
    for command in [&["history"][..], &["drain", "--list"], &["keys", "list"], &["control", "audit"]] {
        let shown = node.good(command);
        assert!(shown.contains("202e") && !shown.contains(['\u{1b}', '\u{202e}']), "{command:?}: {shown:?}");
    }
}

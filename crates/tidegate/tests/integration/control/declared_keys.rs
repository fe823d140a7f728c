//! Tests `tidegate kubernetes reconcile` with a real control node, and a stand-in for the Secrets of a Kubernetes API server.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidegate_testkit::Process;
use tidegate_testkit::wait::blocking::until;

use super::{Node, write};

/// Stores Secrets until the test program ends.
fn start_api_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || {
        let mut secrets = BTreeMap::new();
        for stream in listener.incoming() {
            // A client that was killed leaves half a request.
            let _ = respond(&stream.unwrap(), &mut secrets);
        }
    });
    address
}

fn respond(mut stream: &TcpStream, secrets: &mut BTreeMap<String, Value>) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).map_or(0, |length| length.parse().unwrap());
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let secret = if body.is_empty() {
        secrets.get(head.first()?.split(' ').nth(1)?.rsplit('/').next()?).cloned()
    } else {
        let mut secret: Value = serde_json::from_slice(&body).unwrap();
        for (key, text) in secret["stringData"].take().as_object().unwrap() {
            secret["data"][key] = STANDARD.encode(text.as_str().unwrap()).into();
        }
        secrets.insert(secret["metadata"]["name"].as_str().unwrap().to_owned(), secret.clone());
        Some(secret)
    };
    let status = if secret.is_some() { "200 OK" } else { "404 Not Found" };
    let body = secret.unwrap_or_default().to_string();
    write!(stream, "HTTP/1.1 {status}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len()).ok()
}

/// Runs the reconciler until it has applied these keys.
fn declare(node: &Node, api: SocketAddr, directory: &Path, names: &[&str]) {
    let keys: BTreeMap<_, _> = names.iter().map(|name| (name, json!({}))).collect();
    let file = write(directory, "keys.json", &json!(keys).to_string());
    let log = directory.join("reconcile.log");
    let output = std::fs::File::create(&log).unwrap();
    let mut command = node.command(&["kubernetes", "reconcile", "--namespace=llm", "--operations=127.0.0.1:0"]);
    command.arg(format!("--api=http://{api}")).arg("--keys").arg(file).stdout(output.try_clone().unwrap()).stderr(output);
    let _reconciler = Process::start(&mut command);
    until("the keys are applied", || {
        let log = std::fs::read_to_string(&log).unwrap();
        assert!(!log.contains("error"), "{log}");
        log.contains("the configuration is applied")
    });
}

fn enabled(node: &Node) -> Vec<String> {
    let list = node.json(&["keys", "list"]);
    let keys = list["keys"].as_array().unwrap().iter().filter(|key| key["disabled"] != true);
    let mut names: Vec<String> = keys.map(|key| key["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

#[test]
fn a_key_that_leaves_the_values_is_disabled_until_it_returns() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let node = Node::start(directory, "c1", "");
    node.good(&["control", "init", "--cluster-id", "test"]);
    node.good(&["keys", "create", "--name", "by-hand"]);
    let api = start_api_server();
    let all = ["blocked-before", "blocked-since", "returns", "spared", "stays"];
    declare(&node, api, directory, &all);
    node.good(&["keys", "disable", "blocked-before"]);
    declare(&node, api, directory, &["stays"]);
    assert_eq!(enabled(&node), ["by-hand", "stays"]);

    node.good(&["keys", "enable", "spared"]);
    node.good(&["keys", "enable", "blocked-since"]);
    node.good(&["keys", "disable", "blocked-since"]);
    declare(&node, api, directory, &["stays"]);
    assert_eq!(enabled(&node), ["by-hand", "spared", "stays"], "a later `enable` stands");

    declare(&node, api, directory, &all);
    assert_eq!(enabled(&node), ["by-hand", "returns", "spared", "stays"]);
}

#[test]
fn a_restore_does_not_bring_back_a_key_that_has_left_the_values() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let node = Node::start(directory, "c1", "");
    node.good(&["control", "init", "--cluster-id", "test"]);
    let api = start_api_server();
    declare(&node, api, directory, &["leaves", "stays"]);
    let backup = directory.join("old.backup");
    node.good(&["control", "backup", "--output", backup.to_str().unwrap()]);
    declare(&node, api, directory, &["stays"]);

    let restored = Node::start(directory, "c2", "");
    restored.good(&["control", "restore", backup.to_str().unwrap(), "--cluster-id", "copy"]);
    declare(&restored, api, directory, &["stays"]);
    assert_eq!(enabled(&restored), ["stays"]);
    declare(&restored, api, directory, &["leaves", "stays"]);
    assert_eq!(enabled(&restored), ["leaves", "stays"]);
}

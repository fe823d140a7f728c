//! Tests `tidegate kubernetes reconcile` and `team-keys` with a real control node, and a stand-in for a Kubernetes API server.
//! `helm/tests/cluster` has the real one.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidegate_testkit::wait::blocking::until;
use tidegate_testkit::{Process, TestClient};

use super::parity::follower;
use super::{Node, sealing, write};

/// Stores Secrets until the test program ends.
pub(super) fn start_api_server() -> SocketAddr {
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
    let path = head.first()?.split([' ', '?']).nth(1)?;
    let name = path.trim_end_matches("/status").rsplit('/').next()?;
    let secret = if path.contains("/apikeys") {
        api_keys(name, &body, secrets.entry("apikeys".to_owned()).or_default())
    } else if body.is_empty() {
        secrets.get(name).cloned()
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

/// Reads or replaces the whole list of resources, or writes the status of one.
fn api_keys(name: &str, body: &[u8], list: &mut Value) -> Option<Value> {
    match serde_json::from_slice::<Value>(body) {
        Ok(new) if name == "apikeys" => *list = new,
        Ok(new) => {
            list["items"].as_array_mut()?.iter_mut().find(|item| item["metadata"]["name"] == name)?["status"] = new["status"].clone()
        }
        Err(_) => {}
    }
    Some(list.clone())
}

fn call(api: SocketAddr, path: &str, body: Option<&Value>) -> Value {
    let mut stream = TcpStream::connect(api).unwrap();
    let (method, body) = body.map_or(("GET", String::new()), |body| ("PUT", body.to_string()));
    write!(stream, "{method} {path} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
    let response = std::io::read_to_string(stream).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap()
}

/// Runs the reconciler until it has applied these keys.
fn declare(node: &Node, api: SocketAddr, directory: &Path, names: &[&str]) {
    let keys: BTreeMap<_, _> = names.iter().map(|name| (name, json!({}))).collect();
    reconcile(node, api, directory, &json!(keys), &[]);
}

/// The same for keys with settings, and with further arguments.
pub(super) fn reconcile(node: &Node, api: SocketAddr, directory: &Path, keys: &Value, arguments: &[&str]) {
    let file = write(directory, "keys.json", &keys.to_string());
    let log = directory.join("reconcile.log");
    let output = std::fs::File::create(&log).unwrap();
    let mut command = node.command(&["kubernetes", "reconcile", "--namespace=llm", "--operations=127.0.0.1:0"]);
    command.arg(format!("--api=http://{api}")).args(arguments).arg("--keys").arg(file).stdout(output.try_clone().unwrap()).stderr(output);
    let _reconciler = Process::start(&mut command);
    until("the keys are applied", || {
        let log = std::fs::read_to_string(&log).unwrap();
        assert!(!log.contains("error"), "{log}");
        log.contains("the configuration is applied")
    });
}

fn secret(api: SocketAddr, name: &str) -> BTreeMap<String, String> {
    let secret = call(api, &format!("/api/v1/namespaces/llm/secrets/{name}"), None);
    let decoded = |value: &Value| String::from_utf8(STANDARD.decode(value.as_str().unwrap()).unwrap()).unwrap();
    secret["data"].as_object().unwrap().iter().map(|(key, value)| (key.clone(), decoded(value))).collect()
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

#[tokio::test]
async fn only_a_change_of_rotation_replaces_a_secret_and_the_previous_one_overlaps() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let node = Node::start(directory, "c1", &sealing(directory));
    node.good(&["control", "init", "--cluster-id", "test"]);
    let mesh = write(directory, "mesh.yaml", super::MESH);
    let api = start_api_server();
    let declare = |key: Value| {
        reconcile(&node, api, directory, &json!({ "app": key }), &["--file", mesh.to_str().unwrap()]);
        node.good(&["edges", "--wait", "60"]);
        secret(api, "tidegate-key-app")
    };
    let first = declare(json!({ "rotation": 1 }));
    let (edge, _) = follower(&node, directory, "e1", &first["key"], json!({})).await;
    let status =
        async |secret: &BTreeMap<String, String>| TestClient::new(edge.listener).with_key(&secret["key"]).get("/v1/key").await.status;
    assert_eq!(declare(json!({ "rotation": 1, "workspace": "dev" })), first, "an edit keeps the secret");

    let second = declare(json!({ "rotation": "2027-01", "workspace": "dev" }));
    assert_eq!(second["id"], first["id"]);
    assert_ne!(second["key"], first["key"]);
    assert_eq!(Vec::from_iter(second.keys()), ["id", "key", "previous", "previous-rotation", "rotation"]);
    assert_eq!(status(&second).await, 200);
    assert_eq!(status(&first).await, 200, "the overlap");
    assert_eq!(declare(json!({ "rotation": "2027-01", "workspace": "dev" })), second, "a restart rotates nothing");

    let reverted = declare(json!({ "rotation": 1, "workspace": "dev" }));
    assert_eq!(reverted["key"], first["key"]);
    assert_eq!(status(&first).await, 200);
    assert_eq!(status(&second).await, 200, "some pods have restarted");

    node.good(&["keys", "rotate", &first["id"], "--overlap-hours", "0"]);
    let renewed = declare(json!({ "rotation": "2027-01", "workspace": "dev" }));
    assert_eq!(status(&renewed).await, 200);
    assert_eq!(status(&second).await, 401, "a secret that has ended does not come back");

    let third = declare(json!({ "workspace": "dev", "overlapSeconds": 0 }));
    assert_eq!(status(&third).await, 200);
    assert_eq!(status(&renewed).await, 401);
}

#[test]
fn a_rotation_renews_a_key_that_has_a_limited_life() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let node = Node::start(directory, "c1", "");
    node.good(&["control", "init", "--cluster-id", "test"]);
    let api = start_api_server();
    let expiry = |lifetime: &str, rotation: u32| {
        let mesh = write(directory, "mesh.yaml", &format!("defaults: {{ max_key_lifetime: {lifetime} }}"));
        reconcile(&node, api, directory, &json!({ "app": { "rotation": rotation } }), &["--file", mesh.to_str().unwrap()]);
        node.json(&["keys", "list"])["keys"][0]["expires_at"].as_u64().unwrap()
    };
    let first = expiry("1d", 1);
    assert_eq!(expiry("30d", 1), first);
    assert!(expiry("30d", 2) >= first + 29 * 86_400);
}

/// Runs a region's controller until each of these resources is ready. They are names with their `rotation`, and keep their status.
fn declare_team_keys(node: &Node, api: SocketAddr, region: &str, declared: &[(&str, u64)]) {
    const ALL: &str = "/apis/tidegate.dev/v1alpha1/apikeys";
    let before = call(api, ALL, None);
    let mut items = Vec::new();
    for (name, rotation) in declared {
        let earlier = before["items"].as_array().into_iter().flatten().find(|item| item["metadata"]["name"] == *name);
        let mut status = earlier.map_or_else(|| json!({}), |item| item["status"].clone());
        status["conditions"] = json!([]);
        let metadata = json!({ "namespace": "shop", "name": name, "uid": name, "generation": rotation, "resourceVersion": "1" });
        items.push(json!({ "metadata": metadata, "spec": { "rotation": rotation }, "status": status }));
    }
    call(api, ALL, Some(&json!({ "metadata": {}, "items": items })));
    let mut command = node.command(&["kubernetes", "team-keys", "--namespace=llm", "--operations=127.0.0.1:0", "--bind=shop=dev"]);
    let _controller = Process::start(command.arg(format!("--api=http://{api}")).args(["--region", region]));
    until("each resource has a status", || {
        let list = call(api, ALL, None);
        let conditions: Vec<&Value> = list["items"].as_array().unwrap().iter().map(|item| &item["status"]["conditions"][0]).collect();
        assert!(conditions.iter().all(|condition| condition["status"] != "False"), "{list}");
        conditions.iter().all(|condition| condition["status"] == "True")
    });
}

#[tokio::test]
async fn after_a_restore_the_keys_of_teams_are_those_of_their_resources_and_other_regions_keep_theirs() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let sealing = sealing(directory);
    let node = Node::start(directory, "c1", &sealing);
    node.good(&["control", "init", "--cluster-id", "test"]);
    node.good(&["apply", "--yes", "-f", write(directory, "mesh.yaml", super::MESH).to_str().unwrap()]);
    declare_team_keys(&node, start_api_server(), "us", &[("far", 1)]);
    let api = start_api_server();
    declare_team_keys(&node, api, "eu", &[("deleted", 1), ("rotated", 1)]);
    let first = secret(api, "rotated");
    let backup = directory.join("old.backup");
    node.good(&["control", "backup", "--output", backup.to_str().unwrap()]);
    // Secrets are told apart by the second in which they were made.
    let backed_up = tidegate_runtime::Clock::start().unix_seconds();
    until("the next second", || tidegate_runtime::Clock::start().unix_seconds() > backed_up);
    let now = [("added", 1), ("rotated", 2)];
    declare_team_keys(&node, api, "eu", &now);
    let secrets = now.map(|(name, _)| secret(api, name));

    // Otherwise the restore takes the later revocation and rotation from it.
    drop(node);
    std::fs::remove_dir_all(directory.join("c1")).unwrap();
    let restored = Node::start(directory, "c2", &sealing);
    restored.good(&["control", "restore", backup.to_str().unwrap(), "--cluster-id", "copy"]);
    declare_team_keys(&restored, api, "eu", &now);
    assert_eq!(enabled(&restored), ["shop/added", "shop/far", "shop/rotated"]);
    assert_eq!(now.map(|(name, _)| secret(api, name)), secrets);
    let (edge, _) = follower(&restored, directory, "e1", &secrets[0]["key"], json!({})).await;
    let status = async |key: &str| TestClient::new(edge.listener).with_key(key).get("/v1/key").await.status;
    assert_eq!(status(&secrets[1]["key"]).await, 200);
    assert_eq!(status(&first["key"]).await, 401);

    declare_team_keys(&restored, api, "eu", &now[1..]);
    assert_eq!(enabled(&restored), ["shop/far", "shop/rotated"], "a key that was brought back is revoked with its resource too");
}

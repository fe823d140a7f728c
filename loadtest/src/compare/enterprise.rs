//! Tidegate as an enterprise runs it: an edge that follows a control node and counts in Redis. A person signs in with a JWT and has a budget, all
//! detectors mask in both directions, and every provider is in a capacity pool. Quality sampling is on by default.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use serde_json::json;

use super::fleet::PEER_KEY;
use super::launch::{Process, free_address, output_of};
use super::proxies::install_with_apt;
use super::tidegate::{self, Setup, UPSTREAM_KEY_VARIABLE, quoted};
use crate::issuer::{AUDIENCE, Issuer};

/// What the edge depends on, running.
pub(super) struct Backends {
    pub(super) processes: Vec<Process>,
    pub(super) edge_config: String,
    /// The person's JWT.
    pub(super) token: String,
}

/// Starts Redis, the issuer and a control node, and applies the configuration with `more` appended.
pub(super) fn start(binary: &Path, setup: &Setup<'_>, folder: &Path, more: &str) -> Result<Backends> {
    install_with_apt("redis-server")?;
    let [redis, raft, sync, admin, operations] = [free_address()?, free_address()?, free_address()?, free_address()?, free_address()?];
    let mut command = Command::new("redis-server");
    command.args(["--bind", "127.0.0.1", "--port", &redis.port().to_string(), "--save", ""]).current_dir(folder);
    let store = Process::start("redis", &mut command, folder)?;

    let tidegate = |arguments: &[&str]| {
        let mut command = Command::new(binary);
        command.args(arguments).current_dir(folder).env("TIDEGATE_CONTROL", format!("http://{admin}")).env(UPSTREAM_KEY_VARIABLE, PEER_KEY);
        command.env("TIDEGATE_DATA_DIR", "control");
        command
    };
    output_of(&mut tidegate(&["kek", "new", "--out", "kek"]))?;
    fs::write(folder.join("kek.pub"), output_of(&mut tidegate(&["kek", "public", "kek"]))?)?;
    let node = json!({
        "name": "control", "region": "loadtest", "data_dir": "control", "cluster": {"id": "loadtest", "founder": "control"},
        "raft": {"listen": raft}, "sync": {"listen": sync}, "admin": {"listen": admin}, "operations": {"address": operations},
        "sealing": {"key_file": "kek.pub"},
    });
    fs::write(folder.join("control.yaml"), node.to_string())?;
    let mut control = Process::start("control", &mut tidegate(&["control", "--config", "control.yaml"]), folder)?;
    control.wait_for_response(operations, format!("GET /readyz HTTP/1.1\r\nhost: {operations}\r\n\r\n").as_bytes(), START)?;

    let issuer = Issuer::start(free_address()?)?;
    let token = issuer.token(json!({"sub": "developer"}))?;
    fs::write(folder.join("mesh.yaml"), tidegate::catalog(setup) + &policies(&issuer.url) + more)?;
    output_of(&mut tidegate(&["apply", "-f", "mesh.yaml", "--yes", "--immediate"]))?;
    // Under valgrind, the default timeouts would make the edge give Redis up, and count in its memory.
    let edge_config = format!(
        "{}control: {{ endpoints: [\"http://{sync}\"], kek: {} }}\nquota: {{ redis: {{ address: \"{redis}\", call_timeout: 5s, connect_timeout: 5s }} }}\n",
        tidegate::process(setup),
        quoted(&folder.join("kek"))
    );
    Ok(Backends { processes: vec![control, store], edge_config, token })
}

/// Limits and the pool are counted for every request, and never reached.
fn policies(issuer: &str) -> String {
    format!(
        r#"organisations: {{ acme: {{}} }}
workspaces:
  load:
    organisation: acme
    limits: [{{ tokens_per_minute: 1000000000000 }}, {{ spend_per_day: 100000000, per_user: true }}]
    rules: {{ guardrails: [everything] }}
issuers:
  company: {{ issuer: "{issuer}", jwks: "{issuer}/keys", audiences: [{AUDIENCE}], mappings: [{{ workspace: load }}] }}
"#
    ) + &guardrail_and_pool()
}

/// The policies that need no other process.
pub(super) fn guardrail_and_pool() -> String {
    let providers = tidegate::providers().collect::<Vec<_>>().join(", ");
    format!(
        "guardrails:
  everything: {{ action: mask, detect: [api_key, private_key, card_number, iban, email, phone] }}
pools:
  account: {{ providers: [{providers}], requests_per_minute: 1000000000, tokens_per_minute: 1000000000000 }}
"
    )
}

const START: Duration = Duration::from_secs(60);

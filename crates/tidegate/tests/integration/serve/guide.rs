//! Runs the shell commands of `docs/start/company-setup.md` in order, as a reader would paste them into a terminal.

use std::fs;
use std::net::TcpListener;

use serde_json::json;
use tidegate_testkit::{Canned, TestCa};

use super::rig::{CREDENTIAL, Machine, succeeded};

const PAGE: &str = include_str!("../../../../../docs/start/company-setup.md");

#[test]
fn the_commands_of_the_setup_guide_run_as_pasted() {
    let machine = Machine::new();
    let ca = TestCa::new();
    let files = ca.issue("server", &["localhost"]);
    fs::copy(files.cert, machine.path("chain.pem")).unwrap();
    fs::copy(files.key, machine.path("key.pem")).unwrap();
    machine.write("oidc-secret", "of-the-console");
    machine.write("slack-path", "T0/B0/of-the-webhook");
    let issuer = machine.runtime.block_on(Canned::start("200 OK", ""));
    let url = |path: &str| format!("{}{path}", issuer.url());
    // The same response is the discovery document and the key set.
    let discovery = json!({
        "issuer": url(""), "authorization_endpoint": url("/authorize"), "token_endpoint": url("/token"), "jwks_uri": url("/jwks"),
        "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": "A".repeat(43) }],
    });
    issuer.set("200 OK", "", &discovery.to_string());

    // Below the ports that the system gives to outgoing connections.
    let is_free = |first: &u16| (0..2).all(|offset| TcpListener::bind(("127.0.0.1", first + offset)).is_ok());
    let port = (0..100).map(|_| fastrand::u16(30_000..32_000)).find(is_free).expect("two free ports");
    let blocks: Vec<&str> = PAGE.split("\n```sh\n").skip(1).map(|rest| rest.split("\n```").next().unwrap()).collect();
    let commands = (blocks.join("\n").replace(":8443", &format!(":{port}")).replace(":7204", &format!(":{}", port + 1)))
        .replace("0.0.0.0", "127.0.0.1")
        .replace("llm.example.org", "localhost")
        .replace("https://login.example.org", issuer.url())
        .replace("https://hooks.slack.com", issuer.url())
        .replace("providers add openai", &format!("providers add openai --base-url {}", machine.base_url()));
    let sign_in = format!("curl -fsS -w '%{{redirect_url}}' https://localhost:{}/sign-in/oidc", port + 1);
    let script = format!("set -Eeuo pipefail\ntrap 'kill $(jobs -p); wait' EXIT\n{commands}\n{sign_in}\n");

    let mut shell = machine.command("timeout");
    shell.args(["100", "bash", "-c", &script]).envs([("SSL_CERT_FILE", ca.pem()), ("CURL_CA_BUNDLE", ca.pem())]);
    let printed = succeeded(&shell.envs([("OPENAI_API_KEY", CREDENTIAL), ("TIDEGATE_TIMEOUT", "60")]).output().unwrap());
    let expected = [
        "added openai with",
        "/sign-in/link?code=",
        "\"limit\":50",
        "x-tidegate-guardrails",
        "\"type\":\"message\"",
        "\"previous_response_id\":\"gen-",
        "search-service",
        &url("/authorize?"),
    ];
    for text in expected {
        assert!(printed.contains(text), "{text} is missing in:\n{printed}");
    }
    let sent = format!("{:?}", machine.provider.requests().iter().map(|request| &request.body).collect::<Vec<_>>());
    assert!(sent.contains("Write to") && !sent.contains("ann@example.org"), "{sent}");
}

//! What `tidegate check` says about a file that is good.

use std::process::Command;

use serde_json::{Value, json};

/// The output for a file with one endpoint and anonymous clients, whose sections `more` replaces.
fn check(more: Value) -> String {
    let provider = json!({ "base_url": "https://models.test/v1", "credentials": ["none"] });
    let mut file = json!({
        "defaults": { "anonymous": true },
        "ledger": { "in_memory": true },
        "providers": { "a": provider, "b": provider },
        "models": { "test/one": {} },
        "endpoints": [endpoint("a", true)],
    });
    for (section, value) in more.as_object().unwrap() {
        file[section] = value.clone();
    }
    let path = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&path, file.to_string()).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).env_clear().arg("check").arg(path.path()).output().unwrap();
    assert!(output.status.success(), "{more}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn endpoint(provider: &str, trains: bool) -> Value {
    let prices = json!({ "prompt": 1, "completion": 1 });
    json!({ "model": "test/one", "provider": provider, "prices": prices, "context_length": 1_000, "data_policy": { "trains": trains } })
}

#[test]
fn it_names_only_the_changes_of_this_release_that_apply() {
    let tokens = json!({ "tokens": [{ "name": "ci", "digest": format!("blake3:{}", "0a".repeat(32)), "roles": ["viewer"] }] });
    let mixed = json!([endpoint("a", true), endpoint("b", false)]);
    let mut provisioned = mixed.clone();
    provisioned[1]["provisioned"] = true.into();
    let preferring = |preferences: Value| json!({ "endpoints": mixed, "defaults": { "anonymous": true, "preferences": preferences } });
    let guarded = |scan: &str| json!({ "guardrails": { "mail": { "action": "block", "detect": ["email"], "scan": scan } } });
    let at_vendor = |vendor: &str, upstream: &str| {
        let mut own = endpoint(vendor, true);
        own["upstream_model"] = upstream.into();
        json!({ "providers": { vendor: { "credentials": ["none"] } }, "endpoints": [own] })
    };
    let dated = json!({ "a": { "base_url": "https://models.test/v1", "credentials": ["none"], "prices_updated": "2999-01-01" } });
    for (more, expected) in [
        (json!({}), None),
        (json!({ "providers": dated }), Some("get this release's prices")),
        (at_vendor("openai", "unknown"), Some("are charged a likely one at openai")),
        (at_vendor("groq", "openai/gpt-oss-120b"), Some("get the catalog's discount at test/one@groq")),
        (at_vendor("groq", "unknown"), None),
        (json!({ "defaults": {} }), Some("lists of models and providers need an API key")),
        (json!({ "defaults": { "publish_models": true } }), None),
        (json!({ "operations": { "address": "0.0.0.0:9090" } }), Some("of the operations port need")),
        (json!({ "admin": tokens }), Some("of the operations port need")),
        (json!({ "operations": { "address": "127.0.0.1:9091" } }), None),
        (json!({ "endpoints": mixed }), Some("tried after the others for test/one")),
        (json!({ "endpoints": [endpoint("a", true), endpoint("b", true)] }), None),
        (json!({ "endpoints": provisioned }), None),
        (preferring(json!({ "data_collection": "allow" })), None),
        (preferring(json!({ "order": ["b"] })), None),
        (preferring(json!({ "ignore": ["a"] })), None),
        (preferring(json!({ "order": ["b"], "allow_fallbacks": false })), Some("now binds in `defaults`")),
        (
            json!({ "organisations": { "acme": { "limits": [{ "spend_per_day": 1, "model": "one", "global": false }] } } }),
            Some("a restriction now binds"),
        ),
        (json!({ "organisations": { "acme": { "limits": [{ "spend_per_day": 1 }] } } }), Some("share each budget")),
        (json!({ "organisations": { "acme": { "limits": [{ "spend_per_day": 1, "global": true }] } } }), None),
        (json!({ "ledger": {} }), Some("in its user's data directory")),
        (guarded("both"), Some("scan attached text files")),
        (guarded("responses"), None),
        (json!({ "role_bindings": { "sre": { "role": "viewer", "groups": ["sre"] } } }), Some("a personal key stops")),
    ] {
        let said = check(more.clone());
        let notes: Vec<&str> = said.lines().filter(|line| line.starts_with("changed since 0.6.0: ")).collect();
        assert_eq!(notes.len(), usize::from(expected.is_some()), "{more}: {said}");
        assert!(expected.is_none_or(|expected| notes[0].contains(expected)), "{more}: {said}");
    }
}

#[test]
fn it_warns_of_an_mcp_server_that_is_granted_to_nobody() {
    let server = json!({ "service": "mcp", "base_url": "https://tools.test/mcp" });
    let providers = json!({ "a": { "base_url": "https://models.test/v1", "credentials": ["none"] }, "wiki": server, "tickets": server });
    for (rules, ungranted) in [
        (json!({}), &["tickets", "wiki"][..]),
        (json!({ "mcp_tools": ["wiki/search"] }), &["tickets"]),
        (json!({ "mcp_tools": ["wiki/*", "tick*/*"] }), &[]),
        (json!({ "mcp_tools": ["*"] }), &[]),
    ] {
        let said = check(json!({ "providers": providers, "organisations": { "acme": { "rules": rules } } }));
        for name in ["tickets", "wiki"] {
            assert_eq!(said.contains(&format!("grants the MCP server `{name}` to nobody")), ungranted.contains(&name), "{rules}: {said}");
        }
    }
}

#[test]
fn it_announces_the_token_of_a_control_node_that_has_none() {
    let token = json!({ "name": "ci", "digest": format!("blake3:{}", "0a".repeat(32)), "roles": ["viewer"] });
    for (admin, is_announced) in [(json!({}), true), (json!({ "tokens": [token] }), false)] {
        let file = json!({ "name": "c1", "data_dir": "data", "raft": { "listen": "127.0.0.1:7201" }, "admin": admin });
        let path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&path, file.to_string()).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).env_clear().arg("check").arg(path.path()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert_eq!(String::from_utf8_lossy(&output.stdout).contains("secrets/admin-token"), is_announced, "{admin}");
    }
}

#[test]
fn only_the_file_of_an_edge_needs_keys_of_its_own() {
    let warns = |file: &str| {
        let path = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&path, file).unwrap();
        let output = Command::new(env!("CARGO_BIN_EXE_tidegate")).env_clear().arg("check").arg(path.path()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stderr).contains("every request will be rejected")
    };
    assert!(!warns("catalog: shipped\norganizations: { acme: {} }"), "the keys of a mesh are in its control plane");
    assert!(warns("catalog: shipped\nkeys: {}"));
}

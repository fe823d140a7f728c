//! A restriction is rejected when it is written, or it binds.

use serde_json::{Value, json};

use super::rig::{MODEL, Machine};

fn apply(machine: &Machine, file: &Value) -> &'static str {
    machine.write("company.yaml", &file.to_string());
    "apply -f company.yaml --yes --reason test"
}

fn with_policy(machine: &Machine, policy: &Value) -> &'static str {
    machine.write("policy.json", &policy.to_string());
    "--policy policy.json"
}

#[test]
fn a_policy_that_matches_nothing_is_rejected_with_the_nearest_name() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    for (policy, expected) in [
        (json!({ "allowed_models": ["openai/gpt-5.4-mnii"] }), "did you mean `openai/gpt-5.4-mini`"),
        (json!({ "allowed_models": ["opnai/*"] }), "allowed_models[0]"),
        (json!({ "preferences": { "ignore": ["open-ai"] } }), "did you mean `openai`"),
        (json!({ "limits": [{ "spend_per_day": 1, "provider": "opnai" }] }), "no provider `opnai`"),
        (json!({ "preferences": { "ignore": ["deep-seek"] } }), "did you mean `deepseek`"),
        (json!({ "preferences": { "only": ["deepseek"] } }), "`deepseek` is not configured"),
        (json!({ "preferences": { "ignore": ["openai/turbbo"] } }), "no provider `openai/turbbo`"),
        (json!({ "limits": null }), "`limits` has no value"),
        (json!({ "rules": { "mcp_tools": ["wiki/*"] } }), "no MCP server `wiki`"),
        (json!({ "rules": { "guardrails": ["secrets"] } }), "secrets"),
    ] {
        let error = machine.fail(&format!("keys create --name wrong {}", with_policy(&machine, &policy)));
        assert!(error.contains(expected), "{policy}: {error}");
    }

    let key = machine
        .create_key(with_policy(&machine, &json!({ "allowed_models": ["gpt-5.4-mini"], "preferences": { "ignore": ["deepseek"] } })));
    server.chat(&key, "Hello").expect(200);
    server
        .call(&key, "/chat/completions", &json!({ "model": "openai/gpt-5.4", "messages": [{ "role": "user", "content": "Hi" }] }))
        .expect(403);
    for (field, name) in [("model", "gpt-5.4-mini"), ("provider", "OpenAI"), ("model", MODEL)] {
        let key = machine.create_key(with_policy(&machine, &json!({ "limits": [{ "requests_per_minute": 1, "burst": 1, field: name }] })));
        server.chat(&key, "Hello").expect(200);
        server.chat(&key, "Hello").expect(429);
    }
}

#[test]
fn a_change_that_would_lock_keys_out_is_rejected() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    let before: Value = serde_json::from_str(&machine.run("status --json")).unwrap();
    let guardrails = json!({ "secrets": { "action": "block", "detect": ["api_key"] } });
    let acme = |limits: Value| json!({ "organisations": { "acme": { "limits": limits } }, "guardrails": guardrails });
    machine.run(apply(&machine, &acme(json!([{ "spend_per_month": 5 }]))));
    let key = machine.create_key(with_policy(&machine, &json!({ "rules": { "guardrails": ["secrets"] } })));

    for limits in [json!([{ "spend_per_month": 5 }, { "spend_per_month": 6 }]), json!([{ "spend_per_month": 5, "warn_at": 0 }])] {
        let error = machine.fail(apply(&machine, &acme(limits)));
        assert!(error.contains("acme"), "{error}");
    }
    let without_guardrail = format!("{} --prune", apply(&machine, &json!({ "organisations": { "acme": {} } })));
    for command in [&without_guardrail, &format!("rollback --to {} --yes --reason test", before[0]["status"]["revision"])] {
        let error = machine.fail(command);
        assert!(error.contains("this API key would stop working"), "{error}");
    }
    server.chat(&key, "Hello").expect(200);

    machine.run(&format!("keys revoke {} --reason test", &key[8..18]));
    machine.run(&without_guardrail);
}

#[test]
fn a_name_that_matches_nothing_any_more_is_reported_and_stops_nothing() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("credential", "sk-other\n");
    machine.run(&format!("providers add anthropic --credential-file credential --base-url {}", machine.base_url()));
    let key = machine.create_key(with_policy(&machine, &json!({ "allowed_models": ["anthropic/*", MODEL] })));
    assert!(!machine.run("status").contains("has a fault"));

    machine.run("providers remove anthropic");
    let status = machine.run("status");
    assert!(status.contains("`anthropic/*` matches no model"), "{status}");
    server.chat(&key, "Hello").expect(200);
    let of_stranger = super::curl(&[&format!("{}/status", server.url("operations"))]).expect(200).text;
    assert!(of_stranger.contains("has a fault") && !of_stranger.contains("anthropic/*"), "{of_stranger}");
}

#[test]
fn a_customers_credential_needs_its_organization() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("credential", "sk-of-acme\n");
    let file = |owner: Option<&str>| {
        let credentials = json!([{ "secret": "file:credential", "own_key": true }]);
        let provider = json!({ "inherits": "openai", "base_url": machine.base_url(), "credentials": credentials, "organisation": owner });
        json!({ "catalog": "shipped", "providers": { "acme-openai": provider }, "organisations": { "acme": { "preferences": { "only": ["acme-openai"] } } } })
    };
    assert!(machine.fail(apply(&machine, &file(None))).contains("would serve every organization"));
    assert!(machine.fail(apply(&machine, &file(Some("acmee")))).contains("did you mean `acme`"));
    machine.run(apply(&machine, &file(Some("acme"))));
    machine.provider.set_keys(vec!["sk-of-acme".to_owned()]);
    assert_eq!(server.chat(&machine.create_key(""), "Hello").expect(200).json()["usage"]["is_byok"], true);
}

#[test]
fn a_new_key_belongs_to_the_only_organization() {
    let machine = Machine::new();
    let _server = machine.serve("");
    machine.add_provider();
    let owner = |arguments: &str| {
        let key = machine.create_key(arguments);
        let shown: Value = serde_json::from_str(&machine.run(&format!("keys show {} --json", &key[8..18]))).unwrap();
        shown["organisation"].as_str().unwrap_or_default().to_owned()
    };
    assert_eq!(owner(""), "");
    assert!(machine.fail("keys create --name all --management").contains("manages all keys"));
    assert_eq!(owner("--management --organisation none"), "");

    machine.run(apply(&machine, &json!({ "organisations": { "acme": {} } })));
    assert_eq!([owner(""), owner("--management"), owner("--organisation none")], ["acme", "acme", ""]);

    machine.run(apply(&machine, &json!({ "organisations": { "acme": {}, "beta": {} } })));
    assert!(machine.fail("keys create --name whose").contains("the key needs an owner"));
    assert_eq!(owner("--organisation beta"), "beta");
}

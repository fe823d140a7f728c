//! A restriction is rejected when it is written, or it binds.

use serde_json::{Value, json};
use tidegate_provider_sim::{Fault, Sim, SimSpec, Timing};
use tidegate_testkit::wait::blocking::until;

use super::rig::{MODEL, Machine, Response, Server};

fn apply(machine: &Machine, file: &Value) -> &'static str {
    machine.write("company.yaml", &file.to_string());
    "apply -f company.yaml --yes --reason test"
}

fn with_policy(machine: &Machine, policy: &Value) -> &'static str {
    machine.write("policy.json", &policy.to_string());
    "--policy policy.json"
}

fn ask(server: &Server, key: &str, model: &str) -> Response {
    server.call(key, "/chat/completions", &json!({ "model": model, "messages": [{ "role": "user", "content": "Hi" }] }))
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
        (json!({ "preferences": { "max_price": { "prompt": null } } }), "preferences.max_price.prompt"),
        (Value::Null, "policy.json is `null`"),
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
fn a_name_that_requests_accept_binds_in_a_restriction() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    let once = |model: &str| json!({ "requests_per_minute": 1, "burst": 1, "model": model });
    for name in ["gpt-5.4-mini-2026-03-17", "openai/gpt-5.4-mini-2026-03-17", "openai/gpt-5.4-mini:floor", "gpt-5.4-mini-latest:nitro"] {
        let key = machine.create_key(with_policy(&machine, &json!({ "allowed_models": [name], "limits": [once(name)] })));
        ask(&server, &key, "openai/gpt-5.4").expect(403);
        ask(&server, &key, name).expect(200);
        ask(&server, &key, MODEL).expect(429);
    }
    for (name, expected) in [
        ("openai/gpt-5.4-mini:flor", "did you mean `openai/gpt-5.4-mini`"),
        ("openai/gpt-5.4-mnii:floor", "did you mean `openai/gpt-5.4-mini`"),
        ("anthropic/gpt-5.4-mini-2026-03-17", "no model"),
        ("openai/gpt-5.4-mini@preset/mail", "no model"),
        // Requests for it are served on a guess.
        ("gpt-8.9-mini", "it is served like `openai/gpt-"),
    ] {
        let error = machine.fail(&format!("keys create --name wrong {}", with_policy(&machine, &json!({ "allowed_models": [name] }))));
        assert!(error.contains(expected), "{name}: {error}");
    }

    for new_model in ["gpt-8.9-mini", "openai/gpt-8.9-mini", "openai/gpt-8.9-mini*"] {
        let key = machine.create_key(with_policy(&machine, &json!({ "allowed_models": [new_model, "openai/gpt-5*", "openai/gpt-6*"] })));
        ask(&server, &key, "gpt-8.9-mini").expect(200);
        ask(&server, &key, "gpt-8.8-mini").expect(403);
    }

    let mut limit = once("gpt-5.4");
    limit["fallback"] = "gpt-5.4-mini".into();
    let key = machine.create_key(with_policy(&machine, &json!({ "limits": [limit] })));
    ask(&server, &key, "openai/gpt-5.4").expect(200);
    assert_eq!(ask(&server, &key, "openai/gpt-5.4").expect(200).json()["model"], MODEL);

    let acme = |name: &str| json!({ "organisations": { "acme": { "allowed_models": [name] } } });
    assert!(machine.fail(apply(&machine, &acme("openai/gpt-5.4-mnii-2026-03-17"))).contains("no model"));
    machine.run(apply(&machine, &acme("openai/gpt-5.4-mini-2026-03-17:floor")));
    let key = machine.create_key("");
    ask(&server, &key, MODEL).expect(200);
    ask(&server, &key, "openai/gpt-5.4").expect(403);
}

#[test]
fn the_model_of_a_server_is_looked_up_once_the_server_has_listed_its_models() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    let models = vec!["Qwen/Qwen3-32B".to_owned(), "phi-4".to_owned()];
    let spec = SimSpec { models, timing: Timing::instant(), ..SimSpec::default() };
    let gpu = machine.runtime.block_on(async { Sim::start(spec) }).unwrap();
    gpu.set_fault(Some(Fault::Refuse));
    let provider = json!({ "inherits": "vllm", "base_url": format!("{}/v1", gpu.url()), "server": { "refresh": "1s" } });
    machine.run(apply(&machine, &json!({ "providers": { "gpu": provider } })));
    let allowing = |name: &str| with_policy(&machine, &json!({ "allowed_models": [name] }));
    let early = machine.create_key(allowing("qwen3-32b"));
    machine.create_key(allowing("gpu/qwen3-23b"));
    let status = || String::from_utf8(machine.tidegate("status").output().unwrap().stdout).unwrap();
    assert!(!status().contains("has a fault"), "{}", status());

    gpu.set_fault(None);
    until("the list of the server", || status().contains("no model `gpu/qwen3-23b`"));
    let is_accepted =
        || machine.tidegate(&format!("keys create --name wrong {}", allowing("gpu/phi-5"))).output().unwrap().status.success();
    until("the control node to know the list", || !is_accepted());
    for (name, expected) in
        [("gpu/qwen3-23b", "did you mean `gpu/qwen3-32b`"), ("qwen3-23b", "did you mean `gpu/qwen3-32b`"), ("gpu/qwn*", "matches no model")]
    {
        let error = machine.fail(&format!("keys create --name wrong {}", allowing(name)));
        assert!(error.contains(expected), "{name}: {error}");
    }
    let acme = |name: &str| json!({ "organisations": { "acme": { "allowed_models": [name] } } });
    assert!(machine.fail(apply(&machine, &acme("gpu/qwen3-23b"))).contains("did you mean `gpu/qwen3-32b`"));

    for key in [early, machine.create_key(allowing("qwen3-32b")), machine.create_key(allowing("gpu/qwen*"))] {
        ask(&server, &key, "gpu/qwen3-32b").expect(200);
        ask(&server, &key, "gpu/phi-4").expect(403);
    }
    machine.run(apply(&machine, &acme("phi-4")));
}

#[test]
fn a_pool_takes_the_names_of_requests() {
    let machine = Machine::new();
    let _server = machine.serve("");
    machine.add_provider();
    let pool = |models: &[&str]| json!({ "providers": ["openai"], "models": models, "requests_per_minute": 100 });
    let mut batch_only = pool(&["gpt-5.4-mini"]);
    batch_only["endpoints"] = json!(["*-batch"]);
    for (pools, expected) in [
        (json!({ "a": pool(&[MODEL, "gpt-5.4-nnao"]) }), "did you mean `openai/gpt-5.4-nano`"),
        (json!({ "a": batch_only }), "it limits nothing"),
        (json!({ "a": pool(&[MODEL]), "b": pool(&["gpt-5.4-mini"]) }), "is also in the pool `a`"),
    ] {
        let error = machine.fail(apply(&machine, &json!({ "pools": pools })));
        assert!(error.contains(expected), "{pools}: {error}");
    }
    machine.run(apply(&machine, &json!({ "pools": { "a": pool(&["gpt-5.4"]), "b": pool(&["gpt-5.4-mini"]) } })));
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
fn a_guardrail_service_does_not_move_out_of_the_region_of_a_key() {
    let machine = Machine::new();
    let _server = machine.serve("");
    machine.add_provider();
    let in_region = |region: &str| {
        let checker = json!({ "service": "guardrail", "base_url": machine.base_url(), "service_region": region });
        let topics = json!({ "action": "block", "service": "checker", "on_error": "fail_open" });
        apply(&machine, &json!({ "providers": { "checker": checker }, "guardrails": { "topics": topics } }))
    };
    machine.run(in_region("eu-west-1"));
    let policy = json!({ "preferences": { "data_region": "eu" }, "rules": { "guardrails": ["topics"] } });
    let key = machine.create_key(with_policy(&machine, &policy));

    let error = machine.fail(in_region("us-east-1"));
    assert!(error.contains("outside the data region `eu`") && error.contains("this API key would stop working"), "{error}");
    machine.run(in_region("eu-central-1"));
    machine.run(&format!("keys revoke {} --reason test", &key[8..18]));
    machine.run(in_region("us-east-1"));
}

#[test]
fn the_alerts_and_the_class_of_a_key_are_looked_up() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    let hook = json!({ "service": "webhook", "base_url": machine.base_url() });
    machine.run(apply(&machine, &json!({ "providers": { "finance": hook }, "classes": { "coding": { "models": [MODEL] } } })));
    for (rules, expected) in [
        (json!({ "alerts": ["finanse"] }), "did you mean `finance`"),
        (json!({ "alerts": ["openai"] }), "no receiver of alerts `openai`"),
        (json!({ "default_class": "codng" }), "did you mean `coding`"),
    ] {
        let error = machine.fail(&format!("keys create --name wrong {}", with_policy(&machine, &json!({ "rules": rules }))));
        assert!(error.contains(expected), "{rules}: {error}");
    }
    let key = machine.create_key(with_policy(&machine, &json!({ "rules": { "alerts": ["finance"], "default_class": "coding" } })));
    ask(&server, &key, "openrouter/auto").expect(200);
}

#[test]
fn the_admin_api_rejects_a_null_policy() {
    let machine = Machine::new();
    let server = machine.serve("");
    let token = std::fs::read_to_string(machine.data("secrets/admin-token")).unwrap();
    let send = |method: &str, path: &str, body: Value| {
        let url = format!("{}/admin/v1{path}", server.url("admin"));
        super::curl(&[&url, "-X", method, "--oauth2-bearer", token.trim(), "--json", &body.to_string()])
    };
    let created = send("POST", "/keys", json!({ "name": "open", "reason": "test" })).expect(201).json();
    let key = format!("/keys/{}", created["id"].as_str().unwrap());
    for (method, path) in [("POST", "/keys"), ("PATCH", &key)] {
        let rejected = send(method, path, json!({ "name": "null", "policy": null, "reason": "test" })).expect(400);
        assert!(rejected.text.contains("`policy` has no value"), "{}", rejected.text);
    }
    send("PATCH", &key, json!({ "name": "renamed", "reason": "test" })).expect(200);
    send("PATCH", &key, json!({ "policy": {}, "reason": "test" })).expect(200);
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

/// Starts a server whose traces go to the simulated provider, which is declared to be in `region`.
fn serve_with_receiver(machine: &Machine, region: &str) -> Server {
    let telemetry = json!({ "otlp_endpoint": machine.provider.url(), "protocol": "http", "sample_ratio": 0, "receiver_region": region });
    machine.write("server.yaml", &json!({ "telemetry": telemetry }).to_string());
    machine.serve("--config server.yaml")
}

#[test]
fn content_for_a_trace_receiver_in_the_wrong_region_is_rejected() {
    let machine = Machine::new();
    let _server = serve_with_receiver(&machine, "us");
    machine.add_provider();
    let traced = |region: &str| json!({ "preferences": { "data_region": region }, "rules": { "trace_content": true } });
    let is_rejected = |command: &str| machine.fail(command).contains("the trace receiver is in `us`");
    assert!(is_rejected(apply(&machine, &json!({ "organisations": { "acme": traced("eu") } }))));
    assert!(is_rejected(&format!("keys create --name wrong {}", with_policy(&machine, &traced("eu")))));
    machine.create_key(with_policy(&machine, &traced("us")));

    let in_europe = json!({ "preferences": { "data_region": "eu" } });
    let key = machine.create_key(with_policy(&machine, &in_europe));
    let trace_all = json!({ "defaults": { "rules": { "trace_content": true } } });
    assert!(is_rejected(apply(&machine, &trace_all)), "the key stays in Europe");
    machine.run(&format!("keys revoke {} --reason test", &key[8..18]));
    machine.run(apply(&machine, &trace_all));
    assert!(is_rejected(apply(&machine, &json!({ "defaults": trace_all["defaults"], "organisations": { "acme": in_europe } }))));
    machine.create_key(with_policy(&machine, &json!({ "preferences": { "data_region": "eu" }, "rules": { "trace_content": false } })));
}

#[test]
fn a_trace_receiver_that_has_moved_out_of_a_region_is_reported_and_stops_nothing() {
    let machine = Machine::new();
    let server = serve_with_receiver(&machine, "eu");
    machine.add_provider();
    let traced = json!({ "preferences": { "data_region": "eu" }, "rules": { "trace_content": true } });
    machine.run(apply(&machine, &json!({ "organisations": { "acme": traced } })));
    machine.create_key(&format!("--organisation none {}", with_policy(&machine, &traced)));
    assert!(!machine.run("status").contains("trace receiver"));
    server.stop();

    let _server = serve_with_receiver(&machine, "us");
    let status = machine.run("status");
    assert_eq!(status.matches("the trace receiver is in `us`").count(), 2, "the organization and the key: {status}");
    machine.create_key(with_policy(&machine, &json!({ "allowed_models": [MODEL] })));
    machine.run(apply(&machine, &json!({ "organisations": { "acme": traced }, "workspaces": { "legal": { "organisation": "acme" } } })));
}

#[test]
fn a_customers_credential_needs_its_organization() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("credential", "sk-of-acme\n");
    let file = |owner: Option<&str>| {
        let credentials = json!([{ "secret": "file:credential", "own_key": true }]);
        let mut provider = json!({ "inherits": "openai", "base_url": machine.base_url(), "credentials": credentials });
        if let Some(owner) = owner {
            provider["organisation"] = owner.into();
        }
        json!({ "catalog": "shipped", "providers": { "acme-openai": provider }, "organisations": { "acme": { "preferences": { "only": ["acme-openai"] } } } })
    };
    assert!(machine.fail(apply(&machine, &file(None))).contains("would serve every organization"));
    assert!(machine.fail(apply(&machine, &file(Some("acmee")))).contains("did you mean `acme`"));
    machine.run(apply(&machine, &file(Some("acme"))));
    machine.provider.set_keys(vec!["sk-of-acme".to_owned()]);
    assert_eq!(server.chat(&machine.create_key(""), "Hello").expect(200).json()["usage"]["is_byok"], true);
}

#[test]
fn an_organization_is_not_deleted_while_a_provider_names_it() {
    let machine = Machine::new();
    let _server = machine.serve("");
    machine.add_provider();
    let providers = json!({ "of-acme": { "base_url": machine.base_url(), "credentials": ["none"], "organisation": "acme" } });
    machine.run(apply(&machine, &json!({ "providers": providers, "organisations": { "acme": {}, "beta": {}, "gamma": {} } })));
    let keeping = |file: Value| format!("{} --prune", apply(&machine, &file));

    let error = machine.fail(&keeping(json!({ "providers": providers, "organisations": { "beta": {}, "gamma": {} } })));
    assert!(error.contains("of-acme") && error.contains("would get its credentials"), "{error}");
    machine.run(&keeping(json!({ "providers": providers, "organisations": { "acme": {}, "beta": {} } })));
    machine.run(&keeping(json!({ "organisations": { "beta": {} } })));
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

    machine.run(apply(
        &machine,
        &json!({ "organisations": { "acme": {}, "beta": {} }, "workspaces": { "search": { "organisation": "beta" } } }),
    ));
    assert!(machine.fail("keys create --name whose --organisation amce").contains("did you mean `acme`"));
    assert!(machine.fail("keys create --name whose --workspace serch").contains("did you mean `search`"));
    assert!(!machine.fail("keys create --name whose --workspace legal").contains("did you mean"));
}

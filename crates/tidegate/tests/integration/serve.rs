//! `tidegate serve`, from an empty directory to a restored backup.

mod full_disk;
mod guide;
mod requests;
mod restrictions;
pub(crate) mod rig;
mod team_metrics;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::{Value, json};
use tidegate_testkit::TestCa;
use tidegate_testkit::wait::blocking::until;

use self::rig::{CREDENTIAL, MODEL, Machine, Server, curl, succeeded};

#[test]
fn commands_without_flags_lead_from_an_empty_directory_to_a_response() {
    let machine = Machine::new();
    let server = machine.serve("");
    curl(&[&format!("{}/readyz", server.url("operations"))]).expect(200);
    assert!(server.log().contains("providers add openai"), "{}", server.log());
    assert!(machine.run("providers list").lines().any(|line| line.split_whitespace().eq(["openai", "offered", "OPENAI_API_KEY"])));
    assert!(machine.fail("providers add anthropic").contains("set ANTHROPIC_API_KEY"));
    assert!(machine.fail("providers add opnai").contains("did you mean `openai`"));

    machine.add_provider();
    let key = machine.create_key("");
    assert!(!machine.run(&format!("ask --key {key} --model {MODEL} Hello")).is_empty());
    assert!(machine.run("status").contains("healthy") && machine.run("status --ready").contains("ready"));
    assert!(machine.run("usage --edge").contains(MODEL));
    assert!(machine.fail("providers add openai").contains("configured already"));

    machine.provider.set_keys(vec!["sk-new".to_owned()]);
    machine.write("credential", "sk-new\n");
    machine.run("providers set-credential openai --credential-file credential");
    server.chat(&key, "Hello").expect(200);
    assert!(machine.fail("providers remove openai").contains("add another provider first"));
    machine.run(&format!("providers add anthropic --credential-file credential --base-url {}", machine.base_url()));
    machine.run("providers remove openai");
    assert!(server.chat(&key, "Hello").expect(400).text.contains("model_not_found"));
    assert!(!server.log().contains(CREDENTIAL));
    server.stop();
}

#[test]
fn secrets_are_private_and_every_port_is_on_loopback_and_needs_authentication() {
    let machine = Machine::new();
    let server = machine.serve("");
    let mode = |name: &str| fs::metadata(machine.data(name)).unwrap().permissions().mode() & 0o777;
    assert_eq!(["admin-token", "session-key", "sealing-key", "storage-secret"].map(|name| mode(&format!("secrets/{name}"))), [0o600; 4]);
    assert_eq!(["", "secrets", "control", "ledger"].map(mode), [0o700; 4]);

    let ports = ["api", "console", "admin", "operations"].map(|name| server.url(name).rsplit(':').next().unwrap().parse::<u16>().unwrap());
    assert_eq!(listening_sockets(&server), ports.map(|port| format!("0100007F:{port:04X}")).into());
    let protected = [("api", "/v1/key"), ("console", "/keys?format=json"), ("admin", "/admin/v1/keys")];
    let reports = ["/admin/v1/requests", "/usage", "/explain/1", "/quota/shares?key=k"].map(|path| ("operations", path));
    for (name, path) in protected.into_iter().chain(reports) {
        curl(&[&format!("{}{path}", server.url(name))]).expect(401);
    }
    assert!(machine.fail("serve").contains("another `tidegate serve` uses"));
    assert!(machine.fail("serve --data-dir other --admin 0.0.0.0:0").contains("needs a loopback address"));
    assert!(machine.fail("serve --data-dir other --console 192.0.2.1:7204").contains("plain HTTP"));
}

/// The local addresses of its listening TCP sockets, as `/proc/net/tcp` writes them.
fn listening_sockets(server: &Server) -> BTreeSet<String> {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", server.id())).unwrap();
    let own: BTreeSet<String> =
        descriptors.filter_map(|entry| Some(fs::read_link(entry.ok()?.path()).ok()?.to_str()?.to_owned())).collect();
    let tables = ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default()).concat();
    let rows = tables.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    rows.filter(|row| row[3] == "0A" && own.contains(&format!("socket:[{}]", row[9]))).map(|row| row[1].to_owned()).collect()
}

#[test]
fn the_setup_page_asks_for_the_organization_of_the_first_key_if_there_are_several() {
    let machine = Machine::new();
    let server = machine.serve("");
    let console = server.url("console");
    let cookies = machine.path("cookies").display().to_string();
    let browse = |arguments: &[&str]| {
        curl(&[&["--location", "-b", &cookies, "-c", &cookies, "-H", "sec-fetch-site: same-origin"], arguments].concat()).expect(200)
    };
    browse(&[&server.printed("/sign-in/link")]);
    for (organisations, is_asked) in [("{ acme: {} }", false), ("{ acme: {}, beta: {} }", true)] {
        machine.write("company.yaml", &format!("organisations: {organisations}"));
        machine.run("apply -f company.yaml --yes --reason test");
        let page = browse(&[&format!("{console}/setup")]);
        assert_eq!(page.text.contains("<select name=\"organisation\""), is_asked, "{}", page.text);
    }
    let page = browse(&[&format!("{console}/setup/key"), "--data", "name=first&organisation=beta&nonce=1&reason=first"]);
    assert!(page.text.contains("Copy the API key now"), "{}", page.text);
    assert!(machine.run("keys list").lines().any(|line| line.contains("first") && line.contains("beta")));
}

#[test]
fn the_first_link_leads_through_the_setup_page_and_works_once() {
    let machine = Machine::new();
    let server = machine.serve("");
    let link = server.printed("/sign-in/link");
    let console = server.url("console");
    let cookies = machine.path("cookies").display().to_string();
    let browse = |arguments: &[&str]| {
        curl(&[&["--location", "-b", &cookies, "-c", &cookies, "-H", "sec-fetch-site: same-origin"], arguments].concat()).expect(200)
    };
    let page = browse(&[&link]);
    assert!(page.text.contains("Add OpenAI") && !page.text.contains(CREDENTIAL), "{}", page.text);
    let form = format!("provider=openai&secret={CREDENTIAL}&base_url={}&nonce=1&reason=first", machine.base_url());
    browse(&[&format!("{console}/setup/provider"), "--data", &form]);
    let page = browse(&[&format!("{console}/setup/key"), "--data", "name=first&nonce=2&reason=first"]);
    let command = page.between("aria-label=\"Command\">", "</pre>").replace("&quot;", "\"");
    assert!(succeeded(&machine.command("sh").args(["-c", &command]).output().unwrap()).contains("\"choices\""), "{command}");

    curl(&[&link]).expect(401);
    let address = console.trim_start_matches("http://").to_owned();
    let unused = machine.run("console link");
    drop(server);
    let server = machine.serve(&format!("--console {address}"));
    assert!(!server.log().contains("/sign-in/link"));
    curl(&[&link]).expect(401);
    curl(&[&unused]).expect(303);
}

#[test]
fn keys_credentials_usage_and_budgets_survive_sigkill() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("policy.json", r#"{"limits": [{"spend_per_month": 5}]}"#);
    let key = machine.create_key("--policy policy.json");
    let cost: f64 = (0..3).map(|_| server.chat(&key, "Hello").expect(200).json()["usage"]["cost"].as_f64().unwrap()).sum();
    until("usage totals", || machine.requests() == 3);
    let revoked: Value = serde_json::from_str(&machine.create_key("--json")).unwrap();
    machine.run(&format!("keys revoke {}", revoked["id"]));
    drop(server);

    // Without the variable: the provider credential is stored.
    let server = machine.start(&mut machine.tidegate("serve"));
    let about = curl(&[&format!("{}/v1/key", server.url("api")), "--oauth2-bearer", &key]).expect(200).json();
    assert!(cost > 0.0 && (5.0 - cost - about["data"]["limit_remaining"].as_f64().unwrap()).abs() < 1e-5, "{cost}: {about}");
    server.chat(revoked["key"].as_str().unwrap(), "Hello").expect(401);
    server.chat(&key, "Hello").expect(200);
    until("each request to be counted once", || machine.requests() == 4);
}

#[test]
fn a_team_without_an_active_key_has_its_spend_after_a_restart() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("company.yaml", "organisations: { acme: { limits: [{ spend_per_month: 5 }] } }");
    machine.run("apply -f company.yaml --yes --reason test");
    let key: Value = serde_json::from_str(&machine.create_key("--organisation acme --json")).unwrap();
    let cookies = machine.path("cookies").display().to_string();
    let sign_in = || {
        curl(&["--location", "-c", &cookies, "-H", "sec-fetch-site: same-origin", machine.run("console link").trim()]).expect(200);
    };
    let budgets = |server: &rig::Server| {
        let file = curl(&["-b", &cookies, &format!("{}/budgets?format=csv", server.url("console"))]).expect(200);
        file.text.lines().find(|line| line.contains("acme")).expect("a row").to_owned()
    };
    sign_in();
    let unused = budgets(&server);
    server.chat(key["key"].as_str().unwrap(), "Hello").expect(200);
    until("usage totals", || machine.requests() == 1);
    machine.run(&format!("keys revoke {}", key["id"]));
    let used = budgets(&server);
    assert_ne!(used, unused);
    server.stop();

    let server = machine.serve("");
    sign_in();
    until(format_args!("the budgets of before: {used}"), || budgets(&server) == used);
}

#[test]
fn a_backup_restores_only_with_the_sealing_key() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    machine.write("credential", CREDENTIAL);
    machine.run(&format!("providers add groq --credential-file credential --base-url {}", machine.base_url()));
    let key = machine.create_key("");
    server.chat(&key, "Hello").expect(200);
    until("usage totals", || machine.requests() == 1);
    let backup = machine.tidegate("control backup --output all.backup").output().unwrap();
    assert!(String::from_utf8_lossy(&backup.stderr).contains("omits the sealing key"), "{backup:?}");
    server.stop();
    fs::rename(machine.data("secrets/sealing-key"), machine.path("sealing-key")).unwrap();
    assert!(machine.fail("serve").contains("sealing-key is missing"));
    assert!(machine.fail("serve --restore all.backup").contains("has data already"));
    fs::remove_dir_all(machine.data("")).unwrap();

    assert!(machine.fail("serve --restore all.backup").contains("cannot be decrypted: groq/GROQ_API_KEY, openai/OPENAI_API_KEY"));
    let server = machine.start(&mut machine.tidegate("serve --restore all.backup --sealing-key sealing-key"));
    assert_eq!(machine.requests(), 1);
    server.chat(&key, "Hello").expect(200);
    until("new usage beside the restored", || machine.requests() == 2);
    server.stop();

    let server = machine.serve("--data-dir lost --restore all.backup --without-credentials");
    // One provider serves again while the other still has no credential.
    machine.run("providers set-credential openai --credential-file credential --data-dir lost");
    server.chat(&key, "Hello").expect(200);
}

#[test]
fn the_file_is_applied_at_each_change_and_leaves_what_others_made() {
    let machine = Machine::new();
    let provider = format!("catalog: shipped\nproviders:\n  openai: {{ base_url: '{}' }}\n", machine.base_url());
    let masking = "guardrails: { pii: { action: mask, detect: [email] } }\ndefaults: { rules: { guardrails: [pii], cache: always } }\n";
    machine.write("tidegate.yaml", "providrs: {}");
    assert!(machine.fail("serve --config tidegate.yaml").contains("tidegate.yaml:1"));
    machine.write("tidegate.yaml", &format!("{provider}organisations: {{ of-file: {{}} }}"));
    let server = machine.serve("--config tidegate.yaml");
    let key = machine.create_key("--organisation none");
    server.chat(&key, "Hello").expect(200);
    machine.write("other.yaml", "organisations: { of-apply: {} }");
    machine.run("apply -f other.yaml --yes");

    machine.write("tidegate.yaml", &format!("{provider}{masking}"));
    until("the change", || server.log().matches("\"applied\"").count() == 2);
    // The suffix keeps the cache from responding.
    let prompt_at_provider = |server: &Server, suffix: &str| {
        server.chat(&key, &format!("Write to ann@example.org {suffix}")).expect(200);
        format!("{:?}", machine.provider.last_request().unwrap().body).replace(suffix, "")
    };
    let masked = prompt_at_provider(&server, "today");
    assert!(masked.contains("Write to") && !masked.contains("ann@"), "{masked}");
    server.chat(&key, "Cache this").expect(200);
    until("a cache hit", || server.chat(&key, "Cache this").text.contains("cache-status: HIT"));
    machine.write("credential", CREDENTIAL);
    let replaced = machine.tidegate("providers set-credential openai --credential-file credential").output().unwrap();
    assert!(String::from_utf8_lossy(&replaced.stderr).contains("tidegate.yaml declares this credential"), "{replaced:?}");
    machine.create_key("--organisation of-apply");
    machine.fail("keys create --name k --organisation of-file");

    let history = machine.run("history");
    drop(server);
    let server = machine.serve("--config tidegate.yaml");
    assert_eq!(machine.run("history"), history, "a restart is no change");
    assert_eq!(prompt_at_provider(&server, "tomorrow"), masked, "placeholders stay the same");
    machine.write("tidegate.yaml", "");
    until("the rejection", || server.log().contains("the previous one stays in use"));
    server.chat(&key, "Hello").expect(200);
}

#[test]
fn another_file_does_not_prune_what_the_previous_one_wrote() {
    let machine = Machine::new();
    machine.write("first.yaml", "organisations: { first: {} }");
    machine.serve("--config first.yaml").stop();
    machine.write("second.yaml", "organisations: { second: {}, dropped: {} }");
    machine.serve("--config second.yaml").stop();
    machine.write("second.yaml", "organisations: { second: {} }");
    let server = machine.serve("--config ./second.yaml");
    let exported: Value = serde_json::from_str(&machine.run("export --json")).unwrap();
    assert_eq!(exported["organisations"], json!({ "first": {}, "second": {} }));
    assert!(server.log().contains("first.yaml) manages it"), "{}", server.log());
}

#[test]
fn a_file_may_refer_to_what_it_does_not_declare() {
    let machine = Machine::new();
    let server = machine.serve("");
    machine.add_provider();
    let team = |model: &str| format!("organisations:\n  acme: {{ allowed_models: [{model}, 'openai/o*'] }}\n");
    machine.write("team.yaml", &team("openai/gpt-0"));
    let error = machine.fail("apply -f team.yaml --yes");
    assert!(error.contains("no model `openai/gpt-0`") && error.contains("team.yaml:2"), "{error}");
    machine.write("team.yaml", &team(MODEL));
    let applied = machine.tidegate("apply -f team.yaml --yes").output().unwrap();
    assert!(applied.status.success() && applied.stderr.is_empty(), "{applied:?}");
    server.chat(&machine.create_key("--organisation acme"), "Hello").expect(200);
}

#[test]
fn a_conflict_with_the_file_does_not_keep_a_restarted_server_from_serving() {
    let machine = Machine::new();
    machine.write("tidegate.yaml", "organisations: { acme: { credits: 5 } }");
    machine.write("other.yaml", "organisations: { acme: { credits: 7 } }");
    let server = machine.serve("--config tidegate.yaml");
    machine.run("apply -f other.yaml --yes --force-conflicts");
    drop(server);
    let server = machine.serve("--config tidegate.yaml");
    assert!(server.log().contains("the previous one stays in use"), "{}", server.log());
    drop(server);
    let _server = machine.serve("--config tidegate.yaml --force-conflicts");
    machine.run("diff -f tidegate.yaml");
}

#[test]
fn the_console_uses_the_certificate_of_the_api() {
    let machine = Machine::new();
    let ca = TestCa::new();
    let files = ca.issue("server", &["localhost"]);
    let pem = ca.pem().display().to_string();
    let server = machine.serve(&format!("--tls-cert {} --tls-key {}", files.cert.display(), files.key.display()));
    let link = server.printed("/sign-in/link");
    assert!(link.starts_with("https://localhost:"), "{link}");
    let signed_in = curl(&[&link, "--cacert", &pem, "--location", "--cookie", ""]).expect(200);
    assert!(signed_in.text.contains("; Secure") && signed_in.text.contains("Add OpenAI"), "{}", signed_in.text);
    machine.add_provider();
    let url = format!("{}/v1/responses", server.url("api"));
    let body = json!({ "model": MODEL, "input": "Hello" });
    curl(&[&url, "--cacert", &pem, "--oauth2-bearer", &machine.create_key(""), "--json", &body.to_string()]).expect(200);
}

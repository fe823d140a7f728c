//! Typed routes, ownership and the catalog, through the API.

use std::collections::BTreeSet;

use tidegate_proto::Kind;
use tidegate_proto::v1::{Change, Ownership};
use tidegate_spec::catalog::Supplied;

use super::*;
use crate::log::state::Id;

/// A model that both `groq` and `cerebras` serve.
const SHARED: &str = "openai/gpt-oss-120b";

/// The names of these providers, and of the models and endpoints that a file with `catalog: shipped` gets for them.
fn with_catalog(providers: &[&str]) -> BTreeSet<String> {
    let supplied = Supplied::of_resources(providers.iter().map(|name| (Kind::Provider, *name, json!({}))));
    assert!(supplied.priced.len() == providers.len());
    supplied.entries.into_iter().map(|(_, name, _)| name).chain(providers.iter().map(|name| (*name).to_owned())).collect()
}

impl Api {
    async fn write(&self, method: Method, path: &str, body: Value) -> (StatusCode, Value) {
        self.call_with(method, &format!("/admin/v1{path}"), SECRETS, Some(body), &[("x-reason", "a test")]).await
    }

    async fn ok(&self, method: Method, path: &str, body: Value) -> Value {
        let (status, response) = self.write(method, path, body).await;
        assert_eq!(status, StatusCode::OK, "{path}: {response}");
        response
    }

    async fn put(&self, path: &str, spec: Value) -> Value {
        self.ok(Method::PUT, &format!("/resources/{path}"), json!({ "spec": spec })).await
    }

    async fn apply(&self, body: Value) -> Value {
        self.ok(Method::POST, "/apply?source=mesh.yaml", body).await
    }

    async fn names(&self) -> Vec<String> {
        let all = self.get("/resources?configuration").await;
        all["resources"].as_array().unwrap().iter().map(|resource| resource["name"].as_str().unwrap().to_owned()).collect()
    }

    async fn name_set(&self) -> BTreeSet<String> {
        self.names().await.into_iter().collect()
    }

    async fn managers(&self, path: &str) -> Vec<String> {
        let resource = self.get(&format!("/resources/{path}")).await;
        resource["managers"].as_array().unwrap().iter().map(|manager| manager["name"].as_str().unwrap().to_owned()).collect()
    }
}

fn upsert(kind: &str, name: &str, spec: Value) -> Value {
    json!({ "kind": kind, "name": name, "spec": spec })
}

fn team(limits: &Value) -> Value {
    json!({ "organisation": "acme", "limits": limits })
}

fn file_with(limits: &Value) -> Value {
    json!({ "upserts": [upsert("organisation", "acme", json!({})), upsert("workspace", "w", team(limits))], "prune": true })
}

#[tokio::test]
async fn a_write_expects_the_revision_of_its_own_resource() {
    let api = Api::start().await;
    let path = "/admin/v1/resources/organization/acme?reason=r";
    let put = async |credits: u32, headers: &[(&str, &str)]| {
        api.call_with(Method::PUT, path, OPERATOR, Some(json!({ "spec": { "credits": credits } })), headers).await
    };
    assert_eq!(code(&put(1, &[("if-match", "*")]).await), (412, "precondition_failed"));
    let tag = format!("\"{}\"", put(1, &[("if-none-match", "*")]).await.1["resource"]["revision"]);
    assert_eq!(code(&put(2, &[("if-none-match", "*")]).await), (412, "precondition_failed"));
    api.put("model/a/b", json!({})).await;
    let once = [("if-match", tag.as_str()), ("idempotency-key", "k")];
    assert_eq!(put(2, &once).await.1["changed"], 1, "another resource does not matter");
    assert_eq!(put(2, &once).await.1["replayed"], true);
    assert_eq!(code(&put(3, &once[..1]).await), (412, "precondition_failed"));
    assert_eq!(code(&put(3, &[("if-match", "new")]).await), (400, "bad_request"));
    assert_eq!(code(&api.call_with(Method::DELETE, path, OPERATOR, None, &once[..1]).await), (412, "precondition_failed"));

    let mut read = api.get("/resources/organisation").await["resources"][0].take();
    read["spec"]["credits"] = json!(0.5);
    assert_eq!(api.ok(Method::PUT, "/resources/organisation/acme", read.clone()).await["resource"]["spec"], json!({ "credits": "0.5" }));
    assert_eq!(code(&api.write(Method::PUT, "/resources/organisation/acme", read).await), (412, "precondition_failed"));
    assert_eq!(code(&api.call(Method::DELETE, path, VIEWER, None).await), (403, "forbidden"));
    assert_eq!(api.call(Method::DELETE, path, OPERATOR, None).await.0, StatusCode::OK);
    assert_eq!(code(&api.call(Method::DELETE, path, OPERATOR, None).await), (404, "not_found"));
    let audited = &api.get("/audit").await["entries"][0];
    assert_eq!((&audited["actor"], &audited["changes"][0]["name"]), (&json!("operator"), &json!("acme")));
}

#[tokio::test]
async fn what_a_put_cannot_do_is_rejected() {
    let api = Api::start().await;
    for (path, body, status) in [
        ("model/a/b", json!({ "spec": [] }), 400),
        ("model/a/b", json!({ "spec": {}, "secrets": { "k": "s" } }), 400),
        ("model/a/b?manager=catalog", json!({ "spec": {} }), 400),
        ("defaults/other", json!({ "spec": {} }), 400),
        ("endpoint/e", json!({ "spec": { "model": "a/b", "provider": "p" } }), 400),
        ("provider/p", json!({ "spec": { "credentials": ["env:KEY"] } }), 422),
        ("provider/groq", json!({ "spec": {} }), 422),
        ("provider/p", json!({ "spec": { "credentials": ["sealed"] } }), 422),
        ("provider/p", json!({ "spec": { "credentials": ["none"] }, "secrets": { "k": "s" } }), 422),
        ("issuer/i", json!({ "spec": {} }), 403),
        ("key/k", json!({ "spec": {} }), 405),
    ] {
        let response = api.write(Method::PUT, &format!("/resources/{path}"), body).await;
        assert_eq!(response.0, status, "{path}: {}", response.1);
    }
    let with_secret = Some(json!({ "spec": {}, "secrets": { "k": "s" }, "reason": "r" }));
    assert_eq!(code(&api.call(Method::PUT, "/admin/v1/resources/provider/p", OPERATOR, with_secret).await), (403, "forbidden"));
    api.put("model/a/b?dry_run", json!({})).await;
    assert!(api.names().await.is_empty());

    api.put("organisation/acme", json!({})).await;
    api.post("/keys", KEYS, json!({ "name": "k", "organisation": "acme", "reason": "r" })).await;
    assert_eq!(code(&api.write(Method::DELETE, "/resources/organisation/acme", json!({})).await), (409, "in_use"));
    assert_eq!(api.ok(Method::DELETE, "/resources/organisation/acme?force", json!({})).await["orphaned"][0]["keys"], 1);
}

#[tokio::test]
async fn a_provider_comes_and_goes_with_its_catalog_entries() {
    let api = Api::start().await;
    let added = api.ok(Method::PUT, "/resources/provider/groq", json!({ "spec": {}, "secrets": { "KEY": "s" } })).await;
    let Supplied { entries, day, .. } = Supplied::of_resources([(Kind::Provider, "groq", json!({}))]);
    let spec = json!({ "credentials": [{ "name": "KEY", "secret": "sealed" }], "prices_updated": day });
    assert_eq!((&added["changed"], &added["resource"]["spec"]), (&json!(entries.len() + 2), &spec));
    for (kind, name, spec) in entries {
        assert_eq!(api.published.load().get(kind, &name).unwrap().body, spec.to_string(), "the same bytes as from a file");
    }
    assert_eq!(api.put("provider/groq", spec).await["changed"], 0);
    api.put("provider/cerebras?immediate", json!({ "credentials": ["none"] })).await;
    assert_eq!(api.name_set().await, with_catalog(&["groq", "cerebras"]));

    let path = format!("endpoint/{SHARED}@cerebras");
    let mut cheaper = api.get(&format!("/resources/{path}")).await["spec"].take();
    cheaper["prices"]["prompt"] = json!(0);
    api.put(&format!("{path}?immediate"), cheaper.clone()).await;
    api.put("provider/cerebras?immediate&catalog=true", json!({ "credentials": ["none"] })).await;
    assert_eq!(api.get(&format!("/resources/{path}")).await["spec"], cheaper, "an edited price stays");

    assert_eq!(api.apply(json!({ "prune": true })).await["changed"], 0);
    api.ok(Method::DELETE, "/resources/provider/cerebras?immediate", json!({})).await;
    assert_eq!(api.name_set().await, with_catalog(&["groq"]));
    api.ok(Method::DELETE, "/resources/provider/groq?immediate", json!({})).await;
    assert_eq!(api.get("/resources").await["resources"], json!([]));

    api.put("provider/groq?catalog=false", json!({ "credentials": ["none"] })).await;
    api.put("provider/groq", json!({ "name": "Groq", "credentials": ["none"] })).await;
    assert_eq!(api.names().await, ["groq"]);
}

#[tokio::test]
async fn a_file_prunes_only_the_catalog_entries_of_its_own_providers() {
    let api = Api::start().await;
    api.put("provider/cerebras", json!({ "credentials": ["none"] })).await;
    let file = |more: Value| {
        let mut file = json!({ "upserts": [upsert("provider", "groq", json!({}))], "prune": true, "immediate": true });
        file.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        api.apply(file)
    };
    file(json!({ "catalog": "shipped" })).await;
    assert_eq!(api.name_set().await, with_catalog(&["groq", "cerebras"]));
    let again = file(json!({ "catalog": "shipped" })).await;
    assert_eq!((&again["changed"], &again["ownership_changes"]), (&json!(0), &json!(0)));
    assert_eq!(code(&api.write(Method::DELETE, "/resources/provider/groq", json!({})).await), (409, "ownership_conflict"));
    file(json!({})).await;
    assert_eq!(api.name_set().await, with_catalog(&["cerebras"]).into_iter().chain(["groq".to_owned()]).collect());
    file(json!({ "catalog": "shipped" })).await;
    file(json!({ "upserts": [] })).await;
    assert_eq!(api.name_set().await, with_catalog(&["cerebras"]));
}

#[tokio::test]
async fn a_plan_names_the_providers_at_which_it_may_strand_a_batch() {
    let api = Api::start().await;
    let provider = |url: &str, batches: Value| json!({ "upserts": [upsert("provider", "own", json!({ "base_url": url, "credentials": ["none"], "native_batches": batches }))] });
    api.apply(provider("https://a.example/v1", json!({}))).await;
    let needed = async |change: Value| api.apply(change).await["needed_by_batches"].as_array().unwrap().len();
    assert_eq!(needed(provider("https://a.example/v1", json!({ "price_percent": 60 }))).await, 0);
    assert_eq!(needed(provider("https://b.example/v1", json!({}))).await, 1);
    assert_eq!(needed(json!({ "removes": [{ "kind": "provider", "name": "own" }] })).await, 1);
}

#[tokio::test]
async fn a_role_binding_needs_the_roles_that_it_grants_or_withdraws() {
    let api = Api::start().await;
    let path = "/admin/v1/resources/role_binding/b?reason=r";
    let put = async |token, spec: Value| api.call(Method::PUT, path, token, Some(json!({ "spec": spec }))).await.0.as_u16();
    let role = |role: &str| json!({ "role": role, "groups": ["g"] });
    let scoped = |role: &str| json!({ "role": role, "groups": ["g"], "workspace": "w" });
    for spec in [role("secret-admin"), role("key-admin"), scoped("owner"), scoped("member")] {
        assert_eq!(put(OPERATOR, spec.clone()).await, 403, "{spec}");
        let file = json!({ "upserts": [upsert("role_binding", "b", spec)], "reason": "r" });
        assert_eq!(api.post("/apply", OPERATOR, file).await.0, 403);
    }
    assert_eq!((put(KEYS, role("operator")).await, put(OPERATOR, role("operator")).await), (403, 200));
    assert_eq!(put(SECRETS, role("secret-admin")).await, 200);
    let granted = api.published.load().revision();
    assert_eq!((put(OPERATOR, role("viewer")).await, api.call(Method::DELETE, path, OPERATOR, None).await.0.as_u16()), (403, 403));
    assert_eq!(put(SECRETS, json!({ "role": "finance", "groups": ["g"], "organization": "acme" })).await, 200);
    assert_eq!(api.get("/resources/role_binding/b").await["spec"]["organisation"], "acme");
    assert_eq!(api.post("/rollback", OPERATOR, json!({ "to": granted, "reason": "r" })).await.0, 403);
}

#[tokio::test]
async fn a_file_and_the_console_share_a_workspace() {
    let api = Api::start().await;
    let day = |amount: u32| json!({ "spend_per_day": amount });
    let rate = |amount: u32| json!({ "requests_per_minute": amount });
    api.apply(file_with(&json!([day(5)]))).await;
    api.put("workspace/w?manager=console", team(&json!([day(5), rate(9)]))).await;
    api.put("workspace/new?manager=console", team(&json!([]))).await;
    let applied = api.apply(file_with(&json!([day(6)]))).await;
    assert_eq!(applied["not_pruned"], json!([{ "kind": "workspace", "name": "new", "reason": "`console` manages it" }]));
    assert_eq!(api.get("/resources/workspace/w").await["spec"], team(&json!([day(6), rate(9)])));

    let edit = api.write(Method::PUT, "/resources/workspace/w", json!({ "spec": team(&json!([day(7), rate(9)])) })).await;
    let message = edit.1["error"]["message"].as_str().unwrap();
    assert!(edit.0 == 409 && message.contains("limits[spend_per_day]: it is managed by `file` (mesh.yaml)"), "{message}");

    let mut other_rate = file_with(&json!([rate(1)]));
    assert_eq!(api.ok(Method::POST, "/plan", other_rate.clone()).await["conflicts"][0]["field"], "limits[requests_per_minute]");
    assert_eq!(code(&api.write(Method::POST, "/apply", other_rate.clone()).await), (409, "ownership_conflict"));
    let pruned = api.apply(json!({ "prune": true })).await;
    assert_eq!((&pruned["changed"], pruned["not_pruned"].as_array().unwrap().len()), (&json!(0), 3), "{pruned}");
    other_rate["force_conflicts"] = true.into();
    api.apply(other_rate).await;
    assert_eq!(api.managers("workspace/w").await, ["file"]);
    api.apply(json!({ "prune": true })).await;
    assert_eq!(api.names().await, ["acme", "new"]);
}

#[tokio::test]
async fn nobody_prunes_what_has_no_owner() {
    let api = Api::start().await;
    let stored = ["a/old", "a/older"].map(|name| (Id::new(Kind::Model, name), Some(Bytes::from("{}"))));
    let command = Command { body: Some(command::Body::Change(api.published.load().change_to(stored.into(), true))), ..Command::default() };
    Agreement::Alone(api.log.clone()).propose(prost::Message::encode_to_vec(&command).into()).await.unwrap();
    api.apply(json!({ "upserts": [model("a/team", json!({}))], "manager": "team", "prune": true })).await;
    assert_eq!(api.names().await, ["a/old", "a/older", "a/team"]);
    let applied = api.apply(json!({ "upserts": [model("a/old", json!({}))], "prune": true })).await;
    assert_eq!(applied["not_pruned"][0], json!({ "kind": "model", "name": "a/older", "reason": "no manager is recorded for it" }));
    api.apply(json!({ "prune": true })).await;
    assert_eq!(api.names().await, ["a/older", "a/team"], "the file had taken `a/old` over");
}

#[tokio::test]
async fn a_prune_takes_only_what_its_own_source_wrote() {
    let long = "x".repeat(200);
    for (manager, first, second, is_pruned) in [
        ("file", "/a/mesh.yaml", "/a/mesh.yaml", true),
        ("file", "/a/mesh.yaml", "/b/mesh.yaml", false),
        // As 0.6.0 has stored it.
        ("file", "mesh.yaml", "/a/mesh.yaml", false),
        ("file", "Helm%20values%20of%20tidegate", "/a/mesh.yaml", false),
        ("file", &format!("/a/{long}"), &format!("/a/{long}"), true),
        ("file", &format!("/a/{long}"), &format!("/b/{long}"), false),
        ("serve", "/a/mesh.yaml", "/a/mesh.yaml", true),
        ("serve", "/a/mesh.yaml", "/a/other.yaml", false),
        ("pipeline", "/build/1/mesh.yaml", "/build/2/mesh.yaml", true),
    ] {
        let api = Api::start().await;
        let apply = async |source: &str, name: &str| {
            let file = json!({ "upserts": [model(name, json!({}))], "manager": manager, "prune": true });
            api.ok(Method::POST, &format!("/apply?source={source}"), file).await
        };
        apply(first, "a/first").await;
        let applied = apply(second, "a/second").await;
        let expected: &[&str] = if is_pruned { &["a/second"] } else { &["a/first", "a/second"] };
        assert_eq!(api.names().await, expected, "{manager}: {first}, then {second}");
        assert_eq!(applied["not_pruned"].as_array().unwrap().is_empty(), is_pruned, "{applied}");
    }
}

#[tokio::test]
async fn rollbacks_reverts_and_snapshots_keep_managers() {
    let api = Api::start().await;
    api.put("provider/groq", json!({ "credentials": ["none"] })).await;
    let first = api.put("model/a/b?immediate", json!({ "name": "B" })).await["revision"].take();
    let shared = api.apply(json!({ "upserts": [model("a/b", json!({ "name": "B" }))] })).await;
    assert!(shared["changed"] == 0 && shared["ownership_changes"] == 1 && shared["revision"] != first, "{shared}");
    assert_eq!(api.get("/audit").await["entries"][0]["changes"][0]["name"], "a/b");

    let change = json!({ "upserts": [model("a/b", json!({})), upsert("class", "c", json!({}))], "removes": [{ "kind": "provider", "name": "groq" }] });
    let staged = api.apply(change).await["revision"].take();
    let state = api.published.load();
    assert_eq!(State::from_sections(state.to_sections()).unwrap().to_sections(), state.to_sections());
    api.ok(Method::POST, &format!("/rollouts/{staged}/revert"), json!({})).await;
    assert_eq!(
        (api.managers("provider/groq").await, api.managers(&format!("model/{SHARED}")).await),
        (vec!["api".into()], vec!["catalog".into()])
    );

    api.ok(Method::DELETE, "/resources/model/a/b?force&immediate", json!({})).await;
    api.ok(Method::POST, "/rollback", json!({ "to": shared["revision"] })).await;
    assert_eq!(api.managers("model/a/b").await, ["api", "file"]);
    assert_eq!(api.ok(Method::POST, "/rollback", json!({ "to": first })).await["ownership_changes"], 1);
    assert_eq!(api.managers("model/a/b").await, ["api"]);
}

fn file_with_routing(spec: Value) -> Value {
    json!({ "upserts": [upsert("routing", "mesh", spec)] })
}

impl Api {
    /// Stores the routing settings as they are given, with `file` as their manager, and returns the revision.
    async fn store_routing(&self, spec: &Value) -> u64 {
        self.apply(file_with_routing(spec.clone())).await;
        let state = self.published.load();
        let id = Id::new(Kind::Routing, "mesh");
        let ownership = vec![Ownership { id: Some((&id).into()), managers: state.managers(&id).to_vec() }];
        let change = Change { ownership, ..state.change_to([(id, Some(Bytes::from(spec.to_string())))].into(), true) };
        let command = Command { body: Some(command::Body::Change(change)), ..Command::default() };
        Agreement::Alone(self.log.clone()).propose(prost::Message::encode_to_vec(&command).into()).await.unwrap();
        assert_eq!(self.stored_routing(), *spec);
        self.published.load().revision()
    }

    fn stored_routing(&self) -> Value {
        serde_json::from_slice(&self.published.load().get(Kind::Routing, "mesh").unwrap().body).unwrap()
    }
}

#[tokio::test]
async fn retired_settings_are_not_stored() {
    let api = Api::start().await;
    let file = file_with_routing(json!({ "max_attempts": 2, "thompson": true }));
    api.apply(file.clone()).await;
    assert_eq!(api.stored_routing(), json!({ "max_attempts": 2 }));
    assert_eq!(api.apply(file).await["changed"], 0);

    api.put("routing/mesh", json!({ "max_attempts": 2, "ramp": "5s", "cap_step": "1s" })).await;
    assert_eq!(api.stored_routing(), json!({ "max_attempts": 2, "ramp": "5s" }));
    api.put("preset/p", json!({ "thompson": true })).await;
    assert_eq!(api.get("/resources/preset/p").await["spec"], json!({ "thompson": true }), "only routing has retired names");
}

#[tokio::test]
async fn stored_retired_settings_are_neither_shown_nor_a_change_nor_a_conflict() {
    let api = Api::start().await;
    let stored = json!({ "max_attempts": 2, "thompson": true });
    let current = json!({ "max_attempts": 2 });
    let revision = api.store_routing(&stored).await;
    assert_eq!(api.managers("routing/mesh").await, ["file"]);
    assert_eq!(api.get("/resources/routing/mesh").await["spec"], current);
    assert_eq!(api.get("/resources?configuration").await["resources"][0]["spec"], current, "`tidegate export` reads this");

    for spec in [&stored, &current] {
        let plan = api.ok(Method::POST, "/plan?source=mesh.yaml", file_with_routing(spec.clone())).await;
        assert_eq!(plan["changes"], json!([]), "{spec}");
        assert_eq!(plan["ownership_changes"], 0, "{spec}");
    }

    // This removes `thompson`, which the file has set.
    let edited = json!({ "max_attempts": 2, "ramp": "5s" });
    api.put("routing/mesh?immediate", edited.clone()).await;
    assert_eq!(api.stored_routing(), edited);

    api.ok(Method::POST, "/rollback", json!({ "to": revision })).await;
    assert_eq!(api.get("/resources/routing/mesh").await["spec"], current);
    assert_eq!(api.apply(file_with_routing(stored)).await["changed"], 0);
}

#[tokio::test]
async fn a_new_key_stops_a_rollback_only_if_that_expects_a_revision() {
    let api = Api::start().await;
    api.apply(file_with_routing(json!({ "max_attempts": 2 }))).await;
    let first = api.published.load().revision();
    for round in 0..10 {
        api.apply(file_with_routing(json!({ "max_attempts": 3 }))).await;
        let rollback = api.ok(Method::POST, "/rollback", json!({ "to": first }));
        let key = api.post("/keys", KEYS, json!({ "name": format!("key-{round}"), "reason": "r" }));
        assert_eq!(tokio::join!(rollback, key).1.0, StatusCode::CREATED);
        assert_eq!(api.stored_routing(), json!({ "max_attempts": 2 }));
    }

    api.apply(file_with_routing(json!({ "max_attempts": 3 }))).await;
    let expected = api.published.load().revision();
    api.post("/keys", KEYS, json!({ "name": "later", "reason": "r" })).await;
    let (status, _) = api.post("/rollback", OPERATOR, json!({ "to": first, "expected_revision": expected, "reason": "r" })).await;
    assert_eq!(status, StatusCode::CONFLICT);
}

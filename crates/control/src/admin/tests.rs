//! The API over real sockets, on a cluster of one node in memory.

mod resources;
mod schema_check;

use std::net::SocketAddr;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use http::{Method, Request, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tidegate_proto::Problem;
use tidegate_proto::v1::Destination;
use tidegate_runtime::mesh::{PlainDialer, PlainListener};
use tidegate_runtime::sealing::{Kek, Keyring};
use tidegate_runtime::{Clock, Tasks};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::log::agreement::{Agreement, Alone};
use crate::log::machine::Machine;
use crate::sync::publisher::Followers;

const OPERATOR: &str = "t-operator";
const KEYS: &str = "t-keys";
const SECRETS: &str = "t-secrets";
const VIEWER: &str = "t-viewer";

static DOCUMENT: LazyLock<Value> = LazyLock::new(openapi_document);

struct Api {
    address: SocketAddr,
    published: Published,
    tasks: Tasks,
    keyring: Keyring,
    log: Alone,
}

/// What the rules of these tests say: a model whose spec is `"bad"` cannot be used, nor an endpoint without its provider.
fn no_bad_models(Proposal { resources, .. }: &Proposal) -> Result<(), Vec<Problem>> {
    let is_there = |name: &Value| resources.iter().filter_map(|resource| resource.id.as_ref()).any(|id| *name == *id.name);
    let bad = resources.iter().filter(|resource| {
        let spec: Value = serde_json::from_slice(&resource.body).unwrap_or_default();
        spec == "bad" || spec.get("provider").is_some_and(|provider| !is_there(provider))
    });
    let problems: Vec<_> = bad
        .map(|resource| Problem {
            resource: resource.id.clone(),
            path: "x".into(),
            message: "it is bad".into(),
            help: vec!["be good".into()],
        })
        .collect();
    if problems.is_empty() { Ok(()) } else { Err(problems) }
}

/// In these tests, every field that is `null` is an empty restriction.
fn nulls(body: &[u8]) -> Vec<Problem> {
    let fields: serde_json::Map<String, Value> = serde_json::from_slice(body).unwrap_or_default();
    let nulls = fields.into_iter().filter(|(_, value)| value.is_null());
    nulls.map(|(path, _)| Problem { resource: None, path, message: "it is empty".into(), help: Vec::new() }).collect()
}

impl Api {
    async fn start() -> Api {
        Api::start_with_anonymous(&[]).await
    }

    /// `anyone` has the roles of clients without a token.
    async fn start_with_anonymous(anyone: &[Role]) -> Api {
        let machine = Machine::new();
        let published = machine.published().clone();
        let log = Alone::new("here", machine);
        let agreement = Agreement::Alone(log.clone());
        let clock = Clock::start();
        let tasks = Tasks::new();
        let peers = Arc::new(Peers::new(Arc::new(PlainDialer::default())));
        let token = |name: &str, roles: &[Role]| Token {
            name: name[2..].to_owned(),
            digest: *blake3::hash(name.as_bytes()).as_bytes(),
            roles: roles.iter().copied().collect(),
        };
        let keyring = Keyring::of(Kek::generate("k1").unwrap());
        let admin = Admin::new(AdminParts {
            proposer: Proposer::new(agreement.clone(), published.clone(), Arc::clone(&peers), clock),
            published: published.clone(),
            peers: Arc::clone(&peers),
            requests: crate::requests::MeshRequests::new(None, 1 << 20, agreement.clone(), Arc::clone(&peers), clock),
            edges: Edges::new(Followers::default(), peers, agreement, clock),
            fleet: Arc::default(),
            usage: None,
            access: Access {
                tokens: vec![
                    token(OPERATOR, &[Role::Operator]),
                    token(KEYS, &[Role::KeyAdmin]),
                    token(SECRETS, &[Role::Operator, Role::SecretAdmin]),
                    token(VIEWER, &[Role::Viewer]),
                ],
                anyone: anyone.iter().copied().collect(),
                ..Access::default()
            },
            validate: Arc::new(no_bad_models),
            inspect: Arc::new(|_, body| Inspection {
                permissive: nulls(body),
                destination: Destination { address: "https://a.test".into(), digest: "a".into() },
                ..Inspection::default()
            }),
            audit: |_, _| None,
            validate_policy: Arc::new(|policy| {
                let problem = Problem { resource: None, path: String::new(), message: "not so".into(), help: Vec::new() };
                if policy.starts_with(br#"{"no"#) { Err(vec![problem]) } else { Ok(()) }
            }),
            keyring: Some(keyring.public()),
            pepper: None,
            build: "test".into(),
            clock,
            tasks: tasks.clone(),
        });
        let listener = PlainListener::new(TcpListener::bind("127.0.0.1:0").await.unwrap());
        let address = listener.local_addr().unwrap();
        tasks.spawn("admin", serve(admin, Arc::new(listener)));
        Api { address, published, tasks, keyring, log }
    }

    async fn call(&self, method: Method, path: &str, token: &str, body: Option<Value>) -> (StatusCode, Value) {
        self.call_with(method, path, token, body, &[]).await
    }

    async fn call_with(
        &self,
        method: Method,
        path: &str,
        token: &str,
        body: Option<Value>,
        headers: &[(&str, &str)],
    ) -> (StatusCode, Value) {
        let stream = TcpStream::connect(self.address).await.unwrap();
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.unwrap();
        self.tasks.spawn("client", async move {
            let _ = connection.await;
        });
        let mut request = Request::builder().method(method.clone()).uri(path);
        if !headers.iter().any(|(name, _)| *name == "host") {
            request = request.header("host", self.address.to_string());
        }
        if !token.is_empty() {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let body = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let response = sender.send_request(request.body(Full::new(body)).unwrap()).await.unwrap();
        assert!(response.headers().contains_key("x-index"));
        let status = response.status();
        let body = response.into_body().collect().await.unwrap().to_bytes();
        let body = serde_json::from_slice(&body).unwrap_or_else(|error| panic!("{error}: {body:?}"));
        if status.is_success() && path != "/openapi.json" {
            schema_check::check(&DOCUMENT, method.as_str(), path, status.as_u16(), &body);
        }
        (status, body)
    }

    async fn get(&self, path: &str) -> Value {
        let (status, body) = self.call(Method::GET, &format!("/admin/v1{path}"), VIEWER, None).await;
        assert_eq!(status, StatusCode::OK, "{path}: {body}");
        body
    }

    async fn post(&self, path: &str, token: &str, body: Value) -> (StatusCode, Value) {
        self.call(Method::POST, &format!("/admin/v1{path}"), token, Some(body)).await
    }
}

fn model(name: &str, spec: Value) -> Value {
    json!({ "kind": "model", "name": name, "spec": spec })
}

fn code(response: &(StatusCode, Value)) -> (u16, &str) {
    (response.0.as_u16(), response.1["error"]["code"].as_str().unwrap_or("none"))
}

/// `curl` takes the newest version that a listener offers.
#[tokio::test]
async fn both_versions_of_http_are_spoken() {
    let api = Api::start().await;
    let stream = TcpStream::connect(api.address).await.unwrap();
    let handshake = hyper::client::conn::http2::handshake(hyper_util::rt::TokioExecutor::new(), TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.unwrap();
    api.tasks.spawn("client", async move {
        let _ = connection.await;
    });
    let request = Request::builder().uri(format!("http://{}/openapi.json", api.address)).body(Full::new(Bytes::new())).unwrap();
    let response = sender.send_request(request).await.unwrap();
    assert_eq!((response.version(), response.status()), (http::Version::HTTP_2, StatusCode::OK));
    drop(sender);
    assert_eq!(api.call(Method::GET, "/openapi.json", "", None).await.0, StatusCode::OK, "and the older one");
}

#[tokio::test]
async fn what_is_applied_is_planned_first_and_is_one_revision() {
    let api = Api::start().await;
    let change = json!({ "upserts": [model("a/b", json!({"name": "B", "aliases": []})), model("a/c", json!({}))], "reason": "first" });
    let (status, plan) = api.post("/plan", VIEWER, change.clone()).await;
    assert_eq!((status, plan["changes"].as_array().unwrap().len()), (StatusCode::OK, 2));
    assert_eq!(plan["changes"][0]["action"], "create");
    assert_eq!(api.get("/resources").await["resources"], json!([]), "a plan changes nothing");

    let (status, done) = api.post("/apply", OPERATOR, change.clone()).await;
    assert_eq!((status, &done["changed"]), (StatusCode::OK, &json!(2)), "{done}");
    let revision = done["revision"].as_u64().unwrap();
    let (_, again) = api.post("/apply", OPERATOR, change).await;
    assert_eq!((again["changed"].as_u64(), again["revision"].as_u64()), (Some(0), Some(revision)));
    let one = api.get("/resources/model/a/b").await;
    assert_eq!(one["spec"].to_string(), r#"{"aliases":[],"name":"B"}"#, "canonical");

    let (_, pruned) = api.post("/apply", OPERATOR, json!({ "upserts": [model("a/c", json!({}))], "prune": true, "reason": "less" })).await;
    assert_eq!(pruned["changes"], json!([{ "action": "delete", "kind": "model", "name": "a/b", "before": one["spec"], "after": null }]));
}

#[tokio::test]
async fn rules_are_asked_before_anything_is_agreed_on() {
    let api = Api::start().await;
    let rejected = api.post("/apply", OPERATOR, json!({ "upserts": [model("a/b", json!("bad"))], "reason": "r" })).await;
    assert_eq!(code(&rejected), (422, "invalid"));
    assert_eq!(
        rejected.1["error"]["problems"][0],
        json!({ "kind": "model", "name": "a/b", "path": "x", "message": "it is bad", "help": ["be good"] })
    );
    assert_eq!(api.published.load().applied(), 0);
}

#[tokio::test]
async fn a_stored_empty_restriction_does_not_prevent_other_changes() {
    let api = Api::start().await;
    let stored = [(crate::log::state::Id::new(tidegate_proto::Kind::Model, "a/b"), Some(r#"{"old":null}"#.into()))];
    let command = Command { body: Some(command::Body::Change(api.published.load().change_to(stored.into(), true))), ..Command::default() };
    Agreement::Alone(api.log.clone()).propose(prost::Message::encode_to_vec(&command).into()).await.unwrap();
    let apply = |spec| api.post("/apply", OPERATOR, json!({ "upserts": [model("a/b", spec)], "reason": "r" }));
    assert_eq!(code(&apply(json!({ "old": null, "other": 1 })).await), (200, "none"));
    assert_eq!(code(&apply(json!({ "old": null, "new": null })).await), (422, "invalid"));
}

#[tokio::test]
async fn a_payment_is_read_as_a_webhook_writes_it_and_paid_once() {
    let api = Api::start().await;
    let organization = json!({ "kind": "organisation", "name": "acme", "spec": {} });
    let (status, body) = api.post("/apply", OPERATOR, json!({ "upserts": [organization], "reason": "a test" })).await;
    assert_eq!(status, StatusCode::OK, "{body}");
    for (id, is_replayed) in
        [(json!(1042), false), (json!("1042"), true), (json!(" 1042 "), true), (json!("1043 "), false), (json!(1043), true)]
    {
        let payment = json!({ "organisation": "acme", "id": id, "amount_usd": 19.990_000_000_000_002, "note": null, "reason": "a test" });
        let (status, added) = api.post("/credits/entries", OPERATOR, payment).await;
        assert_eq!(status, StatusCode::OK, "{added}");
        assert_eq!(added["replayed"], is_replayed, "{id}");
        assert_eq!(added["entry"]["amount_usd"], "19.99");
    }
    for (id, amount) in [(json!(" "), json!(5)), (json!(10.5), json!(5)), (json!("new"), json!(0.123_456_7))] {
        let payment = json!({ "organisation": "acme", "id": id, "amount_usd": amount, "reason": "a test" });
        assert!(api.post("/credits/entries", OPERATOR, payment).await.0.is_client_error(), "{id} {amount}");
    }
}

#[tokio::test]
async fn roles_are_needed_and_so_is_a_reason() {
    let api = Api::start().await;
    let change = json!({ "upserts": [model("a/b", json!({}))], "reason": "r" });
    assert_eq!(code(&api.post("/apply", "", change.clone()).await), (401, "unauthorized"));
    assert_eq!(code(&api.post("/apply", "t-guess", change.clone()).await), (401, "unauthorized"));
    for token in [VIEWER, KEYS] {
        assert_eq!(code(&api.post("/apply", token, change.clone()).await), (403, "forbidden"));
    }
    assert_eq!(code(&api.post("/apply", OPERATOR, json!({ "upserts": [] })).await), (400, "bad_request"));
    assert_eq!(code(&api.post("/keys", OPERATOR, json!({ "name": "k", "reason": "r" })).await), (403, "forbidden"));
    assert_eq!(code(&api.post("/apply", OPERATOR, json!({ "upsert": [], "reason": "r" })).await), (400, "bad_request"));
}

#[tokio::test]
async fn an_expected_revision_that_is_not_there_is_a_conflict() {
    let api = Api::start().await;
    let with = |expected: u64| json!({ "upserts": [model("a/b", json!(expected))], "expected_revision": expected, "reason": "r" });
    assert_eq!(api.post("/apply", OPERATOR, with(0)).await.0, StatusCode::OK);
    assert_eq!(code(&api.post("/apply", OPERATOR, with(0)).await), (409, "conflict"));
}

#[tokio::test]
async fn an_edit_of_a_key_names_the_revision_that_it_was_decided_on() {
    let api = Api::start().await;
    let (_, made) = api.post("/keys", KEYS, json!({ "name": "search", "reason": "r" })).await;
    let path = format!("/keys/{}", made["id"].as_str().unwrap());
    let edit = |name: &str, expected: Option<u64>| json!({ "name": name, "expected_revision": expected, "reason": "r" });
    let whole = format!("/admin/v1{path}");
    let patch = |body| api.call(Method::PATCH, &whole, KEYS, Some(body));
    let seen = api.get(&path).await["revision"].as_u64();
    assert!(seen > Some(0), "{seen:?}");
    assert_eq!(patch(edit("first", seen)).await.0, StatusCode::OK);
    let now = api.get(&path).await["revision"].as_u64();
    let late = patch(edit("second", seen)).await;
    assert_eq!(code(&late), (409, "conflict"));
    assert_eq!(late.1["error"]["revision"].as_u64(), now, "{}", late.1);
    assert_eq!(patch(edit("third", now)).await.0, StatusCode::OK);
    assert_eq!(api.get(&path).await["name"], "third");
}

#[tokio::test]
async fn a_key_is_shown_when_the_node_itself_has_resent_the_command() {
    let api = Api::start().await;
    for idempotency_keys in [None, Some(["create", "rotate"])] {
        let mut path = "/admin/v1/keys".to_owned();
        for (step, body) in [json!({ "name": "search", "reason": "r" }), json!({ "reason": "r" })].into_iter().enumerate() {
            let headers = Vec::from_iter(idempotency_keys.map(|keys| ("idempotency-key", keys[step])));
            api.log.lose_next_response(true);
            let (_, issued) = api.call_with(Method::POST, &path, KEYS, Some(body.clone()), &headers).await;
            let id = issued["id"].as_str().unwrap();
            let text = issued["key"].as_str().unwrap_or_else(|| panic!("no key in {issued}"));
            assert_ne!(issued["replayed"], true);
            let stored = api.published.load().get(tidegate_proto::Kind::Key, id).unwrap().body.clone();
            let stored = <tidegate_proto::v1::Key as prost::Message>::decode(stored).unwrap();
            assert!(stored.secrets.iter().any(|secret| secret.digest.as_ref() == blake3::hash(text.as_bytes()).as_bytes()));
            if !headers.is_empty() {
                let (_, again) = api.call_with(Method::POST, &path, KEYS, Some(body), &headers).await;
                assert_eq!((again["replayed"].as_bool(), again.get("key")), (Some(true), None));
            }
            path = format!("/admin/v1/keys/{id}/rotate");
        }
    }
}

#[tokio::test]
async fn a_key_is_shown_once_and_known_by_its_digest() {
    let api = Api::start().await;
    let asked = json!({ "name": "search", "policy": { "raw_errors": true }, "reason": "new team" });
    let headers = [("idempotency-key", "one")];
    let (status, made) = api.call_with(Method::POST, "/admin/v1/keys", KEYS, Some(asked.clone()), &headers).await;
    assert_eq!(status, StatusCode::CREATED, "{made}");
    let id = made["id"].as_str().unwrap();
    let text = made["key"].as_str().unwrap();
    assert!(text.starts_with("tg_live_") && text.contains(id));
    let (_, again) = api.call_with(Method::POST, "/admin/v1/keys", KEYS, Some(asked), &headers).await;
    assert_eq!((again["id"].as_str(), again["replayed"].as_bool(), again.get("key")), (Some(id), Some(true), None));

    let shown = api.get(&format!("/keys/{id}")).await;
    assert_eq!((shown["name"].as_str(), shown["creator"].as_str()), (Some("search"), Some("keys")));
    assert_eq!(api.get("/keys").await["keys"].as_array().unwrap().len(), 1);
    let everything = format!("{}{}{}", api.get("/keys").await, api.get("/audit").await, api.get("/resources").await);
    assert!(!everything.contains(text), "the text of a key is nowhere");
    let state = api.published.load();
    let resource = state.get(tidegate_proto::Kind::Key, id).unwrap();
    let key = <tidegate_proto::v1::Key as prost::Message>::decode(resource.body.clone()).unwrap();
    assert_eq!(key.secrets[0].digest.as_ref(), blake3::hash(text.as_bytes()).as_bytes());

    let (_, rotated) = api.post(&format!("/keys/{id}/rotate"), KEYS, json!({ "reason": "quarterly", "overlap_seconds": 60 })).await;
    let second = rotated["key"].as_str().unwrap();
    assert!(second != text && second.contains(id));
    assert_eq!(api.get(&format!("/keys/{id}")).await["secrets"].as_array().unwrap().len(), 2);
    assert_eq!(api.post(&format!("/keys/{id}/disable"), KEYS, json!({ "reason": "lost" })).await.0, StatusCode::OK);
    assert_eq!(api.get(&format!("/keys/{id}")).await["disabled"], true);

    let (status, gone) = api.post(&format!("/keys/{id}/revoke?wait=all"), KEYS, json!({ "reason": "leaked" })).await;
    assert_eq!((status, &gone["missing"], &gone["confirmed"]), (StatusCode::OK, &json!([]), &json!(0)), "{gone}");
    assert_eq!(code(&api.post(&format!("/keys/{id}/revoke"), KEYS, json!({ "reason": "leaked" })).await), (404, "not_found"));
}

#[tokio::test]
async fn a_person_is_disabled_by_either_form_of_their_id() {
    use tidegate_proto::v1::{Command, RecordSignIn, command};

    let api = Api::start().await;
    let reason = json!({ "reason": "left" });
    let agree = async |body| {
        let command = prost::Message::encode_to_vec(&Command { body: Some(body), ..Command::default() });
        Agreement::Alone(api.log.clone()).propose(command.into()).await.unwrap();
    };
    let ann = "/people/https%3A%2F%2Fidp.test%23ann";
    let issuer = tidegate_proto::v1::Resource {
        id: Some((&crate::log::state::Id::new(tidegate_proto::Kind::Issuer, "company")).into()),
        body: r#"{"issuer":"https://idp.test","subject_claim":"oid","disabled_subjects":["listed"]}"#.into(),
        revision: 0,
    };
    agree(command::Body::Change(tidegate_proto::v1::Change { upserts: vec![issuer], ..Default::default() })).await;
    let sign_in = RecordSignIn { person: "https://idp.test#ann".into(), name: "ann@corp.test".into(), ..RecordSignIn::default() };
    agree(command::Body::RecordSignIn(sign_in)).await;
    let (_, key) = api.post("/keys", KEYS, json!({ "name": "mine", "person": "jwt:company:ann", "reason": "r" })).await;

    for (path, token, status) in [
        ("jwt:company:ann/disable", OPERATOR, 403),
        ("nobody/disable", KEYS, 404),
        ("jwt:other:ann/disable", KEYS, 404),
        ("other%23ann/disable", KEYS, 404),
        ("https%3A%2F%2Fother.test%23ann/disable", KEYS, 404),
        ("jwt:company:ann@corp.test/disable", KEYS, 400),
        ("jwt:company:listed/enable", KEYS, 409),
        ("jwt:company:never-seen/disable", KEYS, 200),
    ] {
        assert_eq!(api.post(&format!("/people/{path}"), token, reason.clone()).await.0, status, "{path}");
    }
    let (_, disabled) = api.post("/people/jwt:company:ann/disable?wait=all", KEYS, reason.clone()).await;
    assert_eq!((&disabled["keys"], &disabled["name"]), (&json!([key["id"]]), &json!("ann@corp.test")));
    let found = api.get("/people?search=CORP").await;
    assert_eq!((&found["people"][0]["disabled"], &found["people"][1]), (&json!(true), &Value::Null));
    assert_eq!(api.post(&format!("{ann}/enable"), KEYS, reason.clone()).await.1["changed"], 2);
    assert_eq!(api.get(ann).await["disabled"], false);

    // He signed in while the subject was `sub`.
    let person = "https://idp.test#bob".into();
    let claims = r#"{"sub":"bob","oid":"o1"}"#.into();
    agree(command::Body::RecordSignIn(RecordSignIn { person, claims, ..RecordSignIn::default() })).await;
    let (_, key) = api.post("/keys", KEYS, json!({ "name": "his", "person": "company#bob", "reason": "r" })).await;
    let (_, disabled) = api.post("/people/company%23o1/disable", KEYS, reason.clone()).await;
    assert_eq!((&disabled["id"], &disabled["keys"]), (&json!("https://idp.test#bob"), &json!([key["id"]])));
    assert_eq!(api.get("/people/jwt:company:o1").await["disabled"], true);
    assert_eq!(api.get("/people/jwt:company:bob").await["disabled"], true);
    api.post("/people/jwt:company:bob/enable", KEYS, reason).await;
    assert_eq!(api.get("/people/jwt:company:o1").await["disabled"], false);
}

#[tokio::test]
async fn a_key_belongs_to_what_is_declared_and_its_policy_obeys_the_rules() {
    let api = Api::start().await;
    let stray = api.post("/keys", KEYS, json!({ "name": "k", "organisation": "acme", "reason": "r" })).await;
    assert_eq!(code(&stray), (404, "not_found"));
    let bad = api.post("/keys", KEYS, json!({ "name": "k", "policy": { "no": 1 }, "reason": "r" })).await;
    assert_eq!(code(&bad), (422, "invalid"));
    let declared = json!({ "upserts": [
        { "kind": "organisation", "name": "acme", "spec": {} },
        { "kind": "workspace", "name": "dev", "spec": { "organisation": "acme" } },
        { "kind": "organisation", "name": "other", "spec": {} },
    ], "reason": "r" });
    assert_eq!(api.post("/apply", OPERATOR, declared).await.0, StatusCode::OK);
    let owned = |organisation: &str| json!({ "name": "k", "organisation": organisation, "workspace": "dev", "reason": "r" });
    assert_eq!(api.post("/keys", KEYS, owned("acme")).await.0, StatusCode::CREATED);
    assert_eq!(code(&api.post("/keys", KEYS, owned("other")).await), (400, "bad_request"));
}

#[tokio::test]
async fn secrets_are_sealed_compared_and_never_shown() {
    let api = Api::start().await;
    let change = |secret: Value| {
        json!({
            "upserts": [{ "kind": "provider", "name": "groq", "spec": { "credentials": [{ "name": "main", "secret": "sealed" }] } }],
            "secrets": [{ "provider": "groq", "credential": "main", "secret": secret }],
            "reason": "r",
        })
    };
    let missing = api.post("/apply", SECRETS, change(Value::Null)).await;
    assert_eq!(code(&missing), (422, "invalid"), "neither given nor there");
    let mut both = change(Value::Null);
    both["upserts"].as_array_mut().unwrap().push(json!({ "kind": "model", "name": "a/b", "spec": "bad" }));
    let (_, both) = api.post("/apply", SECRETS, both).await;
    assert_eq!(both["error"]["problems"].as_array().unwrap().len(), 2, "a missing secret hides no other problem: {both}");
    assert_eq!(code(&api.post("/apply", OPERATOR, change(json!("gsk-1"))).await), (403, "forbidden"));
    let (status, done) = api.post("/apply", SECRETS, change(json!("gsk-1"))).await;
    assert_eq!((status, done["secrets"].as_array().unwrap().len()), (StatusCode::OK, 1), "{done}");
    for (token, secret) in [(SECRETS, json!("gsk-1")), (OPERATOR, json!("gsk-1")), (OPERATOR, Value::Null)] {
        let (_, again) = api.post("/apply", token, change(secret)).await;
        assert_eq!((&again["changed"], &again["secrets"]), (&json!(0), &json!([])), "the same secret is no change");
    }
    let put = json!({ "provider": "groq", "credential": "main", "secret": "gsk-2", "reason": "rotated" });
    let (_, put) = api.call(Method::PUT, "/admin/v1/credentials", SECRETS, Some(put)).await;
    assert_eq!(put["version"], 2);

    let state = api.published.load();
    let all: Vec<u8> = state.to_sections().into_iter().flat_map(|(_, section)| section.to_vec()).collect();
    assert!(!all.windows(4).any(|window| window == b"gsk-"), "no section holds a secret");
    let listed = api.get("/credentials").await;
    let spec = json!({ "provider": "groq", "credential": "main", "version": 2, "kek": "k1", "destinations": ["https://a.test"] });
    assert_eq!(listed["credentials"][0]["spec"], spec);

    let resource = state.get(tidegate_proto::Kind::Credential, "groq/main").unwrap();
    let sealed = <tidegate_proto::v1::SealedCredential as prost::Message>::decode(resource.body.clone()).unwrap();
    let place = tidegate_runtime::sealing::Binding { cluster: "here", credential: "groq/main", version: 2 };
    let opened = tidegate_runtime::sealing::Sealed {
        kek_id: sealed.kek_id,
        wrapped_dek: sealed.wrapped_dek.to_vec(),
        nonce: sealed.nonce.to_vec(),
        ciphertext: sealed.ciphertext.to_vec(),
    };
    assert_eq!(secrecy::ExposeSecret::expose_secret(&api.keyring.open(place, &opened).unwrap()), "gsk-2");
}

#[tokio::test]
async fn the_way_back_is_shown_first_and_checked() {
    let api = Api::start().await;
    for spec in [json!(1), json!(2)] {
        api.post("/apply", OPERATOR, json!({ "upserts": [model("a/b", spec)], "immediate": true, "reason": "r" })).await;
    }
    let (_, plan) = api.post("/rollback", VIEWER, json!({ "to": 1, "dry_run": true })).await;
    assert_eq!((&plan["changes"][0]["before"], &plan["changes"][0]["after"]), (&json!(2), &json!(1)));
    assert_eq!(code(&api.post("/rollback", VIEWER, json!({ "to": 1, "reason": "r" })).await), (403, "forbidden"));
    let (_, back) = api.post("/rollback", OPERATOR, json!({ "to": 1, "reason": "worse" })).await;
    assert_eq!((&back["revision"], &back["changed"]), (&json!(3), &json!(1)), "{back}");
    let versions = api.get("/history?kind=model&name=a/b").await;
    let specs: Vec<&Value> = versions["revisions"].as_array().unwrap().iter().map(|version| &version["spec"]).collect();
    assert_eq!(specs, [&json!(1), &json!(2), &json!(1)]);
    assert_eq!(api.get("/revisions/2").await["changes"][0]["before"], json!(1));
    let audit = api.get("/audit?limit=1").await;
    assert_eq!((&audit["entries"][0]["action"], &audit["entries"][0]["reason"]), (&json!("rollback"), &json!("worse")));
}

/// The first change is still going out in stages when the next one is rolled back: what the first one declared then goes to every edge.
#[tokio::test]
async fn one_goes_back_to_a_revision_that_not_every_edge_has() {
    let api = Api::start().await;
    let provider = |name: &str| json!({ "kind": "provider", "name": name, "spec": {} });
    let endpoint = |provider: &str, price: u64| {
        let spec = json!({ "provider": provider, "model": "a/b", "context_length": 1, "prices": { "prompt": price, "completion": 1 } });
        json!({ "kind": "endpoint", "name": format!("a/b@{provider}"), "spec": spec })
    };
    let apply = async |upserts: Vec<Value>| api.post("/apply", OPERATOR, json!({ "upserts": upserts, "reason": "r" })).await.1;
    // The first declaration of all goes without stages.
    apply(vec![provider("groq"), endpoint("groq", 1)]).await;
    let first = apply(vec![provider("openai"), endpoint("openai", 1)]).await;
    apply(vec![endpoint("openai", 2)]).await;
    let state = api.published.load();
    assert!(state.settled().len() == 2 && state.rollouts().running().is_some(), "no edge has any of it");
    let back = json!({ "to": first["revision"], "reason": "worse" });
    let (status, back) = api.post("/rollback", OPERATOR, back).await;
    assert_eq!(status, StatusCode::OK, "{back}");
    assert_eq!(back["changes"].as_array().unwrap().len(), 1, "{back}");
    let state = api.published.load();
    assert_eq!(state.settled().digest(), state.newest().digest(), "every edge gets the whole of it");
    assert_eq!(state.newest().len(), 4);
    assert_eq!(api.get("/resources/endpoint/a%2Fb%40openai").await["spec"]["prices"]["prompt"], 1);
}

#[tokio::test]
async fn overrides_are_put_and_lifted() {
    let api = Api::start().await;
    let drain = json!({ "kind": "provider", "target": "groq", "action": "drain", "reason": "maintenance" });
    assert_eq!(code(&api.call(Method::PUT, "/admin/v1/overrides", OPERATOR, Some(drain.clone())).await), (404, "not_found"));
    api.post("/apply", OPERATOR, json!({ "upserts": [{ "kind": "provider", "name": "groq", "spec": {} }], "reason": "r" })).await;
    let (_, put) = api.call(Method::PUT, "/admin/v1/overrides", OPERATOR, Some(drain)).await;
    assert_eq!(put["name"], "provider/groq");
    for (kind, target, region) in [("provider", "groq", "mars"), ("region", "mars", "")] {
        let unknown = json!({ "kind": kind, "target": target, "action": "drain", "region": region, "reason": "r" });
        let (status, error) = api.call(Method::PUT, "/admin/v1/overrides", OPERATOR, Some(unknown)).await;
        assert!(status == StatusCode::NOT_FOUND && error.to_string().contains("there is no region `mars`"), "{error}");
    }
    let listed = api.get("/overrides").await;
    assert_eq!(listed["overrides"][0]["spec"]["reason"], "maintenance");
    // No node has introduced itself here, so that the audit log has to say it.
    assert!(listed["overrides"][0]["spec"]["started_at"].as_u64().unwrap() > 0, "{listed}");
    assert_eq!(api.get("/edges").await["overrides"], listed["overrides"]);
    let lift = "/admin/v1/overrides?name=provider%2Fgroq&reason=over";
    assert_eq!(api.call(Method::DELETE, lift, OPERATOR, None).await.0, StatusCode::OK);
    assert_eq!(api.get("/overrides").await["overrides"], json!([]));
}

#[tokio::test]
async fn a_reader_can_wait_for_what_was_written() {
    let api = Api::start().await;
    let late = api.call_with(Method::GET, "/admin/v1/resources", VIEWER, None, &[("x-min-index", "5")]).await;
    assert_eq!(code(&late), (503, "behind"));
    api.post("/apply", OPERATOR, json!({ "upserts": [model("a/b", json!(1))], "reason": "r" })).await;
    let (status, _) = api.call_with(Method::GET, "/admin/v1/resources", VIEWER, None, &[("x-min-index", "1")]).await;
    assert_eq!(status, StatusCode::OK);
}

#[tokio::test]
async fn the_document_lists_every_route_to_everyone() {
    let api = Api::start().await;
    let (status, document) = api.call(Method::GET, "/openapi.json", "", None).await;
    assert_eq!(status, StatusCode::OK);
    let operations: usize = document["paths"].as_object().unwrap().values().map(|path| path.as_object().unwrap().len()).sum();
    assert_eq!(operations, routes::api().list().len());
    assert_eq!(document["paths"]["/admin/v1/resources/{kind}/{name}"]["get"]["parameters"][1]["name"], "name");
}

#[tokio::test]
async fn status_says_who_and_where() {
    let api = Api::start().await;
    let status = api.get("/status").await;
    assert_eq!((&status["role"], &status["cluster_id"]), (&json!("leader"), &json!("here")));
    assert_eq!(api.get("/cluster").await["members"].as_array().unwrap().len(), 1);
    assert_eq!(api.get("/edges").await["edges"], json!([]));
}

#[tokio::test]
async fn a_web_page_cannot_use_a_listener_without_authentication() {
    let api = Api::start_with_anonymous(&Role::ALL).await;
    let create = async |token, headers: &[(&str, &str)]| {
        api.call_with(Method::POST, "/admin/v1/keys", token, Some(json!({ "name": "k", "reason": "r" })), headers).await
    };
    let form = ("content-type", "application/x-www-form-urlencoded");
    let rebound = [("host", "other.test:7203"), ("origin", "http://other.test:7203"), ("sec-fetch-site", "same-origin")];
    for headers in [&[form, ("origin", "https://other.test")][..], &[("origin", "null")], &[("sec-fetch-site", "cross-site")], &rebound] {
        assert_eq!(code(&create("", headers).await), (403, "cross_site"), "{headers:?}");
    }
    assert_eq!(code(&api.call_with(Method::GET, "/admin/v1/keys", "", None, &rebound[..1]).await), (403, "cross_site"));
    assert_eq!(api.get("/keys").await["keys"], json!([]));

    assert_eq!(create("", &[form]).await.0, StatusCode::CREATED, "what `curl -d` sends");
    assert_eq!(create(KEYS, &rebound).await.0, StatusCode::CREATED, "a page does not have the token");
}

#[tokio::test]
async fn a_request_without_a_route_gets_a_json_error() {
    let api = Api::start().await;
    let wrong = api.call(Method::PATCH, "/admin/v1/keys", VIEWER, None).await;
    assert_eq!((code(&wrong), &wrong.1["error"]["message"]), ((405, "method_not_allowed"), &json!("/admin/v1/keys takes GET, POST")));
    for path in ["/", "/admin/v1", "/admin/v1/", "/admin/v1/keys/a/b/c", "/admin/v2/keys", "/admin/v1/resources/key/"] {
        assert_eq!(code(&api.call(Method::GET, path, VIEWER, None).await), (404, "not_found"), "{path}");
        assert_eq!(code(&api.call(Method::GET, path, "", None).await), (401, "unauthorized"), "{path}");
    }
    assert_eq!(api.get("/keys/?limit=1").await["keys"], json!([]), "a trailing slash is ignored");
}

#[tokio::test]
async fn an_invalid_parameter_is_rejected_before_anything_changes() {
    let api = Api::start().await;
    for (path, message) in [("/revisions/x", "a revision is a whole number"), ("/keys?limit=x", "`limit: x` is not a whole number")] {
        let rejected = api.call(Method::GET, &format!("/admin/v1{path}"), VIEWER, None).await;
        assert_eq!((code(&rejected), &rejected.1["error"]["message"]), ((400, "bad_request"), &json!(message)));
    }
    let (_, made) = api.post("/keys", KEYS, json!({ "name": "k", "reason": "r" })).await;
    let path = format!("/keys/{}", made["id"].as_str().unwrap());
    assert_eq!(code(&api.post(&format!("{path}/revoke?wait=some"), KEYS, json!({ "reason": "r" })).await), (400, "bad_request"));
    assert_eq!(api.get(&path).await["name"], "k");
}

/// axum's default limit is 2 MB.
#[tokio::test]
async fn a_change_may_be_several_megabytes() {
    let api = Api::start().await;
    let (status, _) = api.post("/plan", VIEWER, json!({ "reason": "r".repeat(3 << 20) })).await;
    assert_eq!(status, StatusCode::OK);
}

#[tokio::test]
async fn models_are_listed_with_their_endpoints() {
    let api = Api::start().await;
    let endpoint = json!({ "provider": "groq", "model": "a/b", "context_length": 8192, "prices": { "prompt": "0.50", "completion": 2 } });
    let upserts = json!([
        { "kind": "provider", "name": "groq", "spec": {} },
        { "kind": "endpoint", "name": "a/b@groq", "spec": endpoint },
        model("a/b", json!({ "name": "B", "aliases": ["b"] })),
        model("a/a", Value::Null),
    ]);
    assert_eq!(api.post("/apply", OPERATOR, json!({ "upserts": upserts, "reason": "r" })).await.0, StatusCode::OK);
    let endpoint = json!({
        "name": "a/b@groq", "provider": "groq", "region": null, "context_length": 8192,
        "prompt_usd_per_million": "0.5", "completion_usd_per_million": "2",
    });
    let models = json!([
        { "slug": "a/a", "name": "a/a", "aliases": [], "output_modalities": ["text"], "endpoints": [] },
        { "slug": "a/b", "name": "B", "aliases": ["b"], "output_modalities": ["text"], "endpoints": [endpoint] },
    ]);
    assert_eq!(api.get("/models").await, json!({ "revision": 1, "models": models }));
}

#[tokio::test]
async fn what_only_edges_know_is_an_error_that_says_where_to_ask() {
    let api = Api::start().await;
    let response = api.call(Method::GET, "/admin/v1/usage", VIEWER, None).await;
    assert_eq!(code(&response), (501, "edge_only"));
    assert!(response.1["error"]["message"].as_str().unwrap().contains("operations port"), "{}", response.1);
}

#[tokio::test]
async fn without_edges_there_are_no_requests_and_no_budgets() {
    let api = Api::start().await;
    let empty = json!({
        "requests": [], "next_cursor": null, "oldest_ms": null, "whole_since_ms": null, "sampled": false, "omitted": 0, "missing": [],
    });
    assert_eq!(api.get("/requests").await, empty);
    assert_eq!(code(&api.call(Method::GET, "/admin/v1/requests?sort=duration&cursor=7", VIEWER, None).await), (400, "bad_request"));
    assert_eq!(api.get("/budgets?workspace=w").await, json!({ "budgets": [], "users": [], "missing": [] }));
    assert_eq!(code(&api.call(Method::GET, "/admin/v1/budgets", VIEWER, None).await), (400, "bad_request"));
    assert_eq!(code(&api.call(Method::GET, "/admin/v1/requests/gen-1/explain", VIEWER, None).await), (404, "not_found"));
    for path in ["/admin/v1/usage", "/admin/v1/requests", "/admin/v1/requests/gen-1/explain", "/admin/v1/budgets"] {
        assert_eq!(code(&api.call(Method::GET, path, "", None).await), (401, "unauthorized"), "{path}");
    }
}

#[test]
fn the_document_has_the_types_of_the_handlers() {
    let create = &DOCUMENT["paths"]["/admin/v1/keys"]["post"];
    assert_eq!(create["description"], "For role `key-admin`.");
    assert_eq!(create["requestBody"]["content"]["application/json"]["schema"]["required"], json!(["name"]));
    assert_eq!(create["responses"]["201"]["content"]["application/json"]["schema"]["$ref"], "#/components/schemas/IssuedKey");
    assert_eq!(DOCUMENT["components"]["schemas"]["IssuedKey"]["required"], json!(["revision", "changed", "id"]));
    for (path, item) in DOCUMENT["paths"].as_object().unwrap() {
        let segments: Vec<&str> = path.split('/').filter_map(|segment| segment.strip_prefix('{')?.strip_suffix('}')).collect();
        for operation in item.as_object().unwrap().values() {
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let described: Vec<&Value> = parameters.filter(|one| one["in"] == "path").map(|one| &one["name"]).collect();
            assert_eq!(described, segments, "{path}");
            assert!(operation["responses"]["4XX"].is_object(), "{path}");
        }
    }
}

//! What a phase can do to a request: reject it, rewrite it, or respond to it. Each test plays such a phase between the real ones.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidegate_http::Head;
use tidegate_ledger::{Ending, Filter, Money};
use tidegate_quota::{Dimension, Limit, Scope};
use tidegate_routing::Timestamp;
use tidegate_wire::ReadLimits;
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::phase::ModelRequest;
use super::*;
use crate::active_config::auth::digest;
use crate::config::{AccessLogConfig, EdgeConfig, KeyConfig, LedgerConfig, Limits, QuotaConfig, RuntimeModel, WorkerConfig, testing};
use crate::net::body::Kind;
use crate::net::reply::{Content, UNKNOWN};
use crate::net::request::RequestBody;
use crate::{Edge, Services};

const KEY: &str = "tg_test_pipeline";
const MODEL: &str = "acme/one";

/// An edge with one key, and a provider that is only a listening socket.
struct Fixture {
    edge: Edge,
    provider: TcpListener,
    folder: tempfile::TempDir,
}

impl Fixture {
    async fn start(limit: Dimension) -> Self {
        let (provider, folder) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), tempfile::tempdir().unwrap());
        let mut mesh = testing::mesh(1, MODEL);
        mesh.providers[0].info.base_url = format!("http://{}/v1", provider.local_addr().unwrap());
        mesh.endpoints[0].context_length = 1_000;
        mesh.keys = vec![KeyConfig { limits: vec![Limit::new(Scope::Key, limit, 1)], ..KeyConfig::new("tester", digest(KEY, None)) }];
        let config = EdgeConfig {
            listeners: Vec::new(),
            operations: None,
            admin_tokens: Vec::new(),
            workers: WorkerConfig { threads: 1, model: RuntimeModel::PerCore },
            limits: Limits::default(),
            access_log: AccessLogConfig::File(folder.path().join("access.log")),
            region: "test".to_owned(),
            generations_kept: 8,
            generations_ttl: Duration::from_secs(600),
            control: None,
            ledger: LedgerConfig::default(),
            quota: QuotaConfig::default(),
            storage: Default::default(),
        };
        Self { edge: Box::pin(Edge::start(config, mesh, Services::default())).await.unwrap(), provider, folder }
    }

    fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.edge.worker().unwrap().shared)
    }

    /// A chat request that has passed `authenticate`, `read` and `policy`.
    async fn after_policy(&self, body: &Value) -> ModelRequest<'_> {
        let (worker, bearer) = (self.edge.worker().unwrap(), format!("Bearer {KEY}"));
        let head = Head::of(Method::POST, "/v1/chat/completions", "", [("authorization", bearer.as_bytes())]);
        let connection = ConnectionInfo { peer: SocketAddr::from(([127, 0, 0, 1], 1)) };
        let arrived = arrive(&worker.shared, Api::Chat);
        let authenticated = authenticate::run(&worker.shared, &connection, &arrived, &head).unwrap();
        let http = Request { head: Box::new(head), body: RequestBody::Whole(body.to_string().into()) };
        let mut request = read::run(worker, authenticated, arrived, http).await.unwrap();
        policy::run(&mut request).unwrap();
        request
    }
}

fn chat(text: &str) -> Value {
    json!({ "model": MODEL, "messages": [{ "role": "user", "content": text }] })
}

fn rewrite(request: &mut ModelRequest<'_>, text: &str) {
    request.call = Api::Chat.read(chat(text).to_string().into(), &ReadLimits::default()).unwrap();
}

async fn respond(request: ModelRequest<'_>, body: &'static str) -> Reply {
    let hit = cache::Hit { body: Bytes::from_static(body.as_bytes()), saved: Money::from_picodollars(7) };
    Box::pin(settle::from_cache(request, Box::new(hit))).await
}

#[tokio::test]
async fn a_request_that_a_phase_responds_to_gets_a_record() {
    let fixture = Fixture::start(Dimension::Concurrent).await;
    let shared = fixture.shared();
    let mut body = chat("Hi");
    body["novelty"] = json!(1);
    let reply = respond(fixture.after_policy(&body).await, r#"{"choices":[]}"#).await;
    assert_eq!((reply.status, reply.content), (StatusCode::OK, Content::Json));
    assert!(matches!(&reply.body.kind, Kind::Full(bytes) if bytes == r#"{"choices":[]}"#));
    assert_eq!(reply.headers[UNKNOWN], "novelty");
    assert_eq!(shared.in_flight.load(Ordering::Relaxed), 0);

    let id = reply.id.unwrap();
    let found = shared.generations.get(&id, Timestamp(shared.clock.micros())).expect("the generation can be looked up");
    let record = found.record().unwrap();
    assert_eq!((&*record.model, &*record.provider_name, record.attempts.len()), (MODEL, "Response cache", 0));
    assert_eq!((record.ending, record.usage.prompt_tokens, record.usage.completion_tokens), (Ending::Completed, 0, 0));
    assert_eq!(record.charged, Money::default());
    assert!(found.decision().is_none());

    // The shutdown flushes the ledger and the access log.
    fixture.edge.shutdown().await;
    let totals = shared.ledger.rollups().total(&Filter::default());
    assert_eq!((totals.requests, totals.failed, totals.cache_savings), (1, 0, Money::from_picodollars(7)));
    let line: Value = tidegate_json::from_slice(&std::fs::read(fixture.folder.path().join("access.log")).unwrap()).unwrap();
    assert_eq!(json!([line["id"], line["key"], line["status"], line["attempts"]]), json!([&*id, "tester", 200, 0]));
}

#[tokio::test]
async fn a_response_counts_against_limits_only_after_reserve() {
    let fixture = Fixture::start(Dimension::RequestsPerMinute).await;
    let mut body = chat("Hi");
    body["stream"] = json!(true);
    assert_eq!(respond(fixture.after_policy(&body).await, "data: [DONE]\n\n").await.content, Content::Events);

    let mut request = fixture.after_policy(&body).await;
    reserve::run(&mut request).await.expect("the first response reserved nothing");
    respond(request, "data: [DONE]\n\n").await;
    let refused = reserve::run(&mut fixture.after_policy(&body).await).await.unwrap_err();
    assert_eq!(refused.plain_fault(false).status, 429);
    fixture.edge.shutdown().await;
}

#[tokio::test]
async fn a_rejected_request_releases_what_earlier_phases_hold() {
    let fixture = Fixture::start(Dimension::RequestsPerMinute).await;
    let mut request = fixture.after_policy(&chat("Hi")).await;
    reserve::run(&mut request).await.unwrap();
    assert!(reserve::run(&mut fixture.after_policy(&chat("Hi")).await).await.is_err(), "the only request of this minute is reserved");
    drop(request);
    assert_eq!(fixture.shared().in_flight.load(Ordering::Relaxed), 0);
    reserve::run(&mut fixture.after_policy(&chat("Hi")).await).await.expect("the reservation was released");
    fixture.edge.shutdown().await;
}

#[tokio::test]
async fn routing_sees_a_rewritten_call() {
    let fixture = Fixture::start(Dimension::Concurrent).await;
    let mut request = fixture.after_policy(&chat("Hi")).await;
    rewrite(&mut request, &"longer than the context window ".repeat(1_000));
    assert!(matches!(route::run(&mut request), Err(EdgeError::NoRoute { .. })));
    drop(request);
    fixture.edge.shutdown().await;
}

#[tokio::test]
async fn the_provider_receives_the_rewritten_call() {
    let fixture = Fixture::start(Dimension::Concurrent).await;
    let mut request = fixture.after_policy(&chat("my secret")).await;
    rewrite(&mut request, "my placeholder");
    reserve::run(&mut request).await.unwrap();
    let plan = route::run(&mut request).unwrap();
    let Begun::Attempting(attempting) = phase::attempt::start(request, plan) else { panic!("no attempt") };
    let receive = async {
        let (mut socket, _) = fixture.provider.accept().await.unwrap();
        let mut received = Vec::new();
        while !received.ends_with(b"}") {
            assert_ne!(socket.read_buf(&mut received).await.unwrap(), 0, "the request broke off");
        }
        String::from_utf8(received).unwrap()
    };
    // The provider never responds; dropping the attempts cancels the request.
    let received = tokio::select! {
        received = receive => received,
        _ = attempting.attempts => panic!("the attempts ended without a response"),
    };
    assert!(received.contains("my placeholder") && !received.contains("my secret"), "{received}");
    fixture.edge.shutdown().await;
}

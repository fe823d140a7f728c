//! Tests what admission holds and releases, and the handling of malformed responses.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use serde_json::{Value, json};
use tidegate_history::totals::{Question, Series};
use tidegate_http::Head;
use tidegate_ledger::{Ending, Filter, Money};
use tidegate_quota::{Dimension, Limit, Scope};
use tidegate_routing::Timestamp;
use tokio::net::TcpListener;

use super::phase::{ModelRequest, cache};
use super::*;
use crate::active_config::auth::digest;
use crate::config::{AccessLogConfig, EdgeConfig, KeyConfig, LedgerConfig, Limits, QuotaConfig, RuntimeModel, WorkerConfig, testing};
use crate::net::body::Kind;
use crate::net::reply::{Content, UNKNOWN};
use crate::net::request::ConnectionInfo;
use crate::net::request::RequestBody;
use crate::{Edge, Services};

const KEY: &str = "tg_test_pipeline";
const MODEL: &str = "acme/one";

/// An edge with one key, and a provider that is only a listening socket.
struct Fixture {
    edge: Edge,
    _provider: TcpListener,
    folder: tempfile::TempDir,
}

impl Fixture {
    async fn start(limit: Dimension) -> Self {
        let provider = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let mut mesh = testing::mesh(1, MODEL);
        mesh.providers[0].info.base_url = format!("http://{}/v1", provider.local_addr().unwrap());
        mesh.endpoints[0].context_length = 1_000;
        mesh.keys = vec![KeyConfig { limits: vec![Limit::new(Scope::Key, limit, 1)], ..KeyConfig::new("tester", digest(KEY, None)) }];
        let config = EdgeConfig {
            files: Default::default(),
            listeners: Vec::new(),
            operations: None,
            admin_tokens: Vec::new(),
            workers: WorkerConfig { threads: 1, model: RuntimeModel::PerCore },
            limits: Limits::default(),
            access_log: AccessLogConfig::File(folder.path().join("access.log")),
            region: "test".to_owned(),
            public_url: None,
            clients: Default::default(),
            generations_kept: 8,
            generations_ttl: Duration::from_secs(600),
            control: None,
            ledger: LedgerConfig::default(),
            quota: QuotaConfig::default(),
            storage: Default::default(),
        };
        Self { edge: Box::pin(Edge::start(config, mesh, Services::default())).await.unwrap(), _provider: provider, folder }
    }

    fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.edge.worker().unwrap().shared)
    }

    /// A chat request that has been read.
    async fn read(&self, body: &Value) -> ModelRequest<'_> {
        let worker = self.edge.worker().unwrap();
        let bearer = format!("Bearer {KEY}");
        let head = Head::of(Method::POST, "/v1/chat/completions", "", [("authorization", bearer.as_bytes())]);
        let connection = ConnectionInfo::default();
        let arrived = arrive(&worker.shared, Api::Chat);
        let http = Request { head: Box::new(head), body: RequestBody::Whole(body.to_string().into()) };
        read::run(worker, Sender::Client(&connection), arrived, http, Purpose::Generate).await.unwrap()
    }
}

fn chat(text: &str) -> Value {
    json!({ "model": MODEL, "messages": [{ "role": "user", "content": text }] })
}

async fn respond(mut request: ModelRequest<'_>, body: &'static str) -> Reply {
    let hit = cache::Hit { body: Bytes::from_static(body.as_bytes()), saved: Money::from_picodollars(7) };
    let Admitted { permit, held, .. } = admit(&mut request).await.unwrap();
    Box::pin(settle::from_cache(request, (permit, held), hit)).await
}

#[tokio::test]
async fn a_request_that_a_phase_responds_to_gets_a_record() {
    let fixture = Fixture::start(Dimension::Concurrent).await;
    let shared = fixture.shared();
    let mut body = chat("Hi");
    body["novelty"] = json!(1);
    let reply = respond(fixture.read(&body).await, r#"{"choices":[]}"#).await;
    assert_eq!((reply.status, reply.content), (StatusCode::OK, Content::Json));
    assert!(matches!(&reply.body.kind, Kind::Full(bytes) if bytes == r#"{"choices":[]}"#));
    assert_eq!(reply.headers[UNKNOWN], "novelty");
    assert_eq!(shared.load.in_flight.load(Ordering::Relaxed), 0);

    let id = reply.id.unwrap();
    let found = shared.records.generations.get(&id, Timestamp(shared.clock.micros())).expect("the generation can be looked up");
    let record = found.record().unwrap();
    assert_eq!((&*record.model, &*record.provider_name, record.attempts.len()), (MODEL, "Response cache", 0));
    assert_eq!((record.ending, record.usage.prompt_tokens, record.usage.completion_tokens), (Ending::Completed, 0, 0));
    assert_eq!(record.charged, Money::default());
    assert!(found.decision().is_none());

    // The shutdown flushes the ledger and the access log.
    fixture.edge.shutdown().await;
    let all = Question { series: Series::Lifetime, filter: Filter::default(), by: Vec::new(), by_period: false };
    let totals = shared.spend.ledger.totals().query(&all, 0).unwrap()[0].totals;
    assert_eq!((totals.requests, totals.failed, totals.cache_savings), (1, 0, Money::from_picodollars(7)));
    let line: Value = tidegate_json::from_slice(&std::fs::read(fixture.folder.path().join("access.log")).unwrap()).unwrap();
    assert_eq!(json!([line["id"], line["key"], line["status"], line["attempts"]]), json!([&*id, "tester", 200, 0]));
}

#[tokio::test]
async fn a_response_without_a_provider_counts_against_limits() {
    let fixture = Fixture::start(Dimension::RequestsPerMinute).await;
    let mut body = chat("Hi");
    body["stream"] = json!(true);
    assert_eq!(respond(fixture.read(&body).await, "data: [DONE]\n\n").await.content, Content::Events);
    let rejected = admit(&mut fixture.read(&body).await).await.err().unwrap();
    assert_eq!(rejected.plain_fault(false).status, 429);
    fixture.edge.shutdown().await;
}

#[tokio::test]
async fn a_rejected_request_releases_what_earlier_steps_hold() {
    let fixture = Fixture::start(Dimension::RequestsPerMinute).await;
    let too_long = chat(&"longer than the context window ".repeat(1_000));
    assert!(matches!(admit(&mut fixture.read(&too_long).await).await, Err(EdgeError::NoRoute { .. })));
    assert_eq!(fixture.shared().load.in_flight.load(Ordering::Relaxed), 0);
    let admitted = admit(&mut fixture.read(&chat("Hi")).await).await.expect("the reservation was released");
    assert!(admit(&mut fixture.read(&chat("Hi")).await).await.is_err(), "the only request of this minute is reserved");
    drop(admitted);
    fixture.edge.shutdown().await;
}

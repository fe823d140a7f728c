//! Tests events of megabytes, on both sides of the gateway's limit.

use serde_json::json;
use tidegate_testkit::raw::{RawUpstream, chunk, stream_end};
use tidegate_testkit::{Event, Topology, stream};

const MIB: usize = 1 << 20;

#[tokio::test]
async fn an_event_may_be_as_large_as_a_response_and_a_larger_one_is_not_the_providers_failure() {
    let upstream = RawUpstream::bind().await;
    let limit = |topology: &mut Topology| topology.limits.response_bytes = 3 * MIB;
    let mesh = Topology::new().raw("raw", &upstream).provider("other", |_| {}).with(limit).start().await;
    let mut request = stream("m", "hello");
    request["provider"] = json!({ "order": ["raw"] });
    // Enough to open a circuit breaker, as the first event and after another.
    for before in ["", "a"].repeat(3) {
        let provider = async {
            let mut exchange = upstream.accept().await;
            exchange.begin_stream().await;
            exchange.send(format!("data: {}\n\ndata: {}", chunk(before), " ".repeat(3 * MIB))).await;
            exchange.closed().await;
        };
        let text = tokio::join!(mesh.post("/v1/chat/completions", &request), provider).0.text();
        assert!(text.contains("limits.answer_bytes"), "{text}");
    }
    let provider = async {
        let mut exchange = upstream.accept().await;
        exchange.begin_stream().await;
        exchange.send(format!("data: {}\n\n", chunk(&"x".repeat(2 * MIB))).repeat(2) + &stream_end()).await;
    };
    let (events, ()) = tokio::join!(async { mesh.stream("/v1/chat/completions", &request).await.collect().await }, provider);
    assert_eq!((Event::text(&events).len(), mesh.hits("other")), (4 * MIB, 0));
}

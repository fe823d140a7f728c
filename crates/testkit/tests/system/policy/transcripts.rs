//! The usage of a transcript, as OpenAI's SDKs read it.

use http::Method;
use serde_json::json;
use tidegate_testkit::raw::RawUpstream;

use super::World;

#[tokio::test]
async fn usage_without_a_type_gets_one_and_the_counts_that_it_requires() {
    let world = World::new();
    let provider = RawUpstream::bind().await;
    let config = json!({
        "providers": { "chat": { "base_url": format!("http://{}/v1", provider.addr()) } },
        "models": { "test/ears": { "output_modalities": ["transcription"] } },
        "endpoints": [{ "model": "test/ears", "provider": "chat", "prices": { "prompt": 1, "completion": 1 }, "context_length": 100_000 }],
    });
    let edge = world.edge(config).await;
    let ann = edge.key("ann").with_header("content-type", "multipart/form-data; boundary=b");
    let form = "--b\r\ncontent-disposition: form-data; name=\"model\"\r\n\r\ntest/ears\r\n\
                --b\r\ncontent-disposition: form-data; name=\"file\"; filename=\"a.mp3\"\r\n\r\naudio\r\n--b--\r\n";
    for (usage, expected) in [
        (json!({ "prompt_audio_seconds": 3, "prompt_tokens": 4 }), json!({ "type": "duration", "seconds": 3, "prompt_tokens": 4 })),
        (
            json!({ "prompt_tokens": 4, "completion_tokens": 2 }),
            json!({ "type": "tokens", "input_tokens": 4, "output_tokens": 2, "total_tokens": 6 }),
        ),
    ] {
        let body = json!({ "text": "Hi", "usage": usage }).to_string();
        let responding =
            async { provider.accept().await.respond("200 OK", "content-type: application/json\r\nconnection: close\r\n", &body).await };
        let both = async { tokio::join!(ann.send(Method::POST, "/v1/audio/transcriptions", form.into()), responding).0 };
        let response = tokio::time::timeout(std::time::Duration::from_secs(30), both).await.expect("the provider is called").json();
        assert!(expected.as_object().expect("fields").iter().all(|(name, value)| response["usage"][name] == *value), "{response}");
    }
    edge.stop().await;
}

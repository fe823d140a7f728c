//! Unusable responses move traffic, with the shipped settings.

use std::ops::Range;

use serde_json::{Value, json};
use tidegate_provider_sim::{BadCall, Fault, Script};
use tidegate_testkit::TestClient;

use super::{CHAT, Gateway, World, chat, in_every_api, until, with};

/// `test/m` is served by `chat`, and at twice the price by `claude`.
async fn two_endpoints(world: &World) -> Gateway {
    let endpoint = |provider: &str, price: u32| json!({ "model": "test/m", "provider": provider, "context_length": 9_000, "prices": { "prompt": price, "completion": price } });
    let endpoints = [endpoint("chat", 1), endpoint("claude", 2)];
    world.edge(json!({ "models": { "test/m": {} }, "endpoints": endpoints, "ledger": { "directory": world.folder.path() } })).await
}

fn calling(number: u32) -> Value {
    let [(_, request), ..] = in_every_api("test/m", &format!("Conversation {number}"), false);
    with(request, json!({ "tool_choice": "required" }))
}

/// How many of these requests `chat` gets.
async fn at_cheap(world: &World, client: &TestClient, numbers: Range<u32>, request: impl Fn(u32) -> Value) -> u64 {
    let before = world.hits("chat");
    for number in numbers {
        assert_eq!(client.post(CHAT, &request(number)).await.status, 200);
    }
    world.hits("chat") - before
}

/// Sends one new conversation after the other, until the findings are as wanted.
async fn send_until(edge: &Gateway, first: u32, request: impl Fn(u32) -> Value, is_wanted: impl Fn(&Value) -> bool) -> Value {
    let mut numbers = first..;
    until(async || {
        edge.key("ann").post(CHAT, &request(numbers.next()?)).await;
        Some(edge.admin("/health").await["quality"].take()).filter(|quality| is_wanted(&quality["findings"]))
    })
    .await
}

#[tokio::test]
async fn broken_tool_calls_move_the_requests_with_tools_of_that_workspace_until_they_are_good_again() {
    let world = World::new();
    let edge = two_endpoints(&world).await;
    world.sims["chat"].set_fault(Some(Fault::BadCalls(BadCall::InvalidJson)));
    let quality = send_until(&edge, 0, calling, |findings| findings[0]["action"] == "demote").await;
    let finding = &quality["findings"][0];
    assert_eq!([&finding["provider"], &finding["defect"], &finding["tenant"]], ["chat", "invalid_tool_call", "lab"]);
    let [broken, good] = [&quality["endpoints"][0], &quality["endpoints"][1]];
    assert!(broken["cost_per_valid_usd"].is_null() && good["cost_per_valid_usd"].as_f64() > Some(0.0), "{quality}");
    assert!(edge.operations("/metrics").await.contains(r#"tidegate_provider_quality_findings{action="demote",check="tools""#));

    // The finding survives a restart, and holds for another key of the workspace.
    edge.stop().await;
    let edge = two_endpoints(&world).await;
    let bob = edge.key("bob");
    let eve = edge.key("eve");
    assert!(at_cheap(&world, &bob, 1_000..1_100, calling).await < 20);
    assert!(at_cheap(&world, &bob, 0..40, |number| chat("test/m", &format!("Text {number}"))).await > 15);
    assert_eq!(at_cheap(&world, &bob, 0..5, |_| with(calling(0), json!({ "provider": { "order": ["chat"] } }))).await, 5);
    assert!(at_cheap(&world, &eve, 0..40, |_| calling(0)).await > 15, "another workspace has no evidence");

    let id = bob.post(CHAT, &calling(2_000)).await.json()["id"].take();
    let explained =
        until(async || Some(edge.operations(&format!("/explain/{}", id.as_str()?)).await).filter(|text| text.contains("decision"))).await;
    assert!(explained.contains("poor quality") && explained.contains(r#""reproducible":true"#), "{explained}");

    world.sims["chat"].set_fault(None);
    send_until(&edge, 3_000, calling, |findings| findings[0]["ended_ms"].is_number()).await;
    edge.stop().await;
}

/// A turn of an agent that has called its tool `turn` times, with results of `words` words.
fn agent(number: u32, turn: usize, words: usize) -> Value {
    let mut request = calling(number);
    for id in (0..turn).map(|call| format!("call_{call}")) {
        let call = json!({ "id": id, "type": "function", "function": { "name": "send", "arguments": "{}" } });
        let result = json!({ "role": "tool", "tool_call_id": id, "content": "tide ".repeat(words) });
        request["messages"].as_array_mut().expect("a list").extend([json!({ "role": "assistant", "tool_calls": [call] }), result]);
    }
    request
}

#[tokio::test]
async fn a_host_that_breaks_only_late_turns_loses_them_within_150_conversations() {
    // After every tool result, and from about 1,500 tokens on. Rarer faults take too long by chance, so a seeded simulation of `quality` has them.
    for (words, broken_from) in [(1, 1), (100, 10)] {
        let world = World::new();
        let edge = two_endpoints(&world).await;
        let ann = edge.key("ann");
        let affected = async |number: u32, turns: Range<usize>| {
            let mut count = 0;
            for turn in turns {
                world.sims["chat"].set_fault((turn >= broken_from).then_some(Fault::BadCalls(BadCall::InvalidJson)));
                count += at_cheap(&world, &ann, number..number + 1, |_| agent(number, turn, words)).await * u64::from(turn >= broken_from);
            }
            count
        };
        let mut conversations = 0;
        while edge.admin("/health").await["quality"]["findings"][0]["action"] != "demote" {
            conversations += 1;
            assert!(conversations <= 150, "{words} words");
            affected(conversations, 0..20).await;
        }
        let mut kept = 0;
        for number in 1_000..1_200 {
            kept += affected(number, broken_from..broken_from + 1).await;
        }
        println!("broken from turn {broken_from}: keeps {kept} of 200 after {conversations} conversations");
        assert!(kept < 20);
        assert!(edge.admin("/health").await["quality"]["findings"][0]["examples"][0]["generation"].is_string());
        edge.stop().await;
    }
}

#[tokio::test]
async fn one_conversation_is_no_evidence_however_long_it_is() {
    let world = World::new();
    let edge = two_endpoints(&world).await;
    world.sims["chat"].set_fault(Some(Fault::BadCalls(BadCall::InvalidJson)));
    at_cheap(&world, &edge.key("ann"), 0..60, |number| with(calling(number), json!({ "session_id": "one" }))).await;
    let quality = until(async || Some(edge.admin("/health").await["quality"].take()).filter(|all| all["endpoints"][0].is_object())).await;
    // A request can be sampled before the one ahead of it has been inspected. At most 8 turns of a conversation count.
    assert_eq!(quality["findings"], json!([]));
    assert!(quality["endpoints"][0]["samples"].as_u64().is_some_and(|samples| samples <= 8), "{quality}");
    edge.stop().await;
}

#[tokio::test]
async fn each_defect_is_found_in_every_client_api_whole_and_streamed() {
    let world = World::new();
    let edge = world.edge(json!({})).await;
    let looping = "The tide comes in. ".repeat(400);
    let scripts =
        [("valid", Script::text("It turns at noon.")), ("garbled", Script::text("Noon.<|im_end|>")), ("loop", Script::text(looping))];
    for (result, script) in scripts {
        let requests = [false, true].into_iter().flat_map(|stream| in_every_api("test/claude", "TEXT", stream));
        for (number, (path, request)) in requests.enumerate() {
            world.sims["claude"].push_script(script.clone());
            let request = request.to_string().replace("TEXT", &format!("{result} {number}"));
            assert_eq!(edge.key("ann").send(http::Method::POST, &path, request.into()).await.status, 200);
        }
        until(async || (edge.metric("tidegate_edge_inspected_responses_total", result).await == 8.0).then_some(())).await;
    }
    edge.stop().await;
}

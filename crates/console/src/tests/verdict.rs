//! What the Overview and the status page say about failing requests.

use tidegate_admin::read::{Failure, FailureCause, FailureKind, FailureList, FindingRow, Minute, ProviderState, RedisUse, Unusable};
use tidegate_quality::{Action, Check};

use super::Harness;

/// A console whose only edge has seen a request of `globex` fail so long ago.
fn after(cause: FailureCause, is_frequent: bool, ago_ms: u64) -> Harness {
    let console = Harness::with("a", |config| config.status_page = true);
    let now_ms = console.app.clock.unix_millis();
    let kind =
        FailureKind { cause, region: "eu".into(), model: "x/m".into(), provider: String::new(), status: 503, error_type: "e".into() };
    let failure = Failure { kind, requests: 7, edges: 1, last_ms: now_ms - ago_ms, last_id: "gen-globex-key".into(), is_frequent };
    let minute = Minute { start_ms: now_ms - now_ms % 60_000, requests: Some(9), failed: [(cause, 7)].into(), first_token: Vec::new() };
    *console.source.failures.lock() = FailureList { failures: vec![failure], minutes: vec![minute], edges: 1, ..FailureList::default() };
    console
}

#[tokio::test]
async fn a_cause_is_named_while_requests_fail_and_only_to_those_whose_requests_they_are() {
    let table = [
        (FailureCause::Throttled, true, 0, Some("Requests fail in eu: the rate limit at A is reached.")),
        (FailureCause::Throttled, true, 61_000, None),
        (FailureCause::Throttled, false, 0, None),
        (FailureCause::QuotaStore, false, 0, Some("Requests fail in eu: Redis is unavailable, and these API keys fail closed.")),
    ];
    for (cause, is_frequent, ago_ms, sentence) in table {
        let console = after(cause, is_frequent, ago_ms);
        let overview = console.get(&console.cookie_of("viewer"), "/?format=json").await.json();
        assert_eq!(overview["data"]["failing"][0]["sentence"].as_str(), sentence, "{cause:?} {is_frequent} {ago_ms}");
        let status = console.get("", "/status?format=json").await.json();
        assert_eq!(status["verdict"], if sentence.is_some() { "requests_fail" } else { "operational" });
        assert!(console.get(&console.cookie_of("member"), "/").await.text.contains("notice ok"));
    }
}

#[tokio::test]
async fn without_an_edge_nothing_is_green() {
    let console = after(FailureCause::Other, false, 0);
    *console.source.failures.lock() = FailureList::default();
    let page = console.get(&console.cookie_of("member"), "/").await.text;
    assert!(page.contains("No edge responds.") && !page.contains("notice ok"), "{page}");
    assert_eq!(console.get("", "/status?format=json").await.json()["verdict"], "unknown");
}

#[tokio::test]
async fn the_status_page_is_not_green_while_requests_wait() {
    let console = after(FailureCause::Other, false, 61_000);
    console.source.failures.lock().waiting.count = 1;
    assert_eq!(console.get("", "/status?format=json").await.json()["verdict"], "requests_wait");
}

#[tokio::test]
async fn a_throttled_or_blocked_provider_has_that_state_on_every_page() {
    let table = [
        (ProviderState::Throttled, "A is throttled in eu: its rate limit is reached."),
        (ProviderState::Blocked, "A is blocked in eu: it rejects the provider credential."),
    ];
    for (state, sentence) in table {
        let console = after(FailureCause::Other, false, 61_000);
        let unusable = Unusable { provider: "a".into(), region: "eu".into(), endpoint: None, state, reason: String::new(), edges: 1 };
        console.source.failures.lock().unusable = vec![unusable];
        for path in ["/", "/health"] {
            let page = console.get(&console.cookie_of("viewer"), path).await.text;
            assert!(page.contains(sentence) && page.contains("Seen by 1 of 1 edge") && !page.contains("notice ok"), "{page}");
        }
        let status = console.get("", "/status?format=json").await.json();
        assert_eq!((&status["verdict"], &status["providers"][0]["state"]), (&"provider_impaired".into(), &state.label().into()));
    }
}

#[tokio::test]
async fn a_quality_finding_is_shown_to_those_whom_it_affects() {
    for (tenant, member_sees) in [(None, true), (Some("search"), true), (Some("globex-claims"), false)] {
        let console = after(FailureCause::Other, false, 61_000);
        console.source.quality.lock().findings = vec![FindingRow {
            examples: Vec::new(),
            endpoint: "a/m".into(),
            provider: "a".into(),
            check: Check::Tools,
            defect: None,
            tenant: tenant.map(str::to_owned),
            action: Action::Demote,
            description: "invalid tool calls".into(),
            expected: 0.01,
            since_ms: 1,
            ended_ms: None,
        }];
        for (role, sees) in [("viewer", true), ("member", member_sees)] {
            for path in ["/", "/health", "/health/a"] {
                let page = console.get(&console.cookie_of(role), path).await.text;
                assert_eq!(page.contains("invalid tool calls"), sees, "{tenant:?} {role} {path}");
                assert_eq!(page.contains("notice ok"), path == "/" && !sees);
            }
        }
    }
}

fn without_redis(list: &mut FailureList) {
    list.redis_by_region.insert("eu".into(), RedisUse { edges: 1, failing: 1 });
}

#[tokio::test]
async fn a_redis_that_refuses_writes_is_shown_with_its_error() {
    let console = after(FailureCause::Other, false, 61_000);
    without_redis(&mut console.source.failures.lock());
    console.source.failures.lock().quota_store_refusal = Some("OOM command not allowed".into());
    let page = console.get(&console.cookie_of("viewer"), "/").await.text;
    assert!(page.contains("Redis refuses writes") && page.contains("OOM command not allowed") && !page.contains("Redis does not respond"));
}

#[tokio::test]
async fn nothing_is_green_while_redis_or_an_edge_is_missing() {
    let breaks: [fn(&mut FailureList); 2] = [without_redis, |list| list.missing = vec!["edge-2".into()]];
    for break_it in breaks {
        let console = after(FailureCause::Other, false, 61_000);
        break_it(&mut console.source.failures.lock());
        assert!(!console.get(&console.cookie_of("viewer"), "/").await.text.contains("notice ok"));
    }
}

#[tokio::test]
async fn a_download_of_keys_has_those_of_the_scope() {
    let console = Harness::new();
    let csv = console.get(&console.cookie_of("owner"), "/keys?format=csv").await.text;
    let ids: Vec<&str> = csv.lines().filter_map(|line| line.split(',').next()).collect();
    assert_eq!(ids, ["id", "other-key", "own-key", "support-key"]);
}

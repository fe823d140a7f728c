//! Tests several edges of a region that share one Redis, and thus their limit counters and ledger.

use std::time::{Duration, Instant};

use tidegate_edge::config::{KeyConfig, LedgerConfig, OrganisationConfig, QuotaConfig};
use tidegate_ledger::Money;
use tidegate_quota::{Dimension, Funding, Limit, Scope, Window};
use tidegate_testkit::wait::{TIMEOUT, until};
use tidegate_testkit::{KEY, Mesh, Redis, Topology, chat, key};

const CHAT: &str = "/v1/chat/completions";

async fn edge(redis: &Redis, directory: &std::path::Path, keys: Vec<KeyConfig>) -> Mesh {
    edge_with(redis, LedgerConfig { directory: Some(directory.to_owned()), ..LedgerConfig::default() }, keys).await
}

async fn edge_with(redis: &Redis, ledger: LedgerConfig, keys: Vec<KeyConfig>) -> Mesh {
    let mut keys = keys.into_iter();
    let store = redis.store();
    let first = keys.next().expect("a key");
    Topology::new()
        .provider("a", |_| {})
        .with(|topology| {
            topology.key = first;
            topology.more_keys = keys.collect();
            topology.ledger = ledger;
            topology.quota = QuotaConfig { store, ..QuotaConfig::default() };
        })
        .start()
        .await
}

fn with_limits(limits: Vec<Limit>) -> KeyConfig {
    KeyConfig { limits, ..key("test", KEY) }
}

#[tokio::test(flavor = "multi_thread")]
async fn four_edges_admit_what_one_limit_allows() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    // A burst of ten seconds' worth: 20 at once, then two a second.
    let keys = || vec![with_limits(vec![Limit::new(Scope::Key, Dimension::RequestsPerMinute, 120)])];
    let mut edges = Vec::new();
    for number in 0..4 {
        edges.push(edge(&redis, &directory.path().join(number.to_string()), keys()).await);
    }
    let start = Instant::now();
    let mut calls = tokio::task::JoinSet::new();
    for mesh in &edges {
        for _ in 0..8 {
            let client = mesh.client();
            calls.spawn(async move {
                let mut admitted = 0;
                for _ in 0..25 {
                    match client.post(CHAT, &chat("m", "hello")).await.status {
                        200 => admitted += 1,
                        status => assert_eq!(status, 429),
                    }
                }
                admitted
            });
        }
    }
    let admitted: u32 = calls.join_all().await.into_iter().sum();
    let bound = 20.0 + 2.0 * start.elapsed().as_secs_f64() + 1.0;
    assert!(f64::from(admitted) <= bound, "{admitted} of 800 were admitted; the limit allows {bound:.1}");
    // What lies in slices of the others may be stranded for a moment; most of the limit is not.
    assert!(admitted >= 10, "{admitted} of 800 were admitted");
    for mesh in edges {
        mesh.edge.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_at_once_over_four_edges_cannot_outrun_a_budget_for_ten() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    // A dollar per million tokens: 50 of a response, which may not be longer, and 5 of the prompt.
    let budget = 10 * 55;
    let keys = || vec![with_limits(vec![Limit::new(Scope::Key, Dimension::Spend(Window::Day), budget)])];
    let mut edges = Vec::new();
    for number in 0..4 {
        edges.push(edge(&redis, &directory.path().join(number.to_string()), keys()).await);
    }
    let request = || {
        let mut request = chat("m", "the same for everybody");
        request["max_tokens"] = 50.into();
        request
    };
    let mut calls = tokio::task::JoinSet::new();
    for mesh in &edges {
        for _ in 0..20 {
            mesh.sim("a").push_script(tidegate_provider_sim::Script::text("aaa ".repeat(50).trim_end()));
        }
        for _ in 0..250 {
            let client = mesh.client();
            let request = request();
            calls.spawn(async move { client.post(CHAT, &request).await });
        }
    }
    let mut spent = Money::ZERO;
    let mut served = 0;
    for response in calls.join_all().await {
        match response.status {
            200 => {
                spent += Money::parse_usd(&response.json()["usage"]["cost"].to_string()).expect("a cost");
                served += 1;
            }
            status => assert_eq!((status, response.error_type().as_str()), (402, "payment_required"), "{}", response.text()),
        }
    }
    assert!((1..=10).contains(&served), "{served} were served");
    until("what was spent to be settled", || async {
        let data = edges[0].get("/v1/key").await.json()["data"].clone();
        let left = Money::parse_usd(&data["limit_remaining"].to_string()).expect("an amount");
        left == (Money::from_picodollars(i128::from(budget) * 1_000_000) - spent).max(Money::ZERO)
    })
    .await;
    for mesh in edges {
        mesh.edge.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn use_of_a_region_is_shown_by_every_edge_and_a_generation_is_there_within_a_second() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let keys = || vec![with_limits(Vec::new()), key("other", "other-key")];
    let one = edge(&redis, &directory.path().join("1"), keys()).await;
    let two = edge(&redis, &directory.path().join("2"), keys()).await;
    let mut sum = Money::ZERO;
    let mut fastest = TIMEOUT;
    for number in 0..6 {
        let (here, there) = if number % 2 == 0 { (&one, &two) } else { (&two, &one) };
        let client = if number < 4 { here.client() } else { here.client().with_key("other-key") };
        let response = client.with_header("x-title", "the app").post(CHAT, &chat("m", "hello")).await.json();
        sum += Money::parse_usd(&response["usage"]["cost"].to_string()).expect("a cost");
        if number < 4 {
            let served = Instant::now();
            there.generation(response["id"].as_str().expect("an id")).await;
            fastest = fastest.min(served.elapsed());
        }
    }
    println!("on the other edge after {fastest:?} at best");
    assert!(fastest < Duration::from_secs(1), "{fastest:?}: the best of four, as test machines stall");
    for mesh in [&one, &two] {
        for period in ["day", "hour", "all"] {
            until("the sums of the region", || async {
                let usage = mesh.operations().get(&format!("/usage?by=model,provider,key,app&period={period}")).await.json();
                let rows = usage["rows"].as_array().cloned().unwrap_or_default();
                let of = |key: &str| {
                    rows.iter()
                        .filter(|row| row["key"] == key && row["app"] == "the app")
                        .filter_map(|row| row["requests"].as_u64())
                        .sum::<u64>()
                };
                usage["scope"] == "region" && usage["total"]["charged_usd"] == sum.to_string() && (of("test"), of("other")) == (4, 2)
            })
            .await;
        }
        let filtered = mesh.operations().get("/usage?by=key&period=all&key=other").await.json();
        assert_eq!((filtered["total"]["requests"].as_u64(), filtered["rows"].as_array().map(Vec::len)), (Some(2), Some(1)), "{filtered}");
        let own = mesh.operations().get("/usage?by=key&period=all&scope=edge").await.json();
        assert_eq!((own["scope"].as_str(), own["total"]["requests"].as_u64()), (Some("edge"), Some(3)), "{own}");
        assert_eq!(mesh.operations().get("/usage?scope=world").await.status, 400);
    }
    drop(redis);
    let away = one.operations().get("/usage?period=all").await;
    assert_eq!(away.status, 503, "nothing is made up: {}", away.text());
    one.edge.shutdown().await;
    two.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_edge_responds_for_its_region() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let keys = || vec![with_limits(vec![Limit::new(Scope::Key, Dimension::Spend(Window::Day), 1_000_000)]), key("other", "other-key")];
    let one = edge(&redis, &directory.path().join("1"), keys()).await;
    let two = edge(&redis, &directory.path().join("2"), keys()).await;
    let mut sum = Money::ZERO;
    let mut ids = Vec::new();
    for mesh in [&one, &two, &one] {
        let response = mesh.post(CHAT, &chat("m", "hello")).await.json();
        sum += Money::parse_usd(&response["usage"]["cost"].to_string()).expect("a cost");
        ids.push(response["id"].as_str().expect("an id").to_owned());
    }
    for mesh in [&one, &two] {
        for id in &ids {
            let record = mesh.generation(id).await;
            assert_eq!(record["id"].as_str(), Some(id.as_str()));
        }
        until("the sums of the region", || async {
            let data = mesh.get("/v1/key").await.json()["data"].clone();
            Money::parse_usd(&data["usage"].to_string()) == Ok(sum) && Money::parse_usd(&data["usage_monthly"].to_string()) == Ok(sum)
        })
        .await;
        let credits = mesh.get("/v1/credits").await.json();
        assert_eq!(Money::parse_usd(&credits["data"]["total_usage"].to_string()), Ok(sum));
        assert_eq!(mesh.client().with_key("other-key").get(&format!("/v1/generation?id={}", ids[0])).await.status, 404);
    }

    let elsewhere = ids[1].clone();
    two.edge.shutdown().await;
    assert_eq!(one.generation(&elsewhere).await["id"].as_str(), Some(elsewhere.as_str()), "also when the edge that served is gone");
    // Started again, it passes nothing on twice.
    let again = edge(&redis, &directory.path().join("2"), keys()).await;
    let response = again.post(CHAT, &chat("m", "hello")).await.json();
    sum += Money::parse_usd(&response["usage"]["cost"].to_string()).expect("a cost");
    until("the new sum", || async { Money::parse_usd(&one.get("/v1/key").await.json()["data"]["usage"].to_string()) == Ok(sum) }).await;
    one.edge.shutdown().await;
    again.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn credits_can_be_spent_from_a_store_that_is_new() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let total = Limit::new(Scope::Key, Dimension::Spend(Window::Total), 1_000_000);
    let keys = vec![with_limits(vec![Limit { funding: tidegate_quota::Funding::Prepaid, ..total }])];
    let mesh = edge(&redis, directory.path(), keys).await;
    let response = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!(response.status, 200, "{}", response.text());
    mesh.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_is_away_is_never_a_401_or_a_500() {
    let mut redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let rate = || vec![Limit::new(Scope::Key, Dimension::RequestsPerMinute, 6_000)];
    let policy = |name: &str, on_store_down| KeyConfig { limits: rate(), on_store_down, ..key(name, name) };
    let keys = vec![
        with_limits(rate()),
        policy("open-key", tidegate_quota::StoreDown::Open),
        policy("closed-key", tidegate_quota::StoreDown::Closed),
    ];
    let mesh = edge(&redis, directory.path(), keys).await;
    assert_eq!(mesh.post(CHAT, &chat("m", "hello")).await.status, 200);
    let status = || async { mesh.operations().get("/status").await.json() };
    let well = status().await;
    assert_eq!((&well["counters"]["store"], &well["counters"]["answers"]), (&"redis".into(), &true.into()), "{well}");
    redis.kill();
    for (text, status) in [(KEY, 200), ("open-key", 200), ("closed-key", 503)] {
        let response = mesh.client().with_key(text).post(CHAT, &chat("m", "hello")).await;
        assert_eq!(response.status, status, "{text}: {}", response.text());
        if status == 503 {
            assert_eq!(response.json()["error"]["metadata"]["limit_source"], "quota_store");
            assert_ne!(response.header("retry-after"), "");
        }
    }
    until("the edge to say what is wrong", || async {
        let ill = status().await;
        ill["counters"]["answers"] == false && ill["ledger"]["failing"] == serde_json::json!(["region"])
    })
    .await;
    let key = mesh.get("/v1/key").await;
    assert_eq!(
        (key.status, key.error_type().as_str()),
        (503, "provider_overloaded"),
        "what was used cannot be read, and nothing is made up"
    );
    mesh.edge.shutdown().await;
}

/// Credits of an organisation, and its two keys.
fn prepaid(credits: u64) -> (OrganisationConfig, Vec<KeyConfig>) {
    let limit = Limit { funding: Funding::Prepaid, ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Total), credits) };
    let organisation = OrganisationConfig { limits: vec![limit], credits: Some(credits), ..OrganisationConfig::new("acme") };
    let member = |name: &str, text: &str| KeyConfig { organisation: Some("acme".to_owned()), ..key(name, text) };
    (organisation, vec![member("test", KEY), member("other", "other-key")])
}

async fn prepaid_edge(redis: &Redis, directory: &std::path::Path, credits: u64) -> Mesh {
    edge_of(redis, directory, prepaid(credits)).await
}

async fn edge_of(redis: &Redis, directory: &std::path::Path, (organisation, mut keys): (OrganisationConfig, Vec<KeyConfig>)) -> Mesh {
    let ledger = LedgerConfig { directory: Some(directory.to_owned()), ..LedgerConfig::default() };
    let store = redis.store();
    Topology::new()
        .provider("a", |_| {})
        .with(|topology| {
            topology.organisations = vec![organisation];
            topology.key = keys.remove(0);
            topology.more_keys = keys;
            topology.ledger = ledger;
            topology.quota = QuotaConfig { store, ..QuotaConfig::default() };
        })
        .start()
        .await
}

/// What an organisation has spent as the counter in Redis says, micro-dollars.
async fn counted(mesh: &Mesh) -> Option<Money> {
    let response = mesh.get("/v1/key").await;
    let data = (response.status == 200).then(|| response.json()["data"]["tidegate"]["limits"].clone())?;
    let limits = data.as_array()?;
    Money::parse_usd(&limits.iter().find(|limit| limit["prepaid"] == true)?["used"].to_string()).ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_redis_opens_prepaid_keys_again_with_what_every_edge_has_spent() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let one = prepaid_edge(&redis, &directory.path().join("1"), 1_000_000).await;
    let two = prepaid_edge(&redis, &directory.path().join("2"), 1_000_000).await;
    let mut sum = Money::ZERO;
    // A fresh store and an organisation that never spent: open from the first request on.
    for mesh in [&one, &two, &two, &two] {
        let response = mesh.post(CHAT, &chat("m", "hello")).await;
        assert_eq!(response.status, 200, "{}", response.text());
        sum += Money::parse_usd(&response.json()["usage"]["cost"].to_string()).expect("a cost");
    }
    until("the sums of the region", || async {
        Money::parse_usd(&one.get("/v1/credits").await.json()["data"]["total_usage"].to_string()) == Ok(sum)
    })
    .await;
    until("what was spent to be settled", || async { counted(&one).await == Some(sum) }).await;

    redis.wipe();
    // Only one edge is used from here on: what the idle one spent has to be there all the same.
    until("prepaid keys to be open again", || async { one.post(CHAT, &chat("m", "hello")).await.status == 200 }).await;
    until("the counter to hold what both have spent", || async { counted(&one).await.is_some_and(|used| used >= sum) }).await;
    until("the region's sums to be whole again", || async {
        Money::parse_usd(&one.get("/v1/credits").await.json()["data"]["total_usage"].to_string()).is_ok_and(|used| used > sum)
    })
    .await;
    one.edge.shutdown().await;
    two.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_redis_is_told_also_what_is_older_than_the_journals() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let budget = Money::parse_usd("1").expect("an amount");
    let keys = || vec![with_limits(vec![Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000)])];
    // Segments are removed as soon as there is a newer one: at the next start.
    let ledger =
        |name: &str| LedgerConfig { directory: Some(directory.path().join(name)), keep: Duration::ZERO, ..LedgerConfig::default() };
    let mut sum = Money::ZERO;
    for name in ["1", "2", "2"] {
        let mesh = edge_with(&redis, ledger(name), keys()).await;
        for _ in 0..3 {
            let response = mesh.post(CHAT, &chat("m", "hello")).await.json();
            sum += Money::parse_usd(&response["usage"]["cost"].to_string()).expect("a cost");
        }
        mesh.edge.shutdown().await;
    }
    let edges = [edge_with(&redis, ledger("1"), keys()).await, edge_with(&redis, ledger("2"), keys()).await];
    let all_know = async |what: &str| {
        for mesh in &edges {
            until(what, || async {
                let response = mesh.get("/v1/key").await;
                let data = response.json()["data"].clone();
                let amount = |name: &str| Money::parse_usd(&data[name].to_string()).ok();
                response.status == 200 && amount("usage") == Some(sum) && amount("limit_remaining") == Some(budget - sum)
            })
            .await;
        }
    };
    all_know("what was spent").await;
    redis.wipe();
    all_know("what was spent before the journals begin").await;
    for mesh in edges {
        mesh.edge.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_cannot_fill_the_region_with_names_of_applications() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let mesh = edge(&redis, directory.path(), vec![with_limits(Vec::new())]).await;
    let apps = || async {
        let usage = mesh.operations().get("/usage?by=app").await.json();
        let rows = usage["rows"].as_array().cloned().unwrap_or_default();
        rows.iter().filter_map(|row| Some((row["app"].as_str()?.to_owned(), row["requests"].as_u64()?))).collect::<Vec<_>>()
    };
    let ask = async |app: &str| mesh.client().with_header("x-title", app).post(CHAT, &chat("m", "hello")).await.status;
    assert_eq!(ask("known").await, 200);
    until("the first application", || async { apps().await == [("known".to_owned(), 1)] }).await;
    let client = redis::Client::open(format!("redis://127.0.0.1:{}", redis.port)).expect("an address");
    let each = |action: &str| {
        let script = format!("for _, key in ipairs(redis.call('KEYS', '*:sums:*')) do for at = 1, 16000 do redis.call({action}) end end");
        redis::cmd("EVAL").arg(script).arg(0).exec(&mut client.get_connection().expect("a connection")).expect("a script that runs");
    };
    // As many fields as there may be.
    each("'HSET', key, ':' .. at, 1");
    for app in ["known", "new", "newer"] {
        assert_eq!(ask(app).await, 200);
    }
    let region = [("receiver", "region")];
    mesh.until_metric("tidegate_ledger_exported_total", &region, |records| records == 4.0).await;
    each("'HDEL', key, ':' .. at");
    until("the others to be one", || async { apps().await == [("(other)".to_owned(), 2), ("known".to_owned(), 2)] }).await;
    mesh.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redis_that_comes_back_empty_is_told_what_was_spent() {
    let mut redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let mesh = prepaid_edge(&redis, directory.path(), 1_000_000).await;
    let mut sum = Money::ZERO;
    for _ in 0..3 {
        let response = mesh.post(CHAT, &chat("m", "hello")).await;
        sum += Money::parse_usd(&response.json()["usage"]["cost"].to_string()).expect("a cost");
    }
    until("what was spent to be settled", || async { counted(&mesh).await == Some(sum) }).await;
    redis.kill();
    let rejected = mesh.post(CHAT, &chat("m", "hello")).await;
    assert_eq!(rejected.status, 503, "nothing is lent while it cannot be counted");
    assert_eq!(rejected.json()["error"]["metadata"]["limit_source"], "quota_store", "{}", rejected.text());
    redis.restart();
    until("prepaid keys to be open again", || async { mesh.post(CHAT, &chat("m", "hello")).await.status == 200 }).await;
    until("the counter to hold what was spent before", || async { counted(&mesh).await.is_some_and(|used| used > sum) }).await;
    mesh.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_oldest_records_make_room_for_limits_and_usage() {
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let one = prepaid_edge(&redis, &directory.path().join("1"), 1_000_000_000).await;
    let other = prepaid_edge(&redis, &directory.path().join("2"), 1_000_000_000).await;
    until("the credits to open", || async { one.client().post(CHAT, &chat("m", "hello")).await.status == 200 }).await;
    let send = async |count: usize| {
        let mut ids = Vec::new();
        for _ in 0..count {
            let response = one.client().post(CHAT, &chat("m", "hello")).await;
            assert_eq!(response.status, 200, "{}", response.text());
            ids.push(response.json()["id"].as_str().expect("an id").to_owned());
        }
        other.generation(&ids[count - 1]).await;
        ids
    };
    let is_found = async |id: &str| other.client().get(&format!("/v1/generation?id={id}")).await.status == 200;
    let used = || redis.info("used_memory");

    let first = send(1_000).await;
    assert!(is_found(&first[1]).await, "while there is room");
    assert_eq!(redis.ask(&format!("CONFIG SET maxmemory {}", used() * 3 / 2)), "+OK");
    let second = send(300).await;
    assert!(!is_found(&first[1]).await && is_found(&second[0]).await);
    until("every request to be counted", || async {
        other.operations().get("/usage?period=all").await.json()["total"]["requests"] == 1_301
    })
    .await;

    assert_eq!(redis.ask(&format!("CONFIG SET maxmemory {}", used() - 100_000)), "+OK");
    until("an idle edge to make room in a full server", || async { redis.ask("SET probe 1") == "+OK" }).await;
    one.edge.shutdown().await;
    other.edge.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn records_and_credits_work_without_a_clock_and_without_making_room() {
    let redis = Redis::without(&["TIME", "XTRIM"]);
    let directory = tempfile::tempdir().expect("a directory");
    let one = prepaid_edge(&redis, &directory.path().join("1"), 1_000_000_000).await;
    let other = prepaid_edge(&redis, &directory.path().join("2"), 1_000_000_000).await;
    until("the credits to open", || async { one.client().post(CHAT, &chat("m", "hello")).await.status == 200 }).await;
    assert_eq!(redis.ask(&format!("CONFIG SET maxmemory {}", redis.info("used_memory") * 7 / 5)), "+OK");
    let response = one.client().post(CHAT, &chat("m", "hello")).await;
    other.generation(response.json()["id"].as_str().expect("an id")).await;
    one.edge.shutdown().await;
    other.edge.shutdown().await;
}

/// Each API key is too slow for slices, so every request leaves a record and a marker.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes 15 minutes; docs/internals/testing.md has the command"]
async fn a_thousand_requests_a_second_fill_no_redis() {
    const KEYS: u64 = 400;
    let redis = Redis::start();
    let directory = tempfile::tempdir().expect("a directory");
    let (organisation, mut keys) = prepaid(1_000_000_000_000);
    keys.extend(
        (0..KEYS).map(|number| KeyConfig { organisation: Some("acme".to_owned()), ..key(&format!("k{number}"), &format!("key-{number}")) }),
    );
    let mesh = edge_of(&redis, directory.path(), (organisation, keys)).await;
    until("the credits to open", || async { mesh.client().post(CHAT, &chat("m", "hello")).await.status == 200 }).await;

    // The chart's own Redis has no `maxmemory`, and a memory limit of 256 MiB.
    for (maxmemory, limit, each) in [(0, 256 << 20, 600), (512 << 20, 512 << 20, 900)] {
        assert_eq!(redis.ask(&format!("CONFIG SET maxmemory {maxmemory}")), "+OK");
        let began = Instant::now();
        let mut clients = tokio::task::JoinSet::new();
        for number in 0..KEYS {
            let client = mesh.client().with_key(&format!("key-{number}"));
            clients.spawn(async move {
                let first = tokio::time::Instant::now() + Duration::from_millis(number);
                let mut pace = tokio::time::interval_at(first, Duration::from_millis(KEYS));
                for _ in 0..each {
                    pace.tick().await;
                    let response = client.post(CHAT, &chat("m", "hello")).await;
                    assert_eq!(response.status, 200, "{}", response.text());
                }
            });
        }
        clients.join_all().await;
        let [used, peak, resident] = ["used_memory", "used_memory_peak", "used_memory_rss"].map(|field| redis.info(field));
        let records = redis.ask("XLEN tidegate:{ledger:local}:record-ids");
        let rate = (KEYS * each) as f64 / began.elapsed().as_secs_f64();
        println!(
            "{rate:.0} requests/s: peak {} MiB, resident {} MiB, records{records}, keys{}",
            peak >> 20,
            resident >> 20,
            redis.ask("DBSIZE")
        );
        assert!(used > limit * 6 / 10 && peak.max(resident) < limit * 8 / 10, "{used} of {limit} bytes");
    }
    let all = 1 + KEYS * 1_500;
    until("every request to be counted", || async { mesh.operations().get("/usage?period=all").await.json()["total"]["requests"] == all })
        .await;
    mesh.edge.shutdown().await;
}

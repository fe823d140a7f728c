//! Tests what each kind of limit counts, rejects and reports.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use prometheus::Registry;
use tidegate_quota::{
    Clock, Decision, Dimension, ForModel, Funding, Gate, GateOptions, Limit, LimitSet, MemoryStore, QuotaStore, RejectionKind,
    ReserveRequest, Scope, StoreDown, Subject, TokenKind, Usage, Window,
};
use ulid::Ulid;

use super::{bench, pause, set, set_with, usage};

#[tokio::test(start_paused = true)]
async fn a_rejected_rate_is_remembered_until_it_may_pass() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::TokensPerMinute(TokenKind::Input), 60_000)]);
        let tokens = |input_tokens| Usage { input_tokens, ..usage(0) };
        let Decision::Allowed(_) = bench.gate.reserve(&bench.request(&limits, tokens(60_000))).await else { panic!("the burst") };
        let Decision::Rejected(first) = bench.gate.reserve(&bench.request(&limits, tokens(1_000))).await else { panic!("empty") };
        assert!(first.retry_after.unwrap() > Duration::from_millis(990));
        let calls = bench.calls();
        for _ in 0..50 {
            let Some(Decision::Rejected(again)) = bench.gate.reserve_now(&bench.request(&limits, tokens(1_000))) else {
                panic!("forgotten")
            };
            assert_eq!(again.kind, RejectionKind::Rate);
            assert!(again.retry_after.unwrap() <= first.retry_after.unwrap());
        }
        assert_eq!(bench.calls(), calls, "the store was not asked");
        pause(500).await;
        assert!(bench.gate.reserve_now(&bench.request(&limits, tokens(400))).is_none(), "a smaller one may pass");
        pause(600).await;
        assert!(matches!(bench.gate.reserve(&bench.request(&limits, tokens(1_000))).await, Decision::Allowed(_)));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn long_requests_keep_their_slots() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Concurrent, 1)]);
        let Decision::Allowed(mut reservation) = bench.gate.reserve(&bench.request(&limits, usage(0))).await else { panic!("refused") };
        for step in 1..120 {
            if step % 10 == 0 {
                bench.gate.extend(&mut reservation, std::time::Duration::from_secs(600));
            }
            pause(30_000).await;
            assert_eq!(bench.used(&limits).await, [1]);
        }
        bench.gate.settle(reservation, &usage(0));
        pause(100).await;
        assert_eq!(bench.used(&limits).await, [0]);
        pause(120_000).await;
        assert_eq!(bench.used(&limits).await, [0], "no renewal after the end");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn shadow_limits_count_and_warn_but_never_reject() {
    bench(async |bench| {
        let shadow = Limit { shadow: true, ..Limit::new(Scope::Key, Dimension::Spend(Window::Day), 150) };
        let warns = Limit { warn_at: Some(80), ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Day), 500) };
        let limits = set(&[shadow, warns]);
        let mut seen = Vec::new();
        for _ in 0..5 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(100))).await else { panic!("refused") };
            seen.push((reservation.unenforced().count(), reservation.warnings().count()));
            pause(1_000).await;
        }
        assert_eq!(seen, [(0, 0), (1, 0), (1, 0), (1, 1), (1, 1)]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_rate_warns_when_little_of_what_can_be_had_at_once_is_left() {
    bench(async |bench| {
        // Ten at once, one a second.
        let rate = Limit { warn_at: Some(80), ..Limit::new(Scope::Key, Dimension::RequestsPerMinute, 60) };
        let slots = Limit { warn_at: Some(50), ..Limit::new(Scope::Key, Dimension::Concurrent, 100) };
        let limits = set(&[rate, slots]);
        let mut warned = Vec::new();
        for _ in 0..10 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(0))).await else { panic!("refused") };
            warned.push(reservation.warnings().count());
        }
        assert_eq!(warned, [0, 0, 0, 0, 0, 0, 0, 1, 1, 1]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_remembered_rejection_says_how_long_it_takes_and_not_how_long_it_is_remembered() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::RequestsPerMinute, 1)]);
        assert!(matches!(bench.gate.reserve(&bench.request(&limits, usage(0))).await, Decision::Allowed(_)));
        let Decision::Rejected(_) = bench.gate.reserve(&bench.request(&limits, usage(0))).await else { panic!("one a minute") };
        pause(1_000).await;
        let Some(Decision::Rejected(again)) = bench.gate.reserve_now(&bench.request(&limits, usage(0))) else { panic!("forgotten") };
        assert!(again.retry_after.unwrap() > Duration::from_secs(58), "{again:?}");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn limits_apply_to_their_model_and_provider_only() {
    let of_model = Limit { model: Some("a/b".into()), ..Limit::new(Scope::Key, Dimension::RequestsPerMinute, 6) };
    let of_provider = Limit { provider: Some("p".into()), ..Limit::new(Scope::Key, Dimension::RequestsPerMinute, 6) };
    let limits = set(&[of_model, of_provider, Limit::new(Scope::Key, Dimension::RequestsPerMinute, 600)]);
    let count = |selection| limits.buckets(selection).count();
    let [ab, cd] = ["a/b", "c/d"].map(|slug| ForModel { slug, name: "", is_free: false });
    assert_eq!(count(limits.select(ab, None)), 2);
    assert_eq!(count(limits.select(ab, Some("p"))), 3);
    assert_eq!(count(limits.select(cd, Some("q"))), 1);
    assert_eq!(count(limits.select_attempt(ab, ab, "p")), 1, "the provider's");
    assert_eq!(count(limits.select_attempt(cd, ab, "q")), 1, "that of the model it falls back to");
    assert_eq!(count(limits.select_attempt(ab, cd, "q")), 0);
}

#[test]
fn a_limit_of_free_models_counts_each_request_to_one_once() {
    let of = |model: &str| Limit { model: Some(model.into()), ..Limit::new(Scope::Key, Dimension::FreeRequestsPerDay, 5) };
    let limits = set(&[Limit::new(Scope::Key, Dimension::FreeRequestsPerDay, 50), of("a/free"), of("b/free")]);
    assert!(limits.tells_models_apart());
    let counted = |selection| limits.buckets(selection).map(|bucket| bucket.limit.amount).collect::<Vec<_>>();
    let nothing: [u64; 0] = [];
    let model = |slug, is_free| ForModel { slug, name: "", is_free };
    assert_eq!(counted(limits.select(model("a/free", true), None)), [50, 5]);
    assert_eq!(counted(limits.select(model("c/paid", false), None)), nothing, "it costs nothing of a limit that does not count it");
    // All of the client's models are free: the request was counted, whoever serves it; a limit of the other one is not asked before.
    assert_eq!(counted(limits.select_attempt(model("a/free", true), model("a/free", true), "p")), nothing);
    assert_eq!(counted(limits.select_attempt(model("a/free", true), model("b/free", true), "p")), [5]);
    // One of them has a price.
    assert_eq!(counted(limits.select_attempt(model("a/free", false), model("a/free", true), "p")), [50, 5]);
    assert_eq!(counted(limits.select_attempt(model("a/free", false), model("c/paid", false), "p")), nothing);
}

#[test]
fn the_worst_case_of_each_limit_is_told_in_numbers() {
    use tidegate_quota::{Topology, explain};
    let topology = Topology { known_edges: 4, most_edges: 6, regions: 2, sharing: 2, has_leader: true, shared_store: true };
    let rate = Limit::new(Scope::Key, Dimension::RequestsPerMinute, 600);
    let budget = Limit::new(Scope::Organisation, Dimension::Spend(Window::Month), 1_000_000);
    let cases = [
        (rate.clone(), StoreDown::Local, 1_200, Some(1_800), Some(200), 40),
        (Limit { global: true, ..rate.clone() }, StoreDown::Local, 600, Some(900), Some(100), 20),
        (rate.clone(), StoreDown::Open, 1_200, None, Some(200), 40),
        (rate.clone(), StoreDown::Closed, 1_200, Some(0), Some(200), 40),
        (Limit { shadow: true, ..rate }, StoreDown::Local, 1_200, None, Some(200), 40),
        (Limit { global: true, ..budget.clone() }, StoreDown::Local, 1_000_000, Some(1_075_000), None, 0),
        (Limit { funding: Funding::Prepaid, global: true, ..budget }, StoreDown::Local, 1_000_000, Some(0), None, 0),
        (Limit::new(Scope::Key, Dimension::Concurrent, 2), StoreDown::Local, 4, Some(16), None, 0),
        (Limit::new(Scope::Key, Dimension::FreeRequestsPerDay, 40), StoreDown::Local, 80, Some(200), None, 0),
    ];
    for (limit, policy, up, down, burst, failover) in cases {
        let limits = set_with(std::slice::from_ref(&limit), policy);
        let bounds = explain(&limits, limits.select_all(), topology);
        let bound = &bounds[0];
        assert_eq!((bound.store_up, bound.store_down, bound.burst, bound.failover), (up, down, burst, failover), "{bound}");
        assert!(bound.to_string().contains(&format!("{} {} {}", limit.scope, limit.dimension, limit.amount)), "{bound}");
        assert!(!bound.words.is_empty());
    }
}

#[test]
fn limits_that_cannot_be_counted_are_rejected_with_a_reason() {
    let subject = || Subject { organisation: "a{}:b".into(), workspace: None, key: "k".into() };
    let rate = Limit::new(Scope::Key, Dimension::RequestsPerMinute, 10);
    for (limits, reason) in [
        (vec![rate.clone(), rate.clone()], "defined twice"),
        (vec![Limit { scope: Scope::Workspace, ..rate.clone() }], "in no workspace"),
        (vec![Limit { burst: Some(0), ..rate.clone() }], "burst of 0"),
        (vec![Limit { burst: Some(5), dimension: Dimension::Concurrent, ..rate.clone() }], "only rates"),
        (vec![Limit { warn_at: Some(101), ..rate.clone() }], "percentage"),
        (vec![Limit { utc_offset_minutes: 900, ..rate.clone() }], "offset"),
        (vec![Limit { funding: Funding::Prepaid, ..rate.clone() }], "prepaid"),
        (vec![Limit { amount: u64::MAX, ..rate.clone() }], "too large"),
        (vec![Limit { amount: 100_001, dimension: Dimension::Concurrent, ..rate.clone() }], "100000"),
        (vec![rate.clone(); 65], "at most 64"),
    ] {
        let error = LimitSet::compile(subject(), &limits, StoreDown::Local).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
    let limits = LimitSet::compile(subject(), &[rate], StoreDown::Local).unwrap();
    let key = &limits.buckets(limits.select_all()).next().unwrap().key;
    assert_eq!(&**key, "q:{o:a%7B%7D%3Ab}:k:k:rpm", "an id cannot end the slot tag");
}

#[tokio::test(start_paused = true)]
async fn a_key_without_limits_asks_nobody() {
    bench(async |bench| {
        let limits = set(&[]);
        for _ in 0..100 {
            let Some(Decision::Allowed(reservation)) = bench.gate.reserve_now(&bench.request(&limits, usage(1))) else { panic!("asked") };
            bench.gate.settle(reservation, &usage(1));
        }
        pause(3_000).await;
        assert_eq!(bench.calls(), 0);
    })
    .await;
}

#[tokio::test]
async fn the_memory_stores_file_is_written_when_the_worker_ends() {
    let folder = tempfile::tempdir().unwrap();
    let clock = Arc::new(tidegate_quota::SystemClock);
    let limits = set(&[Limit::new(Scope::Key, Dimension::TokensPerMinute(TokenKind::Input), 60_000)]);
    let open = || Arc::new(MemoryStore::open(folder.path().join("rates"), clock.clone()));
    let (gate, worker) = Gate::new(open(), clock.clone(), GateOptions::default(), &Registry::new()).unwrap();
    let request = ReserveRequest {
        terms: Default::default(),
        id: Ulid::from_parts(clock.now() / 1_000, 1),
        limits: &limits,
        selection: limits.select_all(),
        estimate: Usage { input_tokens: 60_000, ..usage(0) },
        lifetime: Duration::from_secs(900),
    };
    let Some(Decision::Allowed(reservation)) = gate.reserve_now(&request) else { panic!("refused") };
    gate.settle(reservation, &Usage { input_tokens: 50_000, ..usage(0) });
    worker.run(std::future::ready(())).await;
    let used = open().snapshot(&limits, limits.select_all()).await.unwrap().limits[0].used;
    // A thousand come back each second.
    assert!((1..=50_000).contains(&used), "{used}");
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_the_running_one_that_holds_its_budget() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
        let Decision::Allowed(running) = bench.gate.reserve(&bench.request(&limits, usage(80))).await else { panic!("there is room") };
        let mut request = bench.request(&limits, usage(50));
        request.terms.max_wait = Duration::from_secs(5);
        let Decision::Rejected(rejection) = bench.gate.reserve(&request).await else { panic!("the other one still runs") };
        assert_eq!((rejection.is_temporary(), rejection.retry_after), (true, Some(Duration::from_secs(5))));
        let ending = async {
            pause(3_000).await;
            bench.gate.settle(running, &usage(20));
        };
        assert!(matches!(tokio::join!(bench.gate.reserve(&request), ending).0, Decision::Allowed(_)));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_budget_serves_a_guess_while_anything_is_left_and_a_known_price_while_it_fits() {
    // What is spent of 100, the estimate, the least that it is without guesses, and what is reserved.
    for (spent, estimate, least_likely, expected) in
        [(99, 50, 50, Some(1)), (100, 50, 50, None), (99, 50, 0, None), (0, 150, 150, None), (0, 150, 60, Some(100))]
    {
        bench(async |bench| {
            let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
            let Decision::Allowed(earlier) = bench.gate.reserve(&bench.request(&limits, usage(1))).await else { panic!("there is room") };
            bench.gate.settle(earlier, &usage(spent));
            pause(10).await;
            let mut request = bench.request(&limits, usage(estimate));
            request.terms.least_likely = least_likely;
            let reserved = match bench.gate.reserve(&request).await {
                Decision::Allowed(reservation) => Some(reservation.entries[0].held),
                Decision::Rejected(_) => None,
            };
            assert_eq!(reserved, expected, "{estimate} after {spent}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_waits_for_minutes_behind_a_running_one_and_not_behind_a_batch() {
    for (is_standing, seconds) in [(false, 300), (true, 0)] {
        bench(async |bench| {
            let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
            let mut first = bench.request(&limits, usage(80));
            first.terms.is_standing = is_standing;
            let Decision::Allowed(running) = bench.gate.reserve(&first).await else { panic!("there is room") };
            let mut request = bench.request(&limits, usage(50));
            request.terms.max_wait = Duration::from_secs(540);
            let began = Instant::now();
            let waiting = async { (matches!(bench.gate.reserve(&request).await, Decision::Allowed(_)), began.elapsed().as_secs()) };
            let ending = async {
                pause(300_000).await;
                bench.gate.settle(running, &usage(20));
            };
            assert_eq!(tokio::join!(waiting, ending).0, (!is_standing, seconds));
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_moment_of_the_store_rejects_nobody_and_an_outage_makes_nobody_wait() {
    for policy in [StoreDown::Local, StoreDown::Closed] {
        for (away_millis, expected) in [(2_000, true), (60_000, false)] {
            bench(async |bench| {
                // The request is more than the allowance of 5 %.
                let limits = set_with(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)], policy);
                let is_served = async || {
                    let mut request = bench.request(&limits, usage(10));
                    request.terms.max_store_wait = Duration::from_secs(35);
                    matches!(bench.gate.reserve(&request).await, Decision::Allowed(_))
                };
                bench.remote.away.store(true, Ordering::SeqCst);
                let returning = async {
                    pause(away_millis).await;
                    bench.remote.away.store(false, Ordering::SeqCst);
                };
                let began = Instant::now();
                let twice = async { ([is_served().await, is_served().await], began.elapsed().as_secs()) };
                let (served, seconds) = tokio::join!(twice, returning).0;
                assert_eq!(served, [expected; 2], "{policy:?}, {away_millis} ms");
                assert!(seconds <= 6, "the second request has waited too: {seconds} s");
            })
            .await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_has_left_frees_its_slot_and_keeps_its_money_reserved() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Concurrent, 1), Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
        let Decision::Allowed(mut left) = bench.gate.reserve(&bench.request(&limits, usage(30))).await else { panic!("there is room") };
        bench.gate.release_slots(&mut left);
        pause(10).await;
        assert_eq!(bench.used(&limits).await, [0, 30]);
        assert!(matches!(bench.gate.reserve(&bench.request(&limits, usage(30))).await, Decision::Allowed(_)));
        bench.gate.settle(left, &usage(5));
        pause(10).await;
        assert_eq!(bench.used(&limits).await, [1, 35]);
    })
    .await;
}

//! Tests slices: the store is rarely called, and nothing is lost or counted twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus::Registry;
use tidegate_quota::{
    Clock, Decision, Dimension, Gate, GateOptions, Limit, LimitSet, Mode, QuotaStore, ReserveRequest, Scope, Settlement, StoreDown,
    Subject, TokenKind, Window,
};
use tokio::time::Instant;
use ulid::Ulid;

use super::{MIDNIGHT, NOON, ROUND_TRIP, Remote, Virtual, bench, bench_at, pause, set, usage};

#[tokio::test(start_paused = true)]
async fn a_hot_key_is_paid_from_slices_and_settled_to_the_last_micro_dollar() {
    bench(async |bench| {
        let limits = set(&[
            Limit::new(Scope::Key, Dimension::RequestsPerMinute, 60_000),
            Limit::new(Scope::Key, Dimension::TokensPerMinute(TokenKind::Both), 60_000_000),
            Limit::new(Scope::Organisation, Dimension::Spend(Window::Month), 1_000_000_000),
            Limit::new(Scope::Key, Dimension::Concurrent, 1_000),
        ]);
        let mut sliced = 0;
        let mut spent = 0;
        let mut running = std::collections::VecDeque::new();
        for number in 0..3_000_u64 {
            let request = bench.request(&limits, usage(1_000));
            match bench.gate.reserve(&request).await {
                Decision::Allowed(reservation) => {
                    sliced += u64::from(reservation.mode == Mode::Slice);
                    running.push_back((reservation, number % 1_700));
                }
                Decision::Rejected(rejection) => panic!("{number}: {rejection:?}"),
            }
            if running.len() > 50 {
                let (reservation, used) = running.pop_front().unwrap();
                spent += used;
                bench.gate.settle(reservation, &usage(used));
            }
            pause(5).await;
        }
        for (reservation, used) in running {
            spent += used;
            bench.gate.settle(reservation, &usage(used));
        }
        assert!(sliced > 2_900, "{sliced} of 3000 from slices");
        assert!(bench.calls() < 300, "{} calls for 3000 requests", bench.calls());
        // Idle for two seconds: everything goes back.
        pause(5_000).await;
        // Broadest scope first.
        let used = bench.used(&limits).await;
        assert_eq!(used[0], spent, "spend");
        assert_eq!(used[3], 0, "slots");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_budget_that_runs_out_is_spent_exactly_and_not_overrun() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 1_000_000)]);
        let mut admitted = 0;
        for _ in 0..1_500 {
            if let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(1_000))).await {
                admitted += 1;
                bench.gate.settle(reservation, &usage(1_000));
            }
            pause(5).await;
        }
        assert_eq!(admitted, 1_000);
        pause(5_000).await;
        assert_eq!(bench.used(&limits).await, [1_000_000]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_hot_key_mostly_waits_for_nobody_and_for_one_call_at_most() {
    let limits = set(&[
        Limit::new(Scope::Key, Dimension::RequestsPerMinute, 60_000),
        Limit::new(Scope::Key, Dimension::Spend(Window::Day), u64::MAX >> 16),
    ]);
    bench(async |bench| {
        let mut waits = Vec::new();
        for number in 0..4_000 {
            let began = Instant::now();
            let decision = bench.gate.reserve(&bench.request(&limits, usage(100))).await;
            // After the first second, in which nobody knows yet that the key is hot.
            if number >= 200 {
                waits.push(began.elapsed());
            }
            let Decision::Allowed(reservation) = decision else { panic!("{decision:?}") };
            bench.gate.settle(reservation, &usage(90));
            pause(5).await;
        }
        waits.sort();
        let p50 = waits[waits.len() / 2];
        let p99 = waits[waits.len() * 99 / 100];
        println!("{} calls for {} requests; p50 {p50:?}, p99 {p99:?}, longest {:?}", bench.calls(), waits.len(), waits[waits.len() - 1]);
        assert_eq!(p50, Duration::ZERO, "no round trip");
        assert!(p99 <= ROUND_TRIP, "{p99:?}: more than one round trip");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn four_edges_reject_next_to_nothing_while_a_twentieth_of_the_limit_is_left() {
    let clock = Arc::new(Virtual { start: NOON, began: Instant::now() });
    let remote = Remote::new(clock.clone());
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let limits = set(&[Limit::new(Scope::Key, Dimension::RequestsPerMinute, 6_000)]);
    let mut workers = Vec::new();
    let mut edges = Vec::new();
    for edge in 0..4_u64 {
        let (gate, worker) = Gate::new(remote.clone(), clock.clone(), GateOptions::default(), &Registry::new()).unwrap();
        gate.set_live_edges(4);
        let mut stopped = stopped.clone();
        workers.push(worker.run(async move {
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }));
        let limits = &limits;
        let clock = &clock;
        edges.push(async move {
            let mut random = fastrand::Rng::with_seed(edge);
            let mut asked = 0_u32;
            let mut rejected = 0_u32;
            let began = Instant::now();
            // A quarter of 95 requests a second each, by chance earlier or later.
            while began.elapsed() < Duration::from_secs(60) {
                let request = ReserveRequest {
                    id: Ulid::from_parts(clock.now() / 1_000, random.u128(..)),
                    limits,
                    selection: limits.select_all(),
                    estimate: usage(100),
                    lifetime: Duration::from_secs(900),
                    terms: Default::default(),
                };
                asked += 1;
                match gate.reserve(&request).await {
                    Decision::Allowed(reservation) => gate.settle(reservation, &usage(100)),
                    Decision::Rejected(_) => rejected += 1,
                }
                pause(random.u64(20..66)).await;
            }
            (asked, rejected)
        });
    }
    let edges = async {
        let counts = futures_util::future::join_all(edges).await;
        stop.send_replace(true);
        counts
    };
    let (counts, _) = tokio::join!(edges, futures_util::future::join_all(workers));
    let asked: u32 = counts.iter().map(|(asked, _)| asked).sum();
    let rejected: u32 = counts.iter().map(|(_, rejected)| rejected).sum();
    println!("{rejected} of {asked} were refused");
    assert!((5_500..5_720).contains(&asked), "{asked} in a minute are not 95 %");
    assert!(rejected * 20 <= asked, "{rejected} of {asked} were refused though the limit had room");
}

/// Organisations share one slot of a cluster, so that one server counts all of their keys: what a large one asks of it.
#[tokio::test(start_paused = true)]
async fn the_keys_of_a_large_organisation_ask_their_store_seldom_because_they_are_hot() {
    const EDGES: u64 = 4;
    const KEYS: u64 = 100;
    const PER_SECOND: f64 = 5_000.0;
    const WARM: Duration = Duration::from_secs(3);
    const WINDOW: Duration = Duration::from_secs(6);
    let clock = Arc::new(Virtual { start: NOON, began: Instant::now() });
    let remote = Remote::new(clock.clone());
    let (stop, stopped) = tokio::sync::watch::channel(false);
    let configured = [
        Limit::new(Scope::Organisation, Dimension::RequestsPerMinute, 1_000_000),
        Limit::new(Scope::Organisation, Dimension::Spend(Window::Month), 1_000_000_000_000),
        Limit::new(Scope::Key, Dimension::RequestsPerMinute, 200_000),
        Limit::new(Scope::Key, Dimension::Spend(Window::Day), 1_000_000_000),
    ];
    let limits: Vec<_> = (0..KEYS)
        .map(|number| {
            let subject = Subject { organisation: "acme".into(), workspace: None, key: format!("k{number}").into() };
            Arc::new(LimitSet::compile(subject, &configured, StoreDown::Local).unwrap())
        })
        .collect();
    // The n-th key is used an n-th as much as the first, as keys are: from 240 requests per second and edge down to 2.4.
    let harmonic: f64 = (1..=KEYS).map(|number| 1.0 / number as f64).sum();
    let asked = AtomicU64::new(0);
    let waited = AtomicU64::new(0);
    let mut workers = Vec::new();
    let mut clients = Vec::new();
    for edge in 0..EDGES {
        let (gate, worker) = Gate::new(remote.clone(), clock.clone(), GateOptions::default(), &Registry::new()).unwrap();
        gate.set_live_edges(u32::try_from(EDGES).unwrap());
        let mut stopped = stopped.clone();
        workers.push(worker.run(async move {
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }));
        for (number, limits) in (0..KEYS).zip(&limits) {
            let gate = gate.clone();
            let clock = &clock;
            let asked = &asked;
            let waited = &waited;
            clients.push(async move {
                let mut random = fastrand::Rng::with_seed(edge * KEYS + number);
                let mean = EDGES as f64 * harmonic * (number + 1) as f64 / PER_SECOND * 1e6;
                let end = Instant::now() + WARM + WINDOW;
                let mut next = Instant::now() + Duration::from_micros(random.u64(0..mean as u64));
                while next < end {
                    tokio::time::sleep_until(next).await;
                    next += Duration::from_micros(random.u64(0..2 * mean as u64));
                    let request = ReserveRequest {
                        id: Ulid::from_parts(clock.now() / 1_000, random.u128(..)),
                        limits,
                        selection: limits.select_all(),
                        estimate: usage(1_000),
                        lifetime: Duration::from_secs(900),
                        terms: Default::default(),
                    };
                    let began = Instant::now();
                    let Decision::Allowed(reservation) = gate.reserve(&request).await else { panic!("there is room") };
                    if end.duration_since(began) <= WINDOW {
                        asked.fetch_add(1, Ordering::Relaxed);
                        waited.fetch_add(u64::from(began.elapsed() > Duration::ZERO), Ordering::Relaxed);
                    }
                    gate.settle(reservation, &usage(700));
                }
            });
        }
    }
    let calls = || remote.calls.load(Ordering::SeqCst) + remote.settlements.load(Ordering::SeqCst);
    let measured = async {
        tokio::time::sleep(WARM).await;
        let before = calls();
        tokio::time::sleep(WINDOW).await;
        calls() - before
    };
    let all = async {
        let (calls, _) = tokio::join!(measured, futures_util::future::join_all(clients));
        stop.send_replace(true);
        calls
    };
    let (calls, _) = tokio::join!(all, futures_util::future::join_all(workers));
    let asked = asked.into_inner();
    let waited = waited.into_inner();
    let seconds = WINDOW.as_secs();
    println!(
        "{} requests/s of {KEYS} keys over {EDGES} edges: {} calls/s at the store, {:.3} per request; {:.1} % of the requests waited for one",
        asked / seconds,
        calls / seconds,
        calls as f64 / asked as f64,
        100.0 * waited as f64 / asked as f64
    );
    assert!((4_500..5_500).contains(&(asked / seconds)), "{asked} in {seconds} s");
    // Most are of keys below five requests a second, which ask for each.
    assert!(calls * 2 < asked, "{calls} calls for {asked} requests");
}

#[tokio::test(start_paused = true)]
async fn a_cold_key_asks_once_per_request() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::RequestsPerMinute, 600)]);
        for _ in 0..20 {
            let request = bench.request(&limits, usage(0));
            assert!(bench.gate.reserve_now(&request).is_none());
            match bench.gate.reserve(&request).await {
                Decision::Allowed(reservation) => {
                    assert_eq!(reservation.mode, Mode::Exact);
                    bench.gate.settle(reservation, &usage(0));
                }
                Decision::Rejected(rejection) => panic!("{rejection:?}"),
            }
            pause(400).await;
        }
        assert_eq!(bench.calls(), 20);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn one_long_request_does_not_hold_the_rest_of_its_slice() {
    bench(async |bench| {
        let limits = set(&[
            Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000_000),
            Limit::new(Scope::Key, Dimension::Concurrent, 1_000),
        ]);
        let mut long = None;
        let mut spent = 0;
        for number in 0..600 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(1_000))).await else { panic!("refused") };
            if number == 500 {
                assert_eq!(reservation.mode, Mode::Slice);
                long = Some(reservation);
            } else {
                bench.gate.settle(reservation, &usage(300));
                spent += 300;
            }
            pause(5).await;
        }
        pause(5_000).await;
        assert_eq!(bench.used(&limits).await, [spent + 1_000, 1], "what it holds itself, and its slot");
        pause(100_000).await;
        assert_eq!(bench.used(&limits).await, [spent + 1_000, 1], "renewed");
        bench.gate.settle(long.unwrap(), &usage(2_500));
        pause(1_000).await;
        assert_eq!(bench.used(&limits).await, [spent + 2_500, 0]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn what_a_long_request_ends_with_goes_back_while_another_one_runs() {
    bench(async |bench| {
        let limits = set(&[
            Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000_000),
            Limit::new(Scope::Key, Dimension::Concurrent, 1_000),
        ]);
        let mut long = Vec::new();
        let mut spent = 0;
        for number in 0..600 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(1_000))).await else { panic!("refused") };
            if (500..504).contains(&number) {
                long.push(reservation);
            } else {
                bench.gate.settle(reservation, &usage(300));
                spent += 300;
            }
            pause(5).await;
        }
        let id = long[0].id;
        long.retain(|reservation| reservation.id == id && reservation.mode == Mode::Slice);
        assert!(long.len() >= 2, "two of one slice");
        for (ended, reservation) in long.into_iter().enumerate() {
            // Idle for long enough to give back what is free, each time.
            pause(5_000).await;
            let used = bench.used(&limits).await;
            let running = 4 - ended as u64;
            assert_eq!(used, [spent + running * 1_000, running], "after {ended} of them");
            bench.gate.settle(reservation, &usage(300));
            spent += 300;
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_slice_of_yesterday_is_not_spent_today() {
    bench_at(MIDNIGHT - 3_000_000, async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 1_000_000_000)]);
        let mut today = 0;
        for _ in 0..1_200 {
            let before = bench.clock.now();
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(1_000))).await else { panic!("refused") };
            let period = reservation.entries[0].period.unwrap();
            assert!(period.contains(before) || period.contains(bench.clock.now()), "{period} at {before}");
            today += u64::from(period.start == MIDNIGHT) * 700;
            bench.gate.settle(reservation, &usage(700));
            pause(5).await;
        }
        assert!(today > 300_000, "{today}");
        pause(5_000).await;
        assert_eq!(bench.used(&limits).await, [today]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn after_a_crash_the_journal_settles_what_was_taken_from_slices() {
    bench(async |bench| {
        let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000_000)]);
        let mut journal: Vec<Settlement> = Vec::new();
        let mut spent = 0;
        for number in 0..400 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(1_000))).await else { panic!("refused") };
            // Written to the journal, never told to this gate: the process dies.
            let settlement = Settlement::new(reservation, &usage(number));
            let written = serde_json::to_string(&settlement).unwrap();
            journal.push(serde_json::from_str(&written).unwrap());
            spent += number;
            pause(5).await;
        }
        let mut merged: std::collections::BTreeMap<Ulid, Settlement> = std::collections::BTreeMap::new();
        for settlement in journal {
            match merged.entry(settlement.reservation.id) {
                std::collections::btree_map::Entry::Vacant(entry) => {
                    entry.insert(settlement);
                }
                std::collections::btree_map::Entry::Occupied(mut entry) => assert!(entry.get_mut().merge(&settlement)),
            }
        }
        assert!(merged.len() < 100, "slices");
        for _ in 0..2 {
            for settlement in merged.values() {
                bench.remote.settle(settlement).await.unwrap();
            }
        }
        // One that was reserved and never spent from may still stand: it expires as consumed.
        let used = bench.used(&limits).await[0];
        assert!(used >= spent && used <= spent + 1_000_000, "{used} for {spent}");
    })
    .await;
}

//! Tests what an edge admits while the store is unreachable, and what it settles afterwards.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidegate_quota::{
    Decision, Dimension, Funding, Limit, LimitSet, Mode, QuotaStore, ReserveRequest, Scope, SpentEntry, StoreDown, Subject, Window,
};
use tokio::time::Instant;

use super::{bench, pause, set, set_with, usage};

#[tokio::test(start_paused = true)]
async fn without_the_store_each_edge_keeps_its_part_and_tells_later() {
    bench(async |bench| {
        bench.gate.set_live_edges(3);
        let rate = Limit::new(Scope::Key, Dimension::RequestsPerMinute, 180);
        let budget = Limit::new(Scope::Key, Dimension::Spend(Window::Month), 6_000_000);
        let limits = set(&[rate.clone(), budget]);
        bench.remote.away.store(true, Ordering::SeqCst);
        let began = Instant::now();
        let mut held = Vec::new();
        while began.elapsed() < Duration::from_secs(60) {
            match bench.gate.reserve(&bench.request(&limits, usage(100))).await {
                Decision::Allowed(reservation) => {
                    assert_eq!(reservation.mode, Mode::Local);
                    held.push(reservation);
                }
                Decision::Rejected(rejection) => assert_eq!(rejection.mode, Mode::Local),
            }
            pause(50).await;
        }
        // A third of the burst of thirty, then one per second.
        assert!((68..=71).contains(&held.len()), "{}", held.len());
        let Decision::Rejected(rejection) = bench.gate.reserve(&bench.request(&limits, usage(100_001))).await else {
            panic!("more than 5 %")
        };
        assert_eq!(rejection.mode, Mode::Local);
        bench.remote.away.store(false, Ordering::SeqCst);
        let count = held.len() as u64;
        for reservation in held {
            bench.gate.settle(reservation, &usage(90));
        }
        pause(3_000).await;
        assert_eq!(bench.used(&limits).await[1], count * 90);

        let text = prometheus::TextEncoder::new().encode_to_string(&bench.registry.gather()).unwrap();
        for line in [
            "tidegate_quota_decisions_total{decision=\"allowed\",kind=\"all\",mode=\"local\"}",
            "tidegate_quota_decisions_total{decision=\"refused\",kind=\"rpm\",mode=\"local\"}",
            "tidegate_quota_store_duration_seconds_count{operation=\"reserve\"}",
            "tidegate_quota_store_up 1",
            "tidegate_quota_settlements_total{result=\"restored\"}",
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn each_outage_outruns_a_budget_by_a_twentieth_and_all_together_by_no_more() {
    bench(async |bench| {
        bench.gate.set_live_edges(2);
        let budget = |amount| set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Month), amount)]);
        // What one edge lets in while the store is away, in requests of 100.
        let outage = async |limits: &Arc<LimitSet>| {
            bench.remote.away.store(true, Ordering::SeqCst);
            let mut served = 0;
            let rejection = loop {
                match bench.gate.reserve(&bench.request(limits, usage(100))).await {
                    Decision::Allowed(reservation) => bench.gate.settle(reservation, &usage(100)),
                    Decision::Rejected(rejection) => break rejection,
                }
                served += 1;
            };
            assert_eq!((rejection.mode, rejection.kind.status(), rejection.retry_after), (Mode::Local, 503, Some(Duration::from_secs(2))));
            served
        };
        let back = async || {
            bench.remote.away.store(false, Ordering::SeqCst);
            assert!(bench.gate.all_settled(Duration::from_secs(60)).await);
            // An outage that follows another is over when calls have succeeded for 3 s.
            pause(5_000).await;
        };
        let far = budget(1_000_000);
        assert_eq!(outage(&far).await, 250, "half of a twentieth");
        back().await;
        assert_eq!(outage(&far).await, 0, "an outage that follows at once goes on where the last one ended");
        back().await;
        bench.gate.reset_local_spend();
        assert_eq!(outage(&far).await, 250, "the store knows of what went before");
        back().await;
        bench.gate.reset_local_spend();
        // The budget is lowered to what is spent, so that the store rejects.
        let near = budget(40_000);
        let Decision::Rejected(rejection) = bench.gate.reserve(&bench.request(&near, usage(100))).await else { panic!("50,000 are spent") };
        assert_eq!((rejection.mode, rejection.remaining), (Mode::Exact, -10_000));
        assert_eq!(outage(&near).await, 0, "it is outrun by more than a twentieth already");
    })
    .await;
}

/// More settlements than the queue holds while the store is away: nobody waits, what found no room is counted, and the counter is right again
/// once it is raised to what the ledger knows.
#[tokio::test(start_paused = true)]
async fn settlements_beyond_the_queue_are_counted_and_made_good_from_the_ledger() {
    bench(async |bench| {
        let limits = set_with(&[Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000_000)], StoreDown::Open);
        bench.remote.away.store(true, Ordering::SeqCst);
        let mut first = None;
        for number in 0..70_000_u64 {
            let decision = match bench.gate.reserve_now(&bench.request(&limits, usage(100))) {
                Some(decision) => decision,
                None => bench.gate.reserve(&bench.request(&limits, usage(100))).await,
            };
            let Decision::Allowed(reservation) = decision else { panic!("{number}: {decision:?}") };
            first.get_or_insert_with(|| (reservation.entries[0].bucket.clone(), reservation.entries[0].period.unwrap()));
            let began = Instant::now();
            bench.gate.settle(reservation, &usage(70));
            assert_eq!(began.elapsed(), Duration::ZERO);
        }
        let lost = || {
            let families = bench.registry.gather();
            let family = families.iter().find(|family| family.name() == "tidegate_quota_settlements_dropped_total").unwrap();
            family.get_metric()[0].get_counter().get_value() as u64
        };
        assert!((4_000..4_500).contains(&lost()), "{} of 70,000 found no room in 65,536 and what is under way", lost());
        bench.remote.away.store(false, Ordering::SeqCst);
        bench.gate.all_settled(Duration::from_secs(600)).await;
        assert_eq!(bench.used(&limits).await, [(70_000 - lost()) * 70], "every other was told once");
        bench.gate.spend_in_doubt().await;
        let (bucket, period) = first.unwrap();
        let known = SpentEntry { bucket, period, used: 70_000 * 70 };
        bench.remote.restore("acme", &[known]).await.unwrap();
        assert_eq!(bench.used(&limits).await, [70_000 * 70]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn credits_are_spent_from_what_was_purchased_and_then_not_at_all() {
    bench(async |bench| {
        let credits = Limit { funding: Funding::Prepaid, ..Limit::new(Scope::Organisation, Dimension::Spend(Window::Total), 100_000_000) };
        let limits = set(&[credits]);
        for _ in 0..600 {
            let Decision::Allowed(reservation) = bench.gate.reserve(&bench.request(&limits, usage(100))).await else { panic!("refused") };
            bench.gate.settle(reservation, &usage(100));
            pause(5).await;
        }
        bench.remote.away.store(true, Ordering::SeqCst);
        let mut reserved = 0;
        let rejection = loop {
            match bench.gate.reserve(&bench.request(&limits, usage(100))).await {
                Decision::Allowed(reservation) => {
                    assert_eq!(reservation.mode, Mode::Slice);
                    reserved += 1;
                    bench.gate.settle(reservation, &usage(100));
                }
                Decision::Rejected(rejection) => break rejection,
            }
            pause(1).await;
        };
        assert!(reserved > 50, "{reserved} requests from the slice");
        assert_eq!(rejection.kind.status(), 503);
        bench.remote.away.store(false, Ordering::SeqCst);
        pause(6_000).await;
        assert_eq!(bench.used(&limits).await, [(600 + reserved) * 100]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_request_that_was_rejected_alone_is_not_asked_again_when_its_share_grows() {
    use tidegate_quota::{Assign, ShareReporter, Shares, monotonic};
    bench(async |bench| {
        let shares = Arc::new(Shares::default());
        shares.configure("eu", &["eu".into(), "us".into()]);
        shares.leader().heard(monotonic());
        let configured = Limit { global: true, ..Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000) };
        let subject = Subject { organisation: "acme".into(), workspace: None, key: "k".into() };
        let limits = LimitSet::compile(subject, &[configured], StoreDown::Local).unwrap();
        let limits = Arc::new(limits.with_shares(&shares));
        let mut reporter = ShareReporter::new(Arc::clone(&shares), true, 1);
        let mut served = Vec::new();
        let mut ask = async |request: &ReserveRequest<'_>| {
            // As an edge asks: what needs no waiting is decided at once.
            let decision = match bench.gate.reserve_now(request) {
                Some(decision) => decision,
                None => bench.gate.reserve(request).await,
            };
            let allowed = matches!(decision, Decision::Allowed(_));
            if let Decision::Allowed(reservation) = decision {
                served.push(reservation);
            }
            allowed
        };

        // Nothing is allocated to the region yet. The store does not respond and the edge rejects what is more than its part of a
        // twentieth; the store, which may have heard of the request, is told that it holds nothing. Only then the leader gives it a part.
        bench.remote.away.store(true, Ordering::SeqCst);
        let request = bench.request(&limits, usage(30_000));
        let (allowed, ()) = tokio::join!(ask(&request), async {
            pause(10).await;
            let report = reporter.reports(&*bench.gate).await.first().expect("a limit that is used is reported").1.id;
            reporter.take(&Assign { report, sequence: 1, amount: 600_000, left: 400_000, ..Assign::default() }, monotonic());
            reporter.reports(&*bench.gate).await;
        });
        assert_eq!(bench.calls(), 1, "the store was asked, once");
        // The client's next try is another request.
        assert!(ask(&bench.request(&limits, usage(1_000))).await, "that is within the part");

        // The store is back, and hears of the rejection before the requests end.
        bench.remote.away.store(false, Ordering::SeqCst);
        bench.gate.all_settled(Duration::from_secs(60)).await;
        let settled = served.len() as u64 * 700;
        for reservation in served {
            bench.gate.settle(reservation, &usage(700));
        }
        bench.gate.all_settled(Duration::from_secs(60)).await;
        assert_eq!(bench.used(&limits).await, [settled], "what was served is counted");
        assert!(!allowed, "the store takes its id for done");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_key_at_half_its_rate_is_served_as_soon_as_the_store_is_back() {
    bench(async |bench| {
        let rate = Limit::new(Scope::Key, Dimension::RequestsPerMinute, 60);
        let limits = set(&[rate, Limit::new(Scope::Key, Dimension::Spend(Window::Month), 6_000_000)]);
        for request in 0..100 {
            // An outage of 160 s.
            bench.remote.away.store(request < 80, Ordering::SeqCst);
            match bench.gate.reserve(&bench.request(&limits, usage(100))).await {
                Decision::Allowed(reservation) => bench.gate.settle(reservation, &usage(100)),
                Decision::Rejected(rejection) => panic!("request {request}: {rejection:?}"),
            }
            pause(2_000).await;
        }
        assert_eq!(bench.used(&limits).await[1], 100 * 100, "money does not age");
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_budget_is_still_reported_after_its_key_has_moved_to_another_organization() {
    use tidegate_quota::{ShareReporter, Shares, monotonic};
    for former_wakes_last in [false, true] {
        bench(async |bench| {
            let shares = Arc::new(Shares::default());
            shares.configure("eu", &["eu".into(), "us".into()]);
            shares.leader().heard(monotonic());
            let budget = [Limit { global: true, ..Limit::new(Scope::Key, Dimension::Spend(Window::Month), 1_000_000) }];
            let of = |organisation: &str| {
                let subject = Subject { organisation: organisation.into(), workspace: None, key: "k".into() };
                Arc::new(LimitSet::compile(subject, &budget, StoreDown::Local).unwrap().with_shares(&shares))
            };
            let _former = of("before");
            let mut woken = shares.all();
            let present = of("acme");
            let other = shares.all().into_iter().find(|share| !Arc::ptr_eq(share, &woken[0])).unwrap();
            woken.insert(usize::from(!former_wakes_last), other);
            woken.iter().for_each(tidegate_quota::Share::request_report);
            let mut reporter = ShareReporter::new(Arc::clone(&shares), true, 1);
            assert_eq!(reporter.reports(&*bench.gate).await.len(), 1);

            drop(bench.gate.reserve_now(&bench.request(&present, usage(300))));
            pause(1_100).await;
            let reports = reporter.reports(&*bench.gate).await;
            assert_eq!(reports.iter().map(|(_, report)| report.demand).collect::<Vec<_>>(), [300], "{former_wakes_last}");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn credits_that_begin_again_wait_for_the_leader_that_did_not_know_them() {
    use tidegate_quota::{ShareReporter, Shares, monotonic};
    for (amount, waits) in [(1_000_000, false), (2_000_000, true)] {
        bench(async |bench| {
            let shares = Arc::new(Shares::default());
            shares.configure("eu", &["eu".into(), "us".into()]);
            shares.leader().heard(monotonic());
            let credits = |amount| {
                let subject = Subject { organisation: "acme".into(), workspace: None, key: "k".into() };
                Arc::new(LimitSet::compile(subject, &[Limit::credits(amount)], StoreDown::Local).unwrap().with_shares(&shares))
            };
            let _ended = credits(1_000_000);
            bench.remote.restore("acme", &[]).await.unwrap();
            shares.all().iter().for_each(tidegate_quota::Share::request_report);
            let mut reporter = ShareReporter::new(Arc::clone(&shares), true, 1);
            let report = reporter.reports(&*bench.gate).await[0].1.id;
            reporter.take_unknown(report, monotonic());

            let limits = credits(amount);
            let began = Instant::now();
            let Decision::Rejected(rejection) = bench.gate.reserve(&bench.request(&limits, usage(300))).await else { panic!("no part") };
            assert_eq!((rejection.kind.status(), began.elapsed() > Duration::from_secs(1)), (503, waits), "{amount}");
        })
        .await;
    }
}

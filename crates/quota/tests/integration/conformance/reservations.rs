//! What a budget reserves, and what becomes of reservations that outlast their edge or their store.

use tidegate_quota::{
    Assign, Basis, Gate, GateOptions, GateWorker, Part, Period, Share, ShareReporter, Shares, SpentEntry, SystemClock, Terms,
};

use super::*;

const LIFETIME: Duration = Duration::from_secs(60);

fn redis_at(server: &Server, clock: &Arc<ManualClock>) -> RedisStore {
    let timeout = Duration::from_secs(20);
    let options =
        RedisOptions { call_timeout: timeout, connect_timeout: timeout, ..RedisOptions::new(RedisTopology::Single(server.address())) };
    RedisStore::with_given_clock(options, clock.clone()).unwrap()
}

/// A budget of 1,000.
fn budget(funding: Funding) -> Arc<LimitSet> {
    let subject = Subject { organisation: "acme".into(), workspace: None, key: fastrand::u64(..).to_string().into() };
    let limit = Limit { funding, ..Limit::new(Scope::Key, Dimension::Spend(Window::Total), 1_000) };
    Arc::new(LimitSet::compile(subject, &[limit], StoreDown::Local).unwrap())
}

async fn restore(store: &dyn QuotaStore, limits: &LimitSet, used: u64) {
    let bucket = limits.buckets(limits.select_all()).next().unwrap().clone();
    store.restore("acme", &[SpentEntry { bucket, period: Period::containing(0, Window::Total, 0), used }]).await.unwrap();
}

/// A request that is likely to cost 10, and 30 with padding.
async fn reserve(store: &dyn QuotaStore, limits: &Arc<LimitSet>, terms: Terms) -> Decision {
    let estimate = Usage { micro_dollars: 10, padding: 20, ..Usage::default() };
    let id = Ulid::from_parts(1, fastrand::u128(..));
    store.reserve(&ReserveRequest { id, limits, selection: limits.select_all(), estimate, lifetime: LIFETIME, terms }).await.unwrap()
}

async fn counted(store: &dyn QuotaStore, limits: &LimitSet) -> (u64, u64) {
    let snapshot = store.snapshot(limits, limits.select_all()).await.unwrap();
    (snapshot.limits[0].used, snapshot.limits[0].running)
}

#[tokio::test]
async fn each_counter_decides_what_it_reserves_and_whether_a_rejection_is_final() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let stores: [&dyn QuotaStore; 2] = [&MemoryStore::new(clock.clone()), &redis_at(&server, &clock)];
    // What two requests in a row reserve, or whether only the other one is in the way.
    let worst = |margin| Basis::WorstCase { margin };
    for (funding, basis, spent, expected) in [
        (Funding::Postpaid, Basis::Likely, 0, [Ok(10), Ok(10)]),
        (Funding::Postpaid, Basis::LikelyBeside { margin: 985 }, 0, [Ok(10), Err(true)]),
        (Funding::Postpaid, Basis::Likely, 985, [Ok(10), Err(true)]),
        (Funding::Postpaid, Basis::Likely, 995, [Err(false), Err(false)]),
        (Funding::Postpaid, worst(0), 940, [Ok(30), Ok(30)]),
        (Funding::Postpaid, worst(0), 941, [Ok(30), Err(true)]),
        (Funding::Postpaid, worst(100), 840, [Ok(30), Ok(30)]),
        (Funding::Postpaid, worst(100), 841, [Ok(30), Err(true)]),
        (Funding::Prepaid, worst(100), 910, [Ok(30), Ok(30)]),
        (Funding::Prepaid, Basis::Likely, 950, [Ok(30), Err(true)]),
    ] {
        for store in stores {
            let limits = budget(funding);
            restore(store, &limits, spent).await;
            for expected in expected {
                let found = match reserve(store, &limits, Terms { basis, ..Terms::default() }).await {
                    Decision::Allowed(reservation) => Ok(reservation.entries[0].held),
                    Decision::Rejected(rejection) => Err(rejection.is_temporary()),
                };
                let is_rejecting = store.snapshot(&limits, limits.select_all()).await.unwrap().limits[0].is_rejecting;
                assert_eq!((found, is_rejecting), (expected, expected == Err(false)), "{funding:?} {basis:?} {spent}");
            }
        }
    }
}

/// A gate on Redis, and its worker, which does not run yet.
fn gate_at(server: &Server, clock: &Arc<ManualClock>) -> (Arc<Gate>, GateWorker) {
    Gate::new(Arc::new(redis_at(server, clock)), clock.clone(), GateOptions::default(), &prometheus::Registry::new()).unwrap()
}

/// Likely to cost 10, and 30 with padding. It may run for 20 minutes.
fn long_request(limits: &Arc<LimitSet>, terms: Terms) -> ReserveRequest<'_> {
    let estimate = Usage { micro_dollars: 10, padding: 20, ..Usage::default() };
    let id = Ulid::from_parts(1, fastrand::u128(..));
    ReserveRequest { id, limits, selection: limits.select_all(), estimate, lifetime: Duration::from_mins(20), terms }
}

#[tokio::test]
async fn the_reservation_of_a_lost_edge_ends_with_its_lease_and_counts_once() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let (gate, _lost_worker) = gate_at(&server, &clock);
    let store = gate.store().as_ref();
    let limits = budget(Funding::Prepaid);
    restore(store, &limits, 0).await;
    let Decision::Allowed(reservation) = gate.reserve(&long_request(&limits, Terms::default())).await else { panic!("there is room") };

    clock.0.fetch_add(59_000_000, Ordering::SeqCst);
    assert_eq!(counted(store, &limits).await, (30, 30));
    clock.0.fetch_add(2_000_000, Ordering::SeqCst);
    assert_eq!(counted(store, &limits).await, (10, 0), "its likely cost stays");

    let settlement = Settlement::new(reservation, &Usage { micro_dollars: 7, ..Usage::default() });
    for _ in 0..2 {
        gate.settle_journalled(&settlement).await.unwrap();
        assert_eq!(counted(store, &limits).await, (7, 0));
    }
}

#[tokio::test]
async fn a_postpaid_request_waits_for_the_totals_of_an_empty_redis_and_then_goes_by_its_policy() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let (gate, _worker) = gate_at(&server, &clock);
    let waiting = |millis| Terms { max_store_wait: Duration::from_millis(millis), ..Terms::default() };
    let status = |decision| match decision {
        Decision::Allowed(_) => 200,
        Decision::Rejected(rejection) => rejection.kind.status(),
    };
    for (policy, expected) in [(StoreDown::Local, 200), (StoreDown::Open, 200), (StoreDown::Closed, 503)] {
        let subject = Subject { organisation: "acme".into(), workspace: None, key: "key".into() };
        let limits =
            Arc::new(LimitSet::compile(subject, &[Limit::new(Scope::Key, Dimension::Spend(Window::Total), 1_000)], policy).unwrap());
        assert_eq!(status(gate.reserve(&long_request(&limits, waiting(20))).await), expected, "{policy:?}");
    }

    let (gate, _worker) = gate_at(&server, &clock);
    let spent = budget(Funding::Postpaid);
    let restoring = async {
        gate.spend_in_doubt().await;
        restore(gate.store().as_ref(), &spent, 1_000).await;
    };
    let request = long_request(&spent, waiting(5_000));
    assert_eq!(status(tokio::join!(gate.reserve(&request), restoring).0), 402);
}

#[tokio::test]
async fn an_expired_reservation_counts_its_likely_cost_until_it_is_settled() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let stores: [&dyn QuotaStore; 2] = [&MemoryStore::new(clock.clone()), &redis_at(&server, &clock)];
    for (store, after_expiry) in stores.into_iter().zip([(30, 30), (10, 0)]) {
        let limits = budget(Funding::Prepaid);
        restore(store, &limits, 0).await;
        let Decision::Allowed(reservation) = reserve(store, &limits, Terms::default()).await else { panic!("there is room") };
        assert_eq!(counted(store, &limits).await, (30, 30));
        clock.0.fetch_add(3_600_000_000, Ordering::SeqCst);
        assert_eq!(counted(store, &limits).await, after_expiry);
        let settlement = Settlement::new(reservation, &Usage { micro_dollars: 7, ..Usage::default() });
        for _ in 0..2 {
            store.settle(&settlement).await.unwrap();
            assert_eq!(counted(store, &limits).await, (7, 0));
        }
    }
}

#[tokio::test]
async fn an_empty_redis_gets_back_a_standing_reservation_beside_what_was_spent() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let empty = redis_at(&server, &clock);
    for (is_standing, expected) in [(true, 110), (false, 100)] {
        let limits = budget(Funding::Postpaid);
        let lost = reserve(&MemoryStore::new(clock.clone()), &limits, Terms { is_standing, ..Terms::default() }).await;
        let Decision::Allowed(reservation) = lost else { panic!("there is room") };
        for _ in 0..2 {
            empty.renew(&reservation).await.unwrap();
            restore(&empty, &limits, 100).await;
            assert_eq!(counted(&empty, &limits).await.0, expected);
        }
        empty.settle(&Settlement::nothing(reservation.clone())).await.unwrap();
        empty.renew(&reservation).await.unwrap();
        assert_eq!(counted(&empty, &limits).await, (100, 0));
    }
}

/// A limit of a key in `eu`, which shares it with `us`.
fn shared(limit: Limit) -> (Arc<Shares>, Arc<LimitSet>) {
    let shares = Arc::new(Shares::default());
    shares.configure("eu", &["eu".into(), "us".into()]);
    let subject = Subject { organisation: "acme".into(), workspace: None, key: fastrand::u64(..).to_string().into() };
    let limits = LimitSet::compile(subject, &[Limit { global: true, ..limit }], StoreDown::Local).unwrap().with_shares(&shares);
    (shares, Arc::new(limits))
}

#[tokio::test]
async fn the_newest_part_in_the_store_binds_and_is_read_with_the_counter() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let stores: [&dyn QuotaStore; 2] = [&MemoryStore::new(clock.clone()), &redis_at(&server, &clock)];
    for store in stores {
        let (_shares, limits) =
            shared(Limit { funding: Funding::Prepaid, ..Limit::new(Scope::Key, Dimension::Spend(Window::Total), 1_000) });
        restore(store, &limits, 100).await;
        let bucket = limits.buckets(limits.select_all()).next().unwrap();
        for (sequence, total, kept, counted, is_served) in
            [(0, 500, 0, 100, false), (5, 160, 160, 100, true), (4, 900, 160, 130, true), (0, 0, 160, 160, false), (6, 190, 190, 160, true)]
        {
            let offer = Part { sequence, total, basis: 7 };
            let stored = store.keep_part(&limits, bucket, Period::containing(0, Window::Total, 0), offer).await.unwrap();
            assert_eq!((stored.part.total, stored.spend.counted, stored.spend.running), (kept, counted, counted - 100), "{offer:?}");
            match reserve(store, &limits, Terms::default()).await {
                Decision::Allowed(_) => assert!(is_served, "{offer:?}"),
                Decision::Rejected(rejection) => assert!(!is_served && rejection.is_temporary(), "{offer:?}: {rejection:?}"),
            }
        }
    }
}

#[tokio::test]
async fn what_is_used_of_a_rate_stays_the_same_when_its_share_changes() {
    let server = Server::start(&["--appendonly", "no"]);
    let clock = Arc::new(ManualClock(SystemClock.now().into()));
    let stores: [Arc<dyn QuotaStore>; 2] = [Arc::new(MemoryStore::new(clock.clone())), Arc::new(redis_at(&server, &clock))];
    for store in stores {
        // The whole burst is 100.
        let (shares, limits) = shared(Limit::new(Scope::Key, Dimension::RequestsPerMinute, 600));
        let options = tidegate_quota::GateOptions::default();
        let (gate, _worker) = tidegate_quota::Gate::new(Arc::clone(&store), clock.clone(), options, &prometheus::Registry::new()).unwrap();
        let mut reporter = ShareReporter::new(Arc::clone(&shares), true, 2);
        for (share, seconds, expected) in [(120, 0, 20), (300, 0, 30), (300, 2, 10), (60, 2, 0), (540, 10, 60)] {
            clock.0.fetch_add(seconds * 1_000_000, Ordering::SeqCst);
            let request = || {
                let id = Ulid::from_parts(1, fastrand::u128(..));
                let estimate = Usage { requests: 1, ..Usage::default() };
                ReserveRequest {
                    id,
                    limits: &limits,
                    selection: limits.select_all(),
                    estimate,
                    lifetime: LIFETIME,
                    terms: Terms::default(),
                }
            };
            shares.all().iter().for_each(Share::request_report);
            let report = loop {
                if let Some((_, report)) = reporter.reports(&*gate).await.pop() {
                    break report.id;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            };
            let now = tidegate_quota::monotonic();
            shares.leader().heard(now);
            reporter.take(&Assign { report, sequence: report, amount: share, lease: 60_000_000, ..Assign::default() }, now);
            let mut served = 0;
            while let Decision::Allowed(_) = store.reserve(&request()).await.unwrap() {
                served += 1;
            }
            assert_eq!(served, expected, "a share of {share}, {seconds} s later");
        }
    }
}

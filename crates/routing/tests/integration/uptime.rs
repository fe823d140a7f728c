//! Checks the uptime that a standalone edge measures against a fault of known length. Time is virtual; nothing sleeps.

use std::time::Duration;

use tidegate_routing::{
    AttemptEnd, AttemptOutcome, CredentialSpec, EndpointIndex, EndpointSpec, Health, Intent, Judge, ModelSpec, Next, ObservedState,
    Observer, Plan, ProviderSpec, Snapshot, SnapshotSpec, Timestamp, UptimeWindow,
};

/// Two endpoints of a model, so that the other one catches what fails.
fn snapshot() -> Snapshot {
    let account = CredentialSpec { name: "main".to_owned(), weight: 1 };
    let provider = |name: &str| ProviderSpec { slug: name.to_owned(), name: name.to_owned(), credentials: vec![account.clone()] };
    let spec = SnapshotSpec {
        revision: 1,
        providers: vec![provider("one"), provider("two")],
        models: vec![ModelSpec { slug: "author/model".to_owned(), ..ModelSpec::default() }],
        endpoints: ["one", "two"].map(|name| EndpointSpec::new(name, name, "author/model")).into(),
        ..SnapshotSpec::default()
    };
    Snapshot::build(spec).expect("a sound spec")
}

/// Five minutes with ten requests a second, of which the first endpoint fails all for so long. What an observer makes of it.
fn observe(fails: std::ops::Range<u64>, seed: u64) -> (Observer, Timestamp) {
    let snapshot = snapshot();
    let mut observer = Observer::default();
    let health = Health::new(&snapshot, None);
    let model = snapshot.model("author/model").expect("it is declared");
    // Past the first minutes of a process.
    let start = 1_000;
    for tenth in 0..=3_000_u64 {
        let second = tenth / 10;
        let now = Timestamp((start * 10 + tenth) * 100_000);
        if tenth % 10 == 0 {
            observer.look(&health, EndpointIndex::new(0), false, Judge::Here, now);
        }
        let intent = Intent::new(model, now + Duration::from_secs(60), seed * 10_000 + tenth);
        let mut plan = Plan::new(&snapshot, intent).expect("a route");
        while let Next::Attempt(attempt) = plan.next(&snapshot, &health, now) {
            let broken = attempt.endpoint == EndpointIndex::new(0) && fails.contains(&second);
            let end = if broken { AttemptEnd::Server(500) } else { AttemptEnd::Success };
            plan.ended(&snapshot, &health, &attempt, &AttemptOutcome::new(end, Duration::from_millis(200)), now);
        }
    }
    (observer, Timestamp((start + 300) * 1_000_000))
}

#[test]
fn two_minutes_down_of_five_are_sixty_percent() {
    for seed in 0..50 {
        let (observer, now) = observe(100..220, seed);
        let uptime = observer.uptime(UptimeWindow::FiveMinutes, now).ratio().expect("it was asked all the time");
        assert!((0.50..=0.62).contains(&uptime), "seed {seed}: {uptime}");
        let down = observer.times().spent(ObservedState::Down).as_secs();
        assert!((114..=150).contains(&down), "seed {seed}: {down} s");
    }
}

#[test]
fn what_is_dead_for_good_loses_all_its_uptime() {
    let (observer, now) = observe(0..300, 7);
    let uptime = observer.uptime(UptimeWindow::FiveMinutes, now).ratio().expect("it was asked");
    assert!(uptime < 0.05, "{uptime}");
}

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ulid::Ulid;

use super::*;
use crate::{Decision, Dimension, Limit, LimitSet, RejectionKind, Scope, Settlement, StoreDown, Subject, Usage, Window};

struct ManualClock(AtomicU64);

impl Clock for ManualClock {
    fn now(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

const NOON: u64 = 1_795_867_200_000_000;
const SECOND: u64 = 1_000_000;

fn set(limits: &[Limit]) -> Arc<LimitSet> {
    let subject = Subject { organisation: "acme".into(), workspace: None, key: "k1".into() };
    Arc::new(LimitSet::compile(subject, limits, StoreDown::Local).unwrap())
}

fn store() -> (MemoryStore, Arc<ManualClock>) {
    let hand = Arc::new(ManualClock(AtomicU64::new(NOON)));
    (MemoryStore::new(hand.clone()), hand)
}

fn ask(limits: &Arc<LimitSet>, number: u128, micro_dollars: u64) -> ReserveRequest<'_> {
    ReserveRequest {
        id: Ulid::from_parts(NOON / 1_000, number),
        limits,
        selection: limits.select_all(),
        estimate: Usage { requests: 1, input_tokens: 100, output_tokens: 50, micro_dollars, cached_tokens: 0, padding: 0 },
        lifetime: Duration::from_secs(700),
        terms: Default::default(),
    }
}

fn allowed(decision: Decision) -> Reservation {
    match decision {
        Decision::Allowed(reservation) => reservation,
        Decision::Rejected(rejection) => panic!("refused: {rejection:?}"),
    }
}

fn rejected(decision: Decision) -> crate::Rejection {
    match decision {
        Decision::Allowed(_) => panic!("allowed"),
        Decision::Rejected(rejection) => rejection,
    }
}

#[tokio::test]
async fn a_budget_is_held_then_settled_once() {
    let (store, _) = store();
    let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
    let first = allowed(store.reserve(&ask(&limits, 1, 60)).await.unwrap());
    assert_eq!(first.entries[0].remaining, 40);
    let rejection = rejected(store.reserve(&ask(&limits, 2, 60)).await.unwrap());
    assert_eq!((rejection.kind, rejection.remaining, rejection.too_big), (RejectionKind::Funds, 40, false));
    assert_eq!(rejection.retry_after, Some(Duration::from_secs(12 * 3_600)), "midnight");
    let settlement = Settlement::new(first, &Usage { requests: 1, micro_dollars: 10, ..Usage::default() });
    assert_eq!(store.settle(&settlement).await.unwrap(), Settled::Applied);
    assert_eq!(store.settle(&settlement).await.unwrap(), Settled::Repeated);
    assert_eq!(allowed(store.reserve(&ask(&limits, 2, 60)).await.unwrap()).entries[0].remaining, 30);
    assert!(rejected(store.reserve(&ask(&limits, 3, 101)).await.unwrap()).too_big);
}

#[tokio::test]
async fn a_rate_admits_its_burst_and_then_one_per_interval() {
    let (store, hand) = store();
    let limits = set(&[Limit::new(Scope::Key, Dimension::RequestsPerMinute, 7)]);
    allowed(store.reserve(&ask(&limits, 1, 0)).await.unwrap());
    let rejection = rejected(store.reserve(&ask(&limits, 2, 0)).await.unwrap());
    assert_eq!(rejection.retry_after, Some(Duration::from_micros(8_571_429)));
    hand.0.fetch_add(8_571_429, Ordering::Relaxed);
    allowed(store.reserve(&ask(&limits, 2, 0)).await.unwrap());
}

#[tokio::test]
async fn one_rejecting_limit_leaves_the_others_untouched() {
    let (store, _) = store();
    let limits = set(&[
        Limit::new(Scope::Organisation, Dimension::RequestsPerMinute, 60),
        Limit::new(Scope::Key, Dimension::Spend(Window::Total), 5),
    ]);
    for number in 0..100 {
        assert_eq!(rejected(store.reserve(&ask(&limits, number, 6)).await.unwrap()).kind, RejectionKind::Funds);
    }
    assert_eq!(allowed(store.reserve(&ask(&limits, 200, 5)).await.unwrap()).entries[0].remaining, 9);
}

#[tokio::test]
async fn slots_come_back_by_settlement_and_by_expiry() {
    let (store, hand) = store();
    let limits = set(&[Limit::new(Scope::Key, Dimension::Concurrent, 2)]);
    let first = allowed(store.reserve(&ask(&limits, 1, 0)).await.unwrap());
    let second = allowed(store.reserve(&ask(&limits, 2, 0)).await.unwrap());
    assert_eq!(rejected(store.reserve(&ask(&limits, 3, 0)).await.unwrap()).kind, RejectionKind::Rate);
    store.settle(&Settlement::new(first, &Usage::default())).await.unwrap();
    allowed(store.reserve(&ask(&limits, 3, 0)).await.unwrap());
    hand.0.fetch_add(50 * SECOND, Ordering::Relaxed);
    store.renew(&second).await.unwrap();
    hand.0.fetch_add(11 * SECOND, Ordering::Relaxed);
    allowed(store.reserve(&ask(&limits, 4, 0)).await.unwrap());
    rejected(store.reserve(&ask(&limits, 5, 0)).await.unwrap());
}

#[tokio::test]
async fn what_was_settled_late_is_settled_also_when_the_clock_is_set_back() {
    let (store, hand) = store();
    let limits = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
    allowed(store.reserve(&ask(&limits, 1, 60)).await.unwrap());
    hand.0.fetch_add(300 * SECOND, Ordering::Relaxed);
    let again = allowed(store.reserve(&ask(&limits, 1, 60)).await.unwrap());
    hand.0.fetch_add(500 * SECOND, Ordering::Relaxed);
    let settlement = Settlement::new(again, &Usage { requests: 1, micro_dollars: 10, ..Usage::default() });
    assert_eq!(store.settle(&settlement).await.unwrap(), Settled::Restored, "the first answer's time was over");
    hand.0.fetch_sub(110 * SECOND, Ordering::Relaxed);
    assert_eq!(allowed(store.reserve(&ask(&limits, 1, 60)).await.unwrap()).entries[0].held, 0, "nothing is held for it any more");
}

#[tokio::test]
async fn rates_survive_in_a_file_and_nothing_else_does() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("rates");
    let clock = Arc::new(ManualClock(AtomicU64::new(NOON)));
    let limits = set(&[
        Limit::new(Scope::Organisation, Dimension::RequestsPerMinute, 12),
        Limit::new(Scope::Key, Dimension::Spend(Window::Month), 100),
        Limit::new(Scope::Key, Dimension::Concurrent, 9),
    ]);
    let used = async |store: &MemoryStore| {
        let snapshot = store.snapshot(&limits, limits.select_all()).await.unwrap();
        snapshot.limits.iter().map(|limit| limit.used).collect::<Vec<_>>()
    };
    let store = MemoryStore::open(&path, clock.clone());
    assert_eq!(used(&store).await, [0, 0, 0], "there is no file yet");
    allowed(store.reserve(&ask(&limits, 1, 60)).await.unwrap());
    let under_way = allowed(store.reserve(&ask(&limits, 2, 20)).await.unwrap());
    assert_eq!(used(&store).await, [2, 80, 2]);
    store.close().await.unwrap();

    let store = MemoryStore::open(&path, clock.clone());
    assert_eq!(used(&store).await, [2, 0, 0], "the ledger knows what was spent, and nothing is under way");
    assert_eq!(rejected(store.reserve(&ask(&limits, 3, 1)).await.unwrap()).retry_after, Some(Duration::from_secs(5)));
    drop(under_way);
    clock.0.fetch_add(5 * SECOND, Ordering::Relaxed);
    allowed(store.reserve(&ask(&limits, 3, 1)).await.unwrap());
}

#[tokio::test]
async fn the_file_is_written_every_two_seconds_while_rates_are_used() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("rates");
    let store = MemoryStore::open(&path, Arc::new(ManualClock(AtomicU64::new(NOON))));
    let tend = async || {
        for _ in 0..WRITTEN_EVERY {
            store.tend().await.unwrap();
        }
    };
    let budget = set(&[Limit::new(Scope::Key, Dimension::Spend(Window::Day), 100)]);
    allowed(store.reserve(&ask(&budget, 1, 1)).await.unwrap());
    tend().await;
    assert!(!path.exists(), "no rate was used");
    // More than are copied at a time, in more than one organisation.
    for organisation in ["acme", "other"] {
        for key in 0..600 {
            let subject = Subject { organisation: organisation.into(), workspace: None, key: format!("k{key}").into() };
            let limits = [Limit::new(Scope::Key, Dimension::RequestsPerMinute, 1)];
            let limits = Arc::new(LimitSet::compile(subject, &limits, StoreDown::Local).unwrap());
            allowed(store.reserve(&ask(&limits, fastrand::u128(..), 0)).await.unwrap());
        }
    }
    tend().await;
    let written = std::fs::read_to_string(&path).unwrap();
    assert_eq!(written.matches(":rpm\"").count(), 1_200);
    std::fs::remove_file(&path).unwrap();
    tend().await;
    assert!(!path.exists(), "nothing has changed");
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_set_aside_and_rates_begin_anew() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("rates");
    let aside = folder.path().join("rates.unusable");
    let clock = Arc::new(ManualClock(AtomicU64::new(NOON)));
    let limits = set(&[Limit::new(Scope::Key, Dimension::RequestsPerMinute, 6)]);
    let store = MemoryStore::open(&path, clock.clone());
    allowed(store.reserve(&ask(&limits, 1, 0)).await.unwrap());
    store.close().await.unwrap();
    let good = std::fs::read(&path).unwrap();
    let mut random = fastrand::Rng::with_seed(3);
    let newer = String::from_utf8(good.clone()).unwrap().replacen(" 1 ", " 2 ", 1).into_bytes();
    let damaged = (0..200).map(|_| {
        let mut bad = good.clone();
        match random.u8(0..3) {
            0 => bad.truncate(random.usize(0..bad.len())),
            1 => bad.push(random.u8(..)),
            _ => {
                let at = random.usize(0..bad.len());
                bad[at] ^= 1 << random.u8(0..8);
            }
        }
        bad
    });
    for bad in damaged.chain([newer]) {
        std::fs::write(&path, &bad).unwrap();
        let store = MemoryStore::open(&path, clock.clone());
        allowed(store.reserve(&ask(&limits, 2, 0)).await.unwrap());
        assert_eq!(std::fs::read(&aside).unwrap(), bad);
        assert!(!path.exists());
    }
}

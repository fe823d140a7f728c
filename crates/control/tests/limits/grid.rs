//! Every kind of limit in every place and state, in both directions. `--nocapture` prints the grid.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use tidegate_quota::{Dimension, Limit, Scope, StoreDown, TokenKind, Window};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::mesh::{Mesh, status};
use crate::{CALL, REGIONS, credits, in_regions, seconds};

/// Each has room for 600 of `CALL`: in a minute, or in all.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Requests,
    Tokens,
    Concurrency,
    Budget,
    Credits,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    OneServer,
    OneRegion,
    Mesh,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Healthy,
    ClientsMove,
    RegionAdded,
    CutOff,
    RegionLost,
    NoLeader,
    NoRedis,
}

const KINDS: [Kind; 5] = [Kind::Requests, Kind::Tokens, Kind::Concurrency, Kind::Budget, Kind::Credits];
const STATES: [State; 7] =
    [State::Healthy, State::ClientsMove, State::RegionAdded, State::CutOff, State::RegionLost, State::NoLeader, State::NoRedis];

impl Kind {
    fn limit(self) -> Limit {
        let global = |dimension, amount| Limit { global: true, ..Limit::new(Scope::Organisation, dimension, amount) };
        match self {
            Self::Requests => global(Dimension::RequestsPerMinute, 600),
            Self::Tokens => global(Dimension::TokensPerMinute(TokenKind::Both), 600_000),
            Self::Concurrency => global(Dimension::Concurrent, 20),
            Self::Budget => global(Dimension::Spend(Window::Month), 60_000_000),
            Self::Credits => credits(60),
        }
    }

    fn is_money(self) -> bool {
        matches!(self, Self::Budget | Self::Credits)
    }
}

impl Place {
    /// Why a state cannot occur there.
    fn lacks(self, state: State) -> Option<&'static str> {
        match (self, state) {
            (Self::Mesh, _) | (_, State::Healthy) | (Self::OneRegion, State::RegionAdded | State::NoLeader | State::NoRedis) => None,
            (Self::OneServer, _) => Some("it is one process"),
            (Self::OneRegion, _) => Some("there is no other region"),
        }
    }
}

/// A mesh whose clients have used `eu` for a while. Returns it in this state, with the region that they use from now on.
async fn prepare(kind: Kind, place: Place, state: State) -> (Arc<Mesh>, &'static str) {
    let at_first = match (place, state) {
        (Place::Mesh, State::RegionAdded) => 2,
        (Place::Mesh, _) => 3,
        _ => 1,
    };
    let mesh = in_regions(kind.limit(), &REGIONS[..at_first], if place == Place::OneServer { 1 } else { 2 }).await;
    assert_eq!(load(&mesh, &["eu"], 2.5, 20, true).await.iter().filter(|(_, _, status)| *status == 200).count(), BEFORE);
    match state {
        State::Healthy => return (mesh, "eu"),
        State::ClientsMove => {}
        State::RegionAdded => mesh.add_region("ap", 2),
        State::CutOff => mesh.region("ap").is_cut.store(true, SeqCst),
        State::RegionLost => mesh.restart_edges("eu", 0),
        State::NoLeader => mesh.lose_leader(),
        State::NoRedis => mesh.region(REGIONS[at_first - 1]).store.is_down.store(true, SeqCst),
    }
    (mesh, if place == Place::Mesh || state == State::RegionAdded { "ap" } else { "eu" })
}

const BEFORE: usize = 50;

/// Sends evenly paced calls to each region. Returns the second, the region and the status of each.
async fn load(mesh: &Arc<Mesh>, regions: &[&'static str], per_second: f64, duration: u64, retries: bool) -> Vec<(u64, &'static str, u16)> {
    let began = Instant::now();
    let mut calls = JoinSet::new();
    for _ in 0..(per_second * duration as f64) as u32 {
        for &region in regions {
            let mesh = Arc::clone(mesh);
            calls.spawn(async move {
                let status = if retries {
                    mesh.call(region, CALL).await
                } else {
                    mesh.send(region, CALL).await.map_or_else(|no| status(&no), |_| 200)
                };
                (began.elapsed().as_secs(), region, status)
            });
        }
        sleep(Duration::from_secs_f64(1.0 / per_second)).await;
    }
    calls.join_all().await
}

fn served(calls: &[(u64, &str, u16)]) -> usize {
    calls.iter().filter(|(.., status)| *status == 200).count()
}

/// A quarter of the limit, which is less than an equal part.
async fn within_the_limit(kind: Kind, place: Place, state: State) -> Result<String, String> {
    let (mesh, region) = prepare(kind, place, state).await;
    let calls = load(&mesh, &[region], 2.5, 60, true).await;
    let expected = match (kind, state) {
        (Kind::Credits, State::NoRedis) => 0..=0,
        // 5 % for all regions.
        (Kind::Budget, State::NoRedis) => 10..=30,
        // The calls that have waited for the silent leader, or for Redis, all start at once.
        (Kind::Concurrency, State::CutOff | State::NoLeader | State::NoRedis) => 147..=150,
        _ => 150..=150,
    };
    let text = format!("{} of 150", served(&calls));
    if expected.contains(&served(&calls)) { Ok(text) } else { Err(text) }
}

/// Twice the limit in each region that serves.
async fn above_the_limit(kind: Kind, place: Place, state: State) -> Result<String, String> {
    let (mesh, region) = prepare(kind, place, state).await;
    let regions = match (place, state) {
        (Place::Mesh, State::RegionLost) => &REGIONS[1..],
        (Place::OneRegion, State::RegionAdded) => &["eu", "ap"],
        (Place::Mesh, State::RegionAdded | State::CutOff | State::NoLeader | State::NoRedis | State::Healthy) => &REGIONS[..],
        _ => &[region],
    };
    let calls = load(&mesh, regions, 20.0, if kind == Kind::Tokens { 180 } else { 100 }, false).await;
    let last_minute: Vec<_> =
        calls.iter().copied().filter(|(second, ..)| (if kind == Kind::Tokens { 120..180 } else { 40..100 }).contains(second)).collect();
    let count = if kind.is_money() { BEFORE + served(&calls) } else { served(&last_minute) };
    let is_mesh = place == Place::Mesh;
    let expected = match (kind, state) {
        // What a region holds that cannot return it.
        (Kind::Credits, State::NoRedis) if !is_mesh => 50..=50,
        (Kind::Credits, State::NoRedis | State::RegionLost) => 380..=600,
        (Kind::Credits, _) => 590..=600,
        (Kind::Budget, State::NoRedis) if !is_mesh => 80..=80,
        // Each side of the partition may spend all of the rest that it knows of, which lacks the last calls.
        (Kind::Budget, State::CutOff) => 600..=1_200,
        (Kind::Budget, State::NoLeader) if is_mesh => 600..=1_710,
        (Kind::Budget, _) => 590..=630,
        // Each of the three has an equal part, rounded up to a slot.
        (_, State::NoLeader) if is_mesh => 570..=640,
        (_, State::CutOff) => 740..=820,
        _ => 540..=606,
    };
    let has_own_part =
        state != State::CutOff || kind.is_money() || last_minute.iter().filter(|call| (call.1, call.2) == ("ap", 200)).count() >= 195;
    let is_connected = matches!(state, State::Healthy | State::ClientsMove | State::RegionAdded);
    let ends_with_402 = !kind.is_money() || !is_connected || last_minute.iter().all(|(second, _, status)| *second < 90 || *status == 402);
    let text = format!("{count} of 600");
    if expected.contains(&count) && has_own_part && ends_with_402 {
        Ok(text)
    } else {
        Err(format!("{text}, {has_own_part}, {ends_with_402}"))
    }
}

fn in_virtual_time<T>(test: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap().block_on(test)
}

#[test]
fn every_limit_holds_in_both_directions_in_every_place_and_state() {
    let mut is_right = true;
    for place in [Place::OneServer, Place::OneRegion, Place::Mesh] {
        for state in STATES {
            if let Some(why) = place.lacks(state) {
                println!("{place:?}, {state:?}: cannot occur, because {why}");
                continue;
            }
            let cells = KINDS.map(|kind| {
                let results = [in_virtual_time(within_the_limit(kind, place, state)), in_virtual_time(above_the_limit(kind, place, state))];
                is_right &= results.iter().all(Result::is_ok);
                format!("{kind:?} {}", results.map(|result| result.unwrap_or_else(|text| format!("WRONG {text}"))).join(", "))
            });
            println!("{place:?}, {state:?}: {}", cells.join(" | "));
        }
    }
    assert!(is_right);
}

#[tokio::test(start_paused = true)]
async fn steady_demand_of_80_percent_gets_no_429_wherever_it_is() {
    for kind in [Kind::Requests, Kind::Tokens, Kind::Concurrency] {
        let mesh = in_regions(kind.limit(), &REGIONS, 2).await;
        for regions in [&REGIONS[2..], &REGIONS[..2]] {
            let calls = load(&mesh, regions, 8.0 / regions.len() as f64, 150, false).await;
            let late = calls.iter().filter(|(second, _, status)| *second > 10 && *status != 200);
            assert_eq!(late.count(), 0, "{kind:?} in {regions:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_job_of_nearly_half_the_burst_moves_at_once() {
    for (kind, size) in [(Kind::Requests, 48), (Kind::Tokens, 290), (Kind::Concurrency, 9)] {
        let mesh = in_regions(kind.limit(), &REGIONS, 2).await;
        for region in ["eu", "ap", "us", "ap"] {
            let calls = (0..size).map(|_| Arc::clone(&mesh)).map(|mesh| async move { mesh.call(region, CALL).await });
            assert_eq!(calls.collect::<JoinSet<_>>().join_all().await, vec![200; size], "{kind:?} in {region}");
            sleep(if kind == Kind::Tokens { seconds(60) } else { seconds(10) }).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_slot_is_used_by_one_region_at_a_time_and_by_each_in_turn() {
    let mesh = in_regions(Limit { amount: 1, ..Kind::Concurrency.limit() }, &REGIONS, 2).await;
    let calls = load(&mesh, &REGIONS, 1.0, 120, false).await;
    assert!(served(&calls) <= 62, "{}", served(&calls));
    for region in REGIONS {
        assert!(calls.iter().filter(|call| (call.1, call.2) == (region, 200)).count() >= 3, "{region} is starved");
    }
}

#[tokio::test(start_paused = true)]
async fn one_slot_follows_a_client_that_changes_its_region_for_each_call() {
    for pause in [0, 1, 3] {
        let mesh = in_regions(Limit { amount: 1, ..Kind::Concurrency.limit() }, &REGIONS, 2).await;
        for region in REGIONS.iter().cycle().take(20) {
            assert_eq!(mesh.call(region, CALL).await, 200, "{region}, {pause} s between calls");
            sleep(seconds(pause)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_key_that_fails_closed_has_no_excess() {
    let mesh = Mesh::new(Kind::Requests.limit(), 1);
    *mesh.policy.lock() = StoreDown::Closed;
    REGIONS.iter().for_each(|region| mesh.add_region(region, 2));
    sleep(seconds(10)).await;
    assert_eq!(mesh.call("ap", CALL).await, 200);
    mesh.region("ap").is_cut.store(true, SeqCst);
    let calls = load(&mesh, &REGIONS, 20.0, 90, false).await;
    assert!((850..=1_040).contains(&served(&calls)), "the burst, and the rate for 90 s and the last wait: {}", served(&calls));
    assert_eq!(mesh.call("ap", CALL).await, 503);
}

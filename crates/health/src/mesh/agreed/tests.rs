use tidegate_proto::v1::{RegionCells, UptimeCount, UptimeShare};

use super::*;

const START_MS: u64 = 1_800_000_000_000;
const ENDPOINT: EndpointId = EndpointId(7);

fn share(node_id: u64, seq: u64, minute: u64, ok: u64, failed: u64) -> HealthBatch {
    let counts = vec![UptimeCount { endpoint: ENDPOINT.0, ok, failed, ..UptimeCount::default() }];
    let share = UptimeShare { region: "eu".into(), node_id, seq, minute, counts };
    HealthBatch { regions: Vec::new(), shares: vec![share], ..Default::default() }
}

fn cells(region: &str, success_permille: u32) -> HealthBatch {
    let cell = HealthCell { endpoint: ENDPOINT.0, success_permille, ..HealthCell::default() };
    HealthBatch { regions: vec![RegionCells { region: region.into(), cells: vec![cell] }], shares: Vec::new(), ..Default::default() }
}

#[test]
fn a_share_counts_once_per_node() {
    let mut health = AgreedHealth::default();
    let minute = START_MS / MINUTE_MS;
    for (node, seq) in [(1, 10), (1, 10), (2, 5), (1, 9)] {
        health.apply(share(node, seq, minute, 20, 1), START_MS);
    }
    let counts = health.uptime(ENDPOINT, "eu", UptimeWindow::FiveMinutes, START_MS);
    assert_eq!(counts, UptimeCounts { ok: 40, failed: 2, ..UptimeCounts::default() });
    assert_eq!(counts.success(43), None);
    assert!((counts.success(42).unwrap() - 40.0 / 42.0).abs() < 1e-9);
    assert_eq!(health.uptime(ENDPOINT, "us", UptimeWindow::Day, START_MS), UptimeCounts::default());
}

#[test]
fn windows_see_their_own_stretch() {
    let mut health = AgreedHealth::default();
    let now = START_MS / MINUTE_MS;
    for (seq, back) in [(1, 0), (2, 5), (3, 6), (4, 30), (5, 31), (6, 100)] {
        health.apply(share(1, seq, now - back, 1, 0), START_MS);
    }
    health.apply(share(1, 7, now - 100, 1, 0), START_MS);
    let seen = |window, now_ms| health.uptime(ENDPOINT, "eu", window, now_ms).ok;
    assert_eq!(UptimeWindow::ALL.map(|window| seen(window, START_MS)), [2, 4, 7, 7]);
    assert_eq!(UptimeWindow::ALL.map(|window| seen(window, START_MS + 29 * DAY_MS)), [0, 0, 0, 7]);
    assert_eq!(seen(UptimeWindow::Month, START_MS + 31 * DAY_MS), 0);
}

fn seconds(node_id: u64, seq: u64, minute: u64, up_seconds: u64, down_seconds: u64) -> HealthBatch {
    let counts = vec![UptimeCount { endpoint: ENDPOINT.0, up_seconds, down_seconds, ..UptimeCount::default() }];
    HealthBatch {
        regions: Vec::new(),
        shares: vec![UptimeShare { region: "eu".into(), node_id, seq, minute, counts }],
        ..Default::default()
    }
}

#[test]
fn slots_are_copied_from_any_start_across_hours_and_days() {
    let mut health = AgreedHealth::default();
    let midnight = START_MS / DAY_MS * 1_440;
    for (seq, minute, down) in [(1, midnight - 1, 10), (2, midnight + 1, 20)] {
        health.apply(seconds(1, seq, minute, 60 - down, down), minute * MINUTE_MS);
    }
    let mut slots = [UptimeSlot { up: 9, down: 9, failed: 9, reason: None }; 4];
    health.copy_minutes(ENDPOINT, "eu", midnight - 2, &mut slots);
    assert_eq!(slots.map(|slot| (slot.up, slot.down)), [(0, 0), (50, 10), (0, 0), (40, 20)]);
    health.copy_hours(ENDPOINT, "eu", midnight / 60 - 1, &mut slots);
    assert_eq!(slots.map(|slot| slot.down), [10, 20, 0, 0]);
    health.copy_hours(ENDPOINT, "us", midnight / 60 - 1, &mut slots);
    assert_eq!(slots.map(|slot| slot.down), [0; 4]);
}

/// Unlike attempts, time does not add up over the nodes of a region, in whatever order they tell it.
#[test]
fn of_a_minute_counts_who_has_seen_most_of_it() {
    let minute = START_MS / MINUTE_MS;
    let reported =
        [seconds(1, 1, minute, 40, 20), seconds(2, 1, minute, 45, 15), seconds(3, 1, minute, 30, 0), seconds(4, 1, minute - 1, 60, 0)];
    for order in [[0, 1, 2, 3], [3, 2, 1, 0], [1, 0, 3, 2], [2, 3, 0, 1]] {
        let mut health = AgreedHealth::default();
        order.into_iter().for_each(|at| health.apply(reported[at].clone(), START_MS));
        let counts = health.uptime(ENDPOINT, "eu", UptimeWindow::FiveMinutes, START_MS);
        assert_eq!((counts.up, counts.down), (100, 20), "{order:?}");
        assert!((counts.uptime().unwrap() - 100.0 / 120.0).abs() < 1e-9);
        assert_eq!(counts.success(1), None, "nobody asked");
        let month = health.uptime(ENDPOINT, "eu", UptimeWindow::Month, START_MS + DAY_MS);
        assert_eq!((month.up, month.down), (100, 20));
    }
}

#[test]
fn more_than_a_minute_in_a_minute_is_cut() {
    let mut health = AgreedHealth::default();
    health.apply(seconds(1, 1, START_MS / MINUTE_MS, u64::MAX, 15), START_MS);
    let counts = health.uptime(ENDPOINT, "eu", UptimeWindow::FiveMinutes, START_MS);
    assert_eq!((counts.up, counts.down), (45, 15));
}

#[test]
fn another_time_than_the_leaders_is_not_believed() {
    let mut health = AgreedHealth::default();
    let minute = START_MS / MINUTE_MS;
    health.apply(share(1, 1, minute + 3, 5, 5), START_MS);
    health.apply(share(1, 2, minute - 121, 5, 5), START_MS);
    assert_eq!(health.with_history().count(), 0);
    assert_eq!(health.share_applied(1), 0);
}

#[test]
fn memory_is_bounded_by_90_days_and_forgotten_cells() {
    let mut health = AgreedHealth::default();
    health.apply(cells("us", 990), START_MS);
    for day in 0..120 {
        for hour in 0..24 {
            let now = START_MS + day * DAY_MS + hour * HOUR_MS;
            health.apply(share(1, now, now / MINUTE_MS, 100, 3), now);
        }
    }
    let now = health.leader_time_ms();
    let section = health.to_section();
    assert_eq!(section.history.len(), 1);
    assert!(section.history[0].minutes.len() <= 25 && section.history[0].hours.len() <= 91, "{}", section.history[0].hours.len());
    assert_eq!(
        health.hours(ENDPOINT, "eu", 0).len(),
        section.history[0].hours.iter().map(|day| { day.counts.chunks(2).filter(|slot| *slot != [0, 0]).count() }).sum::<usize>()
    );
    assert_eq!(health.cells().count(), 0, "silent for a day");
    health.apply(HealthBatch::default(), now + 100 * DAY_MS);
    assert_eq!(health.with_history().count(), 0);
}

#[test]
fn a_section_comes_back_and_damage_is_seen() {
    let mut health = AgreedHealth::default();
    health.apply(cells("eu", 500), START_MS);
    health.apply(share(3, 9, START_MS / MINUTE_MS, 1_000, 17), START_MS);
    health.apply(seconds(3, 10, START_MS / MINUTE_MS, 51, 9), START_MS);
    let section = health.to_section();
    let back = AgreedHealth::from_section(section.clone()).unwrap();
    assert_eq!(back.to_section(), section);
    let mut short = section.clone();
    short.history[0].minutes[0].counts = Bytes::from_static(&[1, 2, 3]);
    assert!(AgreedHealth::from_section(short).is_none());
    assert!(AgreedHealth::from_section(HealthSection { format: FORMAT + 1, ..section }).is_none());
}

/// Kept by a node of the first release, while one of its providers failed for a minute.
#[test]
fn what_the_first_release_stored_opens_whole() {
    let stored = include_bytes!("testdata/section-1.bin");
    let mut health = AgreedHealth::from_section(HealthSection::decode(&stored[..]).unwrap()).unwrap();
    assert_eq!(health.to_section().encode_to_vec(), stored, "nothing of it is lost");
    let endpoint = EndpointId::of("tidal/harbor@kelpforge");
    let now = health.leader_time_ms();
    let day = |health: &AgreedHealth| health.uptime(endpoint, "eu", UptimeWindow::Day, now);
    assert_eq!(day(&health), UptimeCounts { ok: 88, failed: 7, ..UptimeCounts::default() });
    assert_eq!(day(&health).uptime(), None, "nobody kept time then");
    let mut reported = seconds(1, now, now / MINUTE_MS, 40, 20);
    reported.shares[0].counts[0].endpoint = endpoint.0;
    health.apply(reported, now);
    assert_eq!(day(&health), UptimeCounts { ok: 88, failed: 7, up: 40, down: 20, watched: 0 });
}

#[test]
fn an_endpoints_regions_are_found_together() {
    let mut health = AgreedHealth::default();
    for region in ["us", "ap", "eu"] {
        health.apply(cells(region, 1_000), START_MS);
    }
    let mut other = cells("eu", 1);
    other.regions[0].cells[0].endpoint = 8;
    health.apply(other, START_MS + 5);
    assert_eq!(health.of(ENDPOINT).map(|(region, _, _)| region).collect::<Vec<_>>(), ["ap", "eu", "us"]);
    assert_eq!(health.cell(EndpointId(8), "eu").unwrap().1, START_MS + 5);
}

use bytes::Bytes;
use prost::Message;

#[test]
fn downtime_keeps_its_reason_by_minute_and_by_hour() {
    use tidegate_routing::StateReason::{Errors, NotResponding, Slow};

    let mut health = AgreedHealth::default();
    let first = START_MS / DAY_MS * 1_440;
    let reasons = [Some(Errors), Some(NotResponding), Some(NotResponding), None];
    for (minute, reason) in (first..).zip(reasons) {
        let mut batch = seconds(1, minute, minute, 0, 60);
        batch.shares[0].counts[0].down_reason = tidegate_proto::v1::StateReason::from(reason) as i32;
        health.apply(batch, minute * MINUTE_MS);
    }
    for minute in [first + 5, first + 61] {
        let mut batch = seconds(1, minute, minute, 60, 0);
        batch.shares[0].counts[0].down_reason = tidegate_proto::v1::StateReason::Slow as i32;
        health.apply(batch, minute * MINUTE_MS);
    }
    let mut slots = [UptimeSlot::default(); 4];
    health.copy_minutes(ENDPOINT, "eu", first + 59, &mut slots);
    assert_eq!(slots.map(|slot| slot.reason), [None, None, Some(Slow), None]);
    health.copy_minutes(ENDPOINT, "eu", first, &mut slots);
    assert_eq!(slots.map(|slot| slot.reason), reasons);
    health.copy_hours(ENDPOINT, "eu", first / 60, &mut slots);
    assert_eq!(slots.map(|slot| slot.reason), [Some(NotResponding), Some(Slow), None, None]);
}

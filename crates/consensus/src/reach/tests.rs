//! Nodes that ping each other on a schedule, at the distances of eu (1), us (2) and ap (3).

use super::*;

pub(crate) const EU: u64 = 1;
pub(crate) const US: u64 = 2;
pub(crate) const AP: u64 = 3;

pub(crate) struct Mesh {
    pub(crate) nodes: BTreeMap<u64, Reach>,
    pub(crate) now: Duration,
    /// Each node's pings are this much later than those of the node before.
    phase_ms: u64,
}

impl Mesh {
    /// After a minute without faults.
    pub(crate) fn settled(phase_ms: u64) -> Self {
        let mut nodes = BTreeMap::new();
        for node in [EU, US, AP] {
            let others: Vec<u64> = [EU, US, AP].into_iter().filter(|other| *other != node).collect();
            nodes.entry(node).or_insert_with(Reach::default).set_members(&others, Duration::ZERO);
        }
        let mut mesh = Self { nodes, now: Duration::ZERO, phase_ms };
        mesh.run(60_000, |_, _| true);
        mesh
    }

    /// Lets time pass, with the links that `works` allows. Returns whether any node had a detour meanwhile.
    pub(crate) fn run(&mut self, millis: u64, works: impl Fn(u64, u64) -> bool) -> bool {
        let mut had_detour = false;
        for _ in 0..millis / 10 {
            self.now += Duration::from_millis(10);
            for (from, to) in [(EU, US), (EU, AP), (US, EU), (US, AP), (AP, EU), (AP, US)] {
                let works = works(from.min(to), from.max(to));
                let took = if works { round_trip(from, to) } else { PING_INTERVAL };
                let Some(sent) =
                    self.now.checked_sub(took).filter(|sent| (sent.as_millis() as u64 + from * self.phase_ms).is_multiple_of(2_000))
                else {
                    continue;
                };
                let outcome = if works { PingOutcome::Response(self.nodes[&to].measurements(self.now)) } else { PingOutcome::Silence };
                self.nodes.get_mut(&from).unwrap().record(to, sent, outcome, self.now);
            }
            had_detour |= self.nodes.values().any(|reach| reach.detours().next().is_some());
        }
        had_detour
    }

    fn detours(&self, node: u64) -> Vec<(u64, u64)> {
        self.nodes[&node].detours().collect()
    }
}

fn round_trip(from: u64, to: u64) -> Duration {
    let position = |node| [0_u64, 80, 230][node as usize - 1];
    Duration::from_millis(position(from).abs_diff(position(to)))
}

pub(crate) fn without_eu_ap(a: u64, b: u64) -> bool {
    (a, b) != (EU, AP)
}

pub(crate) fn without_ap(_: u64, b: u64) -> bool {
    b != AP
}

fn phases() -> impl Iterator<Item = Mesh> {
    (0..2_000).step_by(170).map(Mesh::settled)
}

#[test]
fn a_cut_link_has_a_detour_within_7_s_which_ends_30_s_after_the_cut() {
    for mut mesh in phases() {
        mesh.run(7_000, without_eu_ap);
        assert_eq!((mesh.detours(EU), mesh.detours(US), mesh.detours(AP)), (vec![(AP, US)], vec![], vec![(EU, US)]));
        mesh.run(29_000, |_, _| true);
        assert_eq!(mesh.detours(EU), [(AP, US)]);
        mesh.run(6_000, |_, _| true);
        assert_eq!((mesh.detours(EU), mesh.detours(AP)), (vec![], vec![]));
    }
}

#[test]
fn a_link_that_flaps_keeps_its_detour() {
    for mut mesh in phases() {
        mesh.run(8_000, without_eu_ap);
        for _ in 0..5 {
            mesh.run(20_000, |_, _| true);
            assert_eq!(mesh.detours(EU), [(AP, US)]);
            mesh.run(8_000, without_eu_ap);
        }
    }
}

#[test]
fn short_flaps_of_a_link_get_a_detour_and_those_of_a_node_do_not() {
    for mut mesh in phases() {
        for _ in 0..6 {
            assert!(!mesh.run(3_000, without_ap) && !mesh.run(5_000, |_, _| true));
        }
        mesh.run(40_000, |_, _| true);
        for round in 0..8 {
            mesh.run(3_000, without_eu_ap);
            mesh.run(5_000, |_, _| true);
            assert!(round < 3 || mesh.detours(EU) == [(AP, US)], "round {round}");
        }
    }
}

#[test]
fn a_detour_moves_to_another_node_at_the_first_ping_that_its_own_misses() {
    let first = US;
    let second = 4;
    let mut reach = Reach::default();
    reach.set_members(&[first, second, AP], Duration::ZERO);
    let onward = Measurement { member: AP, round_trip: round_trip(US, AP), age: Duration::ZERO, is_stable: true };
    let mut now = Duration::ZERO;
    for _ in 0..10 {
        now += PING_INTERVAL;
        for via in [first, second] {
            reach.record(via, now, PingOutcome::Response(vec![onward]), now);
        }
    }
    assert_eq!(reach.detours().collect::<Vec<_>>(), [(AP, first)]);
    reach.record(first, now, PingOutcome::Silence, now);
    assert_eq!(reach.detours().collect::<Vec<_>>(), [(AP, second)]);
}

#[test]
fn a_short_interruption_and_a_region_that_is_lost_and_returns_get_no_detour() {
    for mut mesh in phases() {
        assert!(!mesh.run(1_900, without_eu_ap) && !mesh.run(10_000, |_, _| true));
        assert!(!mesh.run(30_000, without_ap));
        // us connects sooner than eu.
        assert!(!mesh.run(5_000, without_eu_ap) && !mesh.run(30_000, |_, _| true));
    }
}

#[test]
fn a_link_that_has_just_healed_is_used_at_the_first_ping_that_its_detour_misses() {
    for mut mesh in phases() {
        mesh.run(8_000, without_eu_ap);
        mesh.run(12_000, |_, _| true);
        assert_eq!(mesh.detours(EU), [(AP, US)]);
        mesh.run(2_010, |a, b| (a, b) != (EU, US));
        assert_eq!(mesh.detours(EU), []);
    }
}

#[test]
fn a_detour_ends_at_once_when_its_region_is_lost() {
    let mut mesh = Mesh::settled(0);
    mesh.run(8_000, without_eu_ap);
    mesh.run(7_000, |a, b| (a, b) == (EU, AP));
    assert_eq!(mesh.detours(EU), []);
}

#[test]
fn a_rejected_certificate_and_a_node_of_an_earlier_version_give_no_detour() {
    let mut mesh = Mesh::settled(0);
    mesh.run(8_000, without_eu_ap);
    let now = mesh.now;
    let eu = mesh.nodes.get_mut(&EU).unwrap();
    eu.record(AP, now, PingOutcome::Rejection, now);
    assert_eq!(eu.detours().count(), 0);
}

#[test]
fn the_round_trip_is_the_shortest_of_the_last_minute() {
    let mut mesh = Mesh::settled(0);
    let now = mesh.now;
    let eu = mesh.nodes.get_mut(&EU).unwrap();
    eu.record(AP, now, PingOutcome::Response(Vec::new()), now + Duration::from_millis(900));
    assert_eq!(eu.round_trips(EU, now)[&EU][&AP], Duration::from_millis(230));
    mesh.run(64_000, without_ap);
    assert_eq!(mesh.nodes[&EU].round_trips(EU, mesh.now)[&EU].get(&AP), None);
}

#[test]
fn a_restarted_node_knows_who_has_not_reached_it_since() {
    let ms = Duration::from_millis;
    let said = |age: u64| Some(vec![Measurement { member: EU, round_trip: ms(80), age: ms(age), is_stable: true }]);
    let table = [
        ("no ping has ended", None, 1_000, true),
        ("it is silent", None, 7_000, false),
        ("it has reached nobody", Some(Vec::new()), 2_100, true),
        ("it reached the process before", said(3_000), 2_100, true),
        ("it has reached this one", said(500), 2_100, false),
    ];
    for (what, response, now, expected) in table {
        let mut reach = Reach::default();
        reach.set_members(&[US], Duration::ZERO);
        if let Some(measurements) = response {
            reach.record(US, ms(2_000), PingOutcome::Response(measurements), ms(2_080));
        }
        assert_eq!(reach.lacks_way_back(US, EU, ms(now)), expected, "{what}");
    }
}

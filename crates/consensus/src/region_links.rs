//! The links between regions, from the pings between their nodes. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::reach::{Measurement, Reach};

/// The link between two regions, as one node knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegionLink {
    /// In alphabetical order.
    pub regions: [String; 2],
    /// Whether it works.
    pub state: LinkState,
    /// The shortest of the last minute, unless no ping gets through now.
    pub round_trip: Option<Duration>,
}

/// Whether a link works.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkState {
    /// Nodes of the two regions reach each other directly.
    Up,
    /// Both regions run, and reach each other only through a third one.
    Cut {
        /// That third region.
        via: String,
    },
    /// One of the regions is not reached at all.
    Down,
    /// This node has just started, or reaches neither region.
    Unknown,
}

/// Every pair of regions. `regions` has the region of each member, including this node, which is `own`.
pub(crate) fn region_links(reach: &Reach, own: u64, regions: &BTreeMap<u64, String>, now: Duration) -> Vec<RegionLink> {
    let view = View { reach, own, regions, now, measurements: reach.of_all(own, now) };
    let names: BTreeSet<&str> = regions.values().map(String::as_str).collect();
    let pairs = names.iter().flat_map(|one| names.iter().filter(move |other| one < *other).map(move |other| (*one, *other)));
    pairs.map(|(one, other)| view.link(one, other)).collect()
}

struct View<'a> {
    reach: &'a Reach,
    own: u64,
    now: Duration,
    regions: &'a BTreeMap<u64, String>,
    measurements: BTreeMap<u64, Vec<Measurement>>,
}

impl View<'_> {
    fn link(&self, one: &str, other: &str) -> RegionLink {
        let round_trip = self.working(one, other).chain(self.working(other, one)).map(|to| to.round_trip).min();
        let own = self.region(self.own);
        let via = if own == one || own == other {
            self.detour_to(if own == one { other } else { one })
        } else {
            let runs = |region| self.measurements[&self.own].iter().any(|to| to.is_stable && self.region(to.member) == region);
            (round_trip.is_none() && runs(one) && runs(other)).then_some(own)
        };
        let state = match via {
            _ if !self.is_observed(one) && !self.is_observed(other) => LinkState::Unknown,
            Some(via) => LinkState::Cut { via: via.to_owned() },
            None if round_trip.is_some() => LinkState::Up,
            None if self.is_pending(one) || self.is_pending(other) => LinkState::Unknown,
            None => LinkState::Down,
        };
        RegionLink { regions: [one.to_owned(), other.to_owned()], state, round_trip }
    }

    /// The pings from one region to another that get responses.
    fn working(&self, from: &str, to: &str) -> impl Iterator<Item = &Measurement> {
        let rows = self.measurements.iter().filter(move |(node, _)| self.region(**node) == from);
        rows.flat_map(|(_, row)| row).filter(move |measurement| measurement.is_up() && self.region(measurement.member) == to)
    }

    /// Whether a node of the region says what its pings get.
    fn is_observed(&self, region: &str) -> bool {
        let reports = |(node, row): (&u64, &Vec<Measurement>)| *node == self.own || !row.is_empty();
        self.measurements.iter().filter(|(node, _)| self.region(**node) == region).any(reports)
    }

    /// The region through which this node reaches `region`, if it reaches none of its nodes directly. A link that flaps keeps its detour.
    fn detour_to(&self, region: &str) -> Option<&str> {
        let detours: BTreeMap<u64, u64> = self.reach.detours().filter(|(target, _)| self.region(*target) == region).collect();
        let is_direct = |to: &Measurement| to.is_up() && self.region(to.member) == region && !detours.contains_key(&to.member);
        // A detour within one of the two regions shows a fault of one node, and that their link works.
        let is_third = |via: &&str| *via != region && *via != self.region(self.own);
        let via = detours.values().map(|via| self.region(*via)).find(is_third);
        via.filter(|_| !self.measurements[&self.own].iter().any(is_direct))
    }

    fn is_pending(&self, region: &str) -> bool {
        self.regions
            .iter()
            .filter(|(_, its)| *its == region)
            .all(|(member, _)| *member != self.own && self.reach.is_pending(*member, self.now))
    }

    fn region(&self, member: u64) -> &str {
        self.regions.get(&member).map_or("", String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reach::tests::{AP, EU, Mesh, US, without_ap, without_eu_ap};

    /// The links ap–eu, ap–us and eu–us.
    fn seen_by(mesh: &Mesh, node: u64) -> Vec<String> {
        let regions = [(EU, "eu"), (US, "us"), (AP, "ap")].map(|(id, region)| (id, region.to_owned())).into();
        let shown = |link: RegionLink| match link.state {
            LinkState::Up => format!("{}", link.round_trip.unwrap().as_millis()),
            LinkState::Cut { via } => format!("via {via}"),
            LinkState::Down => "down".to_owned(),
            LinkState::Unknown => "unknown".to_owned(),
        };
        region_links(&mesh.nodes[&node], node, &regions, mesh.now).into_iter().map(shown).collect()
    }

    #[test]
    fn every_region_names_a_cut_link_and_its_ends_do_so_while_it_flaps() {
        let mut mesh = Mesh::settled(340);
        for node in [EU, US, AP] {
            assert_eq!(seen_by(&mesh, node), ["230", "150", "80"]);
        }
        mesh.run(10_000, without_eu_ap);
        for node in [EU, US, AP] {
            assert_eq!(seen_by(&mesh, node), ["via us", "150", "80"]);
        }
        mesh.run(10_000, |_, _| true);
        assert_eq!(seen_by(&mesh, EU), ["via us", "150", "80"]);
        mesh.run(25_000, |_, _| true);
        assert_eq!(seen_by(&mesh, EU), ["230", "150", "80"]);
    }

    #[test]
    fn a_node_that_has_just_started_calls_no_link_down() {
        let mut mesh = Mesh::settled(340);
        let mut restarted = Reach::default();
        restarted.set_members(&[US, AP], mesh.now);
        mesh.nodes.insert(EU, restarted);
        assert_eq!(seen_by(&mesh, EU), ["unknown"; 3]);
    }

    #[test]
    fn a_region_that_is_lost_and_returns_is_never_a_cut_link() {
        let mut mesh = Mesh::settled(340);
        for step in 0..80 {
            mesh.run(500, |a, b| step >= 40 || without_ap(a, b));
            for node in [EU, US, AP] {
                assert!(!seen_by(&mesh, node).contains(&"via us".to_owned()), "step {step}, node {node}");
            }
            if step == 39 {
                assert_eq!(seen_by(&mesh, EU), ["down", "down", "80"]);
                assert_eq!(seen_by(&mesh, AP), ["down", "down", "unknown"]);
            }
        }
    }
}

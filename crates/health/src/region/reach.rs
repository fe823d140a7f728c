//! What the region's edges reach: it feeds the record of uptime, tells the other regions, and decides whether this one withdraws.

use std::time::Duration;

use crate::record::merge_checks;
use tidegate_proto::v1::{HostCheck, OutageCause, ReachView, RegionReach};
use tidegate_routing::Timestamp;

use super::configured::ConfiguredFleet;
use super::{EDGE_SILENT, Fleet};
use crate::mesh::AgreedHealth;

/// As last decided.
#[derive(Debug, Default)]
pub(super) struct Reach {
    decided: Timestamp,
    own: RegionReach,
    pub(super) view: ReachView,
    /// When the region was last found to be cut off from the providers.
    cut_off: Option<Timestamp>,
    /// A region is in trouble or drained, so what the others say must be fresh.
    is_watched: bool,
}

impl Fleet {
    /// Call it before each tick. It decides once a second.
    pub(super) fn judge_reach(&mut self, agreed: &AgreedHealth, configured: &ConfiguredFleet, now: Timestamp) {
        if now.since(self.reach.decided) < DECIDED_EVERY {
            return;
        }
        let now_ms = self.agreed.now_ms(now);
        let others = |within: Duration| -> Vec<&RegionReach> {
            let is_fresh = |at_ms: u64| Duration::from_millis(now_ms.saturating_sub(at_ms)) <= within;
            let others = agreed.reaches().filter(|(other, at_ms)| other.region != self.region && other.has_edges && is_fresh(*at_ms));
            others.map(|(other, _)| other).collect()
        };
        let peers = others(HEARD);
        let fresh = others(FRESH);
        let rounds = || self.edges.known.values().filter(|edge| now.since(edge.seen) <= EDGE_SILENT).map(|edge| &edge.checks[..]);
        self.uptime.set_checks(merge_checks(rounds()), &fresh, self.observed_at);

        let hosts = self.uptime.checks();
        let is_open = |other: &&&RegionReach| !other.withdrawn && !configured.is_drained(&other.region);
        let can_serve = |other: &&RegionReach| {
            !HostCheck::all_failed(&other.hosts) && !other.diagnoses.iter().any(|one| one.cause() == OutageCause::OurNetwork)
        };
        let cut_off = self.uptime.is_cut_off().then_some(now).or(self.reach.cut_off);
        let withdrawn = cut_off.is_some_and(|at| now.since(at) <= RETURNS_AFTER) && fresh.iter().filter(is_open).any(can_serve);
        // An outage of all providers is no reason to end a drain.
        let alternatives = fresh.iter().filter(is_open).filter(|other| can_serve(other) || HostCheck::all_failed(&hosts));
        let view = ReachView {
            diagnoses: self.uptime.diagnoses(),
            withdrawn,
            alternatives: alternatives.map(|other| other.region.clone()).collect(),
            has_peers: !peers.is_empty(),
            urgent: rounds().any(HostCheck::all_failed),
            reaches_hosts: hosts.iter().any(HostCheck::is_reached),
        };
        let own = RegionReach {
            region: self.region.clone(),
            has_edges: self.edges.active > 0,
            hosts,
            diagnoses: view.diagnoses.clone(),
            withdrawn,
        };
        let is_troubled =
            |one: &RegionReach| one.withdrawn || configured.is_drained(&one.region) || !one.hosts.iter().all(HostCheck::is_reached);
        let is_watched = view.has_peers && peers.into_iter().chain([&own]).any(is_troubled);
        self.reach = Reach { decided: now, own, view, cut_off, is_watched };
    }

    /// What the log should hear now.
    pub(super) fn reach_news(&self, agreed: &AgreedHealth, now: Timestamp) -> Option<RegionReach> {
        let own = &self.reach.own;
        let timeless = |one: &RegionReach| {
            let hosts = one.hosts.iter().filter(|host| !host.is_reached()).map(|host| HostCheck { at: 0, ..host.clone() }).collect();
            RegionReach { hosts, ..one.clone() }
        };
        let is_news = agreed.reaches().find(|(known, _)| known.region == self.region).map_or(own.has_edges, |(known, at_ms)| {
            let age = Duration::from_millis(self.agreed.now_ms(now).saturating_sub(at_ms));
            timeless(known) != timeless(own) || (own.has_edges && age >= if self.reach.is_watched { RENEWED } else { RENEWED_AT_REST })
        });
        (is_news && self.concludes).then(|| own.clone())
    }

    /// What each region says, the own one first, and whether that is recent.
    pub fn reaches<'a>(&'a self, agreed: &'a AgreedHealth, now: Timestamp) -> impl Iterator<Item = (&'a RegionReach, bool)> {
        let is_heard = move |at_ms: u64| Duration::from_millis(self.agreed.now_ms(now).saturating_sub(at_ms)) <= HEARD;
        let has_had_edges = self.reach.own.has_edges || agreed.reaches().any(|(known, _)| known.region == self.region);
        let others = agreed.reaches().filter(|(other, _)| other.region != self.region).map(move |(other, at_ms)| (other, is_heard(at_ms)));
        Some((&self.reach.own, true)).filter(|(own, _)| has_had_edges && !own.region.is_empty()).into_iter().chain(others)
    }
}

/// A little less than four ticks.
const DECIDED_EVERY: Duration = Duration::from_millis(900);
/// For so long, another region's word makes it a witness and a place for clients.
const FRESH: Duration = Duration::from_secs(15);
const RENEWED: Duration = Duration::from_secs(3);
/// A region is silent when it has not been heard for so long.
const HEARD: Duration = Duration::from_secs(150);
const RENEWED_AT_REST: Duration = Duration::from_secs(60);
/// A region must reach providers for so long before it takes clients again.
const RETURNS_AFTER: Duration = Duration::from_secs(10);

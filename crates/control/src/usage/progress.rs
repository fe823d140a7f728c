//! Which regions are behind with their reports. Pure.

use std::collections::{BTreeMap, BTreeSet};

use tidegate_admin::read::RegionProgress;
use tidegate_ledger::UnixMillis;
use tidegate_proto::v1::{EdgeStatus, UsageEdge};

/// Whether an edge may have older usage than is normal that it has not reported.
pub(super) fn is_behind(edge: &UsageEdge, now_ms: u64) -> bool {
    !edge.stopped && now_ms.saturating_sub(edge.until_ms) > BEHIND_MS
}

/// Whether counters that are raised to this region's totals now could end up wrong.
pub(super) fn is_in_flux(edges: &[UsageEdge], region: &str, now_ms: u64) -> bool {
    let is_late = |edge: &UsageEdge| now_ms.saturating_sub(edge.until_ms) > LATE_MS;
    edges.iter().any(|edge| edge.region == region && !edge.stopped && (edge.unsettled || is_late(edge)))
}

/// Every region that has edges or had some. `connected` shows those that serve and never report.
/// `without_usage` are the regions that have served requests, of which the store has none: only their Redis can have these.
pub(crate) fn regions(reported: &[UsageEdge], connected: &[EdgeStatus], without_usage: &[String], now_ms: u64) -> Vec<RegionProgress> {
    let reporting: BTreeSet<(&str, &str)> = reported.iter().filter(|edge| !edge.stopped).map(|edge| (&*edge.region, &*edge.name)).collect();
    let silent = connected.iter().filter(|edge| !reporting.contains(&(&*edge.region, &*edge.edge)));
    // A new edge gets time for its first report.
    let silent = silent.filter(|edge| now_ms.saturating_sub(edge.connected_since_ms) > BEHIND_MS);
    let reporting_since =
        |edge: &&EdgeStatus| reported.iter().any(|last| last.name == edge.edge && last.until_ms > edge.connected_since_ms);
    let silent = silent.filter(|edge| !reporting_since(edge));
    let silent: Vec<UsageEdge> =
        silent.map(|edge| UsageEdge { region: edge.region.clone(), name: edge.edge.clone(), ..UsageEdge::default() }).collect();
    let mut regions: BTreeMap<&str, (u64, Vec<String>)> = BTreeMap::new();
    for edge in reported.iter().chain(&silent) {
        let (until_ms, behind) = regions.entry(&edge.region).or_insert((now_ms, Vec::new()));
        if !edge.stopped {
            *until_ms = edge.until_ms.min(*until_ms);
        }
        behind.extend(is_behind(edge, now_ms).then(|| edge.name.clone()));
    }
    let unheard: Vec<&str> =
        without_usage.iter().map(String::as_str).filter(|region| !reported.iter().any(|edge| edge.region == *region)).collect();
    for region in &unheard {
        regions.entry(region).or_default();
    }
    let shown = |(region, (until_ms, edges_behind)): (&str, (u64, Vec<String>))| {
        let importing = unheard.contains(&region) || is_importing(reported, region, now_ms);
        RegionProgress {
            region: region.to_owned(),
            behind: importing || !edges_behind.is_empty(),
            complete_until: (until_ms != 0 && !importing).then(|| UnixMillis(until_ms).to_string()),
            edges_behind,
            importing,
            gaps: Vec::new(),
        }
    };
    regions.into_iter().map(shown).collect()
}

/// Whether a running edge says that the region's import is due, or the last one that reported did.
fn is_importing(reported: &[UsageEdge], region: &str, now_ms: u64) -> bool {
    let edges = || reported.iter().filter(|edge| edge.region == region);
    let running = edges().filter(|edge| !edge.stopped && !is_behind(edge, now_ms));
    running.chain(edges().max_by_key(|edge| edge.until_ms)).any(|edge| edge.importing)
}

/// An idle edge reports every 10 s.
const BEHIND_MS: u64 = 30_000;
const LATE_MS: u64 = 15_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_is_behind_while_an_edge_that_may_serve_does_not_report() {
        let edge = |region: &str, until_ms, stopped| UsageEdge {
            region: region.into(),
            name: format!("{region}-1"),
            until_ms,
            stopped,
            ..UsageEdge::default()
        };
        let reported = [edge("cut-off", 1_000, false), edge("current", 99_000, false), edge("stopped", 1_000, true)];
        let connected = |region: &str, connected_since_ms| EdgeStatus {
            region: region.into(),
            edge: format!("{region}-1"),
            connected_since_ms,
            ..EdgeStatus::default()
        };
        let regions = regions(&reported, &[connected("current", 0), connected("new", 90_000), connected("silent", 0)], &[], 100_000);
        let shown: Vec<_> = regions.iter().map(|one| (&*one.region, one.behind, one.complete_until.is_some())).collect();
        assert_eq!(shown, [("current", false, true), ("cut-off", true, true), ("silent", true, false), ("stopped", false, true)]);
        assert_eq!(regions[1].edges_behind, ["cut-off-1"]);
        assert_eq!(["cut-off", "current", "stopped"].map(|region| is_in_flux(&reported, region, 100_000)), [true, false, false]);
    }

    #[test]
    fn a_region_whose_usage_has_not_arrived_is_behind_from_the_start() {
        let reported = [UsageEdge { region: "eu".into(), until_ms: 99_000, ..UsageEdge::default() }];
        let regions = regions(&reported, &[], &["eu".into(), "us".into()], 100_000);
        let shown: Vec<_> = regions.iter().map(|one| (&*one.region, one.behind, one.importing)).collect();
        assert_eq!(shown, [("eu", false, false), ("us", true, true)]);
    }

    #[test]
    fn a_region_is_behind_while_an_edge_says_that_its_import_is_due() {
        let edge = |until_ms, stopped, importing| UsageEdge { region: "eu".into(), until_ms, stopped, importing, ..UsageEdge::default() };
        for (reported, expected) in [
            (vec![edge(98_000, false, true), edge(99_000, false, false)], true),
            (vec![edge(1_000, true, true)], true),
            (vec![edge(98_000, true, true), edge(99_000, false, false)], false),
        ] {
            let region = regions(&reported, &[], &[], 100_000).remove(0);
            assert_eq!([region.importing, region.behind, region.complete_until.is_none()], [expected; 3], "{reported:?}");
        }
    }
}

//! What is wrong with the gateway itself, and where. Overview, Map and Cluster all show these sentences. Pure.

use std::collections::BTreeMap;

use tidegate_admin::api::Edge;
use tidegate_admin::read::{FailureList, RegionRow, in_region};

use crate::control_plane::ControlPlane;
use crate::ui::format;

/// `plane` is absent on a standalone edge, and for a viewer who may not read the mesh.
pub(super) fn all(plane: Option<&ControlPlane>, regions: &[RegionRow], recent: &FailureList) -> Vec<String> {
    let mut faults = Vec::new();
    if let Some(plane) = plane {
        let of_nodes = plane.cluster.problems(&plane.status).into_iter().chain(plane.cluster.warnings());
        faults.extend(of_nodes.map(|text| format!("{}{}.", text[..1].to_uppercase(), &text[1..])));
        faults.extend(of_edges(plane, regions));
    }
    faults.extend(of_redis(recent));
    faults
}

fn of_edges(ControlPlane { cluster, edges, .. }: &ControlPlane, regions: &[RegionRow]) -> Vec<String> {
    let has_contact = |region: &String| !cluster.regions_without_contact.contains(region);
    let mut faults = by_region("Edges that have disconnected without notice", edges.lost.iter().filter(|edge| has_contact(&edge.region)));
    faults.extend(by_region("Edges that reject the newest configuration", edges.rejecting().map(|(edge, _)| edge)));
    if edges.edges.is_empty() {
        faults.push("No edge is connected.".to_owned());
        return faults;
    }
    for RegionRow { region, .. } in regions {
        if has_contact(region) && edges.edges.iter().all(|edge| edge.region != *region) {
            faults.push(format!("No edge is connected{}.", in_region(region)));
        }
    }
    faults
}

fn by_region<'a>(what: &str, edges: impl Iterator<Item = &'a Edge>) -> Vec<String> {
    let mut names = BTreeMap::<&str, Vec<&String>>::new();
    for edge in edges {
        names.entry(&edge.region).or_default().push(&edge.name);
    }
    names.iter().map(|(region, names)| format!("{what}{}: {}.", in_region(region), format::list(names, 3))).collect()
}

fn of_redis(recent: &FailureList) -> impl Iterator<Item = String> {
    recent.redis_by_region.iter().filter(|(_, redis)| redis.failing > 0).map(|(region, redis)| {
        let (what, error) = match &recent.quota_store_refusal {
            Some(error) => ("refuses writes", format!(" Its error: {error}.")),
            None => ("does not respond", String::new()),
        };
        let extent = if redis.edges > 1 { format!(", for {} of {} edges", redis.failing, redis.edges) } else { String::new() };
        let place = in_region(region);
        format!("Redis {what}{place}{extent}. Limits are counted in memory, and API keys that fail closed are rejected.{error}")
    })
}

//! Which feature levels the nodes and edges of a cluster support, and what follows from that. Pure.

use tidegate_proto::v1::EdgeStatus;
use tidegate_proto::{FeatureLevel, Problem};

use super::settings::Introduced;
use crate::log::proposer::FINALIZE_HELP;

/// What the other members and all connected edges support.
#[derive(Debug)]
pub(super) struct Support {
    pub(super) nodes: Vec<NodeSupport>,
    pub(super) edges: Vec<EdgeStatus>,
}

#[derive(Debug)]
pub(super) struct NodeSupport {
    pub(super) id: u64,
    pub(super) name: String,
    /// `None` when the node did not respond.
    pub(super) level: Option<FeatureLevel>,
}

impl Support {
    /// What keeps the cluster from `target`, each with what to do. Learners count too, because they read the same log.
    pub(super) fn blockers(&self, target: FeatureLevel) -> Vec<String> {
        let nodes = self.nodes.iter().filter_map(|NodeSupport { id, name, level }| match level {
            None => Some(format!("control node `{name}` does not respond: start it, or remove it with `tidegate control remove {id}`")),
            Some(level) if *level < target => Some(format!("control node `{name}` supports feature levels up to {level}: upgrade it")),
            Some(_) => None,
        });
        let edges = edges_below(&self.edges, target, FeatureLevel::V2).map(|edges| format!("{edges} must be upgraded"));
        nodes.chain(edges).collect()
    }

    /// Whether a cluster that shows no trace of level 2 in its log ran that release. `has_hints` says that its configuration suggests so. A node of
    /// level 1 always rules it out, because it would stop at the first entry of level 2.
    pub(super) fn suggests_level_2(&self, has_hints: bool) -> bool {
        let any = |level| self.nodes.iter().any(|node| node.level == level);
        !any(Some(FeatureLevel::V1)) && (has_hints || (any(Some(FeatureLevel::V2)) && !any(None)))
    }
}

/// Why a setting cannot be introduced in a cluster at level `current` with these edges; `None` when it can.
pub(super) fn problem_with(setting: Introduced, current: FeatureLevel, edges: &[EdgeStatus]) -> Option<Problem> {
    let Introduced { resource, path, value, level } = setting;
    let what = value.map_or_else(|| "this setting".to_owned(), |value| format!("`{value}`"));
    let (message, help) = if level > current {
        (format!("{what} needs feature level {level}, and the cluster is at level {current}"), format!("remove it, or {FINALIZE_HELP}"))
    } else {
        // An edge before 0.2.0 has level 1 or 2. It is taken to match a cluster of its own time, and to be the oldest in a finalized one.
        let unreported = if current <= FeatureLevel::V2 { current } else { FeatureLevel::V1 };
        let edges = edges_below(edges, level, unreported)?;
        (format!("{what} needs feature level {level}, which is not supported by {edges}"), "remove it, or upgrade those edges".to_owned())
    };
    Some(Problem { resource, path: path.to_owned(), message, help: vec![help] })
}

/// Names the edges that support less than `level`; `None` when there are none. An edge that reports no level counts as `unreported`.
pub(super) fn edges_below(edges: &[EdgeStatus], level: FeatureLevel, unreported: FeatureLevel) -> Option<String> {
    let below: Vec<_> = edges.iter().filter(|edge| FeatureLevel::new(edge.max_feature_level).unwrap_or(unreported) < level).collect();
    let names: Vec<_> = below.iter().take(NAMED_EDGES).map(|edge| format!("`{}` (version {})", edge.edge, edge.build)).collect();
    match below.len() {
        0 => None,
        1 => Some(format!("edge {}", names[0])),
        2..=NAMED_EDGES => Some(format!("edges {}", names.join(", "))),
        count => Some(format!("edges {} and {} more", names.join(", "), count - NAMED_EDGES)),
    }
}

/// `tidegate edges` lists the rest.
const NAMED_EDGES: usize = 5;

#[cfg(test)]
mod tests {
    use super::*;

    /// Levels as on the wire: 0 is a node that does not respond, or an edge that reports none.
    fn support(nodes: &[u32], edges: &[u32]) -> Support {
        let node = |(id, level): (u64, &u32)| NodeSupport { id, name: format!("c{id}"), level: FeatureLevel::new(*level) };
        let edge = |(at, level): (usize, &u32)| EdgeStatus {
            edge: format!("e{at}"),
            build: "0.1.0".into(),
            max_feature_level: *level,
            ..EdgeStatus::default()
        };
        Support { nodes: (1..).zip(nodes).map(node).collect(), edges: edges.iter().enumerate().map(edge).collect() }
    }

    #[test]
    fn every_member_and_edge_must_support_the_level() {
        type Levels = &'static [u32];
        let table: [(Levels, Levels, u32, &[&str]); 7] = [
            (&[], &[], 3, &[]),
            (&[3, 4], &[3, 4], 3, &[]),
            (&[3, 2], &[3], 3, &["`c2` supports feature levels up to 2: upgrade it"]),
            (
                &[0, 3],
                &[0],
                3,
                &["`c1` does not respond: start it, or remove it with `tidegate control remove 1`", "edge `e0` (version 0.1.0)"],
            ),
            (&[3], &[0; 7], 3, &["`e4` (version 0.1.0) and 2 more must be upgraded"]),
            (&[2, 3], &[0], 2, &[]),
            (&[1, 3], &[], 2, &["`c1` supports feature levels up to 1"]),
        ];
        for (nodes, edges, target, expected) in table {
            let blockers = support(nodes, edges).blockers(FeatureLevel::new(target).unwrap());
            let matches = blockers.len() == expected.len() && blockers.iter().zip(expected).all(|(blocker, text)| blocker.contains(text));
            assert!(matches, "{nodes:?} {edges:?} to {target}: {blockers:?}");
        }
    }

    #[test]
    fn level_2_is_assumed_only_where_no_node_of_level_1_can_be() {
        let table: [(&[u32], bool, bool); 8] = [
            (&[2, 2], false, true),
            (&[2, 3], false, true),
            (&[2, 1], false, false),
            (&[2, 0], false, false),
            (&[3, 3], false, false),
            (&[], false, false),
            (&[3, 0], true, true),
            (&[3, 1], true, false),
        ];
        for (nodes, has_hints, expected) in table {
            assert_eq!(support(nodes, &[]).suggests_level_2(has_hints), expected, "{nodes:?} {has_hints}");
        }
    }

    #[test]
    fn a_setting_needs_its_level_in_the_cluster_and_at_every_edge() {
        let table: [(u32, u32, &[u32], Option<&str>); 7] = [
            (2, 1, &[3], Some("the cluster is at level 1; remove it, or upgrade every control node and edge, then run")),
            (2, 2, &[0, 3], None),
            (2, 3, &[3], None),
            (2, 3, &[3, 0], Some("not supported by edge `e1` (version 0.1.0); remove it, or upgrade those edges")),
            (3, 2, &[3], Some("the cluster is at level 2")),
            (4, 4, &[4, 3], Some("not supported by edge `e1`")),
            (4, 4, &[], None),
        ];
        for (needed, current, edges, expected) in table {
            let setting = Introduced { resource: None, path: "a.b", value: None, level: FeatureLevel::new(needed).unwrap() };
            let problem = problem_with(setting, FeatureLevel::new(current).unwrap(), &support(&[], edges).edges).map(|one| one.to_string());
            assert_eq!(problem.is_some(), expected.is_some(), "{needed} at {current} with {edges:?}: {problem:?}");
            assert!(problem.iter().zip(expected).all(|(problem, text)| problem.contains(text)), "{problem:?}");
        }
    }
}

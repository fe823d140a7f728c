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
        let edges = edges_below(&self.edges, target).map(|edges| format!("{edges} must be upgraded"));
        nodes.chain(edges).collect()
    }
}

/// Why a setting cannot be introduced in a cluster at level `current` with these edges; `None` when it can.
pub(super) fn problem_with(setting: Introduced, current: FeatureLevel, edges: &[EdgeStatus]) -> Option<Problem> {
    let Introduced { resource, path, value, level } = setting;
    let what = value.map_or_else(|| "this setting".to_owned(), |value| format!("`{value}`"));
    let (message, help) = if level > current {
        (format!("{what} needs feature level {level}, and the cluster is at level {current}"), format!("remove it, or {FINALIZE_HELP}"))
    } else {
        let edges = edges_below(edges, level)?;
        (format!("{what} needs feature level {level}, which is not supported by {edges}"), "remove it, or upgrade those edges".to_owned())
    };
    Some(Problem { resource, path: path.to_owned(), message, help: vec![help] })
}

/// Names the edges that support less than `level`; `None` when there are none.
fn edges_below(edges: &[EdgeStatus], level: FeatureLevel) -> Option<String> {
    let below: Vec<_> = edges.iter().filter(|edge| edge.max_feature_level < level.get()).collect();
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

    /// Levels as on the wire: 0 is a node that does not respond.
    fn support(nodes: &[u32], edges: &[u32]) -> Support {
        let node = |(id, level): (u64, &u32)| NodeSupport { id, name: format!("c{id}"), level: FeatureLevel::new(*level) };
        let edge = |(at, level): (usize, &u32)| EdgeStatus {
            edge: format!("e{at}"),
            build: "0.6.0".into(),
            max_feature_level: *level,
            ..EdgeStatus::default()
        };
        Support { nodes: (1..).zip(nodes).map(node).collect(), edges: edges.iter().enumerate().map(edge).collect() }
    }

    #[test]
    fn every_member_and_edge_must_support_the_level() {
        type Levels = &'static [u32];
        let table: [(Levels, Levels, u32, &[&str]); 5] = [
            (&[], &[], 8, &[]),
            (&[8, 9], &[8, 9], 8, &[]),
            (&[8, 7], &[8], 8, &["`c2` supports feature levels up to 7: upgrade it"]),
            (
                &[0, 8],
                &[7],
                8,
                &["`c1` does not respond: start it, or remove it with `tidegate control remove 1`", "edge `e0` (version 0.6.0)"],
            ),
            (&[8], &[7; 7], 8, &["`e4` (version 0.6.0) and 2 more must be upgraded"]),
        ];
        for (nodes, edges, target, expected) in table {
            let blockers = support(nodes, edges).blockers(FeatureLevel::new(target).unwrap());
            let matches = blockers.len() == expected.len() && blockers.iter().zip(expected).all(|(blocker, text)| blocker.contains(text));
            assert!(matches, "{nodes:?} {edges:?} to {target}: {blockers:?}");
        }
    }

    #[test]
    fn a_setting_needs_its_level_in_the_cluster_and_at_every_edge() {
        let table: [(u32, u32, &[u32], Option<&str>); 4] = [
            (8, 7, &[8], Some("the cluster is at level 7; remove it, or upgrade every control node and edge, then run")),
            (8, 8, &[8], None),
            (8, 8, &[8, 7], Some("not supported by edge `e1` (version 0.6.0); remove it, or upgrade those edges")),
            (8, 8, &[], None),
        ];
        for (needed, current, edges, expected) in table {
            let setting = Introduced { resource: None, path: "a.b", value: None, level: FeatureLevel::new(needed).unwrap() };
            let problem = problem_with(setting, FeatureLevel::new(current).unwrap(), &support(&[], edges).edges).map(|one| one.to_string());
            assert_eq!(problem.is_some(), expected.is_some(), "{needed} at {current} with {edges:?}: {problem:?}");
            assert!(problem.iter().zip(expected).all(|(problem, text)| problem.contains(text)), "{problem:?}");
        }
    }
}

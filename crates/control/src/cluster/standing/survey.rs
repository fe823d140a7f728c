//! What follows from the responses of other nodes. Pure.

use tidegate_consensus::{MemberStatus, Tolerance};
use tidegate_proto::v1::{ClusterIdentity, ClusterRecord, FormerMember, NodeDescription};

pub(crate) struct Survey {
    pub(crate) own: NodeDescription,
    pub(crate) members: Vec<MemberStatus>,
    /// By Raft address.
    pub(crate) responses: Vec<(String, NodeDescription)>,
}

/// What another node's cluster is to ours.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kinship {
    Same,
    Predecessor,
    Successor,
    /// Another recovery of a cluster that ours comes from.
    Rival,
    Unrelated,
}

/// A backup from before clusters had UIDs has 0, and its cluster has got one in the migration. Then the ID alone decides.
fn has_predecessor(node: &NodeDescription, cluster: &ClusterIdentity) -> bool {
    let is_renamed = node.cluster.as_ref().is_some_and(|own| own.id != cluster.id);
    node.predecessors.iter().any(|earlier| earlier == cluster || (is_renamed && earlier.uid == 0 && earlier.id == cluster.id))
}

pub(crate) fn kinship(own: &NodeDescription, other: &NodeDescription) -> Kinship {
    let ours = own.cluster.clone().unwrap_or_default();
    let theirs = other.cluster.clone().unwrap_or_default();
    let has_replaced = has_predecessor(own, &theirs);
    let is_replaced = has_predecessor(other, &ours);
    match () {
        () if own.node_id == 0 || other.node_id == 0 => Kinship::Unrelated,
        // A new member has no UID until it has the state.
        () if ours.id == theirs.id && (ours.uid == theirs.uid || ours.uid == 0 || theirs.uid == 0) => Kinship::Same,
        // If two rivals have discarded each other, both must find the same winner.
        () if has_replaced && (!is_replaced || ours.uid < theirs.uid) => Kinship::Predecessor,
        () if is_replaced => Kinship::Successor,
        () if own.predecessors.iter().any(|cluster| other.predecessors.contains(cluster)) => Kinship::Rival,
        // A founder that was installed again, and has not heard of the recovery in time.
        () if theirs.uid != 0 && own.predecessors.iter().any(|cluster| cluster.id == theirs.id) => Kinship::Rival,
        // A cluster that was begun anew has no predecessor on record, so only the operator's file says so.
        () if other.configured_id == ours.id && !answers_to(other, &ours.id) => Kinship::Predecessor,
        () => Kinship::Unrelated,
    }
}

/// Whether a node's cluster has this ID, or replaces one that had it.
pub(crate) fn answers_to(node: &NodeDescription, id: &str) -> bool {
    node.cluster.iter().chain(&node.predecessors).any(|cluster| cluster.id == id)
}

impl Survey {
    pub(crate) fn responds(&self, member: &MemberStatus) -> bool {
        let is_it = |(address, node): &(String, NodeDescription)| {
            *address == member.address && node.node_id == member.id && kinship(&self.own, node) == Kinship::Same
        };
        member.id == self.own.node_id || self.responses.iter().any(is_it)
    }

    /// The nodes of this cluster that have described themselves, other than this one.
    pub(crate) fn fellows(&self) -> impl Iterator<Item = &NodeDescription> {
        let all = self.responses.iter().map(|(_, node)| node);
        all.filter(|node| kinship(&self.own, node) == Kinship::Same && node.node_id != self.own.node_id)
    }

    /// `None` without a quorum.
    pub(crate) fn tolerance(&self) -> Option<Tolerance> {
        let voters = self.members.iter().filter(|member| member.voter);
        let responding: Vec<&str> = voters.clone().filter(|voter| self.responds(voter)).map(|voter| &*voter.region).collect();
        // The leader may reach voters that this node does not.
        let has_leader = self.own.has_leader || self.fellows().any(|node| node.has_leader);
        Tolerance::of(voters.count(), &responding).or(has_leader.then_some(Tolerance { nodes: 0, regions: 0 }))
    }

    /// The former members of the regions that have not joined since a recovery.
    pub(crate) fn of_missing_regions<'a>(&'a self, record: &'a ClusterRecord) -> impl Iterator<Item = &'a FormerMember> {
        record.former_members.iter().filter(|former| self.members.iter().all(|member| member.region != former.region))
    }

    /// Each node of a related cluster once, with its address.
    pub(crate) fn outsiders(&self) -> Vec<(&str, &NodeDescription, Kinship)> {
        let mut all: Vec<_> = self.responses.iter().map(|(address, node)| (address.as_str(), node, kinship(&self.own, node))).collect();
        all.retain(|(.., kinship)| !matches!(kinship, Kinship::Same | Kinship::Unrelated));
        all.sort_by(|a, b| a.1.name.cmp(&b.1.name));
        all.dedup_by(|a, b| a.1.name == b.1.name);
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Clusters as a letter and a UID, the newest last.
    fn node(lineage: &str, configured: &str) -> NodeDescription {
        let mut predecessors: Vec<_> =
            lineage.split(' ').map(|word| ClusterIdentity { id: word[..1].to_owned(), uid: word[1..].parse().unwrap() }).collect();
        NodeDescription {
            node_id: 1,
            cluster: predecessors.pop(),
            predecessors,
            configured_id: configured.to_owned(),
            ..Default::default()
        }
    }

    #[test]
    fn only_a_recorded_predecessor_or_the_operators_file_makes_a_cluster_replace_another() {
        for (ours, theirs, configured, expected) in [
            ("a1", "a1", "a", Kinship::Same),
            ("a1 b2", "b0", "a", Kinship::Same),
            ("a1", "a2", "a", Kinship::Unrelated),
            ("a1 b2 c3", "a1", "a", Kinship::Predecessor),
            ("a1 b2", "a9", "a", Kinship::Rival),
            ("a0 b2", "a9", "a", Kinship::Predecessor),
            ("a9", "a0 b2", "a", Kinship::Successor),
            ("a0 a2", "a9", "a", Kinship::Rival),
            ("a1 b2", "c9", "c", Kinship::Unrelated),
            ("a1", "a1 b2", "a", Kinship::Successor),
            ("a1 b2", "a1 b3", "b", Kinship::Rival),
            ("a1 c3 b2", "a1 b2 c3", "a", Kinship::Predecessor),
            ("a1 b2 c3", "a1 c3 b2", "a", Kinship::Successor),
            ("b1", "a1", "b", Kinship::Predecessor),
        ] {
            assert_eq!(kinship(&node(ours, ""), &node(theirs, configured)), expected, "{ours}, {theirs}");
        }
    }
}

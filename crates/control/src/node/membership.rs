//! Automatic cluster formation: a node joins as soon as a peer belongs to the cluster, and bootstraps the cluster if none ever did.
//!
//! Two clusters with the same name would both serve edges and count limits. So a node bootstraps only after every peer has confirmed that
//! it belongs to no cluster. An unreachable peer or an empty volume is no proof. A member, or an edge with saved state, remembers the
//! cluster and prevents a second bootstrap.
//!
//! A node that was removed because its region was scaled down joins again when it is restarted. A node that is removed while it runs stays
//! out.

use std::sync::Arc;
use std::time::Duration;

use tidegate_consensus::{PeerMembership, PeerResponse, Role, Status};
use tidegate_proto::v1::DescribeRequest;
use tidegate_runtime::Shutdown;
use tidegate_runtime::backoff::{Backoff, BackoffBounds};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::admin::Admin;
use crate::cluster::standing::{Standing, answers_to};
use crate::cluster::transition::Transition;

/// The cluster that a node is to belong to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AutoJoin {
    /// Its name.
    pub cluster_id: String,
    /// Whether this node may found it. Only one node of a mesh may.
    pub may_bootstrap: bool,
    /// How long edges that remember the cluster have to speak up before it is bootstrapped. It counts from when all peers respond: until then,
    /// an edge may have tried only nodes that were down.
    pub bootstrap_delay: Duration,
}

/// What a node that belongs to no cluster does next.
#[derive(Debug, Clone, PartialEq, Eq)]
enum NextStep {
    /// Ask these members for a place.
    Join(Vec<String>),
    Bootstrap,
    /// Ask again later; the reason is for people.
    Wait(String),
}

/// Decides from what the peers have said. `remembered` is the cluster of an edge that has connected to this node, and `waited` is how long edges have
/// had time to connect.
fn next_step(wish: &AutoJoin, responses: &[PeerResponse], remembered: Option<&str>, waited: Duration) -> NextStep {
    let mut members = Vec::new();
    let mut silent = Vec::new();
    let mut stranger = None;
    let mut memory = remembered.map(str::to_owned);
    for PeerResponse { address, membership } in responses {
        match membership {
            Ok(PeerMembership::Member(cluster)) if *cluster == wish.cluster_id => members.push(address.clone()),
            Ok(PeerMembership::Member(other)) => {
                stranger = Some(format!("{address} belongs to cluster `{other}`, and this node is to belong to `{}`", wish.cluster_id));
            }
            Ok(PeerMembership::None { remembered }) => memory = memory.or_else(|| remembered.clone()),
            Err(why) => silent.push(format!("{address} ({why})")),
        }
    }
    if !members.is_empty() {
        return NextStep::Join(members);
    }
    if let Some(why) = stranger {
        return NextStep::Wait(why);
    }
    if let Some(cluster) = memory {
        return NextStep::Wait(format!(
            "edges follow cluster `{cluster}`, and no control node has its data any more: restore a backup with `tidegate control restore FILE \
             --cluster-id NAME`, or begin anew with `tidegate control init --cluster-id NAME`; NAME must be a new one"
        ));
    }
    if !wish.may_bootstrap {
        let unknown = if silent.is_empty() { String::new() } else { format!("; no response from {}", silent.join(", ")) };
        return NextStep::Wait(format!("no peer belongs to a cluster yet, and another node is to found it{unknown}"));
    }
    if !silent.is_empty() {
        return NextStep::Wait(format!(
            "the cluster is bootstrapped when every peer has reported that it belongs to none; no response from {}",
            silent.join(", ")
        ));
    }
    if waited < wish.bootstrap_delay {
        return NextStep::Wait("no peer belongs to a cluster; waiting briefly for edges that remember one".to_owned());
    }
    NextStep::Bootstrap
}

/// Whether a node is a member of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Membership {
    /// It has heard a leader since its start.
    Member,
    /// It was a member when it stopped, and has heard from nobody yet.
    Remembered,
    /// It was never a member, or was removed while it was away.
    None,
}

fn membership(status: &Status) -> Membership {
    match status {
        Status { node_id: 0, .. } | Status { role: Role::Removed, .. } => Membership::None,
        Status { millis_since_leader: Some(_), .. } => Membership::Member,
        _ => Membership::Remembered,
    }
}

/// Brings a node into its cluster.
pub(super) struct Entry {
    pub(super) standing: Arc<Standing>,
    pub(super) admin: Admin,
    /// Why it has no place yet, for people.
    pub(super) waits: watch::Sender<String>,
}

impl Entry {
    /// Works until the node has a place, or stops.
    pub(super) async fn run(self, transition: Option<Transition>, wish: Option<AutoJoin>, shutdown: Shutdown) {
        let entering = async {
            let mut backoff = Backoff::new(ASK, fastrand::u64(..));
            while let Some(transition) = &transition
                && let Err(why) = self.finish(transition).await
            {
                self.wait(Some(why), &mut backoff).await;
            }
            let mut all_up_since = None;
            while let Some(wish) = &wish {
                let why = match membership(&self.standing.consensus.status()) {
                    Membership::Member => break,
                    Membership::Remembered => None,
                    Membership::None => self.take_step(wish, &mut all_up_since).await,
                };
                self.wait(why, &mut backoff).await;
            }
            self.waits.send_replace(String::new());
        };
        // What is dropped half-way is finished by the next start: the disk says how far it came.
        tokio::select! {
            () = shutdown.requested() => {}
            () = entering => {}
        }
    }

    async fn wait(&self, why: Option<String>, backoff: &mut Backoff) {
        if let Some(why) = why.filter(|why| *why != *self.waits.borrow()) {
            tracing::info!(cluster = self.standing.configured_id, "waiting for a place: {why}");
            self.waits.send_replace(why);
        }
        sleep(backoff.next_wait()).await;
    }

    async fn finish(&self, transition: &Transition) -> Result<(), String> {
        let Standing { consensus, directory, changing, .. } = &*self.standing;
        match transition {
            Transition::Recover { cluster_id, actor, reason } => {
                let _changing = changing.lock().await;
                self.admin.finish_recovery(cluster_id, actor, reason).await.map_err(|error| error.message)?;
            }
            Transition::Rejoin { peers } => consensus.join_through(peers).await.map(drop).map_err(|error| error.to_string())?,
        }
        tracing::info!(cluster = consensus.status().cluster_id, "this node belongs to the new cluster");
        Transition::finish(directory).map_err(|error| error.to_string())
    }

    /// Asks the peers and does what follows from their responses. When the node has to wait, returns the reason.
    async fn take_step(&self, wish: &AutoJoin, all_up_since: &mut Option<Instant>) -> Option<String> {
        let consensus = &self.standing.consensus;
        let caller = self.standing.learned.lock().member_address.clone();
        let responses = consensus.ask_peers(caller).await;
        let wish = &AutoJoin { cluster_id: self.newest_id(&wish.cluster_id, &responses).await, ..*wish };
        let all_up = responses.iter().all(|response| response.membership.is_ok());
        *all_up_since = all_up.then(|| all_up_since.unwrap_or_else(Instant::now));
        let waited = all_up_since.map_or(Duration::ZERO, |since| since.elapsed());
        let was_removed = consensus.status().role == Role::Removed;
        let outcome = match next_step(wish, &responses, consensus.remembered_cluster().as_deref(), waited) {
            NextStep::Join(members) => consensus.join_through(&members).await.map(|node_id| {
                tracing::info!(cluster = wish.cluster_id, node_id, "joined the cluster");
            }),
            // This node has the log of its cluster, which only the other members can continue.
            NextStep::Bootstrap if was_removed => {
                return Some("the node was removed from its cluster, and no peer belongs to it".to_owned());
            }
            NextStep::Bootstrap => consensus.init(&wish.cluster_id).await.map(|()| {
                tracing::info!(cluster = wish.cluster_id, "bootstrapped the cluster");
            }),
            NextStep::Wait(why) => return Some(why),
        };
        outcome.err().map(|error| error.to_string())
    }

    /// The configured cluster, or the last of its successors that a peer belongs to.
    async fn newest_id(&self, configured: &str, responses: &[PeerResponse]) -> String {
        let mut newest = configured;
        for PeerResponse { address, membership } in responses {
            if let Ok(PeerMembership::Member(other)) = membership
                && other != newest
                && (self.standing.describe)(address.clone(), DescribeRequest::default()).await.is_ok_and(|node| answers_to(&node, newest))
            {
                newest = other;
            }
        }
        newest.to_owned()
    }
}

/// Pods of a new StatefulSet come up within seconds of each other.
const ASK: BackoffBounds = BackoffBounds { base: Duration::from_millis(250), cap: Duration::from_secs(2) };
/// Edges that have lost their control nodes try again at least every ten seconds.
pub const BOOTSTRAP_DELAY: Duration = Duration::from_secs(12);

#[cfg(test)]
mod tests {
    use super::*;

    fn wish(may_bootstrap: bool) -> AutoJoin {
        AutoJoin { cluster_id: "mesh".into(), may_bootstrap, bootstrap_delay: Duration::from_secs(10) }
    }

    fn says(address: &str, membership: Result<PeerMembership, &str>) -> PeerResponse {
        PeerResponse { address: address.into(), membership: membership.map_err(str::to_owned) }
    }

    fn member(cluster: &str) -> Result<PeerMembership, &'static str> {
        Ok(PeerMembership::Member(cluster.into()))
    }

    fn none() -> Result<PeerMembership, &'static str> {
        Ok(PeerMembership::None { remembered: None })
    }

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn a_node_looks_for_a_place_when_it_has_none_at_its_start() {
        let member = Status { node_id: 4, role: Role::Follower, ..Status::default() };
        let table = [
            ("new", Status::default(), Membership::None),
            ("started again", member.clone(), Membership::Remembered),
            ("follows a leader", Status { millis_since_leader: Some(3), ..member.clone() }, Membership::Member),
            ("taken out while it was away", Status { role: Role::Removed, ..member }, Membership::None),
        ];
        for (what, status, expected) in table {
            assert_eq!(membership(&status), expected, "{what}");
        }
    }

    #[test]
    fn whoever_finds_a_member_joins_it() {
        let responses = [says("a", none()), says("b", member("mesh")), says("c", Err("no answer"))];
        for may_bootstrap in [true, false] {
            assert_eq!(next_step(&wish(may_bootstrap), &responses, None, Duration::ZERO), NextStep::Join(vec!["b".into()]));
        }
    }

    #[test]
    fn the_bootstrap_node_bootstraps_when_all_have_said_that_there_is_none() {
        assert_eq!(next_step(&wish(true), &[says("a", none()), says("b", none())], None, LONG), NextStep::Bootstrap);
        assert_eq!(next_step(&wish(true), &[], None, LONG), NextStep::Bootstrap, "a mesh of one node");
    }

    #[test]
    fn what_stops_a_founding_is_said() {
        let remembers = Ok(PeerMembership::None { remembered: Some("mesh".into()) });
        let table = [
            ("not the founder", wish(false), vec![says("a", none())], None, LONG, "another node is to found it"),
            ("silence", wish(true), vec![says("a", none()), says("b", Err("no response within 5 s"))], None, LONG, "no response from b"),
            ("another cluster", wish(true), vec![says("a", member("old"))], None, LONG, "a belongs to cluster `old`"),
            ("an edge here", wish(true), vec![says("a", none())], Some("mesh"), LONG, "edges follow cluster `mesh`"),
            ("an edge elsewhere", wish(true), vec![says("a", remembers)], None, LONG, "edges follow cluster `mesh`"),
            ("too early", wish(true), vec![says("a", none())], None, Duration::from_secs(1), "waiting briefly"),
        ];
        for (what, wish, responses, remembered, waited, reason) in table {
            match next_step(&wish, &responses, remembered, waited) {
                NextStep::Wait(why) => assert!(why.contains(reason), "{what}: {why}"),
                other => panic!("{what}: {other:?}"),
            }
        }
    }
}

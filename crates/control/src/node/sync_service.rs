//! The sync service: one stream per edge.
//!
//! A stream is one task. It reads messages of the edge at any time. It makes the next message to the edge only when the connection has taken nearly
//! all earlier ones, so that an edge that reads slowly takes no more memory than `backpressure` allows. The stream of an edge that reads nothing for a minute
//! ends.

mod admission;
mod backpressure;
mod change_spans;

use std::sync::Arc;
use std::time::Duration;

use tidegate_proto::v1::sync_server::Sync;
use tidegate_proto::v1::{
    ClusterIdentity, ControlMessage, EdgeMessage, EdgesReply, EdgesRequest, FindOwnerReply, FindOwnerRequest, FreshnessReply,
    FreshnessRequest, GoAway, HealthReport, Hello, KeyInfo, ManageReply, ManageRequest, QueryEdgesReply, QueryEdgesRequest, RecordToken,
    RecordsReturned, ReturnRecords, ShareReports, SyncAddress, TokenReported, Welcome, control_message, edge_message,
};
use tidegate_proto::{FeatureLevel, Kind, OLDEST_VERSION};
use tidegate_runtime::mesh::{Peer, Role};
use tidegate_runtime::{Clock, Tasks};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

pub use admission::SyncLimits;
use admission::{Admission, Seat};
use backpressure::Pace;
use change_spans::ChangeSpans;

use crate::admin::Admin;
use crate::log::published::Published;
use crate::sync::publisher::{BOOKMARK_EVERY_MS, Cursor, Followers, Introduction, Step, stands_for};

/// What this node says of itself to edges.
#[derive(Debug, Clone)]
pub struct Presence {
    /// The cluster; an edge of another one is rejected.
    pub cluster_id: String,
    /// Name of this node.
    pub node: String,
    /// Its region.
    pub region: String,
    /// Version of this build.
    pub build: String,
}

/// Takes in what edges report of health.
pub type TakeReport = Arc<dyn Fn(&Introduction, HealthReport) + Send + std::marker::Sync>;

/// Passes on what edges report of limits that span regions.
pub type TakeShares = Arc<dyn Fn(&Introduction, ShareReports) + Send + std::marker::Sync>;

/// How old what this node serves may be, milliseconds: the time since it last knew that it is up to date.
pub type Staleness = Arc<dyn Fn() -> u64 + Send + std::marker::Sync>;

/// The control nodes of the cluster, as edges reach them.
pub type ControlNodes = Arc<dyn Fn() -> Vec<SyncAddress> + Send + std::marker::Sync>;

/// What the service works with.
pub struct SyncParts {
    /// Who this node is; asked anew for each stream, as the cluster may be initialised after the listener is up.
    pub presence: Arc<dyn Fn() -> Option<Presence> + Send + std::marker::Sync>,
    /// Called with the cluster of an edge that connects while this node belongs to none.
    pub remember: Arc<dyn Fn(&str) + Send + std::marker::Sync>,
    /// Called with the cluster of any other edge that connects.
    pub note_followed: Arc<dyn Fn(ClusterIdentity) + Send + std::marker::Sync>,
    /// The agreed state.
    pub published: Published,
    /// The edges that follow this node.
    pub followers: Followers,
    /// Where reports go.
    pub take_report: TakeReport,
    /// Where reports about shared limits go.
    pub take_shares: TakeShares,
    /// See [`Staleness`].
    pub staleness: Staleness,
    /// See [`ControlNodes`].
    pub control_nodes: ControlNodes,
    /// False if its only edge is in the same process, so that there are no regions.
    pub is_mesh: bool,
    /// Handles the requests that management keys send through edges.
    pub admin: Admin,
    /// Bounds.
    pub limits: SyncLimits,
    /// Time.
    pub clock: Clock,
    /// Owns the streams' tasks.
    pub tasks: Tasks,
}

/// The service; mount it with `SyncServer::new`.
pub struct SyncService {
    parts: Arc<SyncParts>,
    admission: Admission,
    snapshots: Arc<Semaphore>,
    /// Each search asks all edges, and any client can cause one.
    searches: Semaphore,
    clock: Clock,
}

impl SyncService {
    /// A service over these parts.
    pub fn new(parts: SyncParts) -> Self {
        let clock = parts.clock;
        Self {
            admission: Admission::new(parts.limits, clock),
            snapshots: Arc::new(Semaphore::new(parts.limits.snapshots)),
            searches: Semaphore::new(2),
            clock,
            parts: Arc::new(parts),
        }
    }
}

#[tonic::async_trait]
impl Sync for SyncService {
    type FollowStream = ReceiverStream<Result<ControlMessage, Status>>;

    async fn follow(&self, request: Request<Streaming<EdgeMessage>>) -> Result<Response<Self::FollowStream>, Status> {
        let seat = self.admission.admit().map_err(|why| Status::resource_exhausted(why.to_string()))?;
        let peer = request.extensions().get::<Peer>().cloned();
        let mut incoming = request.into_inner();
        let mut hello = match timeout(HELLO_TIMEOUT, incoming.message()).await {
            Ok(Ok(Some(EdgeMessage { body: Some(edge_message::Body::Hello(hello)) }))) => hello,
            Ok(Ok(_)) => return Err(Status::invalid_argument("a stream begins with `Hello`")),
            Ok(Err(status)) => return Err(status),
            Err(_elapsed) => return Err(Status::deadline_exceeded("no `Hello` came in time")),
        };
        let Some(presence) = (self.parts.presence)() else {
            if !hello.cluster_id.is_empty() {
                (self.parts.remember)(&hello.cluster_id);
            }
            return Err(Status::unavailable(NO_CLUSTER));
        };
        check_version(&hello, &presence)?;
        if !self.parts.published.load().is_migrated() {
            return Err(Status::unavailable("the data of this control node is not migrated yet"));
        }
        let followed = ClusterIdentity { id: hello.cluster_id.clone(), uid: hello.cluster_uid };
        if self.parts.published.load().has_replaced(&followed) {
            // Its position is one in another log.
            hello = Hello { cluster_id: String::new(), cluster_uid: 0, resume: None, ..hello };
        } else {
            (self.parts.note_followed)(followed);
        }
        let introduction = introduced(&hello, peer.as_ref(), &presence)?;
        check_cluster_uid(&hello, self.parts.published.load().cluster_uid())?;
        let cursor = Cursor::resume(&introduction.edge, hello.resume.as_ref(), &self.parts.published.load());
        tracing::info!(
            edge = %introduction.edge,
            region = %introduction.region,
            address = %introduction.address,
            resumes = cursor.sent(),
            "an edge follows"
        );
        // One message in flight besides what HTTP/2 holds: the next one is made when this one was taken.
        let (outgoing, stream) = mpsc::channel(1);
        let conversation = Conversation {
            spans: ChangeSpans::new(cursor.sent(), &self.parts.published, &introduction.edge),
            parts: Arc::clone(&self.parts),
            snapshots: Arc::clone(&self.snapshots),
            clock: self.clock,
            presence,
            introduction,
            cursor,
            incoming,
            outgoing,
            pace: Pace::new(peer.map(|peer| peer.carried).unwrap_or_default()),
            permit: None,
            told_nodes: Vec::new(),
            _seat: seat,
        };
        self.parts.tasks.spawn("sync-stream", conversation.run());
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn freshness(&self, _: Request<FreshnessRequest>) -> Result<Response<FreshnessReply>, Status> {
        let presence = (self.parts.presence)().ok_or_else(|| Status::unavailable(NO_CLUSTER))?;
        // The staleness of a node that has never heard a leader counts from its start.
        let is_current = self.parts.admin.hears_leader() && (self.parts.staleness)() < CURRENT_MS;
        let cluster_uid = self.parts.published.load().cluster_uid();
        Ok(Response::new(FreshnessReply { cluster_id: presence.cluster_id, cluster_uid, is_current }))
    }

    async fn edges(&self, request: Request<EdgesRequest>) -> Result<Response<EdgesReply>, Status> {
        deny_edges(&request)?;
        let asked = request.into_inner();
        if asked.revoked > 0 {
            let limit = Duration::from_millis(u64::from(asked.wait_ms)).min(LONGEST_WAIT);
            self.parts.followers.revoked(asked.revoked, limit).await;
        }
        let now_ms = self.clock.unix_millis();
        Ok(Response::new(EdgesReply {
            edges: self.parts.followers.statuses(now_ms),
            gone: self.parts.followers.gone(now_ms),
            max_feature_level: FeatureLevel::NEWEST.get(),
            disk_full: Some(self.parts.admin.is_disk_full()),
        }))
    }

    async fn query_edges(&self, request: Request<QueryEdgesRequest>) -> Result<Response<QueryEdgesReply>, Status> {
        deny_edges(&request)?;
        Ok(Response::new(QueryEdgesReply { results: self.parts.followers.query(request.get_ref()).await }))
    }

    async fn find_owner(&self, request: Request<FindOwnerRequest>) -> Result<Response<FindOwnerReply>, Status> {
        let _turn = timeout(SEARCH_WAIT, self.searches.acquire()).await.map_err(|_| Status::resource_exhausted("too many searches"))?;
        let found = tidegate_admin::read::ReadSource::explain(&self.parts.admin, &request.get_ref().generation_id).await;
        Ok(Response::new(FindOwnerReply { key: found.map(|found| found.request.key).unwrap_or_default() }))
    }

    async fn report_token(&self, request: Request<RecordToken>) -> Result<Response<TokenReported>, Status> {
        self.parts.admin.record_token(request.into_inner()).await.map_err(|error| Status::unavailable(error.message))?;
        Ok(Response::new(TokenReported {}))
    }

    async fn give_back(&self, request: Request<ReturnRecords>) -> Result<Response<RecordsReturned>, Status> {
        let taken = self.parts.admin.take_back(request.into_inner().records).await.map_err(|error| Status::unavailable(error.message))?;
        if taken > 0 {
            tracing::info!(records = taken, "an edge has returned revocations and other decisions that the restore had lost");
        }
        Ok(Response::new(RecordsReturned {}))
    }

    async fn manage(&self, request: Request<ManageRequest>) -> Result<Response<ManageReply>, Status> {
        let through = match request.extensions().get::<Peer>().and_then(|peer| peer.name.as_ref()) {
            Some(name) if name.role() != Role::Edge => return Err(Status::permission_denied(format!("{name} is not an edge"))),
            Some(name) => name.name().to_owned(),
            None => "an edge without a certificate".to_owned(),
        };
        Ok(Response::new(self.parts.admin.manage(&through, request.into_inner()).await))
    }
}

fn deny_edges<T>(request: &Request<T>) -> Result<(), Status> {
    match request.extensions().get::<Peer>().and_then(|peer| peer.name.as_ref()) {
        Some(name) if name.role() == Role::Edge => Err(Status::permission_denied("edges do not ask for edges")),
        Some(_) | None => Ok(()),
    }
}

/// Rejects an edge that is older than the previous release. It would ignore settings and restrictions that it does not know.
fn check_version(hello: &Hello, presence: &Presence) -> Result<(), Status> {
    if hello.max_feature_level >= FeatureLevel::OLDEST.get() {
        return Ok(());
    }
    let shortened = |text: &str| text[..text.floor_char_boundary(NAME_BYTES)].to_owned();
    let reason = format!(
        "edge `{}` has version {}, and control node `{}` of version {} needs {OLDEST_VERSION} or newer: upgrade the edge",
        shortened(&hello.edge_id),
        shortened(&hello.build),
        presence.node,
        presence.build
    );
    tracing::warn!(reason, "rejected an edge that is too old");
    Err(Status::failed_precondition(reason))
}

/// Who the edge is: its certificate counts more than what the edge says itself.
fn introduced(hello: &Hello, peer: Option<&Peer>, presence: &Presence) -> Result<Introduction, Status> {
    if !hello.cluster_id.is_empty() && hello.cluster_id != presence.cluster_id {
        return Err(Status::failed_precondition(format!(
            "this control node belongs to cluster `{}`, the edge follows `{}`; if both were restored from one mesh, run \
             `tidegate control rejoin --discard-other-recovery`; otherwise remove its state directory",
            presence.cluster_id, hello.cluster_id
        )));
    }
    let mut edge = hello.edge_id.clone();
    let mut region = hello.region.clone();
    if let Some(name) = peer.and_then(|peer| peer.name.as_ref()) {
        if name.role() != Role::Edge {
            return Err(Status::permission_denied(format!("{name} is not an edge")));
        }
        region = name.region().to_owned();
        if !stands_for(name.name(), &edge) {
            edge = name.name().to_owned();
        }
    }
    if edge.is_empty() || edge.len() > NAME_BYTES || region.len() > NAME_BYTES || hello.build.len() > NAME_BYTES {
        return Err(Status::invalid_argument("an edge has a name, and name, region and build have at most 256 bytes"));
    }
    let address = peer.map(|peer| peer.address.to_string()).unwrap_or_default();
    let max_feature_level = hello.max_feature_level;
    Ok(Introduction { edge, region, build: hello.build.clone(), max_feature_level, address, instance: hello.instance })
}

/// Rejects an edge of an earlier cluster of the same name. It would replace its keys and configuration with those of this cluster.
fn check_cluster_uid(hello: &Hello, own: u64) -> Result<(), Status> {
    if hello.cluster_uid == 0 || hello.cluster_uid == own {
        return Ok(());
    }
    Err(Status::failed_precondition(format!(
        "the edge follows another cluster named `{}`; restore a backup of that cluster, or remove the edge's state directory and restart it to \
         follow this one",
        hello.cluster_id
    )))
}

/// One stream. Ends when the edge leaves or stops reading, when it is sent away, and when the node shuts down.
struct Conversation {
    parts: Arc<SyncParts>,
    snapshots: Arc<Semaphore>,
    clock: Clock,
    presence: Presence,
    introduction: Introduction,
    cursor: Cursor,
    spans: ChangeSpans,
    incoming: Streaming<EdgeMessage>,
    outgoing: mpsc::Sender<Result<ControlMessage, Status>>,
    pace: Pace,
    /// Held from the beginning of a snapshot to its end.
    permit: Option<OwnedSemaphorePermit>,
    /// The control nodes that the edge knows of.
    told_nodes: Vec<SyncAddress>,
    _seat: Seat,
}

impl Conversation {
    async fn run(mut self) {
        let followers = self.parts.followers.clone();
        let follower = followers.join(self.introduction.clone(), self.clock.unix_millis());
        follower.respond(control_message::Body::Welcome(self.welcome()));
        let mut states = self.parts.published.watch();
        let shutdown = self.parts.tasks.shutdown().clone();
        let outgoing = self.outgoing.clone();
        let mut slot = None;
        let mut room = false;
        let mut stalled = Instant::now() + STALL;
        let expires = Instant::now() + self.parts.limits.age(fastrand::f64());
        let mut wake = Instant::now();
        let mut asked_away = false;
        loop {
            // All branches are cancel-safe: tonic's reader and the channel's reservation keep what they have, the watch channel and the mail are
            // states that last, and the rest are timers.
            tokio::select! {
                biased;
                () = shutdown.requested(), if !asked_away => {
                    asked_away = true;
                    follower.go_away(GoAway { reason: "this control node shuts down".to_owned(), ..GoAway::default() });
                }
                () = sleep_until(expires), if !asked_away => {
                    asked_away = true;
                    follower.go_away(GoAway { reason: "streams are renewed now and then".to_owned(), ..GoAway::default() });
                }
                said = self.incoming.message() => match said {
                    Ok(Some(message)) => self.hear(&follower, message),
                    Ok(None) | Err(_) => break,
                },
                () = self.pace.has_room(), if slot.is_none() && !room => room = true,
                reserved = outgoing.reserve(), if slot.is_none() && room => match reserved {
                    Ok(free) => slot = Some(free),
                    Err(_closed) => break,
                },
                () = sleep_until(stalled), if slot.is_none() => {
                    tracing::warn!(edge = %self.introduction.edge, "an edge has read nothing for a minute; closing its stream");
                    break;
                }
                () = follower.mail.notified(), if slot.is_some() => {}
                changed = states.changed(), if slot.is_some() => if changed.is_err() { break },
                () = sleep_until(wake), if slot.is_some() => {}
            }
            let Some(free) = slot.take() else { continue };
            if let Some((message, ends)) = follower.take_mail() {
                room = false;
                follower.waiting(self.pace.hand(&message));
                free.send(Ok(message));
                stalled = Instant::now() + STALL;
                if ends == crate::sync::publisher::Ends::Stream {
                    break;
                }
                continue;
            }
            let now_ms = self.clock.unix_millis();
            let state = states.borrow_and_update().clone();
            match self.cursor.next(&state, now_ms) {
                Step::Send(mut message) => {
                    if let Some(control_message::Body::Bookmark(bookmark)) = &mut message.body {
                        bookmark.stale_ms = (self.parts.staleness)();
                        bookmark.control_nodes = self.changed_nodes();
                        bookmark.edge_regions = self.edge_regions();
                    }
                    room = false;
                    follower.waiting(self.pace.hand(&message));
                    free.send(Ok(*message));
                    stalled = Instant::now() + STALL;
                    follower.sent(self.cursor.sent());
                    if self.cursor.sent() == state.applied() {
                        self.spans.sent(&state, &self.parts.published, &self.introduction);
                    }
                    if !self.cursor.in_snapshot() {
                        self.permit = None;
                    }
                }
                Step::NeedsSnapshot => {
                    slot = Some(free);
                    match Arc::clone(&self.snapshots).try_acquire_owned() {
                        Ok(permit) => {
                            self.permit = Some(permit);
                            self.cursor.begin_snapshot(&state);
                            wake = Instant::now();
                        }
                        // Other edges are getting their snapshots, which take a second or so.
                        Err(_none_free) => wake = Instant::now() + SNAPSHOT_POLL,
                    }
                }
                Step::Idle { until_ms } => {
                    slot = Some(free);
                    wake = Instant::now() + Duration::from_millis(until_ms.saturating_sub(now_ms).min(BOOKMARK_EVERY_MS));
                }
            }
        }
        followers.leave(&follower, self.clock.unix_millis());
        tracing::info!(edge = %self.introduction.edge, "an edge disconnected");
    }

    fn hear(&mut self, follower: &Arc<crate::sync::publisher::Follower>, message: EdgeMessage) {
        let now_ms = self.clock.unix_millis();
        let followers = &self.parts.followers;
        match message.body {
            Some(edge_message::Body::Ack(ack)) => {
                self.spans.acknowledged(ack);
                followers.acknowledged(follower, ack, now_ms);
            }
            Some(edge_message::Body::Nack(nack)) => {
                let resource = nack.resource.as_ref().map(|id| format!("{} `{}`", id.kind, id.name)).unwrap_or_default();
                tracing::warn!(
                    edge = %self.introduction.edge,
                    index = nack.index,
                    stage = %nack.stage,
                    %resource,
                    reason = %nack.reason,
                    "an edge rejects the configuration"
                );
                if nack.stage != "key" {
                    self.spans.rejected(nack.index);
                }
                followers.rejected(follower, nack, now_ms);
            }
            Some(edge_message::Body::HealthReport(report)) => {
                follower.heard(now_ms);
                (self.parts.take_report)(&self.introduction, report);
            }
            Some(edge_message::Body::ShareReports(reports)) => {
                follower.heard(now_ms);
                (self.parts.take_shares)(&self.introduction, reports);
            }
            Some(edge_message::Body::QueryResult(result)) => follower.take_query_result(result),
            // The edge closes the stream then.
            Some(edge_message::Body::Goodbye(_)) => follower.goodbye(),
            Some(edge_message::Body::RequestCounts(counts)) => follower.record_counts(counts, now_ms),
            Some(edge_message::Body::KeyMiss(miss)) => {
                follower.heard(now_ms);
                let state = self.parts.published.load();
                let key = state.get(Kind::Key, &miss.public_id).map(|resource| resource.as_ref().clone());
                follower.respond(control_message::Body::KeyInfo(KeyInfo { public_id: miss.public_id, key, index: state.applied() }));
            }
            // A second introduction changes nothing; acknowledgements of usage are not for this service.
            Some(edge_message::Body::Hello(_) | edge_message::Body::UsageAck(_)) | None => follower.heard(now_ms),
        }
    }

    /// Empty unless they differ from what the edge was told last.
    fn changed_nodes(&mut self) -> Vec<SyncAddress> {
        let nodes = (self.parts.control_nodes)();
        if nodes == self.told_nodes {
            return Vec::new();
        }
        self.told_nodes.clone_from(&nodes);
        nodes
    }

    fn edge_regions(&self) -> Option<tidegate_proto::v1::EdgeRegions> {
        self.parts.is_mesh.then(|| self.parts.published.load().known_regions().into())
    }

    fn welcome(&self) -> Welcome {
        Welcome {
            cluster_id: self.presence.cluster_id.clone(),
            cluster_uid: self.parts.published.load().cluster_uid(),
            node: self.presence.node.clone(),
            region: self.presence.region.clone(),
            build: self.presence.build.clone(),
            schema: SCHEMA,
            report_every_ms: REPORT_EVERY_MS,
            bookmark_every_ms: u32::try_from(BOOKMARK_EVERY_MS).unwrap_or(u32::MAX),
            takes_shares: true,
            edge_regions: self.edge_regions(),
            budget_key: self.parts.published.load().budget_key(),
            predecessors: self.parts.published.load().cluster().predecessors.clone(),
            feature_level: self.parts.published.load().feature_level().get(),
        }
    }
}

/// Version of the protocol.
const SCHEMA: u32 = 1;
const NO_CLUSTER: &str = "this control node belongs to no cluster yet, or to one that was replaced";
/// Two heartbeats and round trips of the slowest timing, and the time between two questions of an edge.
const CURRENT_MS: u64 = 4_000;
/// How often edges report health.
const REPORT_EVERY_MS: u32 = 250;
/// An edge says who it is as soon as it is connected.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// The stream of an edge that reads nothing for this long ends, because the edge keeps an old state in this node's memory.
const STALL: Duration = Duration::from_secs(60);
/// How often a stream looks whether it is its turn for a snapshot.
const SNAPSHOT_POLL: Duration = Duration::from_millis(100);
/// Longest wait of one `Edges` call.
const LONGEST_WAIT: Duration = Duration::from_secs(30);
const SEARCH_WAIT: Duration = Duration::from_secs(2);
/// Longest name, bytes.
const NAME_BYTES: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_stands_for_its_own_name_and_those_below_it() {
        let table = [
            ("edge-eu", "edge-eu", true),
            ("edge-eu", "edge-eu-7c9d8-x2x4z", true),
            ("edge-eu", "edge-europe-1", false),
            ("edge-eu", "edge-us-1", false),
            ("edge-eu", "", false),
        ];
        for (certificate, edge, stands) in table {
            assert_eq!(stands_for(certificate, edge), stands, "{certificate} {edge}");
        }
    }
}

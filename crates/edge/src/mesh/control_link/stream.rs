//! One stream to one control node.

use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use thiserror::Error;
use tidegate_proto::v1::sync_client::SyncClient;
use tidegate_proto::v1::{
    ControlMessage, EdgeMessage, FinalRecord, Goodbye, Hello, Nack, ReturnRecords, Welcome, control_message, edge_message,
};
use tidegate_proto::{FeatureLevel, Kind, MIGRATE_HELP};
use tidegate_runtime::mesh::{ChannelOptions, Dial, Expect, HANDSHAKE_TIMEOUT, Role, channel, dial_error};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status, Streaming};

use super::replica::InternalResources;
use crate::config::ControlEndpoint;

/// An open stream.
pub(super) struct Stream {
    pub(super) endpoint: ControlEndpoint,
    /// The connection, for other calls.
    pub(super) channel: Channel,
    /// The first message, until it is taken.
    first: Option<ControlMessage>,
    incoming: Streaming<ControlMessage>,
    outgoing: mpsc::Sender<EdgeMessage>,
}

/// Why no stream could be opened.
#[derive(Debug, Error)]
pub(super) enum OpenError {
    #[error("control node {address}: {reason}")]
    Unreachable { address: String, reason: String },
    /// The node can be reached and rejects this edge.
    #[error("control node {address} rejects this edge: {reason}")]
    Rejected { address: String, reason: String },
    #[error("{0}")]
    TooOld(String),
}

/// A channel to a control node, which connects when it is used.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) endpoint: ControlEndpoint,
    pub(super) channel: Channel,
}

impl Connection {
    pub(super) fn new(dial: Arc<dyn Dial>, endpoint: ControlEndpoint) -> Self {
        let expect = Expect { role: Role::Control, region: endpoint.region.clone() };
        let options = ChannelOptions { stream_window: STREAM_WINDOW, connection_window: CONNECTION_WINDOW, ..ChannelOptions::default() };
        Self { channel: channel(dial, endpoint.address.clone(), expect, options), endpoint }
    }
}

/// Introduces the edge. A cluster that replaces the edge's own first gets its final records, so that its snapshot revives no key.
pub(super) async fn open(connection: Connection, hello: Hello, held: InternalResources) -> Result<Stream, OpenError> {
    let stream = match introduce(connection.clone(), hello.clone()).await {
        Err(rejected @ OpenError::Rejected { .. }) => {
            // Its cluster may be another restore of the same backup. Each attempt repeats this, so it gets only the newest records.
            let records = final_records(&held);
            let _ = give_back(&connection, records.rchunks(RECORDS_AT_ONCE).next().unwrap_or_default()).await;
            return Err(rejected);
        }
        stream => stream?,
    };
    let is_replaced = match stream.first.as_ref().and_then(|first| first.body.as_ref()) {
        Some(control_message::Body::Welcome(welcome)) => replaces(welcome, &hello.cluster_id, hello.cluster_uid),
        _ => false,
    };
    let records = if is_replaced { final_records(&held) } else { Vec::new() };
    if records.is_empty() {
        return Ok(stream);
    }
    drop(stream);
    give_back(&connection, &records).await?;
    introduce(connection, hello).await
}

/// Whether the node's cluster is a successor of that one. A backup or a kept state from before clusters had UIDs has 0, so the ID alone decides.
pub(super) fn replaces(welcome: &Welcome, cluster_id: &str, cluster_uid: u64) -> bool {
    let is_ours = |uid: u64| uid == cluster_uid || uid == 0 || cluster_uid == 0;
    welcome.cluster_uid != cluster_uid && welcome.predecessors.iter().any(|earlier| earlier.id == cluster_id && is_ours(earlier.uid))
}

/// Oldest first.
fn final_records(held: &InternalResources) -> Vec<FinalRecord> {
    let resources = held.iter().filter(|((kind, _), _)| *kind == Kind::FinalRecord);
    let mut records: Vec<_> = resources.filter_map(|(_, resource)| FinalRecord::decode(resource.body.clone()).ok()).collect();
    records.sort_by_key(|record| (record.time_ms, record.fact));
    records
}

async fn give_back(connection: &Connection, records: &[FinalRecord]) -> Result<(), OpenError> {
    let address = || connection.endpoint.address.clone();
    let mut client = SyncClient::new(connection.channel.clone());
    for chunk in records.chunks(RECORDS_AT_ONCE) {
        match timeout(GIVE_BACK_TIMEOUT, client.give_back(ReturnRecords { records: chunk.to_vec() })).await {
            Ok(Ok(_)) => {}
            // Going back to 0.6.0 after a finalized upgrade is a restore, and that version takes no records.
            Ok(Err(status)) if status.code() == Code::Unimplemented => break,
            Ok(Err(status)) => return Err(of_status(address(), &status)),
            Err(_elapsed) => return Err(OpenError::Unreachable { address: address(), reason: "it took no records in time".to_owned() }),
        }
    }
    Ok(())
}

async fn introduce(Connection { endpoint, channel }: Connection, hello: Hello) -> Result<Stream, OpenError> {
    let address = endpoint.address.clone();
    let mut client = SyncClient::new(channel.clone()).max_decoding_message_size(LARGEST_MESSAGE);
    let (outgoing, queue) = mpsc::channel(OUTGOING);
    // The queue is new and has room.
    let _ = outgoing.try_send(EdgeMessage { body: Some(edge_message::Body::Hello(hello)) });
    let opening = async {
        let mut incoming = client.follow(ReceiverStream::new(queue)).await?.into_inner();
        let first = incoming.message().await?;
        Ok((first, incoming))
    };
    let stream = match timeout(OPEN_TIMEOUT, opening).await {
        Ok(Ok((first, incoming))) => Stream { endpoint, channel, first, incoming, outgoing },
        Ok(Err(status)) => return Err(of_status(address, &status)),
        Err(_elapsed) => {
            return Err(OpenError::Unreachable { address, reason: format!("no response within {} s", OPEN_TIMEOUT.as_secs()) });
        }
    };

    if let Some(reason) = stream.first.as_ref().and_then(too_old) {
        // The node logs this. Its index is 0, so it stops no rollout.
        stream.say(edge_message::Body::Nack(Nack { reason: reason.clone(), stage: "version".to_owned(), ..Nack::default() }));
        stream.leave().await;
        return Err(OpenError::TooOld(reason));
    }
    Ok(stream)
}

/// Why this edge cannot follow the node that has sent this message.
fn too_old(message: &ControlMessage) -> Option<String> {
    let Some(control_message::Body::Welcome(welcome)) = &message.body else { return None };
    (welcome.feature_level < FeatureLevel::OLDEST.get()).then(|| {
        format!(
            "control node `{}` of version {} is below feature level {}, which an edge of version {} needs: {MIGRATE_HELP}",
            welcome.node,
            welcome.build,
            FeatureLevel::OLDEST,
            env!("CARGO_PKG_VERSION")
        )
    })
}

impl Stream {
    /// The next message; `Ok(None)` at the end.
    pub(super) async fn next(&mut self) -> Result<Option<ControlMessage>, Status> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        self.incoming.message().await
    }

    /// Says that this edge stops, and waits until the node has heard it or for a moment.
    pub(super) async fn leave(self) {
        let Stream { mut incoming, outgoing, .. } = self;
        let leaving = async {
            if outgoing.send(EdgeMessage { body: Some(edge_message::Body::Goodbye(Goodbye {})) }).await.is_ok() {
                // What was queued is sent, then the stream ends.
                drop(outgoing);
                while let Ok(Some(_)) = incoming.message().await {}
            }
        };
        // Ending the wait early is safe: the node then believes that this edge may still serve.
        let _ = timeout(LEAVE_TIMEOUT, leaving).await;
    }

    /// Queues a message; false when there is no room, so that it is not sent. That does no harm: everything that an edge says is said again in
    /// another form.
    pub(super) fn say(&self, body: edge_message::Body) -> bool {
        self.outgoing.try_send(EdgeMessage { body: Some(body) }).is_ok()
    }
}

impl Stream {
    /// Whether there is room for all reports that may be on their way at once. They are numbered: a report that was left out could not follow later.
    pub(super) fn has_room(&self) -> bool {
        self.outgoing.capacity() > OUTGOING / 2
    }
}

fn of_status(address: String, status: &Status) -> OpenError {
    if let Some(error) = dial_error(status) {
        return OpenError::Unreachable { address, reason: error.to_string() };
    }
    let reason = status.message().to_owned();
    match status.code() {
        Code::FailedPrecondition | Code::PermissionDenied | Code::InvalidArgument | Code::Unauthenticated => {
            OpenError::Rejected { address, reason }
        }
        code => OpenError::Unreachable { address, reason: format!("{code:?}: {reason}") },
    }
}

/// Time to connect and to be let in.
const OPEN_TIMEOUT: Duration = HANDSHAKE_TIMEOUT.saturating_add(Duration::from_secs(2));
/// What the node has applied by then is not applied again.
const GIVE_BACK_TIMEOUT: Duration = Duration::from_secs(30);
const RECORDS_AT_ONCE: usize = 1_000;
/// Longer than the longest round trip between regions.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(1);
/// Messages that wait to be sent: reports, confirmations and rejections, a few per second.
const OUTGOING: usize = 64;
/// A part has about 32 KiB, one resource at most a megabyte.
const LARGEST_MESSAGE: usize = 4 << 20;
/// How many bytes a control node may send ahead: enough for a snapshot over a long way. An edge that hangs costs the node's kernel as much.
const STREAM_WINDOW: u32 = 256 << 10;
const CONNECTION_WINDOW: u32 = 512 << 10;

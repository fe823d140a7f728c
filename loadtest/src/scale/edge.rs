//! One simulated edge. It speaks the protocols of a real one over the same two connections, and keeps nothing that it is sent.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use h2::SendStream;
use prost::Message;
use tidegate_proto::FeatureLevel;
use tidegate_proto::v1::control_message::Body;
use tidegate_proto::v1::{
    Ack, ControlMessage, EdgeMessage, HealthReport, Hello, RequestCounts, ShareReports, Snapshot, ViewCell, edge_message, snapshot,
};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

use super::grpc::{Connection, Messages, frame};
use super::traffic::{HEALTH_EVERY, Traffic, USAGE_EVERY, unix_millis};
use super::usage::Source;
use super::{NODES, REGIONS};

/// What all edges share, and what they count.
pub(super) struct Fleet {
    traffic: Arc<Traffic>,
    nodes: Vec<SocketAddr>,
    /// While this is set, the edges of the first control node see an endpoint fail. The others can only learn of it through the Raft log.
    pub(super) is_faulty: AtomicBool,
    /// Edges that have a snapshot; that have a revocation; that were told of the fault.
    pub(super) ready: AtomicU64,
    pub(super) revoked: AtomicU64,
    pub(super) warned: AtomicU64,
    pub(super) received: Flow,
    pub(super) sent: Flow,
    pub(super) snapshot_bytes: AtomicU64,
    pub(super) largest_view: AtomicU64,
    pub(super) stored_requests: AtomicU64,
    pub(super) leases: AtomicU64,
    pub(super) failed_reports: AtomicU64,
    pub(super) broken_streams: AtomicU64,
}

#[derive(Default)]
pub(super) struct Flow {
    pub(super) messages: AtomicU64,
    pub(super) bytes: AtomicU64,
}

struct Edge {
    fleet: Arc<Fleet>,
    name: String,
    region: u64,
    node: u64,
    started_ms: u64,
}

/// What an edge has been told, and how many health reports it has sent.
#[derive(Default)]
struct Progress {
    ack: Ack,
    is_ready: bool,
    is_warned: bool,
    reports: u64,
}

impl Fleet {
    pub(super) fn new(traffic: Arc<Traffic>, nodes: Vec<SocketAddr>) -> Self {
        let zero = AtomicU64::default;
        Self {
            traffic,
            nodes,
            is_faulty: AtomicBool::new(false),
            ready: zero(),
            revoked: zero(),
            warned: zero(),
            received: Flow::default(),
            sent: Flow::default(),
            snapshot_bytes: zero(),
            largest_view: zero(),
            stored_requests: zero(),
            leases: zero(),
            failed_reports: zero(),
            broken_streams: zero(),
        }
    }
}

impl Flow {
    fn count(&self, message: &[u8]) {
        self.messages.fetch_add(1, Relaxed);
        self.bytes.fetch_add(message.len() as u64, Relaxed);
    }
}

/// Runs until it is dropped.
pub(super) async fn run(fleet: Arc<Fleet>, number: u64) {
    let region = number % REGIONS;
    let edge = Edge { fleet, name: format!("edge-{number}"), region, node: region % NODES, started_ms: unix_millis() };
    let following = async {
        let mut progress = Progress::default();
        loop {
            let _ended = edge.follow(&mut progress).await;
            edge.fleet.broken_streams.fetch_add(1, Relaxed);
            sleep(Duration::from_millis(fastrand::u64(500..1_500))).await;
        }
    };
    let reporting = async {
        if let Err(error) = edge.report_usage().await {
            crate::console::progress(format!("{} reports no more usage: {error:#}", edge.name));
        }
    };
    tokio::join!(following, reporting);
}

impl Edge {
    async fn follow(&self, progress: &mut Progress) -> Result<()> {
        let connection = Connection::open(self.fleet.nodes[self.node as usize]).await?;
        let (mut stream, response) = connection.call("Sync/Follow").await?;
        let hello = Hello {
            edge_id: self.name.clone(),
            region: format!("region-{}", self.region),
            build: "simulated".to_owned(),
            schema_max: 1,
            instance: self.started_ms,
            max_feature_level: FeatureLevel::NEWEST.get(),
            ..Hello::default()
        };
        self.send(&mut stream, edge_message::Body::Hello(hello), &[])?;
        let mut messages = Messages::of(response).await?;
        let mut ticks = ticks(HEALTH_EVERY);
        loop {
            // Both branches are cancel-safe.
            tokio::select! {
                message = messages.next() => {
                    let before = progress.ack;
                    self.hear(message?.context("the stream has ended")?, progress)?;
                    if progress.ack != before {
                        self.send(&mut stream, edge_message::Body::Ack(progress.ack), &[])?;
                    }
                }
                _ = ticks.tick(), if progress.is_ready => self.report_health(&mut stream, progress)?,
            }
        }
    }

    fn hear(&self, message: Bytes, progress: &mut Progress) -> Result<()> {
        let fleet = &self.fleet;
        fleet.received.count(&message);
        match message.first() {
            Some(&HEALTH_VIEW) => {
                fleet.largest_view.fetch_max(message.len() as u64, Relaxed);
                if fleet.is_faulty.load(Relaxed) && !progress.is_warned && warns_of(&message, fleet.traffic.faulty.0) {
                    progress.is_warned = true;
                    fleet.warned.fetch_add(1, Relaxed);
                }
                return Ok(());
            }
            Some(&SNAPSHOT) if message.len() > LARGEST_SNAPSHOT_END => {
                fleet.snapshot_bytes.fetch_add(message.len() as u64, Relaxed);
                return Ok(());
            }
            _ => {}
        }
        let position = match ControlMessage::decode(message)?.body {
            Some(Body::Snapshot(Snapshot { part: Some(snapshot::Part::End(end)) })) => {
                fleet.ready.fetch_add(u64::from(!std::mem::replace(&mut progress.is_ready, true)), Relaxed);
                end.position
            }
            Some(Body::Delta(delta)) => delta.to,
            Some(Body::Assign(assign)) => {
                fleet.leases.fetch_add(assign.pools.len() as u64, Relaxed);
                None
            }
            Some(Body::Bookmark(bookmark)) => bookmark.at,
            Some(Body::Revoke(revoke)) => {
                fleet.revoked.fetch_add(u64::from(std::mem::replace(&mut progress.ack.revoked, revoke.index) == 0), Relaxed);
                None
            }
            _ => None,
        };
        if let Some(position) = position {
            progress.ack.received = position.index;
            progress.ack.applied = position.index;
        }
        Ok(())
    }

    fn report_health(&self, stream: &mut SendStream<Bytes>, progress: &mut Progress) -> Result<()> {
        let traffic = &self.fleet.traffic;
        progress.reports += 1;
        let seq = progress.reports;
        let window_ms = HEALTH_EVERY.as_millis() as u32;
        let head = HealthReport {
            incarnation: self.started_ms,
            seq,
            window_ms,
            confidence: 100,
            quality: traffic.quality()?,
            ..HealthReport::default()
        };
        let fault: &[u8] = if self.node == 0 && self.fleet.is_faulty.load(Relaxed) { &traffic.fault } else { &[] };
        self.send(stream, edge_message::Body::HealthReport(head), &[traffic.health(), fault])?;
        if seq.is_multiple_of(4) {
            let counts = RequestCounts { requests: traffic.rate, failures: 0 };
            self.send(stream, edge_message::Body::RequestCounts(counts), &[])?;
            self.send(stream, edge_message::Body::ShareReports(ShareReports { pools: traffic.pools(), ..ShareReports::default() }), &[])?;
        }
        Ok(())
    }

    /// Sends `body`, merged with `more` encoded messages of its kind.
    fn send(&self, stream: &mut SendStream<Bytes>, body: edge_message::Body, more: &[&[u8]]) -> Result<()> {
        let head = EdgeMessage { body: Some(body) }.encode_to_vec();
        let message = frame(&[&[head.as_slice()], more].concat());
        self.fleet.sent.count(&message);
        Ok(stream.send_data(message, false)?)
    }

    /// As in a real edge, a report that fails is sent again, and the next one has all requests of the meantime.
    async fn report_usage(&self) -> Result<()> {
        let traffic = &self.fleet.traffic;
        let mut ticks = ticks(USAGE_EVERY);
        let began = Instant::now();
        let mut connection = None;
        let mut source = Source::new(&self.name, self.region);
        let mut reported = 0;
        loop {
            ticks.tick().await;
            let requests = began.elapsed().as_millis() as u64 * traffic.rate / 1_000 - reported;
            let upload = source.upload(traffic.usage(self.region, requests)?.0);
            while self.upload(&mut connection, &upload).await.is_err() {
                self.fleet.failed_reports.fetch_add(1, Relaxed);
                ticks.tick().await;
            }
            reported += requests;
            self.fleet.stored_requests.fetch_add(requests, Relaxed);
        }
    }

    async fn upload(&self, kept: &mut Option<Connection>, upload: &[u8]) -> Result<()> {
        let connection = match kept.take() {
            Some(connection) => connection,
            None => Connection::open(self.fleet.nodes[self.node as usize]).await?,
        };
        self.fleet.sent.count(upload);
        self.fleet.received.count(&connection.unary("UsageStore/Report", upload).await?);
        *kept = Some(connection);
        Ok(())
    }
}

/// Edges do not tick in step.
fn ticks(period: Duration) -> tokio::time::Interval {
    let mut ticks = interval_at(Instant::now() + period.mul_f64(fastrand::f64()), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Whether an encoded health view says that an endpoint fails, in this region or another. Only that endpoint's cell is decoded.
fn warns_of(view: &[u8], endpoint: u64) -> bool {
    let cell = |id_at: usize| match view.get(id_at.checked_sub(3)?..)? {
        [VIEW_CELL, length, rest @ ..] => ViewCell::decode(rest.get(..usize::from(*length))?).ok(),
        _ => None,
    };
    let id = endpoint.to_le_bytes();
    let mut cells = memchr::memmem::find_iter(view, &id).filter_map(cell);
    cells.any(|cell| cell.verdict != 0 || cell.elsewhere.is_some_and(|elsewhere| elsewhere.down))
}

/// The first byte of `ControlMessage.snapshot`, `ControlMessage.health_view` and `HealthView.cells`: the field number, and "has a length".
const SNAPSHOT: u8 = 2 << 3 | 2;
const HEALTH_VIEW: u8 = 5 << 3 | 2;
const VIEW_CELL: u8 = 8 << 3 | 2;
const LARGEST_SNAPSHOT_END: usize = 64;

#[cfg(test)]
mod tests {
    use tidegate_proto::v1::{Elsewhere, EndpointSummary, HealthView, Verdict};

    use super::*;

    #[test]
    fn a_fault_is_found_in_an_encoded_view() {
        let view = |verdict: Verdict| {
            let cell = |endpoint, verdict: Verdict| ViewCell { endpoint, verdict: verdict.into(), samples: 10, ..ViewCell::default() };
            let summaries = vec![EndpointSummary { endpoint: 77, verdict: Verdict::Ejected.into(), ..EndpointSummary::default() }];
            let view = HealthView { cells: vec![cell(76, Verdict::Ejected), cell(77, verdict)], summaries, ..HealthView::default() };
            ControlMessage { body: Some(Body::HealthView(view)) }.encode_to_vec()
        };
        assert_eq!(view(Verdict::Ejected)[0], HEALTH_VIEW);
        assert!(warns_of(&view(Verdict::Ejected), 77));
        assert!(!warns_of(&view(Verdict::Healthy), 77));

        let elsewhere = |down| {
            let elsewhere = Some(Elsewhere { down });
            let view = HealthView { cells: vec![ViewCell { endpoint: 77, elsewhere, ..ViewCell::default() }], ..HealthView::default() };
            ControlMessage { body: Some(Body::HealthView(view)) }.encode_to_vec()
        };
        assert!(warns_of(&elsewhere(true), 77) && !warns_of(&elsewhere(false), 77));
    }
}

//! The edges that are connected to this node: their identity, their progress, and the configuration that they reject.

mod gone;
mod queries;
mod tally;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidegate_proto::v1::{
    Ack, Assign, ControlMessage, EdgeStatus, GoAway, GoneEdge, HealthView, Nack, QualityView, RequestCounts, control_message,
};
use tokio::sync::{Notify, watch};

use gone::Gone;
use tally::Tally;

/// How an edge introduced itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Introduction {
    /// Its name: that of its certificate where it has one.
    pub edge: String,
    /// Its region.
    pub region: String,
    /// Version of its build.
    pub build: String,
    /// The highest feature level that it supports.
    pub max_feature_level: u32,
    /// Where it called from.
    pub address: String,
    /// Drawn anew by each process.
    pub instance: u64,
}

/// Whether a certificate may belong to an edge of this name: the names are equal, or the edge's name is the certificate's name, a hyphen and more.
/// The pods of a Deployment share a certificate, and each is named after the Deployment: the certificate `edge-eu` is valid for
/// `edge-eu-7c9d8-x2x4z`.
pub(crate) fn stands_for(certificate: &str, edge: &str) -> bool {
    edge.strip_prefix(certificate).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

/// All edges that follow this node. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Followers {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    by_name: Mutex<BTreeMap<(String, u64), Arc<Follower>>>,
    gone: Mutex<Gone>,
    /// Counts up when an edge says something, comes or goes, to wake tasks that wait for this.
    news: watch::Sender<u64>,
}

impl Default for Inner {
    fn default() -> Self {
        Self { by_name: Mutex::default(), gone: Mutex::default(), news: watch::Sender::new(0) }
    }
}

/// One edge.
#[derive(Debug)]
pub struct Follower {
    /// Who it is.
    pub introduction: Introduction,
    says_goodbye: AtomicBool,
    connected_since_ms: u64,
    progress: Mutex<Progress>,
    outbox: Mutex<Outbox>,
    queries: Mutex<queries::Pending>,
    pub(crate) mail: Notify,
}

#[derive(Debug, Default)]
struct Progress {
    heard_ms: u64,
    ack: Ack,
    sent: u64,
    most_waiting: u64,
    rejected: Option<Nack>,
    /// Attempts at providers.
    attempts: Tally,
    /// Requests of clients.
    requests: Tally,
}

/// Messages for this edge besides the state. Slots, not queues: the newest of each kind is what matters.
#[derive(Debug, Default)]
struct Outbox {
    go_away: Option<GoAway>,
    health: Option<HealthView>,
    assign: Option<Assign>,
    quality: Option<QualityView>,
    /// What was last put into `quality`, and when.
    offered_quality: Option<(bytes::Bytes, tokio::time::Instant)>,
    responses: VecDeque<ControlMessage>,
}

impl Followers {
    /// Adds an edge. The same process that comes again replaces its lost connection, whose stream is told to end.
    pub fn join(&self, introduction: Introduction, now_ms: u64) -> Arc<Follower> {
        let key = (introduction.edge.clone(), introduction.instance);
        self.inner.gone.lock().came_back(&introduction.edge);
        let follower = Arc::new(Follower {
            introduction,
            says_goodbye: AtomicBool::new(false),
            connected_since_ms: now_ms,
            progress: Mutex::new(Progress { heard_ms: now_ms, ..Progress::default() }),
            outbox: Mutex::default(),
            queries: Mutex::default(),
            mail: Notify::new(),
        });
        let before = self.inner.by_name.lock().insert(key, Arc::clone(&follower));
        if let Some(before) = before {
            before.go_away(GoAway { reason: "the same edge connected again".to_owned(), ..GoAway::default() });
        }
        self.changed();
        follower
    }

    /// Takes an edge out, unless it has connected again. The edge is remembered, because one that did not say goodbye may still serve clients.
    pub fn leave(&self, follower: &Arc<Follower>, now_ms: u64) {
        let key = (follower.introduction.edge.clone(), follower.introduction.instance);
        let mut by_name = self.inner.by_name.lock();
        if by_name.get(&key).is_some_and(|present| Arc::ptr_eq(present, follower)) {
            by_name.remove(&key);
            // Another process of this name may be there in its place.
            let name = &follower.introduction.edge;
            if by_name.range((name.clone(), 0)..=(name.clone(), u64::MAX)).next().is_none() {
                let goodbye = follower.says_goodbye.load(Ordering::Relaxed);
                self.inner.gone.lock().went(follower.status(now_ms), now_ms, goodbye);
            }
        }
        drop(by_name);
        self.changed();
    }

    /// Edges that followed this node within the last day and did not come back to it.
    pub fn gone(&self, now_ms: u64) -> Vec<GoneEdge> {
        self.inner.gone.lock().reported(now_ms)
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.inner.by_name.lock().len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Every edge, by name.
    pub fn all(&self) -> Vec<Arc<Follower>> {
        self.inner.by_name.lock().values().cloned().collect()
    }

    /// Every edge as others see it, by name.
    pub fn statuses(&self, now_ms: u64) -> Vec<EdgeStatus> {
        self.all().iter().map(|follower| follower.status(now_ms)).collect()
    }

    /// Gives an edge its view of health; a view that was not sent yet is merged with it, because each view has only what the one before did not have.
    pub fn offer_health(&self, edge: &str, view: &HealthView) {
        for follower in self.named(edge) {
            let mut outbox = follower.outbox.lock();
            match &mut outbox.health {
                Some(waiting) => waiting.absorb(view.clone()),
                None => outbox.health = Some(view.clone()),
            }
            drop(outbox);
            follower.mail.notify_one();
        }
    }

    /// Gives an edge its shares of limits, after those that were not sent yet. When too many wait already, these are dropped, and the edge reports
    /// again. They belong to the process that has reported, and not to another of the same name.
    pub fn offer_shares(&self, edge: &str, instance: u64, assign: &Assign) {
        for follower in self.named(edge).into_iter().filter(|follower| follower.introduction.instance == instance) {
            let mut outbox = follower.outbox.lock();
            match &mut outbox.assign {
                Some(waiting) if waiting.shares.len() + waiting.unknown.len() < SHARES_WAITING => {
                    waiting.shares.extend_from_slice(&assign.shares);
                    waiting.unknown.extend_from_slice(&assign.unknown);
                    waiting.totals.clone_from(&assign.totals);
                    if !assign.pools.is_empty() {
                        waiting.pools.clone_from(&assign.pools);
                    }
                }
                Some(_) => {}
                None => outbox.assign = Some(assign.clone()),
            }
            drop(outbox);
            follower.mail.notify_one();
        }
    }

    /// Asks every edge to go elsewhere.
    pub fn send_away(&self, go_away: &GoAway) {
        for follower in self.all() {
            follower.go_away(go_away.clone());
        }
    }

    /// Waits until every edge here has a revocation in force. Edges that leave meanwhile are not waited for: they learn it when they come
    /// back, before anything else. Returns the names of those that had not after `timeout`.
    pub async fn revoked(&self, index: u64, timeout: Duration) -> Vec<String> {
        let missing = || -> Vec<String> {
            let all = self.all();
            all.iter().filter(|follower| follower.progress.lock().ack.revoked < index).map(|f| f.introduction.edge.clone()).collect()
        };
        let mut news = self.inner.news.subscribe();
        let waiting = async {
            while !missing().is_empty() {
                if news.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(timeout, waiting).await;
        missing()
    }

    /// Wakes whenever an edge says something of itself, comes or goes.
    pub fn watch(&self) -> watch::Receiver<u64> {
        self.inner.news.subscribe()
    }

    fn named(&self, edge: &str) -> Vec<Arc<Follower>> {
        let by_name = self.inner.by_name.lock();
        by_name.range((edge.to_owned(), 0)..=(edge.to_owned(), u64::MAX)).map(|(_, follower)| Arc::clone(follower)).collect()
    }

    /// Counts what an edge reported: attempts at providers, and those of them that failed.
    pub fn count(&self, introduction: &Introduction, attempts: u64, failures: u64, now_ms: u64) {
        let key = (introduction.edge.clone(), introduction.instance);
        let Some(follower) = self.inner.by_name.lock().get(&key).cloned() else { return };
        follower.progress.lock().attempts.count(attempts, failures, now_ms);
    }

    pub(crate) fn acknowledged(&self, follower: &Follower, ack: Ack, now_ms: u64) {
        let mut progress = follower.progress.lock();
        progress.heard_ms = now_ms;
        if progress.rejected.as_ref().is_some_and(|rejected| ack.applied >= rejected.index) {
            progress.rejected = None;
        }
        progress.ack =
            Ack { received: progress.ack.received.max(ack.received), applied: ack.applied, revoked: progress.ack.revoked.max(ack.revoked) };
        drop(progress);
        self.changed();
    }

    pub(crate) fn rejected(&self, follower: &Follower, nack: Nack, now_ms: u64) {
        let mut progress = follower.progress.lock();
        progress.heard_ms = now_ms;
        progress.rejected = Some(nack);
        drop(progress);
        self.changed();
    }

    fn changed(&self) {
        self.inner.news.send_modify(|count| *count = count.wrapping_add(1));
    }
}

impl Follower {
    /// As others see it.
    pub fn status(&self, now_ms: u64) -> EdgeStatus {
        let progress = self.progress.lock();
        let (attempts, failures) = progress.attempts.sum(now_ms);
        let (requests, failed_requests) = progress.requests.sum(now_ms);
        EdgeStatus {
            edge: self.introduction.edge.clone(),
            region: self.introduction.region.clone(),
            build: self.introduction.build.clone(),
            address: self.introduction.address.clone(),
            instance: self.introduction.instance,
            connected_since_ms: self.connected_since_ms,
            silent_ms: now_ms.saturating_sub(progress.heard_ms),
            received: progress.ack.received,
            applied: progress.ack.applied,
            revoked: progress.ack.revoked,
            sent: progress.sent,
            rejected: progress.rejected.clone(),
            attempts,
            failures,
            requests,
            failed_requests,
            max_feature_level: self.introduction.max_feature_level,
        }
    }

    /// Counts the responses that it reports having sent to clients.
    pub(crate) fn record_counts(&self, responses: RequestCounts, now_ms: u64) {
        let mut progress = self.progress.lock();
        progress.heard_ms = now_ms;
        progress.requests.count(responses.requests, responses.failures.min(responses.requests), now_ms);
    }

    /// The edge has said that it stops.
    pub(crate) fn goodbye(&self) {
        self.says_goodbye.store(true, Ordering::Relaxed);
    }

    pub(crate) fn heard(&self, now_ms: u64) {
        self.progress.lock().heard_ms = now_ms;
    }

    /// Most bytes that waited for its connection to take them.
    pub fn most_waiting(&self) -> u64 {
        self.progress.lock().most_waiting
    }

    pub(crate) fn waiting(&self, bytes: u64) {
        let mut progress = self.progress.lock();
        progress.most_waiting = progress.most_waiting.max(bytes);
    }

    pub(crate) fn sent(&self, index: u64) {
        self.progress.lock().sent = index;
    }

    pub(crate) fn go_away(&self, go_away: GoAway) {
        self.outbox.lock().go_away = Some(go_away);
        self.mail.notify_one();
    }

    /// Gives the edge the findings about quality, if they have changed or it has not had them for a while.
    pub(crate) fn offer_quality(&self, json: &bytes::Bytes) {
        let mut outbox = self.outbox.lock();
        if outbox.offered_quality.as_ref().is_some_and(|(offered, at)| offered == json && at.elapsed() < QUALITY_EVERY) {
            return;
        }
        outbox.offered_quality = Some((json.clone(), tokio::time::Instant::now()));
        outbox.quality = Some(QualityView { json: json.clone() });
        drop(outbox);
        self.mail.notify_one();
    }

    /// Queues a response to the edge, or a query. When too many wait already, it is dropped, and whoever asked has to ask again.
    pub(crate) fn respond(&self, body: control_message::Body) {
        let mut outbox = self.outbox.lock();
        if outbox.responses.len() < MAX_QUEUED_RESPONSES {
            outbox.responses.push_back(ControlMessage { body: Some(body) });
        }
        drop(outbox);
        self.mail.notify_one();
    }

    /// The next thing of the outbox; whether it is the last that this stream sends.
    pub(crate) fn take_mail(&self) -> Option<(ControlMessage, Ends)> {
        let mut outbox = self.outbox.lock();
        if let Some(go_away) = outbox.go_away.take() {
            return Some((ControlMessage { body: Some(control_message::Body::GoAway(go_away)) }, Ends::Stream));
        }
        if let Some(view) = outbox.health.take() {
            return Some((ControlMessage { body: Some(control_message::Body::HealthView(view)) }, Ends::Nothing));
        }
        if let Some(assign) = outbox.assign.take() {
            return Some((ControlMessage { body: Some(control_message::Body::Assign(assign)) }, Ends::Nothing));
        }
        if let Some(view) = outbox.quality.take() {
            return Some((ControlMessage { body: Some(control_message::Body::QualityView(view)) }, Ends::Nothing));
        }
        let response = outbox.responses.pop_front()?;
        Some((response, Ends::Nothing))
    }
}

/// Whether a message is the last of its stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ends {
    /// More may come.
    Nothing,
    /// The stream ends after it.
    Stream,
}

/// An edge that hears nothing for 15 seconds judges by itself.
const QUALITY_EVERY: Duration = Duration::from_secs(5);
/// Assignments that wait for an edge that does not read.
const SHARES_WAITING: usize = 2_000;
/// Responses that wait for an edge that does not read.
const MAX_QUEUED_RESPONSES: usize = 16;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_reaches_one_of_two_edges_of_the_same_name() {
        let followers = Followers::default();
        let twins = [1, 2].map(|instance| {
            let (region, build, address) = Default::default();
            followers.join(Introduction { edge: "edge".into(), region, build, max_feature_level: 7, address, instance }, 0)
        });
        followers.offer_shares("edge", 2, &Assign::default());
        assert_eq!(twins.map(|twin| twin.take_mail().is_some()), [false, true]);
    }
}

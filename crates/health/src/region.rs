//! Merges the health reports of a region's edges. This is soft state of one control node, and is never in the Raft log.
//!
//! [`Fleet`] is pure. Its inputs are reports, the replicated health and the time. Its outputs are views for edges and digests for the
//! leader. Every node of a region gets every report, directly or from its peers, and merges reports by addition, so all nodes compute the
//! same view. A node that has just started takes its region's outages from the log.

mod configured;
mod digest;
mod endpoint;
mod guests;
mod minutes;
mod observing;
mod overview;
mod reach;
mod report;
mod ring;
mod silences;
mod summary;
mod view;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::record::{Doubt, Recorder};
use tidegate_proto::v1::{CredentialOut, EdgeDoubts, FieldRejection, FleetExchange, HealthReport, HostCheck};
use tidegate_routing::{
    Durations, EndpointId, EndpointIds, FailureRate, FailureRates, Paces, RegionBreakers, Settings, Tally, TimedOut, Timestamp,
};

pub use configured::{ConfiguredEndpoint, ConfiguredFleet};
pub use digest::{Digested, state_at};
pub(crate) use digest::{is_urgent, movement};
pub use guests::{Forward, Guests};
pub use overview::SeenEndpoint;
pub use view::ViewCursor;

use crate::ages::ago;
use crate::mesh::AgreedHealth;
use endpoint::{Age, EndpointState};
use report::Reported;
use summary::Summaries;

/// The region's soft state on one control node.
#[derive(Debug)]
pub struct Fleet {
    region: String,
    node_id: u64,
    /// Start of this node, Unix milliseconds.
    epoch: u64,
    edges: Edges,
    endpoints: BTreeMap<EndpointId, EndpointState>,
    /// Which endpoint's cell changed at which version; one entry per endpoint.
    changed: BTreeMap<u64, EndpointId>,
    version: u64,
    breakers: RegionBreakers,
    /// The latest requests that have timed out, and how many there have been.
    timed_out: (VecDeque<u64>, u64),
    /// A report has come that the region's other nodes should not wait for.
    is_urgent: bool,
    /// What the log says is down: in other regions, and in this one.
    outages: digest::Outages,
    failure_rates: FailureRates,
    /// The notable ones, and when they were computed.
    failing: (Vec<FailureRate>, Timestamp),
    durations: Durations,
    /// What they come to, and how often that has changed.
    paces: (Paces, u64),
    /// The region's routing settings.
    settings: Arc<Settings>,
    summaries: Summaries,
    uptime: Recorder,
    reach: reach::Reach,
    silences: silences::Silences,
    /// Its last update, in Unix seconds.
    observed_at: u64,
    /// What each edge is to probe.
    doubts: BTreeMap<Arc<str>, Vec<Doubt>>,
    /// The same as the region's other nodes see it, with the time at which each said so.
    doubts_of_peers: BTreeMap<u64, (Vec<EdgeDoubts>, Timestamp)>,
    /// The failure domain of every declared endpoint.
    domains: BTreeMap<EndpointId, u64>,
    /// First tick.
    began: Option<Timestamp>,
    /// Whether this node had run for long enough to judge at the last tick. The first edges that connect may be few of many, and no quorum.
    concludes: bool,
    agreed: Agreed,
    outbox: Vec<HealthReport>,
    minutes: minutes::Minutes,
    digest_seq: u64,
    /// Guests' edges, by the node that they follow.
    hosted: BTreeMap<u64, guests::Hosted>,
}

/// The edges of the region.
#[derive(Debug, Default)]
struct Edges {
    known: BTreeMap<Arc<str>, Edge>,
    /// How many edges have reported lately and trust themselves.
    active: u32,
    /// How many edges have reported lately and do not trust themselves.
    suspects: u32,
}

impl Edges {
    fn of(&self, name: &str) -> Option<&Edge> {
        self.known.get(name)
    }

    fn count(&mut self, now: Timestamp) {
        self.known.retain(|_, edge| now.since(edge.seen) <= EDGE_FORGOTTEN);
        let is_here = |edge: &&Edge| now.since(edge.seen) <= EDGE_SILENT;
        let suspects = self.known.values().filter(is_here).filter(|edge| edge.suspect).count();
        self.suspects = suspects as u32;
        self.active = (self.known.values().filter(is_here).count() - suspects) as u32;
    }
}

/// One edge of the region.
#[derive(Debug)]
struct Edge {
    incarnation: u64,
    seq: u64,
    seen: Timestamp,
    /// 0 to 1.
    confidence: f64,
    suspect: bool,
    /// Its last checks of the providers' hosts.
    checks: Vec<HostCheck>,
    /// The endpoints and failure domains at which its canaries are silent, and since when.
    silent: Vec<(u64, Timestamp)>,
    /// Credentials that providers have rejected at this edge.
    credentials_out: Vec<CredentialOut>,
    /// Fields of requests that endpoints reject, as this edge has learnt.
    rejections: Vec<FieldRejection>,
}

/// What the log says, as last looked at.
#[derive(Debug, Default)]
struct Agreed {
    leader_time_ms: u64,
    /// When the leader's time was last seen to move.
    moved: Timestamp,
}

impl Agreed {
    /// What the leader's clock says now, Unix milliseconds. The time since the newest entry is added, because the log stands still while there is
    /// nothing to agree on.
    fn now_ms(&self, now: Timestamp) -> u64 {
        self.leader_time_ms + now.since(self.moved).as_millis() as u64
    }
}

/// What became of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Taken {
    /// Merged.
    New,
    /// Seen before: dropped, and acknowledged again.
    Repeated,
    /// Not taken: too large, or from a process that was replaced.
    Rejected(&'static str),
}

impl Fleet {
    /// As often as edges report.
    pub const JUDGE_EVERY: Duration = Duration::from_millis(250);
    /// Time between two digests; a changed verdict does not wait for it.
    pub const DIGEST_EVERY: Duration = Duration::from_secs(1);

    /// An empty fleet. `epoch` is the node's start in Unix milliseconds; it must differ between two starts.
    #[must_use]
    pub fn new(region: impl Into<String>, node_id: u64, epoch: u64) -> Fleet {
        Fleet {
            region: region.into(),
            node_id,
            epoch,
            edges: Edges::default(),
            endpoints: BTreeMap::new(),
            changed: BTreeMap::new(),
            version: 0,
            breakers: RegionBreakers::default(),
            timed_out: Default::default(),
            is_urgent: false,
            outages: digest::Outages::default(),
            failure_rates: FailureRates::default(),
            failing: Default::default(),
            domains: BTreeMap::new(),
            durations: Durations::default(),
            paces: Default::default(),
            settings: Arc::default(),
            summaries: Summaries::default(),
            uptime: Recorder::default(),
            reach: reach::Reach::default(),
            silences: silences::Silences::default(),
            observed_at: epoch / 1_000,
            doubts: BTreeMap::new(),
            doubts_of_peers: BTreeMap::new(),
            began: None,
            concludes: false,
            agreed: Agreed::default(),
            outbox: Vec::new(),
            minutes: minutes::Minutes::default(),
            digest_seq: 0,
            hosted: BTreeMap::new(),
        }
    }

    /// The region it is about.
    #[must_use]
    pub fn region(&self) -> &str {
        &self.region
    }

    /// Takes an edge's report in. `edge` is who the connection proved to be, whatever the report says.
    pub fn take_report(&mut self, edge: &str, mut report: HealthReport, unix_ms: u64, now: Timestamp) -> Taken {
        if report.cells.len() > MOST_ENDPOINTS {
            return Taken::Rejected("more cells than there can be endpoints");
        }
        let taken = self.merge(edge, &report, now);
        if taken == Taken::New {
            self.is_urgent |= !report.timed_out.is_empty() || report.evidence.iter().any(|evidence| !evidence.failures.is_empty());
            self.minutes.count(&report, unix_ms);
            self.minutes.fill_in(std::mem::take(&mut report.missed), unix_ms);
            if self.outbox.len() < MOST_OUTGOING {
                report.edge = edge.to_owned();
                self.outbox.push(report);
            }
        }
        taken
    }

    /// Takes in what another node of the region received.
    pub fn take_exchange(&mut self, exchange: &FleetExchange, now: Timestamp) {
        if exchange.region != self.region || exchange.node_id == self.node_id {
            return;
        }
        for report in exchange.reports.iter().filter(|report| report.cells.len() <= MOST_ENDPOINTS) {
            self.merge(&report.edge, report, now);
        }
        self.doubts_of_peers.insert(exchange.node_id, (exchange.doubts.clone(), now));
    }

    /// What this node's edges have reported since the last call, and what it wants probed, for the other nodes of the region.
    pub fn exchange(&mut self) -> FleetExchange {
        FleetExchange {
            region: self.region.clone(),
            node_id: self.node_id,
            reports: std::mem::take(&mut self.outbox),
            doubts: self.doubts_for_peers(),
            ..FleetExchange::default()
        }
    }

    /// Whether reports with failures have come since the last call.
    pub fn take_urgent(&mut self) -> bool {
        std::mem::take(&mut self.is_urgent)
    }

    fn merge(&mut self, edge: &str, report: &HealthReport, now: Timestamp) -> Taken {
        let name: Arc<str> = match self.edges.known.get_key_value(edge) {
            Some((name, _)) => Arc::clone(name),
            None if self.edges.known.len() >= MOST_EDGES => return Taken::Rejected("too many edges for one region"),
            None => edge.into(),
        };
        let known = self.edges.known.entry(Arc::clone(&name)).or_insert(Edge {
            incarnation: report.incarnation,
            seq: 0,
            seen: now,
            confidence: 0.0,
            suspect: false,
            checks: Vec::new(),
            silent: Vec::new(),
            credentials_out: Vec::new(),
            rejections: Vec::new(),
        });
        if report.incarnation < known.incarnation {
            return Taken::Rejected("of a process that was replaced");
        }
        if report.incarnation > known.incarnation {
            known.incarnation = report.incarnation;
            known.seq = 0;
        }
        known.seen = now;
        if report.seq <= known.seq {
            return Taken::Repeated;
        }
        known.seq = report.seq;
        known.suspect = report.suspect;
        report.hosts.iter().for_each(|hosts| known.checks = hosts.all.iter().take(MOST_CHECKS).cloned().collect());
        known.silent = report.silent.iter().take(MOST_SILENT).map(|silent| (silent.scope, ago(silent.age_ms, now))).collect();
        known.credentials_out.clone_from(&report.credentials_out);
        known.rejections.clone_from(&report.rejections);
        known.confidence = if report.suspect { 0.0 } else { f64::from(report.confidence.min(100)) / 100.0 };
        let age = match report.window_ms {
            0..=NEWEST_WINDOW_MS => Age::New,
            millis if millis <= OLDEST_WINDOW_MS => Age::Recent,
            _ => Age::Old,
        };
        let witnesses = self.witnesses() as usize;
        for evidence in report.evidence.iter().take(2 * MOST_ENDPOINTS).filter(|_| age == Age::New && !report.suspect) {
            self.breakers.merge(edge, &evidence.report(now), witnesses, &self.settings, now);
        }
        for request in report.timed_out.iter().take(TimedOut::MOST_AT_ONCE).filter(|_| age == Age::New) {
            let (latest, count) = &mut self.timed_out;
            latest.truncate(TimedOut::MOST_AT_ONCE - 1);
            latest.push_front(*request);
            *count += 1;
        }
        if !report.suspect && age == Age::New {
            self.take_served_canaries(report, now);
        }
        if !report.suspect {
            self.take_observations(&name, report, age, now);
        }
        for cell in &report.cells {
            let id = EndpointId(cell.endpoint);
            if self.endpoints.len() >= MOST_ENDPOINTS && !self.endpoints.contains_key(&id) {
                continue;
            }
            // A cell that does not parse comes from an edge of another build. It is left out, because its counts would mislead without its
            // distributions.
            let Some(reported) = Reported::of(cell) else { continue };
            let state = self.endpoints.entry(id).or_default();
            if !report.suspect && age != Age::Old {
                state.heard(cell);
                self.uptime.add_first_tokens(id, &reported.sketches.first_token);
                if let Some(domain) = self.domains.get(&id) {
                    let (ok, failed) = report::uptime_of(cell);
                    self.failure_rates.add(
                        *domain,
                        id.0,
                        edge,
                        Tally { attempts: ok + failed, loss: cell.loss, final_loss: cell.final_loss },
                    );
                    let ids = EndpointIds { endpoint: id.0, model: cell.model, domain: *domain };
                    self.durations.add(ids, edge, &reported.timings, u16::try_from(cell.round_trip_ms).unwrap_or(0), &self.settings, now);
                }
            }
            state.add(&name, &reported, age, now);
        }
        Taken::New
    }

    /// Decides everything anew. Call it every [`Fleet::JUDGE_EVERY`]. True when there is news for edges.
    pub fn judge(&mut self, agreed: &AgreedHealth, configured: &ConfiguredFleet, unix_ms: u64, now: Timestamp) -> bool {
        self.observe(configured, unix_ms, now);
        self.judge_reach(agreed, configured, now);
        self.tick(agreed, now)
    }

    fn tick(&mut self, agreed: &AgreedHealth, now: Timestamp) -> bool {
        let before = (self.version, self.paces.1, self.silences.version, self.edges());
        self.edges.count(now);
        self.breakers.expire(now);
        self.endpoints.values_mut().for_each(|state| state.look(&self.edges, now));
        self.hear(agreed, now);
        self.judge_silences(now);
        if now.since(self.failing.1) >= RATES_EVERY {
            let witnesses = self.witnesses();
            self.failing = (self.failure_rates.notable(witnesses, now), now);
            let paces = self.durations.paces(&digest::guesses(agreed, self.agreed.now_ms(now)), &self.settings, now);
            self.paces.1 += u64::from(paces != self.paces.0);
            self.paces.0 = paces;
        }
        self.publish(now);
        let agreed_now_ms = self.agreed.now_ms(now);
        self.summaries.refresh(&self.region, (&self.endpoints, &self.uptime), agreed, agreed_now_ms, now);
        before != (self.version, self.paces.1, self.silences.version, self.edges()) || !self.breakers.open().is_empty()
    }

    /// Edges that reported in the last ten seconds: those that trust themselves, and those that do not.
    #[must_use]
    pub fn edges(&self) -> (u32, u32) {
        (self.edges.active, self.edges.suspects)
    }

    /// How many edges could confirm what one says. A node that has just started may not have heard the second yet.
    fn witnesses(&self) -> u32 {
        if self.concludes { self.edges.active } else { self.edges.active.max(2) }
    }

    /// Takes in what was agreed.
    fn hear(&mut self, agreed: &AgreedHealth, now: Timestamp) {
        if agreed.leader_time_ms() != self.agreed.leader_time_ms {
            self.agreed = Agreed { leader_time_ms: agreed.leader_time_ms(), moved: now };
        }
        self.outages = digest::Outages::of(agreed, &self.region, self.agreed.now_ms(now));
    }

    /// Gives a new version to every cell that differs from what edges were told.
    fn publish(&mut self, now: Timestamp) {
        let mut gone = Vec::new();
        self.concludes = now.since(*self.began.get_or_insert(now)) >= WARM_UP;
        for (id, state) in &mut self.endpoints {
            state.expire(now);
            // A node that may not judge yet must not tell edges that an endpoint is healthy: they may know better from before.
            let speaks = self.concludes || state.status.is_out();
            if speaks && state.republish(*id, &mut self.version, &mut self.changed) {
                continue;
            }
            if state.is_forgettable(now) {
                gone.push((*id, state.version()));
            }
        }
        for (id, version) in gone {
            self.endpoints.remove(&id);
            self.changed.remove(&version);
        }
    }
}

/// A node that has just started waits for the region's edges before it concludes anything.
const WARM_UP: Duration = Duration::from_secs(5);
/// Edges apply failure rates and paces no more often.
const RATES_EVERY: Duration = Duration::from_secs(1);
/// Most edges of a region that one node takes reports of; see the scale document for what breaks beyond.
const MOST_EDGES: usize = 5_000;
/// Most endpoints; the design sizes for 2,000.
const MOST_ENDPOINTS: usize = 20_000;
/// More than an edge makes.
const MOST_CHECKS: usize = 64;
const MOST_SILENT: usize = 256;
/// Reports that wait for the next exchange: 5,000 edges for 250 ms.
const MOST_OUTGOING: usize = 5_000;
/// An edge without a report for this long does not count.
const EDGE_SILENT: Duration = Duration::from_secs(10);
/// An edge without a report for this long is forgotten.
const EDGE_FORGOTTEN: Duration = Duration::from_secs(60);
/// A report that covers more time than this, from an edge that was cut off, says little about now: it counts for uptime only.
const OLDEST_WINDOW_MS: u32 = 5_000;
/// Edges report at least once a second. A report that covers more time than this was delayed, and its failures may be over.
const NEWEST_WINDOW_MS: u32 = 1_500;

#[cfg(test)]
mod tests;

//! A simulated edge's part in shared health: it reports, runs its self-test, and receives its region's view.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use tidegate_health::record::{Doubt, ProbeSchedule};
use tidegate_proto::v1::{EndpointObservations, FailedAttempt, HealthReport, HealthView, ReportCell, ScopeEvidence, ViewCell};
use tidegate_routing::{
    AttemptEnd, Durations, EndpointIndex, FailureRate, FailureRates, Health, News, Paces, SelfTest, Sight, Sign, Snapshot,
};

use super::{Event, Shape, UNIX_MS, World, at, exponential};

/// What faulty reporters claim, whatever they saw.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Lie {
    /// What they saw, all turned into failures.
    Pessimist,
    /// A thousand failures per report, at every endpoint.
    Flood,
    /// A success for every failure.
    Optimist,
    /// Every endpoint used, and failing every other few seconds, each in its own rhythm.
    Flapping,
}

pub(crate) struct Edge {
    pub(crate) health: Health,
    pub(crate) lie: Option<Lie>,
    pub(super) name: String,
    /// The node that it is connected to.
    pub(super) follows: usize,
    /// When the handshakes of that connection end.
    pub(super) connected_ms: u64,
    /// Of the node that it heard last.
    epoch: u64,
    incarnation: u64,
    seq: u64,
    pub(super) next_report_ms: u64,
    pub(crate) next_request_ms: f64,
    from_ms: u64,
    pub(super) cells: HashMap<u64, ViewCell>,
    doubts: Vec<Doubt>,
    schedule: ProbeSchedule,
    rates: FailureRates,
    region_rates: Vec<FailureRate>,
    durations: Durations,
    paces: Paces,
    judged_ms: u64,
    self_test: SelfTest,
    pub(super) seen: Vec<(u64, usize, bool)>,
    pub(crate) suspect: bool,
    pub(crate) left_ms: Option<u64>,
    /// When it last tried or heard anything: what it thinks cannot have changed since.
    pub(crate) moved_ms: u64,
    reported_ms: u64,
    /// When the start of failures was last worth a report of its own.
    hurried_ms: Option<u64>,
    suspects: (u32, u32),
    pub(crate) bad: u32,
}

impl Edge {
    pub(super) fn new(number: usize, shape: &Shape, snapshot: &Snapshot, rng: &mut fastrand::Rng) -> Edge {
        Edge {
            health: Health::new(snapshot, None),
            lie: None,
            name: format!("edge-{number:04}"),
            follows: number % shape.nodes,
            connected_ms: 0,
            epoch: 0,
            incarnation: 1,
            seq: 0,
            next_report_ms: rng.u64(0..250),
            next_request_ms: exponential(rng, shape.rate),
            from_ms: 0,
            cells: HashMap::new(),
            doubts: Vec::new(),
            schedule: ProbeSchedule::default(),
            rates: FailureRates::default(),
            region_rates: Vec::new(),
            durations: Durations::default(),
            paces: Paces::new(),
            judged_ms: 0,
            self_test: SelfTest::default(),
            seen: Vec::new(),
            suspect: false,
            left_ms: None,
            moved_ms: 0,
            reported_ms: 0,
            hurried_ms: None,
            suspects: (0, 0),
            bad: 0,
        }
    }

    /// The next report sooner, as a real edge does: at once when a breaker opens, once a second when failures begin.
    pub(super) fn hurry(&mut self, now_ms: u64) {
        let Some(news) = self.health.take_news() else { return };
        let is_soon = news == News::Urgent || self.hurried_ms.is_none_or(|hurried| now_ms >= hurried + 1_000);
        if is_soon {
            if news == News::FailureBegan {
                self.hurried_ms = Some(now_ms);
            }
            self.next_report_ms = self.next_report_ms.min(now_ms.max(self.reported_ms + 50));
        }
    }

    /// What a real edge reports.
    fn observed(&self, snapshot: &Snapshot, now_ms: u64) -> HealthReport {
        let endpoints = || (0..).map(EndpointIndex::new).zip(snapshot.endpoints().iter().map(|endpoint| endpoint.id()));
        let cell = |(index, id)| Some(ReportCell { model: 1, ..ReportCell::of(id, &self.health.take_increment(index)?, 0) });
        let start = at(self.from_ms).micros() / 1_000_000;
        let observations = |(index, id)| Some(EndpointObservations::of(id, &self.health.take_observations(index)?, start));
        HealthReport {
            cells: endpoints().filter_map(cell).collect(),
            window_start: (UNIX_MS + self.from_ms) / 1_000,
            observations: endpoints().filter_map(observations).collect(),
            evidence: self.health.take_breaker_reports(snapshot, at(now_ms)).iter().map(|one| ScopeEvidence::of(one, at(now_ms))).collect(),
            ..HealthReport::default()
        }
    }

    /// The same, or what its lie makes of it.
    fn claimed(&self, snapshot: &Snapshot, now_ms: u64) -> HealthReport {
        let ids = || snapshot.endpoints().iter().map(|endpoint| endpoint.id().0);
        let claim = |endpoint, ok, server_error| ReportCell { endpoint, ok, server_error, ..ReportCell::default() };
        let Some(lie) = self.lie else { return self.observed(snapshot, now_ms) };
        let attempts = || self.observed(snapshot, now_ms).cells.into_iter().map(|cell| (cell.endpoint, cell.ok + cell.server_error));
        let cells: Vec<_> = match lie {
            Lie::Pessimist => attempts().map(|(endpoint, count)| claim(endpoint, 0, count)).collect(),
            Lie::Optimist => attempts().map(|(endpoint, count)| claim(endpoint, count, 0)).collect(),
            Lie::Flood => ids().map(|endpoint| claim(endpoint, 0, 1_000)).collect(),
            Lie::Flapping => {
                let is_broken = |number: u64| (now_ms / (1_000 + 137 * number)).is_multiple_of(2);
                let cells = ids().zip(0..).map(|(id, number)| if is_broken(number) { claim(id, 0, 6) } else { claim(id, 6, 0) });
                let cells: Vec<_> = cells.collect();
                let observations = cells.iter().map(EndpointObservations::of_counts).collect();
                return HealthReport { cells, observations, ..HealthReport::default() };
            }
        };
        let observations = cells.iter().map(|cell| EndpointObservations {
            endpoint: cell.endpoint,
            seconds: vec![0],
            signs: vec![if cell.ok > 0 { Sign::Served } else { Sign::Failed } as u32],
            counts: vec![cell.ok + cell.server_error],
            ..EndpointObservations::default()
        });
        let failure = |number| FailedAttempt { attempt: now_ms << 8 | u64::from(number), ..FailedAttempt::default() };
        let evidence = cells.iter().map(|cell| ScopeEvidence {
            scope: cell.endpoint,
            groups: 1,
            started_ms: (cell.ok > 0).then_some(0),
            failures: (0..cell.server_error.min(24)).map(failure).collect(),
            ..ScopeEvidence::default()
        });
        let window_start = (UNIX_MS + self.from_ms) / 1_000;
        HealthReport { window_start, observations: observations.collect(), evidence: evidence.collect(), cells, ..HealthReport::default() }
    }
}

impl World {
    pub(super) fn report(&mut self, region: usize, edge: usize) {
        let now_ms = self.now_ms;
        let one = &mut self.regions[region].edges[edge];
        if one.next_report_ms > now_ms {
            return;
        }
        one.next_report_ms = now_ms + self.rng.u64(200..=300);
        one.reported_ms = now_ms;
        if one.lie != Some(Lie::Flapping) && now_ms >= one.judged_ms + 1_000 {
            self.judge(region, edge);
        }
        self.examine(region, edge);
        let one = &mut self.regions[region].edges[edge];
        one.seq += 1;
        let report = HealthReport {
            incarnation: one.incarnation,
            seq: one.seq,
            window_ms: (now_ms - one.from_ms) as u32,
            // A liar does not doubt itself.
            confidence: if one.suspect && one.lie.is_none() { 0 } else { 100 },
            suspect: one.suspect && one.lie.is_none(),
            ..one.claimed(&self.snapshot, now_ms)
        };
        one.from_ms = now_ms;
        let node = one.follows;
        self.post(self.way_to_node_ms(region, edge), Event::Report(region, node, edge, report));
    }

    /// What an edge does once a second.
    fn judge(&mut self, region: usize, edge: usize) {
        let now = at(self.now_ms);
        let one = &mut self.regions[region].edges[edge];
        one.judged_ms = self.now_ms;
        one.rates.judge(&self.snapshot, &one.health, &one.region_rates, now);
        one.durations.judge(&self.snapshot, &one.health, &one.paces, self.shape.shared, now);
        for (index, endpoint) in (0..).map(EndpointIndex::new).zip(self.snapshot.endpoints()) {
            one.health.set_status(index, &one.cells.get(&endpoint.id().0).map(ViewCell::status).unwrap_or_default(), now);
        }
        let mut doubts = one.doubts.clone();
        one.schedule.keep_due(&mut doubts, usize::MAX, self.now_ms / 1_000);
        for index in doubts.iter().filter_map(|doubt| one.health.endpoint_known_as(doubt.endpoint)).collect::<Vec<_>>() {
            let sign = match self.attempt(region, edge, index.get()).end {
                AttemptEnd::Success => Sign::ProbeServed,
                AttemptEnd::RateLimited => Sign::ProbeRejected,
                AttemptEnd::FirstTokenTimeout => Sign::ProbeSilent,
                _ => Sign::ProbeFailed,
            };
            self.regions[region].edges[edge].health.note(index, sign, now, None);
        }
    }

    /// The self-test as a real edge does it: what was seen in half a minute beside what the region says.
    fn examine(&mut self, region: usize, edge: usize) {
        let now_ms = self.now_ms;
        let one = &mut self.regions[region].edges[edge];
        one.seen.retain(|(seen_ms, _, _)| seen_ms + 30_000 > now_ms);
        let mut sights: BTreeMap<usize, Sight> = BTreeMap::new();
        for (_, endpoint, worked) in &one.seen {
            let sight = sights.entry(*endpoint).or_default();
            sight.samples += 1.0;
            sight.failed += f64::from(u8::from(!*worked));
        }
        let sights: Vec<_> = sights
            .into_iter()
            .map(|(endpoint, mut sight)| {
                let endpoint = self.snapshot.endpoint(EndpointIndex::new(endpoint as u32));
                if let Some(cell) = one.cells.get(&endpoint.id().0) {
                    let out = cell.status().state == tidegate_routing::ObservedState::Down;
                    sight.region_reporters = if out { cell.reporters.max(2) } else { cell.reporters };
                    sight.region_failed = if out { 1.0 } else { 1.0 - f64::from(cell.success_permille) / 1_000.0 };
                }
                (endpoint.provider(), sight)
            })
            .collect();
        let (active, suspects) = one.suspects;
        let verdict = one.self_test.step(sights, active + suspects, suspects, at(now_ms));
        one.suspect = verdict.suspect;
        if verdict.leave {
            one.left_ms.get_or_insert(now_ms);
        }
    }

    pub(super) fn hear(&mut self, region: usize, edge: usize, view: &HealthView) {
        let now = at(self.now_ms);
        let snapshot = Arc::clone(&self.snapshot);
        let one = &mut self.regions[region].edges[edge];
        one.suspects = (view.active_edges, view.suspect_edges);
        if view.full || one.epoch != view.epoch {
            one.cells.clear();
            one.epoch = view.epoch;
        }
        one.cells.extend(view.cells.iter().map(|cell| (cell.endpoint, *cell)));
        view.paces.iter().for_each(|paces| one.paces = paces.into());
        one.doubts = view.doubts.iter().map(|doubt| (*doubt).into()).collect();
        one.region_rates = view.failure_rates.iter().map(|rate| FailureRate { scope: rate.scope, percent: rate.percent as u8 }).collect();
        let open = view.outages.iter().map(|outage| (outage.scope, outage.opening(now))).collect();
        one.health.set_region_breakers(&snapshot, &open, view.active_edges, now);
        one.moved_ms = self.now_ms;
    }
}

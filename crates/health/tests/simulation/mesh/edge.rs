//! The timers of an edge, its connection to a control node, and its probes.

use std::time::Duration;

use tidegate_health::edge::{Canaries, Estimates, RegionHealth, Reporter, Routing, Uptime, UptimeView};
use tidegate_health::record::{PROBE_TIMEOUT, ProbeSchedule};
use tidegate_proto::v1::{HealthReport, HealthView};
use tidegate_routing::{
    AttemptEnd, AttemptOutcome, AttemptPlan, EndpointIndex, Health, Intent, Needs, Next, ObservedState, Plan, Probe, Timestamp,
};

use super::{Event, Lie, Mesh, Upstream, WITHIN_REGION, region_name};

pub(crate) struct Edge {
    pub(crate) health: Health,
    pub(crate) reporter: Reporter,
    pub(crate) lie: Option<Lie>,
    /// The state that it has last shown for each endpoint, and since when.
    pub(crate) shown: Vec<(ObservedState, Timestamp)>,
    pub(super) name: String,
    /// `None` if it is standalone.
    pub(super) follows: Option<usize>,
    /// When the handshakes of that connection end.
    connected: Timestamp,
    incarnation: u64,
    uptime: Uptime,
    region: RegionHealth,
    canaries: Canaries,
    estimates: Estimates,
    schedule: ProbeSchedule,
    probes: usize,
    report_at: Timestamp,
}

pub(super) struct SentProbe {
    edge: usize,
    incarnation: u64,
    plan: Plan,
    attempt: AttemptPlan,
    outcome: AttemptOutcome,
}

/// An edge as the crate `health` takes it, at the present moment.
struct Parts<'a> {
    reporter: &'a mut Reporter,
    estimates: &'a mut Estimates,
    uptime: UptimeView<'a>,
    routing: Routing<'a>,
}

impl Mesh {
    pub(super) fn add_edge(&mut self) {
        let edge = self.edges.len();
        let first_report = self.any_part_of(Duration::from_millis(250));
        self.edges.push(self.new_edge(edge, self.now + first_report));
        self.post(first_report, Event::ReportDue { edge });
        let first_renewal = self.any_part_of(Estimates::RENEW_EVERY);
        self.post(first_renewal, Event::Renew { edge });
        self.post(first_renewal, Event::Canaries { edge });
    }

    /// Replaces an edge with a new process of the same name.
    pub(crate) fn restart_edge(&mut self, edge: usize) {
        self.edges[edge] = self.new_edge(edge, self.edges[edge].report_at);
        if let Some(node) = self.edges[edge].follows {
            self.connect(edge, node);
        }
    }

    fn new_edge(&self, edge: usize, report_at: Timestamp) -> Edge {
        let topology = self.topology;
        let mut reporter = Reporter::new(self.unix_ms(), self.now);
        reporter.seen_to_work();
        Edge {
            health: Health::new(&self.snapshot, None),
            reporter,
            lie: None,
            shown: vec![Default::default(); self.snapshot.endpoints().len()],
            name: format!("edge-{edge:04}"),
            follows: (edge % topology.edges).checked_rem(topology.nodes).map(|node| edge / topology.edges * topology.nodes + node),
            connected: self.now,
            incarnation: self.unix_ms(),
            uptime: Uptime::default(),
            region: RegionHealth::default(),
            canaries: Canaries::default(),
            estimates: Estimates::default(),
            schedule: ProbeSchedule::default(),
            probes: 0,
            report_at,
        }
    }

    /// Call it when an attempt has failed.
    pub(crate) fn hurry(&mut self, edge: usize) {
        let now = self.now;
        let Parts { reporter, routing, .. } = self.parts(edge);
        if let Some(wait) = reporter.due(routing, now).filter(|wait| now + *wait < self.edges[edge].report_at) {
            self.report_after(edge, wait);
        }
    }

    /// The state that an edge shows now.
    pub(crate) fn state(&self, edge: usize, endpoint: EndpointIndex) -> ObservedState {
        let Edge { uptime, region, canaries, follows, .. } = &self.edges[edge];
        let region_name = region_name(edge / self.topology.edges);
        let view = UptimeView {
            own: uptime,
            region,
            canaries,
            region_name,
            is_in_mesh: follows.is_some(),
            now: self.now,
            unix_micros: self.unix_micros(),
        };
        view.status(self.snapshot.endpoint(endpoint).id()).state
    }

    fn parts(&mut self, edge: usize) -> Parts<'_> {
        let unix_micros = self.unix_micros();
        let region_name = region_name(edge / self.topology.edges);
        let Edge { health, reporter, estimates, uptime, region, canaries, follows, .. } = &mut self.edges[edge];
        let uptime = UptimeView { own: uptime, region, canaries, region_name, is_in_mesh: follows.is_some(), now: self.now, unix_micros };
        Parts { reporter, estimates, uptime, routing: Routing { snapshot: &self.snapshot, health } }
    }

    pub(super) fn renew(&mut self, edge: usize, upstream: &mut dyn Upstream) {
        // There are hundreds of those, and they do nothing but report.
        if self.edges[edge].lie == Some(Lie::Flapping) {
            return;
        }
        self.post(Estimates::RENEW_EVERY, Event::Renew { edge });
        let Parts { estimates, uptime, routing, .. } = self.parts(edge);
        estimates.renew(uptime, routing, |_, _| {});
        let states: Vec<_> = routing.snapshot.endpoints().iter().map(|endpoint| uptime.status(endpoint.id()).state).collect();
        let mut doubts = uptime.doubts();

        let second = self.unix_ms() / 1_000;
        let Edge { shown, schedule, probes, .. } = &mut self.edges[edge];
        for (shown, state) in shown.iter_mut().zip(states).filter(|(shown, state)| shown.0 != *state) {
            *shown = (state, self.now);
        }
        schedule.keep_due(&mut doubts, ProbeSchedule::MOST_AT_ONCE.saturating_sub(*probes), second);
        for doubt in doubts {
            let endpoint = self.edges[edge].health.endpoint_known_as(doubt.endpoint).expect("all edges have the same endpoints");
            self.probe(edge, endpoint, None, upstream);
        }
    }

    pub(super) fn send_canaries(&mut self, edge: usize, upstream: &mut dyn Upstream) {
        if self.edges[edge].lie == Some(Lie::Flapping) {
            return;
        }
        self.post(Canaries::LOOK_EVERY, Event::Canaries { edge });
        let edges = self.topology.edges as u32;
        let Parts { uptime, routing, .. } = self.parts(edge);
        for canary in uptime.canaries.look(routing, edges, uptime.now) {
            self.probe(edge, canary.endpoint, Some(canary.id), upstream);
        }
    }

    /// `canary` is its id, if it is one.
    fn probe(&mut self, edge: usize, endpoint: EndpointIndex, canary: Option<u64>, upstream: &mut dyn Upstream) {
        let Edge { health, incarnation, probes, .. } = &mut self.edges[edge];
        let target = self.snapshot.endpoint(endpoint);
        let (credential, _) = self.snapshot.provider(target.provider()).credentials().next().expect("each provider has one");
        let intent = Intent {
            needs: Needs { prompt_tokens: 10, ..Needs::default() },
            probe: Some(Probe { endpoint, credential, is_canary: canary.is_some() }),
            is_unobserved: true,
            max_attempts: 1,
            ..Intent::new(target.model(), self.now + PROBE_TIMEOUT, canary.unwrap_or_else(|| self.rng.u64(..)))
        };
        let mut plan = Plan::new(&self.snapshot, intent).expect("an endpoint serves its own model");
        let Next::Attempt(attempt) = plan.next(&self.snapshot, health, self.now) else { return };

        let in_time = upstream.probe(edge, endpoint, self.now).filter(|(_, took)| *took <= PROBE_TIMEOUT);
        let (end, took) = in_time.unwrap_or((AttemptEnd::FirstTokenTimeout, PROBE_TIMEOUT));
        *probes += 1;
        let probe = SentProbe { edge, incarnation: *incarnation, plan, attempt, outcome: AttemptOutcome::new(end, took) };
        self.post(took, Event::ProbeEnded(Box::new(probe)));
    }

    pub(super) fn end_probe(&mut self, SentProbe { edge, incarnation, mut plan, attempt, outcome }: SentProbe) {
        let sender = &mut self.edges[edge];
        if sender.incarnation == incarnation {
            sender.probes -= 1;
            plan.ended(&self.snapshot, &sender.health, &attempt, &outcome, self.now);
            self.hurry(edge);
        }
    }

    fn report_after(&mut self, edge: usize, wait: Duration) {
        self.edges[edge].report_at = self.now + wait;
        self.post(wait, Event::ReportDue { edge });
    }

    pub(super) fn report(&mut self, edge: usize) {
        // The timer of a report that was sent early is void.
        if self.edges[edge].follows.is_none() || self.edges[edge].report_at != self.now {
            return;
        }
        let interval = Reporter::interval(&mut self.rng);
        self.report_after(edge, interval);

        let lie = self.edges[edge].lie;
        let Parts { reporter, uptime, routing, .. } = self.parts(edge);
        let mut honest_report = || {
            reporter.examine(uptime, routing);
            reporter.report(uptime, routing)
        };
        let report = match lie {
            Some(lie) => Some(lie.tell(honest_report, routing.snapshot, uptime.unix_micros / 1_000)),
            None => honest_report(),
        };
        if let Some(report) = report {
            self.send(edge, report);
        }
    }

    fn send(&mut self, edge: usize, report: HealthReport) {
        let node = self.edges[edge].follows.expect("a standalone edge sends nothing");
        self.post(self.way_to_node(edge), Event::Report { edge, node, report: Box::new(report) });
    }

    pub(super) fn hear(&mut self, edge: usize, node: usize, view: HealthView) {
        if self.edges[edge].follows == Some(node) {
            let Parts { reporter, uptime, routing, .. } = self.parts(edge);
            reporter.heard(view, uptime, routing);
        }
    }

    /// Opens a new connection.
    pub(super) fn connect(&mut self, edge: usize, node: usize) {
        self.edges[edge].follows = Some(node);
        self.edges[edge].connected = self.now + HANDSHAKE_ROUND_TRIPS * 2 * WITHIN_REGION;
        self.nodes[node].cursors.remove(&edge);
        for report in self.edges[edge].reporter.resend(self.now) {
            self.send(edge, report);
        }
    }

    /// One way between an edge and its node.
    pub(super) fn way_to_node(&self, edge: usize) -> Duration {
        self.edges[edge].connected.since(self.now) + WITHIN_REGION
    }
}

/// What a new connection costs before its first message.
const HANDSHAKE_ROUND_TRIPS: u32 = 4;

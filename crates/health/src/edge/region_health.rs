//! What the region's control nodes last said about endpoints.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crate::record::{Doubt, StateTimes, UptimeCounts, watched_id};
use parking_lot::Mutex;
use tidegate_proto::v1::{EndpointSummary, HealthView, ReachView, ViewCell};
use tidegate_proto::{observed_state, region_verdict};
use tidegate_routing::{
    EndpointId, FailureRate, MeasuredBy, ObservedState, Paces, Percentiles, ProviderIndex, RegionTimes, RegionVerdict, Sight, Status,
    TimedOut, Timestamp, UptimeWindow,
};

use super::Routing;

/// The region's view on this edge. Its lock is taken by the control link and when operators look at it, never by a request.
#[derive(Default)]
pub struct RegionHealth {
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    epoch: u64,
    cells: HashMap<EndpointId, ViewCell>,
    summaries: HashMap<EndpointId, Vec<EndpointSummary>>,
    failure_rates: Vec<FailureRate>,
    /// The last that any node has sent.
    paces: Arc<Paces>,
    /// The present node sends them.
    has_paces: bool,
    doubts: Vec<Doubt>,
    /// The last that any node has sent, and when.
    reach: Option<(ReachView, Timestamp)>,
    /// The node's times as last heard, and their growth that is not counted yet.
    state_times: HashMap<EndpointId, StateTimes>,
    growth: HashMap<EndpointId, StateTimes>,
    /// Since when this node has been heard without a pause.
    heard_since: Timestamp,
    /// A node was heard before that.
    has_resumed: bool,
    active: u32,
    suspects: u32,
    heard: Option<Timestamp>,
    /// Of the configuration that the last view was applied to.
    revision: Option<u64>,
}

/// What the mesh agreed on about one endpoint in one region.
#[derive(Clone, Debug)]
pub struct RegionSummary {
    /// Its name.
    pub region: String,
    /// The state in other words.
    pub verdict: RegionVerdict,
    /// The endpoint's state there.
    pub state: ObservedState,
    /// What counts, by [`UptimeWindow`].
    pub counts: [UptimeCounts; UptimeWindow::ALL.len()],
    /// Milliseconds.
    pub first_token: Option<Spread>,
    /// Tokens per second.
    pub speed: Option<Spread>,
}

/// Percentiles; other regions report only two of them.
#[derive(Clone, Copy, Debug)]
pub struct Spread {
    /// The median.
    pub p50: f64,
    /// The 95th percentile.
    pub p95: Option<f64>,
    /// The others.
    pub whole: Option<Percentiles>,
}

impl Known {
    fn is_heard(&self, now: Timestamp) -> bool {
        self.heard.is_some_and(|heard| now.since(heard) <= SILENT)
    }

    fn take_uptime(&mut self, view: &HealthView, now: Timestamp) {
        self.doubts = view.doubts.iter().map(|doubt| (*doubt).into()).collect();
        if self.epoch != view.epoch || !self.is_heard(now) {
            self.state_times.clear();
            self.heard_since = now;
            self.has_resumed = self.heard.is_some();
        }
        for summary in view.summaries.iter().filter(|summary| !summary.state_ms.is_empty()) {
            let id = EndpointId(summary.endpoint);
            let times = StateTimes::of_known(&summary.state_ms);
            // What the node had counted before this edge listened is no growth.
            let is_new = times.seconds().map(|(_, seconds)| seconds).sum::<f64>() <= now.since(self.heard_since).as_secs_f64();
            let before = self.state_times.insert(id, times).unwrap_or(if is_new { StateTimes::default() } else { times });
            self.growth.entry(id).or_default().add_growth(before, times);
        }
    }
}

impl RegionHealth {
    /// Takes over a view, and passes it on to routing.
    pub(super) fn apply_view(&self, mut view: HealthView, routing: Routing<'_>, now: Timestamp) {
        let mut known = self.known.lock();
        known.take_uptime(&view, now);
        let same_source = known.epoch == view.epoch;
        if view.full || !same_source {
            known.cells.clear();
            known.summaries.clear();
            known.epoch = view.epoch;
            known.has_paces = false;
        }
        if let Some(paces) = &view.paces {
            let mut paces = Paces::from(paces);
            // A node that has restarted learns distances only as requests go there. Forgetting them would move conversations twice.
            for (domain, old) in known.paces.iter().filter(|(_, old)| old.round_trip > 0) {
                let pace = paces.entry(*domain).or_default();
                pace.round_trip = if pace.round_trip == 0 { old.round_trip } else { pace.round_trip };
            }
            (known.paces, known.has_paces) = (Arc::new(paces), true);
        }
        known.reach = view.reach.take().map(|reach| (reach, now)).or(known.reach.take());
        known.active = view.active_edges;
        known.suspects = view.suspect_edges;
        known.heard = Some(now);
        known.failure_rates =
            view.failure_rates.iter().map(|rate| FailureRate { scope: rate.scope, percent: rate.percent.min(100) as u8 }).collect();
        known.cells.extend(view.cells.into_iter().map(|cell| (EndpointId(cell.endpoint), cell)));
        let open = view.outages.iter().map(|outage| (outage.scope, outage.opening(now))).collect();
        routing.health.set_region_breakers(routing.snapshot, &open, view.active_edges, now);
        view.timed_out.iter().for_each(|request| routing.health.add_timed_out(TimedOut(*request), now));
        let summarized: Vec<EndpointId> = view.summaries.iter().map(|summary| EndpointId(summary.endpoint)).collect();
        for summary in view.summaries {
            let of = known.summaries.entry(EndpointId(summary.endpoint)).or_default();
            match of.iter_mut().find(|known| known.region == summary.region) {
                Some(known) => *known = summary,
                None => of.push(summary),
            }
        }
        // A new edge hears of its region before it has a configuration, so the baselines are applied again with each new one.
        let is_new_state = known.revision.replace(routing.snapshot.revision()) != Some(routing.snapshot.revision());
        let stale: Vec<EndpointId> = if is_new_state { known.summaries.keys().copied().collect() } else { summarized };
        for id in stale {
            if let Some((index, summaries)) = routing.health.endpoint_known_as(id).zip(known.summaries.get(&id)) {
                routing.health.set_region_times(index, times_of(summaries, &view.region));
            }
        }
    }

    /// The region's paces, and whether they are current.
    pub(super) fn paces(&self, now: Timestamp) -> (Arc<Paces>, bool) {
        let known = self.known.lock();
        (Arc::clone(&known.paces), known.has_paces && known.heard.is_some_and(|heard| now.since(heard) <= BELIEVED))
    }

    /// What the region reaches, and how many edges it has; `None` while that is not heard.
    pub fn reach(&self, now: Timestamp) -> Option<(ReachView, u32)> {
        let known = self.known.lock();
        known.reach.as_ref().filter(|(_, at)| now.since(*at) <= REACH_HOLDS).map(|(reach, _)| (reach.clone(), known.active))
    }

    /// Time since the last view; nothing before the first.
    pub fn age(&self, now: Timestamp) -> Option<Duration> {
        self.known.lock().heard.map(|heard| now.since(heard))
    }

    /// Whether the region was heard once, but not lately.
    pub(super) fn has_fallen_silent(&self, now: Timestamp) -> bool {
        self.age(now).is_some_and(|age| age > SILENT)
    }

    /// The same, or the node is so new to this edge that it may have restarted.
    pub(super) fn may_lack_observations(&self, now: Timestamp) -> bool {
        let known = self.known.lock();
        known.heard.is_some() && (!known.is_heard(now) || (known.has_resumed && now.since(known.heard_since) < CAUGHT_UP_AFTER))
    }

    /// The state of an endpoint as the region judges it; `None` while the region is not heard, or does not know the endpoint.
    pub(super) fn status(&self, endpoint: EndpointId, now: Timestamp) -> Option<Status> {
        let known = self.known.lock();
        known.cells.get(&endpoint).filter(|_| known.is_heard(now)).map(ViewCell::status)
    }

    /// The region's share of failures in the last ten seconds.
    pub fn failure_ratio(&self, endpoint: EndpointId, now: Timestamp) -> Option<f64> {
        let known = self.known.lock();
        let cell = known.cells.get(&endpoint).filter(|cell| cell.samples > 0 && known.is_heard(now))?;
        Some(1.0 - f64::from(cell.success_permille.min(1_000)) / 1_000.0)
    }

    /// What the region wants this edge to probe; `None` while no node is heard that decides it.
    pub(super) fn doubts(&self, now: Timestamp) -> Option<Vec<Doubt>> {
        let known = self.known.lock();
        known.is_heard(now).then(|| known.doubts.clone())
    }

    /// By how much the region's times have grown since the last call; `None` while no node is heard that has them.
    pub(super) fn take_state_times(&self, now: Timestamp) -> Option<HashMap<EndpointId, StateTimes>> {
        let mut known = self.known.lock();
        known.is_heard(now).then(|| std::mem::take(&mut known.growth))
    }

    /// The region's notable failure rates; none while it is not heard.
    pub(super) fn failure_rates(&self, now: Timestamp) -> Vec<FailureRate> {
        let known = self.known.lock();
        if known.heard.is_some_and(|heard| now.since(heard) <= BELIEVED) { known.failure_rates.clone() } else { Vec::new() }
    }

    /// What the mesh agreed on about an endpoint or its provider, by region.
    pub fn summaries(&self, endpoint: EndpointId, provider: &str) -> Vec<RegionSummary> {
        let known = self.known.lock();
        let of = |id| known.summaries.get(&id).into_iter().flatten().map(RegionSummary::of);
        let mut summaries: Vec<RegionSummary> = of(endpoint).collect();
        for watched in of(watched_id(provider)) {
            let Some(summary) = summaries.iter_mut().find(|summary| summary.region == watched.region) else { continue };
            summary.counts = std::array::from_fn(|window| summary.counts[window].watched_for(watched.counts[window]));
        }
        summaries.sort_by(|a, b| a.region.cmp(&b.region));
        summaries
    }

    /// Adds what the region saw to what this edge saw of its providers. Returns the number of the region's edges, this one included, and how many
    /// of them are suspects.
    pub(super) fn look_at_providers(&self, routing: Routing<'_>, own: &mut HashMap<ProviderIndex, Sight>, now: Timestamp) -> (u32, u32) {
        let known = self.known.lock();
        if known.heard.is_none_or(|heard| now.since(heard) > BELIEVED) {
            return (0, 0);
        }
        let mut totals: HashMap<ProviderIndex, (f64, f64)> = HashMap::new();
        for (id, cell) in &known.cells {
            let Some(index) = routing.health.endpoint_known_as(*id) else { continue };
            let provider = routing.snapshot.endpoint(index).provider();
            let Some(sight) = own.get_mut(&provider) else { continue };
            sight.region_reporters = sight.region_reporters.max(cell.reporters);
            let sum = totals.entry(provider).or_default();
            if cell.status().is_out() {
                // No edge sends there any more, but several saw it fail.
                sight.region_reporters = sight.region_reporters.max(QUORUM);
                sum.0 += 1.0;
                sum.1 += 1.0;
            } else {
                let samples = f64::from(cell.samples);
                sum.0 += samples;
                sum.1 += samples * (1.0 - f64::from(cell.success_permille.min(1_000)) / 1_000.0);
            }
        }
        for (provider, (samples, failed)) in totals {
            if let (true, Some(sight)) = (samples > 0.0, own.get_mut(&provider)) {
                sight.region_failed = failed / samples;
            }
        }
        (known.active + known.suspects, known.suspects)
    }
}

/// Those of this `region`, or else of another that uses the endpoint.
fn times_of(summaries: &[EndpointSummary], region: &str) -> RegionTimes {
    let measured = summaries.iter().filter(|one| one.first_token_ms.is_some() || one.tokens_per_second.is_some());
    measured.min_by_key(|one| one.region != region).map_or_else(RegionTimes::default, |one| RegionTimes {
        first_token: one.first_token_ms.filter(|all| all.p95 > 0.0).map(|all| [all.p50, all.p95].map(|millis| millis as f32 / 1e3)),
        speed: one.tokens_per_second.map(|all| all.p50 as f32),
        by: if one.region == region { MeasuredBy::Region } else { MeasuredBy::OtherRegions },
    })
}

impl RegionSummary {
    fn of(summary: &EndpointSummary) -> Self {
        let spread = |quantiles: Option<tidegate_proto::v1::Quantiles>| {
            let all = quantiles?;
            // A digest tells the median and the 95th percentile only.
            let whole = (all.p99 > 0.0).then_some(Percentiles { p50: all.p50, p75: all.p75, p90: all.p90, p99: all.p99 });
            Some(Spread { p50: all.p50, p95: (all.p95 > 0.0).then_some(all.p95), whole })
        };
        Self {
            region: summary.region.clone(),
            verdict: region_verdict(summary.verdict),
            state: observed_state(summary.state, summary.verdict, 0),
            counts: [&summary.five_minutes, &summary.half_hour, &summary.day, &summary.month]
                .map(|count| count.as_ref().map(Into::into).unwrap_or_default()),
            first_token: spread(summary.first_token_ms),
            speed: spread(summary.tokens_per_second),
        }
    }
}

/// How long a view holds when nothing more is heard.
const BELIEVED: Duration = Duration::from_secs(15);
/// Views come every second. After this long without one, the edge observes for itself.
const SILENT: Duration = Duration::from_secs(5);
/// Longer than a control node takes to start.
const REACH_HOLDS: Duration = Duration::from_secs(8);
/// By then, a probe has told it of an outage that goes on.
const CAUGHT_UP_AFTER: Duration = Duration::from_secs(60);
/// An endpoint that is down counts as failing for so many edges.
const QUORUM: u32 = 2;

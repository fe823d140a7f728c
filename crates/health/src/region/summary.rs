//! The health summary of each endpoint and region for the public model lists: uptime from the replicated history, and percentiles of the
//! region's last 30 minutes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::record::Recorder;
use tidegate_proto::v1::{EndpointSummary, Quantiles, State, UptimeCount};
use tidegate_routing::{EndpointId, Log8, ObservedState, Percentiles, Timestamp};

use super::digest::state_at;
use super::endpoint::EndpointState;
use crate::mesh::AgreedHealth;
use crate::record::UptimeCounts;

/// Summaries by endpoint and region, each with the version of its last change.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    known: BTreeMap<(u64, String), (u64, EndpointSummary)>,
    version: u64,
    refreshed: Option<Timestamp>,
}

/// How far an edge has been told. Summaries number endpoints times regions and nearly all change between refreshes, so an edge gets them in
/// pages, at a fixed rate. It goes through them in order, so that none is starved by those that keep changing.
#[derive(Debug, Default)]
pub(super) struct SummaryCursor {
    /// The edge has every change up to this version.
    version: u64,
    pass: Option<Pass>,
}

#[derive(Debug)]
struct Pass {
    /// The version when it began.
    version: u64,
    next: (u64, String),
    paused: Timestamp,
}

impl Summaries {
    /// The next changes that an edge lacks, if they are due.
    pub(super) fn page(&self, cursor: &mut SummaryCursor, now: Timestamp) -> Vec<EndpointSummary> {
        if cursor.version == self.version || cursor.pass.as_ref().is_some_and(|pass| now.since(pass.paused) < PAGE_EVERY) {
            return Vec::new();
        }
        let (version, from) = cursor.pass.take().map_or_else(|| (self.version, Default::default()), |pass| (pass.version, pass.next));
        let told = cursor.version;
        let mut lacking = self.known.range(from..).filter(|(_, (changed, _))| *changed > told);
        let page = lacking.by_ref().take(PAGE).map(|(_, (_, summary))| summary.clone()).collect();
        match lacking.next() {
            Some((next, _)) => cursor.pass = Some(Pass { version, next: next.clone(), paused: now }),
            None => cursor.version = version,
        }
        page
    }

    /// Computes the summaries again when that is due. `agreed_now_ms` is the leader's clock.
    pub(super) fn refresh(
        &mut self,
        region: &str,
        (own, uptime): (&BTreeMap<EndpointId, EndpointState>, &Recorder),
        agreed: &AgreedHealth,
        agreed_now_ms: u64,
        now: Timestamp,
    ) {
        if self.refreshed.is_some_and(|last| now.since(last) < REFRESH) {
            return;
        }
        self.refreshed = Some(now);
        let mut fresh = BTreeMap::new();
        for (endpoint, of) in agreed.with_history() {
            let summary = fresh.entry((endpoint.0, of.to_owned())).or_insert_with(|| named(endpoint, of));
            [summary.five_minutes, summary.half_hour, summary.day, summary.month] =
                agreed.windows(endpoint, None, of, agreed_now_ms).map(|counts| Some(message(counts)));
        }
        for (of, cell, at) in agreed.cells().filter(|(of, _, _)| *of != region) {
            let endpoint = EndpointId(cell.endpoint);
            let summary = fresh.entry((endpoint.0, of.to_owned())).or_insert_with(|| named(endpoint, of));
            summary.verdict = cell.verdict;
            summary.state = number_of(state_at(cell, agreed_now_ms.saturating_sub(at)));
            let value = |byte: u32| Log8(u8::try_from(byte).unwrap_or(0)).value();
            summary.first_token_ms = value(cell.first_token_p50).zip(value(cell.first_token_p95)).map(|(p50, p95)| coarse(p50, p95));
            summary.tokens_per_second = value(cell.speed_p50).map(|p50| coarse(p50, 0.0));
        }
        for (endpoint, state) in own {
            let summary = fresh.entry((endpoint.0, region.to_owned())).or_insert_with(|| named(*endpoint, region));
            summary.verdict = state.published().verdict;
            summary.state = number_of(state.status.state);
            let [first_token, speed] = state.half_hour();
            summary.first_token_ms = first_token.map(quantiles);
            summary.tokens_per_second = speed.map(quantiles);
        }
        for id in uptime.ids() {
            let summary = fresh.entry((id.0, region.to_owned())).or_insert_with(|| named(id, region));
            summary.state_ms = uptime.times(id).known().into();
        }
        self.known.retain(|key, _| fresh.contains_key(key));
        let version = self.version + 1;
        let mut changed = false;
        for (key, summary) in fresh {
            match self.known.get_mut(&key) {
                Some((_, known)) if *known == summary => {}
                _ => {
                    self.known.insert(key, (version, summary));
                    changed = true;
                }
            }
        }
        if changed {
            self.version = version;
        }
    }
}

fn named(endpoint: EndpointId, region: &str) -> EndpointSummary {
    EndpointSummary {
        endpoint: endpoint.0,
        region: region.to_owned(),
        state: number_of(ObservedState::Unknown),
        ..EndpointSummary::default()
    }
}

fn number_of(state: ObservedState) -> i32 {
    State::from(state) as i32
}

fn message(counts: UptimeCounts) -> UptimeCount {
    UptimeCount { ok: counts.ok, failed: counts.failed, up_seconds: counts.up, down_seconds: counts.down, ..UptimeCount::default() }
}

fn quantiles((all, p95): (Percentiles, f64)) -> Quantiles {
    Quantiles { p50: all.p50, p75: all.p75, p90: all.p90, p95, p99: all.p99 }
}

/// What another region's digest says.
fn coarse(p50: f64, p95: f64) -> Quantiles {
    Quantiles { p50, p95, ..Quantiles::default() }
}

/// People look at these; edges do not decide by them.
const REFRESH: Duration = Duration::from_secs(10);
/// About 70 kB. An edge takes messages of up to 4 MiB.
const PAGE: usize = 500;
const PAGE_EVERY: Duration = Duration::from_secs(1);

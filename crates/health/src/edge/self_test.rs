//! Compares this edge's results with the region's, per provider, over the last 30 s.

use std::collections::{HashMap, VecDeque};

use tidegate_proto::v1::{HealthReport, HostCheck, ReportCell};
use tidegate_routing::{EndpointId, ProviderIndex, SelfTest, SelfVerdict, Sight, Timestamp};

use super::Routing;
use super::region_health::RegionHealth;

/// Samples and failures by second and provider.
pub(super) struct SelfCheck {
    seconds: VecDeque<(u64, Weights)>,
    /// Indices mean something only within one snapshot.
    revision: u64,
    test: SelfTest,
    verdict: SelfVerdict,
}

/// Samples and failures of each provider.
type Weights = HashMap<ProviderIndex, (f64, f64)>;

impl Default for SelfCheck {
    fn default() -> Self {
        Self { seconds: VecDeque::new(), revision: 0, test: SelfTest::default(), verdict: SelfVerdict { suspect: false, leave: false } }
    }
}

impl SelfCheck {
    pub(super) fn verdict(&self) -> SelfVerdict {
        self.verdict
    }

    /// Counts what is reported. A failure to connect counts double: it speaks of this edge's network more than any other.
    pub(super) fn count(&mut self, report: &HealthReport, routing: Routing<'_>, now: Timestamp) {
        if self.revision != routing.snapshot.revision() {
            self.revision = routing.snapshot.revision();
            self.seconds.clear();
        }
        let second = now.micros() / 1_000_000;
        while self.seconds.front().is_some_and(|(of, _)| of + WINDOW_SECONDS <= second) {
            self.seconds.pop_front();
        }
        if self.seconds.back().is_none_or(|(of, _)| *of != second) {
            self.seconds.push_back((second, HashMap::new()));
        }
        let Some((_, totals)) = self.seconds.back_mut() else { return };
        for cell in &report.cells {
            let Some(index) = routing.health.endpoint_known_as(EndpointId(cell.endpoint)) else { continue };
            let (samples, failed) = weighed(cell);
            let sum = totals.entry(routing.snapshot.endpoint(index).provider()).or_default();
            sum.0 += samples;
            sum.1 += failed;
        }
    }

    /// Takes this edge's last checks of hosts.
    pub(super) fn compare_checks(&mut self, own: &[HostCheck], region: &RegionHealth, now: Timestamp) {
        let is_isolated = HostCheck::all_failed(own) && region.reach(now).is_some_and(|(view, _)| view.reaches_hosts);
        self.test.set_isolated(is_isolated, now);
    }

    /// Judges again.
    pub(super) fn step(&mut self, region: &RegionHealth, routing: Routing<'_>, now: Timestamp) -> SelfVerdict {
        let second = now.micros() / 1_000_000;
        let mut own: HashMap<ProviderIndex, Sight> = HashMap::new();
        for (_, totals) in self.seconds.iter().filter(|(of, _)| of + WINDOW_SECONDS > second) {
            for (provider, (samples, failed)) in totals {
                let sight = own.entry(*provider).or_default();
                sight.samples += samples;
                sight.failed += failed;
            }
        }
        let (active, suspects) = region.look_at_providers(routing, &mut own, now);
        self.verdict = self.test.step(own, active, suspects, now);
        self.verdict
    }
}

fn weighed(cell: &ReportCell) -> (f64, f64) {
    let hard = f64::from(cell.connect) * 2.0 + f64::from(cell.first_token_timeout) + f64::from(cell.server_error) + f64::from(cell.cut);
    let soft = f64::from(cell.overloaded) + f64::from(cell.malformed);
    (f64::from(cell.ok) + hard + soft, hard + soft / 2.0)
}

const WINDOW_SECONDS: u64 = 30;

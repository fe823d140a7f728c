//! An endpoint's health in the units of the model lists and the gauges.

use tidegate_admin::read::ByWindow;
use tidegate_health::edge::RegionSummary;
use tidegate_health::record::UptimeCounts;
use tidegate_routing::{EndpointView, Percentiles, UptimeWindow};

/// How an endpoint did, by [`UptimeWindow`], in percent.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Figures {
    /// See [`UptimeCounts::uptime`].
    pub(crate) uptime: [Option<f64>; UptimeWindow::ALL.len()],
    /// Successes of the attempts; absent where they are too few.
    pub(crate) success: [Option<f64>; UptimeWindow::ALL.len()],
}

impl Figures {
    /// What these regions agreed on, together. Below `least` attempts there is no share of successes.
    pub(crate) fn agreed(regions: &[RegionSummary], least: u32) -> Figures {
        let sum = |window: usize, of: fn(&UptimeCounts) -> u64| regions.iter().map(|region| of(&region.counts[window])).sum::<u64>();
        let percent = |part: u64, rest: u64, least: u32| {
            let total = part + rest;
            (total >= u64::from(least.max(1))).then(|| part as f64 / total as f64 * 100.0)
        };
        let not_down = |counts: &UptimeCounts| counts.uptime().map_or(0, |_| counts.whole() - counts.down);
        Figures {
            uptime: std::array::from_fn(|window| percent(sum(window, not_down), sum(window, |counts| counts.down), 1)),
            success: std::array::from_fn(|window| percent(sum(window, |counts| counts.ok), sum(window, |counts| counts.failed), least)),
        }
    }

    /// Adds what this edge saw itself, wherever nothing is agreed on.
    pub(crate) fn or_own(mut self, view: &EndpointView, uptime: ByWindow) -> Figures {
        for (window, share) in uptime.known() {
            self.uptime[window as usize].get_or_insert(share * 100.0);
        }
        Figures { uptime: self.uptime, success: std::array::from_fn(|window| self.success[window].or(view.succeeded[window])) }
    }
}

/// Milliseconds as seconds.
pub(crate) fn in_seconds(all: &Percentiles) -> Percentiles {
    Percentiles { p50: all.p50 / 1e3, p75: all.p75 / 1e3, p90: all.p90 / 1e3, p99: all.p99 / 1e3 }
}
